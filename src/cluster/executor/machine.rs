//! The executor state machine. Each resource has a queue whose operations run one at a time,
//! independently of other resources.
//!
//! ```text
//! command ──► accept ──► queue of its resource ──► begin ──► run ──► ended ──► report
//!               │            ▲                                         │
//!               └─ recurring ┴── due ◄──── interval after the end ─────┘
//! ```
//!
//! Two rules prevent a resource from being started twice. First, a command waits until its pending
//! entry is on disk on a majority, because a new coordinator knows only the CIB. Second, once the
//! executor sees a newer term, it never starts an operation from an older term. That operation's
//! coordinator is deposed, and the successor may have decided differently. A node that is cut off
//! sees no term, so a start that has waited for a delay or a slot needs another commit. A node
//! without quorum is its own coordinator and cannot be deposed: it must stop its resources even
//! while other nodes hold elections.
//!
//! A stop does not wait for its pending entry, so until the entry is committed only this node knows
//! about the stop. In the meantime, a newer coordinator may request a start on this node. That
//! start was planned without knowledge of the stop, and may depend on the stopped resource. The
//! executor therefore rejects the start, and the coordinator replans.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use systole_host::in_process::InProcessKind;

use crate::clock::Mono;
use crate::seeded::{Bug, seeded};
use crate::terms::{AgentName, ExecStatus, OcfExit, OpKey, RscId, Term, TransitionKey, Verb};

use super::digests;
use super::history::CachedResourceHistory;
use super::journal::OperationJournal;
use super::recurring::RecurringOp;
use super::types::{
    Command, CommandRejection, DeviceTask, Effect, Event, Execution, Invocation, Metadata,
    OperationCommand, Outcome, PendingWriteMode, Report, RunId,
};

mod inherited;
mod reports;
mod resource;
mod slots;
mod suspension;
mod table;
mod teardown;

pub(super) use inherited::InheritedResources;
use reports::{
    build_execution, cancellation_report, is_reported_pending, rejection_report, report_pending,
    unrecorded_cancellation_report, withdrawal_report,
};
use resource::{PendingEntryState, QueuedOp, Resource};
use table::ResourceTable;

/// The current time, supplied by the driver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Now {
    /// Monotonic time, for intervals and delays.
    pub mono: Mono,
    /// Unix time in seconds, for the history.
    pub wall_s: i64,
}

/// The executor of one node.
#[derive(Debug)]
pub struct Machine {
    limit: usize,
    /// When a slot may become free for an operation that waits for one.
    slot_due: Option<Mono>,
    /// Whether an operation with a `queue_limit` waits for its turn.
    pub(super) has_backlog: bool,
    newest: Term,
    leaving: bool,
    next_call: i64,
    next_run: u64,
    next_sequence: u64,
    resources: ResourceTable,
    metadata: BTreeMap<AgentName, Option<Arc<Metadata>>>,
    reading_metadata: BTreeSet<AgentName>,
    /// Results waiting for the metadata that their digests need.
    deferred_results: Vec<(OperationCommand, Execution)>,
    /// Stops whose pending entries are not yet on disk on a majority, by call id.
    unrecorded_stops: BTreeMap<i64, (Term, OpKey)>,
    /// Keys of accepted commands, newest last. Used for deduplication, since commands are resent
    /// until acknowledged.
    accepted_keys: VecDeque<TransitionKey>,
    /// Expiry time of the run lease. No resource may be started after this time. `None` if no lease
    /// applies, for example when this node acts without quorum.
    lease: Option<Mono>,
    /// When one of this node's pending entries was last committed.
    last_commit: Mono,
    /// Whether this node acts without quorum. All commands then come from this node's own
    /// coordinator, and the terms of other nodes are ignored.
    pub(super) is_isolated: bool,
    /// IP addresses behind a closed gate, and since when.
    suspended: BTreeMap<RscId, Mono>,
    /// The resources whose queues wait for the stops of other ones.
    awaited_stops: BTreeMap<RscId, Vec<RscId>>,
    /// The resources that are stopping behind a gate which will not open for them.
    cut_off: BTreeSet<RscId>,
    /// Loaded and saved by the driver.
    pub(super) journal: OperationJournal,
    /// Set by the driver.
    pub(super) inherited: InheritedResources,
    /// The failures that the last step has not reported, for the log.
    pub(super) tolerated_failures: Vec<(OpKey, Outcome)>,
    carrier_grace: super::recurring::CarrierGrace,
}

