//! `MISC_CHECK`: runs a script that exits with 0 or sets the weight through its exit status.

use std::time::Duration;

use super::timeout::Trouble;
use crate::balance::config::Script;
use crate::balance::script;
use crate::process::How;

pub(super) async fn ask(script: &Script) -> Result<i64, Trouble> {
    let limit = Duration::from_millis(script.timeout_ms);
    let ended = script::run(&script.program, limit).await?;
    match (ended.how, script.weight) {
        (How::Exited(0), _) => Ok(0),
        (How::Exited(status @ 2..), Some(weight)) => Ok(i64::from(status) - 2 - i64::from(weight)),
        (how, _) => Err(script::text(&how, limit)),
    }
}
