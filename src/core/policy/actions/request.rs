//! Finds or creates actions. In both cases the action's flags are re-evaluated. rules/actions §3

use std::sync::Arc;

use super::super::causes::Cause;
use super::super::facts::{Facts, OpRequirement, QuorumPolicy};
use super::super::{NodeIdx, RscIdx};
use super::fencing;
use super::plan::{ActIdx, ActionFlags, ActionKey, Plan, Task};
use crate::terms::Role;

/// Finds or creates an action of a resource. An existing action that is required stays required,
/// even if `optional` is set.
pub(in super::super) fn resource_action(
    plan: &mut Plan,
    facts: &Facts,
    rsc: RscIdx,
    key: ActionKey,
    task: Task,
    node: Option<NodeIdx>,
    optional: bool,
) -> ActIdx {
    let idx = plan
        .oldest(rsc, key, node)
        .unwrap_or_else(|| create_action(plan, facts, rsc, key, task, node, optional));
    let managed = plan.now.rscs[rsc].managed;
    let action = plan.get_mut(idx);
    let placed = action.node.is_some() && !action.pseudo();
    if placed && !managed && !action.meta.contains("interval") {
        action.flags.set(ActionFlags::OPTIONAL);
    } else if !optional {
        action.flags.clear(ActionFlags::OPTIONAL);
    }
    if !action.extra_read
        && let (Some(node), Some(op)) = (action.node, action.op)
    {
        action.extra_read = true;
        action.extra = facts.op_params(rsc, op, Some(node));
    }
    if !plan.get(idx).pseudo() {
        decide_runnable(plan, facts, idx, rsc);
    }
    idx
}

/// Finds or creates a non-recurring action whose key matches its task (the usual case).
pub(in super::super) fn task_action(
    plan: &mut Plan,
    facts: &Facts,
    rsc: RscIdx,
    task: Task,
    node: Option<NodeIdx>,
    optional: bool,
) -> ActIdx {
    resource_action(
        plan,
        facts,
        rsc,
        ActionKey::non_recurring(task),
        task,
        node,
        optional,
    )
}

/// Finds or creates a pseudo-action of a collective resource. rules/actions §3.5
pub(in super::super) fn pseudo_action(
    plan: &mut Plan,
    facts: &Facts,
    rsc: RscIdx,
    key: ActionKey,
    task: Task,
    optional: bool,
    runnable: bool,
) -> ActIdx {
    let idx = resource_action(plan, facts, rsc, key, task, None, optional);
    let action = plan.get_mut(idx);
    action.flags.set(ActionFlags::PSEUDO);
    if runnable {
        action.flags.set(ActionFlags::RUNNABLE);
    }
    idx
}

/// Finds or creates a named pseudo-action without a resource.
pub(in super::super) fn named_pseudo_action(plan: &mut Plan, name: &str) -> ActIdx {
    let name = plan.point(name);
    match plan.named(name) {
        Some(idx) => idx,
        None => plan.new_action(
            name,
            ActionKey::non_recurring(name),
            None,
            None,
            ActionFlags::OPTIONAL | ActionFlags::PSEUDO | ActionFlags::RUNNABLE,
        ),
    }
}

fn create_action(
    plan: &mut Plan,
    facts: &Facts,
    rsc: RscIdx,
    key: ActionKey,
    task: Task,
    node: Option<NodeIdx>,
    optional: bool,
) -> ActIdx {
    let mut flags = ActionFlags::RUNNABLE;
    flags.set_to(ActionFlags::OPTIONAL, optional);
    flags.set_to(ActionFlags::DC_SIDE, task == Task::LRM_DELETE);
    let idx = plan.new_action(task, key, Some(rsc), node, flags);
    let interval = match key {
        ActionKey::Op(_, interval) => interval,
        ActionKey::Notify(..) => 0,
    };
    let named = plan.graph_task(task);
    let (op, meta) = facts.op_for_action(rsc, node, named, interval);
    let needs = facts.op_requirement(rsc, named);
    let action = plan.get_mut(idx);
    action.op = op;
    action.meta = meta;
    action.needs = needs;
    idx
}

/// Decides whether an action is runnable. rules/actions §3.4
fn decide_runnable(plan: &mut Plan, facts: &Facts, idx: ActIdx, rsc: RscIdx) {
    let action = plan.get(idx);
    let Some(node) = action.node else {
        plan.get_mut(idx).flags.clear(ActionFlags::RUNNABLE);
        plan.record_blocked(idx, || Cause::Placed {
            rsc,
            from: None,
            to: None,
        });
        return;
    };
    let dc_side = action.flags.has(ActionFlags::DC_SIDE);
    let (task, needs) = (action.task, action.needs);
    let node_state = &plan.now.nodes[node];
    if !dc_side && !node_state.online && (!facts.is_guest(node) || node_state.remote_reset) {
        let fence = task == Task::STOP && plan.now.rscs[rsc].managed && !node_state.unclean;
        plan.get_mut(idx).flags.clear(ActionFlags::RUNNABLE);
        plan.record_blocked(idx, || Cause::NodeState("it is offline"));
        if fence {
            let cause = || Cause::Unreachable { rsc };
            fencing::request_fencing(plan, facts, node, "stop is unrunnable", false, cause);
        }
        return;
    }
    if !dc_side && facts.nodes[node].pending {
        plan.get_mut(idx).flags.clear(ActionFlags::RUNNABLE);
        plan.record_blocked(idx, || Cause::NodeState("it is joining"));
        return;
    }
    if needs == OpRequirement::Nothing {
        let runnable = !facts.is_guest(node) || fencing::can_fence(plan, facts, node);
        let action = plan.get_mut(idx);
        action.reason = None;
        action.flags.set_to(ActionFlags::RUNNABLE, runnable);
        if !runnable {
            plan.record_blocked(idx, || Cause::NodeState("it can't be fenced"));
        }
        return;
    }
    let policy = effective_quorum_policy(plan, facts, rsc);
    match policy {
        QuorumPolicy::Stop => block_without_quorum(plan, idx, "no quorum"),
        QuorumPolicy::Freeze => {
            let now = &plan.now.rscs[rsc];
            if facts.rscs[rsc].active.is_empty() || now.next_role > now.orig_role {
                block_without_quorum(plan, idx, "quorum freeze");
            }
        }
        _ => plan.get_mut(idx).flags.set(ActionFlags::RUNNABLE),
    }
}

fn block_without_quorum(plan: &mut Plan, idx: ActIdx, reason: &str) {
    let action = plan.get_mut(idx);
    action.flags.clear(ActionFlags::RUNNABLE);
    action.reason = Some(Arc::from(reason));
    plan.record_blocked(idx, || Cause::Option("no-quorum-policy"));
}

/// Returns the effective no-quorum policy for this resource. With the `demote` policy, also limits
/// the resource's next role to Unpromoted.
fn effective_quorum_policy(plan: &mut Plan, facts: &Facts, rsc: RscIdx) -> QuorumPolicy {
    if facts.quorate {
        return QuorumPolicy::Ignore;
    }
    match facts.options.no_quorum_policy {
        QuorumPolicy::Demote => {
            let now = &mut plan.now.rscs[rsc];
            if !matches!(now.orig_role, Role::Promoted | Role::Unpromoted) {
                return QuorumPolicy::Stop;
            }
            now.next_role = now.next_role.min(Role::Unpromoted);
            QuorumPolicy::Ignore
        }
        other => other,
    }
}
