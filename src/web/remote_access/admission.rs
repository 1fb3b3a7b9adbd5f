//! Admission check for remote requests. Each request must use one of this host's names, stay within
//! the rate and size limits, and present an access token or come from the trusted proxy. The daemon
//! verifies the credentials on every request, and authorizes each operation when it is requested.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{ConnectInfo, Request};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use futures_util::StreamExt as _;
use tower::ServiceExt as _;

use super::daemon::{AdmissionError, DaemonAuthenticator};
use super::parse::{header_text, requested_host};
use super::rate_limit::{RateLimit, RateLimiter};
use super::submissions::Submissions;
use super::{handover, login, parse, proxy};
use crate::api::with_problem_details;
use crate::auth::{AuthMethod, CredentialSource, HANDOVER_PATH, TokenClient};
use crate::clock::Mono;
use crate::i18n::Locale;
use crate::rpc::{
    BearerSecret, MetricsSettings, Paths, Scope, WebAuthRequest, WebSettings, matches_host,
};
use crate::serve::ConnectionAddrs;
use crate::terms::CrmExit;
use crate::{allowlist, i18n};

/// Response timeout; a forecast may take 30 seconds.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(35);
/// Timeout for receiving a request body.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// Rate limit for requests, per address.
const REQUEST_RATE: RateLimit = RateLimit {
    burst: 60,
    refill_ms: 50,
};
/// Rate limit for invalid login codes and tokens, per address.
const FAILED_LOGIN_RATE: RateLimit = RateLimit {
    burst: 10,
    refill_ms: 6_000,
};
/// Maximum number of open event streams per user.
const MAX_STREAMS_PER_USER: usize = 8;
/// Maximum size of a request body.
const MAX_BODY_BYTES: usize = 64 << 10;
/// Maximum size of a request body that contains a configuration.
const MAX_CONFIGURATION_BYTES: usize = 16 << 20;

/// State shared by all remote requests.
pub(super) struct AdmissionControl {
    paths: Paths,
    /// The daemon, which verifies all credentials.
    pub(super) daemon: DaemonAuthenticator,
    /// The login forms that were just submitted.
    pub(super) submissions: Submissions,
    routes: Router,
    /// The setting `from`, as last read from a valid file.
    allowed: Mutex<Option<Vec<String>>>,
    /// The host names for which the certificate is valid.
    names: Mutex<Vec<String>>,
    request_limiter: Mutex<RateLimiter>,
    login_limiter: Mutex<RateLimiter>,
    streams: StreamCounts,
}

/// Number of open event streams, by user.
type StreamCounts = Arc<Mutex<BTreeMap<String, usize>>>;

/// Guard that counts one open event stream.
struct StreamGuard {
    streams: StreamCounts,
    user: String,
}

impl StreamGuard {
    fn acquire(streams: &StreamCounts, user: &str) -> Option<Self> {
        let mut open = streams.lock().unwrap_or_else(PoisonError::into_inner);
        let number = open.entry(user.to_owned()).or_default();
        (*number < MAX_STREAMS_PER_USER).then(|| {
            *number += 1;
            Self {
                streams: Arc::clone(streams),
                user: user.to_owned(),
            }
        })
    }
}

impl Drop for StreamGuard {
    fn drop(&mut self) {
        let mut open = self.streams.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(number) = open.get_mut(&self.user) {
            *number -= 1;
            if *number == 0 {
                open.remove(&self.user);
            }
        }
    }
}

impl AdmissionControl {
    /// Creates the admission check in front of these routes.
    pub(super) fn new(paths: &Paths, settings: &WebSettings, routes: Router) -> Self {
        Self {
            paths: paths.clone(),
            daemon: DaemonAuthenticator::new(paths.socket.clone()),
            submissions: Submissions::default(),
            routes,
            allowed: Mutex::new(settings.from.clone()),
            names: Mutex::default(),
            request_limiter: Mutex::new(RateLimiter::new(REQUEST_RATE)),
            login_limiter: Mutex::new(RateLimiter::new(FAILED_LOGIN_RATE)),
            streams: StreamCounts::default(),
        }
    }

    /// Sets the accepted host names.
    pub(super) fn set_host_names(&self, names: Vec<String>) {
        *self.names.lock().unwrap_or_else(PoisonError::into_inner) = names;
    }

