//! Runs a single health check of a real server. Scheduling and interpreting results happen
//! elsewhere.
//!
//! Inputs: a check.
//!
//! Outputs: its result, always within the timeout.
//!
//! Side effects: connects to the real server, runs the check script or reads the tracked file.

mod dns;
mod file;
mod http;
mod ping;
mod script;
mod smtp;
mod socket;
mod timeout;
mod tls;
mod udp;

#[doc(hidden)]
pub use http::page_digest;
use timeout::CheckError;

use super::config::{CheckKind, HttpCheck};
use super::machine::{CheckResult, CheckScope};

/// Runs the check once.
pub async fn ask(probe: &CheckKind, scope: CheckScope) -> CheckResult {
    let result = match probe {
        CheckKind::Tcp(target) => socket::connect(target).await.map(drop),
        CheckKind::Http(target, http) => http::run_check(target, http, scope).await,
        CheckKind::Smtp(target, name) => smtp::run_check(target, name).await,
        CheckKind::Dns(target, query) => dns::run_check(target, query).await,
        CheckKind::Udp(target, udp) => udp::run_check(target, udp).await,
        CheckKind::Ping(target) => ping::run_check(target).await,
        CheckKind::Program(script) => return to_check_result(script::run_check(script).await),
        CheckKind::File(file_check) => return to_check_result(file::run_check(file_check).await),
    };
    self::to_check_result(result.map(|()| 0))
}

/// Verifies that this host has the prerequisites of a check.
///
/// # Errors
/// Returns what is missing.
pub async fn check_prerequisites(probe: &CheckKind) -> Result<(), String> {
    match probe {
        CheckKind::Http(_, HttpCheck { tls: Some(tls), .. }) => {
            tls::build_client_config(tls).await.map(drop)
        }
        _ => Ok(()),
    }
}

fn to_check_result(adjustment: Result<i64, CheckError>) -> CheckResult {
    match adjustment {
        Ok(adjustment) => CheckResult::Good(adjustment),
        Err(reason) => CheckResult::Bad(reason),
    }
}

#[cfg(test)]
mod tests;
