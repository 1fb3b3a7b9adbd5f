//! The admin API for local tools: a Unix socket, with clients authenticated by their peer
//! credentials.

use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use futures_util::{Stream, StreamExt};
use hyper_util::rt::TokioIo;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::watch;
use tokio_stream::wrappers::{ReceiverStream, UnixListenerStream};
use tonic::transport::server::UdsConnectInfo;
use tonic::transport::{Channel, Endpoint, Server, Uri};
use tonic::{Request, Response, Status};

use super::authorise::AccessGrant;
use super::impersonation::ImpersonatedRequest;
use super::wire::Frame;
use super::wire::admin_client::AdminClient;
use super::wire::admin_server::{Admin, AdminServer};
use super::{
    AdminRequest, AdminResponse, AdminService, Caller, ChangeNotice, Error, ListenerHandle,
    MAX_ADMIN_REQUEST_BYTES, MAX_MESSAGE_BYTES, convert,
};
use crate::process::nss;
use crate::terms::CrmExit;

/// Maximum number of concurrent requests per connection.
const MAX_CONCURRENT_REQUESTS: usize = 32;

/// Listens on the socket. Any user may connect; each request is authorized separately.
///
/// # Errors
/// Fails if the socket cannot be created.
pub async fn serve(
    socket: &Path,
    admin_group: &str,
    service: Arc<dyn AdminService>,
) -> Result<ListenerHandle, Error> {
    let listener = bind(socket).map_err(|e| super::node::file_error("listen on", socket, &e))?;
    let (stop, mut stopped) = watch::channel(false);
    let grpc_service = AdminGrpcService {
        service,
        admin_group: admin_group.into(),
    };
    let grpc_service = AdminServer::new(grpc_service)
        .max_decoding_message_size(MAX_ADMIN_REQUEST_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES);
    tokio::spawn(async move {
        let end = async move {
            // An error means that the listener handle was dropped; stop in that case too.
            let _ = stopped.wait_for(|stop| *stop).await;
        };
        let mut limit = super::connection_limit::ConnectionLimit::default();
        let connections = UnixListenerStream::new(listener)
            .filter_map(move |it| std::future::ready(it.map(|it| limit.admit(it)).transpose()));
        let served = Server::builder()
            .concurrency_limit_per_connection(MAX_CONCURRENT_REQUESTS)
            .add_service(grpc_service)
            .serve_with_incoming_shutdown(connections, end)
            .await;
        if let Err(e) = served {
            tracing::error!(error = %e, "the admin socket listener failed: {e}");
        }
    });
    Ok(ListenerHandle::with_addresses(Vec::new(), stop))
}

fn bind(socket: &Path) -> std::io::Result<UnixListener> {
    if let Some(dir) = socket.parent() {
        std::fs::create_dir_all(dir)?;
    }
    // A socket without a listener is left over from a killed daemon.
    if let Ok(metadata) = std::fs::symlink_metadata(socket) {
        if !metadata.file_type().is_socket() {
            return Err(std::io::Error::other("the path exists and is not a socket"));
        }
        if std::os::unix::net::UnixStream::connect(socket).is_ok() {
            return Err(std::io::Error::other("another daemon is listening on it"));
        }
        std::fs::remove_file(socket)?;
    }
    let listener = UnixListener::bind(socket)?;
    std::fs::set_permissions(socket, std::fs::Permissions::from_mode(0o666))?;
    let _ = std::fs::remove_file(reload_marker(socket));
    Ok(listener)
}

/// Returns the file by which an exiting daemon tells tools that the next one is about to listen.
pub fn reload_marker(socket: &Path) -> std::path::PathBuf {
    socket.with_extension("reloading")
}

