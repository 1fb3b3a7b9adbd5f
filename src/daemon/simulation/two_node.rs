//! Simulates two-node mode (no witness). Runs the production state machine from `raft/two_node` on
//! the Raft model, with lost and delayed messages, unreliable fence devices and slow disks. This
//! module replaces the tokio and openraft driver in `raft/survivor`.

use super::raft::Entry;
use super::world::{DaemonEvent, NetMessage, World};
use crate::node;
use crate::raft::two_node::{
    Effect, Event, Hello, LogPosition, Machine, PeerDownProof, Phase, VotingStatus,
};
use crate::raft::{PeerLoss, Timing, TwoNodeRequest};
use crate::terms::NodeId;

/// Delay before a failed fencing is retried.
const FENCE_RETRY_MS: u64 = 5_000;
/// A peer regains its vote only if it has responded within this time.
const PEER_RESPONSIVE_MS: u64 = 1_000;
/// Maximum number of log entries by which a learner may lag the leader and still regain its vote.
const MAX_LEARNER_LAG: usize = 100;

/// A node's state for two-node mode, kept in addition to its Raft state. It exists only in two-node
/// scenarios.
#[derive(Debug)]
pub(super) struct TwoNode {
    machine: Machine,
    /// The unique incarnation of this daemon.
    incarnation: u64,
    /// When Raft last heard from the peer, and when the peer last responded.
    heard_at: u64,
    responded_at: u64,
    checked_at: u64,
    peer_term: u64,
    /// Whether the peer was the leader when it was last heard from.
    led: bool,
    failed_at: Option<u64>,
    proof: Option<PeerDownProof>,
    losses: u64,
}

impl TwoNode {
    pub(super) fn new(incarnation: u64, now: u64) -> Self {
        Self {
            machine: Machine::new(incarnation),
            incarnation,
            heard_at: now,
            responded_at: now,
            checked_at: now,
            peer_term: 0,
            led: false,
            failed_at: None,
            proof: None,
            losses: 0,
        }
    }

    /// Returns this node's phase.
    pub(super) fn phase(&self) -> Phase {
        self.machine.phase()
    }
}

/// A hello request or response between the two nodes.
#[derive(Debug, Clone, Copy)]
pub(super) struct HelloMessage {
    hello: Hello,
    /// For a response: the incarnation that sent the request, and the time at which it was sent.
    in_reply_to: Option<(u64, u64)>,
    sent_at: u64,
}

fn peer_timeout_ms(timing: &Timing) -> u64 {
    timing.lease_ms + timing.election_ms
}

impl World {
    /// Returns a node's voting status according to the newest membership entry in its log, and the
    /// position of that entry.
    fn voter_role(&self, n: usize) -> (VotingStatus, LogPosition) {
        let raft = &self.nodes[n].raft;
        let me = self.nodes[n].id;
        let (position, voters) = (raft.voters_since(), raft.voters());
        let others = voters.iter().any(|id| *id != me);
        let voter_role = match (voters.contains(&me), others) {
            (true, true) => VotingStatus::Both,
            (true, false) => VotingStatus::Sole,
            (false, _) => VotingStatus::Outside,
        };
        let position = LogPosition {
            term: position.0,
            index: position.1 as u64,
        };
        (voter_role, position)
    }

    /// Builds a node's hello message.
    fn build_hello(&self, n: usize) -> Option<Hello> {
        let raft = &self.nodes[n].raft;
        let mut hello = self.nodes[n].two_node.as_ref()?.machine.hello(raft.term);
        if !raft.voters_are_on_disk() {
            hello = hello.before_durable();
        }
        Some(hello)
    }

    /// Notifies the state machine if the node's role in the voter set has changed.
    pub(super) fn update_voter_role(&mut self, n: usize) {
        if self.nodes[n].two_node.is_none() {
            return;
        }
        let voter_role = self.voter_role(n);
        if self.nodes[n].voter_role != Some(voter_role) {
            self.nodes[n].voter_role = Some(voter_role);
            self.step_two_node(n, Event::Seated(voter_role.0, voter_role.1));
        }
    }

