//! `HTTP_GET` and `SSL_GET`: fetch URLs and validate the responses.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use http_body_util::{BodyExt, Empty};
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONNECTION, HOST, USER_AGENT};
use hyper::{Request, Response, Version};
use hyper_util::rt::TokioIo;
use md5::{Digest, Md5};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use super::timeout::{CheckError, with_timeout};
use super::{socket, tls};
use crate::balance::config::{CheckTarget, HttpCheck, HttpVersion, UrlCheck};
use crate::balance::machine::CheckScope;

/// Maximum size of a response body.
const MAX_BODY_BYTES: usize = 4 << 20;
/// Total time allowed per URL while data keeps arriving, as a multiple of `connect_timeout`.
const TOTAL_TIMEOUT_FACTOR: u32 = 10;

pub(super) async fn run_check(
    target: &CheckTarget,
    check: &HttpCheck,
    scope: CheckScope,
) -> Result<(), CheckError> {
    let urls = match scope {
        CheckScope::All => &check.urls[..],
        CheckScope::One(one) => check.urls.get(one..=one).unwrap_or_default(),
    };
    for url in urls {
        let limit = Duration::from_millis(target.timeout_ms) * TOTAL_TIMEOUT_FACTOR;
        let result = tokio::time::timeout(limit, fetch(target, check, url)).await;
        result
            .unwrap_or_else(|_| Err("response did not complete in time".into()))
            .and_then(|body| verify_body(url, &body))
            .map_err(|error| format!("{}: {error}", url.path))?;
    }
    Ok(())
}

/// Returns the value for the `digest` of the check's first URL.
///
/// # Errors
/// Says why the page could not be fetched.
pub async fn page_digest(target: &CheckTarget, check: &HttpCheck) -> Result<String, String> {
    let url = UrlCheck {
        digest: Some([0; 16]),
        ..check.urls[0].clone()
    };
    Ok(hex::encode(Md5::digest(fetch(target, check, &url).await?)))
}

/// Checks the status, and returns the body if the check needs it.
async fn fetch(
    target: &CheckTarget,
    check: &HttpCheck,
    url: &UrlCheck,
) -> Result<Vec<u8>, CheckError> {
    let stream = socket::connect(target).await?;
    let Some(tls_options) = &check.tls else {
        return exchange(target, check.version, url, stream).await;
    };
    let host = url.host.as_deref().filter(|_| tls_options.sni);
    let sni = tls_options.name.as_deref().or(host);
    let name = match sni {
        Some(host) => ServerName::try_from(host.to_owned())
            .map_err(|_| format!("'{host}' is not a valid TLS server name"))?,
        // An IP address is never sent as SNI.
        None => ServerName::from(target.address.ip()),
    };
    let connector = TlsConnector::from(tls::build_client_config(tls_options).await?);
    let handshake = async {
        match connector.connect(name, stream).await {
            Err(error) if !tls::is_incompatible(&error) => Err(error),
            result => Ok(result),
        }
    };
    match with_timeout(target, "TLS", handshake).await? {
        Ok(stream) => exchange(target, check.version, url, stream).await,
        Err(refusal) => {
            let second = tls::connect_with_openssl(target, tls_options, sni);
            let (_child, stream) = second.map_err(|why| format!("TLS: {refusal}; {why}"))?;
            let result = exchange(target, check.version, url, stream).await;
            result.map_err(|why| format!("TLS: {refusal}; with openssl: {why}"))
        }
    }
}

async fn exchange<S>(
    target: &CheckTarget,
    version: HttpVersion,
    url: &UrlCheck,
    stream: S,
) -> Result<Vec<u8>, CheckError>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let to_io_error = |error: hyper::Error| std::io::Error::other(error.to_string());
    let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
        .await
        .map_err(|e| e.to_string())?;
    let request = build_request(target, version, url)?;
    // Poll the request and the connection in this task, so that cancelling the task closes the
    // connection.
    let round_trip = async {
        let pending = sender.send_request(request);
        let mut response = with_timeout(target, "request", async {
            pending.await.map_err(to_io_error)
        })
        .await?;
        read_response(target, url, &mut response).await
    };
    tokio::pin!(round_trip, connection);
    tokio::select! {
        result = &mut round_trip => result,
        // The connection may finish before the response is fully read.
        _ = &mut connection => round_trip.await,
    }
}

/// Returns the `Host` header for a server without `virtualhost`.
fn default_host(address: SocketAddr) -> String {
    let host = match address.ip() {
        IpAddr::V4(ip) => ip.to_string(),
        IpAddr::V6(ip) => format!("[{ip}]"),
    };
    match address.port() {
        80 => host,
        port => format!("{host}:{port}"),
    }
}

fn build_request(
    target: &CheckTarget,
    version: HttpVersion,
    url: &UrlCheck,
) -> Result<Request<Empty<Bytes>>, CheckError> {
    let host = url.host.clone();
    let host = host.unwrap_or_else(|| default_host(target.address));
    let mut request = Request::get(&url.path)
        .header(HOST, host)
        .header(USER_AGENT, "systole");
    if version != HttpVersion::V10 {
        request = request.header(CONNECTION, "close");
    }
    let version = match version {
        HttpVersion::V11 => Version::HTTP_11,
        HttpVersion::V10 | HttpVersion::V10Close => Version::HTTP_10,
    };
    request
        .version(version)
        .body(Empty::new())
        .map_err(|e| e.to_string())
}

async fn read_response(
    target: &CheckTarget,
    url: &UrlCheck,
    response: &mut Response<Incoming>,
) -> Result<Vec<u8>, CheckError> {
    let status = response.status().as_u16();
    if !url
        .statuses
        .iter()
        .any(|(from, to)| (*from..=*to).contains(&status))
    {
        return Err(format!("status {status}"));
    }
    if url.digest.is_none() && url.pattern.is_none() {
        return Ok(Vec::new());
    }
    let mut body = Vec::new();
    loop {
        let next = response.body_mut().frame();
        let frame = with_timeout(target, "response body", async {
            next.await.transpose().map_err(std::io::Error::other)
        })
        .await?;
        let Some(frame) = frame else { break };
        body.extend_from_slice(frame.data_ref().map_or(&[][..], |data| data));
        if body.len() > MAX_BODY_BYTES {
            return Err(format!("response body exceeds {} MB", MAX_BODY_BYTES >> 20));
        }
    }
    Ok(body)
}

fn verify_body(url: &UrlCheck, body: &[u8]) -> Result<(), CheckError> {
    if let Some(digest) = url.digest {
        let found = Md5::digest(body);
        if found[..] != digest {
            return Err(format!("unexpected MD5 digest {}", hex::encode(found)));
        }
    }
    let Some(pattern) = &url.pattern else {
        return Ok(());
    };
    let found = (pattern.from <= body.len())
        .then(|| pattern.regex.find_at(body, pattern.from))
        .flatten()
        .is_some_and(|found| pattern.to.is_none_or(|to| found.start() <= to));
    match (found, pattern.absent) {
        (true, false) | (false, true) => Ok(()),
        (false, false) => Err(format!("'{}' not found in the response", pattern.text)),
        (true, true) => Err(format!("'{}' found in the response", pattern.text)),
    }
}

#[cfg(test)]
mod tests {
    use super::default_host;

    #[test]
    fn host_header_brackets_ipv6_addresses() {
        let host = |address: &str| default_host(address.parse().unwrap());
        assert_eq!(host("[fd00::1]:80"), "[fd00::1]");
        assert_eq!(host("[fd00::1]:81"), "[fd00::1]:81");
        assert_eq!(host("10.0.0.1:80"), "10.0.0.1");
    }
}
