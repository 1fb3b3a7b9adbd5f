//! State machine for failure detection and run leases. The voters promise leases (`quorum_lease/`,
//! used in `machine/voter_leases.rs`), and the leader judges its peers (`machine/detector.rs`).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::Timing;
use super::incarnations::SeenIncarnations;
use super::quorum_lease::{
    LeaseDurations, LeaseHolder, RefusalTracker, Voter, VoterConfigId, VoterRecord,
    VoterRecordTracker, majority_value,
};
use super::types::{Effect, Event, LeaseSnapshot, PeerState, Startup};
use crate::clock::Mono;
use crate::seeded::{Bug, seeded};
use crate::terms::{LeaseExpiryPolicy, NodeId, Term};

/// Number of heartbeats and responses remembered: enough for the longest round trip at the shortest
/// heartbeat interval.
const MAX_TRACKED_HEARTBEATS: usize = 256;

/// A node sends at least this many heartbeats within its short lease.
const HEARTBEATS_PER_SHORT_LEASE: u64 = 5;

/// The lease state of one node and, on the leader, the state of all peers.
#[derive(Debug)]
pub struct Machine {
    me: NodeId,
    timing: Timing,
    incarnation: u64,
    term: Term,
    leader: Option<NodeId>,
    voters: Vec<BTreeSet<NodeId>>,
    members: BTreeSet<NodeId>,
    last_step: Option<Mono>,
    /// This node may run resources until this time.
    lease_until: Mono,
    /// Send time of the newest heartbeat that a majority answered with a promise.
    renewed_at: Mono,
    held: bool,
    /// When this incarnation first requested a lease, if it has not obtained one yet.
    unleased_since: Option<Mono>,
    /// Set when this incarnation is declared dead. Until this time the node accepts no lease, so
    /// that it can stop its resources.
    stopping_until: Mono,
    /// Sequence numbers and send times of recent heartbeats.
    sent_heartbeats: VecDeque<(u64, Mono)>,
    next_seq: u64,
    /// This node's lease-expiry policy.
    expiry_policy: Option<LeaseExpiryPolicy>,
    /// Sequence number of the newest heartbeat that promised to stop resources on lease expiry. A
    /// receiver may rely on that promise even if its response never reached this node.
    last_stop_promise_seq: u64,
    /// Sequence number of the newest heartbeat that was answered with a lease.
    last_granted_seq: u64,
    next_heartbeat_at: Mono,
    /// When each peer's daemon was last seen to exit. Cleared by its next heartbeat.
    daemon_exits: BTreeMap<NodeId, Mono>,
    /// Number of renewals at which less than a third of the lease was left.
    near_misses: u64,
    longest_pause_ms: u64,
    quorum: QuorumLeaseState,
    long_leases: long_leases::LongLeases,
    /// The loss timeout; 0 if a suspected node counts as lost at once.
    loss_ms: u64,
    /// Whether the option `address-lease` is set.
    has_address_lease: bool,
    startup: Startup,
    /// The value of `renewed_at` at the last [`Effect::ShortLeaseLapsed`], so that each lapse is
    /// reported once.
    lapsed_after: Mono,
}

impl Machine {
    /// Creates the state machine of node `me`, whose daemon started with `incarnation`.
    pub fn new(me: NodeId, incarnation: u64, timing: Timing) -> Self {
        Self {
            me,
            timing,
            incarnation,
            term: Term(0),
            leader: None,
            voters: Vec::new(),
            members: BTreeSet::new(),
            last_step: None,
            lease_until: Mono(0),
            renewed_at: Mono(0),
            held: false,
            unleased_since: None,
            stopping_until: Mono(0),
            sent_heartbeats: VecDeque::new(),
            next_seq: 1,
            expiry_policy: None,
            last_stop_promise_seq: 0,
            last_granted_seq: 0,
            next_heartbeat_at: Mono(0),
            daemon_exits: BTreeMap::new(),
            near_misses: 0,
            longest_pause_ms: 0,
            quorum: QuorumLeaseState::new(),
            long_leases: long_leases::LongLeases::default(),
            loss_ms: 0,
            has_address_lease: false,
            startup: Startup::default(),
            lapsed_after: Mono(0),
        }
    }

