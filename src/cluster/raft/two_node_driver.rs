//! Driver for the `two_node` state machine: exchanges states with the peer, persists proofs, and
//! restarts openraft with this node as the sole voter.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use openraft::EmptyNode;
use tokio::sync::mpsc;

use super::handle::{Inner, Raft, openraft_config};
use super::network::{Message, Reply, send_request};
use super::store::Write;
use super::two_node::{
    Effect, Event, Hello, LogPosition, Machine, PeerDownProof, Phase, ReportedState, TwoNodeRecord,
    TwoNodeStatus, VotingStatus,
};
use super::type_config::{RaftInstance, term_of};
use super::types::{Error, Member, MemberRole, Transport, TransportError};
use crate::clock::{self, Mono};
use crate::terms::NodeId;

mod polling;
mod succession;

use polling::PeerWatch;
pub(crate) use polling::{PeerVerdict, STALLED_DISK_MS};

/// How long the peer may be unresponsive before it is fenced. This initial value applies until
/// [`Raft::set_loss_timeout`] is called.
const INITIAL_LOSS_TIMEOUT_MS: u64 = 5_000;
/// A peer is made a voter again only if it responded within this time.
const RECENT_RESPONSE_MS: u64 = 1_000;

/// The terms that a manual confirmation skips. If it was wrong, the peer became the sole voter in a
/// term that this node has not seen, and this node must still count as the later one.
const CONFIRMATION_TERM_MARGIN: u64 = 100;

/// How long a poll or a shutdown notice waits for its response. Further polls are sent meanwhile.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a shutdown notice waits if the peer has no vote, and is probably down.
const COURTESY_NOTICE_TIMEOUT: Duration = Duration::from_secs(1);

/// A request from this module to the daemon.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TwoNodeRequest {
    /// Fence the peer, and report the result to [`Raft::peer_fenced`].
    Fence {
        /// Number of the fencing attempt.
        number: u64,
        /// The node to fence.
        peer: NodeId,
        /// Whether the peer was the leader. If both nodes are alive and try to fence each other,
        /// the leader has priority.
        led: bool,
    },
}

/// A peer loss after which this node became the sole voter. Only losses since this daemon started
/// are recorded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerLoss {
    /// Sequence number of the loss.
    pub number: u64,
    /// The dead peer.
    pub peer: NodeId,
    /// The source of the proof: the fence device, or a fixed text for a manual confirmation or a
    /// clean shutdown.
    pub by: String,
}

/// The two-node state machine and its shared state.
pub(super) struct TwoNode {
    protocol: Mutex<TwoNodeState>,
    /// Whether Raft traffic is allowed.
    gate: Arc<Gate>,
    /// When the peer last responded to a request.
    last_response: AtomicU64,
    /// How long the peer may be unresponsive before it is fenced.
    loss_timeout_ms: AtomicU64,
    effects: mpsc::UnboundedSender<Effect>,
    request_sender: mpsc::UnboundedSender<TwoNodeRequest>,
    request_receiver: Mutex<Option<mpsc::UnboundedReceiver<TwoNodeRequest>>>,
}

/// Which Raft traffic is allowed.
#[derive(Default)]
struct Gate {
    is_closed: AtomicBool,
    /// A sole voter's peer that has not denied being one too. The two logs would overwrite each other.
    rival: Mutex<Option<NodeId>>,
}

impl Gate {
    fn rival(&self) -> MutexGuard<'_, Option<NodeId>> {
        self.rival.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn admits(&self, node: NodeId) -> bool {
        !self.is_closed.load(Ordering::SeqCst) && *self.rival() != Some(node)
    }
}

/// Which nodes are shutting down, if this one is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Departure {
    None,
    ThisNode,
    Both,
}

struct TwoNodeState {
    machine: Machine,
    peer: Option<NodeId>,
    /// The peer's id and whether two-node mode is on, as last persisted. Both survive a crash.
    persisted: (Option<NodeId>, bool),
    /// This node's voting status according to the log, whether or not two-node mode is on.
    voting_status: (VotingStatus, LogPosition),
    peers_term: u64,
    /// Whether the peer was the leader when it was last heard.
    peer_was_leader: bool,
    failed: Option<(Mono, String)>,
    proof: Option<PeerDownProof>,
    /// Number of proofs written so far.
    losses: u64,
    /// How often the peer's incarnation has changed.
    peer_restarts: u64,
    /// Number of requests sent to the peer.
    sent: u64,
    /// The number of the latest request that was answered. Responses to earlier ones are outdated.
    answered: u64,
    departure: Departure,
    watch: PeerWatch,
    succession: Option<succession::SuccessionFile>,
}

