//! Builds operation reports: pending, completed, cancelled and not executed. // rules/cluster §13.1

use super::*;

/// Whether an operation is reported as pending before it starts.
pub(super) fn is_reported_pending(order: &OperationCommand) -> bool {
    order.pending == PendingWriteMode::Report && order.recordable() && !seeded(Bug::StartUnrecorded)
}

/// Reports an operation as pending, and returns whether it must wait for that entry to be
/// committed. The entry carries the report time, so that readers can see how long it has been
/// pending.
pub(super) fn report_pending(
    order: &OperationCommand,
    call_id: i64,
    now_s: i64,
    effects: &mut Vec<Effect>,
) -> bool {
    if !is_reported_pending(order) {
        return false;
    }
    let outcome = Outcome::failed(ExecStatus::Pending, OcfExit::PENDING, "");
    let mut execution = build_execution(order, -1, &outcome, Some(now_s), None);
    execution.ticket = call_id;
    execution.digests = digests::digests(order, None);
    effects.push(Effect::Report(Box::new(Report::Pending(execution))));
    // The pending entry prevents a resource from becoming active twice. A stop cannot cause that,
    // so it does not wait.
    order.changes_state() && order.op.task != Verb::Stop
}

pub(super) fn rejection_report(order: &OperationCommand, why: CommandRejection) -> Effect {
    let (key, why) = (order.key.clone(), format!("{}: {why}", order.op));
    Effect::Report(Box::new(Report::NotDone { key, why }))
}

pub(super) fn withdrawal_report(op: OpKey, key: TransitionKey) -> Effect {
    Effect::Report(Box::new(Report::Withdrawn { op, key }))
}

/// Reports the cancellation of an operation without a recorded result. Any CIB entry with its id
/// belongs to an earlier operation and is removed too.
pub(super) fn unrecorded_cancellation_report(op: OpKey, by: TransitionKey) -> Effect {
    Effect::Report(Box::new(Report::Cancelled {
        op,
        call_id: None,
        key: None,
        by: Some(by),
    }))
}

pub(super) fn cancellation_report(
    order: &OperationCommand,
    call_id: i64,
    by: Option<TransitionKey>,
) -> Effect {
    let (op, key) = (order.op.clone(), Some(order.key.clone()));
    Effect::Report(Box::new(Report::Cancelled {
        op,
        call_id: Some(call_id),
        key,
        by,
    }))
}

pub(super) fn build_execution(
    order: &OperationCommand,
    call_id: i64,
    outcome: &Outcome,
    last_rc_change_s: Option<i64>,
    times: Option<(u64, u64)>,
) -> Execution {
    // An error with an exit code that denotes a resource state is recorded as done.
    // // rules/cluster §13.1
    let status = match (outcome.status, outcome.rc.0) {
        (ExecStatus::Error, 7 | 8 | 190 | 191) => ExecStatus::Done,
        (status, _) => status,
    };
    let pair = |a: &str, b: &str| Some((order.meta(a)?.to_owned(), order.meta(b)?.to_owned()));
    let notifies = order.op.task == Verb::Notify;
    let mut execution = Execution {
        agent: order.agent.clone(),
        op: recorded_op(order, status, outcome.rc),
        key: order.key.clone(),
        call_id,
        ticket: call_id,
        status,
        rc: outcome.rc,
        exit_reason: String::new(),
        last_rc_change_s,
        exec_ms: times.map(|(run, _)| run),
        queue_ms: times.map(|(_, queue)| queue),
        digests: Default::default(),
        feature_set: order.feature_set.clone(),
        node: order.node.clone(),
        notify: pair("notify_type", "notify_operation").filter(|_| notifies),
        migrate: pair("migrate_source", "migrate_target"),
        container: order.meta("container").map(str::to_owned),
        shutdown_lock: shutdown_lock(order, outcome.rc),
        ignore_failure: order.meta("on_fail") == Some("ignore"),
    };
    if execution.failed() {
        execution.exit_reason = outcome.reason.clone().unwrap_or_default();
    }
    execution
}

/// `reload` is recorded as `start` if it succeeded, otherwise as `monitor`. // rules/cluster §13.1
fn recorded_op(order: &OperationCommand, status: ExecStatus, rc: OcfExit) -> OpKey {
    let task = match &order.op.task {
        Verb::Reload | Verb::ReloadAgent if status == ExecStatus::Done && rc == OcfExit::OK => {
            Verb::Start
        }
        Verb::Reload | Verb::ReloadAgent => Verb::Monitor,
        task => task.clone(),
    };
    OpKey {
        task,
        ..order.op.clone()
    }
}

/// A successful stop and a probe that finds the resource stopped keep the shutdown lock; any other
/// result clears it.
fn shutdown_lock(order: &OperationCommand, rc: OcfExit) -> Option<i64> {
    match (&order.op.task, rc.0) {
        (Verb::Stop, 0) => order.shutdown_lock,
        (Verb::Monitor, 7) => None,
        _ => Some(0),
    }
}
