//! Keeps a managed unit from starting anywhere but where the cluster starts it, also if it is enabled.
//!
//! A drop-in that survives reboots makes the unit's start depend on the drop-in in `/run`, which
//! exists only from the cluster's start, or its discovery of the running unit, until its stop.
//! An unmanaged service may be started by hand, but starts at boot only on a node where it was active.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::bus::ManagerProxy;
use super::{AgentEnvironment, drop_in};

/// Where systemd reads the administrator's units.
pub const SYSTEM_UNITS: &str = "/etc/systemd/system";
/// The packages remove the files with this name.
const FILE_NAME: &str = "50-systole-managed.conf";

/// The full names of the units that may run on one node only.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExclusiveUnits {
    /// Those that the cluster manages on this node.
    pub managed: BTreeSet<String>,
    /// Those that are unmanaged or in maintenance.
    pub unmanaged: BTreeSet<String>,
}

fn path(directory: &Path, unit: &str) -> PathBuf {
    directory.join(format!("{unit}.d")).join(FILE_NAME)
}

/// Whether this unit is kept from starting at boot.
pub fn is_gated(unit: &str) -> bool {
    path(Path::new(SYSTEM_UNITS), unit).exists()
}

/// Gates exactly these units.
///
/// # Errors
/// Fails if a file cannot be changed or systemd cannot be reloaded.
pub async fn set_gated(agent_env: &AgentEnvironment, units: &ExclusiveUnits) -> io::Result<()> {
    let mut texts = BTreeMap::new();
    for unit in &units.managed {
        texts.insert(unit.clone(), managed_text(&drop_in::path(agent_env, unit)));
    }
    for unit in units.unmanaged.iter().filter(|it| it.ends_with(".service")) {
        let state = is_inactive(agent_env, unit).await;
        if state.unwrap_or_else(|_| is_gated(unit)) {
            let text = || unmanaged_text(&drop_in::path(agent_env, unit));
            texts.entry(unit.clone()).or_insert_with(text);
        }
    }
    let update = move || update_files(Path::new(SYSTEM_UNITS), &texts);
    if tokio::task::spawn_blocking(update).await?? {
        let manager = ManagerProxy::connect(agent_env).await;
        let reloaded = manager.map_err(io::Error::other)?.reload().await;
        reloaded.map_err(io::Error::other)?;
    }
    Ok(())
}

async fn is_inactive(agent_env: &AgentEnvironment, unit: &str) -> zbus::Result<bool> {
    let unit = ManagerProxy::connect(agent_env).await?.unit(unit).await?;
    Ok(matches!(
        &*unit.active_state().await?,
        "inactive" | "failed"
    ))
}

const REMOVAL_NOTE: &str = "# Systole removes this file with the resource.\n\
                            # On a host that has left its cluster, delete it yourself.\n";

fn managed_text(permit: &Path) -> String {
    format!(
        "# The cluster decides where this unit runs. To start it by hand, first run\n\
         # `crm resource unmanage`.\n{REMOVAL_NOTE}[Unit]\nConditionPathExists={}\n",
        permit.display()
    )
}

/// systemd has no built-in condition for the end of the boot.
fn unmanaged_text(permit: &Path) -> String {
    format!(
        "# This unit may be running on another node, so it does not start at boot.\n\
         {REMOVAL_NOTE}[Service]\nExecCondition=+/bin/sh -c 'test -e \"{}\" || \
         ! systemctl is-system-running | grep -qx -e initializing -e starting'\n",
        permit.display()
    )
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
        has_changed |= drop_in::replace(&path(directory, unit), text, unit)?;
    }
    Ok(has_changed)
}
