//! Quorum leases in the state machine. Every node sends heartbeats to every voter, so each voter
//! knows which nodes are alive and how long they have been silent, whichever node leads. A new
//! leader starts with what it observed as a voter.

use super::*;
use crate::presence::types::{AdvertisedPolicy, LeaseRefusal, QuorumHeartbeat, VoterResponse};

/// The cluster level from which quorum leases are used.
pub const PROMISES: u32 = 2;

/// A node's state as lease holder, as voter and, while it leads, as leader.
#[derive(Debug)]
pub(super) struct QuorumLeaseState {
    /// The voter configuration that this node uses.
    pub(super) roll: VoterConfigId,
    /// The newest voter configuration in its log.
    pub(super) roll_seen: VoterConfigId,
    /// Whether a fence device can prove the loss of this node.
    pub(super) is_fenced: bool,
    pub(super) holder: LeaseHolder,
    pub(super) voter: Voter,
    pub(super) judge: RefusalTracker,
    /// This voter's persistent state.
    pub(super) notes: VoterRecordTracker,
    /// The newest heartbeat that each voter has answered.
    pub(super) answered: BTreeMap<NodeId, u64>,
    pub(super) ears: BTreeMap<NodeId, PeerTracker>,
    /// The last time at which this node had no contact with a majority. Peer silence before it does
    /// not count.
    pub(super) deaf_until: Mono,
    /// End of this thread's last pause. Heartbeats may have been waiting in its sockets.
    pub(super) slept_until: Mono,
    /// When this daemon started. It may have renewed any lease until then.
    pub(super) began: Mono,
    /// Tracks last renewals as `judge` tracks lease ends: a renewal is a promise of length zero.
    pub(super) renewals: RefusalTracker,
    /// Nodes that hold addresses under the short lease.
    pub(super) short_leases: BTreeSet<NodeId>,
    /// A voter configuration that is newer than this node's log.
    pub(super) borrowed: Option<LearnedVoterConfig>,
    pub(super) lead: Option<DetectorState>,
}

/// A voter configuration learned from a lease response, so that a stalled disk does not cost the
/// lease.
#[derive(Debug)]
pub(super) struct LearnedVoterConfig {
    roll: VoterConfigId,
    voters: Vec<BTreeSet<NodeId>>,
    /// When a voter last confirmed that it uses this configuration. Its log entry may have been
    /// truncated since.
    confirmed: Mono,
}

/// Lengths for tracking renewals.
const RENEWAL_LENGTHS: LeaseDurations = LeaseDurations {
    longest_ms: 0,
    ..LeaseDurations::STANDARD
};

/// A voter's state for one peer.
#[derive(Debug, Default)]
pub(super) struct PeerTracker {
    pub(super) lives: SeenIncarnations,
    /// Time and incarnation of the last heartbeat. Updated only while the peer is known to receive
    /// our responses.
    pub(super) heard: Option<(Mono, u64)>,
    /// The newest term in the peer's heartbeats.
    pub(super) term: Term,
    /// Send time of the newest response known to have arrived.
    pub(super) reached: Option<Mono>,
    /// Recently answered heartbeats.
    pub(super) replies: VecDeque<(u64, Mono)>,
    /// The peer's lease-expiry policy and when it was reported, to this voter or to another that
    /// relayed it.
    pub(super) said: Option<(AdvertisedPolicy, Mono)>,
    /// An incarnation of the peer that is proven dead.
    pub(super) dead: Option<u64>,
    /// When this voter last made the peer a promise.
    pub(super) renewed: Mono,
}

/// The leader's state for its current term.
#[derive(Debug, Default)]
pub(super) struct DetectorState {
    pub(super) since: Mono,
    /// Send time of the newest heartbeat that each voter answered while following this leader.
    pub(super) followed: BTreeMap<NodeId, Mono>,
    /// Unresponsive nodes, which a voter should refuse if they have been silent to it too for this
    /// many milliseconds.
    pub(super) doubted: BTreeMap<NodeId, u64>,
    /// Suspected nodes that a fence device reports as off.
    pub(super) powered_off: BTreeSet<NodeId>,
    pub(super) startups: BTreeMap<NodeId, Startup>,
    pub(super) told: BTreeMap<NodeId, PeerState>,
    pub(super) pledges: BTreeMap<NodeId, LeaseExpiryPolicy>,
    pub(super) majority: bool,
}

