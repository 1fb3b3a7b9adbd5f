//! The unit of an init script. A boot and a package start that unit, and the script itself usually does too.

use std::time::Duration;

use super::bus::ManagerProxy;
use super::parts::Parts;
use super::permit::{UnitFiles, configured_units};
use super::{AgentEnvironment, load, release};
use crate::executor::types::{Invocation, Outcome};
use crate::terms::{ExecStatus, OcfExit, Verb};

/// The script runs also if systemd does not respond.
const PATIENCE: Duration = Duration::from_secs(5);

async fn record(
    agent_env: &AgentEnvironment,
    unit: &str,
) -> zbus::Result<(ManagerProxy<'static>, Parts)> {
    let (manager, configured) = (
        ManagerProxy::connect(agent_env).await?,
        configured_units(agent_env),
    );
    let parts = Parts::find(&manager, unit, |it| configured.contains(it)).await?;
    UnitFiles::new(agent_env, unit).record(&parts);
    Ok((manager, parts))
}

/// Call this before an action of the script.
pub async fn begin(agent_env: &AgentEnvironment, unit: &str, call: &Invocation) {
    let files = UnitFiles::new(agent_env, unit);
    match call.task {
        Verb::Start => {
            files.grant(&Parts::only(unit));
            let prepare = async {
                let (manager, parts) = record(agent_env, unit).await?;
                files.grant(&parts);
                manager.reload().await?;
                load(&manager, &parts).await
            };
            let _ = tokio::time::timeout(PATIENCE, prepare).await;
        }
        Verb::Stop => files.revoke(),
        _ => {}
    }
}

/// Call this after it.
pub async fn end(agent_env: &AgentEnvironment, unit: &str, call: &Invocation, outcome: &Outcome) {
    let is_recorded = || UnitFiles::new(agent_env, unit).parts().is_some();
    let work = async {
        match (&call.task, outcome.rc) {
            _ if outcome.status != ExecStatus::Done => {}
            (Verb::Stop, OcfExit::OK) => release(agent_env, call, unit).await,
            (Verb::Monitor, OcfExit::NOT_RUNNING) if !call.is_recurring() => {
                release(agent_env, call, unit).await
            }
            (Verb::Monitor, OcfExit::OK) if !is_recorded() => drop(record(agent_env, unit).await),
            _ => {}
        }
    };
    let _ = tokio::time::timeout(PATIENCE, work).await;
}
