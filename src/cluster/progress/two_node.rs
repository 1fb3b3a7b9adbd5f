//! Two-node mode: what a node concludes from its peer's heartbeats (pure).
//!
//! Neither node can commit without the other, so the leader's monitor can do nothing here. The rule
//! is the same, though: a peer that makes no progress is fenced only when a recovery waits for it.

use super::monitor::MIN_TIMEOUT_MS;
use crate::clock::Mono;
use crate::presence::{Progress, Report};
use crate::raft::PeerVerdict;

/// What a node knows about itself and its peer.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PairObservation {
    pub(super) loss_timeout_ms: u64,
    pub(super) own: Progress,
    /// Time since this node's own disk was last stalled.
    pub(super) disk_works_for_ms: u64,
    pub(super) is_shutting_down: bool,
    pub(super) peer: Report,
    /// When the peer last responded on the RPC port.
    pub(super) responded_at: Mono,
    /// When the peer last responded to a heartbeat.
    pub(super) supported_at: Mono,
}

pub(super) fn judge(input: &PairObservation) -> PeerVerdict {
    // The report may be that of an earlier daemon.
    if input.responded_at.since(input.peer.heard_at) > input.loss_timeout_ms {
        return PeerVerdict::Unknown;
    }
    let timeout_ms = MIN_TIMEOUT_MS.max(input.loss_timeout_ms);
    let peer = &input.peer.progress;
    // A node that is leaving would fence its only successor.
    let waiting_ms = match input.is_shutting_down {
        true => 0,
        false => input.own.unwritten_ms.max(peer.unwritten_ms),
    };
    // Both disks may hang, as on shared storage, and one of them returns first.
    let lag_ms = peer.disk_stalled_ms.min(input.disk_works_for_ms);
    if waiting_ms.min(lag_ms) > timeout_ms + input.loss_timeout_ms {
        return PeerVerdict::BlocksRecovery;
    }
    // A daemon that has started since the last contact monitors nothing, and may have rebooted.
    let has_restarted = input.peer.first_heard_at > input.responded_at;
    match has_restarted || waiting_ms > timeout_ms {
        true => PeerVerdict::Unknown,
        false => PeerVerdict::AliveAt(input.peer.heard_at.min(input.supported_at)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(change: impl FnOnce(&mut PairObservation)) -> PeerVerdict {
        let mut input = PairObservation {
            loss_timeout_ms: 5_000,
            disk_works_for_ms: 60_000,
            responded_at: Mono(2_000),
            supported_at: Mono(60_000),
            ..PairObservation::default()
        };
        (input.peer.first_heard_at, input.peer.heard_at) = (Mono(1_000), Mono(60_000));
        change(&mut input);
        judge(&input)
    }

    const ALIVE: PeerVerdict = PeerVerdict::AliveAt(Mono(60_000));

    #[test]
    fn heartbeats_count_while_they_pass_both_ways_and_nothing_waits() {
        assert_eq!(judged(|_| {}), ALIVE);
        let one_way = judged(|it| it.supported_at = Mono(2_000));
        assert_eq!(one_way, PeerVerdict::AliveAt(Mono(2_000)));
        for verdict in [
            judged(|it| it.own.unwritten_ms = 10_001),
            judged(|it| it.peer.progress.unwritten_ms = 10_001),
            judged(|it| it.responded_at = Mono(70_000)),
            judged(|it| it.peer.first_heard_at = Mono(50_000)),
        ] {
            assert_eq!(verdict, PeerVerdict::Unknown);
        }
    }

    #[test]
    fn failed_disk_blocks_only_a_recovery_of_a_node_that_stays() {
        let with_failed_disk = |unwritten_ms, is_shutting_down| {
            judged(|it| {
                it.peer.progress.disk_stalled_ms = 60_000;
                (it.own.unwritten_ms, it.is_shutting_down) = (unwritten_ms, is_shutting_down);
            })
        };
        assert_eq!(with_failed_disk(0, false), ALIVE);
        assert_eq!(with_failed_disk(15_001, false), PeerVerdict::BlocksRecovery);
        assert_eq!(with_failed_disk(15_001, true), ALIVE);
        let both_stalled = judged(|it| {
            (it.own.unwritten_ms, it.peer.progress.disk_stalled_ms) = (60_000, 60_000);
            it.disk_works_for_ms = 1_000;
        });
        assert_eq!(both_stalled, PeerVerdict::Unknown);
    }
}
