//! End-to-end tests with real daemons, agents and network traffic, on hosts made of network
//! namespaces. Each scenario runs in its own process and namespaces. Concurrency is limited,
//! because the scenarios measure time.
//!
//! A scenario is reported as ignored if namespaces or a program that it needs are unavailable; with
//! `CI=true`, that is a failure.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    clippy::type_complexity,
    missing_docs,
    reason = "a custom test harness: it prints its results and spawns the programs under test"
)]

use std::path::Path;
use std::process::{Command, ExitCode};
use std::sync::RwLock;

use libtest_mimic::{Arguments, Completion, Failed, Trial};
use systole_lab::namespaces::{NamespaceSide, enter_namespaces};

use fixtures::in_ci;

mod attribute_agents;
mod automation;
mod balance;
mod balance_status;
mod blocked_ports;
mod bundles;
mod certificates;
mod cluster;
mod connections;
mod disks;
mod drain;
mod failed_stops;
mod failure_handling;
#[path = "../support/fixtures.rs"]
mod fixtures;
mod gate;
mod health_checks;
mod impairment;
mod keepalived_tutorials;
mod last_node;
mod lifecycle;
mod lists;
mod login;
mod many;
mod masking;
mod metrics;
mod outages;
mod pair;
mod paths;
mod readiness;
mod recovery;
#[path = "../suite/released.rs"]
mod released;
mod remote;
mod remote_chaos;
mod report;
mod rest_api;
mod sbd;
mod secrets;
mod service;
mod takeover;
mod two_nodes;
mod upgrade;
mod vip;
mod voters;
mod vrrp;
mod vrrp_sync_groups;
mod writer;

