//! The `health-check` parameter of a monitor, which runs one of the load balancer's checks.
//!
//! Inputs: a URL or a command line.
//!
//! Outputs: whether the service responds.
//!
//! Side effects: connects to the service, or runs the command.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::str::FromStr;
use std::time::Duration;

use crate::balance::check;
use crate::balance::config::{
    CheckKind, CheckTarget, HttpCheck, HttpVersion, Program, ScriptCheck, TlsOptions, UrlCheck,
};
use crate::balance::machine::{CheckResult, CheckScope};
use crate::process::split_quoted;

/// The name of the parameter.
pub const PARAMETER: &str = "health-check";

/// An HTTP, TCP or script check.
#[derive(Debug, Clone)]
pub struct HealthCheck(CheckKind);

impl FromStr for HealthCheck {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let kind = match text.starts_with('/') {
            true => parse_command(text),
            false => parse_url(text),
        };
        kind.map(Self).ok_or_else(|| {
            format!(
                "{text:?} is not a check: write http://ADDRESS[:PORT]/PATH, https://..., \
                 tcp://ADDRESS:PORT or /PROGRAM, where ADDRESS is an IP address or localhost"
            )
        })
    }
}

impl HealthCheck {
    /// Returns the program of a script check if this host cannot execute it.
    pub fn missing_program(&self) -> Option<&str> {
        let CheckKind::Program(script) = &self.0 else {
            return None;
        };
        let program = script.program.words.first()?.as_str();
        (rustix::fs::access(program, rustix::fs::Access::EXEC_OK).is_err()).then_some(program)
    }

    /// Returns the address that a URL names.
    pub fn address(&self) -> Option<IpAddr> {
        match &self.0 {
            CheckKind::Tcp(to) | CheckKind::Http(to, _) => Some(to.address.ip()),
            _ => None,
        }
    }

    /// Runs the check once.
    ///
    /// # Errors
    /// Returns why it has failed.
    pub async fn run(&self, timeout_ms: u64) -> Result<(), String> {
        let mut kind = self.0.clone();
        let mut limit = Duration::from_millis(timeout_ms);
        match &mut kind {
            // The timeouts of its steps would count a stall of this process.
            CheckKind::Tcp(target) | CheckKind::Http(target, _) => {
                target.timeout_ms = u32::MAX.into()
            }
            // Its own timeout also kills it.
            CheckKind::Program(script) => (script.timeout_ms, limit) = (timeout_ms, Duration::MAX),
            _ => {}
        }
        match crate::clock::timeout_excluding_stalls(limit, check::ask(&kind, CheckScope::All))
            .await
        {
            Some(CheckResult::Good(_)) => Ok(()),
            Some(CheckResult::Bad(reason)) => Err(match &kind {
                CheckKind::Tcp(to) | CheckKind::Http(to, _) => format!("{reason} ({})", to.address),
                _ => reason,
            }),
            None => Err("timed out".into()),
        }
    }
}

fn parse_command(text: &str) -> Option<CheckKind> {
    let words = split_quoted(text)?;
    Some(CheckKind::Program(ScriptCheck {
        program: Program { words, user: None },
        timeout_ms: 0,
        weight: None,
    }))
}

fn parse_url(text: &str) -> Option<CheckKind> {
    let url: hyper::Uri = text.parse().ok()?;
    let (scheme, host, authority) = (url.scheme_str()?, url.host()?, url.authority()?.as_str());
    let ip: IpAddr = match host {
        "localhost" => Ipv4Addr::LOCALHOST.into(),
        literal => literal.trim_matches(['[', ']']).parse().ok()?,
    };
    let port = match (scheme, authority.strip_prefix(host)?.strip_prefix(':')) {
        ("http", None) => 80,
        ("https", None) => 443,
        ("http" | "https" | "tcp", Some(port)) => port.parse().ok()?,
        _ => return None,
    };
    let target = CheckTarget {
        address: SocketAddr::new(ip, port),
        from: None,
        from_port: 0,
        interface: None,
        mark: None,
        timeout_ms: 0,
    };
    if scheme == "tcp" {
        return Some(CheckKind::Tcp(target));
    }
    let page = UrlCheck {
        path: url.path_and_query()?.to_string(),
        host: Some(authority.to_owned()),
        statuses: vec![(200, 399)],
        digest: None,
        pattern: None,
    };
    let http = HttpCheck {
        tls: (scheme == "https").then_some(TlsOptions {
            sni: false,
            name: None,
            identity: None,
        }),
        version: HttpVersion::V11,
        fast_recovery: false,
        urls: vec![page],
    };
    Some(CheckKind::Http(target, http))
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[test]
    fn mistakes_are_rejected() {
        let urls = [
            "htp://127.0.0.1/",
            "tcp://127.0.0.1",
            "http://127.0.0.1:99999/",
        ];
        let others = [
            "",
            "curl x",
            "/bin/x 'y",
            "http://web/",
            "http://a:b@127.0.0.1/",
        ];
        for text in urls.into_iter().chain(others) {
            assert!(text.parse::<HealthCheck>().is_err(), "{text}");
        }
        assert!("https://[::1]".parse::<HealthCheck>().is_ok());
    }

    #[tokio::test]
    async fn a_stall_of_the_daemon_fails_no_check() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            let _ = stream.read(&mut [0; 1024]).await;
            std::thread::sleep(Duration::from_millis(2_100));
            tokio::time::sleep(Duration::from_millis(10)).await;
            let _ = stream.write_all(b"HTTP/1.0 200 OK\r\n\r\n").await;
        });
        assert_eq!(url.parse::<HealthCheck>().unwrap().run(2_000).await, Ok(()));
    }

    #[tokio::test]
    async fn each_kind_passes_and_fails() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let at = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut request = [0; 1024];
                let _ = stream.read(&mut request).await;
                let status = if request.starts_with(b"GET / ") {
                    302
                } else {
                    503
                };
                let _ = stream
                    .write_all(format!("HTTP/1.0 {status} x\r\n\r\n").as_bytes())
                    .await;
            }
        });
        for (text, passes) in [
            (format!("http://{at}"), true),
            (format!("http://{at}/sick?a=1"), false),
            (format!("tcp://localhost:{}", at.port()), true),
            (format!("tcp://127.0.0.2:{}", at.port()), false),
            ("/bin/sh -c 'exit 0'".into(), true),
            ("/bin/sh -c 'exit 1'".into(), false),
        ] {
            let result = text.parse::<HealthCheck>().unwrap().run(30_000).await;
            assert_eq!(result.is_ok(), passes, "{text}: {result:?}");
        }
    }
}
