//! Keeps a resource running until the node to which it moves has probed it.
//!
//! The start waits for that probe, but the graph lets the stop run at once. A node that has just
//! joined runs nothing until it holds its lease, which would add up to a second to the outage.

use super::*;

/// The resources whose stop waits, with the nodes that must probe them first.
#[derive(Debug)]
pub(super) struct UnprobedMoves(BTreeMap<String, Vec<NodeName>>);

/// Returns the resource of an action, without an instance number, and its node.
fn placement(action: &Action) -> Option<(&str, &NodeName)> {
    Some((action.rsc.as_ref()?.id.base(), &action.node.as_ref()?.name))
}

impl UnprobedMoves {
    /// Considers only probes that are ready or in flight, because others may depend on a stop.
    pub(super) fn find(execution: &GraphExecution) -> Self {
        let open = execution.ready_actions().chain(execution.in_flight());
        let probes = open.filter(|it| it.task == Verb::Monitor && it.interval_ms() == 0);
        let probed: BTreeSet<_> = probes.filter_map(placement).collect();
        let actions = execution.graph.actions().take_while(|_| !probed.is_empty());
        let starts = actions
            .filter(|it| it.task == Verb::Start)
            .filter_map(placement);
        let mut targets: BTreeMap<String, Vec<NodeName>> = BTreeMap::new();
        for (rsc, node) in starts.filter(|it| probed.contains(it)) {
            targets
                .entry(rsc.to_owned())
                .or_default()
                .push(node.clone());
        }
        Self(targets)
    }

    /// Whether this action must wait.
    pub(super) fn holds(&self, action: &Action) -> bool {
        let stopped = placement(action).filter(|_| is_stop_or_demote(action));
        stopped.is_some_and(|(rsc, node)| self.0.get(rsc).is_some_and(|it| !it.contains(node)))
    }
}
