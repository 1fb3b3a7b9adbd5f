//! Detection of dependency cycles. Actions in a cycle never begin, and neither do their dependents.
//! Cycles come from contradictory orderings, which may not be obvious: resources in a guest node
//! stop before its container does, so the container must not be ordered after a resource that may
//! run in the guest.
//!
//! The plan is executed unchanged; a warning tells the operator which orderings to check.

use super::super::actions::plan::{ActIdx, Plan};
use crate::graph::{Action, Graph};

/// Returns a warning that describes a dependency cycle, if there is one.
pub(in super::super) fn describe_cycle(plan: &Plan, graph: &Graph) -> Option<String> {
    let circle = find_cycle(graph)?;
    let names: Vec<String> = circle
        .iter()
        .map(|action| match &action.node {
            Some(node) => format!("{} on {}", action.key, node.name),
            None => action.key.clone(),
        })
        .collect();
    let mut origins: Vec<&str> = Vec::new();
    for (at, then) in circle.iter().enumerate() {
        let first = circle[(at + 1) % circle.len()];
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
    let cure = match origins[..] {
        [] => "change the configuration that causes this order".to_owned(),
        [one] => format!("remove or change the ordering `{one}`"),
        _ => format!("remove one of the orderings `{}`", origins.join("`, `")),
    };
    let names = names.join(", which waits for ");
    Some(format!(
        "{names}, which waits for the first of these, so none of them can run (dependency cycle); \
         {cure}"
    ))
}

/// Returns the actions of one cycle, each followed by one that it waits for.
fn find_cycle(graph: &Graph) -> Option<Vec<&Action>> {
    /// Depth-first search state of an action.
    #[derive(Clone, Copy, PartialEq, Eq)]
    enum Seen {
        Not,
        /// On the current path, at this position.
        OnTheWay(usize),
        ToTheEnd,
    }
    let synapses = &graph.synapses;
    let ids = synapses.iter().map(|synapse| synapse.action.id.0 as usize);
    let mut place: Vec<Option<usize>> = vec![None; ids.clone().max()? + 1];
    for (at, id) in ids.enumerate() {
        place[id] = Some(at);
    }
    let first = |at: usize, nth: usize| {
        let inputs = synapses[at].inputs.get(nth)?;
        Some(place.get(inputs.0 as usize).copied().flatten())
    };
    let mut seen = vec![Seen::Not; synapses.len()];
    // The current path: each action and the index of its next input.
    let mut way: Vec<(usize, usize)> = Vec::new();
    for start in 0..synapses.len() {
        if seen[start] != Seen::Not {
            continue;
        }
        seen[start] = Seen::OnTheWay(0);
        way.push((start, 0));
        while let Some((at, nth)) = way.last_mut() {
            let Some(next) = first(*at, *nth) else {
                seen[*at] = Seen::ToTheEnd;
                way.pop();
                continue;
            };
            *nth += 1;
            let Some(next) = next else { continue };
            match seen[next] {
                Seen::ToTheEnd => {}
                Seen::Not => {
                    seen[next] = Seen::OnTheWay(way.len());
                    way.push((next, 0));
                }
                Seen::OnTheWay(from) => {
                    let round = &way[from..];
                    return Some(round.iter().map(|(at, _)| &synapses[*at].action).collect());
                }
            }
        }
    }
    None
}
