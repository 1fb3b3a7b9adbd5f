//! Lease protocol connections. A node connects to each address of the leader or of the voters, and
//! these nodes accept the connections. Requests and responses are sent over all networks, so the
//! loss of one network does not delay any renewal. The state machine discards duplicates.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;
use tokio_rustls::TlsAcceptor;

use super::codec::{LeaseRequest, LeaseResponse, read_frame, write_frame};
use super::datagrams::{self, Client, SessionGuard, SessionSecret};
use super::driver::Tls;
use super::types::Event;
use crate::link::{self, LATE_REPLY_TIMEOUT};
use crate::process::describe_bind_error;
use crate::terms::NodeId;

/// Retry interval for listening on an unavailable address.
const BIND_RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The voter's end of a connection.
struct Incoming {
    responses: mpsc::Sender<LeaseResponse>,
    /// Whether a request has arrived on it since its last response.
    has_request: Cell<bool>,
}

thread_local! {
    /// Open incoming connections, by node.
    static INCOMING: RefCell<BTreeMap<NodeId, Vec<Rc<Incoming>>>> =
        const { RefCell::new(BTreeMap::new()) };
}

/// Sends a response to a node. Beside a datagram, it goes only over the connections in use.
pub(super) fn send_response(to: NodeId, response: &LeaseResponse) {
    let has_datagram = datagrams::send_response(to, response);
    INCOMING.with_borrow(|incoming| {
        for connection in incoming.get(&to).into_iter().flatten() {
            if connection.has_request.take() || !has_datagram {
                // If the connection is stalled, drop this response. The next response supersedes it.
                let _ = connection.responses.try_send(response.clone());
            }
        }
    });
}

/// This node's lease protocol listeners.
pub(super) struct LeaseListeners {
    tls: Tls,
    events: mpsc::Sender<Event>,
    open: BTreeMap<SocketAddr, AbortHandle>,
    bind_errors: BTreeMap<SocketAddr, String>,
}

impl LeaseListeners {
    /// Takes listeners that are already bound. Binding them beforehand lets the daemon fail at
    /// startup if it cannot listen on any address.
    pub(super) fn new(
        tls: Tls,
        events: mpsc::Sender<Event>,
        opened: Vec<(SocketAddr, std::net::TcpListener)>,
    ) -> Self {
        let mut listeners = Self {
            tls,
            events,
            open: BTreeMap::new(),
            bind_errors: BTreeMap::new(),
        };
        for (address, listener) in opened {
            listeners.add_listener(address, Ok(listener));
        }
        listeners
    }

    /// Keeps the listeners in sync with the configured addresses, retrying those that cannot be
    /// bound.
    pub(super) async fn maintain(mut self, mut wanted: watch::Receiver<Vec<SocketAddr>>) {
        loop {
            let addresses = wanted.borrow_and_update().clone();
            self.reconcile(&addresses);
            let missing = !self.bind_errors.is_empty();
            tokio::select! {
                changed = wanted.changed() => if changed.is_err() {
                    // The sender is gone, so the addresses can no longer change.
                    std::future::pending::<()>().await;
                },
                () = tokio::time::sleep(BIND_RETRY_INTERVAL), if missing => {}
            }
        }
    }

    fn reconcile(&mut self, wanted: &[SocketAddr]) {
        self.open.retain(|address, task| {
            let stays = wanted.contains(address);
            if !stays {
                task.abort();
            }
            stays
        });
        self.bind_errors
            .retain(|address, _| wanted.contains(address));
        for address in wanted {
            if !self.open.contains_key(address) {
                self.add_listener(*address, listen(*address));
            }
        }
    }

