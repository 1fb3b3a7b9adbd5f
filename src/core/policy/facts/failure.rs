//! The effects of a failure on the resource's role, its allowed nodes and its node
//! (rules/input §22.7, §23.2).

use super::op_result::{
    EntryState, InterpretedResult, failure_cause, record_failed, set_active_role,
};
use super::operation::{OnFail, OpMeta};
use super::{ActionRequest, Facts, migration};
use crate::policy::causes::Cause;
use crate::policy::index::{NodeIdx, RscIdx};
use crate::terms::{Role, Score, Verb};

/// Processes a result that is treated as a failure. // rules/input §22.7
pub(super) fn record_failure(
    facts: &mut Facts,
    state: &mut EntryState,
    result: &InterpretedResult,
    meta: &OpMeta,
) {
    let (rsc, node) = (state.rsc, state.node);
    let cause = failure_cause(state, result, meta.on_fail.name());
    state.last_failure = Some((*result.op).clone());
    if facts.options.symmetric_cluster || result.rc != 5 {
        record_failed(facts, state, result);
    }
    if meta.on_fail > state.on_fail {
        state.on_fail = meta.on_fail;
        state.cause = Some(cause.clone());
    } else if state.cause.is_none() {
        state.cause = Some(cause.clone());
    }
    match result.op.task {
        Verb::Stop => facts.add_location(rsc, node, Score::MINUS_INFINITY, Some(&cause)),
        Verb::MigrateTo => migration::migrate_to_failed(facts, state, result),
        Verb::MigrateFrom => migration::migrate_from_failed(facts, state, result),
        Verb::Promote => facts.rscs[rsc].role = Role::Promoted,
        Verb::Demote => {
            let resource = &mut facts.rscs[rsc];
            if meta.on_fail == OnFail::Block {
                resource.role = Role::Promoted;
                resource.next_role = Role::Stopped;
            } else if result.rc == 7 {
                resource.role = Role::Stopped;
            } else {
                resource.role = Role::Unpromoted;
            }
        }
        _ => {}
    }
    if result.op.is_probe() && result.rc == 5 {
        facts.rscs[rsc].role = Role::Stopped;
    } else if facts.rscs[rsc].role < Role::Started {
        set_active_role(facts, rsc);
    }
    let resource = &mut facts.rscs[rsc];
    if meta.fail_role != Role::Started && resource.next_role < meta.fail_role {
        resource.next_role = meta.fail_role;
    }
    if meta.fail_role == Role::Stopped {
        let top = facts.top_of(rsc);
        let banned = if facts.is_anonymous_clone(top) {
            top
        } else {
            rsc
        };
        facts.ban_everywhere(banned, &cause);
    }
}

/// Applies the combined result of a resource's history on a node. // rules/input §23.2
pub(super) fn apply_history_result(facts: &mut Facts, state: &EntryState) {
    let (rsc, node) = (state.rsc, state.node);
    let cause = state.cause.clone().unwrap_or(Cause::NodeState("history"));
    if facts.rscs[rsc].role != Role::Unknown {
        mark_known(facts, rsc, node);
    }
    let known_active = facts.rscs[rsc].role > Role::Stopped;
    if known_active {
        handle_offline_node(facts, rsc, node);
    }
    let handling = if facts.nodes[node].unclean {
        OnFail::Ignore
    } else {
        state.on_fail
    };
    apply_on_fail(facts, rsc, node, handling, known_active, &cause);
    if facts.rscs[rsc].flags.connection
        && facts.rscs[rsc].flags.failed
        && let Some(own) = facts.node_by_name(facts.rscs[rsc].id.clone().as_str())
        && facts.nodes[own].unclean
    {
        facts.nodes[own].seen = true;
    }
    if known_active {
        facts.mark_active(rsc, node, state.on_fail != OnFail::Ignore);
        match handling {
            OnFail::Ignore => {}
            OnFail::Demote | OnFail::Block => facts.rscs[rsc].flags.failed = true,
            _ => facts.require_stop(rsc),
        }
    } else if facts.rscs[rsc]
        .history_id
        .as_ref()
        .is_some_and(|id| id.as_str().contains(':'))
    {
        facts.rscs[rsc].history_id = None;
    } else if facts.context.requested_stops.contains(&rsc) {
        facts
            .wishes
            .push(ActionRequest::StopsOptional { rsc, node });
    }
    let resource = &mut facts.rscs[rsc];
    if resource.role == Role::Stopped
        && !resource.active.is_empty()
        && resource.partial_source == Some(node)
    {
        resource.role = Role::Started;
    }
}

