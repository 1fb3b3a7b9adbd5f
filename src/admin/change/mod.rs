//! Previewed changes: a change is evaluated on a copy, shown, and committed only if its effect is
//! still the same. Used by the crm shell, the web UI and the REST API.
//!
//! Inputs: a cluster (`access`) and the requested `ChangeRequest`.
//! Outputs: a plan; CIB writes and requests to the daemon.
//! Side effects: those of `admin`. Does not print or prompt.

mod commit;
mod copy;
pub mod database;
mod dry_run;
mod failover_time;
mod fencing;
pub mod form;
pub mod objections;
mod obstacles;
mod plan;
mod request;
pub mod reversal;
pub mod rolling_restart;
mod service;
pub mod trial;
mod unconfirmed;

pub use crate::ops::load::{InputFormat, LoadMode};
pub use commit::{
    CommitOptions, CommitOutcome, CommitRejection, commit, outdated_error, perform_without_preview,
};
pub use copy::InMemoryCib;
pub use dry_run::{judge_findings, rebase};
pub use failover_time::describe_failover;
pub use fencing::{is_two_node_mode, manual_confirmation_warning, why_confirmation_unneeded};
pub use obstacles::why_move_fails;
pub use plan::{
    GuardRail, Interrupted, Mark, Plan, config_version, forecast_steps, plan, query_quorum,
};
pub use request::{ChangeRequest, MoveLifetime, NodeOperation, ResourceOperation};
pub use service::{NewService, await_service, remove_service};
pub use unconfirmed::{EndRejection, resolve_unconfirmed_change};

#[cfg(test)]
mod tests;
