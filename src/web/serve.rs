//! The HTTP listener: routing, and access control for metrics.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::connect_info::Connected;
use axum::extract::{ConnectInfo, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::serve::IncomingStream;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Mutex;

use super::auth::WebRequest;
use super::clusters::ClusterMonitor;
use super::exposition::ExpositionFormat;
use super::metrics::Metrics;
use super::subscribers::SubscriberHub;
use super::{allowlist, api, backfill, findings, ui, watch};
use crate::process::describe_bind_error;
use crate::rpc::{MetricsSettings, Paths, WebSettings};
use systole_admin::ops::facts::facts_of;

/// How long shutdown waits to find another node for clients to use.
const SHUTDOWN_LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// State shared by the request handlers.
struct WebServerState {
    paths: Paths,
    metrics: Arc<Mutex<Metrics>>,
}

/// Serves requests until the process is terminated.
///
/// # Errors
/// Names the address that cannot be bound.
pub(super) async fn run(paths: Paths, listen: Option<SocketAddr>) -> Result<(), String> {
    let listener = bind(listen).await?;
    let at = listener.local_addr().map_err(|e| e.to_string())?;
    match MetricsSettings::load(&paths) {
        Ok(settings) => tracing::info!(
            path = %MetricsSettings::file(&paths).display(),
            "serving metrics at http://{at}/metrics to {}; to allow other clients, set `from` \
             under [metrics] in {}",
            settings.from.join(", "),
            MetricsSettings::file(&paths).display()
        ),
        Err(e) => {
            tracing::error!(error = %e, "metrics are unavailable until the settings are fixed: {e}")
        }
    }
    let settings = paths.clone();
    let shared = Arc::new(WebServerState {
        metrics: Arc::new(Mutex::new(Metrics::new(&paths))),
        paths,
    });
    let hub = Arc::new(SubscriberHub::new());
    let clusters = Arc::new(ClusterMonitor::default());
    let ui_routes = ui::routes(&shared.metrics, &hub, &clusters, &shared.paths);
    let (task_hub, paths) = (Arc::clone(&hub), settings.clone());
    let load_settings = move || WebSettings::load(&paths).map_err(|e| e.to_string());
    tokio::spawn(clusters.poll_forever(task_hub, load_settings));
    let api_routes = api::routes(&shared.metrics, &hub, &shared.paths);
    let shutdown = handle_sigterm(Arc::clone(&shared.metrics), Arc::clone(&hub));
    let (task_metrics, task_hub) = (Arc::clone(&shared.metrics), Arc::clone(&hub));
    tokio::spawn(async move { task_hub.poll_local_state(task_metrics).await });
    let (task_metrics, socket) = (Arc::clone(&shared.metrics), shared.paths.socket.clone());
    tokio::spawn(async move { watch::follow_forever(task_metrics, &socket, &hub).await });
    let (task_metrics, socket) = (Arc::clone(&shared.metrics), shared.paths.socket.clone());
    tokio::spawn(async move { findings::refresh_forever(task_metrics, &socket).await });
    let task_metrics = Arc::clone(&shared.metrics);
    tokio::spawn(backfill::backfill_event_log(
        task_metrics,
        shared.paths.clone(),
    ));
    let routes = Router::new()
        .route("/metrics", get(serve_metrics))
        .with_state(shared)
        .merge(ui_routes)
        .merge(api_routes);
    // Notification fails harmlessly without systemd.
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
    tokio::spawn(super::remote_access::serve_remote(settings, routes.clone()));
    let service = routes.into_make_service_with_connect_info::<ConnectionAddrs>();
    tokio::select! {
        served = async { axum::serve(listener, service).await } => served.map_err(|e| e.to_string()),
        result = shutdown => result,
    }
}

/// Waits for SIGTERM, then tells subscribers which other node to use.
async fn handle_sigterm(
    metrics: Arc<Mutex<Metrics>>,
    hub: Arc<SubscriberHub>,
) -> Result<(), String> {
    let mut sigterm = signal(SignalKind::terminate()).map_err(|e| e.to_string())?;
    sigterm.recv().await;
    let snapshot = async { metrics.lock().await.snapshot().await.ok() };
    let snapshot = tokio::time::timeout(SHUTDOWN_LOOKUP_TIMEOUT, snapshot).await;
    let other = snapshot.ok().flatten().and_then(|snapshot| {
        let facts = facts_of(&snapshot.cib);
        let (me, members) = (snapshot.status.me, snapshot.status.members);
        let is_online = |name: &str| {
            facts
                .node_by_name(name)
                .is_some_and(|at| facts.nodes[at].online)
        };
        let mut load_settings = members.into_iter().filter(|it| it.id != me);
        load_settings.find(|it| is_online(it.name.as_str()))
    });
    let addresses = other.iter().flat_map(|it| &it.addresses);
    let addresses: Vec<String> = addresses.map(|at| at.ip().to_string()).collect();
    let message =
        json!({ "node": other.as_ref().map(|it| it.name.as_str()), "addresses": addresses });
    hub.announce_shutdown(message.to_string()).await;
    Ok(())
}

/// Binds the given address, or all addresses if none is given. If the host has no IPv6, binds only
/// the IPv4 addresses.
pub(super) async fn bind(listen: Option<SocketAddr>) -> Result<TcpListener, String> {
    let all = |ip| SocketAddr::new(ip, super::PORT);
    let wanted = listen.unwrap_or_else(|| all(IpAddr::V6(Ipv6Addr::UNSPECIFIED)));
    let mut bound = TcpListener::bind(wanted).await;
    if listen.is_none()
        && let Err(e) = &bound
        && e.kind() != std::io::ErrorKind::AddrInUse
    {
        bound = TcpListener::bind(all(IpAddr::V4(Ipv4Addr::UNSPECIFIED))).await;
    }
    bound.map_err(|e| format!("failed to listen: {}", describe_bind_error(wanted, &e)))
}

/// Both ends of a connection.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConnectionAddrs {
    /// The client's address.
    pub(super) peer: SocketAddr,
    /// The local address.
    pub(super) local: Option<SocketAddr>,
}

