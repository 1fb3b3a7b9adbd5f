//! Matches an instance of one collective with the instance of another on the same node.
//! rules/actions §9.7.2

use super::super::RscIdx;
use super::super::actions::plan::Plan;
use super::super::assign::state::WorkingState;
use super::super::assign::{Placement, instance};
use super::super::facts::{Facts, ResourceKind};
use crate::terms::Role;

/// Returns a clone's instances or a bundle's containers, in current order.
pub(super) fn instances(plan: &Plan, facts: &Facts, rsc: RscIdx) -> Vec<RscIdx> {
    match &facts.rscs[rsc].kind {
        ResourceKind::Bundle(bundle) => bundle
            .replicas
            .iter()
            .map(|replica| replica.container)
            .collect(),
        _ => plan.now.rscs[rsc].children.clone(),
    }
}

/// Returns the instance of `collective` that is on the same node as `own`, or else on the best node
/// that `own` could use. rules/actions §9.7.2
pub(super) fn find_compatible_instance(
    facts: &Facts,
    placement: &Placement,
    now: &WorkingState,
    collective: RscIdx,
    own: RscIdx,
    role: Option<Role>,
    current: bool,
) -> Option<RscIdx> {
    let single = if current {
        now.single_active(facts, own)
    } else {
        now.single_assigned(own)
    };
    let nodes = match single {
        Some(node) => vec![node],
        None => instance::nodes_by_score(
            facts,
            now,
            &placement.allowed[own],
            &placement.capacity,
            None,
        ),
    };
    nodes.into_iter().find_map(|node| {
        instance::instance_on_node(facts, now, collective, node, role, current, None)
    })
}
