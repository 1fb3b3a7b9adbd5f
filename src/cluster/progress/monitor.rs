//! The leader's judgement of its peers' progress (pure).
//!
//! ```text
//!             no progress for             a command or result has waited that long,
//!             the progress timeout        also under a second leader
//!   healthy ----------------------> degraded ------------------------------------> excluded
//!      ^                               |                                              |
//!      '---- traffic passes again -----'----------------------------------------------'
//! ```
//!
//! A degraded node keeps its lease and its resources. An excluded one counts as lost, so the usual
//! proofs apply before anything is recovered: no guarantee depends on this module.

use std::collections::{BTreeMap, BTreeSet};

use crate::clock::Mono;
use crate::degradation::Degradation;
use crate::presence::Progress;
use crate::terms::NodeId;

/// The shortest progress timeout. It covers a new TLS connection with round trips of 2 s.
pub(super) const MIN_TIMEOUT_MS: u64 = 10_000;
/// The timeout grows by this multiple of the slowest recent commit, so that a cluster that is slow
/// as a whole has no degraded node.
const COMMITS_PER_TIMEOUT: u64 = 3;
/// How long a slow commit is remembered.
const SLOW_COMMIT_MEMORY_MS: u64 = 60_000;
/// A disk that is behind by this much explains missing acknowledgements.
const BUSY_DISK_MS: u64 = 1_000;

/// What the leader knows about another member.
#[derive(Debug, Clone, Default)]
pub(super) struct Peer {
    pub(super) id: NodeId,
    pub(super) votes: bool,
    /// Whether it is a voter other than a witness.
    pub(super) may_lead: bool,
    /// `None` if it has no `node_state`.
    pub(super) record: Option<PeerRecord>,
    /// `None` unless it has sent a heartbeat recently.
    pub(super) progress: Option<Progress>,
    /// Time since it last acknowledged a Raft message.
    pub(super) unacknowledged_ms: u64,
    /// Age of the oldest command that has not reached it.
    pub(super) undelivered_ms: u64,
}

/// What the CIB says about a peer.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct PeerRecord {
    pub(super) is_online: bool,
    /// For an unreachable node: whether its resources would be recovered if it were lost.
    pub(super) is_recoverable: bool,
    pub(super) cause: Option<Degradation>,
    /// Whether another leader has found the cause.
    pub(super) is_second_opinion: bool,
}

/// The input of one step.
#[derive(Debug, Clone, Default)]
pub(super) struct Observation {
    pub(super) loss_timeout_ms: u64,
    /// How long the oldest entry in the log has waited for its commit.
    pub(super) commit_wait_ms: u64,
    pub(super) peers: Vec<Peer>,
    /// Set if an earlier leader has recorded this one as degraded.
    pub(super) own_record: Option<OwnRecord>,
}

/// An earlier leader's verdict on this one. No other node can withdraw it.
#[derive(Debug, Clone, Copy)]
pub(super) struct OwnRecord {
    pub(super) id: NodeId,
    pub(super) cause: Degradation,
    pub(super) progress: Progress,
}

impl OwnRecord {
    /// Whether the verdict no longer holds for a leader that can commit.
    fn is_outdated(&self) -> bool {
        self.cause == Degradation::Unreachable || !is_disk_busy(&self.progress)
    }
}

/// An output for the driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// Record or clear a node's degradation.
    Record(NodeId, Option<Degradation>),
    /// Transfer leadership to this node, because the fault may be the leader's.
    HandOver(NodeId),
    /// The same, but only if this leader's own connection to the node works.
    HandOverIfReached(NodeId),
}

/// The state of one term of leadership.
#[derive(Debug, Default)]
pub(super) struct Monitor {
    watches: BTreeMap<NodeId, Watch>,
    /// The longest recent wait for a commit, and when it was seen.
    slowest_commit: (u64, Mono),
    last_handover: Option<Mono>,
    excluded: BTreeSet<NodeId>,
}

/// Since when the leader can hold missing progress against a peer.
#[derive(Debug, Clone, Copy)]
struct Watch {
    heard_since: Mono,
    disk_works_since: Mono,
}

/// The verdict on a peer that sends heartbeats.
#[derive(Debug, Clone, Copy)]
struct Verdict {
    cause: Option<Degradation>,
    /// Whether a command or result has waited for the whole timeout.
    blocks_recovery: bool,
}

impl Monitor {
    /// Returns the nodes that must be treated as lost despite their heartbeats.
    pub(super) fn excluded(&self) -> &BTreeSet<NodeId> {
        &self.excluded
    }

