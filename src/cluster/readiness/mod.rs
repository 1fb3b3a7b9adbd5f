//! Tests for latent faults that would prevent a failover.
//!
//! Inputs: the CIB, peers' addresses, fence devices and units.
//! Outputs: faults, and the nodes that cannot be fenced.
//! Side effects: the tests connect to peers, run fence agents and
//! query systemd; they change nothing.

mod ports;

pub use crate::executor::agent::systemd::inspection::{UnitReport, inspect_units};
pub use crate::fencer::device_test::{DeviceTest, DeviceTester};
pub use ports::test_peer;
pub use systole_protocol::readiness::{
    Fault, FaultKind, FencingCoverage, NodeFault, ReadinessRequest, ReadinessResponse,
    faults_of_node, record_command, recorded_faults,
};
