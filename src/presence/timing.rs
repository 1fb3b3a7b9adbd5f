//! The durations of a timing profile. The loss timeout is a cluster option and not part of the profile.
//!
//! ```text
//!  |<- renew ->|                          heartbeat interval
//!  |<-- suspect -->|                      only reversible actions follow
//!  |<---- short lease ---->|              covers addresses that can move by themselves
//!  |<---------- loss timeout -------->|   fencing may follow
//!  |<------------- run lease ------------>|<- stop budget ->|
//! ```

use serde::{Deserialize, Serialize};

/// All durations of presence, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timing {
    /// Between two renewals of a node.
    pub renew_ms: u64,
    /// Silence after which a peer is suspected.
    pub suspect_ms: u64,
    /// Length of the short lease, and the minimum length of a run lease.
    pub lease_ms: u64,
    /// What the leader adds to a lease before it calls it run out: clocks drift, threads wake late.
    pub drift_ms: u64,
    /// After its lease ran out, a node has this long to stop resources that have no stop budget.
    pub stop_deadline_ms: u64,
}

impl Timing {
    /// For machines that are idle and near each other.
    pub const FAST: Self = Self {
        renew_ms: 50,
        suspect_ms: 200,
        lease_ms: 800,
        drift_ms: 60,
        stop_deadline_ms: 400,
    };

    /// The default: safe on a loaded virtual machine, suspicion in well under a second.
    pub const NORMAL: Self = Self {
        renew_ms: 100,
        suspect_ms: 350,
        lease_ms: 1_100,
        drift_ms: 100,
        stop_deadline_ms: 500,
    };

    /// For nodes with tens of milliseconds between them.
    pub const WAN: Self = Self {
        renew_ms: 500,
        suspect_ms: 2_500,
        lease_ms: 8_000,
        drift_ms: 500,
        stop_deadline_ms: 5_000,
    };

    /// Length of a run lease that outlasts every interruption shorter than the loss timeout.
    pub(crate) fn run_lease_ms(&self, loss_ms: u64) -> u64 {
        let outlasting = (loss_ms + 2 * self.renew_ms).min(super::LONGEST_LEASE_MS);
        self.lease_ms.max(outlasting)
    }

    /// The profile of this name: `fast`, `normal` or `wan`.
    pub fn profile(name: &str) -> Option<Self> {
        match name {
            "fast" => Some(Self::FAST),
            "normal" => Some(Self::NORMAL),
            "wan" => Some(Self::WAN),
            _ => None,
        }
    }
}
