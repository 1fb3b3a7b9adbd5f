//! Log compaction by size. openraft triggers snapshots by entry count only, so hundreds of large
//! entries could accumulate. Checking and replaying them would make a restart take longer than the
//! node's lease.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::handle::{Inner, Raft};
use super::types::Error;

/// A snapshot is taken once the log written since the previous snapshot exceeds this size. The same
/// amount of log from before the snapshot is kept for lagging followers.
const COMPACTION_THRESHOLD_BYTES: usize = 4 << 20;
/// How long to wait for a snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval at which a snapshot is requested; openraft ignores requests while it builds one.
const SNAPSHOT_RETRY_INTERVAL: Duration = Duration::from_millis(200);

impl Raft {
    /// Writes a snapshot of everything applied so far, so that the next start replays little.
    ///
    /// # Errors
    /// Raft has stopped, or the snapshot was not on disk within 10 seconds.
    pub async fn snapshot_now(&self) -> Result<(), Error> {
        self.inner.compact().await
    }
}

/// Compacts the log whenever it has grown too large. Ends when Raft stops.
pub(super) async fn run(inner: Arc<Inner>) {
    let (mut stop, mut state) = (inner.stop.subscribe(), inner.machine.state());
    let work = async {
        loop {
            state.mark_unchanged();
            let applied = inner.machine.applied_index().unwrap_or(0);
            let covered = inner.core().metrics().borrow().snapshot;
            let first = covered.map_or(0, |id| id.index + 1);
            if inner
                .log
                .index_exceeding_size(first, applied, COMPACTION_THRESHOLD_BYTES)
                .is_some()
                && let Err(e) = inner.compact().await
            {
                tracing::warn!(error = %e, "failed to compact the Raft log: {e}");
            }
            sleep(SNAPSHOT_RETRY_INTERVAL).await;
            if state.changed().await.is_err() {
                return;
            }
        }
    };
    tokio::select! {
        biased;
        () = work => {}
        _ = stop.wait_for(|stop| *stop) => {}
    }
}

impl Inner {
    /// Takes a snapshot and purges the entries that it covers, except for the most recent
    /// [`COMPACTION_THRESHOLD_BYTES`].
    async fn compact(&self) -> Result<(), Error> {
        let stopped = |e: openraft::error::Fatal<_>| Error::Stopped(e.to_string());
        let (core, applied) = (self.core(), self.machine.applied_index().unwrap_or(0));
        let mut metrics = core.metrics();
        let covers =
            |now: &super::type_config::Metrics| now.snapshot.map_or(0, |id| id.index) >= applied;
        let snapshot = async {
            while !covers(&metrics.borrow()) {
                core.trigger().snapshot().await.map_err(stopped)?;
                // The loop condition checks the outcome.
                let _ = timeout(SNAPSHOT_RETRY_INTERVAL, metrics.wait_for(covers)).await;
            }
            Ok::<(), Error>(())
        };
        timeout(SNAPSHOT_TIMEOUT, snapshot)
            .await
            .map_err(|_| Error::Disk {
                action: "write a snapshot to",
                path: self.config.dir.display().to_string(),
                detail: format!("not finished after {SNAPSHOT_TIMEOUT:?}"),
            })??;
        match self
            .log
            .index_exceeding_size(0, applied, COMPACTION_THRESHOLD_BYTES)
        {
            Some(upto) => core.trigger().purge_log(upto).await.map_err(stopped),
            None => Ok(()),
        }
    }
}
