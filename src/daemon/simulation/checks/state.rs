//! The ground truth that the invariant checks use.

use std::collections::{BTreeMap, BTreeSet};

use crate::simulation::disruption::Burst;
use crate::simulation::log_checks::LogHistory;
use crate::simulation::terms::TermHistory;

/// The ground truth, and the first violation found.
#[derive(Debug, Default)]
pub(in crate::simulation) struct Checks {
    /// The first violation.
    pub(in crate::simulation) violation: Option<String>,
    /// The active resources, keyed by resource and node. The value is true if the resource is
    /// promoted.
    pub(in crate::simulation) active: BTreeMap<(String, usize), bool>,
    /// Resources whose node lost power, mapped to that node and a deadline. These resources must
    /// not start elsewhere until the node's loss is proven or the deadline has passed.
    pub(super) unproven_losses: BTreeMap<String, (usize, u64)>,
    /// When each service that is shutting down will exit.
    pub(in crate::simulation) stopping: BTreeMap<(String, usize), u64>,
    /// The nodes whose access to storage a fabric device has revoked. What they run cannot harm
    /// data.
    pub(in crate::simulation) without_storage: BTreeSet<usize>,
    pub(in crate::simulation) log: LogHistory,
    pub(in crate::simulation) burst: Burst,
    /// The notifications and commands of each term.
    pub(in crate::simulation) terms: TermHistory,
    /// Whether any agent failed, and whether any was slow.
    pub(in crate::simulation) agents_failed: bool,
    pub(in crate::simulation) agents_slow: bool,
    /// The time at which a node was permanently lost, and its resources that are not yet recovered.
    pub(super) recovering: (u64, BTreeSet<String>),
    /// The actions that the leader could have sent, each since when.
    pub(in crate::simulation) waiting: BTreeMap<String, u64>,
    pub(in crate::simulation) waits_checked_at: u64,
    /// When each resource was last started on a node.
    pub(in crate::simulation) started: BTreeMap<(usize, String), u64>,
    /// Maps a node and call ID to the command that was executed. `call_ids` is the reverse mapping.
    pub(super) executions: BTreeMap<(usize, i64), String>,
    pub(super) call_ids: BTreeMap<(usize, u64, String), i64>,
}

impl Checks {
    pub(in crate::simulation) fn record_violation(&mut self, what: String) {
        self.violation.get_or_insert(what);
    }

    pub(in crate::simulation) fn active_nodes(&self, rsc: &str) -> Vec<usize> {
        let range = (rsc.to_owned(), 0)..=(rsc.to_owned(), usize::MAX);
        self.active.range(range).map(|((_, n), _)| *n).collect()
    }
}
