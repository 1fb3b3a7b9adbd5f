//! Runs the `health-check` of a monitor whose agent has found the service running.

use std::time::Duration;

use systole_host::health_check::{HealthCheck, PARAMETER};

use crate::clock::Mono;
use crate::executor::types::{Invocation, Outcome};
use crate::terms::{ExecStatus, OcfExit};

const RETRY_MS: u64 = 250;

/// A monitor's check.
pub(super) struct MonitorCheck {
    check: HealthCheck,
    deadline: Mono,
    /// A service that has just started gets the whole timeout to become ready.
    is_first_run: bool,
}

impl MonitorCheck {
    /// Returns `None` also for a check that cannot work, because a typo must not restart a service.
    pub(super) fn of(call: &Invocation, is_first_run: bool) -> Option<Self> {
        let text = (call.param(PARAMETER)).filter(|_| call.monitors_running_service())?;
        let check = text
            .parse()
            .and_then(|it: HealthCheck| match it.missing_program() {
                Some(program) => Err(format!("{program} is not executable on this node")),
                None => Ok(it),
            });
        if let (Err(error), resource) = (&check, &call.rsc) {
            tracing::warn!(%resource, "ignoring the {PARAMETER} of {resource}: {error}");
        }
        Some(Self {
            check: check.ok()?,
            deadline: Mono::now().plus(call.timeout_ms),
            is_first_run,
        })
    }

    /// Returns the monitor's outcome, given its agent's.
    pub(super) async fn apply(
        self,
        mut outcome: Outcome,
        stop: impl Future<Output = ()>,
    ) -> Outcome {
        let is_running = matches!(outcome.rc.effective(), OcfExit::OK | OcfExit::PROMOTED);
        if outcome.status != ExecStatus::Done || !is_running {
            return outcome;
        }
        let began = Mono::now();
        // A script that is running when the monitor is cancelled must still be killed in time.
        let (sender, result) = tokio::sync::oneshot::channel();
        tokio::spawn(async move {
            let left_ms = || self.deadline.since(Mono::now());
            loop {
                let result = self.check.run(left_ms().max(RETRY_MS)).await;
                let may_retry = self.is_first_run && left_ms() > RETRY_MS && !sender.is_closed();
                if result.is_ok() || !may_retry {
                    return sender.send(result);
                }
                tokio::time::sleep(Duration::from_millis(RETRY_MS)).await;
            }
        });
        let result = tokio::select! {
            result = result => result,
            () = stop => return outcome,
        };
        outcome.run_ms += Mono::now().since(began);
        if let Ok(Err(reason)) = result {
            outcome.rc = OcfExit::ERROR;
            outcome.reason = Some(format!("health check failed: {reason}"));
        }
        outcome
    }
}
