//! A node's lease-expiry policy. The node declares it, the leader evaluates it, and it is recorded
//! in the CIB.

use serde::{Deserialize, Serialize};

use super::Disks;

/// What a node declares it will do when its run lease expires.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseExpiryPolicy {
    /// Whether the node stops its resources when its lease expires. False while its
    /// `no-quorum-policy` allows it to continue.
    pub lets_go: bool,
    /// Milliseconds from the expiry of the lease until the watchdog resets a node that has not
    /// stopped its resources; 0 if the node has no watchdog.
    pub watchdog_ms: u64,
    /// The disks on which the node's guard process watches its SBD slot. A poison pill written to
    /// these disks fences the node. Older releases do not encode this field; it is then empty.
    #[serde(skip)]
    pub disks: Disks,
}
