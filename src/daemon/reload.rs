//! Restarts the daemon without stopping resources, to load a new binary or changed settings.
//! `systemctl reload systole` and package upgrades trigger the restart with SIGUSR2.
//!
//! The daemon waits for start and stop operations in progress and transfers leadership. It then
//! exits as if it had crashed; the next daemon is designed to recover from a crash.

use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, oneshot};

use crate::executor::driver::Handle;
use crate::raft::Raft;
use crate::shared::RouterRequest;
use crate::terms::{CrmExit, Verb};

/// How long to wait for running operations. Slower ones are interrupted and run again.
const OPERATIONS_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for the leadership transfer. It completes much sooner if any node can take
/// over.
const LEADER_TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for the longer address lease to be recorded, which needs a majority.
const LEASE_CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// Waits for the signal, then exits. The service manager immediately starts a new daemon.
pub(super) async fn exit_on_signal(
    executor: Handle,
    member: Option<(Raft, mpsc::UnboundedSender<RouterRequest>)>,
) {
    let Ok(mut requests) = signal(SignalKind::user_defined2()) else {
        return;
    };
    requests.recv().await;
    tracing::info!("restarting the daemon; resources keep running");
    let (raft, router) = member.unzip();
    if let Some(router) = router {
        let (allow, allowed) = oneshot::channel();
        let _ = router.send(RouterRequest::Reload(allow));
        if tokio::time::timeout(LEASE_CHANGE_TIMEOUT, allowed)
            .await
            .is_err()
        {
            tracing::warn!("failed to extend the address lease; the restart may move addresses");
        }
    }
    let idle = async {
        while executor
            .status()
            .running
            .iter()
            .any(|op| op.task != Verb::Monitor)
        {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    if tokio::time::timeout(OPERATIONS_TIMEOUT, idle)
        .await
        .is_err()
    {
        tracing::warn!("timed out waiting for running operations; the restart interrupts them");
    }
    // Take a snapshot to shorten the next daemon's log replay: that daemon must be up before the
    // lease ends.
    if let Some(raft) = &raft
        && let Err(error) = raft.snapshot_now().await
    {
        tracing::warn!(%error, "failed to write a snapshot before the restart: {error}");
    }
    if let Some(raft) = raft
        && raft.leadership().borrow().mine
        && raft.local().members.len() > 1
    {
        let handed_over = tokio::time::timeout(LEADER_TRANSFER_TIMEOUT, raft.step_down(None)).await;
        if !matches!(handed_over, Ok(Ok(_))) {
            tracing::info!("no other node took over leadership before the restart");
        }
    }
    crate::log::exit(CrmExit::TEMPORARY.0);
}