/// Pauses and returns true, if the daemon is being reloaded.
async fn await_reload(socket: &Path) -> bool {
    const RELOAD_WAIT_S: i64 = 10;
    let marker = std::fs::metadata(reload_marker(socket));
    let is_reloading =
        marker.is_ok_and(|it| (crate::clock::wall_s() - it.mtime()).abs() < RELOAD_WAIT_S);
    if is_reloading {
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    is_reloading
}

struct AdminGrpcService {
    service: Arc<dyn AdminService>,
    admin_group: String,
}

impl AdminGrpcService {
    /// Authenticates the caller, decodes the request and authorizes it.
    async fn authorize_request(
        &self,
        request: &Request<Frame>,
    ) -> Result<(Caller, AccessGrant, AdminRequest), AdminRejection> {
        let info = request.extensions().get::<UdsConnectInfo>();
        let peer = info.and_then(|info| info.peer_cred);
        let peer = peer.ok_or_else(|| {
            AdminRejection::Status("cannot get the peer credentials of the client".into())
        })?;
        let admin_group = self.admin_group.clone();
        let caller = tokio::task::spawn_blocking(move || {
            Caller::lookup(peer.uid(), Some(peer.gid()), &admin_group)
        });
        let caller = caller.await;
        let mut caller = caller.map_err(|e| AdminRejection::Status(e.to_string()))?;
        let mut decoded: AdminRequest = convert::decode_frame(request.get_ref())
            .map_err(|e| AdminRejection::Status(e.message().into()))?;
        if let Some(impersonated) =
            ImpersonatedRequest::decode(&decoded).map_err(AdminRejection::Status)?
        {
            let (service, admin_group) = (Arc::clone(&self.service), self.admin_group.clone());
            // Looking up users and access tokens reads files.
            let looked_up = tokio::task::spawn_blocking(move || {
                let user = impersonated.resolve_caller(&caller, &admin_group, service.as_ref());
                user.map(|user| (user, impersonated.into_attributed_request()))
            });
            let user = looked_up.await;
            let user = user.map_err(|e| AdminRejection::Status(e.to_string()))?;
            (caller, decoded) = user.map_err(|why| {
                AdminRejection::Response(AdminResponse::failed(CrmExit::INSUFFICIENT_PRIV, why))
            })?;
        }
        let grant = self.service.grant(&caller, &self.admin_group, &decoded);
        match grant {
            Ok(grant) => Ok((caller, grant, decoded)),
            Err(denied) => {
                tracing::warn!(error = %denied, "{denied}");
                Err(AdminRejection::Response(AdminResponse::failed(
                    CrmExit::INSUFFICIENT_PRIV,
                    denied.to_string(),
                )))
            }
        }
    }
}

enum AdminRejection {
    Status(String),
    Response(AdminResponse),
}

impl Caller {
    /// Looks up a user's name and groups, and adds the connection's GID to the groups. The UID is
    /// trusted. The name and groups are only as reliable as the system's user database.
    pub fn lookup(uid: u32, gid: Option<u32>, admin_group: &str) -> Self {
        let user = nss::User::find(&uid.to_string());
        let mut groups = user.as_ref().map(nss::User::groups).unwrap_or_default();
        let primary_group = gid.and_then(nss::group);
        groups.extend(primary_group.filter(|name| !groups.contains(name)));
        let own = uid == nix::unistd::geteuid().as_raw();
        Self {
            uid,
            user: user.map_or_else(|| format!("uid-{uid}"), |user| user.name),
            // For a non-root daemon (a demo in a user namespace), the user who started it is an
            // admin.
            admin: uid == 0 || own || groups.iter().any(|group| group == admin_group),
            groups,
            own,
        }
    }
}

#[tonic::async_trait]
impl Admin for AdminGrpcService {
    async fn call(&self, request: Request<Frame>) -> Result<Response<Frame>, Status> {
        let response = match self.authorize_request(&request).await {
            Ok((caller, grant, decoded)) => self.service.admin(caller, grant, decoded).await,
            Err(AdminRejection::Response(response)) => response,
            Err(AdminRejection::Status(why)) => return Err(Status::invalid_argument(why)),
        };
        Ok(Response::new(convert::encode_frame(&response)))
    }

    type SubscribeStream = Pin<Box<dyn Stream<Item = Result<Frame, Status>> + Send>>;

    async fn subscribe(
        &self,
        request: Request<Frame>,
    ) -> Result<Response<Self::SubscribeStream>, Status> {
        let (caller, grant, _) = self
            .authorize_request(&request)
            .await
            .map_err(|rejection| match rejection {
                AdminRejection::Status(why) => Status::invalid_argument(why),
                AdminRejection::Response(AdminResponse::Failed { message, .. }) => {
                    Status::permission_denied(message)
                }
                AdminRejection::Response(_) => Status::permission_denied("refused"),
            })?;
        let notices = ReceiverStream::new(self.service.subscribe(caller, grant).await);
        let frames = notices.map(|notice| Ok(convert::encode_frame(&notice)));
        Ok(Response::new(Box::pin(frames)))
    }
}

/// A tool's connection to the local daemon.
#[derive(Clone)]
pub struct Client {
    client: AdminClient<Channel>,
    socket: String,
}

impl Client {
    /// Connects to the socket.
    ///
    /// # Errors
    /// Fails if no daemon is listening.
    pub async fn connect(socket: &Path) -> Result<Self, Error> {
        let name = socket.display().to_string();
        let path = socket.to_owned();
        // Connect directly to get a specific error at once; tonic would report only "transport
        // error".
        let first = UnixStream::connect(socket).await;
        let first = first.map_err(|e| match e.kind() {
            std::io::ErrorKind::PermissionDenied => permission_denied_error(&name),
            _ => daemon_unreachable_error(&name, &e.to_string()),
        })?;
        let mut first = Some(first);
        let connector = tower::service_fn(move |_: Uri| {
            let (first, path) = (first.take(), path.clone());
            async move {
                match first {
                    Some(first) => Ok(TokioIo::new(first)),
                    None => UnixStream::connect(path).await.map(TokioIo::new),
                }
            }
        });
        let endpoint = Endpoint::from_static("http://daemon");
        let channel = endpoint.connect_with_connector(connector);
        let channel = channel
            .await
            .map_err(|e| daemon_unreachable_error(&name, &e.to_string()))?;
        let client = AdminClient::new(channel)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_ADMIN_REQUEST_BYTES);
        let socket = name;
        Ok(Self { client, socket })
    }

    /// Sends a request and waits for the response.
    ///
    /// # Errors
    /// Fails if the connection to the daemon is lost.
    pub async fn call(&mut self, request: &AdminRequest) -> Result<AdminResponse, Error> {
        let decoded = convert::encode_frame(request);
        if decoded.body.len() > MAX_ADMIN_REQUEST_BYTES {
            return Err(request_too_large_error(decoded.body.len()));
        }
        let response = self.client.call(decoded).await;
        let response = response.map_err(|e| daemon_unreachable_error(&self.socket, e.message()))?;
        convert::decode_frame(response.get_ref())
            .map_err(|e| daemon_unreachable_error(&self.socket, e.message()))
    }

    /// Subscribes to future CIB changes.
    ///
    /// # Errors
    /// Fails if the connection is lost or the daemon rejects the request.
    pub async fn subscribe(
        &mut self,
    ) -> Result<impl Stream<Item = Result<ChangeNotice, Error>> + use<>, Error> {
        let decoded = convert::encode_frame(&AdminRequest::Subscribe);
        let frames = self.client.subscribe(decoded).await;
        let frames = frames
            .map_err(|e| daemon_unreachable_error(&self.socket, e.message()))?
            .into_inner();
        let socket = self.socket.clone();
        Ok(frames.map(move |frame| {
            frame
                .and_then(|frame| convert::decode_frame(&frame))
                .map_err(|e| daemon_unreachable_error(&socket, e.message()))
        }))
    }
}