/// Marks the resource's state on the node as known. If the resource is not globally unique, also
/// marks its ancestors, up to and including the first globally unique one.
fn mark_known(facts: &mut Facts, rsc: RscIdx, node: NodeIdx) {
    let mut at = Some(rsc);
    while let Some(here) = at {
        facts.known[here].insert(node);
        let resource = &facts.rscs[here];
        at = resource.parent.filter(|_| !resource.flags.unique);
    }
}

/// Handles a resource that is active on an offline node. // rules/input §23.2 step 2
fn handle_offline_node(facts: &mut Facts, rsc: RscIdx, node: NodeIdx) {
    let node_facts = &facts.nodes[node];
    if node_facts.online || node_facts.maintenance || !facts.rscs[rsc].flags.managed {
        return;
    }
    let reason = format!("{} is thought to be active there", facts.rscs[rsc].id);
    let cause = Cause::NodeState("a resource is thought to be active there");
    if facts.is_guest(node) {
        facts.require_stop(rsc);
        facts.mark_for_fencing(node, &reason, false, cause);
    } else if facts.options.fencing_enabled {
        let connection = facts.nodes[node].connection;
        if facts.is_remote(node)
            && connection.is_some_and(|connection| !facts.rscs[connection].flags.failed)
        {
            facts.nodes[node].seen = false;
        }
        facts.mark_for_fencing(node, &reason, false, cause);
    }
}

// Applies the `on-fail` response for a resource's failure on a node. rules/input §23.2 step 4
fn apply_on_fail(
    facts: &mut Facts,
    rsc: RscIdx,
    node: NodeIdx,
    handling: OnFail,
    known_active: bool,
    cause: &Cause,
) {
    if facts.context.causes && handling != OnFail::Ignore && matches!(cause, Cause::Failure { .. })
    {
        facts.handled.push((rsc, node, cause.clone()));
    }
    match handling {
        OnFail::Ignore => {}
        OnFail::Demote => {
            facts.rscs[rsc].flags.failed = true;
            facts.wishes.push(ActionRequest::Demote {
                rsc,
                node,
                cause: Box::new(cause.clone()),
            });
        }
        OnFail::Fence => {
            let reason = format!("{} failed there", facts.rscs[rsc].id);
            facts.mark_for_fencing(node, &reason, false, cause.clone());
        }
        OnFail::Standby => {
            let node_facts = &mut facts.nodes[node];
            node_facts.standby = true;
            node_facts.standby_on_fail = true;
        }
        OnFail::Block => {
            let flags = &mut facts.rscs[rsc].flags;
            flags.managed = false;
            flags.blocked = true;
        }
        OnFail::Ban => facts.add_location(rsc, node, Score::MINUS_INFINITY, Some(cause)),
        OnFail::Stop => facts.rscs[rsc].next_role = Role::Stopped,
        OnFail::Restart => {
            if known_active {
                facts.require_stop(rsc);
                facts.request_stop(rsc, node, cause.clone());
            }
        }
        OnFail::RestartContainer => {
            facts.require_stop(rsc);
            match facts.rscs[rsc].launcher {
                Some(launcher) if facts.bundle_of(rsc).is_some() => {
                    facts.context.container_stops.insert(0, launcher);
                }
                Some(launcher) => facts.request_stop(launcher, node, cause.clone()),
                None if known_active => facts.request_stop(rsc, node, cause.clone()),
                None => {}
            }
        }
        OnFail::ResetRemote => reset_remote(facts, rsc, node, known_active, cause),
    }
}

fn reset_remote(facts: &mut Facts, rsc: RscIdx, node: NodeIdx, known_active: bool, cause: &Cause) {
    facts.require_stop(rsc);
    if facts.options.fencing_enabled && facts.rscs[rsc].flags.connection {
        let own = facts.node_by_name(facts.rscs[rsc].id.clone().as_str());
        if let Some(own) = own.filter(|&own| facts.is_remote(own) && !facts.nodes[own].fenced) {
            let reason = "remote connection is unrecoverable";
            facts.mark_for_fencing(own, reason, false, cause.clone());
        }
    }
    if known_active {
        facts.request_stop(rsc, node, cause.clone());
    }
    if facts.rscs[rsc].reconnect_interval_ms > 0 {
        facts.rscs[rsc].next_role = Role::Stopped;
    }
}
