//! Builds operation reports: pending, completed, cancelled and not executed. // rules/cluster §13.1

use super::*;

/// Whether an operation is reported as pending before it starts.
pub(super) fn is_reported_pending(command: &OperationCommand) -> bool {
    command.pending == PendingWriteMode::Report
        && command.recordable()
        && !seeded(Bug::StartUnrecorded)
}

/// Reports an operation as pending, and returns whether the operation must wait until its pending
/// entry is committed. The entry carries the report time, so that readers can see how long the
/// operation has been pending.
pub(super) fn report_pending(
    command: &OperationCommand,
    call_id: i64,
    now_s: i64,
    effects: &mut Vec<Effect>,
) -> bool {
    if !is_reported_pending(command) {
        return false;
    }
    let outcome = Outcome::failed(ExecStatus::Pending, OcfExit::PENDING, "");
    let mut execution = build_execution(command, -1, &outcome, Some(now_s), None);
    execution.ticket = call_id;
    execution.digests = digests::digests(command, None);
    effects.push(Effect::Report(Box::new(Report::Pending(execution))));
    // The pending entry prevents a resource from becoming active twice. A stop cannot activate a
    // resource, so it does not wait for its pending entry.
    command.changes_state() && command.op.task != Verb::Stop
}

pub(super) fn rejection_report(command: &OperationCommand, reason: CommandRejection) -> Effect {
    let (key, reason) = (command.key.clone(), format!("{}: {reason}", command.op));
    Effect::Report(Box::new(Report::NotDone { key, why: reason }))
}

pub(super) fn withdrawal_report(op: OpKey, key: TransitionKey) -> Effect {
    Effect::Report(Box::new(Report::Withdrawn { op, key }))
}

/// Reports the cancellation of an operation that has no recorded result. If the CIB has a history
/// entry with this operation's id, that entry belongs to an earlier operation and is removed too.
pub(super) fn unrecorded_cancellation_report(op: OpKey, by: TransitionKey) -> Effect {
    Effect::Report(Box::new(Report::Cancelled {
        op,
        call_id: None,
        key: None,
        by: Some(by),
    }))
}

pub(super) fn cancellation_report(
    command: &OperationCommand,
    call_id: i64,
    by: Option<TransitionKey>,
) -> Effect {
    let (op, key) = (command.op.clone(), Some(command.key.clone()));
    Effect::Report(Box::new(Report::Cancelled {
        op,
        call_id: Some(call_id),
        key,
        by,
    }))
}

pub(super) fn build_execution(
    command: &OperationCommand,
    call_id: i64,
    outcome: &Outcome,
    last_rc_change_s: Option<i64>,
    times: Option<(u64, u64)>,
) -> Execution {
    // If the exit code denotes a resource state, record the status as done rather than as an error.
    // // rules/cluster §13.1
    let status = match (outcome.status, outcome.rc.0) {
        (ExecStatus::Error, 7 | 8 | 190 | 191) => ExecStatus::Done,
        (status, _) => status,
    };
    // A failed reload is recorded as a probe, where these results mean that the resource is not running.
    let is_masked = status == ExecStatus::NotInstalled
        || matches!(outcome.rc, OcfExit::NOT_INSTALLED | OcfExit::INVALID_PARAM);
    let (status, rc) = match command.op.task {
        Verb::Reload | Verb::ReloadAgent if is_masked => (ExecStatus::Done, OcfExit::ERROR),
        _ => (status, outcome.rc),
    };
    let pair = |a: &str, b: &str| Some((command.meta(a)?.to_owned(), command.meta(b)?.to_owned()));
    let notifies = command.op.task == Verb::Notify;
    let mut execution = Execution {
        agent: command.agent.clone(),
        op: recorded_op(command, status, rc),
        key: command.key.clone(),
        call_id,
        ticket: call_id,
        status,
        rc,
        exit_reason: String::new(),
        last_rc_change_s,
        exec_ms: times.map(|(run, _)| run),
        queue_ms: times.map(|(_, queue)| queue),
        digests: Default::default(),
        feature_set: command.feature_set.clone(),
        node: command.node.clone(),
        notify: pair("notify_type", "notify_operation").filter(|_| notifies),
        migrate: pair("migrate_source", "migrate_target"),
        container: command.meta("container").map(str::to_owned),
        shutdown_lock: shutdown_lock(command, outcome.rc),
        ignore_failure: command.meta("on_fail") == Some("ignore"),
        recurrence: Default::default(),
    };
    // A degraded resource counts as running, but is shown with its reason.
    if execution.failed() || execution.rc != execution.rc.effective() {
        execution.exit_reason = outcome.reason.clone().unwrap_or_default();
    }
    execution
}

/// `reload` is recorded as `start` if it succeeded, otherwise as `monitor`. // rules/cluster §13.1
fn recorded_op(command: &OperationCommand, status: ExecStatus, rc: OcfExit) -> OpKey {
    let task = match &command.op.task {
        Verb::Reload | Verb::ReloadAgent if status == ExecStatus::Done && rc == OcfExit::OK => {
            Verb::Start
        }
        Verb::Reload | Verb::ReloadAgent => Verb::Monitor,
        task => task.clone(),
    };
    OpKey {
        task,
        ..command.op.clone()
    }
}

/// The shutdown lock is kept after a successful stop, and after a probe that finds the resource
/// stopped. Any other result clears the lock.
fn shutdown_lock(command: &OperationCommand, rc: OcfExit) -> Option<i64> {
    match (&command.op.task, rc.0) {
        (Verb::Stop, 0) => command.shutdown_lock,
        (Verb::Monitor, 7) => None,
        _ => Some(0),
    }
}
