//! Failover readiness: what each node has to check, and what the recorded faults mean.
//!
//! Inputs: the CIB with the nodes' recorded faults, and the cluster status.
//! Outputs: the resources to check on a node; descriptions of faults and of failovers that would fail.
//! Side effects: none.

mod candidates;
mod faults;
#[cfg(test)]
mod tests;
mod ties;
mod verdict;

pub use candidates::{Candidate, Dependency, candidates};
pub use faults::{FaultSummary, current_faults, summarize_faults};
pub use ties::newly_tied;
pub(crate) use verdict::shutdown_risk_of;
pub use verdict::{describe_losses, shutdown_risk};
