//! Filters duplicate and stale heartbeats by incarnation and sequence number. A heartbeat is sent
//! over every path and so arrives several times. A delayed copy must neither make its node look
//! alive nor restore the state of an earlier incarnation.

use std::collections::VecDeque;

use super::Timing;

/// Number of earlier incarnations remembered. Their delayed heartbeats arrive within seconds, if at
/// all.
const MAX_FORMER_INCARNATIONS: usize = 16;

/// Incarnation numbers less than this far apart are assumed to come from the same process. A
/// process picks its first number at random and then increments it.
const INCARNATIONS_PER_PROCESS: u64 = 1 << 32;

/// Number of challenges remembered: enough for the longest round trip.
const MAX_CHALLENGES: usize = 64;

/// The incarnations seen of a node, and the latest sequence number.
#[derive(Debug, Clone, Default)]
pub(super) struct SeenIncarnations {
    /// The newest incarnation seen; 0 if none.
    newest: u64,
    /// The highest sequence number seen from that incarnation.
    seq: u64,
    /// Earlier incarnations with their highest sequence numbers, newest last.
    former: VecDeque<(u64, u64)>,
    /// Incarnation and sequence number of the heartbeats from `former` incarnations that were
    /// answered since `newest` was first seen.
    challenges: VecDeque<(u64, u64)>,
}

impl SeenIncarnations {
    /// Records a heartbeat and returns whether it is new. `recent` is true if the node was heard
    /// within the suspicion timeout.
    pub(super) fn record_heartbeat(&mut self, incarnation: u64, seq: u64, recent: bool) -> bool {
        let older = seq <= self.seq;
        if incarnation != self.newest {
            // Sequence numbers keep rising across incarnations and start low again only after a
            // reboot. A reboot takes longer than the suspicion timeout, so a low number from a
            // recently heard node marks a stale heartbeat.
            let is_former = self.former.iter().any(|(it, _)| *it == incarnation);
            if is_former || (older && recent && self.newest != 0) {
                return false;
            }
            // Reject a slightly lower incarnation number, which belongs to an earlier incarnation
            // of the same process. Checking `former` is not enough: that list is empty if this node
            // has just restarted, but delayed heartbeats may still arrive by another path.
            if self.newest.wrapping_sub(incarnation) < INCARNATIONS_PER_PROCESS && self.newest != 0
            {
                return false;
            }
            if self.newest != 0 {
                self.former.push_back((self.newest, self.seq));
            }
            if self.former.len() > MAX_FORMER_INCARNATIONS {
                self.former.pop_front();
            }
            self.challenges.clear();
        } else if older {
            return false;
        }
        (self.newest, self.seq) = (incarnation, seq);
        true
    }

    /// Returns whether a rejected heartbeat needs an empty response as a challenge. A delayed
    /// heartbeat from before a restart makes the current incarnation look like an earlier one.
    pub(super) fn challenge(&mut self, incarnation: u64, seq: u64) -> bool {
        // A heartbeat that was answered before is no challenge: a delayed copy of the next one
        // would acknowledge it.
        let is_unanswered = |(it, last): &(u64, u64)| *it == incarnation && seq > *last;
        let is_due =
            self.former.iter().any(is_unanswered) && !self.challenges.contains(&(incarnation, seq));
        if is_due {
            self.challenges.truncate(MAX_CHALLENGES - 1);
            self.challenges.push_front((incarnation, seq));
        }
        is_due
    }

    /// Makes an incarnation the newest again if it acknowledges a challenge: it has outlived the
    /// one that replaced it here. That one must have missed a heartbeat, because a delayed
    /// heartbeat may acknowledge a response of this node's previous daemon.
    pub(super) fn record_acknowledgement(
        &mut self,
        incarnation: u64,
        acknowledged: u64,
        silent_ms: u64,
        timing: &Timing,
    ) {
        // The revival must precede the suspicion timeout, which may also decide fencing.
        let has_missed_heartbeat = silent_ms >= timing.suspect_ms / 2;
        if has_missed_heartbeat && self.challenges.contains(&(incarnation, acknowledged)) {
            self.challenges.clear();
            self.former.retain(|(it, _)| *it != incarnation);
            self.former.push_back((self.newest, self.seq));
            (self.newest, self.seq) = (incarnation, acknowledged);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_response_to_an_unanswered_heartbeat_revives_an_incarnation() {
        let (former, current) = (7 << 40, 3 << 40);
        let cases = [Timing::FAST, Timing::NORMAL, Timing::WAN].map(|timing| {
            // The earliest time of the last heartbeat before the node is suspected.
            let last_ms = timing.suspect_ms - timing.renew_ms;
            [
                (timing, 100, last_ms, false),
                (timing, 300, last_ms, true),
                (timing, 300, timing.renew_ms, false),
            ]
        });
        for (timing, seq, silent_ms, is_revived) in cases.into_iter().flatten() {
            let mut seen = SeenIncarnations::default();
            assert!(seen.record_heartbeat(former, 200, false));
            assert!(seen.record_heartbeat(current, 1_000, true));
            assert!(!seen.record_heartbeat(former, seq, true));
            seen.challenge(former, seq);
            seen.record_acknowledgement(former, seq, silent_ms, &timing);
            assert_eq!(seen.record_heartbeat(former, seq + 50, true), is_revived);
        }
    }

    #[test]
    fn delayed_heartbeat_does_not_revive_earlier_incarnation() {
        // The receiver has just restarted, so it has seen only the current incarnation.
        let mut seen = SeenIncarnations::default();
        let (former, now) = (7 << 40, (7 << 40) + 1);
        assert!(seen.record_heartbeat(now, 2_000, false));
        assert!(!seen.record_heartbeat(former, 1_000, false));
        assert!(
            seen.record_heartbeat(now, 2_100, false),
            "the current incarnation is still accepted"
        );
        // Another process picks a new random number, which may be lower or higher.
        assert!(seen.record_heartbeat(3 << 40, 10, false));
        assert!(!seen.record_heartbeat(now, 2_200, false));
    }
}