    fn step_two_node(&mut self, n: usize, event: Event) {
        let now = self.now;
        let Some(two) = &mut self.nodes[n].two_node else {
            return;
        };
        let before = two.machine.phase();
        let mut effects = Vec::new();
        // Only a manual confirmation can be rejected, and the simulation sends none.
        let _ = two.machine.step(event, &mut effects);
        let after = two.machine.phase();
        if after == Phase::Together && before != Phase::Fencing {
            two.responded_at = now;
        }
        let is_disabled = !two.machine.is_raft_enabled();
        self.nodes[n].raft.is_disabled = is_disabled;
        if before != after {
            self.nodes[n].idle_until = 0;
            self.trace(format_args!("{} two nodes: {before:?} -> {after:?}", n + 1));
        }
        for effect in effects {
            match effect {
                Effect::Say(text) => self.trace(format_args!("{} logs: {text}", n + 1)),
                Effect::Fence(number) => {
                    self.schedule_daemon_event(n, 1, DaemonEvent::FencePeer(number))
                }
                Effect::WriteProof(proof) => {
                    let after = self.fsync_ms();
                    self.schedule_daemon_event(n, after, DaemonEvent::ProofWritten(proof));
                }
                Effect::GoOnAlone => {
                    let after = self.fsync_ms();
                    self.schedule_daemon_event(n, after, DaemonEvent::BecomeSoleVoter);
                }
            }
        }
    }

    /// Fences the peer on Raft's request.
    pub(super) fn fence_peer(&mut self, n: usize, number: u64) {
        let (peer, two) = (self.nodes[1 - n].id, self.nodes[n].two_node.as_ref());
        let led = two.is_some_and(|two| two.led);
        self.trace(format_args!(
            "{} requests fencing of its peer, attempt {number}",
            n + 1
        ));
        let request = TwoNodeRequest::Fence { number, peer, led };
        self.step_node(n, node::Event::Want(request));
    }

    /// Handles the result of a fencing operation that Raft requested.
    pub(super) fn on_peer_fenced(
        &mut self,
        n: usize,
        number: u64,
        result: Result<String, String>,
        human: bool,
    ) {
        let now = self.now;
        if let Some(two) = &mut self.nodes[n].two_node {
            two.failed_at = result.is_err().then_some(now);
        }
        let proof = |by| match human {
            true => PeerDownProof::Human(by),
            false => PeerDownProof::Device(by),
        };
        let result = result.map(proof);
        self.step_two_node(n, Event::Fenced { number, result });
    }

    pub(super) fn on_proof_written(&mut self, n: usize, proof: PeerDownProof) {
        if let Some(two) = &mut self.nodes[n].two_node {
            (two.proof, two.losses) = (Some(proof), two.losses + 1);
        }
        self.step_two_node(n, Event::ProofWritten);
    }

    /// Restarts Raft as the sole voter once the decision is persisted.
    pub(super) fn continue_as_sole_voter(&mut self, n: usize) {
        let (now, jitter) = (self.now, self.random_below(40));
        let Some(two) = &self.nodes[n].two_node else {
            return;
        };
        let peer_term = two.peer_term;
        self.nodes[n].raft.become_sole_voter(now, jitter, peer_term);
        self.trace(format_args!("{} is the sole voter", n + 1));
        self.check_single_sole_voter(n);
        self.update_voter_role(n);
    }

    /// Sends a hello to the peer and checks whether it has timed out.
    pub(super) fn two_node_tick(&mut self, n: usize) {
        let (now, timing) = (self.now, Timing::default());
        let Some(two) = &mut self.nodes[n].two_node else {
            return;
        };
        if now < two.checked_at + timing.heartbeat_ms {
            return;
        }
        // If this node's tick was stalled, the node could not receive responses, so it must not
        // declare that the peer has timed out.
        if now - two.checked_at > peer_timeout_ms(&timing) / 2 {
            two.responded_at = now;
        }
        two.checked_at = now;
        self.update_voter_role(n);
        let Some(hello) = self.build_hello(n) else {
            return;
        };
        let message = HelloMessage {
            hello,
            in_reply_to: None,
            sent_at: now,
        };
        self.send(n, 1 - n, NetMessage::Hello(message));
        let leads = self.nodes[n].raft.leader() == Some(self.nodes[1 - n].id);
        let Some(two) = &mut self.nodes[n].two_node else {
            return;
        };
        if now < two.responded_at.max(two.heard_at) + peer_timeout_ms(&timing) {
            two.led = leads;
            if two.phase() == Phase::Together {
                two.failed_at = None;
            }
        } else if two.failed_at.is_none_or(|at| now >= at + FENCE_RETRY_MS) {
            self.step_two_node(n, Event::Silent);
        }
        self.restore_peer_vote(n);
    }

