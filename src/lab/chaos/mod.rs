//! `systole lab chaos`: injects sequential and overlapping faults into a test cluster and audits
//! it.
//!
//! Inputs: the command options, such as duration and seed.
//! Outputs: a report of the injected faults, the client's writes and the audit findings.
//! Side effects: those of the lab (the namespaces, links and processes that it created, and its
//! directory); with `--on`, the named machines.
//!
//! ```text
//! round:   faults, operator commands, client writes -> heal all -> the cluster settles -> audits
//! ```
//!
//! The seed determines the sequence of faults. Their outcome depends on the machine's timing.

mod audit;
mod faults;
mod machines;
mod workload;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use clap::Parser;
use nix::mount::{MsFlags, mount};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rustix::process::Signal;
use serde::Serialize;

use self::audit::{AuditState, UsageSample};
use self::faults::Fault;
use self::workload::WorkloadClient;
use super::cluster::{Cluster, Prober};
use super::error::HarnessError;
use super::lab::{Job, Lab, LabConfig};
use super::namespaces::{NamespaceSide, enter_namespaces};
use crate::clock::Mono;

const VIP: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 100);
/// Size of each host's disk, small enough to fill.
const DISK_SIZE: &str = "size=192m";
/// Polling interval of the main loop.
const TICK: Duration = Duration::from_millis(25);

/// Repeatedly inject faults into a cluster of namespaces on this machine, and audit it between
/// rounds.
#[derive(Debug, Parser)]
#[command(
    name = "chaos",
    after_help = "Examples:\n  systole lab chaos --minutes 10\n  systole lab chaos --minutes 120 \
                  --seed 7 --hosts 5\n  systole lab chaos --minutes 2 --no-fencing --only \
                  power-off,pause\n  systole lab chaos --disks /var/tmp --only \
                  power-off,storage-stall\n  systole lab chaos --list\n  systole lab chaos --on \
                  h1,h2,h3 --minutes 30\n  systole lab chaos --on h1,h2,h3 --only power-off,cut \
                  --reach \"ssh -l admin {} sudo\"\n\nExit status 0: every audit passed. 1: an \
                  audit failed; the seed and the violation are printed.\nAll effects stay inside \
                  the lab's namespaces, unless --on names real machines. On those, daemons are \
                  killed and paused, the cluster ports are blocked and resources are made to fail; \
                  --only enables further faults (power-off, loss, delay, duplicate, slow, \
                  disk-full). Each machine heals its own lasting faults. Fewer than half of the \
                  machines are faulty at once. Audits ask the resource agents where the resources \
                  run. A power cut writes `b` to /proc/sysrq-trigger, so the machine must reboot \
                  and start its daemon automatically.\n\nThe lab needs root or user namespaces, \
                  iproute2, and /dev/net/tun for packet loss and delay."
)]
struct Args {
    /// Test duration in minutes
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..))]
    minutes: u64,
    /// Random seed for the fault sequence
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of cluster hosts
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(3..=15))]
    hosts: u8,
    /// Run without a fence device
    #[arg(long)]
    no_fencing: bool,
    /// Timing profile of the daemons: fast, normal or wan
    #[arg(long)]
    profile: Option<String>,
    /// Inject faults into these members of an existing cluster instead of a lab cluster
    #[arg(long, value_delimiter = ',', value_name = "HOST", conflicts_with_all = ["hosts", "no_fencing", "profile"])]
    on: Vec<String>,
    /// Command that opens a shell on a machine; {} is replaced by the host name
    #[arg(
        long,
        value_name = "COMMAND",
        default_value = "ssh -o BatchMode=yes -o ConnectTimeout=5 root@{}"
    )]
    reach: String,
    /// Do not ask for confirmation before injecting faults into real machines
    #[arg(long, requires = "on")]
    yes: bool,
    /// Give each host its own file system, stored in this directory, and inject file system faults
    /// too
    #[arg(long, value_name = "DIR", conflicts_with = "on")]
    disks: Option<PathBuf>,
    /// Inject only these faults
    #[arg(long, value_enum, value_delimiter = ',', value_name = "FAULT")]
    only: Vec<Fault>,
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

