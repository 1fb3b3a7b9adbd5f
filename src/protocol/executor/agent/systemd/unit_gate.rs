//! Keeps a resource's unit and its parts from starting without a permit, also if they are enabled.
//!
//! The drop-ins survive a reboot, and the permit does not. A managed unit has one from the cluster's
//! start, or its discovery of the running unit, until its stop. An unmanaged one gets it on every node
//! once the boot has skipped it, so that the administrator can start it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::bus::{ManagerProxy, RETRY_DELAY, optional};
use super::parts::{Parts, instance_template};
use super::permit::{self, UnitFiles};
use super::{AgentEnvironment, drop_in, is_inactive, is_valid_name, start_enabled, unit_name};

/// Where systemd reads the administrator's units.
pub const SYSTEM_UNITS: &str = "/etc/systemd/system";
/// The packages remove the files with this name.
const FILE_NAME: &str = "50-systole-managed.conf";
/// Exists while the daemon starts at boot.
const DAEMON_LINK: &str = "/etc/systemd/system/multi-user.target.wants/systole.service";
/// The setting that names the resource's unit. systemd ignores those that begin with `X-`.
const OWNER_KEY: &str = "X-SystoleOwner";
/// Is set while an unmanaged unit runs on this node, so that the daemon starts it again after a boot.
const RESUMES_KEY: &str = "X-SystoleResumes";

/// The full names of the units in the configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ExclusiveUnits {
    /// Those that may run on one node only, and that the cluster manages on this one.
    pub managed: BTreeSet<String>,
    /// The same for the units of init scripts, which a remote node of the last release must not gate.
    pub scripts: BTreeSet<String>,
    /// Those of either kind that are unmanaged or in maintenance.
    pub unmanaged: BTreeSet<String>,
    /// The unmanaged ones that another node owns.
    pub elsewhere: BTreeSet<String>,
    /// The units that may run on any number of nodes.
    pub others: BTreeSet<String>,
}

fn path(directory: &Path, unit: &str) -> PathBuf {
    directory.join(format!("{unit}.d")).join(FILE_NAME)
}

/// Returns a setting of a unit's gate.
fn setting(unit: &str, key: &str) -> Option<String> {
    let text = fs::read_to_string(path(Path::new(SYSTEM_UNITS), unit)).ok()?;
    let mut settings = text.lines().filter_map(|it| it.split_once('='));
    settings.find(|it| it.0 == key).map(|it| it.1.to_owned())
}

/// Whether this unit needs a permit.
pub fn is_gated(unit: &str) -> bool {
    path(Path::new(SYSTEM_UNITS), unit).exists()
}

/// Gates exactly these units. Permits change only if the units are those of the current
/// configuration, as `is_current` says. Returns false if one still waits for the boot to skip its unit.
///
/// # Errors
/// Fails if a file cannot be changed or systemd does not respond.
pub async fn set_gated(
    agent_env: &AgentEnvironment,
    units: &ExclusiveUnits,
    is_current: bool,
) -> io::Result<bool> {
    let exclusive = &(&units.managed | &units.scripts) | &units.unmanaged;
    let mut configured = &exclusive | &units.others;
    if configured.is_empty() {
        return write_gates(agent_env, BTreeMap::new(), &configured)
            .await
            .map(|()| true);
    }
    let manager = ManagerProxy::connect(agent_env)
        .await
        .map_err(io::Error::other)?;
    let mut gates = Vec::new();
    let read = async {
        for unit in configured.clone() {
            configured.extend(optional(manager.unit(&unit).await?.names().await)?);
        }
        permit::set_configured_units(agent_env, &configured);
        for unit in &exclusive {
            gates.push(Gate::read(agent_env, &manager, unit, units, &configured).await?);
        }
        zbus::Result::Ok(())
    };
    read.await.map_err(io::Error::other)?;
    let texts = gates.iter().flat_map(|it| it.texts.clone()).collect();
    write_gates(agent_env, texts, &configured).await?;
    let mut is_complete = true;
    for gate in gates.iter().filter(|_| is_current) {
        let files = UnitFiles::new(agent_env, gate.unit);
        if !units.unmanaged.contains(gate.unit) {
            files.end_by_hand();
            gate.stop_orphaned_parts(&manager, &files)
                .await
                .map_err(io::Error::other)?;
        } else if gate.is_starting && !files.is_known() {
            is_complete = false;
        } else {
            files.permit_by_hand()?;
            if gate.resumes {
                start_enabled(&manager, gate.parts.all.iter())
                    .await
                    .map_err(io::Error::other)?;
            }
        }
    }
    Ok(is_complete)
}

