//! The drop-in of a managed unit. It disables automatic restarts, and keeps systemd from stopping
//! the unit at shutdown before the cluster does.
//!
//! Units are ordered before [`TARGET`], and the target before the daemon. Ordering applies only
//! between units that both have a job, and the target has one only at shutdown. A direct ordering
//! would make a restart of the daemon wait for a unit's start, until the lease has expired.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::AgentEnvironment;
use super::bus::{self, ManagerProxy};

pub(super) const TARGET: &str = "systole-resources.target";

const TARGET_TEXT: &str = "[Unit]\nDescription=Cluster Controlled Units\n\
    Before=pacemaker.service pacemaker_remote.service systole.service systole-remote.service\n";

pub(super) fn path(agent_env: &AgentEnvironment, unit: &str) -> PathBuf {
    let directory = agent_env.units.join(format!("{unit}.d"));
    directory.join("50-pacemaker.conf")
}

fn text(unit: &str) -> String {
    let mut text = format!("[Unit]\nDescription=Cluster Controlled {unit}\nBefore={TARGET}\n");
    if unit.ends_with(".service") {
        text.push_str("\n[Service]\nRestart=no\n");
    }
    text
}

pub(super) fn exists(agent_env: &AgentEnvironment, unit: &str) -> bool {
    path(agent_env, unit).exists()
}

/// Writes a unit's drop-in and the target. Returns whether a file has changed.
pub(super) fn write(agent_env: &AgentEnvironment, unit: &str) -> bool {
    let files = [
        (agent_env.units.join(TARGET), TARGET_TEXT.to_owned()),
        (path(agent_env, unit), text(unit)),
    ];
    let mut has_changed = false;
    for (file, text) in files {
        has_changed |= replace(&file, &text, unit).unwrap_or_else(|error| {
            tracing::error!(
                path = %file.display(),
                %error,
                "failed to write {}: {error}; systemd may restart or stop {unit} by itself",
                file.display()
            );
            // The unit's start depends on the file, and an empty one fits into a full `/run`.
            let _ = fs::File::create_new(&file);
            false
        });
    }
    has_changed
}

/// Replaces a file atomically, because another action may be reloading systemd.
pub(super) fn replace(file: &Path, text: &str, unit: &str) -> io::Result<bool> {
    if fs::read_to_string(file).is_ok_and(|old| old == text) {
        return Ok(false);
    }
    file.parent().map_or(Ok(()), fs::create_dir_all)?;
    let temporary = file.with_file_name(format!(".{unit}.new"));
    fs::write(&temporary, text)?;
    fs::rename(temporary, file).map(|()| true)
}

/// Removes a unit's drop-in. Returns whether it had one.
pub(super) fn remove(agent_env: &AgentEnvironment, unit: &str) -> bool {
    let file = path(agent_env, unit);
    let is_removed = fs::remove_file(&file).is_ok();
    // The directory may contain other drop-ins.
    let _ = file.parent().map(fs::remove_dir);
    is_removed
}

/// Starts the target unless it is active. A refusal affects only the order at shutdown.
pub(super) async fn start_target(manager: &ManagerProxy<'static>) -> zbus::Result<()> {
    if manager.unit(TARGET).await?.active_state().await? == "active" {
        return Ok(());
    }
    // In another mode, the job would wait for the units that are starting.
    match manager.start_unit(TARGET, "ignore-dependencies").await {
        Err(error) if !bus::is_transient(&error) => {
            tracing::warn!(
                %error,
                "failed to start {TARGET}: {error}; at shutdown, systemd may stop managed units \
                 before the cluster does"
            );
            Ok(())
        }
        result => result.map(drop),
    }
}

/// Whether a drop-in makes a unit's job wait for the daemon to stop, which waits for the job.
pub(super) async fn blocks_job(manager: &ManagerProxy<'static>) -> zbus::Result<bool> {
    let target = manager.unit(TARGET).await?;
    Ok(target.active_state().await? == "active" && target.has_job().await?)
}
