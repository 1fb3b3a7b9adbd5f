//! `systole lab outages`: cuts power to one host after another and measures the outage that a
//! client sees. It probes two addresses: one on the failed host, and one on a healthy host. The
//! second address should be unaffected.
//!
//! Inputs: the command options: the number of rounds, and the disk stress on the surviving hosts.
//! Outputs: a report of the outages and of any harm to healthy hosts.
//! Side effects: those of the lab: the namespaces, links, loop devices and processes that it
//! created.
//!
//! ```text
//! round:   add two addresses -> stall disks, cut one host's power -> probe both addresses
//!          -> boot the host -> delete the addresses
//! ```
//!
//! [`calm`] observes the same cluster without faults.

pub(crate) mod calm;
mod round;

use std::io::{self, Write};
use std::path::PathBuf;
use std::time::Duration;

use clap::Parser;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde::Serialize;

use self::round::OutageTest;
use super::cluster::Cluster;
use super::error::HarnessError;
use super::lab::{Lab, LabConfig};

/// The configuration to which each test adds its resources.
const BASE_CONFIG: &str = "property stonith-enabled=true no-quorum-policy=stop\nrsc_defaults resource-stickiness=100\n\
primitive power stonith:fence_hook params hook=\"/run/systole-lab/bin/fence_netns\" pcmk_host_check=none op monitor interval=60s timeout=20s\n";

/// Cut power to one host after another in a cluster of namespaces on this machine, and measure the
/// outages.
#[derive(Debug, Parser)]
#[command(
    name = "outages",
    after_help = "Examples:\n  systole lab outages --rounds 10\n  systole lab outages --rounds \
                  100 --disks /var/tmp --stall 5000 --busy-disk\n\nEach round has one address on \
                  the host that fails, and one on another host, which must not move.\nExit status \
                  0: every address was recovered, and no healthy host lost its run lease or a \
                  resource. 1: otherwise.\nThe lab needs root or user namespaces. With --disks, it \
                  needs root and e2fsprogs."
)]
struct Args {
    /// Number of leader failures to test; the same number of follower failures is also tested
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Number of cluster hosts
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(3..=9))]
    hosts: u8,
    /// Run without a fence device: takeover waits for the failed host's lease to expire
    #[arg(long)]
    no_fencing: bool,
    /// Timing profile of the daemons: fast, normal or wan
    #[arg(long)]
    profile: Option<String>,
    /// Give each host its own file system, stored in this directory
    #[arg(long, value_name = "DIR")]
    disks: Option<PathBuf>,
    /// At each failure, stall the disks of all other hosts for a random time up to this limit
    #[arg(long, default_value_t = 0, value_name = "MS", requires = "disks")]
    stall: u64,
    /// Run a process on each host that continuously writes to the disk and syncs
    #[arg(long, requires = "disks")]
    busy_disk: bool,
    /// Random seed for the stall durations
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Print the result as JSON; all other output goes to standard error
    #[arg(long)]
    json: bool,
}

/// Result of one host failure.
#[derive(Debug, Clone, Serialize)]
struct Round {
    /// The host whose power was cut.
    lost: String,
    /// Whether the failed host was the leader.
    leader: bool,
    /// Duration of the disk stall on the other hosts.
    stall_ms: u64,
    /// Outage of the failed host's address. If the address was not recovered, this is a lower
    /// bound.
    outage_ms: f64,
    /// Whether another host took over the address.
    back: bool,
    /// Longest outage of the address on the healthy host.
    other_silence_ms: f64,
    /// Harm to healthy hosts.
    harm: Vec<Harm>,
    /// One-minute load average of this machine.
    load: f64,
}

/// An effect on a healthy host that fails the test.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Harm {
    /// The host lost its run lease.
    LeaseLost(String),
    /// The host's daemon exited.
    DaemonEnded(String),
    /// The host was fenced.
    Fenced(String),
    /// The host's address was stopped and restarted on the same host.
    Stopped(String),
    /// The host's address moved to another host.
    Moved(String),
    /// An address was on two hosts at once.
    HeldTwice(String),
    /// The cluster did not settle.
    Unsettled(String),
}

