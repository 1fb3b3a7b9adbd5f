//! The reasons for fencing and stops in one burst of faults.

use std::collections::{BTreeMap, BTreeSet};

use crate::terms::NodeId;

/// The reasons for fencing and stops since the cluster last settled.
#[derive(Debug, Default)]
pub(in crate::simulation) struct Burst {
    /// Whether the cluster was settled when the burst began. If not, nothing is checked.
    pub(super) began_settled: bool,
    /// The nodes that the cluster may fence.
    pub(super) disturbed: BTreeSet<usize>,
    /// Whether a command or a failure may have made the policy stop any service.
    pub(in crate::simulation) has_moved_services: bool,
    pub(in crate::simulation) has_used_maintenance: bool,
    /// The nodes that are interrupted: since when, and when they were last without a majority.
    pub(super) interruptions: BTreeMap<usize, (u64, u64)>,
    /// When each node last received each voter's response to a heartbeat.
    pub(super) answered_at: BTreeMap<(usize, NodeId), u64>,
}

impl Burst {
    pub(in crate::simulation) fn disturb(&mut self, n: usize) {
        self.disturbed.insert(n);
    }

    pub(in crate::simulation) fn is_disturbed(&self, n: usize) -> bool {
        !self.began_settled || self.disturbed.contains(&n)
    }

    /// Whether no node is disturbed.
    pub(in crate::simulation) fn is_undisturbed(&self) -> bool {
        self.began_settled && self.disturbed.is_empty()
    }
}
