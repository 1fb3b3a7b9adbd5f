//! `FILE_CHECK`: reads a number from a file.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::task::JoinHandle;

use super::timeout::{CheckError, os_error_text};
use crate::balance::config::FileCheck;

const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Files whose last read is still blocked (stalled disk, or a FIFO without a writer). Another read
/// would block too.
static BLOCKED_READS: Mutex<BTreeMap<String, JoinHandle<io::Result<String>>>> =
    Mutex::new(BTreeMap::new());

async fn read(path: &str) -> Result<String, CheckError> {
    let waits = || BLOCKED_READS.lock().unwrap_or_else(PoisonError::into_inner);
    let late = || {
        format!(
            "reading {path:?} timed out after {} s",
            READ_TIMEOUT.as_secs()
        )
    };
    if waits().get(path).is_some_and(|last| !last.is_finished()) {
        return Err(late());
    }
    let file = path.to_owned();
    let mut reader = tokio::task::spawn_blocking(move || std::fs::read_to_string(file));
    match tokio::time::timeout(READ_TIMEOUT, &mut reader).await {
        Ok(Ok(read)) => read.map_err(|error| os_error_text(&error)),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => {
            waits().insert(path.to_owned(), reader);
            Err(late())
        }
    }
}

pub(super) async fn run_check(number: &FileCheck) -> Result<i64, CheckError> {
    let text = read(&number.path).await?;
    let word = text.split_whitespace().next().unwrap_or_default();
    let found: i32 = word
        .parse()
        .map_err(|_| format!("'{word}' is not a number"))?;
    match number.factor {
        Some(factor) => Ok(i64::from(found).saturating_mul(factor)),
        None if found == 0 => Ok(0),
        None => Err(format!("file contains {found}")),
    }
}
