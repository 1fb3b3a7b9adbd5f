//! The result of an operator command: success, or an exit status and an error message.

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
