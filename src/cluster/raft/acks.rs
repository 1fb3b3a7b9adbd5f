//! What a leader knows about its followers from their replies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use crate::clock::Mono;
use crate::link::RoundTrip;
use crate::terms::NodeId;

/// A leader's disk may take this many times as long as its followers need for an append.
const SLOWER_THAN_FOLLOWERS: u64 = 3;

/// The acknowledgements of each node to this leader. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Acks(Arc<Mutex<AckState>>);

#[derive(Default)]
struct AckState {
    followers: BTreeMap<NodeId, Follower>,
    /// This node and the voter sets, while it leads, has not resigned, and can write.
    leading: Option<(NodeId, Vec<BTreeSet<NodeId>>)>,
}

#[derive(Default)]
struct Follower {
    term: u64,
    /// The send time of the last acknowledged message, plus the link's round trip. A reply that
    /// was merely delayed is therefore no recent contact.
    contact: Mono,
    round_trip: RoundTrip,
    /// Until when the follower counts as processing requests. A follower whose disk hangs still
    /// acknowledges keepalives.
    processing_until: Mono,
    /// How long the last request with entries took.
    append_ms: u64,
}

/// The kind of an acknowledged message.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Acked {
    Keepalive,
    Heartbeat,
    Entries,
}

/// Returns the highest value that a majority of each voter set has reached.
fn majority_value<T: Ord + Copy>(
    joint: &[BTreeSet<NodeId>],
    of: impl Fn(&NodeId) -> Option<T>,
) -> Option<T> {
    let of_set = |voters: &BTreeSet<NodeId>| {
        let mut values: Vec<Option<T>> = voters.iter().map(&of).collect();
        values.sort_unstable_by(|a, b| b.cmp(a));
        values.get(voters.len() / 2).copied().flatten()
    };
    joint.iter().map(of_set).min().flatten()
}