/// Summary of all rounds.
#[derive(Debug, Serialize)]
struct Report {
    hosts: u8,
    fencing: bool,
    file_systems: bool,
    stall_ms: u64,
    busy_disk: bool,
    seed: u64,
    leaders: OutageStats,
    followers: OutageStats,
    leases_lost: usize,
    daemons_ended: usize,
    fenced: usize,
    stopped: usize,
    moved: usize,
    held_twice: usize,
    unsettled: usize,
    rounds: Vec<Round>,
}

/// Statistics of the outages that the client saw.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct OutageStats {
    lost: usize,
    /// Number of addresses that were not recovered before the timeout.
    not_back: usize,
    median_ms: f64,
    p95_ms: f64,
    max_ms: f64,
}

impl OutageStats {
    fn from_rounds(rounds: &[&Round]) -> Self {
        let mut all: Vec<f64> = rounds.iter().map(|round| round.outage_ms).collect();
        all.sort_by(f64::total_cmp);
        let percentile = |percent: usize| {
            let rank = (all.len() * percent).div_ceil(100).max(1);
            all.get(rank - 1).copied().unwrap_or_default()
        };
        Self {
            lost: rounds.len(),
            not_back: rounds.iter().filter(|round| !round.back).count(),
            median_ms: percentile(50),
            p95_ms: percentile(95),
            max_ms: percentile(100),
        }
    }
}

impl Report {
    fn from_rounds(args: &Args, rounds: Vec<Round>) -> Self {
        let by_role = |leader| {
            rounds
                .iter()
                .filter(|r| r.leader == leader)
                .collect::<Vec<_>>()
        };
        let harm = rounds.iter().flat_map(|round| &round.harm);
        let count = |is: fn(&Harm) -> bool| harm.clone().filter(|harm| is(harm)).count();
        Self {
            hosts: args.hosts,
            fencing: !args.no_fencing,
            file_systems: args.disks.is_some(),
            stall_ms: args.stall,
            busy_disk: args.busy_disk,
            seed: args.seed,
            leaders: OutageStats::from_rounds(&by_role(true)),
            followers: OutageStats::from_rounds(&by_role(false)),
            leases_lost: count(|harm| matches!(harm, Harm::LeaseLost(_))),
            daemons_ended: count(|harm| matches!(harm, Harm::DaemonEnded(_))),
            fenced: count(|harm| matches!(harm, Harm::Fenced(_))),
            stopped: count(|harm| matches!(harm, Harm::Stopped(_))),
            moved: count(|harm| matches!(harm, Harm::Moved(_))),
            held_twice: count(|harm| matches!(harm, Harm::HeldTwice(_))),
            unsettled: count(|harm| matches!(harm, Harm::Unsettled(_))),
            rounds,
        }
    }

    fn is_success(&self) -> bool {
        self.rounds
            .iter()
            .all(|round| round.back && round.harm.is_empty())
    }

    fn print(&self, json: bool) -> Result<(), HarnessError> {
        let mut out = io::stdout();
        if json {
            return Ok(writeln!(out, "{}", serde_json::to_string_pretty(self)?)?);
        }
        writeln!(out)?;
        for (what, it) in [("leaders", &self.leaders), ("followers", &self.followers)] {
            writeln!(
                out,
                "{} {what} lost: outage {:.0} / {:.0} / {:.0} ms (median / 95th percentile / longest), {} not recovered",
                it.lost, it.median_ms, it.p95_ms, it.max_ms, it.not_back
            )?;
        }
        writeln!(
            out,
            "healthy hosts: {} run leases lost, {} daemons exited, {} fenced; their addresses: {} \
             stopped, {} moved; {} held by two hosts at once; {} failures to settle",
            self.leases_lost,
            self.daemons_ended,
            self.fenced,
            self.stopped,
            self.moved,
            self.held_twice,
            self.unsettled,
        )?;
        Ok(())
    }
}

/// Entry point of `systole lab outages`. Returns the exit status.
pub(super) fn main(argv: &[&str]) -> u8 {
    super::command::main("systole lab outages", argv, run_outages)
}

