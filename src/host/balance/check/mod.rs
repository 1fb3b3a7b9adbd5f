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

use timeout::Trouble;

use super::config::{Pages, Probe};
use super::machine::{Answer, Part};

/// Runs the check once.
pub async fn ask(probe: &Probe, part: Part) -> Answer {
    let answer = match probe {
        Probe::Tcp(target) => socket::connect(target).await.map(drop),
        Probe::Http(target, pages) => http::ask(target, pages, part).await,
        Probe::Smtp(target, name) => smtp::ask(target, name).await,
        Probe::Dns(target, question) => dns::ask(target, question).await,
        Probe::Udp(target, datagram) => udp::ask(target, datagram).await,
        Probe::Ping(target) => ping::ask(target).await,
        Probe::Program(script) => return answer(script::ask(script).await),
        Probe::File(number) => return answer(file::ask(number).await),
    };
    self::answer(answer.map(|()| 0))
}

/// Verifies that this host has the prerequisites of a check.
///
/// # Errors
/// Returns what is missing.
pub async fn is_possible(probe: &Probe) -> Result<(), String> {
    match probe {
        Probe::Http(_, Pages { tls: Some(tls), .. }) => tls::config(tls).await.map(drop),
        _ => Ok(()),
    }
}

fn answer(change: Result<i64, Trouble>) -> Answer {
    match change {
        Ok(change) => Answer::Good(change),
        Err(reason) => Answer::Bad(reason),
    }
}

#[cfg(test)]
mod tests;
