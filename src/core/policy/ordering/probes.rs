//! Probe orderings. There is no "all probed" barrier: each probe is ordered before the actions that
//! its result could invalidate. rules/actions §7.2

use std::collections::BTreeSet;

use super::super::RscIdx;
use super::super::actions::plan::{ActIdx, ActionKey, EdgeKinds, Plan, Task};
use super::super::assign::Placement;
use super::super::facts::{Facts, ResourceKind};
use super::{expand, instance};

/// Adds all probe orderings. Runs after orderings are expanded into relations and before
/// propagation.
pub(super) fn order_probes(plan: &mut Plan, facts: &Facts, placement: &Placement) {
    let probed = |key: &ActionKey| key.is(Task::MONITOR);
    if !plan.keys().any(probed) {
        return;
    }
    for at in 0..placement.order.len() {
        let top = placement.order[at];
        for leaf in plan.now.leaves(top) {
            for probe in plan.with_key(leaf, ActionKey::non_recurring(Task::MONITOR)) {
                order_before_starts(plan, facts, leaf, probe);
                order_before_restarts(plan, facts, placement, leaf, probe);
            }
        }
    }
    order_before_stop_successors(plan, facts);
}

/// An unrunnable probe blocks each instance's start, not only the collective's. rules/actions §7.2
/// (a) 1
fn order_before_starts(plan: &mut Plan, facts: &Facts, leaf: RscIdx, probe: ActIdx) {
    if plan.get(probe).runnable() {
        return;
    }
    let top = facts.top_of(leaf);
    for at in (0..plan.get(probe).outs.len()).rev() {
        let (after, kinds) = plan.get(probe).outs[at];
        let Some(rsc) = plan.get(after).rsc else {
            continue;
        };
        let collective = matches!(
            facts.rscs[rsc].kind,
            ResourceKind::Clone(_) | ResourceKind::Bundle(_)
        );
        if !collective
            || kinds.has(EdgeKinds::FIRST_GATES)
            || rsc != top
            || plan.get(after).task != Task::START
        {
            continue;
        }
        for successor_index in (0..plan.get(after).outs.len()).rev() {
            let (start, _) = plan.get(after).outs[successor_index];
            let Some(own) = plan.get(start).rsc else {
                continue;
            };
            if plan.get(start).task == Task::START
                && facts.top_of(own) == top
                && facts.rscs[own].active.is_empty()
            {
                plan.relate(probe, start, EdgeKinds::ORD | EdgeKinds::FIRST_GATES);
            }
        }
    }
}

/// Orders a resource's probe before the stops of the resources that depend on it, because the probe
/// result may cause them to restart. rules/actions §7.2 (a) 2
fn order_before_restarts(
    plan: &mut Plan,
    facts: &Facts,
    placement: &Placement,
    leaf: RscIdx,
    probe: ActIdx,
) {
    for at in (0..plan.get(probe).outs.len()).rev() {
        let (after, _) = plan.get(probe).outs[at];
        let mut visited = BTreeSet::new();
        let mut stack = vec![after];
        while let Some(next) = stack.pop() {
            if visited.insert(next) {
                let mut successor_index =
                    order_before_inverse(plan, facts, placement, leaf, probe, next);
                successor_index.reverse();
                stack.append(&mut successor_index);
            }
        }
    }
}

