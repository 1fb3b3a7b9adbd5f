//! `systole demo`: builds a cluster, injects a fault, and measures and reports the outage.

use std::fs;
use std::io::{self, IsTerminal, Write};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use clap::{Parser, ValueEnum};
use rustix::process::Signal;

use super::cluster::{Cluster, Prober};
use super::disk_freezer::StallTiming;
use super::error::HarnessError;
use super::lab::{Lab, LabConfig};
use super::namespaces::outer_path;
use super::report::{
    IdleUsage, MinMedianMax, Round, Summary, TimelineEntry, format_timeline, parse_log_line,
};
use crate::clock;

const VIP: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 100);
/// How long the new host must keep replying before a round ends.
const STEADY_MS: u64 = 1500;

/// Build a cluster of namespaces on this machine, inject a fault, and measure the outage that a
/// client sees.
#[derive(Debug, Parser)]
#[command(
    name = "demo",
    after_help = "Examples:\n  systole demo\n  systole demo --fault cut --no-fencing\n  systole demo \
         --victim leader --repeat 10\n  systole demo --repeat 10 --json\n  systole demo --disks \
         /var/tmp --stall 2000 --busy-disk\n  systole demo --keep\n\nThe demo runs in private \
         namespaces and leaves nothing behind. It needs root or user namespaces."
)]
struct Args {
    /// Number of cluster hosts; 2 enables two-node mode
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(2..=9))]
    hosts: u8,
    /// Example configuration to run
    #[arg(long, value_enum, default_value_t = Example::Vip)]
    example: Example,
    /// Fault to inject on the active host
    #[arg(long, value_enum, default_value_t = Fault::Crash)]
    fault: Fault,
    /// Host to inject the fault on; the service is moved there first
    #[arg(long, value_enum, default_value_t = Victim::Any)]
    victim: Victim,
    /// Number of rounds
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    repeat: u32,
    /// Print measurements as JSON; all other output goes to standard error
    #[arg(long)]
    json: bool,
    /// Run without a fence device: takeover waits for the failed host's lease to expire
    #[arg(long)]
    no_fencing: bool,
    /// Set the cluster option address-lease, and let the address move without waiting for fencing
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(200..=8_000))]
    address_lease: Option<u64>,
    /// Delay of the power switch, in milliseconds
    #[arg(long, default_value_t = 5, value_name = "MS")]
    fence_delay: u64,
    /// Timing profile of the daemons: fast, normal or wan
    #[arg(long)]
    profile: Option<String>,
    /// Keep the lab running afterwards and open a shell in it
    #[arg(long)]
    keep: bool,
    /// Store the hosts' disks in this directory instead of in memory; as root, each gets its own
    /// file system
    #[arg(long, value_name = "DIR")]
    disks: Option<PathBuf>,
    /// Stall the disks of all other hosts for this many milliseconds, starting at the fault
    #[arg(long, default_value_t = 0, value_name = "MS", requires = "disks")]
    stall: u64,
    /// Run a process on each host that continuously writes to the disk and syncs
    #[arg(long, requires = "disks")]
    busy_disk: bool,
    /// First measure memory and CPU usage of the idle daemons for this many seconds
    #[arg(long, default_value_t = 0, value_name = "SECONDS")]
    idle: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Example {
    /// A virtual IP only
    Vip,
    /// nginx and a virtual IP
    Web,
    /// PostgreSQL on shared storage, and a virtual IP
    Postgres,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Fault {
    /// Power cut: the link goes down and all processes are killed
    Crash,
    /// The network cable is unplugged; the host keeps running
    Cut,
    /// SIGKILL to the daemon; it is restarted after 100 ms, as by the systemd unit
    KillDaemon,
    /// SIGSTOP to the daemon, without resuming it
    Freeze,
    /// An administrator puts the host in standby
    Standby,
    /// All hosts lose power and then boot at the same time
    Cold,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Victim {
    /// The currently active host
    Any,
    /// The cluster leader
    Leader,
    /// A follower
    Follower,
}

impl Example {
    fn name(self) -> &'static str {
        match self {
            Self::Vip => "vip",
            Self::Web => "web",
            Self::Postgres => "postgres",
        }
    }

    fn configuration(self) -> &'static str {
        match self {
            Self::Vip => include_str!("configurations/vip.crm"),
            Self::Web => include_str!("configurations/web.crm"),
            Self::Postgres => include_str!("configurations/postgres.crm"),
        }
    }
}

impl Fault {
    fn name(self) -> String {
        self.to_possible_value()
            .map_or_else(String::new, |v| v.get_name().to_owned())
    }
}

