//! A daemon starts anew while what runs here goes on: for a new program, or for settings that have changed. `systemctl reload
//! systole` asks for it by SIGUSR2, and so does the upgrade of a package.
//!
//! It ends as if it had died, which the next one is made for; but not in the midst of a start or stop, and not as the leader.

use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};

use crate::executor::shell::Handle;
use crate::raft::Raft;
use crate::terms::{CrmExit, Verb};

/// An operation that takes longer is interrupted, and done anew.
const FOR_OPERATIONS: Duration = Duration::from_secs(60);
/// Another one leads well within this time, or there is none.
const FOR_ANOTHER_LEADER: Duration = Duration::from_secs(2);

/// Waits for the signal, and ends this process: the service manager starts the next one at once.
pub(super) async fn when_asked(executor: Handle, raft: Option<Raft>) {
    let Ok(mut asked) = signal(SignalKind::user_defined2()) else {
        return;
    };
    asked.recv().await;
    tracing::info!("the daemon starts anew; what runs here goes on");
    let quiet = async {
        while executor
            .picture()
            .running
            .iter()
            .any(|op| op.task != Verb::Monitor)
        {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    if tokio::time::timeout(FOR_OPERATIONS, quiet).await.is_err() {
        tracing::warn!("an operation has run for too long, and is interrupted");
    }
    // The next daemon must be up before the lease ends, so it should have little to replay.
    if let Some(raft) = &raft
        && let Err(error) = raft.snapshot_now().await
    {
        tracing::warn!("no snapshot was written before the restart: {error}");
    }
    if let Some(raft) = raft
        && raft.leadership().borrow().mine
        && raft.local().members.len() > 1
    {
        let handed_over = tokio::time::timeout(FOR_ANOTHER_LEADER, raft.step_down(None)).await;
        if !matches!(handed_over, Ok(Ok(_))) {
            tracing::info!("nobody took over leadership");
        }
    }
    std::process::exit(CrmExit::TEMPORARY.0);
}
