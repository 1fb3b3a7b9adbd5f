//! The copies of a unit that ran before it became a resource. They return if the addition fails.

use systole_cluster::readiness::{Fault, FaultKind, NodeFault};

use crate::executor::agent::AgentEnvironment;
use crate::executor::agent::systemd::{inspection, is_valid_name, unit_gate, unit_name};

pub(super) async fn find(
    agent_env: &AgentEnvironment,
    units: &[String],
) -> Result<Vec<Fault>, String> {
    let mut found = Vec::new();
    for unit in units.iter().filter(|it| is_valid_name(it)) {
        let active = inspection::active_parts(agent_env, unit).await;
        let mut active = active.map_err(|e| e.to_string())?;
        // A socket cannot start after its service.
        active.sort_by_key(|it| !it.ends_with(".socket"));
        found
            .extend((active.iter()).map(|it| Fault::new(FaultKind::StrayUnit, it, "it is active")));
    }
    Ok(found)
}

pub(super) async fn await_release(
    agent_env: &AgentEnvironment,
    kinds: &[String],
) -> Result<Vec<Fault>, String> {
    for kind in kinds.iter().filter(|it| is_valid_name(it)) {
        let released = unit_gate::await_ungated(agent_env, &unit_name(kind)).await;
        released.map_err(|e| e.to_string())?;
    }
    Ok(Vec::new())
}

/// Starts this node's copies, and returns a fault for each that fails.
pub(super) async fn restore(agent_env: &AgentEnvironment, copies: &[NodeFault]) -> Vec<Fault> {
    let own = copies.iter().filter(|it| it.0 == agent_env.node.as_str());
    let mut faults = Vec::new();
    for unit in own.map(|it| &it.1.subject).filter(|it| is_valid_name(it)) {
        if let Err(error) = unit_gate::start_ungated(agent_env, unit).await {
            faults.push(Fault::new(
                FaultKind::Prerequisite,
                unit,
                &error.to_string(),
            ));
        }
    }
    faults
}