impl TwoNode {
    /// `random` determines this daemon's incarnation.
    pub(super) fn new(
        record: Option<TwoNodeRecord>,
        random: uuid::Uuid,
    ) -> (Self, mpsc::UnboundedReceiver<Effect>) {
        if let Some(record) = record.filter(|record| !record.alone) {
            tracing::warn!(
                peer = %record.peer,
                "ignoring the stored proof that node {} was down ({}): this node stopped before it \
                 became the sole voter, and the peer may since have run as the sole voter",
                record.peer,
                record.proof
            );
        }
        let (effects, effect_queue) = mpsc::unbounded_channel();
        let (request_sender, request_receiver) = mpsc::unbounded_channel();
        let (high, low) = random.as_u64_pair();
        let protocol = TwoNodeState {
            machine: Machine::new(high ^ low),
            peer: None,
            persisted: (None, false),
            voting_status: (VotingStatus::Other, LogPosition::default()),
            peers_term: 0,
            peer_was_leader: false,
            failed: None,
            proof: None,
            losses: 0,
            peer_restarts: 0,
            sent: 0,
            answered: 0,
            departure: Departure::None,
            watch: PeerWatch::default(),
            succession: None,
        };
        let two_node = Self {
            protocol: Mutex::new(protocol),
            gate: Arc::default(),
            last_response: AtomicU64::new(Mono::now().0),
            loss_timeout_ms: AtomicU64::new(INITIAL_LOSS_TIMEOUT_MS),
            effects,
            request_sender,
            request_receiver: Mutex::new(Some(request_receiver)),
        };
        (two_node, effect_queue)
    }

    /// Returns whether Raft may send messages, campaign and lead.
    pub(super) fn is_raft_enabled(&self) -> bool {
        !self.gate.is_closed.load(Ordering::SeqCst)
    }

    /// Returns whether Raft may exchange messages with this node.
    pub(super) fn admits(&self, node: NodeId) -> bool {
        self.gate.admits(node)
    }

    /// Returns the phase of the state machine.
    pub(super) fn phase(&self) -> Phase {
        self.lock_state().machine.phase()
    }

    /// Returns a transport that blocks all traffic while [`Self::is_raft_enabled`] is false.
    pub(super) fn gated_transport(&self, ungated_transport: &Arc<dyn Transport>) -> GatedTransport {
        GatedTransport {
            ungated_transport: Arc::clone(ungated_transport),
            gate: Arc::clone(&self.gate),
        }
    }

    fn lock_state(&self) -> MutexGuard<'_, TwoNodeState> {
        self.protocol.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Steps the state machine, then enables or disables Raft traffic while the lock is still held.
    fn step(&self, protocol: &mut TwoNodeState, event: Event) -> Result<(), String> {
        let before = protocol.machine.phase();
        let mut effects = Vec::new();
        let is_peer_sole = match &event {
            Event::PeerRequest(hello) | Event::PeerResponse(hello) => {
                Some(hello.state == ReportedState::Sole)
            }
            _ => None,
        };
        let result = protocol.machine.step(event, &mut effects);
        let now = protocol.machine.phase();
        if now != before || is_peer_sole.is_some() {
            let is_rival = now == Phase::Alone && is_peer_sole != Some(false);
            *self.gate.rival() = protocol.peer.filter(|_| is_rival);
        }
        let is_closed = !protocol.machine.is_raft_enabled();
        self.gate.is_closed.store(is_closed, Ordering::SeqCst);
        if now != before {
            tracing::info!("the two-node phase changed from {before:?} to {now:?}");
            protocol.update_succession();
        }
        if now == Phase::Together && before != Phase::Fencing {
            self.last_response
                .fetch_max(Mono::now().0, Ordering::Relaxed);
        }
        for effect in effects {
            // The task that executes effects lives as long as Raft.
            let _ = self.effects.send(effect);
        }
        result
    }
}

/// See [`TwoNode::gated_transport`].
pub(super) struct GatedTransport {
    ungated_transport: Arc<dyn Transport>,
    gate: Arc<Gate>,
}

