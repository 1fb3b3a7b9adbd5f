//! Schedule and state of one check: intervals, retries and the resulting verdict.
//!
//! ```text
//!   pass   interval  fail retry delay  fail    interval    pass
//!   ---------|--------|-----------------|-----------|--------|----->
//!   up                                  down                 up          with one retry
//! ```

use std::sync::Arc;

use super::{CheckResult, CheckScope};
use crate::balance::config::Check;
use crate::clock::Mono;

/// Health of a server according to one check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Not checked yet: treated as healthy, or as unhealthy with `alpha`.
    Unknown,
    /// Healthy, with a weight adjustment.
    Healthy(i64),
    /// Unhealthy.
    Unhealthy(String),
}

#[derive(Debug)]
pub(super) struct CheckState {
    pub(super) check: Arc<Check>,
    pub(super) verdict: Verdict,
    /// Consecutive failures tolerated so far.
    failures: u32,
    /// Number of parts that a recovering server has passed.
    passed: usize,
    /// Next run time; `None` while the check is in progress.
    due: Option<Mono>,
}

impl CheckState {
    /// Creates the state of a check. `number` staggers the first run. `previous` is the result
    /// saved by the previous balancer process: `None` if there is no saved result, `Some(None)` if
    /// the server was down, and `Some(Some(adjustment))` with the weight adjustment if it was up.
    pub(super) fn new(now: Mono, check: Check, number: u64, previous: Option<Option<i64>>) -> Self {
        // Fibonacci hashing spreads any number of consecutive values evenly.
        let scattered = number.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32;
        let wait_ms = match previous {
            Some(None) => 0,
            _ => scattered % (check.times.warmup_ms + 1),
        };
        Self {
            check: Arc::new(check),
            verdict: match previous {
                None => Verdict::Unknown,
                Some(Some(adjustment)) => Verdict::Healthy(adjustment),
                Some(None) => Verdict::Unhealthy("down at the previous check".into()),
            },
            failures: 0,
            passed: 0,
            due: Some(now.plus(wait_ms)),
        }
    }

    pub(super) fn due(&self) -> Option<Mono> {
        self.due
    }

    /// Skips this run.
    pub(super) fn skip(&mut self, now: Mono) {
        self.due = Some(now.plus(self.check.times.pause_ms));
    }

    /// Reschedules the next run to the earlier time `due`.
    pub(super) fn expedite(&mut self, due: Mono) {
        self.due = Some(due);
    }

    /// Starts a run of the check. For a healthy server, the run covers all parts of the check. For
    /// a recovering server, it covers only the next part.
    pub(super) fn start_run(&mut self) -> CheckScope {
        self.due = None;
        match self.is_recovering() && self.check.probe.parts() > 1 {
            true => CheckScope::One(self.passed),
            false => CheckScope::All,
        }
    }

    /// Whether this check considers the server down.
    pub(super) fn is_recovering(&self) -> bool {
        match self.verdict {
            Verdict::Unknown => self.check.alpha,
            Verdict::Healthy(_) => false,
            Verdict::Unhealthy(_) => true,
        }
    }

    /// Records a result. Returns whether the verdict changed.
    pub(super) fn record_result(&mut self, now: Mono, result: CheckResult) -> bool {
        let schedule = self.check.times;
        self.due = Some(now.plus(schedule.pause_ms));
        let verdict = match result {
            CheckResult::Good(adjustment) => {
                self.failures = 0;
                if self.is_recovering() {
                    self.passed += 1;
                    if self.passed < self.check.probe.parts() {
                        return false;
                    }
                }
                self.passed = 0;
                Verdict::Healthy(adjustment)
            }
            CheckResult::Bad(reason) => {
                self.passed = 0;
                if !self.is_recovering() && self.failures < schedule.retries {
                    self.failures += 1;
                    self.due = Some(now.plus(schedule.retry_pause_ms));
                    return false;
                }
                self.failures = 0;
                Verdict::Unhealthy(reason)
            }
        };
        let changed = self.verdict != verdict;
        self.verdict = verdict;
        changed
    }
}