/// The gate of one resource.
struct Gate<'a> {
    unit: &'a str,
    parts: Parts,
    /// The drop-ins by unit.
    texts: Vec<(String, String)>,
    /// Whether an unmanaged part has a job.
    is_starting: bool,
    /// Whether it is unmanaged, ran here before the boot, and has not been taken over.
    resumes: bool,
}

impl<'a> Gate<'a> {
    /// Stops the parts that were started before the gate, on a node where their daemon does not run.
    async fn stop_orphaned_parts(
        &self,
        manager: &ManagerProxy<'static>,
        files: &UnitFiles<'_>,
    ) -> zbus::Result<()> {
        for part in self.parts.others().filter(|_| self.parts.all[0].is_daemon) {
            if !is_inactive(&manager.unit(&part.name).await?).await?
                && is_inactive(&manager.unit(self.unit).await?).await?
                && !files.permit().exists()
            {
                optional(manager.stop_unit(&part.name, "replace").await.map(drop))?;
            }
        }
        Ok(())
    }

    async fn read(
        agent_env: &AgentEnvironment,
        manager: &ManagerProxy<'static>,
        unit: &'a str,
        units: &ExclusiveUnits,
        configured: &BTreeSet<String>,
    ) -> zbus::Result<Self> {
        let parts = Parts::find(manager, unit, |it| configured.contains(it)).await?;
        let (files, is_unmanaged) = (
            UnitFiles::new(agent_env, unit),
            units.unmanaged.contains(unit),
        );
        let resumes = is_unmanaged
            && setting(unit, RESUMES_KEY).is_some()
            && !files.is_known()
            && !units.elsewhere.contains(unit);
        let (mut texts, mut is_starting) = (Vec::new(), false);
        for part in parts.all.iter().filter(|it| !it.is_template()) {
            let proxy = manager.unit(&part.name).await?;
            is_starting |= is_unmanaged && proxy.has_job().await?;
            // Ours must not join a unit's own alternative conditions.
            let conditions = optional(proxy.conditions().await)?;
            let has_alternatives = (conditions.iter())
                .any(|it| it.1 && it.3 != DAEMON_LINK && Path::new(&it.3) != files.permit());
            let mut text = text(
                unit,
                &files.permit(),
                !has_alternatives && Path::new(DAEMON_LINK).exists(),
            );
            if part.name == unit
                && is_unmanaged
                && (resumes || proxy.active_state().await? == "active")
            {
                text += &format!("{RESUMES_KEY}=true\n");
            }
            texts.push((part.name.clone(), text));
        }
        let has_no_resource = |it: &String| {
            !configured
                .iter()
                .any(|unit| unit.starts_with(it.trim_end_matches(".service")))
        };
        let template = instance_template(unit).filter(has_no_resource);
        texts.extend(template.map(|it| (it, text(unit, &files.permit(), false))));
        Ok(Self {
            unit,
            parts,
            texts,
            is_starting,
            resumes,
        })
    }
}

