//! What a planned action waits for in the transition graph: a cycle, or a fencing.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    graph::{Action, Graph},
    policy::{Outcome, RscIdx},
    terms::Verb,
};

/// Returns the policy engine's description of a cycle in the graph, with its orderings in backticks.
pub(crate) fn describe_cycle(outcome: &Outcome) -> Option<&str> {
    let mut warnings = outcome.warnings.iter().map(|it| &*it.text);
    warnings.find(|it| it.contains("(dependency cycle)"))
}

/// Returns the actions that change a primitive's role.
fn actions_of<'a>(
    outcome: &'a Outcome,
    graph: &'a Graph,
    rsc: RscIdx,
) -> impl Iterator<Item = &'a Action> {
    let id = &outcome.facts.rscs[rsc].id;
    graph.actions().filter(move |action| {
        [Verb::Start, Verb::Stop, Verb::Promote, Verb::Demote]
            .into_iter()
            .any(|it| action.task == it)
            && action
                .rsc
                .as_ref()
                .is_some_and(|it| it.id == *id || it.long_id.as_ref() == Some(id))
    })
}

/// Returns the cycle, if an action of the primitive lies on it or waits for it.
pub(super) fn blocking_cycle(outcome: &Outcome, rsc: RscIdx) -> Option<&str> {
    let cycle = describe_cycle(outcome)?;
    let mut runnable = outcome.graph.clone();
    runnable.remove_cycles();
    let count = |graph| actions_of(outcome, graph, rsc).count();
    (count(&runnable) < count(&outcome.graph)).then_some(cycle)
}

/// Returns a node whose fencing an action of the primitive waits for.
pub(super) fn awaited_fencing(outcome: &Outcome, rsc: RscIdx) -> Option<&str> {
    outcome.facts.nodes.iter().find(|it| it.unclean)?;
    let graph = &outcome.graph;
    let synapses: BTreeMap<_, _> = graph.synapses.iter().map(|it| (it.action.id, it)).collect();
    let mut queue: Vec<_> = actions_of(outcome, graph, rsc).map(|it| it.id).collect();
    let mut seen = BTreeSet::new();
    while let Some(id) = queue.pop() {
        if let Some(it) = synapses.get(&id).filter(|_| seen.insert(id)) {
            if it.action.kills_node() {
                return Some(it.action.node.as_ref()?.name.as_str());
            }
            queue.extend(it.inputs.iter().copied());
        }
    }
    None
}
