//! Client requests that target a specific member. This node handles them itself or forwards them.

use std::net::SocketAddr;
use std::time::Duration;

use super::Service;
use crate::addresses::{listed, own};
use crate::outcome::{Failure, accepted, unwritten};
use crate::raft::{ClusterChange, Member, usable};
use crate::rpc::{PORT, PartAnswer, PartRequest, parse_address};
use crate::terms::{CrmExit, NodeId};

/// Timeout for a report part request, to which a node responds immediately.
const ANSWER: Duration = Duration::from_secs(10);

impl Service {
    /// Implements `crm cluster set-address` and returns the message to print.
    pub(super) async fn set_addresses(
        &self,
        node: &str,
        words: &[String],
        force: bool,
    ) -> Result<String, Failure> {
        let id = self.member(node)?;
        let state = self.raft.local();
        let before = own(&state, id);
        let port = before.first().map_or(PORT, SocketAddr::port);
        let parsed = words.iter().map(|word| parse_address(word, port));
        let wanted = parsed
            .collect::<Result<Vec<_>, _>>()
            .map_err(|e| (e.exit(), e.to_string()))?;
        usable(&wanted).map_err(|why| (CrmExit::USAGE, why))?;
        let name = state.members.get(&id).map(|m: &Member| m.name.to_string());
        let name = name.unwrap_or_else(|| node.to_owned());
        let asked = match id == self.me {
            true => self.addresses.prepare(&wanted),
            false => self.ask_for_addresses(id, &wanted).await,
        };
        let unsure = asked.is_err();
        match asked {
            Ok(()) => {}
            Err(why) if force => tracing::warn!(
                "setting the addresses of {name} despite a failed check (--force): {why}"
            ),
            Err(why) => {
                let message = format!(
                    "cannot assign these addresses to `{name}`: {why}; nothing was changed. \
                     Configure the addresses on the machine first, or, if it is down and will \
                     have them, use --force and add them to its node.toml"
                );
                return Err((CrmExit::UNSATISFIED, message));
            }
        }
        let change = ClusterChange::SetAddresses {
            id,
            addresses: wanted.clone(),
        };
        accepted(&self.raft.change(change).await.map_err(unwritten)?)?;
        let at = listed(&wanted);
        Ok(match unsure {
            true => format!(
                "{name} is now expected at {at}: add these addresses to its node.toml before \
                 starting its daemon"
            ),
            false => format!("{name} listens on {at}"),
        })
    }

    async fn ask_for_addresses(&self, id: NodeId, wanted: &[SocketAddr]) -> Result<(), String> {
        let patience = Duration::from_secs(5);
        self.peers.ask(id, wanted.to_vec(), patience).await
    }

    /// Implements `crm cluster rotate-certificate`.
    pub(super) async fn rotate(
        &self,
        node: Option<&str>,
        all: bool,
        authority: bool,
    ) -> Result<String, Failure> {
        if authority {
            return self.certificates.replace_authority().await;
        }
        let state = self.raft.local();
        let wanted: Vec<NodeId> = match (node, all) {
            (_, true) => state.members.keys().copied().collect(),
            (Some(node), false) => vec![self.member(node)?],
            (None, false) => vec![self.me],
        };
        let (mut lines, mut failed) = (Vec::new(), false);
        // Renew sequentially, so that a failure affects only one node at a time.
        for id in wanted {
            let done = self.certificates.renew_member(id).await;
            let name = state.members.get(&id).map(|it| it.name.to_string());
            lines.push(done.unwrap_or_else(|why| {
                failed = true;
                format!(
                    "{}: failed to renew the certificate: {why}",
                    name.unwrap_or_default()
                )
            }));
        }
        match failed {
            true => Err((CrmExit::ERROR, lines.join("\n"))),
            false => Ok(lines.join("\n")),
        }
    }

    /// Returns a chunk of a member's part of the cluster report, or its progress.
    pub(super) async fn part(&self, request: PartRequest) -> Result<PartAnswer, Failure> {
        let id = self.member(&request.node)?;
        if id == self.me {
            return Ok(self.parts.answer(request.ask));
        }
        let answer = self.peers.ask(id, request.ask, ANSWER).await;
        answer.map_err(|why| (CrmExit::DISCONNECTED, why))
    }
}
