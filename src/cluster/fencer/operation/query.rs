//! The first phase of an operation: asking the peers which devices they can use.

use std::collections::{BTreeMap, BTreeSet};

use super::{Operation, Phase, WATCHDOG_DEVICE, with_margin};
use crate::clock::Mono;
use crate::fencer::choose::PeerCapabilities;
use crate::fencer::step::StepOutput;
use crate::fencer::types::{
    Action, DeviceQuery, Failure, FencerIncarnation, FencerResponse, Message, PeerRequestId,
    Request,
};
use crate::terms::{NodeName, RscId};

/// Number of times that peers are queried again before an unfencing fails, and the interval between
/// the queries. Unfencing immediately follows the configuration change that adds a device, so peers
/// may not have applied that change yet.
const MAX_REQUERIES: u32 = 8;
const REQUERY_INTERVAL_MS: u64 = 250;

const NO_REPLY_REASON: &str = "No capable peers replied to device query within timeout";

/// The timers of the query phase.
#[derive(Debug, Clone, Copy)]
pub(super) struct Query {
    pub(super) until: Mono,
    requery_at: Option<Mono>,
    requeries_left: u32,
}

impl Query {
    pub(super) fn new(now: Mono, request: &Request) -> Self {
        Self {
            until: now.plus(with_margin(request.timeout_ms)),
            requery_at: None,
            requeries_left: MAX_REQUERIES,
        }
    }

    pub(super) fn next_wake(&self) -> Mono {
        self.requery_at.unwrap_or(self.until)
    }
}

/// The peers' responses to the query. Late ones are still used when a device fails.
#[derive(Debug, Default)]
pub(super) struct Offers {
    pub(super) devices: PeerCapabilities,
    /// The fencer incarnation that each peer sent in its response.
    pub(super) incarnations: BTreeMap<NodeName, FencerIncarnation>,
    pub(super) unanswered: BTreeMap<NodeName, PeerRequestId>,
}

impl Offers {
    /// Stops waiting for this query, and returns whether it was outstanding.
    pub(super) fn take_query(&mut self, peer: &NodeName, request_id: PeerRequestId) -> bool {
        self.unanswered.get(peer) == Some(&request_id) && self.unanswered.remove(peer).is_some()
    }

    pub(super) fn has_no_device(&self) -> bool {
        self.devices.values().all(Vec::is_empty)
    }

    fn unfencing_devices(&self) -> BTreeSet<RscId> {
        let all = self.devices.values().flatten();
        let required = all.filter(|c| c.unfences && c.supports_on);
        required.map(|c| c.device.clone()).collect()
    }
}

pub(super) fn query_message(request: &Request, request_id: PeerRequestId) -> Message {
    Message::Query(DeviceQuery {
        ask: request_id,
        term: request.term,
        target: request.target.clone(),
        action: request.action,
        timeout_ms: request.timeout_ms,
    })
}

impl Operation {
    /// A dead node does not respond, so the target's devices are awaited only if it may fence or
    /// unfence itself.
    pub(super) fn query_peers(&mut self, peers: &BTreeSet<NodeName>, out: &mut StepOutput) {
        let awaits_target = self.request.allow_self || self.request.action == Action::On;
        for peer in peers {
            if *peer != self.request.target || awaits_target {
                let request_id = out.next_request_id();
                self.offers.unanswered.insert(peer.clone(), request_id);
                out.send(peer, query_message(&self.request, request_id));
            } else if let Some(self_fencing) = &mut self.self_fencing {
                self_fencing.query_target(&self.request, out);
            }
        }
    }

    pub(super) fn repeat_queries(&self, out: &mut StepOutput) {
        if self.phase.is_querying() {
            for (peer, request_id) in &self.offers.unanswered {
                out.send(peer, query_message(&self.request, *request_id));
            }
        }
    }

    /// Handles a response if it answers a peer's query, and returns whether it does.
    pub(super) fn on_offer(
        &mut self,
        from: &NodeName,
        request_id: PeerRequestId,
        response: &FencerResponse,
    ) -> bool {
        if !self.offers.take_query(from, request_id) {
            return false;
        }
        match response {
            FencerResponse::Capable(incarnation, all) => {
                self.offers.incarnations.insert(from.clone(), *incarnation);
                self.offers.devices.insert(from.clone(), all.clone());
            }
            FencerResponse::OldTerm(newest) => self.fail_for_stale_term(*newest),
            FencerResponse::Ran(_) => {}
        }
        true
    }

    pub(super) fn on_query_timeout(&mut self) {
        let unanswered = std::mem::take(&mut self.offers.unanswered);
        if !unanswered.is_empty() && self.offers.has_no_device() && !self.may_use_watchdog() {
            self.fail(Failure::TimedOut(NO_REPLY_REASON.to_owned()));
        }
    }

    /// Ends the query phase once a suitable device is known or all peers have responded.
    pub(super) fn advance_query(&mut self, now: Mono, is_renewing: bool, out: &mut StepOutput) {
        let Phase::Querying(mut query) = self.phase else {
            return;
        };
        if query.requery_at.take_if(|at| *at <= now).is_some() {
            query.until = now.plus(with_margin(self.request.timeout_ms));
            let peers = std::mem::take(&mut self.offers.devices).into_keys();
            self.query_peers(&peers.collect(), out);
        }
        let is_complete = self.offers.unanswered.is_empty();
        if query.requery_at.is_none() && !self.order.awaits_commit() {
            match self.request.action {
                // Unfencing runs every device that unfences the node, so it waits for all peers.
                Action::On if !is_complete => {}
                Action::On if !self.can_unfence() && query.requeries_left > 0 => {
                    query.requeries_left -= 1;
                    query.requery_at = Some(now.plus(REQUERY_INTERVAL_MS));
                }
                Action::On => {
                    self.plan
                        .add_to_first_level(self.offers.unfencing_devices());
                    return self.begin_execution(now, is_renewing);
                }
                _ if is_complete || self.can_fence() => {
                    return self.begin_execution(now, is_renewing);
                }
                _ => {}
            }
        }
        self.phase = Phase::Querying(query);
    }

    /// Whether each device of the first level has a node that can run it; or, without a topology,
    /// any device.
    fn can_fence(&self) -> bool {
        let is_usable = |device: &RscId| {
            device.as_str() == WATCHDOG_DEVICE || self.select_peer(Some(device)).is_some()
        };
        match self.plan.next_level() {
            Some(devices) => devices.iter().all(is_usable),
            None => self.select_peer(None).is_some(),
        }
    }

    /// Whether unfencing is possible: at least one device is usable, and every required device has
    /// a node that can run it.
    fn can_unfence(&self) -> bool {
        let required = self.offers.unfencing_devices();
        self.select_peer(None).is_some()
            && (required.iter()).all(|id| self.select_peer(Some(id)).is_some())
    }
}
