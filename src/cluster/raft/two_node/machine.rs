//! State machine that decides which of two voters may continue alone. Both have every acknowledged
//! write, so either one could continue. The two nodes must never both continue alone, and a node
//! must never continue without the writes that its peer acknowledged as the sole voter.
//!
//! ```text
//!            start: both vote                      start: sole voter
//!                  |                                      |
//!              Waiting --- operator confirms ---.         |
//!     peer         |                            |         |
//!     responds     v      unresponsive          v         v
//!    .------- Together -----> Fencing ----> Deciding -> Alone
//!    |             ^             | failed       ^ dead    | the peer returns, catches up
//!    v             '-------------'                        v and votes again
//! Following                                            Together
//! (the peer's log is newer or has other voters, or it continues alone)
//! ```
//!
//! - *Fencing applies to one incarnation of the peer.* Once a message from another incarnation
//!   arrives, the result of a pending attempt is ignored: the peer may have restarted after being
//!   fenced.
//! - *So does a shutdown notice.* It may arrive after the peer has restarted, and counts only if
//!   its incarnation has responded and no other has been heard since.
//! - *Raft traffic is blocked during a fencing attempt.* A peer that is about to be declared dead
//!   must not take part in anything meanwhile.
//! - *A starting node waits* for a response from its peer or for an operator. The node may have
//!   been fenced, and the peer may have continued alone. A stored proof that the peer was down is
//!   void after a crash: an operator may since have confirmed that this node is off, allowing the
//!   peer to continue alone.
//! - *A daemon that follows a crashed one in the same boot* inherits its right to fence, because the
//!   node has not been off. It goes from `Waiting` to `Fencing` if the peer stays silent.
//! - *Only a node with the latest membership entry may fence.* A returning peer still has its old
//!   log, in which it is a voter too. Until that peer receives the latest membership entry, it
//!   lacks the writes that were acknowledged in its absence.
//! - *A sole voter continues after a restart*: its peer cannot get a majority without contacting
//!   it.

use super::types::{
    Effect, Event, FencingRight, Hello, LogPosition, PeerDownProof, Phase, ReportedState,
    VotingStatus,
};
use crate::seeded::{Bug, seeded};

/// The state of one of the two nodes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Machine {
    incarnation: u64,
    voting_status: VotingStatus,
    membership_position: LogPosition,
    phase: Phase,
    /// The peer's incarnation, as of its latest message.
    peer: Option<u64>,
    /// Whether that incarnation has responded. A request may be from one that has long exited.
    is_peer_current: bool,
    /// The peer's incarnation that is being fenced, and the number of the attempt.
    target: (Option<u64>, u64),
    /// Whether the last fencing attempt failed and the peer has not been heard since.
    fencing_failed: bool,
    /// Whether the peer has responded since the pending fencing request was made, and has not timed
    /// out again.
    peer_responding: bool,
    /// Whether this node may fence although it is still waiting.
    has_inherited: bool,
}

impl Machine {
    /// Creates the state of a node whose daemon has just started.
    pub fn new(incarnation: u64) -> Self {
        Self {
            incarnation,
            voting_status: VotingStatus::Other,
            membership_position: LogPosition::default(),
            phase: Phase::Off,
            peer: None,
            is_peer_current: false,
            target: (None, 0),
            fencing_failed: false,
            peer_responding: false,
            has_inherited: false,
        }
    }

