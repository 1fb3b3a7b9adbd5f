//! Runs the `health-check` of a monitor or a start, once the agent has found the service running.

use std::time::Duration;

use systole_host::health_check::{HealthCheck, PARAMETER};

use crate::clock::Mono;
use crate::executor::agent::AgentEnvironment;
use crate::executor::types::{Invocation, Outcome};
use crate::terms::{ExecStatus, OcfExit, Verb};

/// The name under which a start receives its monitor's check.
const START_PARAMETER: &str = "CRM_meta_health_check";
/// The pause between attempts. It doubles from the first to the second value.
const RETRY_RANGE_MS: (u64, u64) = (20, 250);
/// A running service fails after this many checks, a second apart. One lost request must not restart it.
const ATTEMPTS: u32 = 3;
const CONFIRMATION_PAUSE_MS: u64 = 1_000;
/// How often a start looks whether its service has ended.
const LIVENESS_INTERVAL: Duration = Duration::from_millis(500);

/// The check of one operation.
pub(super) struct ServiceCheck {
    check: HealthCheck,
    deadline: Mono,
    /// A service that has just started gets the whole timeout to become ready.
    is_first_run: bool,
    /// For a start: the probe that tells whether there is any point in waiting.
    probe: Option<Invocation>,
}

impl ServiceCheck {
    /// Returns `None` also for a check that cannot work, because a typo must not restart a service.
    pub(super) fn of(call: &Invocation, is_first_run: bool) -> Option<Self> {
        let is_start = call.task == Verb::Start;
        let text = match is_start {
            true => call.param(START_PARAMETER)?,
            false => (call.param(PARAMETER)).filter(|_| call.monitors_running_service())?,
        };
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
            probe: is_start.then(|| Invocation {
                task: Verb::Monitor,
                ..call.clone()
            }),
        })
    }

    /// Returns the operation's outcome, given its agent's.
    pub(super) async fn apply(
        mut self,
        agent_env: &AgentEnvironment,
        mut outcome: Outcome,
        stop: impl Future<Output = ()>,
    ) -> Outcome {
        let is_running = matches!(outcome.rc.effective(), OcfExit::OK | OcfExit::PROMOTED);
        if outcome.status != ExecStatus::Done || !is_running {
            return outcome;
        }
        let (began, probe) = (Mono::now(), self.probe.take());
        // A script that is running when the operation is cancelled must still be killed in time.
        let (sender, result) = tokio::sync::oneshot::channel();
        tokio::spawn(async move {
            let left_ms = || self.deadline.since(Mono::now());
            let ((mut pause_ms, longest_ms), mut attempts_left) = match self.is_first_run {
                true => (RETRY_RANGE_MS, u32::MAX),
                false => ((CONFIRMATION_PAUSE_MS, CONFIRMATION_PAUSE_MS), ATTEMPTS),
            };
            loop {
                let result = self.check.run(left_ms().max(RETRY_RANGE_MS.1)).await;
                attempts_left -= 1;
                let may_retry = attempts_left > 0 && left_ms() > longest_ms && !sender.is_closed();
                if result.is_ok() || !may_retry {
                    return sender.send(result);
                }
                tokio::time::sleep(Duration::from_millis(pause_ms)).await;
                pause_ms = longest_ms.min(pause_ms * 2);
            }
        });
        let failure = tokio::select! {
            result = result => (result.ok().and_then(Result::err)).map(|it| format!("health check failed: {it}")),
            reason = service_ended(agent_env, probe) => Some(reason),
            () = stop => return outcome,
        };
        outcome.run_ms += Mono::now().since(began);
        if failure.is_some() {
            (outcome.rc, outcome.reason) = (OcfExit::ERROR, failure);
        }
        outcome
    }
}

/// Waits until the probe finds the service stopped, and returns why.
async fn service_ended(agent_env: &AgentEnvironment, probe: Option<Invocation>) -> String {
    let Some(probe) = probe else {
        return std::future::pending().await;
    };
    loop {
        tokio::time::sleep(LIVENESS_INTERVAL).await;
        let (agent_env, probe) = (agent_env.clone(), probe.clone());
        // An agent must be reaped, also if the check passes meanwhile.
        let run = tokio::spawn(async move {
            super::run_agent(&agent_env, probe, None, None, std::future::pending()).await
        });
        if let Ok(outcome) = run.await
            && outcome.rc == OcfExit::NOT_RUNNING
        {
            let reason = outcome.reason.filter(|it| !it.is_empty());
            return reason.unwrap_or_else(|| "it ended before its health check passed".into());
        }
    }
}