#[async_trait::async_trait]
impl Transport for GatedTransport {
    async fn raft(&self, to: NodeId, message: Vec<u8>) -> Result<Vec<u8>, TransportError> {
        let blocked = || TransportError::Unreachable {
            to,
            why: "this node is waiting for its peer".into(),
        };
        if !self.gate.admits(to) {
            return Err(blocked());
        }
        let response = self.ungated_transport.raft(to, message).await;
        // Discard a response that arrives after Raft traffic was blocked.
        if !self.gate.admits(to) {
            return Err(TransportError::Lost {
                to,
                why: "this node is waiting for its peer".into(),
            });
        }
        response
    }

    fn members(&self, members: &BTreeMap<NodeId, Member>) {
        self.ungated_transport.members(members);
    }
}

impl Raft {
    /// Returns the receiver of this module's requests to the daemon. Can be taken only once.
    pub fn take_two_node_requests(&self) -> Option<mpsc::UnboundedReceiver<TwoNodeRequest>> {
        let request_receiver = &self.inner.two_node.request_receiver;
        request_receiver
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take()
    }

    /// Sets how long the peer may be unresponsive in two-node mode before it is fenced (default 5
    /// s). The wait is never shorter than a Raft lease plus an election timeout.
    pub fn set_loss_timeout(&self, timeout: Duration) {
        let ms = u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX);
        let two_node = &self.inner.two_node;
        two_node.loss_timeout_ms.store(ms, Ordering::Relaxed);
    }

    /// Returns the number of the pending [`TwoNodeRequest::Fence`] if the peer has started
    /// responding again, or has restarted. The caller should cancel the request if that is
    /// still possible, and then report the request to [`Self::peer_fenced`] as failed.
    pub fn withdrawable_fencing(&self) -> Option<u64> {
        let protocol = self.inner.two_node.lock_state();
        (protocol.machine.withdrawable_request()).filter(|_| !protocol.watch.blocks_recovery)
    }

    /// Returns the peer, and how often this node has heard from another of its incarnations.
    /// Returns `None` outside two-node mode.
    #[doc(hidden)]
    pub fn peer_restarts(&self) -> Option<(NodeId, u64)> {
        let protocol = self.inner.two_node.lock_state();
        let is_enabled = protocol.machine.phase() != Phase::Off;
        is_enabled.then_some((protocol.peer?, protocol.peer_restarts))
    }

    /// Reports the result of fencing the peer: the device or user that fenced it, or the reason why
    /// fencing may have failed. `human` is true for a manual confirmation.
    pub fn peer_fenced(&self, number: u64, result: Result<String, String>, human: bool) {
        let proof = |by| match human {
            true => PeerDownProof::Human(by),
            false => PeerDownProof::Device(by),
        };
        let result = result.map(proof);
        let two_node = &self.inner.two_node;
        let mut protocol = two_node.lock_state();
        protocol.failed = result.as_ref().err().map(|why| (Mono::now(), why.clone()));
        // This event is never rejected.
        let _ = two_node.step(&mut protocol, Event::Fenced { number, result });
    }

    /// Handles an operator's confirmation that the peer is off and has not run as the sole voter
    /// since the last contact.
    ///
    /// # Errors
    /// Explains why the confirmation does not apply and what to do instead.
    pub fn confirm_peer_down(&self, peer: NodeId, user: &str) -> Result<(), String> {
        let two_node = &self.inner.two_node;
        let mut protocol = two_node.lock_state();
        if protocol.peer != Some(peer) {
            return Err(
                "manual confirmation applies only to a cluster of two voters in two-node mode"
                    .into(),
            );
        }
        two_node.step(&mut protocol, Event::Confirmed(user.into()))
    }

    /// Call this when a shutdown begins. From then on, the peer's shutdown notice does not make this
    /// node the sole voter, which would not wait for the peer at its next start.
    #[doc(hidden)]
    pub fn begin_shutdown(&self) {
        self.inner.two_node.lock_state().departure = Departure::ThisNode;
    }

    /// Tells the peer that this node is shutting down, so that it need not be fenced. Call this
    /// after all managed resources have been moved away.
    pub async fn leave(&self) {
        let inner = &self.inner;
        let (peer, limit) = {
            let mut protocol = inner.two_node.lock_state();
            let limit = match protocol.machine.phase() {
                Phase::Together if protocol.departure != Departure::Both => RESPONSE_TIMEOUT,
                _ => COURTESY_NOTICE_TIMEOUT,
            };
            let _ = inner.two_node.step(&mut protocol, Event::Leave);
            let is_leaving = protocol.machine.phase() == Phase::Leaving;
            (protocol.peer.filter(|_| is_leaving), limit)
        };
        if let Some(peer) = peer {
            let _ = tokio::time::timeout(limit, inner.send_hello(peer)).await;
        }
    }

    /// Returns the two-node status, or `None` if two-node mode is off.
    pub fn two_node(&self) -> Option<TwoNodeStatus> {
        let two_node = &self.inner.two_node;
        let protocol = two_node.lock_state();
        let phase = protocol.machine.phase();
        let last_response = Mono(two_node.last_response.load(Ordering::Relaxed));
        (phase != Phase::Off).then(|| TwoNodeStatus {
            phase,
            peer: protocol.peer.unwrap_or(self.inner.me),
            silent_ms: Mono::now().since(last_response),
            failure: protocol.failed.as_ref().map(|(_, why)| why.clone()),
            proof: protocol.proof.as_ref().map(ToString::to_string),
        })
    }

    /// Returns the lost peer and the proof of its death while this node is alone. Returns `None`
    /// once a message from a new incarnation of the peer arrives.
    pub fn lost_peer(&self) -> Option<PeerLoss> {
        let protocol = self.inner.two_node.lock_state();
        let proof = protocol.proof.as_ref()?;
        let alone = protocol.machine.phase() == Phase::Alone;
        alone.then_some(())?;
        Some(PeerLoss {
            number: protocol.losses,
            peer: protocol.peer?,
            by: proof.actor().to_owned(),
        })
    }
}

