//! Explains why a node will be fenced, how to avoid the fencing, and how to prevent it from
//! recurring.

use super::{
    ExplainContext, cause_text,
    suggested_action::SuggestedAction,
    suggestions::{self, DryRunner, SuggestedChange},
    transition,
};
use crate::{
    graph::Task,
    policy::{
        NodeIdx, Outcome,
        causes::{ActionCause, Cause, CauseEffect},
    },
    terms::Verb,
};

/// Returns the action that fences the node. Unfencing does not count.
pub(super) fn planned_fencing(outcome: &Outcome, node: NodeIdx) -> Option<&ActionCause> {
    let mut required = outcome.causes.actions.iter().filter(|it| it.required);
    required.find(|it| {
        let target = outcome.describe_action(it.action);
        let op = outcome
            .graph
            .action(it.action)
            .and_then(|it| it.fencing_op());
        target.is_some_and(|target| target.node == Some(node) && target.task == Task::Fence)
            && op.is_none_or(|op| op.as_str() != "on")
    })
}

/// Returns why an action on a node is required. Omits the generic "node is unclean" if there is a
/// more specific reason.
pub(super) fn describe_reasons(outcome: &Outcome, action: &ActionCause) -> String {
    let mut why = transition::action_reasons(outcome, action, CauseEffect::Required);
    if why.len() > 1 {
        why.retain(|it| it != "node is unclean");
    }
    why.join("; ")
}

/// Returns the commands that would cancel the planned fencing. Returns `None` for an unreachable
/// node, because a cleanup would erase the node's history. Its resources would then be started
/// elsewhere while they may still be active on the node.
pub(super) fn find_fix(context: &ExplainContext, node: NodeIdx) -> Option<SuggestedChange> {
    let outcome = &context.outcome;
    let facts = &outcome.facts;
    if !facts.nodes[node].online {
        return None;
    }
    let causes = planned_fencing(outcome, node)?.causes.iter();
    let mut candidates = Vec::new();
    for (_, cause) in causes {
        if *cause == Cause::Option("no-quorum-policy") {
            candidates.push(SuggestedAction::Configure(
                "property no-quorum-policy=stop".into(),
            ));
        }
        if let Cause::Ticket { ticket, .. } = cause {
            candidates.push(SuggestedAction::Grant(ticket.to_string()));
            candidates.push(SuggestedAction::Activate(ticket.to_string()));
        }
    }
    let own = [facts.nodes[node].connection, facts.host_container(node)];
    let failed = facts.failed_ops.iter();
    for op in failed.filter(|op| op.node == node || own.contains(&Some(op.rsc))) {
        let owner = facts.bundle_of(op.rsc).unwrap_or(op.rsc);
        let action = SuggestedAction::CleanUp(facts.rscs[owner].xml_id.to_string());
        if !candidates.contains(&action) {
            candidates.push(action);
        }
    }
    suggestions::avoid_fencing(&mut DryRunner::new(context), node, candidates)
}

/// Describes how to avoid the fencing, or why it is unavoidable. Also describes how to prevent the
/// fencing from recurring.
pub(super) fn describe_remedies(
    context: &ExplainContext,
    node: NodeIdx,
    action: &ActionCause,
) -> Vec<String> {
    let outcome = &context.outcome;
    let it = &outcome.facts.nodes[node];
    let name = &it.name;
    let mut sentences = vec![match find_fix(context, node) {
        Some(fix) => fix.describe(),
        None if outcome.facts.is_guest(node) => format!(
            "No command prevents this: the guest that runs {name} is being stopped or recovered."
        ),
        None if !it.online => format!(
            "No command prevents this: {name} is unreachable, and its resources may still be \
             active. If you have verified that it is off, run `crm node clearstate {name}`."
        ),
        None if it.attributes.get("terminate").is_some() => {
            "No command prevents this: fencing was requested (node attribute terminate).".to_owned()
        }
        None => format!(
            "No command prevents this: only fencing can confirm that the resources on {name} have \
             stopped."
        ),
    }];
    let repeat = action.causes.iter().find_map(|(_, cause)| match cause {
        Cause::Failure {
            rsc,
            task: Verb::Stop,
            ..
        } => Some(format!(
            "find out why {} fails to stop, and check its stop timeout",
            cause_text::id(outcome, *rsc)
        )),
        Cause::Failure {
            rsc,
            task,
            on_fail: "fence",
            ..
        } => Some(format!(
            "repair {}, or set on-fail=restart for its {task} operation",
            cause_text::id(outcome, *rsc)
        )),
        Cause::Ticket { constraint, .. } => Some(format!(
            "stop the resources before the ticket is revoked, or change the loss-policy of \
             {constraint}"
        )),
        _ => None,
    });
    let repeat = repeat.or_else(|| {
        (!it.online).then(|| format!("check the power, the network and the log of {name}"))
    });
    sentences.extend(repeat.map(|it| format!("To prevent a repeat, {it}.")));
    sentences
}