    /// Handles a request, and adds security headers to every response.
    pub(super) async fn handle(&self, addrs: ConnectionAddrs, request: Request) -> Response {
        let path = request.uri().path().to_owned();
        let response = self.admit(addrs, request).await;
        let response = response.unwrap_or_else(|rejection| rejection);
        let mut response = with_problem_details(&path, response).await;
        let headers = response.headers_mut();
        for (name, value) in [
            (header::CONTENT_SECURITY_POLICY, login::CSP_HEADER),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::REFERRER_POLICY, "no-referrer"),
            (header::CACHE_CONTROL, "no-store"),
        ] {
            // Keep any value that the web UI has set itself.
            headers
                .entry(name)
                .or_insert(HeaderValue::from_static(value));
        }
        response
    }

    async fn admit(&self, addrs: ConnectionAddrs, request: Request) -> Result<Response, Response> {
        let client_ip = addrs.peer.ip().to_canonical();
        self.check_address(client_ip)?;
        let (mut head, body) = request.into_parts();
        self.check_host(&head)?;
        match head.uri.path() {
            "/login" => return Ok(login::login(self, client_ip, head, body).await),
            HANDOVER_PATH => return Ok(login::continue_session(self, head, body).await),
            "/logout" => return Ok(login::logout(self, &head).await),
            "/login.css" => return Ok(login::serve_stylesheet()),
            _ => {}
        }
        let path = head.uri.path();
        // Public paths: static assets, the language switch, and the health check for load
        // balancers.
        let is_public = path.starts_with("/assets/")
            || [i18n::LOCALE_SWITCH_PATH, "/api/v1/health"].contains(&path);
        let (auth, renewed_token) = match is_public {
            true => (AuthMethod::Unverified, None),
            false => self.authenticate(client_ip, &head).await?,
        };
        let peer_source = match &auth {
            AuthMethod::Token(client) if client.handover_ticket.is_some() => {
                Some(handover::peer_source(&head))
            }
            _ => None,
        };
        let stream = match &auth {
            AuthMethod::Token(client) if head.uri.path() == "/api/v1/events" => {
                let stream_guard = StreamGuard::acquire(&self.streams, &client.caller.user);
                let why =
                    "too many open event streams (limit: 8 per user): close a page or a stream";
                let stream_guard = stream_guard.ok_or_else(|| too_many_requests(why, 10))?;
                Some((stream_guard, client.token.clone()))
            }
            _ => None,
        };
        head.extensions.insert(auth);
        head.extensions.insert(ConnectInfo(addrs));
        let request = read_bounded_body(head, body).await?;
        let response = self.routes.clone().oneshot(request);
        let response = tokio::time::timeout(RESPONSE_TIMEOUT, response)
            .await
            .map_err(|_| {
                let why = format!(
                    "the request timed out after {} s",
                    RESPONSE_TIMEOUT.as_secs()
                );
                rejection_response(StatusCode::SERVICE_UNAVAILABLE, &why)
            })?;
        let mut response = response.into_response();
        if let Some(source) = peer_source {
            handover::allow_form_target(&mut response, &source);
        }
        if let Some((stream_guard, token)) = stream {
            let rejected = self.daemon.clone().wait_until_rejected(token);
            response = response.map(|body| {
                // The stream counts as open for as long as its body exists.
                let held = move |part| {
                    let _ = &stream_guard;
                    part
                };
                Body::from_stream(body.into_data_stream().take_until(rejected).map(held))
            });
        }
        if let Some(token) = renewed_token {
            let cookie = login::session_cookie(&token);
            response.headers_mut().append(header::SET_COOKIE, cookie);
        }
        Ok(response)
    }

    /// Applies the rate limit and the address allowlist. The settings are reread on every request,
    /// so changes need no restart.
    fn check_address(&self, client_ip: IpAddr) -> Result<(), EarlyRejection> {
        let limiter = &self.request_limiter;
        let mut limiter = limiter.lock().unwrap_or_else(PoisonError::into_inner);
        if !limiter.try_acquire(client_ip, Mono::now()) {
            let why =
                "rate limit exceeded (20 requests per second, bursts of 60): retry in a second";
            return Err(too_many_requests(why, 1));
        }
        drop(limiter);
        let file = MetricsSettings::file(&self.paths);
        let file = file.display();
        let mut allowed = self.allowed.lock().unwrap_or_else(PoisonError::into_inner);
        // A typo in the file must neither lock the operator out nor show its line to a stranger.
        if let Ok(settings) = WebSettings::load(&self.paths) {
            *allowed = settings.from;
        }
        let Some(mut from) = allowed.clone() else {
            return Ok(());
        };
        match allowlist::is_allowed(&from, client_ip) {
            Ok(true) => Ok(()),
            Ok(false) => {
                from.push(client_ip.to_string());
                let why = format!(
                    "access from {client_ip} is not allowed. To allow it, add this to \
                     {file}:\n\n[web]\nfrom = {from:?}"
                );
                Err(EarlyRejection::new(StatusCode::FORBIDDEN, why))
            }
            Err(_) => {
                let why = "`from` in [web] is invalid: run `systole check-settings` on this node";
                Err(EarlyRejection::new(
                    StatusCode::INTERNAL_SERVER_ERROR,
                    why.into(),
                ))
            }
        }
    }

    /// Checks the requested host name, which prevents DNS rebinding.
    fn check_host(&self, head: &Parts) -> Result<(), EarlyRejection> {
        let authority = requested_host(head);
        let names = self.names.lock().unwrap_or_else(PoisonError::into_inner);
        if parse::host(authority).is_some_and(|host| matches_host(&names, host)) {
            return Ok(());
        }
        let why = format!(
            "unknown host name `{authority}`; this machine accepts {}. To add a name, edit {} and \
             set names = [\"NAME\"] in [web], then run `systemctl restart systole-web`",
            names.join(", "),
            MetricsSettings::file(&self.paths).display()
        );
        Err(EarlyRejection::new(StatusCode::MISDIRECTED_REQUEST, why))
    }

    /// Authenticates the request. Also returns a renewed token for the browser, if one was issued.
    async fn authenticate(
        &self,
        client_ip: IpAddr,
        head: &Parts,
    ) -> Result<(AuthMethod, Option<BearerSecret>), Response> {
        if proxy::is_proxy_request(&head.headers) {
            let auth =
                proxy::authenticate(&self.daemon, &self.paths, client_ip, &head.headers).await;
            let auth = auth.map_err(|(status, why)| rejection_response(status, &why))?;
            return Ok((auth, None));
        }
        let Some((token, source)) = presented_token(&head.headers) else {
            return Err(unauthenticated_response(
                head,
                "no credentials were provided",
            ));
        };
        let is_cookie = source == CredentialSource::Cookie;
        let request = WebAuthRequest::Whose {
            ticket: token.clone(),
            active: is_cookie && is_user_activity(head),
        };
        let mut authenticated = match self.daemon.authenticate(request).await {
            Ok(authenticated) => authenticated,
            Err(AdmissionError::Denied(why)) => {
                // A browser keeps sending an expired cookie until it gets a new one, so do not
                // count that as a failed login.
                if !is_cookie {
                    // Valid credentials pass even then: others may share the address.
                    self.check_login_rate(client_ip)?;
                    self.record_failed_login(client_ip);
                }
                return Err(unauthenticated_response(head, &why));
            }
            Err(AdmissionError::Unavailable(why)) => {
                tracing::warn!(peer = %client_ip, error = %why, "failed to verify the access token of {client_ip}: {why}");
                return Ok((AuthMethod::Unverified, None));
            }
        };
        if authenticated.scope == Scope::Metrics && head.uri.path() != "/metrics" {
            let why = "this token is only valid for /metrics: create one for other paths with `systole \
                 token --web --name NAME --scope read`";
            return Err(rejection_response(StatusCode::FORBIDDEN, why));
        }
        let renewed = authenticated.ticket.take();
        let mut client = TokenClient::new(authenticated, token, source);
        if is_cookie {
            let session = renewed.as_ref().unwrap_or(&client.token);
            client.handover_ticket = handover::issue_ticket(&self.daemon, head, session).await;
        }
        Ok((client.into(), renewed))
    }

    /// Checks that this address has not exceeded the limit for failed logins.
    pub(super) fn check_login_rate(&self, client_ip: IpAddr) -> Result<(), EarlyRejection> {
        let limiter = self
            .login_limiter
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        match limiter.has_token(client_ip, Mono::now()) {
            true => Ok(()),
            false => Err(too_many_requests(
                "too many failed logins (limit: 10 wrong codes or tokens per minute): retry in 6 s",
                6,
            )),
        }
    }

    /// Counts a failed login from this address.
    pub(super) fn record_failed_login(&self, client_ip: IpAddr) {
        let mut limiter = self
            .login_limiter
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        limiter.try_acquire(client_ip, Mono::now());
    }
}