    fn add_listener(
        &mut self,
        address: SocketAddr,
        listener: std::io::Result<std::net::TcpListener>,
    ) {
        match listener.and_then(TcpListener::from_std) {
            Ok(listener) => {
                if self.bind_errors.remove(&address).is_some() {
                    tracing::info!("now listening for lease connections on {address}");
                }
                let accepting = accept(listener, self.tls.clone(), self.events.clone());
                let receiving = datagrams::serve(address, self.tls.clone(), self.events.clone());
                let task =
                    tokio::task::spawn_local(futures_util::future::join(accepting, receiving));
                self.open.insert(address, task.abort_handle());
            }
            Err(e) => {
                let why = describe_bind_error(address, &e);
                if self.bind_errors.get(&address) != Some(&why) {
                    tracing::warn!(error = %why, "failed to listen for lease connections: {why}");
                }
                self.bind_errors.insert(address, why);
            }
        }
    }
}

/// Binds a listener that is not yet registered with a runtime.
pub(super) fn listen(address: SocketAddr) -> std::io::Result<std::net::TcpListener> {
    let listener = std::net::TcpListener::bind(address)?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// Accepts and serves incoming connections.
async fn accept(listener: TcpListener, tls: Tls, events: mpsc::Sender<Event>) {
    loop {
        let stream = match listener.accept().await {
            Ok((stream, _)) => stream,
            Err(e) => {
                tracing::warn!(error = %e, "failed to accept a lease connection: {e}");
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        spawn_server(stream, tls.clone(), events.clone());
    }
}

/// Serves the connections that have arrived on the RPC port.
pub(super) async fn adopt(
    mut streams: mpsc::Receiver<std::net::TcpStream>,
    tls: Tls,
    events: mpsc::Sender<Event>,
) {
    while let Some(stream) = streams.recv().await {
        if let Ok(stream) = TcpStream::from_std(stream) {
            spawn_server(stream, tls.clone(), events.clone());
        }
    }
}

fn spawn_server(stream: TcpStream, tls: Tls, events: mpsc::Sender<Event>) {
    tokio::task::spawn_local(async move {
        if let Err(e) = serve(stream, tls, events).await {
            tracing::debug!(error = %e, "a lease connection was closed: {e}");
        }
    });
}

async fn serve(
    stream: TcpStream,
    tls: Tls,
    events: mpsc::Sender<Event>,
) -> Result<(), std::io::Error> {
    link::configure_socket(&stream, LATE_REPLY_TIMEOUT)?;
    retransmit_without_backoff(&stream);
    let handshake = TlsAcceptor::from((tls.server)()).accept(stream);
    let stream = tokio::time::timeout(LATE_REPLY_TIMEOUT, handshake)
        .await
        .map_err(|_| std::io::Error::other("TLS handshake timed out"))??;
    let certificate = stream.get_ref().1.peer_certificates();
    let certificate = certificate.and_then(|chain| chain.first()).cloned();
    let certificate =
        certificate.ok_or_else(|| std::io::Error::other("the peer presented no certificate"))?;
    let untrusted = || {
        std::io::Error::other(
            "the peer's certificate does not belong to any node, or has been superseded",
        )
    };
    let mut revision = (tls.revision)();
    let node = (tls.peer_of)(&certificate).ok_or_else(untrusted)?;
    let secret = SessionSecret::export(stream.get_ref().1);
    let session = secret.map(|secret| SessionGuard::new(&secret, node, &certificate, revision));
    let (mut read, mut write) = tokio::io::split(stream);
    let (response_sender, mut responses) = mpsc::channel::<LeaseResponse>(8);
    let own = Rc::new(Incoming {
        responses: response_sender,
        has_request: Cell::new(false),
    });
    INCOMING.with_borrow_mut(|incoming| incoming.entry(node).or_default().push(Rc::clone(&own)));
    let writing = async {
        while let Some(response) = responses.recv().await {
            write_frame(&mut write, &response).await?;
        }
        Ok(())
    };
    let reading = async {
        loop {
            let request = read_frame::<LeaseRequest>(&mut read).await?;
            if (tls.revision)() != revision {
                revision = (tls.revision)();
                (tls.peer_of)(&certificate).ok_or_else(untrusted)?;
            }
            // The certificate, not the message, identifies the sender.
            if request.sender() != node {
                return Err(std::io::Error::other(format!(
                    "node {node} sent a heartbeat claiming to be node {}",
                    request.sender()
                )));
            }
            own.has_request.set(true);
            if events.send(request.event()).await.is_err() {
                return Ok(());
            }
        }
    };
    // Finish on a read or write error. Nothing arrives on a broken path, so only a failed write
    // reveals that the path is broken.
    let result = tokio::select! {
        result = reading => result,
        result = writing => result,
    };
    if let Some(session) = session {
        session.expire();
    }
    if result.as_ref().is_err_and(is_closed_by_peer) {
        let _ = events.send(Event::ConnectionClosed(node)).await;
    }
    INCOMING.with_borrow_mut(|incoming| {
        if let Some(paths) = incoming.get_mut(&node) {
            paths.retain(|path| !Rc::ptr_eq(path, &own));
        }
    });
    result
}

/// A link to one address of a node.
pub(super) struct Link {
    pub(super) stream: mpsc::Sender<LeaseRequest>,
    pub(super) datagrams: Client,
}

/// Maintains a connection to one address of a node while there are heartbeats to send. It is
/// replaced when a write blocks for `io_timeout` or is unacknowledged for `unacked_timeout`.
pub(super) fn spawn_link(
    to: NodeId,
    address: SocketAddr,
    tls: Tls,
    (io_timeout, unacked_timeout): (Duration, Duration),
    events: mpsc::Sender<Event>,
) -> Link {
    let (request_sender, mut requests) = mpsc::channel::<LeaseRequest>(2);
    let link = Link {
        stream: request_sender,
        datagrams: Client::default(),
    };
    let datagrams = link.datagrams.clone();
    tokio::task::spawn_local(async move {
        while let Some(mut request) = requests.recv().await {
            let (name, config) = (tls.server_name.clone(), (tls.client)());
            let dialing = link::dial_for_heartbeats(address);
            let connecting = link::connect_tls(dialing, name, config, unacked_timeout);
            let mut connecting = std::pin::pin!(connecting);
            let connected = loop {
                tokio::select! {
                    connected = &mut connecting => break connected,
                    newer = requests.recv() => match newer {
                        Some(newer) => request = newer,
                        None => return,
                    },
                }
            };
            let stream = match connected {
                Ok(stream) => stream,
                Err(e) => {
                    tracing::debug!(
                        peer = %to,
                        error = %e,
                        "failed to open a lease connection to node {to} at {address}: {e}"
                    );
                    continue;
                }
            };
            retransmit_without_backoff(stream.get_ref().0);
            if let Some(secret) = SessionSecret::export(stream.get_ref().1)
                && let Err(e) = datagrams
                    .connect(&secret, (to, address, stream.get_ref().0), events.clone())
                    .await
            {
                tracing::debug!(
                    peer = %to,
                    error = %e,
                    "failed to set up heartbeat datagrams to node {to} at {address}: {e}"
                );
            }
            let (mut read, mut write) = tokio::io::split(stream);
            let events = events.clone();
            let reader = tokio::task::spawn_local(async move {
                let ended = loop {
                    match read_frame::<LeaseResponse>(&mut read).await {
                        Ok(response) => {
                            if events.send(response.event(to)).await.is_err() {
                                return;
                            }
                        }
                        Err(e) => break e,
                    }
                };
                if is_closed_by_peer(&ended) {
                    let _ = events.send(Event::ConnectionClosed(to)).await;
                }
            });
            loop {
                let sent =
                    tokio::time::timeout(io_timeout, write_frame(&mut write, &request)).await;
                if !matches!(sent, Ok(Ok(()))) || reader.is_finished() {
                    break;
                }
                match requests.recv().await {
                    Some(next) => request = next,
                    None => break,
                }
            }
            reader.abort();
        }
    });
    link
}

/// Whether the peer's kernel closed the connection. If so, the peer's machine is up, because a
/// machine without power or network sends nothing.
fn is_closed_by_peer(e: &std::io::Error) -> bool {
    use std::io::ErrorKind::{ConnectionReset, UnexpectedEof};
    matches!(e.kind(), UnexpectedEof | ConnectionReset)
}

fn retransmit_without_backoff(stream: &TcpStream) {
    let _ = socket2::SockRef::from(stream).set_tcp_thin_linear_timeouts(true);
}
