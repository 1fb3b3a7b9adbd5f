//! The peer listener: TLS handshake, authentication and request dispatch.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, Shared};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Server;
use tonic::transport::server::Connected;
use tonic::{Request, Response, Status};

use super::ListenerHandle;
use super::join::JoinHandler;
use super::preauth_limits::{PreauthBudget, PreauthSlots, SingleRequestPermit};
use super::wire::Frame;
use super::wire::peer_server::{Peer, PeerServer};
use super::{
    Error, Keyring, MAX_MESSAGE_BYTES, PeerRequest, PeerResponse, PeerService, convert, path, tls,
};
use crate::process::describe_bind_error;
use crate::raft::Raft;
use crate::terms::NodeId;

/// The handshake timeout.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of concurrent handshakes. At the limit, a new handshake evicts the oldest, so
/// that idle connections cannot lock out members. A member's handshake finishes quickly and is
/// therefore unlikely to be evicted.
pub(super) const MAX_CONCURRENT_HANDSHAKES: usize = 256;
/// Longer than the interval of the probes, so that a live connection needs no keepalive.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(60);
/// Keepalive timeout for detecting dead connections, such as those of a machine that
/// lost power.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(20);
/// Retry interval for binding an unavailable address.
const BIND_RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// Number of recent calls kept for deduplication. A duplicate arrives within the kernel's
/// retransmission time, which is seconds.
const MAX_RECENT_CALLS: usize = 1024;

/// Listens on the currently configured addresses. An address that cannot be bound is retried in the
/// background, so that one missing interface does not make the node unreachable on its other
/// addresses.
///
/// # Errors
/// Fails if none of the addresses can be bound.
pub async fn serve(
    wanted: watch::Receiver<Vec<SocketAddr>>,
    keys: &Keyring,
    raft: Raft,
    joins: Option<JoinHandler>,
    service: Arc<dyn PeerService>,
) -> Result<ListenerHandle, Error> {
    let (stop, stopped) = watch::channel(false);
    let (streams, incoming) = mpsc::channel(MAX_CONCURRENT_HANDSHAKES);
    let mut listeners = PeerListeners {
        keys: keys.clone(),
        service: Arc::clone(&service),
        preauth_slots: PreauthSlots::new(),
        streams,
        stopped: stopped.clone(),
        open: BTreeMap::new(),
        bind_errors: BTreeMap::new(),
    };
    listeners.reconcile(&wanted.borrow());
    if listeners.open.is_empty() {
        let failed: Vec<String> = listeners.bind_errors.into_values().collect();
        return Err(Error::Listen {
            whom: "peers",
            detail: failed.join("; "),
        });
    }
    let bound = listeners.open.keys().copied().collect();
    tokio::spawn(listeners.maintain(wanted));
    let grpc_service = PeerGrpcService {
        keys: keys.clone(),
        raft,
        joins: joins.map(Arc::new),
        service,
        calls: Mutex::default(),
    };
    let grpc_service = PeerServer::new(grpc_service)
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let mut stopping = stopped;
    tokio::spawn(async move {
        let end = async move {
            // An error means that the listener handle was dropped; stop in that case too.
            let _ = stopping.wait_for(|stop| *stop).await;
        };
        let served = Server::builder()
            .http2_keepalive_interval(Some(KEEPALIVE_INTERVAL))
            .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
            .initial_connection_window_size(path::HTTP2_WINDOW_BYTES)
            .initial_stream_window_size(path::HTTP2_WINDOW_BYTES)
            .add_service(grpc_service)
            .serve_with_incoming_shutdown(ReceiverStream::new(incoming), end)
            .await;
        if let Err(e) = served {
            tracing::error!(error = %e, "the peer listener failed: {e}");
        }
    });
    Ok(ListenerHandle::with_addresses(bound, stop))
}

/// This node's listening sockets.
struct PeerListeners {
    keys: Keyring,
    service: Arc<dyn PeerService>,
    preauth_slots: PreauthSlots,
    streams: mpsc::Sender<std::io::Result<Connection>>,
    stopped: watch::Receiver<bool>,
    open: BTreeMap<SocketAddr, AbortHandle>,
    /// Addresses that could not be bound, with the error.
    bind_errors: BTreeMap<SocketAddr, String>,
}

