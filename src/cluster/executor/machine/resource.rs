//! Per-resource executor state: the running operation, the queue, and recurring operations.

use super::*;
use crate::cib::status::record::Recurrence;
use crate::executor::escalation::{Detection, Escalation};

#[derive(Debug, Default)]
pub(super) struct Resource {
    pub(super) queue: VecDeque<QueuedOp>,
    pub(super) running: Option<RunningOp>,
    pub(super) recurring: BTreeMap<OpKey, RecurringOp>,
    pub(super) history: CachedResourceHistory,
    pub(super) escalation: Escalation,
    /// For an IP address resource: the last command that started running. It is the template for a
    /// stop that the executor initiates itself.
    pub(super) last_command: Option<Box<OperationCommand>>,
}

/// A queued operation.
#[derive(Debug)]
pub(super) struct QueuedOp {
    pub(super) command: OperationCommand,
    pub(super) call_id: i64,
    /// Position in the queue order across all resources.
    pub(super) sequence: u64,
    pub(super) queued: Mono,
    pub(super) entry: PendingEntryState,
    /// A stop that was not yet in the CIB when this operation was planned. If set, this operation
    /// never runs.
    pub(super) unseen_stop: Option<OpKey>,
    /// End of the start delay, which counts from when the operation reaches the head of the queue.
    pub(super) not_before: Option<Mono>,
    /// Whether the start delay has elapsed, so that no timer is needed.
    pub(super) delay_elapsed: bool,
    /// Whether this is a repeat run of a recurring operation.
    pub(super) is_repeat: bool,
    /// Whether an event has brought that run forward.
    pub(super) is_early: bool,
    /// Since when only its `queue_limit` holds it back.
    pub(super) waiting_since: Option<Mono>,
    /// The command's agent and parameters, while a probe runs with inherited ones.
    pub(super) configured: Option<(crate::terms::AgentName, Vec<(String, String)>)>,
}

/// State of a queued operation's pending entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PendingEntryState {
    /// The pending entry is reported once all earlier operations have finished. Their results use
    /// the same CIB id and would overwrite the pending entry.
    Due,
    /// Reported, and must be committed before the operation starts.
    Awaited,
    /// The operation does not need to wait.
    Settled,
}

impl PendingEntryState {
    /// Returns the initial state for a newly queued command.
    pub(super) fn for_command(command: &OperationCommand) -> Self {
        match is_reported_pending(command) {
            true => Self::Due,
            false => Self::Settled,
        }
    }
}

#[derive(Debug)]
pub(super) struct RunningOp {
    pub(super) run: RunId,
    pub(super) op: QueuedOp,
    pub(super) began: Mono,
    pub(super) queue_ms: u64,
    /// Whether the result is to be discarded.
    pub(super) dropped: bool,
}

impl QueuedOp {
    pub(super) fn new(
        command: OperationCommand,
        call_id: i64,
        sequence: u64,
        queued: Mono,
        entry: PendingEntryState,
    ) -> Self {
        Self {
            command,
            call_id,
            sequence,
            queued,
            entry,
            unseen_stop: None,
            not_before: None,
            delay_elapsed: false,
            is_repeat: false,
            is_early: false,
            waiting_since: None,
            configured: None,
        }
    }

    /// Whether it runs only when its `queue_limit` allows.
    pub(super) fn takes_turns(&self) -> bool {
        !self.is_repeat && self.command.queue_limit.is_some()
    }

    /// Reports the pending entry, if one is required. Called once all earlier operations have
    /// finished.
    pub(super) fn report_pending_entry(&mut self, now_s: i64, effects: &mut Vec<Effect>) {
        self.entry = match report_pending(&self.command, self.call_id, now_s, effects) {
            true => PendingEntryState::Awaited,
            false => PendingEntryState::Settled,
        };
    }

    /// Whether the operation at the head of its queue may run. The first call begins its start
    /// delay.
    pub(super) fn check_ready(&mut self, now: Mono) -> bool {
        let delay = self.command.start_delay_ms();
        if self.not_before.is_none() && delay > 0 && !self.is_repeat {
            self.not_before = Some(now.plus(delay));
        }
        self.delay_elapsed = self.not_before.is_none_or(|at| at <= now);
        self.delay_elapsed && self.entry == PendingEntryState::Settled && self.unseen_stop.is_none()
    }
}

