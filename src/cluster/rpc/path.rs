//! A network path to a peer: a connection to one of its addresses. It is kept open and probed
//! continuously, so that its state is known before a request depends on it.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_rustls::client::TlsStream;
use tonic::transport::{Channel, Endpoint, Uri};

use super::path_health::{PathCondition, PathHealth, PathTransition};
use super::types::{PathState, PathStatus};
use super::wire::Frame;
use super::wire::peer_client::PeerClient;
use super::{MAX_MESSAGE_BYTES, tls};
use crate::clock::Mono;
use crate::link::{self, LATE_REPLY_TIMEOUT};
use crate::terms::NodeId;

/// A path that is unresponsive for this long, beyond its usual round trips, is down. Requests wait
/// this long for a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1000);
/// How long a request waits for a connection attempt that is already overdue.
const OVERDUE_CONNECT_WAIT: Duration = Duration::from_millis(10);
/// Time after which a connection with unacknowledged data is dropped and re-established. After a
/// cable failure the kernel would otherwise wait for minutes.
const UNACKED_TIMEOUT: Duration = Duration::from_millis(2500);
/// Probe interval of a healthy path.
const HEALTHY_PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// Probe interval of a path that is down or suspect.
const UNHEALTHY_PROBE_INTERVAL: Duration = Duration::from_millis(250);
/// In a large cluster, the interval of a healthy path is this much per member, so that a node sends
/// the same number of probes at any size.
const PROBE_INTERVAL_PER_MEMBER: Duration = Duration::from_millis(500);
/// Time without a response after which a caller probes the path.
const FIRST_PROBE_DELAY: Duration = Duration::from_millis(50);
/// Interval of further probes while the response is outstanding.
const REPEAT_PROBE_INTERVAL: Duration = Duration::from_millis(200);
/// The HTTP/2 flow control window. A ping may queue behind this much data. The window is small
/// enough for the ping to be answered within [`UNACKED_TIMEOUT`], even on a 2 Mbit/s link.
pub(super) const HTTP2_WINDOW_BYTES: u32 = 128 << 10;
/// Size above which a message counts as large. A large message takes long to send and delays the
/// messages behind it. While one is in flight, a late response is no reason to try another path.
const LARGE_MESSAGE_BYTES: usize = 256 << 10;

/// The TLS parameters for mutual authentication with a peer.
#[derive(Clone)]
pub(super) struct PeerTlsParams {
    pub(super) name: ServerName<'static>,
    pub(super) config: Arc<dyn Fn() -> Arc<ClientConfig> + Send + Sync>,
}

/// The kind of request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestKind {
    Raft,
    Call,
    Ping,
}

/// The reason for a failed request.
#[derive(Debug)]
pub(super) struct RequestFailure {
    pub(super) why: String,
    /// Whether the error came from the peer itself. If so, trying another path would not help.
    pub(super) is_peer_error: bool,
    /// Whether the request was definitely not delivered.
    pub(super) unsent: bool,
}

/// One path to a peer.
pub(super) struct Path {
    pub(super) address: SocketAddr,
    client: PeerClient<Channel>,
    monitor: Arc<PathMonitor>,
}

/// Replaces the TLS library's text for a connection that ends with its process.
const PEER_DISCONNECTED: &str = "the peer has disconnected";

/// A path's health and local address, updated by connection attempts and by requests.
struct PathMonitor {
    node: NodeId,
    address: SocketAddr,
    health: Mutex<PathHealth>,
    local: Mutex<Option<SocketAddr>>,
    /// The peer's name, once it is known.
    peer: Mutex<String>,
}

