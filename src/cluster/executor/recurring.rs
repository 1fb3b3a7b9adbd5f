//! Scheduling of recurring operations. The next run is due one interval after the previous run
//! *ends*, so a slow agent never runs concurrently with itself. Only the first result and changed
//! results are reported. // rules/cluster §14.1

use crate::clock::Mono;
use crate::terms::{ExecStatus, OcfExit};

use super::types::{OperationCommand, Outcome};

/// One recurring operation of a resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RecurringOp {
    /// The command to run. A merged command replaces it.
    pub(super) order: OperationCommand,
    /// The call id, which changes only when a command is merged.
    pub(super) call_id: i64,
    /// The last reported result.
    told: Option<(ExecStatus, OcfExit)>,
    /// When the result last changed, as Unix time in seconds.
    pub(super) changed_s: Option<i64>,
    /// Time of the next run; `None` while queued or running.
    pub(super) due: Option<Mono>,
}

/// A start delay longer than this does not hold up the transition. // rules/cluster §13.2
const MAX_AWAITED_START_DELAY_MS: u64 = 5 * 60 * 1000;

impl RecurringOp {
    pub(super) fn new(order: OperationCommand, call_id: i64, now: Mono) -> Self {
        let due = Some(now.plus(order.start_delay_ms()));
        Self {
            order,
            call_id,
            told: None,
            changed_s: None,
            due,
        }
    }

    /// Returns a synthetic success if the start delay is too long for the transition to wait.
    pub(super) fn synthetic_success(&mut self) -> Option<Outcome> {
        if self.order.start_delay_ms() <= MAX_AWAITED_START_DELAY_MS {
            return None;
        }
        let outcome = Outcome::done(self.order.key.target_rc);
        self.told = Some((outcome.status, outcome.rc));
        Some(outcome)
    }

    /// Whether a result has been reported to the coordinator.
    pub(super) fn has_reported(&self) -> bool {
        self.told.is_some()
    }

    /// Merges a duplicate command. The next result is reported under the new key. If the operation
    /// was waiting for its interval, it runs immediately with the new command.
    pub(super) fn merge(&mut self, order: OperationCommand, call_id: i64, now: Mono) {
        // Adopt the new parameters and timeout too. If the result were recorded with the old ones,
        // the policy engine would reschedule the operation forever.
        self.order = order;
        self.call_id = call_id;
        self.told = None;
        self.due = self.due.map(|_| now);
    }

    /// Records a finished run and returns whether its result must be reported.
    pub(super) fn record_run(&mut self, outcome: &Outcome, now: Mono, wall_s: i64) -> bool {
        self.due = Some(now.plus(self.order.op.interval_ms));
        let result = (outcome.status, outcome.rc);
        let news = self.told != Some(result);
        if self.told.is_none_or(|told| told.1 != result.1) || self.changed_s.is_none() {
            self.changed_s = Some(wall_s);
        }
        self.told = Some(result);
        news
    }
}