/// A start is skipped, so that a package's scripts succeed. Where the daemon has been disabled since,
/// as on a host that has left its cluster, it fails instead.
fn text(unit: &str, permit: &Path, notices_departure: bool) -> String {
    let permit = permit.display();
    let condition = match notices_departure {
        true => format!(
            "ConditionPathExists=|{permit}\nConditionPathExists=|!{DAEMON_LINK}\nAssertPathExists={permit}"
        ),
        false => format!("ConditionPathExists={permit}"),
    };
    format!(
        "# The cluster decides where this unit runs. To start it by hand, first run `crm resource unmanage`,\n\
         # or without quorum `systole release {unit}`. Systole removes this file with the resource.\n\
         [Unit]\n{condition}\n{OWNER_KEY}={unit}\n"
    )
}

async fn write_gates(
    agent_env: &AgentEnvironment,
    texts: BTreeMap<String, String>,
    configured: &BTreeSet<String>,
) -> io::Result<()> {
    permit::set_configured_units(agent_env, configured);
    let update = move || update_files(Path::new(SYSTEM_UNITS), &texts);
    if tokio::task::spawn_blocking(update).await?? {
        let manager = ManagerProxy::connect(agent_env).await;
        let reloaded = manager.map_err(io::Error::other)?.reload().await;
        reloaded.map_err(io::Error::other)?;
    }
    Ok(())
}

/// Lets the administrator start a resource's unit on this node, until the next boot or until the
/// daemon learns that the cluster manages it.
///
/// # Errors
/// Fails if the unit is not a resource's, or if the permit cannot be written.
pub fn release(agent_env: &AgentEnvironment, kind: &str) -> io::Result<String> {
    let name = unit_name(kind);
    let owner = is_valid_name(kind)
        .then(|| setting(&name, OWNER_KEY))
        .flatten();
    let unit = owner.ok_or_else(|| {
        io::Error::other(format!("the cluster does not control {name} on this node"))
    })?;
    UnitFiles::new(agent_env, &unit).permit_by_hand()?;
    Ok(unit)
}

/// Returns once systemd knows that a unit's gate is gone, which may be never.
///
/// # Errors
/// Fails if systemd does not respond.
pub async fn await_ungated(agent_env: &AgentEnvironment, unit: &str) -> zbus::Result<()> {
    while is_gated(unit) {
        tokio::time::sleep(RETRY_DELAY).await;
    }
    ManagerProxy::connect(agent_env).await?.reload().await
}

/// Starts a unit after [`await_ungated`].
///
/// # Errors
/// Fails if the unit does not become active.
pub async fn start_ungated(agent_env: &AgentEnvironment, unit: &str) -> io::Result<()> {
    let start = async {
        await_ungated(agent_env, unit).await?;
        let manager = ManagerProxy::connect(agent_env).await?;
        let _ = manager.reset_failed_unit(unit).await;
        manager.start_unit(unit, "replace").await?;
        let proxy = manager.unit(unit).await?;
        while proxy.has_job().await? {
            tokio::time::sleep(RETRY_DELAY).await;
        }
        is_inactive(&proxy).await
    };
    match start.await.map_err(io::Error::other)? {
        true => Err(io::Error::other(format!("see `systemctl status {unit}`"))),
        false => Ok(()),
    }
}

/// `texts` are the drop-ins by unit. Returns whether a file has changed.
fn update_files(directory: &Path, texts: &BTreeMap<String, String>) -> io::Result<bool> {
    let mut has_changed = false;
    for entry in fs::read_dir(directory)?.flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let released = name
            .strip_suffix(".d")
            .filter(|it| !texts.contains_key(*it));
        if let Some(file) = released
            .map(|it| path(directory, it))
            .filter(|it| it.exists())
        {
            fs::remove_file(file)?;
            // The directory may contain other drop-ins.
            let _ = fs::remove_dir(entry.path());
            has_changed = true;
        }
    }
    for (unit, text) in texts {
        let file = path(directory, unit);
        if drop_in::replace(&file, text, unit)? {
            // After a power cut, an empty file would let the unit start.
            fs::File::open(&file)?.sync_all()?;
            has_changed = true;
        }
    }
    Ok(has_changed)
}
