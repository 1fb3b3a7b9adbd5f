//! PID 1 of a container. Orphaned processes become children of PID 1 and remain zombies until it
//! reaps them. The remote node must not reap them itself, because it could also reap its agents and
//! lose their exit statuses. The remote node therefore runs as a child. PID 1 only reaps processes,
//! forwards signals, and exits with the child's status.
//!
//! When the container is stopped (`podman stop`), the remote node does not request a graceful
//! shutdown, because the cluster would then try to reconnect to a container that no longer exists.
//! Instead, the remote node exits immediately, so that the cluster detects the loss and starts a
//! new container. The exit of PID 1 kills every process, so PID 1 first sends the services SIGTERM,
//! as in a system shutdown.

use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::time::Duration;

use rustix::process::{
    Pid, Signal, WaitOptions, WaitStatus, getpid, kill_process, kill_process_group, wait,
};
use tokio::signal::unix::{SignalKind, signal};

use crate::log::LOG_FILE_VARIABLE;

/// Environment variable that marks the remote node as the child of a container's PID 1.
const CONTAINED_VARIABLE: &str = "SYSTOLE_CONTAINED";
/// How long services get to exit. Container engines wait 10 s.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(6);

/// Whether this remote node runs under a container's PID 1.
pub(super) fn is_contained() -> bool {
    std::env::var_os(CONTAINED_VARIABLE).is_some()
}

/// Default log file in a container. A bundle mounts this directory from its host, where the log
/// outlives the container and Pacemaker's logrotate rule applies.
const DEFAULT_LOG_FILE: &str = "/var/log/pacemaker.log";

/// If this is PID 1, runs this binary as a child, supervises it and returns its exit status.
/// Otherwise returns `None`.
pub(super) fn supervise_if_pid1() -> Option<u8> {
    if !getpid().is_init() {
        return None;
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let ended = runtime.and_then(|runtime| runtime.block_on(supervise_child()));
    match ended {
        Ok(code) => Some(code),
        Err(e) => {
            crate::log::init();
            tracing::warn!(
                error = %e,
                "failed to run as the container's init; orphaned processes will not be reaped: {e}"
            );
            None
        }
    }
}

async fn supervise_child() -> std::io::Result<u8> {
    // Register before spawning, so that the child's exit is not missed.
    let mut child_exits = signal(SignalKind::child())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut hangup = signal(SignalKind::hangup())?;
    let mut args = std::env::args_os();
    #[expect(
        clippy::disallowed_methods,
        reason = "re-executes this binary, not an agent"
    )]
    let mut command = Command::new(std::env::current_exe()?);
    // The binary dispatches on `argv[0]`.
    command.arg0(args.next().unwrap_or_default()).args(args);
    command.env(CONTAINED_VARIABLE, "1");
    if std::env::var_os(LOG_FILE_VARIABLE).is_none() {
        command.env(LOG_FILE_VARIABLE, DEFAULT_LOG_FILE);
    }
    let child = command.spawn()?.id().cast_signed();
    let child = Pid::from_raw(child)
        .ok_or_else(|| std::io::Error::other("the child process has no valid PID"))?;
    loop {
        let forwarded = tokio::select! {
            _ = child_exits.recv() => {
                if let Some(code) = reap_exited(child) {
                    // This is `kill(-1)`, which signals all other processes. Those that outlast the
                    // timeout are killed when PID 1 exits.
                    let _ = kill_process_group(Pid::INIT, Signal::TERM);
                    let _ = tokio::time::timeout(SHUTDOWN_GRACE, reap_all(&mut child_exits)).await;
                    return Ok(code);
                }
                continue;
            }
            _ = terminate.recv() => Signal::TERM,
            _ = interrupt.recv() => Signal::INT,
            _ = hangup.recv() => Signal::HUP,
        };
        // If the child has already exited, SIGCHLD arrives next.
        let _ = kill_process(child, forwarded);
    }
}

/// Reaps children until `wait` fails, which means that none are left.
async fn reap_all(child_exits: &mut tokio::signal::unix::Signal) {
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some(_)) => {}
            Ok(None) => drop(child_exits.recv().await),
            Err(_) => return,
        }
    }
}

/// Reaps all exited processes. Returns the exit code of `child` if it is among them.
fn reap_exited(child: Pid) -> Option<u8> {
    let mut code = None;
    while let Ok(Some((pid, status))) = wait(WaitOptions::NOHANG) {
        if pid == child {
            code = Some(exit_code(status));
        }
    }
    code
}

/// Returns the exit code as a shell reports it (128 + signal).
fn exit_code(status: WaitStatus) -> u8 {
    let signal = status.terminating_signal().map(|signal| 128 + signal);
    let code = status.exit_status().or(signal).unwrap_or(255);
    u8::try_from(code).unwrap_or(255)
}
