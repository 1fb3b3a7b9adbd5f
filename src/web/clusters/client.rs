//! Queries another cluster's web server as an ordinary API client, over TLS and with a token.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::header::{ACCEPT, AUTHORIZATION, HOST};
use axum::http::{Request, StatusCode};
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::ClusterSummary;
use crate::process::nss;
use crate::rpc::{LinkedCluster, WEB_PORT};

/// Timeout for one address, after which the next is tried.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// Maximum response size; a response is only a few sentences.
const MAX_RESPONSE_BYTES: usize = 64 << 10;
/// System CA bundles on Debian and Red Hat, for servers that use an organization's own certificate.
const SYSTEM_CA_BUNDLES: [&str; 2] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
];
/// The reason given for a cluster that responds, but not to our token.
pub(super) const TOKEN_REJECTED: &str =
    "it has expired or was revoked: create a new one with `systole token --web` there";
/// Prefix of every token.
const TOKEN_PREFIX: &str = "systole-web";

/// Returns the web UI URL for an address from the settings.
pub(super) fn web_ui_url(address: &str) -> String {
    let (host, port) = split_host_port(address);
    format!("https://{host}:{port}")
}

/// Splits an address into host (with any brackets) and port.
fn split_host_port(address: &str) -> (&str, u16) {
    let address = address.strip_prefix("https://").unwrap_or(address);
    let address = address.trim_end_matches('/');
    let colon = address
        .rfind(':')
        .filter(|at| !address[*at..].contains(']'));
    let port = colon.and_then(|at| address[at + 1..].parse().ok());
    match (colon, port) {
        (Some(at), Some(port)) => (&address[..at], port),
        _ => (address, WEB_PORT),
    }
}

/// Returns the cluster's summary and the URL that provided it. If a node has no quorum, the next
/// address is tried too.
///
/// # Errors
/// Why no address responded.
pub(super) async fn fetch_summary(
    cluster: &LinkedCluster,
) -> Result<(String, ClusterSummary), String> {
    let file = cluster.token_file.display();
    let text = tokio::fs::read_to_string(&cluster.token_file).await;
    let text = text.map_err(|e| format!("failed to read the token from {file}: {e}"))?;
    let token = text.lines().find(|line| line.starts_with(TOKEN_PREFIX));
    let token = token.ok_or_else(|| {
        format!(
            "{file} contains no token: create one with `systole token --web --name NAME --scope \
             read`"
        )
    })?;
    let tls_config = Arc::new(build_tls_config(&text)?);
    let (mut without_quorum, mut why) =
        (None, "no address is configured for this cluster".to_owned());
    for address in &cluster.addresses {
        let summary = timeout(
            REQUEST_TIMEOUT,
            fetch_from_address(address, token.trim(), &tls_config),
        )
        .await;
        match summary.unwrap_or_else(|_| {
            Err(format!(
                "no response within {} s",
                REQUEST_TIMEOUT.as_secs()
            ))
        }) {
            Ok(summary) if summary.quorate => return Ok((web_ui_url(address), summary)),
            Ok(summary) => without_quorum = Some((web_ui_url(address), summary)),
            Err(e) => why = format!("{address}: {e}"),
        }
    }
    without_quorum.ok_or(why)
}

/// Builds a TLS configuration that trusts the CAs in the token file, or the system CAs if it has
/// none.
fn build_tls_config(text: &str) -> Result<ClientConfig, String> {
    let read = |text: &str| -> Vec<CertificateDer<'static>> {
        let all = CertificateDer::pem_slice_iter(text.as_bytes());
        all.filter_map(Result::ok).collect()
    };
    let mut certificates = read(text);
    if certificates.is_empty() {
        let mut all = SYSTEM_CA_BUNDLES
            .iter()
            .filter_map(|file| std::fs::read_to_string(file).ok());
        certificates = all.next().as_deref().map(read).unwrap_or_default();
    }
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates);
    let provider = systole_host::crypto::crypto_provider();
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(|e| e.to_string())?;
    Ok(config.with_root_certificates(roots).with_no_client_auth())
}

/// Connects to a host. The name is resolved with `nss`, because the resolver of a statically linked
/// binary cannot load the system's NSS modules.
async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let host = host.to_owned();
    let addresses = tokio::task::spawn_blocking(move || nss::addresses(&host)).await??;
    let addresses = addresses.into_iter().map(|ip| SocketAddr::new(ip, port));
    TcpStream::connect(addresses.collect::<Vec<_>>().as_slice()).await
}

