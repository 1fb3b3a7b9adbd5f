//! Stops a copy of a unit that a package or a boot has started before this node knew the resource.
//! Its probe would otherwise report two copies, and the cluster would restart the healthy one too.

use std::sync::{Arc, OnceLock};

use futures_util::future::BoxFuture;

use super::queued_stops::MAX_EXTENSION_MS;
use crate::executor::agent::{AgentEnvironment, systemd};
use crate::executor::types::{Invocation, Outcome};
use crate::terms::{ExecStatus, OcfExit, RscId, Verb};

type IsElsewhere = dyn Fn(RscId, String) -> BoxFuture<'static, bool> + Send + Sync;

/// Finds out whether the cluster manages a resource and its unit, and only other nodes own it.
#[derive(Clone, Default)]
pub(super) struct OwnerLookup(Arc<OnceLock<Box<IsElsewhere>>>);

impl std::fmt::Debug for OwnerLookup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("OwnerLookup")
    }
}

impl OwnerLookup {
    pub(super) fn set(
        &self,
        is_elsewhere: impl Fn(RscId, String) -> BoxFuture<'static, bool> + Send + Sync + 'static,
    ) {
        self.0.get_or_init(|| Box::new(is_elsewhere));
    }

    /// Returns the stop that may follow this call, if it probes a unit that has had no permit here.
    pub(super) fn stop_for_stray_copy(
        &self,
        agent_env: &AgentEnvironment,
        call: &Invocation,
    ) -> Option<StrayStop> {
        let policy = call.param("CRM_meta_multiple_active");
        let is_exclusive_probe = call.task == Verb::Monitor
            && !call.is_recurring()
            && call.param("CRM_meta_clone").is_none()
            && !matches!(policy, Some("block" | "stop_only"));
        let unit = is_exclusive_probe.then(|| systemd::unit_of(agent_env, &call.agent))??;
        (!systemd::was_permitted(agent_env, &unit)).then(|| StrayStop {
            owners: self.clone(),
            unit,
            call: Invocation {
                task: Verb::Stop,
                timeout_ms: MAX_EXTENSION_MS,
                ..call.clone()
            },
        })
    }
}

/// The stop of what a probe may find.
pub(super) struct StrayStop {
    owners: OwnerLookup,
    unit: String,
    call: Invocation,
}

impl StrayStop {
    /// Returns the result of the probe, after the stop of a stray copy that it has found.
    pub(super) async fn run(
        self,
        agent_env: &AgentEnvironment,
        probe: Outcome,
        cancel: impl Future<Output = ()>,
    ) -> Outcome {
        let is_ok = |it: &Outcome| it.status == ExecStatus::Done && it.rc == OcfExit::OK;
        let resource = self.call.rsc.clone();
        let Some(is_elsewhere) = self.owners.0.get().filter(|_| is_ok(&probe)) else {
            return probe;
        };
        if !is_elsewhere(resource.clone(), self.unit).await {
            return probe;
        }
        tracing::warn!(%resource, "stopping a copy of {resource} that the cluster has not started: another node runs it");
        match is_ok(&super::run_agent(agent_env, self.call, None, None, cancel).await) {
            true => Outcome::done(OcfExit::NOT_RUNNING.0),
            false => probe,
        }
    }
}
