//! `systole lab chaos`: runs generated configurations on a test cluster, injects overlapping faults
//! and operator actions, and audits the result.
//!
//! Inputs: the command options, such as duration and seed.
//! Outputs: a report of the injected faults, the client's writes and the audit findings.
//! Side effects: those of the lab (the namespaces, links and processes that it created, and its
//! directory).
//!
//! ```text
//! world -> plan -> faults, operator, client -> heal all -> the cluster settles -> verdict
//!                  services ---------------------> ledger ------------------------^
//! ```
//!
//! The seed determines the configurations and each round's plan. The outcome depends on the
//! machine's timing.

mod audit;
mod faults;
mod inject;
mod operator;
mod plan;
mod report;
pub(crate) mod service;
mod supervise;
mod verdict;
mod workload;
mod world;

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, Scope, ScopedJoinHandle};
use std::time::Duration;

use clap::{Parser, ValueEnum};
use nix::mount::{MsFlags, mount};
use rand::SeedableRng;
use rand::rngs::StdRng;
use systole_protocol::presence::Timing;

use self::audit::AuditState;
use self::faults::Fault;
use self::inject::ActiveFault;
use self::operator::Operator;
use self::plan::{Action, Intensity, Planner, Step};
use self::report::{Progress, Report};
use self::supervise::Supervision;
use self::verdict::Disturbance;
use self::workload::WorkloadClient;
use self::world::{Device, World, WorldLimits, value_name};
use super::cluster::Cluster;
use super::command;
use super::error::HarnessError;
use super::fence::DeviceBehaviour;
use super::lab::{Job, Lab, LabConfig};
use crate::clock::{self, Mono};

/// Size of each host's disk, small enough to fill.
const DISK_SIZE: &str = "size=192m";
/// Polling interval of the main loop.
const TICK: Duration = Duration::from_millis(25);
/// The rounds that each configuration goes through before the next one replaces it.
const ROUNDS: [Intensity; 3] = [
    Intensity::Tolerable,
    Intensity::OneHost,
    Intensity::AllHosts,
];

/// Repeatedly inject faults into a cluster of namespaces on this machine, and audit it between
/// rounds.
#[derive(Debug, Parser)]
#[command(
    name = "chaos",
    after_help = "Examples:\n  systole lab chaos --minutes 10\n  systole lab chaos --minutes 120 \
                  --seed 7 --hosts 5\n  systole lab chaos --minutes 2 --no-fencing --only \
                  power-off,pause\n  systole lab chaos --disks /var/tmp --only \
                  power-off,storage-stall\n  systole lab chaos \
                  --devices fabric,none --actions reload,replace\n  systole lab chaos --list\n\n\
                  Exit status 0: every audit passed. 1: an audit failed; the seed and the \
                  violation are printed.\nAll effects stay inside the lab's namespaces. The lab \
                  needs root or user namespaces, iproute2, and /dev/net/tun for packet loss and \
                  delay."
)]
struct Args {
    /// Test duration in minutes
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    minutes: u64,
    /// Random seed for the configurations, faults and operator actions
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of cluster hosts; 2 enables two-node mode
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(2..=15))]
    hosts: u8,
    /// Run without a fence device
    #[arg(long)]
    no_fencing: bool,
    /// Fence devices from which each generated configuration gets one
    #[arg(long, value_enum, value_delimiter = ',', value_name = "DEVICE")]
    #[arg(
        default_value = "power,slow,busy,fabric",
        conflicts_with = "no_fencing"
    )]
    devices: Vec<Device>,
    /// Longest time that a generated service takes to stop
    #[arg(long, default_value_t = 60, value_name = "SECONDS")]
    #[arg(value_parser = clap::value_parser!(u64).range(..=60))]
    max_stop: u64,
    /// Timing profile of the daemons: fast, normal or wan
    #[arg(long)]
    profile: Option<String>,
    /// Give each host its own file system, stored in this directory, and inject file system faults
    /// too
    #[arg(long, value_name = "DIR")]
    disks: Option<PathBuf>,
    /// Inject only these faults
    #[arg(long, value_enum, value_delimiter = ',', value_name = "FAULT")]
    only: Vec<Fault>,
    /// Let the simulated operator perform only these actions
    #[arg(long, value_enum, value_delimiter = ',', value_name = "ACTION")]
    actions: Vec<Action>,
    /// Seconds of fault injection between audits
    #[arg(long, default_value_t = 40, value_name = "SECONDS")]
    round: u64,
    /// Stop after this many rounds
    #[arg(long, value_name = "N")]
    rounds: Option<u32>,
    /// Print the result as JSON; all other output goes to standard error
    #[arg(long)]
    json: bool,
    /// List the available faults
    #[arg(long)]
    list: bool,
}