pub(super) fn main(argv: &[&str]) -> u8 {
    super::command::main("systole demo", argv, run_demo)
}

/// Progress output. Goes to standard error with `--json`, which reserves standard output for
/// measurements.
struct ProgressOutput {
    json: bool,
}

impl ProgressOutput {
    fn print(&self, text: &str) -> io::Result<()> {
        if self.json {
            writeln!(io::stderr(), "{text}")
        } else {
            writeln!(io::stdout(), "{text}")
        }
    }
}

/// Context shared by all rounds.
struct DemoContext<'a> {
    args: &'a Args,
    lab: &'a Lab,
    cluster: &'a Cluster<'a>,
    prober: &'a Prober<'a>,
    progress: &'a ProgressOutput,
}

/// Runs the demo. Returns `true` if a host was replying at the end of every round, and the address
/// was never active on two hosts at once.
fn run_demo(args: &Args) -> Result<bool, HarnessError> {
    let progress = ProgressOutput { json: args.json };
    super::service::check(args.example.name())?;
    let program = std::env::current_exe()?;
    let started = clock::boot_us();
    progress.print(&format!(
        "Building {} hosts, a client and a switch as network namespaces.",
        args.hosts
    ))?;
    let lab = Lab::build(LabConfig {
        hosts: args.hosts,
        program,
        fence_delay: Duration::from_millis(args.fence_delay),
        service_network: false,
        disks: args.disks.clone(),
    })?;
    if let (Some(dir), Err(e)) = (&args.disks, lab.file_systems()) {
        if args.stall > 0 || args.busy_disk {
            return Err(e.into());
        }
        progress.print(&format!(
            "Using plain directories as the hosts' disks, in {}: {e}.",
            dir.display()
        ))?;
    }
    super::service::prepare(&lab, args.example.name())?;
    let result = run_rounds(args, &progress, &lab, started);
    if result.is_err() {
        print_log_tails(&lab)?;
    }
    result
}

/// Prints the tail of every daemon's log, to help diagnose a failure.
fn print_log_tails(lab: &Lab) -> io::Result<()> {
    for host in lab.names() {
        let log = fs::read_to_string(lab.log(&host, "daemon")).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        let end = lines.len().saturating_sub(25);
        writeln!(
            io::stderr(),
            "--- end of the log of {host}:\n{}",
            lines[end..].join("\n")
        )?;
    }
    Ok(())
}

fn run_rounds(
    args: &Args,
    progress: &ProgressOutput,
    lab: &Lab,
    started: u64,
) -> Result<bool, HarnessError> {
    let cluster = Cluster::bootstrap(lab, args.profile.as_deref())?;
    cluster.await_all_online(20_000)?;
    progress.print(&format!(
        "Cluster of {} created, {:.1} s.",
        lab.names().join(", "),
        elapsed_s(started)
    ))?;
    cluster.load(args.example.configuration())?;
    if args.no_fencing {
        cluster.crm_on_any_host(&["configure", "property", "stonith-enabled=false"])?;
    }
    if let Some(ms) = args.address_lease {
        cluster.crm_on_any_host(&["resource", "meta", "vip", "set", "requires", "quorum"])?;
        cluster.crm_on_any_host(&["configure", "property", &format!("address-lease={ms}ms")])?;
    }
    if args.hosts == 2 {
        // Without fencing, the cluster rejects two-node mode with an error that explains why.
        cluster.crm_on_any_host(&["cluster", "two-node", "on"])?;
        cluster.await_all_online(20_000)?;
    }
    if args.busy_disk {
        for host in lab.names() {
            lab.keep_disk_busy(&host)?;
        }
    }
    let prober = Prober::start(lab, VIP)?;
    let active = prober.await_reply(30_000)?;
    progress.print(&format!(
        "{VIP} answers from {active}, {:.1} s.\n",
        elapsed_s(started)
    ))?;
    progress.print(&cluster.crm(&active, &["status"])?)?;

    let demo = DemoContext {
        args,
        lab,
        cluster: &cluster,
        prober: &prober,
        progress,
    };
    let idle = if args.idle > 0 {
        measure_idle_usage(&demo)?
    } else {
        Vec::new()
    };
    let mut rounds = Vec::new();
    for number in 1..=args.repeat {
        if number > 1 {
            restore(&demo)?;
        }
        rounds.push(run_round(&demo)?);
    }
    // Behind its closed gate, an address stays on the interface until it is removed.
    let is_held_once = |r: &Round| r.held_twice_ms == 0.0 || args.address_lease.is_some();
    let good = (rounds.iter()).all(|r| r.after.is_some() && r.heard_twice == 0 && is_held_once(r));
    let summary = summarize(args, rounds, idle);
    if args.json {
        writeln!(io::stdout(), "{}", serde_json::to_string_pretty(&summary)?)?;
    } else {
        print_summary(progress, &summary)?;
    }
    if args.keep {
        keep_lab_open(&demo)?;
    }
    Ok(good)
}

