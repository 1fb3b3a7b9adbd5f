//! Keeps a managed unit from starting anywhere but where the cluster starts it, also if it is enabled.
//!
//! A drop-in that survives reboots makes the unit's start depend on the drop-in in `/run`, which
//! exists only from the cluster's start, or its discovery of the running unit, until its stop.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::bus::ManagerProxy;
use super::{AgentEnvironment, drop_in};

/// Where systemd reads the administrator's units.
pub const SYSTEM_UNITS: &str = "/etc/systemd/system";
/// The packages remove the files with this name.
const FILE_NAME: &str = "50-systole-managed.conf";

fn path(directory: &Path, unit: &str) -> PathBuf {
    directory.join(format!("{unit}.d")).join(FILE_NAME)
}

/// Whether only the cluster can start this unit.
pub fn is_gated(unit: &str) -> bool {
    path(Path::new(SYSTEM_UNITS), unit).exists()
}

/// Gates exactly these units.
///
/// # Errors
/// Fails if a file cannot be changed or systemd cannot be reloaded.
pub async fn set_gated(agent_env: &AgentEnvironment, units: &BTreeSet<String>) -> io::Result<()> {
    let (env, units) = (agent_env.clone(), units.clone());
    let update = move || update_files(&env, Path::new(SYSTEM_UNITS), &units);
    if tokio::task::spawn_blocking(update).await?? {
        let manager = ManagerProxy::connect(agent_env).await;
        let reloaded = manager.map_err(io::Error::other)?.reload().await;
        reloaded.map_err(io::Error::other)?;
    }
    Ok(())
}

/// Returns whether a file has changed.
fn update_files(
    agent_env: &AgentEnvironment,
    directory: &Path,
    units: &BTreeSet<String>,
) -> io::Result<bool> {
    let mut has_changed = false;
    for entry in fs::read_dir(directory)?.flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let released = name.strip_suffix(".d").filter(|it| !units.contains(*it));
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
    for unit in units {
        let text = format!(
            "# The cluster decides where this unit runs. To start it by hand, first run\n\
             # `crm resource unmanage`. Systole removes this file with the resource.\n\
             # On a host that has left its cluster, delete it yourself.\n\
             [Unit]\nConditionPathExists={}\n",
            drop_in::path(agent_env, unit).display()
        );
        has_changed |= drop_in::replace(&path(directory, unit), &text, unit)?;
    }
    Ok(has_changed)
}
