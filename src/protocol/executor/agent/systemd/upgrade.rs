//! Some packages stop their service while they are unpacked, and start it afterwards. A recovery
//! in between would run a half-installed server, beside the scripts that migrate its data.

use std::fs::File;
use std::time::Duration;

use rustix::process::{Flock, FlockType, fcntl_getlk};

use super::bus::ManagerProxy;
use super::parts::Parts;
use super::permit::UnitFiles;
use super::{AgentEnvironment, read_state, unit_of};
use crate::executor::types::Invocation;

/// apt holds this lock for its whole run, and so does dpkg alone.
const LOCK: &str = "/var/lib/dpkg/lock-frontend";
/// A package may wait for an answer that nobody gives.
const MAX_WAIT: Duration = Duration::from_mins(5);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

fn is_installing() -> bool {
    let holder = |it| fcntl_getlk(it, &Flock::from(FlockType::WriteLock)).ok()?;
    File::open(LOCK).ok().and_then(holder).is_some()
}

/// Whether the unit or one of its daemons is not active, and none has failed.
async fn is_interrupted(agent_env: &AgentEnvironment, unit: &str) -> zbus::Result<bool> {
    let manager = ManagerProxy::connect(agent_env).await?;
    let parts = UnitFiles::new(agent_env, unit).parts();
    let parts = parts.unwrap_or_else(|| Parts::only(unit));
    let daemons = parts.others().filter(|it| it.is_daemon && !it.is_triggered);
    let mut states = Vec::new();
    for part in Vec::from_iter(parts.all.first().into_iter().chain(daemons)) {
        states.push(read_state(&manager.unit(&part.name).await?).await?.1);
    }
    Ok(states.iter().any(|it| it != "active") && states.iter().all(|it| it != "failed"))
}

/// Waits while a package upgrade keeps the unit of a monitor stopped. Returns whether it has waited.
pub async fn await_upgrade(agent_env: &AgentEnvironment, call: &Invocation) -> bool {
    let Some(unit) = unit_of(agent_env, &call.agent) else {
        return false;
    };
    let mut has_waited = false;
    let wait = async {
        // A package may restart systemd too.
        while is_installing() && (is_interrupted(agent_env, &unit).await).unwrap_or(has_waited) {
            if !std::mem::replace(&mut has_waited, true) {
                tracing::warn!(resource = %call.rsc, "{unit} has stopped during a package upgrade; waiting for the package to start it");
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let _ = tokio::time::timeout(MAX_WAIT, wait).await;
    has_waited
}
