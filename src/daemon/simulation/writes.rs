//! Outgoing requests that are retried until they get a response: Raft writes, reports and commands.

use std::sync::Arc;

use super::checks::AppliedResult;
use super::node::{Delivery, PendingWrite, Snapshot, Waiter, node_index};
use super::raft::{self, Write};
use super::world::{DaemonEvent, NetMessage, SimEvent, World};
use crate::cib::{self, Cib, Command};
use crate::coordinator;
use crate::deliver;
use crate::executor;
use crate::node::Event;
use crate::node::reports::ReportBatch;
use crate::seeded::{Bug, seeded};
use crate::terms::{NodeId, Term, TransitionKey};

/// Entries between two snapshots.
const SNAPSHOT_INTERVAL: usize = 32;
/// Each node applies one in this many log entries itself, instead of reusing the cached result.
const REAPPLY_INTERVAL: usize = 16;

/// Retry interval, in milliseconds.
const RETRY_INTERVAL_MS: u64 = 100;

/// Number of times the coordinator is notified that an action will not run.
const NOTIFY_ATTEMPTS: u32 = 10;

impl World {
    pub(super) fn apply_next(&mut self, n: usize) {
        let node = &self.nodes[n];
        let entry = Arc::clone(&node.raft.log[node.applied]);
        let at = node.applied + 1;
        let before = node.state.clone();
        let mut answered = None;
        if let Some(write) = &entry.write {
            let id = (write.client, write.seq);
            if !node.results.contains_key(&id) || seeded(Bug::ApplyTwice) {
                let late = write.term.is_some_and(|term| term != entry.term);
                let (state, error) = match late && !seeded(Bug::OldTermWrites) {
                    true => (before.clone(), Some("the write is for another term".into())),
                    false => self.apply_write(at, &before, write),
                };
                let node = &mut self.nodes[n];
                node.state = state;
                node.results.insert(id, (at, error));
            }
            let answer = self.nodes[n].results.get(&id);
            answered = Some((id, answer.and_then(|(_, error)| error.clone())));
        }
        let node = &mut self.nodes[n];
        node.applied = at;
        if at.is_multiple_of(SNAPSHOT_INTERVAL) {
            node.snapshot = Some(Snapshot {
                state: node.state.clone(),
                applied: at,
            });
        }
        let leads = node.raft.leader() == Some(node.id);
        self.check_applied(n, entry.term);
        if let Some((id, error)) = answered
            && leads
        {
            self.send_write_result(n, id, error);
        }
        let (index, cib) = (at as u64, self.nodes[n].state.clone());
        self.step_node(n, Event::Changed(index, cib));
    }

    /// Applies a write to a CIB. All nodes apply the same writes to the same state, so the result
    /// usually comes from a cache. It is recomputed periodically and must then match the cached
    /// result.
    fn apply_write(&mut self, at: usize, before: &Cib, write: &Write) -> (Cib, Option<String>) {
        let id = (write.client, write.seq);
        let done = self.checks.done.get(&at);
        let done = done.filter(|d| d.id == id && d.before.root().ptr_eq(before.root()));
        if let Some(done) = done.filter(|_| !at.is_multiple_of(REAPPLY_INTERVAL)) {
            return (done.after.clone(), done.error.clone());
        }
        let done_before = done.map(|done| done.after.clone());
        let begun = self.start_cpu_timer();
        let applied = cib::apply(before, &write.command);
        self.stop_cpu_timer(begun, |work| &mut work.apply_us);
        self.check_attributes(before, &applied.cib);
        let error = applied.answer.err().map(|e| e.to_string());
        if let Some(after) = done_before
            && after.root() == applied.cib.root()
        {
            return (after, error);
        }
        let done = AppliedResult {
            id,
            before: before.clone(),
            after: applied.cib.clone(),
            error: error.clone(),
        };
        self.checks.done.entry(at).or_insert(done);
        (applied.cib, error)
    }