/// Placeholder for the coordinator's UUID in the key of an operation that no coordinator requested.
const NO_COORDINATOR: &str = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";

/// Number of command keys kept for deduplication.
const MAX_ACCEPTED_KEYS: usize = 4096;

impl Machine {
    /// Creates an executor that runs at most `limit` commands at once (stops are exempt), and as many monitors. Call ids
    /// start at `first_call`, which must exceed every id used before.
    pub fn new(limit: usize, first_call: i64) -> Self {
        Self {
            limit: limit.max(1),
            slot_due: None,
            has_backlog: false,
            newest: Term(0),
            leaving: false,
            next_call: first_call,
            next_run: 1,
            next_sequence: 0,
            resources: ResourceTable::default(),
            metadata: BTreeMap::new(),
            reading_metadata: BTreeSet::new(),
            deferred_results: Vec::new(),
            unrecorded_stops: BTreeMap::new(),
            accepted_keys: VecDeque::new(),
            lease: None,
            last_commit: Mono(0),
            is_isolated: false,
            suspended: BTreeMap::new(),
            awaited_stops: BTreeMap::new(),
            cut_off: BTreeSet::new(),
            journal: OperationJournal::default(),
            inherited: InheritedResources::default(),
            tolerated_failures: Vec::new(),
            carrier_grace: Default::default(),
        }
    }

    /// Simulates a daemon restart without a reboot.
    #[doc(hidden)]
    pub fn inherit_journal(&mut self, previous: &Self) {
        self.journal = OperationJournal::recover(previous.journal.entries());
    }

    /// Handles one event and appends the resulting effects to `effects`.
    pub fn step(&mut self, now: Now, event: Event, effects: &mut Vec<Effect>) {
        self.step_all(now, [event], effects);
    }

    /// Handles several events, and only then searches for operations to start.
    pub(super) fn step_all(
        &mut self,
        now: Now,
        events: impl IntoIterator<Item = Event>,
        effects: &mut Vec<Effect>,
    ) {
        self.tolerated_failures.clear();
        for event in events {
            self.handle(now, event, effects);
        }
        self.review_awaited_stops();
        self.answer_for_cut_off(now, effects);
        self.queue_due_operations(now);
        self.start_ready_operations(now, effects);
        self.resources.settle();
    }

    fn handle(&mut self, now: Now, event: Event, effects: &mut Vec<Effect>) {
        match event {
            Event::Command(command) => self.on_command(now, *command, effects),
            Event::TermSeen(term) => self.on_term_seen(term, effects),
            Event::PendingWritten(call) => {
                self.last_commit = now.mono;
                self.on_pending_committed(call);
                self.on_pending_stop_settled(call, effects);
            }
            Event::PendingLost(call) => {
                self.on_pending_lost(call, effects);
                self.on_pending_stop_settled(call, effects);
            }
            Event::Ended(run, outcome) => self.on_agent_exit(now, run, outcome, effects),
            Event::Metadata(agent, metadata) => self.on_metadata_read(agent, metadata, effects),
            Event::Lease(until) => {
                self.lease = Some(until);
                if std::mem::take(&mut self.is_isolated) {
                    self.drop_older_terms(effects);
                }
            }
            Event::QuorumLost => {
                self.is_isolated = true;
                // Stop tracking unrecorded stops: the cluster's plans no longer apply, and all
                // known results are reported again below.
                self.unrecorded_stops.clear();
                self.drop_queued_commands(effects);
                self.report_known_results(effects);
            }
            Event::ReportAll => self.report_known_results(effects),
            // The guard may remove a suspended address, which is no failure.
            Event::MonitorNow(rsc) if self.suspended.contains_key(&rsc) => {}
            Event::MonitorNow(rsc) => self.make_monitors_due(now, &rsc),
            Event::Leaving => self.leaving = true,
            Event::KillAll => self.kill_all(effects),
            Event::StopNow(addresses) => {
                for rsc in addresses {
                    self.stop_now(now, &rsc, effects);
                }
            }
            Event::StopInOrder(stops) => self.stop_in_order(now, stops, effects),
            Event::Suspend(addresses) => self.suspend(now, addresses),
            Event::Resume => self.resume(now),
            Event::StopSuspended => self.stop_suspended(now, effects),
            Event::Interrupt(resources) => self.interrupt(&resources, effects),
            Event::LossTimeout(ms) => self.carrier_grace.ms = ms,
            Event::IndependentAddresses(ids) => self.carrier_grace.exempt = ids,
            Event::Tick => {}
        }
    }