impl PeerTracker {
    /// Returns how long the node needs to stop its resources after its lease expires.
    pub(super) fn stop_duration_ms(&self, timing: &Timing) -> u64 {
        let own = timing.drift_ms + timing.stop_deadline_ms;
        let said = self.said.map_or(0, |(word, _)| {
            let watchdog_ms = word.pledge.map_or(0, |pledge| pledge.watchdog_ms);
            word.drift_ms + word.stop_ms.max(watchdog_ms)
        });
        own.max(said)
    }

    /// Returns the node's suspicion timeout. A node with a slower profile sends heartbeats less
    /// often.
    pub(super) fn suspicion_timeout_ms(&self, timing: &Timing) -> u64 {
        let said = self.said.map_or(0, |(word, _)| word.suspect_ms);
        timing.suspect_ms.max(said)
    }

    /// Returns when an incarnation that sent heartbeats but never obtained a lease ends
    /// automatically.
    pub(super) fn first_lease_deadline(&self, timing: &Timing) -> Mono {
        let Some((heard, _)) = self.heard else {
            return Mono(0);
        };
        let drift_ms = self.said.map_or(timing.drift_ms, |(word, _)| word.drift_ms);
        heard.plus(unleased_timeout_ms(self.suspicion_timeout_ms(timing)) + drift_ms)
    }

    fn update_policy(&mut self, word: AdvertisedPolicy, at: Mono) {
        if self.said.is_none_or(|(_, known)| at >= known) {
            self.said = Some((word, at));
        }
    }
}

impl QuorumLeaseState {
    pub(super) fn new() -> Self {
        Self {
            roll: VoterConfigId::default(),
            roll_seen: VoterConfigId::default(),
            is_fenced: false,
            holder: LeaseHolder::default(),
            voter: Voter::new(Mono(0), LeaseDurations::STANDARD, None),
            judge: RefusalTracker::new(Mono(0), LeaseDurations::STANDARD, None),
            notes: VoterRecordTracker::default(),
            answered: BTreeMap::new(),
            ears: BTreeMap::new(),
            deaf_until: Mono(0),
            slept_until: Mono(0),
            began: Mono(0),
            renewals: RefusalTracker::new(Mono(0), RENEWAL_LENGTHS, None),
            short_leases: BTreeSet::new(),
            borrowed: None,
            lead: None,
        }
    }

    /// Initializes the state at daemon start.
    pub(super) fn initialize(&mut self, now: Mono) {
        let found = self.notes.durable();
        self.voter = Voter::new(now, LeaseDurations::STANDARD, found);
        self.judge = RefusalTracker::new(now, LeaseDurations::STANDARD, found);
        self.renewals = RefusalTracker::new(now, RENEWAL_LENGTHS, None);
        self.began = now;
    }

    pub(super) fn set_voter_config(&mut self, roll: VoterConfigId) {
        self.roll = roll;
        self.judge.set_voter_config(roll);
    }

    pub(super) fn on_record_persisted(&mut self) {
        self.notes.on_persisted(&mut self.voter);
    }

    /// Returns the note to write to disk now, if any.
    pub(super) fn next_record(&mut self, now: Mono) -> Option<VoterRecord> {
        let rolls = (self.roll, self.newest_voter_config());
        let about = (&mut self.voter, &self.judge);
        self.notes
            .next_to_write(now, LeaseDurations::STANDARD, about, rolls)
    }

    /// Returns the newest voter configuration that this voter knows.
    pub(super) fn newest_voter_config(&self) -> VoterConfigId {
        self.roll.max(self.roll_seen)
    }

    pub(super) fn mark_powered_off(&mut self, node: NodeId) {
        // The report may be older than a heartbeat that has arrived since.
        if let Some(lead) = &mut self.lead
            && matches!(lead.told.get(&node), Some(PeerState::Suspect { .. }))
        {
            lead.powered_off.insert(node);
        }
    }

    pub(super) fn startups(&self) -> Vec<(NodeId, Startup)> {
        let all = self.lead.iter().flat_map(|lead| &lead.startups);
        all.map(|(id, startup)| (*id, *startup)).collect()
    }

