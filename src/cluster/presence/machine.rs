//! State machine for failure detection and run leases. From cluster level 2 on, the voters promise
//! leases directly (`quorum_lease/`, used in `machine/voter_leases.rs`). Below that level, and with
//! nodes of older releases, the leader grants leases as follows.
//!
//! Every lease in the cluster derives from one reference time: the latest time at which, as the
//! leader *knows*, a majority of voters still followed it. A node requests a renewal. The leader
//! grants `lease_ms` minus the time elapsed since the reference time. The node counts the granted
//! duration from when it *sent* the request. So every lease of a term ends at most `lease_ms` after
//! the reference time.
//!
//! ```text
//!   voter    ask(echo 7) ----------.            the voter still followed us when it got grant 7,
//!   leader   grant 7 sent at t7     `-> heard   so its support counts from t7, not from now
//! ```
//!
//! A new leader is elected by a majority that shares a voter with the old leader's majority. That
//! voter sent its last echo before it voted, because it raises its term first and then sends no
//! renewal requests in older terms. So once a new leader has waited `lease_ms` from its election,
//! every older lease has expired.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::Timing;
use super::incarnations::SeenIncarnations;
use super::quorum_lease::{
    LeaseDurations, LeaseHolder, RefusalTracker, Voter, VoterConfigId, VoterRecord,
    VoterRecordTracker, majority_value,
};
use super::types::{Effect, Event, LeaderGrant, LeaseSnapshot, PeerState, RenewalRequest, Startup};
use crate::clock::Mono;
use crate::seeded::{Bug, seeded};
use crate::terms::{LeaseExpiryPolicy, NodeId, Term};

/// Number of requests and grants remembered: enough for the longest round trip at the shortest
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
    /// The leader that last responded to this node, and when.
    last_leader_response: Option<(NodeId, Mono)>,
    /// When this node began sending renewals to its current leader.
    following_since: Mono,
    /// The previous leader, and for how many milliseconds it had been unresponsive when its term
    /// ended.
    previous_leader_silence: Option<(NodeId, u64)>,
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
    /// The newest grant received in this term, echoed in the next request.
    echo: Option<u64>,
    leader_leases: Option<LeaderLeaseState>,
    /// When each peer's daemon was last seen to exit. Cleared by its next heartbeat.
    daemon_exits: BTreeMap<NodeId, Mono>,
    /// Number of renewals at which less than a third of the lease was left.
    near_misses: u64,
    longest_pause_ms: u64,
    /// Whether quorum leases are in use. The leader then grants none itself.
    uses_quorum_leases: bool,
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

/// The leader's state for its current term.
#[derive(Debug)]
struct LeaderLeaseState {
    since: Mono,
    grants: VecDeque<(u64, Mono)>,
    next_grant: u64,
    /// The last time at which each voter is known to have followed this leader.
    followed: BTreeMap<NodeId, Mono>,
    peers: BTreeMap<NodeId, Peer>,
    majority: bool,
    /// This node's last reported incarnation.
    own_incarnation: Option<u64>,
    /// This node's last reported lease-expiry policy.
    own_policy: Option<LeaseExpiryPolicy>,
}

