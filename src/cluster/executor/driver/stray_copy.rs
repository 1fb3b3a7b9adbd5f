//! Stops a copy of a unit that a package or a boot has started before this node knew the resource.
//! Its probe would otherwise report two copies, and the cluster would restart the healthy one too.

use std::sync::{Arc, OnceLock};

use super::queued_stops::MAX_EXTENSION_MS;
use crate::executor::agent::{AgentEnvironment, systemd};
use crate::executor::types::{Invocation, Outcome};
use crate::terms::{ExecStatus, OcfExit, RscId, Verb};

type IsElsewhere = dyn Fn(&RscId) -> bool + Send + Sync;

/// Finds out whether only other nodes own a resource.
#[derive(Clone, Default)]
pub(super) struct OwnerLookup(Arc<OnceLock<Box<IsElsewhere>>>);

impl std::fmt::Debug for OwnerLookup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("OwnerLookup")
    }
}

impl OwnerLookup {
    pub(super) fn set(&self, is_elsewhere: impl Fn(&RscId) -> bool + Send + Sync + 'static) {
        self.0.get_or_init(|| Box::new(is_elsewhere));
    }

    /// Returns the stop that follows this call, if it is a probe that can find only a stray copy.
    pub(super) fn stop_for_stray_copy(
        &self,
        agent_env: &AgentEnvironment,
        call: &Invocation,
    ) -> Option<Invocation> {
        let policy = call.param("CRM_meta_multiple_active");
        let is_stray = call.task == Verb::Monitor
            && !call.is_recurring()
            && call.param("CRM_meta_clone").is_none()
            && !matches!(policy, Some("block" | "stop_only"))
            && !systemd::was_permitted(agent_env, &systemd::unit_of(agent_env, &call.agent)?)
            && self.0.get()?(&call.rsc);
        is_stray.then(|| Invocation {
            task: Verb::Stop,
            timeout_ms: MAX_EXTENSION_MS,
            ..call.clone()
        })
    }
}

/// Returns the result of the probe after the stop of whatever it has found.
pub(super) async fn stop(
    agent_env: &AgentEnvironment,
    call: Invocation,
    probe: Outcome,
    cancel: impl Future<Output = ()>,
) -> Outcome {
    let is_ok = |it: &Outcome| it.status == ExecStatus::Done && it.rc == OcfExit::OK;
    if !is_ok(&probe) {
        return probe;
    }
    let resource = call.rsc.clone();
    tracing::warn!(%resource, "stopping a copy of {resource} that the cluster has not started: another node runs it");
    match is_ok(&super::run_agent(agent_env, call, None, None, cancel).await) {
        true => Outcome::done(OcfExit::NOT_RUNNING.0),
        false => probe,
    }
}