impl PeerListeners {
    /// Opens and closes listeners to match `wanted`. Accepted connections outlive their listener.
    fn reconcile(&mut self, wanted: &[SocketAddr]) {
        self.open.retain(|address, task| {
            let stays = wanted.contains(address);
            if !stays {
                tracing::info!("no longer listening for peers on {address}");
                task.abort();
            }
            stays
        });
        self.bind_errors
            .retain(|address, _| wanted.contains(address));
        for address in wanted {
            if self.open.contains_key(address) {
                continue;
            }
            match listen(*address) {
                Ok(listener) => {
                    if self.bind_errors.remove(address).is_some() {
                        tracing::info!("now listening for peers on {address}");
                    }
                    let (keys, preauth_slots) = (self.keys.clone(), self.preauth_slots.clone());
                    let service = Arc::clone(&self.service);
                    let task = tokio::spawn(accept(
                        listener,
                        move |stream| {
                            accept_handshake(
                                stream,
                                keys.clone(),
                                preauth_slots.clone(),
                                Arc::clone(&service),
                            )
                        },
                        self.streams.clone(),
                        self.stopped.clone(),
                    ));
                    self.open.insert(*address, task.abort_handle());
                }
                Err(e) => {
                    let why = describe_bind_error(*address, &e);
                    if self.bind_errors.get(address) != Some(&why) {
                        tracing::warn!(error = %why, "failed to listen for peers: {why}");
                    }
                    self.bind_errors.insert(*address, why);
                }
            }
        }
    }

    async fn maintain(mut self, mut wanted: watch::Receiver<Vec<SocketAddr>>) {
        let mut stopped = self.stopped.clone();
        // Once the sender is dropped, the addresses are fixed and the listeners stay open.
        let mut fixed = false;
        loop {
            let missing = !self.bind_errors.is_empty();
            tokio::select! {
                _ = stopped.wait_for(|stop| *stop) => return,
                () = tokio::time::sleep(BIND_RETRY_INTERVAL), if missing => {}
                changed = wanted.changed(), if !fixed => fixed = changed.is_err(),
            }
            let addresses = wanted.borrow_and_update().clone();
            self.reconcile(&addresses);
        }
    }
}

fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    let listener = std::net::TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    TcpListener::from_std(listener)
}

/// Accepts connections until stopped, and forwards those that `handshake` admits.
pub(super) async fn accept<Handshake, Admitted>(
    listener: TcpListener,
    handshake: impl Fn(TcpStream) -> Handshake,
    streams: mpsc::Sender<std::io::Result<Connection>>,
    mut stop: watch::Receiver<bool>,
) where
    Handshake: Future<Output = std::io::Result<Admitted>> + Send + 'static,
    Admitted: Into<Option<Connection>> + Send + 'static,
{
    let mut handshakes: VecDeque<AbortHandle> = VecDeque::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            _ = stop.wait_for(|stop| *stop) => return,
        };
        let (stream, from) = match accepted {
            Ok(accepted) => accepted,
            Err(e) => {
                // For example, out of file descriptors. Back off instead of spinning.
                tracing::warn!(error = %e, "failed to accept a connection: {e}");
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        handshakes.retain(|pending| !pending.is_finished());
        if handshakes.len() >= MAX_CONCURRENT_HANDSHAKES
            && let Some(oldest) = handshakes.pop_front()
        {
            oldest.abort();
        }
        let (pending, streams) = (handshake(stream), streams.clone());
        let pending = tokio::spawn(async move {
            match tokio::time::timeout(HANDSHAKE_TIMEOUT, pending).await {
                Ok(Ok(admitted)) => {
                    if let Some(connection) = admitted.into() {
                        // Sending fails only when the daemon is stopping.
                        let _ = streams.send(Ok(connection)).await;
                    }
                }
                Ok(Err(e)) => {
                    let error = tls::explain_handshake_error(&e);
                    tracing::warn!(
                        peer = %from,
                        %error,
                        "refused a connection from {from}: {error}"
                    );
                }
                Err(_) => tracing::warn!(
                    peer = %from,
                    "refused a connection from {from}: handshake timed out"
                ),
            }
        });
        handshakes.push_back(pending.abort_handle());
    }
}