    /// Returns the next time at which an operation becomes due.
    pub fn next_wake(&self) -> Option<Mono> {
        let delayed = (self.resources.awake.values())
            .filter(|rsc| rsc.running.is_none())
            .filter_map(|rsc| {
                rsc.queue
                    .front()
                    .filter(|op| !op.delay_elapsed)
                    .and_then(|op| op.not_before)
            });
        delayed
            .chain(self.resources.next_due())
            .chain(self.slot_due)
            .min()
    }

    /// Returns the highest call id issued, which must persist across restarts.
    pub fn last_call(&self) -> i64 {
        self.next_call - 1
    }

    /// Returns the resources considered active on this node. // rules/cluster §13.6
    pub fn active(&self) -> Vec<RscId> {
        self.resources.active().iter().cloned().collect()
    }

    /// Whether [`Self::active`] would return these.
    pub(super) fn has_active(&self, resources: &[RscId]) -> bool {
        self.resources.active().iter().eq(resources)
    }

    /// Returns the running operations, for display as `RSC_TASK_INTERVAL`.
    pub fn running(&self) -> Vec<OpKey> {
        let running = self
            .resources
            .awake
            .values()
            .filter_map(|rsc| rsc.running.as_ref());
        running
            .map(|running| running.op.command.op.clone())
            .collect()
    }

    /// Whether any operation is running or queued. Recurring operations between runs do not count.
    pub fn busy(&self) -> bool {
        !self.deferred_results.is_empty() || self.resources.awake.values().any(Resource::has_work)
    }

    fn on_command(&mut self, now: Now, command: Command, effects: &mut Vec<Effect>) {
        let (term, op) = match &command {
            Command::Execute(request) if request.is_own() => {
                return self.tear_down(now, request.clone(), effects);
            }
            Command::Execute(operation) => (operation.term, operation.op.clone()),
            Command::Cancel { term, op, .. } | Command::Account { term, op, .. } => {
                (*term, op.clone())
            }
            Command::Forget { term, rsc, .. } => (*term, OpKey::new(rsc.clone(), Verb::Delete, 0)),
        };
        if term < self.newest && !self.is_isolated && !seeded(Bug::IgnoreTerm) {
            let rejection = CommandRejection::OldTerm {
                got: term,
                newest: self.newest,
            };
            effects.push(Effect::Refused(op, rejection));
            return;
        }
        self.on_term_seen(term, effects);
        if matches!(&command, Command::Execute(it) if !it.recurring())
            && matches!(op.task, Verb::Monitor | Verb::Start)
            && self.suspended.contains_key(&op.rsc)
        {
            self.stop_suspended(now, effects);
        }
        match command {
            Command::Execute(operation) => self.accept(now, operation, effects),
            Command::Cancel { op, key, .. } => self.cancel(op, key, effects),
            Command::Forget { rsc, key, .. } => self.clear_resource(rsc, key, effects),
            Command::Account { op, key, .. } => self.report_operation_outcome(op, key, effects),
        }
    }

    /// Drops queued operations of older terms. Their pending entries are withdrawn so that no
    /// coordinator waits for them; the resource is then probed.
    fn on_term_seen(&mut self, term: Term, effects: &mut Vec<Effect>) {
        if term <= self.newest || seeded(Bug::IgnoreTerm) {
            return;
        }
        self.newest = term;
        if !self.is_isolated {
            self.drop_older_terms(effects);
        }
    }

