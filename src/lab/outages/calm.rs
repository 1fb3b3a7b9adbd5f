//! `systole lab calm`: soak test of a fault-free test cluster on a loaded machine. Every suspected
//! failure is a false positive, so the result shows whether a timing profile suits the machine.
//!
//! Inputs: the command options: duration, timing profile, number of busy processes.
//! Outputs: a report of false suspicions, near misses and the outage that a client saw.
//! Side effects: those of the lab: the namespaces, links and processes that it created.

use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::thread;
use std::time::Duration;

use clap::Parser;
use serde::Serialize;

use crate::clock::{self, Mono};
use crate::cluster::Prober;
use crate::error::HarnessError;
use crate::lab::CLIENT;
use crate::suspicions::LogTailer;

const VIP: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 100);
/// The resources that run during the test.
const RESOURCE_CONFIG: &str = include_str!("calm.crm");
/// Polling interval for the daemon logs.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Run a fault-free cluster of namespaces under CPU load and count false failure suspicions.
#[derive(Debug, Parser)]
#[command(
    name = "calm",
    after_help = "Examples:\n  systole lab calm --minutes 10\n  systole lab calm --minutes 60 --profile \
         fast --busy 8\n\nExit status 0: no false suspicions. 1: a failure was suspected although \
         no fault was injected; use a slower profile on this machine.\nThe lab needs root or user \
         namespaces, and iproute2."
)]
struct Args {
    /// Test duration in minutes
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
    minutes: u64,
    /// Number of CPU-bound background processes (default: four per CPU)
    #[arg(long, value_name = "N")]
    busy: Option<usize>,
    /// Timing profile of the daemons: fast, normal or wan
    #[arg(long, default_value = "fast")]
    profile: String,
    /// Number of cluster hosts
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(3..=15))]
    hosts: u8,
    /// Print the result as JSON
    #[arg(long)]
    json: bool,
}

/// Result of a soak test.
#[derive(Debug, Default, Serialize)]
struct Report {
    seconds: u64,
    hosts: u8,
    profile: String,
    busy: usize,
    /// False suspicions, one line each.
    suspicions: Vec<String>,
    fencings: usize,
    /// Number of lease renewals that were late but within the deadline, summed over all daemons.
    near_misses: u64,
    /// Longest scheduling pause of any daemon, in milliseconds.
    longest_pause_ms: u64,
    /// Longest gap between two replies from the virtual IP, which is probed every 5 ms.
    longest_silence_ms: f64,
}

impl Report {
    fn passed(&self) -> bool {
        self.suspicions.is_empty() && self.fencings == 0
    }

    fn print(&self, json: bool) -> Result<(), HarnessError> {
        let mut out = io::stdout();
        if json {
            return Ok(writeln!(out, "{}", serde_json::to_string_pretty(self)?)?);
        }
        writeln!(
            out,
            "{} s, {} hosts, profile {}, {} busy processes: {} false suspicions, {} fencings\n{} \
             near misses; longest daemon pause {} ms; longest virtual IP outage {:.0} ms",
            self.seconds,
            self.hosts,
            self.profile,
            self.busy,
            self.suspicions.len(),
            self.fencings,
            self.near_misses,
            self.longest_pause_ms,
            self.longest_silence_ms,
        )?;
        Ok(())
    }
}

/// Entry point of `systole lab calm`. Returns the exit status.
pub(crate) fn main(argv: &[&str]) -> u8 {
    crate::command::main("systole lab calm", argv, run_soak)
}

fn run_soak(args: &Args) -> Result<bool, HarnessError> {
    let lab = super::build_lab(args.hosts, None)?;
    std::fs::create_dir_all(lab.dir().join("shared"))?;
    let cluster = super::start_cluster(&lab, Some(&args.profile))?;
    cluster.load(RESOURCE_CONFIG)?;
    let prober = Prober::start(&lab, VIP)?;
    prober.await_reply(30_000)?;
    cluster.crm_on_any_host(&["-w", "cluster", "wait", "30"])?;

    let cpus = thread::available_parallelism().map_or(1, usize::from);
    let busy = args.busy.unwrap_or(4 * cpus);
    for _ in 0..busy {
        lab.start(CLIENT, "busy", &["sh", "-c", "while :; do :; done"], &[])?;
    }
    let (started, from_us) = (Mono::now(), clock::boot_us());
    let mut logs = LogTailer::new(&lab);
    let switched = lab.switch_log().len();
    let mut report = Report {
        hosts: args.hosts,
        profile: args.profile.clone(),
        busy,
        ..Report::default()
    };
    let until = started.plus(args.minutes * 60_000);
    while Mono::now() < until {
        thread::sleep(POLL_INTERVAL);
        cluster.check_daemons()?;
        for (host, suspicion) in logs.new_suspicions() {
            let suspicion = format!("{host}: {suspicion}");
            let at_s = Mono::now().since(started) / 1000;
            writeln!(io::stderr(), "{at_s:6} s  {suspicion}")?;
            report.suspicions.push(suspicion);
        }
    }
    report.seconds = Mono::now().since(started) / 1000;
    report.fencings = lab.switch_log().len() - switched;
    let gap = prober.record().longest_gap(from_us, clock::boot_us());
    report.longest_silence_ms = gap.ms();
    for host in lab.names() {
        let status = cluster.crm(&host, &["cluster", "status", "--json"])?;
        let status: serde_json::Value = serde_json::from_str(&status)?;
        let lease = &status["more"]["lease"];
        report.near_misses += lease["near_misses"].as_u64().unwrap_or(0);
        let pause_ms = lease["longest_pause_ms"].as_u64().unwrap_or(0);
        report.longest_pause_ms = report.longest_pause_ms.max(pause_ms);
    }
    report.print(args.json)?;
    Ok(report.passed())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fencing_fails_the_soak_test() {
        let mut report = Report::default();
        assert!(report.passed());
        report.fencings = 1;
        assert!(!report.passed());
    }
}
