//! Slower heartbeats for the learners of a large cluster, on which neither quorum nor an address
//! depends. Each heartbeat names the suspicion time that goes with it. The loss timeout and the
//! leases grow by as much as an interruption can seem longer.

use super::*;
use crate::link::LARGE_CLUSTER_MEMBERS;

const SLOW_INTERVAL_MS: u64 = 250;
/// A shorter loss timeout asks for speed, and a longer one leaves no room in a standard lease.
const LOSS_TIMEOUTS_MS: std::ops::RangeInclusive<u64> = 2_000..=9_000;

impl Machine {
    /// Sets whether an address with `address-lease` may start here at any time.
    pub(in crate::presence) fn set_address_lease(&mut self, is_set: bool) {
        self.has_address_lease = is_set;
    }

    /// Returns by how much any member's heartbeat interval may exceed the profile's.
    pub(super) fn cluster_slowdown_ms(&self) -> u64 {
        match self.members.len() >= LARGE_CLUSTER_MEMBERS
            && LOSS_TIMEOUTS_MS.contains(&self.loss_ms)
        {
            true => SLOW_INTERVAL_MS.saturating_sub(self.timing.renew_ms),
            false => 0,
        }
    }

    /// Returns by how much this node's next heartbeat is postponed.
    pub(super) fn own_slowdown_ms(&self, now: Mono, voters: &BTreeSet<NodeId>) -> u64 {
        let is_renewing = self.held && now.since(self.renewed_at) < SLOW_INTERVAL_MS * 3 / 2;
        let is_depended_on = voters.contains(&self.me)
            || self.has_address_lease
            || self.quorum.short_leases.contains_key(&self.me);
        match is_renewing && !is_depended_on {
            true => self.cluster_slowdown_ms(),
            false => 0,
        }
    }
}