impl Path {
    /// Opens a path. It is probed for as long as a reference to it exists.
    pub(super) fn open(
        node: NodeId,
        address: SocketAddr,
        tls_params: PeerTlsParams,
        members: Arc<AtomicUsize>,
    ) -> Arc<Self> {
        let monitor = Arc::new(PathMonitor {
            node,
            address,
            health: Mutex::new(PathHealth::new(Mono::now())),
            local: Mutex::default(),
            peer: Mutex::new(format!("node {node}")),
        });
        let channel = lazy_channel(
            address,
            tls_params,
            Some(Arc::clone(&monitor)),
            UNACKED_TIMEOUT,
        );
        let path = Arc::new(Self {
            address,
            client: PeerClient::new(channel)
                .max_decoding_message_size(MAX_MESSAGE_BYTES)
                .max_encoding_message_size(MAX_MESSAGE_BYTES),
            monitor,
        });
        tokio::spawn(probe_periodically(Arc::downgrade(&path), members));
        path
    }

    /// Sets the name by which the log calls the peer.
    pub(super) fn set_peer_name(&self, name: &str) {
        name.clone_into(&mut self.monitor.peer.lock().expect("no panic while held"));
    }

    /// Sends a request over this path.
    pub(super) async fn request(
        self: Arc<Self>,
        kind: RequestKind,
        frame: Frame,
    ) -> Result<Frame, RequestFailure> {
        let mut client = self.client.clone();
        let began = Instant::now();
        let response = match kind {
            RequestKind::Raft => client.raft(frame).await,
            RequestKind::Call => client.call(frame).await,
            RequestKind::Ping => client.ping(frame).await,
        };
        let took = (kind == RequestKind::Ping).then(|| began.elapsed());
        match response {
            Ok(response) => {
                self.monitor.record_response(took);
                Ok(response.into_inner())
            }
            Err(status) => {
                let failed = RequestFailure::from_status(&status);
                if failed.is_peer_error {
                    self.monitor.record_response(None);
                } else {
                    self.monitor.record_failure(&failed.why);
                }
                Err(failed)
            }
        }
    }

    /// Whether the peer responds to a ping within the limit. An error counts as a response.
    async fn responds_within(self: &Arc<Self>, limit: Duration) -> bool {
        let ping = Arc::clone(self).request(RequestKind::Ping, Frame::default());
        match timeout(limit, ping).await {
            Ok(Ok(_)) => true,
            Ok(Err(failed)) => failed.is_peer_error,
            Err(_) => false,
        }
    }

    /// Completes when the path is suspect, so that the caller should also try another one.
    pub(super) async fn wait_until_suspect(self: Arc<Self>, bytes: usize) {
        let mut pause = FIRST_PROBE_DELAY;
        loop {
            sleep(pause).await;
            pause = REPEAT_PROBE_INTERVAL;
            let usual = self.monitor.health().round_trip().unwrap_or_default();
            let limit = match bytes > LARGE_MESSAGE_BYTES {
                true => CONNECT_TIMEOUT,
                false => (usual * 3).clamp(FIRST_PROBE_DELAY, CONNECT_TIMEOUT),
            };
            if !self.responds_within(limit).await {
                self.monitor.health().mark_suspect();
                return;
            }
        }
    }

    /// Returns the state. Better states compare as smaller.
    pub(super) fn condition(&self) -> PathCondition {
        self.monitor.health().condition()
    }

    /// Returns the path's status for display.
    pub(super) fn status(&self) -> PathStatus {
        let health = self.monitor.health();
        PathStatus {
            node: self.monitor.node,
            local: *self.monitor.local.lock().expect("no panic while held"),
            remote: self.address,
            state: match health.condition() {
                PathCondition::Up | PathCondition::Suspect => PathState::Up,
                PathCondition::Unknown => PathState::Unknown,
                PathCondition::Down => PathState::Down,
            },
            used: false,
            for_ms: health.time_in_state_ms(Mono::now()),
            round_trip_us: health
                .round_trip()
                .and_then(|it| it.as_micros().try_into().ok()),
            error: health.error().map(str::to_owned),
        }
    }
}

