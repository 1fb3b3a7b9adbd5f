//! Finds nodes that send heartbeats but make no progress, and ends a recovery's wait for them.
//!
//! Inputs: the progress that each node reports with its heartbeats, Raft's acknowledgements, and
//! the age of undelivered commands.
//!
//! Outputs: the record of degraded nodes (`degradation`), leadership transfers, and the nodes that
//! the failure detector must treat as lost.
//!
//! Side effects: none in `monitor` and `two_node`; `driver` writes through Raft and tests the
//! connection to the leader.

mod attribute_recovery;
mod backlog;
mod driver;
mod monitor;
mod planned_recovery;
mod restart;
mod two_node;

pub use backlog::{Backlog, BacklogEntry, Urgency};
pub use driver::{disk_failure, leaderless_ms, peers_without_disk, run};
pub use restart::check_restart;
