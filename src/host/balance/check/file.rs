//! `FILE_CHECK`: reads a number from a file.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::task::JoinHandle;

use super::timeout::{CheckError, os_error_text};
use crate::balance::config::FileCheck;

const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Files whose last read is still blocked, for example by a stalled disk or a FIFO without a
/// writer. They are not read again, because another read would block too.
static BLOCKED_READS: Mutex<BTreeMap<String, JoinHandle<io::Result<String>>>> =
    Mutex::new(BTreeMap::new());

async fn read(path: &str) -> Result<String, CheckError> {
    let blocked_reads = || BLOCKED_READS.lock().unwrap_or_else(PoisonError::into_inner);
    let timeout_error = || {
        format!(
            "reading {path:?} timed out after {} s",
            READ_TIMEOUT.as_secs()
        )
    };
    if blocked_reads()
        .get(path)
        .is_some_and(|last| !last.is_finished())
    {
        return Err(timeout_error());
    }
    let file = path.to_owned();
    let mut reader = tokio::task::spawn_blocking(move || std::fs::read_to_string(file));
    match tokio::time::timeout(READ_TIMEOUT, &mut reader).await {
        Ok(Ok(read)) => read.map_err(|error| os_error_text(&error)),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => {
            blocked_reads().insert(path.to_owned(), reader);
            Err(timeout_error())
        }
    }
}

pub(super) async fn run_check(check: &FileCheck) -> Result<i64, CheckError> {
    let text = read(&check.path).await?;
    let token = text.split_whitespace().next().unwrap_or_default();
    let value: i32 = token
        .parse()
        .map_err(|_| format!("'{token}' is not a number"))?;
    match check.factor {
        Some(factor) => Ok(i64::from(value).saturating_mul(factor)),
        None if value == 0 => Ok(0),
        None => Err(format!("file contains {value}")),
    }
}