    fn drop_older_terms(&mut self, effects: &mut Vec<Effect>) {
        let term = self.newest;
        for rsc in self.resources.awake.values_mut() {
            let (keep, drop): (VecDeque<QueuedOp>, VecDeque<QueuedOp>) = rsc
                .queue
                .drain(..)
                .partition(|op| op.is_repeat || op.command.term >= term);
            rsc.queue = keep;
            for op in drop {
                rsc.recurring.remove(&op.command.op);
                let rejection = CommandRejection::OldTerm {
                    got: op.command.term,
                    newest: term,
                };
                effects.push(Effect::Refused(op.command.op.clone(), rejection));
                effects.push(withdrawal_report(op.command.op, op.command.key));
            }
        }
    }

    /// Reports the outcome of an operation. Reports nothing while the operation is in progress. If
    /// the operation's command has not arrived, reports the operation as not executed. The command
    /// is then ignored if it arrives later. One that waits for its turn is given back.
    fn report_operation_outcome(
        &mut self,
        op: OpKey,
        key: TransitionKey,
        effects: &mut Vec<Effect>,
    ) {
        if let Some(rsc) = self.resources.get_mut(&op.rsc)
            && let Some(at) =
                (rsc.queue.iter()).position(|it| it.command.key == key && it.takes_turns())
        {
            return rsc.give_back(at, effects);
        }
        let resource = self.resources.get(&op.rsc);
        let in_progress = resource.is_some_and(|rsc| rsc.has_operation(&key))
            || self
                .deferred_results
                .iter()
                .any(|(command, _)| command.key == key);
        if in_progress {
            return;
        }
        // Do not resend a failure, which would be counted twice. Do not resend a result while a
        // newer operation is pending: both use the same CIB id, so the result would overwrite the
        // pending entry.
        let replaced = |result: &Execution| {
            let newer = |rsc: &Resource| rsc.has_pending_after(result.call_id);
            result.op.interval_ms == 0 && resource.is_some_and(newer)
        };
        let mut results = resource
            .into_iter()
            .flat_map(|rsc| rsc.history.current_results());
        let result = results
            .find(|result| result.key == key && !result.failed() && !replaced(result))
            .cloned();
        drop(results);
        if let Some(result) = result {
            effects.push(Effect::Report(Box::new(Report::Result(result))));
            return;
        }
        self.remember_key(key.clone());
        let reason = format!("{op}: {}", CommandRejection::Unknown);
        effects.push(withdrawal_report(op, key.clone()));
        effects.push(Effect::Report(Box::new(Report::NotDone {
            key,
            why: reason,
        })));
    }

    fn remember_key(&mut self, key: TransitionKey) {
        self.accepted_keys.push_back(key);
        if self.accepted_keys.len() > MAX_ACCEPTED_KEYS {
            self.accepted_keys.pop_front();
        }
    }

    fn accept(&mut self, now: Now, command: OperationCommand, effects: &mut Vec<Effect>) {
        if self.accepted_keys.contains(&command.key) && !seeded(Bug::OrderTwice) {
            return;
        }
        self.remember_key(command.key.clone());
        let call_id = self.next_call;
        self.next_call += i64::from(!seeded(Bug::ReuseCallId));
        if self.leaving && command.op.task == Verb::Start {
            effects.push(Effect::Refused(
                command.op.clone(),
                CommandRejection::Leaving,
            ));
            effects.push(rejection_report(&command, CommandRejection::Leaving));
            return;
        }
        self.request_metadata(&command, effects);
        let sequence = self.allocate_sequence();
        let rsc = self.resources.get_or_insert(&command.op.rsc);
        if self.is_isolated && rsc.merge_into_teardown(&command) {
            return;
        }
        // A connection is still monitored while it migrates. // rules/cluster §14.1
        let is_connection_migration =
            command.agent.is_connection() && command.op.task == Verb::MigrateTo;
        if command.changes_state() && command.op.task != Verb::Delete && !is_connection_migration {
            rsc.cancel_recurring(effects);
        }
        if command.recurring() {
            if rsc.add_recurring(now, command, call_id, sequence, effects) {
                self.queue_due_operations(now);
            }
            return;
        }
        let is_from_older_term =
            |(term, _): &&(Term, OpKey)| *term < command.term && needs_lease(&command);
        let unseen_stop = self.unrecorded_stops.values().find(is_from_older_term);
        let unseen_stop = unseen_stop.map(|(_, op)| op.clone());
        let entry = PendingEntryState::for_command(&command);
        let mut op = QueuedOp::new(command, call_id, sequence, now.mono, entry);
        op.unseen_stop = unseen_stop;
        if op.command.op.task == Verb::Start && op.command.start_delay_ms() == 0 {
            op.not_before = rsc.escalation.next_start();
        }
        rsc.queue.push_back(op);
    }