    pub(super) fn send_write_result(&mut self, n: usize, id: (u64, u64), error: Option<String>) {
        let to = (id.0 / 100_000 - 1) as usize;
        let result = error.map_or(Ok(()), Err);
        if to == n {
            self.on_write_done(n, id, result);
        } else {
            self.send(n, to, NetMessage::Done { id, result });
        }
    }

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
        to: NodeId,
        term: Term,
        command: executor::Command,
    ) {
        if let Some(incarnation) = self.nodes[n].incarnations.get(&to).copied() {
            let id = self.next_id();
            let delivery = Delivery {
                to,
                incarnation,
                term,
                command,
                retry_at: self.now,
                rejections: 0,
            };
            self.nodes[n].deliveries.insert(id, delivery);
            self.retry(n);
        } else {
            let (key, why) = (command.key().clone(), "the node is offline".to_owned());
            let event = coordinator::Event::NotDone { key, why };
            self.schedule_daemon_event(n, RETRY_INTERVAL_MS, DaemonEvent::Coordinator(event));
        }
    }

    /// Handles a rejected command. The command is retried up to a limit, because the target may not
    /// have learned of its lease yet.
    pub(super) fn on_command_rejected(&mut self, n: usize, id: u64) {
        let Some(delivery) = self.nodes[n].deliveries.get_mut(&id) else {
            return;
        };
        delivery.rejections += 1;
        if delivery.rejections == deliver::MAX_REJECTIONS {
            let key = delivery.command.key().clone();
            self.nodes[n].deliveries.remove(&id);
            let why = "refused".to_owned();
            let event = coordinator::Event::NotDone { key, why };
            self.schedule_daemon_event(n, RETRY_INTERVAL_MS, DaemonEvent::Coordinator(event));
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
        let times = NOTIFY_ATTEMPTS;
        let notice = match alone {
            true => DaemonEvent::Coordinator(coordinator::Event::NotDone { key, why }),
            false => DaemonEvent::NotDone { key, why, times },
        };
        self.schedule_daemon_event(n, RETRY_INTERVAL_MS, notice);
    }

    /// Sends the notification several times without acknowledgement; the coordinator ignores
    /// duplicates.
    pub(super) fn notify_not_run(&mut self, n: usize, key: TransitionKey, why: String, times: u32) {
        let (to, again) = (self.nodes[n].leadership.leader, times - 1);
        if again > 0 {
            let (key, why) = (key.clone(), why.clone());
            let notice = DaemonEvent::NotDone {
                key,
                why,
                times: again,
            };
            self.schedule_daemon_event(n, RETRY_INTERVAL_MS, notice);
        }
        if self.nodes[n].leadership.mine {
            let event = coordinator::Event::NotDone { key, why };
            self.schedule_daemon_event(n, 0, DaemonEvent::Coordinator(event));
        } else if let Some(leader) = to {
            self.send(n, node_index(leader), NetMessage::NotDone { key, why });
        }
    }

    /// Resends commands until they are accepted or obsolete, and writes until they get a response.
    pub(super) fn retry(&mut self, n: usize) {
        let now = self.now;
        let node = &mut self.nodes[n];
        let (newest, incarnations) = (node.raft.term, &node.incarnations);
        node.deliveries
            .retain(|_, d| newest <= d.term.0 && incarnations.get(&d.to) == Some(&d.incarnation));
        let mut sends = Vec::new();
        for (id, d) in node
            .deliveries
            .iter_mut()
            .filter(|(_, d)| now >= d.retry_at)
        {
            d.retry_at = now + 100;
            let net = NetMessage::Execute {
                id: *id,
                incarnation: d.incarnation,
                command: d.command.clone(),
            };
            sends.push((node_index(d.to), net));
        }
        let leader = node.raft.leader();
        let mut own = Vec::new();
        for open in node.open.values_mut().filter(|o| now >= o.retry_at) {
            if let Some(leader) = leader {
                open.retry_at = now + 600;
                if leader == node.id {
                    own.push(open.write.clone());
                } else {
                    sends.push((node_index(leader), NetMessage::Submit(open.write.clone())));
                }
            }
        }
        let me = node.id;
        for (to, net) in sends {
            self.send(n, to, net);
        }
        for write in own {
            self.submit(n, me, write);
        }
    }

    /// Submits a client's write through this node.
    pub(super) fn client_write(&mut self, n: usize, command: Command) -> (u64, u64) {
        let command = self.with_origin(n, command, "client");
        self.write(n, command, None, Waiter::Client)
    }

    pub(super) fn write(
        &mut self,
        n: usize,
        command: Command,
        term: Option<Term>,
        waiter: Waiter,
    ) -> (u64, u64) {
        let now = self.now;
        let node = &mut self.nodes[n];
        node.seq += 1;
        node.idle_until = 0;
        let id = (node.client_id(), node.seq);
        let write = Write {
            client: id.0,
            seq: id.1,
            term: term.map(|term| term.0),
            command,
        };
        node.open.insert(
            id,
            PendingWrite {
                write,
                retry_at: now,
                waiter,
            },
        );
        self.retry(n);
        id
    }

    pub(super) fn submit(&mut self, n: usize, _from: NodeId, write: Write) {
        let id = (write.client, write.seq);
        let node = &mut self.nodes[n];
        if let Some((_, error)) = node.results.get(&id).cloned() {
            // The write is already applied on this node. Respond only if this node is the leader
            // and has committed an entry in its own term.
            if node.leadership.mine {
                self.send_write_result(n, id, error);
            }
            return;
        }
        let mut out = Vec::new();
        let accepted = self.nodes[n]
            .raft
            .propose(raft::Entry::write(write), &mut out);
        self.handle_raft_output(n, out);
        if accepted && seeded(Bug::AckBeforeCommit) {
            self.send_write_result(n, id, None);
        }
    }

    pub(super) fn on_write_done(&mut self, n: usize, id: (u64, u64), result: Result<(), String>) {
        let Some(open) = self.nodes[n].open.remove(&id) else {
            return;
        };
        self.record_acknowledgement(id, result.is_ok());
        match open.waiter {
            Waiter::Coordinator(id) => {
                self.schedule_daemon_event(n, 0, DaemonEvent::Node(Event::Written(id, result)));
            }
            Waiter::Reports(batch) => {
                if result.is_err() {
                    let unrecorded: Vec<_> = batch
                        .unrecorded_actions()
                        .map(|(k, why)| (k.clone(), why))
                        .collect();
                    for (key, why) in unrecorded {
                        self.schedule_not_run_notice(n, key, why, false);
                    }
                }
                self.confirm_to_executor(n, batch.confirmations(result.is_ok()));
                self.flush_reports(n);
            }
            Waiter::Client => {}
        }
    }

    fn confirm_to_executor(&mut self, n: usize, events: impl IntoIterator<Item = executor::Event>) {
        for event in events {
            self.schedule_daemon_event(n, 0, DaemonEvent::Executor(event));
        }
    }

    /// Discards pending reports, because this node is isolated.
    pub(super) fn discard_pending_reports(&mut self, n: usize) {
        let open = std::mem::take(&mut self.nodes[n].open);
        for (id, open) in open {
            match open.waiter {
                Waiter::Reports(batch) => self.confirm_to_executor(n, batch.confirmations(false)),
                _ => drop(self.nodes[n].open.insert(id, open)),
            }
        }
        let lost = self.nodes[n].unwritten.discard_all();
        self.confirm_to_executor(n, lost);
    }

    /// Queues reports for writing.
    pub(super) fn queue_reports(
        &mut self,
        n: usize,
        incarnation: Option<u64>,
        reports: Vec<executor::Report>,
    ) {
        if seeded(Bug::LoseResults) && self.random_below(4) == 0 {
            let (me, name) = (self.nodes[n].id, self.nodes[n].name.clone());
            let mut lost = reports.into();
            while let Some(batch) = ReportBatch::take_next(&mut lost, me, &name) {
                self.confirm_to_executor(n, batch.confirmations(true));
            }
            return;
        }
        let lost = self.nodes[n].unwritten.enqueue((0, incarnation), reports);
        self.confirm_to_executor(n, lost);
        self.flush_reports(n);
    }

    /// Writes the next batch of reports, unless one is already in flight.
    fn flush_reports(&mut self, n: usize) {
        let node = &mut self.nodes[n];
        let writes = |open: &PendingWrite| matches!(open.waiter, Waiter::Reports(_));
        if !node.open.values().any(writes)
            && let Some((batch, command)) = node.unwritten.next_batch(&node.state)
        {
            let command = self.with_origin(n, command, "executor");
            self.write(n, command, None, Waiter::Reports(batch));
        }
    }

    pub(super) fn handle_raft_output(&mut self, n: usize, out: Vec<raft::RaftOutput>) {
        for out in out {
            match out {
                raft::RaftOutput::Send(..) if self.nodes[n].raft.is_disabled => {}
                raft::RaftOutput::Send(to, msg) => {
                    self.check_sent_term(n, &msg);
                    let voted = matches!(msg, raft::Msg::Voted { granted: true, .. });
                    self.send(n, node_index(to), NetMessage::Raft(msg));
                    if voted && self.may_crash_after_voting() && self.random_below(6) == 0 {
                        let at = self.now + self.random_below(40);
                        self.schedule_at(at, SimEvent::CrashAfterVote(n));
                    }
                }
                raft::RaftOutput::ScheduleFlush => {
                    self.schedule_daemon_event(n, 1, DaemonEvent::Flush)
                }
                raft::RaftOutput::Sync(upto) => {
                    let after = self.fsync_ms();
                    let raft = &self.nodes[n].raft;
                    let done = DaemonEvent::Synced(raft.generation, (upto, raft.commit));
                    self.schedule_daemon_event(n, after, done);
                }
            }
        }
    }
}