/// Result of a chaos test.
#[derive(Debug, Default, Serialize)]
struct Report {
    seed: u64,
    hosts: u8,
    fencing: bool,
    seconds: u64,
    rounds: u32,
    faults: BTreeMap<String, u32>,
    /// Faults skipped because this machine does not support them.
    left_out: Vec<String>,
    fenced: usize,
    /// Number of times a guard killed a daemon that did not stop its resources in time.
    guard_acted: u32,
    writes_acknowledged: u64,
    writes_in_doubt: u64,
    /// The longest time from the end of a round's faults to a settled cluster.
    slowest_settling_ms: u64,
    /// Each daemon's resource usage after the first and after the last round.
    sizes: BTreeMap<String, (UsageSample, UsageSample)>,
    violations: Vec<String>,
}

impl Report {
    /// Whether to run another round: no violation so far, and the round limit is not reached.
    fn should_continue(&self, rounds: Option<u32>) -> bool {
        self.violations.is_empty() && rounds.is_none_or(|rounds| self.rounds < rounds)
    }

    /// Prints the report. Returns `true` if there were no violations.
    fn print(&self, json: bool) -> Result<bool, HarnessError> {
        if json {
            writeln!(io::stdout(), "{}", serde_json::to_string_pretty(self)?)?;
            return Ok(self.violations.is_empty());
        }
        let faults = self.faults.iter();
        let faults: Vec<String> = faults.map(|(name, n)| format!("{name} {n}")).collect();
        writeln!(
            io::stdout(),
            "\n{} s, {} rounds, seed {}: {} violations\nfaults: {}; {} fencings; guards killed {} \
             daemons\nwrites: {} acknowledged, {} in doubt; longest time to settle {} ms",
            self.seconds,
            self.rounds,
            self.seed,
            self.violations.len(),
            faults.join(", "),
            self.fenced,
            self.guard_acted,
            self.writes_acknowledged,
            self.writes_in_doubt,
            self.slowest_settling_ms,
        )?;
        for (host, (first, last)) in &self.sizes {
            writeln!(
                io::stdout(),
                "{host}: {first} after the first round, {last} after the last one"
            )?;
        }
        Ok(self.violations.is_empty())
    }
}

/// Entry point of `systole lab chaos`. Returns the exit status.
pub(super) fn main(argv: &[&str]) -> u8 {
    let args = match Args::try_parse_from(std::iter::once(&"systole lab chaos").chain(argv)) {
        Ok(args) => args,
        Err(e) => {
            drop(e.print());
            return if e.use_stderr() { 64 } else { 0 };
        }
    };
    if args.list {
        drop(io::stdout().write_all(faults::format_fault_list().as_bytes()));
        return 0;
    }
    let done = match args.on.is_empty().then(enter_namespaces) {
        None => machines::run_chaos(&args).map_err(|e| e.to_string()),
        Some(entered) => match entered {
            Ok(NamespaceSide::Outside(code)) => return code,
            Ok(NamespaceSide::Inside) => run_chaos(&args).map_err(|e| e.to_string()),
            Err(e) => Err(e.to_string()),
        },
    };
    match done {
        Ok(true) => 0,
        Ok(false) => 1,
        Err(e) => {
            drop(writeln!(io::stderr(), "systole lab chaos: {e}"));
            1
        }
    }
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
    let cluster = Cluster::bootstrap(&lab, args.profile.as_deref())?;
    cluster.await_all_online(20_000)?;
    cluster.load(include_str!("chaos.crm"))?;
    if args.no_fencing {
        cluster.crm_on_any_host(&["configure", "property", "stonith-enabled=false"])?;
    }
    let prober = Prober::start(&lab, VIP)?;
    prober.await_reply(30_000)?;
    let client = WorkloadClient::new(&cluster, args.seed);
    client.reset_counter()?;
    let mut chaos = ChaosTest {
        args,
        lab: &lab,
        cluster: &cluster,
        client: &client,
        rng: StdRng::seed_from_u64(args.seed),
        started: Mono::now(),
        off_since: BTreeMap::new(),
        exited_since: BTreeMap::new(),
        disk_failed_at: BTreeMap::new(),
        killed_by_test: BTreeSet::new(),
        supported_faults: Vec::new(),
        active_faults: Vec::new(),
        writers: BTreeMap::new(),
        audit_state: AuditState::default(),
        report: Report {
            seed: args.seed,
            hosts: args.hosts,
            fencing: !args.no_fencing,
            ..Report::default()
        },
    };
    chaos.print_progress(&format!("{} hosts, seed {}.", args.hosts, args.seed))?;
    chaos.detect_supported_faults()?;
    chaos.run()?;
    chaos.print_report()
}

/// Prints a timestamped progress line.
fn print_progress_line(json: bool, started: Mono, text: &str) -> io::Result<()> {
    let at_s = Mono::now().since(started) as f64 / 1000.0;
    let line = format!("{at_s:9.3}  {text}");
    if json {
        writeln!(io::stderr(), "{line}")
    } else {
        writeln!(io::stdout(), "{line}")
    }
}

