//! Remote access: TLS, an admission check, and access tokens that the daemon verifies. Admitted
//! clients get the same web UI as local users.
//!
//! Inputs: connections from other hosts; the daemon's verification of their tokens.
//! Outputs: web UI responses, cookies, and rejections that state the remedy.
//! Side effects: listens on its port, uses the daemon's client socket, reads this host's settings.

mod admission;
mod daemon;
mod handover;
mod login;
pub mod parse;
mod proxy;
mod rate_limit;
mod submissions;
mod tls;

#[cfg(test)]
mod tests;

pub(super) use tls::serve_remote;