/// Entry point of `systole lab chaos`. Returns the exit status.
pub(super) fn main(argv: &[&str]) -> u8 {
    let parsed = Args::try_parse_from(std::iter::once(&"systole lab chaos").chain(argv));
    let args = match parsed.and_then(Args::fit_to_hosts) {
        Ok(args) => args,
        Err(e) => return command::print_usage(&e),
    };
    if args.list {
        drop(io::stdout().write_all(faults::format_fault_list().as_bytes()));
        return 0;
    }
    command::run_in_namespaces("systole lab chaos", || run_chaos(&args))
}

fn run_chaos(args: &Args) -> Result<bool, HarnessError> {
    for number in (1..=args.hosts).filter(|_| args.disks.is_none()) {
        let disk = format!("/run/systole-lab/host{number}/disk");
        std::fs::create_dir_all(&disk)?;
        let flags = MsFlags::empty();
        mount(
            Some("tmpfs"),
            disk.as_str(),
            Some("tmpfs"),
            flags,
            Some(DISK_SIZE),
        )
        .map_err(HarnessError::Disk)?;
    }
    let lab = Lab::build(LabConfig {
        hosts: args.hosts,
        program: std::env::current_exe()?,
        fence_delay: Duration::from_millis(5),
        service_network: false,
        disks: args.disks.clone(),
    })?;
    if args.disks.is_some() {
        lab.file_systems()?;
    }
    std::fs::create_dir_all(lab.dir().join("shared"))?;
    std::fs::File::create(service::LEDGER_PATH)?;
    let agent = lab.ocf_root().join(service::AGENT_PATH);
    std::fs::create_dir_all(agent.parent().expect("the agent is in a directory"))?;
    std::os::unix::fs::symlink(lab.program(), agent)?;
    let cluster = Cluster::bootstrap_with_lab_agents(&lab, args.profile.as_deref())?;
    cluster.await_all_online(60_000)?;
    cluster.await_level(60_000)?;
    cluster.await_all_voting(60_000)?;
    let client = WorkloadClient::new(&cluster, args.seed);
    let progress = Progress {
        json: args.json,
        started: Mono::now(),
    };
    let operator = Operator::new(&cluster, &progress);
    let mut rng = StdRng::seed_from_u64(args.seed);
    let mut chaos = ChaosTest {
        args,
        lab: &lab,
        cluster: &cluster,
        client: &client,
        operator: &operator,
        progress: &progress,
        world: generate_world(args, &lab, &mut rng, 1),
        rng,
        supervision: Supervision::default(),
        supported_faults: Vec::new(),
        active_faults: Vec::new(),
        writers: BTreeMap::new(),
        disturbances: Vec::new(),
        audit_state: AuditState::default(),
        report: Report {
            seed: args.seed,
            hosts: args.hosts,
            fencing: args.devices().iter().any(|it| *it != Device::None),
            ..Report::default()
        },
    };
    // The daemons' logs show wall-clock time.
    let now = jiff::Timestamp::from_millisecond(clock::wall_ms()).unwrap_or_default();
    progress.print(&format!(
        "{} hosts, seed {}, started at {now}.",
        args.hosts, args.seed
    ))?;
    chaos.detect_supported_faults()?;
    let done = chaos.run();
    if done.is_err() || !chaos.report.violations.is_empty() {
        chaos.dump_logs()?;
    }
    done?;
    chaos.print_report()
}

impl Args {
    /// Drops the devices and actions that two-node mode excludes.
    fn fit_to_hosts(mut self) -> Result<Self, clap::Error> {
        if self.hosts == 2 {
            (self.devices, self.actions) = (self.devices().into(), self.actions().into());
            self.devices
                .retain(|it| !matches!(it, Device::None | Device::Fabric));
            self.actions
                .retain(|it| !matches!(it, Action::Voters | Action::Replace));
            if self.devices.is_empty() || self.actions.is_empty() {
                let why = "two-node mode needs a power device and fixed voters: use --hosts 3\n";
                return Err(clap::Error::raw(
                    clap::error::ErrorKind::ArgumentConflict,
                    why,
                ));
            }
        }
        Ok(self)
    }

