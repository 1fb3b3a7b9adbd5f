//! The scopes into which `su`, `systemd-run --scope` and container runtimes move a service's processes.
//!
//! Nothing links such a scope to its origin. So each managed service gets a timer slack of its own,
//! which its processes inherit and PAM leaves alone.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use crate::process::ControlGroup;

/// Where logind describes its sessions.
const SESSIONS: &str = "/run/systemd/sessions";
const DEFAULT_SLACK_NS: u32 = 50_000;

/// Returns a service's timer slack in nanoseconds, a little above the default.
pub(super) fn timer_slack(unit: &str) -> u32 {
    let hash = (unit.bytes()).fold(0_u32, |hash, it| {
        hash.wrapping_mul(31).wrapping_add(it.into())
    });
    DEFAULT_SLACK_NS + 1 + hash % 49_999
}

/// Returns the cgroups, relative to the root, of the sessions that run a command as another user.
pub fn user_change_sessions() -> BTreeSet<String> {
    let read = |entry: fs::DirEntry| {
        // The other files are pipes.
        let file = Some(entry.path()).filter(|it| it.extension().is_none())?;
        let text = fs::read_to_string(file).ok()?;
        let fields = BTreeMap::from_iter(text.lines().filter_map(|it| it.split_once('=')));
        let program = fields.get("SERVICE")?.split('-').next()?;
        let (user, scope) = (fields.get("UID")?, fields.get("SCOPE")?);
        (["su", "sudo", "runuser"].contains(&program))
            .then(|| format!("/user.slice/user-{user}.slice/{scope}"))
    };
    let entries = fs::read_dir(SESSIONS).into_iter().flatten().flatten();
    entries.filter_map(read).collect()
}

/// Returns the scopes outside the users' slices. Virtual machines outlast the daemon that has started them.
fn system_scopes() -> impl Iterator<Item = ControlGroup> {
    let slices = ["system.slice", "machine.slice"]
        .into_iter()
        .filter_map(ControlGroup::find);
    let entries = slices.flat_map(|it| fs::read_dir(it.path()).into_iter().flatten().flatten());
    let is_scope = |name: &str| name.ends_with(".scope") && !name.starts_with("machine-");
    entries
        .filter(move |it| it.file_name().to_str().is_some_and(is_scope))
        .map(|it| ControlGroup::at(it.path()))
}

fn scopes() -> impl Iterator<Item = ControlGroup> {
    let sessions = user_change_sessions().into_iter();
    (sessions.filter_map(|it| ControlGroup::find(&it))).chain(system_scopes())
}

fn slack_of(task: i32) -> Option<u32> {
    let text = fs::read_to_string(format!("/proc/{task}/timerslack_ns")).ok()?;
    text.trim().parse().ok()
}

fn parent_of(pid: i32) -> Option<i32> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let parent = status.lines().find_map(|it| it.strip_prefix("PPid:"))?;
    parent.trim().parse().ok()
}

/// Marks a service that was started without its drop-in, and the scopes that hold a child of it.
pub(super) fn mark(unit: &str, cgroup: &ControlGroup) {
    let own = cgroup.all_pids();
    let is_child = |pid: &i32| parent_of(*pid).is_some_and(|it| own.contains(&it));
    let moved = scopes()
        .map(|it| it.all_pids())
        .filter(|it| it.iter().any(is_child));
    let tasks = (moved.flatten().chain(own.iter().copied()))
        .flat_map(|pid| fs::read_dir(format!("/proc/{pid}/task")))
        .flat_map(Iterator::flatten)
        .filter_map(|it| it.file_name().to_str()?.parse().ok());
    for task in tasks.filter(|it| slack_of(*it) == Some(DEFAULT_SLACK_NS)) {
        // It may have exited.
        let _ = fs::write(
            format!("/proc/{task}/timerslack_ns"),
            timer_slack(unit).to_string(),
        );
    }
}

/// Returns the scopes that these services have opened.
pub(super) fn opened_by<'a>(units: impl Iterator<Item = &'a str>) -> Vec<ControlGroup> {
    let slacks = BTreeSet::from_iter(units.map(timer_slack));
    let is_own = |pid: &i32| slack_of(*pid).is_some_and(|it| slacks.contains(&it));
    scopes()
        .filter(|it| it.all_pids().iter().any(is_own))
        .collect()
}
