//! An idle cluster's Raft heartbeats, which ride on the lease messages instead of requests of their
//! own. Such a message carries a term: from the leader it is a heartbeat, and from a follower an
//! acknowledgement. It only restarts timers. Commits and reads still need real requests.
//!
//! A leader resumes its requests to a node as soon as that node stops acknowledging.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use super::acks::Acks;
use super::learner_pacing::IDLE_INTERVAL_MS;
use crate::clock::Mono;
use crate::terms::{NodeId, Term};

/// Shared between Raft's tasks and the lease thread.
#[derive(Clone)]
pub struct Piggyback {
    state: Arc<Mutex<PiggybackState>>,
    acks: Acks,
    highest_term: Arc<AtomicU64>,
    heartbeat_ms: u64,
}

#[derive(Default)]
struct PiggybackState {
    /// The term in which this node leads, and until when the lease thread may say so. That thread
    /// must not speak for a Raft task that hangs.
    leading: Option<(Term, Mono)>,
    /// The followers whose last request has succeeded, and to which none is in flight.
    idle: BTreeMap<NodeId, IdleFollower>,
    /// The leader whose request this node has last accepted.
    following: Option<(NodeId, Term)>,
    /// When a message from a leader last arrived.
    leader_contact: Mono,
}

struct IdleFollower {
    term: Term,
    requested_at: Mono,
    acknowledged_at: Option<Mono>,
}

impl Piggyback {
    pub(super) fn new(acks: Acks, highest_term: Arc<AtomicU64>, heartbeat_ms: u64) -> Self {
        let state = PiggybackState {
            leader_contact: Mono::now(),
            ..PiggybackState::default()
        };
        Self {
            state: Arc::new(Mutex::new(state)),
            acks,
            highest_term,
            heartbeat_ms,
        }
    }

    fn state(&self) -> MutexGuard<'_, PiggybackState> {
        self.state.lock().expect("no panic while held")
    }

    fn highest_term(&self) -> Term {
        Term(self.highest_term.load(Ordering::SeqCst))
    }

    /// Returns the term for a lease message to this node, if there is anything to tell it.
    pub fn outgoing(&self, to: NodeId, now: Mono) -> Option<Term> {
        let (state, term) = (self.state(), self.highest_term());
        let leads = (state.leading).is_some_and(|(own, until)| own == term && now < until)
            && state.idle.get(&to).is_some_and(|it| it.term == term);
        let follows = state.following == Some((to, term))
            && now.since(state.leader_contact) <= self.heartbeat_ms;
        (leads || follows).then_some(term)
    }

    /// Takes the term of a lease message.
    pub fn incoming(&self, from: NodeId, term: Option<Term>, now: Mono) {
        let Some(term) = term.filter(|it| *it == self.highest_term()) else {
            return;
        };
        let mut state = self.state();
        if state.following == Some((from, term)) {
            state.leader_contact = state.leader_contact.max(now);
        } else if let Some(follower) = state.idle.get_mut(&from).filter(|it| it.term == term) {
            follower.acknowledged_at = Some(now);
            self.acks.record_piggybacked(from, term.0, now);
        }
    }

    /// Sets the term in which this node leads. Call this at each heartbeat.
    pub(super) fn set_leading(&self, term: Option<Term>, now: Mono) {
        self.state().leading = term.map(|it| (it, now.plus(2 * self.heartbeat_ms)));
    }

    pub(super) fn record_request(&self, to: NodeId) {
        self.state().idle.remove(&to);
    }

    pub(super) fn record_success(&self, to: NodeId, term: Term, requested_at: Mono) {
        let follower = IdleFollower {
            term,
            requested_at,
            acknowledged_at: None,
        };
        self.state().idle.insert(to, follower);
    }

    /// Returns whether the lease messages make a heartbeat request to this node needless.
    pub(super) fn covers(&self, to: NodeId, now: Mono) -> bool {
        self.state().idle.get(&to).is_some_and(|it| {
            it.term == self.highest_term()
                && now.since(it.requested_at) < IDLE_INTERVAL_MS
                && (it.acknowledged_at).is_some_and(|at| now.since(at) <= self.heartbeat_ms)
        })
    }

    pub(super) fn set_following(&self, leader: Option<(NodeId, Term)>) {
        self.state().following = leader;
    }

    pub(super) fn leader_contact(&self) -> Mono {
        self.state().leader_contact
    }

    pub(super) fn record_leader_contact(&self, now: Mono) {
        let mut state = self.state();
        state.leader_contact = state.leader_contact.max(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEADER: NodeId = NodeId(1);
    const FOLLOWER: NodeId = NodeId(2);
    const TERM: Term = Term(4);

    /// Returns both ends after a successful request at `at`.
    fn pair(at: Mono) -> [Piggyback; 2] {
        let [leader, follower] = [(); 2]
            .map(|()| Piggyback::new(Acks::default(), Arc::new(AtomicU64::new(TERM.0)), 150));
        leader.set_leading(Some(TERM), at);
        leader.record_success(FOLLOWER, TERM, at);
        follower.set_following(Some((LEADER, TERM)));
        follower.record_leader_contact(at);
        [leader, follower]
    }

    fn exchange([leader, follower]: &[Piggyback; 2], now: Mono) {
        follower.incoming(LEADER, leader.outgoing(FOLLOWER, now), now);
        leader.incoming(FOLLOWER, follower.outgoing(LEADER, now), now);
    }

    #[test]
    fn replaces_requests_only_while_the_follower_acknowledges() {
        let began = Mono::now().plus(3_600_000);
        let both = pair(began);
        assert!(!both[0].covers(FOLLOWER, began), "it has not acknowledged");
        exchange(&both, began.plus(100));
        assert_eq!(both[1].leader_contact(), began.plus(100));
        assert!(both[0].covers(FOLLOWER, began.plus(200)));
        assert!(!both[0].covers(FOLLOWER, began.plus(300)));
        both[0].set_leading(Some(TERM), began.plus(900));
        exchange(&both, began.plus(IDLE_INTERVAL_MS));
        assert!(!both[0].covers(FOLLOWER, began.plus(IDLE_INTERVAL_MS)));
    }

    #[test]
    fn follower_hears_nothing_of_a_leader_that_should_be_replaced() {
        let began = Mono::now().plus(3_600_000);
        let faults: [(&str, u64, fn(&[Piggyback; 2])); 5] = [
            ("its Raft task hangs", 300, |_| {}),
            ("it has resigned", 100, |it| {
                it[0].set_leading(None, Mono(0))
            }),
            ("its request hangs", 100, |it| {
                it[0].record_request(FOLLOWER)
            }),
            ("it knows a later term", 100, |it| {
                it[0].highest_term.store(5, Ordering::SeqCst)
            }),
            ("the follower does", 100, |it| {
                it[1].highest_term.store(5, Ordering::SeqCst)
            }),
        ];
        for (fault, after_ms, cause) in faults {
            let both = pair(began);
            cause(&both);
            exchange(&both, began.plus(after_ms));
            assert_eq!(both[1].leader_contact(), began, "{fault}");
        }
    }
}
