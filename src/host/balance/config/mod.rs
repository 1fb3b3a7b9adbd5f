//! Virtual server configuration: parses the parameters `address` and `config` (keepalived syntax)
//! into types. Each error gives the keyword, the line and a hint.
//!
//! Inputs: text.
//!
//! Outputs: [`VirtualServerConfig`].
//!
//! Side effects: none; pure.

mod check;
mod service;
mod values;

use std::fmt;
use std::net::{IpAddr, SocketAddr};

pub use service::read;

use super::table::{
    ForwardingMethod, Frontend, Persistence, Protocol, Scheduler, SchedulerFlags, Timeouts,
};

/// Configuration of a virtual server.
#[derive(Debug, Clone, PartialEq)]
pub struct VirtualServerConfig {
    /// Virtual addresses or firewall marks that clients connect to.
    pub fronts: Vec<Frontend>,
    /// Transport protocol.
    pub protocol: Protocol,
    /// Scheduling algorithm for new connections.
    pub scheduler: Scheduler,
    /// Scheduler flags.
    pub flags: SchedulerFlags,
    /// Session persistence.
    pub persistence: Option<Persistence>,
    /// One-packet scheduling: each packet is balanced separately.
    pub one_packet: bool,
    /// Total weight of healthy servers required for quorum.
    pub quorum: u32,
    /// Margin by which the quorum threshold must be crossed.
    pub hysteresis: u32,
    /// Script run when quorum is gained.
    pub quorum_up: Option<Program>,
    /// Script run when quorum is lost.
    pub quorum_down: Option<Program>,
    /// Fallback server used without quorum.
    pub sorry: Option<SorryServer>,
    /// Whether to run the down scripts when the virtual server stops.
    pub omega: bool,
    /// Whether to suspend checks while the virtual address is on another node.
    pub suspend: bool,
    /// Idle connection timeouts.
    pub timeouts: Timeouts,
    /// FIFOs that receive a line for each state change.
    pub pipes: Vec<String>,
    /// Real servers.
    pub servers: Vec<RealServerConfig>,
    /// Warnings about keywords that are accepted but have no effect.
    pub without_effect: Vec<String>,
}

impl VirtualServerConfig {
    /// Whether the behaviour depends on this host's addresses.
    pub fn needs_addresses(&self) -> bool {
        self.suspend
            || self
                .servers
                .iter()
                .any(|real| real.method != ForwardingMethod::Nat)
    }
}

/// Configuration of a real server.
#[derive(Debug, Clone, PartialEq)]
pub struct RealServerConfig {
    /// Address and port. Port 0 keeps the client's destination port.
    pub address: SocketAddr,
    /// Relative share of new connections.
    pub weight: u32,
    /// Forwarding method.
    pub method: ForwardingMethod,
    /// Connection count at which the server stops getting new connections; 0 is unlimited.
    pub upper: u32,
    /// Connection count below which new connections resume.
    pub lower: u32,
    /// Script run when the server comes up.
    pub up: Option<Program>,
    /// Script run when the server goes down.
    pub down: Option<Program>,
    /// Whether the server keeps its connections when it is down.
    pub inhibit: bool,
    /// Health checks. The server is up while all pass.
    pub checks: Vec<Check>,
}

/// Fallback server used without quorum.
#[derive(Debug, Clone, PartialEq)]
pub struct SorryServer {
    /// Address and port.
    pub address: SocketAddr,
    /// Forwarding method.
    pub method: ForwardingMethod,
    /// Whether it keeps its connections when quorum returns.
    pub inhibit: bool,
}

/// A command line and the user to run it as.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Program {
    /// The program and its arguments.
    pub words: Vec<String>,
    /// User and group.
    pub user: Option<User>,
}

/// Account that a script runs as.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct User {
    /// User name.
    pub name: String,
    /// Group name; defaults to the user's primary group.
    pub group: Option<String>,
}

/// A health check and its schedule. Identical checks run only once.
#[derive(Debug, Clone, PartialEq)]
pub struct Check {
    /// Check type and its parameters.
    pub probe: CheckKind,
    /// Intervals and retries.
    pub times: CheckSchedule,
    /// Whether the server starts as down until the first success.
    pub alpha: bool,
    /// Whether to log every failure, even one that changes no state.
    pub tell_all: bool,
}

/// Schedule of a check. Durations are in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CheckSchedule {
    /// Interval between checks.
    pub pause_ms: u64,
    /// Maximum delay before the first check.
    pub warmup_ms: u64,
    /// Number of consecutive failures tolerated.
    pub retries: u32,
    /// Delay before a retry.
    pub retry_pause_ms: u64,
}

/// Type and parameters of a health check.
#[derive(Debug, Clone, PartialEq)]
pub enum CheckKind {
    /// A TCP connection succeeds.
    Tcp(CheckTarget),
    /// HTTP responses match the expectations.
    Http(CheckTarget, HttpCheck),
    /// The SMTP handshake succeeds. The string is the `HELO` name.
    Smtp(CheckTarget, String),
    /// A DNS query succeeds.
    Dns(CheckTarget, DnsCheck),
    /// The UDP port is not reported closed, or a matching reply arrives.
    Udp(CheckTarget, UdpCheck),
    /// The server answers an ICMP echo request.
    Ping(CheckTarget),
    /// A script exits successfully.
    Program(ScriptCheck),
    /// A number is read from a file.
    File(FileCheck),
}

