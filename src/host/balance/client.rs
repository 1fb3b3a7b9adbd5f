//! Client of the balancer process. Starts the process if it is not running and kills it if it
//! hangs.

use std::io::ErrorKind;
use std::time::Duration;

use tokio::net::UnixStream;
use tokio::time::{Instant, sleep};

use super::protocol::{Action, Reply, Request};
use super::state_dir::StateDir;
use crate::control_socket;
use crate::ocf::OcfError;
use crate::terms::OcfExit;

/// Time without a heartbeat or response after which the process counts as hung. This timeout must
/// leave time for a restart within the agent's 20-second action timeout.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(7);
/// Startup timeout of the balancer process. It allows for the previous process, which may hold the
/// lock for up to five seconds while it retries its final attribute updates.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(11);

/// Reason reported for a process that had to be killed.
const HUNG_REASON: &str = "did not respond";

/// Sends a request, replacing the process if it is dead or hung. The new process adopts the
/// existing tables, so connections survive.
pub(super) async fn send_request(
    state_dir: &StateDir,
    request: &Request,
) -> Result<Reply, OcfError> {
    let mut deadline = Instant::now() + STARTUP_TIMEOUT;
    let mut restart_reason = None;
    loop {
        let (mut stream, was_running) = connect(state_dir).await?;
        if !was_running {
            restart_reason.get_or_insert("had exited");
        }
        let response = control_socket::request(&mut stream, request, SILENCE_TIMEOUT).await;
        match response.map_err(|error| error.kind()) {
            Ok(reply) => return Ok(mark_degraded(request, reply, restart_reason)),
            Err(ErrorKind::TimedOut) if restart_reason != Some(HUNG_REASON) => {
                state_dir.kill_process();
                restart_reason = Some(HUNG_REASON);
                deadline = Instant::now() + STARTUP_TIMEOUT;
            }
            // The socket briefly outlives a killed process.
            Err(kind) if kind != ErrorKind::TimedOut && Instant::now() < deadline => {
                sleep(Duration::from_millis(20)).await;
            }
            Err(_) => {
                return Err(OcfError::error(
                    "the balancer process does not respond, even after a restart",
                ));
            }
        }
    }
}

/// Marks a successful monitor as degraded if the balancer process had to be restarted. In that
/// case, health checks were interrupted, but the resource needs no recovery.
fn mark_degraded(request: &Request, reply: Reply, restart_reason: Option<&str>) -> Reply {
    let Some(cause) =
        restart_reason.filter(|_| request.action == Action::Monitor && reply.exit == OcfExit::OK)
    else {
        return reply;
    };
    Reply {
        exit: OcfExit::DEGRADED,
        reason: Some(format!(
            "the balancer process {cause}; it was restarted without interrupting connections"
        )),
    }
}

/// Connects to the process and returns whether it was already running.
async fn connect(state_dir: &StateDir) -> Result<(UnixStream, bool), OcfError> {
    if let Ok(stream) = UnixStream::connect(state_dir.socket_path()).await {
        return Ok((stream, true));
    }
    // Of the concurrent actions in a daemon, only one starts the process.
    static STARTING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let deadline = Instant::now() + STARTUP_TIMEOUT;
    let _starting = STARTING.lock().await;
    if let Ok(stream) = UnixStream::connect(state_dir.socket_path()).await {
        return Ok((stream, false));
    }
    let (mut next_spawn, mut backoff) = (Instant::now(), Duration::from_millis(500));
    loop {
        // An exiting process holds the lock briefly, so a new process may fail to get the lock and
        // exit at once. Spawn again, but with backoff: on an overloaded host, extra processes would
        // only slow down a process that is already starting.
        if Instant::now() >= next_spawn {
            state_dir.start_process()?;
            next_spawn = Instant::now() + backoff;
            backoff *= 2;
        }
        sleep(Duration::from_millis(10)).await;
        match UnixStream::connect(state_dir.socket_path()).await {
            Ok(stream) => return Ok((stream, false)),
            Err(error) if Instant::now() > deadline => {
                let socket = state_dir.socket_path();
                return Err(OcfError::error(format!(
                    "the balancer process failed to start: {}: {error}",
                    socket.display()
                )));
            }
            Err(_) => {}
        }
    }
}