/// Executes the state machine's effects, and feeds it the peer's state.
pub(super) async fn run(inner: Arc<Inner>, mut effect_queue: mpsc::UnboundedReceiver<Effect>) {
    let mut stop = inner.stop.subscribe();
    let interval_ms = inner.config.timing.heartbeat_ms;
    let mut tick = tokio::time::interval(Duration::from_millis(interval_ms));
    tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut last = Mono::now();
    let mut state = inner.machine.state();
    loop {
        // A larger cluster has no peer to poll until its members change.
        let is_larger = {
            let state = state.borrow_and_update();
            state.members.values().filter(|it| it.role.votes()).count() > 2
        };
        let is_idle = is_larger && inner.two_node.lock_state().machine.phase() == Phase::Off;
        let effect = tokio::select! {
            biased;
            effect = effect_queue.recv() => match effect {
                Some(effect) => Some(effect),
                None => return,
            },
            _ = tick.tick(), if !is_idle => None,
            Ok(()) = state.changed(), if is_idle => {
                last = Mono::now();
                continue;
            }
            _ = stop.wait_for(|stop| *stop) => return,
        };
        if let Some(effect) = effect {
            inner.perform_effect(effect).await;
            continue;
        }
        let now = Mono::now();
        // While this loop was stalled, it could not poll the peer, so the stall does not count
        // toward the loss timeout.
        let gap_ms = now.since(std::mem::replace(&mut last, now));
        let stalled_ms = if gap_ms > inner.min_peer_timeout_ms() / 2 {
            gap_ms
        } else {
            0
        };
        inner.poll_peer(now, stalled_ms);
    }
}

impl Inner {
    /// Derives this node's voting status from the log, and passes any change to the state machine.
    pub(super) fn update_voting_status(&self) {
        if self.instances.generation() % 2 == 1 {
            return;
        }
        let metrics = self.metrics();
        let state = self.state.borrow().clone();
        let votes: Vec<&Member> = state.members.values().filter(|m| m.role.votes()).collect();
        let peer = match votes[..] {
            [a, b] if [a, b].iter().all(|m| m.role == MemberRole::Voter) => [a.id, b.id]
                .into_iter()
                .find(|id| *id != self.me)
                .filter(|_| a.id == self.me || b.id == self.me),
            _ => None,
        };
        let stored = &metrics.membership_config;
        let position = stored
            .log_id()
            .map_or(LogPosition::default(), |id| LogPosition {
                term: term_of(&id),
                index: id.index,
            });
        let voters: BTreeSet<NodeId> = stored.membership().voter_ids().collect();
        if voters.is_empty() {
            return; // A newly started openraft instance has no metrics yet.
        }
        let voting_status = match peer {
            None => VotingStatus::Other,
            Some(peer) if voters.iter().any(|id| *id != self.me && *id != peer) => {
                VotingStatus::Other
            }
            Some(peer) => match (voters.contains(&self.me), voters.contains(&peer)) {
                (true, true) => VotingStatus::Both,
                (true, false) => VotingStatus::Sole,
                (false, true) => VotingStatus::Outside,
                (false, false) => VotingStatus::Other,
            },
        };
        let mut protocol = self.two_node.lock_state();
        let now = match state.two_node {
            true => (voting_status, position),
            false => (VotingStatus::Other, position),
        };
        let previous = (
            protocol.voting_status,
            protocol.machine.phase() == Phase::Off,
        );
        protocol.peer = peer;
        if std::mem::replace(&mut protocol.persisted, (peer, state.two_node)) != protocol.persisted
        {
            // The commit index is normally persisted only with the next write, which may never
            // come. Persist it now, so that this node knows which peer to wait for if it restarts
            // while the peer is down.
            self.store.write(Write::Committed, Box::new(|_| {}));
        }
        protocol.voting_status = (voting_status, position);
        if previous == ((voting_status, position), now.0 == VotingStatus::Other) {
            return;
        }
        // This event is never rejected.
        let _ = self
            .two_node
            .step(&mut protocol, Event::VotersChanged(now.0, now.1));
    }