    fn devices(&self) -> &[Device] {
        match self.no_fencing {
            true => &[Device::None],
            false => &self.devices,
        }
    }

    fn actions(&self) -> &[Action] {
        match self.actions.as_slice() {
            [] => Action::value_variants(),
            some => some,
        }
    }
}

fn generate_world(args: &Args, lab: &Lab, rng: &mut StdRng, number: u32) -> World {
    let limits = WorldLimits {
        hosts: &lab.names(),
        devices: args.devices(),
        max_stop_ms: args.max_stop * 1000,
        varies_loss_timeout: args.profile.is_none(),
    };
    World::generate(rng, number, &limits)
}

/// A thread that runs one operator action.
struct OperatorThread<'scope> {
    action: Action,
    handle: ScopedJoinHandle<'scope, Result<(), HarnessError>>,
}

struct ChaosTest<'a> {
    args: &'a Args,
    lab: &'a Lab,
    cluster: &'a Cluster<'a>,
    client: &'a WorkloadClient<'a>,
    operator: &'a Operator<'a>,
    progress: &'a Progress,
    /// Generates configurations and plans, and nothing that depends on timing.
    rng: StdRng,
    world: World,
    supervision: Supervision,
    /// Faults that this machine supports.
    supported_faults: Vec<Fault>,
    active_faults: Vec<ActiveFault>,
    /// Background writers on the hosts' disks.
    writers: BTreeMap<String, Job>,
    /// This round's disturbances, except the operator's, with their start times.
    disturbances: Vec<(u64, Disturbance)>,
    audit_state: AuditState,
    report: Report,
}

impl<'a> ChaosTest<'a> {
    fn print_progress(&self, text: &str) -> io::Result<()> {
        self.progress.print(text)
    }

    fn record_violation(&mut self, what: String) -> io::Result<()> {
        self.print_progress(&format!("VIOLATION: {what}"))?;
        self.report.violations.push(what);
        Ok(())
    }

    /// Returns the longest interruption that must have no effect, or 0 if the timing profile is too
    /// fast for a loaded machine to guarantee anything.
    fn tolerance_ms(&self) -> u64 {
        match self.args.profile.as_deref().and_then(Timing::profile) {
            Some(Timing::FAST) => 0,
            Some(Timing::WAN) => self.world.loss_timeout_ms - 2_000,
            _ => self.world.loss_timeout_ms - 1_000,
        }
    }

    fn run(&mut self) -> Result<(), HarnessError> {
        for host in self.lab.names() {
            self.start_service_manager(&host)?;
        }
        let end = self.progress.started.plus(self.args.minutes * 60_000);
        while Mono::now() < end && self.report.should_continue(self.args.rounds) {
            let position = self.report.rounds as usize % ROUNDS.len();
            if position == 0 && self.report.rounds > 0 {
                self.replace_world()?;
            }
            if position == 0 && self.report.violations.is_empty() {
                self.load_world()?;
            }
            if self.report.violations.is_empty() {
                self.run_round(ROUNDS[position])?;
                self.audit_round()?;
                self.report.rounds += 1;
            }
        }
        self.report.seconds = Mono::now().since(self.progress.started) / 1000;
        Ok(())
    }

    /// Stops and deletes all resources, and generates the next configuration.
    fn replace_world(&mut self) -> Result<(), HarnessError> {
        let stop_all = ["configure", "property", "stop-all-resources=true"];
        self.cluster.crm_on_any_host(&stop_all)?;
        if let Some(problem) = self.wait_until(Self::check_all_stopped)? {
            return Ok(self.record_violation(format!("after stop-all-resources: {problem}"))?);
        }
        self.set_two_node_mode("off")?;
        self.cluster.crm_on_any_host(&["configure", "erase"])?;
        self.operator.forget_cibs();
        let number = self.report.configurations.values().sum::<u32>() + 1;
        self.world = generate_world(self.args, self.lab, &mut self.rng, number);
        Ok(())
    }

    fn set_two_node_mode(&self, state: &str) -> Result<(), HarnessError> {
        if self.args.hosts == 2 {
            self.cluster
                .crm_on_any_host(&["cluster", "two-node", state])?;
        }
        Ok(())
    }

