//! Error responses in RFC 9457 format, with the same wording as the CLI.

use axum::body::{Body, to_bytes};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde::Serialize;

use crate::terms::CrmExit;
use systole_admin::change::objections::{ObjectionKind, Refusal};
use systole_admin::change::{CommitRejection, Plan};
use systole_admin::failure::Failure;

/// Value of the `Retry-After` header, in seconds.
const RETRY_AFTER_S: u16 = 2;

/// The media type of problem details.
const MEDIA_TYPE: &str = "application/problem+json";
/// Maximum size of a plain-text error that is converted to problem details.
const MAX_TEXT_BYTES: usize = 64 << 10;

/// A rejected or failed request.
#[derive(Debug)]
pub(super) struct Problem(Box<ProblemDetails>);

/// Problem details of a failed request.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = Problem))]
pub(super) struct ProblemDetails {
    /// `urn:systole:problem:` followed by the problem type.
    r#type: String,
    /// Summary of the problem type.
    title: &'static str,
    /// The HTTP status code.
    status: u16,
    /// The error message, as printed by `crm`.
    detail: String,
    /// The exit status that `crm` would return.
    exit: i32,
    /// The resource or node named in the URL.
    #[serde(skip_serializing_if = "Option::is_none")]
    object: Option<String>,
    /// Suggested next steps.
    cure: Vec<String>,
    /// Position of the error in the submitted text.
    #[serde(skip_serializing_if = "Option::is_none")]
    r#where: Option<TextPosition>,
    /// The current plan, if it differs from the one that was reviewed.
    #[serde(skip_serializing_if = "Option::is_none")]
    plan: Option<Box<Plan>>,
}

/// A position in the submitted text. Line and column start at 1 and count characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct TextPosition {
    line: usize,
    column: usize,
    length: usize,
}

impl Problem {
    /// Creates a problem that does not originate from a command.
    pub(super) fn new(
        status: StatusCode,
        problem_type: &'static str,
        detail: &str,
        hint: &str,
    ) -> Self {
        let exit = match status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => CrmExit::INSUFFICIENT_PRIV,
            StatusCode::NOT_FOUND => CrmExit::NO_SUCH,
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => CrmExit::TEMPORARY,
            StatusCode::INTERNAL_SERVER_ERROR => CrmExit::SOFTWARE,
            _ => CrmExit::USAGE,
        };
        Self(Box::new(ProblemDetails {
            r#type: format!("urn:systole:problem:{problem_type}"),
            title: status.canonical_reason().unwrap_or("Problem"),
            status: status.as_u16(),
            detail: detail.trim().to_owned(),
            exit: exit.0,
            object: None,
            cure: lines(hint),
            r#where: None,
            plan: None,
        }))
    }

    /// Adds the object named in the URL.
    pub(super) fn with_object(mut self, object: Option<String>) -> Self {
        self.0.object = object;
        self
    }
}

/// Converts a plain-text or empty error response for an API path to problem details, and keeps its
/// headers. Such responses come from the router and from the admission check, which serve the web
/// UI too.
pub(crate) async fn with_problem_details(path: &str, response: Response) -> Response {
    let status = response.status();
    let is_api = path.starts_with("/api/v1/");
    let is_error = status.is_client_error() || status.is_server_error();
    let is_unhealthy = path == "/api/v1/health" && status == StatusCode::SERVICE_UNAVAILABLE;
    let kind = response.headers().get(header::CONTENT_TYPE);
    if !is_api || !is_error || is_unhealthy || kind.is_some_and(|kind| kind == MEDIA_TYPE) {
        return response;
    }
    let (mut head, body) = response.into_parts();
    let text = to_bytes(body, MAX_TEXT_BYTES).await.unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let (detail, hint) = match status {
        StatusCode::METHOD_NOT_ALLOWED => (
            "this endpoint does not accept the request's method",
            "the Allow header lists its methods, and GET /api/v1/ lists all endpoints",
        ),
        _ => text.split_once('\n').unwrap_or((&text, "")),
    };
    let problem_type = match status {
        StatusCode::FORBIDDEN => "no-right",
        StatusCode::NOT_FOUND => "no-such",
        StatusCode::REQUEST_TIMEOUT => "late",
        StatusCode::PAYLOAD_TOO_LARGE => "too-large",
        StatusCode::MISDIRECTED_REQUEST => "other-host",
        StatusCode::TOO_MANY_REQUESTS => "rate-limit",
        StatusCode::SERVICE_UNAVAILABLE => "busy",
        _ if status.is_client_error() => "usage",
        _ => "failed",
    };
    let problem = Problem::new(status, problem_type, detail, hint);
    let body = serde_json::to_vec(&problem.0).unwrap_or_default();
    head.headers.remove(header::CONTENT_LENGTH);
    let kind = HeaderValue::from_static(MEDIA_TYPE);
    head.headers.insert(header::CONTENT_TYPE, kind);
    Response::from_parts(head, Body::from(body))
}

fn lines(text: &str) -> Vec<String> {
    let lines = text.lines().map(str::trim);
    lines
        .filter(|line| !line.is_empty())
        .map(str::to_owned)
        .collect()
}