/// Probes a path periodically.
async fn probe_periodically(path: Weak<Path>, members: Arc<AtomicUsize>) {
    loop {
        let pause = {
            let Some(path) = path.upgrade() else { return };
            let usual = path.monitor.health().round_trip().unwrap_or_default();
            let limit = CONNECT_TIMEOUT + 3 * usual;
            let mut ping = std::pin::pin!(path.responds_within(LATE_REPLY_TIMEOUT));
            let in_time = timeout(limit, &mut ping).await;
            if in_time != Ok(true) && path.condition() != PathCondition::Down {
                let why = format!("no answer within {} ms", limit.as_millis());
                path.monitor.record_failure(&why);
            }
            // A late response raises the usual round trip, and with it the limit.
            if in_time.is_err() {
                ping.await;
            }
            let members = members.load(Ordering::Relaxed);
            match (path.condition(), members >= link::LARGE_CLUSTER_MEMBERS) {
                (PathCondition::Up, true) => Some(PROBE_INTERVAL_PER_MEMBER * members as u32),
                (PathCondition::Up, false) => None,
                (_, true) => Some(HEALTHY_PROBE_INTERVAL),
                (_, false) => Some(UNHEALTHY_PROBE_INTERVAL),
            }
        };
        // A large cluster's probes would arrive in bursts if they shared a beat.
        match pause {
            Some(pause) => sleep(pause).await,
            None => crate::clock::next_beat(HEALTHY_PROBE_INTERVAL).await,
        }
    }
}

impl PathMonitor {
    fn health(&self) -> std::sync::MutexGuard<'_, PathHealth> {
        self.health.lock().expect("no panic while held")
    }

    fn record_response(&self, took: Option<Duration>) {
        let transition = self.health().record_response(Mono::now(), took);
        match transition {
            Some(PathTransition::Up(None)) => tracing::info!(
                peer = %self.node,
                "{} is up", self.name()
            ),
            Some(PathTransition::Up(Some(ms))) => {
                tracing::info!(peer = %self.node, "{} is up again after {ms} ms", self.name())
            }
            Some(PathTransition::Down) | None => {}
        }
    }

    fn record_failure(&self, why: &str) {
        let transition = self.health().record_failure(Mono::now(), why);
        if transition != Some(PathTransition::Down) {
            return;
        }
        // These errors usually mean that the link works and the peer's daemon has exited. The
        // coordinator reports whether that was expected.
        let closed = [
            "connection refused",
            "connection reset",
            "broken pipe",
            PEER_DISCONNECTED,
        ];
        if closed.iter().any(|it| why.to_lowercase().contains(it)) {
            tracing::info!(peer = %self.node, error = %why, "{} is down: {why}", self.name());
        } else {
            tracing::warn!(peer = %self.node, error = %why, "{} is down: {why}", self.name());
        }
    }

    fn name(&self) -> String {
        let local = *self.local.lock().expect("no panic while held");
        let local = local.map_or_else(|| "?".to_owned(), |local| local.ip().to_string());
        let peer = self.peer.lock().expect("no panic while held");
        format!("path to {peer} ({local} -> {})", self.address)
    }
}

impl RequestFailure {
    fn from_status(status: &tonic::Status) -> Self {
        use std::error::Error as _;
        let mut why = status.message().to_owned();
        let mut source = status.source();
        // An authentication failure is not final: the next connection may present a newer
        // certificate.
        let is_peer_error = source.is_none() && status.code() != tonic::Code::Unauthenticated;
        let mut unsent = false;
        while let Some(inner) = source {
            why = inner.to_string();
            unsent |= inner.is::<ConnectError>();
            let io = inner.downcast_ref::<std::io::Error>();
            unsent |= io
                .and_then(std::io::Error::get_ref)
                .is_some_and(|e| e.is::<ConnectError>());
            source = inner.source();
        }
        if why.contains("close_notify") {
            why = PEER_DISCONNECTED.into();
        }
        Self {
            why,
            is_peer_error,
            unsent,
        }
    }
}

/// Error for a failed connection attempt. Nothing was sent.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{0}")]
struct ConnectError(String);

/// A connection attempt. It outlives the request that began it, so that a link with slow handshakes
/// is connected for a later request.
struct ConnectAttempt {
    began: Instant,
    task: JoinHandle<std::io::Result<TlsStream<TcpStream>>>,
}

