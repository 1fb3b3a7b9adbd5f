//! Selects what goes into the graph: required, runnable actions and the relations between them that
//! still apply. rules/actions §17.2

use super::super::actions::plan::{ActIdx, ActionFlags, EdgeKinds, Plan, Task};
use super::super::facts::{Facts, ResourceKind};

/// Whether the action belongs in the graph.
#[must_use]
pub(in super::super) fn in_graph(plan: &Plan, facts: &Facts, idx: ActIdx) -> bool {
    let action = plan.get(idx);
    if !action.runnable() || (!action.required() && !action.flags.has(ActionFlags::SHOW_ALWAYS)) {
        return false;
    }
    if is_skipped_unmanaged(plan, idx) {
        return false;
    }
    if action.pseudo() || action.task == Task::FENCE || action.task == Task::SHUTDOWN {
        return true;
    }
    let Some(node) = action.node else {
        return false;
    };
    if action.flags.has(ActionFlags::DC_SIDE) {
        return true;
    }
    let node_state = &plan.now.nodes[node];
    if facts.is_guest(node) && !node_state.remote_reset {
        return true;
    }
    node_state.online && !node_state.unclean
}

/// Whether the action is for an unmanaged resource and is neither a monitor nor recurring.
fn is_skipped_unmanaged(plan: &Plan, idx: ActIdx) -> bool {
    let action = plan.get(idx);
    action.rsc.is_some_and(|rsc| !plan.now.rscs[rsc].managed)
        && action.task != Task::MONITOR
        && action.meta.get("interval").is_none_or(|text| text == "0")
}

/// Whether the action is left out of the graph and passes its inputs on to its dependents. This is
/// needed when an ordering makes the start of a running unmanaged resource required. That start is
/// never executed. If it stayed an input of other actions, they would never run.
#[must_use]
pub(in super::super) fn forwards_inputs(plan: &Plan, idx: ActIdx) -> bool {
    let action = plan.get(idx);
    let starts = matches!(
        action.task,
        Task::START | Task::RUNNING | Task::PROMOTE | Task::PROMOTED
    );
    starts && action.runnable() && is_skipped_unmanaged(plan, idx)
}

const ORDER_ONLY_KINDS: EdgeKinds = EdgeKinds::ORD
    .with(EdgeKinds::THEN_SHOWS_FIRST)
    .with(EdgeKinds::FIRST_SHOWS_THEN);

/// Whether `then` must wait for its input at index `at`. As a side effect, may disable that input
/// permanently.
pub(in super::super) fn must_wait_for_input(
    plan: &mut Plan,
    facts: &Facts,
    then: ActIdx,
    at: usize,
) -> bool {
    let input = plan.get(then).ins[at];
    let kinds = input.kinds;
    let first = plan.get(input.first);
    let after = plan.get(then);
    let is_stop = first.key.is(Task::STOP);
    if kinds.is_none() {
        return false;
    }
    if !first.runnable()
        && (kinds.without(ORDER_ONLY_KINDS).is_none()
            || kinds.any(EdgeKinds::MIN_RUN | EdgeKinds::MIG_CHAIN))
    {
        return false;
    }
    // Fencing clears a lost node's history, so no delete or clear action is sent to that node.
    let clears_history = matches!(first.task, Task::DELETE | Task::CLEAR);
    if first.runnable() && clears_history && !in_graph(plan, facts, input.first) {
        return false;
    }
    if first.migratable()
        && (kinds.has(EdgeKinds::IF_UNMIGRATABLE) || (kinds == EdgeKinds::ORD && is_stop))
    {
        return false;
    }
    if kinds == EdgeKinds::LOAD {
        let is_irrelevant = if after.task == Task::MIGRATE_TO {
            first.node != after.rsc.and_then(|rsc| plan.now.rscs[rsc].assigned)
        } else {
            first.node != after.node || !first.required()
        };
        if is_irrelevant {
            plan.get_mut(then).ins[at].kinds = EdgeKinds::NONE;
        }
        return !is_irrelevant;
    }
    if kinds == EdgeKinds::REQ_SAME_NODE {
        let apart = first.node.is_some() && after.node.is_some() && first.node != after.node;
        return !apart && first.required();
    }
    if let (Some(first_rsc), Some(then_rsc)) = (first.rsc, after.rsc)
        && first_rsc != then_rsc
        && plan.now.rscs[first_rsc].failed
        && !plan.now.rscs[first_rsc].managed
        && is_stop
        && matches!(facts.rscs[then_rsc].kind, ResourceKind::Clone(_))
    {
        return false;
    }
    first.required()
        || first.flags.has(ActionFlags::SHOW_ALWAYS)
        || first.flags.has(ActionFlags::GRAPHED)
}
