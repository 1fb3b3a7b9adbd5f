//! The lock that makes one guard the active one.

use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use socket2::Socket;

use super::probe::send_request;
use super::{GuardMessage, lock_path};

const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// Attempts to get the lock between two requests to its holder.
const POLLS_PER_REQUEST: u32 = 100;

fn open(socket: &Path) -> io::Result<File> {
    // The guard has the daemon's process name, so a SIGHUP sent to the daemon by name arrives here
    // too, also while it waits.
    signal_hook::flag::register(signal_hook::consts::SIGHUP, Arc::default())?;
    File::create(lock_path(socket))
}

/// Waits until the active guard, if any, has exited.
pub(super) fn acquire(socket: &Path) -> io::Result<File> {
    let lock = open(socket)?;
    flock(&lock, FlockOperation::LockExclusive)?;
    Ok(lock)
}

/// Like [`acquire`], but returns `None` if the active guard turns out to work. A guard that kept
/// waiting would take over at the next restart or upgrade, with outdated settings and code.
pub(super) fn acquire_if_needed(socket: &Path) -> io::Result<Option<File>> {
    let lock = open(socket)?;
    let mut request: Option<Socket> = None;
    let mut has_responded = false;
    loop {
        for _ in 0..POLLS_PER_REQUEST {
            match flock(&lock, FlockOperation::NonBlockingLockExclusive) {
                Ok(()) => return Ok(Some(lock)),
                Err(Errno::WOULDBLOCK) => std::thread::sleep(POLL_INTERVAL),
                Err(e) => return Err(e.into()),
            }
            match request.as_mut().map(|it| it.read(&mut [0; 64])) {
                Some(Err(e)) if e.kind() == ErrorKind::WouldBlock => {}
                // Close it at once: the active guard takes any connection for a daemon's.
                Some(read) => (request, has_responded) = (None, matches!(read, Ok(1..))),
                None => {}
            }
        }
        if has_responded {
            return Ok(None);
        }
        // Unlike the others, this request does not count as a heartbeat of the daemon.
        request = request.or_else(|| send_request(socket, "?", &GuardMessage::GateChanging));
    }
}
