//! Quorum leases in the state machine. Every node sends heartbeats to every voter, so each voter
//! knows which nodes are alive and how long they have been silent, whichever node leads. A new
//! leader starts with what it observed as a voter.

use super::*;
use crate::presence::types::{Answer, Question, Refusal, Word};

/// The cluster level from which quorum leases are used.
pub const PROMISES: u32 = 2;

/// A node's state as lease holder, as voter and, while it leads, as leader.
#[derive(Debug)]
pub(super) struct Promised {
    /// The voter configuration that this node uses.
    pub(super) roll: Roll,
    /// The newest voter configuration in its log.
    pub(super) roll_seen: Roll,
    /// Whether a fence device can prove the loss of this node.
    pub(super) is_fenced: bool,
    pub(super) holder: Holder,
    pub(super) voter: Voter,
    pub(super) judge: Judge,
    /// This voter's persistent state.
    pub(super) notes: Notes,
    /// The newest heartbeat that each voter has answered.
    pub(super) answered: BTreeMap<NodeId, u64>,
    pub(super) ears: BTreeMap<NodeId, Ear>,
    /// The last time at which this node had no contact with a majority. Peer silence before it does
    /// not count.
    pub(super) deaf_until: Mono,
    /// End of this thread's last pause. Heartbeats may have been waiting in its sockets.
    pub(super) slept_until: Mono,
    /// When this daemon started. It may have renewed any lease until then.
    pub(super) began: Mono,
    /// Tracks last renewals as `judge` tracks lease ends: a renewal is a promise of length zero.
    pub(super) renewals: Judge,
    /// Nodes that hold addresses under the short lease.
    pub(super) short_leases: BTreeSet<NodeId>,
    /// A voter configuration that is newer than this node's log.
    pub(super) borrowed: Option<Borrowed>,
    pub(super) lead: Option<Lead>,
}

/// A voter configuration learned from a lease response, so that a stalled disk does not cost the
/// lease.
#[derive(Debug)]
pub(super) struct Borrowed {
    roll: Roll,
    voters: Vec<BTreeSet<NodeId>>,
    /// When a voter last confirmed that it uses this configuration. Its log entry may have been
    /// truncated since.
    confirmed: Mono,
}

/// Lengths for tracking renewals.
const RENEWALS: Lengths = Lengths {
    longest_ms: 0,
    ..Lengths::AGREED
};

/// A voter's state for one peer.
#[derive(Debug, Default)]
pub(super) struct Ear {
    pub(super) lives: Lives,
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
    pub(super) said: Option<(Word, Mono)>,
    /// An incarnation of the peer that is proven dead.
    pub(super) dead: Option<u64>,
    /// When this voter last made the peer a promise.
    pub(super) renewed: Mono,
}

/// The leader's state for its current term.
#[derive(Debug, Default)]
pub(super) struct Lead {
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
    pub(super) pledges: BTreeMap<NodeId, Pledge>,
    pub(super) majority: bool,
}

impl Ear {
    /// Returns how long the node needs to stop its resources after its lease expires.
    pub(super) fn stops_after(&self, timing: &Timing) -> u64 {
        let own = timing.drift_ms + timing.stop_deadline_ms;
        let said = self.said.map_or(0, |(word, _)| {
            let watchdog_ms = word.pledge.map_or(0, |pledge| pledge.watchdog_ms);
            word.drift_ms + word.stop_ms.max(watchdog_ms)
        });
        own.max(said)
    }

    /// Returns the node's suspicion timeout. A node with a slower profile sends heartbeats less
    /// often.
    pub(super) fn suspect_ms(&self, timing: &Timing) -> u64 {
        let said = self.said.map_or(0, |(word, _)| word.suspect_ms);
        timing.suspect_ms.max(said)
    }

    /// Returns when an incarnation that sent heartbeats but never obtained a lease ends
    /// automatically.
    pub(super) fn gives_up_at(&self, timing: &Timing) -> Mono {
        let Some((heard, _)) = self.heard else {
            return Mono(0);
        };
        let drift_ms = self.said.map_or(timing.drift_ms, |(word, _)| word.drift_ms);
        heard.plus(in_vain_ms(self.suspect_ms(timing)) + drift_ms)
    }

    fn take_word(&mut self, word: Word, at: Mono) {
        if self.said.is_none_or(|(_, known)| at >= known) {
            self.said = Some((word, at));
        }
    }
}

