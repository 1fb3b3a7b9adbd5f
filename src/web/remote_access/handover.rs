//! Session handover between nodes. Each page contains a ticket, which the browser posts to another
//! node if this one is lost (`ui/peer_links.rs`). The ticket never appears in a URL.

use axum::http::request::Parts;
use axum::http::{HeaderValue, header};
use axum::response::Response;

use super::daemon::{AdmissionError, DaemonAuthenticator};
use super::parse::{self, header_text, requested_host};
use crate::rpc::{BearerSecret, WebSessionRequest, WebSessionResponse};

/// Returns a ticket for the session if the request is for a whole page. Without a ticket, the page
/// has plain links to the other nodes.
pub(super) async fn issue_ticket(
    daemon: &DaemonAuthenticator,
    head: &Parts,
    session: &BearerSecret,
) -> Option<BearerSecret> {
    let is_whole_page = header_text(&head.headers, "accept").contains("text/html")
        && header_text(&head.headers, "x-part").is_empty();
    if !is_whole_page {
        return None;
    }
    let request = WebSessionRequest::IssueHandover(session.clone());
    match daemon.request_session(request).await {
        Ok(WebSessionResponse::Handover(ticket)) => ticket,
        Ok(WebSessionResponse::Session(_)) => None,
        Err(AdmissionError::Denied(why) | AdmissionError::Unavailable(why)) => {
            tracing::debug!(error = %why, "failed to get a session handover ticket: {why}");
            None
        }
    }
}

/// Returns the content security policy source that matches the other nodes. It names only the port,
/// because the policy's syntax cannot express IPv6 addresses.
pub(super) fn peer_source(head: &Parts) -> String {
    let port = parse::port(requested_host(head)).unwrap_or(443);
    format!("https://*:{port}")
}

/// Lets the page in `response` submit forms to `source`, in addition to its own origin.
pub(super) fn allow_form_target(response: &mut Response, source: &str) {
    let headers = response.headers_mut();
    let policy = header_text(headers, "content-security-policy");
    let own = "form-action 'self'";
    if policy.contains(own)
        && let Ok(policy) = HeaderValue::try_from(policy.replace(own, &format!("{own} {source}")))
    {
        headers.insert(header::CONTENT_SECURITY_POLICY, policy);
    }
}