struct ChaosTest<'a> {
    args: &'a Args,
    lab: &'a Lab,
    cluster: &'a Cluster<'a>,
    client: &'a WorkloadClient<'a>,
    rng: StdRng,
    started: Mono,
    /// Powered-off hosts, with the time each was first seen off.
    off_since: BTreeMap<String, Mono>,
    /// Hosts whose daemon exited, with the time at which each exit was first seen.
    exited_since: BTreeMap<String, Mono>,
    /// Last time each host's disk was seen to reject writes.
    disk_failed_at: BTreeMap<String, Mono>,
    /// Hosts whose daemon the test killed.
    killed_by_test: BTreeSet<String>,
    /// Faults that this machine supports.
    supported_faults: Vec<Fault>,
    /// Active faults, with the time at which each is healed.
    active_faults: Vec<(Mono, Fault, String)>,
    /// Background writers on the hosts' disks.
    writers: BTreeMap<String, Job>,
    audit_state: AuditState,
    report: Report,
}

impl ChaosTest<'_> {
    fn print_progress(&self, text: &str) -> io::Result<()> {
        print_progress_line(self.args.json, self.started, text)
    }

    fn record_violation(&mut self, what: String) -> io::Result<()> {
        self.print_progress(&format!("VIOLATION: {what}"))?;
        self.report.violations.push(what);
        Ok(())
    }

    fn random_below(&mut self, n: u64) -> u64 {
        self.rng.random_range(0..n)
    }

    fn run(&mut self) -> Result<(), HarnessError> {
        let end = self.started.plus(self.args.minutes * 60_000);
        while Mono::now() < end && self.report.should_continue(self.args.rounds) {
            self.run_round()?;
        }
        self.report.seconds = Mono::now().since(self.started) / 1000;
        Ok(())
    }

    fn run_round(&mut self) -> Result<(), HarnessError> {
        let until = Mono::now().plus(self.args.round * 1000);
        let stop = AtomicBool::new(false);
        let client = self.client;
        thread::scope(|scope| {
            let writer = scope.spawn(|| client.run(&stop));
            let mut next = Mono::now().plus(500 + self.random_below(2_000));
            let injected = loop {
                let now = Mono::now();
                if now >= until {
                    break Ok(());
                }
                if now >= next {
                    if let Err(e) = self.inject_random_fault(now) {
                        break Err(e);
                    }
                    next = now.plus(200 + self.random_below(5_000));
                }
                if let Err(e) = self.supervise_hosts(now) {
                    break Err(e);
                }
                thread::sleep(TICK);
            };
            stop.store(true, Ordering::Relaxed);
            let wrote = writer
                .join()
                .map_err(|_| io::Error::other("the client panicked"));
            injected.and_then(|()| Ok(wrote?))
        })?;
        self.settle()?;
        self.report.rounds += 1;
        Ok(())
    }

    /// Heals all faults, waits for the cluster to recover fully, and audits it.
    fn settle(&mut self) -> Result<(), HarnessError> {
        let since = Mono::now();
        for (_, fault, host) in std::mem::take(&mut self.active_faults) {
            self.heal(fault, &host)?;
        }
        while self.lab.names().iter().any(|host| !self.is_healthy(host)) {
            self.supervise_hosts(Mono::now())?;
            thread::sleep(TICK);
        }
        self.client.revert_operator_commands()?;
        let problem = self.audit(since);
        let took_ms = Mono::now().since(since);
        self.report.slowest_settling_ms = self.report.slowest_settling_ms.max(took_ms);
        let number = self.report.rounds + 1;
        match problem? {
            Some(problem) => {
                self.record_violation(format!("round {number}: {problem}"))?;
                self.dump_logs()?;
            }
            None => self.print_progress(&format!(
                "round {number}: settled and audited in {took_ms} ms"
            ))?,
        }
        Ok(())
    }

    /// Whether the host is powered on and its daemon is running.
    fn is_healthy(&self, host: &str) -> bool {
        let daemon = self.cluster.daemon(host);
        self.lab.is_on(host) && daemon.is_some_and(|daemon| self.lab.is_running(&daemon))
    }

    /// Heals the faults whose time is up. Also powers hosts on and restarts daemons, as an
    /// administrator and systemd would.
    fn supervise_hosts(&mut self, now: Mono) -> Result<(), HarnessError> {
        for host in self.lab.names() {
            if self.has_disk_fault(&host) {
                self.disk_failed_at.insert(host, now);
            }
        }
        let (due, rest) = std::mem::take(&mut self.active_faults)
            .into_iter()
            .partition(|(end, ..)| *end <= now);
        self.active_faults = rest;
        for (_, fault, host) in due {
            self.heal(fault, &host)?;
        }
        for host in self.lab.names() {
            if !self.lab.is_on(&host) {
                self.exited_since.remove(&host);
                let since = *self.off_since.entry(host.clone()).or_insert(now);
                if now.since(since) >= 1_500 {
                    self.off_since.remove(&host);
                    self.print_progress(&format!("powering on {host}"))?;
                    self.lab.boot(&host)?;
                    if !self.has_disk_fault(&host) {
                        self.free_disk(&host);
                    }
                    self.start(&host)?;
                }
            } else if !self.is_healthy(&host) {
                let was_killed = self.killed_by_test.contains(&host);
                if !self.exited_since.contains_key(&host) && !was_killed {
                    self.classify_daemon_exit(now, &host)?;
                }
                let since = *self.exited_since.entry(host.clone()).or_insert(now);
                // Same restart delay as in our systemd unit.
                if now.since(since) >= if was_killed { 100 } else { 1_000 } {
                    self.start(&host)?;
                }
            }
        }
        Ok(())
    }

    /// Classifies a daemon exit that the test did not cause.
    fn classify_daemon_exit(&mut self, now: Mono, host: &str) -> io::Result<()> {
        let log = self.log_tail(host, 12);
        if log.contains("resources in time: killed it") {
            // The daemon was paused or starved, so the guard acted as designed.
            self.report.guard_acted += 1;
            return self.print_progress(&format!("{host}: the guard killed the daemon"));
        }
        // Also accept a disk fault that ended recently. The daemon takes a moment to exit, so the
        // disk may be healed before the exit is seen.
        let failed_at = self.disk_failed_at.get(host);
        if failed_at.is_some_and(|at| now.since(*at) < 2_000) {
            return self.print_progress(&format!(
                "{host}: the daemon exited because disk writes failed"
            ));
        }
        self.record_violation(format!("the daemon on {host} exited unexpectedly:\n{log}"))
    }

    fn start(&mut self, host: &str) -> Result<(), HarnessError> {
        self.exited_since.remove(host);
        self.killed_by_test.remove(host);
        match self.cluster.start_daemon(host) {
            // The host lost power again in the meantime.
            Err(_) if !self.lab.is_on(host) => Ok(()),
            done => Ok(done?),
        }
    }

    fn has_disk_fault(&self, host: &str) -> bool {
        let mut active = self.active_faults.iter();
        active.any(|(_, fault, at)| fault.fails_disk_writes() && at == host)
    }

    fn log_tail(&self, host: &str, lines: usize) -> String {
        let log = std::fs::read_to_string(self.lab.log(host, "daemon")).unwrap_or_default();
        let all: Vec<&str> = log.lines().collect();
        all[all.len().saturating_sub(lines)..].join("\n")
    }

    /// Prints the tail of each host's log. Also saves the full logs, because the cause of a failure
    /// may lie long before the tail.
    fn dump_logs(&self) -> io::Result<()> {
        let log_dir = std::env::temp_dir().join(format!("systole-chaos-{}", self.args.seed));
        std::fs::create_dir_all(&log_dir)?;
        for host in self.lab.names() {
            let end = self.log_tail(&host, 40);
            writeln!(io::stderr(), "--- end of the log of {host}:\n{end}")?;
            let whole = log_dir.join(format!("{host}.log"));
            std::fs::copy(self.lab.log(&host, "daemon"), whole)?;
        }
        writeln!(io::stderr(), "--- full logs are in {}", log_dir.display())
    }

    fn print_report(mut self) -> Result<bool, HarnessError> {
        let cut = |(_, text): &(u64, String)| text.ends_with("has no power");
        self.report.fenced = self.lab.switch_log().iter().filter(|one| cut(one)).count();
        let (acknowledged, in_doubt) = self.client.write_counts();
        self.report.writes_acknowledged = acknowledged;
        self.report.writes_in_doubt = in_doubt;
        self.report.print(self.args.json)
    }

    fn signal(&self, host: &str, signal: Signal) -> Result<(), HarnessError> {
        match self.cluster.signal_daemon(host, signal) {
            Err(_) if !self.lab.is_on(host) => Ok(()),
            done => Ok(done?),
        }
    }
}
