//! Makes a node eligible again when its link returns. During a link fault, the monitor and start
//! actions fail, so that the cluster bans the resource from this node and tries another. The ban
//! must not outlast the fault.
//!
//! ```text
//! monitor or start fails   writes NAME.fault
//! stop                     removes NAME.fault and starts a watcher, whose PID is in NAME.watcher
//! the link returns         the watcher cleans up the resource's failures on this node and exits
//! ```
//!
//! The stop action starts the watcher, because by then the cluster has recorded the failure.

use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::time::Duration;

use super::link::{self, LinkEvents};
use super::param::VrrpParams;
use super::{attribute, control};
use crate::net::link::RouteNetlink;
use crate::ocf::{self, Env};

/// Agent action that runs the watcher.
pub(super) const WATCH_ACTION: &str = "await-link";
/// Interval at which the watcher checks whether the interface has gained a source address and
/// whether a newer watcher has replaced it. Failed cleanups are retried at the same interval.
const RECHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum attempts to clean up the failures. The cleanup fails temporarily while the daemon
/// restarts, and permanently if the resource was deleted.
const MAX_CLEANUP_ATTEMPTS: u32 = 150;

fn state_file(env: &Env, extension: &str) -> PathBuf {
    control::socket_path(env).with_extension(extension)
}

/// Records that the current action fails because of a link.
pub(super) fn record_fault(env: &Env) {
    let path = state_file(env, "fault");
    // Ignore write errors: the action fails anyway. Without the file, an operator has to clean up
    // the failure manually.
    if let Some(dir) = path.parent() {
        let _ = fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(dir);
    }
    let _ = fs::write(path, "");
}

/// Whether an earlier action failed because of a link that has not returned since.
pub(super) fn is_waiting(env: &Env) -> bool {
    state_file(env, "watcher").exists()
}

/// Starts a watcher if a fault was recorded since the last stop.
///
/// # Errors
/// Fails if the process cannot be started.
pub(super) fn spawn_watcher(env: &Env) -> io::Result<()> {
    if fs::remove_file(state_file(env, "fault")).is_err() {
        return Ok(());
    }
    fs::write(state_file(env, "watcher"), "")?;
    let mut command = ocf::background_command("vrrp", &[WATCH_ACTION]);
    command.env_clear().envs(env).spawn().map(drop)
}

/// Waits for the link and cleans up the failures. Exits early if a newer watcher takes over.
///
/// # Errors
/// Fails if netlink or the state directory is unusable.
pub(super) async fn watch(env: &Env, param: &VrrpParams) -> io::Result<()> {
    let (pid_file, pid) = (state_file(env, "watcher"), std::process::id().to_string());
    fs::write(&pid_file, &pid)?;
    let events = LinkEvents::open()?;
    let netlink = RouteNetlink::connect().map_err(io::Error::other)?;
    loop {
        if fs::read_to_string(&pid_file).is_ok_and(|it| !it.is_empty() && it != pid) {
            return Ok(());
        }
        let snapshot = netlink.snapshot(None).await;
        if snapshot.is_ok_and(|snapshot| link::find_fault(param, &snapshot).is_none()) {
            break;
        }
        if let Ok(changed) = tokio::time::timeout(RECHECK_INTERVAL, events.changed()).await {
            changed?;
        }
    }
    let _ = fs::remove_file(pid_file);
    for _ in 0..MAX_CLEANUP_ATTEMPTS {
        if clean_up_failures(env).await.is_some() {
            break;
        }
        tokio::time::sleep(RECHECK_INTERVAL).await;
    }
    Ok(())
}

/// Clears the resource's failures on this node. Returns `None` if that fails.
async fn clean_up_failures(env: &Env) -> Option<()> {
    let output = attribute::run_tool(env, "crm_node", &["--name"]).await?;
    let (resource, node) = (attribute::base_name(env), output.stdout.text());
    let args = ["--cleanup", "--resource", resource, "--node", node.trim()];
    attribute::run_tool(env, "crm_resource", &args)
        .await
        .map(drop)
}
