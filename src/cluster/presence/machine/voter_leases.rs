//! Quorum leases in the state machine. Every node sends heartbeats to every voter, so each voter
//! knows which nodes are alive and how long they have been silent, whichever node leads. A new
//! leader starts with what it observed as a voter.

use super::policy_reports::{PolicyReport, PolicyReports};
use super::*;
use crate::link::RoundTrip;
use crate::presence::quorum_lease::support::UnrefusedPeriods;
use crate::presence::types::{
    AdvertisedPolicy, LeaseRefusal, QuorumHeartbeat, ShortLease, VoterResponse,
};

/// A node's state as lease holder, as voter and, while it leads, as leader.
#[derive(Debug)]
pub(super) struct QuorumLeaseState {
    /// The voter configuration that this node uses.
    pub(super) voter_config: VoterConfigId,
    /// The newest voter configuration in its log.
    pub(super) logged_voter_config: VoterConfigId,
    /// The term of the last entry that this node has applied.
    pub(super) applied_term: Term,
    /// Whether a fence device can prove the loss of this node.
    pub(super) has_fence_device: bool,
    pub(super) holder: LeaseHolder,
    unrefused: UnrefusedPeriods,
    pub(super) voter: Voter,
    pub(super) refusals: RefusalTracker,
    /// This voter's persistent state.
    pub(super) records: VoterRecordTracker,
    /// The newest heartbeat that each voter has answered.
    pub(super) answered: BTreeMap<NodeId, u64>,
    /// How long each voter takes to answer.
    pub(super) round_trips: BTreeMap<NodeId, RoundTrip>,
    pub(super) peers: BTreeMap<NodeId, PeerTracker>,
    /// The last time at which this node had no contact with a majority. A peer's silence before
    /// that time counts toward neither the suspicion timeout nor the loss timeout.
    pub(super) isolated_until: Mono,
    /// End of the last pause of this thread or of the network. Heartbeats may have been delayed.
    pub(super) paused_until: Mono,
    /// When this voter began to track renewals. Before that time, any lease may have been renewed
    /// without its knowledge, by an earlier daemon on this node.
    pub(super) tracking_since: Mono,
    /// Tracks when each node's lease was last renewed. It reuses `RefusalTracker`, which computes
    /// when promises end, by treating each renewal as a promise of length zero.
    pub(super) renewals: RefusalTracker,
    /// Nodes that hold IP addresses under the short lease (see `timing.rs`).
    pub(super) short_leases: BTreeMap<NodeId, ShortLease>,
    /// A voter configuration that is newer than this node's log.
    pub(super) learned_config: Option<LearnedVoterConfig>,
    /// Nodes that count as lost despite their heartbeats, while this node leads.
    pub(super) excluded: BTreeSet<NodeId>,
    /// The failure detector's state; `None` unless this node is the leader.
    pub(super) detector: Option<DetectorState>,
}

/// A voter configuration learned from a lease response, so that this node keeps its lease even if a
/// stalled disk delays its log.
#[derive(Debug)]
pub(super) struct LearnedVoterConfig {
    voter_config: VoterConfigId,
    voters: Vec<BTreeSet<NodeId>>,
    /// When a voter last confirmed that it uses this configuration. Its log entry may have been
    /// truncated since.
    confirmed: Mono,
}

/// Durations for the tracker of renewals, which treats a renewal as a promise of length zero.
const RENEWAL_LENGTHS: LeaseDurations = LeaseDurations {
    longest_ms: 0,
    ..LeaseDurations::STANDARD
};