/// Maps a `crm` exit status to an HTTP status, problem type and title.
fn classify_exit(exit: CrmExit) -> (StatusCode, &'static str, &'static str) {
    match exit {
        CrmExit::USAGE => (StatusCode::BAD_REQUEST, "usage", "Invalid request"),
        CrmExit::DATA | CrmExit::CONFIG => (
            StatusCode::UNPROCESSABLE_ENTITY,
            "configuration",
            "Invalid configuration or data",
        ),
        CrmExit::INSUFFICIENT_PRIV | CrmExit::PERMISSION => {
            (StatusCode::FORBIDDEN, "no-right", "Permission denied")
        }
        CrmExit::NO_SUCH | CrmExit::NO_HOST | CrmExit::NO_INPUT => {
            (StatusCode::NOT_FOUND, "no-such", "Not found")
        }
        CrmExit::OLD => (
            StatusCode::PRECONDITION_FAILED,
            "old-version",
            "The configuration has changed",
        ),
        CrmExit::UNSAFE => (StatusCode::CONFLICT, "unsafe", "Unsafe operation"),
        CrmExit::EXISTS => (StatusCode::CONFLICT, "exists", "Already exists"),
        CrmExit::MULTIPLE => (StatusCode::CONFLICT, "several", "Multiple objects match"),
        CrmExit::QUORUM => (StatusCode::SERVICE_UNAVAILABLE, "no-quorum", "No quorum"),
        CrmExit::DISCONNECTED => (
            StatusCode::SERVICE_UNAVAILABLE,
            "no-daemon",
            "The local daemon is not responding",
        ),
        CrmExit::TEMPORARY => (
            StatusCode::SERVICE_UNAVAILABLE,
            "busy",
            "Too many requests in progress",
        ),
        CrmExit::TIMEOUT => (StatusCode::GATEWAY_TIMEOUT, "timeout", "Timed out"),
        CrmExit::ERROR => (StatusCode::CONFLICT, "refused", "Request rejected"),
        _ => (
            StatusCode::INTERNAL_SERVER_ERROR,
            "failed",
            "Request failed",
        ),
    }
}

impl From<Failure> for Problem {
    fn from(failure: Failure) -> Self {
        let (status, word, title) = classify_exit(failure.exit);
        let position = failure.source.as_ref().map(|(text, span)| {
            let before = text.get(..span.start).unwrap_or(text);
            let line = before.rsplit('\n').next().unwrap_or_default();
            TextPosition {
                line: before.matches('\n').count() + 1,
                column: line.chars().count() + 1,
                length: text
                    .get(span.clone())
                    .map_or(0, |word| word.chars().count()),
            }
        });
        let help = failure.help.unwrap_or_default();
        let mut problem = Self::new(status, word, &failure.message, &help);
        problem.0.title = title;
        problem.0.exit = failure.exit.0;
        problem.0.r#where = position;
        problem
    }
}

impl From<Refusal> for Problem {
    fn from(refusal: Refusal) -> Self {
        let hint = match refusal.kind() {
            ObjectionKind::Conflict => {
                "review the plan and send its version and digest, or send \"force\": true"
            }
            ObjectionKind::Omission => {
                "to keep the objects that a text omits, send \"how\": \"update\"; to delete them, \
                 stop them first or send \"force\": true"
            }
            ObjectionKind::Deletion => {
                "\"safe\" is set; to keep the objects that a text omits, send \"how\": \"update\"; \
                 to delete them, omit \"safe\""
            }
            ObjectionKind::LiftedHold => "if that is intended, omit \"safe\"",
            _ => "if that is intended, send \"force\": true",
        };
        refusal.to_failure(hint).into()
    }
}

impl From<CommitRejection> for Problem {
    fn from(rejection: CommitRejection) -> Self {
        match rejection {
            CommitRejection::Failed(failure) => failure.into(),
            CommitRejection::Refused(refusal) => refusal.into(),
            CommitRejection::Otherwise(plan) => {
                let mut problem = Self::new(
                    StatusCode::CONFLICT,
                    "another-plan",
                    "nothing was changed: the plan differs from the one that was reviewed",
                    "review `plan`, then resend with its version and digest",
                );
                problem.0.exit = CrmExit::OLD.0;
                problem.0.plan = Some(plan);
                problem
            }
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status =
            StatusCode::from_u16(self.0.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let body = serde_json::to_vec(&self.0).unwrap_or_default();
        let mut response = (status, body).into_response();
        let headers = response.headers_mut();
        let kind = HeaderValue::from_static(MEDIA_TYPE);
        headers.insert(header::CONTENT_TYPE, kind);
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        if status == StatusCode::SERVICE_UNAVAILABLE {
            headers.insert(header::RETRY_AFTER, HeaderValue::from(RETRY_AFTER_S));
        }
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks the mapping from exit statuses to HTTP statuses.
    #[test]
    fn maps_exit_codes_to_http_statuses() {
        for (exit, status) in [
            (64, 400),
            (65, 422),
            (78, 422),
            (4, 403),
            (77, 403),
            (105, 404),
            (103, 412),
            (107, 409),
            (108, 409),
            (109, 409),
            (106, 503),
            (102, 503),
            (75, 503),
            (124, 504),
        ] {
            let problem = Problem::from(Failure::new(CrmExit(exit), "it \"x\""));
            assert_eq!((problem.0.status, problem.0.exit), (status, exit));
            let has_retry_after = problem
                .into_response()
                .headers()
                .contains_key(header::RETRY_AFTER);
            assert_eq!(has_retry_after, status == 503, "{exit}");
        }
    }

    #[test]
    fn reports_the_position_of_a_syntax_error() {
        let text = "primitive a x\nöö wrong y";
        let at = text.find("wrong").expect("the text contains the word");
        let failure = Failure {
            source: Some((text.to_owned(), at..at + 5)),
            ..Failure::new(CrmExit::CONFIG, "no").with_hint("one\ntwo")
        };
        let problem = Problem::from(failure);
        let position = problem.0.r#where.expect("a position");
        assert_eq!((position.line, position.column, position.length), (2, 4, 5));
        assert_eq!(problem.0.cure, ["one", "two"]);
    }
}
