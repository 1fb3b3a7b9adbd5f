//! Persistent call id counter. Call ids increase monotonically across restarts, because resource
//! history is ordered by them. A file stores an upper bound of all issued ids. The bound is raised
//! by a block of ids at a time, so most calls need no disk write.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

use crate::files;

const RESERVATION_SIZE: i64 = 1000;
/// The next block of ids is reserved when only this many reserved ids remain unused.
const RESERVATION_MARGIN: i64 = 100;
/// How long the executor waits for a write. A hung disk must not stop it.
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);

type Write = fn(&Path, &[u8]) -> io::Result<()>;

/// The counter file and the highest reserved id.
#[derive(Debug)]
pub(super) struct CallIdAllocator {
    file: PathBuf,
    reserved: i64,
    write: Write,
    /// The bound that is being written, and the outcome of that write.
    pending: Option<(i64, Receiver<io::Result<()>>)>,
}

impl CallIdAllocator {
    /// Opens the file and returns the first call id, which exceeds both the stored bound and
    /// `floor` (the highest id in the CIB).
    pub(super) fn open(file: PathBuf, floor: i64) -> (Self, i64) {
        let stored = std::fs::read_to_string(&file)
            .ok()
            .and_then(|text| text.trim().parse().ok());
        let last = stored.unwrap_or(0).max(floor).max(0);
        let mut calls = Self {
            file,
            reserved: last,
            write: files::replace,
            pending: None,
        };
        calls.record_used(last);
        (calls, last + 1)
    }

    /// Records that ids up to `last` have been issued, and reserves another block if needed.
    pub(super) fn record_used(&mut self, last: i64) {
        self.finish_write(Duration::ZERO);
        if self.pending.is_some() || last + RESERVATION_MARGIN < self.reserved {
            return;
        }
        let next = last + RESERVATION_SIZE;
        let (file, write, (done, outcome)) = (self.file.clone(), self.write, mpsc::channel());
        let work = move || drop(done.send(write(&file, format!("{next}\n").as_bytes())));
        // If there is no thread, the closed channel reports that.
        let _ = std::thread::Builder::new().spawn(work);
        self.pending = Some((next, outcome));
        self.finish_write(WRITE_TIMEOUT);
    }

    fn finish_write(&mut self, timeout: Duration) {
        let Some((next, outcome)) = &self.pending else {
            return;
        };
        let written = match outcome.recv_timeout(timeout) {
            Ok(written) => written,
            Err(RecvTimeoutError::Timeout) => return,
            Err(RecvTimeoutError::Disconnected) => Err(io::Error::other("no thread is available")),
        };
        match written {
            Ok(()) => self.reserved = *next,
            Err(error) => tracing::error!(
                path = %self.file.display(),
                %error,
                "failed to save the call id counter to {}: {error}; call ids may repeat after a \
                 restart",
                self.file.display()
            ),
        }
        self.pending = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn call_ids_never_repeat() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let file = dir.path().join("call-id");
        let (mut calls, first) = CallIdAllocator::open(file.clone(), 0);
        assert_eq!(first, 1);
        calls.finish_write(Duration::MAX);
        calls.record_used(950);
        calls.finish_write(Duration::MAX);
        let (_, second) = CallIdAllocator::open(file.clone(), 0);
        assert!(second > 950, "{second}");
        let (_, third) = CallIdAllocator::open(file, 50_000);
        assert_eq!(third, 50_001);
    }

    #[test]
    fn hung_write_does_not_block_calls() {
        static DISK: std::sync::Barrier = std::sync::Barrier::new(2);
        let dir = tempfile::tempdir().expect("temporary directory");
        let (mut calls, _) = CallIdAllocator::open(dir.path().join("call-id"), 0);
        calls.finish_write(Duration::MAX);
        calls.write = |file, content| {
            DISK.wait();
            files::replace(file, content)
        };
        calls.record_used(950);
        calls.record_used(3_000);
        assert_eq!(calls.reserved, 1_000);
        DISK.wait();
        calls.finish_write(Duration::MAX);
        assert_eq!(calls.reserved, 1_950);
        calls.write = files::replace;
        calls.record_used(3_001);
        calls.finish_write(Duration::MAX);
        assert_eq!(calls.reserved, 4_001);
    }
}
