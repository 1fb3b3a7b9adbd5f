//! Per-resource executor state: the running operation, the queue, and recurring operations.

use super::*;

#[derive(Debug, Default)]
pub(super) struct Resource {
    pub(super) queue: VecDeque<QueuedOp>,
    pub(super) running: Option<RunningOp>,
    pub(super) recurring: BTreeMap<OpKey, RecurringOp>,
    pub(super) memory: CachedResourceHistory,
    /// For an IP address resource: the last command that started running. It is the template for a
    /// stop that the executor initiates itself.
    pub(super) last_order: Option<Box<OperationCommand>>,
}

/// A queued operation.
#[derive(Debug)]
pub(super) struct QueuedOp {
    pub(super) order: OperationCommand,
    pub(super) call_id: i64,
    /// Position in the queue order across all resources.
    pub(super) turn: u64,
    pub(super) queued: Mono,
    pub(super) entry: PendingEntryState,
    /// A stop that was not yet in the CIB when this operation was planned. If set, this operation
    /// never runs.
    pub(super) unaware_of: Option<OpKey>,
    /// End of the start delay, which counts from when the operation reaches the head of the queue.
    pub(super) not_before: Option<Mono>,
    /// Whether the start delay has elapsed, so that no timer is needed.
    pub(super) waited: bool,
    /// Whether this is a repeat run of a recurring operation.
    pub(super) again: bool,
}

/// State of a queued operation's pending entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PendingEntryState {
    /// To be reported once all earlier operations have finished. Their results use the same CIB id
    /// and would overwrite the entry.
    Due,
    /// Reported, and must be committed before the operation starts.
    Awaited,
    /// The operation does not need to wait.
    Settled,
}

impl PendingEntryState {
    /// Returns the initial state for a newly queued command.
    pub(super) fn for_command(order: &OperationCommand) -> Self {
        match is_reported_pending(order) {
            true => Self::Due,
            false => Self::Settled,
        }
    }
}

#[derive(Debug)]
pub(super) struct RunningOp {
    pub(super) run: RunId,
    pub(super) op: QueuedOp,
    pub(super) queue_ms: u64,
    /// Whether the result is to be discarded.
    pub(super) dropped: bool,
}

impl QueuedOp {
    pub(super) fn new(
        order: OperationCommand,
        call_id: i64,
        turn: u64,
        queued: Mono,
        entry: PendingEntryState,
    ) -> Self {
        Self {
            order,
            call_id,
            turn,
            queued,
            entry,
            unaware_of: None,
            not_before: None,
            waited: false,
            again: false,
        }
    }

    /// Reports the pending entry, if one is required. Called once all earlier operations have
    /// finished.
    pub(super) fn report_pending_entry(&mut self, now_s: i64, effects: &mut Vec<Effect>) {
        self.entry = match report_pending(&self.order, self.call_id, now_s, effects) {
            true => PendingEntryState::Awaited,
            false => PendingEntryState::Settled,
        };
    }

    /// Whether the operation at the head of its queue may run. The first call begins its start
    /// delay.
    pub(super) fn check_ready(&mut self, now: Mono) -> bool {
        let delay = self.order.start_delay_ms();
        if self.not_before.is_none() && delay > 0 && !self.again {
            self.not_before = Some(now.plus(delay));
        }
        self.waited = self.not_before.is_none_or(|at| at <= now);
        self.waited && self.entry == PendingEntryState::Settled && self.unaware_of.is_none()
    }
}

impl Resource {
    /// Whether the operation with this key is running, queued or recurring.
    pub(super) fn has_operation(&self, key: &TransitionKey) -> bool {
        let running = self.running.as_ref().filter(|running| !running.dropped);
        let mut once = running.map(|r| &r.op).into_iter().chain(&self.queue);
        let mut repeated = self.recurring.values();
        once.any(|op| op.order.key == *key) || repeated.any(|r| r.order.key == *key)
    }

    /// Whether a non-recurring operation newer than this call has been reported as pending and has
    /// not finished.
    pub(super) fn has_pending_after(&self, call_id: i64) -> bool {
        let running = self.running.as_ref().map(|running| &running.op);
        let mut ops = running.into_iter().chain(&self.queue);
        ops.any(|op| {
            let once = !op.order.recurring() && is_reported_pending(&op.order);
            once && op.entry != PendingEntryState::Due && op.call_id > call_id
        })
    }

    /// Whether no operation is running, queued or recurring.
    pub(super) fn is_idle(&self) -> bool {
        self.running.is_none() && self.queue.is_empty() && self.recurring.is_empty()
    }