    /// Handles one event and appends the resulting effects to `effects`.
    ///
    /// # Errors
    /// Only for [`Event::Confirmed`]: why it was rejected, and what to do instead.
    pub fn step(&mut self, event: Event, effects: &mut Vec<Effect>) -> Result<(), String> {
        match event {
            Event::VotersChanged(voting_status, position) => {
                self.on_voters_changed(voting_status, position)
            }
            Event::PeerResponse(hello) => self.on_peer_message(hello, true, effects),
            Event::PeerRequest(hello) => self.on_peer_message(hello, false, effects),
            Event::PeerUnresponsive => self.on_peer_unresponsive(effects),
            Event::Fenced { number, result } => self.on_fencing_result(number, result, effects),
            Event::Confirmed(user) => self.on_manual_confirmation(user, effects)?,
            Event::ProofWritten => {
                if self.phase == Phase::Deciding {
                    effects.push(Effect::ContinueAlone);
                }
            }
            Event::Leave => {
                if self.phase != Phase::Off {
                    self.phase = Phase::Leaving;
                }
            }
        }
        self.peer_responding &= self.phase == Phase::Fencing;
        self.has_inherited &= self.phase == Phase::Waiting;
        Ok(())
    }

    /// Returns what the next daemon inherits if this one crashes now.
    pub(crate) fn fencing_right(&self) -> Option<FencingRight> {
        let may_fence = matches!(
            self.phase,
            Phase::Together | Phase::Fencing | Phase::Deciding
        );
        (may_fence || self.has_inherited).then_some(FencingRight {
            membership_position: self.membership_position,
            peer: self.peer,
        })
    }

    /// Accepts the previous daemon's right, unless the log or a message of the peer may have outdated
    /// it. Returns whether it was accepted.
    pub(crate) fn inherit(&mut self, right: FencingRight) -> bool {
        self.has_inherited = self.phase == Phase::Waiting
            && self.peer.is_none()
            && self.membership_position == right.membership_position;
        if self.has_inherited {
            self.peer = right.peer;
        }
        self.has_inherited
    }

    /// Returns the current phase.
    pub fn phase(&self) -> Phase {
        self.phase
    }

    /// Returns the peer's incarnation, as of its latest message.
    pub fn peer_incarnation(&self) -> Option<u64> {
        self.peer
    }

    /// Returns the number of the pending fencing request if the peer has started responding again.
    pub(crate) fn withdrawable_request(&self) -> Option<u64> {
        self.peer_responding.then_some(self.target.1)
    }

    /// Returns whether a message must be dropped, as the network might drop it. A peer that restarts
    /// during its fencing thus waits until that is withdrawn or done: the device may yet kill it.
    pub(crate) fn withholds(&mut self, hello: Hello) -> bool {
        let has_restarted = self.phase == Phase::Fencing && self.target.0 != Some(hello.life);
        self.peer_responding |= has_restarted;
        has_restarted
    }

    /// Returns whether Raft may send messages, campaign and lead.
    pub fn is_raft_enabled(&self) -> bool {
        match self.phase {
            Phase::Off | Phase::Following | Phase::Together | Phase::Alone => true,
            Phase::Waiting
            | Phase::Fencing
            | Phase::Deciding
            | Phase::Superseded
            | Phase::Leaving => false,
        }
    }

    /// Returns the state that this node reports to its peer.
    pub fn hello(&self, term: u64) -> Hello {
        let state = match (self.phase, self.voting_status) {
            (Phase::Deciding, _) if !seeded(Bug::TwoNodeSilentDecision) => ReportedState::Deciding,
            (Phase::Leaving, _) => ReportedState::Leaving,
            (_, VotingStatus::Other) => ReportedState::Other,
            (_, VotingStatus::Both) => ReportedState::Both,
            (_, VotingStatus::Sole) => ReportedState::Sole,
            (_, VotingStatus::Outside) => ReportedState::Outside,
        };
        Hello {
            life: self.incarnation,
            state,
            membership_position: self.membership_position,
            term,
        }
    }

    /// Handles a change of the voters in the log.
    fn on_voters_changed(&mut self, voting_status: VotingStatus, position: LogPosition) {
        let before = std::mem::replace(&mut self.voting_status, voting_status);
        self.membership_position = position;
        if matches!(self.phase, Phase::Superseded | Phase::Leaving) {
            return;
        }
        self.phase = match (voting_status, self.phase) {
            (VotingStatus::Other, _) => Phase::Off,
            (VotingStatus::Sole, _) => Phase::Alone,
            (VotingStatus::Outside, _) => Phase::Following,
            // This node itself made the peer a voter again, and has been part of every majority
            // since.
            (VotingStatus::Both, Phase::Alone) => Phase::Together,
            (VotingStatus::Both, Phase::Off) if before == VotingStatus::Other => {
                match seeded(Bug::TwoNodeStartsAtOnce) {
                    true => Phase::Together,
                    false => Phase::Waiting,
                }
            }
            (VotingStatus::Both, phase) => phase,
        };
    }

