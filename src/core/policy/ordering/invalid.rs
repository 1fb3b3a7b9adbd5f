//! Disables relations that cannot be satisfied. rules/actions §15

use std::collections::BTreeSet;

use super::super::actions::plan::{ActIdx, EdgeKinds, Plan, Task};
use super::super::emit::prune;
use super::super::facts::Facts;
use super::super::facts::options::PlacementStrategy;

/// Disables two kinds of invalid orderings: those between a guest node's actions and its own
/// container, and utilization orderings that form a cycle.
pub(super) fn disable_invalid_orderings(plan: &mut Plan, facts: &Facts) {
    let guests = facts.nodes.indexes().any(|node| facts.is_guest(node));
    if !guests && facts.options.placement_strategy == PlacementStrategy::Default {
        return;
    }
    for then in plan.newest_first() {
        for at in (0..plan.get(then).ins.len()).rev() {
            let input = plan.get(then).ins[at];
            if is_guest_before_container(plan, facts, input.first, then, input.kinds)
                || is_container_before_guest(plan, facts, input.first, then, input.kinds)
            {
                plan.get_mut(then).ins[at].kinds = EdgeKinds::NONE;
                continue;
            }
            let to_migration =
                plan.get(then).task == Task::MIGRATE_TO && plan.get(then).rsc.is_some();
            if input.kinds == EdgeKinds::LOAD && to_migration && forms_cycle(plan, facts, then, at)
            {
                plan.get_mut(then).ins[at].kinds = EdgeKinds::NONE;
            }
        }
    }
}

/// Whether an action in a guest node is ordered before an action of that node's container, which is
/// invalid.
fn is_guest_before_container(
    plan: &Plan,
    facts: &Facts,
    first: ActIdx,
    then: ActIdx,
    kinds: EdgeKinds,
) -> bool {
    let (first, then) = (plan.get(first), plan.get(then));
    let (Some(_), Some(host), Some(node)) = (first.rsc, then.rsc, first.node) else {
        return false;
    };
    !kinds.has(EdgeKinds::GUEST_OK)
        && !facts.rscs[host].launched.is_empty()
        && facts.is_guest(node)
        && facts.host_container(node) == Some(host)
}

/// The inverse of `is_guest_before_container`: whether the container would stop before a resource
/// inside it. That resource could then never be stopped.
fn is_container_before_guest(
    plan: &Plan,
    facts: &Facts,
    first: ActIdx,
    then: ActIdx,
    kinds: EdgeKinds,
) -> bool {
    let (first, then) = (plan.get(first), plan.get(then));
    let (Some(host), Some(_), Some(node)) = (first.rsc, then.rsc, then.node) else {
        return false;
    };
    !kinds.has(EdgeKinds::GUEST_OK)
        && (first.task, then.task) == (Task::STOP, Task::STOP)
        && facts.is_guest(node)
        && facts.host_container(node) == Some(host)
}

/// Whether following the input at position `at` leads back to the action `start`. Only relations
/// that would be in the graph are followed.
fn forms_cycle(plan: &mut Plan, facts: &Facts, start: ActIdx, at: usize) -> bool {
    let mut seen = BTreeSet::new();
    let mut stack = vec![(start, at)];
    while let Some((then, at)) = stack.pop() {
        let first = plan.get(then).ins[at].first;
        if !prune::must_wait_for_input(plan, facts, then, at) {
            continue;
        }
        if first == start {
            return true;
        }
        if seen.insert(first) {
            stack.extend((0..plan.get(first).ins.len()).map(|next| (first, next)));
        }
    }
    false
}
