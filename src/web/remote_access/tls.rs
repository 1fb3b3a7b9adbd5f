//! The listener for remote clients: HTTP/1.1 and HTTP/2 over TLS 1.3, with a certificate that the
//! daemon issues and renews. Each connection's resources are limited before authentication.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::StatusCode;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsAcceptor;

use super::admission::{AdmissionControl, rejection_response};
use super::daemon::AdmissionError;
use crate::api::with_problem_details;
use crate::process::describe_bind_error;
use crate::rpc::{
    Paths, WEB_PORT, WebAuthRequest, WebAuthResponse, WebCertificate, WebSettings, names_in,
};
use crate::serve::ConnectionAddrs;

/// Maximum number of open connections.
const MAX_CONNECTIONS: usize = 256;
/// Number of connections beyond `MAX_CONNECTIONS` that are accepted only to tell the client that
/// the limit is reached.
const MAX_OVERFLOW_CONNECTIONS: usize = 16;
/// Timeout for the TLS handshake and for request headers.
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of request headers.
const MAX_HEADER_BYTES: u32 = 32 << 10;
/// Maximum number of concurrent HTTP/2 streams per connection.
const MAX_HTTP2_STREAMS: u32 = 64;
/// Interval between checks for a new certificate. It is short because members that start
/// simultaneously each create a CA, and soon afterwards all switch to one of these CAs.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);
/// Timeout for fetching the first certificate. The daemon may have to create a CA first, which can
/// involve waiting for unreachable members.
const FIRST_CERTIFICATE_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for a renewal check, during which no connections are accepted.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(2);
/// Retry interval while the daemon is not yet running.
const RETRY_INTERVAL: Duration = Duration::from_secs(3);

/// Serves these routes to remote clients, if the settings enable remote access.
pub(crate) async fn serve_remote(paths: Paths, routes: Router) {
    let settings = match WebSettings::load(&paths) {
        Ok(settings) if settings.is_remote_access_enabled() => settings,
        Ok(_) => return,
        Err(e) => {
            return tracing::error!(error = %e, "remote access to the web UI is disabled: {e}");
        }
    };
    let admission = Arc::new(AdmissionControl::new(&paths, &settings, routes));
    let (mut certificate, mut config) = await_first_certificate(&admission).await;
    let (listener, at) = match bind(&settings).await {
        Ok(bound) => bound,
        Err(why) => {
            return tracing::error!(error = %why, "remote access to the web UI is disabled: {why}");
        }
    };
    tracing::info!(
        "serving the web UI at https://{at}; create a login link with `systole token --web`"
    );
    let (slots, overflow_slots) = (
        Arc::new(Semaphore::new(MAX_CONNECTIONS)),
        Arc::new(Semaphore::new(MAX_OVERFLOW_CONNECTIONS)),
    );
    let mut renewal = Instant::now() + RENEWAL_INTERVAL;
    loop {
        let stream = tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, peer)) => Some((stream, peer)),
                Err(e) => {
                    // This usually means that file descriptors are exhausted.
                    tracing::warn!(error = %e, "failed to accept a web UI connection: {e}");
                    sleep(Duration::from_millis(100)).await;
                    None
                }
            },
            () = tokio::time::sleep_until(renewal) => {
                renewal = Instant::now() + RENEWAL_INTERVAL;
                match fetch_certificate(&admission, Some(&certificate)).await {
                    Ok(Some(new)) => (certificate, config) = new,
                    Ok(None) => {}
                    Err(why) => tracing::debug!(
                        error = %why,
                        "failed to renew the web UI certificate; keeping the current one: {why}"
                    ),
                }
                None
            }
        };
        let Some((stream, peer)) = stream else {
            continue;
        };
        let (permit, is_full) = match Arc::clone(&slots).try_acquire_owned() {
            Ok(permit) => (permit, false),
            Err(_) => match Arc::clone(&overflow_slots).try_acquire_owned() {
                Ok(permit) => (permit, true),
                Err(_) => continue,
            },
        };
        let local = stream.local_addr().ok();
        let (admission, config) = (Arc::clone(&admission), Arc::clone(&config));
        tokio::spawn(async move {
            serve_connection(
                stream,
                ConnectionAddrs { peer, local },
                config,
                admission,
                is_full,
            )
            .await;
            drop(permit);
        });
    }
}

/// Binds the configured address, or all addresses if none is configured. If the host has no IPv6,
/// binds only the IPv4 addresses.
async fn bind(settings: &WebSettings) -> Result<(TcpListener, SocketAddr), String> {
    let listen = settings.address().map_err(|e| e.to_string())?;
    let all = |ip| SocketAddr::new(ip, WEB_PORT);
    let wanted = listen.unwrap_or_else(|| all(IpAddr::V6(Ipv6Addr::UNSPECIFIED)));
    let mut bound = TcpListener::bind(wanted).await;
    if listen.is_none()
        && let Err(e) = &bound
        && e.kind() != std::io::ErrorKind::AddrInUse
    {
        bound = TcpListener::bind(all(IpAddr::V4(Ipv4Addr::UNSPECIFIED))).await;
    }
    let listener =
        bound.map_err(|e| format!("failed to listen: {}", describe_bind_error(wanted, &e)))?;
    let at = listener.local_addr().map_err(|e| e.to_string())?;
    Ok((listener, at))
}

