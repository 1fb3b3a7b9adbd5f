//! The connection between a member and the executor on a remote node. The member presents its
//! member certificate, and the remote node presents a certificate that contains its node name. Both
//! then send an ordered stream of typed messages until either side disconnects.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::{Stream, StreamExt as _};
use rustls::ServerConfig;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use systole_protocol::executor::agent::systemd::unit_gate::ExclusiveUnits;
use systole_protocol::presence::DEFAULT_LOSS_TIMEOUT_MS;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsAcceptor;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Server;
use tonic::{Request, Response, Status, Streaming};

use super::server::{Connection, MAX_CONCURRENT_HANDSHAKES, PeerIdentity, accept};
use super::wire::Frame;
use super::wire::remote_client::RemoteClient;
use super::wire::remote_server::{Remote, RemoteServer};
use super::{
    AdminRequest, AdminResponse, Caller, Error, KeyAndCsr, Keyring, ListenerHandle,
    MAX_MESSAGE_BYTES, Paths, RemoteConfig, convert, node, path, tls,
};
use crate::executor::{Command, Report};
use crate::process::nss;
use crate::terms::{CrmExit, NodeId, NodeName, Term};

/// The default port of a remote node.
pub const REMOTE_PORT: u16 = 3121;
/// Capacity of the message queues. A sender blocks when its queue is full.
const MESSAGE_QUEUE_CAPACITY: usize = 256;
/// Interval between the member's pings, which let both ends notice silence.
pub const REMOTE_PING_INTERVAL: Duration = Duration::from_secs(1);
/// Time after which the transport gives a connection up, whatever its [`SilenceLimit`] is.
const TRANSPORT_TIMEOUT: Duration = Duration::from_secs(1_200);

/// Returns the time after which a silent connection counts as lost, which gets the remote node
/// fenced. It must outlast the interruptions that members tolerate, and TCP's retransmission backoff
/// can double those.
pub fn remote_silence_limit_ms(loss_timeout_ms: u64) -> u64 {
    (loss_timeout_ms.max(DEFAULT_LOSS_TIMEOUT_MS) - 1_000) * 2
}

/// How long one end of a connection waits for the next message. Clones share it.
#[derive(Debug, Clone)]
pub struct SilenceLimit(watch::Sender<Duration>);

impl SilenceLimit {
    /// Changes the limit, also for the current wait.
    pub fn set_ms(&self, ms: u64) {
        self.0.send_replace(Duration::from_millis(ms));
    }

    /// Returns once the limit has passed since the call.
    async fn elapse(&self) {
        let (began, mut limits) = (Instant::now(), self.0.subscribe());
        loop {
            let deadline = began + *limits.borrow_and_update();
            if timeout_at(deadline, limits.changed()).await.is_err() {
                return;
            }
        }
    }
}

impl Default for SilenceLimit {
    fn default() -> Self {
        Self(watch::Sender::new(TRANSPORT_TIMEOUT))
    }
}

/// What a remote node needs to know of the configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteSettings {
    /// See [`remote_silence_limit_ms`].
    pub silence_limit_ms: u64,
    /// The systemd units that are gated.
    pub exclusive_units: ExclusiveUnits,
}

/// Identifies the command that opened a connection. A remote node obeys the connection with the
/// greater stamp. That connection is the newer one, because each term has one DC and that DC's
/// transition numbers increase.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct CommandStamp {
    /// The DC's term.
    pub term: Term,
    /// The transition number.
    pub transition: i64,
    /// The action number within the transition.
    pub action: i64,
}

impl std::fmt::Display for CommandStamp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{}.{}", self.term, self.transition, self.action)
    }
}

