//! Records the cgroup of each running service, so that it can be killed while systemd serves no
//! requests, as during a reload. The record is a symbolic link in `/run`.

use std::fs;
use std::path::PathBuf;

use rustix::fs::Access;

use super::{AgentEnvironment, drop_in, unit_name};
use crate::process::ControlGroup;
use crate::terms::{AgentName, Standard};

/// The directory of the links, in the unit directory. systemd ignores hidden files.
const DIRECTORY: &str = ".systole-cgroups";

fn link_path(agent_env: &AgentEnvironment, unit: &str) -> PathBuf {
    agent_env.units.join(DIRECTORY).join(unit)
}

/// Records the `ControlGroup` property of a unit, if this process may kill that cgroup.
pub(super) fn record(agent_env: &AgentEnvironment, unit: &str, control_group: &str) {
    let is_writable = |group: &ControlGroup| {
        rustix::fs::access(group.path().join("cgroup.procs"), Access::WRITE_OK).is_ok()
    };
    // An empty property would name the root of the hierarchy.
    let group = ControlGroup::find(control_group)
        .filter(|group| control_group.ends_with(".service") && is_writable(group));
    let link = link_path(agent_env, unit);
    if fs::read_link(&link).ok().as_deref() == group.as_ref().map(ControlGroup::path) {
        return;
    }
    forget(agent_env, unit);
    if let Some(group) = group {
        // Without the link, the unit counts as not contained.
        let _ = fs::create_dir_all(agent_env.units.join(DIRECTORY));
        let _ = std::os::unix::fs::symlink(group.path(), link);
    }
}

pub(super) fn forget(agent_env: &AgentEnvironment, unit: &str) {
    let _ = fs::remove_file(link_path(agent_env, unit));
}

/// Returns the cgroup whose kill stops the unit. Without the drop-in, systemd might restart it.
pub fn containing_cgroup(agent_env: &AgentEnvironment, unit: &str) -> Option<PathBuf> {
    let path = fs::read_link(link_path(agent_env, unit)).ok();
    path.filter(|_| drop_in::exists(agent_env, unit))
}

/// Kills the processes of a unit without asking systemd. Does nothing for other agents, or if the
/// unit's cgroup is unknown. Touches no disk.
#[doc(hidden)]
pub fn kill_cgroup(agent_env: &AgentEnvironment, agent: &AgentName) {
    if matches!(agent.standard(), Standard::Systemd | Standard::Service)
        && let Ok(path) = fs::read_link(link_path(agent_env, &unit_name(&agent.kind)))
    {
        // The action `kill` reports what is left.
        let _ = ControlGroup::at(path).kill();
    }
}
