//! `systole stop`: requests a shutdown of the local daemon, shows its progress, and returns once
//! the daemon has exited.

use std::io::{IsTerminal, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use nix::sys::socket::getsockopt;
use nix::sys::socket::sockopt::PeerCredentials;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use systole_admin::{access, analysis::readiness::shutdown_risk, ops};

use crate::clock::Mono;
use crate::outcome::{Failure, admin_failure, confirm, rpc_failure, run_and_report, warn};
use crate::rpc::{self, AdminRequest, AdminResponse, Paths};
use crate::terms::{CrmExit, span};

/// Timeout for a request to the daemon, after which it is retried.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval between progress queries.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// How long the daemon may take to exit. It exceeds the daemon's own shutdown timeout.
pub(crate) const DEFAULT_TIMEOUT: &str = "21m";

/// `systole stop`.
#[derive(Debug, Args)]
pub struct StopArgs {
    /// Node directory
    #[arg(long, env = "SYSTOLE_DIR")]
    dir: Option<PathBuf>,
    /// Kill the daemon if it has not exited after this time; its guard then stops the remaining
    /// resources
    #[arg(long, value_name = "SPAN", default_value = DEFAULT_TIMEOUT)]
    within: String,
    /// Refuse if the cluster would lose quorum, or a service could not continue elsewhere
    #[arg(long)]
    safe: bool,
    /// Only check that; the exit code is 107 if the stop is unsafe
    #[arg(short = 'n', long)]
    dry_run: bool,
    /// Do not ask, and stop also if the other nodes then lose quorum
    #[arg(short, long)]
    yes: bool,
}

impl StopArgs {
    /// Refuses, asks or warns if the stop would cause an outage.
    fn check(&self, socket: &Path) -> Result<(), Failure> {
        let is_strict = self.safe || self.dry_run;
        let daemon = &mut *access::connect_to_socket(socket.to_owned());
        if is_strict {
            ops::readiness::refresh(daemon)
                .iter()
                .for_each(|it| warn(it));
        }
        // A daemon that hangs must still be stopped.
        daemon.set_timeout(if is_strict {
            REQUEST_TIMEOUT
        } else {
            PROGRESS_INTERVAL
        });
        let may_ask =
            !self.yes && std::io::stdin().is_terminal() && std::io::stderr().is_terminal();
        match shutdown_risk(daemon) {
            Err(failure) if is_strict => return Err(admin_failure(failure)),
            Ok(Some(risk)) if is_strict => {
                let text = format!("nothing was stopped: {}", risk.text);
                return Err((CrmExit::UNSAFE, text));
            }
            Ok(Some(risk)) if may_ask => confirm(&risk.text, "Stop this node anyway?", "")?,
            Ok(Some(risk)) if risk.ends_quorum && !self.yes => {
                let text = format!(
                    "nothing was stopped: {}. `crm cluster stop --all` stops the whole cluster; \
                     --yes stops this node",
                    risk.text
                );
                return Err((CrmExit::UNSAFE, text));
            }
            Ok(Some(risk)) => warn(&risk.text),
            Ok(None) | Err(_) => {}
        }
        Ok(())
    }
}

/// Stops the daemon of this node.
pub fn stop(stop: &StopArgs) -> ExitCode {
    run_and_report("stop", || {
        let socket = Paths::from_dir_or_env(stop.dir.as_deref()).socket;
        stop.check(&socket)?;
        match stop.dry_run {
            true => Ok("this node can be stopped safely".into()),
            false => stop_daemon(&socket, &stop.within),
        }
    })
}

/// Stops the daemon that listens on `socket`, and kills it after the time span `within`.
pub(crate) fn stop_daemon(socket: &Path, within: &str) -> Result<String, Failure> {
    let within_ms = span::parse_ms(within).map_err(|e| (CrmExit::USAGE, e.to_string()))?;
    let started_at = Mono::now();
    let Some(daemon) = DaemonProcess::find_by_socket(socket) else {
        // Send the request anyway, to get a precise error.
        let response = rpc::call_blocking(socket, &AdminRequest::Shutdown, REQUEST_TIMEOUT);
        return response
            .map(|_| "cluster services stopped on this node".into())
            .map_err(rpc_failure);
    };
    let mut last_shown = String::new();
    let mut is_accepted = false;
    loop {
        // Keep retrying: a hung daemon may resume, and must then receive the request.
        if !is_accepted {
            match rpc::call_blocking(socket, &AdminRequest::Shutdown, REQUEST_TIMEOUT) {
                Ok(AdminResponse::Failed { exit, message }) => return Err((exit, message)),
                result => is_accepted = result.is_ok(),
            }
        }
        if daemon.wait_for_exit(PROGRESS_INTERVAL) {
            break;
        }
        let waited_ms = Mono::now().since(started_at);
        if waited_ms >= within_ms {
            return daemon.kill(within);
        }
        let text = match is_accepted {
            true => query_wait_reason(socket),
            false => "the daemon is not responding".to_owned(),
        };
        if text != last_shown {
            print_progress(waited_ms / 1000, &text);
            last_shown = text;
        }
    }
    Ok("cluster services stopped on this node".into())
}

/// The process that listens on the socket.
struct DaemonProcess<'a> {
    socket: &'a Path,
    pid: i32,
    /// A pidfd that becomes readable when the daemon exits. `None` if the daemon's PID is not
    /// visible, for example from another container.
    pidfd: Option<OwnedFd>,
}