fn run_round(demo: &DemoContext<'_>) -> Result<Round, HarnessError> {
    let (lab, cluster, prober) = (demo.lab, demo.cluster, demo.prober);
    let fault = demo.args.fault;
    let active = choose_victim(demo)?;
    super::service::before_fault(lab, demo.args.example.name())?;
    let leader = cluster.leader(&active);
    // Random delay, so that the fault is not in phase with any timer.
    thread::sleep(Duration::from_millis(300 + clock::boot_us() % 700));
    demo.progress.print(&format!(
        "Fault: {} of {active}{}.",
        fault.name(),
        if leader.as_ref() == Some(&active) {
            ", the cluster leader"
        } else {
            ""
        }
    ))?;
    let others: Vec<String> = lab.names().into_iter().filter(|h| *h != active).collect();
    if demo.args.stall > 0 {
        lab.stall_disks(&others, StallTiming::once(demo.args.stall))?;
    }
    let wall_us = clock::wall_ms() * 1000;
    let fault_us = clock::boot_us();
    inject(demo, &active)?;
    let moved = !matches!(fault, Fault::KillDaemon | Fault::Cold);
    let waited = cluster.wait("a host to reply", 60_000, || {
        let record = prober.record();
        let now_us = clock::boot_us();
        let first = if moved {
            record.first_takeover(fault_us, &active)
        } else {
            record
                .answers
                .iter()
                .find(|a| a.at_us > fault_us + 2_500_000)
        };
        first.is_some_and(|a| now_us > a.at_us + STEADY_MS * 1000)
            && record
                .answers
                .last()
                .is_some_and(|a| now_us < a.at_us + 200_000)
    });
    if fault == Fault::KillDaemon {
        cluster.await_all_online(20_000)?;
    }
    let end_us = clock::boot_us();
    let record = prober.record();
    // Include the steady period just before the fault, which shows the normal gap between replies.
    let gap = record.longest_gap(fault_us - 100_000, end_us);
    let takeover = record.first_takeover(fault_us, &active).filter(|_| moved);
    let fenced = lab
        .switch_log()
        .into_iter()
        .find(|(at, text)| *at > fault_us && text.ends_with("has no power"));
    let round = Round {
        leader: leader.map(|leader| leader == active),
        after: record
            .answers
            .last()
            .filter(|a| a.at_us + 500_000 > end_us)
            .map(|a| a.who.clone()),
        outage_ms: gap.ms(),
        takeover_ms: takeover.map(|a| (a.at_us - fault_us) as f64 / 1000.0),
        fenced_ms: fenced.map(|(at, _)| (at - fault_us) as f64 / 1000.0),
        heard_twice: record.count_conflicts(),
        held_twice_ms: lab.overlap_us(VIP) as f64 / 1000.0,
        active,
    };
    demo.progress.print(&format_timeline(
        collect_timeline(demo, &round, fault_us, wall_us, end_us),
        fault_us,
    ))?;
    demo.progress.print(&format!(
        "Outage seen by the client: {:.0} ms; now {} answers. Simultaneous replies from two \
         hosts: {}; address held by two hosts: {:.0} ms.",
        round.outage_ms,
        round.after.as_deref().unwrap_or("nobody"),
        round.heard_twice,
        round.held_twice_ms,
    ))?;
    waited?;
    if let Some(message) = super::service::after_fault(lab, demo.args.example.name())? {
        demo.progress.print(&message)?;
    }
    Ok(round)
}

/// Returns the active host for this round, first moving the service if `--victim` requires it.
fn choose_victim(demo: &DemoContext<'_>) -> Result<String, HarnessError> {
    let active = demo.prober.await_reply(30_000)?;
    let leader = demo.cluster.leader(&active);
    let leads = leader.as_ref() == Some(&active);
    let wanted = match demo.args.victim {
        Victim::Leader if !leads => leader,
        Victim::Follower if leads => demo.lab.names().into_iter().find(|name| *name != active),
        _ => None,
    };
    let Some(wanted) = wanted else {
        return Ok(active);
    };
    let what = demo.args.example.name();
    demo.cluster
        .crm_on_any_host(&["resource", "move", what, &wanted])?;
    demo.cluster.wait("the service to move", 20_000, || {
        demo.prober.active().as_deref() == Some(wanted.as_str())
    })?;
    demo.cluster.crm_on_any_host(&["resource", "clear", what])?;
    Ok(wanted)
}

