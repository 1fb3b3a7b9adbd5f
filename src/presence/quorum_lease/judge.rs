//! The side of who leads: since when does a node that it does not hear certainly hold no lease?

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{Lengths, Note, Roll, of_majority};
use crate::clock::Mono;
use crate::seeded::{Bug, seeded};
use crate::terms::NodeId;

/// What the voters said of those that they refuse.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Judge {
    lengths: Lengths,
    /// Until then a lease may hang on former voters.
    former_until: Mono,
    /// The list of which this node's disk said, when it was started, that no lease hangs on others any more.
    settled: Option<(Roll, Mono)>,
    /// By node, then by voter.
    refusals: BTreeMap<NodeId, BTreeMap<NodeId, Refusal>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Refusal {
    /// The voter promises nothing until then.
    until: Mono,
    /// When its last promise ends, or ended.
    ends: Mono,
}

impl Judge {
    /// One that has just been started, and found this on its disk.
    pub(crate) fn new(now: Mono, lengths: Lengths, found: Option<Note>) -> Self {
        Self {
            lengths,
            former_until: now.plus(lengths.longest_ms),
            settled: found.and_then(|note| Some((note.settled?, now))),
            refusals: BTreeMap::new(),
        }
    }

    /// Others vote from now on.
    pub(crate) fn voters_changed(&mut self, now: Mono) {
        if !seeded(Bug::FormerVotersForgotten) {
            self.former_until = now.plus(self.lengths.longest_ms);
        }
    }

    /// The same where no promise of the former voters was longer than `promised_ms`.
    pub(crate) fn voters_changed_within(&mut self, now: Mono, promised_ms: u64) {
        self.former_until = self.former_until.max(now.plus(promised_ms));
    }

    /// By which list this node counts; told after a change of the voters.
    pub(crate) fn counts_by(&mut self, roll: Roll) {
        if let Some((_, since)) = self.settled.filter(|(settled, _)| *settled == roll) {
            self.former_until = self.former_until.min(since);
        }
    }

    /// Whether all leases that hang on former voters have ended.
    pub(super) fn is_settled(&self, now: Mono) -> bool {
        self.former_until <= now || seeded(Bug::SettledTooSoon)
    }

    /// A voter that was asked at `asked` refuses a node, and says when its last promise to it ends.
    pub(crate) fn refused(&mut self, node: NodeId, voter: NodeId, asked: Mono, ends: Mono) {
        let until = asked.plus(self.lengths.refusal_ms);
        let of_node = self.refusals.entry(node).or_default();
        let refusal = of_node.entry(voter).or_insert(Refusal { until, ends });
        refusal.until = refusal.until.max(until);
        refusal.ends = refusal.ends.max(ends);
    }

    /// This node is heard: what was said against it counts no more.
    pub(crate) fn forget(&mut self, node: NodeId) {
        self.refusals.remove(&node);
    }

    /// From when on no life of this node holds a lease, which may be later than now; none while no majority refuses it, or
    /// while this node counts by a list of voters that is not the newest in its log.
    pub(crate) fn free_from(
        &self,
        now: Mono,
        node: NodeId,
        voters: &[BTreeSet<NodeId>],
        (counted, newest): (Roll, Roll),
    ) -> Option<Mono> {
        if counted < newest && !seeded(Bug::OutdatedJudge) {
            return None;
        }
        let refusals = self.refusals.get(&node)?;
        let counts = |refusal: &&Refusal| refusal.until > now || seeded(Bug::OldRefusalCounts);
        let ends = of_majority(voters, |voter| {
            Some(Reverse(refusals.get(&voter).filter(counts)?.ends))
        });
        Some(ends?.0.max(self.former_until))
    }

    /// For the search: what does not count any more is the same as nothing.
    #[cfg(test)]
    pub(super) fn drop_before(&mut self, now: Mono) {
        for of_node in self.refusals.values_mut() {
            of_node.retain(|_, refusal| refusal.until > now);
        }
        self.refusals.retain(|_, of_node| !of_node.is_empty());
    }

    /// For the search: each moment that is kept.
    #[cfg(test)]
    pub(super) fn each_moment(&mut self, change: &mut impl FnMut(&mut Mono, super::Past)) {
        change(&mut self.former_until, super::Past::Ended);
        if let Some((_, since)) = &mut self.settled {
            change(since, super::Past::Ended);
        }
        for refusal in self.refusals.values_mut().flat_map(BTreeMap::values_mut) {
            change(&mut refusal.until, super::Past::Over);
            change(&mut refusal.ends, super::Past::Ended);
        }
    }
}
