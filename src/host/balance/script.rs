//! Runs the check and notify scripts of a virtual server.

use std::time::Duration;

use super::config::Program;
use crate::process::nss::ids;
use crate::process::{ProcessExit, ProcessOutput, ProcessSpec, run as run_program, signal_text};

/// Runs a script to completion, or kills it and its children on timeout.
///
/// # Errors
/// Fails if the user or group is unknown.
pub(super) async fn run(program: &Program, limit: Duration) -> Result<ProcessOutput, String> {
    let mut words = program.words.iter();
    let mut spec = ProcessSpec::new(words.next().map(String::as_str).unwrap_or_default())
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
        .env("LANG", "C")
        .timeout(limit);
    spec.args = words.map(Into::into).collect();
    // Keep little output, because many checks may run at once and their output is unused.
    spec.output_limit = 1024;
    if let Some(user) = program.user.clone() {
        let ids = tokio::task::spawn_blocking(move || ids(&user.name, user.group.as_deref())).await;
        spec.run_as = Some(ids.map_err(|error| error.to_string())??);
    }
    Ok(run_program(spec, std::future::pending()).await)
}

/// Describes how a script exited.
pub(super) fn describe_exit(exit: &ProcessExit, limit: Duration) -> String {
    match exit {
        ProcessExit::Exited(status) => format!("exit status {status}"),
        ProcessExit::Signaled(signal) => format!("terminated by signal: {}", signal_text(*signal)),
        ProcessExit::TimedOut | ProcessExit::Stopped => {
            format!("killed after {} s", limit.as_secs_f64())
        }
        ProcessExit::CannotExec(_, error) => format!("failed to execute: {error}"),
    }
}
