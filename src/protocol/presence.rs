//! The durations of a timing profile. The loss timeout is a cluster option and not part of the
//! profile.
//!
//! ```text
//!  |<- renew ->|                          heartbeat interval
//!  |<-- suspect -->|                      only reversible actions follow
//!  |<---- short lease ---->|              covers independent IP addresses
//!  |<---------- loss timeout -------->|   fencing may follow
//!  |<------------- run lease ------------>|<- stop budget ->|
//! ```

use serde::{Deserialize, Serialize};

use crate::cib::Cib;
use crate::cib::config::options;

/// The loss timeout if `node-loss-timeout` is unset and the timing profile is not `fast`.
pub const DEFAULT_LOSS_TIMEOUT_MS: u64 = 5_000;

/// Maximum length of a run lease. It is part of the lease protocol, so no release may change it.
pub const LONGEST_RUN_LEASE_MS: u64 = 601_000;

/// A node's state according to the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerState {
    /// The node sends heartbeats.
    Alive {
        /// Changes when the node's daemon restarts or loses its lease.
        incarnation: u64,
    },
    /// The node has missed a few heartbeats. Only reversible actions may follow.
    Suspect {
        /// False if this daemon has never seen the node.
        heard: bool,
    },
    /// The node has been unresponsive for the loss timeout, and a majority refuses it. It can now
    /// be fenced. Its resources may still be running.
    Lost {
        /// False if this daemon has never seen the node, which may just be starting late.
        heard: bool,
    },
    /// The node's lease and stop deadline have passed, so it has stopped its resources.
    Expired,
}

/// The durations of the lease protocol and failure detector, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timing {
    /// The heartbeat interval.
    pub renew_ms: u64,
    /// Time without a heartbeat after which a peer is suspected.
    pub suspect_ms: u64,
    /// Length of the short lease, and the minimum length of a run lease. The short lease covers IP
    /// addresses that depend on no other resource, so that they fail over before the loss timeout.
    pub lease_ms: u64,
    /// Margin that the leader adds before it considers a lease expired, for clock drift and late
    /// thread wake-ups.
    pub drift_ms: u64,
    /// Time after lease expiry in which a node must stop resources that have no stop budget.
    pub stop_deadline_ms: u64,
}

impl Timing {
    /// For lightly loaded nodes on a low-latency network.
    pub const FAST: Self = Self {
        renew_ms: 50,
        suspect_ms: 200,
        lease_ms: 800,
        drift_ms: 60,
        stop_deadline_ms: 400,
    };

    /// The default profile. It is safe on a loaded virtual machine and still suspects an
    /// unresponsive node in well under a second.
    pub const NORMAL: Self = Self {
        renew_ms: 100,
        suspect_ms: 350,
        lease_ms: 1_100,
        drift_ms: 100,
        stop_deadline_ms: 500,
    };

    /// For nodes with tens of milliseconds of latency between them.
    pub const WAN: Self = Self {
        renew_ms: 500,
        suspect_ms: 2_500,
        lease_ms: 8_000,
        drift_ms: 500,
        stop_deadline_ms: 5_000,
    };

    /// Returns the length of a run lease that outlasts every interruption shorter than the loss
    /// timeout.
    #[doc(hidden)]
    pub fn run_lease_ms(&self, loss_ms: u64) -> u64 {
        let outlasting = (loss_ms + 2 * self.renew_ms).min(LONGEST_RUN_LEASE_MS);
        self.lease_ms.max(outlasting)
    }

    /// Returns the profile with this name: `fast`, `normal` or `wan`.
    pub fn profile(name: &str) -> Option<Self> {
        match name {
            "fast" => Some(Self::FAST),
            "normal" => Some(Self::NORMAL),
            "wan" => Some(Self::WAN),
            _ => None,
        }
    }
}

/// Returns how long a node may be unresponsive before it counts as lost, in milliseconds.
pub fn loss_timeout_ms(cib: &Cib, timing: &Timing) -> u64 {
    let option = options::value(cib, "node-loss-timeout");
    let option = option.and_then(|text| crate::terms::span::parse_ms(text).ok());
    option.unwrap_or(match *timing == Timing::FAST {
        true => timing.suspect_ms,
        false => DEFAULT_LOSS_TIMEOUT_MS,
    })
}
