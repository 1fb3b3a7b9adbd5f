//! Failure records. The coordinator records an action without a result as timed out, and clears
//! fail counts on request. Executors update fail counts themselves, in the same write as the
//! result. // rules/cluster §11

use super::*;
use crate::cib::status::node_state::NodeIdentity;
use crate::cib::status::record::{self, FailCountOffsets};
use crate::terms::{AgentName, ExecStatus, OcfExit};

/// Returns the write for a `clear_failcount` action, which removes the fail counts and the
/// displayed failure.
pub(super) fn clear_failcount_command(action: &Action) -> Option<Command> {
    let (node, rsc) = (action.node.as_ref()?, action.rsc.as_ref()?);
    let identity = NodeIdentity::new(&node.uuid, node.name.clone());
    let op = action
        .meta("operation")
        .map(|task| (Verb::from(task), action.interval_ms()));
    let op = op.as_ref().map(|(task, interval_ms)| (task, *interval_ms));
    Some(record::failures_cleared(&identity, &rsc.id, op))
}

/// Returns the history entry for an action whose result never arrived. // rules/cluster §9.3
pub(super) fn timeout_record(
    cib: &Cib,
    action: &Action,
    key: &TransitionKey,
    now_s: i64,
) -> Option<Command> {
    if !action.op()?.task.is_recorded() {
        return None;
    }
    let execution = record::Execution {
        last_rc_change_s: Some(now_s),
        exit_reason: "the node did not answer in time".into(),
        ..execution(action, key)?
    };
    Some(record::result(
        &history_location(action)?,
        &execution,
        FailCountOffsets::from_cib(cib),
    ))
}

/// Returns a pending history entry for an action that was sent and may have started, or `None` if
/// the action cannot leave a resource active.
pub(super) fn pending_record(action: &Action, key: &TransitionKey) -> Option<Command> {
    let Task::Resource(Verb::Start | Verb::Promote | Verb::MigrateTo | Verb::MigrateFrom) =
        action.task
    else {
        return None;
    };
    Some(record::pending(
        &history_location(action)?,
        &execution(action, key)?,
    ))
}

fn history_location(action: &Action) -> Option<NodeIdentity> {
    let node = action.node.as_ref()?;
    Some(NodeIdentity {
        remote: action.router.is_some(),
        ..NodeIdentity::new(&node.uuid, node.name.clone())
    })
}

fn execution(action: &Action, key: &TransitionKey) -> Option<record::Execution> {
    let (op, node, rsc) = (action.op()?, action.node.as_ref()?, action.rsc.as_ref()?);
    let pair = |a: &str, b: &str| Some((action.meta(a)?.to_owned(), action.meta(b)?.to_owned()));
    Some(record::Execution {
        agent: AgentName::new(&rsc.class, rsc.provider.as_deref(), &rsc.kind),
        op,
        key: key.clone(),
        call_id: -1,
        status: ExecStatus::TimedOut,
        rc: OcfExit::ERROR,
        exit_reason: String::new(),
        last_rc_change_s: None,
        exec_ms: None,
        queue_ms: None,
        digests: record::Digests::default(),
        feature_set: action
            .attribute("crm_feature_set")
            .unwrap_or_default()
            .to_owned(),
        node: node.name.clone(),
        notify: None,
        migrate: pair("migrate_source", "migrate_target"),
        container: None,
        shutdown_lock: None,
        ignore_failure: action.meta("on_fail") == Some("ignore"),
    })
}
