//! The per-node status of virtual servers and VRRP speakers, for callers that do not depend on the
//! policy engine.

use std::net::SocketAddr;

use super::virtual_server::{
    ConfiguredServer, configured_servers, is_speaker, is_virtual_server, speaker_statuses,
    virtual_server_statuses,
};
use crate::{
    balance::status::VirtualServerState,
    policy::{
        NodeIdx, RscIdx,
        facts::{Facts, NodeKind},
    },
    vrrp::status::SpeakerState,
};

/// A resource and its status on each node where it can run.
pub struct PerNodeStatus<T> {
    pub id: String,
    pub nodes: Vec<(String, Option<T>)>,
}

/// The selected virtual servers and speakers.
#[derive(Default)]
pub struct LoadBalancerStates {
    /// The virtual servers, each with the real servers that are configured or reported by a node.
    pub virtual_servers: Vec<(PerNodeStatus<VirtualServerState>, Vec<SocketAddr>)>,
    pub speakers: Vec<PerNodeStatus<SpeakerState>>,
    pub now_s: i64,
}

impl LoadBalancerStates {
    /// Collects the states of the whole cluster.
    pub fn all(facts: &Facts) -> Self {
        Self::collect(facts, facts.rscs.indexes())
    }

    /// Collects the states of a resource's primitives.
    pub fn within(facts: &Facts, rsc: RscIdx) -> Self {
        Self::collect(facts, facts.leaves(rsc).into_iter())
    }

    fn collect(facts: &Facts, rscs: impl Iterator<Item = RscIdx>) -> Self {
        let mut found = Self {
            now_s: facts.now_s,
            ..Self::default()
        };
        let mut seen: Vec<&str> = Vec::new();
        for rsc in rscs {
            let it = &facts.rscs[rsc];
            let id = it.xml_id.as_str();
            let (is_balancer, is_vrrp) = (is_virtual_server(it), is_speaker(it));
            // Report the instances of a clone once.
            if !(is_balancer || is_vrrp) || seen.contains(&id) {
                continue;
            }
            seen.push(id);
            if is_balancer {
                for server in configured_servers(facts, rsc) {
                    let all = virtual_server_statuses(facts, &server.name);
                    let servers = servers(&server, &all);
                    let status = PerNodeStatus {
                        id: server.name,
                        ..status_on_active_nodes(facts, id, all)
                    };
                    found.virtual_servers.push((status, servers));
                }
            } else {
                found.speakers.push(status_on_active_nodes(
                    facts,
                    id,
                    speaker_statuses(facts, id),
                ));
            }
        }
        found
    }
}

/// Returns the status on each cluster node and remote node. The status is `None` on nodes where no
/// instance runs. The status attribute is ignored there, because it can remain after the instance
/// has stopped.
fn status_on_active_nodes<T>(
    facts: &Facts,
    id: &str,
    mut all: Vec<(NodeIdx, T)>,
) -> PerNodeStatus<T> {
    let runs_on = |node: &NodeIdx| {
        let running = &facts.nodes[*node].running;
        let mut running = running.iter();
        running.any(|rsc| facts.rscs[*rsc].xml_id.as_str() == id)
    };
    all.retain(|(node, _)| runs_on(node));
    let nodes = facts.node_order.iter().copied();
    let nodes =
        nodes.filter(|node| matches!(facts.node_kind(*node), NodeKind::Cluster | NodeKind::Remote));
    let nodes = nodes.map(|node| {
        let own = all.iter().position(|(of, _)| *of == node);
        let name = facts.nodes[node].name.to_string();
        (name, own.map(|at| all.swap_remove(at).1))
    });
    PerNodeStatus {
        id: id.to_owned(),
        nodes: nodes.collect(),
    }
}

fn servers(server: &ConfiguredServer, all: &[(NodeIdx, VirtualServerState)]) -> Vec<SocketAddr> {
    let service = server.parse();
    let configured = service.iter().flat_map(|service| &service.servers);
    let mut servers: Vec<SocketAddr> = configured.map(|real| real.address).collect();
    // Add the servers that nodes report: a rule may give some nodes a different server list.
    let reported = all.iter().flat_map(|(_, status)| &status.servers);
    servers.extend(reported.map(|server| server.at));
    servers.sort();
    servers.dedup();
    servers
}
