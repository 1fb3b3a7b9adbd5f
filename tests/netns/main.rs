//! End-to-end tests with real daemons, agents, clients and network traffic, on hosts made of network
//! namespaces. `cargo test` runs those in [`SMOKE`], and `.ci/namespaces` runs all. `runner`
//! describes how to select others.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    clippy::type_complexity,
    missing_docs,
    reason = "a custom test harness: it prints its results and spawns the programs under test"
)]

use std::path::Path;
use std::process::ExitCode;

use runner::{Test, Tier, program};

mod attribute_agents;
mod automation;
mod balance;
mod balance_status;
mod blocked_ports;
mod bundles;
mod certificates;
mod chaos;
mod clients;
mod cluster;
mod connections;
mod disks;
mod drain;
mod failed_stops;
mod failure_handling;
mod gate;
mod health_checks;
mod impairment;
mod keepalived_tutorials;
mod last_node;
mod lifecycle;
mod lists;
mod login;
mod maintain;
mod many;
mod masking;
mod metrics;
mod outages;
mod pair;
mod pair_process;
mod paths;
mod readiness;
mod recovery;
mod remote;
mod report;
mod rest_api;
mod runner;
mod sbd;
mod secrets;
mod service;
mod stored;
mod takeover;
mod two_nodes;
mod upgrade;
mod vip;
mod voters;
mod vrrp;
mod vrrp_sync_groups;
mod web;
mod writer;

use systole_test_support::{fixtures, released, wait};

/// A scenario's name and its function, which panics on failure.
type Scenario = (&'static str, fn());

/// The scenarios of a plain `cargo test`: a short one for each mechanism that only a kernel shows.
const SMOKE: &[&str] = &[
    "balance::failed_servers_are_removed_and_restored",
    "cluster::acknowledged_writes_survive_a_leader_change",
    "cluster::cold_start",
    "cluster::failover_when_the_active_leader_crashes",
    "cluster::guard_stops_the_resources_of_a_frozen_daemon",
    "cluster::partitioned_host_is_fenced_before_takeover",
    "cluster::partitioned_host_releases_the_address_before_takeover",
    "gate::addresses_stop_answering_without_any_process",
    "masking::secrets_appear_in_no_output",
    "pair::survives_either_host",
    "remote::dead_node_is_fenced_once",
    "takeover::a_reload_causes_no_resource_action",
    "two_nodes::exactly_one_node_survives_a_partition",
    "two_nodes::graceful_shutdown_causes_no_fencing",
    "vrrp::moves_within_the_cluster",
    // These start no cluster.
    "differential::accepted_differences_are_documented",
    "differential::shrinking_keeps_what_fails",
];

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
        pair_process::SCENARIOS,
        balance_status::SCENARIOS,
        service::SCENARIOS,
        cluster::SCENARIOS,
        takeover::SCENARIOS,
        lifecycle::SCENARIOS,
        last_node::SCENARIOS,
        maintain::SCENARIOS,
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
        chaos::SCENARIOS,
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
        stored::SCENARIOS,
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
    let test = |scenario: Scenario| Test {
        // An upgrade must not lose a lease.
        runs_alone: upgrade::SCENARIOS.iter().any(|it| it.0 == scenario.0),
        ..Test::new(scenario)
    };
    let mut tests: Vec<Test> = scenarios().into_iter().map(test).collect();
    tests.extend(clients::tests());
    tests.extend(web::tests());
    for name in SMOKE {
        let test = tests.iter_mut().find(|it| it.name == *name);
        test.unwrap_or_else(|| panic!("SMOKE names no scenario: {name}"))
            .tier = Tier::Smoke;
    }
    runner::run(tests)
}
