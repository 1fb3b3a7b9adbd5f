//! Standalone multi-cluster overview on a host that belongs to no cluster: one page, for the host's
//! administrators.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;

use super::ClusterMonitor;
use crate::auth::WebRequest;
use crate::rpc::{ADMIN_GROUP, Paths, WebSettings};
use crate::serve::{ConnectionAddrs, bind};
use crate::subscribers::SubscriberHub;
use crate::{PORT, api, ui};

struct StandaloneState {
    clusters: Arc<ClusterMonitor>,
    hub: Arc<SubscriberHub>,
}

/// Serves requests until the process is terminated.
///
/// # Errors
/// Names the address that cannot be bound, or the error in the settings.
pub(crate) async fn run(paths: Paths, listen: Option<SocketAddr>) -> Result<(), String> {
    let settings = move || WebSettings::load_standalone(&paths).map_err(|e| e.to_string());
    settings()?;
    // Only local users are admitted, so listen on loopback by default.
    let loopback = SocketAddr::new(Ipv4Addr::LOCALHOST.into(), PORT);
    let listener = bind(Some(listen.unwrap_or(loopback))).await?;
    let at = listener.local_addr().map_err(|e| e.to_string())?;
    tracing::info!(
        "serving the cluster overview at http://localhost:{}",
        at.port()
    );
    let state = Arc::new(StandaloneState {
        clusters: Arc::default(),
        hub: Arc::new(SubscriberHub::new()),
    });
    let (clusters, hub) = (Arc::clone(&state.clusters), Arc::clone(&state.hub));
    tokio::spawn(clusters.poll_forever(hub, settings));
    let routes = Router::new()
        .route("/", get(serve_overview))
        .route("/api/v1/events", get(serve_notifications))
        .with_state(state)
        .merge(ui::asset_routes());
    // Notification fails harmlessly without systemd.
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
    let service = routes.into_make_service_with_connect_info::<ConnectionAddrs>();
    axum::serve(listener, service)
        .await
        .map_err(|e| e.to_string())
}

/// Rejects everyone but this host's administrators. They may see the overview because they could
/// read the other clusters' token files anyway.
async fn reject_non_admin(request: &WebRequest) -> Option<Response> {
    if let Err(rejection) = request.require_local() {
        return Some(rejection.into_response());
    }
    let request = request.clone();
    let authorized =
        tokio::task::spawn_blocking(move || request.require_local_admin(ADMIN_GROUP)).await;
    let authorized = authorized.unwrap_or_else(|e| Err(e.to_string()));
    let why = authorized.err()?;
    Some((StatusCode::FORBIDDEN, why + "\n").into_response())
}

async fn serve_overview(
    State(state): State<Arc<StandaloneState>>,
    request: WebRequest,
) -> Response {
    match reject_non_admin(&request).await {
        Some(rejection) => rejection,
        None => ui::standalone_clusters_page(&request, &state.clusters.all()),
    }
}

async fn serve_notifications(
    State(state): State<Arc<StandaloneState>>,
    request: WebRequest,
) -> Response {
    match reject_non_admin(&request).await {
        Some(rejection) => rejection,
        None => api::serve_notifications(&state.hub),
    }
}
