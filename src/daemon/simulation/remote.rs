//! A simulated remote node, and the members' connections to it. The state machines at both ends and
//! the writer of the remote node's results are the production code.

mod state;

use std::collections::VecDeque;

use self::state::{OpenConnection, Stream};
pub(super) use self::state::{RemoteEnd, RemoteEvent, RemoteLinks};
use super::workload::REMOTE_NODE;
use super::world::{DaemonEvent, World};
use super::writes::not_run_notice;
use crate::coordinator;
use crate::executor::{self, OperationCommand, RunId};
use crate::node::reports;
use crate::remote::session::{self, ConnectionId, RemoteSession};
use crate::remote::types::{AttemptId, ConnectionTask, Effect, Event};
use crate::remote::write::{
    ConnectionWriter, delete_history_event, disconnect_command, recorded_stamp,
};
use crate::rpc::{CommandStamp, FromRemote, ToRemote};
use crate::terms::{NodeName, RscId, Term};
use tokio::sync::mpsc;

const CONNECT_TIMEOUT_MS: u64 = 1_000;
const QUEUE_CAPACITY: usize = 1024;

impl World {
    /// Passes an operation on the connection resource to the member's state machine.
    pub(super) fn run_connection_task(&mut self, n: usize, run: RunId, task: &OperationCommand) {
        self.trace(format_args!("{} {}", n + 1, task.op));
        let task = Event::Task(ConnectionTask::from_command(run, task));
        self.post_connection_event(n, 1, task);
    }

    fn post_connection_event(&mut self, n: usize, after: u64, event: Event) {
        let event = DaemonEvent::Remote(RemoteEvent::Connection(event));
        self.schedule_daemon_event(n, after, event);
    }

    pub(super) fn holds_connection(&self, n: usize) -> bool {
        self.nodes[n].daemon.remote.machine.established().is_some()
    }

    /// Sends a message over a member's connection. Returns false if it has none.
    pub(super) fn send_to_remote(&mut self, n: usize, message: ToRemote) -> bool {
        let end = &self.nodes[n].daemon.remote;
        let open = end.open.as_ref();
        let open = open.filter(|open| Some(open.attempt) == end.machine.established());
        open.is_some_and(|open| open.out.try_send(message).is_ok())
    }

    /// Drops a member's connection, because the member is isolated.
    pub(super) fn abandon_remote(&mut self, n: usize) {
        let end = &self.nodes[n].daemon.remote;
        end.isolations.send_modify(|times| *times += 1);
        if let Some(attempt) = end.machine.established() {
            let lost = Event::Lost(attempt, "this node lost contact with the cluster".into());
            self.post_connection_event(n, 0, lost);
        }
    }

    pub(super) fn tick_remote_connection(&mut self, n: usize) {
        let wake = self.nodes[n].daemon.remote.machine.next_wake();
        if wake.is_some_and(|at| at <= self.nodes[n].local_time(self.now)) {
            self.step_connection(n, Event::Tick);
        }
    }

    pub(super) fn on_remote_event(&mut self, n: usize, event: RemoteEvent) {
        match event {
            RemoteEvent::Connection(event) => self.step_connection(n, event),
            RemoteEvent::Message(attempt, message) => self.on_remote_message(n, attempt, message),
            RemoteEvent::Session(event) => self.step_session(n, event),
        }
    }

    fn open_connection(&mut self, n: usize, attempt: AttemptId) -> Option<&mut OpenConnection> {
        let open = self.nodes[n].daemon.remote.open.as_mut();
        open.filter(|open| open.attempt == attempt)
    }

    fn on_remote_message(&mut self, n: usize, attempt: AttemptId, message: FromRemote) {
        if self.open_connection(n, attempt).is_none() {
            return;
        }
        match message {
            FromRemote::Welcome { life } => self.step_connection(n, Event::Accepted(attempt, life)),
            FromRemote::Replaced { by } => self.step_connection(n, Event::Replaced(attempt, by)),
            FromRemote::Poked(number) => self.step_connection(n, Event::Pong(attempt, number)),
            FromRemote::Reports(number, batch) if !self.nodes[n].daemon.machine.is_isolated() => {
                for key in reports::completed_actions(&batch) {
                    self.step_coordinator(n, coordinator::Event::ActionCompleted(key.clone()));
                }
                for (key, why) in reports::rejected_actions(&batch) {
                    self.schedule_not_run_notice(n, key.clone(), why.into(), false);
                }
                let open = self.open_connection(n, attempt);
                if let Some(writer) = open.and_then(|open| open.reports.as_ref()) {
                    // A writer that has exited has already reported why.
                    let _ = writer.send((number, batch));
                    self.wake_raft(n);
                }
            }
            // The simulation has no certificates, and no clients or shutdowns on the remote node.
            _ => {}
        }
    }