    /// Returns whether node `id` responded recently; always true outside two-node mode. An
    /// unresponsive peer is not made a voter, since every write would then wait for it.
    pub(super) fn has_responded_recently(&self, id: NodeId) -> bool {
        let protocol = self.two_node.lock_state();
        let last_response = Mono(self.two_node.last_response.load(Ordering::Relaxed));
        protocol.machine.phase() == Phase::Off
            || protocol.peer != Some(id)
            || Mono::now().since(last_response) < RECENT_RESPONSE_MS
    }

    fn own_hello(&self, protocol: &TwoNodeState) -> Hello {
        let term = self.log.highest_term().load(Ordering::SeqCst);
        let hello = protocol.machine.hello(term);
        let written =
            self.log.disk_progress().durable_index() >= Some(protocol.voting_status.1.index);
        if protocol.machine.phase() != Phase::Off {
            return match written {
                true => hello,
                false => hello.before_durable(),
            };
        }
        // Two-node mode is off here, but the peer may already have applied the entry that enables
        // it, so report the real voting status.
        let (voting_status, position) = protocol.voting_status;
        let state = match voting_status {
            VotingStatus::Other => ReportedState::Other,
            VotingStatus::Both => ReportedState::Both,
            VotingStatus::Sole => ReportedState::Sole,
            VotingStatus::Outside => ReportedState::Outside,
        };
        Hello {
            state,
            membership_position: position,
            ..hello
        }
    }

    /// Handles the peer's request for this node's state.
    pub(super) fn handle_hello(&self, from: NodeId, hello: Hello) -> Reply {
        self.update_voting_status();
        let mut protocol = self.two_node.lock_state();
        if protocol.peer == Some(from) {
            protocol.record_sign_of_life(Mono::now());
            if protocol.machine.withholds(hello) {
                // The silence of the previous incarnation is no reason to fence this one.
                self.two_node
                    .last_response
                    .fetch_max(Mono::now().0, Ordering::Relaxed);
                return Reply::Refused("a fence device may still act".into());
            }
            self.record_peer_hello(&mut protocol, Event::PeerRequest(hello), hello);
        }
        Reply::Hello(self.own_hello(&protocol))
    }

    fn record_peer_hello(&self, protocol: &mut TwoNodeState, event: Event, hello: Hello) {
        protocol.peers_term = protocol.peers_term.max(hello.term);
        if protocol.departure != Departure::None {
            // The protocol tolerates the loss of any message.
            if hello.state == ReportedState::Leaving {
                protocol.departure = Departure::Both;
                return;
            }
            protocol.departure = Departure::ThisNode;
        }
        let incarnation = protocol.machine.peer_incarnation();
        let is_request = matches!(event, Event::PeerRequest(_));
        let _ = self.two_node.step(protocol, event);
        protocol.watch.restarted_at.take_if(|_| is_request);
        if protocol.machine.peer_incarnation() == incarnation {
            return;
        }
        protocol.peer_restarts += 1;
        let is_missed = incarnation.is_some() && protocol.machine.phase() == Phase::Together;
        protocol.watch.restarted_at = (is_missed && !is_request).then(Mono::now);
        if protocol.machine.phase() == Phase::Alone {
            protocol.proof = None;
        }
    }

