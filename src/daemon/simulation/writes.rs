//! A daemon's outgoing requests: Raft writes, reports, and commands that are retried until they get
//! a response.

mod state;

use std::time::Duration;

use self::state::WriteKind;
pub(super) use self::state::{Delivery, PendingWrite, Waiter, WriteKey};
use super::network::NetMessage;
use super::node::node_index;
use super::world::{DaemonEvent, World};
use crate::cib::Command;
use crate::node::Event;
use crate::node::reports::ReportBatch;
use crate::raft::{ClientWrite, Raft};
use crate::result_writer::{WriteResult, write_and_apply, write_until_done};
use crate::seeded::{Bug, seeded};
use crate::terms::{NodeId, Term, TransitionKey};
use crate::{attributes, coordinator, deliver, executor};

/// Retry interval, in milliseconds.
const RETRY_INTERVAL_MS: u64 = 100;

/// Number of times the coordinator is notified that an action will not run.
const NOTIFY_ATTEMPTS: u32 = 10;

/// Submits a write with the function that the daemon uses for this kind of write.
async fn submit(raft: Raft, write: ClientWrite, kind: WriteKind) -> Result<(), String> {
    match kind {
        WriteKind::Report => match write_until_done(&raft, write).await {
            WriteResult::Committed(_) => Ok(()),
            WriteResult::Rejected => Err("the CIB rejected it".into()),
            WriteResult::Abandoned => Err("Raft has stopped".into()),
        },
        WriteKind::Node => write_and_apply(&raft, write).await,
        WriteKind::Other => {
            let response = raft.write(write).await.map_err(|e| e.to_string())?;
            response.outcome.message().map_or(Ok(()), Err)
        }
    }
}

impl World {
    /// Records and traces a coordinator's command.
    pub(super) fn record_command(&mut self, n: usize, to: usize, command: &executor::Command) {
        self.record_command_issued(to, command);
        let (what, op) = match command {
            executor::Command::Execute(operation) => ("", operation.op.to_string()),
            executor::Command::Cancel { op, .. } => ("cancel ", op.to_string()),
            executor::Command::Account { op, .. } => ("report on ", op.to_string()),
            executor::Command::Forget { rsc, .. } => ("forget ", rsc.to_string()),
        };
        self.trace(format_args!(
            "{} sends the command {what}{op} to {}",
            n + 1,
            to + 1
        ));
    }

    pub(super) fn send_command(
        &mut self,
        n: usize,
        (to, is_for_remote): (NodeId, bool),
        term: Term,
        command: executor::Command,
    ) {
        if let Some(incarnation) = self.nodes[n].daemon.incarnations.get(&to).copied() {
            let id = self.next_id();
            let delivery = Delivery {
                to,
                incarnation,
                is_for_remote,
                term,
                command,
                retry_at: self.now,
                rejections: 0,
            };
            self.nodes[n].daemon.deliveries.insert(id, delivery);
            self.retry_commands(n);
        } else {
            let key = command.key().clone();
            self.schedule_not_run_notice(n, key, "the node is offline".into(), false);
        }
    }

    /// Handles a rejected command. The command is retried up to a limit, because the target may not
    /// have learned of its lease yet.
    pub(super) fn on_command_rejected(&mut self, n: usize, id: u64) {
        let deliveries = &mut self.nodes[n].daemon.deliveries;
        let Some(delivery) = deliveries.get_mut(&id) else {
            return;
        };
        delivery.rejections += 1;
        if delivery.rejections == deliver::MAX_REJECTIONS {
            let key = delivery.command.key().clone();
            deliveries.remove(&id);
            self.schedule_not_run_notice(n, key, "refused".into(), false);
        }
    }

    /// Schedules a notification to the coordinator that an action will not run.
    pub(super) fn schedule_not_run_notice(
        &mut self,
        n: usize,
        key: TransitionKey,
        why: String,
        alone: bool,
    ) {
        let notice = match alone {
            true => {
                DaemonEvent::Coordinator(coordinator::Event::CommandRejected { key, reason: why })
            }
            false => not_run_notice(key, why),
        };
        self.schedule_daemon_event(n, RETRY_INTERVAL_MS, notice);
    }

    /// Sends the notification several times without acknowledgement; the coordinator ignores
    /// duplicates.
    pub(super) fn notify_not_run(&mut self, n: usize, key: TransitionKey, why: String, times: u32) {
        let leadership = self.nodes[n].view.leadership;
        if leadership.mine {
            let event = coordinator::Event::CommandRejected { key, reason: why };
            return self.schedule_daemon_event(n, 0, DaemonEvent::Coordinator(event));
        }
        if times > 1 {
            let (key, why, times) = (key.clone(), why.clone(), times - 1);
            let notice = DaemonEvent::NotDone { key, why, times };
            self.schedule_daemon_event(n, RETRY_INTERVAL_MS, notice);
        }
        if let Some(leader) = leadership.leader {
            self.send(n, node_index(leader), NetMessage::NotDone { key, why });
        }
    }

    /// Resends commands until they are accepted or obsolete.
    pub(super) fn retry_commands(&mut self, n: usize) {
        let (now, node) = (self.now, &mut self.nodes[n]);
        let (newest, incarnations) = (node.view.term, &node.daemon.incarnations);
        let deliveries = &mut node.daemon.deliveries;
        deliveries
            .retain(|_, d| newest <= d.term.0 && incarnations.get(&d.to) == Some(&d.incarnation));
        let mut sends = Vec::new();
        for (id, d) in deliveries.iter_mut().filter(|(_, d)| now >= d.retry_at) {
            d.retry_at = now + RETRY_INTERVAL_MS;
            let net = NetMessage::Execute {
                id: *id,
                incarnation: d.incarnation,
                is_for_remote: d.is_for_remote,
                command: Box::new(d.command.clone()),
            };
            sends.push((node_index(d.to), net));
        }
        for (to, net) in sends {
            self.send(n, to, net);
        }
    }