/// A subscription to CIB changes, for a tool that has no async runtime.
pub struct BlockingSubscription {
    notices: Pin<Box<dyn Stream<Item = Result<ChangeNotice, Error>>>>,
    _client: Client,
    runtime: tokio::runtime::Runtime,
}

impl BlockingSubscription {
    /// Subscribes to future changes. Returns `None` unless the daemon accepts within `limit`.
    pub fn open(socket: &Path, limit: Duration) -> Option<Self> {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().build().ok()?;
        let subscribe = async {
            let mut client = Client::connect(socket).await.ok()?;
            Some((client.subscribe().await.ok()?, client))
        };
        let subscribed = runtime.block_on(async { tokio::time::timeout(limit, subscribe).await });
        let (notices, client) = subscribed.ok()??;
        Some(Self {
            notices: Box::pin(notices),
            _client: client,
            runtime,
        })
    }

    /// Waits for a change, or for the end of the subscription. Returns false on timeout.
    pub fn wait(&mut self, limit: Duration) -> bool {
        let next = async { tokio::time::timeout(limit, self.notices.next()).await };
        self.runtime.block_on(next).is_ok()
    }
}

fn permission_denied_error(socket: &str) -> Error {
    let uid = nix::unistd::geteuid();
    Error::Refused {
        exit: CrmExit::INSUFFICIENT_PRIV,
        message: format!(
            "permission denied: uid {uid} cannot access the directory of {socket}; run it as root"
        ),
    }
}