#[derive(Debug)]
struct Peer {
    state: Option<PeerState>,
    /// The peer's newest incarnation, if any. Updated only while the peer is known to receive our
    /// responses.
    incarnation: Option<u64>,
    /// Send time of the newest response known to have arrived; initially the start of the term.
    last_delivered: Mono,
    /// The peer's fenced incarnation.
    fenced_incarnation: Option<u64>,
    last_heard: Mono,
    /// Whether this daemon has ever seen the peer. A peer that was never seen may just be starting
    /// late.
    ever_heard: bool,
    /// Upper bound on the expiry of the peer's leases.
    lease_bound: Mono,
    /// The lease-expiry policy in the peer's newest request.
    expiry_policy: Option<LeaseExpiryPolicy>,
    /// The peer's incarnations and sequence numbers, for deduplication.
    incarnations: SeenIncarnations,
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
            last_leader_response: None,
            following_since: Mono(0),
            previous_leader_silence: None,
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
            echo: None,
            leader_leases: None,
            daemon_exits: BTreeMap::new(),
            near_misses: 0,
            longest_pause_ms: 0,
            uses_quorum_leases: false,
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
        if self.uses_quorum_leases {
            self.check_majority_contact(now);
            self.check_short_lease(now, effects);
            // Check for expiry first: a late response must not revive an incarnation that has
            // ended.
            self.expire_unleased_incarnation(now);
            self.check_lease(now, effects);
        }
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
                    (self.following_since, self.next_heartbeat_at) = (now, now);
                }
                self.update_leader_state(now);
            }
            Event::TermSeen(term) => {
                self.adopt_term(now, term);
                self.update_leader_state(now);
            }
            Event::Level(level) if level >= QUORUM_LEASE_LEVEL => self.switch_to_quorum_leases(now),
            Event::Level(_) => {}
            Event::Roll(voter_config) => self.quorum.set_voter_config(voter_config),
            Event::RollSeen(voter_config) => self.quorum.logged_voter_config = voter_config,
            Event::TermApplied(term) => self.quorum.applied_term = term,
            Event::Noted => self.quorum.on_record_persisted(),
            Event::Fenced(fenced) => self.quorum.has_fence_device = fenced,
            Event::Question(heartbeat) if self.is_excluded(heartbeat.node) => {}
            Event::Question(heartbeat) => self.on_heartbeat(now, heartbeat, effects),
            Event::Answer {
                from,
                answer: response,
            } => self.on_voter_response(now, from, &response),
            Event::Renewal(renewal) if self.uses_quorum_leases => {
                announce_quorum_leases(&renewal, self.term, effects)
            }
            Event::Renewal(renewal) => self.on_renewal(now, renewal, effects),
            Event::Grant { from, grant } => self.on_grant(now, from, grant),
            Event::HungUp(node) => {
                self.daemon_exits.insert(node, now);
            }
            Event::Gone(node) => {
                self.daemon_exits.remove(&node);
            }
            Event::Condemned(node, peer_incarnation) if node == self.me => {
                if peer_incarnation == self.incarnation {
                    self.stopping_until = now.plus(self.timing.stop_deadline_ms);
                }
            }
            Event::Condemned(node, peer_incarnation) => {
                self.quorum.mark_fenced(node, peer_incarnation);
                if let Some(peer) = self
                    .leader_leases
                    .as_mut()
                    .and_then(|r| r.peers.get_mut(&node))
                {
                    peer.fenced_incarnation = Some(peer_incarnation);
                }
            }
            Event::Pledge(expiry_policy) => self.expiry_policy = Some(expiry_policy),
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
        assert!(
            self.leader_leases.is_none() || !self.uses_quorum_leases,
            "leases are granted by the leader or by the voters, never by both"
        );
    }

    /// Returns the deadline for the next [`Event::Tick`].
    pub fn wake_at(&self, now: Mono) -> Mono {
        // Wake at least once per heartbeat interval, to distinguish a pause of this thread from a
        // quiet network.
        let mut at = now.plus(self.timing.renew_ms);
        if self.uses_quorum_leases {
            at = at.min(self.next_peer_timeout(now));
        }
        if self.uses_quorum_leases || self.leader.is_some_and(|leader| leader != self.me) {
            at = at.min(self.next_heartbeat_at);
        }
        if let Some(lapses) = self.short_lease_expiry() {
            at = at.min(lapses);
        }
        if self.held {
            at = at.min(self.lease_until.plus(1));
        } else if self.stopping_until > now {
            at = at.min(self.stopping_until);
        }
        for (id, peer) in self
            .leader_leases
            .iter()
            .flat_map(|leader_leases| &leader_leases.peers)
        {
            at = match peer.state {
                Some(PeerState::Expired) => at,
                Some(PeerState::Suspect { .. } | PeerState::Lost { .. }) => {
                    at.min(peer_stop_deadline(&self.timing, peer).plus(1))
                }
                Some(PeerState::Alive { .. }) | None => at.min(
                    peer.last_heard
                        .plus(suspicion_timeout_ms(&self.timing, &self.daemon_exits, *id) + 1),
                ),
            };
        }
        at.max(now.plus(1))
    }

    /// Returns a snapshot of the current state.
    pub fn snapshot(&self, now: Mono) -> LeaseSnapshot {
        let (peers, policies) = match self.uses_quorum_leases {
            true => self.quorum.peer_snapshot(self.me, now),
            false => self.peer_snapshot(now),
        };
        LeaseSnapshot {
            held: self.held,
            incarnation: self.incarnation,
            until: self.lease_until,
            heard: match self.uses_quorum_leases {
                true => self.renewed_at,
                false => self.lease_until.minus(self.timing.lease_ms),
            },
            unrefused_since: self.unrefused_since(),
            may_keep: self.may_run_without_lease(),
            left_ms: self.lease_until.since(now),
            near_misses: self.near_misses,
            longest_pause_ms: self.longest_pause_ms,
            peers,
            pledges: policies,
            lease_ends: self.peer_lease_expiries(now),
            startups: match self.quorum.startups() {
                all if all.is_empty() && self.uses_quorum_leases => vec![(self.me, self.startup)],
                all => all,
            },
            lapses: self.lapse_proofs(now),
            unheard: self.unresponsive_nodes(now),
            longest_lease_ms: match self.uses_quorum_leases {
                true => (self.long_lease_ms()).unwrap_or(LeaseDurations::STANDARD.longest_ms),
                false => self.timing.lease_ms,
            },
        }
    }

    /// Returns the leader's view of its peers, and the lease-expiry policies of all nodes.
    fn peer_snapshot(
        &self,
        now: Mono,
    ) -> (
        Vec<(NodeId, PeerState, u64)>,
        Vec<(NodeId, LeaseExpiryPolicy)>,
    ) {
        let Some(leader_leases) = &self.leader_leases else {
            return Default::default();
        };
        let peers = leader_leases.peers.iter();
        let heard = |(id, p): (&NodeId, &Peer)| p.state.map(|s| (*id, s, now.since(p.last_heard)));
        let own = std::iter::once((self.me, leader_leases.own_policy));
        let policies = own.chain(peers.clone().map(|(id, p)| (*id, p.expiry_policy)));
        (
            peers.filter_map(heard).collect(),
            policies.filter_map(|(id, p)| Some((id, p?))).collect(),
        )
    }

    /// Detects a pause of this thread. Heartbeats may be waiting in its sockets, so the pause must
    /// not count as time without heartbeats from the peers.
    fn detect_pause(&mut self, now: Mono) {
        let pause = self.last_step.map_or(0, |last| now.since(last));
        self.last_step = Some(now);
        self.longest_pause_ms = self.longest_pause_ms.max(pause);
        if pause * 2 > self.timing.suspect_ms {
            self.quorum.record_pause(now);
            for peer in self
                .leader_leases
                .iter_mut()
                .flat_map(|r| r.peers.values_mut())
            {
                // This does not revive a peer that was already unresponsive.
                if matches!(peer.state, None | Some(PeerState::Alive { .. })) {
                    peer.last_heard = now;
                }
            }
            if let Some((_, at)) = &mut self.last_leader_response {
                *at = now;
            }
        }
    }

    /// Adopts a newer term, and records how long the old leader has been unresponsive so far. Later
    /// silence does not count toward suspecting the old leader: this node stops sending it renewal
    /// requests, so no more responses can arrive.
    fn adopt_term(&mut self, now: Mono, term: Term) {
        if term > self.term {
            if let Some(leader) = self.leader {
                let response = self
                    .last_leader_response
                    .filter(|(from, _)| *from == leader);
                let silent =
                    |(from, at): (_, Mono)| (from, now.since(at.max(self.following_since)));
                self.previous_leader_silence = response.map(silent);
            }
            self.term = term;
            self.leader = None;
            self.echo = None;
            if self.uses_quorum_leases {
                // The next leader must learn that this node knows the new term.
                self.next_heartbeat_at = now;
            }
        }
    }

    fn update_leader_state(&mut self, now: Mono) {
        if self.uses_quorum_leases || self.leader != Some(self.me) {
            self.leader_leases = None;
            return;
        }
        let lease_bound = match seeded(Bug::NoWaitForOldLeases) {
            true => Mono(0),
            false => now.plus(self.timing.lease_ms),
        };
        let previous_leader_silence = self.previous_leader_silence;
        let leader_leases = self.leader_leases.get_or_insert_with(|| LeaderLeaseState {
            since: now,
            grants: VecDeque::new(),
            next_grant: 1,
            followed: BTreeMap::new(),
            peers: BTreeMap::new(),
            majority: false,
            own_incarnation: None,
            own_policy: None,
        });
        leader_leases
            .peers
            .retain(|id, _| self.members.contains(id));
        leader_leases
            .followed
            .retain(|id, _| self.voters.iter().any(|set| set.contains(id)));
        for id in self.members.iter().filter(|id| **id != self.me) {
            leader_leases.peers.entry(*id).or_insert_with(|| {
                // A failed leader has been unresponsive since before the election, so count that
                // time too.
                let silent = previous_leader_silence.filter(|(leader, _)| leader == id);
                let heard = silent.map_or(now, |(_, ms)| now.minus(ms));
                Peer {
                    state: None,
                    incarnation: None,
                    last_delivered: leader_leases.since,
                    fenced_incarnation: None,
                    last_heard: heard,
                    ever_heard: silent.is_some(),
                    lease_bound,
                    expiry_policy: None,
                    incarnations: SeenIncarnations::default(),
                }
            });
        }
    }

    fn on_renewal(&mut self, now: Mono, renewal: RenewalRequest, effects: &mut Vec<Effect>) {
        self.adopt_term(now, renewal.term);
        self.update_leader_state(now);
        if renewal.term < self.term || self.leader != Some(self.me) {
            return; // Stale term, or this node is not the leader: the sender finds the leader through Raft.
        }
        let Some(leader_leases) = &mut self.leader_leases else {
            return;
        };
        if let Some(peer) = leader_leases.peers.get_mut(&renewal.node) {
            let recent = now.since(peer.last_heard) < self.timing.suspect_ms;
            if !peer
                .incarnations
                .record_heartbeat(renewal.incarnation, renewal.ask, recent)
            {
                return;
            }
        }
        let echoed = renewal.echo.and_then(|echo| {
            let grant = leader_leases.grants.iter().find(|(id, _)| *id == echo);
            grant.map(|(_, sent)| *sent)
        });
        if let Some(sent) = echoed
            && self.voters.iter().any(|set| set.contains(&renewal.node))
        {
            let followed = leader_leases.followed.entry(renewal.node).or_insert(sent);
            *followed = (*followed).max(sent);
        }
        let until = majority_ack_time(&self.voters, &leader_leases.followed, self.me, now)
            .map_or(now, |t| t.plus(self.timing.lease_ms));
        let Some(peer) = leader_leases.peers.get_mut(&renewal.node) else {
            return;
        };
        if peer.fenced_incarnation == Some(renewal.incarnation) {
            return;
        }
        self.daemon_exits.remove(&renewal.node);
        peer.last_delivered = peer
            .last_delivered
            .max(echoed.unwrap_or(peer.last_delivered));
        // A node that sends but cannot receive (a one-way link) counts as unresponsive, because it
        // cannot take commands.
        let hears_us = now.since(peer.last_delivered) <= 2 * self.timing.suspect_ms;
        let mut valid_ms = 0;
        if hears_us {
            peer.last_heard = now;
            peer.ever_heard = true;
            peer.incarnation = Some(renewal.incarnation);
            peer.lease_bound = peer.lease_bound.max(until);
            valid_ms = until.since(now);
        }
        if seeded(Bug::LeaseWithoutMajority) {
            valid_ms = self.timing.lease_ms;
        }
        if renewal.pledge != peer.expiry_policy {
            peer.expiry_policy = renewal.pledge;
            effects.extend(peer.expiry_policy.map(|p| Effect::Pledged(renewal.node, p)));
        }
        let grant = LeaderGrant {
            term: self.term,
            ask: renewal.ask,
            grant: leader_leases.next_grant,
            valid_ms,
        };
        leader_leases
            .grants
            .push_back((leader_leases.next_grant, now));
        while leader_leases.grants.len() > MAX_TRACKED_HEARTBEATS * self.members.len().max(1) {
            leader_leases.grants.pop_front();
        }
        leader_leases.next_grant += 1;
        effects.push(Effect::Answer(renewal.node, grant));
    }

    fn on_grant(&mut self, now: Mono, from: NodeId, grant: LeaderGrant) {
        if grant.term != self.term || self.leader != Some(from) {
            return;
        }
        let Some(sent_at) = self
            .sent_heartbeats
            .iter()
            .find(|(id, _)| *id == grant.ask)
            .map(|(_, at)| *at)
        else {
            return;
        };
        // A grant arrives once over each path, and a copy may be late. A duplicate gives the same
        // expiry, because the lease counts from when the request was sent. However, a duplicate
        // does not show that the leader is still alive.
        if self.echo.is_some_and(|newest| grant.grant <= newest) {
            self.extend_lease(sent_at, &grant);
            return;
        }
        self.daemon_exits.remove(&from);
        self.last_leader_response = Some((from, now));
        self.echo = Some(grant.grant);
        if grant.valid_ms == 0 {
            // The leader grants a lease only after this node has echoed a grant, so send the next
            // request immediately.
            self.next_heartbeat_at = now;
            return;
        }
        if self.held && self.lease_until.since(now) * 3 < self.timing.lease_ms {
            self.near_misses += 1;
        }
        let counted_from = match seeded(Bug::LeaseTwice) {
            true => now.plus(self.timing.lease_ms),
            false => sent_at,
        };
        self.extend_lease(counted_from, &grant);
    }

    fn extend_lease(&mut self, counted_from: Mono, grant: &LeaderGrant) {
        if grant.valid_ms > 0 {
            self.lease_until = self.lease_until.max(counted_from.plus(grant.valid_ms));
            self.last_granted_seq = self.last_granted_seq.max(grant.ask);
        }
    }

    /// Whether this node may keep its resources running without a lease, if its lease-expiry policy
    /// says so. Two conditions apply. The leader must have known the policy when it granted the
    /// lease, and no later heartbeat may have promised to stop the resources.
    fn may_run_without_lease(&self) -> bool {
        if self.leader == Some(self.me) && !self.uses_quorum_leases {
            // A leader uses its own current policy. The next leader waits for this node's lease to
            // expire and then reads the policy from the CIB.
            return self
                .expiry_policy
                .is_none_or(|expiry_policy| !expiry_policy.lets_go);
        }
        self.last_stop_promise_seq == 0 || self.last_granted_seq > self.last_stop_promise_seq
    }

    /// Performs all time-driven work.
    fn advance(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        self.expire_unleased_incarnation(now);
        if self.uses_quorum_leases {
            self.track_long_leases(now);
            self.run_failure_detector(now, effects);
            self.send_heartbeats(now, effects);
            effects.extend(self.quorum.next_record(now).map(Effect::Note));
        } else {
            self.request_lease_from_leader(now, effects);
            self.tick_as_leader(now, effects);
        }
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
        let is_overdue = self.unleased_since.is_some_and(long) || self.is_ignored_by_voters();
        if !self.held && self.lease_until <= now && is_overdue {
            self.start_new_incarnation();
        }
    }

    fn start_new_incarnation(&mut self) {
        self.unleased_since = None;
        if self.uses_quorum_leases {
            // The promises belonged to the previous incarnation.
            self.sent_heartbeats.clear();
            self.quorum.reset_for_new_incarnation();
        }
        if !seeded(Bug::SameIncarnation) {
            self.incarnation = self.incarnation.wrapping_add(1).max(1);
        }
    }

    fn request_lease_from_leader(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        let Some(leader) = self.leader.filter(|l| *l != self.me) else {
            return;
        };
        if now < self.next_heartbeat_at {
            return;
        }
        let seq = self.next_heartbeat_seq(now);
        self.next_heartbeat_at = now.plus(self.timing.renew_ms);
        if !self.held {
            self.unleased_since.get_or_insert(now);
        }
        effects.push(Effect::Ask(
            leader,
            RenewalRequest {
                term: self.term,
                node: self.me,
                incarnation: self.incarnation,
                ask: seq,
                echo: self.echo,
                pledge: self.expiry_policy,
            },
        ));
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

    /// Updates the leader's own lease and the state of its peers.
    fn tick_as_leader(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        let Some(leader_leases) = &mut self.leader_leases else {
            return;
        };
        let ack_time = majority_ack_time(&self.voters, &leader_leases.followed, self.me, now);
        let until = ack_time.map_or(Mono(0), |t| t.plus(self.timing.lease_ms));
        self.lease_until = self.lease_until.max(until);
        let majority = until > now;
        if majority != leader_leases.majority {
            leader_leases.majority = majority;
            effects.push(Effect::Majority(majority));
        }
        if !majority {
            return; // A leader without a majority does not evaluate its peers.
        }
        if now >= self.stopping_until && leader_leases.own_incarnation != Some(self.incarnation) {
            leader_leases.own_incarnation = Some(self.incarnation);
            let alive = PeerState::Alive {
                incarnation: self.incarnation,
            };
            effects.push(Effect::Peer(self.me, alive));
        }
        if leader_leases.own_policy != self.expiry_policy {
            leader_leases.own_policy = self.expiry_policy;
            effects.extend(self.expiry_policy.map(|p| Effect::Pledged(self.me, p)));
        }
        for (id, peer) in &mut leader_leases.peers {
            let silent = now.since(peer.last_heard);
            let timeout_ms = suspicion_timeout_ms(&self.timing, &self.daemon_exits, *id);
            let stopped_by = peer_stop_deadline(&self.timing, peer);
            let state = if let Some(incarnation) = peer.incarnation
                && (silent <= timeout_ms || seeded(Bug::NeverSuspect))
            {
                PeerState::Alive { incarnation }
            } else if silent <= timeout_ms {
                continue; // Not seen yet in this term, but not silent for long enough either.
            } else if now > stopped_by
                && (now > leader_leases.since.plus(self.timing.lease_ms)
                    || seeded(Bug::NoWaitForOldLeases))
            {
                PeerState::Expired
            } else {
                PeerState::Lost {
                    heard: peer.ever_heard,
                }
            };
            if peer.state != Some(state) {
                peer.state = Some(state);
                effects.push(Effect::Peer(*id, state));
            }
        }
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

/// Returns the time by which an unresponsive peer has stopped its resources or been reset by its
/// watchdog. The time includes the clock drift margin.
fn peer_stop_deadline(timing: &Timing, peer: &Peer) -> Mono {
    if seeded(Bug::StopDeadlineForgotten) {
        return peer.lease_bound;
    }
    let watchdog_ms = peer
        .expiry_policy
        .map_or(0, |expiry_policy| expiry_policy.watchdog_ms);
    peer.lease_bound
        .plus(timing.drift_ms + timing.stop_deadline_ms.max(watchdog_ms))
}

/// Returns the latest time at which a majority of each voter set is known to have followed this
/// leader, or `None` if too few voters are known to have done so.
fn majority_ack_time(
    voters: &[BTreeSet<NodeId>],
    followed: &BTreeMap<NodeId, Mono>,
    me: NodeId,
    now: Mono,
) -> Option<Mono> {
    majority_value(voters, |voter| match voter == me {
        true => Some(now),
        false => followed.get(&voter).copied(),
    })
}

mod detector;
mod long_leases;
mod policy_reports;
mod slow_heartbeats;
mod voter_leases;

pub use voter_leases::QUORUM_LEASE_LEVEL;
use voter_leases::{QuorumLeaseState, announce_quorum_leases};

#[cfg(test)]
mod tests;
