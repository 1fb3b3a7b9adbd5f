//! Previewed changes: a change is evaluated on a copy, shown, and committed only if its effect is
//! still the same. Used by the crm shell, the web UI and the REST API.
//!
//! Inputs: a cluster (`access`) and the requested `Change`.
//! Outputs: a plan; CIB writes and requests to the daemon.
//! Side effects: those of `admin`. Does not print or prompt.

mod commit;
mod copy;
mod dry_run;
mod fencing;
mod plan;
mod request;

pub use crate::ops::load::{How, Language};
pub use commit::{
    Committed, Refusal, Terms, Tried, commit, end_trial, moved_on, write_as_shown, write_unseen,
};
pub use fencing::{is_on, is_two_nodes, vouched, waits_for_fencing};
pub use plan::{Interrupted, Mark, Plan, foresee, plan, quorum, version_of};
pub use request::{Change, Lasting, NodeDeed, RscDeed};

#[cfg(test)]
mod tests;
