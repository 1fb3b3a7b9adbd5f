//! Timeouts and error messages for the steps of a health check.

use std::io;
use std::time::Duration;

use crate::balance::config::CheckTarget;

/// Reason for a failed check.
pub(super) type CheckError = String;

/// Runs one step of a check, limited to `connect_timeout`.
pub(super) async fn with_timeout<T>(
    target: &CheckTarget,
    step: &str,
    operation: impl Future<Output = io::Result<T>>,
) -> Result<T, CheckError> {
    let limit = Duration::from_millis(target.timeout_ms);
    match tokio::time::timeout(limit, operation).await {
        Ok(result) => result.map_err(|error| format!("{step}: {}", os_error_text(&error))),
        Err(_) => Err(format!(
            "{step}: no answer within {} s",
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
