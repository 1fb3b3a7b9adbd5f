//! The disk freezer, a helper process that freezes and thaws file systems. A process that writes to
//! a frozen file system blocks in the kernel and cannot be killed, so a lab that exits during a
//! freeze would hang forever. The freezer therefore runs outside the lab. It freezes a file system
//! on request, and thaws it when the time is up or the requester is gone.
//!
//! ```text
//! systole demo ---lifeline---> freezer <---one connection for each stall--- systole demo, inside
//! ```

use std::io::{self, IoSlice, IoSliceMut, Read, Write};
use std::mem::MaybeUninit;
use std::net::Shutdown;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;
use std::{env, fs, thread};

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};

use super::namespaces::ROLE_ENV;
use crate::clock::Mono;

/// Value of [`ROLE_ENV`] that selects the freezer role.
pub(super) const FREEZER_ROLE: &str = "keeper";
/// Environment variable that holds the path of the freezer's socket.
const SOCKET_ENV: &str = "SYSTOLE_LAB_KEEPER";
const FROZEN_MESSAGE: &[u8] = b"stopped";

/// Timing of a disk stall.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StallTiming {
    /// Duration of each freeze.
    pub stop_ms: u64,
    /// Time between freezes.
    pub go_ms: u64,
    /// Total duration.
    pub for_ms: u64,
}

impl StallTiming {
    /// Returns a single stall of `ms` milliseconds.
    pub fn once(ms: u64) -> Self {
        Self {
            stop_ms: ms,
            go_ms: 0,
            for_ms: ms,
        }
    }
}

/// Handle for the freezer process. The freezer exits when the handle is dropped, or when the
/// current process exits for any reason.
pub(super) struct DiskFreezer {
    path: PathBuf,
    /// An idle connection to the freezer. When the connection closes, the freezer exits.
    _lifeline: UnixStream,
}

impl DiskFreezer {
    /// Starts the freezer. Must be called outside the lab's namespaces.
    pub(super) fn start() -> io::Result<Self> {
        let path =
            env::temp_dir().join(format!("systole-lab-{:016x}.socket", rand::random::<u64>()));
        let listener = UnixListener::bind(&path)?;
        let lifeline = UnixStream::connect(&path)?;
        #[expect(
            clippy::disallowed_methods,
            reason = "re-executes this binary, not an agent"
        )]
        let mut freezer = Command::new("/proc/self/exe");
        freezer
            .args(env::args_os().skip(1))
            .env(ROLE_ENV, FREEZER_ROLE)
            .stdin(OwnedFd::from(listener))
            .stdout(Stdio::null())
            .spawn()?;
        Ok(Self {
            path,
            _lifeline: lifeline,
        })
    }

    /// Returns the environment variable and socket path by which the lab finds the freezer.
    pub(super) fn socket_env(&self) -> (&'static str, &Path) {
        (SOCKET_ENV, &self.path)
    }
}

/// An active disk stall. It lasts until its time is up or this value is dropped.
pub(super) struct ActiveStall {
    connection: UnixStream,
}

impl ActiveStall {
    /// Asks the freezer to freeze the file system of `dir`. Does not wait, so several requests can
    /// be in flight.
    pub(super) fn request(dir: BorrowedFd<'_>, timing: StallTiming) -> io::Result<Self> {
        let path = env::var_os(SOCKET_ENV)
            .ok_or_else(|| io::Error::other("stalling disks requires root"))?;
        let connection = UnixStream::connect(path)?;
        let payload = format!("{} {} {}", timing.stop_ms, timing.go_ms, timing.for_ms);
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut control = SendAncillaryBuffer::new(&mut space);
        let fds = [dir];
        control.push(SendAncillaryMessage::ScmRights(&fds));
        let bytes = [IoSlice::new(payload.as_bytes())];
        sendmsg(&connection, &bytes, &mut control, SendFlags::empty())?;
        Ok(Self { connection })
    }

    /// Waits for the first freeze to take effect.
    pub(super) fn await_frozen(&self) -> io::Result<()> {
        let mut response = [0; 200];
        let length = (&self.connection).read(&mut response)?;
        if &response[..length] == FROZEN_MESSAGE {
            return Ok(());
        }
        let why = String::from_utf8_lossy(&response[..length]);
        Err(io::Error::other(format!(
            "failed to freeze the disk: {why}"
        )))
    }

    /// Whether the stall has ended.
    pub(super) fn is_over(&self) -> bool {
        let mut one = [0; 1];
        let nonblocking = self.connection.set_nonblocking(true);
        let read = (&self.connection).read(&mut one);
        let _ = self.connection.set_nonblocking(false);
        nonblocking.is_ok() && matches!(read, Ok(0))
    }
}

