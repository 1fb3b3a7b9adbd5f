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
use crate::process::cannot_listen;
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
            "serving metrics at http://{at}/metrics to {}; to allow other clients, set `from` \
             under [metrics] in {}",
            settings.from.join(", "),
            MetricsSettings::file(&paths).display()
        ),
        Err(e) => tracing::error!("{e}"),
    }
    let settings = paths.clone();
    let shared = Arc::new(WebServerState {
        metrics: Arc::new(Mutex::new(Metrics::new(&paths))),
        paths,
    });
    let pages = Arc::new(SubscriberHub::new());
    let clusters = Arc::new(ClusterMonitor::default());
    let page = ui::routes(&shared.metrics, &pages, &clusters, &shared.paths);
    let (pages_of, paths) = (Arc::clone(&pages), settings.clone());
    let others = move || WebSettings::load(&paths).map_err(|e| e.to_string());
    tokio::spawn(clusters.poll_forever(pages_of, others));
    let interface = api::routes(&shared.metrics, &pages, &shared.paths);
    let farewell = handle_sigterm(Arc::clone(&shared.metrics), Arc::clone(&pages));
    let (metrics_of, pages_of) = (Arc::clone(&shared.metrics), Arc::clone(&pages));
    tokio::spawn(async move { pages_of.poll_local_state(metrics_of).await });
    let (metrics_of, socket) = (Arc::clone(&shared.metrics), shared.paths.socket.clone());
    tokio::spawn(async move { watch::follow_forever(metrics_of, &socket, &pages).await });
    let (metrics_of, socket) = (Arc::clone(&shared.metrics), shared.paths.socket.clone());
    tokio::spawn(async move { findings::refresh_forever(metrics_of, &socket).await });
    let metrics_of = Arc::clone(&shared.metrics);
    tokio::spawn(backfill::backfill_event_log(
        metrics_of,
        shared.paths.clone(),
    ));
    let routes = Router::new()
        .route("/metrics", get(serve_metrics))
        .with_state(shared)
        .merge(page)
        .merge(interface);
    // Notification fails harmlessly without systemd.
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
    tokio::spawn(super::remote_access::serve_remote(settings, routes.clone()));
    let service = routes.into_make_service_with_connect_info::<ConnectionAddrs>();
    tokio::select! {
        served = async { axum::serve(listener, service).await } => served.map_err(|e| e.to_string()),
        left = farewell => left,
    }
}

/// Waits for SIGTERM, then tells subscribers which other node to use.
async fn handle_sigterm(
    metrics: Arc<Mutex<Metrics>>,
    pages: Arc<SubscriberHub>,
) -> Result<(), String> {
    let mut end = signal(SignalKind::terminate()).map_err(|e| e.to_string())?;
    end.recv().await;
    let seen = async { metrics.lock().await.snapshot().await.ok() };
    let seen = tokio::time::timeout(SHUTDOWN_LOOKUP_TIMEOUT, seen).await;
    let other = seen.ok().flatten().and_then(|seen| {
        let facts = facts_of(&seen.cib);
        let (me, members) = (seen.status.me, seen.status.members);
        let there = |name: &str| {
            facts
                .node_by_name(name)
                .is_some_and(|at| facts.nodes[at].online)
        };
        let mut others = members.into_iter().filter(|it| it.id != me);
        others.find(|it| there(it.name.as_str()))
    });
    let addresses = other.iter().flat_map(|it| &it.addresses);
    let addresses: Vec<String> = addresses.map(|at| at.ip().to_string()).collect();
    let word = json!({ "node": other.as_ref().map(|it| it.name.as_str()), "addresses": addresses });
    pages.announce_shutdown(word.to_string()).await;
    Ok(())
}

/// Binds the given address, or else all addresses; only IPv4 if the host has no IPv6.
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
    bound.map_err(|e| format!("failed to listen: {}", cannot_listen(wanted, &e)))
}

/// Both ends of a connection.
#[derive(Debug, Clone, Copy)]
pub(super) struct ConnectionAddrs {
    /// The client's address.
    pub(super) peer: SocketAddr,
    /// The local address.
    pub(super) own: Option<SocketAddr>,
}

impl Connected<IncomingStream<'_, TcpListener>> for ConnectionAddrs {
    fn connect_info(stream: IncomingStream<'_, TcpListener>) -> Self {
        Self {
            peer: *stream.remote_addr(),
            own: stream.io().local_addr().ok(),
        }
    }
}

async fn serve_metrics(
    State(shared): State<Arc<WebServerState>>,
    ConnectInfo(ConnectionAddrs { peer, .. }): ConnectInfo<ConnectionAddrs>,
    visit: WebRequest,
    headers: HeaderMap,
) -> Response {
    let admitted = match visit.is_remote() {
        true => authorize_token(&shared, visit).await,
        false => check_allowlist(&shared.paths, peer.ip()),
    };
    let settings = match admitted {
        Ok(settings) => settings,
        Err((status, why)) => return (status, why).into_response(),
    };
    let accept = headers.get_all(header::ACCEPT).iter();
    let accept = accept.filter_map(|value| value.to_str().ok());
    let form = ExpositionFormat::from_accept_header(&accept.collect::<Vec<_>>().join(","));
    let text = shared.metrics.lock().await.render(form, &settings).await;
    ([(header::CONTENT_TYPE, form.content_type())], text).into_response()
}

/// Authorizes a remote client with a token. It need not be in the allowlist, but must be allowed to
/// read the whole CIB, since the metrics reveal that much.
async fn authorize_token(
    shared: &WebServerState,
    visit: WebRequest,
) -> Result<MetricsSettings, (StatusCode, String)> {
    let seen = shared.metrics.lock().await.snapshot().await;
    // Without a daemon, the metrics reveal only that it is down.
    if let Ok(seen) = seen {
        let known =
            tokio::task::spawn_blocking(move || visit.authenticate_full_reader(&seen).map(|_| ()));
        let known = known.await.unwrap_or_else(|e| Err(e.to_string()));
        known.map_err(|why| (StatusCode::FORBIDDEN, why + "\n"))?;
    }
    let settings = MetricsSettings::load(&shared.paths);
    settings.map_err(|e| (StatusCode::INTERNAL_SERVER_ERROR, e.to_string() + "\n"))
}

/// Checks the address allowlist. The settings are reread on every request, so changes need no
/// restart.
fn check_allowlist(paths: &Paths, from: IpAddr) -> Result<MetricsSettings, (StatusCode, String)> {
    let broken = |why: String| (StatusCode::INTERNAL_SERVER_ERROR, why + "\n");
    let settings = MetricsSettings::load(paths).map_err(|e| broken(e.to_string()))?;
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
        Err(why) => Err(broken(format!("{file}: `from` in [metrics]: {why}"))),
    }
}
