//! Installs the permit and the drop-ins for managed units that the cluster found running, as after a migration.
//! This is a task of its own, so that no monitor waits for a reload and many units share one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::bus::{self, ManagerProxy};
use super::parts::Parts;
use super::permit::UnitFiles;
use super::{AgentEnvironment, scopes, unit_name};
use crate::executor::types::{Invocation, Outcome};
use crate::process::ControlGroup;
use crate::terms::{ExecStatus, OcfExit, RscId, Verb};

const RETRY_DELAY: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
struct Units {
    /// The units that a monitor has found active since their last start or stop.
    active: BTreeMap<RscId, ActiveUnit>,
    /// `None` on a node without stop rules, such as a remote node.
    managed: Option<BTreeSet<RscId>>,
}

#[derive(Debug, PartialEq, Eq)]
struct ActiveUnit {
    name: String,
    /// Whether the monitor suggests that the resource is managed: only probes run in maintenance.
    seems_managed: bool,
}

impl Units {
    fn wanted(&self) -> impl Iterator<Item = &str> {
        let wanted = self.active.iter().filter(|(rsc, unit)| {
            (self.managed.as_ref()).map_or(unit.seems_managed, |all| all.contains(rsc.base()))
        });
        wanted.map(|(_, unit)| unit.name.as_str())
    }
}

/// Handle to the task, which ends when all handles are dropped.
#[derive(Debug, Clone)]
pub struct UnitAdopter(watch::Sender<Units>);

impl UnitAdopter {
    /// Starts the task that adopts units.
    pub fn spawn(agent_env: Arc<AgentEnvironment>) -> Self {
        let (sender, units) = watch::channel(Units::default());
        tokio::spawn(run(agent_env, units));
        Self(sender)
    }

    /// Sets the managed resources, without instance numbers.
    pub fn set_managed(&self, managed: BTreeSet<RscId>) {
        self.0.send_if_modified(|units| {
            units.managed.replace(managed) != units.managed && !units.active.is_empty()
        });
    }

    /// Whether the cluster manages this resource, which need not be a unit.
    pub fn is_managed(&self, rsc: &RscId) -> bool {
        (self.0.borrow().managed.as_ref()).is_none_or(|all| all.contains(rsc.base()))
    }

    /// Call this before an action. A start or stop handles the drop-in itself.
    pub fn begin(&self, call: &Invocation) {
        if call.task != Verb::Monitor {
            (self.0).send_if_modified(|units| units.active.remove(&call.rsc).is_some());
        }
    }

    /// Call this after an action on a unit, before the resource's next one begins.
    pub fn end(&self, call: &Invocation, outcome: &Outcome) {
        let is_active = outcome.status == ExecStatus::Done && outcome.rc == OcfExit::OK;
        if call.task != Verb::Monitor || !is_active {
            (self.0).send_if_modified(|units| units.active.remove(&call.rsc).is_some());
            return;
        }
        let meta = |name: &str| {
            let mut params = call.params.iter();
            let found = params.find(|(key, _)| key.strip_prefix("CRM_meta_") == Some(name));
            found.map(|(_, value)| value.as_str())
        };
        let unit = ActiveUnit {
            name: unit_name(&call.agent.kind),
            seems_managed: meta("interval").is_some_and(|ms| ms != "0")
                && meta("is_managed").and_then(crate::terms::text::boolean) != Some(false),
        };
        self.0.send_if_modified(|units| {
            let old = units.active.insert(call.rsc.clone(), unit);
            old.as_ref() != units.active.get(&call.rsc)
        });
    }
}

async fn run(agent_env: Arc<AgentEnvironment>, mut units: watch::Receiver<Units>) {
    while units.changed().await.is_ok() {
        let mut adopted = Vec::new();
        // The borrow delays `begin`, so nothing is written after a unit's stop has begun.
        for unit in units.borrow_and_update().wanted() {
            let files = UnitFiles::new(&agent_env, unit);
            let parts = files.parts().unwrap_or_else(|| Parts::only(unit));
            adopted.extend(files.grant(&parts).then_some(parts));
        }
        for part in adopted.iter().flat_map(|it| &it.all) {
            if let Some(cgroup) = part.cgroup.as_deref().and_then(ControlGroup::find) {
                scopes::mark(&part.name, &cgroup);
            }
        }
        while !adopted.is_empty()
            && let Err(error) = load(&agent_env, &adopted).await
        {
            if !bus::is_transient(&error) {
                tracing::warn!(
                    %error,
                    "failed to load the drop-ins of managed units: {error}; run `systemctl \
                     daemon-reload`"
                );
                break;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

async fn load(agent_env: &AgentEnvironment, adopted: &[Parts]) -> zbus::Result<()> {
    let manager = ManagerProxy::connect(agent_env).await?;
    manager.reload().await?;
    for parts in adopted {
        super::load(&manager, parts).await?;
    }
    Ok(())
}
