//! Detailed virtual server status, published as JSON in the node attribute `#lb-NAME` alongside
//! `lb-NAME`. Status output, explanations and metrics are built from it. Attributes that start with
//! `#` are hidden from attribute listings.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

/// Maximum length of a failure reason, which may contain server output.
const MAX_REASON_LEN: usize = 160;

/// Status of a virtual server on one node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct VirtualServerState {
    /// Data plane: `ipvs` or `nftables`.
    pub plane: String,
    /// Whether enough servers accept connections.
    pub quorum: bool,
    /// Total weight required for quorum.
    pub needs: u32,
    /// All configured real servers.
    pub servers: Vec<Server>,
    /// Fallback server used without quorum.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sorry: Option<SocketAddr>,
    /// Descriptions of how this node's data plane deviates from the configuration.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lacks: Vec<String>,
    /// A sysctl that is required for forwarding but disabled on this node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub off: Option<String>,
    /// MAC address of another host that answers for the address held by this node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rival: Option<String>,
}

/// Status of a real server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Server {
    /// Address and port.
    pub at: SocketAddr,
    /// Effective weight; 0 while it gets no new connections.
    pub weight: u32,
    /// Configured weight.
    pub of: u32,
    /// Whether an operator has drained the server.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drained: bool,
    /// Remaining connections of a drained server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connections: Option<u32>,
    /// Failure details, if the server is down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trouble: Option<ServerProblem>,
}

/// Why a server is down.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerProblem {
    /// The failed check.
    pub check: String,
    /// Failure reason.
    pub why: String,
    /// Start of the failure, in seconds since 1970.
    pub since_s: i64,
}

impl ServerProblem {
    /// Creates a failure without a start time.
    pub(super) fn new(check: &str, reason: &str) -> Self {
        let reason = reason.chars().take(MAX_REASON_LEN);
        let reason = reason.map(|c| if c.is_control() { ' ' } else { c });
        Self {
            check: check.to_owned(),
            why: reason.collect(),
            since_s: 0,
        }
    }
}

impl VirtualServerState {
    /// Returns the attribute name.
    #[must_use]
    pub fn attribute(name: &str) -> String {
        format!("#lb-{name}")
    }

    /// Parses the attribute value.
    #[must_use]
    pub fn read(value: &str) -> Option<Self> {
        serde_json::from_str(value).ok()
    }

    /// Returns the attribute value.
    #[must_use]
    pub fn value(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    /// Sets the start time of each failure. A server that was already down in `last` keeps its
    /// start time. For a new failure, the start time is `now_s`.
    pub(super) fn set_failure_times(&mut self, last: &Self, now_s: i64) {
        for server in &mut self.servers {
            let mut before = last.servers.iter();
            let before = before.find(|it| it.at == server.at);
            let before = before.and_then(|it| it.trouble.as_ref());
            if let Some(problem) = &mut server.trouble {
                problem.since_s = before.map_or(now_s, |it| it.since_s);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failure_keeps_its_start_time() {
        let with = |reasons: [Option<&str>; 2]| VirtualServerState {
            servers: reasons
                .into_iter()
                .zip(["10.0.0.1:80", "[fd00::1]:80"])
                .map(|(reason, at)| Server {
                    at: at.parse().unwrap(),
                    weight: 1,
                    of: 1,
                    drained: false,
                    connections: None,
                    trouble: reason.map(|reason| ServerProblem::new("TCP_CHECK", reason)),
                })
                .collect(),
            ..VirtualServerState::default()
        };
        let since = |status: &VirtualServerState| -> Vec<Option<i64>> {
            let servers = status.servers.iter();
            let since = servers.map(|it| it.trouble.as_ref().map(|it| it.since_s));
            since.collect()
        };
        let mut first = with([Some("refused"), None]);
        first.set_failure_times(&VirtualServerState::default(), 100);
        assert_eq!(since(&first), [Some(100), None]);
        let mut second = with([Some("timed out"), Some("a\u{1}b\n")]);
        second.set_failure_times(&first, 160);
        assert_eq!(since(&second), [Some(100), Some(160)]);
        let read = VirtualServerState::read(&second.value()).unwrap();
        assert_eq!(read, second);
        assert_eq!(read.servers[1].trouble.as_ref().unwrap().why, "a b ");
        let mut third = with([None, Some("refused")]);
        third.set_failure_times(&second, 200);
        assert_eq!(since(&third), [None, Some(160)]);
    }
}