/// A voter's state for one peer.
#[derive(Debug, Default)]
pub(super) struct PeerTracker {
    pub(super) incarnations: SeenIncarnations,
    /// Time and incarnation of the last heartbeat. Updated only while the peer is known to receive
    /// our responses.
    pub(super) last_heard: Option<(Mono, u64)>,
    /// How the incarnation in `last_heard` began. `advertised` may describe another incarnation.
    pub(super) startup: Startup,
    /// The newest term in the peer's heartbeats.
    pub(super) term: Term,
    /// Send time of the newest response known to have arrived.
    pub(super) last_delivered: Option<Mono>,
    /// How long the peer takes to acknowledge a response.
    round_trip: RoundTrip,
    /// Recently answered heartbeats.
    pub(super) replies: VecDeque<(u64, Mono)>,
    /// The peer's lease-expiry policy, as received directly and through other voters.
    pub(super) advertised: PolicyReports,
    /// An incarnation of the peer that is proven dead.
    pub(super) dead_incarnation: Option<u64>,
    /// When this voter last made the peer a promise.
    pub(super) renewed: Mono,
}

/// The leader's state for its current term.
#[derive(Debug, Default)]
pub(super) struct DetectorState {
    pub(super) since: Mono,
    /// Send time of the newest heartbeat that each voter answered while following this leader.
    pub(super) followed: BTreeMap<NodeId, Mono>,
    /// Unresponsive nodes, each with a threshold in milliseconds. A voter should refuse a node if
    /// the voter has not heard from it for that long either.
    pub(super) refusal_thresholds: BTreeMap<NodeId, u64>,
    /// Suspected nodes that a fence device reports as off.
    pub(super) powered_off: BTreeSet<NodeId>,
    /// The last heartbeat of each node that was suspected under a shortened lease.
    pub(super) unresponsive_after: BTreeMap<NodeId, Mono>,
    /// The nodes for which [`Effect::AddressesEnded`] has been emitted.
    pub(super) addresses_ended: BTreeSet<NodeId>,
    pub(super) startups: BTreeMap<NodeId, Startup>,
    /// The last state reported for each node with [`Effect::Peer`].
    pub(super) reported: BTreeMap<NodeId, PeerState>,
    pub(super) policies: BTreeMap<NodeId, LeaseExpiryPolicy>,
    pub(super) majority: bool,
}

impl PeerTracker {
    /// Returns how long the node needs to stop its resources after its lease expires.
    pub(super) fn stop_duration_ms(&self, timing: &Timing) -> u64 {
        let own = timing.drift_ms + timing.stop_deadline_ms;
        let advertised = self.advertised.current().map_or(0, |policy| {
            let watchdog_ms = policy
                .pledge
                .map_or(0, |expiry_policy| expiry_policy.watchdog_ms);
            policy.drift_ms + policy.stop_ms.max(watchdog_ms)
        });
        own.max(advertised)
    }

    /// Returns the node's suspicion timeout. A node with a slower profile sends heartbeats less
    /// often.
    pub(super) fn suspicion_timeout_ms(&self, timing: &Timing) -> u64 {
        let advertised = self
            .advertised
            .current()
            .map_or(0, |policy| policy.suspect_ms);
        timing.suspect_ms.max(advertised)
    }

    /// Returns the time at which an incarnation ends automatically if it has sent heartbeats but
    /// never obtained a lease.
    pub(super) fn first_lease_deadline(&self, timing: &Timing) -> Mono {
        let Some((heard, _)) = self.last_heard else {
            return Mono(0);
        };
        let drift_ms = self
            .advertised
            .current()
            .map_or(timing.drift_ms, |policy| policy.drift_ms);
        heard.plus(unleased_timeout_ms(self.suspicion_timeout_ms(timing)) + drift_ms)
    }
}