    /// Called when a stop's pending entry has been committed or lost. Rejects the commands that
    /// were planned without knowledge of the stop. Rejecting them sooner would not help: the
    /// coordinator would still not know about the stop, and would plan the same commands again.
    fn on_pending_stop_settled(&mut self, call: i64, effects: &mut Vec<Effect>) {
        if self.unrecorded_stops.remove(&call).is_none() || !self.unrecorded_stops.is_empty() {
            return;
        }
        for rsc in self.resources.awake.values_mut() {
            let has_unseen_stop = |op: &QueuedOp| op.unseen_stop.is_some();
            let (drop, keep): (VecDeque<QueuedOp>, VecDeque<QueuedOp>) =
                rsc.queue.drain(..).partition(has_unseen_stop);
            rsc.queue = keep;
            for op in drop {
                let Some(stop) = op.unseen_stop else { continue };
                let reason = CommandRejection::Unaware(stop);
                effects.push(Effect::Refused(op.command.op.clone(), reason.clone()));
                effects.push(withdrawal_report(
                    op.command.op.clone(),
                    op.command.key.clone(),
                ));
                effects.push(rejection_report(&op.command, reason));
            }
        }
    }

    fn allocate_sequence(&mut self) -> u64 {
        self.next_sequence += 1;
        self.next_sequence
    }

    fn on_pending_committed(&mut self, call: i64) {
        for rsc in self.resources.awake.values_mut() {
            rsc.queue
                .iter_mut()
                .filter(|op| op.call_id == call)
                .for_each(|op| op.entry = PendingEntryState::Settled);
        }
    }

    fn on_pending_lost(&mut self, call: i64, effects: &mut Vec<Effect>) {
        for rsc in self.resources.awake.values_mut() {
            let Some(at) = rsc
                .queue
                .iter()
                .position(|op| op.call_id == call && op.entry == PendingEntryState::Awaited)
            else {
                continue;
            };
            if let Some(op) = rsc.queue.remove(at) {
                // The command may be resent with the same key.
                self.accepted_keys.retain(|key| *key != op.command.key);
                let not_done = rejection_report(&op.command, CommandRejection::NotRecorded);
                effects.push(Effect::Refused(
                    op.command.op.clone(),
                    CommandRejection::NotRecorded,
                ));
                // A coordinator may have recorded the operation, and queried it while it was queued.
                effects.push(withdrawal_report(op.command.op, op.command.key));
                effects.push(not_done);
            }
        }
    }

    fn cancel(&mut self, op: OpKey, by: TransitionKey, effects: &mut Vec<Effect>) {
        let found = self
            .resources
            .get_mut(&op.rsc)
            .and_then(|rsc| rsc.cancel_one(&op, &by, effects));
        if found.is_none() {
            effects.push(unrecorded_cancellation_report(op, by));
        }
    }

    /// Clears a resource's state and ends its recurring operations. An operation that has not
    /// reported a result yet is kept, whether it was requested before or after the history was
    /// deleted. Every command thus gets a result, and every agent run is recorded.
    fn clear_resource(&mut self, rsc: RscId, by: TransitionKey, effects: &mut Vec<Effect>) {
        self.inherited
            .clean_up(&rsc, self.resources.get(&rsc).map(|it| &it.history));
        if let Some(resource) = self.resources.get_mut(&rsc) {
            resource.history = CachedResourceHistory::default();
            resource.escalation = Default::default();
            let reported = resource.recurring.values().filter(|r| r.has_reported());
            let ending: Vec<OpKey> = reported.map(|r| r.command.op.clone()).collect();
            for op in ending {
                resource.recurring.remove(&op);
                resource.drop_recurring(&op, effects);
            }
            if resource.is_idle() {
                self.resources.remove(&rsc);
            }
        }
        effects.push(Effect::Report(Box::new(Report::Forgotten { rsc, by })));
    }