impl Promised {
    pub(super) fn new() -> Self {
        Self {
            roll: Roll::default(),
            roll_seen: Roll::default(),
            is_fenced: false,
            holder: Holder::default(),
            voter: Voter::new(Mono(0), Lengths::AGREED, None),
            judge: Judge::new(Mono(0), Lengths::AGREED, None),
            notes: Notes::default(),
            answered: BTreeMap::new(),
            ears: BTreeMap::new(),
            deaf_until: Mono(0),
            slept_until: Mono(0),
            began: Mono(0),
            renewals: Judge::new(Mono(0), RENEWALS, None),
            short_leases: BTreeSet::new(),
            borrowed: None,
            lead: None,
        }
    }

    /// Initializes the state at daemon start.
    pub(super) fn begin(&mut self, now: Mono) {
        let found = self.notes.kept();
        self.voter = Voter::new(now, Lengths::AGREED, found);
        self.judge = Judge::new(now, Lengths::AGREED, found);
        self.renewals = Judge::new(now, RENEWALS, None);
        self.began = now;
    }

    pub(super) fn counts_by(&mut self, roll: Roll) {
        self.roll = roll;
        self.judge.counts_by(roll);
    }

    pub(super) fn noted(&mut self) {
        self.notes.written(&mut self.voter);
    }

    /// Returns the note to write to disk now, if any.
    pub(super) fn note(&mut self, now: Mono) -> Option<Note> {
        let rolls = (self.roll, self.newest_roll());
        let about = (&mut self.voter, &self.judge);
        self.notes.next(now, Lengths::AGREED, about, rolls)
    }

    /// Returns the newest voter configuration that this voter knows.
    pub(super) fn newest_roll(&self) -> Roll {
        self.roll.max(self.roll_seen)
    }

