//! Tests unmodified Pacemaker clients against real Systole daemons. Each test runs a long scripted
//! session of Debian's programs on three hosts (network namespaces), and verifies the effect of
//! each command in the cluster.
//!
//! Each session runs in its own process and namespaces. It is reported as skipped if namespaces are
//! unavailable or the client is not installed; with `CI` set, that is a failure.
//!
//! ```text
//! cargo test --test clients                                   all sessions
//! cargo test --test clients -- crmsh                          the sessions of one client
//! cargo test --test clients -- differential                   the comparison with Pacemaker
//! SYSTOLE_HOLD=1 cargo test --test clients -- lab::hold       a lab for manual use; prints how to enter
//! ```

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    clippy::type_complexity,
    missing_docs,
    reason = "a custom test harness: it prints its results and spawns the programs under test"
)]

use std::process::ExitCode;

use runner::Scenario;

mod agents;
mod crmsh;
mod differential;
mod drbd;
#[path = "../support/fixtures.rs"]
mod fixtures;
mod lab;
mod operator;
mod pcs;
mod runner;
mod session;

fn main() -> ExitCode {
    let scenarios = [
        lab::SCENARIOS,
        crmsh::SCENARIOS,
        pcs::SCENARIOS,
        agents::SCENARIOS,
        drbd::SCENARIOS,
        operator::SCENARIOS,
        differential::SCENARIOS,
    ];
    runner::run(&scenarios.concat())
}
