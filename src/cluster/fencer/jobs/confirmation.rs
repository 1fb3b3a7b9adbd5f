//! Confirmation of another node's fencing job that does not start at once: after a delay, a failed
//! attempt, or a wait for a busy device.
//!
//! The cancellation may have been lost in the meantime, and the target may be healthy again. The
//! job therefore starts only if its owner has just shown that the operation is open. The owner's
//! history shows that, and nodes of every release send it on request.

use super::*;
use crate::fencer::types::{Record, State};

/// How long a request, or a confirmation of it, allows the agent to start.
const VALID_MS: u64 = 1_000;

/// What is known about a job's operation.
#[derive(Debug)]
pub(super) struct Confirmation {
    valid_until: Mono,
    /// When the unanswered request for the owner's history was sent.
    requested_at: Option<Mono>,
}

impl Confirmation {
    pub(super) fn received_at(now: Mono) -> Self {
        Self {
            valid_until: now.plus(VALID_MS),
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