    /// Handles a message from the peer. A response shows that the peer also hears this node. A
    /// request shows only that the peer is alive.
    fn on_peer_message(&mut self, hello: Hello, is_response: bool, effects: &mut Vec<Effect>) {
        self.fencing_failed = false;
        self.has_inherited &= hello.membership_position <= self.membership_position
            && !matches!(
                hello.state,
                ReportedState::Sole | ReportedState::Deciding | ReportedState::Other
            );
        let is_new_incarnation = self.peer.replace(hello.life) != Some(hello.life);
        let is_confirmation = is_response && hello.state != ReportedState::Leaving;
        self.is_peer_current = is_confirmation || (self.is_peer_current && !is_new_incarnation);
        match self.phase {
            Phase::Off | Phase::Deciding | Phase::Superseded | Phase::Leaving => return,
            Phase::Alone => return self.on_split_brain(hello, effects),
            // A request may have been delayed, so its content must not move this node to a phase in
            // which it may fence.
            Phase::Waiting | Phase::Following if !is_response => return,
            Phase::Fencing if self.target.0 == Some(hello.life) => {
                // Only a response shows that both directions work.
                if is_response {
                    self.peer_responding =
                        matches!(hello.state, ReportedState::Both | ReportedState::Outside);
                }
                return;
            }
            Phase::Fencing if seeded(Bug::TwoNodeLateShot) => return,
            Phase::Fencing => effects.push(Effect::Log(
                "the peer has restarted; ignoring the fencing attempt against its previous \
                 incarnation"
                    .into(),
            )),
            Phase::Waiting | Phase::Following | Phase::Together => {}
        }
        self.apply_peer_state(hello, is_new_incarnation, effects);
    }

    /// Updates the phase from the peer's reported state. Called only while this node is not the
    /// sole voter.
    fn apply_peer_state(
        &mut self,
        hello: Hello,
        is_new_incarnation: bool,
        effects: &mut Vec<Effect>,
    ) {
        if hello.state == ReportedState::Leaving {
            // Accept the peer's shutdown notice as proof that the peer is down, but only if this
            // node would also be allowed to fence the peer.
            if self.phase == Phase::Together && self.is_peer_current {
                self.declare_peer_dead(PeerDownProof::Left, effects);
            }
            return;
        }
        let newer = match seeded(Bug::TwoNodeAnyLog) {
            true => false,
            false => hello.membership_position > self.membership_position,
        };
        let next = match (self.voting_status, hello.state) {
            (VotingStatus::Outside, _)
            | (VotingStatus::Both, ReportedState::Sole | ReportedState::Both)
                if newer =>
            {
                Phase::Following
            }
            (VotingStatus::Outside, _) => Phase::Following,
            // The peer had started to make this node a voter again, but lost that membership entry
            // in a crash.
            (VotingStatus::Both, ReportedState::Sole)
                if self.phase == Phase::Waiting
                    && hello.membership_position < self.membership_position =>
            {
                Phase::Following
            }
            // One of the two lacks a change of the voters, which only Raft can deliver.
            (VotingStatus::Both, ReportedState::Other)
                if self.phase == Phase::Waiting && !seeded(Bug::TwoNodeWaitsForever) =>
            {
                Phase::Following
            }
            (VotingStatus::Both, ReportedState::Both | ReportedState::Outside) => Phase::Together,
            // The peer is about to continue alone: wait for the outcome, and do not fence.
            (VotingStatus::Both, ReportedState::Deciding) if self.phase == Phase::Waiting => {
                Phase::Waiting
            }
            (VotingStatus::Both, ReportedState::Deciding) => Phase::Following,
            // The message predates this node's return as a voter, or was sent outside two-node
            // mode. If the peer has a new incarnation, assume that its log is newer and follow it.
            (VotingStatus::Both, _) if is_new_incarnation && self.phase != Phase::Waiting => {
                Phase::Following
            }
            (VotingStatus::Both, _) if self.phase == Phase::Fencing => Phase::Following,
            _ => self.phase,
        };
        if next != self.phase {
            effects.push(Effect::Log(match next {
                Phase::Together => "contact with the peer established".into(),
                _ => "following the peer until both have the same voters".to_owned(),
            }));
        }
        self.phase = next;
    }

