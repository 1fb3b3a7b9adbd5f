//! When the main loop ticks. The lease thread renews the guard's lease and reports every fault as an
//! event, so a node on which nothing happens needs few ticks.

use crate::clock::Mono;
use crate::presence::{LeaseSnapshot, PeerState};

/// The interval between ticks while anything is happening.
const TICK_MS: u64 = 100;
/// The interval on an idle node.
pub(super) const IDLE_TICK_MS: u64 = 500;
/// How long after the last event the node counts as idle.
const IDLE_AFTER_MS: u64 = 3_000;
/// The least that must be left of the lease, so that it cannot end between two idle ticks.
const IDLE_LEASE_MS: u64 = 4 * IDLE_TICK_MS;

/// The schedule of the ticks.
#[derive(Debug, Default)]
pub(super) struct Pace {
    active_at: Mono,
    ticked_at: Mono,
    is_idle: bool,
}

impl Pace {
    pub(super) fn record_event(&mut self, now: Mono) {
        (self.active_at, self.is_idle) = (now, false);
    }

    /// Returns how many short intervals this tick stands for.
    pub(super) fn record_tick(&mut self, now: Mono, has_work: bool, lease: &LeaseSnapshot) -> u32 {
        let intervals = if self.is_idle {
            IDLE_TICK_MS / TICK_MS
        } else {
            1
        };
        let is_settled = |state| matches!(state, PeerState::Alive { .. } | PeerState::Expired);
        let is_safe = lease.held
            && lease.until.since(now) > IDLE_LEASE_MS
            && now.since(lease.heard) < IDLE_TICK_MS
            && lease.unheard.is_empty()
            && lease.peers.iter().all(|it| is_settled(it.1));
        if has_work || !is_safe {
            self.active_at = now;
        }
        (self.ticked_at, self.is_idle) = (now, now.since(self.active_at) >= IDLE_AFTER_MS);
        intervals as u32
    }

    /// Returns the time of the next tick, or `None` for the next idle beat.
    pub(super) fn next_tick(&self) -> Option<Mono> {
        (!self.is_idle).then(|| self.ticked_at.plus(TICK_MS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::terms::NodeId;

    const NOW: Mono = Mono(60_000);

    fn lease() -> LeaseSnapshot {
        LeaseSnapshot {
            held: true,
            heard: NOW,
            until: NOW.plus(5_000),
            ..LeaseSnapshot::default()
        }
    }

    #[test]
    fn an_event_ends_the_idle_pace_at_once() {
        let mut pace = Pace::default();
        pace.record_tick(NOW, false, &lease());
        assert_eq!(pace.next_tick(), None);
        pace.record_event(NOW.plus(300));
        assert_eq!(pace.next_tick(), Some(NOW.plus(TICK_MS)));
    }

    #[test]
    fn a_node_in_doubt_is_never_idle() {
        let doubts: [fn(&mut LeaseSnapshot); 5] = [
            |it| it.held = false,
            |it| it.until = NOW.plus(1_100),
            |it| it.heard = NOW.minus(600),
            |it| it.unheard.push(NodeId(2)),
            |it| (it.peers).push((NodeId(2), PeerState::Lost { heard: true }, 0)),
        ];
        for doubt in doubts {
            let (mut pace, mut lease) = (Pace::default(), lease());
            doubt(&mut lease);
            pace.record_tick(NOW, false, &lease);
            assert_eq!(pace.next_tick(), Some(NOW.plus(TICK_MS)), "{lease:?}");
        }
    }
}