impl QuorumLeaseState {
    pub(super) fn new() -> Self {
        Self {
            voter_config: VoterConfigId::default(),
            logged_voter_config: VoterConfigId::default(),
            applied_term: Term::default(),
            has_fence_device: false,
            holder: LeaseHolder::default(),
            unrefused: UnrefusedPeriods::default(),
            voter: Voter::new(Mono(0), LeaseDurations::STANDARD, None),
            refusals: RefusalTracker::new(Mono(0), LeaseDurations::STANDARD, None),
            records: VoterRecordTracker::default(),
            answered: BTreeMap::new(),
            round_trips: BTreeMap::new(),
            peers: BTreeMap::new(),
            isolated_until: Mono(0),
            paused_until: Mono(0),
            tracking_since: Mono(0),
            renewals: RefusalTracker::new(Mono(0), RENEWAL_LENGTHS, None),
            short_leases: BTreeMap::new(),
            learned_config: None,
            excluded: BTreeSet::new(),
            detector: None,
        }
    }

    /// Initializes the state at daemon start.
    pub(super) fn initialize(&mut self, now: Mono) {
        let found = self.records.durable();
        self.voter = Voter::new(now, LeaseDurations::STANDARD, found);
        self.refusals = RefusalTracker::new(now, LeaseDurations::STANDARD, found);
        self.renewals = RefusalTracker::new(now, RENEWAL_LENGTHS, None);
        self.tracking_since = now;
    }

    pub(super) fn set_voter_config(&mut self, voter_config: VoterConfigId) {
        self.voter_config = voter_config;
        self.refusals.set_voter_config(voter_config);
    }

    pub(super) fn on_record_persisted(&mut self) {
        self.records.on_persisted(&mut self.voter);
    }

    /// Returns the voter record to write to disk now, if any.
    pub(super) fn next_record(&mut self, now: Mono) -> Option<VoterRecord> {
        let voter_configs = (self.voter_config, self.newest_voter_config());
        let trackers = (&mut self.voter, &self.refusals);
        self.records
            .next_to_write(now, LeaseDurations::STANDARD, trackers, voter_configs)
    }

    /// Returns the newest voter configuration that this voter knows.
    pub(super) fn newest_voter_config(&self) -> VoterConfigId {
        match self.may_take_effect(self.logged_voter_config) {
            true => self.logged_voter_config,
            false => self.voter_config,
        }
    }

    /// Whether a voter configuration is newer than the one in use, and is or may yet be committed.
    /// A node that has applied an entry of some term has all the entries of earlier terms that will
    /// ever be committed.
    fn may_take_effect(&self, config: VoterConfigId) -> bool {
        config > self.voter_config && config.term >= self.applied_term.0
    }

    pub(super) fn mark_powered_off(&mut self, node: NodeId) {
        // Accept the report only for a suspected node: a heartbeat may have arrived since the power
        // device was queried.
        if let Some(detector) = &mut self.detector
            && matches!(
                detector.reported.get(&node),
                Some(PeerState::Suspect { .. })
            )
        {
            detector.powered_off.insert(node);
        }
    }

    pub(super) fn startups(&self) -> Vec<(NodeId, Startup)> {
        let all = self.detector.iter().flat_map(|detector| &detector.startups);
        all.map(|(id, startup)| (*id, *startup)).collect()
    }

    pub(super) fn mark_fenced(&mut self, node: NodeId, incarnation: u64) {
        self.peers.entry(node).or_default().dead_incarnation = Some(incarnation);
    }

    pub(super) fn reset_for_new_incarnation(&mut self) {
        self.holder = LeaseHolder::default();
        self.unrefused = UnrefusedPeriods::default();
        self.answered.clear();
    }

    /// Records a pause of this thread, during which peer silence does not cause suspicion.
    pub(super) fn record_pause(&mut self, now: Mono) {
        self.paused_until = now;
    }

    /// Returns the leader's peer states and lease-expiry policies, for the snapshot.
    pub(super) fn peer_snapshot(
        &self,
        me: NodeId,
        now: Mono,
    ) -> (
        Vec<(NodeId, PeerState, u64)>,
        Vec<(NodeId, LeaseExpiryPolicy)>,
    ) {
        let Some(detector) = &self.detector else {
            return Default::default();
        };
        let silent = |id: &NodeId| now.since(self.last_heartbeat(*id, detector.since));
        let others = detector.reported.iter().filter(|(id, _)| **id != me);
        (
            others
                .map(|(id, state)| (*id, *state, silent(id)))
                .collect(),
            detector.policies.iter().map(|(id, p)| (*id, *p)).collect(),
        )
    }

