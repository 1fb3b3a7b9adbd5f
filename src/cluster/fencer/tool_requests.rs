//! Handles tool requests to the local fencer other than fencing: device queries, manual
//! registration of devices and levels, and the history.

use std::collections::BTreeSet;

use crate::clock::Mono;
use crate::terms::NodeName;

use super::machine::Machine;
use super::step::{Now, Out};
use super::types::{
    Action, AskId, Capability, Effect, Failure, LevelTarget, Message, Query, Question, Reply,
    Ticket,
};

/// The query name that tools use.
pub const NAME: &str = "fencer";

/// Timeout for collecting the history from other fencers.
const GATHER_MS: u64 = 2_000;

/// Outstanding tool requests.
#[derive(Debug, Default)]
pub(super) struct Tools {
    /// Requests for the devices that can fence a node.
    able: Vec<(AskId, Ticket)>,
    /// Requests waiting for the history of other nodes.
    gathering: Vec<Gathering>,
}

#[derive(Debug)]
struct Gathering {
    ticket: Ticket,
    until: Mono,
    open: BTreeSet<NodeName>,
}

impl Tools {
    /// Records that a peer sent its history or is unreachable.
    pub(super) fn told(&mut self, peer: &NodeName) {
        for one in &mut self.gathering {
            one.open.remove(peer);
        }
    }

    /// Handles the result of a local device query. Returns true if a tool requested it.
    pub(super) fn able(&mut self, ask: AskId, devices: &[Capability], out: &mut Out) -> bool {
        let Some(at) = self.able.iter().position(|(asked, _)| *asked == ask) else {
            return false;
        };
        let (_, ticket) = self.able.remove(at);
        let names = devices.iter().map(|c| c.device.to_string()).collect();
        out.effect(Effect::Reply(ticket, Reply::Names(names)));
        true
    }

    /// Returns the tickets of history requests that are complete or have timed out.
    pub(super) fn gathered(&mut self, now: Now) -> Vec<Ticket> {
        let ready = |one: &mut Gathering| one.open.is_empty() || one.until <= now.mono;
        let ready = self.gathering.extract_if(.., ready);
        ready.map(|one| one.ticket).collect()
    }

    pub(super) fn next_wake(&self) -> Option<Mono> {
        self.gathering.iter().map(|one| one.until).min()
    }
}

impl Machine {
    /// Handles a tool request.
    pub(super) fn asked(&mut self, now: Now, ticket: Ticket, question: Question, out: &mut Out) {
        let reply = match question {
            Question::Fence { target, .. } => {
                let why = format!("cannot fence '{target}' through a query; use a fencing command");
                Reply::Failed(Failure::CannotRun(why))
            }
            Question::Registered => Reply::Names(self.jobs.names()),
            Question::Able(target, timeout_ms) => {
                let ask = out.next_ask();
                self.tools.able.push((ask, ticket));
                let query = Query {
                    ask,
                    term: None,
                    target,
                    action: Action::Off,
                    timeout_ms,
                };
                self.jobs.query(now, self.me.clone(), query);
                return;
            }
            Question::Targets(device, timeout_ms) => match self.jobs.fixed_targets(&device) {
                None => Reply::NoDevice(device),
                Some(names) if !names.is_empty() => Reply::Names(names),
                Some(_) => {
                    self.jobs.ask(now, device, "list", ticket, timeout_ms);
                    return;
                }
            },
            Question::Status(device, timeout_ms) => {
                if self.jobs.fixed_targets(&device).is_some() {
                    self.jobs.ask(now, device, "monitor", ticket, timeout_ms);
                    return;
                }
                Reply::NoDevice(device)
            }
            Question::Register(device) => {
                self.jobs.register_by_hand(device, out);
                Reply::Done
            }
            Question::Deregister(device) => {
                self.jobs.deregister_by_hand(&device);
                Reply::Done
            }
            Question::Level(mut level) => {
                // Entries with one index form one level; repeating a command adds nothing.
                for known in &self.levels_by_hand {
                    if known.target == level.target && known.index == level.index {
                        level.devices.retain(|id| !known.devices.contains(id));
                    }
                }
                self.levels_by_hand.push(level);
                Reply::Done
            }
            Question::Unlevel(target, index) => {
                self.unlevel(&target, index);
                Reply::Done
            }
            Question::History { gather: false } => Reply::History(self.history.visible()),
            Question::History { gather: true } => {
                let others = self.peers.iter().filter(|peer| **peer != self.me);
                let open: BTreeSet<NodeName> = others.cloned().collect();
                for peer in &open {
                    out.send(peer, Message::Want);
                }
                self.tools.gathering.push(Gathering {
                    ticket,
                    until: now.mono.plus(GATHER_MS),
                    open,
                });
                return;
            }
            Question::Cleanup(target) => {
                self.cleanup(target, out);
                Reply::Done
            }
        };
        out.effect(Effect::Reply(ticket, reply));
    }

    /// Clears the fencing history on all nodes. // rules/cluster §16.11
    pub(super) fn cleanup(&mut self, target: Option<NodeName>, out: &mut Out) {
        for peer in self.peers.iter().filter(|peer| **peer != self.me) {
            out.send(peer, Message::Cleanup(target.clone()));
        }
        self.history.cleanup(target.as_ref());
    }

    fn unlevel(&mut self, target: &LevelTarget, index: u32) {
        self.levels_by_hand
            .retain(|level| level.target != *target || (index > 0 && level.index != index));
    }

    pub(super) fn tell_gathered(&mut self, now: Now, out: &mut Out) {
        for ticket in self.tools.gathered(now) {
            let all = Reply::History(self.history.visible());
            out.effect(Effect::Reply(ticket, all));
        }
    }
}