    fn step_connection(&mut self, n: usize, event: Event) {
        let (mono, mut effects) = (self.nodes[n].local_time(self.now), Vec::new());
        if matches!(event, Event::Lost(..) | Event::Recorded(..)) {
            self.trace(format_args!("{} connection: {event:?}", n + 1));
        }
        let recorded = recorded_stamp(&self.nodes[n].view.state.cib, &REMOTE_NODE.into());
        let machine = &mut self.nodes[n].daemon.remote.machine;
        machine.step(mono, recorded, event, &mut effects);
        for effect in effects {
            self.perform_connection_effect(n, effect);
        }
    }

    /// Messages that cannot be sent are dropped, because the connection is lost then.
    fn perform_connection_effect(&mut self, n: usize, effect: Effect) {
        match effect {
            Effect::Connect(attempt, _) => self.connect(n, attempt),
            Effect::SendHello(attempt, stamp) => {
                let hello = ToRemote::Hello {
                    host: self.nodes[n].name.clone(),
                    stamp,
                    term: Term(self.nodes[n].view.term),
                    trusted: Vec::new(),
                };
                if let Some(open) = self.open_connection(n, attempt) {
                    let _ = open.out.try_send(hello);
                }
            }
            Effect::RecordConnect(attempt, stamp, incarnation) => {
                self.start_connection_writer(n, attempt, stamp, incarnation);
            }
            Effect::Disconnect(attempt) => {
                let open = &mut self.nodes[n].daemon.remote.open;
                if let Some(open) = open.take_if(|open| open.attempt == attempt) {
                    let _ = open.out.try_send(ToRemote::Bye { leave: false });
                }
            }
            Effect::RecordDisconnect(stamp) => {
                let command = disconnect_command(&NodeName::from(REMOTE_NODE), stamp);
                let command = self.with_origin(n, command, "remote-executor");
                self.spawn(n, |raft| async move {
                    // This write is best effort.
                    let _ = raft.propose(command).await;
                    None
                });
            }
            Effect::Ping(attempt, number) => {
                if let Some(open) = self.open_connection(n, attempt) {
                    let _ = open.out.try_send(ToRemote::Poke(number));
                }
            }
            Effect::Complete(run, outcome) => {
                let ended = executor::Event::Ended(run, outcome);
                self.schedule_daemon_event(n, 0, DaemonEvent::Executor(ended));
            }
            Effect::MonitorNow => {
                let monitor = executor::Event::MonitorNow(RscId::from(REMOTE_NODE));
                self.schedule_daemon_event(n, 0, DaemonEvent::Executor(monitor));
            }
            Effect::DeleteHistory => {
                self.trace(format_args!("{} connection: replaced", n + 1));
                let delete =
                    delete_history_event(REMOTE_NODE.into(), Term(self.nodes[n].view.term));
                self.schedule_daemon_event(n, 0, DaemonEvent::Executor(delete));
            }
        }
    }

    fn connect(&mut self, n: usize, attempt: AttemptId) {
        let remote = self.nodes.len() - 1;
        if !self.can_reach(n, remote) {
            let failed = Event::Failed(attempt, "no connection".into());
            return self.post_connection_event(n, CONNECT_TIMEOUT_MS, failed);
        }
        let (out, to_remote) = mpsc::channel(QUEUE_CAPACITY);
        let stream = Stream {
            ends: [n, remote].map(|end| (end, self.nodes[end].incarnation)),
            attempt,
            to_remote,
            to_member: VecDeque::new(),
            is_closed_by_remote: false,
            contact_at: self.now,
        };
        let id = ConnectionId(self.next_id());
        self.remote_links.streams.insert(id, stream);
        self.nodes[n].daemon.remote.open = Some(OpenConnection {
            attempt,
            out,
            reports: None,
        });
        self.post_connection_event(n, 5, Event::Connected(attempt));
    }

