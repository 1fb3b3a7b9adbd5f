//! Dashboard summary: one row per node and per top-level resource.

use std::collections::BTreeSet;

use super::{
    problems::{ClusterProblem, find_problems},
    quorum::VoterAvailability,
    service::{ServiceState, Services, decisive_service, services, services_of},
};
use crate::{
    cib::Cib,
    language::SecretMasker,
    ops::{cluster::coordinator, facts::facts_of},
    policy::{
        NodeIdx, RscIdx,
        facts::{Facts, ResourceKind},
    },
    rpc::ClusterStatus,
    show::{self, Protection},
    terms::Role,
};

/// Health of a resource or node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DashboardHealth {
    /// Needs immediate attention.
    Bad,
    /// Degraded.
    Warn,
    /// Health cannot be determined, because the local node has no quorum.
    Unsure,
    /// Healthy.
    Ok,
    /// Intentionally out of service.
    Meant,
}

/// State of a resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DashboardResourceState {
    /// State cannot be determined, because the local node has no quorum.
    Unknown,
    /// Running, but no longer configured.
    Removed,
    /// Starting.
    Starts,
    /// Stopping.
    Stopping,
    /// Not running, and recovery cannot proceed.
    Blocked,
    /// Not running.
    Down,
    /// The named member primitive is not running.
    PartDown(String),
    /// An IP address that is configured, but silent.
    Suspended,
    /// Meant for one node, but active on several.
    MultiplyActive,
    /// Running, with a recorded failure.
    Failed,
    /// Running.
    Runs,
    /// Unmanaged and running.
    RunsAlone,
    /// Unmanaged and not running.
    LeftAlone,
    /// Stopped by the operator.
    Told,
    /// Waiting for a ticket.
    Waits,
}

/// Type of a resource: its agent, or the kind of collective.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DashboardResourceType {
    /// A primitive, with its agent's class, provider and type.
    Agent(String),
    /// A group, with its member count.
    Group(usize),
    /// A clone of the given agent.
    Clone(String),
    /// A promotable clone of the given agent.
    Promotable(String),
    /// A bundle.
    Bundle,
}

/// Role of a resource on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DashboardRole {
    /// The resource is not promotable.
    Same,
    /// Promoted.
    Leads,
    /// Unpromoted.
    Follows,
}

/// State of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DashboardNodeState {
    /// Offline and not proven to be down.
    Lost,
    /// Online, but must be fenced.
    Unclean,
    /// Offline.
    Gone,
    /// Joining.
    Joins,
    /// In standby because of a failure.
    Failed,
    /// Shutting down.
    Leaves,
    /// Put in standby by the operator.
    Standby,
    /// In maintenance mode.
    Maintenance,
    /// Online.
    There,
}

/// A resource, including its members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourceRow {
    /// Resource ID.
    pub id: String,
    /// Primitive, group, clone or bundle.
    pub kind: DashboardResourceType,
    /// Overall health of the resource.
    pub mood: DashboardHealth,
    /// Current state.
    pub state: DashboardResourceState,
    /// Nodes on which the resource is active, with its role on each.
    pub on: Vec<(String, DashboardRole)>,
    /// Members of a group.
    pub members: Vec<ResourceRow>,
    /// Configured ids of the primitives it contains.
    pub parts: BTreeSet<String>,
    /// Whether it consists only of fence devices.
    pub fences: bool,
}

/// A node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeRow {
    /// Node name.
    pub name: String,
    /// Overall health of the node.
    pub mood: DashboardHealth,
    /// Membership state.
    pub state: DashboardNodeState,
    /// Number of primitives running on the node.
    pub(crate) running_count: usize,
    /// How the node is fenced before its resources are recovered; `None` for non-members.
    pub protection: Option<Protection>,
    /// Node attributes, with secrets masked.
    pub attributes: Vec<(String, String)>,
}

/// The complete dashboard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterDashboard {
    /// Top-level resources.
    pub resources: Vec<ResourceRow>,
    /// All nodes.
    pub nodes: Vec<NodeRow>,
    /// Problems that need an operator's attention.
    pub troubles: Vec<ClusterProblem>,
    /// In pair mode, the role and the peer of each instance.
    pub pair_roles: Option<Vec<String>>,
    /// Name of the DC, if there is one.
    pub dc: Option<String>,
    /// Number of voters present, and the total number of voters.
    pub votes: (usize, usize),
}

