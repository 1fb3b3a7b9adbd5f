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
mod history;
mod index;
mod notifications;
mod plans;
mod problem;
mod query_flags;
mod request;
mod routes;
mod services;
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
use axum::middleware::{Next, from_fn};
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
pub(super) use problem::with_problem_details;
use request::{ApiRequest, ApiResponse, SnapshotAccess};
use routes::{Method, ROUTES, RequestClass, Route};
use status_cache::StatusCache;
use systole_admin::access::connect_to_socket;
use systole_admin::change::config_version;
use systole_admin::failure::Failure;

/// Request timeout. A change that takes longer continues in the background.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum size of a request body, except for a configuration.
const MAX_BODY_BYTES: usize = 64 << 10;
/// Stack size of request threads, since configuration parsing is recursive. Only touched pages use
/// memory.
const STACK_BYTES: usize = 16 << 20;
/// Concurrency limits per kind of request. Only one forecast runs at a time, because it may use all
/// processors.
const MAX_CONCURRENT_READS: usize = 4;
const MAX_CONCURRENT_FORECASTS: usize = 1;
const MAX_CONCURRENT_CHANGES: usize = 8;

/// State shared by all handlers.
struct ApiState {
    metrics: Arc<Mutex<Metrics>>,
    hub: Arc<SubscriberHub>,
    status_cache: Arc<StatusCache>,
    paths: Paths,
    read_slots: Arc<Semaphore>,
    forecast_slots: Arc<Semaphore>,
    change_slots: Arc<Semaphore>,
}

/// Builds the router for all API endpoints.
pub(super) fn routes(
    metrics: &Arc<Mutex<Metrics>>,
    hub: &Arc<SubscriberHub>,
    paths: &Paths,
) -> Router {
    let shared = Arc::new(ApiState {
        metrics: Arc::clone(metrics),
        hub: Arc::clone(hub),
        status_cache: Arc::new(StatusCache::new(
            Arc::clone(metrics),
            Arc::clone(hub),
            paths.socket.clone(),
        )),
        paths: paths.clone(),
        read_slots: Arc::new(Semaphore::new(MAX_CONCURRENT_READS)),
        forecast_slots: Arc::new(Semaphore::new(MAX_CONCURRENT_FORECASTS)),
        change_slots: Arc::new(Semaphore::new(MAX_CONCURRENT_CHANGES)),
    });
    let mut by_path: BTreeMap<&str, MethodRouter<Arc<ApiState>>> = BTreeMap::new();
    for route in ROUTES {
        let handler = move |state, web_request, params, query, request| {
            handle_route(route, state, web_request, params, query, request)
        };
        let methods = by_path.remove(route.path).unwrap_or_default();
        let methods = methods.merge(match route.method {
            Method::Get => get(handler),
            Method::Post => post(handler),
            Method::Delete => delete(handler),
        });
        by_path.insert(route.path, methods);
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
    for (path, methods) in by_path {
        router = router.route(&format!("/api/v1{path}"), methods);
    }
    router
        .route_layer(from_fn(convert_errors))
        .with_state(shared)
}

/// Turns the router's own errors, such as an unsupported method, into problem details.
async fn convert_errors(request: Request, next: Next) -> Response {
    let path = request.uri().path().to_owned();
    with_problem_details(&path, next.run(request).await).await
}

async fn openapi() -> Response {
    let kind = [(header::CONTENT_TYPE, "application/json")];
    (kind, index::OPENAPI).into_response()
}

async fn unknown_endpoint() -> Problem {
    let detail = "no such endpoint";
    let hint = "GET /api/v1/ lists all endpoints";
    Problem::new(StatusCode::NOT_FOUND, "no-such", detail, hint)
}

/// Health check for load balancers: no body and no authentication.
async fn health(State(state): State<Arc<ApiState>>) -> StatusCode {
    let snapshot = state.metrics.lock().await.snapshot().await;
    status::health(snapshot.is_ok_and(|snapshot| snapshot.status.quorate))
}

fn rejection_problem((status, text): (StatusCode, String)) -> Problem {
    let (first, rest) = text.split_once('\n').unwrap_or((&text, ""));
    let problem_type = match status {
        StatusCode::UNAUTHORIZED => "no-proof",
        StatusCode::MISDIRECTED_REQUEST => "other-host",
        _ => "no-right",
    };
    Problem::new(status, problem_type, first, rest)
}

fn daemon_unavailable(why: &str) -> Problem {
    let hint = "run systemctl start systole, or send the request to another cluster node";
    Failure::new(CrmExit::DISCONNECTED, why)
        .with_hint(hint)
        .into()
}

fn busy_problem(detail: &str) -> Problem {
    let hint = "retry in a moment, or use crm in a shell";
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "busy", detail, hint)
}

