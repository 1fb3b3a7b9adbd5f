//! Output of the chaos test: progress lines and the final report.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Write};

use serde::Serialize;

use super::super::error::HarnessError;
use crate::clock::Mono;

/// Result of a chaos test.
#[derive(Debug, Default, Serialize)]
pub(super) struct Report {
    pub(super) seed: u64,
    pub(super) hosts: u8,
    pub(super) fencing: bool,
    pub(super) seconds: u64,
    pub(super) rounds: u32,
    pub(super) faults: BTreeMap<String, u32>,
    /// Faults skipped because this machine does not support them.
    pub(super) left_out: Vec<String>,
    pub(super) fenced: usize,
    /// Number of times a guard killed a daemon that did not stop its resources in time.
    pub(super) guard_acted: u32,
    pub(super) writes_acknowledged: u64,
    pub(super) writes_in_doubt: u64,
    /// The longest time from the end of a round's faults to a settled cluster.
    pub(super) slowest_settling_ms: u64,
    /// Each daemon's resource usage after the first and after the last round.
    pub(super) sizes: BTreeMap<String, (UsageSample, UsageSample)>,
    /// Number of generated configurations, by fence device.
    pub(super) configurations: BTreeMap<String, u32>,
    /// Number of operator actions that the cluster accepted, by name.
    pub(super) actions: BTreeMap<String, u32>,
    /// Number of stops, kills and demotions of services during rounds.
    pub(super) stops: usize,
    /// Number of rounds in which any fencing, stop or demotion would have been a violation.
    pub(super) tolerable_rounds: u32,
    pub(super) violations: Vec<String>,
}

impl Report {
    /// Whether to run another round: no violation so far, and the round limit is not reached.
    pub(super) fn should_continue(&self, rounds: Option<u32>) -> bool {
        self.violations.is_empty() && rounds.is_none_or(|rounds| self.rounds < rounds)
    }

    /// Prints the report. Returns `true` if there were no violations.
    pub(super) fn print(&self, json: bool) -> Result<bool, HarnessError> {
        if json {
            writeln!(io::stdout(), "{}", serde_json::to_string_pretty(self)?)?;
            return Ok(self.violations.is_empty());
        }
        writeln!(
            io::stdout(),
            "\n{} s, {} rounds, seed {}: {} violations\nfaults: {}; {} fencings; guards killed {} \
             daemons\nwrites: {} acknowledged, {} in doubt; longest time to settle {} ms",
            self.seconds,
            self.rounds,
            self.seed,
            self.violations.len(),
            format_counts(&self.faults),
            self.fenced,
            self.guard_acted,
            self.writes_acknowledged,
            self.writes_in_doubt,
            self.slowest_settling_ms,
        )?;
        writeln!(
            io::stdout(),
            "configurations: {}\noperator: {}\n{} stops and demotions; {} rounds allowed none",
            format_counts(&self.configurations),
            format_counts(&self.actions),
            self.stops,
            self.tolerable_rounds,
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

fn format_counts(counts: &BTreeMap<String, u32>) -> String {
    let counts = counts.iter().map(|(name, n)| format!("{name} {n}"));
    counts.collect::<Vec<_>>().join(", ")
}

/// Resource usage of a daemon.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(super) struct UsageSample {
    rss_kib: u64,
    files: u64,
    threads: u64,
}

impl fmt::Display for UsageSample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mib = self.rss_kib as f64 / 1024.0;
        write!(
            f,
            "{mib:.1} MiB, {} files, {} threads",
            self.files, self.threads
        )
    }
}

impl UsageSample {
    /// Parses a process's open file count followed by its `/proc/PID/status`.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let number = |name: &str| {
            let line = text.lines().find_map(|line| line.strip_prefix(name))?;
            line.split_whitespace().next()?.parse().ok()
        };
        Some(Self {
            rss_kib: number("VmRSS:")?,
            files: text.lines().next()?.trim().parse().ok()?,
            threads: number("Threads:")?,
        })
    }
}

/// Prints timestamped progress lines.
pub(super) struct Progress {
    /// Whether standard output is reserved for the JSON report.
    pub(super) json: bool,
    pub(super) started: Mono,
}

impl Progress {
    pub(super) fn print(&self, text: &str) -> io::Result<()> {
        let at_s = Mono::now().since(self.started) as f64 / 1000.0;
        let line = format!("{at_s:9.3}  {text}");
        if self.json {
            writeln!(io::stderr(), "{line}")
        } else {
            writeln!(io::stdout(), "{line}")
        }
    }

    /// Converts microseconds since boot to the seconds that progress lines show.
    pub(super) fn seconds_at(&self, at_us: u64) -> f64 {
        Mono(at_us / 1000).since(self.started) as f64 / 1000.0
    }
}
