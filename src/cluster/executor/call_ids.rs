//! Persistent call id counter. Call ids increase monotonically across restarts, because resource
//! history is ordered by them. A file stores an upper bound of all issued ids. The bound is raised
//! by a block of ids at a time, so most calls need no disk write.

use std::io;
use std::path::PathBuf;

use crate::files;

const RESERVATION_SIZE: i64 = 1000;
/// The next block of ids is reserved when only this many reserved ids remain unused.
const RESERVATION_MARGIN: i64 = 100;

/// The counter file and the highest reserved id.
#[derive(Debug)]
pub(super) struct CallIdAllocator {
    file: PathBuf,
    reserved: i64,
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
        };
        calls.record_used(last);
        (calls, last + 1)
    }

    /// Records that ids up to `last` have been issued, and reserves another block if needed.
    pub(super) fn record_used(&mut self, last: i64) {
        if last + RESERVATION_MARGIN < self.reserved {
            return;
        }
        let next = last + RESERVATION_SIZE;
        match self.write(next) {
            Ok(()) => self.reserved = next,
            Err(error) => tracing::error!(
                path = %self.file.display(),
                %error,
                "failed to save the call id counter to {}: {error}; call ids may repeat after a \
                 restart",
                self.file.display()
            ),
        }
    }

    fn write(&self, number: i64) -> io::Result<()> {
        files::replace(&self.file, format!("{number}\n").as_bytes())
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
        calls.record_used(950);
        let (_, second) = CallIdAllocator::open(file.clone(), 0);
        assert!(second > 950, "{second}");
        let (_, third) = CallIdAllocator::open(file, 50_000);
        assert_eq!(third, 50_001);
    }
}