    pub(super) fn mark_fenced(&mut self, node: NodeId, life: u64) {
        self.ears.entry(node).or_default().dead = Some(life);
    }

    pub(super) fn reset_for_new_incarnation(&mut self) {
        self.holder = LeaseHolder::default();
        self.answered.clear();
    }

    /// Records a pause of this thread, during which peer silence does not cause suspicion.
    pub(super) fn record_pause(&mut self, now: Mono) {
        self.slept_until = now;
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
        let Some(lead) = &self.lead else {
            return Default::default();
        };
        let silent = |id: &NodeId| now.since(self.last_heartbeat(*id, lead.since));
        let others = lead.told.iter().filter(|(id, _)| **id != me);
        (
            others
                .map(|(id, state)| (*id, *state, silent(id)))
                .collect(),
            lead.pledges.iter().map(|(id, p)| (*id, *p)).collect(),
        )
    }

    /// Returns the time of a node's last heartbeat, or the start of the term if there was none.
    pub(super) fn last_heartbeat(&self, node: NodeId, since: Mono) -> Mono {
        let heard = self.ears.get(&node).and_then(|ear| ear.heard);
        heard.map_or(since, |(at, _)| at)
    }
}

/// Returns the time after which an incarnation without a first lease ends. It allows for a newly
/// started voter, which promises nothing at first.
fn unleased_timeout_ms(suspect_ms: u64) -> u64 {
    suspect_ms + LeaseDurations::STANDARD.refusal_ms
}

/// Tells a node that still requests leases from the leader to switch to quorum leases.
pub(super) fn announce_quorum_leases(
    renewal: &RenewalRequest,
    term: Term,
    effects: &mut Vec<Effect>,
) {
    let answer = VoterResponse {
        number: renewal.ask,
        term,
        ..VoterResponse::default()
    };
    effects.push(Effect::Reply(renewal.node, answer));
}

impl Machine {
    /// Switches to quorum leases. The current lease and the leader's peer state carry over.
    pub(super) fn switch_to_quorum_leases(&mut self, now: Mono) {
        if self.promises {
            return;
        }
        self.promises = true;
        self.ask_at = now;
        if self.promised.notes.durable().is_none() {
            self.promised.voter.start_granting(now);
        }
        let Some(reign) = self.reign.take() else {
            return;
        };
        let mut lead = DetectorState {
            since: reign.since,
            followed: reign.followed,
            majority: reign.majority,
            ..DetectorState::default()
        };
        for (id, peer) in reign.peers {
            let ear = self.promised.ears.entry(id).or_default();
            ear.lives = peer.lives;
            ear.heard = peer.life.map(|life| (peer.heard, life));
            ear.reached = Some(peer.reached);
            ear.dead = peer.condemned;
            lead.told.extend(peer.state.map(|state| (id, state)));
            lead.pledges.extend(peer.pledge.map(|pledge| (id, pledge)));
        }
        self.promised.lead = Some(lead);
    }

    /// Returns the time after which an incarnation without a first lease ends.
    pub(super) fn first_lease_timeout_ms(&self) -> u64 {
        match self.promises {
            true => unleased_timeout_ms(self.timing.suspect_ms),
            false => self.timing.suspect_ms,
        }
    }

    /// Detects loss of contact with a majority. That indicates a network failure, after which all
    /// peers need a moment to be heard again.
    pub(super) fn check_majority_contact(&mut self, now: Mono) {
        let heard = majority_value(&self.voters, |voter| match voter == self.me {
            true => Some(now),
            false => Some(self.promised.ears.get(&voter)?.heard?.0),
        });
        let limit_ms = match self.loss_ms {
            0 => self.timing.lease_ms,
            _ => {
                let ears = self.promised.ears.values();
                let each = ears.map(|ear| ear.suspicion_timeout_ms(&self.timing));
                each.fold(self.timing.suspect_ms, u64::max)
            }
        };
        if heard.is_none_or(|at| now.since(at) > limit_ms) {
            self.promised.deaf_until = now;
        }
    }

