//! Runs each session in its own process and namespaces, or reports why it is skipped.

use std::os::unix::fs::PermissionsExt;
use std::process::{Command, ExitCode};

use libtest_mimic::{Arguments, Failed, Trial};
use systole_lab::namespaces::{NamespaceSide, enter_namespaces};

use crate::fixtures;

/// A session: its name, the required paths (space-separated), and a function that panics on
/// failure.
pub(crate) type Scenario = (&'static str, &'static str, fn());

/// This variable names the session that a child process runs.
pub(crate) const SCENARIO: &str = "SYSTOLE_SCENARIO";

/// The `main` function of a test program with these sessions.
pub(crate) fn run(scenarios: &[Scenario]) -> ExitCode {
    match std::env::var(SCENARIO) {
        Ok(name) => inside(&name, scenarios),
        Err(_) => outside(scenarios),
    }
}

fn outside(scenarios: &[Scenario]) -> ExitCode {
    let mut arguments = Arguments::from_args();
    // Sessions spend most of their time waiting for their clusters.
    arguments.test_threads = arguments.test_threads.or(Some(3));
    let refused = match arguments.list {
        true => None,
        false => run_in_child("nothing", false).err(),
    };
    let is_live = arguments.nocapture || std::env::var_os("SYSTOLE_HOLD").is_some();
    let mut skipped = false;
    let mut trials = Vec::new();
    for &(name, programs, _) in scenarios {
        let why = match &refused {
            Some(why) => Some(why.message().unwrap_or("no namespaces").to_owned()),
            None => missing(programs)
                .map(|path| format!("{path} is not installed"))
                .or_else(|| {
                    needs_root(name)
                        .then(|| "it involves other users, and so needs root".to_owned())
                }),
        };
        if let Some(why) = &why {
            eprintln!("SKIPPED: {name}: {why}");
            skipped = true;
        }
        let trial = Trial::test(name, move || run_in_child(name, is_live));
        trials.push(trial.with_ignored_flag(why.is_some()));
    }
    let conclusion = libtest_mimic::run(&arguments, trials);
    if skipped && fixtures::in_ci() {
        eprintln!("CI is set: skipping a session is a failure");
        return ExitCode::FAILURE;
    }
    conclusion.exit_code()
}

/// Database servers and Pacemaker run as their own users, and crmsh and pcs need files of those
/// users. A single-user namespace does not have them.
fn needs_root(name: &str) -> bool {
    let prefixes = [
        "agents::",
        "stacks::",
        "crmsh::",
        "pcs::",
        "differential::sequences",
    ];
    prefixes.iter().any(|prefix| name.starts_with(prefix)) && !rustix::process::geteuid().is_root()
}

fn missing(programs: &str) -> Option<&str> {
    let mut paths = programs.split_whitespace();
    paths.find(|path| !std::path::Path::new(path).exists())
}

/// Runs a session. If `is_live`, its output is shown as it appears instead of being captured.
fn run_in_child(name: &str, is_live: bool) -> Result<(), Failed> {
    let me = std::env::current_exe()?;
    let mut child = Command::new(me);
    // Use a temporary working directory, because clients leave files in it: crmsh's
    // `wait_for_startup` creates a file named `1`. The directory is world-readable because agents
    // switch to other users.
    let directory = tempfile::tempdir()?;
    std::fs::set_permissions(directory.path(), PermissionsExt::from_mode(0o755))?;
    child.env(SCENARIO, name).current_dir(directory.path());
    if is_live {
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

fn inside(name: &str, scenarios: &[Scenario]) -> ExitCode {
    match enter_namespaces() {
        Ok(NamespaceSide::Outside(code)) => return ExitCode::from(code),
        Ok(NamespaceSide::Inside) => {}
        Err(e) => {
            eprintln!("{e}");
            return ExitCode::from(77);
        }
    }
    if let Some((_, _, scenario)) = scenarios.iter().find(|(known, ..)| *known == name) {
        scenario();
    }
    ExitCode::SUCCESS
}