/// A scenario's name and its function, which panics on failure.
type Scenario = (&'static str, fn());

const SCENARIO: &str = "SYSTOLE_SCENARIO";

fn scenarios() -> Vec<Scenario> {
    [
        vip::SCENARIOS,
        blocked_ports::SCENARIOS,
        gate::SCENARIOS,
        many::SCENARIOS,
        lists::SCENARIOS,
        drain::SCENARIOS,
        balance::SCENARIOS,
        health_checks::SCENARIOS,
        vrrp::SCENARIOS,
        vrrp_sync_groups::SCENARIOS,
        keepalived_tutorials::SCENARIOS,
        pair::SCENARIOS,
        balance_status::SCENARIOS,
        service::SCENARIOS,
        cluster::SCENARIOS,
        takeover::SCENARIOS,
        lifecycle::SCENARIOS,
        last_node::SCENARIOS,
        failed_stops::SCENARIOS,
        readiness::SCENARIOS,
        failure_handling::SCENARIOS,
        disks::SCENARIOS,
        sbd::SCENARIOS,
        two_nodes::SCENARIOS,
        voters::SCENARIOS,
        paths::SCENARIOS,
        remote::SCENARIOS,
        bundles::SCENARIOS,
        certificates::SCENARIOS,
        remote_chaos::SCENARIOS,
        metrics::SCENARIOS,
        outages::SCENARIOS,
        masking::SCENARIOS,
        attribute_agents::SCENARIOS,
        login::SCENARIOS,
        rest_api::SCENARIOS,
        report::SCENARIOS,
        secrets::SCENARIOS,
        recovery::SCENARIOS,
        automation::SCENARIOS,
        impairment::SCENARIOS,
        upgrade::SCENARIOS,
    ]
    .concat()
}

/// Reports a scenario as skipped because a prerequisite is missing. Fails in CI.
fn skip(why: &str) {
    fixtures::require(false, why);
}

/// Whether all these programs are installed. Reports a skip if not.
fn has_programs(names: &[&str]) -> bool {
    names.iter().all(|name| {
        let dirs = ["/usr/sbin", "/usr/bin", "/sbin", "/bin"];
        let is_installed = dirs.iter().any(|dir| Path::new(dir).join(name).exists());
        fixtures::require(is_installed, &format!("{name} is not installed"))
    })
}

/// Whether the scenario runs as the machine's root, not as the only user of a user namespace.
/// Reports a skip if not.
fn has_real_root(need: &str) -> bool {
    let map = std::fs::read_to_string("/proc/self/uid_map").unwrap();
    let is_real = map.split_whitespace().eq(["0", "0", "4294967295"]);
    fixtures::require(is_real, &format!("{need} requires root"))
}

fn main() -> ExitCode {
    match std::env::var(SCENARIO) {
        Ok(name) => inside(&name),
        Err(_) => outside(),
    }
}

fn outside() -> ExitCode {
    let mut arguments = Arguments::from_args();
    // Scenarios spend most of their time waiting for their clusters.
    arguments.test_threads = arguments.test_threads.or(Some(2));
    let possible = arguments.list || namespaces_are_possible();
    let trials = scenarios()
        .into_iter()
        .map(|(name, _)| {
            Trial::ignorable_test(name, move || in_turn(name)).with_ignored_flag(!possible)
        })
        .collect();
    let conclusion = libtest_mimic::run(&arguments, trials);
    if !possible && in_ci() {
        eprintln!("CI=true: skipping the scenarios is a failure");
        return ExitCode::FAILURE;
    }
    conclusion.exit_code()
}

fn namespaces_are_possible() -> bool {
    match run_in_child("nothing") {
        Ok(_) => true,
        Err(why) => {
            eprintln!(
                "SKIPPED: end-to-end scenarios: {}",
                why.message().unwrap_or("no namespaces")
            );
            false
        }
    }
}

/// Runs a scenario. Upgrade scenarios must not lose a lease, so they run with no other scenario
/// competing for CPU.
fn in_turn(name: &str) -> Result<Completion, Failed> {
    static BUSY: RwLock<()> = RwLock::new(());
    if upgrade::SCENARIOS.iter().any(|(known, _)| *known == name) {
        let _alone = BUSY.write();
        return run_in_child(name);
    }
    let _beside_others = BUSY.read();
    run_in_child(name)
}

fn run_in_child(name: &str) -> Result<Completion, Failed> {
    let me = std::env::current_exe()?;
    let output = Command::new(me).env(SCENARIO, name).output()?;
    if output.status.success() {
        print!("{}", String::from_utf8_lossy(&output.stdout));
        let errors = String::from_utf8_lossy(&output.stderr);
        let skipped = errors.lines().find_map(|it| it.strip_prefix("SKIPPED: "));
        return Ok(skipped.map_or(Completion::Completed, Completion::ignored_with));
    }
    let text = [output.stdout, output.stderr].concat();
    Err(String::from_utf8_lossy(&text).into_owned().into())
}

fn inside(name: &str) -> ExitCode {
    match enter_namespaces() {
        Ok(NamespaceSide::Outside(code)) => return ExitCode::from(code),
        Ok(NamespaceSide::Inside) => {}
        Err(e) => {
            eprintln!("{e}");
            return ExitCode::from(77);
        }
    }
    if let Some((_, scenario)) = scenarios().into_iter().find(|(known, _)| *known == name)
        && std::panic::catch_unwind(scenario).is_err()
    {
        print_daemon_logs();
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

/// Prints the daemons' logs after a failure, because they vanish with the namespaces and a rare
/// failure may not recur.
fn print_daemon_logs() {
    const LINES: usize = 40;
    let hosts = std::fs::read_dir("/run/systole-lab").into_iter().flatten();
    let mut logs: Vec<_> = hosts
        .flatten()
        .map(|it| it.path().join("daemon.log"))
        .collect();
    logs.sort();
    for path in logs {
        let Ok(text) = std::fs::read_to_string(&path) else {
            continue;
        };
        let lines: Vec<&str> = text.lines().collect();
        let tail = &lines[lines.len().saturating_sub(LINES)..];
        println!("--- end of {}\n{}", path.display(), tail.join("\n"));
    }
}