impl ClusterDashboard {
    /// Builds the dashboard from this node's view of the cluster.
    pub fn build(cib: &Cib, cluster: Option<&ClusterStatus>) -> Self {
        let facts = facts_of(cib);
        let services = services(cib, &facts, cluster);
        let top = facts.top.iter();
        let resources: Vec<ResourceRow> = top
            .map(|top| build_resource_row(&facts, *top, &services))
            .collect();
        let protections = show::protections(cib, &facts);
        let nodes = facts.node_order.iter();
        Self {
            resources,
            nodes: nodes
                .map(|node| build_node_row(&facts, *node, &protections))
                .collect(),
            pair_roles: super::pair::roles(cib, &facts),
            troubles: find_problems(cib, &facts, cluster),
            dc: coordinator(cib, &facts, cluster).map(|(name, _)| name),
            votes: VoterAvailability::from_status(cluster, &facts).online_and_total(),
        }
    }

    /// Returns the row of the resource with this id, including group members.
    pub fn find_row(&self, id: &str) -> Option<&ResourceRow> {
        let all = self.resources.iter();
        let mut all = all.flat_map(|row| std::iter::once(row).chain(&row.members));
        all.find(|row| row.id == id)
    }
}

fn build_resource_row(facts: &Facts, rsc: RscIdx, services: &Services) -> ResourceRow {
    let it = &facts.rscs[rsc];
    let members = match &it.kind {
        ResourceKind::Group(_) => {
            let members = it.children.iter();
            members
                .map(|item| build_resource_row(facts, *item, services))
                .collect()
        }
        _ => Vec::new(),
    };
    let leaves = match &it.kind {
        ResourceKind::Bundle(bundle) => bundle.replicas.iter().map(|item| item.container).collect(),
        _ => facts.leaves(rsc),
    };
    let (health, state) = health_and_state(facts, rsc, &leaves, services);
    let agent = |leaf: &RscIdx| {
        let agent = &facts.rscs[*leaf].agent;
        match &agent.provider {
            Some(provider) => format!("{}:{provider}:{}", agent.class, agent.kind),
            None => format!("{}:{}", agent.class, agent.kind),
        }
    };
    let agent_name = leaves.first().map(agent).unwrap_or_default();
    let kind = match &it.kind {
        ResourceKind::Primitive => DashboardResourceType::Agent(agent_name),
        ResourceKind::Group(_) => DashboardResourceType::Group(it.children.len()),
        ResourceKind::Clone(_) if it.flags.promotable => {
            DashboardResourceType::Promotable(agent_name)
        }
        ResourceKind::Clone(_) => DashboardResourceType::Clone(agent_name),
        ResourceKind::Bundle(_) => DashboardResourceType::Bundle,
    };
    let fences = |leaf: &RscIdx| &*facts.rscs[*leaf].agent.class == "stonith";
    ResourceRow {
        id: it.xml_id.to_string(),
        kind,
        mood: health,
        state,
        on: active_node_roles(facts, rsc, &leaves),
        parts: facts
            .leaves(rsc)
            .iter()
            .map(|leaf| facts.rscs[*leaf].xml_id.to_string())
            .collect(),
        fences: !leaves.is_empty() && leaves.iter().all(fences),
        members,
    }
}

