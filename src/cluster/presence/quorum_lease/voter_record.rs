//! The state that a voter persists, so that it need not assume the worst case after a restart.
//!
//! Inputs: the voter's promises, how long the voter configuration has been known, completed writes.
//!
//! Outputs: the next voter record to write, and the maximum promise length in the meantime.
//!
//! After a crash during a write, the next daemon may find either the old record or the new one.
//! Both records must therefore cover all outstanding promises. A voter raises its limit on promise
//! length only once the higher limit is durable, and writes a lower limit only when none of its
//! outstanding promises exceeds it.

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

/// The latest durable voter record, and the one being written.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct VoterRecordTracker {
    durable: Option<VoterRecord>,
    writing: Option<VoterRecord>,
    /// The promise length that each node last requested, and when.
    requested: BTreeMap<NodeId, (u64, Mono)>,
}

impl VoterRecordTracker {
    /// Creates the state from the voter record found at startup.
    pub(crate) fn new(durable: Option<VoterRecord>) -> Self {
        Self {
            durable,
            ..Self::default()
        }
    }

    /// Returns the voter record found at startup, or the last one written since.
    pub(crate) fn durable(&self) -> Option<VoterRecord> {
        self.durable
    }

    /// Records the promise length that a node requested.
    pub(crate) fn record_requested_length(&mut self, now: Mono, node: NodeId, wanted_ms: u64) {
        self.requested.insert(node, (wanted_ms, now));
    }

    /// Returns the voter record to write now, if any. After returning a record, it returns `None`
    /// until that record is on disk.
    pub(crate) fn next_to_write(
        &mut self,
        now: Mono,
        lengths: LeaseDurations,
        (voter, refusals): (&mut Voter, &RefusalTracker),
        (in_use, newest): (VoterConfigId, VoterConfigId),
    ) -> Option<VoterRecord> {
        if self.writing.is_some() {
            return None;
        }
        let current = self.durable.unwrap_or(VoterRecord {
            longest_ms: lengths.longest_ms,
            settled: None,
        });
        let is_config_current = in_use != VoterConfigId::default() && in_use >= newest;
        let settled = is_config_current && refusals.is_settled(now);
        let record = VoterRecord {
            longest_ms: self.required_limit_ms(now, lengths, voter),
            settled: settled.then_some(in_use).or(current.settled),
        };
        if record == current {
            return None;
        }
        let either = current.longest_ms.min(record.longest_ms);
        voter.set_limit_ms(match seeded(Bug::LongerBeforeNoted) {
            true => record.longest_ms,
            false => either,
        });
        self.writing = Some(record);
        self.writing
    }

    /// Returns the limit on promise length that is needed to satisfy recent requests. The limit is
    /// lowered only when no outstanding promise exceeds the lower value.
    fn required_limit_ms(&mut self, now: Mono, lengths: LeaseDurations, voter: &Voter) -> u64 {
        self.requested
            .retain(|_, (_, sent_at)| now.since(*sent_at) < lengths.longest_ms);
        let requested = self
            .requested
            .values()
            .map(|(wanted_ms, _)| *wanted_ms)
            .max();
        let Some(needed_ms) = requested.map(|ms| ms.min(lengths.longest_recorded_ms)) else {
            return voter.limit_ms();
        };
        match voter.last_grant_expiry() > now.plus(needed_ms) && !seeded(Bug::ShorterTooSoon) {
            true => needed_ms.max(voter.limit_ms()),
            false => needed_ms,
        }
    }

    /// Visits every stored timestamp, for the model checker.
    #[cfg(test)]
    pub(super) fn for_each_timestamp(&mut self, visit: &mut impl FnMut(&mut Mono, super::Past)) {
        for (_, sent_at) in self.requested.values_mut() {
            visit(sent_at, super::Past::Began);
        }
    }

    /// Records that the pending voter record is on disk.
    pub(crate) fn on_persisted(&mut self, voter: &mut Voter) {
        if let Some(record) = self.writing.take() {
            voter.set_limit_ms(record.longest_ms);
            self.durable = Some(record);
        }
    }
}
