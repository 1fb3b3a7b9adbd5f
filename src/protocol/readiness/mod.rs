//! The record of latent faults that would prevent a failover.
//!
//! Inputs: the CIB.
//! Outputs: faults, and the nodes that cannot be fenced.
//! Side effects: none.

mod fencing;
mod record;

pub use fencing::FencingCoverage;
pub use record::{
    Fault, FaultKind, NodeFault, ReadinessRequest, ReadinessResponse, faults_of_node,
    record_command, recorded_faults,
};