    /// Handles a split brain: both nodes are sole voters, which means that an operator wrongly
    /// confirmed a node as off.
    fn on_split_brain(&mut self, hello: Hello, effects: &mut Vec<Effect>) {
        if hello.state == ReportedState::Sole
            && hello.membership_position > self.membership_position
        {
            self.phase = Phase::Superseded;
            effects.push(Effect::Log(
                "stopping: both nodes became the sole voter and the peer did so more recently, \
                 so this node's data is obsolete; remove this node from the cluster, move its \
                 data directory aside and join again"
                    .into(),
            ));
        }
    }

    fn on_peer_unresponsive(&mut self, effects: &mut Vec<Effect>) {
        self.peer_responding = false;
        let may_fence = self.phase == Phase::Together || self.has_inherited;
        if !may_fence || self.voting_status != VotingStatus::Both {
            return;
        }
        let number = self.target.1 + 1;
        self.target = (self.peer, number);
        self.phase = Phase::Fencing;
        effects.push(Effect::Fence(number));
    }

    fn on_fencing_result(
        &mut self,
        number: u64,
        result: Result<PeerDownProof, String>,
        effects: &mut Vec<Effect>,
    ) {
        if self.phase != Phase::Fencing || self.target.1 != number {
            return;
        }
        match result {
            Ok(proof) => self.declare_peer_dead(proof, effects),
            Err(_) if seeded(Bug::TwoNodeUnknownIsDead) => {
                self.declare_peer_dead(PeerDownProof::Device("nobody".into()), effects);
            }
            Err(why) => {
                (self.phase, self.fencing_failed) = (Phase::Together, true);
                effects.push(Effect::Log(format!(
                    "the peer was not fenced, so this node will not continue alone: {why}"
                )));
            }
        }
    }

    fn on_manual_confirmation(
        &mut self,
        user: String,
        effects: &mut Vec<Effect>,
    ) -> Result<(), String> {
        match (self.phase, self.voting_status) {
            (Phase::Waiting | Phase::Fencing, VotingStatus::Both) => {
                self.declare_peer_dead(PeerDownProof::Human(user), effects);
                Ok(())
            }
            (Phase::Together, VotingStatus::Both) if self.fencing_failed => {
                self.declare_peer_dead(PeerDownProof::Human(user), effects);
                Ok(())
            }
            (Phase::Deciding | Phase::Alone, _) => Ok(()),
            (Phase::Off, _) => Err(
                "manual confirmation applies only to a cluster of two voters in two-node mode"
                    .into(),
            ),
            (Phase::Together, _) => Err(
                "the peer is responding, or did so a moment ago: no confirmation is needed".into(),
            ),
            (Phase::Following, _) | (_, VotingStatus::Outside) => Err(
                "the peer continued alone and has writes that this node lacks: start the peer \
                 instead"
                    .into(),
            ),
            (Phase::Waiting | Phase::Fencing | Phase::Superseded | Phase::Leaving, _) => {
                Err("this node cannot continue alone: see `crm cluster status`".into())
            }
        }
    }

