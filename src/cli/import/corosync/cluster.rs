//! The settings of `corosync.conf` that `systole migrate` applies.

use serde::{Deserialize, Serialize};

use super::{
    BlockSyntaxError, DEFAULT_PORT, ImportBuilder, loss_timeout_for_token, parse,
    profile_for_token, read_node, with_port,
};
use crate::cib::Cib;

/// A Corosync cluster in Systole's terms.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CorosyncCluster {
    pub(crate) name: String,
    /// Each node's name, and its address and port on each link.
    pub(crate) nodes: Vec<(String, Vec<String>)>,
    /// The host of the quorum device.
    pub(crate) witness: Option<String>,
    pub(crate) is_two_node: bool,
    pub(crate) profile: String,
    pub(crate) loss_timeout_ms: Option<u64>,
}

impl CorosyncCluster {
    /// Whether there is a second link, whose UDP port is by default that of Systole's heartbeats.
    pub(crate) fn shares_heartbeat_port(&self) -> bool {
        self.nodes.iter().any(|(_, links)| links.len() > 1)
    }

    /// Reads the file. Also returns what cannot be carried over.
    pub(crate) fn read(
        text: &str,
        file: &str,
        cib: &Cib,
    ) -> Result<(Self, Vec<String>), BlockSyntaxError> {
        let (top, mut builder, mut problems) =
            (parse(text, file)?, ImportBuilder::default(), Vec::new());
        cib.section("nodes")
            .into_iter()
            .flat_map(|it| it.children())
            .for_each(|it| builder.record_node(it));
        let get = |section, key| top.all(section).find_map(|it| it.get(key));
        let port = top
            .all("totem")
            .flat_map(|it| it.all("interface"))
            .find_map(|it| it.get("mcastport"));
        let mut nodes = Vec::new();
        for section in top.all("nodelist").flat_map(|it| it.all("node")) {
            let node = read_node(section, file, &mut builder)?;
            let name = node.name.ok_or_else(|| {
                BlockSyntaxError::at(&node.at, "this node has no name")
                    .with_hint("add `name: NAME`")
            })?;
            if section.get("quorum_votes").is_some_and(|it| it != "1") {
                problems.push(format!(
                    "{}: each node has exactly one vote; remove quorum_votes",
                    node.at
                ));
            }
            nodes.push((
                name,
                node.addresses
                    .iter()
                    .map(|it| with_port(it, port.unwrap_or(DEFAULT_PORT)))
                    .collect(),
            ));
        }
        let device = top.all("quorum").flat_map(|it| it.all("device")).next();
        let net = device.and_then(|it| it.all("net").next());
        let is_on = |key| get("quorum", key).is_some_and(|it| it != "0");
        let without_majority = [
            ("auto_tie_breaker", is_on("auto_tie_breaker")),
            ("last_man_standing", is_on("last_man_standing")),
            (
                "algorithm: lms",
                net.and_then(|it| it.get("algorithm")) == Some("lms") && nodes.len() > 2,
            ),
        ];
        problems.extend(
            without_majority
                .iter()
                .filter(|it| it.1)
                .map(|it| format!("{file}: quorum is always a majority; remove `{}`", it.0)),
        );
        let token_ms = get("totem", "token")
            .and_then(|it| it.parse().ok())
            .unwrap_or(3000);
        let witness = net.and_then(|it| it.get("host")).map(str::to_owned);
        let cluster = Self {
            name: get("totem", "cluster_name").unwrap_or("systole").to_owned(),
            // Without `two_node`, such clusters rely on no-quorum-policy=ignore.
            is_two_node: nodes.len() == 2 && witness.is_none(),
            nodes,
            witness,
            profile: profile_for_token(token_ms).to_owned(),
            loss_timeout_ms: loss_timeout_for_token(token_ms),
        };
        Ok((cluster, problems))
    }
}