    /// Drops queued commands from before the loss of quorum: the resources they would start may be
    /// running elsewhere by now.
    fn drop_queued_commands(&mut self, effects: &mut Vec<Effect>) {
        self.lease = None;
        for rsc in self.resources.awake.values_mut() {
            let (drop, keep): (VecDeque<QueuedOp>, VecDeque<QueuedOp>) =
                rsc.queue.drain(..).partition(|op| needs_lease(&op.command));
            rsc.queue = keep;
            for op in drop {
                effects.push(rejection_report(&op.command, CommandRejection::CutOff));
                effects.push(Effect::Refused(
                    op.command.op.clone(),
                    CommandRejection::CutOff,
                ));
                effects.push(withdrawal_report(op.command.op, op.command.key));
            }
        }
    }

    /// Reports all known results. If an operation finished just as the node was partitioned, its
    /// result is missing from the node's local CIB. Without that result, the resource would not be
    /// stopped.
    fn report_known_results(&mut self, effects: &mut Vec<Effect>) {
        let results: Vec<_> = self
            .resources
            .wake_all()
            .values()
            .flat_map(|rsc| rsc.history.current_results())
            .cloned()
            .collect();
        if !results.is_empty() {
            effects.push(Effect::Report(Box::new(Report::Known(results))));
        }
    }

    /// Handles the stop deadline of a node without quorum: kills the resources instead of waiting
    /// for their agents.
    fn kill_all(&mut self, effects: &mut Vec<Effect>) {
        for (id, rsc) in self.resources.wake_all() {
            rsc.queue.clear();
            rsc.recurring.clear();
            if let Some(running) = &rsc.running {
                effects.push(Effect::Kill(running.run));
            }
            effects.push(Effect::KillGroup(id.clone()));
            // An IP address has no process, and a unit's processes belong to systemd, so both need
            // an explicit stop action. The result of this run is not awaited.
            if let Some(call) = rsc.history.emergency_stop() {
                effects.push(Effect::Run(RunId(self.next_run), call));
                self.next_run += 1;
            }
        }
    }

    /// Queues a stop that no coordinator has requested. Does nothing if the latest operation is
    /// already a stop, so a failed stop is not repeated.
    fn stop_now(&mut self, now: Now, id: &RscId, effects: &mut Vec<Effect>) {
        let Some(rsc) = self.resources.get(id) else {
            return;
        };
        let running = rsc.running.as_ref().map(|running| &running.op);
        let mut waiting = running
            .into_iter()
            .chain(&rsc.queue)
            .filter(|op| !op.command.recurring());
        let newest = waiting.next_back().map(|op| &op.command);
        let Some(template) = newest
            .or(rsc.last_command.as_deref())
            .filter(|it| it.op.task != Verb::Stop)
        else {
            return;
        };
        let is_timing = |name: &str| {
            matches!(
                name,
                "CRM_meta_interval"
                    | "CRM_meta_timeout"
                    | "CRM_meta_start_delay"
                    | "CRM_meta_on_fail"
                    | "CRM_meta_name"
            )
        };
        let params = template.params.iter().filter(|(name, _)| !is_timing(name));
        let command = OperationCommand {
            // The maximum term, so that no election cancels this stop.
            term: Term(u64::MAX),
            key: teardown::own_key(self.next_call),
            op: OpKey::new(id.clone(), Verb::Stop, 0),
            params: params.cloned().collect(),
            pending: PendingWriteMode::None,
            shutdown_lock: None,
            queue_limit: None,
            ..template.clone()
        };
        self.accept(now, command, effects);
    }

