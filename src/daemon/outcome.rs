//! The result of an operator command: success, or an exit status and an error message.

use std::io::{IsTerminal as _, Write as _};

use systole_admin::out::OutputWriter;
use systole_admin::waiting::prompt_line;

use crate::raft::{self, WriteResponse};
use crate::rpc;
use crate::terms::CrmExit;
pub(super) use systole_admin::out::run_and_report;

/// Exit status and error message.
pub(super) type Failure = (CrmExit, String);

/// Converts an error from the daemon or the connection to it.
pub(super) fn rpc_failure(e: rpc::Error) -> Failure {
    (e.exit(), e.to_string())
}

/// Returns an error if the cluster rejected the write.
pub(super) fn check_accepted(response: &WriteResponse) -> Result<(), Failure> {
    let rejection = response
        .outcome
        .message()
        .map(|message| (response.outcome.exit(), message));
    rejection.map_or(Ok(()), Err)
}

/// Converts the error of a write that got no result.
pub(super) fn write_failure(e: raft::Error) -> Failure {
    use raft::Error;
    let exit = match &e {
        Error::NoLeader(_) => CrmExit::QUORUM,
        Error::Unknown(_) => CrmExit::TIMEOUT,
        Error::TooLarge(..) => CrmExit::DATA,
        Error::Stopped(_) => CrmExit::DISCONNECTED,
        _ => CrmExit::ERROR,
    };
    (exit, e.to_string())
}

pub(super) fn admin_failure(failure: systole_admin::failure::Failure) -> Failure {
    match failure.help {
        Some(help) => (failure.exit, format!("{}; {help}", failure.message)),
        None => (failure.exit, failure.message),
    }
}

/// Asks the operator to accept a risk. Without a terminal, fails with the risk followed by `hint`.
pub(super) fn confirm(risk: &str, question: &str, hint: &str) -> Result<(), Failure> {
    if !std::io::stdin().is_terminal() {
        return Err((
            CrmExit::UNSAFE,
            format!("nothing was changed: {risk}{hint}"),
        ));
    }
    warn(risk);
    let answer = prompt_line(&mut std::io::stderr(), &format!("{question} [y/N]"));
    let answer = answer.ok().flatten().unwrap_or_default();
    match answer.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err((CrmExit::UNSAFE, "nothing was changed".into())),
    }
}

pub(super) fn warn(text: &str) {
    // Nothing can be reported if standard error is closed.
    let _ = writeln!(
        OutputWriter::from_stream(std::io::stderr()),
        "warning: {text}"
    );
}
