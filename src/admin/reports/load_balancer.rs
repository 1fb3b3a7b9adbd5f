//! The state of virtual servers and VRRP speakers in the status report.

use serde::Serialize;

use crate::{
    balance::status::{Server, VirtualServerState},
    policy::{NodeIdx, RscIdx, facts::Facts},
    show::time::Time,
    show::virtual_server::{
        configured_servers, is_director, is_speaker, is_virtual_server, speaker_statuses,
        virtual_server_statuses, weights,
    },
    vrrp::status::SpeakerState,
};

/// A virtual server's state on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = VirtualServer))]
pub struct VirtualServerStatus {
    /// Its name, if the resource is a director.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The node's name.
    pub node: String,
    /// The data plane that forwards the traffic.
    pub plane: String,
    /// Whether enough real servers are up.
    pub quorum: bool,
    /// Total weight required for quorum.
    pub needed_weight: u32,
    /// Total effective weight of the real servers.
    pub weight: u64,
    /// Total configured weight of the real servers.
    pub configured_weight: u64,
    /// The real servers.
    pub servers: Vec<RealServerStatus>,
    /// Address of the sorry server.
    pub sorry_server: Option<String>,
    /// How the node's data plane deviates from the configuration.
    pub lacks: Vec<String>,
    /// A sysctl that is required for forwarding but disabled.
    pub switched_off: Option<String>,
    /// MAC address of another host that answers ARP requests for the virtual address.
    pub rival: Option<String>,
}

/// A real server behind a virtual server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = RealServer))]
pub struct RealServerStatus {
    /// Address and port.
    pub server: String,
    /// Whether its health checks pass.
    pub up: bool,
    /// Effective weight.
    pub weight: u32,
    /// Configured weight.
    pub configured_weight: u32,
    /// Whether it is drained.
    pub drained: bool,
    /// Number of open connections, if known.
    pub connections: Option<u32>,
    /// The health check that fails.
    pub check: Option<String>,
    /// Why that check fails.
    pub reason: Option<String>,
    /// When the real server went down.
    pub down_since: Option<Time>,
}

/// A VRRP speaker's state on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Speaker))]
pub struct SpeakerStatus {
    /// The node's name.
    pub node: String,
    /// The VRRP state.
    pub state: String,
    /// When it entered that state.
    pub since: Time,
    /// Description of the state.
    pub text: String,
    /// The speaker's priority.
    pub priority: u8,
    /// Address of the external master.
    pub master: Option<String>,
    /// The master's priority.
    pub master_priority: Option<u8>,
    /// MAC address of a host that holds the addresses without sending advertisements.
    pub mac: Option<String>,
    /// Advertisements that the speaker discards.
    pub dropped: Option<DroppedAdvertisements>,
}

/// VRRP advertisements that the speaker discarded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DroppedAdvertisements {
    /// The sender's address.
    pub from: String,
    /// Why they were discarded.
    pub reason: String,
}

/// Returns a virtual server's state on each node where it runs; `None` for other resources.
pub(super) fn virtual_servers(facts: &Facts, rsc: RscIdx) -> Option<Vec<VirtualServerStatus>> {
    is_virtual_server(&facts.rscs[rsc]).then(|| {
        configured_servers(facts, rsc)
            .iter()
            .flat_map(|it| {
                let name = is_director(&facts.rscs[rsc]).then_some(&it.name);
                on_active_nodes(
                    facts,
                    rsc,
                    virtual_server_statuses(facts, &it.name),
                    |node, state| virtual_server(name.cloned(), node, state),
                )
            })
            .collect()
    })
}

/// Returns a VRRP speaker's state on each node where it runs; `None` for other resources.
pub(super) fn speakers(facts: &Facts, rsc: RscIdx) -> Option<Vec<SpeakerStatus>> {
    is_speaker(&facts.rscs[rsc]).then(|| {
        on_active_nodes(
            facts,
            rsc,
            speaker_statuses(facts, facts.rscs[rsc].xml_id.as_str()),
            speaker,
        )
    })
}

/// Converts the states that the resource's active nodes publish.
fn on_active_nodes<S, R>(
    facts: &Facts,
    rsc: RscIdx,
    published: Vec<(NodeIdx, S)>,
    convert: impl Fn(String, S) -> R,
) -> Vec<R> {
    let rsc = &facts.rscs[rsc];
    published
        .into_iter()
        .filter(|(node, _)| rsc.active.contains(node))
        .map(|(node, state)| convert(facts.nodes[node].name.to_string(), state))
        .collect()
}

fn virtual_server(
    name: Option<String>,
    node: String,
    state: VirtualServerState,
) -> VirtualServerStatus {
    let (weight, configured_weight) = weights(&state);
    VirtualServerStatus {
        name,
        node,
        plane: state.plane,
        quorum: state.quorum,
        needed_weight: state.needs,
        weight,
        configured_weight,
        servers: state.servers.iter().map(real_server).collect(),
        sorry_server: state.sorry.map(|address| address.to_string()),
        lacks: state.lacks,
        switched_off: state.off,
        rival: state.rival,
    }
}

fn real_server(server: &Server) -> RealServerStatus {
    let failure = server.trouble.as_ref();
    RealServerStatus {
        server: server.at.to_string(),
        up: failure.is_none(),
        weight: server.weight,
        configured_weight: server.of,
        drained: server.drained,
        connections: server.connections,
        check: failure.map(|failure| failure.check.clone()),
        reason: failure.map(|failure| failure.why.clone()),
        down_since: failure.map(|failure| Time::from_seconds(failure.since_s)),
    }
}

fn speaker(node: String, state: SpeakerState) -> SpeakerStatus {
    SpeakerStatus {
        node,
        state: state.state,
        since: Time::from_seconds(state.since_s),
        text: state.text,
        priority: state.priority,
        master: state.master.map(|address| address.to_string()),
        master_priority: state.master_priority,
        mac: state.mac,
        dropped: state.refused.map(|refused| DroppedAdvertisements {
            from: refused.from.to_string(),
            reason: refused.why,
        }),
    }
}