/// Returns the health and state of a resource. Both are taken from its least healthy member.
fn health_and_state(
    facts: &Facts,
    rsc: RscIdx,
    leaves: &[RscIdx],
    services: &Services,
) -> (DashboardHealth, DashboardResourceState) {
    if facts.rscs[rsc].flags.removed {
        return (DashboardHealth::Warn, DashboardResourceState::Removed);
    }
    if leaves
        .iter()
        .any(|it| super::incidents::is_multiply_active(facts, *it))
    {
        return (DashboardHealth::Bad, DashboardResourceState::MultiplyActive);
    }
    let members = services_of(facts, rsc, services);
    let Some(worst) = decisive_service(&members) else {
        return (DashboardHealth::Meant, DashboardResourceState::Told);
    };
    let state = match worst.state {
        ServiceState::NoQuorum => DashboardResourceState::Unknown,
        ServiceState::Blocked => DashboardResourceState::Blocked,
        ServiceState::Failed | ServiceState::Down if members.iter().all(|it| it.id == worst.id) => {
            DashboardResourceState::Down
        }
        ServiceState::Failed | ServiceState::Down => {
            DashboardResourceState::PartDown(worst.id.clone())
        }
        ServiceState::Suspended => DashboardResourceState::Suspended,
        ServiceState::Stopping => DashboardResourceState::Stopping,
        ServiceState::Starting => DashboardResourceState::Starts,
        ServiceState::Degraded => DashboardResourceState::Failed,
        ServiceState::Running => DashboardResourceState::Runs,
        ServiceState::Unmanaged if members.iter().any(|it| it.is_available()) => {
            DashboardResourceState::RunsAlone
        }
        ServiceState::Unmanaged => DashboardResourceState::LeftAlone,
        ServiceState::Waiting => DashboardResourceState::Waits,
        ServiceState::Stopped => DashboardResourceState::Told,
    };
    let has_failure = |leaf: &RscIdx| facts.rscs[*leaf].flags.failed;
    let health = match worst.state {
        _ if worst.is_down() => DashboardHealth::Bad,
        ServiceState::NoQuorum => DashboardHealth::Unsure,
        ServiceState::Blocked | ServiceState::Degraded => DashboardHealth::Warn,
        _ if leaves.iter().any(has_failure) => DashboardHealth::Warn,
        _ if members.iter().any(|it| it.wanted) => DashboardHealth::Ok,
        _ => DashboardHealth::Meant,
    };
    (health, state)
}

/// Returns the nodes on which the resource is active, without duplicates.
fn active_node_roles(
    facts: &Facts,
    rsc: RscIdx,
    leaves: &[RscIdx],
) -> Vec<(String, DashboardRole)> {
    let promotable = facts.rscs[facts.top_of(rsc)].flags.promotable;
    let mut found: Vec<(String, DashboardRole)> = Vec::new();
    for node in facts.node_order.iter().copied() {
        let it = &facts.nodes[node];
        let mut primitives = leaves.iter().map(|leaf| &facts.rscs[*leaf]);
        let Some(leaf) = primitives.find(|leaf| leaf.active.contains(&node)) else {
            continue;
        };
        let role = match leaf.role {
            Role::Promoted if promotable => DashboardRole::Leads,
            _ if promotable => DashboardRole::Follows,
            _ => DashboardRole::Same,
        };
        if it.online && !it.unclean {
            found.push((it.name.to_string(), role));
        }
    }
    found
}

fn build_node_row(facts: &Facts, node: NodeIdx, protections: &[Protection]) -> NodeRow {
    let it = &facts.nodes[node];
    let (health, state) = if it.unclean && !it.online {
        (DashboardHealth::Bad, DashboardNodeState::Lost)
    } else if it.unclean {
        (DashboardHealth::Bad, DashboardNodeState::Unclean)
    } else if !it.online {
        (DashboardHealth::Bad, DashboardNodeState::Gone)
    } else if it.pending {
        (DashboardHealth::Warn, DashboardNodeState::Joins)
    } else if it.standby_on_fail {
        (DashboardHealth::Warn, DashboardNodeState::Failed)
    } else if it.shutdown {
        (DashboardHealth::Meant, DashboardNodeState::Leaves)
    } else if it.standby {
        (DashboardHealth::Meant, DashboardNodeState::Standby)
    } else if it.maintenance {
        (DashboardHealth::Meant, DashboardNodeState::Maintenance)
    } else {
        (DashboardHealth::Ok, DashboardNodeState::There)
    };
    let secrets = SecretMasker::default();
    let attributes = it.attributes.iter();
    let attributes = attributes.filter(|(name, _)| !name.starts_with('#'));
    let attribute =
        |(name, value): (&str, &str)| (name.to_owned(), secrets.shown(name, value).to_owned());
    let name = it.name.to_string();
    NodeRow {
        mood: health,
        state,
        running_count: it.running.len(),
        protection: protections.iter().find(|item| item.node == name).cloned(),
        attributes: attributes.map(attribute).collect(),
        name,
    }
}
