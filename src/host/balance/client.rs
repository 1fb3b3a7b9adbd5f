//! Client of the balancer process. Starts the process if it is not running and kills it if it
//! hangs.

use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep, timeout};

use super::protocol::{Action, Reply, Request};
use super::state_dir::StateDir;
use crate::ocf::OcfError;
use crate::terms::OcfExit;

/// Response timeout, after which the process counts as hung. Agents have 20 seconds in total.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(7);
/// Startup timeout. It includes up to five seconds in which the previous process, still holding the
/// lock, retries its final attribute updates.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(11);

/// Reason reported for a process that had to be killed.
const HUNG_REASON: &str = "did not respond";

/// Sends a request, replacing the process if it is dead or hung. The new process adopts the
/// existing tables, so connections survive.
pub(super) async fn send_request(place: &StateDir, request: &Request) -> Result<Reply, OcfError> {
    let mut until = Instant::now() + STARTUP_TIMEOUT;
    let mut trouble = None;
    loop {
        let (stream, was_there) = connect(place).await?;
        if !was_there {
            trouble.get_or_insert("had exited");
        }
        match exchange(stream, request).await {
            Ok(reply) => return Ok(mark_degraded(request, reply, trouble)),
            Err(NoResponse::Hangs) if trouble != Some(HUNG_REASON) => {
                place.kill_process();
                trouble = Some(HUNG_REASON);
                until = Instant::now() + STARTUP_TIMEOUT;
            }
            // The socket briefly outlives a killed process.
            Err(NoResponse::HungUp) if Instant::now() < until => {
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

/// Marks a successful monitor as degraded if the balancer process had to be restarted: health
/// checks were interrupted, but the resource needs no recovery.
fn mark_degraded(request: &Request, reply: Reply, trouble: Option<&str>) -> Reply {
    let Some(what) =
        trouble.filter(|_| request.action == Action::Monitor && reply.exit == OcfExit::OK)
    else {
        return reply;
    };
    Reply {
        exit: OcfExit::DEGRADED,
        reason: Some(format!(
            "the balancer process {what}; it was restarted without interrupting connections"
        )),
    }
}

/// Connects to the process and returns whether it was already running.
async fn connect(place: &StateDir) -> Result<(UnixStream, bool), OcfError> {
    if let Ok(stream) = UnixStream::connect(place.socket_path()).await {
        return Ok((stream, true));
    }
    let until = Instant::now() + STARTUP_TIMEOUT;
    let (mut next_birth, mut pause) = (Instant::now(), Duration::from_millis(500));
    loop {
        // An exiting process holds the lock briefly, so a new one may exit at once. Retry with
        // backoff: on an overloaded host, more processes would only delay the first.
        if Instant::now() >= next_birth {
            place.start_process()?;
            next_birth = Instant::now() + pause;
            pause *= 2;
        }
        sleep(Duration::from_millis(10)).await;
        match UnixStream::connect(place.socket_path()).await {
            Ok(stream) => return Ok((stream, false)),
            Err(error) if Instant::now() > until => {
                let socket = place.socket_path();
                return Err(OcfError::error(format!(
                    "the balancer process failed to start: {}: {error}",
                    socket.display()
                )));
            }
            Err(_) => {}
        }
    }
}

/// Why no response arrived.
#[derive(Debug, PartialEq, Eq)]
enum NoResponse {
    Hangs,
    HungUp,
}

async fn exchange(stream: UnixStream, request: &Request) -> Result<Reply, NoResponse> {
    let talk = async {
        let mut stream = BufReader::new(stream);
        let mut line = serde_json::to_vec(request)?;
        line.push(b'\n');
        stream.write_all(&line).await?;
        let mut answer = String::new();
        stream.read_line(&mut answer).await?;
        Ok::<Reply, std::io::Error>(serde_json::from_str(&answer)?)
    };
    match timeout(RESPONSE_TIMEOUT, talk).await {
        Ok(done) => done.map_err(|_| NoResponse::HungUp),
        Err(_) => Err(NoResponse::Hangs),
    }
}