/// A message from the member to the remote node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum ToRemote {
    /// The first message.
    Hello {
        /// Name of the member.
        host: NodeName,
        /// The command that opened this connection.
        stamp: CommandStamp,
        /// The newest term that the member knows.
        term: Term,
        /// The currently trusted CAs, as PEM.
        trusted: Vec<String>,
    },
    /// Sent at first, and after each change.
    Settings(RemoteSettings),
    /// A newer term was seen.
    TermSeen(Term),
    /// The authkey to install on the host, for the container that the next command starts.
    Authkey(String),
    /// A command for the executor.
    Execute(Box<Command>),
    /// Reports whether a majority committed the pending history entry with this id. The executor
    /// writes such an entry before it starts a resource.
    Pending(i64, bool),
    /// Acknowledges that reports up to this number are committed and need not be resent.
    Taken(u64),
    /// Requests the full local history, which the CIB may lack.
    Tell,
    /// A ping.
    Poke(u64),
    /// The response to the tool's request with this id.
    Answer(u64, Box<AdminResponse>),
    /// Replaces the trusted CAs, given as PEM.
    Trust(Vec<String>),
    /// Requests a new key and a signing request.
    Renew,
    /// The certificate for the new key, as PEM.
    Certificate(String),
    /// Closes the connection gracefully.
    Bye {
        /// Whether the remote node requested a shutdown. No resources run there any more.
        leave: bool,
    },
}

/// A message from the remote node to the member.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum FromRemote {
    /// The remote node accepts commands from this connection from now on.
    Welcome {
        /// The incarnation, chosen at daemon startup. A new incarnation knows nothing of what ran
        /// before.
        life: u64,
    },
    /// A connection with a greater stamp has taken over.
    Replaced {
        /// The stamp of that connection.
        by: CommandStamp,
    },
    /// A sequence number, and the results of one step of the executor, in order.
    Reports(u64, Vec<Report>),
    /// The response to a ping.
    Poked(u64),
    /// A request from a tool on the remote node: its id, the user and the request.
    Ask(u64, Caller, Box<AdminRequest>),
    /// The remote node requests a graceful shutdown.
    Leaving,
    /// Describes the remote node's certificate.
    Shows(RemoteCertificateInfo),
    /// A signing request (DER) for its new key.
    Sign(Vec<u8>),
}

/// The relevant fields of a remote node's certificate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteCertificateInfo {
    /// SHA-256 of the issuing CA's certificate; `None` if that CA is no longer trusted.
    pub issuer: Option<String>,
    /// Expiry in Unix seconds.
    pub until_s: i64,
}

/// One end of a connection. It closes when both halves are dropped or the peer disconnects.
#[derive(Debug)]
pub struct RemoteChannel<In, Out> {
    /// Incoming messages. An error gives the reason why the stream ended.
    pub words: mpsc::Receiver<Result<In, String>>,
    /// Outgoing messages.
    pub out: mpsc::Sender<Out>,
    /// Ends the incoming messages if none arrives in time.
    pub silence_limit: SilenceLimit,
}

/// An accepted connection and the member that opened it.
pub type Incoming = (NodeId, RemoteChannel<ToRemote, FromRemote>);

/// Connects to a remote node.
///
/// # Errors
/// Lists the error for each of its addresses.
pub async fn call_remote(
    keys: &Keyring,
    name: &NodeName,
    server: &str,
    port: u16,
) -> Result<RemoteChannel<FromRemote, ToRemote>, Error> {
    let unreachable = |detail: String| Error::Unreachable {
        to: format!("remote node {name}"),
        detail,
    };
    let host = server.to_owned();
    let found = tokio::task::spawn_blocking(move || nss::addresses(&host)).await;
    let found = found.map_err(std::io::Error::from).flatten();
    let addresses = found.map_err(|e| unreachable(format!("{server}: {e}")))?;
    let (cluster, _) = keys.identity();
    let mut failed = Vec::new();
    for address in addresses {
        let address = SocketAddr::new(address, port);
        let trusted = tls::remote_server_name(cluster, name);
        let channel =
            path::channel_with_timeout(address, trusted, keys.client(), TRANSPORT_TIMEOUT);
        let mut client = RemoteClient::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES);
        let (out, messages) = mpsc::channel::<ToRemote>(MESSAGE_QUEUE_CAPACITY);
        let messages = ReceiverStream::new(messages).map(|item| convert::encode_frame(&item));
        match client.link(messages).await {
            Ok(response) => {
                let stream = response.into_inner();
                return Ok(open_channel(stream, out, unknown_request_response));
            }
            Err(e) => failed.push(super::join::describe_rpc_failure(address, &e)),
        }
    }
    Err(unreachable(failed.join("; ")))
}

