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

    /// Returns the names of the established sessions that carry this address family.
    ///
    /// # Errors
    /// Says why there is none.
    pub async fn sessions(self, env: &Env, is_ipv6: bool) -> Result<Vec<String>, RoutingFault> {
        let version = if is_ipv6 { 6 } else { 4 };
        let sessions = match self {
            Self::Bird => bird_sessions(&self.ask(env, "show protocols all").await?, version),
            Self::Frr => frr_sessions(&self.ask(env, "show bgp neighbors json").await?, version),
        };
        match sessions.is_empty() {
            true => Err(RoutingFault::NoSession(format!(
                "{} has no established BGP session for IPv{version}",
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

/// Each protocol is a row, followed by indented details. A channel's state follows its name.
fn bird_sessions(listing: &str, version: u8) -> Vec<String> {
    let (channel, mut sessions) = (format!("ipv{version}"), Vec::new());
    let (mut session, mut is_in_channel) = (None, false);
    for line in listing.lines() {
        let words = Vec::from_iter(line.split_whitespace());
        match words[..] {
            [name, kind, ..] if !line.starts_with([' ', '\t']) => {
                session = (kind == "BGP" && words.contains(&"Established")).then_some(name);
            }
            ["State:", "UP"] if is_in_channel => sessions.extend(session.map(str::to_owned)),
            _ => {}
        }
        is_in_channel = words == ["Channel", &channel];
    }
    sessions
}

fn frr_sessions(neighbours: &str, version: u8) -> Vec<String> {
    let neighbours: Value = serde_json::from_str(neighbours).unwrap_or_default();
    let family = format!("ipv{version}Unicast");
    let carries = |peer: &Value| {
        let families = &peer["neighborCapabilities"]["multiprotocolExtensions"];
        peer["bgpState"] == "Established" && families[&family]["advertisedAndReceived"] == true
    };
    let peers = neighbours.as_object().into_iter().flatten();
    peers
        .filter(|it| carries(it.1))
        .map(|it| it.0.clone())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_client_that_cannot_run_says_nothing_about_sessions() {
        let dir = tempfile::tempdir().unwrap();
        let env = [("PATH".to_owned(), dir.path().display().to_string())].into();
        let sessions = async || RoutingDaemon::Bird.sessions(&env, false).await;
        std::assert_matches!(sessions().await, Err(RoutingFault::NoSession(_)));
        std::fs::write(dir.path().join("birdc"), "").unwrap();
        std::assert_matches!(sessions().await, Err(RoutingFault::NotAsked("birdc", _)));
    }

    #[test]
    fn only_established_sessions_of_the_family_count() {
        let listing = "Name Proto Table State Since Info\n\
            kernel1 Kernel master4 up 07:00:00.000\n  Channel ipv4\n    State: UP\n\n\
            a BGP --- start 07:00:00.000 Active Socket: Connection refused\n  Channel ipv4\n    State: DOWN\n\n\
            b BGP --- up 2027-01-08 07:00:00 Established\n  BGP state: Established\n\
            \x20 Channel ipv4\n    State: DOWN\n  Channel ipv6\n    State: UP\n";
        assert!(bird_sessions(listing, 4).is_empty());
        assert_eq!(bird_sessions(listing, 6), ["b"]);
        let neighbours = r#"{"a": {"bgpState": "Idle"}, "b": {"bgpState": "Established", "neighborCapabilities":
            {"multiprotocolExtensions": {"ipv4Unicast": {"advertised": true}, "ipv6Unicast": {"advertisedAndReceived": true}}}}}"#;
        assert!(frr_sessions(neighbours, 4).is_empty());
        assert_eq!(frr_sessions(neighbours, 6), ["b"]);
        assert!(frr_sessions("% BGP instance not found", 4).is_empty());
    }
}