/// Orders the probe before the inverse of `after` (the stop for a start, the demote for a promote),
/// and returns the actions to visit next.
fn order_before_inverse(
    plan: &mut Plan,
    facts: &Facts,
    placement: &Placement,
    leaf: RscIdx,
    probe: ActIdx,
    after: ActIdx,
) -> Vec<ActIdx> {
    let action = plan.get(after);
    let (task, rsc) = (action.task, action.rsc);
    let kind = rsc.map(|rsc| &facts.rscs[rsc].kind);
    if let Some(rsc) = rsc
        && rsc != leaf
        && matches!(kind, Some(ResourceKind::Primitive))
    {
        let inverse = match task {
            Task::START => Some(Task::STOP),
            Task::PROMOTE => Some(Task::DEMOTE),
            _ => None,
        };
        if let Some(inverse) = inverse {
            for stop in plan.with_key(rsc, ActionKey::non_recurring(inverse)) {
                if !plan.get(stop).pseudo() {
                    plan.relate(probe, stop, EdgeKinds::ORD);
                }
            }
        }
    }
    let interleaved = rsc.filter(|rsc| {
        matches!(kind, Some(ResourceKind::Clone(_) | ResourceKind::Bundle(_)))
            && facts.interleave(*rsc)
    });
    let partner = interleaved.and_then(|rsc| {
        instance::find_compatible_instance(facts, placement, &plan.now, rsc, leaf, None, false)
    });
    let follows = |next: ActIdx, kinds: EdgeKinds| {
        if kinds.has(EdgeKinds::FIRST_PULLS) {
            return true;
        }
        let (Some(rsc), Some(next_rsc)) = (rsc, plan.get(next).rsc) else {
            return false;
        };
        let next_fact = &facts.rscs[next_rsc];
        !matches!(facts.rscs[rsc].kind, ResourceKind::Primitive)
            && facts.rscs[leaf].parent != Some(rsc)
            && next_fact.parent == Some(rsc)
            && matches!(
                next_fact.kind,
                ResourceKind::Primitive | ResourceKind::Group(_)
            )
            && (interleaved.is_none() || partner == Some(next_rsc))
    };
    let outs = plan.get(after).outs.iter().rev();
    outs.filter(|(next, kinds)| follows(*next, *kinds))
        .map(|(next, _)| *next)
        .collect()
}

/// Makes each action that waits for a resource's stop also wait for that resource's probes, since a
/// probe result may make the stop necessary. rules/actions §7.2 (b)
fn order_before_stop_successors(plan: &mut Plan, facts: &Facts) {
    for at in 0..plan.orders.len() {
        let order = plan.orders[at];
        let first = expand::resolve_side(plan, order.first);
        let then = expand::resolve_side(plan, order.then);
        let Some(first_rsc) = first.rsc else { continue };
        if order.kinds == EdgeKinds::NONE || then.rsc == Some(first_rsc) {
            continue;
        }
        let stop_action = first
            .action
            .is_some_and(|action| plan.get(action).task == Task::STOP);
        if !stop_action && !first.key.is(Task::STOP) {
            continue;
        }
        let then_stops = then
            .action
            .is_some_and(|action| plan.get(action).task == Task::STOP)
            || then.key.is(Task::STOP);
        if let Some(then_rsc) = then.rsc
            && facts.rscs[first_rsc].launcher == Some(then_rsc)
            && then_stops
        {
            continue;
        }
        let kinds = if order.kinds == EdgeKinds::LOAD || order.kinds == EdgeKinds::REQ_SAME_NODE {
            order.kinds
        } else {
            let mut kinds = EdgeKinds::ORD;
            for extra in [EdgeKinds::IF_UNMIGRATABLE, EdgeKinds::SAME_NODE] {
                if order.kinds.has(extra) {
                    kinds |= extra;
                }
            }
            kinds
        };
        let probes = plan.with_key(first_rsc, ActionKey::non_recurring(Task::MONITOR));
        if probes.is_empty() {
            continue;
        }
        let thens = match (then.action, then.rsc) {
            (Some(action), _) => vec![action],
            (None, Some(rsc)) => plan.with_key(rsc, then.key),
            (None, None) => Vec::new(),
        };
        for probe in probes {
            let node = plan.get(probe).node;
            for action in &thens {
                let after = plan.get(*action);
                let unfencing = after.unfences() && after.node == node;
                let leaving = after.task == Task::SHUTDOWN && after.node != node;
                if !unfencing && !leaving {
                    plan.relate(probe, *action, kinds);
                }
            }
        }
    }
}
