//! A remote node's state machine: which connection it accepts commands from, and which reports are
//! unacknowledged. Pure.
//!
//! Only the connection with the highest stamp is accepted. The stamp is the term, transition and
//! action number of the command that opened the connection. A deposed member may still hold an
//! older connection, or open one late. The remote node sends that member the newer stamp and
//! disconnects it. The stamp is saved before it takes effect, so a restart never readmits a
//! rejected member while resources run.
//!
//! Executor reports are resent until they are known to be written to the CIB. An operation starts
//! only after its pending history entry is confirmed. If the connection that requested the
//! operation is lost before then, the operation does not start, and the cluster decides again after
//! reconnecting.

use std::collections::{BTreeSet, VecDeque};

use crate::executor::{self, Report};
use crate::rpc::{AdminResponse, CommandStamp, FromRemote, RemoteSettings, ToRemote};

/// Sequence number of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConnectionId(pub(crate) u64);

/// An input to the state machine.
#[derive(Debug, Clone)]
pub(crate) enum Event {
    /// A message from a member.
    Message(ConnectionId, ToRemote),
    /// A connection was lost.
    Closed(ConnectionId),
    /// Reports from the executor.
    Reported(Vec<Report>),
    /// Shutdown was requested.
    Stop,
}

/// An output of the state machine. Effects are performed in order.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Effect {
    /// Persist this stamp before anything else. Lower stamps are rejected from now on.
    PersistStamp(CommandStamp),
    /// Send a message to a member.
    Send(ConnectionId, FromRemote),
    /// Close a connection.
    Close(ConnectionId),
    /// Send an event to the executor.
    Executor(executor::Event),
    /// Write the key file for containers started on this node.
    Authkey(String),
    /// Apply these settings to this connection and to the host.
    Configure(ConnectionId, RemoteSettings),
    /// Trust exactly these CAs.
    Trust(Vec<String>),
    /// Generate a new key and request a certificate over this connection.
    Renew(ConnectionId),
    /// Install this certificate for the new key and confirm it over this connection.
    Certificate(ConnectionId, String),
    /// The response to a client's request.
    Response(u64, Box<AdminResponse>),
    /// Forward client requests over this connection from now on. `None` means that there is no
    /// connection.
    SetConnection(Option<ConnectionId>),
    /// The daemon may exit.
    Exit,
}

/// Maximum number of report batches buffered while disconnected. The state in dropped batches is
/// reported again when the member sends [`ToRemote::Tell`].
const MAX_BUFFERED_BATCHES: usize = 4096;

/// The connection state machine of a remote node.
#[derive(Debug)]
pub(crate) struct RemoteSession {
    incarnation: u64,
    stamp: Option<CommandStamp>,
    connection: Option<ConnectionId>,
    next: u64,
    unacknowledged: VecDeque<(u64, Vec<Report>)>,
    /// Operations that cannot start until their pending history entry is written to the CIB.
    pending: BTreeSet<i64>,
    stopping: bool,
}

impl RemoteSession {
    /// `stamp` is the highest stamp ever accepted on this node.
    pub(crate) fn new(incarnation: u64, stamp: Option<CommandStamp>) -> Self {
        Self {
            incarnation,
            stamp,
            connection: None,
            next: 1,
            unacknowledged: VecDeque::new(),
            pending: BTreeSet::new(),
            stopping: false,
        }
    }

    /// Handles one event and appends the resulting effects to `effects`.
    pub(crate) fn step(&mut self, event: Event, effects: &mut Vec<Effect>) {
        match event {
            Event::Message(
                connection,
                ToRemote::Hello {
                    stamp,
                    term,
                    trusted,
                    ..
                },
            ) => {
                self.on_hello(connection, stamp, effects);
                if self.connection == Some(connection) {
                    effects.push(Effect::Trust(trusted));
                    effects.push(Effect::Executor(executor::Event::TermSeen(term)));
                }
            }
            // Ignore messages on any connection but the accepted one.
            Event::Message(connection, _) if self.connection != Some(connection) => {}
            Event::Message(connection, message) => self.on_message(connection, message, effects),
            Event::Closed(connection) if self.connection == Some(connection) => {
                self.on_closed(effects)
            }
            Event::Closed(_) => {}
            Event::Reported(reports) => self.on_reports(reports, effects),
            Event::Stop => match self.connection {
                Some(connection) => {
                    self.stopping = true;
                    effects.push(Effect::Send(connection, FromRemote::Leaving));
                }
                // Without a connection the cluster cannot move resources away.
                None => effects.push(Effect::Exit),
            },
        }
    }

