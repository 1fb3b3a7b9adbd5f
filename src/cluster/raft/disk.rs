//! Disk progress of the Raft log: which entries are durable, and whether writes are stalled.

use std::sync::Arc;

use tokio::sync::watch;

use crate::clock::Mono;

/// Shared handle to the disk progress.
#[derive(Clone)]
pub(crate) struct DiskProgress {
    now: Arc<watch::Sender<DiskState>>,
}

#[derive(Default)]
struct DiskState {
    /// Index of the last durable entry.
    durable: Option<u64>,
    /// Time since which a write has been pending without progress.
    busy_since: Option<Mono>,
    /// Error of a failed write that was already reported as successful.
    failed: Option<String>,
}

impl DiskProgress {
    /// Creates a tracker with entries durable up to this index.
    pub(super) fn new(durable: Option<u64>) -> Self {
        let now = DiskState {
            durable,
            ..DiskState::default()
        };
        Self {
            now: Arc::new(watch::Sender::new(now)),
        }
    }

    /// Returns the index of the last durable entry.
    pub(crate) fn durable_index(&self) -> Option<u64> {
        self.now.borrow().durable
    }

    /// Waits until the entry with this index is durable.
    pub(crate) async fn wait_until_durable(&self, index: u64) {
        let mut now = self.now.subscribe();
        // The sender lives as long as `self`.
        let _ = now.wait_for(|now| now.durable >= Some(index)).await;
    }

    /// Returns how long writes have been pending without progress, in milliseconds.
    pub(crate) fn stalled_ms(&self, now: Mono) -> u64 {
        self.now.borrow().busy_since.map_or(0, |at| now.since(at))
    }

    /// Returns the error of a failed write that was reported to openraft as successful.
    pub(super) fn failure(&self) -> Option<String> {
        self.now.borrow().failed.clone()
    }

    /// Waits for the failure of a write that was reported to openraft as successful. openraft's
    /// next append is then rejected.
    pub(crate) async fn wait_for_failure(&self) {
        let mut now = self.now.subscribe();
        let _ = now.wait_for(|now| now.failed.is_some()).await;
    }

    /// Records the start of a write, without waking any watchers.
    pub(super) fn record_write_start(&self) {
        self.now.send_if_modified(|now| {
            now.busy_since.get_or_insert(Mono::now());
            false
        });
    }

    /// Records that entries up to `last` are durable. `newest` is the last entry submitted.
    pub(super) fn record_durable(&self, last: u64, newest: Option<u64>) {
        self.now.send_modify(|now| {
            now.durable = now.durable.max(Some(last));
            now.busy_since = (now.durable < newest).then(Mono::now);
        });
    }

    /// Records the failure of a write that was reported to openraft as successful.
    pub(super) fn record_unreported_failure(&self, why: String) {
        self.now.send_modify(|now| now.failed = Some(why));
    }

    /// Records that the log was written by another path and now ends at this index.
    pub(super) fn record_log_end(&self, index: u64) {
        self.now.send_modify(|now| now.durable = Some(index));
    }

    /// Records a truncation from this index on. All earlier pending writes have reported their
    /// result.
    pub(super) fn record_truncation(&self, index: u64) {
        self.now.send_modify(|now| {
            now.durable = now.durable.min(index.checked_sub(1));
            now.busy_since = None;
        });
    }
}