    /// Returns the time of a node's last heartbeat, or the start of the term if there was none.
    pub(super) fn last_heartbeat(&self, node: NodeId, since: Mono) -> Mono {
        let heard = self.peers.get(&node).and_then(|tracker| tracker.last_heard);
        heard.map_or(since, |(at, _)| at)
    }
}

/// Returns how long an incarnation may wait for its first lease before it ends. This includes the
/// startup period in which a voter makes no promises.
fn unleased_timeout_ms(suspect_ms: u64) -> u64 {
    suspect_ms + LeaseDurations::STANDARD.refusal_ms
}

impl Machine {
    /// Returns how long an incarnation may wait for its first lease before it ends.
    pub(super) fn first_lease_timeout_ms(&self) -> u64 {
        unleased_timeout_ms(self.timing.suspect_ms)
    }

    /// Detects loss of contact with a majority. That indicates a network failure, after which the
    /// peers' heartbeats take a moment to resume.
    pub(super) fn check_majority_contact(&mut self, now: Mono) {
        let heard = majority_value(&self.voters, |voter| match voter == self.me {
            true => Some(now),
            false => Some(self.quorum.peers.get(&voter)?.last_heard?.0),
        });
        let limit_ms = match self.loss_ms {
            0 => self.timing.lease_ms,
            _ => {
                let peers =
                    (self.voters.iter().flatten()).filter_map(|id| self.quorum.peers.get(id));
                let each = peers.map(|tracker| tracker.suspicion_timeout_ms(&self.timing));
                each.fold(self.timing.suspect_ms, u64::max)
            }
        };
        let is_silent_for = |ms| heard.is_none_or(|at| now.since(at) > ms);
        if is_silent_for(limit_ms) {
            self.quorum.isolated_until = now;
        }
        // The holder of a shortened lease is suspected sooner, so a failure of the whole network
        // must be noticed sooner. Half of the limit still exceeds every peer's heartbeat interval.
        let leases = self.quorum.short_leases.values().map(|it| it.ms);
        let early_ms = leases.min().map(|ms| ms - ms / HEARTBEATS_PER_SHORT_LEASE);
        if early_ms.is_some_and(|ms| is_silent_for(ms.max(limit_ms / 2))) {
            self.quorum.paused_until = now;
        }
    }

    /// Handles a change of the voters. Promises of the former voters may still back a lease, for up
    /// to the longest lease length that any node requested. A voter can use its own limit on
    /// promise length as that bound, for two reasons. The limit covers all recent requests. And a
    /// node requests a longer lease only after a configuration change that the leader knows of.
    pub(super) fn on_voters_changed(&mut self, now: Mono) {
        self.long_leases.voters_changed_at = now;
        self.quorum.renewals.record_voter_change(now);
        if self.loss_ms == 0 {
            return self.quorum.refusals.record_voter_change(now);
        }
        let promised_ms = self.quorum.voter.limit_ms().max(self.requested_lease_ms());
        let votes = self.voters.iter().any(|set| set.contains(&self.me));
        match votes {
            true => self
                .quorum
                .refusals
                .record_voter_change_within(now, promised_ms),
            false => self.quorum.refusals.record_voter_change(now),
        }
    }

    /// Returns the lease length that this node requests.
    fn requested_lease_ms(&self) -> u64 {
        let run_lease_ms =
            (self.timing).run_lease_ms(self.loss_ms + 2 * self.cluster_slowdown_ms());
        match self.quorum.has_fence_device {
            true => run_lease_ms.max(LeaseDurations::STANDARD.longest_ms),
            false if seeded(Bug::ShortRunLease) => self.timing.lease_ms,
            false => run_lease_ms,
        }
    }

