//! Scheduling of recurring operations. The next run is due one interval after the previous run
//! *ends*, so a slow agent never runs concurrently with itself. Only the first result and changed
//! results are reported. // rules/cluster §14.1

use crate::clock::Mono;
use crate::terms::{ExecStatus, OcfExit, Verb};

use super::types::{OperationCommand, Outcome};
pub use systole_protocol::executor::TOLERATED_FAILURES_PARAMETER;

/// One recurring operation of a resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RecurringOp {
    /// The command to run. A merged command replaces it.
    pub(super) command: OperationCommand,
    /// The call id, which changes only when a command is merged.
    pub(super) call_id: i64,
    /// The last reported result.
    last_reported: Option<(ExecStatus, OcfExit)>,
    /// When the result last changed, as Unix time in seconds.
    pub(super) changed_s: Option<i64>,
    /// Time of the next run; `None` while queued or running.
    pub(super) due: Option<Mono>,
    /// Whether an event has occurred that the current run may have missed.
    is_outdated: bool,
    /// Whether an event has brought the next run forward.
    pub(super) is_early: bool,
    /// The number of runs in a row that have failed.
    failures: u32,
    /// Until when the present loss of its carrier is tolerated.
    carrier_deadline: Option<Mono>,
}

/// How long the monitor of an address tolerates a lost carrier.
#[derive(Debug, Default)]
pub(super) struct CarrierGrace {
    pub(super) ms: u64,
    /// Independent addresses, whose move costs nothing.
    pub(super) exempt: std::collections::BTreeSet<crate::terms::RscId>,
}

impl CarrierGrace {
    pub(super) fn of(&self, rsc: &crate::terms::RscId) -> u64 {
        if self.exempt.contains(rsc) {
            0
        } else {
            self.ms
        }
    }
}

/// The transition does not wait for an operation whose start delay is longer than this.
/// // rules/cluster §13.2
const MAX_AWAITED_START_DELAY_MS: u64 = 5 * 60 * 1000;

impl RecurringOp {
    pub(super) fn new(command: OperationCommand, call_id: i64, now: Mono) -> Self {
        let due = Some(now.plus(command.start_delay_ms()));
        Self {
            command,
            call_id,
            last_reported: None,
            changed_s: None,
            due,
            is_outdated: false,
            is_early: false,
            failures: 0,
            carrier_deadline: None,
        }
    }

    /// Returns a synthetic success if the start delay is too long for the transition to wait.
    pub(super) fn synthetic_success(&mut self) -> Option<Outcome> {
        if self.command.start_delay_ms() <= MAX_AWAITED_START_DELAY_MS {
            return None;
        }
        let outcome = Outcome::done(self.command.key.target_rc);
        self.last_reported = Some((outcome.status, outcome.rc));
        Some(outcome)
    }

    /// Whether a result has been reported to the coordinator.
    pub(super) fn has_reported(&self) -> bool {
        self.last_reported.is_some()
    }

    /// Merges a duplicate command. The next result is reported under the new command's key. If the
    /// operation was waiting for its interval to elapse, it now runs immediately with the new
    /// command.
    pub(super) fn merge(&mut self, command: OperationCommand, call_id: i64, now: Mono) {
        // Adopt the new parameters and timeout too. If the result were recorded with the old ones,
        // the policy engine would reschedule the operation forever.
        self.command = command;
        self.call_id = call_id;
        self.last_reported = None;
        self.due = self.due.map(|_| now);
    }

    /// Runs the operation now, or again after the current run. That shortens neither its start delay
    /// nor the time for which failures are tolerated.
    pub(super) fn run_early(&mut self, now: Mono) {
        match &mut self.due {
            _ if self.failures > 0 => {}
            Some(due) if self.changed_s.is_some() => (*due, self.is_early) = (now.min(*due), true),
            Some(_) => {}
            None => self.is_outdated = true,
        }
    }

    /// Returns whether an outcome is a lost carrier that has lasted less than `grace_ms`. An interruption
    /// that fences no node must not restart what depends on an address either.
    pub(super) fn awaits_carrier(&mut self, outcome: &Outcome, now: Mono, grace_ms: u64) -> bool {
        let reason = outcome.reason.as_deref().unwrap_or_default();
        let has_lost_carrier = reason.ends_with(systole_host::vip::NO_CARRIER_HINT);
        self.carrier_deadline =
            has_lost_carrier.then(|| self.carrier_deadline.unwrap_or(now.plus(grace_ms)));
        self.carrier_deadline.is_some_and(|at| now < at)
    }

    /// Counts an outcome, and returns whether it is a failure that is not to be reported. A resource
    /// that is active or promoted although it should not be is always reported, and an agent that
    /// could not be run never is.
    pub(super) fn tolerates(&mut self, outcome: &Outcome) -> bool {
        if outcome.is_not_run {
            return true;
        }
        let (expected, rc) = (OcfExit(self.command.key.target_rc), outcome.rc.effective());
        let limit = self
            .command
            .param(TOLERATED_FAILURES_PARAMETER)
            .and_then(|it| it.parse().ok());
        let has_failed = outcome.status != ExecStatus::Done || rc != expected;
        let Some(limit) = limit.filter(|_| has_failed && self.command.op.task == Verb::Monitor)
        else {
            self.failures = 0;
            return false;
        };
        let is_promoted = matches!(rc, OcfExit::PROMOTED | OcfExit::FAILED_PROMOTED);
        let is_unsafe =
            expected == OcfExit::NOT_RUNNING || is_promoted && expected != OcfExit::PROMOTED;
        self.failures = self.failures.saturating_add(1);
        self.is_outdated = false;
        self.failures <= limit && !is_unsafe
    }

    /// Records a finished run and returns whether its result must be reported.
    pub(super) fn record_run(&mut self, outcome: &Outcome, now: Mono, wall_s: i64) -> bool {
        self.is_early = std::mem::take(&mut self.is_outdated);
        self.due = Some(match self.is_early {
            true => now,
            false => now.plus(self.command.op.interval_ms),
        });
        if let Some(deadline) = self.carrier_deadline.filter(|at| now < *at) {
            self.due = self.due.min(Some(deadline));
        }
        let result = (outcome.status, outcome.rc);
        let is_changed = self.last_reported != Some(result);
        self.changed_s = Some(match self.last_reported.zip(self.changed_s) {
            Some((reported, at)) if reported.1 == result.1 => at,
            // The policy orders the results of one call by this time alone. A failure in the same
            // second, or after the clock was set back, would lose against the earlier success.
            Some((_, at)) => wall_s.max(at + 1),
            None => wall_s,
        });
        self.last_reported = Some(result);
        is_changed
    }
}
