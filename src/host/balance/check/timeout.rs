//! Timeouts and error messages for the steps of a health check.

use std::io;
use std::time::Duration;

use crate::balance::config::CheckTarget;

/// Reason for a failed check.
pub(super) type CheckError = String;

/// Runs one step of a check, limited to `connect_timeout`.
pub(super) async fn with_timeout<T>(
    target: &CheckTarget,
    what: &str,
    done: impl Future<Output = io::Result<T>>,
) -> Result<T, CheckError> {
    let limit = Duration::from_millis(target.timeout_ms);
    match tokio::time::timeout(limit, done).await {
        Ok(done) => done.map_err(|error| format!("{what}: {}", os_error_text(&error))),
        Err(_) => Err(format!(
            "{what}: no answer within {} s",
            target.timeout_ms as f64 / 1000.0
        )),
    }
}

/// Returns the OS error message without the error number.
pub(super) fn os_error_text(error: &io::Error) -> String {
    let text = error.to_string();
    text.split(" (os error")
        .next()
        .unwrap_or_default()
        .to_lowercase()
}