    /// Leases may still depend on the former voters for the longest length that nodes request. This
    /// voter's limit covers the recent requests, and a node requests more only after a
    /// configuration change that the leader knows of.
    pub(super) fn on_voters_changed(&mut self, now: Mono) {
        self.promised.renewals.record_voter_change(now);
        if self.loss_ms == 0 {
            return self.promised.judge.record_voter_change(now);
        }
        let promised_ms = self
            .promised
            .voter
            .limit_ms()
            .max(self.requested_lease_ms());
        let votes = self.voters.iter().any(|set| set.contains(&self.me));
        match votes {
            true => self
                .promised
                .judge
                .record_voter_change_within(now, promised_ms),
            false => self.promised.judge.record_voter_change(now),
        }
    }

    /// Returns the lease length that this node requests.
    fn requested_lease_ms(&self) -> u64 {
        match self.promised.is_fenced {
            true => LeaseDurations::STANDARD.longest_ms,
            false if seeded(Bug::ShortRunLease) => self.timing.lease_ms,
            false => self.timing.run_lease_ms(self.loss_ms),
        }
    }

    /// Returns the voter configuration from which this node computes its own lease.
    fn lease_voters(&self) -> (VoterConfigId, &[BTreeSet<NodeId>]) {
        match &self.promised.borrowed {
            Some(newer) if newer.roll > self.promised.roll => (newer.roll, &newer.voters),
            _ => (self.promised.roll, &self.voters),
        }
    }

    fn learn_voter_config(&mut self, now: Mono, answer: &VoterResponse) {
        if !answer.voters.is_empty() && answer.roll > self.lease_voters().0 {
            self.promised.borrowed = Some(LearnedVoterConfig {
                roll: answer.roll,
                voters: answer.voters.clone(),
                confirmed: now,
            });
            self.ask_at = now;
        }
        if let Some(borrowed) = &mut self.promised.borrowed
            && answer.roll >= borrowed.roll
        {
            borrowed.confirmed = now;
        }
        let is_stale = |it: &mut LearnedVoterConfig| {
            now.since(it.confirmed) > LeaseDurations::STANDARD.longest_ms
        };
        self.promised.borrowed.take_if(is_stale);
    }

    /// Handles a heartbeat from another node.
    pub(super) fn on_heartbeat(
        &mut self,
        now: Mono,
        question: QuorumHeartbeat,
        effects: &mut Vec<Effect>,
    ) {
        self.switch_to_quorum_leases(now);
        let roll = self.promised.newest_voter_config();
        let node = question.node;
        // If this node's own heartbeat is due soon, send it now. This synchronizes the nodes, so
        // they wake less often.
        if self.ask_at.since(now) * 2 <= self.timing.renew_ms {
            self.ask_at = now;
        }
        let ear = self.promised.ears.entry(node).or_default();
        let recent = ear
            .heard
            .is_some_and(|(at, _)| now.since(at) < self.timing.suspect_ms);
        if !ear
            .lives
            .record_heartbeat(question.life, question.number, recent)
        {
            return;
        }
        let mut answer = VoterResponse {
            number: question.number,
            term: self.term,
            roll: self.promised.roll,
            ..VoterResponse::default()
        };
        if self.loss_ms > 0 && question.roll < answer.roll {
            answer.voters.clone_from(&self.voters);
        }
        let arrived = ear
            .replies
            .iter()
            .find(|(number, _)| *number == question.heard);
        ear.reached = arrived.map(|(_, at)| *at).or(ear.reached);
        ear.update_policy(question.word, now);
        ear.term = ear.term.max(question.term);
        if question.term >= self.term {
            for (node, life) in question.dead {
                if (node, life) == (self.me, self.incarnation) {
                    self.lets_go_until = now.plus(self.timing.stop_deadline_ms);
                }
                self.promised.mark_fenced(node, life);
            }
            let suspects = question.suspects.iter();
            let agreed = suspects.filter(|(node, ms)| self.is_unresponsive_for(now, *node, *ms));
            let agreed: Vec<NodeId> = agreed.map(|(node, _)| *node).collect();
            let doubts = question.doubts.into_iter().chain(agreed);
            answer.refusals = doubts.map(|node| self.refuse(now, node)).collect();
        }
        let ear = self.promised.ears.entry(node).or_default();
        if ear.dead == Some(question.life) {
            answer.is_over = true;
        } else {
            // A node that sends but cannot receive (a one-way link) counts as unresponsive, because
            // it cannot take commands.
            let patience = 2 * ear.suspicion_timeout_ms(&self.timing);
            let hears_us = |at: Mono| now.since(at) <= patience;
            if ear.reached.is_some_and(hears_us) {
                ear.heard = Some((now, question.life));
                self.hung_up.remove(&node);
                self.promised.judge.clear_refusals(node);
                self.promised.renewals.clear_refusals(node);
            }
            // A promise that cannot arrive would only delay the recovery by one more lease.
            let is_deaf = self.loss_ms > 0 && ear.reached.is_some_and(|at| !hears_us(at));
            // A node that was removed from the cluster gets no promise and so runs nothing.
            if self.members.contains(&node) && !is_deaf {
                let rolls = (question.roll, roll);
                self.promised
                    .notes
                    .record_requested_length(now, node, question.wanted_ms);
                let voter = &mut self.promised.voter;
                answer.promise_ms = voter.grant(now, node, question.wanted_ms, rolls);
            }
            if answer.promise_ms > 0 {
                ear.renewed = now;
            }
        }
        ear.replies.push_back((question.number, now));
        while ear.replies.len() > MAX_TRACKED_HEARTBEATS {
            ear.replies.pop_front();
        }
        effects.push(Effect::Reply(node, answer));
    }

