//! Polls the peer, and decides when it has been unresponsive for too long.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::{Departure, Event, Inner, Mono, NodeId, Phase, RESPONSE_TIMEOUT, Raft, TwoNodeState};

/// Delay before retrying a failed fencing attempt.
const FENCING_RETRY_DELAY_MS: u64 = 5_000;
/// A disk counts as stalled after this long. Its node then fences nobody.
pub(crate) const STALLED_DISK_MS: u64 = 5_000;

/// What the peer's heartbeats show. It affects only when the peer is fenced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PeerVerdict {
    Unknown,
    /// The peer was alive at this time, and no recovery waited for it.
    AliveAt(Mono),
    /// A recovery waits for the peer's disk or requests, so it is fenced although it responds.
    BlocksRecovery,
}

/// The signs of life of the peer.
#[derive(Debug, Default)]
pub(super) struct PeerWatch {
    /// When the next poll is due, if the latest one is still unanswered.
    next_poll: Option<Mono>,
    /// Since the last response on the RPC port.
    unanswered: Silence,
    /// Since the last response or [`PeerVerdict::AliveAt`].
    unheard: Silence,
    pub(super) blocks_recovery: bool,
    /// When a new daemon of the peer first responded, until one of its own polls arrives.
    pub(super) restarted_at: Option<Mono>,
    /// Earlier times of contact are only the initial values of a restarted daemon.
    resumed_at: Mono,
}

impl PeerWatch {
    /// Continues the previous daemon's watch. The peer gets a whole timeout to respond to this one.
    pub(super) fn resumed(heard_at: Mono, now: Mono) -> Self {
        Self {
            unheard: Silence {
                began: heard_at,
                counts_from: now,
            },
            resumed_at: now.plus(1),
            ..Self::default()
        }
    }

    pub(super) fn heard_at(&self) -> Mono {
        self.unheard.began
    }
}

impl TwoNodeState {
    /// A restarted daemon fences no peer that shows any sign of life. That peer may be fencing the
    /// previous daemon, and withholds its responses meanwhile.
    pub(super) fn record_sign_of_life(&mut self, at: Mono) {
        if self.machine.phase() == Phase::Waiting {
            self.watch.unheard.record_contact(at);
        }
    }
}

/// The time since a contact.
#[derive(Debug, Default, Clone, Copy)]
struct Silence {
    began: Mono,
    /// Later than `began` by this node's own stalls, in which it could not poll the peer.
    counts_from: Mono,
}

impl Silence {
    fn record_contact(&mut self, at: Mono) {
        self.began = self.began.max(at);
        self.counts_from = self.counts_from.max(at);
    }

    fn excuse(&mut self, now: Mono, stalled_ms: u64) {
        self.counts_from = self.counts_from.plus(stalled_ms).min(now);
    }
}

impl Raft {
    /// Returns the peer, when it last responded, and how long it may be unresponsive in
    /// milliseconds. Returns `None` outside two-node mode.
    pub(crate) fn peer_contact(&self) -> Option<(NodeId, Mono, u64)> {
        let two_node = &self.inner.two_node;
        let protocol = two_node.lock_state();
        let peer = (protocol.peer).filter(|_| protocol.machine.phase() != Phase::Off)?;
        let responded_at = Mono(two_node.last_response.load(Ordering::Relaxed));
        Some((peer, responded_at, self.inner.peer_timeout_ms()))
    }

    /// Returns since when a restarted peer has responded without reaching this node.
    pub(crate) fn peer_rejoining_since(&self) -> Option<Mono> {
        self.inner.two_node.lock_state().watch.restarted_at
    }