    pub(super) fn step(&mut self, now: Mono, input: &Observation) -> Vec<Effect> {
        let timeout_ms = self.timeout_ms(now, input);
        let peers = input.peers.iter();
        let verdicts: Vec<(&Peer, Verdict)> = peers
            .filter_map(|peer| Some((peer, self.judge(now, peer, timeout_ms)?)))
            .collect();
        let healthy = || verdicts.iter().filter(|(_, it)| it.cause.is_none());
        let other_voters = input.peers.iter().filter(|peer| peer.votes).count();
        let healthy_voters = healthy().filter(|(peer, _)| peer.votes).count();
        let may_hand_over = (self.last_handover).is_none_or(|at| now.since(at) > 3 * timeout_ms);

        let outdated = input.own_record.filter(OwnRecord::is_outdated);
        let mut effects = Vec::from_iter(outdated.map(|it| Effect::Record(it.id, None)));

        // If too few nodes get through to this leader, the fault is not theirs.
        if 2 * (healthy_voters + 1) <= other_voters + 1 {
            self.excluded.clear();
            let is_blocked = verdicts.iter().any(|(_, it)| it.blocks_recovery);
            let mut candidates = verdicts.iter().map(|(peer, _)| peer);
            let successor = candidates.find(|peer| peer.may_lead && !has_busy_disk(peer));
            let Some(successor) = successor.filter(|_| may_hand_over) else {
                return Vec::new();
            };
            if is_blocked {
                return vec![self.hand_over(now, successor.id)];
            }
            // Only connections to this node may be blocked, so that no other node can write.
            let is_one_way = verdicts.iter().all(|(peer, verdict)| {
                verdict.cause == Some(Degradation::Unreachable)
                    && peer.unacknowledged_ms < timeout_ms / 2
            });
            self.last_handover = is_one_way.then_some(now).or(self.last_handover);
            return Vec::from_iter(is_one_way.then_some(Effect::HandOverIfReached(successor.id)));
        }

        let mut successor = healthy().map(|(peer, _)| peer).find(|it| it.may_lead);
        successor.take_if(|_| !may_hand_over);
        self.excluded
            .retain(|id| input.peers.iter().any(|peer| peer.id == *id));
        for (peer, verdict) in &verdicts {
            let Some(record) = peer.record else { continue };
            if verdict.cause != Some(Degradation::Unreachable) {
                self.excluded.remove(&peer.id);
            }
            if verdict.cause != record.cause {
                effects.push(Effect::Record(peer.id, verdict.cause));
            } else if verdict.cause != Some(Degradation::Unreachable) {
                continue;
            } else if !record.is_online {
                // Its probes would hold up every recovery.
                self.excluded.insert(peer.id);
            } else if verdict.blocks_recovery && record.is_recoverable {
                let is_settled = record.is_second_opinion || self.excluded.contains(&peer.id);
                match successor.filter(|_| !is_settled) {
                    Some(successor) => {
                        effects.push(self.hand_over(now, successor.id));
                        break;
                    }
                    None => drop(self.excluded.insert(peer.id)),
                }
            }
        }
        effects
    }

    fn hand_over(&mut self, now: Mono, to: NodeId) -> Effect {
        self.last_handover = Some(now);
        Effect::HandOver(to)
    }

    fn timeout_ms(&mut self, now: Mono, input: &Observation) -> u64 {
        let (slowest_ms, seen) = self.slowest_commit;
        if input.commit_wait_ms >= slowest_ms || now.since(seen) > SLOW_COMMIT_MEMORY_MS {
            self.slowest_commit = (input.commit_wait_ms, now);
        }
        MIN_TIMEOUT_MS.max(input.loss_timeout_ms) + COMMITS_PER_TIMEOUT * self.slowest_commit.0
    }

    /// Returns `None` for a peer that sends no heartbeats; that is the failure detector's case.
    fn judge(&mut self, now: Mono, peer: &Peer, timeout_ms: u64) -> Option<Verdict> {
        let Some(progress) = peer.progress else {
            self.watches.remove(&peer.id);
            return None;
        };
        let watch = self.watches.entry(peer.id).or_insert(Watch {
            heard_since: now,
            disk_works_since: now,
        });
        let is_disk_busy = has_busy_disk(peer);
        if is_disk_busy {
            watch.disk_works_since = now;
        }
        let watched_ms = now.since(watch.heard_since);
        let unacknowledged_ms = if is_disk_busy {
            0
        } else {
            peer.unacknowledged_ms
        };
        let waiting_ms = peer.undelivered_ms.max(progress.unwritten_ms);
        // Results that an earlier leader did not receive get half the time under this one.
        let blocks_recovery = waiting_ms.min(2 * watched_ms) > timeout_ms;
        let is_cut_off = unacknowledged_ms.min(now.since(watch.disk_works_since)) > timeout_ms
            || progress.unreached_ms.unwrap_or(0).min(watched_ms) > timeout_ms;
        let is_connected =
            progress.unreached_ms.is_none() && unacknowledged_ms.max(waiting_ms) < timeout_ms / 2;
        let recorded = peer.record.and_then(|it| it.cause);
        let cause = if blocks_recovery
            || is_cut_off
            || recorded == Some(Degradation::Unreachable) && !is_connected
        {
            Some(Degradation::Unreachable)
        } else if progress.disk_failed
            || progress.disk_stalled_ms > timeout_ms
            || recorded == Some(Degradation::Disk) && is_disk_busy
        {
            Some(Degradation::Disk)
        } else {
            None
        };
        Some(Verdict {
            cause,
            blocks_recovery,
        })
    }
}

fn has_busy_disk(peer: &Peer) -> bool {
    peer.progress.as_ref().is_some_and(is_disk_busy)
}

fn is_disk_busy(progress: &Progress) -> bool {
    progress.disk_failed || progress.disk_stalled_ms > BUSY_DISK_MS
}

#[cfg(test)]
mod tests;
