//! The coordinator's state of fencing: requests in the lifecycle record, and its own failed attempts.

use std::collections::BTreeMap;

use crate::clock::Mono;
use crate::lifecycle::{FencingRequest, Proof, Record};
use crate::terms::NodeName;

/// The incarnation that a fencing applies to. Successful fencing ends every incarnation that was
/// seen before the fencing was requested. A node is therefore fenced only once, even if it
/// restarted and became unresponsive again before the CIB recorded its new incarnation.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct FencingTarget {
    /// The latest incarnation seen.
    pub(super) latest_incarnation: Option<u64>,
    /// The incarnation recorded in the `node_state`.
    pub(super) recorded_incarnation: Option<u64>,
    /// The boot id recorded in the `node_state`.
    pub(super) recorded_boot: Option<u64>,
    /// Whether successful fencing ends the node's boot, whichever daemon runs by then.
    pub(super) ends_boot: bool,
}

impl FencingTarget {
    /// Whether the incarnation that is recorded now has joined since the fencing began.
    pub(super) fn is_overtaken_by(self, recorded: Option<u64>) -> bool {
        recorded != self.recorded_incarnation && recorded != self.latest_incarnation
    }
}

/// Completed fencing that may have killed an incarnation which joined after the request.
#[derive(Debug)]
pub(super) struct LateFencing {
    /// The proof that applies if that incarnation is lost.
    pub(super) proof: Proof,
    pub(super) cover: Cover,
}

/// Why completed fencing covers the loss of an incarnation.
#[derive(Debug, Clone, Copy)]
pub(super) enum Cover {
    /// The node has rebooted and has started nothing since.
    UnusedBoot,
    /// The device has ended the boot in which the incarnation began.
    FencedBoot { until: Mono },
}

/// A request in the lifecycle record, since this coordinator first saw it.
#[derive(Debug)]
struct AwaitedRequest {
    request: FencingRequest,
    deadline: Mono,
    /// The target at that time.
    target: FencingTarget,
}

/// The state of fencing under one authority.
#[derive(Debug, Default)]
pub(super) struct Fencing {
    requests: BTreeMap<String, AwaitedRequest>,
    /// Failed attempts since the last success. They are counted by name, because a remote node has
    /// no id. // rules/cluster §12.1
    failures: BTreeMap<NodeName, u32>,
    /// Leadership was offered to another node so that it can fence this one.
    has_offered_handover: bool,
}

impl Fencing {
    /// Awaits a request of the lifecycle record, and returns its deadline. Only the first call for
    /// an id sets the deadline and the target.
    pub(super) fn await_request(
        &mut self,
        now: Mono,
        id: &str,
        request: &FencingRequest,
        target: FencingTarget,
    ) -> Mono {
        let first_seen = || AwaitedRequest {
            request: request.clone(),
            deadline: now.plus(request.timeout_ms),
            target,
        };
        let awaited = self.requests.entry(id.to_owned());
        awaited.or_insert_with(first_seen).deadline
    }

    /// Drops the requests that have ended, unless a proof for their target is still to be settled.
    pub(super) fn drop_ended_requests(&mut self, record: &Record) {
        self.requests.retain(|id, it| {
            record.fencing.contains_key(id)
                || (record.proofs.iter()).any(|proof| proof.node == it.request.target)
        });
    }

    /// Returns the awaited requests, each with its target at the time it was first seen.
    pub(super) fn requests(&self) -> impl Iterator<Item = (&FencingRequest, FencingTarget)> {
        self.requests.values().map(|it| (&it.request, it.target))
    }

    pub(super) fn deadlines(&self) -> impl Iterator<Item = Mono> {
        self.requests.values().map(|it| it.deadline)
    }

    /// Counts a failed attempt, and returns the number of failures in a row.
    pub(super) fn count_failure(&mut self, node: &NodeName) -> u32 {
        let failures = self.failures.entry(node.clone()).or_default();
        *failures += 1;
        *failures
    }

    pub(super) fn clear_failures(&mut self, node: &NodeName) {
        self.failures.remove(node);
    }

    /// Returns true for the first call only: if no node takes over, this one fences itself.
    pub(super) fn offer_handover(&mut self) -> bool {
        !std::mem::replace(&mut self.has_offered_handover, true)
    }
}