/// Waits for the first certificate; the daemon may be an older release or not yet running. Logs
/// each distinct error once.
async fn await_first_certificate(
    admission: &AdmissionControl,
) -> (WebCertificate, Arc<ServerConfig>) {
    let mut last_error = String::new();
    loop {
        match fetch_certificate(admission, None).await {
            Ok(Some(found)) => return found,
            Ok(None) => {}
            Err(why) if why != last_error => {
                tracing::warn!(error = %why, "waiting for the web UI certificate: {why}");
                last_error = why;
            }
            Err(_) => {}
        }
        sleep(RETRY_INTERVAL).await;
    }
}

/// Fetches the server certificate from the daemon. Returns `None` if it is unchanged.
async fn fetch_certificate(
    admission: &AdmissionControl,
    current: Option<&WebCertificate>,
) -> Result<Option<(WebCertificate, Arc<ServerConfig>)>, String> {
    let timeout = if current.is_some() {
        RENEWAL_TIMEOUT
    } else {
        FIRST_CERTIFICATE_TIMEOUT
    };
    let certificate = match admission
        .daemon
        .request(WebAuthRequest::Site, timeout)
        .await
    {
        Ok(WebAuthResponse::Site(certificate)) => certificate,
        Ok(_) => return Err("unexpected response from the daemon".into()),
        Err(AdmissionError::Denied(why) | AdmissionError::Unavailable(why)) => return Err(why),
    };
    if current == Some(&certificate) {
        return Ok(None);
    }
    let (config, names) = build_server_config(&certificate)?;
    admission.set_host_names(names);
    Ok(Some((certificate, config)))
}

/// Returns the TLS configuration, and the host names in the certificate.
pub(super) fn build_server_config(
    certificate: &WebCertificate,
) -> Result<(Arc<ServerConfig>, Vec<String>), String> {
    let chain: Result<Vec<_>, _> =
        CertificateDer::pem_slice_iter(certificate.chain.as_bytes()).collect();
    let chain = chain.map_err(|e| format!("failed to parse the web UI certificate: {e}"))?;
    let names = chain.first().map(|it| names_in(it)).unwrap_or_default();
    if names.is_empty() {
        return Err(
            "the web UI certificate contains no host names, so browsers would reject it".into(),
        );
    }
    let key = PrivateKeyDer::from_pem_slice(certificate.key.0.as_bytes());
    let key = key.map_err(|e| format!("failed to parse the key of the web UI certificate: {e}"))?;
    let provider = systole_host::crypto::crypto_provider();
    let config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .and_then(|it| it.with_no_client_auth().with_single_cert(chain, key));
    let mut config = config.map_err(|e| format!("failed to use the web UI certificate: {e}"))?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok((Arc::new(config), names))
}

/// Serves one connection until either side closes it.
pub(super) async fn serve_connection(
    stream: TcpStream,
    addrs: ConnectionAddrs,
    config: Arc<ServerConfig>,
    admission: Arc<AdmissionControl>,
    is_full: bool,
) {
    // Handshake failures of unauthenticated clients are not worth logging.
    let Ok(Ok(stream)) = timeout(HEADER_TIMEOUT, TlsAcceptor::from(config).accept(stream)).await
    else {
        return;
    };
    let is_h2 = stream.get_ref().1.alpn_protocol() == Some(b"h2");
    let mut http = Builder::new(TokioExecutor::new());
    http.http1()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(MAX_HEADER_BYTES as usize);
    http.http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(HEADER_TIMEOUT * 2)
        .keep_alive_timeout(HEADER_TIMEOUT)
        .max_header_list_size(MAX_HEADER_BYTES)
        .max_concurrent_streams(MAX_HTTP2_STREAMS);
    // Use the protocol that ALPN selected: auto-detection would wait indefinitely for a client that
    // sends nothing after the handshake.
    let http = if is_h2 {
        http.http2_only()
    } else {
        http.http1_only()
    };
    let service = tower::service_fn(move |request: axum::http::Request<_>| {
        let admission = Arc::clone(&admission);
        async move {
            if is_full {
                let why =
                    format!("too many open connections (limit: {MAX_CONNECTIONS}): try again soon");
                let response = rejection_response(StatusCode::SERVICE_UNAVAILABLE, &why);
                let path = request.uri().path().to_owned();
                return Ok(with_problem_details(&path, response).await);
            }
            Ok::<_, std::convert::Infallible>(admission.handle(addrs, request.map(Body::new)).await)
        }
    });
    let served = http.serve_connection(TokioIo::new(stream), TowerToHyperService::new(service));
    if let Err(e) = served.await {
        let peer = addrs.peer;
        tracing::debug!(%peer, error = %e, "the web UI connection from {peer} failed: {e}");
    }
}
