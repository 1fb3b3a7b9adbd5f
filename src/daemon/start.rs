//! A daemon's life: it opens the data directory, starts all components, serves, and stops.

mod components;
mod open;
mod planner;
mod running;
mod shutdown;

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use tokio::signal::unix::{SignalKind, signal};

use self::open::OpenNode;
use self::running::RunningNode;
pub(super) use super::agent_env::agent_environment;
use crate::clock::Mono;
use crate::rpc::Paths;
use crate::terms::CrmExit;

/// Daemon startup options.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Node directory; the default paths if `None`.
    pub dir: Option<PathBuf>,
    /// The timing profile. If `None`, the configured profile is used.
    pub profile: Option<String>,
    /// Exit when the parent process exits (for test clusters).
    pub die_with_parent: bool,
}

/// Runs one node until it is shut down.
pub fn run(options: &Options) -> ExitCode {
    ExitCode::from(serve(options.die_with_parent, run_node(options)))
}

/// An error within this time counts as a startup failure.
const STARTUP_WINDOW_MS: u64 = 3_000;

/// Runs a daemon to completion and returns its exit status.
pub(super) fn serve(with_parent: bool, node: impl Future<Output = anyhow::Result<()>>) -> u8 {
    crate::process::raise_descriptor_limit();
    super::log::init();
    let started_at = Mono::now();
    if with_parent {
        die_with_parent();
    }
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .max_blocking_threads(8)
        // The policy engine recurses along long colocation chains. A large stack is cheap, because
        // only the pages that are touched use memory.
        .thread_stack_size(16 << 20)
        .enable_all()
        .build();
    let result = match runtime {
        Ok(runtime) => {
            runtime.spawn(ignore_sighup());
            let result = runtime.block_on(node);
            runtime.shutdown_timeout(Duration::from_millis(200));
            result
        }
        Err(e) => Err(e.into()),
    };
    match result {
        Ok(()) => 0,
        Err(e) => {
            tracing::error!("{e:#}");
            // A crashed daemon should be restarted immediately, because its resources depend on it.
            // Delay the exit only after a startup failure, to throttle systemd's restarts.
            if Mono::now().since(started_at) < STARTUP_WINDOW_MS
                && std::env::var_os("INVOCATION_ID").is_some()
            {
                std::thread::sleep(Duration::from_secs(1));
            }
            u8::try_from(CrmExit::FATAL.0).unwrap_or(1)
        }
    }
}

/// Logs and ignores SIGHUP, which operators send to reload a configuration and terminals send when
/// they close.
async fn ignore_sighup() {
    // keepalived's request for a dump would end the daemon.
    let _ignored = signal(SignalKind::user_defined1());
    let Ok(mut hangups) = signal(SignalKind::hangup()) else {
        return;
    };
    while hangups.recv().await.is_some() {
        tracing::info!(
            "ignoring SIGHUP: the cluster configuration needs no reload; run `systemctl reload \
             systole` to reload this machine's settings"
        );
    }
}

/// Makes the kernel kill this process when its parent exits.
pub(super) fn die_with_parent() {
    let kill = Some(rustix::process::Signal::KILL);
    if let Err(e) = rustix::process::set_parent_process_death_signal(kill) {
        tracing::warn!(error = %e, "failed to set the parent-death signal: {e}");
    }
}

async fn run_node(options: &Options) -> anyhow::Result<()> {
    let (node, changes) = OpenNode::open(options).await?;
    let mut running = RunningNode::start(&node, changes).await?;
    // After a failure, resources keep running until the next daemon takes over, or the guard stops
    // them.
    running.serve(&node).await?;
    running.stop(&node).await;
    Ok(())
}

/// Entries of the data directory that stay accessible to other users. They are needed by pcs and by
/// agents that switch to another user.
const PUBLIC_ENTRIES: &[&str] = &["agents", "tools", "run", "corosync.conf"];

/// Sets permissions so that other users can traverse the data directory and reach the entries that
/// agents need. They can read nothing else.
fn restrict_permissions(data: &Path) -> std::io::Result<()> {
    // Avoid needless writes: the disk may hang, and running resources are waiting for this daemon.
    let set = |path: &Path, mode| {
        let done = std::fs::metadata(path).and_then(|metadata| {
            match metadata.permissions().mode() & 0o777 {
                current if current == mode => Ok(()),
                _ => std::fs::set_permissions(path, Permissions::from_mode(mode)),
            }
        });
        match done {
            // The running guard process has replaced this file in the meantime.
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(()),
            done => done,
        }
    };
    for entry in std::fs::read_dir(data)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if PUBLIC_ENTRIES.iter().any(|name| entry.file_name() == *name) {
            continue;
        }
        if kind.is_dir() {
            set(&entry.path(), 0o700)?;
        } else if kind.is_file() {
            set(&entry.path(), 0o600)?;
        }
    }
    set(data, 0o711)
}

/// Sets up the directories, the built-in agents, and the tool symlinks for agents.
pub(super) fn prepare_directories(paths: &Paths, program: &Path) -> anyhow::Result<()> {
    let restricted = restrict_permissions(&paths.data);
    restricted.with_context(|| format!("failed to set permissions on {}", paths.data.display()))?;
    crate::agents::install(&paths.data.join("agents"), program)?;
    let report = systole_admin::links::create(&paths.data.join("tools"), program, true)?;
    for (path, description) in &report.left {
        tracing::warn!(
            path = %path.display(),
            "failed to create the tool link {} for agents: the existing entry is {description}",
            path.display()
        );
    }
    Ok(())
}