    /// Restores the voter record that an earlier daemon of this node left on disk.
    pub fn with_voter_record(mut self, found: Option<VoterRecord>) -> Self {
        self.quorum.records = VoterRecordTracker::new(found);
        self
    }

    /// Sets the nodes whose heartbeats this node ignores while it leads. They are lost as soon as
    /// they are suspected.
    pub(crate) fn set_excluded(&mut self, nodes: BTreeSet<NodeId>) {
        self.quorum.excluded = nodes;
    }

    /// Handles one event and appends the resulting effects to `effects`.
    pub fn step(&mut self, now: Mono, event: Event, effects: &mut Vec<Effect>) {
        if self.last_step.is_none() {
            self.quorum.initialize(now);
        }
        let before = (self.term, self.held.then_some(self.incarnation));
        self.detect_pause(now);
        self.check_majority_contact(now);
        self.check_short_lease(now, effects);
        // Check for expiry first: a late response must not revive an incarnation that has
        // ended.
        self.expire_unleased_incarnation(now);
        self.check_lease(now, effects);
        match event {
            Event::Leadership {
                term,
                leader,
                voters,
                members,
            } => {
                if voters != self.voters {
                    self.on_voters_changed(now);
                    self.next_heartbeat_at = now;
                }
                self.voters = voters;
                self.members = members;
                self.adopt_term(now, term);
                // A term has only one leader. Keep sending renewals to that leader even if Raft
                // briefly loses contact with it. Otherwise the leader would consider this node
                // dead.
                let deposed = leader.is_none() && self.leader == Some(self.me);
                if term == self.term && leader != self.leader && (leader.is_some() || deposed) {
                    self.leader = leader;
                    self.next_heartbeat_at = now;
                }
            }
            Event::TermSeen(term) => self.adopt_term(now, term),
            Event::VoterConfig(voter_config) => self.quorum.set_voter_config(voter_config),
            Event::VoterConfigLogged(voter_config) => {
                self.quorum.logged_voter_config = voter_config
            }
            Event::TermApplied(term) => self.quorum.applied_term = term,
            Event::RecordPersisted => self.quorum.on_record_persisted(),
            Event::Fenceable(fenced) => self.quorum.has_fence_device = fenced,
            Event::Heartbeat(heartbeat) if self.is_excluded(heartbeat.node) => {}
            Event::Heartbeat(heartbeat) => self.on_heartbeat(now, heartbeat, effects),
            Event::Response {
                from,
                answer: response,
            } => self.on_voter_response(now, from, &response),
            Event::ConnectionClosed(node) => {
                self.daemon_exits.insert(node, now);
            }
            Event::HostDown(node) => {
                self.daemon_exits.remove(&node);
            }
            Event::IncarnationFenced(node, peer_incarnation) if node == self.me => {
                if peer_incarnation == self.incarnation {
                    self.stopping_until = now.plus(self.timing.stop_deadline_ms);
                }
            }
            Event::IncarnationFenced(node, incarnation) => {
                self.quorum.mark_fenced(node, incarnation)
            }
            Event::ExpiryPolicy(expiry_policy) => self.expiry_policy = Some(expiry_policy),
            Event::Startup(startup) => self.startup = startup,
            Event::LossTimeout(loss_ms) => self.loss_ms = loss_ms,
            Event::ShortLeases(nodes) => self.quorum.short_leases = nodes,
            Event::PoweredOff(node) => self.quorum.mark_powered_off(node),
            Event::Tick => {}
        }
        self.advance(now, effects);
        self.assert_invariants(now, before);
    }