impl Resource {
    /// Whether an operation is running or queued.
    pub(super) fn has_work(&self) -> bool {
        self.running.is_some() || !self.queue.is_empty()
    }

    /// Returns when the next recurring operation is due.
    pub(super) fn next_due(&self) -> Option<Mono> {
        self.recurring.values().filter_map(|it| it.due).min()
    }

    /// Whether the operation with this key is running, queued or recurring.
    pub(super) fn has_operation(&self, key: &TransitionKey) -> bool {
        let running = self.running.as_ref().filter(|running| !running.dropped);
        let mut one_time = running.map(|r| &r.op).into_iter().chain(&self.queue);
        let mut repeated = self.recurring.values();
        one_time.any(|op| op.command.key == *key) || repeated.any(|r| r.command.key == *key)
    }

    /// Whether a non-recurring operation newer than this call has been reported as pending and has
    /// not finished.
    pub(super) fn has_pending_after(&self, call_id: i64) -> bool {
        let running = self.running.as_ref().map(|running| &running.op);
        let mut ops = running.into_iter().chain(&self.queue);
        ops.any(|op| {
            let is_pending_one_time = !op.command.recurring() && is_reported_pending(&op.command);
            is_pending_one_time && op.entry != PendingEntryState::Due && op.call_id > call_id
        })
    }

    /// Relates a result to the recent failures, if the response to a failure is a restart.
    pub(super) fn assess(
        &mut self,
        command: &OperationCommand,
        execution: &mut Execution,
        (began, now): (Mono, Mono),
        is_early: bool,
    ) {
        let (op, agent) = (&command.op, &command.agent);
        if !execution.failed() {
            if command.changes_state() {
                self.escalation
                    .on_action(began, now, op.task == Verb::Start);
            }
            return;
        }
        let is_service = !agent.is_fencing() && !agent.is_connection();
        let is_watched = command.recurring() && command.key.target_rc != OcfExit::NOT_RUNNING.0;
        let found = match op.task {
            _ if !is_service || command.meta("on_fail").is_some_and(|it| it != "restart") => return,
            Verb::Monitor if is_watched && is_early => Detection::Event(op.interval_ms),
            Verb::Monitor if is_watched => Detection::Poll(op.interval_ms),
            Verb::Start => Detection::Start,
            Verb::Promote => Detection::Promotion,
            _ => return,
        };
        execution.recurrence = self.escalation.on_failure(began, now, found);
        // Any other exit code could exclude the node.
        if execution.recurrence == Recurrence::Premature && found == Detection::Start {
            execution.rc = OcfExit::ERROR;
        }
    }

    /// Whether no operation is running, queued or recurring.
    pub(super) fn is_idle(&self) -> bool {
        !self.has_work() && self.recurring.is_empty()
    }

    /// Adds a recurring operation, or merges it into the existing one. Returns true if it was
    /// merged, in which case the operation may be due now.
    pub(super) fn add_recurring(
        &mut self,
        now: Now,
        command: OperationCommand,
        call_id: i64,
        sequence: u64,
        effects: &mut Vec<Effect>,
    ) -> bool {
        if let Some(existing) = self.recurring.get_mut(&command.op) {
            existing.merge(command.clone(), call_id, now.mono);
            report_pending(&command, call_id, now.wall_s, effects);
            return true;
        }
        let mut recurring = RecurringOp::new(command.clone(), call_id, now.mono);
        if let Some(outcome) = recurring.synthetic_success() {
            let mut execution =
                build_execution(&command, call_id, &outcome, Some(now.wall_s), None);
            execution.digests = digests::digests(&command, None);
            effects.push(Effect::Report(Box::new(Report::Result(execution))));
        } else {
            report_pending(&command, call_id, now.wall_s, effects);
        }
        if command.start_delay_ms() == 0 {
            recurring.due = None;
            self.queue.push_back(QueuedOp::new(
                command.clone(),
                call_id,
                sequence,
                now.mono,
                PendingEntryState::Settled,
            ));
        }
        self.recurring.insert(command.op, recurring);
        false
    }

    /// Cancels all recurring operations, including a running one, so that the next operation does
    /// not wait for a monitor.
    pub(super) fn cancel_recurring(&mut self, effects: &mut Vec<Effect>) {
        for (op, recurring) in std::mem::take(&mut self.recurring) {
            self.drop_recurring(&op, effects);
            effects.push(cancellation_report(
                &recurring.command,
                recurring.call_id,
                None,
            ));
        }
    }

