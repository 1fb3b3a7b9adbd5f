//! Runs the whole-node simulation with fault injection, and checks that it detects the seeded bugs.
//!
//! `SYSTOLE_SIM_SEEDS` sets the number of seeds, `SYSTOLE_SIM_FROM` the first one.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use systole_core::seeded::Bug;
use systole_daemon::simulation::{
    GENERATED, ISOLATION, Profile, SCENARIOS, Scenario, find_detecting_seed,
    find_detecting_seed_in, run,
};

fn number(name: &str, usual: u64) -> u64 {
    std::env::var(name)
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or(usual)
}

/// Bugs that neither a script nor the first seeds detect; `found.txt` names their tests. Except
/// for takeover bugs, they are searched for if `SYSTOLE_SIM_BUG_SEEDS` is set.
const RARE: [Bug; 10] = [
    Bug::BootUnrecorded,
    Bug::CondemnForgotten,
    Bug::DemotedLeaderStays,
    Bug::DemotedVoterRefuses,
    Bug::OldFenceAccepted,
    Bug::OldTermWrites,
    Bug::PlanWeakened,
    Bug::SilenceIsProof,
    Bug::TermNotTold,
    Bug::VoteWithinLease,
];

/// Returns the fault script that provokes a seeded bug, if it has one.
fn script_for(bug: Bug) -> Option<PathBuf> {
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/simulation/scripts");
    Some(scripts.join(format!("{bug:?}.txt"))).filter(|path| path.exists())
}

/// Replays a fault script with one of its timings, and returns the exit code.
#[allow(clippy::disallowed_methods, reason = "it runs the program under test")]
fn replay(script: &Path, timing: u32, more: &[&str]) -> Option<i32> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_systole"));
    command.args(["lab", "sim", "--seeds", "1", "--from", &timing.to_string()]);
    let status = command.arg("--script").arg(script).args(more).status();
    status.expect("the program runs").code()
}

#[test]
fn scripts_of_fixed_faults_pass() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/simulation/regressions");
    for script in std::fs::read_dir(dir).unwrap().map(|it| it.unwrap().path()) {
        assert_eq!(replay(&script, 1, &[]), Some(0), "{}", script.display());
    }
}

/// Asserts that a bug's script passes, and that it fails with the bug in one of its timings.
fn check_script(bug: Bug, script: &Path) {
    let replay = |timing: u32, more: &[&str]| replay(script, timing, more);
    let name = format!("{bug:?}");
    let timing = (1..=40).find(|timing| replay(*timing, &["--bug", &name]) == Some(1));
    let timing = timing.unwrap_or_else(|| panic!("its script no longer provokes {name}"));
    assert_eq!(replay(timing, &[]), Some(0), "{name} fails without the bug");
}

#[test]
fn script_finds_its_bug() {
    let bug = Bug::FenceFailureIsSuccess;
    check_script(bug, &script_for(bug).expect("it has a script"));
}

#[test]
#[ignore = "takes minutes: .ci/simulation"]
fn returning_node_keeps_its_gate_closed() {
    let bug = Bug::GateReopened;
    check_script(bug, &script_for(bug).expect("it has a script"));
}

#[test]
fn invariants_hold_under_faults() {
    let (from, seeds) = (
        number("SYSTOLE_SIM_FROM", 1),
        number("SYSTOLE_SIM_SEEDS", 8),
    );
    let mut failed = String::new();
    for seed in from..from + seeds {
        let report = run(seed, None, 0, false);
        if let Some(wrong) = &report.wrong {
            let _ = writeln!(
                failed,
                "seed {seed}: {wrong}\n    {}",
                report.command_line()
            );
        }
    }
    assert!(failed.is_empty(), "\n{failed}");
}

#[test]
fn takeover_is_safe_and_short_interruptions_cost_nothing() {
    let from = number("SYSTOLE_SIM_FROM", 1);
    let is_takeover = |it: &Scenario| it.profile != Profile::QuickStops;
    for scenario in SCENARIOS
        .into_iter()
        .filter(is_takeover)
        .chain([ISOLATION[0]])
    {
        for seed in from..from + number("SYSTOLE_SIM_SEEDS", 1) {
            let report = run(seed, Some(scenario), 0, false);
            assert_eq!(report.wrong, None, "{}", report.command_line());
        }
    }
}

#[test]
fn services_recover_beside_neighbours_that_never_settle() {
    let from = number("SYSTOLE_SIM_FROM", 1);
    for seed in from..from + number("SYSTOLE_SIM_SEEDS", 2) {
        let report = run(seed, Scenario::named("neighbours"), 0, false);
        assert_eq!(report.wrong, None, "{}", report.command_line());
    }
}