    /// Checks the invariants after a step. `term` is the term before the step, and `holder` is the
    /// incarnation that held a lease before the step.
    fn assert_invariants(&self, now: Mono, (term, holder): (Term, Option<u64>)) {
        assert!(self.term >= term, "terms never decrease");
        assert!(
            !self.held || self.lease_until > now || seeded(Bug::LeaseNeverEnds),
            "an expired lease is not held"
        );
        assert!(
            self.held || holder != Some(self.incarnation) || seeded(Bug::SameIncarnation),
            "an incarnation ends with its lease"
        );
    }

    /// Returns the deadline for the next [`Event::Tick`].
    pub fn wake_at(&self, now: Mono) -> Mono {
        // Wake at least once per heartbeat interval, to distinguish a pause of this thread from a
        // quiet network.
        let mut at = now.plus(self.timing.renew_ms);
        at = at
            .min(self.next_peer_timeout(now))
            .min(self.next_heartbeat_at);
        if let Some(lapses) = self.short_lease_expiry() {
            at = at.min(lapses);
        }
        if self.held {
            at = at.min(self.lease_until.plus(1));
        } else if self.stopping_until > now {
            at = at.min(self.stopping_until);
        }
        at.max(now.plus(1))
    }

    /// Returns a snapshot of the current state.
    pub fn snapshot(&self, now: Mono) -> LeaseSnapshot {
        let (peers, policies) = self.quorum.peer_snapshot(self.me, now);
        LeaseSnapshot {
            held: self.held,
            incarnation: self.incarnation,
            until: self.lease_until,
            heard: self.renewed_at,
            unrefused_since: self.unrefused_since(),
            may_keep: self.may_run_without_lease(),
            left_ms: self.lease_until.since(now),
            near_misses: self.near_misses,
            longest_pause_ms: self.longest_pause_ms,
            peers,
            pledges: policies,
            lease_ends: self.peer_lease_expiries(now),
            startups: match self.quorum.startups() {
                all if all.is_empty() => vec![(self.me, self.startup)],
                all => all,
            },
            lapses: self.lapse_proofs(now),
            unheard: self.unresponsive_nodes(now),
            longest_lease_ms: (self.long_lease_ms()).unwrap_or(LeaseDurations::STANDARD.longest_ms),
        }
    }

    /// Detects a pause of this thread. Heartbeats may be waiting in its sockets, so the pause must
    /// not count as time without heartbeats from the peers.
    fn detect_pause(&mut self, now: Mono) {
        let pause = self.last_step.map_or(0, |last| now.since(last));
        self.last_step = Some(now);
        self.longest_pause_ms = self.longest_pause_ms.max(pause);
        if pause * 2 > self.timing.suspect_ms {
            self.quorum.record_pause(now);
        }
    }

    fn adopt_term(&mut self, now: Mono, term: Term) {
        if term > self.term {
            self.term = term;
            self.leader = None;
            // The next leader must learn that this node knows the new term.
            self.next_heartbeat_at = now;
        }
    }

    /// Whether this node may keep its resources running without a lease, if its lease-expiry policy
    /// says so. Two conditions apply. The leader must have known the policy when it granted the
    /// lease, and no later heartbeat may have promised to stop the resources.
    fn may_run_without_lease(&self) -> bool {
        self.last_stop_promise_seq == 0 || self.last_granted_seq > self.last_stop_promise_seq
    }

    /// Performs all time-driven work.
    fn advance(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        self.expire_unleased_incarnation(now);
        self.track_long_leases(now);
        self.run_failure_detector(now, effects);
        self.send_heartbeats(now, effects);
        effects.extend(self.quorum.next_record(now).map(Effect::PersistRecord));
        self.check_lease(now, effects);
    }

    /// Returns the time at which the short lease (see `timing.rs`) lapses. Returns `None` if the
    /// lapse has already been reported.
    fn short_lease_expiry(&self) -> Option<Mono> {
        let is_open = self.loss_ms > 0 && self.held && self.renewed_at > self.lapsed_after;
        is_open.then(|| self.renewed_at.plus(self.short_lease_ms(self.me)))
    }

