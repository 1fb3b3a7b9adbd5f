//! Two-node mode, for two voters without a witness. Raft cannot commit when one of the two is
//! unreachable. That is correct as long as the unreachable node might still be alive. This module
//! decides when a node may continue alone: once its peer's death has been proven.
//!
//! Inputs: the voters, the peer's reported state, fencing results, manual confirmations.
//! Outputs: `Effect`s (fence the peer, persist the proof, continue alone), and whether Raft traffic
//! is allowed.
//! Side effects: none; `two_node_driver.rs` polls the peer, writes to disk and restarts openraft.

mod machine;
mod preconditions;
mod types;

#[cfg(test)]
mod model_check;

pub use machine::{Machine, next_term};
pub(crate) use preconditions::check_preconditions;
#[doc(hidden)]
pub use preconditions::{fencing_disabled_message, is_first_fencing_option_on};
pub(crate) use types::FencingRight;
pub use types::{
    Effect, Event, Hello, LogPosition, PeerDownProof, ReportedState, TwoNodeRecord, VotingStatus,
};
pub use types::{Phase, TwoNodeStatus};

#[cfg(test)]
mod tests;