    /// Records that the peer is dead. From now on, this node reports the state `Deciding` to its
    /// peer.
    fn declare_peer_dead(&mut self, proof: PeerDownProof, effects: &mut Vec<Effect>) {
        self.phase = Phase::Deciding;
        effects.push(Effect::Log(format!(
            "continuing alone after persisting the proof that the peer is down ({proof})"
        )));
        effects.push(Effect::WriteProof(proof));
        if seeded(Bug::TwoNodeActsBeforeDisk) {
            (self.voting_status, self.phase) = (VotingStatus::Sole, Phase::Alone);
        }
    }
}

/// Returns the term in which a node becomes the sole voter. It is higher than any term that either
/// node is known to have seen. The peer's actual term may be higher still, if the peer has
/// campaigned since the nodes lost contact. In that case the sole voter re-elects itself when it
/// learns of the peer's term.
pub fn next_term(mine: u64, peers: u64) -> u64 {
    match seeded(Bug::TwoNodeOldTerm) {
        true => mine,
        false => mine.max(peers) + 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hello(life: u64, state: ReportedState) -> Hello {
        Hello {
            life,
            state,
            membership_position: LogPosition::default(),
            term: 1,
        }
    }

    /// Returns the phase after a response of the peer's first incarnation and these events.
    fn phase_after(events: impl IntoIterator<Item = Event>) -> Phase {
        let mut machine = Machine::new(9);
        let contact = [
            Event::VotersChanged(VotingStatus::Both, LogPosition::default()),
            Event::PeerResponse(hello(1, ReportedState::Both)),
        ];
        for event in contact.into_iter().chain(events) {
            machine.step(event, &mut Vec::new()).unwrap();
        }
        machine.phase()
    }

    #[test]
    fn inherited_right_is_void_if_the_peer_may_have_continued_alone() {
        let phase = |index, request: Option<ReportedState>| {
            let (mut machine, mut effects) = (Machine::new(9), Vec::new());
            let seated = Event::VotersChanged(VotingStatus::Both, LogPosition::default());
            machine.step(seated, &mut effects).unwrap();
            machine.inherit(FencingRight {
                membership_position: LogPosition { term: 0, index },
                peer: Some(1),
            });
            let request = request.map(|it| Event::PeerRequest(hello(1, it)));
            for event in request.into_iter().chain([Event::PeerUnresponsive]) {
                machine.step(event, &mut effects).unwrap();
            }
            machine.phase()
        };
        assert_eq!(phase(0, None), Phase::Fencing);
        assert_eq!(phase(0, Some(ReportedState::Both)), Phase::Fencing);
        assert_eq!(phase(1, None), Phase::Waiting);
        assert_eq!(phase(0, Some(ReportedState::Sole)), Phase::Waiting);
        assert_eq!(phase(0, Some(ReportedState::Deciding)), Phase::Waiting);
    }

    #[test]
    fn raft_resumes_if_the_peer_responds_with_other_voters() {
        let position = |index| LogPosition { term: 1, index };
        for peers_index in [4, 5, 6] {
            let mut machine = Machine::new(9);
            let response = Hello {
                membership_position: position(peers_index),
                ..hello(1, ReportedState::Other)
            };
            for event in [
                Event::VotersChanged(VotingStatus::Both, position(5)),
                Event::PeerResponse(response),
                Event::PeerUnresponsive,
            ] {
                machine.step(event, &mut Vec::new()).unwrap();
            }
            assert!(machine.is_raft_enabled() && machine.fencing_right().is_none());
        }
    }

    #[test]
    fn shutdown_notice_is_void_once_the_peer_has_restarted() {
        let notice = hello(1, ReportedState::Leaving);
        for late in [Event::PeerRequest, Event::PeerResponse] {
            assert_eq!(phase_after([late(notice)]), Phase::Deciding);
            for new in [Event::PeerRequest, Event::PeerResponse] {
                let events = [
                    new(hello(2, ReportedState::Both)),
                    late(notice),
                    Event::PeerRequest(notice),
                ];
                assert_eq!(phase_after(events), Phase::Together);
            }
        }
    }
}
