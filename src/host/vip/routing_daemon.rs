//! Asks BIRD or FRR about its BGP sessions and announcements.

use std::net::IpAddr;
use std::str::FromStr;

use serde_json::Value;

use crate::net::routed::host_prefix;
use crate::ocf::{Env, TOOL_TIMEOUT, call_tool};
use crate::process::ProcessExit;

/// The program that announces a routed address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RoutingDaemon {
    /// BIRD 2 or later.
    Bird,
    /// FRRouting.
    Frr,
}

/// Why an address may not be announced.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RoutingFault {
    /// The routing daemon has no session, or does not answer.
    #[error("{0}")]
    NoSession(String),
    /// It has a session, and does not send this address.
    #[error(
        "{0} does not announce {1}; compare its filters with routed-addresses.md in the manual"
    )]
    Filtered(&'static str, IpAddr),
    /// Its client could not run, which says nothing about the sessions.
    #[error("failed to run {0}: {1}")]
    NotAsked(&'static str, String),
}

impl FromStr for RoutingDaemon {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.trim().to_ascii_lowercase().as_str() {
            "bird" => Ok(Self::Bird),
            "frr" => Ok(Self::Frr),
            _ => Err(format!("parameter bgp: '{text}' is neither bird nor frr")),
        }
    }
}

impl RoutingDaemon {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Bird => "BIRD",
            Self::Frr => "FRR",
        }
    }

    async fn ask(self, env: &Env, command: &str) -> Result<String, RoutingFault> {
        let (client, args) = match self {
            Self::Bird => ("birdc", vec!["-r", command]),
            Self::Frr => ("vtysh", vec!["-d", "bgpd", "-c", command]),
        };
        let output = call_tool(env, client, &args, TOOL_TIMEOUT).await;
        match output.map(|it| (it.how, it.stdout)) {
            Some((ProcessExit::Exited(0), answer)) => Ok(answer.text()),
            Some((ProcessExit::CannotExec(_, cause), _)) => {
                Err(RoutingFault::NotAsked(client, cause))
            }
            Some((ProcessExit::Signaled(signal), _)) => Err(RoutingFault::NotAsked(
                client,
                format!("killed by signal {signal}"),
            )),
            _ => Err(RoutingFault::NoSession(format!(
                "there is no BGP session, because {} does not answer {client}",
                self.name()
            ))),
        }
    }

    /// Returns the names of the established sessions.
    ///
    /// # Errors
    /// Says why there is none.
    pub async fn sessions(self, env: &Env) -> Result<Vec<String>, RoutingFault> {
        let sessions = match self {
            Self::Bird => bird_sessions(&self.ask(env, "show protocols").await?),
            Self::Frr => frr_sessions(&self.ask(env, "show bgp summary json").await?),
        };
        match sessions.is_empty() {
            true => Err(RoutingFault::NoSession(format!(
                "{} has no established BGP session",
                self.name()
            ))),
            false => Ok(sessions),
        }
    }

    /// Whether this node's route to the address is sent over one of these sessions.
    pub(super) async fn announces(
        self,
        env: &Env,
        ip: IpAddr,
        sessions: &[String],
    ) -> Result<bool, RoutingFault> {
        let prefix = format!("{ip}/{}", host_prefix(ip));
        let has = async |command: String, word| match self.ask(env, &command).await {
            Ok(answer) => Ok(answer.contains(word)),
            // `birdc` fails for a route that it does not have.
            Err(RoutingFault::NoSession(_)) => Ok(false),
            Err(fault) => Err(fault),
        };
        if self == Self::Frr {
            let family = if ip.is_ipv4() { "ipv4" } else { "ipv6" };
            let command = format!("show bgp {family} unicast {prefix} json");
            return has(command, "\"advertisedTo\"").await;
        }
        let channel = if ip.is_ipv4() { "master4" } else { "master6" };
        for session in sessions {
            let command = format!("show route {prefix} table {channel} export '{session}'");
            if has(command, "blackhole").await? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

fn bird_sessions(table: &str) -> Vec<String> {
    let rows = table
        .lines()
        .map(|it| Vec::from_iter(it.split_whitespace()));
    let established = rows.filter(|it| it.get(1) == Some(&"BGP") && it.contains(&"Established"));
    established.map(|it| it[0].to_owned()).collect()
}

fn frr_sessions(summary: &str) -> Vec<String> {
    let summary: Value = serde_json::from_str(summary).unwrap_or_default();
    let families = summary.as_object().into_iter().flat_map(|it| it.values());
    let peers = families.filter_map(|it| it["peers"].as_object()).flatten();
    let established = peers.filter(|it| it.1["state"] == "Established");
    established.map(|it| it.0.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_client_that_cannot_run_says_nothing_about_sessions() {
        let dir = tempfile::tempdir().unwrap();
        let env = [("PATH".to_owned(), dir.path().display().to_string())].into();
        let sessions = async || RoutingDaemon::Bird.sessions(&env).await;
        std::assert_matches!(sessions().await, Err(RoutingFault::NoSession(_)));
        std::fs::write(dir.path().join("birdc"), "").unwrap();
        std::assert_matches!(sessions().await, Err(RoutingFault::NotAsked("birdc", _)));
    }

    #[test]
    fn only_established_sessions_count() {
        let table = "Name Proto Table State Since Info\nkernel1 Kernel master4 up 07:00:00.000\n\
            a BGP --- start 07:00:00.000 Active Socket: Connection refused\n\
            b BGP --- up 2027-01-08 07:00:00 Established\n";
        assert_eq!(bird_sessions(table), ["b"]);
        let summary = r#"{"ipv6Unicast": {"peers": {"a": {"state": "Idle (Admin)"}, "b": {"state": "Established"}}}}"#;
        assert_eq!(frr_sessions(summary), ["b"]);
        assert!(frr_sessions("% BGP instance not found").is_empty());
    }
}
