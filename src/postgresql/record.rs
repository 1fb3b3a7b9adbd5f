//! The cluster's record of a database, and the rule for who may be promoted. Pure.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use systole_admin::analysis::service::ReplicaReport;

/// A position in the write-ahead log.
pub(crate) type Lsn = u64;

/// Invariant: `primary` has every acknowledged commit, and so has one of `synchronous`, if there is any.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) system_id: String,
    /// PostgreSQL's major version.
    pub(crate) version: String,
    /// Grows with each promotion.
    pub(crate) term: u64,
    /// The node that was promoted last.
    pub(crate) primary: String,
    pub(crate) timeline: u32,
    /// The earliest term whose log this one continues, because its primary has only been restarted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) resumed_term: Option<u64>,
    pub(crate) synchronous: BTreeSet<String>,
    /// Terms whose data left the cluster with their primary. Their timelines may have been numbered again.
    pub(crate) abandoned: Vec<u64>,
}

/// How recent a copy is, when the record cannot tell.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Rank {
    pub(crate) term: u64,
    pub(crate) was_primary: bool,
    pub(crate) position: Lsn,
}

/// The data that a node has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Holding {
    Nothing,
    Unusable,
    /// A copy whose end is not known, or moves.
    Unknown,
    Ranked(Rank),
}

/// What each instance publishes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Report {
    #[serde(flatten)]
    pub(crate) replica: ReplicaReport,
    pub(crate) score: i32,
    pub(crate) term: u64,
    pub(crate) holding: Holding,
    /// Whether this is a cleanly stopped primary, which starts when another node is to be promoted.
    #[serde(default)]
    pub(crate) is_stopped_primary: bool,
}

pub(crate) type Reports = BTreeMap<String, Report>;

impl Record {
    /// Returns the node that has every acknowledged commit, given the ends of the logs on this
    /// record's timeline. Fails with the nodes that have yet to answer.
    pub(crate) fn best<'a>(
        &self,
        positions: &'a BTreeMap<String, Lsn>,
    ) -> Result<(&'a str, Lsn), Vec<&str>> {
        let silent = Vec::from_iter(
            self.synchronous
                .iter()
                .filter(|it| !positions.contains_key(*it))
                .map(String::as_str),
        );
        let is_enough = positions.contains_key(&self.primary)
            || (silent.is_empty() && !self.synchronous.is_empty());
        let best = positions.iter().max_by_key(|it| it.1).filter(|_| is_enough);
        best.map(|(node, position)| (node.as_str(), *position))
            .ok_or(silent)
    }

    /// Returns the set to record before the primary may wait for `wanted` instead of the present set.
    pub(crate) fn transitional(&self, wanted: &BTreeSet<String>) -> BTreeSet<String> {
        match wanted.is_empty() || self.synchronous.is_empty() {
            true => BTreeSet::new(),
            false => &self.synchronous | wanted,
        }
    }
}

/// Checks that no other node has more recent data than `own`.
pub(crate) fn check_rank<'a>(
    own: Rank,
    others: impl Iterator<Item = &'a str>,
    reports: &Reports,
) -> Result<(), String> {
    for node in others {
        match reports.get(node).map(|it| it.holding) {
            None | Some(Holding::Unknown) => {
                return Err(format!(
                    "waits for PostgreSQL on {node}, which may have more recent data"
                ));
            }
            Some(Holding::Ranked(rank)) if rank > own => {
                return Err(format!("{node} has more recent data"));
            }
            Some(_) => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NODES: [&str; 4] = ["p", "a", "b", "c"];

    fn record(synchronous: BTreeSet<String>) -> Record {
        Record {
            system_id: "1".into(),
            version: "15".into(),
            term: 1,
            primary: "p".into(),
            timeline: 2,
            resumed_term: None,
            synchronous,
            abandoned: Vec::new(),
        }
    }

    fn subset(mask: u8) -> BTreeSet<String> {
        (0..4)
            .filter(|at| mask >> at & 1 == 1)
            .map(|at| NODES[at].to_owned())
            .collect()
    }

    #[test]
    fn every_synchronous_standby_or_the_primary_must_answer() {
        let at = |all: &[(&str, Lsn)]| all.iter().map(|it| (it.0.to_owned(), it.1)).collect();
        let both = record(subset(0b110));
        assert_eq!(both.best(&at(&[("a", 5), ("b", 7)])), Ok(("b", 7)));
        assert_eq!(both.best(&at(&[("a", 5), ("c", 9)])), Err(vec!["b"]));
        assert_eq!(both.best(&at(&[("a", 5), ("p", 9)])), Ok(("p", 9)));
        assert_eq!(
            record(subset(0)).best(&at(&[("a", 5), ("b", 7)])),
            Err(vec![])
        );
    }

    proptest! {
        /// A change of the standbys may be interrupted after any step, and commits arrive between the steps.
        #[test]
        fn whoever_is_elected_has_every_acknowledged_commit(steps in prop::collection::vec((0..4u8, 0..8u8), 0..80)) {
            let (mut record, mut configured) = (record(subset(0)), subset(0));
            let mut positions: BTreeMap<String, Lsn> = NODES.map(|it| (it.to_owned(), 0)).into();
            let (mut acknowledged, mut change) = (0, None);
            for (step, choice) in steps {
                let (standby, end) = (NODES[1 + usize::from(choice) % 3], positions["p"]);
                match (step, change.take()) {
                    (0, _) => {
                        let wanted = subset(choice << 1);
                        record.synchronous = record.transitional(&wanted);
                        change = Some((wanted, None));
                    }
                    (1, Some((wanted, None))) => {
                        configured = wanted.clone();
                        change = Some((wanted, Some(end)));
                    }
                    (1, Some((wanted, Some(barrier)))) if wanted.iter().any(|it| positions[it] >= barrier) => record.synchronous = wanted,
                    (_, pending) => {
                        change = pending;
                        positions.insert("p".into(), end + 1);
                        if step == 2 {
                            positions.insert(standby.into(), end + 1);
                        }
                        if configured.is_empty() || (step == 2 && configured.contains(standby)) {
                            acknowledged = end + 1;
                        }
                    }
                }
                for answers in (0..16).map(subset) {
                    let known = positions.clone().into_iter().filter(|it| answers.contains(&it.0)).collect();
                    prop_assert!(record.best(&known).ok().is_none_or(|it| it.1 >= acknowledged));
                }
            }
        }
    }
}