#[test]
fn cluster_chooses_five_running_voters_under_faults() {
    let from = number("SYSTOLE_SIM_FROM", 1);
    for (from, name) in (from..).zip(["automatic-fencing", "automatic"]) {
        for seed in from..from + number("SYSTOLE_SIM_SEEDS", 1) {
            let report = run(seed, Scenario::named(name), 0, false);
            assert_eq!(report.wrong, None, "{}", report.command_line());
        }
    }
}

#[test]
fn two_nodes_keep_a_leader_after_the_third_is_removed() {
    let found = find_detecting_seed(Bug::TwoNodeWaitsForever, 1..=8, 0);
    let report = found.expect("a seed fails with the bug, and passes without it");
    assert!(
        report
            .wrong
            .is_some_and(|it| it.contains("no voter has led"))
    );
    let from = number("SYSTOLE_SIM_FROM", 1);
    for seed in from..from + number("SYSTOLE_SIM_SEEDS", 4) {
        let report = run(seed, Scenario::named("removal"), 0, false);
        assert_eq!(report.wrong, None, "{}", report.command_line());
    }
}

#[test]
#[ignore = "takes minutes: .ci/simulation"]
fn common_takeover_bugs_are_found() {
    for bug in [
        Bug::SuspectIsLost,
        Bug::OwnershipIgnored,
        Bug::ShortRunLease,
        Bug::UnmanagedStopped,
        Bug::IsolationAssumed,
        Bug::GateLiftedEarly,
    ] {
        let found = find_detecting_seed(bug, 1..=64, 0).map(|it| (it.seed, it.scenario, it.wrong));
        println!("{bug:?}: {found:?}");
        assert!(found.is_some(), "{bug:?} was not found in 64 seeds");
    }
}

#[test]
fn cluster_settles_between_bursts_of_faults() {
    let report = run(1, Some(SCENARIOS[0]), 3, false);
    assert_eq!(report.wrong, None, "{}", report.command_line());
    assert!(report.simulated_ms > 180_000);
}

#[test]
fn same_seed_gives_the_same_run() {
    let two_node = SCENARIOS.into_iter().filter(|it| it.two_node).take(1);
    for (seed, scenario) in (1..).zip(two_node.chain([GENERATED; 3])) {
        let (one, two) = (
            run(seed, Some(scenario), 0, true),
            run(seed, Some(scenario), 0, true),
        );
        assert_eq!(one, two, "seed {seed} of {}", scenario.name);
        assert!(one.trace.len() > 100, "a run in which nothing happens");
    }
}

#[test]
fn different_seeds_give_different_runs() {
    let scenario = SCENARIOS[0];
    let (one, two) = (
        run(1, Some(scenario), 0, false),
        run(2, Some(scenario), 0, false),
    );
    assert_ne!(one.digest, two.digest);
}

/// No scenario is written for these runs: each seed generates its cluster and its faults.
#[test]
#[ignore = "takes minutes: .ci/simulation"]
fn generated_runs_find_each_seeded_bug_in_takeover() {
    let most = number("SYSTOLE_SIM_BUG_SEEDS", 300);
    let mut missed = Vec::new();
    for bug in Bug::TAKEOVER.into_iter().filter(|it| !RARE.contains(it)) {
        if let Some(script) = script_for(bug) {
            check_script(bug, &script);
            continue;
        }
        let found = find_detecting_seed_in(Some(GENERATED), bug, 1..=most, 0);
        println!(
            "{bug:?}: {:?}",
            found.as_ref().map(|it| (it.seed, &it.wrong))
        );
        missed.extend(found.is_none().then_some(bug));
    }
    assert_eq!(missed, [], "not found in {most} seeds");
}

#[test]
#[ignore = "takes minutes: .ci/simulation"]
fn each_seeded_bug_is_found() {
    let most = number("SYSTOLE_SIM_BUG_SEEDS", 64);
    let (mut table, mut missed, mut count) = (String::new(), Vec::new(), 0);
    let all = std::env::var_os("SYSTOLE_SIM_BUG_SEEDS").is_some();
    let bugs = [&Bug::ALL[..], &Bug::MEMBERSHIP].concat();
    for bug in bugs.iter().copied() {
        if let Some(script) = script_for(bug) {
            check_script(bug, &script);
            count += 1;
            continue;
        }
        let rare = RARE.contains(&bug);
        if rare && !all {
            continue;
        }
        let found = find_detecting_seed(bug, 1..=most, 0);
        count += u64::from(found.is_some());
        let _ = match &found {
            Some(report) => writeln!(
                table,
                "{bug:?}: seed {} of {}: {}",
                report.seed,
                report.scenario,
                report.wrong.as_deref().unwrap_or_default()
            ),
            None => writeln!(table, "{bug:?}: not found in {most} seeds"),
        };
        println!("{}", table.lines().next_back().unwrap_or_default());
        if found.is_none() && !rare {
            missed.push(bug);
        }
    }
    println!("{count} of {} found", bugs.len());
    assert!(missed.is_empty(), "{missed:?} of:\n{table}");
}
