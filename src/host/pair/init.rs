//! The first process of a container. It runs the pair process as its child, because reaping every
//! orphan would take the exit statuses of that process's own children. It also outlives a crash of
//! the child, which the guard of the addresses cannot do once the container has ended.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::time::Duration;

use futures_util::future::select_all;
use rustix::process::{Pid, Signal, WaitOptions, kill_process, wait};
use tokio::signal::unix::{SignalKind, signal};

use super::inputs::JSON_SIGNAL;
use crate::pair_control::{Request, is_running, send};

const FORWARDED: [Signal; 5] = [
    Signal::TERM,
    Signal::INT,
    Signal::HUP,
    Signal::USR1,
    Signal::USR2,
];

/// Runs this command again as a child, and returns its exit status as a shell reports it. `dir` is
/// the child's run directory.
///
/// # Errors
/// Fails if the child cannot be started.
pub async fn supervise(dir: &Path) -> io::Result<u8> {
    let mut forwarded = Vec::new();
    for it in FORWARDED {
        forwarded.push((it, signal(SignalKind::from_raw(it.as_raw()))?));
    }
    let (mut exits, mut json) = (
        signal(SignalKind::child())?,
        signal(SignalKind::from_raw(JSON_SIGNAL))?,
    );
    #[expect(
        clippy::disallowed_methods,
        reason = "the child has our streams, and is reaped below"
    )]
    let mut command = std::process::Command::new(std::env::current_exe()?);
    let mut args = std::env::args_os();
    command.arg0(args.next().unwrap_or_default()).args(args);
    let child = Pid::from_child(&command.arg("--dont-fork").spawn()?);
    // Until the child listens, a reload would kill it. Signals wait in their streams.
    let mut is_ready = false;
    loop {
        while let Ok(Some((pid, status))) = wait(WaitOptions::NOHANG) {
            if pid == child {
                let code = status
                    .exit_status()
                    .or(status.terminating_signal().map(|it| 128 + it));
                return Ok(code.map_or(1, |it| it as u8));
            }
        }
        is_ready = is_ready || is_running(dir);
        let signals = forwarded
            .iter_mut()
            .map(|(kind, stream)| Box::pin(async { stream.recv().await.map(|()| *kind) }));
        tokio::select! {
            _ = exits.recv() => {}
            () = tokio::time::sleep(Duration::from_millis(10)), if !is_ready => {}
            (Some(kind), ..) = select_all(signals), if is_ready => drop(kill_process(child, kind)),
            // A real-time signal cannot be sent without `unsafe`.
            _ = json.recv(), if is_ready => drop(send(dir, &Request::DumpJson, Duration::from_secs(1)).await),
        }
    }
}
