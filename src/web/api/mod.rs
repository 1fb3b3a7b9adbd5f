//! The REST API under `/api/v1`: the output of `crm ... --json` and the actions of `crm`, for API
//! clients.
//!
//! Inputs: requests and their callers' identities; cluster state from this node's daemon.
//! Outputs: JSON with stable schemas, problem details worded as in the CLI, and change events.
//! Side effects: uses the daemon's client socket with the caller's permissions; reads transitions
//! from the daemon's directory.

mod checks;
mod completions;
mod configuration;
mod events;
mod formats;
mod history;
mod index;
mod load_balancer;
mod notifications;
mod plans;
mod problem;
mod request;
mod routes;
mod status;
mod status_cache;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Path, RawQuery, Request, State};
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::{MethodRouter, delete, get, post};
use tokio::sync::{Mutex, Semaphore, oneshot};

use super::auth::WebRequest;
use super::metrics::Metrics;
use super::subscribers::SubscriberHub;
use crate::rpc::Paths;
use crate::terms::CrmExit;
use crate::xml::Limits;
use events::EventSubscriber;
use problem::Problem;
use request::{ApiRequest, ApiResponse, SnapshotAccess};
use routes::{Method, ROUTES, RequestClass, Route};
use status_cache::StatusCache;
use systole_admin::change::config_version;
use systole_admin::failure::Failure;

/// Request timeout. A change that takes longer continues in the background.
const PATIENCE: Duration = Duration::from_secs(30);
/// Maximum size of a request body, except for a configuration.
const MAX_BODY_BYTES: usize = 64 << 10;
/// Stack size of request threads, since configuration parsing is recursive. Only touched pages use
/// memory.
const STACK_BYTES: usize = 16 << 20;
/// Concurrency limits per kind of request. A forecast may use all processors.
const MAX_CONCURRENT_READS: usize = 4;
const MAX_CONCURRENT_FORECASTS: usize = 1;
const MAX_CONCURRENT_CHANGES: usize = 8;

/// State shared by all handlers.
struct ApiState {
    metrics: Arc<Mutex<Metrics>>,
    pages: Arc<SubscriberHub>,
    board: Arc<StatusCache>,
    paths: Paths,
    looks: Arc<Semaphore>,
    forecasts: Arc<Semaphore>,
    changes: Arc<Semaphore>,
}

/// Builds the router for all API endpoints.
pub(super) fn routes(
    metrics: &Arc<Mutex<Metrics>>,
    pages: &Arc<SubscriberHub>,
    paths: &Paths,
) -> Router {
    let site = Arc::new(ApiState {
        metrics: Arc::clone(metrics),
        pages: Arc::clone(pages),
        board: Arc::new(StatusCache::new(
            Arc::clone(metrics),
            Arc::clone(pages),
            paths.socket.clone(),
        )),
        paths: paths.clone(),
        looks: Arc::new(Semaphore::new(MAX_CONCURRENT_READS)),
        forecasts: Arc::new(Semaphore::new(MAX_CONCURRENT_FORECASTS)),
        changes: Arc::new(Semaphore::new(MAX_CONCURRENT_CHANGES)),
    });
    let mut all: BTreeMap<&str, MethodRouter<Arc<ApiState>>> = BTreeMap::new();
    for route in ROUTES {
        let handler = move |state, visit, words, query, request| {
            handle_route(route, state, visit, words, query, request)
        };
        let known = all.remove(route.path).unwrap_or_default();
        let known = known.merge(match route.method {
            Method::Get => get(handler),
            Method::Post => post(handler),
            Method::Delete => delete(handler),
        });
        all.insert(route.path, known);
    }
    let mut router = Router::new()
        .route("/api/v1/", get(async || Html(index::render_index())))
        .route("/api/v1/openapi.json", get(openapi))
        .route("/api/v1/health", get(health))
        .route("/api/v1/events", get(serve_events))
        .route(
            "/api/v1/{*nothing}",
            get(unknown_endpoint)
                .post(unknown_endpoint)
                .delete(unknown_endpoint),
        );
    for (path, methods) in all {
        router = router.route(&format!("/api/v1{path}"), methods);
    }
    router.with_state(site)
}

async fn openapi() -> Response {
    let kind = [(header::CONTENT_TYPE, "application/json")];
    (kind, index::OPENAPI).into_response()
}

async fn unknown_endpoint() -> Problem {
    let detail = "no such endpoint";
    let cure = "GET /api/v1/ lists all endpoints";
    Problem::new(StatusCode::NOT_FOUND, "no-such", detail, cure)
}

