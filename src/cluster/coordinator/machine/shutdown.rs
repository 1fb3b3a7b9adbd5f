//! Delays the approval of a node's shutdown until the node has been probed.
//!
//! The policy engine takes a resource without history for stopped, as after a daemon restart, and
//! does not order the shutdown after its probe. The node would leave with the resource running.

use super::*;

/// The nodes whose shutdown waits.
#[derive(Debug, Default)]
pub(super) struct UnprobedNodes(BTreeSet<NodeName>);

impl UnprobedNodes {
    /// Finds the nodes with a probe that has not ended.
    pub(super) fn find(execution: &GraphExecution) -> Self {
        let probes = execution
            .graph
            .actions()
            .filter(|it| is_probe(it) && !execution.has_ended(it.id));
        let nodes = probes.filter_map(|it| Some(it.node.as_ref()?.name.clone()));
        Self(nodes.collect())
    }

    /// Ends the wait if only shutdowns can run, because the probes may be ordered after them.
    pub(super) fn release_if_stalled(&mut self, execution: &GraphExecution) {
        let mut open = execution.in_flight().chain(execution.ready_actions());
        if open.all(|it| it.task == Task::Shutdown) {
            self.0.clear();
        }
    }

    /// Whether this action must wait.
    pub(super) fn holds(&self, action: &Action) -> bool {
        action.task == Task::Shutdown
            && (action.node.as_ref()).is_some_and(|node| self.0.contains(&node.name))
    }
}
