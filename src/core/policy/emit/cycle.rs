//! Detection of dependency cycles. Actions in a cycle never begin, and neither do their dependents.
//! Cycles come from contradictory orderings, which may not be obvious. For example, resources in a
//! guest node must stop before the node's container stops. Ordering the container after one of
//! those resources requires the opposite stop order.
//!
//! A cycle through a stop that waits for a probe is broken there, and one through a live migration
//! by moving the resource with a stop and a start. Any other cycle stays, and a warning tells the
//! operator which orderings to check.

use super::super::RscIdx;
use super::super::actions::plan::{ActIdx, Plan};
use crate::graph::{Action, Graph};
use crate::terms::Verb;

/// Removes the orderings of stops after probes that lie on a cycle. Such an ordering only avoids a
/// needless restart. It closes a cycle if the probe is on a remote node whose connection restarts
/// after the stop. // rules/actions §15
pub(in super::super) fn break_probe_cycles(graph: &mut Graph) {
    while let Some(cycle) = find_cycle(graph) {
        let mut edges = cycle.iter().zip(cycle.iter().cycle().skip(1));
        let edge = edges.find(|(then, first)| {
            let is_probe = first.task == Verb::Monitor && first.interval_ms() == 0;
            is_probe && (then.task == Verb::Stop || then.task == Verb::Demote)
        });
        let Some((stop, probe)) = edge.map(|(then, first)| (then.id, first.id)) else {
            return;
        };
        for synapse in graph.synapses.iter_mut().filter(|it| it.action.id == stop) {
            synapse.inputs.retain(|input| *input != probe);
        }
    }
}

/// Returns a resource whose live migration cannot begin because it lies on a cycle.
pub(in super::super) fn migration_on_cycle(plan: &Plan, graph: &Graph) -> Option<RscIdx> {
    let cycle = find_cycle(graph)?;
    let migration = cycle.iter().find(|it| it.task == Verb::MigrateTo)?;
    plan.get(ActIdx(migration.id.0 - 1)).rsc
}

/// Returns a warning that describes a dependency cycle, if there is one.
pub(in super::super) fn describe_cycle(plan: &Plan, graph: &Graph) -> Option<String> {
    let cycle = find_cycle(graph)?;
    let names: Vec<String> = cycle
        .iter()
        .map(|action| match &action.node {
            Some(node) => format!("{} on {}", action.key, node.name),
            None => action.key.clone(),
        })
        .collect();
    let mut origins: Vec<&str> = Vec::new();
    for (at, then) in cycle.iter().enumerate() {
        let first = cycle[(at + 1) % cycle.len()];
        let inputs = &plan.get(ActIdx(then.id.0 - 1)).ins;
        let between = inputs
            .iter()
            .filter(|input| input.first.0 + 1 == first.id.0);
        for input in between {
            let id = plan.origins.get(input.origin.0 as usize);
            let id = id.map(|id| &**id).filter(|id| !id.is_empty());
            origins.extend(id.filter(|id| !origins.contains(id)));
        }
    }
    let remedy = match origins[..] {
        [] => "change the configuration that causes this order".to_owned(),
        [one] => format!("remove or change the ordering `{one}`"),
        _ => format!("remove one of the orderings `{}`", origins.join("`, `")),
    };
    let names = names.join(", which waits for ");
    Some(format!(
        "{names}, which waits for the first of these, so none of them can run (dependency cycle); \
         {remedy}"
    ))
}

/// Returns the actions of one cycle. Each action in the list waits for the next.
fn find_cycle(graph: &Graph) -> Option<Vec<&Action>> {
    /// Depth-first search state of an action.
    #[derive(Clone, Copy, PartialEq, Eq)]
    enum VisitState {
        Unvisited,
        /// On the current path, at this position.
        OnPath(usize),
        Finished,
    }
    let synapses = &graph.synapses;
    let ids = synapses.iter().map(|synapse| synapse.action.id.0 as usize);
    let mut index_by_id: Vec<Option<usize>> = vec![None; ids.clone().max()? + 1];
    for (at, id) in ids.enumerate() {
        index_by_id[id] = Some(at);
    }
    let first = |at: usize, nth: usize| {
        let inputs = synapses[at].inputs.get(nth)?;
        Some(index_by_id.get(inputs.0 as usize).copied().flatten())
    };
    let mut states = vec![VisitState::Unvisited; synapses.len()];
    // The current path: each action and the index of its next input.
    let mut path: Vec<(usize, usize)> = Vec::new();
    for start in 0..synapses.len() {
        if states[start] != VisitState::Unvisited {
            continue;
        }
        states[start] = VisitState::OnPath(0);
        path.push((start, 0));
        while let Some((at, nth)) = path.last_mut() {
            let Some(next) = first(*at, *nth) else {
                states[*at] = VisitState::Finished;
                path.pop();
                continue;
            };
            *nth += 1;
            let Some(next) = next else { continue };
            match states[next] {
                VisitState::Finished => {}
                VisitState::Unvisited => {
                    states[next] = VisitState::OnPath(path.len());
                    path.push((next, 0));
                }
                VisitState::OnPath(from) => {
                    let members = &path[from..];
                    return Some(
                        members
                            .iter()
                            .map(|(at, _)| &synapses[*at].action)
                            .collect(),
                    );
                }
            }
        }
    }
    None
}