    fn on_hello(
        &mut self,
        connection: ConnectionId,
        stamp: CommandStamp,
        effects: &mut Vec<Effect>,
    ) {
        if let Some(by) = self.stamp.filter(|newest| stamp < *newest) {
            effects.push(Effect::Send(connection, FromRemote::Replaced { by }));
            effects.push(Effect::Close(connection));
            return;
        }
        if self.stamp != Some(stamp) {
            self.stamp = Some(stamp);
            effects.push(Effect::PersistStamp(stamp));
        }
        if let Some(before) = self.connection.filter(|before| *before != connection) {
            effects.push(Effect::Send(before, FromRemote::Replaced { by: stamp }));
            effects.push(Effect::Close(before));
            self.on_closed(effects);
        }
        self.connection = Some(connection);
        let incarnation = self.incarnation;
        effects.push(Effect::Send(
            connection,
            FromRemote::Welcome { life: incarnation },
        ));
        // Send the whole backlog as one message, because the connection's queue is bounded.
        if let Some((number, _)) = self.unacknowledged.back() {
            let all = self
                .unacknowledged
                .iter()
                .flat_map(|(_, reports)| reports.clone());
            let again = FromRemote::Reports(*number, all.collect());
            effects.push(Effect::Send(connection, again));
        }
        effects.push(Effect::SetConnection(Some(connection)));
        if self.stopping {
            effects.push(Effect::Send(connection, FromRemote::Leaving));
        }
    }

    fn on_message(
        &mut self,
        connection: ConnectionId,
        message: ToRemote,
        effects: &mut Vec<Effect>,
    ) {
        use executor::Event as ExecutorEvent;
        match message {
            ToRemote::Hello { .. } => {}
            ToRemote::TermSeen(term) => {
                effects.push(Effect::Executor(ExecutorEvent::TermSeen(term)))
            }
            ToRemote::Settings(settings) => effects.push(Effect::Configure(connection, settings)),
            ToRemote::Authkey(text) => effects.push(Effect::Authkey(text)),
            ToRemote::Execute(command) => {
                effects.push(Effect::Executor(ExecutorEvent::Command(command)))
            }
            ToRemote::Pending(ticket, written) => {
                self.pending.remove(&ticket);
                effects.push(Effect::Executor(match written {
                    true => ExecutorEvent::PendingWritten(ticket),
                    false => ExecutorEvent::PendingLost(ticket),
                }));
            }
            ToRemote::Taken(number) => self.unacknowledged.retain(|(other, _)| *other > number),
            ToRemote::Tell => effects.push(Effect::Executor(ExecutorEvent::ReportAll)),
            ToRemote::Trust(trusted) => effects.push(Effect::Trust(trusted)),
            ToRemote::Renew => effects.push(Effect::Renew(connection)),
            ToRemote::Certificate(pem) => effects.push(Effect::Certificate(connection, pem)),
            ToRemote::Poke(number) => {
                effects.push(Effect::Send(connection, FromRemote::Poked(number)))
            }
            ToRemote::Answer(number, answer) => effects.push(Effect::Response(number, answer)),
            ToRemote::Bye { leave } => {
                effects.push(Effect::Close(connection));
                self.on_closed(effects);
                if leave && self.stopping {
                    effects.push(Effect::Exit);
                }
            }
        }
    }

    fn on_closed(&mut self, effects: &mut Vec<Effect>) {
        self.connection = None;
        effects.push(Effect::SetConnection(None));
        for ticket in std::mem::take(&mut self.pending) {
            effects.push(Effect::Executor(executor::Event::PendingLost(ticket)));
        }
    }

