//! Latent faults that would prevent a failover: their record, and the tests that need this crate.
//!
//! Inputs: the CIB, peers' addresses, fence devices and units.
//! Outputs: faults, and the nodes that cannot be fenced.
//! Side effects: none in `record` and `fencing`. The tests connect to peers, run fence agents and
//! query systemd; they change nothing.

mod fencing;
mod ports;
mod record;

pub use crate::executor::agent::systemd::inspection::{UnitReport, inspect_units};
pub use crate::fencer::device_test::{DeviceTest, DeviceTester};
pub use fencing::FencingCoverage;
pub use ports::test_peer;
pub use record::{
    Fault, FaultKind, NodeFault, ReadinessRequest, ReadinessResponse, faults_of_node,
    record_command, recorded_faults,
};