    pub(super) fn powered_off(&mut self, node: NodeId) {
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

    pub(super) fn condemn(&mut self, node: NodeId, life: u64) {
        self.ears.entry(node).or_default().dead = Some(life);
    }

    pub(super) fn new_life(&mut self) {
        self.holder = Holder::default();
        self.answered.clear();
    }

    /// Records a pause of this thread, during which peer silence does not cause suspicion.
    pub(super) fn slept(&mut self, now: Mono) {
        self.slept_until = now;
    }

    /// Returns the leader's peer states and lease-expiry policies, for the snapshot.
    pub(super) fn known(
        &self,
        me: NodeId,
        now: Mono,
    ) -> (Vec<(NodeId, PeerState, u64)>, Vec<(NodeId, Pledge)>) {
        let Some(lead) = &self.lead else {
            return Default::default();
        };
        let silent = |id: &NodeId| now.since(self.heard(*id, lead.since));
        let others = lead.told.iter().filter(|(id, _)| **id != me);
        (
            others
                .map(|(id, state)| (*id, *state, silent(id)))
                .collect(),
            lead.pledges.iter().map(|(id, p)| (*id, *p)).collect(),
        )
    }

    /// Returns the time of a node's last heartbeat, or the start of the term if there was none.
    pub(super) fn heard(&self, node: NodeId, since: Mono) -> Mono {
        let heard = self.ears.get(&node).and_then(|ear| ear.heard);
        heard.map_or(since, |(at, _)| at)
    }
}

/// Returns the time after which an incarnation without a first lease ends. It allows for a newly
/// started voter, which promises nothing at first.
fn in_vain_ms(suspect_ms: u64) -> u64 {
    suspect_ms + Lengths::AGREED.refusal_ms
}

/// Tells a node that still requests leases from the leader to switch to quorum leases.
pub(super) fn tell_level(renewal: &Renewal, term: Term, effects: &mut Vec<Effect>) {
    let answer = Answer {
        number: renewal.ask,
        term,
        ..Answer::default()
    };
    effects.push(Effect::Reply(renewal.node, answer));
}

impl Machine {
    /// Switches to quorum leases. The current lease and the leader's peer state carry over.
    pub(super) fn begin_promises(&mut self, now: Mono) {
        if self.promises {
            return;
        }
        self.promises = true;
        self.ask_at = now;
        if self.promised.notes.kept().is_none() {
            self.promised.voter.begins_to_promise(now);
        }
        let Some(reign) = self.reign.take() else {
            return;
        };
        let mut lead = Lead {
            since: reign.since,
            followed: reign.followed,
            majority: reign.majority,
            ..Lead::default()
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
    pub(super) fn in_vain_ms(&self) -> u64 {
        match self.promises {
            true => in_vain_ms(self.timing.suspect_ms),
            false => self.timing.suspect_ms,
        }
    }

    /// Detects loss of contact with a majority. That indicates a network failure, after which all
    /// peers need a moment to be heard again.
    pub(super) fn listen(&mut self, now: Mono) {
        let heard = of_majority(&self.voters, |voter| match voter == self.me {
            true => Some(now),
            false => Some(self.promised.ears.get(&voter)?.heard?.0),
        });
        let limit_ms = match self.loss_ms {
            0 => self.timing.lease_ms,
            _ => {
                let ears = self.promised.ears.values();
                let each = ears.map(|ear| ear.suspect_ms(&self.timing));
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
    pub(super) fn voters_changed(&mut self, now: Mono) {
        self.promised.renewals.voters_changed(now);
        if self.loss_ms == 0 {
            return self.promised.judge.voters_changed(now);
        }
        let promised_ms = self.promised.voter.limit_ms().max(self.wanted_ms());
        let votes = self.voters.iter().any(|set| set.contains(&self.me));
        match votes {
            true => self.promised.judge.voters_changed_within(now, promised_ms),
            false => self.promised.judge.voters_changed(now),
        }
    }

    /// Returns the lease length that this node requests.
    fn wanted_ms(&self) -> u64 {
        match self.promised.is_fenced {
            true => Lengths::AGREED.longest_ms,
            false if seeded(Bug::ShortRunLease) => self.timing.lease_ms,
            false => self.timing.run_lease_ms(self.loss_ms),
        }
    }

    /// Returns the voter configuration from which this node computes its own lease.
    fn lease_voters(&self) -> (Roll, &[BTreeSet<NodeId>]) {
        match &self.promised.borrowed {
            Some(newer) if newer.roll > self.promised.roll => (newer.roll, &newer.voters),
            _ => (self.promised.roll, &self.voters),
        }
    }

    fn borrow_voters(&mut self, now: Mono, answer: &Answer) {
        if !answer.voters.is_empty() && answer.roll > self.lease_voters().0 {
            self.promised.borrowed = Some(Borrowed {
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
        let is_stale = |it: &mut Borrowed| now.since(it.confirmed) > Lengths::AGREED.longest_ms;
        self.promised.borrowed.take_if(is_stale);
    }

    /// Handles a heartbeat from another node.
    pub(super) fn on_question(&mut self, now: Mono, question: Question, effects: &mut Vec<Effect>) {
        self.begin_promises(now);
        let roll = self.promised.newest_roll();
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
        if !ear.lives.is_told(question.life, question.number, recent) {
            return;
        }
        let mut answer = Answer {
            number: question.number,
            term: self.term,
            roll: self.promised.roll,
            ..Answer::default()
        };
        if self.loss_ms > 0 && question.roll < answer.roll {
            answer.voters.clone_from(&self.voters);
        }
        let arrived = ear
            .replies
            .iter()
            .find(|(number, _)| *number == question.heard);
        ear.reached = arrived.map(|(_, at)| *at).or(ear.reached);
        ear.take_word(question.word, now);
        ear.term = ear.term.max(question.term);
        if question.term >= self.term {
            for (node, life) in question.dead {
                if (node, life) == (self.me, self.incarnation) {
                    self.lets_go_until = now.plus(self.timing.stop_deadline_ms);
                }
                self.promised.condemn(node, life);
            }
            let suspects = question.suspects.iter();
            let agreed = suspects.filter(|(node, ms)| self.is_silent_for(now, *node, *ms));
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
            let patience = 2 * ear.suspect_ms(&self.timing);
            let hears_us = |at: Mono| now.since(at) <= patience;
            if ear.reached.is_some_and(hears_us) {
                ear.heard = Some((now, question.life));
                self.hung_up.remove(&node);
                self.promised.judge.forget(node);
                self.promised.renewals.forget(node);
            }
            // A promise that cannot arrive would only delay the recovery by one more lease.
            let is_deaf = self.loss_ms > 0 && ear.reached.is_some_and(|at| !hears_us(at));
            // A node that was removed from the cluster gets no promise and so runs nothing.
            if self.members.contains(&node) && !is_deaf {
                let rolls = (question.roll, roll);
                self.promised.notes.asked(now, node, question.wanted_ms);
                let voter = &mut self.promised.voter;
                answer.promise_ms = voter.promise(now, node, question.wanted_ms, rolls);
            }
            if answer.promise_ms > 0 {
                ear.renewed = now;
            }
        }
        ear.replies.push_back((question.number, now));
        while ear.replies.len() > REMEMBERED {
            ear.replies.pop_front();
        }
        effects.push(Effect::Reply(node, answer));
    }

    /// Whether this voter agrees that another node has been silent for this long.
    fn is_silent_for(&self, now: Mono, node: NodeId, silent_ms: u64) -> bool {
        let heard = self.promised.ears.get(&node).and_then(|ear| ear.heard);
        node != self.me && heard.is_none_or(|(at, _)| now.since(at) >= silent_ms)
    }

    /// Returns the latest time at which this voter may have made a promise to a node.
    fn renewed(&self, node: NodeId) -> Mono {
        let renewed = match node == self.me {
            true => self.asks.back().map(|(_, asked)| *asked).or(self.last_step),
            false => self.promised.ears.get(&node).map(|ear| ear.renewed),
        };
        renewed.unwrap_or_default().max(self.promised.began)
    }

    fn refuse(&mut self, now: Mono, node: NodeId) -> Refusal {
        let ends = self.promised.voter.refuse(now, node);
        let said = self.promised.ears.get(&node).and_then(|ear| ear.said);
        Refusal {
            node,
            ends_in_ms: ends.0.cast_signed() - now.0.cast_signed(),
            said: said.map(|(word, at)| (word, now.since(at))),
            renewed_ago_ms: Some(now.since(self.renewed(node))),
        }
    }

    /// Handles a voter's response.
    pub(super) fn on_answer(&mut self, now: Mono, from: NodeId, answer: &Answer) {
        self.begin_promises(now);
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
        self.borrow_voters(now, answer);
        if !self.held {
            self.unheeded_since.get_or_insert(now);
        }
        let (number, ms) = (answer.number, answer.promise_ms);
        self.promised.holder.promised(from, number, asked, ms);
        self.count_promises(now);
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
            judge.refused(refusal.node, from, asked, ends);
            if let Some(ago_ms) = refusal.renewed_ago_ms {
                let renewals = &mut self.promised.renewals;
                renewals.refused(refusal.node, from, asked, now.minus(ago_ms));
            }
            if let Some((word, ago_ms)) = refusal.said {
                let ear = self.promised.ears.entry(refusal.node).or_default();
                ear.take_word(word, now.minus(ago_ms));
            }
        }
    }

    /// Recomputes the lease from the promises of all voters.
    fn count_promises(&mut self, now: Mono) {
        let (holder, (_, voters)) = (&self.promised.holder, self.lease_voters());
        let (Some(until), heard) = (holder.until(voters), holder.heard(voters)) else {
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
    pub(super) fn ask_voters(&mut self, now: Mono, effects: &mut Vec<Effect>) {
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
            self.promised.voter.is_alone();
        }
        let number = self.next_question(now);
        let accused = self.accusations();
        let renew_ms = match accused.doubts.is_empty() && accused.suspects.is_empty() {
            true => self.timing.renew_ms,
            false => self.timing.renew_ms.min(Lengths::AGREED.refusal_ms / 3),
        };
        self.ask_at = now.plus(renew_ms);
        let question = Question {
            node: self.me,
            life: self.incarnation,
            number,
            heard: 0,
            term: self.term,
            roll,
            wanted_ms: self.wanted_ms(),
            word: Word {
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
            let question = Question {
                heard,
                ..question.clone()
            };
            effects.push(Effect::Question(*voter, question));
        }
        if voters.contains(&self.me) {
            self.ask_myself(now, &question);
        }
    }

    /// Processes this node's heartbeat as its own voter.
    fn ask_myself(&mut self, now: Mono, question: &Question) {
        let rolls = (question.roll, self.promised.newest_roll());
        self.promised.notes.asked(now, self.me, question.wanted_ms);
        let voter = &mut self.promised.voter;
        let ms = voter.promise(now, self.me, question.wanted_ms, rolls);
        self.promised
            .holder
            .promised(self.me, question.number, now, ms);
        self.count_promises(now);
        let suspects = question.suspects.iter().map(|(node, _)| node);
        for node in question.doubts.iter().chain(suspects) {
            let renewed = self.renewed(*node);
            self.promised.renewals.refused(*node, self.me, now, renewed);
            let ends = self.promised.voter.refuse(now, *node);
            let judge = &mut self.promised.judge;
            judge.refused(*node, self.me, now, ends);
        }
    }
}
