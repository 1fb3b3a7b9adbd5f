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
    /// Since when it has done so without a gap of a loss timeout.
    pub(super) responds_since: Mono,
    /// Set while none of a restarted peer's polls has arrived. It monitors nothing until then.
    pub(super) rejoining_since: Option<Mono>,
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
    let responds_ms = |since: Mono| input.responded_at.since(since.max(input.responds_since));
    let rejoining_ms = input.rejoining_since.map_or(0, responds_ms);
    // Positive on one node at most, so that the two do not fence each other.
    let unreached_ms = |it: &Progress| it.unreached_ms.unwrap_or(0);
    let one_way_ms =
        (unreached_ms(peer).saturating_sub(unreached_ms(&input.own))).min(responds_ms(Mono(0)));
    // A node that is leaving would fence its only successor.
    let waiting_ms = match input.is_shutting_down {
        true => 0,
        false => input
            .own
            .unwritten_ms
            .max(peer.unwritten_ms)
            .max(rejoining_ms),
    };
    // Both disks may hang, as on shared storage, and one of them returns first.
    let lag_ms =
        (peer.disk_stalled_ms.max(one_way_ms).max(rejoining_ms)).min(input.disk_works_for_ms);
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

    #[test]
    fn peer_that_responds_but_cannot_report_blocks_a_recovery() {
        let blocks = |change: fn(&mut PairObservation)| {
            let verdict = judged(|it| {
                it.responded_at = Mono(60_000);
                it.peer.progress.unreached_ms = Some(40_000);
                it.peer.progress.unwritten_ms = 15_001;
                change(it);
            });
            verdict == PeerVerdict::BlocksRecovery
        };
        assert!(blocks(|_| {}));
        assert!(blocks(|it| it.own.unreached_ms = Some(10_000)), "fencing");
        assert!(!blocks(|it| it.peer.progress.unwritten_ms = 0), "idle");
        assert!(!blocks(|it| it.peer.progress.unreached_ms = None), "slow");
        assert!(
            !blocks(|it| it.own.unreached_ms = Some(39_000)),
            "no leader"
        );
        assert!(
            !blocks(|it| it.responds_since = Mono(59_000)),
            "link is back"
        );
        assert!(
            !blocks(|it| it.disk_works_for_ms = 1_000),
            "own disk is back"
        );
    }

    #[test]
    fn restarted_peer_that_cannot_connect_blocks_a_recovery() {
        let blocks = |rejoining_since, responds_since| {
            let verdict = judged(|it| {
                (it.responded_at, it.responds_since) = (Mono(60_000), Mono(responds_since));
                it.rejoining_since = Some(Mono(rejoining_since));
            });
            verdict == PeerVerdict::BlocksRecovery
        };
        assert!(blocks(44_999, 0));
        assert!(!blocks(45_000, 0) && !blocks(0, 45_000));
    }
}