/// Serves the event stream to callers who may see the changes.
async fn serve_events(
    State(state): State<Arc<ApiState>>,
    web_request: WebRequest,
    headers: HeaderMap,
) -> Response {
    if let Err(rejection) = web_request.require_local() {
        return rejection_problem(rejection).into_response();
    }
    // Without the daemon, permissions cannot be checked, so reject the request.
    let snapshot = match state.metrics.lock().await.snapshot().await {
        Ok(snapshot) => snapshot,
        Err(why) => return daemon_unavailable(&why).into_response(),
    };
    let authenticated =
        tokio::task::spawn_blocking(move || web_request.authenticate_partial_reader(&snapshot));
    let user = match authenticated.await.unwrap_or_else(|e| Err(e.to_string())) {
        Ok(user) => user,
        Err(why) => return rejection_problem((StatusCode::FORBIDDEN, why)).into_response(),
    };
    // This caller may read only part of the CIB. Events name the changed objects, which could
    // reveal hidden ones, so send only notifications without content.
    if user.readable_cib.is_some() {
        return serve_notifications(&state.hub);
    }
    let Some(notifications) = state.hub.subscribe() else {
        return busy_problem("too many event streams are open on this node").into_response();
    };
    let last_event_id = headers.get("last-event-id");
    let last_event_id = last_event_id.and_then(|id| id.to_str().ok()?.parse().ok());
    let shared = (Arc::clone(&state.status_cache), Arc::clone(&state.hub));
    EventSubscriber::new(shared, notifications, user.caller, last_event_id).stream()
}

/// Serves content-free change notifications to an authenticated caller.
pub(super) fn serve_notifications(hub: &Arc<SubscriberHub>) -> Response {
    match hub.subscribe() {
        Some(notifications) => notifications::stream(Arc::clone(hub), notifications),
        None => busy_problem("too many event streams are open on this node").into_response(),
    }
}

/// Handles a route from the route table, or returns a problem.
async fn handle_route(
    route: &'static Route,
    State(state): State<Arc<ApiState>>,
    web_request: WebRequest,
    Path(params): Path<BTreeMap<String, String>>,
    RawQuery(query): RawQuery,
    request: Request,
) -> Response {
    let object = ["id", "name"]
        .iter()
        .find_map(|name| params.get(*name))
        .cloned();
    match try_handle_route(route, &state, web_request, params, query, request).await {
        Ok(response) => response,
        Err(problem) => problem.with_object(object).into_response(),
    }
}

