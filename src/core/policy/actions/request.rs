//! Finds or creates actions. In both cases the action's flags are re-evaluated. rules/actions §3

use std::sync::Arc;

use super::super::causes::Cause;
use super::super::facts::{Facts, Needs, QuorumPolicy};
use super::super::{NodeIdx, RscIdx};
use super::fencing;
use super::plan::{ActIdx, Flags, Key, Plan, Task};
use crate::terms::Role;

/// Finds or creates an action of a resource. Passing `optional` never makes a required action
/// optional.
pub(in super::super) fn action(
    plan: &mut Plan,
    facts: &Facts,
    rsc: RscIdx,
    key: Key,
    task: Task,
    node: Option<NodeIdx>,
    optional: bool,
) -> ActIdx {
    let idx = plan
        .oldest(rsc, key, node)
        .unwrap_or_else(|| create(plan, facts, rsc, key, task, node, optional));
    let managed = plan.now.rscs[rsc].managed;
    let it = plan.get_mut(idx);
    let placed = it.node.is_some() && !it.pseudo();
    if placed && !managed && !it.meta.contains("interval") {
        it.flags.set(Flags::OPTIONAL);
    } else if !optional {
        it.flags.clear(Flags::OPTIONAL);
    }
    if !it.extra_read
        && let (Some(node), Some(op)) = (it.node, it.op)
    {
        it.extra_read = true;
        it.extra = facts.op_params(rsc, op, Some(node));
    }
    if !plan.get(idx).pseudo() {
        decide_runnable(plan, facts, idx, rsc);
    }
    idx
}

/// Finds or creates a non-recurring action whose key matches its task (the usual case).
pub(in super::super) fn task(
    plan: &mut Plan,
    facts: &Facts,
    rsc: RscIdx,
    task: Task,
    node: Option<NodeIdx>,
    optional: bool,
) -> ActIdx {
    action(plan, facts, rsc, Key::of(task), task, node, optional)
}

/// Finds or creates a pseudo-action of a collective resource. rules/actions §3.5
pub(in super::super) fn pseudo(
    plan: &mut Plan,
    facts: &Facts,
    rsc: RscIdx,
    key: Key,
    task: Task,
    optional: bool,
    runnable: bool,
) -> ActIdx {
    let idx = action(plan, facts, rsc, key, task, None, optional);
    let it = plan.get_mut(idx);
    it.flags.set(Flags::PSEUDO);
    if runnable {
        it.flags.set(Flags::RUNNABLE);
    }
    idx
}

/// Finds or creates a named pseudo-action without a resource.
pub(in super::super) fn named(plan: &mut Plan, name: &str) -> ActIdx {
    let name = plan.point(name);
    match plan.named(name) {
        Some(idx) => idx,
        None => plan.new_action(
            name,
            Key::of(name),
            None,
            None,
            Flags::OPTIONAL | Flags::PSEUDO | Flags::RUNNABLE,
        ),
    }
}

fn create(
    plan: &mut Plan,
    facts: &Facts,
    rsc: RscIdx,
    key: Key,
    task: Task,
    node: Option<NodeIdx>,
    optional: bool,
) -> ActIdx {
    let mut flags = Flags::RUNNABLE;
    flags.put(Flags::OPTIONAL, optional);
    flags.put(Flags::DC_SIDE, task == Task::LRM_DELETE);
    let idx = plan.new_action(task, key, Some(rsc), node, flags);
    let interval = match key {
        Key::Op(_, interval) => interval,
        Key::Notify(..) => 0,
    };
    let named = plan.graph_task(task);
    let (op, meta) = facts.op_planned(rsc, node, named, interval);
    let needs = facts.op_needs(rsc, named);
    let it = plan.get_mut(idx);
    it.op = op;
    it.meta = meta;
    it.needs = needs;
    idx
}

/// Decides whether an action is runnable. rules/actions §3.4
fn decide_runnable(plan: &mut Plan, facts: &Facts, idx: ActIdx, rsc: RscIdx) {
    let it = plan.get(idx);
    let Some(node) = it.node else {
        plan.get_mut(idx).flags.clear(Flags::RUNNABLE);
        plan.blocked_by(idx, || Cause::Placed {
            rsc,
            from: None,
            to: None,
        });
        return;
    };
    let dc_side = it.flags.has(Flags::DC_SIDE);
    let (task, needs) = (it.task, it.needs);
    let there = &plan.now.nodes[node];
    if !dc_side && !there.online && (!facts.is_guest(node) || there.remote_reset) {
        let fence = task == Task::STOP && plan.now.rscs[rsc].managed && !there.unclean;
        plan.get_mut(idx).flags.clear(Flags::RUNNABLE);
        plan.blocked_by(idx, || Cause::NodeState("it is offline"));
        if fence {
            let why = || Cause::Unreachable { rsc };
            fencing::want(plan, facts, node, "stop is unrunnable", false, why);
        }
        return;
    }
    if !dc_side && facts.nodes[node].pending {
        plan.get_mut(idx).flags.clear(Flags::RUNNABLE);
        plan.blocked_by(idx, || Cause::NodeState("it is joining"));
        return;
    }
    if needs == Needs::Nothing {
        let runnable = !facts.is_guest(node) || fencing::possible(plan, facts, node);
        let it = plan.get_mut(idx);
        it.reason = None;
        it.flags.put(Flags::RUNNABLE, runnable);
        if !runnable {
            plan.blocked_by(idx, || Cause::NodeState("it can't be fenced"));
        }
        return;
    }
    let policy = effective_policy(plan, facts, rsc);
    match policy {
        QuorumPolicy::Stop => refuse(plan, idx, "no quorum"),
        QuorumPolicy::Freeze => {
            let now = &plan.now.rscs[rsc];
            if facts.rscs[rsc].active.is_empty() || now.next_role > now.orig_role {
                refuse(plan, idx, "quorum freeze");
            }
        }
        _ => plan.get_mut(idx).flags.set(Flags::RUNNABLE),
    }
}

fn refuse(plan: &mut Plan, idx: ActIdx, reason: &str) {
    let it = plan.get_mut(idx);
    it.flags.clear(Flags::RUNNABLE);
    it.reason = Some(Arc::from(reason));
    plan.blocked_by(idx, || Cause::Option("no-quorum-policy"));
}

/// Returns the effective no-quorum policy for this resource. May lower its next role.
fn effective_policy(plan: &mut Plan, facts: &Facts, rsc: RscIdx) -> QuorumPolicy {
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