/// Health check for load balancers: no body and no authentication.
async fn health(State(site): State<Arc<ApiState>>) -> StatusCode {
    let seen = site.metrics.lock().await.snapshot().await;
    status::health(seen.is_ok_and(|seen| seen.status.quorate))
}

fn rejection_problem((status, text): (StatusCode, String)) -> Problem {
    let (first, rest) = text.split_once('\n').unwrap_or((&text, ""));
    let word = match status {
        StatusCode::UNAUTHORIZED => "no-proof",
        StatusCode::MISDIRECTED_REQUEST => "other-host",
        _ => "no-right",
    };
    Problem::new(status, word, first, rest)
}

fn daemon_unavailable(why: &str) -> Problem {
    let cure = "run systemctl start systole, or send the request to another cluster node";
    Failure::new(CrmExit::DISCONNECTED, why).cure(cure).into()
}

fn busy_problem(detail: &str) -> Problem {
    let cure = "retry in a moment, or use crm in a shell";
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "busy", detail, cure)
}

/// Serves the event stream to callers who may see the changes.
async fn serve_events(
    State(site): State<Arc<ApiState>>,
    visit: WebRequest,
    headers: HeaderMap,
) -> Response {
    if let Err(refusal) = visit.require_local() {
        return rejection_problem(refusal).into_response();
    }
    // Without the daemon, permissions cannot be checked, so reject the request.
    let seen = match site.metrics.lock().await.snapshot().await {
        Ok(seen) => seen,
        Err(why) => return daemon_unavailable(&why).into_response(),
    };
    let known = tokio::task::spawn_blocking(move || visit.authenticate_partial_reader(&seen));
    let visitor = match known.await.unwrap_or_else(|e| Err(e.to_string())) {
        Ok(visitor) => visitor,
        Err(why) => return rejection_problem((StatusCode::FORBIDDEN, why)).into_response(),
    };
    // The names of changed objects would reveal objects that this caller may not see.
    if visitor.part.is_some() {
        return serve_notifications(&site.pages);
    }
    let Some(news) = site.pages.subscribe() else {
        return busy_problem("too many event streams are open on this node").into_response();
    };
    let heard = headers.get("last-event-id");
    let heard = heard.and_then(|id| id.to_str().ok()?.parse().ok());
    let told = (Arc::clone(&site.board), Arc::clone(&site.pages));
    EventSubscriber::new(told, news, visitor.caller, heard).stream()
}

/// Serves content-free change notifications to an authenticated caller.
pub(super) fn serve_notifications(pages: &Arc<SubscriberHub>) -> Response {
    match pages.subscribe() {
        Some(news) => notifications::stream(Arc::clone(pages), news),
        None => busy_problem("too many event streams are open on this node").into_response(),
    }
}

/// Handles a route from the route table, or returns a problem.
async fn handle_route(
    route: &'static Route,
    State(site): State<Arc<ApiState>>,
    visit: WebRequest,
    Path(words): Path<BTreeMap<String, String>>,
    RawQuery(query): RawQuery,
    request: Request,
) -> Response {
    let object = ["id", "name"]
        .iter()
        .find_map(|name| words.get(*name))
        .cloned();
    match try_handle_route(route, &site, visit, words, query, request).await {
        Ok(response) => response,
        Err(problem) => problem.with_object(object).into_response(),
    }
}