async fn try_handle_route(
    route: &'static Route,
    state: &Arc<ApiState>,
    web_request: WebRequest,
    mut params: BTreeMap<String, String>,
    query: Option<String>,
    request: Request,
) -> Result<Response, Problem> {
    web_request.require_local().map_err(rejection_problem)?;
    if route.method != Method::Get {
        web_request.check_csrf().map_err(rejection_problem)?;
    }
    let expected = request.headers().get(header::IF_MATCH).cloned();
    let body = read_body(route, request.into_body()).await?;
    let query: Vec<_> = parse_query(query.as_deref().unwrap_or_default()).collect();
    for (name, value) in query.iter().cloned() {
        params.entry(name).or_insert(value);
    }
    let snapshot = state.metrics.lock().await.snapshot().await;
    let snapshot = snapshot.map_err(|why| daemon_unavailable(&why))?;
    let (paths, handler) = (state.paths.clone(), route.handler);
    let work = move || {
        let user = match route.admits_partial_readers {
            true => web_request.authenticate_partial_reader(&snapshot),
            false => web_request.authenticate_full_reader(&snapshot),
        };
        let user = user.map_err(|why| rejection_problem((StatusCode::FORBIDDEN, why)))?;
        let version = format!("\"{}\"", config_version(&snapshot.cib));
        let mut access = SnapshotAccess::new(snapshot, user.access(&paths.socket));
        if let Some(readable_cib) = user.readable_cib {
            access.restrict_to(readable_cib);
        }
        let mut api_request = ApiRequest {
            access,
            params,
            query,
            body,
            data_dir: paths.data,
        };
        let view = api_request.access.view();
        // The snapshot was taken before this request waited for its concurrency permit, so read the
        // version again for the `If-Match` check. ACLs may hide it from the user's own connection.
        let current_version = match &expected {
            Some(_) if route.class == RequestClass::Change => {
                let cib = connect_to_socket(paths.socket).cib()?;
                format!("\"{}\"", config_version(&cib))
            }
            _ => version.clone(),
        };
        if expected.is_some_and(|wanted| wanted != "*" && wanted != current_version.as_str()) {
            let detail = format!("the configuration has changed to version {current_version}");
            let hint = "read the configuration again and retry";
            let status = StatusCode::PRECONDITION_FAILED;
            return Err(Problem::new(status, "old-version", &detail, hint));
        }
        let mut response = build_response(handler(&mut api_request)?, &view, &version);
        if route.class == RequestClass::Change {
            // The change has made the version in the ETag obsolete.
            response.headers_mut().remove(header::ETAG);
        }
        Ok(response)
    };
    run_on_thread(route, state, work).await
}

/// Reads the request body, enforcing the size and time limits.
async fn read_body(route: &Route, body: Body) -> Result<Vec<u8>, Problem> {
    let limit = match route.request_schema {
        "DesiredConfiguration" | "CompletionRequest" => Limits::CIB.bytes,
        _ => MAX_BODY_BYTES,
    };
    let body = tokio::time::timeout(REQUEST_TIMEOUT, to_bytes(body, limit)).await;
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
        let detail = format!("the request body exceeds {limit} bytes or is incomplete");
        Problem::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            "too-large",
            &detail,
            "send less data",
        )
    })?;
    Ok(body.into())
}

/// Runs a handler on its own thread, so that waiting for a resource restart does not block other
/// requests.
async fn run_on_thread(
    route: &'static Route,
    state: &ApiState,
    work: impl FnOnce() -> Result<Response, Problem> + Send + 'static,
) -> Result<Response, Problem> {
    let slots = match route.class {
        RequestClass::Read => &state.read_slots,
        RequestClass::Forecast => &state.forecast_slots,
        RequestClass::Change => &state.change_slots,
    };
    let timed_out = || busy_problem("the request did not complete within 30 s");
    let deadline = tokio::time::Instant::now() + REQUEST_TIMEOUT;
    let permit = tokio::time::timeout_at(deadline, Arc::clone(slots).acquire_owned()).await;
    let permit =
        permit.map_err(|_| busy_problem("request not executed: too many requests in progress"))?;
    let result = async {
        let (sender, receiver) = oneshot::channel();
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
        let spawned = thread.spawn(move || {
            // After a timeout, the receiver is gone.
            let _ = sender.send(work());
            drop(permit);
        });
        spawned.map_err(|e| busy_problem(&format!("failed to start a request thread: {e}")))?;
        receiver.await.map_err(|_| timed_out())?
    };
    match tokio::time::timeout_at(deadline, result).await {
        Ok(response) => response,
        Err(_) if route.class == RequestClass::Change => {
            let body = r#"{"under_way": true, "notes": ["still in progress after 30 s: see GET /api/v1/status"]}"#;
            let kind = [(header::CONTENT_TYPE, "application/json")];
            Ok((StatusCode::ACCEPTED, kind, body).into_response())
        }
        Err(_) => Err(timed_out()),
    }
}

/// Builds the HTTP response, adding the `view` metadata.
fn build_response(body: ApiResponse, view: &request::View, version: &str) -> Response {
    let (kind, text) = match body {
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
