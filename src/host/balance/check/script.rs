//! `MISC_CHECK`: runs a script and passes if it exits with 0. With `misc_dynamic`, an exit status
//! of 2 or more also passes and sets the server's weight.

use std::time::Duration;

use super::timeout::CheckError;
use crate::balance::config::ScriptCheck;
use crate::balance::script;

pub(super) async fn run_check(script: &ScriptCheck) -> Result<i64, CheckError> {
    let limit = Duration::from_millis(script.timeout_ms);
    let status = script::script_of(&script.program)
        .status(Some(limit), std::future::pending())
        .await?;
    match (status, script.weight) {
        (0, _) => Ok(0),
        (2.., Some(weight)) => Ok(i64::from(status) - 2 - i64::from(weight)),
        _ => Err(format!("exit status {status}")),
    }
}
