//! Resource cleanup: clears a resource's history on its nodes first, then in the CIB with a single
//! write.

use std::sync::atomic::Ordering;

use super::Service;
use crate::cib::status::node_state::{NodeIdentity, NodeState};
use crate::cib::status::{cleanup::resources_to_clean, record};
use crate::cib::{self, Cib, Command};
use crate::clock::wall_s;
use crate::executor;
use crate::outcome::{Failure, check_accepted, write_failure};
use crate::result_writer::cleanup_key;
use crate::rpc::{AdminResponse, PeerRequest};
use crate::terms::{CrmExit, NodeId, NodeName, RscId, Term};
use crate::{deliver, remote, result_writer};

impl Service {
    /// Clears failures or, with `refresh`, the whole history, so that the resource is probed again.
    pub(crate) async fn cleanup(
        &self,
        rsc: Option<&str>,
        node: Option<&str>,
        refresh: bool,
    ) -> Result<AdminResponse, Failure> {
        self.require_majority()?;
        let cib = self.local_cib();
        let remotes = remote::remote_node_hosts(&cib);
        let only_remote = node.and_then(|n| remotes.iter().find(|(name, _)| name.as_str() == n));
        let only = match only_remote {
            Some(_) => None,
            None => node.map(|n| self.resolve_member(n)).transpose()?,
        };
        if let Some(rsc) = rsc
            && !is_known(&cib, rsc)
        {
            return Err((
                CrmExit::NO_SUCH,
                format!("there is no resource `{rsc}`; `crm resource status` lists them"),
            ));
        }
        let term = Term(self.highest_term.load(Ordering::Acquire));
        let (mut commands, mut cleared) = (Vec::new(), 0);
        let to_clean = |identity: &NodeIdentity| {
            let mut resources = resources_to_clean(&cib, &identity.id, rsc, refresh);
            resources.retain(|it| node.is_some() || !is_locked_offline(&cib, identity, it));
            resources
        };
        for (id, name) in self.nodes() {
            if only.is_some_and(|o| o != id) || only_remote.is_some() {
                continue;
            }
            let identity = NodeIdentity::new(id, name.clone());
            for resource in to_clean(&identity) {
                cleared += 1;
                // Clear the node first, so that its state is gone before the resource is probed
                // again.
                self.clear_member_history(&cib, id, term, &resource).await;
                let cleaned = record::cleaned(&identity, &resource);
                commands.extend(result_writer::flatten_transactions(vec![cleaned]));
            }
        }
        for (name, host) in &remotes {
            if only.is_some() || only_remote.is_some_and(|(only, _)| only != name) {
                continue;
            }
            let identity = remote::status_location(name);
            for resource in to_clean(&identity) {
                cleared += 1;
                if let Some(host) = host {
                    self.clear_remote_history(&cib, host, name, term, &resource)
                        .await;
                }
                let cleaned = record::cleaned(&identity, &resource);
                commands.extend(result_writer::flatten_transactions(vec![cleaned]));
            }
        }
        if !commands.is_empty() {
            // Use one write for all nodes, so that the policy engine runs once.
            let command = with_origin(&self.name, Command::transaction(commands));
            check_accepted(&self.raft.propose(command).await.map_err(write_failure)?)?;
        }
        Ok(AdminResponse::Text(match cleared {
            0 => "nothing to clean up".into(),
            1 => "cleaned up 1 history".into(),
            n => format!("cleaned up {n} histories"),
        }))
    }

    /// Clears a resource's history on a remote node, through the member that holds its connection.
    async fn clear_remote_history(
        &self,
        cib: &Cib,
        host: &NodeName,
        remote: &NodeName,
        term: Term,
        rsc: &RscId,
    ) {
        let (rsc, key) = (rsc.clone(), cleanup_key());
        let command = executor::Command::Forget { term, rsc, key };
        if *host == self.name {
            self.remote_connections.send_command(remote, command).await;
            return;
        }
        if let Ok(host) = self.resolve_member(host.as_str()) {
            self.send_cleanup(cib, host, Some(remote.clone()), command);
        }
    }

    /// Clears a resource's history on a member. An offline node has no state to clear.
    async fn clear_member_history(&self, cib: &Cib, node: NodeId, term: Term, rsc: &RscId) {
        let (rsc, key) = (rsc.clone(), cleanup_key());
        let command = executor::Command::Forget { term, rsc, key };
        if node == self.me {
            self.executor
                .send(executor::Event::Command(Box::new(command)))
                .await;
            return;
        }
        self.send_cleanup(cib, node, None, command);
    }

    fn send_cleanup(
        &self,
        cib: &Cib,
        to: NodeId,
        remote: Option<NodeName>,
        command: executor::Command,
    ) {
        if let Some(life) = online_incarnation(cib, to) {
            let request = PeerRequest::Execute {
                life,
                command,
                remote,
            };
            deliver::send_once(&self.peers, to, request);
        }
    }

    fn nodes(&self) -> Vec<(NodeId, NodeName)> {
        let members = self.raft.local().members.clone();
        members
            .values()
            .filter(|m| m.role.runs_resources())
            .map(|m| (m.id, m.name.clone()))
            .collect()
    }
}

/// Returns the incarnation whose history the CIB holds, if the member is online. Unlike the failure
/// detector's view, it is known on every node.
pub(crate) fn online_incarnation(cib: &Cib, node: NodeId) -> Option<u64> {
    let state = cib.status()?.child_by_id("node_state", &node.to_string())?;
    let incarnation = state.get("incarnation")?.parse().ok();
    incarnation.filter(|_| NodeState::read(state).is_active())
}

/// Whether a resource has a shutdown lock on an offline node. Deleting that history ends the lock,
/// so it takes a command that names the node.
fn is_locked_offline(cib: &Cib, node: &NodeIdentity, rsc: &RscId) -> bool {
    let state = cib
        .status()
        .and_then(|it| it.child_by_id("node_state", &node.id));
    let lock = state
        .filter(|it| !NodeState::read(it).is_active())
        .and_then(|it| {
            let resources = it.descend(&["lrm", "lrm_resources"])?;
            resources
                .child_by_id("lrm_resource", rsc.as_str())?
                .get("shutdown-lock")
        });
    lock.is_some_and(|since| since != "0")
}

/// Whether a resource is configured or still has operation history.
fn is_known(cib: &Cib, rsc: &str) -> bool {
    let configured = cib.section("resources").and_then(|r| r.find_id(rsc));
    let states = cib.status().into_iter().flat_map(|s| s.children());
    let mut left = states
        .filter_map(|state| state.descend(&["lrm", "lrm_resources"]))
        .filter(|resources| resources.child_by_id("lrm_resource", rsc).is_some());
    configured.is_some() || left.next().is_some()
}

fn with_origin(name: &NodeName, command: Command) -> Command {
    let origin = cib::Origin {
        node: name.to_string(),
        client: "crm_resource".into(),
        ..cib::Origin::default()
    };
    command.from(origin).at(wall_s())
}
