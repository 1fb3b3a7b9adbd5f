//! Handles the requests that tools send to the local fencer, except fencing requests: device
//! queries, manual registration of devices and levels, and history requests.

use std::collections::BTreeSet;

use crate::clock::Mono;
use crate::terms::NodeName;

use super::machine::Machine;
use super::step::{Now, StepOutput};
use super::types::{
    Action, Capability, DeviceQuery, Effect, Failure, FencerToolRequest, LevelTarget, Message,
    PeerRequestId, Reply, Ticket,
};

/// Timeout for collecting the history from other fencers.
const HISTORY_COLLECT_TIMEOUT_MS: u64 = 2_000;

/// Outstanding tool requests.
#[derive(Debug, Default)]
pub(super) struct ToolRequests {
    /// Requests for the devices that can fence a node.
    capability_queries: Vec<(PeerRequestId, Ticket)>,
    /// Requests waiting for the history of other nodes.
    history_collections: Vec<HistoryCollection>,
}

#[derive(Debug)]
struct HistoryCollection {
    ticket: Ticket,
    until: Mono,
    open: BTreeSet<NodeName>,
}

impl ToolRequests {
    /// Records that a peer sent its history or is unreachable.
    pub(super) fn mark_peer_done(&mut self, peer: &NodeName) {
        for collection in &mut self.history_collections {
            collection.open.remove(peer);
        }
    }

    /// Handles the result of a local device query. Returns true if a tool requested the query.
    pub(super) fn on_capabilities(
        &mut self,
        request_id: PeerRequestId,
        devices: &[Capability],
        out: &mut StepOutput,
    ) -> bool {
        let Some(at) = self
            .capability_queries
            .iter()
            .position(|(pending_id, _)| *pending_id == request_id)
        else {
            return false;
        };
        let (_, ticket) = self.capability_queries.remove(at);
        let names = devices.iter().map(|c| c.device.to_string()).collect();
        out.push_effect(Effect::Reply(ticket, Reply::Names(names)));
        true
    }

    /// Returns the tickets of history requests that are complete or have timed out.
    pub(super) fn take_finished(&mut self, now: Now) -> Vec<Ticket> {
        let ready = |collection: &mut HistoryCollection| {
            collection.open.is_empty() || collection.until <= now.mono
        };
        let ready = self.history_collections.extract_if(.., ready);
        ready.map(|collection| collection.ticket).collect()
    }

    pub(super) fn next_wake(&self) -> Option<Mono> {
        self.history_collections
            .iter()
            .map(|collection| collection.until)
            .min()
    }
}

impl Machine {
    /// Handles a tool request.
    pub(super) fn on_tool_request(
        &mut self,
        now: Now,
        ticket: Ticket,
        request: FencerToolRequest,
        out: &mut StepOutput,
    ) {
        let reply = match request {
            FencerToolRequest::Fence { target, .. } => {
                let reason =
                    format!("cannot fence '{target}' through a query; use a fencing command");
                Reply::Failed(Failure::CannotRun(reason))
            }
            FencerToolRequest::Registered => Reply::Names(self.jobs.device_names()),
            FencerToolRequest::Able(target, timeout_ms) => {
                let request_id = out.next_request_id();
                self.tools.capability_queries.push((request_id, ticket));
                let query = DeviceQuery {
                    ask: request_id,
                    term: None,
                    target,
                    action: Action::Off,
                    timeout_ms,
                };
                self.jobs.start_query(now, self.me.clone(), query);
                return;
            }
            FencerToolRequest::Targets(device, timeout_ms) => {
                match self.jobs.fixed_targets(&device) {
                    None => Reply::NoDevice(device),
                    Some(names) if !names.is_empty() => Reply::Names(names),
                    Some(_) => {
                        self.jobs
                            .queue_tool_action(now, device, "list", ticket, timeout_ms);
                        return;
                    }
                }
            }
            FencerToolRequest::Status(device, timeout_ms) => {
                if self.jobs.fixed_targets(&device).is_some() {
                    self.jobs
                        .queue_tool_action(now, device, "monitor", ticket, timeout_ms);
                    return;
                }
                Reply::NoDevice(device)
            }
            FencerToolRequest::Register(device) => {
                self.jobs.register_manually(device, out);
                Reply::Done
            }
            FencerToolRequest::Deregister(device) => {
                self.jobs.deregister_manually(&device);
                Reply::Done
            }
            FencerToolRequest::Level(mut level) => {
                // Entries with the same target and index form one level. Skip devices that the
                // level already contains, so that repeating a command changes nothing.
                for existing in &self.manual_levels {
                    if existing.target == level.target && existing.index == level.index {
                        level.devices.retain(|id| !existing.devices.contains(id));
                    }
                }
                self.manual_levels.push(level);
                Reply::Done
            }
            FencerToolRequest::Unlevel(target, index) => {
                self.remove_manual_level(&target, index);
                Reply::Done
            }
            FencerToolRequest::History { gather: false } => Reply::History(self.history.visible()),
            FencerToolRequest::History { gather: true } => {
                let others = self.peers.iter().filter(|peer| **peer != self.me);
                let open: BTreeSet<NodeName> = others.cloned().collect();
                for peer in &open {
                    out.send(peer, Message::Want);
                }
                self.tools.history_collections.push(HistoryCollection {
                    ticket,
                    until: now.mono.plus(HISTORY_COLLECT_TIMEOUT_MS),
                    open,
                });
                return;
            }
            FencerToolRequest::Cleanup(target) => {
                self.clear_history(target, out);
                Reply::Done
            }
        };
        out.push_effect(Effect::Reply(ticket, reply));
    }

    /// Clears the fencing history on all nodes. // rules/cluster §16.11
    pub(super) fn clear_history(&mut self, target: Option<NodeName>, out: &mut StepOutput) {
        for peer in self.peers.iter().filter(|peer| **peer != self.me) {
            out.send(peer, Message::Cleanup(target.clone()));
        }
        self.history.cleanup(target.as_ref());
    }

    fn remove_manual_level(&mut self, target: &LevelTarget, index: u32) {
        self.manual_levels
            .retain(|level| level.target != *target || (index > 0 && level.index != index));
    }

    pub(super) fn reply_with_history(&mut self, now: Now, out: &mut StepOutput) {
        for ticket in self.tools.take_finished(now) {
            let all = Reply::History(self.history.visible());
            out.push_effect(Effect::Reply(ticket, all));
        }
    }
}
