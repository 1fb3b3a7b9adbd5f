//! Disk progress of the Raft log: which entries are durable, and whether writes are stalled.

use std::sync::Arc;

use tokio::sync::watch;

use super::store::WriteCallback;
use super::wake_order::in_order;
use crate::clock::Mono;

/// Shared handle to the disk progress.
#[derive(Clone)]
pub(crate) struct DiskProgress {
    state: Arc<watch::Sender<DiskState>>,
}

#[derive(Default)]
struct DiskState {
    /// Index of the last durable entry.
    durable: Option<u64>,
    /// When the pending writes last made progress; `None` if no write is pending.
    busy_since: Option<Mono>,
    /// Smoothed duration of the recent writes.
    sync_ms: u64,
    /// Error of a failed write that was already reported as successful.
    failed: Option<String>,
    /// The number of votes that are being written.
    unsaved_votes: usize,
}

impl DiskProgress {
    /// Creates a tracker with entries durable up to this index.
    pub(super) fn new(durable: Option<u64>) -> Self {
        let state = DiskState {
            durable,
            ..DiskState::default()
        };
        Self {
            state: Arc::new(watch::Sender::new(state)),
        }
    }

    /// Returns the index of the last durable entry.
    pub(crate) fn durable_index(&self) -> Option<u64> {
        self.state.borrow().durable
    }

    /// Waits until the entry with this index is durable.
    pub(crate) async fn wait_until_durable(&self, index: u64) {
        let mut state = self.state.subscribe();
        // The sender lives as long as `self`.
        in_order(async {
            let _ = state.wait_for(|state| state.durable >= Some(index)).await;
        })
        .await;
    }

    pub(super) fn is_saving_vote(&self) -> bool {
        self.state.borrow().unsaved_votes > 0
    }

    /// Waits until every vote is durable, or its write has failed.
    pub(super) async fn wait_for_votes(&self) {
        let mut state = self.state.subscribe();
        in_order(async {
            let _ = (state.wait_for(|it| it.unsaved_votes == 0 || it.failed.is_some())).await;
        })
        .await;
    }

    /// Records the start of a vote's write, and returns the function that takes its result.
    pub(super) fn begin_vote(&self) -> WriteCallback {
        self.state.send_modify(|state| state.unsaved_votes += 1);
        let state = Arc::clone(&self.state);
        Box::new(move |result| {
            state.send_modify(|state| {
                state.unsaved_votes -= 1;
                state.failed = (state.failed.take()).or(result.err().map(|e| e.to_string()));
            });
        })
    }

    /// Returns how long writes have been pending without progress, in milliseconds.
    pub(crate) fn stalled_ms(&self, now: Mono) -> u64 {
        self.state.borrow().busy_since.map_or(0, |at| now.since(at))
    }

    /// Returns how long the recent writes took, in milliseconds.
    pub(crate) fn sync_ms(&self) -> u64 {
        self.state.borrow().sync_ms
    }

    /// Returns the error of a failed write that was reported to openraft as successful.
    pub(super) fn failure(&self) -> Option<String> {
        self.state.borrow().failed.clone()
    }

    /// Waits until a write fails after it was reported to openraft as successful. After such a
    /// failure, openraft's next append is rejected.
    pub(crate) async fn wait_for_failure(&self) {
        let mut state = self.state.subscribe();
        let _ = state.wait_for(|state| state.failed.is_some()).await;
    }

    /// Records the start of a write, without waking any watchers.
    pub(super) fn record_write_start(&self) {
        self.state.send_if_modified(|state| {
            state.busy_since.get_or_insert(Mono::now());
            false
        });
    }

    /// Records that entries up to `last` are durable. `newest` is the last entry submitted.
    pub(super) fn record_durable(&self, last: u64, newest: Option<u64>) {
        self.state.send_modify(|state| {
            if let Some(since) = state.busy_since {
                state.sync_ms = (3 * state.sync_ms + Mono::now().since(since)) / 4;
            }
            state.durable = state.durable.max(Some(last));
            state.busy_since = (state.durable < newest).then(Mono::now);
        });
    }

    /// Records the failure of a write that was reported to openraft as successful.
    pub(super) fn record_unreported_failure(&self, why: String) {
        self.state.send_modify(|state| state.failed = Some(why));
    }

    /// Records that the log was written outside openraft (`Log::force_sole_voter`) and now ends at
    /// this index.
    pub(super) fn record_log_end(&self, index: u64) {
        self.state.send_modify(|state| state.durable = Some(index));
    }

    /// Records a truncation from this index on. All earlier pending writes have reported their
    /// result.
    pub(super) fn record_truncation(&self, index: u64) {
        self.state.send_modify(|state| {
            state.durable = state.durable.min(index.checked_sub(1));
            state.busy_since = None;
        });
    }
}
