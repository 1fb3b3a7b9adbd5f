//! Rejects a write that gives a known setting an invalid value.

use systole_admin::analysis::validate::settings::{is_initial_load, new_invalid_settings};

use super::dry_run_cib;
use crate::cib::Command;
use crate::outcome::Failure;
use crate::raft::State;
use crate::terms::CrmExit;
use crate::xml::{self, Limits};

/// Values that are stored, imported or restored from the history still load.
pub(super) fn check(state: &State, command: &Command) -> Result<(), Failure> {
    if command.is_status_only() || !command.op.writes() {
        return Ok(());
    }
    let after = dry_run_cib(&state.cib, command);
    let after = after.as_ref().and_then(|it| it.configuration());
    let Some((old, new)) = state.cib.configuration().zip(after) else {
        return Ok(());
    };
    let mut invalid = new_invalid_settings(old, new);
    invalid.retain(|it| !it.is_guess);
    let is_rollback = || {
        let mut earlier = state
            .history
            .entries()
            .filter_map(|it| it.configuration.as_ref());
        earlier.any(|text| {
            let parsed = xml::parse(text.as_bytes(), &Limits::STORED);
            parsed.is_ok_and(|it| new_invalid_settings(&it, new).is_empty())
        })
    };
    match invalid.first() {
        Some(first) if !is_initial_load(old, new) && !is_rollback() => {
            Err((CrmExit::CONFIG, format!("nothing was changed: {first}")))
        }
        _ => Ok(()),
    }
}
