//! Whether the store's writes complete. A write that the disk rejects is retried until it succeeds,
//! so Raft sees a full or read-only disk as a stalled one, and the daemon keeps running.

use std::fs::{File, Metadata, OpenOptions};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rustix::fs::{FallocateFlags, fallocate};

use crate::clock::Mono;

/// The least disk space that is reserved beyond the end of the database.
const MIN_RESERVE_BYTES: u64 = 16 << 20;

/// Shared between the store's thread and its users.
#[derive(Debug, Default)]
pub(super) struct StoreHealth {
    state: Mutex<HealthState>,
    closing: Condvar,
}

#[derive(Debug, Default)]
struct HealthState {
    /// Number of queued writes.
    pending: usize,
    /// When a write last completed, or the first pending one was queued.
    progressed: Mono,
    /// The error of the write that is being retried.
    failure: Option<String>,
    is_closing: bool,
    /// Device and inode of the open database.
    open_file: Option<(u64, u64)>,
}

impl StoreHealth {
    fn state(&self) -> MutexGuard<'_, HealthState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn record_queued(&self) {
        let mut state = self.state();
        if state.pending == 0 {
            state.progressed = Mono::now();
        }
        state.pending += 1;
    }

    pub(super) fn record_completed(&self) {
        let mut state = self.state();
        state.pending -= 1;
        state.progressed = Mono::now();
    }

    /// Returns how long writes have been pending without progress, in milliseconds.
    pub(super) fn stalled_ms(&self, now: Mono) -> u64 {
        let state = self.state();
        match state.pending {
            0 => 0,
            _ => now.since(state.progressed),
        }
    }

    /// Returns the error of the write that is being retried.
    pub(super) fn failure(&self) -> Option<String> {
        self.state().failure.clone()
    }

    /// Returns whether a failed write will be tried again.
    pub(super) fn is_retrying(&self) -> bool {
        let state = self.state();
        state.failure.is_some() && !state.is_closing
    }

    /// Sets the error of the write that is being retried. Returns the previous one.
    pub(super) fn set_failure(&self, failure: Option<String>) -> Option<String> {
        std::mem::replace(&mut self.state().failure, failure)
    }

    /// Records which file the store has just opened at `path`.
    pub(super) fn record_opened(&self, path: &Path) {
        let file = path.metadata().ok();
        self.state().open_file = file.map(|it| (it.dev(), it.ino()));
    }

    /// Returns whether the store writes to another file than this one.
    pub(super) fn writes_to_another_file(&self, file: &Metadata) -> bool {
        (self.state().open_file).is_some_and(|it| it != (file.dev(), file.ino()))
    }

    /// Waits before the next attempt. Returns false as soon as retries are stopped.
    pub(super) fn pause(&self, delay: Duration) -> bool {
        let waited = (self.closing).wait_timeout_while(self.state(), delay, |it| !it.is_closing);
        !waited.unwrap_or_else(PoisonError::into_inner).0.is_closing
    }

    /// Makes a failing write return its error, so that Raft can shut down.
    pub(super) fn stop_retries(&self) {
        self.state().is_closing = true;
        self.closing.notify_all();
    }
}

/// Keeps disk space allocated for the database and its growth, so that it can be written when other
/// programs have filled the file system. Copy-on-write file systems give no such guarantee.
#[derive(Debug)]
pub(super) struct SpaceReserve {
    file: File,
    /// The length of the file at the last allocation. Shrinking the file releases the reserve.
    length: u64,
}

impl SpaceReserve {
    pub(super) fn new(path: &Path) -> Option<Self> {
        let file = OpenOptions::new().write(true).open(path).ok()?;
        let mut reserve = Self { file, length: 0 };
        reserve.renew();
        Some(reserve)
    }

    /// Allocates the space again if the file's length has changed.
    pub(super) fn renew(&mut self) {
        let length = self.file.metadata().map_or(self.length, |it| it.len());
        if std::mem::replace(&mut self.length, length) == length {
            return;
        }
        let wanted = length + length.max(MIN_RESERVE_BYTES);
        if let Err(e) = fallocate(&self.file, FallocateFlags::KEEP_SIZE, 0, wanted) {
            tracing::debug!(error = %e, "failed to reserve disk space for the store: {e}");
        }
    }
}