/// Builds the error for an oversized request. The client checks the size before sending, because
/// the daemon would just close the connection.
fn request_too_large_error(bytes: usize) -> Error {
    let mib = |bytes: usize| bytes.div_ceil(1 << 20);
    Error::Refused {
        exit: CrmExit::DATA,
        message: format!(
            "the request is {} MiB and the limit is {} MiB: make the change in smaller parts",
            mib(bytes),
            mib(MAX_ADMIN_REQUEST_BYTES)
        ),
    }
}

fn daemon_unreachable_error(socket: &str, detail: &str) -> Error {
    Error::NoDaemon {
        socket: socket.into(),
        detail: detail.into(),
    }
}

/// Sends one request from a tool that has no async runtime.
///
/// # Errors
/// Fails if no daemon responds.
pub fn call_blocking(
    socket: &Path,
    request: &AdminRequest,
    limit: Duration,
) -> Result<AdminResponse, Error> {
    let mut responses = call_all_blocking(socket, std::slice::from_ref(request), limit)?;
    Ok(responses.pop().expect("one response per request"))
}

/// Sends several requests concurrently over one connection, from a tool that has no async runtime.
/// Responses are in request order.
///
/// # Errors
/// Fails if no daemon responds.
pub fn call_all_blocking(
    socket: &Path,
    requests: &[AdminRequest],
    limit: Duration,
) -> Result<Vec<AdminResponse>, Error> {
    let name = socket.display().to_string();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = runtime.map_err(|e| daemon_unreachable_error(&name, &e.to_string()))?;
    runtime.block_on(async {
        // The cluster applies a repeated write once.
        let is_repeatable = requests.iter().all(|it| {
            matches!(
                it,
                AdminRequest::Status | AdminRequest::Query { .. } | AdminRequest::Write { .. }
            ) || matches!(it, AdminRequest::Call(name, _) if name == super::EXCERPT_CALL)
        });
        let exchange = async {
            loop {
                let client = match Client::connect(socket).await {
                    Err(Error::NoDaemon { .. }) if await_reload(socket).await => continue,
                    // The next daemon may have removed the marker just now.
                    Err(Error::NoDaemon { .. }) => Client::connect(socket).await?,
                    connected => connected?,
                };
                let send = |request| {
                    let mut client = client.clone();
                    async move { client.call(request).await }
                };
                match try_join_all(requests.iter().map(send)).await {
                    Err(Error::NoDaemon { .. }) if is_repeatable && await_reload(socket).await => {}
                    result => return result,
                }
            }
        };
        match tokio::time::timeout(limit, exchange).await {
            Ok(response) => response,
            Err(_) => Err(daemon_unreachable_error(
                &name,
                &format!("no answer within {limit:?}"),
            )),
        }
    })
}