/// Returns the presented token, and where it came from. A bearer token takes precedence.
pub(super) fn presented_token(headers: &HeaderMap) -> Option<(BearerSecret, CredentialSource)> {
    if let Some(token) = parse::bearer(header_text(headers, "authorization")) {
        return Some((
            BearerSecret(token.to_owned()),
            CredentialSource::BearerHeader,
        ));
    }
    // HTTP/2 may send each cookie in its own header.
    let cookies = headers.get_all(header::COOKIE).iter();
    let mut cookies =
        cookies.filter_map(|header| parse::cookie(header.to_str().ok()?, login::SESSION_COOKIE));
    cookies
        .next()
        .map(|it| (BearerSecret(it.to_owned()), CredentialSource::Cookie))
}

/// Returns whether the request is user activity rather than an automatic refresh. An unattended
/// page must not keep a session alive.
fn is_user_activity(head: &Parts) -> bool {
    // Only GET requests can be automatic refreshes. A plan preview uses another method and counts
    // as activity, because the user is typing.
    let is_automatic =
        head.method == Method::GET && !header_text(&head.headers, "x-part").is_empty();
    !is_automatic && !head.uri.path().starts_with("/api/v1/events")
}

/// Reads the whole request body, within the size and time limits, before it is processed.
async fn read_bounded_body(head: Parts, body: Body) -> Result<Request, Response> {
    if matches!(head.method, Method::GET | Method::HEAD) {
        return Ok(Request::from_parts(head, body));
    }
    let path = head.uri.path();
    let limit = match path.starts_with("/configuration")
        || ["/api/v1/plans", "/api/v1/commits", "/api/v1/completions"].contains(&path)
    {
        true => MAX_CONFIGURATION_BYTES,
        false => MAX_BODY_BYTES,
    };
    let read = tokio::time::timeout(BODY_TIMEOUT, to_bytes(body, limit)).await;
    match read {
        Ok(Ok(body)) => Ok(Request::from_parts(head, Body::from(body))),
        Ok(Err(_)) => {
            let why = format!(
                "the request body exceeds {} KiB or is incomplete",
                limit >> 10
            );
            Err(rejection_response(StatusCode::PAYLOAD_TOO_LARGE, &why))
        }
        Err(_) => {
            let why = format!(
                "the request body did not arrive within {} s",
                BODY_TIMEOUT.as_secs()
            );
            Err(rejection_response(StatusCode::REQUEST_TIMEOUT, &why))
        }
    }
}