fn inject(demo: &DemoContext<'_>, active: &str) -> Result<(), HarnessError> {
    match demo.args.fault {
        Fault::Crash => demo.lab.crash(active)?,
        Fault::Cut => demo.lab.cut(active)?,
        Fault::Freeze => demo.cluster.signal_daemon(active, Signal::STOP)?,
        Fault::Standby => drop(demo.cluster.crm(active, &["node", "standby", active])?),
        Fault::KillDaemon => {
            demo.cluster.signal_daemon(active, Signal::KILL)?;
            thread::sleep(Duration::from_millis(100));
            demo.cluster.start_daemon(active)?;
        }
        Fault::Cold => {
            for host in demo.lab.names() {
                demo.lab.crash(&host)?;
            }
            for host in demo.lab.names() {
                demo.lab.boot(&host)?;
            }
            for host in demo.lab.names() {
                demo.cluster.start_daemon(&host)?;
            }
        }
    }
    Ok(())
}

/// Returns all hosts to the powered-on, connected and online state.
fn restore(demo: &DemoContext<'_>) -> Result<(), HarnessError> {
    for host in demo.lab.names() {
        demo.lab.resume_disk(&host);
        if demo.lab.is_on(&host) {
            demo.lab.heal(&host)?;
            demo.cluster.signal_daemon(&host, Signal::CONT)?;
        } else {
            demo.lab.boot(&host)?;
            demo.cluster.start_daemon(&host)?;
            if demo.args.busy_disk {
                demo.lab.keep_disk_busy(&host)?;
            }
        }
        if demo.args.fault == Fault::Standby {
            demo.cluster.crm_on_any_host(&["node", "online", &host])?;
        }
    }
    demo.cluster.await_all_online(30_000)?;
    demo.prober.await_reply(30_000)?;
    demo.cluster.check_daemons()?;
    Ok(())
}

/// Collects timeline events from the power switch, the kernels, the client and the daemon logs.
fn collect_timeline(
    demo: &DemoContext<'_>,
    round: &Round,
    fault_us: u64,
    wall_us: i64,
    end_us: u64,
) -> Vec<TimelineEntry> {
    let record = demo.prober.record();
    let entry = |at_us: u64, who: &str, what: String| TimelineEntry {
        at_us,
        who: who.to_owned(),
        what,
    };
    let mut all = vec![entry(
        fault_us,
        "demo",
        format!("{} of {}", demo.args.fault.name(), round.active),
    )];
    for (at_us, text) in demo.lab.switch_log() {
        all.push(entry(
            at_us,
            "switch",
            text.trim_start_matches("switch: ").to_owned(),
        ));
    }
    for host in demo.lab.names() {
        for held in demo.lab.address_holds(&host, VIP) {
            all.push(entry(held.from_us, &host, format!("has {VIP}")));
            if let Some(until_us) = held.until_us {
                all.push(entry(until_us, &host, format!("no longer has {VIP}")));
            }
        }
        let log = fs::read_to_string(demo.lab.log(&host, "daemon")).unwrap_or_default();
        let log_lines = log
            .lines()
            .filter_map(parse_log_line)
            .filter(|(_, text)| !text.starts_with("DEBUG"));
        for (at, text) in log_lines {
            let at_us = fault_us.saturating_add_signed(at - wall_us);
            let text: String = text.chars().take(150).collect();
            all.push(entry(at_us, &host, text));
        }
    }
    let gap = record.longest_gap(fault_us - 100_000, end_us);
    if let Some(host) = gap.before {
        all.push(entry(
            gap.from_us,
            "client",
            format!("last answer, from {host}"),
        ));
    }
    let last_us = match gap.after {
        Some(host) => {
            all.push(entry(
                gap.until_us,
                "client",
                format!("first answer, from {host}"),
            ));
            gap.until_us + 100_000
        }
        None => end_us,
    };
    all.retain(|m| (fault_us.saturating_sub(100_000)..=last_us).contains(&m.at_us));
    all
}

