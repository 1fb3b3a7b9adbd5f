//! The state that a voter persists, so that it need not assume the worst case after a restart.
//!
//! Inputs: the voter's promises, how long the voter configuration has been known, completed writes.
//!
//! Outputs: the next note to write, and the maximum promise length in the meantime.
//!
//! After a crash during a write, the next daemon may find either the old note or the new one. So a
//! voter uses the shorter of the two limits until the longer one is durable, and writes a shorter
//! limit only when none of its promises lasts longer.

use std::collections::BTreeMap;

use super::{LeaseDurations, RefusalTracker, Voter, VoterConfigId};
use crate::clock::Mono;
use crate::seeded::{Bug, seeded};
use crate::terms::NodeId;

/// A voter's persistent state. Its existence also records that the voter has switched to promises
/// and follows no leader that grants leases.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VoterRecord {
    /// Every promise of this voter ends within this duration.
    pub longest_ms: u64,
    /// No lease depends on voters outside this configuration.
    pub settled: Option<VoterConfigId>,
}

/// The latest durable note, and the one being written.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct VoterRecordTracker {
    kept: Option<VoterRecord>,
    writing: Option<VoterRecord>,
    /// The promise length that each node last requested, and when.
    wanted: BTreeMap<NodeId, (u64, Mono)>,
}

impl VoterRecordTracker {
    /// Creates the state from the note found at startup.
    pub(crate) fn new(kept: Option<VoterRecord>) -> Self {
        Self {
            kept,
            ..Self::default()
        }
    }

    /// Returns the note found at startup, or the last one written since.
    pub(crate) fn durable(&self) -> Option<VoterRecord> {
        self.kept
    }

    /// Records the promise length that a node requested.
    pub(crate) fn record_requested_length(&mut self, now: Mono, node: NodeId, wanted_ms: u64) {
        self.wanted.insert(node, (wanted_ms, now));
    }

    /// Returns the note to write now, if any. No further note is returned until this one is on
    /// disk.
    pub(crate) fn next_to_write(
        &mut self,
        now: Mono,
        lengths: LeaseDurations,
        (voter, judge): (&mut Voter, &RefusalTracker),
        (counted, newest): (VoterConfigId, VoterConfigId),
    ) -> Option<VoterRecord> {
        if self.writing.is_some() {
            return None;
        }
        let known = self.kept.unwrap_or(VoterRecord {
            longest_ms: lengths.longest_ms,
            settled: None,
        });
        let is_known = counted != VoterConfigId::default() && counted >= newest;
        let settled = is_known && judge.is_settled(now);
        let note = VoterRecord {
            longest_ms: self.required_limit_ms(now, lengths, voter),
            settled: settled.then_some(counted).or(known.settled),
        };
        if note == known {
            return None;
        }
        let either = known.longest_ms.min(note.longest_ms);
        voter.set_limit_ms(match seeded(Bug::LongerBeforeNoted) {
            true => note.longest_ms,
            false => either,
        });
        self.writing = Some(note);
        self.writing
    }

    /// Returns the length limit that recent requests need. The limit is lowered only when no
    /// outstanding promise lasts longer.
    fn required_limit_ms(&mut self, now: Mono, lengths: LeaseDurations, voter: &Voter) -> u64 {
        self.wanted
            .retain(|_, (_, asked)| now.since(*asked) < lengths.longest_ms);
        let wanted = self.wanted.values().map(|(wanted_ms, _)| *wanted_ms).max();
        let Some(needed_ms) = wanted.map(|ms| ms.min(lengths.longest_ms)) else {
            return voter.limit_ms();
        };
        match voter.last_grant_expiry() > now.plus(needed_ms) && !seeded(Bug::ShorterTooSoon) {
            true => needed_ms.max(voter.limit_ms()),
            false => needed_ms,
        }
    }

    /// Visits every stored timestamp, for the model checker.
    #[cfg(test)]
    pub(super) fn each_moment(&mut self, change: &mut impl FnMut(&mut Mono, super::Past)) {
        for (_, asked) in self.wanted.values_mut() {
            change(asked, super::Past::Began);
        }
    }

    /// Records that the pending note is on disk.
    pub(crate) fn on_persisted(&mut self, voter: &mut Voter) {
        if let Some(note) = self.writing.take() {
            voter.set_limit_ms(note.longest_ms);
            self.kept = Some(note);
        }
    }
}
