//! Explains a transition: why each action is required, what it waits for, and which required
//! actions are blocked.

use std::collections::BTreeSet;

use super::{
    ExplainContext, cause_text,
    resource::explain_action,
    types::{StepAction, TransitionExplanation, TransitionStep},
};
use crate::{
    graph::{Action, ActionId, ActionKind, Graph},
    ops::plan::summary,
    policy::{
        Outcome,
        causes::{ActionCause, CauseEffect},
    },
    show::time::Time,
    terms::DateTime,
};

/// Maximum number of reasons shown per action; JSON output has all of them.
const MAX_REASONS: usize = 4;

/// Explains the transition computed from a CIB, as text and in structured form. `name` identifies
/// a saved scheduler input.
pub fn explain(context: &ExplainContext, name: Option<&str>) -> (String, TransitionExplanation) {
    let outcome = &context.outcome;
    let steps = topological_order(&outcome.graph);
    let blocked: Vec<&ActionCause> = outcome
        .causes
        .actions
        .iter()
        .filter(|action| action.required && !action.runnable)
        .filter(|action| steps.iter().all(|step| step.id != action.action))
        .filter(|action| !is_unplaced(outcome, action))
        .collect();
    let mut text = format_short(context, name);
    if !steps.is_empty() {
        text.push_str("\nReasons for each action:\n");
        for step in &steps {
            text.push_str(&describe_action(outcome, step));
        }
    }
    if !blocked.is_empty() {
        text.push_str("\nRequired but blocked actions:\n");
        for action in &blocked {
            let what = cause_text::describe_action(outcome, action.action);
            text.push_str(&format!("     {what}\n"));
            let why = action_reasons(outcome, action, CauseEffect::Blocked);
            for why in why.iter().take(MAX_REASONS) {
                text.push_str(&format!("       blocked by: {why}\n"));
            }
        }
    }
    let of = |id: ActionId| outcome.causes.actions.iter().find(|it| it.action == id);
    let actions = steps.iter().map(|step| TransitionStep {
        action: match of(step.id) {
            Some(action) => StepAction::Explained(explain_action(outcome, action)),
            None => StepAction::Unexplained { number: step.id.0 },
        },
        key: step.key.clone(),
        pseudo: step.kind == ActionKind::Pseudo,
        waits_for: input_ids(&outcome.graph, step.id),
    });
    let explanation = TransitionExplanation {
        input: name.map(str::to_owned),
        time: Time::from_seconds(context.input.now_s),
        quorum: outcome.facts.quorate,
        summary: summary(outcome),
        sentences: super::summarize_changes(outcome, usize::MAX),
        actions: actions.collect(),
        blocked: blocked
            .iter()
            .map(|action| explain_action(outcome, action))
            .collect(),
        warnings: outcome.warnings.iter().map(|it| it.text.clone()).collect(),
    };
    (text, explanation)
}

/// Whether the action belongs to an unplaced resource. Such actions are not reported as blocked.
fn is_unplaced(outcome: &Outcome, action: &ActionCause) -> bool {
    outcome
        .describe_action(action.action)
        .is_some_and(|target| {
            target.node.is_none()
                && target
                    .rsc
                    .is_some_and(|rsc| cause_text::assigned_node(outcome, rsc).is_none())
        })
}

fn format_short(context: &ExplainContext, name: Option<&str>) -> String {
    let outcome = &context.outcome;
    let count = outcome.graph.synapses.len();
    let when = DateTime::from_epoch(context.input.now_s);
    let (what, verb) = match name {
        Some(name) => (format!("{name} was computed at {when}: it"), "had"),
        None => ("The plan".to_owned(), "has"),
    };
    let mut out = match count {
        0 => format!("{what} {verb} nothing to do.\n"),
        1 => format!("{what} {verb} 1 action.\n"),
        count => format!("{what} {verb} {count} actions.\n"),
    };
    if !outcome.facts.quorate {
        out.push_str(&format!(
            "There is no quorum: no-quorum-policy={} applies.\n",
            outcome
                .facts
                .options
                .table
                .get("no-quorum-policy")
                .unwrap_or("stop")
        ));
    }
    for line in summary(outcome) {
        out.push_str(&format!("  {line}\n"));
    }
    if !outcome.warnings.is_empty() {
        out.push_str("\nWarnings:\n");
    }
    for warning in &outcome.warnings {
        out.push_str(&format!("  {}\n", warning.text));
    }
    out
}

