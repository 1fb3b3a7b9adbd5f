//! State machine for failure detection and run leases. From cluster level 2 on, the voters promise
//! leases directly (`quorum_lease/`, used in `machine/voter_leases.rs`). Below that level, and with
//! nodes of older releases, the leader grants them as follows.
//!
//! Every lease in the cluster derives from one point in time: the last at which the leader *knows*
//! that a majority of voters still followed it. A node requests a renewal. The leader responds with
//! what is left of `lease_ms` since that time, and the node measures this from when it *sent* the
//! request. So no lease of a term outlasts that time by more than `lease_ms`.
//!
//! ```text
//!   voter    ask(echo 7) ----------.            the voter still followed us when it got grant 7,
//!   leader   grant 7 sent at t7     `-> heard   so its support counts from t7, not from now
//! ```
//!
//! A new leader is elected by a majority that shares a voter with the old leader's majority. That
//! voter sent its last echo before it voted, because it raises its term first and renews no older
//! term. So once a new leader has waited `lease_ms` from its election, every older lease has
//! expired.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::incarnations::SeenIncarnations;
use super::quorum_lease::{
    LeaseDurations, LeaseHolder, RefusalTracker, Voter, VoterConfigId, VoterRecord,
    VoterRecordTracker, majority_value,
};
use super::timing::Timing;
use super::types::{Effect, Event, LeaderGrant, LeaseSnapshot, PeerState, RenewalRequest, Startup};
use crate::clock::Mono;
use crate::seeded::{Bug, seeded};
use crate::terms::{LeaseExpiryPolicy, NodeId, Term};

/// Number of requests and grants remembered: enough for the longest round trip within a lease.
const MAX_TRACKED_HEARTBEATS: usize = 64;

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
    last_answer: Option<(NodeId, Mono)>,
    /// When this node began sending renewals to its current leader.
    led_since: Mono,
    /// The previous leader, and how long it had been unresponsive when its term ended.
    unanswered: Option<(NodeId, u64)>,
    /// This node may run resources until this time.
    lease_until: Mono,
    /// Send time of the newest heartbeat that a majority answered with a promise.
    heard_at: Mono,
    held: bool,
    /// When this incarnation first requested a lease, if it has never held one.
    unheeded_since: Option<Mono>,
    /// Set when this incarnation is declared dead. Until this time the node accepts no lease, so
    /// that it can stop its resources.
    lets_go_until: Mono,
    asks: VecDeque<(u64, Mono)>,
    next_ask: u64,
    /// This node's lease-expiry policy.
    pledge: Option<LeaseExpiryPolicy>,
    /// The newest heartbeat that promised to stop resources on expiry. A receiver may rely on it
    /// even if no response arrived.
    lets_go_since: u64,
    /// The newest heartbeat that was answered with a lease.
    granted: u64,
    ask_at: Mono,
    echo: Option<u64>,
    reign: Option<LeaderLeaseState>,
    /// When each peer's daemon was last seen to exit. Cleared by its next heartbeat.
    hung_up: BTreeMap<NodeId, Mono>,
    near_misses: u64,
    longest_pause_ms: u64,
    /// Whether quorum leases are in use. The leader then grants none itself.
    promises: bool,
    promised: QuorumLeaseState,
    /// Silence after which a suspected node is lost; 0 where suspicion is enough.
    loss_ms: u64,
    startup: Startup,
    /// The renewal after which the short lease was last reported to have lapsed.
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
    myself: Option<u64>,
    /// This node's last reported lease-expiry policy.
    own_pledge: Option<LeaseExpiryPolicy>,
}

