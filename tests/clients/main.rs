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

use std::os::unix::fs::PermissionsExt;
use std::process::{Command, ExitCode};

use libtest_mimic::{Arguments, Failed, Trial};
use systole::demo::namespaces::{NamespaceSide, enter_namespaces};

mod agents;
mod crmsh;
#[path = "../support/fixtures.rs"]
mod fixtures;
mod lab;
mod operator;
mod pcs;
mod session;

/// A session: its name, the required paths (space-separated), and a function that panics on
/// failure.
type Scenario = (&'static str, &'static str, fn());

const SCENARIO: &str = "SYSTOLE_SCENARIO";

fn scenarios() -> Vec<Scenario> {
    [
        lab::SCENARIOS,
        crmsh::SCENARIOS,
        pcs::SCENARIOS,
        agents::SCENARIOS,
        operator::SCENARIOS,
    ]
    .concat()
}

fn main() -> ExitCode {
    match std::env::var(SCENARIO) {
        Ok(name) => inside(&name),
        Err(_) => outside(),
    }
}

fn outside() -> ExitCode {
    let mut arguments = Arguments::from_args();
    // Sessions spend most of their time waiting for their clusters.
    arguments.test_threads = arguments.test_threads.or(Some(3));
    let refused = match arguments.list {
        true => None,
        false => run_in_child("nothing").err(),
    };
    let mut skipped = false;
    let mut trials = Vec::new();
    for (name, programs, _) in scenarios() {
        let why = match &refused {
            Some(why) => Some(why.message().unwrap_or("no namespaces").to_owned()),
            None => missing(programs)
                .map(|path| format!("{path} is not installed"))
                .or_else(|| {
                    needs_root(name).then(|| "it changes users, and so needs root".to_owned())
                }),
        };
        if let Some(why) = &why {
            eprintln!("SKIPPED: {name}: {why}");
            skipped = true;
        }
        let trial = Trial::test(name, move || run_in_child(name));
        trials.push(trial.with_ignored_flag(why.is_some()));
    }
    let conclusion = libtest_mimic::run(&arguments, trials);
    if skipped && fixtures::in_ci() {
        eprintln!("CI is set: skipping a session is a failure");
        return ExitCode::FAILURE;
    }
    conclusion.exit_code()
}

/// Database servers run as their own users, which a single-user namespace does not have.
fn needs_root(name: &str) -> bool {
    name.starts_with("agents::") && !rustix::process::geteuid().is_root()
}

fn missing(programs: &str) -> Option<&str> {
    let mut paths = programs.split_whitespace();
    paths.find(|path| !std::path::Path::new(path).exists())
}

fn run_in_child(name: &str) -> Result<(), Failed> {
    let me = std::env::current_exe()?;
    let mut child = Command::new(me);
    // Use a temporary working directory, because clients leave files in it: crmsh's
    // `wait_for_startup` creates a file named `1`. The directory is world-readable because agents
    // switch to other users.
    let directory = tempfile::tempdir()?;
    std::fs::set_permissions(directory.path(), PermissionsExt::from_mode(0o755))?;
    child.env(SCENARIO, name).current_dir(directory.path());
    if std::env::var_os("SYSTOLE_HOLD").is_some() {
        // Interactive use: do not capture the output.
        return match child.status()?.success() {
            true => Ok(()),
            false => Err("see above".into()),
        };
    }
    let output = child.output()?;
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
    if let Some((_, _, scenario)) = scenarios().into_iter().find(|(known, ..)| *known == name) {
        scenario();
    }
    ExitCode::SUCCESS
}
