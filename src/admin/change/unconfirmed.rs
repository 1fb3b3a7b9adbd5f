//! Ends the wait of a change that is rolled back unless it is confirmed.

use crate::{
    access::Access,
    failure::Failure,
    ops::{cluster::cluster_status, config_history::fetch_entry},
    rpc::{AdminRequest, AdminResponse},
    terms::CrmExit,
};

/// Why an unconfirmed change was neither confirmed nor rolled back.
#[derive(Debug)]
pub enum EndRejection {
    /// The change with this number is another user's, and the request has not named it.
    Foreign(u64, Failure),
    /// Later changes depend on the one with this number.
    Needed(u64, Failure),
    /// Any other reason.
    Failed(Failure),
}

/// Ends the wait for the confirmation of a change that has been undone.
pub(super) fn release_undone(access: &mut dyn Access, number: u64) {
    if cluster_status(access).is_ok_and(|it| it.trial.is_some_and(|it| it.number == number)) {
        // If this fails, the timer finds nothing to undo.
        let _ = resolve_unconfirmed_change(access, Some(number), true, "");
    }
}

/// Confirms or rolls back the unconfirmed change with this number, or else the caller's own. Returns
/// the later values that a rollback has kept.
///
/// # Errors
/// Fails if no such change is awaiting confirmation, or with the reason for a refusal.
pub fn resolve_unconfirmed_change(
    access: &mut dyn Access,
    number: Option<u64>,
    keep: bool,
    comment: &str,
) -> Result<Vec<String>, EndRejection> {
    let comment = comment.to_owned();
    let failure = match access.ask(AdminRequest::EndTrial {
        keep,
        comment,
        number,
    }) {
        Ok(AdminResponse::Text(notes)) => return Ok(notes.lines().map(str::to_owned).collect()),
        Ok(_) => return Ok(Vec::new()),
        Err(failure) if failure.exit == CrmExit::UNSAFE => failure,
        Err(failure) => return Err(EndRejection::Failed(failure)),
    };
    let Some(pending) = cluster_status(access).ok().and_then(|it| it.trial) else {
        return Err(EndRejection::Failed(failure));
    };
    let author = fetch_entry(access, pending.number)
        .ok()
        .and_then(|it| it.uid);
    Err(match number.is_none() && (keep || author != access.uid()) {
        true => EndRejection::Foreign(pending.number, failure),
        false => EndRejection::Needed(pending.number, failure),
    })
}
