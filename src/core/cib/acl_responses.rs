//! Ensures that an ACL-restricted user learns no more from the response to a write than from a
//! query. The check runs before a change is appended to the log, and for dry runs. Applying a log
//! entry is unaffected and is the same on every node.
//!
//! If the user could distinguish a rejected write from a no-op, the user could confirm a guessed
//! value: "set the password to X" is a no-op only if the password is already X. The response to a
//! rejected or no-op write is therefore computed from the user's redacted view of the CIB.

use super::{Cib, Command, Error, acl::Acl, apply, ops, patch, query};
use crate::xml::Element;

/// Whether the command must be appended to the log. `false` means that the command changes nothing
/// in the user's redacted view of the CIB.
///
/// # Errors
/// Names the user and the denied action.
pub fn is_change(cib: &Cib, command: &Command) -> Result<bool, Error> {
    let Some(acl) = Acl::for_origin(cib, &command.origin) else {
        return Ok(true);
    };
    let mut dry_run = command.clone();
    dry_run.flags.dry_run = true;
    let applied = apply(cib, &dry_run);
    let changes = applied.preview.map(|it| !it.patch.changes.is_empty());
    match (&applied.answer, changes) {
        (Err(Error::Denied { .. }), _) | (Ok(_), Some(false)) => {}
        // The change is permitted, or fails for a reason unrelated to permissions.
        _ => return Ok(true),
    }
    let redacted = acl.redact(cib.root())?;
    let after = ops::perform(&redacted, command)?.root;
    let patch = patch::diff(&redacted, &after);
    if patch.changes.is_empty() {
        return Ok(false);
    }
    acl.check(&redacted, &after, &patch)?;
    Err(acl.denied_error("change content that the user cannot read".into()))
}

/// Returns the query result, or the CIB that a write would produce, redacted for the user.
///
/// # Errors
/// The same as for the command itself.
pub fn preview(cib: &Cib, command: &Command) -> Result<Option<Element>, Error> {
    if !command.op.writes() {
        return query(cib, command);
    }
    let acl = Acl::for_origin(cib, &command.origin);
    let mut next = cib.clone();
    if is_change(cib, command)? {
        let mut dry_run = command.clone();
        dry_run.flags.dry_run = true;
        let applied = apply(cib, &dry_run);
        applied.answer?;
        next = applied.preview.map_or(next, |preview| preview.cib);
    }
    match acl {
        Some(acl) => acl.redact(next.root()).map(Some),
        None => Ok(Some(next.into_root())),
    }
}