/// Returns `None` for a heartbeat connection, which the lease thread takes over.
async fn accept_handshake(
    mut stream: TcpStream,
    keys: Keyring,
    preauth_slots: PreauthSlots,
    service: Arc<dyn PeerService>,
) -> std::io::Result<Option<Connection>> {
    if crate::link::take_heartbeat_marker(&mut stream).await? {
        service.adopt_heartbeats(stream.into_std()?);
        return Ok(None);
    }
    path::configure_socket(&stream)?;
    let stream = TlsAcceptor::from(keys.server(false)).accept(stream).await?;
    let (_, session) = stream.get_ref();
    let certificate = session.peer_certificates().and_then(<[_]>::first);
    // A superseded certificate is rejected later, by `PeerGrpcService::authenticate_member`, which
    // can tell the peer the reason. Rejecting it during the handshake would disconnect the peer
    // without a reason.
    let member = certificate
        .map(|it| keys.identify_certificate(it))
        .transpose()?;
    let preauth = match member {
        Some(_) => None,
        None => Some(preauth_slots.acquire().await?),
    };
    Ok(Some(Connection {
        stream,
        member,
        preauth,
    }))
}

/// A connection that has completed its handshake.
pub(super) struct Connection {
    stream: TlsStream<TcpStream>,
    member: Option<(NodeId, u64)>,
    /// The remaining budget of an unauthenticated peer.
    preauth: Option<PreauthBudget>,
}

/// The identity of the peer.
#[derive(Clone)]
pub(super) struct PeerIdentity {
    /// Node id and certificate generation; `None` for a joining node.
    member: Option<(NodeId, u64)>,
    preauth: Option<SingleRequestPermit>,
}

impl PeerIdentity {
    /// Returns the peer's node id, if it is a member.
    pub(super) fn member_id(&self) -> Option<NodeId> {
        self.member.map(|(node, _)| node)
    }
}

impl Connection {
    /// Creates a connection from a member with this node id and certificate generation.
    pub(super) fn from_member(stream: TlsStream<TcpStream>, member: (NodeId, u64)) -> Self {
        Self {
            stream,
            member: Some(member),
            preauth: None,
        }
    }

    fn check_deadline(&mut self, cx: &mut Context<'_>) -> std::io::Result<()> {
        let preauth = self.preauth.as_mut();
        preauth.map_or(Ok(()), |preauth| preauth.check_deadline(cx))
    }
}

impl Connected for Connection {
    type ConnectInfo = PeerIdentity;