    fn short_lease_ms(&self, node: NodeId) -> u64 {
        let recorded = self.quorum.short_leases.get(&node);
        recorded.map_or(self.timing.lease_ms, |lease| lease.ms)
    }

    fn heartbeat_interval_ms(&self, node: NodeId) -> u64 {
        (self.timing.renew_ms).min(self.short_lease_ms(node) / HEARTBEATS_PER_SHORT_LEASE)
    }

    /// Reports a lapse of the short lease. Runs before a response is processed: a late renewal must
    /// not hide the gap before it.
    fn check_short_lease(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        if self.short_lease_expiry().is_some_and(|end| end <= now) {
            self.lapsed_after = self.renewed_at;
            effects.push(Effect::ShortLeaseLapsed(self.renewed_at));
        }
    }

    /// Emits an effect when the lease is acquired or expires.
    fn check_lease(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        let until = match now < self.stopping_until {
            true => now.min(self.lease_until),
            false => self.lease_until,
        };
        if until > now && !self.held {
            self.held = true;
            self.unleased_since = None;
            effects.push(Effect::LeaseHeld(until, self.incarnation));
        } else if until <= now && self.held && !seeded(Bug::LeaseNeverEnds) {
            self.held = false;
            self.lease_until = until;
            self.startup.resumed = true;
            // From now on this node acts without quorum. The cluster's knowledge of it is stale, so
            // it will rejoin with a new incarnation.
            self.start_new_incarnation();
            effects.push(Effect::LeaseLost(until));
        }
    }

    /// Ends an incarnation that has not obtained its first lease in time. A leader may have sent
    /// commands to the incarnation, stopped hearing from it, and recovered its resources, while
    /// those commands are still in transit. The incarnation must not obtain a lease later and then
    /// execute one of them. It ends first, because no leader reports a node as `Expired` sooner
    /// than this timeout after the last heartbeat that it received from the node.
    fn expire_unleased_incarnation(&mut self, now: Mono) {
        let timeout_ms = self.first_lease_timeout_ms();
        let long = |since: Mono| now.since(since) >= timeout_ms;
        if !self.held && self.lease_until <= now && self.unleased_since.is_some_and(long) {
            self.start_new_incarnation();
        }
    }

    fn start_new_incarnation(&mut self) {
        self.unleased_since = None;
        // The promises belonged to the previous incarnation.
        self.sent_heartbeats.clear();
        self.quorum.reset_for_new_incarnation();
        if !seeded(Bug::SameIncarnation) {
            self.incarnation = self.incarnation.wrapping_add(1).max(1);
        }
    }

    /// Allocates the sequence number for a heartbeat sent now.
    fn next_heartbeat_seq(&mut self, now: Mono) -> u64 {
        // Use at least the number of milliseconds since boot, so that a later daemon on this
        // machine uses higher sequence numbers.
        let seq = self.next_seq.max(now.0);
        self.next_seq = seq + 1;
        self.sent_heartbeats.push_back((seq, now));
        while self.sent_heartbeats.len() > MAX_TRACKED_HEARTBEATS {
            self.sent_heartbeats.pop_front();
        }
        if self
            .expiry_policy
            .is_some_and(|expiry_policy| expiry_policy.lets_go)
        {
            self.last_stop_promise_seq = seq;
        }
        seq
    }
}

/// Returns a peer's suspicion timeout. If the peer's daemon exited but its machine is still up, the
/// timeout allows time for a restart.
fn suspicion_timeout_ms(timing: &Timing, daemon_exits: &BTreeMap<NodeId, Mono>, id: NodeId) -> u64 {
    if daemon_exits.contains_key(&id) {
        timing.lease_ms
    } else {
        timing.suspect_ms
    }
}

mod detector;
mod long_leases;
mod policy_reports;
mod slow_heartbeats;
mod voter_leases;

use voter_leases::QuorumLeaseState;

#[cfg(test)]
mod tests;