    /// Whether this voter agrees that another node has been silent for this long.
    fn is_unresponsive_for(&self, now: Mono, node: NodeId, silent_ms: u64) -> bool {
        let heard = self.promised.ears.get(&node).and_then(|ear| ear.heard);
        node != self.me && heard.is_none_or(|(at, _)| now.since(at) >= silent_ms)
    }

    /// Returns the latest time at which this voter may have made a promise to a node.
    fn last_grant_time(&self, node: NodeId) -> Mono {
        let renewed = match node == self.me {
            true => self.asks.back().map(|(_, asked)| *asked).or(self.last_step),
            false => self.promised.ears.get(&node).map(|ear| ear.renewed),
        };
        renewed.unwrap_or_default().max(self.promised.began)
    }

    fn refuse(&mut self, now: Mono, node: NodeId) -> LeaseRefusal {
        let ends = self.promised.voter.refuse(now, node);
        let said = self.promised.ears.get(&node).and_then(|ear| ear.said);
        LeaseRefusal {
            node,
            ends_in_ms: ends.0.cast_signed() - now.0.cast_signed(),
            said: said.map(|(word, at)| (word, now.since(at))),
            renewed_ago_ms: Some(now.since(self.last_grant_time(node))),
        }
    }

    /// Handles a voter's response.
    pub(super) fn on_voter_response(&mut self, now: Mono, from: NodeId, answer: &VoterResponse) {
        self.switch_to_quorum_leases(now);
        let asked = self
            .asks
            .iter()
            .find(|(number, _)| *number == answer.number);
        let Some((_, asked)) = asked.copied() else {
            return; // The response is for an earlier incarnation.
        };
        if answer.is_over {
            self.lets_go_until = now.plus(self.timing.stop_deadline_ms);
            return;
        }
        let known = self.promised.answered.insert(from, answer.number);
        match known {
            // The voter counts this node as alive only once it knows that its responses arrive, so
            // confirm that immediately.
            None => self.ask_at = now,
            Some(newer) if newer > answer.number => {
                self.promised.answered.insert(from, newer);
            }
            // Likewise after an interruption.
            Some(older)
                if self.loss_ms > 0
                    && answer.number - older > self.timing.suspect_ms + self.timing.renew_ms =>
            {
                self.ask_at = now;
            }
            Some(_) => {}
        }
        self.learn_voter_config(now, answer);
        if !self.held {
            self.unheeded_since.get_or_insert(now);
        }
        let (number, ms) = (answer.number, answer.promise_ms);
        self.promised.holder.record_grant(from, number, asked, ms);
        self.recompute_lease(now);
        let Some(lead) = &mut self.promised.lead else {
            return;
        };
        if answer.term <= self.term {
            let followed = lead.followed.entry(from).or_insert(asked);
            *followed = (*followed).max(asked);
        }
        for refusal in &answer.refusals {
            let ends = Mono(now.0.saturating_add_signed(refusal.ends_in_ms));
            let judge = &mut self.promised.judge;
            judge.record_refusal(refusal.node, from, asked, ends);
            if let Some(ago_ms) = refusal.renewed_ago_ms {
                let renewals = &mut self.promised.renewals;
                renewals.record_refusal(refusal.node, from, asked, now.minus(ago_ms));
            }
            if let Some((word, ago_ms)) = refusal.said {
                let ear = self.promised.ears.entry(refusal.node).or_default();
                ear.update_policy(word, now.minus(ago_ms));
            }
        }
    }