    /// Returns the voter configuration from which this node computes its own lease.
    fn lease_voters(&self) -> (VoterConfigId, &[BTreeSet<NodeId>]) {
        match &self.quorum.learned_config {
            Some(newer) if self.quorum.may_take_effect(newer.voter_config) => {
                (newer.voter_config, &newer.voters)
            }
            _ => (self.quorum.voter_config, &self.voters),
        }
    }

    fn learn_voter_config(&mut self, now: Mono, response: &VoterResponse) {
        if !response.voters.is_empty()
            && response.roll > self.lease_voters().0
            && self.quorum.may_take_effect(response.roll)
        {
            self.quorum.learned_config = Some(LearnedVoterConfig {
                voter_config: response.roll,
                voters: response.voters.clone(),
                confirmed: now,
            });
            self.next_heartbeat_at = now;
        }
        if let Some(learned_config) = &mut self.quorum.learned_config
            && response.roll >= learned_config.voter_config
        {
            learned_config.confirmed = now;
        }
        let is_stale = |it: &mut LearnedVoterConfig| {
            now.since(it.confirmed) > LeaseDurations::STANDARD.longest_ms
        };
        self.quorum.learned_config.take_if(is_stale);
    }

    /// Handles a heartbeat from another node.
    pub(super) fn on_heartbeat(
        &mut self,
        now: Mono,
        heartbeat: QuorumHeartbeat,
        effects: &mut Vec<Effect>,
    ) {
        let voter_config = self.quorum.newest_voter_config();
        let (node, wanted_ms) = (heartbeat.node, heartbeat.wanted_ms);
        self.record_advertised_loss_timeout(now, &heartbeat);
        // If this node's own heartbeat is due soon, send it now. This synchronizes the nodes, so
        // they wake less often.
        if self.next_heartbeat_at.since(now) * 2 <= self.heartbeat_interval_ms(self.me) {
            self.next_heartbeat_at = now;
        }
        let tracker = self.quorum.peers.entry(node).or_default();
        let silent_ms = tracker.last_heard.map_or(u64::MAX, |(at, _)| now.since(at));
        let recent = silent_ms < self.timing.suspect_ms;
        let mut response = VoterResponse {
            number: heartbeat.number,
            term: self.term,
            roll: self.quorum.voter_config,
            ..VoterResponse::default()
        };
        let seen = &mut tracker.incarnations;
        seen.record_acknowledgement(heartbeat.life, heartbeat.heard, silent_ms, &self.timing);
        if !seen.record_heartbeat(heartbeat.life, heartbeat.number, recent) {
            if seen.challenge(heartbeat.life, heartbeat.number) {
                effects.push(Effect::SendResponse(node, response));
            }
            return;
        }
        if self.loss_ms > 0 && heartbeat.roll < response.roll {
            response.voters.clone_from(&self.voters);
        }
        let arrived = tracker
            .replies
            .iter()
            .rfind(|(number, _)| *number == heartbeat.heard);
        if let Some(&(_, at)) = arrived
            && tracker.last_delivered.replace(at) < Some(at)
        {
            tracker.round_trip.record(now.since(at));
        }
        let report = PolicyReport {
            policy: heartbeat.word,
            earliest: now,
            latest: now,
            requested: now,
        };
        tracker.advertised.record(self.me, report);
        tracker.term = tracker.term.max(heartbeat.term);
        if heartbeat.term >= self.term {
            for (node, incarnation) in heartbeat.dead {
                if (node, incarnation) == (self.me, self.incarnation) {
                    self.stopping_until = now.plus(self.timing.stop_deadline_ms);
                }
                self.quorum.mark_fenced(node, incarnation);
            }
            let suspects = heartbeat.suspects.iter();
            let agreed = suspects.filter(|(node, ms)| self.is_unresponsive_for(now, *node, *ms));
            let agreed: Vec<NodeId> = agreed.map(|(node, _)| *node).collect();
            let to_refuse = heartbeat.doubts.into_iter().chain(agreed);
            response.refusals = to_refuse.map(|node| self.refuse(now, node)).collect();
        }
        let tracker = self.quorum.peers.entry(node).or_default();
        if tracker.dead_incarnation == Some(heartbeat.life) {
            response.is_over = true;
        } else {
            // A node that sends but cannot receive (a one-way link) counts as unresponsive, because
            // it cannot take commands.
            let suspect_ms = tracker.suspicion_timeout_ms(&self.timing);
            let round_trip_ms = tracker.round_trip.ms().min(self.loss_ms);
            let timeout_ms = suspect_ms + suspect_ms.max(round_trip_ms);
            let hears_us = |at: Mono| now.since(at) <= timeout_ms;
            if tracker.last_delivered.is_some_and(hears_us) {
                tracker.last_heard = Some((now, heartbeat.life));
                tracker.startup = heartbeat.word.startup;
                self.daemon_exits.remove(&node);
                self.quorum.refusals.clear_refusals(node);
                self.quorum.renewals.clear_refusals(node);
            }
            // Make no promise to a node that cannot receive it: that would only delay recovery by
            // another lease period.
            let cannot_receive =
                self.loss_ms > 0 && tracker.last_delivered.is_some_and(|at| !hears_us(at));
            // A node that was removed from the cluster gets no promise and so runs nothing.
            if self.members.contains(&node) && !cannot_receive {
                let voter_configs = (heartbeat.roll, voter_config);
                self.quorum
                    .records
                    .record_requested_length(now, node, wanted_ms);
                let voter = &mut self.quorum.voter;
                response.promise_ms = voter.grant(now, node, wanted_ms, voter_configs);
            }
            if response.promise_ms > 0 {
                tracker.renewed = now;
                response.unrefused_ms = now.since(self.quorum.voter.refused_until(node));
            }
        }
        tracker.replies.push_back((heartbeat.number, now));
        while tracker.replies.len() > MAX_TRACKED_HEARTBEATS {
            tracker.replies.pop_front();
        }
        effects.push(Effect::SendResponse(node, response));
    }

