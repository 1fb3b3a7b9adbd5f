//! The holder's proof that no leader has released its addresses.
//!
//! A release needs refusals from a majority. That majority shares a voter with any other, so a
//! majority that has not refused the node in a period rules out a release in that period.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{VoterConfigId, majority_value};
use crate::clock::Mono;
use crate::terms::NodeId;

/// The period for which each voter has reported no refusal of this incarnation.
#[derive(Debug, Default)]
pub(crate) struct UnrefusedPeriods {
    /// The voter configuration in use, and since when. Majorities of different ones need not meet.
    voter_config: Option<(VoterConfigId, Mono)>,
    /// Start and end.
    periods: BTreeMap<NodeId, (Mono, Mono)>,
}

impl UnrefusedPeriods {
    /// Records a voter's grant for the heartbeat sent at `sent_at`.
    pub(crate) fn record(
        &mut self,
        now: Mono,
        voter_config: VoterConfigId,
        voter: NodeId,
        sent_at: Mono,
        unrefused_ms: u64,
    ) {
        self.voter_config.take_if(|(id, _)| *id != voter_config);
        self.voter_config.get_or_insert((voter_config, now));
        let period = self.periods.entry(voter).or_default();
        if sent_at >= period.1 {
            *period = (now.minus(unrefused_ms), sent_at);
        }
    }

    /// Returns the start of the longest period until `end` in which a majority has made no refusal.
    pub(crate) fn start(
        &self,
        (voter_config, voters): (VoterConfigId, &[BTreeSet<NodeId>]),
        end: Mono,
    ) -> Option<Mono> {
        let (_, in_use_since) = self.voter_config.filter(|(id, _)| *id == voter_config)?;
        let Reverse(start) = majority_value(voters, |voter| {
            let period = self.periods.get(&voter).filter(|it| it.1 >= end)?;
            Some(Reverse(period.0))
        })?;
        Some(start.max(in_use_since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proof_needs_current_reports_from_a_majority_of_unchanged_voters() {
        let (old, new) = (
            VoterConfigId::default(),
            VoterConfigId { term: 1, index: 9 },
        );
        let voters = [[1, 2, 3].map(NodeId).into()];
        let mut periods = UnrefusedPeriods::default();
        periods.record(Mono(100), old, NodeId(3), Mono(100), 100);
        let mut report = |config, voter, unrefused_ms| {
            periods.record(
                Mono(5_001),
                config,
                NodeId(voter),
                Mono(5_000),
                unrefused_ms,
            );
            periods.start((config, &voters), Mono(5_000))
        };
        assert_eq!(report(old, 1, 5_000), None);
        assert_eq!(report(old, 2, 11), Some(Mono(4_990)));
        assert_eq!(report(old, 3, 5_000), Some(Mono(100)));
        assert_eq!(report(new, 3, 5_000), Some(Mono(5_001)));
    }
}
