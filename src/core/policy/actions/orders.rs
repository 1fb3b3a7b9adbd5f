//! Orderings from constraints and from action scheduling, each followed by its live migration
//! equivalents. rules/actions §1.5, §8.7

use super::super::constraints::{Constraints, OrderEnd, OrderItem};
use super::super::facts::Facts;
use super::super::nvtable::Str;
use super::super::{IdxVec, RscIdx};
use super::plan::{
    ActIdx, ActionFlags, ActionKey, ActionOrdering, EdgeKinds, OrderingOrigin, OrderingSide, Plan,
    Task,
};
use super::{fencing, request};
use crate::policy::constraints::GateIdx;

/// Adds all orderings from the constraints, in order, and a pseudo-action for each "one or more"
/// ordering (see `Gate`).
pub(super) fn add_constraint_orderings(plan: &mut Plan, facts: &Facts, constraints: &Constraints) {
    let gates: IdxVec<GateIdx, ActIdx> = IdxVec::from_fn(constraints.gates.len(), |at| {
        let gate = &constraints.gates[at];
        let idx = request::named_pseudo_action(plan, &gate.name);
        plan.get_mut(idx).min_before = gate.min_before;
        idx
    });
    // Reserve space for later orderings: one per recurring action and per probe.
    let each = 4 + plan.now.nodes.len().min(8);
    plan.orders
        .reserve(constraints.orderings.len() + plan.now.rscs.len() * each);
    for item in &constraints.orderings {
        match item {
            OrderItem::Pair(ordering) => {
                let origin = intern_origin(plan, ordering.id.as_ref());
                let side = |end: OrderEnd| match end {
                    OrderEnd::Task(rsc, task) => OrderingSide::task(rsc, task),
                    OrderEnd::Gate(gate) => OrderingSide::action(gates[gate]),
                };
                let (first, then) = (side(ordering.first), side(ordering.then));
                plan.orders.push(ActionOrdering {
                    first,
                    then,
                    kinds: ordering.kinds,
                    origin,
                });
            }
            OrderItem::Unfencing(rsc) => fencing::order_stop_unfence_start(plan, facts, *rsc),
            OrderItem::Load(rsc) => add_load_orderings(plan, facts, *rsc),
        }
    }
}

/// Returns the index of a constraint id in `Plan::origins`, appending the id if needed. Only the
/// last entry is compared, because the orderings of one constraint are added consecutively.
fn intern_origin(plan: &mut Plan, id: Option<&Str>) -> OrderingOrigin {
    let Some(id) = id else {
        return OrderingOrigin::default();
    };
    if plan.origins.last() != Some(id) {
        plan.origins.push(id.clone());
    }
    OrderingOrigin(u32::try_from(plan.origins.len() - 1).unwrap_or(0))
}

/// Orders stops on a node before starts on it, so that capacity is freed first. rules/actions §8.1
/// rule 5
fn add_load_orderings(plan: &mut Plan, facts: &Facts, rsc: RscIdx) {
    let stopped = |plan: &mut Plan, node| {
        let idx =
            request::named_pseudo_action(plan, &format!("load_stopped_{}", facts.nodes[node].name));
        let action = plan.get_mut(idx);
        action.node = Some(node);
        action.flags.clear(ActionFlags::OPTIONAL);
        idx
    };
    for node in &facts.rscs[rsc].active {
        let idx = stopped(plan, *node);
        plan.orders.push(ActionOrdering {
            first: OrderingSide::task(rsc, Task::STOP),
            then: OrderingSide::action(idx),
            kinds: EdgeKinds::LOAD,
            origin: OrderingOrigin::default(),
        });
    }
    for node in &facts.node_order {
        if !facts.rscs[rsc].allowed.contains(*node) {
            continue;
        }
        let idx = stopped(plan, *node);
        for task in [Task::START, Task::MIGRATE_TO] {
            plan.orders.push(ActionOrdering {
                first: OrderingSide::action(idx),
                then: OrderingSide::task(rsc, task),
                kinds: EdgeKinds::LOAD,
                origin: OrderingOrigin::default(),
            });
        }
    }
}

/// Adds an ordering and its live migration equivalents.
pub(super) fn add_ordering(
    plan: &mut Plan,
    facts: &Facts,
    first: OrderingSide,
    then: OrderingSide,
    kinds: EdgeKinds,
) {
    let filled = |side: OrderingSide| match side {
        OrderingSide::Action(idx) => {
            let action = plan.get(idx);
            (action.rsc, action.key)
        }
        OrderingSide::Of(rsc, key) => (Some(rsc), key),
    };
    let ((first_rsc, first_key), (then_rsc, then_key)) = (filled(first), filled(then));
    plan.orders.push(ActionOrdering {
        first,
        then,
        kinds,
        origin: OrderingOrigin::default(),
    });
    let (Some(a), Some(b), ActionKey::Op(x, 0), ActionKey::Op(y, 0)) =
        (first_rsc, then_rsc, first_key, then_key)
    else {
        return;
    };
    if a != b && !is_ancestor(facts, a, b) && !is_ancestor(facts, b, a) {
        add_migration_orderings(plan, facts, (a, x), (b, y));
    }
}

fn is_ancestor(facts: &Facts, above: RscIdx, mut below: RscIdx) -> bool {
    while let Some(parent) = facts.rscs[below].parent {
        if parent == above {
            return true;
        }
        below = parent;
    }
    false
}

fn add_migration_orderings(
    plan: &mut Plan,
    facts: &Facts,
    (a, x): (RscIdx, Task),
    (b, y): (RscIdx, Task),
) {
    let (a_moves, b_moves) = (
        facts.rscs[a].flags.migratable,
        facts.rscs[b].flags.migratable,
    );
    if !b_moves {
        return;
    }
    let mut push = |x: Task, y: Task, kinds: EdgeKinds| {
        plan.orders.push(ActionOrdering {
            first: OrderingSide::task(a, x),
            then: OrderingSide::task(b, y),
            kinds,
            origin: OrderingOrigin::default(),
        });
    };
    let unmigratable = if a_moves {
        EdgeKinds::ORD | EdgeKinds::IF_UNMIGRATABLE
    } else {
        EdgeKinds::ORD
    };
    let partially_migrated = facts.rscs[b].partial_target.is_some();
    match (x, y) {
        (Task::START, Task::START) => {
            if a_moves {
                push(Task::MIGRATE_FROM, Task::MIGRATE_TO, EdgeKinds::ORD);
            }
            push(Task::START, Task::MIGRATE_TO, unmigratable);
        }
        (Task::STOP, Task::STOP) => {
            push(Task::STOP, Task::MIGRATE_TO, unmigratable);
            if partially_migrated {
                push(Task::STOP, Task::MIGRATE_FROM, unmigratable);
            }
        }
        (Task::PROMOTE, Task::START) => push(Task::PROMOTE, Task::MIGRATE_TO, EdgeKinds::ORD),
        (Task::DEMOTE, Task::STOP) => {
            push(Task::DEMOTE, Task::MIGRATE_TO, EdgeKinds::ORD);
            if partially_migrated {
                push(Task::DEMOTE, Task::MIGRATE_FROM, EdgeKinds::ORD);
            }
        }
        _ => {}
    }
}