    fn start_connection_writer(
        &mut self,
        n: usize,
        attempt: AttemptId,
        stamp: CommandStamp,
        incarnation: u64,
    ) {
        let (reports, inbox) = mpsc::unbounded_channel();
        let Some(open) = self.open_connection(n, attempt) else {
            return;
        };
        open.reports = Some(reports);
        let (sender, node) = (open.out.clone(), &self.nodes[n]);
        let Some(mailbox) = node.replica.as_ref().map(|it| it.mailbox.clone()) else {
            return;
        };
        let (host, isolations) = (node.name.clone(), node.daemon.remote.isolations.subscribe());
        let lock = node.daemon.remote.writer_lock.clone();
        self.spawn(n, |raft| async move {
            let notifier = mailbox.clone();
            let writer = ConnectionWriter {
                highest_term: raft.highest_term(),
                raft,
                notify_not_executed: Box::new(move |key, why| {
                    notifier.post(not_run_notice(key, why))
                }),
                host,
                node: NodeName::from(REMOTE_NODE),
                stamp,
                sender,
                isolations,
            };
            let event = |event| DaemonEvent::Remote(RemoteEvent::Connection(event));
            let on_recorded = |it| mailbox.post(event(Event::Recorded(attempt, it)));
            let why = writer.run(lock, incarnation, inbox, on_recorded).await?;
            Some(event(Event::Lost(attempt, why)))
        });
    }

    pub(super) fn start_remote_session(&mut self, n: usize, incarnation: u64) {
        let session = RemoteSession::new(incarnation, self.remote_links.stamp);
        self.nodes[n].daemon.remote.session = Some(session);
    }

    pub(super) fn step_session(&mut self, n: usize, event: session::Event) {
        let mut effects = Vec::new();
        if let Some(session) = &mut self.nodes[n].daemon.remote.session {
            session.step(event, &mut effects);
        }
        for effect in effects {
            let streams = &mut self.remote_links.streams;
            match effect {
                session::Effect::PersistStamp(stamp) => self.remote_links.stamp = Some(stamp),
                session::Effect::Send(id, message) => {
                    if let Some(stream) = streams.get_mut(&id).filter(|it| !it.is_closed_by_remote)
                    {
                        stream.to_member.push_back(message);
                    }
                }
                session::Effect::Close(id) => {
                    if let Some(stream) = streams.get_mut(&id) {
                        stream.is_closed_by_remote = true;
                    }
                }
                session::Effect::Executor(event) => {
                    self.schedule_daemon_event(n, 0, DaemonEvent::Executor(event));
                }
                _ => {}
            }
        }
    }

    /// Delivers what each stream has queued, and ends the streams that are closed or lost.
    pub(super) fn transmit_streams(&mut self) {
        for (id, mut stream) in std::mem::take(&mut self.remote_links.streams) {
            let [(member, _), (remote, _)] = stream.ends;
            let is_alive = stream.ends.map(|(n, it)| self.nodes[n].incarnation == it);
            let is_paused = |n: usize| self.nodes[n].paused_until > self.now;
            let (mut for_member, mut for_remote) = (Vec::new(), Vec::new());
            let limit_ms = crate::rpc::remote_silence_limit_ms(self.workload.loss_timeout_ms);
            let mut is_over = self.now >= stream.contact_at + limit_ms;
            if self.is_linked(member, remote) && !is_paused(member) && !is_paused(remote) {
                stream.contact_at = self.now;
                let messages = stream.to_member.drain(..);
                for_member.extend(messages.map(|it| RemoteEvent::Message(stream.attempt, it)));
                while let Ok(message) = stream.to_remote.try_recv() {
                    for_remote.push(RemoteEvent::Session(session::Event::Message(id, message)));
                }
                is_over = is_alive != [true; 2]
                    || stream.is_closed_by_remote
                    || stream.to_remote.is_closed();
            }
            if is_over {
                let lost = Event::Lost(stream.attempt, "the connection was closed".into());
                for_member.push(RemoteEvent::Connection(lost));
                for_remote.push(RemoteEvent::Session(session::Event::Closed(id)));
            } else {
                self.remote_links.streams.insert(id, stream);
            }
            for (end, events) in [for_member, for_remote].into_iter().enumerate() {
                for event in events.into_iter().filter(|_| is_alive[end]) {
                    let n = [member, remote][end];
                    self.schedule_daemon_event(n, 0, DaemonEvent::Remote(event));
                }
            }
        }
    }
}