/// Builds the error response to a request that this release does not know. A remote node that runs
/// another release may relay one from a tool. Without a response, the tool would wait forever.
fn unknown_request_response(message: &serde_json::Value) -> Option<ToRemote> {
    let number = message.get("Ask")?.get(0)?.as_u64()?;
    let response = AdminResponse::Failed {
        exit: CrmExit::UNIMPLEMENTED,
        message:
            "the member that this remote node is connected to runs a different release and does \
             not support the request: install the same release on both"
                .into(),
    };
    Some(ToRemote::Answer(number, Box::new(response)))
}

/// Decodes a frame. Returns `Err` with the raw JSON if this release does not know the message, and
/// `Ok(Err(_))` if the frame is malformed.
fn decode_known_message<T: DeserializeOwned>(
    frame: &Frame,
) -> Result<Result<T, String>, serde_json::Value> {
    match convert::decode_frame(frame) {
        Ok(item) => Ok(Ok(item)),
        Err(e) => match serde_json::from_slice(&frame.body) {
            Ok(unknown_json) => Err(unknown_json),
            Err(_) => Ok(Err(e.message().to_owned())),
        },
    }
}

/// Starts reading the incoming messages, with backpressure on the peer. Messages from a newer
/// release are skipped, and `unknown` may provide a response to them.
fn open_channel<T, Out>(
    mut stream: Streaming<Frame>,
    out: mpsc::Sender<Out>,
    unknown: fn(&serde_json::Value) -> Option<Out>,
) -> RemoteChannel<T, Out>
where
    T: DeserializeOwned + Send + 'static,
    Out: Send + 'static,
{
    let (sender, messages) = mpsc::channel(MESSAGE_QUEUE_CAPACITY);
    let channel = RemoteChannel {
        words: messages,
        out,
        silence_limit: SilenceLimit::default(),
    };
    // Hold a weak sender, so that this task does not keep the connection open.
    let (out, limit) = (channel.out.downgrade(), channel.silence_limit.clone());
    tokio::spawn(async move {
        loop {
            let next = tokio::select! {
                biased;
                next = stream.message() => next,
                () = limit.elapse() => Err(Status::deadline_exceeded("the peer does not respond")),
            };
            let item = match next {
                Ok(Some(frame)) => match decode_known_message(&frame) {
                    Ok(item) => item,
                    Err(unknown_json) => {
                        tracing::warn!("ignoring an unknown message from a different release");
                        if let (Some(response), Some(out)) = (unknown(&unknown_json), out.upgrade())
                        {
                            // A peer that has disconnected needs no response.
                            let _ = out.send(response).await;
                        }
                        continue;
                    }
                },
                Ok(None) => Err("the peer closed the connection".to_owned()),
                Err(e) => Err(root_cause(&e)),
            };
            let last = item.is_err();
            // Stop after an error, or if the receiver was dropped.
            if sender.send(item).await.is_err() || last {
                return;
            }
        }
    });
    channel
}

/// Returns the root cause, because tonic's own message is uninformative.
fn root_cause(status: &Status) -> String {
    use std::error::Error as _;
    let mut why = status.message().to_owned();
    let mut source = status.source();
    while let Some(inner) = source {
        why = inner.to_string();
        let io = inner.downcast_ref::<std::io::Error>();
        if io.is_some_and(|e| e.kind() == std::io::ErrorKind::UnexpectedEof) {
            return "the peer has disconnected".into();
        }
        source = inner.source();
    }
    // HTTP/2 exposes the connection error only as text.
    match why.contains("close_notify") {
        true => "the peer has disconnected".into(),
        false => why,
    }
}

/// A remote node's credentials and trusted CAs.
#[derive(Clone)]
pub struct RemoteKeys {
    inner: Arc<RemoteKeysInner>,
}

struct RemoteKeysInner {
    paths: Paths,
    cluster: uuid::Uuid,
    /// Never locked during a disk write, because new connections need it.
    current: Mutex<RemoteTlsState>,
    /// A new key that has no certificate yet. Its lock also serializes the updates of `current`.
    new: Mutex<Option<KeyAndCsr>>,
}

#[derive(Clone)]
struct RemoteTlsState {
    /// Key and certificate, as PEM.
    pair: String,
    /// The trusted CAs, as PEM.
    trusted: String,
    server: Arc<ServerConfig>,
}

