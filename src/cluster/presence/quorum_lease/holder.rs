//! The lease holder's side: the promises it has received and the resulting lease expiry.

use std::collections::{BTreeMap, BTreeSet};

use super::majority_value;
use crate::clock::Mono;
use crate::terms::NodeId;

/// The promises held by one incarnation of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct LeaseHolder {
    promises: BTreeMap<NodeId, VoterGrant>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct VoterGrant {
    until: Mono,
    /// The newest heartbeat that was answered with a promise.
    seq: u64,
}

impl LeaseHolder {
    /// Records a voter's promise for the heartbeat with sequence number `seq`, sent at `sent_at`.
    /// The promise counts from the send time, so duplicate and late responses do not extend it.
    pub(crate) fn record_grant(&mut self, voter: NodeId, seq: u64, sent_at: Mono, ms: u64) {
        if ms == 0 {
            return;
        }
        let (until, new) = (
            sent_at.plus(ms),
            VoterGrant {
                until: sent_at,
                seq,
            },
        );
        let promise = self.promises.entry(voter).or_insert(new);
        promise.until = promise.until.max(until);
        promise.seq = promise.seq.max(seq);
    }

    /// Returns the time until which this incarnation has promises from a majority of the voters.
    pub(crate) fn valid_until(&self, voters: &[BTreeSet<NodeId>]) -> Option<Mono> {
        majority_value(voters, |voter| Some(self.promises.get(&voter)?.until))
    }

    /// Returns the newest heartbeat that a majority answered with a promise.
    pub(crate) fn last_granted_heartbeat(&self, voters: &[BTreeSet<NodeId>]) -> Option<u64> {
        majority_value(voters, |voter| Some(self.promises.get(&voter)?.seq))
    }

    /// Visits every stored timestamp, for the model checker.
    #[cfg(test)]
    pub(super) fn for_each_timestamp(&mut self, visit: &mut impl FnMut(&mut Mono, super::Past)) {
        for promise in self.promises.values_mut() {
            visit(&mut promise.until, super::Past::Over);
        }
    }
}