    fn on_reports(&mut self, reports: Vec<Report>, effects: &mut Vec<Effect>) {
        for report in &reports {
            let Report::Pending(execution) = report else {
                continue;
            };
            if self.connection.is_some() {
                self.pending.insert(execution.ticket);
            } else {
                let lost = executor::Event::PendingLost(execution.ticket);
                effects.push(Effect::Executor(lost));
            }
        }
        let number = self.next;
        self.next += 1;
        if let Some(connection) = self.connection {
            effects.push(Effect::Send(
                connection,
                FromRemote::Reports(number, reports.clone()),
            ));
        }
        self.unacknowledged.push_back((number, reports));
        if self.unacknowledged.len() > MAX_BUFFERED_BATCHES {
            self.unacknowledged.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::reports::samples;
    use crate::terms::{NodeName, Term};

    fn hello(connection: u64, transition: i64) -> Event {
        let hello = ToRemote::Hello {
            host: NodeName::from("h"),
            stamp: stamp(transition),
            term: Term(1),
            trusted: Vec::new(),
        };
        Event::Message(ConnectionId(connection), hello)
    }

    fn stamp(transition: i64) -> CommandStamp {
        CommandStamp {
            term: Term(1),
            transition,
            action: 1,
        }
    }

    fn step(session: &mut RemoteSession, event: Event) -> Vec<Effect> {
        let mut effects = Vec::new();
        session.step(event, &mut effects);
        effects
    }

    #[test]
    fn rejects_older_stamp_even_after_a_restart() {
        let mut session = RemoteSession::new(7, Some(stamp(5)));
        let (connection, by) = (ConnectionId(1), stamp(5));
        let expected = [
            Effect::Send(connection, FromRemote::Replaced { by }),
            Effect::Close(connection),
        ];
        assert_eq!(step(&mut session, hello(1, 4)), expected);
        // Further messages on that connection are ignored.
        let message = Event::Message(connection, ToRemote::Tell);
        assert_eq!(step(&mut session, message), []);
    }

    #[test]
    fn newer_connection_replaces_the_old_one_and_cancels_unconfirmed_operations() {
        let mut session = RemoteSession::new(7, None);
        let effects = step(&mut session, hello(1, 1));
        assert_eq!(
            effects[0],
            Effect::PersistStamp(stamp(1)),
            "the stamp is persisted before the connection is accepted"
        );
        let pending = samples::pending(42);
        step(&mut session, Event::Reported(vec![pending]));
        let effects = step(&mut session, hello(2, 2));
        let replaced = FromRemote::Replaced { by: stamp(2) };
        assert_eq!(effects[0], Effect::PersistStamp(stamp(2)));
        assert_eq!(effects[1], Effect::Send(ConnectionId(1), replaced));
        let lost = Effect::Executor(executor::Event::PendingLost(42));
        assert!(effects.contains(&lost), "{effects:?}");
        // The report is resent on the new connection.
        let again = |e: &Effect| matches!(e, Effect::Send(ConnectionId(2), FromRemote::Reports(1, reports)) if reports.len() == 1);
        assert!(effects.iter().any(again), "{effects:?}");
        let late = Event::Message(ConnectionId(1), ToRemote::Pending(42, true));
        assert_eq!(step(&mut session, late), []);
    }

    #[test]
    fn acknowledged_reports_are_not_resent() {
        let mut session = RemoteSession::new(7, None);
        for (id, rc) in [("a_start_0", 0), ("b_start_0", 0), ("c_start_0", 0)] {
            let report = samples::result(id, rc);
            step(&mut session, Event::Reported(vec![report]));
        }
        let sent_batches = |effects: Vec<Effect>| -> Vec<(u64, usize)> {
            let reports = effects.into_iter().filter_map(|effect| match effect {
                Effect::Send(_, FromRemote::Reports(number, all)) => Some((number, all.len())),
                _ => None,
            });
            reports.collect()
        };
        let first = step(&mut session, hello(1, 1));
        assert_eq!(
            sent_batches(first),
            [(3, 3)],
            "the backlog is sent as one message"
        );
        step(
            &mut session,
            Event::Message(ConnectionId(1), ToRemote::Taken(1)),
        );
        step(&mut session, Event::Closed(ConnectionId(1)));
        let second = step(&mut session, hello(2, 1));
        assert_eq!(sent_batches(second), [(3, 2)]);
    }

    #[test]
    fn shutdown_waits_for_the_cluster_to_allow_it() {
        let mut session = RemoteSession::new(7, None);
        assert_eq!(
            step(&mut session, Event::Stop),
            [Effect::Exit],
            "without a connection the node exits immediately"
        );
        step(&mut session, hello(1, 1));
        let expected = [Effect::Send(ConnectionId(1), FromRemote::Leaving)];
        assert_eq!(step(&mut session, Event::Stop), expected);
        let bye = Event::Message(ConnectionId(1), ToRemote::Bye { leave: true });
        assert_eq!(step(&mut session, bye).last(), Some(&Effect::Exit));
    }
}