    /// Whether another node has been unresponsive to this voter for at least `silent_ms`.
    fn is_unresponsive_for(&self, now: Mono, node: NodeId, silent_ms: u64) -> bool {
        let heard = self
            .quorum
            .peers
            .get(&node)
            .and_then(|tracker| tracker.last_heard);
        node != self.me && heard.is_none_or(|(at, _)| now.since(at) >= silent_ms)
    }

    /// Returns the latest time at which this voter may have made a promise to a node.
    fn last_grant_time(&self, node: NodeId) -> Mono {
        let renewed = match node == self.me {
            true => self
                .sent_heartbeats
                .back()
                .map(|(_, sent_at)| *sent_at)
                .or(self.last_step),
            false => self.quorum.peers.get(&node).map(|tracker| tracker.renewed),
        };
        renewed.unwrap_or_default().max(self.quorum.tracking_since)
    }

    fn refuse(&mut self, now: Mono, node: NodeId) -> LeaseRefusal {
        let ends = self.quorum.voter.refuse(now, node);
        let ends = ends.max(self.former_long_leases_end(now).unwrap_or_default());
        let advertised = self.quorum.peers.get(&node).and_then(|tracker| {
            tracker
                .advertised
                .current()
                .zip(tracker.advertised.current_since())
        });
        LeaseRefusal {
            node,
            ends_in_ms: ends.0.cast_signed() - now.0.cast_signed(),
            said: advertised.map(|(policy, at)| (policy, now.since(at))),
            renewed_ago_ms: Some(now.since(self.last_grant_time(node))),
        }
    }

