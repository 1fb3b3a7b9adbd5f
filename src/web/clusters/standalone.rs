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
    pages: Arc<SubscriberHub>,
}

/// Serves requests until the process is terminated.
///
/// # Errors
/// Names the address that cannot be bound, or the error in the settings.
pub(crate) async fn run(paths: Paths, listen: Option<SocketAddr>) -> Result<(), String> {
    let settings = move || WebSettings::alone(&paths).map_err(|e| e.to_string());
    settings()?;
    // Only local users are admitted, so listen on loopback by default.
    let here = SocketAddr::new(Ipv4Addr::LOCALHOST.into(), PORT);
    let listener = bind(Some(listen.unwrap_or(here))).await?;
    let at = listener.local_addr().map_err(|e| e.to_string())?;
    tracing::info!(
        "serving the cluster overview at http://localhost:{}",
        at.port()
    );
    let site = Arc::new(StandaloneState {
        clusters: Arc::default(),
        pages: Arc::new(SubscriberHub::new()),
    });
    let (clusters, pages) = (Arc::clone(&site.clusters), Arc::clone(&site.pages));
    tokio::spawn(clusters.poll_forever(pages, settings));
    let routes = Router::new()
        .route("/", get(serve_overview))
        .route("/api/v1/events", get(serve_notifications))
        .with_state(site)
        .merge(ui::asset_routes());
    // Notification fails harmlessly without systemd.
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
    let service = routes.into_make_service_with_connect_info::<ConnectionAddrs>();
    axum::serve(listener, service)
        .await
        .map_err(|e| e.to_string())
}

/// Rejects everyone but this host's administrators, who could read the tokens anyway.
async fn reject_non_admin(visit: &WebRequest) -> Option<Response> {
    if let Err(refusal) = visit.require_local() {
        return Some(refusal.into_response());
    }
    let visit = visit.clone();
    let known = tokio::task::spawn_blocking(move || visit.require_local_admin(ADMIN_GROUP)).await;
    let known = known.unwrap_or_else(|e| Err(e.to_string()));
    let why = known.err()?;
    Some((StatusCode::FORBIDDEN, why + "\n").into_response())
}

async fn serve_overview(State(site): State<Arc<StandaloneState>>, visit: WebRequest) -> Response {
    match reject_non_admin(&visit).await {
        Some(refusal) => refusal,
        None => ui::standalone_clusters_page(&visit, &site.clusters.all()),
    }
}

async fn serve_notifications(
    State(site): State<Arc<StandaloneState>>,
    visit: WebRequest,
) -> Response {
    match reject_non_admin(&visit).await {
        Some(refusal) => refusal,
        None => api::serve_notifications(&site.pages),
    }
}
