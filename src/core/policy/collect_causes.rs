//! Combines the causes recorded by the scheduler steps. For each action, keeps the causes that made
//! it required or unrunnable and that still apply to the final plan.

use super::actions::plan::{ActIdx, ActionFlags, ActionKey, Plan, Task};
use super::causes::{
    ActionCause, ActionDescriptor, Cause, CauseEffect, Causes, Consequence, Contribution,
};
use super::facts::Facts;
use crate::graph::ActionId;
use crate::terms::Score;

/// Collects all causes for actions and nodes.
pub(super) fn collect_all(causes: &mut Causes, facts: &Facts, plan: &Plan) {
    causes.nodes = node_causes(facts);
    causes.actions = action_causes(facts, plan);
    causes.consequences = collect_consequences(plan);
    let without_partner = plan.partless.iter().map(|(rsc, with, origin)| {
        let id = plan.origins.get(origin.0 as usize);
        Contribution {
            rsc: *rsc,
            node: None,
            score: Score::MINUS_INFINITY,
            cause: Cause::Partner {
                constraint: id.cloned().unwrap_or_default(),
                with: *with,
            },
        }
    });
    causes.scores.extend(without_partner);
}

/// Converts an arena index to a graph action id, which starts at 1.
fn to_action_id(idx: ActIdx) -> ActionId {
    ActionId(idx.0 + 1)
}

/// Describes the plan's action with this id.
pub(super) fn describe_action(plan: &Plan, action: ActionId) -> Option<ActionDescriptor> {
    let at = action.0.checked_sub(1)?;
    if at as usize >= plan.len() {
        return None;
    }
    let planned = plan.get(ActIdx(at));
    Some(ActionDescriptor {
        rsc: planned.rsc,
        node: planned.node,
        task: plan
            .graph_task(planned.cancels.unwrap_or(planned.task))
            .clone(),
        interval_ms: planned.interval_ms(),
    })
}

fn node_causes(facts: &Facts) -> Vec<(super::NodeIdx, Score, Cause)> {
    let mut found = Vec::new();
    for (node, fact) in facts.nodes.enumerate() {
        if fact.base_score == Score::ZERO {
            continue;
        }
        let cause = if fact.shutdown {
            Cause::Leaving { node }
        } else if !fact.online {
            Cause::NodeState("it is offline")
        } else {
            Cause::NodeScore
        };
        found.push((node, fact.base_score, cause));
    }
    found
}

/// Returns the causes of all actions that are required or have a reason or cause.
fn action_causes(facts: &Facts, plan: &Plan) -> Vec<ActionCause> {
    // The records are in creation order; sort them by action so that one pass suffices.
    let mut records: Vec<usize> = (0..plan.notes.len()).collect();
    records.sort_by_key(|at| plan.notes[*at].action);
    let mut records = records.into_iter().map(|at| &plan.notes[at]).peekable();
    let mut required_by_ordering = vec![false; plan.len()];
    for change in &plan.because {
        required_by_ordering[change.action.0 as usize] |= change.lost == ActionFlags::OPTIONAL;
    }
    let mut found = Vec::new();
    for idx in plan.oldest_first() {
        let it = plan.get(idx);
        let (required, runnable) = (it.required(), it.runnable());
        let mut causes: Vec<(CauseEffect, Cause)> = Vec::new();
        while let Some(record) = records.next_if(|record| record.action == idx) {
            let applies = match record.effect {
                CauseEffect::Required => required,
                CauseEffect::Blocked => !runnable,
            };
            let known = |(effect, cause): &(CauseEffect, Cause)| {
                *effect == record.effect && *cause == record.cause
            };
            if applies && !causes.iter().any(known) {
                causes.push((record.effect, record.cause.clone()));
            }
        }
        // Drop the generic "unclean" cause if a more specific one is known.
        let is_generic =
            |(_, cause): &(CauseEffect, Cause)| *cause == Cause::NodeState("node is unclean");
        if causes.len() > 1 {
            causes.retain(|it| !is_generic(it));
        }
        let explained = required_by_ordering[idx.0 as usize]
            || causes.iter().any(|it| it.0 == CauseEffect::Required);
        if required && !explained {
            causes.push((CauseEffect::Required, implied_cause(facts, plan, idx)));
        }
        if required || it.reason.is_some() || !causes.is_empty() {
            found.push(ActionCause {
                action: to_action_id(idx),
                required,
                runnable,
                reason: it.reason.clone(),
                causes,
            });
        }
    }
    found
}

/// Derives a cause for a required action that has no recorded cause. The cause usually comes from
/// the action's resource.
fn implied_cause(facts: &Facts, plan: &Plan, idx: ActIdx) -> Cause {
    let action = plan.get(idx);
    match (action.rsc, action.key) {
        (Some(rsc), ActionKey::Notify(..)) => Cause::Meta {
            rsc: facts.top_of(rsc),
            name: "notify",
        },
        (Some(rsc), _) if matches!(action.task, Task::MIGRATE_TO | Task::MIGRATE_FROM) => {
            Cause::Meta {
                rsc,
                name: "allow-migrate",
            }
        }
        (Some(rsc), _) if facts.rscs[rsc].is_primitive() => Cause::Placed {
            rsc,
            from: plan.now.current(facts, rsc),
            to: plan.now.rscs[rsc].assigned,
        },
        (Some(_), _) => Cause::Implied("the actions of its members"),
        (None, _) if action.task == Task::MAINTENANCE => {
            Cause::NodeState("the recorded maintenance state is out of date")
        }
        // These pseudo-actions exist only if the placement strategy uses capacity.
        // rules/actions §8.1 rule 5
        (None, _) if plan.name(action.task).starts_with("load_stopped_") => {
            Cause::Option("placement-strategy")
        }
        (None, _) => Cause::Implied("an ordering point for other actions"),
    }
}

/// Returns the effects of actions on one another, each once.
fn collect_consequences(plan: &Plan) -> Vec<Consequence> {
    let mut found: Vec<Consequence> = Vec::new();
    for change in &plan.because {
        let action = plan.get(change.action);
        let effect = match change.lost {
            ActionFlags::OPTIONAL if action.required() => CauseEffect::Required,
            ActionFlags::RUNNABLE if !action.runnable() => CauseEffect::Blocked,
            _ => continue,
        };
        let id = plan.origins.get(change.origin.0 as usize);
        found.push(Consequence {
            action: to_action_id(change.action),
            effect,
            by: to_action_id(change.by),
            constraint: id.filter(|id| !id.is_empty()).cloned(),
        });
    }
    found
}
