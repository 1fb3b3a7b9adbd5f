//! Computes the transition that the DC would run now.

use crate::{
    cib::Cib,
    clock,
    graph::ActionKind,
    policy::{Outcome, schedule},
    terms::Verb,
};

/// Whether the cluster is idle: no actions are pending or required.
pub fn is_settled(cib: &Cib) -> bool {
    describe_remaining_actions(cib).is_none()
}

/// Summarizes the pending or required actions; `None` if the cluster is idle.
pub fn describe_remaining_actions(cib: &Cib) -> Option<String> {
    let mut input = clock::input_at(clock::wall_s());
    input.causes = false;
    let outcome = schedule(cib.root(), &input);
    // Ignore pseudo actions. They change nothing, and when utilization is in use, every graph
    // contains some. Notifications remain without their action if that is blocked.
    let actions = outcome.graph.actions();
    let actions = actions
        .filter(|action| action.kind != ActionKind::Pseudo && action.task != Verb::Notify)
        .count();
    let facts = &outcome.facts;
    let mut lines: Vec<String> = facts
        .rscs
        .iter()
        .filter_map(|rsc| {
            let pending = rsc.pending.as_ref()?;
            let node = &facts.nodes[pending.node].name;
            Some(format!("{} of {} on {node}", pending.task, rsc.id))
        })
        .collect();
    if actions == 0 && lines.is_empty() {
        return None;
    }
    if lines.is_empty() {
        lines = summary(&outcome);
    }
    if lines.is_empty() {
        let s = if actions == 1 { "" } else { "s" };
        return Some(format!("{actions} action{s}"));
    }
    Some(lines.join(", "))
}

/// Returns the transition summary lines with whitespace collapsed.
pub fn summary(outcome: &Outcome) -> Vec<String> {
    let words = |line: String| line.split_whitespace().collect::<Vec<_>>().join(" ");
    outcome
        .summary
        .iter()
        .map(|line| words(line.text()).replace("( ", "(").replace(" )", ")"))
        .collect()
}
