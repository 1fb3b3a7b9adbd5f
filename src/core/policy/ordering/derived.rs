//! Derives the flags of a collective's action from the corresponding actions of its members. As a
//! side effect, this may clear flags on the collective's action, but it never sets any.
//! rules/actions §9.7, §14.3

use super::super::actions::plan::{ActIdx, ActionFlags, ActionKey, Plan, Task};
use super::super::facts::{Facts, ResourceKind};
use super::super::{NodeIdx, RscIdx};

/// Returns an action's flags as seen by an ordering whose other side is on node `other`.
/// rules/actions §14.3
pub(super) fn flags_for_ordering(
    plan: &mut Plan,
    facts: &Facts,
    action: ActIdx,
    other: Option<NodeIdx>,
) -> ActionFlags {
    let Some(rsc) = plan.get(action).rsc else {
        return plan.get(action).flags;
    };
    match facts.rscs[rsc].kind {
        ResourceKind::Primitive => plan.get(action).flags,
        ResourceKind::Group(_) | ResourceKind::Bundle(_) => {
            effective_flags(plan, facts, action, None)
        }
        ResourceKind::Clone(_) => {
            let all = effective_flags(plan, facts, action, None);
            if other.is_none() {
                return all;
            }
            let mut on_node = effective_flags(plan, facts, action, other);
            if all.runnable() {
                on_node.set(ActionFlags::RUNNABLE);
            }
            on_node
        }
    }
}

/// Returns an action's flags. For a collective, the flags are derived from its members' actions,
/// considering only `node` if it is given.
pub(in super::super) fn effective_flags(
    plan: &mut Plan,
    facts: &Facts,
    action: ActIdx,
    node: Option<NodeIdx>,
) -> ActionFlags {
    let Some(rsc) = plan.get(action).rsc else {
        return plan.get(action).flags;
    };
    match facts.rscs[rsc].kind {
        ResourceKind::Primitive => plan.get(action).flags,
        ResourceKind::Group(_) => group_flags(plan, rsc, action, node),
        ResourceKind::Clone(_) | ResourceKind::Bundle(_) => {
            instance_flags(plan, facts, rsc, action, node)
        }
    }
}

const ALL_FLAGS: ActionFlags = ActionFlags::OPTIONAL
    .union(ActionFlags::RUNNABLE)
    .union(ActionFlags::PSEUDO);

fn group_flags(plan: &mut Plan, rsc: RscIdx, action: ActIdx, node: Option<NodeIdx>) -> ActionFlags {
    let mut result = ALL_FLAGS;
    let task = plan.get(action).task;
    let member_task = task.folded();
    for at in 0..plan.now.rscs[rsc].children.len() {
        let member = plan.now.rscs[rsc].children[at];
        match plan.newest(member, member_task, node) {
            Some(own) => {
                let flags = plan.get(own).flags;
                if flags.required() && result.has(ActionFlags::OPTIONAL) {
                    result.clear(ActionFlags::OPTIONAL);
                    plan.clear_flag_because_of(action, ActionFlags::OPTIONAL, own);
                }
                if member_task != task && !flags.runnable() && result.runnable() {
                    result.clear(ActionFlags::RUNNABLE);
                    plan.clear_flag_because_of(action, ActionFlags::RUNNABLE, own);
                }
            }
            None if member_task != Task::STOP && member_task != Task::DEMOTE => {
                result.clear(ActionFlags::RUNNABLE)
            }
            None => {}
        }
    }
    result
}

fn instance_flags(
    plan: &mut Plan,
    facts: &Facts,
    rsc: RscIdx,
    action: ActIdx,
    node: Option<NodeIdx>,
) -> ActionFlags {
    let mut result = ALL_FLAGS;
    let task = instance_task(plan, facts, rsc, action);
    let mut any_runnable = false;
    let mut at = 0;
    while let Some(instance) = performing_instance(plan, facts, rsc, task, at) {
        at += 1;
        let primitive = matches!(facts.rscs[instance].kind, ResourceKind::Primitive);
        let Some(own) = plan.newest(instance, task, node.filter(|_| primitive)) else {
            continue;
        };
        let flags = effective_flags(plan, facts, own, node);
        if flags.required() && result.has(ActionFlags::OPTIONAL) {
            result.clear(ActionFlags::OPTIONAL);
            plan.clear_flag_because_of(action, ActionFlags::OPTIONAL, own);
        }
        any_runnable |= flags.runnable();
    }
    if !any_runnable {
        result.clear(ActionFlags::RUNNABLE);
        if node.is_none() {
            plan.get_mut(action).flags.clear(ActionFlags::RUNNABLE);
        }
    }
    result
}

/// Returns the instances' task that corresponds to their collective's `action`.
/// rules/actions §9.7.1
pub(super) fn instance_task(plan: &Plan, facts: &Facts, rsc: RscIdx, action: ActIdx) -> Task {
    let mut task = plan.get(action).task;
    if (task == Task::NOTIFY || task == Task::NOTIFIED)
        && let ActionKey::Notify(_, reported) = plan.get(action).key
    {
        task = reported;
    }
    let first = plan.now.rscs[rsc].children.first();
    if first.is_some_and(|first| matches!(facts.rscs[*first].kind, ResourceKind::Primitive)) {
        task.folded()
    } else {
        task
    }
}

/// Returns the part of `rsc` at position `at` that performs the task. The parts of a clone are its
/// instances. The parts of a bundle are its containers for a start or stop, and the instances
/// inside the containers for any other task.
fn performing_instance(
    plan: &Plan,
    facts: &Facts,
    rsc: RscIdx,
    task: Task,
    at: usize,
) -> Option<RscIdx> {
    let child = |of: RscIdx| plan.now.rscs[of].children.get(at).copied();
    match &facts.rscs[rsc].kind {
        ResourceKind::Bundle(bundle) => match task {
            Task::START | Task::RUNNING | Task::STOP | Task::STOPPED => {
                bundle.replicas.get(at).map(|replica| replica.container)
            }
            _ => child(bundle.clone?),
        },
        _ => child(rsc),
    }
}