    /// Recomputes the lease from the promises of all voters.
    fn recompute_lease(&mut self, now: Mono) {
        let (holder, (_, voters)) = (&self.promised.holder, self.lease_voters());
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
        // The next leader gets this node's latest policy from a majority. The current leader has it
        // recorded.
        let heard = heard.unwrap_or(0);
        if let Some((_, asked)) = self.asks.iter().find(|(number, _)| *number == heard) {
            self.heard_at = self.heard_at.max(*asked);
        }
        let leader = self.leader.filter(|leader| *leader != self.me);
        let by_leader = leader.map_or(heard, |leader| {
            self.promised.answered.get(&leader).copied().unwrap_or(0)
        });
        self.granted = self.granted.max(heard.min(by_leader));
    }

    /// Sends a heartbeat to all voters, including this node.
    pub(super) fn send_heartbeats(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        if now < self.ask_at {
            return;
        }
        let (roll, voters) = self.lease_voters();
        let voters: BTreeSet<NodeId> = voters.iter().flatten().copied().collect();
        if voters.is_empty() {
            self.ask_at = now.plus(self.timing.renew_ms);
            return;
        }
        if voters.iter().eq([&self.me]) {
            self.promised.voter.skip_startup_wait();
        }
        let number = self.next_heartbeat_seq(now);
        let accused = self.leader_heartbeat_fields();
        let renew_ms = match accused.doubts.is_empty() && accused.suspects.is_empty() {
            true => self.timing.renew_ms,
            false => self
                .timing
                .renew_ms
                .min(LeaseDurations::STANDARD.refusal_ms / 3),
        };
        self.ask_at = now.plus(renew_ms);
        let question = QuorumHeartbeat {
            node: self.me,
            life: self.incarnation,
            number,
            heard: 0,
            term: self.term,
            roll,
            wanted_ms: self.requested_lease_ms(),
            word: AdvertisedPolicy {
                pledge: self.pledge,
                drift_ms: self.timing.drift_ms,
                stop_ms: self.timing.stop_deadline_ms,
                suspect_ms: self.timing.suspect_ms,
                loss_ms: self.loss_ms,
                startup: self.startup,
            },
            ..accused
        };
        for voter in voters.iter().filter(|voter| **voter != self.me) {
            let heard = self.promised.answered.get(voter).copied().unwrap_or(0);
            let question = QuorumHeartbeat {
                heard,
                ..question.clone()
            };
            effects.push(Effect::Question(*voter, question));
        }
        if voters.contains(&self.me) {
            self.process_own_heartbeat(now, &question);
        }
    }

    /// Processes this node's heartbeat as its own voter.
    fn process_own_heartbeat(&mut self, now: Mono, question: &QuorumHeartbeat) {
        let rolls = (question.roll, self.promised.newest_voter_config());
        self.promised
            .notes
            .record_requested_length(now, self.me, question.wanted_ms);
        let voter = &mut self.promised.voter;
        let ms = voter.grant(now, self.me, question.wanted_ms, rolls);
        self.promised
            .holder
            .record_grant(self.me, question.number, now, ms);
        self.recompute_lease(now);
        let suspects = question.suspects.iter().map(|(node, _)| node);
        for node in question.doubts.iter().chain(suspects) {
            let renewed = self.last_grant_time(*node);
            self.promised
                .renewals
                .record_refusal(*node, self.me, now, renewed);
            let ends = self.promised.voter.refuse(now, *node);
            let judge = &mut self.promised.judge;
            judge.record_refusal(*node, self.me, now, ends);
        }
    }
}