    fn interrupt(&self, resources: &[RscId], effects: &mut Vec<Effect>) {
        let running = self
            .resources
            .awake
            .values()
            .filter_map(|rsc| rsc.running.as_ref());
        for running in running.filter(|it| needs_lease(&it.op.command)) {
            if resources
                .iter()
                .any(|id| id.as_str() == running.op.command.op.rsc.base())
            {
                effects.push(Effect::Kill(running.run));
            }
        }
    }

    /// Runs a resource's most frequent monitor now. The others may be costly.
    fn make_monitors_due(&mut self, now: Now, rsc: &RscId) {
        let Some(rsc) = self.resources.get_mut(rsc) else {
            return;
        };
        // A run that is waiting for a slot is urgent now.
        rsc.queue
            .iter_mut()
            .for_each(|it| it.is_early = it.is_repeat);
        let monitors =
            (rsc.recurring.values_mut()).filter(|it| it.command.op.task == Verb::Monitor);
        if let Some(monitor) = monitors.min_by_key(|it| it.command.op.interval_ms) {
            monitor.run_early(now.mono);
        }
    }

    /// Whether a resource's running operation is no repetition.
    pub(super) fn is_first_run(&self, rsc: &RscId) -> bool {
        let running = self.resources.get(rsc).and_then(|it| it.running.as_ref());
        running.is_some_and(|it| !it.op.is_repeat)
    }

    /// Queues the recurring operations that are due.
    fn queue_due_operations(&mut self, now: Now) {
        self.resources.wake_due(now.mono);
        for rsc in self.resources.awake.values_mut() {
            for recurring in rsc.recurring.values_mut() {
                if recurring.due.is_none_or(|due| due > now.mono) {
                    continue;
                }
                recurring.due = None;
                self.next_sequence += 1;
                let (command, call) = (recurring.command.clone(), recurring.call_id);
                let mut op = QueuedOp::new(
                    command,
                    call,
                    self.next_sequence,
                    now.mono,
                    PendingEntryState::Settled,
                );
                op.is_repeat = true;
                op.is_early = std::mem::take(&mut recurring.is_early);
                rsc.queue.push_back(op);
            }
        }
    }

    fn on_agent_exit(
        &mut self,
        now: Now,
        run: RunId,
        mut outcome: Outcome,
        effects: &mut Vec<Effect>,
    ) {
        let found = self.resources.awake.iter_mut().find_map(|(id, rsc)| {
            let is_this_run = rsc
                .running
                .as_ref()
                .is_some_and(|running| running.run == run);
            is_this_run.then(|| rsc.running.take().map(|running| (id.clone(), running)))?
        });
        let Some((id, mut running)) = found else {
            return;
        };
        let rsc = self
            .resources
            .get_mut(&id)
            .expect("the entry was just looked up");
        outcome = self.inherited.excuse_probe(&running.op.command, outcome);
        if !running.dropped && self.inherited.finish(&mut running.op, &outcome) {
            return rsc.queue.push_front(running.op);
        }
        if self.cut_off.contains(&id) && running.op.command.op.task == Verb::Stop {
            // With its own, older ID, a start that has been refused meanwhile would count as the last action.
            running.op.call_id = self.next_call;
            self.next_call += 1;
        }
        let QueuedOp {
            command,
            call_id,
            is_early,
            ..
        } = running.op;
        if rsc.history.is_needless_stop(&command, &outcome) {
            outcome = Outcome::done(0);
        }
        self.journal.end(&command, &outcome);
        if running.dropped {
            if rsc.is_idle() && rsc.history == CachedResourceHistory::default() {
                self.resources.remove(&id);
            }
            return;
        }
        let is_query_or_stop = matches!(command.op.task, Verb::Monitor | Verb::Stop);
        if outcome.is_not_run && is_query_or_stop && !command.recurring() {
            // A failure would stop the resource everywhere, or fence this node. The coordinator
            // repeats the command instead.
            effects.push(withdrawal_report(command.op.clone(), command.key.clone()));
            let why = format!("{}: {}", command.op, outcome.reason.unwrap_or_default());
            let key = command.key;
            return effects.push(Effect::Report(Box::new(Report::NotDone { key, why })));
        }
        let grace_ms = self.carrier_grace.of(&id);
        if (rsc.recurring.get_mut(&command.op)).is_some_and(|it| {
            it.awaits_carrier(&outcome, now.mono, grace_ms) || it.tolerates(&outcome)
        }) {
            let failure = std::mem::replace(&mut outcome, Outcome::done(command.key.target_rc));
            self.tolerated_failures.push((command.op.clone(), failure));
        }
        rsc.history.record_run(&command, &outcome);
        rsc.history.notify_guard(&id, effects);
        let outcome = self.journal.check_probe(now.mono, &command, outcome);
        let mut changed_s = Some(now.wall_s - (outcome.run_ms / 1000) as i64);
        let mut reported = (command.clone(), call_id);
        if command.recurring() {
            let Some(recurring) = rsc.recurring.get_mut(&command.op) else {
                return;
            };
            if !recurring.record_run(&outcome, now.mono, now.wall_s) {
                return;
            }
            changed_s = recurring.changed_s;
            // If a duplicate command was merged during the run, report the result under the new
            // command's key, although the run used the old parameters.
            reported.0.key = recurring.command.key.clone();
            reported.1 = recurring.call_id;
        }
        let times = Some((outcome.run_ms, running.queue_ms));
        let mut execution = build_execution(&reported.0, reported.1, &outcome, changed_s, times);
        rsc.assess(
            &command,
            &mut execution,
            (running.began, now.mono),
            is_early,
        );
        self.report(reported.0, execution, effects);
    }

