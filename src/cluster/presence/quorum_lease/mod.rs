//! Quorum leases, which the voters promise from memory. They need no leader, no election and no
//! disk access.
//!
//! Inputs: heartbeats and the voters' responses, the voter configuration, the time.
//!
//! Outputs: the local lease expiry; on the leader, the time since which another node provably runs
//! nothing.
//!
//! Side effects: none.
//!
//! A node sends a heartbeat with a lease request to every voter. A voter responds with a *promise*
//! not to support a takeover from that node for a given duration. The node measures the duration
//! from the time it sent the request. The voter measures it from the time the request arrived. The
//! promise therefore ends on the node first. The node holds a lease while it has unexpired promises
//! from a majority of the voters.
//!
//! A leader that receives no heartbeats from a node asks every voter to refuse that node. With a
//! *refusal*, the voter commits to making no promise to the node for a given duration, and reports
//! when its last promise to the node ends or ended. Refusals are short and are renewed repeatedly.
//! Like a promise, a refusal ends on the requester first.
//!
//! ```text
//!   voter 1   promises |=========|        refuses |====|====|====|
//!   voter 2        promises |=========|     refuses |====|====|====|
//!   voter 3   (silent)
//!                                 ends ^                        ^ now: no lease since `ends`
//! ```
//!
//! **Safety argument.** A majority refuses the node now, and the last promise of each of these
//! voters ended at or before `ends`. A lease at any later time would need promises from a majority.
//! The two majorities share a voter. That voter's promises had ended, and it made no new ones,
//! because it has refused the node until now. So no incarnation of the node has held a lease since
//! `ends`, and by `ends` plus its stop deadline, the node runs no resources. This holds whichever
//! node leads and however often leadership changes.
//!
//! Threats to this argument, and the rule that handles each:
//! - *A restarted voter* has forgotten its promises. It therefore reports that they may last until
//!   its start time plus the maximum promise length. That length comes from its [`VoterRecord`], or
//!   is [`LeaseDurations::longest_ms`] without a record. The voter has also forgotten its
//!   refusals, so it promises nothing for [`LeaseDurations::refusal_ms`].
//! - *Leader-granted leases* (the older protocol) derive from a time at which a majority followed
//!   the leader. Once a voter switches to promises, it no longer follows a leader that grants
//!   leases. The switch counts as a restart: no leader-granted lease outlasts the switch by more
//!   than the maximum lease length.
//! - *Voter changes.* During a change, majorities of both the old and the new voters are required,
//!   for leases and refusals alike. The old voters are dropped only once a majority of them knows
//!   of the change, and a voter that knows of the change makes no promise to a node that is unaware
//!   of it. So leases backed only by the old voters end at most one maximum lease length after
//!   those voters are dropped. The leader waits that long after each change that it learns of. The
//!   leader proves no loss while its log has a newer voter configuration than the one in use.
//! - *Abandoned voter changes.* A node ignores a configuration that can no longer be committed. No
//!   voter is dropped because of it: its majorities intersect those of its committed predecessor.
//! - *An incarnation ends with its lease.* Its promises do not count for the next incarnation, so a
//!   node whose loss was proven does not regain its lease when the voters change. An incarnation
//!   that does not get its first lease in time also ends.
//! - *Promises of different lengths*: a voter records when its promises expire, not for which
//!   incarnation or why it made them.
//! - *Long promises.* A loss timeout above 9 s needs promises above the standard maximum. A voter
//!   makes them only once its record covers them, and `machine/long_leases.rs` lengthens the wait
//!   after a voter change.
//! - *Clock drift* and late thread wake-ups: the leader adds the margin that the node itself
//!   reported.

mod holder;
mod refusals;
pub(super) mod support;
mod voter;
mod voter_record;

use std::collections::BTreeSet;

use crate::terms::NodeId;

pub(super) use holder::LeaseHolder;
pub(super) use refusals::RefusalTracker;
pub(super) use voter::Voter;
pub use voter_record::VoterRecord;
pub(super) use voter_record::VoterRecordTracker;

#[cfg(test)]
mod model_check;

/// Identifies a voter configuration by the position of its log entry. Later configurations compare
/// greater.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VoterConfigId {
    /// Term of the entry.
    pub term: u64,
    /// Index of the entry.
    pub index: u64,
}

/// How long a past timestamp stays relevant to the model checker.
#[cfg(test)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Past {
    /// Irrelevant as soon as it has passed.
    Over,
    /// Relevant until a node's stop deadline has elapsed after it.
    Ended,
    /// Relevant until the stop deadline plus the maximum lease length has elapsed after it.
    Began,
}

/// Protocol constants shared by all voters and nodes. No later release may change them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct LeaseDurations {
    /// Maximum length of a promise, unless the voter record allows more. It is long enough to
    /// outlast a switch reboot or a storage stall. Recovery without a fence device has to wait for
    /// this full length only after a voter change.
    pub(super) longest_ms: u64,
    /// Maximum length that a voter record may allow.
    pub(super) longest_recorded_ms: u64,
    /// Length of a refusal. The leader renews it several times within this period.
    pub(super) refusal_ms: u64,
}

/// Maximum lease length in a cluster that uses quorum leases, unless its loss timeout needs more.
pub const LONGEST_LEASE_MS: u64 = LeaseDurations::STANDARD.longest_ms;

impl LeaseDurations {
    /// The values used by every cluster.
    pub(super) const STANDARD: Self = Self {
        longest_ms: 10_000,
        longest_recorded_ms: systole_protocol::presence::LONGEST_RUN_LEASE_MS,
        refusal_ms: 600,
    };
}

/// Returns the highest value that a majority of each voter set has reached, or `None` if too few
/// values are known. Without voters there is no majority.
pub(super) fn majority_value<T: Ord + Copy>(
    voters: &[BTreeSet<NodeId>],
    of: impl Fn(NodeId) -> Option<T>,
) -> Option<T> {
    let of_set = |set: &BTreeSet<NodeId>| {
        let mut known: Vec<T> = set.iter().filter_map(|voter| of(*voter)).collect();
        known.sort_unstable_by(|a, b| b.cmp(a));
        known.get(set.len() / 2).copied()
    };
    let all: Option<Vec<T>> = voters.iter().map(of_set).collect();
    all?.into_iter().min()
}