    /// Requests the peer's state. Returns false if there is no response.
    async fn send_hello(&self, peer: NodeId) -> bool {
        let (request, number) = {
            let mut protocol = self.two_node.lock_state();
            protocol.sent += 1;
            (self.own_hello(&protocol), protocol.sent)
        };
        let message = Message::Hello(request);
        let Ok(reply) = send_request(self.ungated_transport.as_ref(), peer, &message, &[]).await
        else {
            return false;
        };
        let Reply::Hello(hello) = reply else {
            self.two_node.lock_state().record_sign_of_life(Mono::now());
            return false;
        };
        self.update_voting_status();
        let mut protocol = self.two_node.lock_state();
        self.two_node
            .last_response
            .fetch_max(Mono::now().0, Ordering::Relaxed);
        if number > protocol.answered && !protocol.machine.withholds(hello) {
            protocol.answered = number;
            self.record_peer_hello(&mut protocol, Event::PeerResponse(hello), hello);
        }
        true
    }

    async fn perform_effect(self: &Arc<Self>, effect: Effect) {
        match effect {
            Effect::Log(text) => tracing::warn!("two-node mode: {text}"),
            Effect::Fence(number) => {
                let (peer, led) = {
                    let protocol = self.two_node.lock_state();
                    (protocol.peer, protocol.peer_was_leader)
                };
                let Some(peer) = peer else { return };
                tracing::warn!(%peer, "node {peer} is not responding");
                let _ =
                    self.two_node
                        .request_sender
                        .send(TwoNodeRequest::Fence { number, peer, led });
            }
            Effect::WriteProof(proof) => {
                let record = self.build_two_node_record(&proof, false);
                match self.store.write_wait(Write::Proof(record)).await {
                    Ok(()) => {
                        let mut protocol = self.two_node.lock_state();
                        protocol.proof = Some(proof);
                        protocol.losses += 1;
                        let _ = self.two_node.step(&mut protocol, Event::ProofWritten);
                    }
                    Err(e) => {
                        tracing::error!(
                            error = %e,
                            "failed to persist the proof that the peer is down: {e}"
                        )
                    }
                }
            }
            Effect::ContinueAlone => {
                if let Err(e) = self.continue_alone().await {
                    tracing::error!(error = %e, "failed to continue as the sole voter: {e}");
                    self.instances.finish_restart(None);
                }
            }
        }
    }

    fn build_two_node_record(&self, proof: &PeerDownProof, alone: bool) -> TwoNodeRecord {
        TwoNodeRecord {
            peer: self.two_node.lock_state().peer.unwrap_or(self.me),
            proof: proof.clone(),
            at_s: clock::wall_s(),
            alone,
        }
    }

    /// Stops openraft, persists the decision to continue alone, and restarts openraft.
    async fn continue_alone(self: &Arc<Self>) -> Result<(), Error> {
        let (peers_term, proof) = {
            let protocol = self.two_node.lock_state();
            (protocol.peers_term, protocol.proof.clone())
        };
        let Some(proof) = proof else {
            return Err(Error::Refused("no proof that the peer is down".into()));
        };
        let peers_term = match proof {
            PeerDownProof::Human(_) => {
                peers_term.max(self.log.highest_term().load(Ordering::SeqCst))
                    + CONFIRMATION_TERM_MARGIN
            }
            _ => peers_term,
        };
        self.instances.begin_restart();
        let old = self.core();
        if let Err(e) = old.shutdown().await {
            tracing::warn!(error = %e, "failed to stop Raft cleanly: {e}");
        }
        // Keep replicating to all nodes; the peer only loses its vote.
        let nodes: BTreeMap<NodeId, EmptyNode> = old
            .metrics()
            .borrow()
            .membership_config
            .membership()
            .nodes()
            .map(|(id, node)| (*id, node.clone()))
            .collect();
        let membership = openraft::Membership::new(vec![BTreeSet::from([self.me])], nodes);
        let record = self.build_two_node_record(&proof, true);
        let position = self
            .log
            .force_sole_voter(membership, self.me, peers_term, record)
            .await?;
        let core = RaftInstance::new(
            self.me,
            Arc::new(openraft_config(&self.config)?),
            self.connections.clone(),
            self.log.clone(),
            self.machine.clone_for_restart(),
        )
        .await
        .map_err(|e| Error::Stopped(e.to_string()))?;
        tracing::warn!(
            term = term_of(&position),
            "this node is the sole voter as of entry {} in term {}",
            position.index,
            term_of(&position)
        );
        self.instances.finish_restart(Some(core));
        self.update_voting_status();
        Ok(())
    }
}