/// Responds to an unauthenticated request: browsers are sent to the login page, and API clients are
/// told how to authenticate.
fn unauthenticated_response(head: &Parts, why: &str) -> Response {
    let wants_page = header_text(&head.headers, "accept").contains("text/html");
    if wants_page && head.method == Method::GET {
        let to = head.uri.path_and_query().map_or("/", |it| it.as_str());
        // When the user follows a link from another site or from an email, the browser does not
        // send its cookie, even if it has one.
        if header_text(&head.headers, "sec-fetch-site") == "cross-site"
            && presented_token(&head.headers).is_none()
        {
            return login::retry_from_own_origin(Locale::from_headers(&head.headers), to);
        }
        let to = parse::encode_field(to);
        let to = format!("/login?to={to}");
        return (StatusCode::SEE_OTHER, [(header::LOCATION, to)]).into_response();
    }
    let command = "systole token --web --name NAME";
    let problem = serde_json::json!({
        "type": "urn:systole:problem:no-proof",
        "title": "Authentication required",
        "status": 401,
        "detail": why,
        "exit": CrmExit::INSUFFICIENT_PRIV.0,
        "cure": [format!("create a token with `{command}` on a cluster node, and send it as: Authorization: \
             Bearer TOKEN")],
    });
    let headers = [
        (header::WWW_AUTHENTICATE, "Bearer"),
        (header::CONTENT_TYPE, "application/problem+json"),
    ];
    (StatusCode::UNAUTHORIZED, headers, format!("{problem}\n")).into_response()
}

/// Returns a plain-text rejection.
pub(super) fn rejection_response(status: StatusCode, why: &str) -> Response {
    (status, format!("{why}\n")).into_response()
}

/// A rejection that needs neither the request body nor a response from the daemon.
#[derive(Debug)]
pub(super) struct EarlyRejection {
    status: StatusCode,
    why: String,
    /// Value of the `Retry-After` header, in seconds.
    after_s: Option<u32>,
}

impl EarlyRejection {
    fn new(status: StatusCode, why: String) -> Self {
        Self {
            status,
            why,
            after_s: None,
        }
    }
}

impl From<EarlyRejection> for Response {
    fn from(rejection: EarlyRejection) -> Self {
        let mut response = rejection_response(rejection.status, &rejection.why);
        if let Some(after_s) = rejection.after_s {
            let after = HeaderValue::from(after_s);
            response.headers_mut().insert(header::RETRY_AFTER, after);
        }
        response
    }
}

fn too_many_requests(why: &str, after_s: u32) -> EarlyRejection {
    EarlyRejection {
        after_s: Some(after_s),
        ..EarlyRejection::new(StatusCode::TOO_MANY_REQUESTS, why.to_owned())
    }
}
