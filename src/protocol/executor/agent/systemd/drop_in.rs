//! The drop-in of a managed unit. It disables automatic restarts, gives a service a slice of its own,
//! and keeps systemd from stopping the unit at shutdown before the cluster does.
//!
//! Units are ordered before [`TARGET`], and the target before the daemon. Ordering applies only
//! between units that both have a job, and the target has one only at shutdown. A direct ordering
//! would make a restart of the daemon wait for a unit's start, until the lease has expired.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::AgentEnvironment;
use super::bus::{self, ManagerProxy};
use super::parts::{Part, Parts};
use super::scopes::timer_slack;

pub(super) const TARGET: &str = "systole-resources.target";

const TARGET_TEXT: &str = "[Unit]\nDescription=Cluster Controlled Units\n\
    Before=pacemaker.service pacemaker_remote.service systole.service systole-remote.service\n";

const FILE_NAME: &str = "50-pacemaker.conf";
/// Sorts after the administrator's drop-ins, whose settings it must override.
const LAST_FILE_NAME: &str = "zzz-systole.conf";

fn path(agent_env: &AgentEnvironment, unit: &str, file: &str) -> PathBuf {
    agent_env.units.join(format!("{unit}.d")).join(file)
}

/// The cluster notices and recovers only a failure of the resource's own unit.
fn service_text(Part { name, slice, .. }: &Part, is_own: bool) -> String {
    let mut text = format!("[Service]\nTimerSlackNSec={}\n", timer_slack(name));
    text.extend(is_own.then_some("Restart=no\n"));
    text.extend(slice.iter().map(|it| format!("Slice={it}\n")));
    text
}

/// Returns each drop-in's unit, file and text.
fn files<'a>(agent_env: &AgentEnvironment, parts: &'a Parts) -> Vec<(&'a str, PathBuf, String)> {
    let mut files = Vec::new();
    let mut add = |unit: &'a str, file, text| files.push((unit, path(agent_env, unit, file), text));
    for (at, part) in parts.all.iter().enumerate() {
        let name = &part.name;
        let text = format!("[Unit]\nDescription=Cluster Controlled {name}\nBefore={TARGET}\n");
        add(name, FILE_NAME, text);
        if name.ends_with(".service") {
            add(name, LAST_FILE_NAME, service_text(part, at == 0));
        }
        if let Some(slice) = part
            .slice
            .as_ref()
            .filter(|_| !part.slice_settings.is_empty())
        {
            add(
                slice,
                FILE_NAME,
                format!("[Slice]\n{}", part.slice_settings),
            );
        }
    }
    files
}

pub(super) fn exists(agent_env: &AgentEnvironment, unit: &str) -> bool {
    path(agent_env, unit, FILE_NAME).exists()
}

/// Writes the drop-ins of all parts, and the target. Returns whether a file has changed.
pub(super) fn write(agent_env: &AgentEnvironment, parts: &Parts) -> bool {
    let target = (TARGET, agent_env.units.join(TARGET), TARGET_TEXT.to_owned());
    let mut has_changed = false;
    for (unit, file, text) in files(agent_env, parts).into_iter().chain([target]) {
        has_changed |= replace(&file, &text, &parts.all[0].name).unwrap_or_else(|error| {
            tracing::error!(
                path = %file.display(),
                %error,
                "failed to write {}: {error}; systemd may restart or stop {unit} by itself",
                file.display()
            );
            // The file also marks the unit as the cluster's, and an empty one fits into a full `/run`.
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

/// Removes the drop-ins of all parts. Returns whether there was one.
pub(super) fn remove(agent_env: &AgentEnvironment, parts: &Parts) -> bool {
    let mut is_removed = false;
    for (_, file, _) in files(agent_env, parts) {
        is_removed |= fs::remove_file(&file).is_ok();
        // The directory may contain other drop-ins.
        let _ = file.parent().map(fs::remove_dir);
    }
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
