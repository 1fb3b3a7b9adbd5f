//! Runs the fence agent's disk I/O in a child process.
//!
//! A process cannot be reaped while one of its threads is blocked on a disk. If the agent did its
//! own I/O, one hung disk would make it time out, even with the message written to a majority of
//! the disks. Instead, the agent reads the worker's result from a pipe and exits without waiting
//! for the worker to exit.

use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use serde::{Serialize, de::DeserializeOwned};

/// The only argument of a worker.
pub(super) const WORKER_ARGUMENT: &str = "--internal-worker";

/// Starts a worker, sends it `request`, and returns its response.
pub(super) fn call<R: DeserializeOwned>(request: &impl Serialize) -> io::Result<R> {
    #[expect(clippy::disallowed_methods, reason = "it must not be waited for")]
    let mut worker = Command::new("/proc/self/exe")
        .arg0("fence_sbd")
        .arg(WORKER_ARGUMENT)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        // A blocked worker must not keep the caller's pipes open.
        .stderr(Stdio::null())
        .spawn()?;
    serde_json::to_writer(worker.stdin.take().expect("stdin is piped"), request)?;
    let mut line = String::new();
    BufReader::new(worker.stdout.take().expect("stdout is piped")).read_line(&mut line)?;
    Ok(serde_json::from_str(&line)?)
}

/// The worker's side of [`call`].
pub(super) fn serve<Q: DeserializeOwned, R: Serialize>(
    handle: impl FnOnce(Q) -> R,
) -> io::Result<()> {
    let response = handle(serde_json::from_reader(io::stdin().lock())?);
    writeln!(io::stdout(), "{}", serde_json::to_string(&response)?)
}
