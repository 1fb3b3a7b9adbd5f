//! The parts of a cluster node: replication, leases, coordination, execution, fencing and the
//! protocols between nodes. Each module imports only those listed above it.
//!
//! CIB -> policy -> graph -> coordinator -> executor/fencer -> status -> CIB.

use systole_core::{cib, graph, language, policy, seeded, terms, xml};
use systole_host::{clock, counts, files, process};
pub use systole_protocol::{agents, degradation, sbd};

mod progress_wire;
pub mod wire;

mod link;

pub mod lifecycle;

pub mod raft;

mod op_digest;

pub mod coordinator;
pub mod presence;

pub mod alerts;
pub mod attributes;
pub mod executor;
pub mod fencer;

pub mod node;

pub mod progress;

pub mod rpc;

pub mod readiness;

#[cfg(test)]
use systole_test_support::fixtures;
