//! DOT drawing of a plan, including optional and unrunnable actions that are not in the graph.
//! rules/actions §19.1, §19.2

use std::collections::BTreeSet;

use super::super::actions::plan::{ActIdx, ActionFlags, EdgeKinds, Plan, Task};
use super::super::facts::Facts;
use super::build::key_text;
use crate::graph::{DotEdge, DotGraph, DotNode, Graph};

/// Returns the nodes and edges of a plan whose graph has been built. `all` includes optional
/// actions; `numbers` appends action ids to the labels.
#[must_use]
pub fn drawing(facts: &Facts, plan: &Plan, graph: &Graph, all: bool, numbers: bool) -> DotGraph {
    let name = |idx: ActIdx| {
        let text = action_label(facts, plan, idx);
        if numbers {
            format!("{text} ({})", idx.0 + 1)
        } else {
            text
        }
    };
    let mut drawing = DotGraph::default();
    let mut shown = BTreeSet::new();
    for idx in plan.newest_first() {
        let action = plan.get(idx);
        let unmanaged = action.rsc.is_some_and(|rsc| !plan.now.rscs[rsc].managed);
        let mut font = if action.pseudo() { "orange" } else { "black" };
        let (style, color, always) = if action.flags.has(ActionFlags::GRAPHED) {
            ("bold", "green", true)
        } else if unmanaged {
            font = "purple";
            ("dashed", "red", false)
        } else if !action.required() {
            ("dashed", "blue", false)
        } else {
            ("dashed", "red", true)
        };
        if always || all {
            shown.insert(idx);
            drawing.nodes.push(DotNode {
                name: name(idx),
                style,
                color,
                font,
            });
        }
    }
    let triggers: BTreeSet<(u32, u32)> = graph
        .synapses
        .iter()
        .flat_map(|synapse| {
            synapse
                .inputs
                .iter()
                .map(move |input| (synapse.action.id.0, input.0))
        })
        .collect();
    for idx in plan.newest_first() {
        for input in &plan.get(idx).ins {
            let printed = triggers.contains(&(idx.0 + 1, input.first.0 + 1));
            let both = shown.contains(&idx)
                && shown.contains(&input.first)
                && input.kinds != EdgeKinds::LOAD;
            let style = match () {
                () if printed => "bold",
                () if input.kinds.is_none() || !(all || both) => continue,
                () => "dashed",
            };
            let (from, to) = (name(input.first), name(idx));
            drawing.edges.push(DotEdge { from, to, style });
        }
    }
    drawing
}

/// Returns the label of an action. rules/actions §19.1
fn action_label(facts: &Facts, plan: &Plan, idx: ActIdx) -> String {
    let action = plan.get(idx);
    let host = match action.node {
        Some(node) => Some(facts.nodes[node].name.as_str()),
        None if action.pseudo() => None,
        None => Some("<none>"),
    };
    let with_host = |text: String| match host {
        Some(host) => format!("{text} {host}"),
        None => text,
    };
    let prefix = if action.cancels.is_some() {
        "Cancel "
    } else {
        ""
    };
    let task = action.cancels.unwrap_or(action.task);
    if let Some(rsc) = action.rsc {
        let fact = &facts.rscs[rsc];
        let key = match &fact.history_id {
            Some(history) if matches!(action.task, Task::NOTIFY | Task::NOTIFIED) => {
                let part = |name: &str| action.meta.get(name).unwrap_or_default();
                format!(
                    "{history}_{}_notify_{}_0",
                    part("notify_key_type"),
                    part("notify_key_operation")
                )
            }
            Some(history) => format!("{history}_{}_{}", plan.name(task), action.interval_ms()),
            None => key_text(plan, Some(fact.id.as_str()), action.key),
        };
        return with_host(format!("{prefix}{key}"));
    }
    if action.task == Task::FENCE {
        let operation = action.meta.get("stonith_action").unwrap_or_default();
        return with_host(format!("stonith '{operation}'"));
    }
    match action.node {
        Some(_) => with_host(format!("{prefix}{}", plan.name(task))),
        None => key_text(plan, None, action.key),
    }
}
