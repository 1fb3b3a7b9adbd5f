//! The simulated network: the messages between members, their loss and delay, and their delivery.

use super::node::node_index;
use super::replica::RequestId;
use super::world::{DaemonEvent, SimEvent, World};
use crate::terms::{NodeId, TransitionKey};
use crate::{attributes, coordinator, deliver, executor, fencer, presence};

/// A network message between members.
#[derive(Debug, Clone)]
pub(super) enum NetMessage {
    RaftRequest(RequestId, Vec<u8>),
    /// `None` if the connection was refused.
    RaftResponse(RequestId, Option<Vec<u8>>),
    Heartbeat(presence::QuorumHeartbeat),
    VoterResponse(presence::VoterResponse),
    Disconnected,
    Execute {
        id: u64,
        incarnation: u64,
        is_for_remote: bool,
        command: Box<executor::Command>,
    },
    Accepted(u64),
    Rejected(u64),
    NotDone {
        key: TransitionKey,
        why: String,
    },
    Fencer(Box<fencer::Message>),
    Attributes(u64, attributes::Message),
    AttributesReceived(u64),
    /// The coordinator allows the recipient to shut down.
    Dismissal(crate::terms::Term),
}

impl NetMessage {
    /// Whether the message is a command.
    fn is_command(&self) -> bool {
        match self {
            NetMessage::Execute { .. } => true,
            NetMessage::Fencer(message) => matches!(**message, fencer::Message::Run(_)),
            _ => false,
        }
    }
}

impl World {
    /// Whether both machines have power, and the link between them works in both directions.
    pub(super) fn is_linked(&self, from: usize, to: usize) -> bool {
        self.nodes[from].powered
            && self.nodes[to].powered
            && !self.faults.cuts.contains_key(&(from, to))
            && !self.faults.cuts.contains_key(&(to, from))
    }

    pub(super) fn can_reach(&self, from: usize, to: usize) -> bool {
        self.nodes[to].up && self.is_linked(from, to)
    }

    pub(super) fn send(&mut self, from: usize, to: usize, net: NetMessage) {
        if self.faults.cuts.contains_key(&(from, to)) || self.random_below(100) < self.faults.loss {
            return;
        }
        let id = self.nodes[from].id;
        // A late duplicate, as when a message is sent on a connection that is then abandoned, and
        // sent again on the next connection.
        if self.faults.late && self.one_in(if net.is_command() { 3 } else { 25 }) {
            let at = self.now + 200 + self.random_below(6_000);
            self.schedule_at(at, SimEvent::Arrives(to, id, net.clone()));
        }
        if self.faults.loss > 0 && self.one_in(20) {
            let at = self.arrival_time();
            self.schedule_at(at, SimEvent::Arrives(to, id, net.clone()));
        }
        let at = self.arrival_time();
        self.schedule_at(at, SimEvent::Arrives(to, id, net));
    }

    fn arrival_time(&mut self) -> u64 {
        // A few messages are delayed by seconds, and arrive when they are no longer expected.
        let held_up = match self.faults.delay > 0 && self.one_in(25) {
            true => 500 + self.random_below(4_000),
            false => 0,
        };
        self.now + 1 + self.random_below(1 + self.faults.delay) + held_up
    }

    /// Handles a message for a machine whose daemon is down: its kernel refuses the connection.
    pub(super) fn refuse(&mut self, n: usize, from: NodeId, net: &NetMessage) {
        if let NetMessage::RaftRequest(id, _) = net {
            self.send(n, node_index(from), NetMessage::RaftResponse(*id, None));
        }
    }

    pub(super) fn on_network_message(&mut self, n: usize, from: NodeId, net: NetMessage) {
        let Some(replica) = &self.nodes[n].replica else {
            return;
        };
        // The certificate of a former member is no longer accepted.
        if self.nodes[n].view.state.was_removed(from) {
            return self.refuse(n, from, &net);
        }
        match net {
            NetMessage::RaftRequest(id, request) => {
                replica.on_request(from, id, request);
                self.run_raft(n);
            }
            NetMessage::RaftResponse(id, response) => {
                replica.on_response(id, response);
                self.run_raft(n);
            }
            NetMessage::Disconnected => {
                replica.on_disconnected(from);
                self.step_presence(n, presence::Event::ConnectionClosed(from));
            }
            NetMessage::Heartbeat(heartbeat) => {
                self.step_presence(n, presence::Event::Heartbeat(heartbeat))
            }
            NetMessage::VoterResponse(answer) => {
                self.record_heartbeat_response(n, from);
                self.step_presence(n, presence::Event::Response { from, answer })
            }
            NetMessage::Execute {
                id,
                incarnation,
                is_for_remote,
                command,
            } => {
                let response = match self.accept_command(n, incarnation, is_for_remote, command) {
                    true => NetMessage::Accepted(id),
                    false => NetMessage::Rejected(id),
                };
                self.send(n, node_index(from), response);
            }
            NetMessage::Rejected(id) => self.on_command_rejected(n, id),
            NetMessage::Accepted(id) => drop(self.nodes[n].daemon.deliveries.remove(&id)),
            NetMessage::NotDone { key, why } => {
                if self.nodes[n].view.leadership.mine {
                    let event = coordinator::Event::CommandRejected { key, reason: why };
                    self.schedule_daemon_event(n, 0, DaemonEvent::Coordinator(event));
                }
            }
            NetMessage::Fencer(message) => {
                if let fencer::Message::Run(request) = &*message {
                    self.record_delegation(n, request);
                }
                let name = self.nodes[node_index(from)].name.clone();
                self.step_fencer(n, fencer::Event::Message(name, *message));
            }
            NetMessage::Attributes(id, message) => {
                self.step_attributes(n, attributes::Event::Message(from, message));
                self.send(n, node_index(from), NetMessage::AttributesReceived(id));
            }
            NetMessage::AttributesReceived(id) => self.on_attributes_sent(n, id, true),
            NetMessage::Dismissal(term) => {
                self.nodes[n].daemon.may_leave |= term.0 >= self.nodes[n].view.term;
            }
        }
    }

    fn accept_command(
        &mut self,
        n: usize,
        incarnation: u64,
        is_for_remote: bool,
        command: Box<executor::Command>,
    ) -> bool {
        let node = &self.nodes[n];
        let mut me = node.daemon.presence.snapshot(node.local_time(self.now));
        me.held &= node.daemon.accepts_commands;
        if deliver::check_can_accept(&me, incarnation).is_err() {
            return false;
        }
        if is_for_remote {
            return self.send_to_remote(n, crate::rpc::ToRemote::Execute(command));
        }
        self.step_executor(n, executor::Event::Command(command));
        true
    }
}
