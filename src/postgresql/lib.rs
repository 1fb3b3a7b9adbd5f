//! `ocf:systole:postgresql`: replicated PostgreSQL as a promotable clone. The argument for its safety
//! is in `docs/design/postgresql.md`.
//!
//! Inputs: an OCF action and its environment; the cluster's record of the database; the servers.
//!
//! Outputs: an exit status, a promotion score, a report for status and metrics, and that record.
//!
//! Side effects: runs PostgreSQL's programs as `postgres`; owns the resource's directory.

mod config;
mod params;
mod record;
mod timeline;

mod account;
mod cluster;
mod debian;
mod instance;
mod server;
mod space;
mod state;

mod actions;
mod clean_stop;
mod creation;
mod primary;
mod promotion;
mod rebuild;
mod standby;

use systole_host::ocf;

/// The cause of a failure, as a user reads it.
type Result<T> = std::result::Result<T, String>;

/// Names the operation that an error belongs to.
trait Context<T> {
    fn context(self, operation: impl std::fmt::Display) -> Result<T>;
}

impl<T, E: std::fmt::Display> Context<T> for std::result::Result<T, E> {
    fn context(self, operation: impl std::fmt::Display) -> Result<T> {
        self.map_err(|error| format!("failed to {operation}: {error}"))
    }
}

/// Runs the agent and returns its exit status, if the binary was invoked as this agent.
pub fn called_as(args: &[String]) -> Option<u8> {
    let rest = ocf::called_as(params::METADATA.name, args)?;
    Some(ocf::main(&params::METADATA, rest, actions::run))
}
