//! Confirmation of another node's fencing job that does not start at once: after a delay in the
//! network or the configuration, a failed attempt, or a wait for a busy device.
//!
//! The cancellation may have been lost in the meantime, and the target may be healthy again. The
//! job therefore starts only if its owner has just shown that the operation is open. The owner's
//! history shows that. Jobs that the log orders are armed instead.

use super::*;
use crate::fencer::types::{Record, State};

/// How long the response to a device query, or a confirmation, allows the agent to start.
pub(super) const VALID_MS: u64 = 1_000;
/// Number of run requests remembered to detect duplicates.
const MAX_REQUESTS: usize = 256;

/// What is known about a job's operation.
#[derive(Debug)]
pub(super) struct Confirmation {
    valid_until: Mono,
    /// When the unanswered request for the owner's history was sent.
    requested_at: Option<Mono>,
}

/// The recent device queries and run requests of other nodes.
#[derive(Debug, Default)]
pub(super) struct RecentRequests {
    /// When this node offered its devices, by requester and target.
    offered_at: BTreeMap<(NodeName, NodeName), Mono>,
    received: VecDeque<(OpId, PeerRequestId)>,
}

impl RecentRequests {
    pub(super) fn record_offer(&mut self, now: Mono, to: NodeName, target: NodeName) {
        self.offered_at.retain(|_, at| now.since(*at) < VALID_MS);
        self.offered_at.insert((to, target), now);
    }

    /// Records a run request and returns whether it is new.
    pub(super) fn record_request(&mut self, run: &DeviceRunRequest) -> bool {
        let request = (run.op.clone(), run.ask);
        let is_new = !self.received.contains(&request);
        if is_new {
            self.received.truncate(MAX_REQUESTS - 1);
            self.received.push_front(request);
        }
        is_new
    }

    /// Returns the initial state of a job. A request may have been in transit for any time, so its
    /// age counts from the offer that preceded it.
    pub(super) fn confirmation(&self, from: &NodeName, target: &NodeName) -> Confirmation {
        let offered_at = self.offered_at.get(&(from.clone(), target.clone()));
        Confirmation {
            valid_until: offered_at.map_or(Mono(0), |at| at.plus(VALID_MS)),
            requested_at: None,
        }
    }
}

impl Job {
    /// Returns whether the agent may start now. If not, asks the operation's owner.
    pub(super) fn ensure_confirmed(&mut self, now: Mono, out: &mut StepOutput) -> bool {
        let is_due = self.next_confirmation_request().is_none_or(|at| at <= now);
        let (Some(confirmation), JobKind::Fence { to, .. }) = (&mut self.confirmation, &self.kind)
        else {
            return true;
        };
        if now < confirmation.valid_until {
            return true;
        }
        if is_due {
            confirmation.requested_at = Some(now);
            out.send(to, Message::Want);
        }
        false
    }

    /// Returns when an unanswered request is repeated.
    pub(super) fn next_confirmation_request(&self) -> Option<Mono> {
        Some(self.confirmation.as_ref()?.requested_at?.plus(VALID_MS))
    }
}

impl Jobs {
    /// Confirms or cancels the jobs that wait for this history of their owner.
    pub(in crate::fencer) fn on_history(
        &mut self,
        now: Now,
        owner: &NodeName,
        records: &[Record],
        out: &mut StepOutput,
    ) {
        let mut ended = Vec::new();
        for job in &mut self.jobs {
            let (Some(confirmation), JobKind::Fence { op, request_id, .. }) =
                (&mut job.confirmation, &job.kind)
            else {
                continue;
            };
            // A response that arrives after this daemon was suspended is out of date.
            let is_response = |at: &mut Mono| op.owner == *owner && now.mono.since(*at) < VALID_MS;
            if confirmation.requested_at.take_if(is_response).is_none() {
                continue;
            }
            let is_open = |it: &Record| matches!(it.state, State::Querying | State::Executing);
            match records.iter().any(|it| it.op == *op && is_open(it)) {
                true => confirmation.valid_until = now.mono.plus(VALID_MS),
                false => ended.push((op.clone(), *request_id)),
            }
        }
        for (op, request_id) in ended {
            self.cancel(&op, request_id, out);
        }
    }
}
