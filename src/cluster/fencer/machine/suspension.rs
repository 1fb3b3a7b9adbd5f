//! Timers that keep a suspended coordinator from fencing where the log cannot: in a local
//! operation, and with a watchdog, whose proof is the passing of time.

use super::{COORDINATOR_CLIENT, Machine};
use crate::clock::Mono;
use crate::fencer::FencingOrder;
use crate::fencer::jobs::SUSPENDED_AFTER_MS;
use crate::fencer::operation::Operation;
use crate::fencer::step::{Now, StepOutput};

/// Interval between ticks while a coordinator's operation is open, to detect a suspension.
const SUSPENSION_CHECK_MS: u64 = 100;

/// A gap between steps in which another coordinator may have been elected.
const SHORT_SUSPENSION_MS: u64 = 300;

/// How long no agent starts after a short suspension, so that the node can first learn of a new
/// term, of its lost majority, or of the target's return.
const RESUME_DELAY_MS: u64 = 200;

fn is_timed(op: &Operation) -> bool {
    op.is_only_for(&[COORDINATOR_CLIENT])
        && (op.order() == FencingOrder::Local || op.may_use_watchdog())
}

impl Machine {
    pub(super) fn handle_suspension(&mut self, now: Now, out: &mut StepOutput) {
        if self.jobs.has_overslept(self.stepped_at, now.mono) {
            let reason = "the daemon that was to run the device was suspended";
            self.jobs.abandon_coordinator_jobs(now, reason, out);
        }
        if now.mono.since(self.stepped_at) > SUSPENSION_CHECK_MS + SUSPENDED_AFTER_MS {
            // Another coordinator may have taken over, and the target may have returned.
            let timed = self.operations.iter_mut().filter(|op| is_timed(op));
            timed.for_each(|op| op.withdraw(now, out));
        }
        // A delay is never extended, so that an overloaded node still makes progress.
        let is_late = now.mono.since(self.stepped_at) > SHORT_SUSPENSION_MS;
        if is_late && self.next_suspension_check().is_some() && self.stepped_at >= self.resumes_at {
            self.resumes_at = now.mono.plus(RESUME_DELAY_MS);
        }
    }

    pub(super) fn next_suspension_check(&self) -> Option<Mono> {
        let is_due = self.operations.iter().any(is_timed);
        is_due.then(|| self.stepped_at.plus(SUSPENSION_CHECK_MS))
    }
}
