//! Control protocol between the agent and its speaker: one JSON line each way over a private
//! socket. A listening socket proves that the speaker is alive, so there is no PID file to go
//! stale.

use std::fs;
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::AsyncReadExt;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot};

use super::sync_group::SyncMemberState;
use crate::control_socket;
use crate::ocf::{self, Env, OcfError};

/// Response timeout. A speaker normally responds within milliseconds, so a speaker that exceeds
/// this timeout is considered hung.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum size of a request, which may contain all resource parameters.
const MAX_REQUEST_BYTES: u64 = 1 << 20;

/// A request to the speaker.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum SpeakerRequest {
    /// Report the current state.
    Status,
    /// Apply changed parameters.
    Reload(Env),
    /// Become master: the cluster's previous speaker was master and has handed over.
    Inherit,
    /// Send a priority 0 advert and exit.
    Stop,
    /// Exit silently, because another speaker of the cluster takes over.
    HandOver,
    /// State update from another local speaker in the same sync group.
    #[serde(rename = "Together")]
    MemberState(SyncMemberState),
}

/// The speaker's response.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct SpeakerResponse {
    /// State, as published in the node attribute.
    pub(super) state: String,
    /// Human-readable status.
    pub(super) text: String,
    /// Whether the state is a fault of one of the speaker's own links.
    #[serde(default)]
    pub(super) is_link_fault: bool,
    /// Error, if the request failed.
    #[serde(rename = "refusal")]
    pub(super) error: Option<OcfError>,
    /// State for the other members of the sync group.
    #[serde(default, rename = "stand")]
    pub(super) member_state: Option<SyncMemberState>,
    #[serde(default)]
    pub(super) counters: Counters,
}

/// What has happened since the speaker started.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Counters {
    pub(crate) advert_rcvd: u64,
    pub(crate) advert_sent: u64,
    pub(crate) advert_dropped: u64,
    pub(crate) become_master: u64,
    pub(crate) release_master: u64,
    pub(crate) pri_zero_rcvd: u64,
    pub(crate) pri_zero_sent: u64,
}

/// Returns the path of the resource's control socket.
pub(super) fn socket_path(env: &Env) -> PathBuf {
    socket_path_for(env, resource_name(env))
}

fn socket_path_for(env: &Env, name: &str) -> PathBuf {
    ocf::state_dir(env)
        .join("systole-vrrp")
        .join(name)
        .with_added_extension("socket")
}

/// Returns the resource name.
pub(super) fn resource_name(env: &Env) -> &str {
    env.get("OCF_RESOURCE_INSTANCE")
        .map_or("default", String::as_str)
}

/// Sends a request to the speaker. Returns `None` if it is not running.
///
/// # Errors
/// Fails if it is running but does not respond.
pub(super) async fn send_request(
    env: &Env,
    request: &SpeakerRequest,
) -> io::Result<Option<SpeakerResponse>> {
    send_request_to(env, resource_name(env), request, RESPONSE_TIMEOUT).await
}

/// Sends a request to the speaker of the named resource, with the given timeout.
///
/// # Errors
/// Fails if it is running but does not respond.
pub(super) async fn send_request_to(
    env: &Env,
    name: &str,
    request: &SpeakerRequest,
    timeout: Duration,
) -> io::Result<Option<SpeakerResponse>> {
    let Ok(mut stream) = UnixStream::connect(socket_path_for(env, name)).await else {
        return Ok(None);
    };
    let response = match control_socket::request(&mut stream, request, timeout).await {
        // The speaker was killed and the kernel was still closing its sockets.
        Err(error) if is_disconnect(&error) => return Ok(None),
        response => response?,
    };
    if matches!(request, SpeakerRequest::Stop | SpeakerRequest::HandOver) {
        // The connection closes once the speaker has cleaned up.
        let mut rest = String::new();
        tokio::time::timeout(timeout, stream.read_to_string(&mut rest)).await??;
    }
    Ok(Some(response))
}

fn is_disconnect(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset};
    matches!(error.kind(), ConnectionReset | BrokenPipe)
}

/// Kills an unresponsive speaker.
pub(super) async fn kill(env: &Env) -> io::Result<()> {
    let Ok(stream) = UnixStream::connect(socket_path(env)).await else {
        return Ok(());
    };
    // The kernel reports the PID of the listening process.
    let pid = stream
        .peer_cred()?
        .pid()
        .and_then(rustix::process::Pid::from_raw);
    let Some(pid) = pid else {
        return Err(io::Error::other(
            "cannot determine the PID of the VRRP speaker",
        ));
    };
    match rustix::process::kill_process(pid, rustix::process::Signal::KILL) {
        // It has already exited.
        Err(rustix::io::Errno::SRCH) => Ok(()),
        result => Ok(result?),
    }
}

/// A request and its response channel.
pub(super) type PendingRequest = (SpeakerRequest, oneshot::Sender<SpeakerResponse>);

/// Clients wait for their response, so a small queue suffices.
pub(super) fn channel() -> (mpsc::Sender<PendingRequest>, mpsc::Receiver<PendingRequest>) {
    mpsc::channel(16)
}

/// Listens on the control socket until the receiver is dropped. Replaces a stale socket.
///
/// # Errors
/// Fails if the socket cannot be created.
pub(super) fn listen(env: &Env, sender: mpsc::Sender<PendingRequest>) -> io::Result<()> {
    let path = socket_path(env);
    let dir = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(dir)?;
    match fs::remove_file(&path) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e),
        _ => {}
    }
    let listener = UnixListener::bind(&path)?;
    tokio::spawn(async move {
        loop {
            tokio::select! {
                () = sender.closed() => return,
                accepted = listener.accept() => {
                    if let Ok((stream, _)) = accepted {
                        tokio::spawn(serve(stream, sender.clone()));
                    }
                }
            }
        }
    });
    Ok(())
}

async fn serve(mut stream: UnixStream, speaker: mpsc::Sender<PendingRequest>) -> Option<()> {
    let request = control_socket::receive(&mut stream, MAX_REQUEST_BYTES)
        .await
        .ok()?;
    let is_last = matches!(request, SpeakerRequest::Stop | SpeakerRequest::HandOver);
    let (response, response_rx) = oneshot::channel();
    speaker.send((request, response)).await.ok()?;
    let response = response_rx.await.ok()?;
    control_socket::send(&mut stream, &response).await.ok()?;
    if is_last {
        speaker.closed().await;
    }
    Some(())
}
