//! Detection of dependency cycles. Actions in a cycle never begin, and neither do their dependents.
//! Cycles come from contradictory orderings, which may not be obvious. For example, resources in a
//! guest node must stop before the node's container stops. Ordering the container after one of
//! those resources requires the opposite stop order.
//!
//! A cycle through a stop that waits only to avoid downtime is broken there, and one through a live
//! migration by moving the resource with a stop and a start. Any other cycle stays, and a warning
//! tells the operator which orderings to check.

use super::super::RscIdx;
use super::super::actions::plan::{ActIdx, Plan};
use super::super::facts::Facts;
use crate::graph::{Action, Graph};
use crate::terms::Verb;

/// Removes the advisory orderings that lie on a cycle. // rules/actions §15
pub(in super::super) fn break_advisory_cycles(facts: &Facts, plan: &Plan, graph: &mut Graph) {
    while let Some(cycle) = find_cycle(graph) {
        let mut edges = cycle.iter().zip(cycle.iter().cycle().skip(1));
        let edge = edges.find(|(then, first)| {
            waits_for_probe(then, first) || waits_for_destination(facts, plan, then, first)
        });
        let Some((then, first)) = edge.map(|(then, first)| (then.id, first.id)) else {
            return;
        };
        for synapse in graph.synapses.iter_mut().filter(|it| it.action.id == then) {
            synapse.inputs.retain(|input| *input != first);
        }
    }
}

/// Whether a stop or demotion waits for a probe, which only avoids a needless restart. That closes
/// a cycle if the probe is on a remote node whose connection restarts after the stop.
fn waits_for_probe(then: &Action, first: &Action) -> bool {
    let is_probe = first.task == Verb::Monitor && first.interval_ms() == 0;
    is_probe && (then.task == Verb::Stop || then.task == Verb::Demote)
}

/// Whether a stop waits for the connection to another node, which only shortens the downtime of a
/// move to that node. That closes a cycle if the connection migrates or restarts after the stop.
fn waits_for_destination(facts: &Facts, plan: &Plan, then: &Action, first: &Action) -> bool {
    let start = ActIdx(first.id.0 - 1);
    let stop = plan.get(ActIdx(then.id.0 - 1));
    let (Some(rsc), Some(node)) = (plan.get(start).rsc, stop.node) else {
        return false;
    };
    let is_configured = (stop.ins.iter()).any(|it| it.first == start && it.origin.0 != 0);
    first.task == Verb::Start
        && then.task == Verb::Stop
        && facts.rscs[rsc].flags.connection
        && facts.nodes[node].connection != Some(rsc)
        && !is_configured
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
