//! Failure records. The coordinator records an action without a result as timed out, and clears
//! fail counts on request. Executors update fail counts themselves, in the same write as the
//! result. // rules/cluster §11

use crate::cib::status::node_state::NodeIdentity;
use crate::cib::status::record::{self, FailCountOffsets};
use crate::cib::{Cib, Command, Op, Target};
use crate::coordinator::{cib_diff, join};
use crate::graph::{Action, Task};
use crate::terms::{AgentName, ExecStatus, OcfExit, OpKey, RscId, TransitionKey, Verb};
use crate::xml::Element;
use crate::xml::xpath::literal;

/// Returns the write for a `clear_failcount` action, which removes the fail counts and the
/// displayed failure.
pub(super) fn clear_failcount_command(cib: &Cib, action: &Action) -> Option<Command> {
    let (node, rsc) = (action.node.as_ref()?, action.rsc.as_ref()?);
    let identity = NodeIdentity::new(&node.uuid, node.name.clone());
    let op = action
        .meta("operation")
        .map(|task| (Verb::from(task), action.interval_ms()));
    let op = op.as_ref().map(|(task, interval_ms)| (task, *interval_ms));
    Some(clear_failures(cib, &identity, &rsc.id, op))
}

/// Returns the write that clears the failures which `cib` shows, of one operation or of all.
pub(super) fn clear_failures(
    cib: &Cib,
    node: &NodeIdentity,
    rsc: &RscId,
    op: Option<(&Verb, u64)>,
) -> Command {
    let mut cleared = record::failures_cleared(node, rsc, op);
    if let Op::CommitTransaction(parts) = &mut cleared.op {
        if join::state_by_id(cib, &node.id).is_some() {
            parts.insert(0, require_no_new_failure(cib, node, rsc));
        }
        parts.extend(delete_failed_monitor(cib, node, rsc, op));
    }
    cleared
}

fn last_failure<'a>(cib: &'a Cib, node: &NodeIdentity, rsc: &RscId) -> Option<&'a Element> {
    cib_diff::resources_of(join::state_by_id(cib, &node.id)?)?
        .child_by_id("lrm_resource", rsc.as_str())?
        .child_by_id("lrm_rsc_op", &format!("{rsc}_last_failure_0"))
}

/// Returns a precondition that fails if the resource has a failure that `cib` does not show yet.
/// The executor reports a failure once, so clearing it unseen would leave the resource down.
fn require_no_new_failure(cib: &Cib, node: &NodeIdentity, rsc: &RscId) -> Command {
    let mut is_new = format!("@id={}", literal(&format!("{rsc}_last_failure_0")));
    if let Some(known) = last_failure(cib, node, rsc) {
        let is_known: Vec<String> = ["id", "call-id", "transition-magic", "last-rc-change"]
            .iter()
            .filter_map(|name| Some(format!("@{name}={}", literal(known.get(name)?))))
            .collect();
        is_new += &format!(" and not({})", is_known.join(" and "));
    }
    let xpath = node.xpath(&format!(
        "[not(lrm/lrm_resources/lrm_resource/lrm_rsc_op[{is_new}])]"
    ));
    let unchanged = Element::new("node_state").with("id", &node.id);
    Command::new(Op::Modify, Target::XPath(xpath), Some(unchanged))
}

/// Returns the write that deletes the entry of the recurring operation whose failure is being
/// cleared, unless that operation has been restarted since. The entry shows its last success, and
/// the executor does not report an unchanged failure again. Without the entry, the policy schedules
/// the operation again.
fn delete_failed_monitor(
    cib: &Cib,
    node: &NodeIdentity,
    rsc: &RscId,
    only: Option<(&Verb, u64)>,
) -> Option<Command> {
    let failure = last_failure(cib, node, rsc)?;
    let op: OpKey = failure.get("operation_key")?.parse().ok()?;
    let is_cleared = only.is_none_or(|only| only == (&op.task, op.interval_ms));
    (op.interval_ms > 0 && is_cleared).then(|| {
        let call_id = failure.get("call-id").unwrap_or_default();
        let [rsc, op, call_id] = [rsc.as_str(), &op.to_string(), call_id].map(literal);
        Command::delete_xpath(&node.xpath(&format!(
            "/lrm/lrm_resources/lrm_resource[@id={rsc}]/lrm_rsc_op[@id={op}][@call-id={call_id}]"
        )))
    })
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

pub(super) fn execution(action: &Action, key: &TransitionKey) -> Option<record::Execution> {
    let (op, node, rsc) = (action.op()?, action.node.as_ref()?, action.rsc.as_ref()?);
    let pair = |a: &str, b: &str| Some((action.meta(a)?.to_owned(), action.meta(b)?.to_owned()));
    // Without the digest, the policy would take the entry for a parameter change.
    let params = action.attributes.iter().chain(&action.params);
    let digests = record::Digests {
        all: crate::op_digest::of(&op, params.map(|(name, value)| (&**name, &**value))),
        ..record::Digests::default()
    };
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
        digests,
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
        recurrence: Default::default(),
    })
}
