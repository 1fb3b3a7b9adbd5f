//! Keeps a resource running until the node to which it moves has probed it.
//!
//! The start waits for that probe, but the graph lets the stop run at once. A node that has just
//! joined runs nothing until it holds its lease, which would add up to a second to the outage.

use std::collections::{BTreeMap, BTreeSet};

use crate::coordinator::walk::{GraphExecution, is_probe};
use crate::graph::{Action, ActionId};
use crate::terms::{NodeName, Verb};

/// The stops that wait. Demotions and the stops of a resource on several nodes never do, because
/// they may end a second writer.
#[derive(Debug, Default)]
pub(super) struct UnprobedMoves(BTreeSet<ActionId>);

/// Returns the resource of an action, without an instance number, and its node.
fn placement(action: &Action) -> Option<(&str, &NodeName)> {
    Some((action.rsc.as_ref()?.id.base(), &action.node.as_ref()?.name))
}

impl UnprobedMoves {
    /// Considers only probes that are ready or in flight, because others may depend on a stop.
    pub(super) fn find(execution: &GraphExecution) -> Self {
        let open = execution.ready_actions().chain(execution.in_flight());
        let probes = open.filter(|it| is_probe(it));
        let probed: BTreeSet<_> = probes.filter_map(placement).collect();
        if probed.is_empty() {
            return Self::default();
        }
        let all = |verb: Verb| execution.graph.actions().filter(move |it| it.task == verb);
        let mut stops: BTreeMap<&str, Vec<(ActionId, &NodeName)>> = BTreeMap::new();
        for (id, (rsc, node)) in all(Verb::Stop).filter_map(|it| Some((it.id, placement(it)?))) {
            stops.entry(rsc).or_default().push((id, node));
        }
        let starts = all(Verb::Start).filter_map(placement);
        let waiting =
            starts
                .filter(|it| probed.contains(it))
                .filter_map(|(rsc, target)| match stops.get(rsc)?[..] {
                    [(id, source)] if source != target => Some(id),
                    _ => None,
                });
        Self(waiting.collect())
    }

    /// Whether this action must wait.
    pub(super) fn holds(&self, action: &Action) -> bool {
        self.0.contains(&action.id)
    }
}