    /// Reports a result with its digests. The result is deferred while the agent's metadata is read
    /// for the first time.
    fn report(
        &mut self,
        command: OperationCommand,
        mut execution: Execution,
        effects: &mut Vec<Effect>,
    ) {
        let cached = self.metadata.get(&command.agent);
        let awaits_metadata = cached.is_none()
            && digests::needs_extra_digests(&command)
            && self.reading_metadata.contains(&command.agent);
        // Later results must not overtake a deferred one.
        let follows_deferred = self
            .deferred_results
            .iter()
            .any(|(other, _)| other.op.rsc == command.op.rsc);
        if awaits_metadata || follows_deferred {
            self.deferred_results.push((command, execution));
            return;
        }
        let metadata = cached.and_then(|metadata| metadata.as_deref());
        execution.digests = digests::digests(&command, metadata);
        if command.recordable()
            && let Some(rsc) = self.resources.get_mut(&command.op.rsc)
        {
            rsc.history.keep_role(&command, &mut execution);
            rsc.history.record_result(&command, &execution);
        }
        effects.push(Effect::Report(Box::new(Report::Result(execution))));
    }

    fn request_metadata(&mut self, command: &OperationCommand, effects: &mut Vec<Effect>) {
        let needs_refresh =
            command.op.task == Verb::Start || !self.metadata.contains_key(&command.agent);
        if needs_refresh
            && digests::needs_extra_digests(command)
            && self.reading_metadata.insert(command.agent.clone())
        {
            effects.push(Effect::ReadMetadata(command.agent.clone()));
        }
    }

    fn on_metadata_read(
        &mut self,
        agent: AgentName,
        metadata: Option<Arc<Metadata>>,
        effects: &mut Vec<Effect>,
    ) {
        self.reading_metadata.remove(&agent);
        let cached = self.metadata.entry(agent.clone()).or_default();
        if metadata.is_some() || cached.is_none() {
            *cached = metadata;
        }
        let uses_agent = |(command, _): &(OperationCommand, Execution)| command.agent == agent;
        let (now, later) = std::mem::take(&mut self.deferred_results)
            .into_iter()
            .partition(uses_agent);
        self.deferred_results = later;
        let now: Vec<(OperationCommand, Execution)> = now;
        for (command, execution) in now {
            self.report(command, execution, effects);
        }
    }
}

/// Whether the operation requires a valid lease. Stops, demotions and deletions may run at any
/// time.
fn needs_lease(command: &OperationCommand) -> bool {
    let deactivates = matches!(command.op.task, Verb::Stop | Verb::Demote | Verb::Delete);
    command.changes_state() && !deactivates
}

#[cfg(test)]
mod tests;