impl CheckKind {
    /// Returns the configuration keyword.
    pub fn keyword(&self) -> &'static str {
        match self {
            CheckKind::Tcp(_) => "TCP_CHECK",
            CheckKind::Http(_, http) if http.tls.is_some() => "SSL_GET",
            CheckKind::Http(..) => "HTTP_GET",
            CheckKind::Smtp(..) => "SMTP_CHECK",
            CheckKind::Dns(..) => "DNS_CHECK",
            CheckKind::Udp(..) => "UDP_CHECK",
            CheckKind::Ping(_) => "PING_CHECK",
            CheckKind::Program(_) => "MISC_CHECK",
            CheckKind::File(_) => "FILE_CHECK",
        }
    }

    /// Returns the number of parts (URLs of an HTTP check). While a server recovers, one part is
    /// checked per interval.
    pub fn parts(&self) -> usize {
        match self {
            CheckKind::Http(_, http) if !http.fast_recovery => http.urls.len(),
            _ => 1,
        }
    }
}

impl fmt::Display for CheckKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CheckKind::Tcp(target)
            | CheckKind::Http(target, _)
            | CheckKind::Smtp(target, _)
            | CheckKind::Dns(target, _)
            | CheckKind::Udp(target, _) => write!(f, "{} of {}", self.keyword(), target.address),
            CheckKind::Ping(target) => write!(f, "{} of {}", self.keyword(), target.address.ip()),
            CheckKind::Program(script) => {
                write!(f, "{} {}", self.keyword(), script.program.words.join(" "))
            }
            CheckKind::File(file) => write!(f, "{} {}", self.keyword(), file.path),
        }
    }
}

/// Destination and source of a check's connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckTarget {
    /// Destination address and port.
    pub address: SocketAddr,
    /// Source address.
    pub from: Option<IpAddr>,
    /// Source port; 0 for any.
    pub from_port: u16,
    /// Outgoing interface.
    pub interface: Option<String>,
    /// Firewall mark for outgoing packets.
    pub mark: Option<u32>,
    /// Response timeout.
    pub timeout_ms: u64,
}

/// Parameters of an HTTP check.
#[derive(Debug, Clone, PartialEq)]
pub struct HttpCheck {
    /// TLS options, for HTTPS.
    pub tls: Option<TlsOptions>,
    /// HTTP version.
    pub version: HttpVersion,
    /// Whether a recovering server is checked on all URLs at once.
    pub fast_recovery: bool,
    /// URLs that must all pass.
    pub urls: Vec<UrlCheck>,
}

/// TLS options of a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsOptions {
    /// Whether to send the server name (SNI).
    pub sni: bool,
    /// The server name to send, if it is not the `virtualhost`.
    pub name: Option<String>,
    /// Client certificate, for servers that request one.
    pub identity: Option<ClientIdentity>,
}

/// Client certificate files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientIdentity {
    /// Path of the certificate chain.
    pub certificate: String,
    /// Path of the private key; defaults to the certificate file.
    pub key: String,
}

/// A version of HTTP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HttpVersion {
    /// 1.0.
    V10,
    /// 1.0 with `Connection: close`.
    V10Close,
    /// 1.1.
    V11,
}

/// One URL and its expected response.
#[derive(Debug, Clone, PartialEq)]
pub struct UrlCheck {
    /// Path and query.
    pub path: String,
    /// `Host` header; defaults to the server address.
    pub host: Option<String>,
    /// Accepted status codes, as inclusive ranges.
    pub statuses: Vec<(u16, u16)>,
    /// Expected MD5 digest of the body.
    pub digest: Option<[u8; 16]>,
    /// Pattern that must, or must not, match the body.
    pub pattern: Option<BodyPattern>,
}

/// Regular expression applied to a response body.
#[derive(Debug, Clone)]
pub struct BodyPattern {
    /// Source text, including flags.
    pub text: String,
    /// Compiled expression.
    pub regex: regex::bytes::Regex,
    /// Whether the pattern must not match.
    pub absent: bool,
    /// Minimum byte offset at which a match may start.
    pub from: usize,
    /// Maximum byte offset at which a match may start.
    pub to: Option<usize>,
}

impl PartialEq for BodyPattern {
    fn eq(&self, other: &Self) -> bool {
        let key = |p: &BodyPattern| (p.text.clone(), p.absent, p.from, p.to);
        key(self) == key(other)
    }
}

/// A DNS query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DnsCheck {
    /// Numeric record type.
    pub kind: u16,
    /// Domain name.
    pub name: String,
}

/// Payload and expected reply of a UDP check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UdpCheck {
    /// Payload; arbitrary if not given.
    pub payload: Option<Vec<u8>>,
    /// Required reply.
    pub reply: Option<ExpectedReply>,
}

/// Expected UDP reply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExpectedReply {
    /// Expected nibbles; `None` matches any.
    pub digits: Vec<Option<u8>>,
    /// Minimum and maximum length.
    pub length: (usize, usize),
}

/// A check script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScriptCheck {
    /// Command line and user.
    pub program: Program,
    /// Timeout after which the script is killed.
    pub timeout_ms: u64,
    /// Configured server weight, if the exit status sets the weight (`misc_dynamic`).
    pub weight: Option<u32>,
}

/// Parameters of a `FILE_CHECK`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileCheck {
    /// Path of the file.
    pub path: String,
    /// Factor for the number in the file. The product is added to the server's weight. If `None`,
    /// any nonzero number in the file fails the check.
    pub factor: Option<i64>,
}

#[cfg(test)]
mod tests;