fn build_lab(hosts: u8, disks: Option<PathBuf>) -> Result<Lab, HarnessError> {
    let needs_file_systems = disks.is_some();
    let lab = Lab::build(LabConfig {
        hosts,
        program: std::env::current_exe()?,
        fence_delay: Duration::from_millis(5),
        service_network: false,
        disks,
    })?;
    if needs_file_systems {
        lab.file_systems()?;
    }
    Ok(lab)
}

/// Starts a cluster that has a fence device and no other resource.
fn start_cluster<'a>(lab: &'a Lab, profile: Option<&str>) -> Result<Cluster<'a>, HarnessError> {
    let cluster = Cluster::bootstrap(lab, profile)?;
    cluster.await_all_online(60_000)?;
    cluster.await_level(60_000)?;
    cluster.load(BASE_CONFIG)?;
    Ok(cluster)
}

fn run_outages(args: &Args) -> Result<bool, HarnessError> {
    let lab = build_lab(args.hosts, args.disks.clone())?;
    let cluster = start_cluster(&lab, args.profile.as_deref())?;
    if args.no_fencing {
        cluster.crm_on_any_host(&["configure", "property", "stonith-enabled=false"])?;
    }
    let mut test = OutageTest::new(&lab, &cluster, args.busy_disk)?;
    let mut rng = StdRng::seed_from_u64(args.seed);
    let mut rounds = Vec::new();
    for number in 0..2 * args.rounds {
        let stall_ms = rng.random_range(0..=args.stall);
        let round = test.run_round(number, number % 2 == 0, stall_ms);
        // On error, still report the rounds measured so far.
        let round = match round {
            Ok(round) => round,
            Err(e) => {
                writeln!(io::stderr(), "systole lab outages: {e}")?;
                test.save_logs()?;
                Report::from_rounds(args, rounds).print(args.json)?;
                return Ok(false);
            }
        };
        writeln!(io::stderr(), "{:4}  {round}", number + 1)?;
        rounds.push(round);
    }
    let report = Report::from_rounds(args, rounds);
    report.print(args.json)?;
    Ok(report.is_success())
}

impl std::fmt::Display for Round {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let role = if self.leader { "leader" } else { "follower" };
        let back = if self.back { "" } else { ", NOT RECOVERED" };
        write!(
            f,
            "{role} {} lost, disks stalled {} ms: outage {:.0} ms{back}; outage of the healthy \
             host's address {:.0} ms; load {:.1}",
            self.lost, self.stall_ms, self.outage_ms, self.other_silence_ms, self.load
        )?;
        for harm in &self.harm {
            write!(f, "; {harm:?}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round(outage_ms: f64) -> Round {
        Round {
            lost: "host1".into(),
            leader: true,
            stall_ms: 0,
            outage_ms,
            back: outage_ms < 1000.0,
            other_silence_ms: 5.0,
            harm: Vec::new(),
            load: 0.0,
        }
    }

    #[test]
    fn percentiles_use_nearest_rank() {
        let rounds: Vec<Round> = (1..=20).map(|n| round(f64::from(n) * 10.0)).collect();
        let all = OutageStats::from_rounds(&rounds.iter().collect::<Vec<_>>());
        assert_eq!(
            (all.median_ms, all.p95_ms, all.max_ms),
            (100.0, 190.0, 200.0)
        );
        assert_eq!(OutageStats::from_rounds(&[&round(7.0)]).p95_ms, 7.0);
        assert_eq!(OutageStats::from_rounds(&[]).lost, 0);
    }

    #[test]
    fn harm_to_a_healthy_host_fails_the_report() {
        let args = Args::parse_from(["outages"]);
        assert!(Report::from_rounds(&args, vec![round(300.0)]).is_success());
        assert!(!Report::from_rounds(&args, vec![round(5000.0)]).is_success());
        let mut harmed = round(300.0);
        harmed.harm.push(Harm::LeaseLost("host2".into()));
        let report = Report::from_rounds(&args, vec![harmed]);
        assert!(!report.is_success() && report.leases_lost == 1);
    }
}
