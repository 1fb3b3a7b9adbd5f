//! Client of the balancer process. Starts the process if it is not running and kills it if it
//! hangs.

use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep, timeout};

use super::protocol::{Action, Reply, Request};
use super::state_dir::Place;
use crate::ocf::Refusal;
use crate::terms::OcfExit;

/// Response timeout, after which the process counts as hung. Agents have 20 seconds in total.
const PATIENCE: Duration = Duration::from_secs(7);
/// Startup timeout. The previous process may use five seconds of it if no daemon accepts its final
/// attribute updates.
const BIRTH: Duration = Duration::from_secs(11);

/// Reason reported for a process that had to be killed.
const HANGS: &str = "did not respond";

/// Sends a request, replacing the process if it is dead or hung. The new process adopts the
/// existing tables, so connections survive.
pub(super) async fn call(place: &Place, request: &Request) -> Result<Reply, Refusal> {
    let mut until = Instant::now() + BIRTH;
    let mut trouble = None;
    loop {
        let (stream, was_there) = connect(place).await?;
        if !was_there {
            trouble.get_or_insert("had exited");
        }
        match exchange(stream, request).await {
            Ok(reply) => return Ok(degraded(request, reply, trouble)),
            Err(Silence::Hangs) if trouble != Some(HANGS) => {
                place.end_process();
                trouble = Some(HANGS);
                until = Instant::now() + BIRTH;
            }
            // The socket briefly outlives a killed process.
            Err(Silence::HungUp) if Instant::now() < until => {
                sleep(Duration::from_millis(20)).await;
            }
            Err(_) => {
                return Err(Refusal::error(
                    "the balancer process does not respond, even after a restart",
                ));
            }
        }
    }
}

/// Reports a successful monitor as degraded after a restart: checks were interrupted, but no
/// recovery is needed.
fn degraded(request: &Request, reply: Reply, trouble: Option<&str>) -> Reply {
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
async fn connect(place: &Place) -> Result<(UnixStream, bool), Refusal> {
    if let Ok(stream) = UnixStream::connect(place.socket()).await {
        return Ok((stream, true));
    }
    let until = Instant::now() + BIRTH;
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
        match UnixStream::connect(place.socket()).await {
            Ok(stream) => return Ok((stream, false)),
            Err(error) if Instant::now() > until => {
                let socket = place.socket();
                return Err(Refusal::error(format!(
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
enum Silence {
    Hangs,
    HungUp,
}

async fn exchange(stream: UnixStream, request: &Request) -> Result<Reply, Silence> {
    let talk = async {
        let mut stream = BufReader::new(stream);
        let mut line = serde_json::to_vec(request)?;
        line.push(b'\n');
        stream.write_all(&line).await?;
        let mut answer = String::new();
        stream.read_line(&mut answer).await?;
        Ok::<Reply, std::io::Error>(serde_json::from_str(&answer)?)
    };
    match timeout(PATIENCE, talk).await {
        Ok(done) => done.map_err(|_| Silence::HungUp),
        Err(_) => Err(Silence::Hangs),
    }
}