/// Measures the memory (PSS) and CPU usage of each daemon.
fn measure_idle_usage(demo: &DemoContext<'_>) -> Result<Vec<IdleUsage>, HarnessError> {
    let ticks = |host: &str, pid: i32| -> Result<u64, HarnessError> {
        let stat = demo
            .cluster
            .run(host, &["cat", &format!("/proc/{pid}/stat")])?
            .out;
        let fields: Vec<&str> = stat
            .rsplit(')')
            .next()
            .unwrap_or("")
            .split_whitespace()
            .collect();
        let field = |i: usize| {
            fields
                .get(i)
                .and_then(|f| f.parse::<u64>().ok())
                .unwrap_or(0)
        };
        Ok(field(11) + field(12))
    };
    let daemons: Vec<(String, i32)> = demo
        .lab
        .names()
        .into_iter()
        .filter_map(|host| {
            let pid = demo.lab.pid(&demo.cluster.daemon(&host)?)?;
            Some((host, pid))
        })
        .collect();
    let mut before = Vec::new();
    for (host, pid) in &daemons {
        before.push(ticks(host, *pid)?);
    }
    thread::sleep(Duration::from_secs(demo.args.idle));
    let mut all = Vec::new();
    for ((host, pid), before) in daemons.into_iter().zip(before) {
        let used = ticks(&host, pid)? - before;
        let rollup = demo
            .cluster
            .run(&host, &["cat", &format!("/proc/{pid}/smaps_rollup")])?
            .out;
        let pss = rollup.lines().find_map(|l| {
            l.strip_prefix("Pss:")?
                .split_whitespace()
                .next()?
                .parse()
                .ok()
        });
        let cpu_percent = used as f64 / demo.args.idle as f64; // a tick is 10 ms: 1 % of a second
        all.push(IdleUsage {
            host,
            pss_kib: pss.unwrap_or(0),
            cpu_percent,
        });
    }
    Ok(all)
}

fn summarize(args: &Args, rounds: Vec<Round>, idle: Vec<IdleUsage>) -> Summary {
    let cold = args.fault == Fault::Cold;
    let outages = MinMedianMax::from_values(rounds.iter().map(|r| r.outage_ms));
    Summary {
        example: args.example.name().to_owned(),
        fault: args.fault.name(),
        hosts: args.hosts,
        fencing: !args.no_fencing,
        fence_delay_ms: args.fence_delay,
        outage_ms: outages.filter(|_| !cold),
        takeover_ms: MinMedianMax::from_values(rounds.iter().filter_map(|r| r.takeover_ms)),
        cold_start_ms: outages.filter(|_| cold),
        rounds,
        idle,
    }
}

fn print_summary(progress: &ProgressOutput, summary: &Summary) -> io::Result<()> {
    if let Some(outage) = summary.outage_ms {
        progress.print(&format!(
            "\n{} of the active host, {}: client outage {outage}.",
            summary.fault,
            if summary.fencing {
                "fenced"
            } else {
                "without fencing (lease)"
            },
        ))?;
    }
    if let Some(cold) = summary.cold_start_ms {
        progress.print(&format!(
            "\nTime from the power cut to the first answer after a cold start of all hosts: \
             {cold}."
        ))?;
    }
    for idle in &summary.idle {
        progress.print(&format!(
            "{} idle: {:.1} MiB (PSS), {:.2} % CPU.",
            idle.host,
            idle.pss_kib as f64 / 1024.0,
            idle.cpu_percent
        ))?;
    }
    Ok(())
}

/// Opens a shell in the lab, or waits indefinitely if there is no terminal.
fn keep_lab_open(demo: &DemoContext<'_>) -> Result<(), HarnessError> {
    let lab = demo.lab;
    let host = lab
        .names()
        .into_iter()
        .find(|host| lab.is_on(host))
        .unwrap_or_default();
    demo.progress.print(&format!(
        "\nThe lab keeps running until you exit. Tools connect to {host}: try `crm status`, `crm \
         configure show`, `crm explain vip`.\nEach host's disk and log: {}/HOST.\nTo start the \
         web UI, run in another terminal: systole web --listen 127.0.0.1:9664 --dir {}\nThen open \
         http://localhost:9664 in a browser.",
        lab.dir().display(),
        outer_path(&lab.disk(&host)).display()
    ))?;
    if !io::stdin().is_terminal() {
        loop {
            thread::sleep(Duration::from_secs(3600));
        }
    }
    let shell = std::env::var("SHELL").unwrap_or_else(|_| "/bin/sh".to_owned());
    let path = std::env::var("PATH").unwrap_or_default();
    #[expect(
        clippy::disallowed_methods,
        reason = "an interactive shell, not an agent"
    )]
    let mut shell = std::process::Command::new(shell);
    shell
        .env("SYSTOLE_DIR", lab.disk(&host))
        .env("PATH", format!("{}:{path}", lab.bin().display()))
        .current_dir(Path::new("/"))
        .status()?;
    Ok(())
}

fn elapsed_s(begun_us: u64) -> f64 {
    (clock::boot_us() - begun_us) as f64 / 1e6
}
