//! Stops a unit with all its parts, and proves that they have ended.

use std::collections::BTreeSet;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use super::bus::{self, ManagerProxy, UnitProxy, optional};
use super::parts::{Part, Parts};
use super::{UnitAction, UnitActivity, is_idle_program, is_inactive, load_error, read_state};
use crate::clock::Mono;
use crate::executor::types::Outcome;
use crate::process::ControlGroup;
use crate::terms::{ExecStatus, OcfExit};

/// Processes that a stop has left behind are killed this long before its timeout.
const KILL_MARGIN: Duration = Duration::from_secs(3);

/// What ran when the stop began.
#[derive(Debug)]
pub(super) struct Stopping {
    parts: Parts,
    /// The active services whose stop commands end something outside their cgroups.
    controllers: Vec<String>,
    /// The units to which systemd spreads the stop.
    dependents: Vec<String>,
}

impl UnitAction<'_> {
    pub(super) async fn stop(
        &mut self,
        manager: &ManagerProxy<'static>,
        unit: &UnitProxy<'_>,
    ) -> zbus::Result<Outcome> {
        // A restart that is in progress, as in a package upgrade, then only stops.
        self.files().revoke();
        if self.stopping.is_none() {
            self.stopping = Some(self.survey(manager, unit).await?);
        }
        // An active unit stays active when its unit file is broken or removed. The unit can still be stopped.
        let is_absent = load_error(unit, self.unit).await?.is_some() && is_inactive(unit).await?;
        let is_stopping = unit.has_job().await? && read_state(unit).await?.1 == "deactivating";
        let others = Vec::from_iter(
            self.stopping
                .iter()
                .flat_map(|it| it.parts.others().cloned()),
        );
        for trigger in others.iter().filter(|it| it.is_trigger()) {
            optional(manager.stop_unit(&trigger.name, "replace").await.map(drop))?;
        }
        if !is_absent && (!is_stopping || self.job.is_some()) {
            match self.run_job(manager, unit, "stop").await {
                Ok(outcome) if outcome.rc != OcfExit::OK => return Ok(outcome),
                // systemd refuses some stops, such as with `RefuseManualStop`, in any state.
                Err(error) if bus::is_transient(&error) || !is_inactive(unit).await? => {
                    return Err(error);
                }
                _ => {}
            }
        }
        let real_name = self
            .stopping
            .as_ref()
            .and_then(|it| it.parts.real_name.as_deref());
        let names = std::iter::once(self.unit).chain(real_name);
        let names = names.chain(others.iter().map(|it| it.name.as_str()));
        end_all(manager, &Vec::from_iter(names)).await?;
        let Some(stopping) = &self.stopping else {
            return Ok(Outcome::done(0));
        };
        await_dependents(manager, stopping.dependents.clone()).await?;
        let mut failure = None;
        for name in &stopping.controllers {
            if manager.unit(name).await?.has_failed_to_stop().await? {
                // Only later probes need the file.
                let _ = self.files().touch(self.files().failed_stop());
                failure = Some(failed_stop_outcome(name));
            }
        }
        if !self.is_clone() {
            let limit = Duration::from_millis(self.deadline.since(Mono::now()));
            end_leftovers(&stopping.parts.cgroups(), limit.saturating_sub(KILL_MARGIN)).await;
        }
        if failure.is_none() {
            failure = self.failed_stop(manager, &stopping.parts).await?;
        }
        Ok(failure.unwrap_or(Outcome::done(0)))
    }

    async fn survey(
        &self,
        manager: &ManagerProxy<'static>,
        unit: &UnitProxy<'_>,
    ) -> zbus::Result<Stopping> {
        // A name that no longer loads leads to none of what runs.
        let is_loaded = load_error(unit, self.unit).await?.is_none();
        let parts = match self.files().parts().filter(|_| !is_loaded) {
            Some(recorded) => recorded,
            None => self.find_parts(manager).await?,
        };
        let mut controllers = Vec::new();
        for part in parts
            .all
            .iter()
            .filter(|it| it.name.ends_with(".service") && !it.is_template())
        {
            let state = read_state(&manager.unit(&part.name).await?).await?.0;
            if state == UnitActivity::Active && controls_others(part) {
                controllers.push(part.name.clone());
            }
        }
        Ok(Stopping {
            parts,
            controllers,
            dependents: unit.dependents().await,
        })
    }

    /// Returns the failure of an earlier stop command, for as long as systemd remembers it.
    pub(super) async fn failed_stop(
        &self,
        manager: &ManagerProxy<'static>,
        parts: &Parts,
    ) -> zbus::Result<Option<Outcome>> {
        let marker = self.files().failed_stop();
        for Part { name, .. } in parts
            .all
            .iter()
            .filter(|it| marker.exists() && !it.is_template())
        {
            if read_state(&manager.unit(name).await?).await?.1 == "failed" {
                return Ok(Some(failed_stop_outcome(name)));
            }
        }
        let _ = std::fs::remove_file(marker);
        Ok(None)
    }
}