    /// If this node is the leader and the sole voter, restores the peer's vote once the peer is
    /// responsive and has caught up.
    fn restore_peer_vote(&mut self, n: usize) {
        let (me, peer) = (self.nodes[n].id, self.nodes[1 - n].id);
        let raft = &self.nodes[n].raft;
        let fresh = (self.nodes[n].two_node.as_ref()).is_some_and(|two| {
            two.phase() == Phase::Alone && self.now < two.responded_at + PEER_RESPONSIVE_MS
        });
        let near = raft
            .match_index(peer)
            .is_some_and(|has| has + MAX_LEARNER_LAG >= raft.log.len());
        if fresh && near && raft.leadership().mine && raft.voters() == [me] {
            let mut both = vec![me, peer];
            both.sort();
            let mut out = Vec::new();
            self.nodes[n].raft.propose(Entry::voters(both), &mut out);
            self.handle_raft_output(n, out);
            self.update_voter_role(n);
        }
    }

    /// Handles a hello request or response from the peer.
    pub(super) fn on_hello(&mut self, n: usize, from: NodeId, message: HelloMessage) {
        let now = self.now;
        self.update_voter_role(n);
        let Some(two) = &mut self.nodes[n].two_node else {
            return;
        };
        if let Some((incarnation, sent_at)) = message.in_reply_to {
            // Ignore stale responses, and responses to a request from another incarnation of this
            // node.
            if incarnation != two.incarnation || now >= sent_at + Timing::default().lease_ms {
                return;
            }
            two.responded_at = now;
        }
        two.peer_term = two.peer_term.max(message.hello.term);
        let dead = two.machine.peer_incarnation();
        let event = match message.in_reply_to {
            Some(_) => Event::Answered(message.hello),
            None => Event::Asked(message.hello),
        };
        self.step_two_node(n, event);
        if let Some(two) = &mut self.nodes[n].two_node
            && two.phase() == Phase::Alone
            && two.machine.peer_incarnation() != dead
        {
            two.proof = None;
        }
        if message.in_reply_to.is_none()
            && let Some(hello) = self.build_hello(n)
        {
            let response = HelloMessage {
                hello,
                in_reply_to: Some((message.hello.life, message.sent_at)),
                sent_at: now,
            };
            self.send(n, from.0 as usize - 1, NetMessage::Hello(response));
        }
    }

    /// Records that Raft heard from the peer.
    pub(super) fn record_peer_contact(&mut self, n: usize) {
        let now = self.now;
        if let Some(two) = &mut self.nodes[n].two_node {
            two.heard_at = now;
        }
    }

    /// In two-node mode, returns the lost peer if this node is running as the sole voter.
    pub(super) fn lost_peer(&self, n: usize) -> Option<PeerLoss> {
        let two = self.nodes[n].two_node.as_ref()?;
        let by = two.proof.as_ref()?.actor().to_owned();
        (two.phase() == Phase::Alone).then(|| PeerLoss {
            number: two.losses,
            peer: self.nodes[1 - n].id,
            by,
        })
    }

    /// Checks that the two nodes are never both recorded as the sole voter on their disks, whether
    /// or not they are up.
    fn check_single_sole_voter(&mut self, n: usize) {
        let peer = &self.nodes[1 - n];
        if peer.raft.voters_on_disk() == [peer.id] {
            let (at, other) = (self.now, peer.name.clone());
            self.checks.record_violation(format!(
                "S7: h{} became the sole voter at {at}, but so did {other}",
                n + 1
            ));
        }
    }
}