#[derive(Debug)]
struct Peer {
    state: Option<PeerState>,
    /// The newest incarnation seen while the peer was receiving our responses, if any.
    life: Option<u64>,
    /// Send time of the newest response known to have arrived; initially the start of the term.
    reached: Mono,
    /// The peer's fenced incarnation.
    condemned: Option<u64>,
    heard: Mono,
    /// Whether this daemon has ever seen the peer. One that was never seen may just be starting
    /// late.
    ever_heard: bool,
    /// Upper bound on the expiry of the peer's leases.
    lease_bound: Mono,
    /// The lease-expiry policy in the peer's newest request.
    pledge: Option<LeaseExpiryPolicy>,
    /// The peer's incarnations and sequence numbers, for deduplication.
    lives: SeenIncarnations,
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
            last_answer: None,
            led_since: Mono(0),
            unanswered: None,
            lease_until: Mono(0),
            heard_at: Mono(0),
            held: false,
            unheeded_since: None,
            lets_go_until: Mono(0),
            asks: VecDeque::new(),
            next_ask: 1,
            pledge: None,
            lets_go_since: 0,
            granted: 0,
            ask_at: Mono(0),
            echo: None,
            reign: None,
            hung_up: BTreeMap::new(),
            near_misses: 0,
            longest_pause_ms: 0,
            promises: false,
            promised: QuorumLeaseState::new(),
            loss_ms: 0,
            startup: Startup::default(),
            lapsed_after: Mono(0),
        }
    }

    /// Restores the note that an earlier daemon of this node left on disk.
    pub fn with_note(mut self, found: Option<VoterRecord>) -> Self {
        self.promised.notes = VoterRecordTracker::new(found);
        self
    }

    /// Handles one event and appends the resulting effects to `effects`.
    pub fn step(&mut self, now: Mono, event: Event, effects: &mut Vec<Effect>) {
        if self.last_step.is_none() {
            self.promised.initialize(now);
        }
        let before = (self.term, self.held.then_some(self.incarnation));
        self.detect_pause(now);
        if self.promises {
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
                    self.ask_at = now;
                }
                self.voters = voters;
                self.members = members;
                self.adopt_term(now, term);
                // A term has only one leader. Keep sending renewals even if Raft briefly loses
                // contact with it, or the leader would consider this node dead.
                let deposed = leader.is_none() && self.leader == Some(self.me);
                if term == self.term && leader != self.leader && (leader.is_some() || deposed) {
                    self.leader = leader;
                    (self.led_since, self.ask_at) = (now, now);
                }
                self.update_leader_state(now);
            }
            Event::TermSeen(term) => {
                self.adopt_term(now, term);
                self.update_leader_state(now);
            }
            Event::Level(level) if level >= PROMISES => self.switch_to_quorum_leases(now),
            Event::Level(_) => {}
            Event::Roll(roll) => self.promised.set_voter_config(roll),
            Event::RollSeen(roll) => self.promised.roll_seen = roll,
            Event::Noted => self.promised.on_record_persisted(),
            Event::Fenced(fenced) => self.promised.is_fenced = fenced,
            Event::Question(question) => self.on_heartbeat(now, question, effects),
            Event::Answer { from, answer } => self.on_voter_response(now, from, &answer),
            Event::Renewal(renewal) if self.promises => {
                announce_quorum_leases(&renewal, self.term, effects)
            }
            Event::Renewal(renewal) => self.on_renewal(now, renewal, effects),
            Event::Grant { from, grant } => self.on_grant(now, from, grant),
            Event::HungUp(node) => {
                self.hung_up.insert(node, now);
            }
            Event::Gone(node) => {
                self.hung_up.remove(&node);
            }
            Event::Condemned(node, life) if node == self.me => {
                if life == self.incarnation {
                    self.lets_go_until = now.plus(self.timing.stop_deadline_ms);
                }
            }
            Event::Condemned(node, life) => {
                self.promised.mark_fenced(node, life);
                if let Some(peer) = self.reign.as_mut().and_then(|r| r.peers.get_mut(&node)) {
                    peer.condemned = Some(life);
                }
            }
            Event::Pledge(pledge) => self.pledge = Some(pledge),
            Event::Startup(startup) => self.startup = startup,
            Event::LossTimeout(loss_ms) => self.loss_ms = loss_ms,
            Event::ShortLeases(nodes) => self.promised.short_leases = nodes,
            Event::PoweredOff(node) => self.promised.mark_powered_off(node),
            Event::Tick => {}
        }
        self.advance(now, effects);
        self.assert_invariants(now, before);
    }

    /// `before` is the term before this step, and the incarnation that held a lease then.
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
            self.reign.is_none() || !self.promises,
            "leases are granted by the leader or by the voters, never by both"
        );
    }

    /// Returns the deadline for the next [`Event::Tick`].
    pub fn wake_at(&self, now: Mono) -> Mono {
        // Wake at least once per heartbeat interval, to distinguish a pause of this thread from a
        // quiet network.
        let mut at = now.plus(self.timing.renew_ms);
        if self.promises {
            at = at.min(self.next_peer_timeout(now));
        }
        if self.promises || self.leader.is_some_and(|leader| leader != self.me) {
            at = at.min(self.ask_at);
        }
        if let Some(lapses) = self.short_lease_expiry() {
            at = at.min(lapses);
        }
        if self.held {
            at = at.min(self.lease_until.plus(1));
        } else if self.lets_go_until > now {
            at = at.min(self.lets_go_until);
        }
        for (id, peer) in self.reign.iter().flat_map(|reign| &reign.peers) {
            at = match peer.state {
                Some(PeerState::Expired) => at,
                Some(PeerState::Suspect { .. } | PeerState::Lost { .. }) => {
                    at.min(peer_stop_deadline(&self.timing, peer).plus(1))
                }
                Some(PeerState::Alive { .. }) | None => at.min(
                    peer.heard
                        .plus(suspicion_timeout_ms(&self.timing, &self.hung_up, *id) + 1),
                ),
            };
        }
        at.max(now.plus(1))
    }

    /// Returns a snapshot of the current state.
    pub fn view(&self, now: Mono) -> LeaseSnapshot {
        let (peers, pledges) = match self.promises {
            true => self.promised.peer_snapshot(self.me, now),
            false => self.peer_snapshot(now),
        };
        LeaseSnapshot {
            held: self.held,
            incarnation: self.incarnation,
            until: self.lease_until,
            heard: match self.promises {
                true => self.heard_at,
                false => self.lease_until.minus(self.timing.lease_ms),
            },
            may_keep: self.may_run_without_lease(),
            left_ms: self.lease_until.since(now),
            near_misses: self.near_misses,
            longest_pause_ms: self.longest_pause_ms,
            peers,
            pledges,
            lease_ends: self.peer_lease_expiries(now),
            startups: self.promised.startups(),
            lapses: self.lapse_proofs(now),
            unheard: self.unresponsive_nodes(now),
            longest_lease_ms: match self.promises {
                true => LeaseDurations::STANDARD.longest_ms,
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
        let Some(reign) = &self.reign else {
            return Default::default();
        };
        let peers = reign.peers.iter();
        let heard = |(id, p): (&NodeId, &Peer)| p.state.map(|s| (*id, s, now.since(p.heard)));
        let own = std::iter::once((self.me, reign.own_pledge));
        let pledges = own.chain(peers.clone().map(|(id, p)| (*id, p.pledge)));
        (
            peers.filter_map(heard).collect(),
            pledges.filter_map(|(id, p)| Some((id, p?))).collect(),
        )
    }

    /// Detects a pause of this thread. Heartbeats may be waiting in its sockets, so the pause must
    /// not count as peer silence.
    fn detect_pause(&mut self, now: Mono) {
        let pause = self.last_step.map_or(0, |last| now.since(last));
        self.last_step = Some(now);
        self.longest_pause_ms = self.longest_pause_ms.max(pause);
        if pause * 2 > self.timing.suspect_ms {
            self.promised.record_pause(now);
            for peer in self.reign.iter_mut().flat_map(|r| r.peers.values_mut()) {
                // This does not revive a peer that was already unresponsive.
                if matches!(peer.state, None | Some(PeerState::Alive { .. })) {
                    peer.heard = now;
                }
            }
            if let Some((_, at)) = &mut self.last_answer {
                *at = now;
            }
        }
    }

    /// Adopts a newer term. The old leader gets no more renewals, so only its silence up to now
    /// counts against it.
    fn adopt_term(&mut self, now: Mono, term: Term) {
        if term > self.term {
            if let Some(leader) = self.leader {
                let answer = self.last_answer.filter(|(from, _)| *from == leader);
                let silent = |(from, at): (_, Mono)| (from, now.since(at.max(self.led_since)));
                self.unanswered = answer.map(silent);
            }
            self.term = term;
            self.leader = None;
            self.echo = None;
            if self.promises {
                // The next leader must learn that this node knows the new term.
                self.ask_at = now;
            }
        }
    }

    fn update_leader_state(&mut self, now: Mono) {
        if self.promises || self.leader != Some(self.me) {
            self.reign = None;
            return;
        }
        let lease_bound = match seeded(Bug::NoWaitForOldLeases) {
            true => Mono(0),
            false => now.plus(self.timing.lease_ms),
        };
        let unanswered = self.unanswered;
        let reign = self.reign.get_or_insert_with(|| LeaderLeaseState {
            since: now,
            grants: VecDeque::new(),
            next_grant: 1,
            followed: BTreeMap::new(),
            peers: BTreeMap::new(),
            majority: false,
            myself: None,
            own_pledge: None,
        });
        reign.peers.retain(|id, _| self.members.contains(id));
        reign
            .followed
            .retain(|id, _| self.voters.iter().any(|set| set.contains(id)));
        for id in self.members.iter().filter(|id| **id != self.me) {
            reign.peers.entry(*id).or_insert_with(|| {
                // A dead leader's silence began before the election that it caused.
                let silent = unanswered.filter(|(leader, _)| leader == id);
                let heard = silent.map_or(now, |(_, ms)| now.minus(ms));
                Peer {
                    state: None,
                    life: None,
                    reached: reign.since,
                    condemned: None,
                    heard,
                    ever_heard: silent.is_some(),
                    lease_bound,
                    pledge: None,
                    lives: SeenIncarnations::default(),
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
        let Some(reign) = &mut self.reign else { return };
        if let Some(peer) = reign.peers.get_mut(&renewal.node) {
            let recent = now.since(peer.heard) < self.timing.suspect_ms;
            if !peer
                .lives
                .record_heartbeat(renewal.incarnation, renewal.ask, recent)
            {
                return;
            }
        }
        let echoed = renewal.echo.and_then(|echo| {
            let grant = reign.grants.iter().find(|(id, _)| *id == echo);
            grant.map(|(_, sent)| *sent)
        });
        if let Some(sent) = echoed
            && self.voters.iter().any(|set| set.contains(&renewal.node))
        {
            let followed = reign.followed.entry(renewal.node).or_insert(sent);
            *followed = (*followed).max(sent);
        }
        let until = majority_ack_time(&self.voters, &reign.followed, self.me, now)
            .map_or(now, |t| t.plus(self.timing.lease_ms));
        let Some(peer) = reign.peers.get_mut(&renewal.node) else {
            return;
        };
        if peer.condemned == Some(renewal.incarnation) {
            return;
        }
        self.hung_up.remove(&renewal.node);
        peer.reached = peer.reached.max(echoed.unwrap_or(peer.reached));
        // A node that sends but cannot receive (a one-way link) counts as unresponsive, because it
        // cannot take commands.
        let hears_us = now.since(peer.reached) <= 2 * self.timing.suspect_ms;
        let mut valid_ms = 0;
        if hears_us {
            peer.heard = now;
            peer.ever_heard = true;
            peer.life = Some(renewal.incarnation);
            peer.lease_bound = peer.lease_bound.max(until);
            valid_ms = until.since(now);
        }
        if seeded(Bug::LeaseWithoutMajority) {
            valid_ms = self.timing.lease_ms;
        }
        if renewal.pledge != peer.pledge {
            peer.pledge = renewal.pledge;
            effects.extend(peer.pledge.map(|p| Effect::Pledged(renewal.node, p)));
        }
        let grant = LeaderGrant {
            term: self.term,
            ask: renewal.ask,
            grant: reign.next_grant,
            valid_ms,
        };
        reign.grants.push_back((reign.next_grant, now));
        while reign.grants.len() > MAX_TRACKED_HEARTBEATS * self.members.len().max(1) {
            reign.grants.pop_front();
        }
        reign.next_grant += 1;
        effects.push(Effect::Answer(renewal.node, grant));
    }

    fn on_grant(&mut self, now: Mono, from: NodeId, grant: LeaderGrant) {
        if grant.term != self.term || self.leader != Some(from) {
            return;
        }
        let Some(asked) = self
            .asks
            .iter()
            .find(|(id, _)| *id == grant.ask)
            .map(|(_, at)| *at)
        else {
            return;
        };
        // Grants also arrive over every path, possibly late. A duplicate is measured from the
        // request and so has the same expiry, but it is not a sign of life.
        if self.echo.is_some_and(|newest| grant.grant <= newest) {
            self.extend_lease(asked, &grant);
            return;
        }
        self.hung_up.remove(&from);
        self.last_answer = Some((from, now));
        self.echo = Some(grant.grant);
        if grant.valid_ms == 0 {
            // The leader needs this node's echo before it can grant a lease, so send it
            // immediately.
            self.ask_at = now;
            return;
        }
        if self.held && self.lease_until.since(now) * 3 < self.timing.lease_ms {
            self.near_misses += 1;
        }
        let counted_from = match seeded(Bug::LeaseTwice) {
            true => now.plus(self.timing.lease_ms),
            false => asked,
        };
        self.extend_lease(counted_from, &grant);
    }

    fn extend_lease(&mut self, counted_from: Mono, grant: &LeaderGrant) {
        if grant.valid_ms > 0 {
            self.lease_until = self.lease_until.max(counted_from.plus(grant.valid_ms));
            self.granted = self.granted.max(grant.ask);
        }
    }

    /// Whether this node may keep its resources running without a lease, if its policy says so.
    /// That requires that the leader knew this policy when it granted the lease, and cannot have
    /// received a promise to stop since.
    fn may_run_without_lease(&self) -> bool {
        if self.leader == Some(self.me) && !self.promises {
            // A leader uses its own current policy. Its successor waits for its lease to expire and
            // then uses the CIB.
            return self.pledge.is_none_or(|pledge| !pledge.lets_go);
        }
        self.lets_go_since == 0 || self.granted > self.lets_go_since
    }

    /// Performs all time-driven work.
    fn advance(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        self.expire_unleased_incarnation(now);
        if self.promises {
            self.run_failure_detector(now, effects);
            self.send_heartbeats(now, effects);
            effects.extend(self.promised.next_record(now).map(Effect::Note));
        } else {
            self.request_lease_from_leader(now, effects);
            self.tick_as_leader(now, effects);
        }
        self.check_lease(now, effects);
    }

    /// When the short lease lapses, unless that has been reported already.
    fn short_lease_expiry(&self) -> Option<Mono> {
        let is_open = self.loss_ms > 0 && self.held && self.heard_at > self.lapsed_after;
        is_open.then(|| self.heard_at.plus(self.timing.lease_ms))
    }

    /// Runs before a response is processed: a late renewal must not hide the gap before it.
    fn check_short_lease(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        if self.short_lease_expiry().is_some_and(|end| end <= now) {
            self.lapsed_after = self.heard_at;
            effects.push(Effect::ShortLeaseLapsed);
        }
    }

    /// Emits an effect when the lease is acquired or expires.
    fn check_lease(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        let until = match now < self.lets_go_until {
            true => now.min(self.lease_until),
            false => self.lease_until,
        };
        if until > now && !self.held {
            self.held = true;
            self.unheeded_since = None;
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

    /// Ends an incarnation that has not obtained its first lease in time. A leader that saw it and
    /// then heard nothing for long enough considers it lost, while its commands may still be in
    /// transit. A delayed command must not reach the same incarnation after it has obtained a
    /// lease. No leader declares a loss sooner than this timeout after the last heartbeat it
    /// received.
    fn expire_unleased_incarnation(&mut self, now: Mono) {
        let in_vain_ms = self.first_lease_timeout_ms();
        let long = |since: Mono| now.since(since) >= in_vain_ms;
        if !self.held && self.lease_until <= now && self.unheeded_since.is_some_and(long) {
            self.start_new_incarnation();
        }
    }

    fn start_new_incarnation(&mut self) {
        self.unheeded_since = None;
        if self.promises {
            // The promises belonged to the previous incarnation.
            self.asks.clear();
            self.promised.reset_for_new_incarnation();
        }
        if !seeded(Bug::SameIncarnation) {
            self.incarnation = self.incarnation.wrapping_add(1).max(1);
        }
    }

    fn request_lease_from_leader(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        let Some(leader) = self.leader.filter(|l| *l != self.me) else {
            return;
        };
        if now < self.ask_at {
            return;
        }
        let ask = self.next_heartbeat_seq(now);
        self.ask_at = now.plus(self.timing.renew_ms);
        if !self.held {
            self.unheeded_since.get_or_insert(now);
        }
        effects.push(Effect::Ask(
            leader,
            RenewalRequest {
                term: self.term,
                node: self.me,
                incarnation: self.incarnation,
                ask,
                echo: self.echo,
                pledge: self.pledge,
            },
        ));
    }

    /// Allocates the sequence number for a heartbeat sent now.
    fn next_heartbeat_seq(&mut self, now: Mono) -> u64 {
        // At least the milliseconds since boot, so that a later daemon on this machine uses higher
        // numbers.
        let ask = self.next_ask.max(now.0);
        self.next_ask = ask + 1;
        self.asks.push_back((ask, now));
        while self.asks.len() > MAX_TRACKED_HEARTBEATS {
            self.asks.pop_front();
        }
        if self.pledge.is_some_and(|pledge| pledge.lets_go) {
            self.lets_go_since = ask;
        }
        ask
    }

    /// Updates the leader's own lease and the state of its peers.
    fn tick_as_leader(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        let Some(reign) = &mut self.reign else { return };
        let moment = majority_ack_time(&self.voters, &reign.followed, self.me, now);
        let until = moment.map_or(Mono(0), |t| t.plus(self.timing.lease_ms));
        self.lease_until = self.lease_until.max(until);
        let majority = until > now;
        if majority != reign.majority {
            reign.majority = majority;
            effects.push(Effect::Majority(majority));
        }
        if !majority {
            return; // A leader without a majority does not evaluate its peers.
        }
        if now >= self.lets_go_until && reign.myself != Some(self.incarnation) {
            reign.myself = Some(self.incarnation);
            let alive = PeerState::Alive {
                incarnation: self.incarnation,
            };
            effects.push(Effect::Peer(self.me, alive));
        }
        if reign.own_pledge != self.pledge {
            reign.own_pledge = self.pledge;
            effects.extend(self.pledge.map(|p| Effect::Pledged(self.me, p)));
        }
        for (id, peer) in &mut reign.peers {
            let silent = now.since(peer.heard);
            let patience = suspicion_timeout_ms(&self.timing, &self.hung_up, *id);
            let stopped_by = peer_stop_deadline(&self.timing, peer);
            let state = if let Some(incarnation) = peer.life
                && (silent <= patience || seeded(Bug::NeverSuspect))
            {
                PeerState::Alive { incarnation }
            } else if silent <= patience {
                continue; // Not seen yet in this term, but not silent for long enough either.
            } else if now > stopped_by
                && (now > reign.since.plus(self.timing.lease_ms) || seeded(Bug::NoWaitForOldLeases))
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

/// Returns a peer's suspicion timeout. A daemon that exited on a running machine gets time to
/// restart.
fn suspicion_timeout_ms(timing: &Timing, hung_up: &BTreeMap<NodeId, Mono>, id: NodeId) -> u64 {
    if hung_up.contains_key(&id) {
        timing.lease_ms
    } else {
        timing.suspect_ms
    }
}

/// Returns when an unresponsive peer has stopped its resources or been reset by its watchdog,
/// including the clock drift margin.
fn peer_stop_deadline(timing: &Timing, peer: &Peer) -> Mono {
    if seeded(Bug::StopDeadlineForgotten) {
        return peer.lease_bound;
    }
    let watchdog_ms = peer.pledge.map_or(0, |pledge| pledge.watchdog_ms);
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
mod voter_leases;

pub use voter_leases::PROMISES;
use voter_leases::{QuorumLeaseState, announce_quorum_leases};

#[cfg(test)]
mod tests;
