//! Standalone multi-cluster overview on a host that belongs to no cluster: one page, for the host's
//! administrators.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;

use super::Clusters;
use crate::auth::Visit;
use crate::rpc::{ADMIN_GROUP, Paths, WebSettings};
use crate::serve::{Ends, bind};
use crate::subscribers::Pages;
use crate::{PORT, api, ui};

struct Site {
    clusters: Arc<Clusters>,
    pages: Arc<Pages>,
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
    let site = Arc::new(Site {
        clusters: Arc::default(),
        pages: Arc::new(Pages::new()),
    });
    let (clusters, pages) = (Arc::clone(&site.clusters), Arc::clone(&site.pages));
    tokio::spawn(clusters.keep(pages, settings));
    let routes = Router::new()
        .route("/", get(show))
        .route("/api/v1/events", get(listen_to))
        .with_state(site)
        .merge(ui::assets_alone());
    // Notification fails harmlessly without systemd.
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
    let service = routes.into_make_service_with_connect_info::<Ends>();
    axum::serve(listener, service)
        .await
        .map_err(|e| e.to_string())
}

/// Rejects everyone but this host's administrators, who could read the tokens anyway.
async fn refused(visit: &Visit) -> Option<Response> {
    if let Err(refusal) = visit.is_local() {
        return Some(refusal.into_response());
    }
    let visit = visit.clone();
    let known = tokio::task::spawn_blocking(move || visit.keeper(ADMIN_GROUP)).await;
    let known = known.unwrap_or_else(|e| Err(e.to_string()));
    let why = known.err()?;
    Some((StatusCode::FORBIDDEN, why + "\n").into_response())
}

async fn show(State(site): State<Arc<Site>>, visit: Visit) -> Response {
    match refused(&visit).await {
        Some(refusal) => refusal,
        None => ui::clusters_alone(&visit, &site.clusters.all()),
    }
}

async fn listen_to(State(site): State<Arc<Site>>, visit: Visit) -> Response {
    match refused(&visit).await {
        Some(refusal) => refusal,
        None => api::hints(&site.pages),
    }
}