impl Drop for ConnectAttempt {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Creates a channel that connects lazily and reconnects after each failure.
fn lazy_channel(
    address: SocketAddr,
    tls_params: PeerTlsParams,
    monitor: Option<Arc<PathMonitor>>,
    loss_timeout: Duration,
) -> Channel {
    // Requests on a monitored path are retried, or have other paths to try.
    let patience = match monitor {
        Some(_) => CONNECT_TIMEOUT,
        None => LATE_REPLY_TIMEOUT,
    };
    let is_probed = monitor.is_some();
    let pending: Arc<Mutex<Option<ConnectAttempt>>> = Arc::default();
    let connector = tower::service_fn(move |_: Uri| {
        let (monitor, pending) = (monitor.clone(), Arc::clone(&pending));
        let earlier = pending.lock().expect("no panic while held").take();
        let mut attempt = earlier.unwrap_or_else(|| {
            let (name, config) = (tls_params.name.clone(), (tls_params.config)());
            ConnectAttempt {
                began: Instant::now(),
                task: tokio::spawn(link::connect_tls(
                    link::dial(address),
                    name,
                    config,
                    loss_timeout,
                )),
            }
        });
        async move {
            let deadline = (attempt.began + patience).max(Instant::now() + OVERDUE_CONNECT_WAIT);
            let result = timeout_at(deadline, &mut attempt.task).await;
            let why = match result {
                Ok(Ok(Ok(stream))) => {
                    if let Some(monitor) = monitor {
                        let local = stream.get_ref().0.local_addr().ok();
                        *monitor.local.lock().expect("no panic while held") = local;
                    }
                    return Ok(TokioIo::new(stream));
                }
                Ok(Ok(Err(e))) => tls::explain_handshake_error(&e),
                Ok(Err(e)) => e.to_string(),
                Err(_) => {
                    *pending.lock().expect("no panic while held") = Some(attempt);
                    format!("no answer within {} ms", patience.as_millis())
                }
            };
            Err(std::io::Error::other(ConnectError(format!(
                "{address}: {why}"
            ))))
        }
    });
    // The connector has the address, so the URI is a placeholder.
    Endpoint::from_static("http://node")
        .http2_keep_alive_interval(UNACKED_TIMEOUT)
        .keep_alive_timeout(loss_timeout.max(LATE_REPLY_TIMEOUT))
        .keep_alive_while_idle(!is_probed)
        .initial_connection_window_size(HTTP2_WINDOW_BYTES)
        .initial_stream_window_size(HTTP2_WINDOW_BYTES)
        .connect_with_connector_lazy(connector)
}

/// Creates an unmonitored channel for a single request, such as a join.
pub(super) fn one_shot_channel(
    address: SocketAddr,
    name: ServerName<'static>,
    config: Arc<ClientConfig>,
) -> Channel {
    channel_with_timeout(address, name, config, UNACKED_TIMEOUT)
}

/// Creates an unmonitored channel that stays open while the peer is unresponsive for up to
/// `loss_timeout`.
pub(super) fn channel_with_timeout(
    address: SocketAddr,
    name: ServerName<'static>,
    config: Arc<ClientConfig>,
    loss_timeout: Duration,
) -> Channel {
    let config = Arc::new(move || Arc::clone(&config));
    lazy_channel(address, PeerTlsParams { name, config }, None, loss_timeout)
}

/// Configures an accepted connection. Its round trip is unknown, and the client replaces it if it
/// breaks, so the TCP user timeout is long.
pub(super) fn configure_socket(stream: &TcpStream) -> std::io::Result<()> {
    link::configure_socket(stream, LATE_REPLY_TIMEOUT)
}

/// Disables Nagle's algorithm and sets the TCP user timeout to `loss_timeout`.
pub(super) fn configure_socket_with_timeout(
    stream: &TcpStream,
    loss_timeout: Duration,
) -> std::io::Result<()> {
    link::configure_socket(stream, loss_timeout)
}
