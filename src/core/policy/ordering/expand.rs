//! Expands orderings between resources into relations between existing actions. rules/actions §13

use super::super::RscIdx;
use super::super::actions::plan::{
    ActIdx, ActionFlags, ActionKey, ActionOrdering, EdgeKinds, OrderingSide, Plan, Task,
};
use super::super::actions::request;
use super::super::facts::Facts;
use crate::terms::Role;

/// Expands all orderings in creation order. The order matters, because expanding an ordering may
/// create an action that a later ordering matches.
pub(super) fn expand_orderings(plan: &mut Plan, facts: &Facts) {
    let orders = std::mem::take(&mut plan.orders);
    for order in &orders {
        expand_ordering(plan, facts, order);
    }
    plan.orders = orders;
}

/// One side of an ordering, resolved to a resource and an action key. `action` is set if the side
/// names a specific action.
#[derive(Clone, Copy)]
pub(super) struct ResolvedSide {
    pub(super) rsc: Option<RscIdx>,
    pub(super) action: Option<ActIdx>,
    pub(super) key: ActionKey,
}

pub(super) fn resolve_side(plan: &Plan, side: OrderingSide) -> ResolvedSide {
    match side {
        OrderingSide::Action(action) => ResolvedSide {
            rsc: plan.get(action).rsc,
            action: Some(action),
            key: plan.get(action).key,
        },
        OrderingSide::Of(rsc, key) => ResolvedSide {
            rsc: Some(rsc),
            action: None,
            key,
        },
    }
}

fn expand_ordering(plan: &mut Plan, facts: &Facts, order: &ActionOrdering) {
    let first = resolve_side(plan, order.first);
    let then = resolve_side(plan, order.then);
    let rsc = match (first.rsc, first.action) {
        (_, Some(action)) => return order_before_side(plan, action, then, order),
        (Some(rsc), None) => rsc,
        (None, None) => return,
    };
    let mut from = 0;
    while let Some((action, next)) = plan.next_with_key(rsc, first.key, from) {
        order_before_side(plan, action, then, order);
        from = next;
    }
    if from == 0
        && let ActionKey::Op(task, _) = first.key
        && then.rsc != Some(rsc)
        && !is_task_unnecessary(plan, facts, rsc, task)
    {
        let action = request::resource_action(plan, facts, rsc, first.key, task, None, true);
        order_before_side(plan, action, then, order);
    }
}

/// Orders `first` before the actions on the ordering's `then` side.
fn order_before_side(plan: &mut Plan, first: ActIdx, then: ResolvedSide, order: &ActionOrdering) {
    match (then.rsc, then.action) {
        (Some(rsc), _) => order_before_resource(plan, first, rsc, then, order),
        (None, Some(then)) => {
            plan.relate_for(first, then, order.kinds, order.origin);
        }
        (None, None) => {}
    }
}

/// Whether the task is unnecessary (stopping a stopped resource, demoting an unpromoted one), so
/// that no `first` action is needed.
fn is_task_unnecessary(plan: &Plan, facts: &Facts, rsc: RscIdx, task: Task) -> bool {
    match task {
        Task::STOP => plan.now.state(facts, rsc, false) == Role::Stopped,
        Task::DEMOTE => plan.now.state(facts, rsc, false) == Role::Unpromoted,
        _ => false,
    }
}

/// Relates `first` to the matching actions of the `then` resource. rules/actions §13.3
fn order_before_resource(
    plan: &mut Plan,
    first: ActIdx,
    rsc: RscIdx,
    then: ResolvedSide,
    order: &ActionOrdering,
) {
    let mut kinds = order.kinds;
    let action = plan.get(first);
    if action.rsc == Some(rsc) && action.flags.has(ActionFlags::MIGRATION_ABORT) {
        kinds = kinds.without(EdgeKinds::FIRST_PULLS);
    }
    if let Some(action) = then.action {
        plan.relate_for(first, action, kinds, order.origin);
        return;
    }
    let mut from = 0;
    while let Some((action, next)) = plan.next_with_key(rsc, then.key, from) {
        plan.relate_for(first, action, kinds, order.origin);
        from = next;
    }
}