async fn try_handle_route(
    route: &'static Route,
    site: &Arc<ApiState>,
    visit: WebRequest,
    mut words: BTreeMap<String, String>,
    query: Option<String>,
    request: Request,
) -> Result<Response, Problem> {
    visit.require_local().map_err(rejection_problem)?;
    if route.method != Method::Get {
        visit.check_csrf().map_err(rejection_problem)?;
    }
    let expected = request.headers().get(header::IF_MATCH).cloned();
    let body = read_body(route, request.into_body()).await?;
    for (name, value) in parse_query(query.as_deref().unwrap_or_default()) {
        words.entry(name).or_insert(value);
    }
    let seen = site.metrics.lock().await.snapshot().await;
    let seen = seen.map_err(|why| daemon_unavailable(&why))?;
    let (paths, call) = (site.paths.clone(), route.call);
    let work = move || {
        let visitor = visit.authenticate_full_reader(&seen);
        let visitor = visitor.map_err(|why| rejection_problem((StatusCode::FORBIDDEN, why)))?;
        let mut ask = ApiRequest {
            seen: SnapshotAccess::new(seen, visitor.access(&paths.socket)),
            words,
            body,
            data: paths.data,
        };
        let (view, version) = (ask.seen.view(), format!("\"{}\"", ask.seen.version()));
        // The snapshot was taken before this request got its slot, so read the version again.
        let now = match &expected {
            Some(_) if route.work == RequestClass::Changes => {
                format!("\"{}\"", config_version(&ask.cluster().cib()?))
            }
            _ => version.clone(),
        };
        if expected.is_some_and(|wanted| wanted != "*" && wanted != now.as_str()) {
            let detail = format!("the configuration has changed to version {now}");
            let cure = "read the configuration again and retry";
            let status = StatusCode::PRECONDITION_FAILED;
            return Err(Problem::new(status, "old-version", &detail, cure));
        }
        let mut response = build_response(call(&mut ask)?, &view, &version);
        if route.work == RequestClass::Changes {
            // The change has made this version obsolete.
            response.headers_mut().remove(header::ETAG);
        }
        Ok(response)
    };
    run_on_thread(route, site, work).await
}

/// Reads the request body, enforcing the size and time limits.
async fn read_body(route: &Route, body: Body) -> Result<Vec<u8>, Problem> {
    let most = match route.takes {
        "DesiredConfiguration" | "CompletionRequest" => Limits::CIB.bytes,
        _ => MAX_BODY_BYTES,
    };
    let body = tokio::time::timeout(PATIENCE, to_bytes(body, most)).await;
    let body = body.map_err(|_| {
        let detail = "the request body did not arrive within 30 s";
        Problem::new(
            StatusCode::REQUEST_TIMEOUT,
            "late",
            detail,
            "retry the request",
        )
    })?;
    let body = body.map_err(|_| {
        let detail = format!("the request body exceeds {most} bytes or is incomplete");
        Problem::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            "too-large",
            &detail,
            "send less data",
        )
    })?;
    Ok(body.into())
}

/// Runs a handler on its own thread, so that waiting for a restart does not block other requests.
async fn run_on_thread(
    route: &'static Route,
    site: &ApiState,
    work: impl FnOnce() -> Result<Response, Problem> + Send + 'static,
) -> Result<Response, Problem> {
    let places = match route.work {
        RequestClass::Looks => &site.looks,
        RequestClass::Foresees => &site.forecasts,
        RequestClass::Changes => &site.changes,
    };
    let late = || busy_problem("the request did not complete within 30 s");
    let end = tokio::time::Instant::now() + PATIENCE;
    let place = tokio::time::timeout_at(end, Arc::clone(places).acquire_owned()).await;
    let place =
        place.map_err(|_| busy_problem("request not executed: too many requests in progress"))?;
    let all = async {
        let (done, waits) = oneshot::channel();
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
        let began = thread.spawn(move || {
            // After a timeout, the receiver is gone.
            let _ = done.send(work());
            drop(place);
        });
        began.map_err(|e| busy_problem(&e.to_string()))?;
        waits.await.map_err(|_| late())?
    };
    match tokio::time::timeout_at(end, all).await {
        Ok(answer) => answer,
        Err(_) if route.work == RequestClass::Changes => {
            let said = r#"{"under_way": true, "notes": ["still in progress after 30 s: see GET /api/v1/status"]}"#;
            let kind = [(header::CONTENT_TYPE, "application/json")];
            Ok((StatusCode::ACCEPTED, kind, said).into_response())
        }
        Err(_) => Err(late()),
    }
}

/// Builds the HTTP response, adding the `view` metadata.
fn build_response(answer: ApiResponse, view: &request::View, version: &str) -> Response {
    let (kind, text) = match answer {
        ApiResponse::Json(mut value) => {
            if let Some(object) = value.as_object_mut() {
                let view = serde_json::to_value(view).unwrap_or_default();
                object.insert("view".to_owned(), view);
            }
            ("application/json", value.to_string())
        }
        ApiResponse::Text(kind, text) => (kind, text),
    };
    let mut response = text.into_response();
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    let nosniff = HeaderValue::from_static("nosniff");
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, nosniff);
    if let Ok(version) = HeaderValue::from_str(version) {
        headers.insert(header::ETAG, version);
    }
    response
}

/// Parses a query string. A malformed percent escape is left as it is.
fn parse_query(query: &str) -> impl Iterator<Item = (String, String)> + '_ {
    form_urlencoded::parse(query.as_bytes()).into_owned()
}
