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
    /// Additional milliseconds until the watchdog resets a node that has not stopped its resources;
    /// 0 if it has no watchdog.
    pub watchdog_ms: u64,
    /// The disks on which the node's guard process watches its SBD slot, so that a poison pill
    /// fences the node. The encoding used by older releases omits this field, which means no disks.
    #[serde(skip)]
    pub disks: Disks,
}
