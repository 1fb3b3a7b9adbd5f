//! The coordinator's records in the CIB, and the rules by which tools predict what it does.
//!
//! Inputs: the CIB and plans.
//! Outputs: owners, blocked stops, deferred actions, and commands that change the ownership record.
//! Side effects: none.

pub mod actions;
pub mod conflicts;
pub mod containment;
pub mod ownership;
pub mod relations;
pub mod restart_backoff;

pub use crate::node_state::watched_sbd_disks;