/// Formats an action with its reasons.
fn describe_action(outcome: &Outcome, step: &Action) -> String {
    let mut out = format!(
        "{:>4} {}",
        step.id.0,
        cause_text::describe_action(outcome, step.id)
    );
    if step.kind == ActionKind::Pseudo {
        out.push_str(" (pseudo action)");
    }
    out.push('\n');
    let causes = outcome.causes.actions.iter();
    let causes = causes.clone().find(|it| it.action == step.id);
    let mut why = causes.map_or_else(Vec::new, |it| {
        action_reasons(outcome, it, CauseEffect::Required)
    });
    if why.is_empty() {
        let shown = if step.kind == ActionKind::Pseudo {
            "it orders the actions of its members"
        } else {
            "it is already in progress"
        };
        why.push(shown.to_owned());
    }
    let more = why.len().saturating_sub(MAX_REASONS);
    for why in why.iter().take(MAX_REASONS) {
        out.push_str(&format!("       because: {why}\n"));
    }
    if more > 0 {
        out.push_str(&format!("       and {more} more\n"));
    }
    let inputs: Vec<String> = input_ids(&outcome.graph, step.id)
        .iter()
        .map(u32::to_string)
        .collect();
    if !inputs.is_empty() {
        out.push_str(&format!("       after {}\n", inputs.join(", ")));
    }
    out
}

/// Returns why an action is required or blocked: direct causes first, then other actions.
pub(super) fn action_reasons(
    outcome: &Outcome,
    action: &ActionCause,
    effect: CauseEffect,
) -> Vec<String> {
    let own = action.causes.iter().filter(|it| it.0 == effect);
    let mut found: Vec<String> = Vec::new();
    for (_, cause) in own {
        let text = cause_text::describe_cause(outcome, cause);
        if !found.contains(&text) {
            found.push(text);
        }
    }
    for it in &outcome.causes.consequences {
        if it.action != action.action || it.effect != effect {
            continue;
        }
        let other = cause_text::describe_action(outcome, it.by);
        let text = match (&it.constraint, effect) {
            (Some(id), _) => format!("{other} ({id})"),
            (None, CauseEffect::Required) => format!("{other} requires it"),
            (None, CauseEffect::Blocked) => format!("{other}, which is also blocked"),
        };
        if !found.contains(&text) {
            found.push(text);
        }
    }
    found
}

fn input_ids(graph: &Graph, id: ActionId) -> Vec<u32> {
    let step = graph.synapses.iter().find(|it| it.action.id == id);
    let inputs = step.into_iter().flat_map(|step| &step.inputs);
    inputs.map(|input| input.0).collect()
}

/// Sorts actions topologically, then by number. Actions in a cycle or with unknown inputs come
/// last.
fn topological_order(graph: &Graph) -> Vec<&Action> {
    let mut left: Vec<_> = graph.synapses.iter().collect();
    left.sort_by_key(|it| it.action.id);
    let mut done: BTreeSet<ActionId> = BTreeSet::new();
    let mut ordered = Vec::new();
    while !left.is_empty() {
        let before = ordered.len();
        left.retain(|synapse| {
            let ready = synapse.inputs.iter().all(|input| done.contains(input));
            if ready {
                done.insert(synapse.action.id);
                ordered.push(&synapse.action);
            }
            !ready
        });
        if ordered.len() == before {
            ordered.extend(left.drain(..).map(|synapse| &synapse.action));
        }
    }
    ordered
}