    fn connect_info(&self) -> PeerIdentity {
        PeerIdentity {
            member: self.member,
            preauth: self.preauth.as_ref().map(PreauthBudget::request_permit),
        }
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        self.check_deadline(cx)?;
        let before = buf.filled().len();
        ready!(Pin::new(&mut self.stream).poll_read(cx, buf))?;
        let read = buf.filled().len() - before;
        let preauth = self.preauth.as_mut();
        Poll::Ready(preauth.map_or(Ok(()), |preauth| preauth.charge_bytes(read)))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<std::io::Result<usize>> {
        self.check_deadline(cx)?;
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        self.check_deadline(cx)?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

struct PeerGrpcService {
    keys: Keyring,
    raft: Raft,
    joins: Option<Arc<JoinHandler>>,
    service: Arc<dyn PeerService>,
    calls: Mutex<RecentCalls>,
}

/// The shared result of a call.
type SharedCallResult = Shared<BoxFuture<'static, Result<PeerResponse, String>>>;

/// Recent calls by caller and call id. A duplicate that arrives over another path gets the same
/// response and is not executed again.
#[derive(Default)]
struct RecentCalls {
    done: BTreeMap<(NodeId, Bytes), SharedCallResult>,
    order: VecDeque<(NodeId, Bytes)>,
}

impl RecentCalls {
    fn run_once(
        &mut self,
        from: NodeId,
        call_id: Bytes,
        execute: impl FnOnce() -> SharedCallResult,
    ) -> SharedCallResult {
        if call_id.is_empty() {
            return execute();
        }
        let key = (from, call_id);
        if let Some(done) = self.done.get(&key) {
            return done.clone();
        }
        let done = execute();
        self.done.insert(key.clone(), done.clone());
        self.order.push_back(key);
        if self.order.len() > MAX_RECENT_CALLS
            && let Some(oldest) = self.order.pop_front()
        {
            self.done.remove(&oldest);
        }
        done
    }
}

impl PeerGrpcService {
    /// Authenticates the peer as a member. Removed nodes are rejected here, on every path.
    fn authenticate_member(&self, request: &Request<Frame>) -> Result<NodeId, Status> {
        let from = request.extensions().get::<PeerIdentity>();
        let from = from.and_then(|from| from.member);
        let (from, generation) =
            from.ok_or_else(|| Status::unauthenticated("a client certificate is required"))?;
        if self.keys.is_superseded(from, generation) {
            let why = format!(
                "node {from} has a newer certificate than the one presented: reconnect with the \
                 newer one"
            );
            return Err(Status::unauthenticated(why));
        }
        if self.raft.local().was_removed(from) {
            let why = format!(
                "node {from} was removed from the cluster; to add it again, stop its daemon and run \
                 `systole join --rejoin` with a new token"
            );
            return Err(Status::permission_denied(why));
        }
        Ok(from)
    }
}

#[tonic::async_trait]
impl Peer for PeerGrpcService {
    async fn raft(&self, request: Request<Frame>) -> Result<Response<Frame>, Status> {
        let from = self.authenticate_member(&request)?;
        let data = request.into_inner().data;
        Ok(Response::new(convert::raw_frame(
            self.raft.receive(from, &data).await,
        )))
    }

    async fn call(&self, request: Request<Frame>) -> Result<Response<Frame>, Status> {
        let from = self.authenticate_member(&request)?;
        let decoded: PeerRequest = convert::decode_frame(request.get_ref())?;
        let service = Arc::clone(&self.service);
        let execute = move || {
            // Spawn the handler so that a disconnect cannot cancel a command halfway.
            let response = tokio::spawn(async move { service.peer(from, decoded).await });
            let response = async move { response.await.map_err(|e| e.to_string()) };
            response.boxed().shared()
        };
        let call_id = request.into_inner().data;
        let done = {
            let mut calls = self.calls.lock().expect("no panic while held");
            calls.run_once(from, call_id, execute)
        };
        let response = done.await.map_err(Status::internal)?;
        Ok(Response::new(convert::encode_frame(&response)))
    }

    async fn ping(&self, request: Request<Frame>) -> Result<Response<Frame>, Status> {
        self.authenticate_member(&request)?;
        Ok(Response::new(Frame::default()))
    }

    async fn join(&self, request: Request<Frame>) -> Result<Response<Frame>, Status> {
        let from = request.extensions().get::<PeerIdentity>();
        if let Some(preauth) = from.and_then(|from| from.preauth.as_ref())
            && !preauth.try_consume()
        {
            return Err(Status::resource_exhausted(
                "only one join request is allowed per connection: connect again",
            ));
        }
        // An unreadable key file is reported by the handler.
        let Some(joins) = self
            .joins
            .clone()
            .filter(|it| it.can_sign().unwrap_or(true))
        else {
            return Err(Status::unavailable(
                "this member cannot sign certificates: try another member",
            ));
        };
        let raft = self.raft.clone();
        let decoded = convert::decode_frame(request.get_ref())?;
        let response = tokio::spawn(async move { joins.handle_request(&raft, decoded).await });
        let response = response
            .await
            .map_err(|e| Status::internal(e.to_string()))?;
        Ok(Response::new(convert::encode_frame(&response)))
    }
}