impl Acks {
    fn state(&self) -> MutexGuard<'_, AckState> {
        self.0.lock().expect("no panic while held")
    }

    pub(super) fn record(&self, node: NodeId, term: u64, acked: Acked, sent_at: Mono, now: Mono) {
        let mut state = self.state();
        let follower = state.followers.entry(node).or_default();
        if term < follower.term {
            return;
        }
        let took_ms = now.since(sent_at);
        follower.round_trip.record(took_ms);
        let contact = sent_at.plus(follower.round_trip.ms());
        follower.contact = match term == follower.term {
            true => follower.contact.max(contact),
            false => contact,
        };
        follower.term = term;
        if acked != Acked::Keepalive {
            follower.processing_until = contact.plus(2 * follower.round_trip.ms());
        }
        if acked == Acked::Entries {
            follower.append_ms = took_ms;
        }
    }

    /// Records an acknowledgement in a lease message, which says nothing about the round trip.
    pub(super) fn record_piggybacked(&self, node: NodeId, term: u64, now: Mono) {
        let mut state = self.state();
        if let Some(follower) = state.followers.get_mut(&node).filter(|it| it.term == term) {
            follower.contact = follower.contact.max(now);
            follower.processing_until = follower.processing_until.max(now);
        }
    }

    pub(super) fn set_leading(&self, leading: Option<(NodeId, Vec<BTreeSet<NodeId>>)>) {
        self.state().leading = leading;
    }

    pub(super) fn is_leading(&self) -> bool {
        self.state().leading.is_some()
    }

    /// Returns when this node was last in contact.
    pub(crate) fn last_ack(&self, node: NodeId) -> Option<Mono> {
        self.state().followers.get(&node).map(|it| it.contact)
    }

    /// Returns whether this node has processed a request since `since`, or is not yet overdue.
    pub(super) fn has_processed_since(&self, node: NodeId, since: Mono) -> bool {
        let state = self.state();
        (state.followers.get(&node)).is_some_and(|it| it.processing_until > since)
    }

    /// Returns the latest time at which a majority of these voters acknowledged `me` in this term.
    pub(crate) fn majority_ack_time(
        &self,
        me: NodeId,
        term: u64,
        joint: &[BTreeSet<NodeId>],
        now: Mono,
    ) -> Option<Mono> {
        let state = self.state();
        majority_value(joint, |id| match state.followers.get(id) {
            _ if *id == me => Some(now),
            Some(follower) if follower.term == term => Some(follower.contact),
            _ => None,
        })
    }

    /// Returns whether a majority has acknowledged `me` in this term within `timeout_ms`. A follower
    /// gets two more of its round trips, because TCP delivers in bursts on a slow link.
    pub(super) fn has_majority(
        &self,
        (me, term): (NodeId, u64),
        joint: &[BTreeSet<NodeId>],
        now: Mono,
        timeout_ms: u64,
    ) -> bool {
        let state = self.state();
        let is_recent = |it: &Follower| {
            it.term == term && now.since(it.contact) < timeout_ms + 2 * it.round_trip.ms()
        };
        let supports =
            |id: &NodeId| Some(*id == me || state.followers.get(id).is_some_and(is_recent));
        majority_value(joint, supports) == Some(true)
    }

    /// Returns whether this leader should go silent because its disk has made no progress for
    /// `stalled_ms`. That helps only if the other voters are a majority, and clearly faster.
    pub(super) fn should_yield(&self, now: Mono, stalled_ms: u64, lease_ms: u64) -> bool {
        if stalled_ms <= lease_ms {
            return false;
        }
        let state = self.state();
        let Some((me, joint)) = &state.leading else {
            return true;
        };
        let stalled_since = now.minus(stalled_ms);
        let is_faster = |id: &NodeId| {
            let follower = state.followers.get(id).filter(|_| id != me)?;
            let is_up = follower.contact.plus(lease_ms) >= stalled_since;
            let append_ms = follower.append_ms.max(follower.round_trip.ms());
            Some(is_up && stalled_ms > lease_ms + SLOWER_THAN_FOLLOWERS * append_ms)
        };
        majority_value(joint, is_faster) == Some(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(ids: &[u32]) -> BTreeSet<NodeId> {
        ids.iter().map(|id| NodeId(*id)).collect()
    }

    #[test]
    fn majority_ack_time_is_that_of_its_slowest_member() {
        let acks = Acks::default();
        let record = |id, term, at| acks.record(NodeId(id), term, Acked::Heartbeat, at, at);
        let ack_time =
            |joint: &[BTreeSet<NodeId>]| acks.majority_ack_time(NodeId(1), 4, joint, Mono(100));
        assert_eq!(ack_time(&[ids(&[1])]), Some(Mono(100)), "alone");
        assert_eq!(ack_time(&[ids(&[1, 2, 3])]), None);
        record(2, 4, Mono(60));
        record(3, 3, Mono(90));
        assert_eq!(
            ack_time(&[ids(&[1, 2, 3])]),
            Some(Mono(60)),
            "node 3 acknowledged an older term"
        );
        record(3, 4, Mono(80));
        assert_eq!(ack_time(&[ids(&[1, 2, 3])]), Some(Mono(80)));
        assert_eq!(
            ack_time(&[ids(&[1, 2, 3]), ids(&[1, 2])]),
            Some(Mono(60)),
            "a joint configuration needs both majorities"
        );
        assert_eq!(ack_time(&[ids(&[1, 2, 3, 4, 5])]), Some(Mono(60)));
    }

    #[test]
    fn late_reply_is_recent_contact_only_on_a_slow_link() {
        let acks = Acks::default();
        let contact = |sent, now| {
            acks.record(NodeId(2), 1, Acked::Keepalive, Mono(sent), Mono(now));
            acks.last_ack(NodeId(2))
        };
        assert_eq!(contact(100, 100), Some(Mono(100)));
        assert_eq!(contact(200, 2_200), Some(Mono(200)));
        assert_eq!(contact(350, 2_350), Some(Mono(2_350)));
    }
}