impl Connected<IncomingStream<'_, TcpListener>> for ConnectionAddrs {
    fn connect_info(stream: IncomingStream<'_, TcpListener>) -> Self {
        Self {
            peer: *stream.remote_addr(),
            local: stream.io().local_addr().ok(),
        }
    }
}

async fn serve_metrics(
    State(shared): State<Arc<WebServerState>>,
    ConnectInfo(ConnectionAddrs { peer, .. }): ConnectInfo<ConnectionAddrs>,
    request: WebRequest,
    headers: HeaderMap,
) -> Response {
    let admitted = match request.is_remote() {
        true => authorize_token(&shared, request).await,
        false => check_allowlist(&shared.paths, peer.ip()),
    };
    let settings = match admitted {
        Ok(settings) => settings,
        Err((status, why)) => return (status, why).into_response(),
    };
    let accept = headers.get_all(header::ACCEPT).iter();
    let accept = accept.filter_map(|value| value.to_str().ok());
    let format = ExpositionFormat::from_accept_header(&accept.collect::<Vec<_>>().join(","));
    let text = shared.metrics.lock().await.render(format, &settings).await;
    ([(header::CONTENT_TYPE, format.content_type())], text).into_response()
}

/// Authorizes a remote client by its token. The client need not be in the allowlist, but must be
/// allowed to read the whole CIB, since the metrics are derived from all of it.
async fn authorize_token(
    shared: &WebServerState,
    request: WebRequest,
) -> Result<MetricsSettings, (StatusCode, String)> {
    let snapshot = shared.metrics.lock().await.snapshot().await;
    // If the daemon is down, skip the permission check. The metrics then reveal only that the
    // daemon is down.
    if let Ok(snapshot) = snapshot {
        let authorized = tokio::task::spawn_blocking(move || {
            request.authenticate_full_reader(&snapshot).map(|_| ())
        });
        let authorized = authorized.await.unwrap_or_else(|e| Err(e.to_string()));
        authorized.map_err(|why| (StatusCode::FORBIDDEN, why + "\n"))?;
    }
    let settings = MetricsSettings::load(&shared.paths);
    settings.map_err(|e| (StatusCode::INTERNAL_SERVER_ERROR, e.to_string() + "\n"))
}

/// Checks the address allowlist. The settings are reread on every request, so changes need no
/// restart.
fn check_allowlist(paths: &Paths, from: IpAddr) -> Result<MetricsSettings, (StatusCode, String)> {
    let internal_error = |why: String| (StatusCode::INTERNAL_SERVER_ERROR, why + "\n");
    let settings = MetricsSettings::load(paths).map_err(|e| internal_error(e.to_string()))?;
    let file = MetricsSettings::file(paths);
    let file = file.display();
    match allowlist::is_allowed(&settings.from, from) {
        Ok(true) => Ok(settings),
        Ok(false) => {
            let mut networks = settings.from;
            networks.push(from.to_canonical().to_string());
            let text = format!(
                "Access to metrics from {} is not allowed. To allow it, add this to \
                 {file}:\n\n[metrics]\nfrom = {networks:?}\n",
                from.to_canonical()
            );
            Err((StatusCode::FORBIDDEN, text))
        }
        Err(why) => Err(internal_error(format!(
            "{file}: `from` in [metrics]: {why}"
        ))),
    }
}
