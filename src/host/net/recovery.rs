//! Makes a node eligible again when its link returns. During a link fault, an address agent's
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
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::time::Duration;

use super::events::LinkEvents;
use super::link::RouteNetlink;
use super::types::NetworkSnapshot;
use crate::ocf::{self, Env, OcfError, run_tool};

/// Agent action that runs the watcher.
pub(crate) const WATCH_ACTION: &str = "await-link";
/// Environment variable that passes the interface of the recorded fault to the watcher.
const INTERFACE_VARIABLE: &str = "SYSTOLE_AWAITED_LINK";
/// Interval at which the watcher checks whether the interface has gained a source address and
/// whether a newer watcher has replaced it. Failed cleanups are retried at the same interval.
const RECHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum attempts to clean up the failures. The cleanup fails temporarily while the daemon
/// restarts, and permanently if the resource was deleted.
const MAX_CLEANUP_ATTEMPTS: u32 = 150;

/// The recovery of one resource from a link fault.
pub(crate) struct LinkRecovery<'e> {
    agent: &'static str,
    env: &'e Env,
}

impl<'e> LinkRecovery<'e> {
    /// Returns the recovery of the resource for which the built-in `agent` runs with `env`.
    pub(crate) fn new(agent: &'static str, env: &'e Env) -> Self {
        Self { agent, env }
    }

    fn instance(&self) -> &str {
        let instance = self.env.get("OCF_RESOURCE_INSTANCE");
        instance.map_or("default", String::as_str)
    }

    fn state_file(&self, extension: &str) -> PathBuf {
        ocf::state_dir(self.env).join(format!(
            "systole-{}/{}.{extension}",
            self.agent,
            self.instance()
        ))
    }

    /// Records that the current action fails because of a link. The watcher gets `interface`.
    pub(crate) fn record_fault(&self, interface: &str) {
        let path = self.state_file("fault");
        // Ignore write errors: the action fails anyway. Without the file, an operator has to clean
        // up the failure manually.
        if let Some(dir) = path.parent() {
            let _ = fs::DirBuilder::new()
                .recursive(true)
                .mode(0o700)
                .create(dir);
        }
        let _ = fs::write(path, interface);
    }

    /// Whether an earlier action failed because of a link that has not returned since.
    pub(crate) fn is_waiting(&self) -> bool {
        self.state_file("watcher").exists()
    }

    /// Whether the next stop will start a watcher.
    pub(crate) fn has_fault(&self) -> bool {
        self.state_file("fault").exists()
    }

    /// Starts a watcher if a fault was recorded since the last stop. A failed stop would escalate
    /// to fencing, so an error only causes a warning.
    pub(crate) fn spawn_watcher(&self) {
        let fault = self.state_file("fault");
        let Ok(interface) = fs::read_to_string(&fault) else {
            return;
        };
        let mut command = ocf::background_command(self.agent, &[WATCH_ACTION]);
        command.env_clear().envs(self.env);
        command.env(INTERFACE_VARIABLE, interface);
        let spawned = fs::remove_file(fault)
            .and_then(|()| fs::write(self.state_file("watcher"), ""))
            .and_then(|()| command.spawn());
        if let Err(error) = spawned {
            drop(writeln!(
                io::stderr(),
                "WARNING: failed to watch the link: {error}; run `crm resource cleanup` when the \
                 link is back up"
            ));
        }
    }

    /// Runs the watcher: waits until `is_usable` accepts the kernel's state for the recorded
    /// interface, and cleans up the failures. Returns early if a newer watcher takes over.
    ///
    /// # Errors
    /// Fails if netlink or the state directory is unusable.
    pub(crate) async fn watch(
        &self,
        is_usable: impl AsyncFn(&NetworkSnapshot, &str) -> bool,
    ) -> Result<(), OcfError> {
        ocf::detach_session();
        let has_returned = self.await_link(is_usable).await;
        if has_returned.map_err(|e| OcfError::error(format!("failed to watch the link: {e}")))? {
            for _ in 0..MAX_CLEANUP_ATTEMPTS {
                if self.clean_up_failures().await.is_some() {
                    break;
                }
                tokio::time::sleep(RECHECK_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// Returns true when the link is usable, or false when a newer watcher has taken over.
    async fn await_link(
        &self,
        is_usable: impl AsyncFn(&NetworkSnapshot, &str) -> bool,
    ) -> io::Result<bool> {
        let (pid_file, pid) = (self.state_file("watcher"), std::process::id().to_string());
        fs::write(&pid_file, &pid)?;
        let interface = self.env.get(INTERFACE_VARIABLE).map_or("", String::as_str);
        let events = LinkEvents::open()?;
        let netlink = RouteNetlink::connect().map_err(io::Error::other)?;
        loop {
            if fs::read_to_string(&pid_file).is_ok_and(|it| !it.is_empty() && it != pid) {
                return Ok(false);
            }
            if let Ok(snapshot) = netlink.snapshot(None).await
                && is_usable(&snapshot, interface).await
            {
                let _ = fs::remove_file(pid_file);
                return Ok(true);
            }
            if let Ok(changed) = tokio::time::timeout(RECHECK_INTERVAL, events.changed()).await {
                changed?;
            }
        }
    }

    /// Clears the resource's failures on this node. Returns `None` if that fails.
    async fn clean_up_failures(&self) -> Option<()> {
        let output = run_tool(self.env, "crm_node", &["--name"]).await?;
        let (resource, node) = (self.instance().split(':').next()?, output.stdout.text());
        let args = ["--cleanup", "--resource", resource, "--node", node.trim()];
        run_tool(self.env, "crm_resource", &args).await.map(drop)
    }
}