impl RemoteKeys {
    /// Reads the files that `systole remote join` wrote.
    ///
    /// # Errors
    /// Fails if a file cannot be read.
    pub fn load(paths: &Paths, config: &RemoteConfig) -> Result<Self, Error> {
        let pair = node::read_text_file(&paths.data.join("remote.pem"))?;
        let trusted = node::read_text_file(&paths.data.join("ca.pem"))?;
        let server = build_server_config(config.cluster, &pair, &trusted)?;
        let inner = RemoteKeysInner {
            paths: paths.clone(),
            cluster: config.cluster,
            current: Mutex::new(RemoteTlsState {
                pair,
                trusted,
                server,
            }),
            new: Mutex::default(),
        };
        Ok(Self {
            inner: Arc::new(inner),
        })
    }

    /// Replaces the trusted CAs for new connections.
    ///
    /// # Errors
    /// Fails without changes if the file cannot be written.
    pub fn trust(&self, pems: &[String]) -> Result<(), Error> {
        let trusted = pems.concat();
        let _updating = self.inner.new.lock().expect("no panic while held");
        let mut next = self.current().clone();
        if pems.is_empty() || next.trusted == trusted {
            return Ok(());
        }
        next.server = build_server_config(self.inner.cluster, &next.pair, &trusted)?;
        node::write_private_file(&self.inner.paths.data.join("ca.pem"), &trusted)?;
        *self.current() = RemoteTlsState { trusted, ..next };
        Ok(())
    }

    /// Generates a new key and returns its signing request (DER).
    ///
    /// # Errors
    /// Fails if the system random number generator is unavailable.
    pub fn generate_key(&self) -> Result<Vec<u8>, Error> {
        let key = KeyAndCsr::create(None)?;
        let request = key.request.clone();
        *self.inner.new.lock().expect("no panic while held") = Some(key);
        Ok(request)
    }

    /// Uses the most recently generated key and this certificate for new connections.
    ///
    /// # Errors
    /// Fails without changes if no key was generated, the certificate does not match the key or is
    /// not from a trusted CA, or the file cannot be written.
    pub fn replace(&self, certificate: &str) -> Result<(), Error> {
        let mut new = self.inner.new.lock().expect("no panic while held");
        let key = new.as_ref();
        let key = key.ok_or_else(|| Error::Tls("no certificate was requested".into()))?;
        let pair = key.key_pem.clone() + certificate;
        let mut next = self.current().clone();
        let credentials = self.credentials(&pair, &next.trusted)?;
        if credentials.issuer().is_none() {
            return Err(Error::Tls("the certificate is from an unknown CA".into()));
        }
        next.server = credentials.server_config(true)?;
        node::write_private_file(&self.inner.paths.data.join("remote.pem"), &pair)?;
        *self.current() = RemoteTlsState { pair, ..next };
        *new = None;
        Ok(())
    }

    /// Describes the current certificate.
    ///
    /// # Errors
    /// Fails if the credentials cannot be parsed.
    pub fn certificate_info(&self) -> Result<RemoteCertificateInfo, Error> {
        let current = self.current();
        let credentials = self.credentials(&current.pair, &current.trusted)?;
        let fields = tls::parse_certificate_fields(credentials.certificate()).unwrap_or_default();
        Ok(RemoteCertificateInfo {
            issuer: credentials.issuer().map(|it| tls::fingerprint(it)),
            until_s: fields.until_s,
        })
    }

    fn credentials(&self, pair: &str, trusted: &str) -> Result<tls::Credentials, Error> {
        tls::Credentials::parse_remote(self.inner.cluster, pair, trusted)
    }

    fn current(&self) -> std::sync::MutexGuard<'_, RemoteTlsState> {
        self.inner.current.lock().expect("no panic while held")
    }

    fn server_config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.current().server)
    }
}

fn build_server_config(
    cluster: uuid::Uuid,
    pair: &str,
    trusted: &str,
) -> Result<Arc<ServerConfig>, Error> {
    tls::Credentials::parse_remote(cluster, pair, trusted)?.server_config(true)
}

