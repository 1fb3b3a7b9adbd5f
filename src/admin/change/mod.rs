//! Previewed changes: a change is evaluated on a copy, shown, and committed only if its effect is
//! still the same. Used by the crm shell, the web UI and the REST API.
//!
//! Inputs: a cluster (`access`) and the requested `ChangeRequest`.
//! Outputs: a plan; CIB writes and requests to the daemon.
//! Side effects: those of `admin`. Does not print or prompt.

mod commit;
mod copy;
mod dry_run;
mod fencing;
pub mod form;
pub mod harm;
mod move_check;
mod plan;
mod request;
pub mod risks;
mod service;

pub use crate::ops::load::{InputFormat, LoadMode};
pub use commit::perform_without_preview;
pub use commit::{
    CommitOptions, CommitOutcome, CommitRejection, WriteAttempt, commit, commit_with_check,
    outdated_error, resolve_unconfirmed_change, write_if_preview_matches, write_without_preview,
};
pub use copy::InMemoryCib;
pub use fencing::{
    is_two_node_mode, manual_confirmation_warning, missing_fence_device_warning,
    why_confirmation_unneeded,
};
pub use move_check::why_move_fails;
pub use plan::{
    Interrupted, Mark, Plan, config_version, forecast_steps, plan, plan_with_check, query_quorum,
};
pub use request::{ChangeRequest, MoveLifetime, NodeOperation, ResourceOperation};
pub use service::{NewService, await_service, remove_service};

#[cfg(test)]
mod tests;