    /// Handles a voter's response.
    pub(super) fn on_voter_response(&mut self, now: Mono, from: NodeId, response: &VoterResponse) {
        let sent_at = self
            .sent_heartbeats
            .iter()
            .rfind(|(number, _)| *number == response.number);
        let Some((_, sent_at)) = sent_at.copied() else {
            return; // The response is for an earlier incarnation.
        };
        if response.is_over {
            self.stopping_until = now.plus(self.timing.stop_deadline_ms);
            return;
        }
        let previous = self.quorum.answered.insert(from, response.number);
        if previous < Some(response.number) {
            let round_trip = self.quorum.round_trips.entry(from).or_default();
            round_trip.record(now.since(sent_at));
        }
        match previous {
            // The voter counts this node as alive only once it knows that its responses arrive
            // here. The next heartbeat confirms their arrival, so send it immediately.
            None => self.next_heartbeat_at = now,
            Some(newer) if newer > response.number => {
                self.quorum.answered.insert(from, newer);
            }
            // Also send the next heartbeat immediately after a gap in the responses. Sequence
            // numbers advance with the clock, so their difference is in milliseconds.
            Some(older)
                if self.loss_ms > 0
                    && response.number - older > self.timing.suspect_ms + self.timing.renew_ms =>
            {
                self.next_heartbeat_at = now;
            }
            Some(_) => {}
        }
        self.learn_voter_config(now, response);
        if !self.held {
            self.unleased_since.get_or_insert(now);
        }
        let (number, ms) = (response.number, response.promise_ms);
        self.quorum.holder.record_grant(from, number, sent_at, ms);
        self.record_unrefused(now, from, sent_at, response.unrefused_ms);
        self.recompute_lease(now);
        let Some(detector) = &mut self.quorum.detector else {
            return;
        };
        if response.term <= self.term {
            let followed = detector.followed.entry(from).or_insert(sent_at);
            *followed = (*followed).max(sent_at);
        }
        for refusal in &response.refusals {
            let ends = Mono(now.0.saturating_add_signed(refusal.ends_in_ms));
            let refusals = &mut self.quorum.refusals;
            refusals.record_refusal(refusal.node, from, sent_at, ends);
            if let Some(ago_ms) = refusal.renewed_ago_ms {
                let renewals = &mut self.quorum.renewals;
                renewals.record_refusal(refusal.node, from, sent_at, now.minus(ago_ms));
            }
            if let Some((policy, ago_ms)) = refusal.said {
                let tracker = self.quorum.peers.entry(refusal.node).or_default();
                let report = PolicyReport {
                    policy,
                    earliest: sent_at.minus(ago_ms),
                    latest: now.minus(ago_ms),
                    requested: sent_at,
                };
                tracker.advertised.record(from, report);
            }
        }
    }

    fn record_unrefused(&mut self, now: Mono, voter: NodeId, sent_at: Mono, ms: u64) {
        let (voter_config, _) = self.lease_voters();
        (self.quorum.unrefused).record(now, voter_config, voter, sent_at, ms);
    }

    /// Returns the time from which no majority has refused this node, up to its last renewal.
    pub(super) fn unrefused_since(&self) -> Option<Mono> {
        (self.quorum.unrefused).start(self.lease_voters(), self.renewed_at)
    }

    /// Recomputes the lease from the promises of all voters.
    fn recompute_lease(&mut self, now: Mono) {
        let (holder, (_, voters)) = (&self.quorum.holder, self.lease_voters());
        let (Some(until), heard) = (
            holder.valid_until(voters),
            holder.last_granted_heartbeat(voters),
        ) else {
            return;
        };
        if until > self.lease_until {
            if self.held && self.lease_until.since(now) * 3 < self.timing.lease_ms {
                self.near_misses += 1;
            }
            self.lease_until = until;
        }
        // A lease-expiry policy takes effect only once the current leader and a majority of the
        // voters have received it. The next leader learns it from that majority.
        let heard = heard.unwrap_or(0);
        if let Some((_, sent_at)) = self
            .sent_heartbeats
            .iter()
            .rfind(|(number, _)| *number == heard)
        {
            self.renewed_at = self.renewed_at.max(*sent_at);
        }
        let leader = self.leader.filter(|leader| *leader != self.me);
        let by_leader = leader.map_or(heard, |leader| {
            self.quorum.answered.get(&leader).copied().unwrap_or(0)
        });
        self.last_granted_seq = self.last_granted_seq.max(heard.min(by_leader));
    }

