//! Requests from a trusted reverse proxy. The user header is accepted only from the configured
//! addresses, and only with the shared secret, because any local user can connect from loopback.

use std::net::IpAddr;

use axum::http::{HeaderMap, StatusCode};

use super::daemon::{AdmissionError, DaemonAuthenticator};
use super::parse::header_text;
use crate::allowlist;
use crate::auth::{AuthMethod, CredentialSource, TokenClient};
use crate::rpc::{BearerSecret, Paths, ProxySettings, WebSessionRequest};

/// The header with the name of the user whom the proxy has authenticated.
const USER_HEADER: &str = "x-systole-user";
/// The header with the secret by which the proxy authenticates itself.
const SECRET_HEADER: &str = "x-systole-proxy-secret";

/// Returns whether the request claims to come from the proxy, on behalf of a user.
pub(super) fn is_proxy_request(headers: &HeaderMap) -> bool {
    let names_user = headers.get_all(USER_HEADER).iter().any(|it| !it.is_empty());
    names_user && headers.contains_key(SECRET_HEADER)
}

/// Authenticates the proxy and the user whom it names.
///
/// # Errors
/// The status and reason of the rejection.
pub(super) async fn authenticate(
    daemon: &DaemonAuthenticator,
    paths: &Paths,
    client_ip: IpAddr,
    headers: &HeaderMap,
) -> Result<AuthMethod, (StatusCode, String)> {
    check_address(paths, client_ip)?;
    // A proxy that appends its header would pass on a name that the client chose, too.
    if headers.get_all(USER_HEADER).iter().count() > 1 {
        let why = "the request has several X-Systole-User headers: make the proxy replace the \
             client's header";
        return Err((StatusCode::FORBIDDEN, why.to_owned()));
    }
    let user = headers.get(USER_HEADER).map(|it| it.as_bytes());
    let request = WebSessionRequest::ProxyLogin {
        secret: BearerSecret(header_text(headers, SECRET_HEADER).to_owned()),
        user: String::from_utf8_lossy(user.unwrap_or_default()).into_owned(),
    };
    match daemon.open_session(request).await {
        Ok((client, token)) => Ok(TokenClient::new(client, token, CredentialSource::Proxy).into()),
        Err(AdmissionError::Denied(why)) => {
            tracing::warn!(peer = %client_ip, error = %why, "rejected a proxy login from {client_ip}: {why}");
            Err((StatusCode::FORBIDDEN, why))
        }
        Err(AdmissionError::Unavailable(why)) => Err((
            StatusCode::SERVICE_UNAVAILABLE,
            format!("failed to verify the proxy: {why}"),
        )),
    }
}

/// Checks that a proxy is configured at this address. The settings are reread on every request, so
/// changes need no restart.
fn check_address(paths: &Paths, client_ip: IpAddr) -> Result<(), (StatusCode, String)> {
    let file = ProxySettings::file(paths);
    let file = file.display();
    let invalid = |why: String| (StatusCode::INTERNAL_SERVER_ERROR, why);
    let settings = ProxySettings::load(paths).map_err(|e| invalid(e.to_string()))?;
    let from = settings.map(|it| it.from).unwrap_or_default();
    match allowlist::is_allowed(&from, client_ip) {
        Ok(true) => Ok(()),
        Ok(false) => Err((
            StatusCode::FORBIDDEN,
            format!(
                "{client_ip} is not a trusted proxy: to trust it, set `from` and `secret-file` \
                 under [web-proxy] in {file}"
            ),
        )),
        Err(why) => Err(invalid(format!("{file}: `from` in [web-proxy]: {why}"))),
    }
}
