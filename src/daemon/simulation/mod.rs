//! Deterministic simulation of whole nodes: the daemon's state machines and its Raft, from openraft
//! down to the store, with a faulty network, disks, agents and fence devices.
//!
//! Inputs: a seed and a scenario, or a fault script.
//! Outputs: a report with the first violation, counters and a digest of the trace.
//! Side effects: none; a seed reproduces its run bit for bit.
//!
//! Available only in debug builds or with the `simulation` feature.

mod attributes;
mod checks;
mod command;
mod convergence;
mod disruption;
mod effects;
mod faults;
mod fencing;
mod generate;
mod guard;
mod isolation;
mod log_checks;
mod network;
mod node;
mod operator;
mod operator_fencing;
mod plan;
mod random;
mod remote;
mod replica;
mod replication;
mod requests;
mod scenario;
mod script;
mod services;
mod shutdown;
mod terms;
mod voters;
mod workload;
mod world;
mod writes;

pub use command::{SimArgs, lab};
pub use scenario::{GENERATED, ISOLATION, Profile, SCENARIOS, Scenario};
pub use world::{Counters, LeaderCpuTime};

use crate::seeded::{self, Bug};
use script::Script;
use world::{Source, World};

/// The result of one seed.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
pub struct SeedReport {
    /// The seed.
    pub seed: u64,
    /// The scenario's name.
    pub scenario: &'static str,
    /// Bursts of faults start during this many simulated minutes.
    pub minutes: u64,
    /// The first invariant violation, or `None` if the run passed.
    pub wrong: Option<String>,
    /// Digest of the trace.
    pub digest: u64,
    /// Simulated milliseconds.
    pub simulated_ms: u64,
    /// Event counts.
    pub counters: Counters,
    /// The leader's CPU time during recovery, in a large cluster.
    pub work: Option<LeaderCpuTime>,
    /// The event trace, if requested.
    #[serde(skip)]
    pub trace: Vec<String>,
}

impl SeedReport {
    /// Returns the command that reproduces this run.
    pub fn command_line(&self) -> String {
        format!(
            "cargo run --features simulation -- lab sim --from {} --seeds 1 --scenario {} --minutes {} --trace",
            self.seed, self.scenario, self.minutes
        )
    }
}

/// Runs one seed. Injects bursts of faults for `minutes` simulated minutes, and always at least one
/// burst. If `scenario` is `None`, the seed selects the scenario.
pub fn run(seed: u64, scenario: Option<Scenario>, minutes: u64, traced: bool) -> SeedReport {
    let scenario = scenario.unwrap_or_else(|| Scenario::for_seed(seed));
    simulate(Source::Seed(seed, scenario, minutes), traced).0
}

/// Runs to the end or to the first violation, and returns the script of that run too.
fn simulate(source: Source, traced: bool) -> (SeedReport, Script) {
    let minutes = match source {
        Source::Seed(_, _, minutes) => minutes,
        Source::Script(..) => 0,
    };
    let mut world = World::new(source, traced);
    let violation = crate::raft::simulated::with_wake_order(|| world.run());
    let report = SeedReport {
        seed: world.script.seed,
        scenario: world.script.scenario.name,
        minutes,
        wrong: violation,
        digest: world.digest(),
        simulated_ms: world.now,
        work: world.work.take(),
        trace: world.trace_lines.take().unwrap_or_default(),
        counters: world.counters,
    };
    (report, world.script)
}

/// Returns the report of the first seed that detects a seeded bug, if any. Seeds that also fail
/// without the bug are skipped.
pub fn find_detecting_seed(
    bug: Bug,
    seeds: impl IntoIterator<Item = u64>,
    minutes: u64,
) -> Option<SeedReport> {
    find_detecting_seed_in(Scenario::for_bug(bug), bug, seeds, minutes)
}

/// Like [`find_detecting_seed`], in this scenario. If it is `None`, each seed selects one.
pub fn find_detecting_seed_in(
    scenario: Option<Scenario>,
    bug: Bug,
    seeds: impl IntoIterator<Item = u64>,
    minutes: u64,
) -> Option<SeedReport> {
    let failing_report = |bug: Option<Bug>, seed: u64| {
        seeded::seed(bug);
        let report = run(seed, scenario, minutes, false);
        seeded::seed(None);
        report.wrong.is_some().then_some(report)
    };
    seeds
        .into_iter()
        .filter_map(|seed| failing_report(Some(bug), seed))
        .find(|report| failing_report(None, report.seed).is_none())
}