    /// Adds a recurring operation, or merges it into the existing one. Returns true if it was
    /// merged and may be due now.
    pub(super) fn add_recurring(
        &mut self,
        now: Now,
        order: OperationCommand,
        call_id: i64,
        turn: u64,
        effects: &mut Vec<Effect>,
    ) -> bool {
        if let Some(existing) = self.recurring.get_mut(&order.op) {
            existing.merge(order.clone(), call_id, now.mono);
            report_pending(&order, call_id, now.wall_s, effects);
            return true;
        }
        let mut recurring = RecurringOp::new(order.clone(), call_id, now.mono);
        if let Some(outcome) = recurring.synthetic_success() {
            let mut execution = build_execution(&order, call_id, &outcome, Some(now.wall_s), None);
            execution.digests = digests::digests(&order, None);
            effects.push(Effect::Report(Box::new(Report::Result(execution))));
        } else {
            report_pending(&order, call_id, now.wall_s, effects);
        }
        if order.start_delay_ms() == 0 {
            recurring.due = None;
            self.queue.push_back(QueuedOp::new(
                order.clone(),
                call_id,
                turn,
                now.mono,
                PendingEntryState::Settled,
            ));
        }
        self.recurring.insert(order.op, recurring);
        false
    }

    /// Cancels all recurring operations, including a running one, so that the next operation does
    /// not wait for a monitor.
    pub(super) fn cancel_recurring(&mut self, effects: &mut Vec<Effect>) {
        for (op, recurring) in std::mem::take(&mut self.recurring) {
            self.drop_recurring(&op, effects);
            effects.push(cancellation_report(
                &recurring.order,
                recurring.call_id,
                None,
            ));
        }
    }

    pub(super) fn drop_recurring(&mut self, op: &OpKey, effects: &mut Vec<Effect>) {
        self.queue.retain(|queued| queued.order.op != *op);
        self.memory.remove_cancelled(op);
        if let Some(running) = &mut self.running
            && running.op.order.op == *op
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
            let (order, call_id) = (&recurring.order, recurring.call_id);
            let recorded = self.memory.has_recorded(order, call_id);
            self.drop_recurring(op, effects);
            effects.push(match recorded {
                true => cancellation_report(order, call_id, Some(by.clone())),
                false => unrecorded_cancellation_report(op.clone(), by.clone()),
            });
            return Some(());
        }
        if op.interval_ms > 0 {
            return None;
        }
        if let Some(at) = self.queue.iter().position(|queued| queued.order.op == *op) {
            let queued = self.queue.remove(at)?;
            effects.push(cancellation_report(
                &queued.order,
                queued.call_id,
                Some(by.clone()),
            ));
            return Some(());
        }
        let running = self
            .running
            .as_mut()
            .filter(|running| running.op.order.op == *op)?;
        running.dropped = true;
        effects.push(Effect::Kill(running.run));
        effects.push(cancellation_report(
            &running.op.order,
            running.op.call_id,
            Some(by.clone()),
        ));
        Some(())
    }

    pub(super) fn start_next(&mut self, now: Mono, run: RunId, effects: &mut Vec<Effect>) {
        let mut op = self.queue.pop_front().expect("a ready resource has a head");
        if op.order.op.task == Verb::Stop {
            op.order.params = self.memory.stop_parameters(&op.order);
        }
        let order = &op.order;
        if order.agent.kind.starts_with("IPaddr") {
            self.last_order = Some(Box::new(order.clone()));
        }
        self.memory.record_run_start(order);
        self.memory.notify_guard(&order.op.rsc, effects);
        effects.push(if order.agent.is_fencing() {
            Effect::Device(run, device_task(order))
        } else if order.agent.is_connection() {
            Effect::Link(run, Box::new(order.clone()))
        } else {
            Effect::Run(run, build_invocation(order))
        });
        let queue_ms = now.since(op.queued);
        self.running = Some(RunningOp {
            run,
            op,
            queue_ms,
            dropped: false,
        });
    }
}

fn build_invocation(order: &OperationCommand) -> Invocation {
    Invocation {
        agent: order.agent.clone(),
        rsc: order.op.rsc.clone(),
        task: order.op.task.clone(),
        params: order.params.clone(),
        timeout_ms: order.timeout_ms(),
        kill_process_only: order.meta("on_fail") == Some("block"),
    }
}

fn device_task(order: &OperationCommand) -> DeviceTask {
    // The device's own monitor timeout overrides the operation's. // rules/cluster §14.2
    let own = order
        .param("pcmk_monitor_timeout")
        .filter(|_| order.recurring());
    let own = own
        .map(|text| crate::terms::span::ms_or_zero(Some(text)))
        .filter(|ms| *ms > 0);
    DeviceTask {
        device: RscId::from(order.op.rsc.base()),
        agent: order.agent.clone(),
        task: order.op.task.clone(),
        recurring: order.recurring(),
        params: order.params.clone(),
        timeout_ms: own.unwrap_or(order.timeout_ms()),
    }
}