    /// Reports what the peer's heartbeats show, and when the last one arrived.
    pub(crate) fn set_peer_verdict(&self, verdict: PeerVerdict, heard_at: Mono) {
        let mut protocol = self.inner.two_node.lock_state();
        protocol.record_sign_of_life(heard_at);
        let is_alone = protocol.machine.phase() == Phase::Alone;
        let watch = &mut protocol.watch;
        if let PeerVerdict::AliveAt(at) = verdict {
            watch.unheard.record_contact(at);
        }
        let blocks = verdict == PeerVerdict::BlocksRecovery && !is_alone;
        if !std::mem::replace(&mut watch.blocks_recovery, blocks) && blocks {
            tracing::warn!(
                "the peer counts as lost: a recovery waits for its disk or its requests"
            );
        }
    }

    /// Returns the milliseconds since the peer's loss timeout ended, including this node's stalls.
    /// A peer that is alive began its own fencing then.
    #[doc(hidden)]
    pub fn peer_overdue_ms(&self) -> u64 {
        let began = self.inner.two_node.lock_state().watch.unheard.began;
        Mono::now().since(began.plus(self.inner.peer_timeout_ms()))
    }
}

impl Inner {
    /// Returns how long the peer may be unresponsive.
    fn peer_timeout_ms(&self) -> u64 {
        let configured = self.two_node.loss_timeout_ms.load(Ordering::Relaxed);
        configured.max(self.min_peer_timeout_ms())
    }

    /// Returns the minimum peer timeout: a leader lease plus an election timeout. Raft's own timers
    /// can make a healthy peer appear unresponsive for up to that long.
    pub(super) fn min_peer_timeout_ms(&self) -> u64 {
        self.config.timing.lease_ms + self.config.timing.election_ms
    }

    /// Polls the peer and checks the loss timeout.
    pub(super) fn poll_peer(self: &Arc<Self>, now: Mono, stalled_ms: u64) {
        self.update_voting_status();
        let mut protocol = self.two_node.lock_state();
        let (Some(peer), false) = (protocol.peer, protocol.machine.phase() == Phase::Off) else {
            return;
        };
        let watch = &mut protocol.watch;
        if watch.next_poll.is_none_or(|at| at <= now) {
            let next_poll = now.plus(self.config.timing.lease_ms);
            watch.next_poll = Some(next_poll);
            let inner = Arc::clone(self);
            tokio::spawn(async move {
                // Ignore failures: the loss timeout is measured from the last response.
                let _ = tokio::time::timeout(RESPONSE_TIMEOUT, inner.send_hello(peer)).await;
                (inner.two_node.lock_state().watch.next_poll).take_if(|at| *at == next_poll);
            });
        }
        let peer_leads = self.metrics().current_leader == Some(peer);
        let contacts = [
            Some(Mono(self.two_node.last_response.load(Ordering::Relaxed))),
            self.acks.last_ack(peer),
            peer_leads.then(|| self.leader_contact()),
        ];
        let last_contact = contacts
            .into_iter()
            .flatten()
            .filter(|at| *at >= watch.resumed_at)
            .max()
            .unwrap_or_default();
        let [has_answered, is_heard] = [&mut watch.unanswered, &mut watch.unheard].map(|silence| {
            silence.record_contact(last_contact);
            silence.excuse(now, stalled_ms);
            now.since(silence.counts_from) < self.peer_timeout_ms()
        });
        if has_answered {
            protocol.peer_was_leader = peer_leads;
        }
        self.renew_succession(&mut protocol);
        if is_heard && !protocol.watch.blocks_recovery {
            if protocol.machine.phase() == Phase::Together {
                protocol.failed = None;
            }
            return;
        }
        if protocol.departure == Departure::Both {
            return;
        }
        // Without its disk this node could not continue alone, but the peer may.
        let health = self.store.health();
        if health.failure().is_some() || health.stalled_ms(now) > STALLED_DISK_MS {
            return;
        }
        let retry_at = protocol
            .failed
            .as_ref()
            .map(|(at, _)| at.plus(FENCING_RETRY_DELAY_MS));
        if retry_at.is_none_or(|until| now >= until) {
            let _ = self.two_node.step(&mut protocol, Event::PeerUnresponsive);
        }
    }
}
