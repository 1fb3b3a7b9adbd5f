//! Client requests that target a specific member. This node handles them itself or forwards them.

use std::net::SocketAddr;
use std::time::Duration;

use super::Service;
use crate::addresses::{format_addresses, member_addresses};
use crate::outcome::{Failure, check_accepted, write_failure};
use crate::raft::{ClusterChange, Member, validate_node_addresses};
use crate::rpc::{PORT, ReportPartRequest, ReportPartResponse, parse_address};
use crate::terms::{CrmExit, NodeId};

/// Timeout for a report part request, to which a node responds immediately.
const REPORT_PART_TIMEOUT: Duration = Duration::from_secs(10);

impl Service {
    /// Implements `crm cluster set-address` and returns the message to print.
    pub(super) async fn set_addresses(
        &self,
        node: &str,
        args: &[String],
        force: bool,
    ) -> Result<String, Failure> {
        let id = self.resolve_member(node)?;
        let state = self.raft.local();
        let before = member_addresses(&state, id);
        let port = before.first().map_or(PORT, SocketAddr::port);
        let parsed = args.iter().map(|arg| parse_address(arg, port));
        let addresses = parsed
            .collect::<Result<Vec<_>, _>>()
            .map_err(|e| (e.exit(), e.to_string()))?;
        validate_node_addresses(&addresses).map_err(|why| (CrmExit::USAGE, why))?;
        let name = state.members.get(&id).map(|m: &Member| m.name.to_string());
        let name = name.unwrap_or_else(|| node.to_owned());
        let checked = match id == self.me {
            true => self.addresses.prepare(&addresses),
            false => self.request_listen_addresses(id, &addresses).await,
        };
        let is_unchecked = checked.is_err();
        match checked {
            Ok(()) => {}
            Err(why) if force => tracing::warn!(
                node = %name,
                error = %why,
                "setting the addresses of {name} despite a failed check (--force): {why}"
            ),
            Err(why) => {
                let message = format!(
                    "cannot assign these addresses to `{name}`: {why}; nothing was changed. \
                     Configure the addresses on the machine first. If the machine is down, use \
                     --force, and run `systole set-address` on it"
                );
                return Err((CrmExit::UNSATISFIED, message));
            }
        }
        let change = ClusterChange::SetAddresses {
            id,
            addresses: addresses.clone(),
        };
        check_accepted(&self.raft.change(change).await.map_err(write_failure)?)?;
        let at = format_addresses(&addresses);
        Ok(match is_unchecked {
            true => format!(
                "{name} is now expected at {at}: run `systole set-address` on it before \
                 starting its daemon"
            ),
            false => format!("{name} listens on {at}"),
        })
    }

    async fn request_listen_addresses(
        &self,
        id: NodeId,
        addresses: &[SocketAddr],
    ) -> Result<(), String> {
        let timeout = Duration::from_secs(5);
        self.peers.call_named(id, addresses.to_vec(), timeout).await
    }

    /// Implements `crm cluster rotate-certificate`.
    pub(super) async fn rotate_certificate(
        &self,
        node: Option<&str>,
        all: bool,
        authority: bool,
    ) -> Result<String, Failure> {
        if authority {
            return self.certificates.replace_authority().await;
        }
        let state = self.raft.local();
        let targets: Vec<NodeId> = match (node, all) {
            (_, true) => state.members.keys().copied().collect(),
            (Some(node), false) => vec![self.resolve_member(node)?],
            (None, false) => vec![self.me],
        };
        let (mut lines, mut failed) = (Vec::new(), false);
        // Renew sequentially, so that a failure affects only one node at a time.
        for id in targets {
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

    /// Returns a chunk of a member's part of the cluster report. If the member is still collecting
    /// that part, returns the progress instead.
    pub(super) async fn report_part(
        &self,
        request: ReportPartRequest,
    ) -> Result<ReportPartResponse, Failure> {
        let id = self.resolve_member(&request.node)?;
        if id == self.me {
            return Ok(self.report_parts.handle_request(request.ask));
        }
        let response = self
            .peers
            .call_named(id, request.ask, REPORT_PART_TIMEOUT)
            .await;
        response.map_err(|why| (CrmExit::DISCONNECTED, why))
    }
}