impl<'a> DaemonProcess<'a> {
    fn find_by_socket(socket: &'a Path) -> Option<Self> {
        let stream = UnixStream::connect(socket).ok()?;
        let peer = getsockopt(&stream, PeerCredentials);
        let pid = peer.map_or(0, |peer| peer.pid());
        let pidfd = Pid::from_raw(pid).and_then(|pid| pidfd_open(pid, PidfdFlags::empty()).ok());
        Some(Self { socket, pid, pidfd })
    }

    /// Waits up to `limit` for the daemon to exit, and returns whether it did.
    fn wait_for_exit(&self, limit: Duration) -> bool {
        let Some(pidfd) = &self.pidfd else {
            std::thread::sleep(limit);
            return UnixStream::connect(self.socket).is_err();
        };
        let limit = Timespec::try_from(limit).expect("the interval fits in a Timespec");
        let mut ended = [PollFd::new(pidfd, PollFlags::IN)];
        // EINTR only causes another check.
        poll(&mut ended, Some(&limit)).is_ok_and(|ready| ready > 0)
    }

    /// Kills the daemon as a last resort, as a service manager would.
    fn kill(&self, within: &str) -> Result<String, (CrmExit, String)> {
        let pid = self.pid;
        let killed = match &self.pidfd {
            Some(pidfd) => pidfd_send_signal(pidfd, Signal::KILL).map_err(|e| e.to_string()),
            None => Err("its process is not visible in this PID namespace".to_owned()),
        };
        let text = match killed {
            Ok(()) => format!(
                "the daemon (process {pid}) did not exit within {within}, and was killed; its \
                 guard stops the remaining resources when the lease expires"
            ),
            Err(e) => format!(
                "the daemon (process {pid}) did not exit within {within} and could not be killed: \
                 {e}"
            ),
        };
        Err((CrmExit::TIMEOUT, text))
    }
}

fn query_wait_reason(socket: &Path) -> String {
    match rpc::call_blocking(socket, &AdminRequest::Status, REQUEST_TIMEOUT) {
        Ok(AdminResponse::Status(status)) => {
            let text = status.more.leaving.as_deref();
            text.unwrap_or("the daemon is about to exit").to_owned()
        }
        Ok(_) => "the daemon is about to exit".to_owned(),
        Err(_) => "the daemon is not responding".to_owned(),
    }
}

/// Prints progress, but only to a terminal.
fn print_progress(waited_s: u64, text: &str) {
    let mut errors = std::io::stderr();
    if errors.is_terminal() {
        // Ignore errors from a closed terminal.
        let _ = writeln!(errors, "{waited_s:>4} s  {text}");
    }
}
