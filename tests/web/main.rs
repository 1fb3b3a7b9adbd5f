//! Tests the web UI in a real browser against three real daemons: what an operator sees and does
//! during an incident, and how the cluster responds. Hosts are network namespaces, and on each
//! `systole web` serves a local browser.
//!
//! The tests are reported as skipped if namespaces are unavailable or Chromium is not installed;
//! with `CI` set, that is a failure.
//!
//! ```text
//! cargo test --test web                                    all flows
//! SYSTOLE_SHOTS=DIR cargo test --test web -- shots         screenshots: light, dark, desktop, phone
//! ```

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    missing_docs,
    reason = "a custom test harness: it prints its results and spawns the programs under test"
)]

use std::process::{Command, ExitCode};

use libtest_mimic::{Arguments, Failed, Trial};
use systole_lab::namespaces::{NamespaceSide, enter_namespaces};

mod accessibility;
mod browser;
mod clusters;
mod fixture;
#[path = "../support/fixtures.rs"]
mod fixtures;
mod flows;
mod forms;
mod remote_clients;
mod screenshots;

const SCENARIO: &str = "SYSTOLE_SCENARIO";
const SCENARIOS: [(&str, fn()); 8] = [
    ("flows::changes", flows::changes),
    ("flows::failures", flows::failures),
    ("forms", forms::all),
    ("remote_clients", remote_clients::visit),
    ("accessibility", accessibility::all),
    ("clusters", clusters::two),
    ("screenshots", screenshots::take),
    ("screenshots::forms", screenshots::take_forms),
];
/// Timeout per scenario in seconds, so that waiting for a page that never loads fails.
const LIMIT: &str = "420";
/// Debian's packages `chromium` and `chromium-driver`.
const PROGRAMS: [&str; 2] = ["/usr/bin/chromium", browser::DRIVER];

fn main() -> ExitCode {
    match std::env::var(SCENARIO) {
        Ok(name) => inside(&name),
        Err(_) => outside(),
    }
}

fn outside() -> ExitCode {
    let mut arguments = Arguments::from_args();
    arguments.test_threads = Some(1);
    let missing = PROGRAMS
        .into_iter()
        .find(|path| !std::path::Path::new(path).exists());
    let why = match missing {
        Some(path) => Some(format!("{path} is not installed")),
        None if arguments.list => None,
        None => run_in_child("nothing").err().map(|why| {
            let text = why.message().unwrap_or("no namespaces");
            text.trim().to_owned()
        }),
    };
    if let Some(why) = &why {
        eprintln!("SKIPPED: browser tests: {why}");
    }
    let wants_shots = std::env::var_os(screenshots::FOLDER).is_some();
    let trials = SCENARIOS.map(|(name, _)| {
        // Screenshots assert nothing, so they run only on request, instead of the tests.
        let left_out = name.starts_with("screenshots") != wants_shots;
        Trial::test(name, move || run_in_child(name)).with_ignored_flag(why.is_some() || left_out)
    });
    let conclusion = libtest_mimic::run(&arguments, trials.into());
    if why.is_some() && fixtures::in_ci() {
        eprintln!("CI is set: skipping a flow is a failure");
        return ExitCode::FAILURE;
    }
    conclusion.exit_code()
}

fn run_in_child(name: &str) -> Result<(), Failed> {
    let me = std::env::current_exe()?;
    let limited = ["--kill-after=5", LIMIT];
    let output = Command::new("timeout")
        .args(limited)
        .arg(me)
        .env(SCENARIO, name)
        .output()?;
    if output.status.success() {
        print!("{}", String::from_utf8_lossy(&output.stdout));
        return Ok(());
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
    if let Some((_, scenario)) = SCENARIOS.into_iter().find(|(known, _)| *known == name) {
        scenario();
    }
    ExitCode::SUCCESS
}
