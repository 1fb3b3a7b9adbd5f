//! When the policy engine runs next, and the run in progress. // rules/cluster §9.1

use crate::cib::Cib;
use crate::clock::Mono;
use crate::graph::Action;
use crate::xml::Element;

/// Delay before replanning after a policy engine panic, so that another node can take over.
pub(super) const PLAN_RETRY_MS: u64 = 5_000;

/// The reason for requesting a plan, least significant first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PlanReason {
    /// A transition has come to rest at its slow actions.
    FollowUp,
    /// A timer expired.
    TimerExpired,
    /// A transition or an awaited action completed, and nothing else changed.
    Complete,
    /// The cluster state changed.
    StateChanged,
}

impl PlanReason {
    /// Whether a plan is made only because actions have ended.
    pub(super) fn is_continuation(self) -> bool {
        matches!(self, Self::Complete | Self::FollowUp)
    }
}

/// A plan that is being computed.
#[derive(Debug)]
pub(super) struct PlanRequest {
    pub(super) reason: PlanReason,
    /// The CIB that the plan is for.
    pub(super) cib: Cib,
    /// The actions of running transitions whose results that CIB lacks.
    pub(super) outstanding: Vec<Action>,
    /// The same for operations that no transition tracks.
    pub(super) untracked: Vec<Action>,
    /// The configurations of those transitions, if they have changed since.
    pub(super) earlier: Vec<Element>,
}

/// Policy engine runs that have failed in a row.
#[derive(Debug)]
struct PlanFailure {
    /// The latest panic message.
    message: String,
    /// If a run fails at or after this time, leadership is handed over.
    hand_over_after: Option<Mono>,
}

/// The runs of the policy engine: at most one in progress, and at most one requested.
#[derive(Debug, Default)]
pub(super) struct PlanSchedule {
    /// The number of the latest run. It outlives the authority, so that a late graph is ignored.
    number: u64,
    running: Option<PlanRequest>,
    requested: Option<PlanReason>,
    recheck_at: Option<Mono>,
    /// End of the `transition-delay` period during which further changes are batched.
    delayed_until: Option<Mono>,
    failure: Option<PlanFailure>,
}

impl PlanSchedule {
    pub(super) fn reset(&mut self) {
        *self = Self {
            number: self.number,
            ..Self::default()
        };
    }

    /// Requests a plan. Of several reasons, the most significant is kept.
    pub(super) fn request(&mut self, reason: PlanReason) {
        self.requested = self.requested.max(Some(reason));
    }

    pub(super) fn requested(&self) -> Option<PlanReason> {
        self.requested
    }

    /// Requests a plan no later than `at`.
    pub(super) fn recheck_by(&mut self, at: Mono) {
        self.recheck_at = Some(self.recheck_at.map_or(at, |other| other.min(at)));
    }

    /// Replaces the time of the next recheck.
    pub(super) fn set_recheck(&mut self, at: Option<Mono>) {
        self.recheck_at = at;
    }

    pub(super) fn recheck_at(&self) -> Option<Mono> {
        self.recheck_at
    }

    pub(super) fn request_recheck_if_due(&mut self, now: Mono) {
        if self.recheck_at.take_if(|at| *at <= now).is_some() {
            self.request(PlanReason::TimerExpired);
        }
    }

    /// Returns the reason for the requested plan, once `delay_ms` has elapsed since the first call
    /// for a change of state.
    pub(super) fn take_request(&mut self, now: Mono, delay_ms: Option<u64>) -> Option<PlanReason> {
        let delay_ms = delay_ms.filter(|_| self.requested == Some(PlanReason::StateChanged));
        if delay_ms.is_some_and(|ms| *self.delayed_until.get_or_insert(now.plus(ms)) > now) {
            return None;
        }
        self.delayed_until = None;
        self.requested.take()
    }

    /// Starts a run, and returns its number.
    pub(super) fn start(&mut self, request: PlanRequest) -> u64 {
        assert!(self.running.is_none(), "one plan is computed at a time");
        self.running = Some(request);
        self.number += 1;
        self.number
    }

    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    /// Ends a run that has returned a graph. Returns `None` if it began under a previous authority.
    pub(super) fn finish(&mut self, number: u64) -> Option<PlanRequest> {
        let request = self.running.take_if(|_| self.number == number)?;
        self.failure = None;
        Some(request)
    }

    /// Ends a run that has panicked and schedules a retry, because the input may change before
    /// then. Returns whether to hand over leadership, although every node may panic on that input.
    pub(super) fn fail(&mut self, now: Mono, number: u64, message: String) -> bool {
        if self.running.take_if(|_| self.number == number).is_none() {
            return false;
        }
        let retry_at = now.plus(PLAN_RETRY_MS);
        self.recheck_at = Some(retry_at);
        let Some(failure) = &mut self.failure else {
            // The first failure may have been caused by this node's policy cache. The planner has
            // discarded that cache by now, so retry immediately.
            self.request(PlanReason::StateChanged);
            self.failure = Some(PlanFailure {
                message,
                hand_over_after: None,
            });
            return false;
        };
        failure.message = message;
        failure.hand_over_after.get_or_insert(retry_at);
        failure.hand_over_after.take_if(|at| *at <= now).is_some()
    }

    /// Returns the panic message of the latest run, if it has failed.
    pub(super) fn failure(&self) -> Option<&str> {
        self.failure.as_ref().map(|it| it.message.as_str())
    }

    pub(super) fn next_deadline(&self, now: Mono) -> Option<Mono> {
        let delay = self.delayed_until.filter(|end| *end > now);
        delay.into_iter().chain(self.recheck_at).min()
    }
}