    /// Submits a client's write through this node.
    pub(super) fn client_write(&mut self, n: usize, command: Command) {
        let command = self.with_origin(n, command, "client");
        self.write(n, command, None, Waiter::Client);
    }

    pub(super) fn write(&mut self, n: usize, command: Command, term: Option<Term>, waiter: Waiter) {
        let Some(key) = self.with_raft(n, Raft::next_write) else {
            return;
        };
        let write = ClientWrite {
            term,
            ..ClientWrite::cib(key.0, key.1, command)
        };
        let kind = match waiter {
            Waiter::Reports(_) => WriteKind::Report,
            Waiter::Coordinator(_) => WriteKind::Node,
            _ => WriteKind::Other,
        };
        let task = self.spawn(n, |raft| async move {
            Some(DaemonEvent::Written(key, submit(raft, write, kind).await))
        });
        if let Some(task) = task {
            let open = &mut self.nodes[n].daemon.open;
            open.insert(key, PendingWrite { waiter, task });
        }
    }

    pub(super) fn on_write_done(&mut self, n: usize, key: WriteKey, result: Result<(), String>) {
        let Some(open) = self.nodes[n].daemon.open.remove(&key) else {
            return;
        };
        match &result {
            Ok(()) => self.check_acknowledgement(n, key),
            Err(why) => self.trace(format_args!("{} write failed: {why}", n + 1)),
        }
        match open.waiter {
            Waiter::Coordinator(id) => self.step_node(n, Event::Written(id, result)),
            Waiter::Attributes(id) => {
                self.step_attributes(n, attributes::Event::Written(id, result));
            }
            Waiter::Reports(mut batch) => {
                if result.is_err() {
                    self.nodes[n].daemon.unwritten.requeue_results(&mut batch);
                }
                for (key, why) in batch.unrecorded_actions().filter(|_| result.is_err()) {
                    self.schedule_not_run_notice(n, key.clone(), why, false);
                }
                self.confirm_to_executor(n, batch.confirmations(result.is_ok()));
                self.flush_reports(n);
            }

            Waiter::Client => {}
        }
    }

    /// Runs a read barrier, and retries it for as long as this node is the leader in `term`.
    pub(super) fn catch_up(&mut self, n: usize, term: Term) {
        self.spawn(n, |raft| async move {
            loop {
                let now = *raft.leadership().borrow();
                if !now.mine || now.term != term {
                    return None;
                }
                if raft.barrier().await.is_ok() {
                    return Some(DaemonEvent::Node(Event::CaughtUp(term)));
                }
                tokio::time::sleep(Duration::from_millis(RETRY_INTERVAL_MS)).await;
            }
        });
    }

    fn confirm_to_executor(&mut self, n: usize, events: impl IntoIterator<Item = executor::Event>) {
        for event in events {
            self.schedule_daemon_event(n, 0, DaemonEvent::Executor(event));
        }
    }

    /// Discards pending reports, because this node is isolated.
    pub(super) fn discard_pending_reports(&mut self, n: usize) {
        for (key, open) in std::mem::take(&mut self.nodes[n].daemon.open) {
            if let Waiter::Reports(batch) = &open.waiter {
                open.task.abort();
                self.confirm_to_executor(n, batch.confirmations(false));
            } else {
                self.nodes[n].daemon.open.insert(key, open);
            }
        }
        let lost = self.nodes[n].daemon.unwritten.discard_all();
        self.confirm_to_executor(n, lost);
    }

    /// Queues reports for writing.
    pub(super) fn queue_reports(
        &mut self,
        n: usize,
        incarnation: Option<u64>,
        reports: Vec<executor::Report>,
    ) {
        if seeded(Bug::LoseResults) && self.one_in(4) {
            let (me, name) = (self.nodes[n].id, self.nodes[n].name.clone());
            let mut lost = reports.into();
            while let Some(batch) = ReportBatch::take_next(&mut lost, me, &name) {
                self.confirm_to_executor(n, batch.confirmations(true));
            }
            return;
        }
        let unwritten = &mut self.nodes[n].daemon.unwritten;
        let lost = unwritten.enqueue((0, incarnation), reports);
        self.confirm_to_executor(n, lost);
        self.flush_reports(n);
    }

    /// Writes the next batch of reports, unless one is already in flight.
    fn flush_reports(&mut self, n: usize) {
        let node = &mut self.nodes[n];
        let writes = |open: &PendingWrite| matches!(open.waiter, Waiter::Reports(_));
        if !node.daemon.open.values().any(writes)
            && let Some((batch, command)) = node.daemon.unwritten.next_batch(&node.view.state.cib)
        {
            let command = self.with_origin(n, command, "executor");
            self.write(n, command, None, Waiter::Reports(batch));
        }
    }
}

/// Returns the event that begins to notify the current coordinator that an action will not run.
pub(super) fn not_run_notice(key: TransitionKey, why: String) -> DaemonEvent {
    let times = NOTIFY_ATTEMPTS;
    DaemonEvent::NotDone { key, why, times }
}
