//! Properties of explanations, checked over the recorded scheduler inputs. By default a fixed
//! sample is checked; `SYSTOLE_EXPLAIN_CASES=all` checks every input.

use std::path::PathBuf;

use super::{
    ExplainContext, cause_text, fencing, node,
    node_scores::UNKNOWN_OBSTACLE_TEXT,
    planned_outcome::{PlannedActionKind, planned_outcome_of},
    promotion,
    suggestions::{DryRunner, Goal, SuggestedChange, apply_to_copy, goal_id},
    summary::{ExplanationSummary, NO_REMEDY_PREFIX, build_summary},
};
use crate::{
    cib::Cib,
    policy::{Input, Outcome, RscIdx},
    xml::Limits,
};

/// Seed of the hash that selects the sampled inputs.
const SEED: u64 = 41;
/// One input in this many is in the sample.
const SAMPLE_RATE: u64 = 8;
/// Larger inputs are left out of the sample, because they take seconds each.
const MAX_SAMPLE_BYTES: u64 = 20_000;
/// Maximum number of suggestions to follow in a row.
const MAX_STEPS: usize = 5;

const PROPERTIES: [&str; 4] = ["every-node", "reaches-goal", "promotion", "undo"];

/// One check: the index of its property, whether it holds, and the explanation.
type Check = (usize, bool, String);

fn explain(context: &ExplainContext, rsc: RscIdx) -> ExplanationSummary {
    build_summary(context, &mut DryRunner::new(context), rsc, None)
}

fn full_text(summary: &ExplanationSummary) -> String {
    format!("{} {}", summary.head, summary.more.join(" "))
}

fn apply(context: &ExplainContext, change: &SuggestedChange) -> Option<ExplainContext> {
    let cib = apply_to_copy(&context.cib, &change.actions)?;
    Some(ExplainContext::with_input(cib, context.input.clone()))
}

/// Whether "no node may run" is followed by a reason for each node. Guest nodes run only the
/// resources meant for them, so they need none.
fn names_every_node(outcome: &Outcome, reasons: &str) -> bool {
    let words: Vec<&str> = reasons.split([' ', ',', ':', '(']).collect();
    let mut nodes = outcome.facts.node_order.iter().copied();
    !reasons.contains(UNKNOWN_OBSTACLE_TEXT)
        && nodes
            .all(|it| outcome.facts.is_guest(it) || words.contains(&cause_text::name(outcome, it)))
}

/// Whether applying a suggestion achieves the suggestion's goal. If the suggestion reports a
/// further obstacle, also applies the first suggestion for that obstacle, and so on. The last
/// obstacle may be one that no command removes, if the explanation names the event that does.
fn reaches_goal(context: &ExplainContext, rsc: RscIdx, change: &SuggestedChange) -> bool {
    let id = goal_id(&context.outcome, rsc);
    let mut next = apply(context, change);
    let mut has_next = change.then.is_some();
    for _ in 0..MAX_STEPS {
        let Some(current) = next else { return false };
        if change.goal.is_reached(&current.outcome, id) {
            return true;
        }
        let same = current
            .outcome
            .facts
            .rsc_by_id(cause_text::id(&context.outcome, rsc));
        let Some(summary) = same.filter(|_| has_next).map(|it| explain(&current, it)) else {
            return false;
        };
        let Some(following) = summary.all_changes.into_iter().next() else {
            let events = [
                "is resolved when ",
                "No action is needed",
                "votes are missing",
            ];
            return events.iter().any(|it| summary.head.contains(it));
        };
        has_next = following.then.is_some();
        next = apply(&current, &following);
    }
    false
}

/// Whether applying a suggestion removes the resource's planned action from the plan.
fn removes_action(context: &ExplainContext, rsc: RscIdx, change: &SuggestedChange) -> bool {
    let key = |outcome: &Outcome, rsc: RscIdx| {
        let planned = planned_outcome_of(outcome, rsc);
        let from = planned
            .from
            .map(|it| cause_text::name(outcome, it).to_owned());
        (goal_id(outcome, rsc).to_owned(), planned.action, from)
    };
    let before = key(&context.outcome, rsc);
    apply(context, change).is_some_and(|next| {
        let mut primitives = next.outcome.placed.iter();
        primitives.all(|(it, _)| key(&next.outcome, *it) != before)
    })
}