    pub(super) fn drop_recurring(&mut self, op: &OpKey, effects: &mut Vec<Effect>) {
        self.queue.retain(|queued| queued.command.op != *op);
        self.history.remove_cancelled(op);
        if let Some(running) = &mut self.running
            && running.op.command.op == *op
        {
            running.dropped = true;
            effects.push(Effect::Kill(running.run));
        }
    }

    pub(super) fn cancel_one(
        &mut self,
        op: &OpKey,
        by: &TransitionKey,
        effects: &mut Vec<Effect>,
    ) -> Option<()> {
        if let Some(recurring) = self.recurring.remove(op) {
            let (command, call_id) = (&recurring.command, recurring.call_id);
            let recorded = self.history.has_recorded(command, call_id);
            self.drop_recurring(op, effects);
            effects.push(match recorded {
                true => cancellation_report(command, call_id, Some(by.clone())),
                false => unrecorded_cancellation_report(op.clone(), by.clone()),
            });
            return Some(());
        }
        if op.interval_ms > 0 {
            return None;
        }
        if let Some(at) = self
            .queue
            .iter()
            .position(|queued| queued.command.op == *op)
        {
            let queued = self.queue.remove(at)?;
            effects.push(cancellation_report(
                &queued.command,
                queued.call_id,
                Some(by.clone()),
            ));
            return Some(());
        }
        let running = self
            .running
            .as_mut()
            .filter(|running| running.op.command.op == *op)?;
        running.dropped = true;
        effects.push(Effect::Kill(running.run));
        effects.push(cancellation_report(
            &running.op.command,
            running.op.call_id,
            Some(by.clone()),
        ));
        Some(())
    }

    /// Rejects the operation at this place in the queue, which waits for its turn.
    pub(super) fn give_back(&mut self, at: usize, effects: &mut Vec<Effect>) {
        if let Some(QueuedOp { command, .. }) = self.queue.remove(at) {
            self.recurring.remove(&command.op);
            effects.push(withdrawal_report(command.op.clone(), command.key.clone()));
            effects.push(rejection_report(&command, CommandRejection::GivenBack));
        }
    }

    pub(super) fn start_next(&mut self, now: Mono, run: RunId, effects: &mut Vec<Effect>) {
        let mut op = self
            .queue
            .pop_front()
            .expect("a ready resource has a queued operation");
        if op.command.op.task == Verb::Stop {
            op.command.params = self.history.stop_parameters(&op.command);
        }
        let command = &op.command;
        if command.agent.kind.starts_with("IPaddr") {
            self.last_command = Some(Box::new(command.clone()));
        }
        self.history.record_run_start(command);
        self.history.notify_guard(&command.op.rsc, effects);
        effects.push(if command.agent.is_fencing() {
            Effect::Device(run, device_task(command))
        } else if command.agent.is_connection() {
            Effect::Link(run, Box::new(command.clone()))
        } else {
            Effect::Run(run, build_invocation(command))
        });
        let queue_ms = now.since(op.queued);
        self.running = Some(RunningOp {
            run,
            op,
            began: now,
            queue_ms,
            dropped: false,
        });
    }
}

fn build_invocation(command: &OperationCommand) -> Invocation {
    Invocation {
        agent: command.agent.clone(),
        rsc: command.op.rsc.clone(),
        task: command.op.task.clone(),
        params: command.params.clone(),
        timeout_ms: command.timeout_ms(),
        kill_process_only: command.meta("on_fail") == Some("block"),
    }
}

fn device_task(command: &OperationCommand) -> DeviceTask {
    // The device's own monitor timeout overrides the operation's. // rules/cluster §14.2
    let device_timeout = command
        .param("pcmk_monitor_timeout")
        .filter(|_| command.recurring());
    let device_timeout = device_timeout
        .map(|text| crate::terms::span::ms_or_zero(Some(text)))
        .filter(|ms| *ms > 0);
    DeviceTask {
        device: RscId::from(command.op.rsc.base()),
        agent: command.agent.clone(),
        task: command.op.task.clone(),
        recurring: command.recurring(),
        params: command.params.clone(),
        timeout_ms: device_timeout.unwrap_or(command.timeout_ms()),
    }
}