    /// Loads the configuration and waits until it runs.
    fn load_world(&mut self) -> Result<(), HarnessError> {
        let (device, delay_ms) = (self.world.device, self.world.device_delay_ms);
        self.lab.switch.set_behaviour(DeviceBehaviour {
            delay: Duration::from_millis(delay_ms),
            is_exclusive: device == Device::Busy,
            is_fabric: device == Device::Fabric,
        });
        let (name, text) = (value_name(&device), self.world.to_crm());
        self.print_progress(&format!(
            "configuration with fence device {name} ({delay_ms} ms):\n{}",
            text.trim_end()
        ))?;
        *self.report.configurations.entry(name).or_default() += 1;
        self.cluster.load(&text)?;
        self.set_two_node_mode("on")?;
        match self.wait_until(Self::check_convergence)? {
            Some(problem) => self.record_violation(format!("before any fault: {problem}"))?,
            None => self.forget_history(),
        }
        Ok(())
    }

    /// Plans and executes a round, then heals all faults and waits for the operator to finish.
    fn run_round(&mut self, intensity: Intensity) -> Result<(), HarnessError> {
        let number = self.report.rounds + 1;
        let kind = match intensity {
            Intensity::Tolerable => "short interruptions",
            Intensity::OneHost => "faults on one host",
            Intensity::AllHosts => "faults on all hosts",
        };
        self.print_progress(&format!("round {number}: {kind}"))?;
        let planner = Planner {
            world: &self.world,
            faults: &self.supported_faults,
            actions: self.args.actions(),
            round_ms: self.args.round * 1000,
            tolerance_ms: self.tolerance_ms(),
        };
        let steps = planner.plan(&mut self.rng, intensity);
        let (client, stop) = (self.client, AtomicBool::new(false));
        thread::scope(|scope| {
            let writer = scope.spawn(|| client.run(&stop));
            let mut threads = Vec::new();
            let done = self.execute(scope, steps, &mut threads);
            stop.store(true, Ordering::Relaxed);
            done?;
            self.heal_due_faults(Mono(u64::MAX))?;
            while !threads.is_empty() || !writer.is_finished() {
                self.tick(&mut threads)?;
            }
            Ok(())
        })
    }

    fn execute<'scope>(
        &mut self,
        scope: &'scope Scope<'scope, '_>,
        steps: Vec<(u64, Step)>,
        threads: &mut Vec<OperatorThread<'scope>>,
    ) -> Result<(), HarnessError>
    where
        'a: 'scope,
    {
        let start = Mono::now();
        for (at_ms, step) in steps {
            while Mono::now() < start.plus(at_ms) {
                self.tick(threads)?;
            }
            match step {
                Step::Inject(injection) => self.inject(injection)?,
                Step::Operate(it) if it.action == Action::Reload => self.reload(&it.host)?,
                Step::Operate(operation) => {
                    let (operator, world) = (self.operator, self.world.clone());
                    let action = operation.action;
                    if action == Action::Replace {
                        self.supervision.being_replaced = Some(operation.host.clone());
                    }
                    let handle = scope.spawn(move || operator.run(&world, &operation));
                    threads.push(OperatorThread { action, handle });
                }
            }
        }
        while Mono::now() < start.plus(self.args.round * 1000) {
            self.tick(threads)?;
        }
        Ok(())
    }

    /// One iteration of the main loop: supervises the hosts and collects finished operator actions.
    fn tick(&mut self, threads: &mut Vec<OperatorThread<'_>>) -> Result<(), HarnessError> {
        thread::sleep(TICK);
        let finished = threads.extract_if(.., |it| it.handle.is_finished());
        let finished: Vec<OperatorThread<'_>> = finished.collect();
        // A daemon that the operator stopped must be seen while its host is still being replaced.
        self.supervise_hosts()?;
        for OperatorThread { action, handle } in finished {
            if action == Action::Replace {
                self.supervision.being_replaced = None;
            }
            match handle.join() {
                Ok(Err(HarnessError::Cluster(e))) => {
                    self.record_violation(format!("a removed node could not join again: {e}"))?;
                }
                Ok(done) => done?,
                Err(panic) => std::panic::resume_unwind(panic),
            }
        }
        Ok(())
    }

    fn print_report(mut self) -> Result<bool, HarnessError> {
        self.report.fenced = self.lab.switch.completed_fencings();
        let (acknowledged, in_doubt) = self.client.write_counts();
        self.report.writes_acknowledged = acknowledged;
        self.report.writes_in_doubt = in_doubt;
        self.report.actions = self.operator.accepted();
        self.report.print(self.args.json)
    }
}