fn failed_stop_outcome(name: &str) -> Outcome {
    let reason = format!(
        "the stop command of {name} has failed, so its service may still run: end it, then run \
         `systemctl reset-failed {name}` and `crm resource cleanup`"
    );
    Outcome::failed(ExecStatus::Error, OcfExit::ERROR, reason)
}

/// Whether the end of a service's own processes says nothing about what it has started.
fn controls_others(part: &Part) -> bool {
    let alone = Parts {
        all: vec![part.clone()],
        ..Parts::default()
    };
    let cgroups = alone.cgroups();
    let pids = cgroups.iter().flat_map(ControlGroup::all_pids);
    let names =
        Vec::from_iter(pids.flat_map(|pid| std::fs::read_to_string(format!("/proc/{pid}/comm"))));
    // Any new process on the host can cause a doubt, so that alone must not get the node fenced.
    // A server that a command has left in the cgroup may have died since.
    let held_service = cgroups.iter().find_map(ControlGroup::verdict);
    let has_server = names.iter().any(|it| !is_idle_program(it.trim_end()));
    !held_service.unwrap_or(part.is_daemon) && !has_server
        || names
            .iter()
            .any(|it| ControlGroup::is_delegating_client(it.trim_end()))
}

/// Waits until these units are inactive, and stops those that nothing is stopping.
async fn end_all(manager: &ManagerProxy<'static>, names: &[&str]) -> zbus::Result<()> {
    loop {
        let mut has_ended = true;
        for name in names {
            let unit = manager.unit(name).await?;
            if is_inactive(&unit).await? {
                continue;
            }
            has_ended = false;
            if read_state(&unit).await?.1 != "deactivating" {
                manager.stop_unit(name, "replace").await?;
            }
        }
        if has_ended {
            return Ok(());
        }
        tokio::time::sleep(bus::RETRY_DELAY / 4).await;
    }
}

/// Waits for the units to which a stop has spread. Their jobs can outlast the one that caused them.
async fn await_dependents(
    manager: &ManagerProxy<'static>,
    mut names: Vec<String>,
) -> zbus::Result<()> {
    let mut seen = BTreeSet::new();
    while let Some(name) = names.pop() {
        if !seen.insert(name.clone()) {
            continue;
        }
        let unit = manager.unit(&name).await?;
        names.extend(unit.dependents().await);
        while unit.has_job().await? && read_state(&unit).await?.0 != UnitActivity::Inactive {
            tokio::time::sleep(bus::RETRY_DELAY).await;
        }
    }
    Ok(())
}

/// Ends the processes that systemd has left running, as it does with `KillMode=process`.
async fn end_leftovers(cgroups: &[ControlGroup], patience: Duration) {
    let has_ended = async || {
        while cgroups.iter().any(ControlGroup::is_populated) {
            tokio::time::sleep(bus::RETRY_DELAY / 4).await;
        }
    };
    for pid in cgroups
        .iter()
        .flat_map(ControlGroup::all_pids)
        .filter_map(Pid::from_raw)
    {
        let _ = kill_process(pid, Signal::TERM);
    }
    if tokio::time::timeout(patience, has_ended()).await.is_err() {
        cgroups.iter().for_each(|it| drop(it.kill()));
        has_ended().await;
    }
}