fn check_primitive(context: &ExplainContext, rsc: RscIdx, checks: &mut Vec<Check>) {
    let outcome = &context.outcome;
    let planned = planned_outcome_of(outcome, rsc);
    if planned.severity(!outcome.facts.rscs[rsc].active.is_empty()) < 2 {
        return;
    }
    let summary = explain(context, rsc);
    let text = full_text(&summary);
    if let Some((_, reasons)) = summary.sentence.split_once("no node may run") {
        checks.push((0, names_every_node(outcome, reasons), text.clone()));
    }
    for change in &summary.all_changes {
        checks.push((1, reaches_goal(context, rsc, change), text.clone()));
    }
    use PlannedActionKind::{Demote, Migrate, Move, Stop};
    if matches!(planned.action, Stop | Move | Migrate | Demote) && !planned.blocked {
        let mut changes = summary.all_changes.iter();
        let holds =
            text.contains(NO_REMEDY_PREFIX) || changes.any(|it| removes_action(context, rsc, it));
        checks.push((3, holds, text));
    }
}

fn check_input(context: &ExplainContext) -> Vec<Check> {
    let outcome = &context.outcome;
    let mut checks = Vec::new();
    for (rsc, _) in &outcome.placed {
        check_primitive(context, *rsc, &mut checks);
    }
    for top in &outcome.facts.top {
        let instances = promotion::placed_instances(outcome, *top);
        let is_promotable = outcome.facts.rscs[*top].flags.promotable || !instances.is_empty();
        if !is_promotable
            || instances
                .iter()
                .any(|it| promotion::will_be_promoted(outcome, it.0))
        {
            continue;
        }
        let summary = explain(context, *top);
        let text = full_text(&summary);
        // If the clone runs nowhere, the explanation only has to say why it does not run. The
        // explanation need not mention promotion.
        let holds = match instances.first() {
            Some(_) => text.contains("No instance of ") && text.contains(" promoted: "),
            None => summary.root.is_some(),
        };
        checks.push((2, holds, text.clone()));
        let changes = summary
            .all_changes
            .iter()
            .filter(|it| it.goal == Goal::Promoted);
        for (change, (rsc, _)) in changes.zip(instances.first().into_iter().cycle()) {
            checks.push((1, reaches_goal(context, *rsc, change), text.clone()));
        }
    }
    for node in outcome.facts.node_order.iter().copied() {
        if fencing::planned_fencing(outcome, node).is_none() {
            continue;
        }
        let text = node::explain(context, node, false).1.answer.join(" ");
        let holds = match fencing::find_fix(context, node).and_then(|it| apply(context, &it)) {
            Some(next) => {
                let same = next.find_node(cause_text::name(outcome, node));
                same.is_ok_and(|it| fencing::planned_fencing(&next.outcome, it).is_none())
            }
            None => text.contains(NO_REMEDY_PREFIX),
        };
        checks.push((3, holds, text));
    }
    checks
}

/// Whether the input with this name is in the sample. The decision depends only on an FNV-1a hash
/// of the name, so adding an input does not change the rest of the sample.
fn is_sampled(name: &str) -> bool {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    (name.bytes().fold(SEED, step) >> 16).is_multiple_of(SAMPLE_RATE)
}

#[test]
fn explanations_of_recorded_inputs_have_the_properties() {
    let Some(cases) = crate::fixtures::scheduler_cases() else {
        return;
    };
    let all = std::env::var("SYSTOLE_EXPLAIN_CASES").is_ok_and(|it| it == "all");
    let entries = std::fs::read_dir(cases.join("xml")).expect("the inputs are readable");
    let mut paths: Vec<PathBuf> = entries.flatten().map(|it| it.path()).collect();
    paths.sort();
    let (mut inputs, mut counts, mut unknown) = (0, [(0, 0); 4], Vec::new());
    for path in paths {
        let name = path
            .file_stem()
            .and_then(|it| it.to_str())
            .expect("a file name");
        let size = path.metadata().expect("the input is readable").len();
        if !all && !(is_sampled(name) && size <= MAX_SAMPLE_BYTES) {
            continue;
        }
        let text = std::fs::read(&path).expect("the input is readable");
        let cib = Cib::parse(&text, &Limits::STORED).expect("the input is well-formed");
        let saved_s = cib
            .root()
            .get("execution-date")
            .and_then(|it| it.parse().ok());
        let input = Input {
            sanitized: true,
            ..Input::at(saved_s.unwrap_or(1_700_000_000))
        };
        inputs += 1;
        for (property, holds, text) in check_input(&ExplainContext::with_input(cib, input)) {
            counts[property].0 += usize::from(holds);
            counts[property].1 += 1;
            let key = format!("{} {name}", PROPERTIES[property]);
            if !holds {
                unknown.push(format!("{key}: {text}"));
            }
        }
    }
    for (property, (held, total)) in PROPERTIES.iter().zip(counts) {
        println!("{property}: {held} of {total} checks hold in {inputs} inputs");
    }
    assert!(unknown.is_empty(), "violations:\n{}", unknown.join("\n"));
}