    /// Sends a heartbeat to all voters, including this node.
    pub(super) fn send_heartbeats(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        if now < self.next_heartbeat_at {
            return;
        }
        let (voter_config, voters) = self.lease_voters();
        let voters: BTreeSet<NodeId> = voters.iter().flatten().copied().collect();
        if voters.is_empty() {
            self.next_heartbeat_at = now.plus(self.timing.renew_ms);
            return;
        }
        if voters.iter().eq([&self.me]) {
            self.quorum.voter.skip_startup_wait();
        }
        let number = self.next_heartbeat_seq(now);
        let leader_fields = self.leader_heartbeat_fields();
        let renew_ms = self.heartbeat_interval_ms(self.me);
        let renew_ms = match leader_fields.doubts.is_empty() && leader_fields.suspects.is_empty() {
            true => renew_ms,
            false => renew_ms.min(LeaseDurations::STANDARD.refusal_ms / 3),
        };
        let slowdown_ms = self.own_slowdown_ms(now, &voters);
        self.next_heartbeat_at = now.plus(renew_ms + slowdown_ms);
        let heartbeat = QuorumHeartbeat {
            node: self.me,
            life: self.incarnation,
            number,
            heard: 0,
            term: self.term,
            roll: voter_config,
            wanted_ms: self.requested_lease_ms(),
            word: AdvertisedPolicy {
                pledge: self.expiry_policy,
                drift_ms: self.timing.drift_ms,
                stop_ms: self.timing.stop_deadline_ms,
                suspect_ms: self.timing.suspect_ms + 2 * slowdown_ms,
                loss_ms: self.advertised_loss_ms(),
                startup: self.startup,
            },
            ..leader_fields
        };
        for voter in voters.iter().filter(|voter| **voter != self.me) {
            let heard = self.quorum.answered.get(voter).copied().unwrap_or(0);
            let heartbeat = QuorumHeartbeat {
                heard,
                ..heartbeat.clone()
            };
            effects.push(Effect::SendHeartbeat(*voter, heartbeat));
        }
        if voters.contains(&self.me) {
            self.process_own_heartbeat(now, &heartbeat);
        }
    }

    /// Processes this node's heartbeat as its own voter.
    fn process_own_heartbeat(&mut self, now: Mono, heartbeat: &QuorumHeartbeat) {
        let voter_configs = (heartbeat.roll, self.quorum.newest_voter_config());
        let wanted_ms = heartbeat.wanted_ms;
        self.quorum
            .records
            .record_requested_length(now, self.me, wanted_ms);
        let voter = &mut self.quorum.voter;
        let ms = voter.grant(now, self.me, wanted_ms, voter_configs);
        self.quorum
            .holder
            .record_grant(self.me, heartbeat.number, now, ms);
        let refused_until = self.quorum.voter.refused_until(self.me);
        let unrefused_ms = if ms > 0 { now.since(refused_until) } else { 0 };
        self.record_unrefused(now, self.me, now, unrefused_ms);
        self.recompute_lease(now);
        let suspects = heartbeat.suspects.iter().map(|(node, _)| node);
        for node in heartbeat.doubts.iter().chain(suspects) {
            let renewed = self.last_grant_time(*node);
            self.quorum
                .renewals
                .record_refusal(*node, self.me, now, renewed);
            let ends = self.quorum.voter.refuse(now, *node);
            let refusals = &mut self.quorum.refusals;
            refusals.record_refusal(*node, self.me, now, ends);
        }
    }
}