/// Listens for members. Other clients are disconnected before any message is read.
///
/// # Errors
/// Fails if an address cannot be bound.
pub async fn serve_remote(
    addresses: &[SocketAddr],
    keys: RemoteKeys,
    connections: mpsc::Sender<Incoming>,
) -> Result<ListenerHandle, Error> {
    let (stop, stopped) = watch::channel(false);
    let (streams, incoming) = mpsc::channel(MAX_CONCURRENT_HANDSHAKES);
    let mut bound = Vec::new();
    for address in addresses {
        let listener = TcpListener::bind(address).await;
        let listener = listener.map_err(|e| Error::Listen {
            whom: "the cluster",
            detail: crate::process::describe_bind_error(*address, &e),
        })?;
        bound.extend(listener.local_addr());
        let keys = keys.clone();
        tokio::spawn(accept(
            listener,
            move |stream| accept_member_handshake(stream, keys.server_config()),
            streams.clone(),
            stopped.clone(),
        ));
    }
    let grpc_service = RemoteServer::new(RemoteGrpcService { connections })
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    let mut stopping = stopped;
    tokio::spawn(async move {
        let end = async move {
            // An error means that the listener handle was dropped; stop in that case too.
            let _ = stopping.wait_for(|stop| *stop).await;
        };
        let served = Server::builder()
            .add_service(grpc_service)
            .serve_with_incoming_shutdown(ReceiverStream::new(incoming), end)
            .await;
        if let Err(e) = served {
            tracing::error!(error = %e, "the listener for cluster members failed: {e}");
        }
    });
    Ok(ListenerHandle::with_addresses(bound, stop))
}

/// Performs the handshake and requires a member certificate. Checking the CA is not enough, because
/// other remote nodes have certificates from the same CA.
async fn accept_member_handshake(
    stream: TcpStream,
    config: Arc<ServerConfig>,
) -> std::io::Result<Connection> {
    path::configure_socket_with_timeout(&stream, TRANSPORT_TIMEOUT)?;
    let stream = TlsAcceptor::from(config).accept(stream).await?;
    let (_, session) = stream.get_ref();
    let certificate = session.peer_certificates().and_then(<[_]>::first);
    let fields = certificate
        .and_then(|it| tls::parse_certificate_fields(it))
        .unwrap_or_default();
    let node = fields.node;
    let node = node.ok_or_else(|| {
        std::io::Error::other("the peer's certificate is not a member certificate")
    })?;
    Ok(Connection::from_member(stream, (node, fields.generation)))
}

struct RemoteGrpcService {
    connections: mpsc::Sender<Incoming>,
}

#[tonic::async_trait]
impl Remote for RemoteGrpcService {
    type LinkStream = Pin<Box<dyn Stream<Item = Result<Frame, Status>> + Send>>;

    async fn link(
        &self,
        request: Request<Streaming<Frame>>,
    ) -> Result<Response<Self::LinkStream>, Status> {
        let from = request
            .extensions()
            .get::<PeerIdentity>()
            .and_then(PeerIdentity::member_id);
        let from =
            from.ok_or_else(|| Status::unauthenticated("a client certificate is required"))?;
        let (out, outgoing) = mpsc::channel::<FromRemote>(MESSAGE_QUEUE_CAPACITY);
        let connection = open_channel(request.into_inner(), out, |_| None);
        if self.connections.send((from, connection)).await.is_err() {
            return Err(Status::unavailable("this remote node is shutting down"));
        }
        let outgoing = ReceiverStream::new(outgoing).map(|item| Ok(convert::encode_frame(&item)));
        Ok(Response::new(Box::pin(outgoing)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_message_does_not_close_the_connection() {
        let frame = |body: &str| Frame {
            body: body.as_bytes().to_vec(),
            ..Frame::default()
        };
        let known = decode_known_message::<FromRemote>(&frame("\"Leaving\""));
        assert_eq!(known, Ok(Ok(FromRemote::Leaving)));
        let unknown_json = decode_known_message::<FromRemote>(&frame(r#"{"Sings": "loud"}"#));
        assert_eq!(
            unknown_request_response(&unknown_json.expect_err("the message is unknown")),
            None
        );
        let malformed = decode_known_message::<FromRemote>(&frame("{"));
        assert!(
            malformed.is_ok_and(|item| item.is_err()),
            "malformed JSON is an error"
        );

        let request = r#"{"Ask": [7, {"uid": 0}, {"Sing": "loud"}]}"#;
        let unknown_json = decode_known_message::<FromRemote>(&frame(request))
            .expect_err("the message is unknown");
        let Some(ToRemote::Answer(7, response)) = unknown_request_response(&unknown_json) else {
            panic!("expected an error response for the tool");
        };
        std::assert_matches!(*response, AdminResponse::Failed { .. });
    }
}
