//! I/O on all shared disks at once. I/O on a lost iSCSI or multipath disk blocks instead of
//! failing, and cannot be cancelled. Each disk therefore gets its own thread, which is abandoned if
//! it does not finish in time.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::channel;
use std::sync::{Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use super::disk::{Disk, Error};
use super::format::Header;
use crate::clock::Mono;

/// Time limit for reading a header; the default I/O timeout of `sbd`.
pub(crate) const IO_TIMEOUT: Duration = Duration::from_secs(3);
/// How long the remaining disks are waited for once a majority has succeeded.
const GRACE_MS: u64 = 500;

/// Runs `work` for every disk and returns the results in the order of `devices`. Waits until the
/// earliest of these: all disks have finished, a short grace period has passed since a majority
/// succeeded, or `limit` has elapsed.
pub(super) fn run_on_each_disk<T: Send + 'static>(
    devices: &[PathBuf],
    limit: Duration,
    work: impl Fn(&Path) -> Result<T, Error> + Clone + Send + 'static,
) -> Vec<Result<T, Error>> {
    let mut results: Vec<_> = devices.iter().map(|it| Err(timeout_error(it))).collect();
    let (sender, receiver) = channel();
    for (index, device) in devices.iter().enumerate() {
        let (sender, work, path) = (sender.clone(), work.clone(), device.clone());
        let spawned = thread::Builder::new().name("sbd-io".into()).spawn(move || {
            // The receiver is gone if this disk responded too late.
            let _ = sender.send((index, work(&path)));
        });
        if let Err(e) = spawned {
            results[index] = Err(Error::Io(device.clone(), e));
        }
    }
    drop(sender);
    let mut deadline = Mono::now().plus(u64::try_from(limit.as_millis()).unwrap_or(u64::MAX));
    let left = |deadline: Mono| Duration::from_millis(deadline.since(Mono::now()));
    while let Ok((index, result)) = receiver.recv_timeout(left(deadline)) {
        results[index] = result;
        if majority_succeeded(&results) {
            deadline = deadline.min(Mono::now().plus(GRACE_MS));
        }
    }
    results
}

/// Whether more than half of the disks succeeded.
pub(super) fn majority_succeeded<T>(results: &[Result<T, Error>]) -> bool {
    results.iter().flatten().count() > results.len() / 2
}

pub(super) fn timeout_error(device: &Path) -> Error {
    let cause = io::Error::new(io::ErrorKind::TimedOut, "the disk did not respond in time");
    Error::Io(device.into(), cause)
}

/// Reads the headers of all disks. A hung disk blocks at most one thread, however often this
/// function is called.
#[doc(hidden)]
pub fn read_headers(devices: &[PathBuf], limit: Duration) -> Vec<Result<Header, Error>> {
    run_on_each_disk(devices, limit, move |device| {
        let _lock = HeaderReadLock::acquire(device, limit)?;
        Ok(Disk::open(device, false)?.header)
    })
}

/// Disks with a pending header read in this process.
static PENDING_READS: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
static READ_FINISHED: Condvar = Condvar::new();

/// The exclusive right to read the header of one disk.
struct HeaderReadLock(PathBuf);

impl HeaderReadLock {
    fn acquire(device: &Path, limit: Duration) -> Result<Self, Error> {
        let pending = PENDING_READS.lock().unwrap_or_else(PoisonError::into_inner);
        let waited = READ_FINISHED.wait_timeout_while(pending, limit, |all| all.contains(device));
        let (mut pending, _) = waited.unwrap_or_else(PoisonError::into_inner);
        match pending.insert(device.into()) {
            true => Ok(Self(device.into())),
            false => Err(timeout_error(device)),
        }
    }
}

impl Drop for HeaderReadLock {
    fn drop(&mut self) {
        let mut pending = PENDING_READS.lock().unwrap_or_else(PoisonError::into_inner);
        pending.remove(&self.0);
        READ_FINISHED.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Longer than any test run.
    const FOREVER: Duration = Duration::from_secs(86_400);

    /// Returns which disks succeed when those named `hung` never return.
    fn outcome(names: [&str; 3], limit: Duration) -> Vec<bool> {
        let results = run_on_each_disk(&names.map(PathBuf::from), limit, |device| {
            if device == Path::new("hung") {
                thread::sleep(FOREVER);
            }
            Ok(())
        });
        results.iter().map(Result::is_ok).collect()
    }

    #[test]
    fn a_majority_does_not_wait_for_a_hung_disk() {
        assert_eq!(outcome(["hung", "a", "b"], FOREVER), [false, true, true]);
    }

    #[test]
    fn hung_disks_fail_at_the_time_limit() {
        assert_eq!(outcome(["hung"; 3], Duration::from_millis(20)), [false; 3]);
    }

    #[test]
    fn a_disk_with_a_pending_read_gets_no_second_one() {
        let dir = tempfile::tempdir().expect("temporary directory");
        let disks = [dir.path().join("disk")];
        std::fs::write(&disks[0], vec![0; 1 << 20]).expect("writable");
        Disk::create(&disks[0], Header::default()).expect("writable");
        let pending = HeaderReadLock::acquire(&disks[0], FOREVER).expect("no other read");
        assert!(read_headers(&disks, Duration::from_millis(200))[0].is_err());
        drop(pending);
        assert!(read_headers(&disks, FOREVER)[0].is_ok());
    }
}
