//! The lease state machine, with the reports of all releases.

use systole_cluster::presence::{
    self, Effect, Event, LeaseSnapshot, PeerState, Timing, VoterRecord,
};
use systole_core::terms::NodeId;
use systole_host::clock::Mono;

/// The failure detector and lease state machine of one node.
///
/// Without an [`Event::LossTimeout`], an unresponsive node is lost at once. It is reported as
/// [`PeerState::Suspect`] first, because programs for the first releases wait for that state.
#[derive(Debug)]
pub struct Machine {
    inner: presence::Machine,
    has_loss_timeout: bool,
}

impl Machine {
    /// Creates the state machine of node `me`, whose daemon started with `incarnation`.
    pub fn new(me: NodeId, incarnation: u64, timing: Timing) -> Self {
        Self {
            inner: presence::Machine::new(me, incarnation, timing),
            has_loss_timeout: false,
        }
    }

    /// Restores the voter record that an earlier daemon of this node left on disk.
    pub fn with_voter_record(mut self, found: Option<VoterRecord>) -> Self {
        self.inner = self.inner.with_voter_record(found);
        self
    }

    /// Handles one event and appends the resulting effects to `effects`.
    pub fn step(&mut self, now: Mono, event: Event, effects: &mut Vec<Effect>) {
        if let Event::LossTimeout(ms) = event {
            self.has_loss_timeout = ms > 0;
        }
        let mut new = Vec::new();
        self.inner.step(now, event, &mut new);
        for effect in new {
            if let Effect::Peer(id, PeerState::Lost { heard }) = effect
                && !self.has_loss_timeout
            {
                effects.push(Effect::Peer(id, PeerState::Suspect { heard }));
            }
            effects.push(effect);
        }
    }

    /// Returns the deadline for the next [`Event::Tick`].
    pub fn wake_at(&self, now: Mono) -> Mono {
        self.inner.wake_at(now)
    }

    /// Returns a snapshot of the current state.
    pub fn snapshot(&self, now: Mono) -> LeaseSnapshot {
        self.inner.snapshot(now)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `with_voter_record`")]
    pub fn with_note(self, found: Option<VoterRecord>) -> Self {
        self.with_voter_record(found)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to `snapshot`")]
    pub fn view(&self, now: Mono) -> LeaseSnapshot {
        self.snapshot(now)
    }
}