impl Drop for ActiveStall {
    /// Blocks until the disk is thawed.
    fn drop(&mut self) {
        let _ = self.connection.shutdown(Shutdown::Write);
        let _ = (&self.connection).read_to_end(&mut Vec::new());
    }
}

/// Main loop of the freezer. Its standard input is the listening socket.
pub(super) fn run_freezer() -> io::Result<()> {
    // Start a new session, so that Ctrl-C stops the lab first and the freezer exits afterwards.
    let _ = rustix::process::setsid();
    let listener = UnixListener::from(io::stdin().as_fd().try_clone_to_owned()?);
    let path = listener.local_addr()?.as_pathname().map(Path::to_owned);
    let (mut lifeline, _) = listener.accept()?;
    let stalls = Arc::new(RwLock::new(()));
    let all = Arc::clone(&stalls);
    thread::spawn(move || {
        for connection in listener.incoming().flatten() {
            let stalls = Arc::clone(&stalls);
            thread::spawn(move || {
                let _one = stalls.read().unwrap_or_else(PoisonError::into_inner);
                if let Err(e) = serve(&connection) {
                    drop((&connection).write_all(e.to_string().as_bytes()));
                }
            });
        }
    });
    let _ = lifeline.read(&mut [0; 1]);
    let _last = all.write().unwrap_or_else(PoisonError::into_inner);
    path.map_or(Ok(()), fs::remove_file)
}

fn serve(connection: &UnixStream) -> io::Result<()> {
    let (dir, timing) = recv_request(connection)?;
    let end = Mono::now().plus(timing.for_ms);
    let mut confirmed = false;
    loop {
        freeze("--freeze", &dir)?;
        if !confirmed {
            let _ = (&*connection).write_all(FROZEN_MESSAGE);
            confirmed = true;
        }
        let left_ms = end.since(Mono::now());
        let cancelled = hung_up(connection, timing.stop_ms.min(left_ms));
        thaw(&dir);
        if cancelled || Mono::now() >= end || hung_up(connection, timing.go_ms) {
            return Ok(());
        }
    }
}

fn recv_request(connection: &UnixStream) -> io::Result<(OwnedFd, StallTiming)> {
    let mut bytes = [0; 100];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let mut parts = [IoSliceMut::new(&mut bytes)];
    let got = recvmsg(
        connection,
        &mut parts,
        &mut control,
        RecvFlags::CMSG_CLOEXEC,
    )?;
    let dir = control.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut fds) => fds.next(),
        _ => None,
    });
    let payload = String::from_utf8_lossy(&bytes[..got.bytes]).into_owned();
    let numbers: Vec<u64> = payload
        .split(' ')
        .filter_map(|word| word.parse().ok())
        .collect();
    match (dir, numbers.as_slice()) {
        (Some(dir), &[stop_ms, go_ms, for_ms]) => Ok((
            dir,
            StallTiming {
                stop_ms,
                go_ms,
                for_ms,
            },
        )),
        _ => Err(io::Error::other("the request does not specify a disk")),
    }
}

/// Waits up to `wait_ms`. Returns whether the requester disconnected or cancelled the stall.
fn hung_up(connection: &UnixStream, wait_ms: u64) -> bool {
    let wait = Duration::from_millis(wait_ms.max(1));
    if connection.set_read_timeout(Some(wait)).is_err() {
        return true;
    }
    let read = (&*connection).read(&mut [0; 1]);
    !read.is_err_and(|e| {
        matches!(
            e.kind(),
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut
        )
    })
}

/// Thaws a file system. No other process can thaw it, so this function retries until the file
/// system is no longer frozen.
fn thaw(dir: &OwnedFd) {
    while let Err(e) = freeze("--unfreeze", dir)
        && !e.to_string().contains("Invalid argument")
    {
        thread::sleep(Duration::from_millis(50));
    }
}

fn freeze(action: &str, dir: &OwnedFd) -> io::Result<()> {
    #[expect(
        clippy::disallowed_methods,
        reason = "the freezer has no async runtime, and fsfreeze must not time out"
    )]
    let mut program = Command::new("fsfreeze");
    let output = program
        .args([action, "/proc/self/fd/0"])
        .env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
        .stdin(dir.try_clone()?)
        .env("LC_ALL", "C")
        .output()
        .map_err(|e| io::Error::other(format!("failed to run fsfreeze (util-linux): {e}")))?;
    if output.status.success() {
        return Ok(());
    }
    let why = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    Err(io::Error::other(why))
}
