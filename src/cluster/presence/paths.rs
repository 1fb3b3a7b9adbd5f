//! Outgoing heartbeat paths: two connections to each address of each destination node.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::mpsc;

use super::Timing;
use super::codec::LeaseRequest;
use super::driver::{OVERLAP_MS, Tls};
use super::links;
use super::types::Event;
use crate::clock::Mono;
use crate::link::LATE_REPLY_TIMEOUT;
use crate::terms::NodeId;

/// A lane is one of two connections to the same address. Under packet loss, TCP backs off its
/// retransmissions and blocks all later data. The second connection avoids that head-of-line
/// blocking.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Lane {
    First,
    Second,
}

impl Lane {
    /// Returns the TCP user timeout. The first lane is soon replaced after an interruption, instead
    /// of waiting for a retransmission. The second survives if the link has only become slow.
    fn unacked_timeout(self) -> Duration {
        match self {
            Self::First => Duration::from_secs(1),
            Self::Second => LATE_REPLY_TIMEOUT,
        }
    }
}

/// Selects the lanes for the next heartbeat: both if the previous one is unanswered.
#[derive(Debug, Default)]
struct LaneSelector {
    sent: u64,
    /// The sequence number of the latest heartbeat, until it is answered. On a slow link, responses
    /// to earlier ones keep arriving, although TCP may be stalled.
    waiting: Option<u64>,
}

impl LaneSelector {
    /// One in this many heartbeats uses both lanes regardless, to keep the connections open.
    const KEEPALIVE_EVERY: u64 = 50;

    fn select_for_heartbeat(&mut self, number: u64) -> &'static [Lane] {
        let both = self.waiting.is_some() || self.sent.is_multiple_of(Self::KEEPALIVE_EVERY);
        self.sent += 1;
        self.waiting = Some(number);
        match both {
            true => &[Lane::First, Lane::Second],
            false => &[Lane::First],
        }
    }

    fn record_response(&mut self, number: u64) {
        self.waiting.take_if(|latest| *latest == number);
    }
}

/// All outgoing heartbeat connections.
pub(super) struct HeartbeatPaths {
    tls: Tls,
    io_timeout: Duration,
    events: mpsc::Sender<Event>,
    /// Keyed by node, address, certificate generation and lane.
    links: BTreeMap<(NodeId, SocketAddr, u64, Lane), links::Link>,
    lanes: BTreeMap<NodeId, LaneSelector>,
    generation: u64,
    /// When the newest certificate was installed.
    since: Mono,
}

impl HeartbeatPaths {
    pub(super) fn new(tls: Tls, timing: Timing, events: mpsc::Sender<Event>) -> Self {
        Self {
            generation: (tls.round)(),
            since: Mono::now(),
            io_timeout: Duration::from_millis(timing.suspect_ms.max(100)),
            links: BTreeMap::new(),
            lanes: BTreeMap::new(),
            tls,
            events,
        }
    }

    /// Records a node's response to the heartbeat with this sequence number.
    pub(super) fn record_response(&mut self, from: NodeId, number: u64) {
        self.lanes.entry(from).or_default().record_response(number);
    }

    /// Sends a heartbeat to all addresses of a node.
    pub(super) fn send_heartbeat(
        &mut self,
        now: Mono,
        to: NodeId,
        addresses: Vec<SocketAddr>,
        request: &LeaseRequest,
    ) {
        if (self.tls.round)() != self.generation {
            (self.generation, self.since) = ((self.tls.round)(), now);
        }
        let generation = self.generation;
        // While the new connections are being established, heartbeats also use the old ones.
        let overlap = now.since(self.since) < OVERLAP_MS;
        self.links.retain(|(node, address, link_generation, _), _| {
            let fits = *node != to || addresses.contains(address);
            fits && (*link_generation == generation || overlap)
        });
        let lanes = self.lanes.entry(to).or_default();
        let (is_unanswered, lanes) = (
            lanes.waiting.is_some(),
            lanes.select_for_heartbeat(request.0.number),
        );
        for lane in lanes {
            for address in &addresses {
                let link = self.links.entry((to, *address, generation, *lane));
                let link = link.or_insert_with(|| {
                    let (tls, events) = (self.tls.clone(), self.events.clone());
                    let timeouts = (self.io_timeout, lane.unacked_timeout());
                    links::spawn_link(to, *address, tls, timeouts, events)
                });
                let will_arrive =
                    (*lane == Lane::First || is_unanswered) && link.datagrams.send(request);
                if !will_arrive || lanes.len() > 1 {
                    // A stalled link drops the heartbeat; the next one supersedes it.
                    let _ = link.stream.try_send(request.clone());
                }
            }
        }
        for ((node, _, link_generation, _), link) in &self.links {
            if *node == to && *link_generation != generation {
                let _ = link.stream.try_send(request.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_lanes_are_used_until_the_latest_heartbeat_is_answered() {
        let mut lanes = LaneSelector::default();
        lanes.select_for_heartbeat(1);
        lanes.select_for_heartbeat(2);
        lanes.record_response(1);
        assert_eq!(lanes.select_for_heartbeat(3), [Lane::First, Lane::Second]);
        lanes.record_response(3);
        assert_eq!(lanes.select_for_heartbeat(4), [Lane::First]);
    }
}