async fn fetch_from_address(
    address: &str,
    token: &str,
    tls_config: &Arc<ClientConfig>,
) -> Result<ClusterSummary, String> {
    let (host, port) = split_host_port(address);
    let name = host.trim_matches(['[', ']']);
    let stream = connect(name, port).await.map_err(|e| e.to_string())?;
    let server_name = ServerName::try_from(name.to_owned()).map_err(|e| e.to_string())?;
    let stream = TlsConnector::from(Arc::clone(tls_config))
        .connect(server_name, stream)
        .await;
    let stream = stream.map_err(|e| {
        format!(
            "{e}; add the output of `systole token --web --authority` on that cluster to the \
             token file"
        )
    })?;
    let request = Request::get("/answer")
        .header(HOST, format!("{host}:{port}"))
        .header(AUTHORIZATION, format!("Bearer {token}"))
        .header(ACCEPT, "application/json")
        .body(Body::empty());
    let request = request.map_err(|e| e.to_string())?;
    let (mut sender, connection) = handshake(TokioIo::new(stream))
        .await
        .map_err(|e| e.to_string())?;
    let exchange = async {
        let response = sender.send_request(request).await;
        let response = response.map_err(|e| e.to_string())?;
        let status = response.status();
        let body = to_bytes(Body::new(response.into_body()), MAX_RESPONSE_BYTES).await;
        let body = body.map_err(|e| format!("failed to read the response: {e}"))?;
        parse_summary(status, &String::from_utf8_lossy(&body))
    };
    tokio::pin!(exchange, connection);
    tokio::select! {
        result = &mut exchange => result,
        // The connection may close before the response has been fully read.
        _ = &mut connection => exchange.await,
    }
}

fn parse_summary(status: StatusCode, body: &str) -> Result<ClusterSummary, String> {
    match status {
        StatusCode::OK => {
            serde_json::from_str(body).map_err(|e| format!("failed to parse the response: {e}"))
        }
        StatusCode::SERVICE_UNAVAILABLE => Err("the remote daemon is not responding".to_owned()),
        StatusCode::UNAUTHORIZED => Err(TOKEN_REJECTED.to_owned()),
        StatusCode::NOT_FOUND => {
            Err("that cluster's release does not provide a summary: upgrade it".to_owned())
        }
        _ => {
            let problem: serde_json::Value = serde_json::from_str(body).unwrap_or_default();
            let why = problem["detail"].as_str().unwrap_or_default();
            let first = body.lines().next().unwrap_or_default();
            let why = if why.is_empty() && !first.starts_with('<') {
                first
            } else {
                why
            };
            let status = status.as_u16();
            Err(format!("request failed with HTTP {status} {why}")
                .trim_end()
                .to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_addresses_with_optional_port() {
        for (written, url_of) in [
            ("bank1", "https://bank1:7630"),
            (
                "https://bank1.example.org:8443/",
                "https://bank1.example.org:8443",
            ),
            ("[fd00::1]", "https://[fd00::1]:7630"),
            ("[fd00::1]:1", "https://[fd00::1]:1"),
            ("192.0.2.1:443", "https://192.0.2.1:443"),
        ] {
            assert_eq!(web_ui_url(written), url_of, "{written}");
        }
    }

    #[test]
    fn error_includes_the_remote_message() {
        let parsed = r#"{"cluster":"bank","state":"ok","quorate":true,"answer":{"en":"All 2 services run."}}"#;
        let parsed = parse_summary(StatusCode::OK, parsed).expect("a complete summary");
        assert_eq!(parsed.answer["en"], "All 2 services run.");
        for (status, body, why) in [
            (
                401,
                r#"{"detail":"the token was revoked"}"#,
                "create a new one",
            ),
            (403, "this page is not for you\n", "not for you"),
            (503, "<!doctype html>", "daemon"),
            (200, r#"{"clus"#, "failed to parse"),
        ] {
            let status = StatusCode::from_u16(status).expect("a status");
            let parsed = parse_summary(status, body).expect_err(body);
            assert!(parsed.contains(why), "{body}: {parsed}");
        }
    }
}
