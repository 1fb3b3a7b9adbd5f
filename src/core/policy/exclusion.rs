//! Finds the services that failures have left no node, so that the coordinator can try them again.
//! // rules/cluster §11.2

use super::actions::plan::Plan;
use super::facts::{Facts, OnFail};
use super::{NodeIdx, RscIdx};
use crate::graph::{Excluded, ExcludingFailure, ExclusionKind, NodeRef};
use crate::terms::{ExecStatus, OcfExit, Role, Score, Verb};
use crate::xml::Element;

/// Returns the top-level resources that should run, and that failures keep from running.
pub(super) fn excluded_services(facts: &Facts, plan: &Plan) -> Vec<Excluded> {
    let is_suspect = |node: &NodeIdx| {
        let mut counts = facts.nodes[*node].attributes.with_prefix("fail-count-");
        let has_failure =
            counts.next().is_some() || facts.failed_ops.iter().any(|it| it.node == *node);
        has_failure && facts.nodes[*node].available()
    };
    let nodes = Vec::from_iter(facts.node_order.iter().copied().filter(is_suspect));
    if nodes.is_empty() || facts.own_status().is_none() || facts.options.stop_all_resources {
        return Vec::new();
    }
    let tops = facts.top.iter();
    tops.filter_map(|top| exclusion(facts, plan, *top, &nodes))
        .collect()
}

fn exclusion(facts: &Facts, plan: &Plan, top: RscIdx, nodes: &[NodeIdx]) -> Option<Excluded> {
    let mut leaves = facts.leaves(top);
    leaves.retain(|it| !facts.rscs[*it].flags.removed);
    let is_unplaced = |rsc: &RscIdx| {
        let it = &facts.rscs[*rsc];
        plan.now.rscs[*rsc].assigned.is_none()
            && it.active.is_empty()
            && it.flags.managed
            && it.target_role != Some(Role::Stopped)
    };
    if !leaves.iter().any(is_unplaced) || !leaves.iter().all(|it| may_retry(facts, *it)) {
        return None;
    }
    let mut failures = Vec::new();
    for (rsc, node) in leaves
        .iter()
        .flat_map(|rsc| nodes.iter().map(move |node| (*rsc, *node)))
    {
        let it = &facts.rscs[rsc];
        let id = match it.flags.unique {
            true => it.id.clone(),
            false => it.id.base().into(),
        };
        let mut running = facts.nodes[node].running.iter();
        if running.any(|other| {
            facts.rscs[*other].xml_id == it.xml_id && (*other == rsc || !it.flags.unique)
        }) {
            continue;
        }
        let failure = exclusion_kind(facts, rsc, node).map(|kind| ExcludingFailure {
            node: NodeRef {
                name: facts.nodes[node].name.clone(),
                uuid: facts.nodes[node].id.clone(),
            },
            rsc: id,
            kind,
        });
        let failure = failure.filter(|it| !failures.contains(it));
        failures.extend(failure);
    }
    // A new instance can restart what depends on the clone, so one that serves is left alone. An
    // instance that used to restart in place has no other node to go to.
    if serves_anyway(facts, plan, top, &leaves) {
        failures.retain(|it| it.kind == ExclusionKind::Relapse);
    }
    let id = facts.rscs[top].id.clone();
    (!failures.is_empty()).then_some(Excluded { id, failures })
}

/// Whether a clone or bundle has an instance that clients can use.
fn serves_anyway(facts: &Facts, plan: &Plan, top: RscIdx, leaves: &[RscIdx]) -> bool {
    let it = &facts.rscs[top];
    let needs_promotion = it.flags.promotable && it.target_role != Some(Role::Unpromoted);
    let last = leaves.last().map(|it| &facts.rscs[*it].xml_id);
    let serves = |rsc: &RscIdx| {
        let state = &plan.now.rscs[*rsc];
        (it.bundle().is_some() || Some(&facts.rscs[*rsc].xml_id) == last)
            && state.assigned.is_some()
            && (!needs_promotion || state.next_role == Role::Promoted)
    };
    !it.is_primitive() && it.group().is_none() && leaves.iter().any(serves)
}

/// Whether nothing says that the resource's failures must stand.
fn may_retry(facts: &Facts, rsc: RscIdx) -> bool {
    let it = &facts.rscs[rsc];
    let remote = facts
        .node_by_name(it.id.as_str())
        .filter(|_| it.flags.connection);
    let must_stand = facts
        .failed_ops
        .iter()
        .filter(|it| it.rsc == rsc)
        .any(|failed| {
            let op = &facts.history.at(failed.entry.0).recorded.ops[failed.entry.1];
            let meta = facts.op_meta(
                rsc,
                Some(failed.node),
                &op.task.clone().into(),
                op.interval_ms,
            );
            op.task == Verb::Stop
                || OcfExit(failed.rc) == OcfExit::NOT_CONFIGURED
                || meta.on_fail > OnFail::Ban
        });
    // A fence device may lock the account after failed logins.
    !(must_stand
        || it.flags.blocked
        || it.flags.fence_device
        || it.reconnect_interval_ms > 0
        || remote.is_some_and(|node| facts.nodes[node].unclean)
        || it.failure_timeout_ms > 0 && has_own_failure_timeout(facts, rsc))
}

/// Whether the timeout is set on the resource or one of its parents, instead of the defaults.
fn has_own_failure_timeout(facts: &Facts, rsc: RscIdx) -> bool {
    let lineage = std::iter::successors(Some(rsc), |it| facts.rscs[*it].parent);
    let sets = lineage.flat_map(|it| facts.rscs[it].element.children_named("meta_attributes"));
    (sets.flat_map(Element::children)).any(|it| it.get("name") == Some("failure-timeout"))
}

fn exclusion_kind(facts: &Facts, rsc: RscIdx, node: NodeIdx) -> Option<ExclusionKind> {
    let it = &facts.rscs[rsc];
    let mut failed = facts.failed_ops.iter();
    let hard = failed.find(|op| {
        let is_hard = matches!(op.rc, 2..=5) || op.status == ExecStatus::NotInstalled.code();
        is_hard && op.node == node && facts.rscs[op.rsc].xml_id == it.xml_id
    });
    if let Some(op) = hard {
        return Some(
            match facts.history.at(op.entry.0).recorded.ops[op.entry.1].is_probe() {
                true => ExclusionKind::Probe,
                false => ExclusionKind::Other,
            },
        );
    }
    let count = facts.failures(rsc, node).0;
    if count <= Score::ZERO || it.threshold == Score::ZERO {
        None
    } else if count >= it.threshold {
        Some(ExclusionKind::Other)
    } else {
        facts
            .keeps_failing(rsc, node)
            .then_some(ExclusionKind::Relapse)
    }
}
