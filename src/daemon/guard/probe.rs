//! Ends a guard that hangs. It would keep the address gate closed and refuse every start, while the
//! daemon keeps the node's lease. The next guard continues from the journal.

use std::io::{ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};
use rustix::process::{Pid, Signal, kill_process};
use socket2::Socket;
use systole_host::control_socket;

use super::client::connect_nonblocking;
use super::{GuardMessage, Journal, Lease, socket_path};
use crate::rpc::{NodeConfig, Paths};
use crate::runtime;

/// A request is sent after this many ticks.
const REQUEST_INTERVAL_TICKS: u32 = 10;
/// The guard is killed after this many ticks without a response. Ticks are counted instead of time,
/// so that a pause of the whole node does not count.
const TIMEOUT_TICKS: u32 = 30;

/// Checks that the guard responds. It never blocks.
#[derive(Debug)]
pub(crate) struct GuardProbe {
    /// `None` with a watchdog, which resets the node of a hung guard. A successor must not feed it.
    socket: Option<PathBuf>,
    journal_dir: Option<PathBuf>,
    /// The connection of an unanswered request.
    request: Option<Socket>,
    ticks: u32,
}

impl GuardProbe {
    pub(crate) fn new(paths: &Paths, config: &NodeConfig) -> Self {
        Self {
            socket: config.watchdog.is_none().then(|| socket_path(&paths.data)),
            journal_dir: runtime::guard_dir(paths),
            request: None,
            ticks: 0,
        }
    }

    /// Takes the ticks of 100 ms since the last call, and the lease that was last sent to the guard.
    pub(crate) fn tick(&mut self, ticks: u32, lease: Option<Lease>) {
        self.ticks += ticks;
        match self.request.as_ref() {
            None if self.ticks < REQUEST_INTERVAL_TICKS => return,
            None => {
                let socket = self.socket.as_ref();
                self.request = socket.and_then(|it| send_request(it, "", &GuardMessage::Health));
            }
            Some(request) => {
                if is_unanswered(request) {
                    if self.ticks < TIMEOUT_TICKS {
                        return;
                    }
                    if let Some((dir, lease)) = self.journal_dir.as_ref().zip(lease) {
                        Journal::extend_run_lease(dir, lease);
                    }
                    kill_listener(request);
                }
                self.request = None;
            }
        }
        self.ticks = 0;
    }
}

/// Sends a request without blocking, and returns the connection for its response.
pub(super) fn send_request(socket: &Path, prefix: &str, request: &GuardMessage) -> Option<Socket> {
    let connection = connect_nonblocking(socket).ok()?;
    connection
        .send(&control_socket::encode(prefix, request).ok()?)
        .ok()?;
    Some(connection)
}

/// A guard that is stopping resources closes the connection.
fn is_unanswered(mut request: &Socket) -> bool {
    (request.read(&mut [0; 4096])).is_err_and(|e| e.kind() == ErrorKind::WouldBlock)
}

fn kill_listener(connection: &Socket) {
    let peer = getsockopt(connection, PeerCredentials).ok();
    if let Some(pid) = peer.and_then(|it| Pid::from_raw(it.pid())) {
        tracing::error!("the guard does not respond; killing it so that a new one can start");
        let _ = kill_process(pid, Signal::KILL);
    }
}
