//! The leader's side: determines the time from which an unresponsive node provably holds no lease.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{LeaseDurations, VoterConfigId, VoterRecord, majority_value};
use crate::clock::Mono;
use crate::seeded::{Bug, seeded};
use crate::terms::NodeId;

/// The refusals reported by the voters.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct RefusalTracker {
    lengths: LeaseDurations,
    /// Until this time, a lease may still depend on former voters.
    former_until: Mono,
    /// The voter configuration that the voter record marks as settled, and this daemon's start
    /// time. Settled means that no lease depends on voters outside that configuration.
    settled: Option<(VoterConfigId, Mono)>,
    /// By node, then by voter.
    refusals: BTreeMap<NodeId, BTreeMap<NodeId, ReportedRefusal>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct ReportedRefusal {
    /// The voter promises the node nothing until this time.
    until: Mono,
    /// When the voter's last promise ends, or ended.
    ends: Mono,
}

impl RefusalTracker {
    /// Creates the tracker of a daemon that has just started, with the voter record found on disk.
    pub(crate) fn new(now: Mono, lengths: LeaseDurations, found: Option<VoterRecord>) -> Self {
        Self {
            lengths,
            former_until: now.plus(lengths.longest_ms),
            settled: found.and_then(|record| Some((record.settled?, now))),
            refusals: BTreeMap::new(),
        }
    }

    /// Records a voter change: leases may depend on the former voters for one maximum lease length.
    pub(crate) fn record_voter_change(&mut self, now: Mono) {
        if !seeded(Bug::FormerVotersForgotten) {
            self.former_until = now.plus(self.lengths.longest_ms);
        }
    }

    /// Records a voter change where no promise of the former voters was longer than `promised_ms`.
    pub(crate) fn record_voter_change_within(&mut self, now: Mono, promised_ms: u64) {
        self.former_until = self.former_until.max(now.plus(promised_ms));
    }

    /// Sets the voter configuration in use. Call it after recording the voter change.
    pub(crate) fn set_voter_config(&mut self, voter_config: VoterConfigId) {
        if let Some((_, since)) = self.settled.filter(|(settled, _)| *settled == voter_config) {
            self.former_until = self.former_until.min(since);
        }
    }

    /// Whether all leases that depend on former voters have ended.
    pub(crate) fn is_settled(&self, now: Mono) -> bool {
        self.former_until <= now || seeded(Bug::SettledTooSoon)
    }

    /// Records a voter's refusal of a node. The request was sent at `sent_at`, and the voter's last
    /// promise ends at `ends`.
    pub(crate) fn record_refusal(
        &mut self,
        node: NodeId,
        voter: NodeId,
        sent_at: Mono,
        ends: Mono,
    ) {
        let until = sent_at.plus(self.lengths.refusal_ms);
        let of_node = self.refusals.entry(node).or_default();
        let refusal = of_node
            .entry(voter)
            .or_insert(ReportedRefusal { until, ends });
        refusal.until = refusal.until.max(until);
        refusal.ends = refusal.ends.max(ends);
    }

    /// Discards the refusals of a node that responds again.
    pub(crate) fn clear_refusals(&mut self, node: NodeId) {
        self.refusals.remove(&node);
    }

    /// Returns the time from which no incarnation of the node holds a lease. That time may be in
    /// the future. Returns `None` while no majority refuses the node, or while the configuration in
    /// use is not the newest in the log.
    pub(crate) fn lease_free_from(
        &self,
        now: Mono,
        node: NodeId,
        voters: &[BTreeSet<NodeId>],
        (in_use, newest): (VoterConfigId, VoterConfigId),
    ) -> Option<Mono> {
        if in_use < newest && !seeded(Bug::OutdatedJudge) {
            return None;
        }
        let refusals = self.refusals.get(&node)?;
        let is_valid =
            |refusal: &&ReportedRefusal| refusal.until > now || seeded(Bug::OldRefusalCounts);
        let ends = majority_value(voters, |voter| {
            Some(Reverse(refusals.get(&voter).filter(is_valid)?.ends))
        });
        Some(ends?.0.max(self.former_until))
    }

    /// Whether any voter has reported a refusal of this node.
    pub(crate) fn has_any(&self, node: NodeId) -> bool {
        self.refusals.contains_key(&node)
    }

    /// Drops expired refusals so that equivalent states compare equal in the model checker.
    #[cfg(test)]
    pub(super) fn drop_before(&mut self, now: Mono) {
        for of_node in self.refusals.values_mut() {
            of_node.retain(|_, refusal| refusal.until > now);
        }
        self.refusals.retain(|_, of_node| !of_node.is_empty());
    }

    /// Visits every stored timestamp, for the model checker.
    #[cfg(test)]
    pub(super) fn for_each_timestamp(&mut self, visit: &mut impl FnMut(&mut Mono, super::Past)) {
        visit(&mut self.former_until, super::Past::Ended);
        if let Some((_, since)) = &mut self.settled {
            visit(since, super::Past::Ended);
        }
        for refusal in self.refusals.values_mut().flat_map(BTreeMap::values_mut) {
            visit(&mut refusal.until, super::Past::Over);
            visit(&mut refusal.ends, super::Past::Ended);
        }
    }
}
