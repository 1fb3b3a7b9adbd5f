//! Dashboard summary: one row per node and per top-level resource.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    problems::{Trouble, told_to_stop, troubles},
    quorum::Votes,
    service::{Service, services},
};
use crate::{
    cib::Cib,
    language::secret::{MASK, Secrets},
    ops::facts::facts_of,
    policy::{
        NodeIdx, RscIdx,
        facts::{Facts, Kind},
    },
    rpc::ClusterStatus,
    show::{self, Protection},
    terms::Role,
};

/// Health of a resource or node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mood {
    /// Needs immediate attention.
    Bad,
    /// Degraded.
    Warn,
    /// Unknown to this node.
    Unsure,
    /// Healthy.
    Ok,
    /// Intentionally out of service.
    Meant,
}

/// State of a resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum State {
    /// Unknown to this node.
    Unknown,
    /// Running, but no longer configured.
    Removed,
    /// Starting.
    Starts,
    /// Not running.
    Down,
    /// The named member primitive is not running.
    PartDown(String),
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
pub enum Make {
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
pub enum Part {
    /// The resource is not promotable.
    Same,
    /// Promoted.
    Leads,
    /// Unpromoted.
    Follows,
}

/// State of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Place {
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
pub struct Row {
    /// Resource ID.
    pub id: String,
    /// Primitive, group, clone or bundle.
    pub kind: Make,
    /// Overall health.
    pub mood: Mood,
    /// Current state.
    pub state: State,
    /// Nodes on which the resource is active, with its role on each.
    pub on: Vec<(String, Part)>,
    /// Members of a group.
    pub members: Vec<Row>,
    /// Configured ids of the primitives it contains.
    pub parts: BTreeSet<String>,
    /// Whether it consists only of fence devices.
    pub fences: bool,
}

/// A node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Machine {
    /// Node name.
    pub name: String,
    /// Overall health.
    pub mood: Mood,
    /// Membership state.
    pub state: Place,
    /// Number of primitives running on the node.
    pub(crate) runs: usize,
    /// How the node is fenced before its resources are recovered; `None` for non-members.
    pub protection: Option<Protection>,
    /// Node attributes, with secrets masked.
    pub attributes: Vec<(String, String)>,
}

/// The complete dashboard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Board {
    /// Top-level resources.
    pub resources: Vec<Row>,
    /// All nodes.
    pub nodes: Vec<Machine>,
    /// Problems that need an operator's attention.
    pub troubles: Vec<Trouble>,
    /// Number of voters present, and the total number of voters.
    pub votes: (usize, usize),
}

impl Board {
    /// Builds the dashboard from this node's view of the cluster.
    pub fn of(cib: &Cib, cluster: Option<&ClusterStatus>) -> Self {
        let facts = facts_of(cib);
        let (services, _) = services(cib, &facts);
        let top = facts.top.iter();
        let mut resources: Vec<Row> = top.map(|top| row(&facts, *top, &services)).collect();
        if cluster.is_some_and(|cluster| !cluster.quorate) {
            // Without quorum, this node's view of the other nodes may be stale.
            for row in &mut resources {
                forget(row);
            }
        }
        let protections = show::protections(cib, &facts);
        let nodes = facts.node_order.iter();
        Self {
            resources,
            nodes: nodes.map(|at| machine(&facts, *at, &protections)).collect(),
            troubles: troubles(cib, &facts, cluster),
            votes: Votes::of(cluster, &facts).there(),
        }
    }

    /// Returns the row of the resource with this id, including group members.
    pub fn row(&self, id: &str) -> Option<&Row> {
        let all = self.resources.iter();
        let mut all = all.flat_map(|row| std::iter::once(row).chain(&row.members));
        all.find(|row| row.id == id)
    }
}

fn forget(row: &mut Row) {
    (row.mood, row.state) = (Mood::Unsure, State::Unknown);
    row.members.iter_mut().for_each(forget);
}

fn row(facts: &Facts, rsc: RscIdx, services: &BTreeMap<String, Service>) -> Row {
    let it = &facts.rscs[rsc];
    let members = match &it.kind {
        Kind::Group(_) => {
            let members = it.children.iter();
            members.map(|one| row(facts, *one, services)).collect()
        }
        _ => Vec::new(),
    };
    let leaves = match &it.kind {
        Kind::Bundle(bundle) => bundle.replicas.iter().map(|one| one.container).collect(),
        _ => facts.leaves(rsc),
    };
    let (mood, state) = fares(facts, rsc, &leaves, services);
    let agent = |leaf: &RscIdx| {
        let agent = &facts.rscs[*leaf].agent;
        match &agent.provider {
            Some(provider) => format!("{}:{provider}:{}", agent.class, agent.kind),
            None => format!("{}:{}", agent.class, agent.kind),
        }
    };
    let of = leaves.first().map(agent).unwrap_or_default();
    let kind = match &it.kind {
        Kind::Primitive => Make::Agent(of),
        Kind::Group(_) => Make::Group(it.children.len()),
        Kind::Clone(_) if it.flags.promotable => Make::Promotable(of),
        Kind::Clone(_) => Make::Clone(of),
        Kind::Bundle(_) => Make::Bundle,
    };
    let fences = |leaf: &RscIdx| &*facts.rscs[*leaf].agent.class == "stonith";
    Row {
        id: it.xml_id.to_string(),
        kind,
        mood,
        state,
        on: places(facts, rsc, &leaves),
        parts: facts
            .leaves(rsc)
            .iter()
            .map(|leaf| facts.rscs[*leaf].xml_id.to_string())
            .collect(),
        fences: !leaves.is_empty() && leaves.iter().all(fences),
        members,
    }
}

/// Returns the health and state of a resource, which are those of its worst member.
fn fares(
    facts: &Facts,
    rsc: RscIdx,
    leaves: &[RscIdx],
    services: &BTreeMap<String, Service>,
) -> (Mood, State) {
    if facts.rscs[rsc].flags.removed {
        return (Mood::Warn, State::Removed);
    }
    let id_of = |leaf: &RscIdx| match facts.rscs[rsc].kind {
        Kind::Bundle(_) => facts.rscs[rsc].xml_id.as_str(),
        _ => facts.rscs[*leaf].xml_id.as_str(),
    };
    let service = |leaf: &RscIdx| services.get(id_of(leaf));
    let away = |leaf: &&RscIdx| service(leaf).is_some_and(|it| it.wanted && !it.runs);
    let failed = |leaf: &RscIdx| {
        let flags = &facts.rscs[*leaf].flags;
        flags.failed || flags.blocked
    };
    if let Some(first) = leaves.iter().find(away) {
        let alike = || leaves.iter().filter(|leaf| id_of(leaf) == id_of(first));
        let begins = alike().any(|leaf| facts.rscs[*leaf].pending.is_some());
        if begins && !alike().any(failed) {
            return (Mood::Warn, State::Starts);
        }
        let whole = leaves.iter().all(|leaf| id_of(leaf) == id_of(first));
        return match whole {
            true => (Mood::Bad, State::Down),
            false => (Mood::Bad, State::PartDown(id_of(first).to_owned())),
        };
    }
    if leaves.iter().any(failed) {
        return (Mood::Warn, State::Failed);
    }
    if leaves.iter().filter_map(service).any(|it| it.wanted) {
        return (Mood::Ok, State::Runs);
    }
    let runs = leaves.iter().filter_map(service).any(|it| it.runs);
    let managed = leaves.iter().all(|leaf| facts.rscs[*leaf].flags.managed);
    let state = match (managed, runs) {
        (false, true) => State::RunsAlone,
        (false, false) => State::LeftAlone,
        (true, _) if leaves.iter().any(|leaf| told_to_stop(facts, *leaf)) => State::Told,
        (true, _) => State::Waits,
    };
    (Mood::Meant, state)
}

/// Returns the nodes on which the resource is active, without duplicates.
fn places(facts: &Facts, rsc: RscIdx, leaves: &[RscIdx]) -> Vec<(String, Part)> {
    let promotable = facts.rscs[facts.top_of(rsc)].flags.promotable;
    let mut found: Vec<(String, Part)> = Vec::new();
    for node in facts.node_order.iter().copied() {
        let it = &facts.nodes[node];
        let mut here = leaves.iter().map(|leaf| &facts.rscs[*leaf]);
        let Some(leaf) = here.find(|leaf| leaf.active.contains(&node)) else {
            continue;
        };
        let does = match leaf.role {
            Role::Promoted if promotable => Part::Leads,
            _ if promotable => Part::Follows,
            _ => Part::Same,
        };
        if it.online && !it.unclean {
            found.push((it.name.to_string(), does));
        }
    }
    found
}

fn machine(facts: &Facts, at: NodeIdx, protections: &[Protection]) -> Machine {
    let it = &facts.nodes[at];
    let (mood, state) = if it.unclean && !it.online {
        (Mood::Bad, Place::Lost)
    } else if it.unclean {
        (Mood::Bad, Place::Unclean)
    } else if !it.online {
        (Mood::Bad, Place::Gone)
    } else if it.pending {
        (Mood::Warn, Place::Joins)
    } else if it.standby_on_fail {
        (Mood::Warn, Place::Failed)
    } else if it.shutdown {
        (Mood::Meant, Place::Leaves)
    } else if it.standby {
        (Mood::Meant, Place::Standby)
    } else if it.maintenance {
        (Mood::Meant, Place::Maintenance)
    } else {
        (Mood::Ok, Place::There)
    };
    let secrets = Secrets::default();
    let attributes = it.attributes.iter();
    let attributes = attributes.filter(|(name, _)| !name.starts_with('#'));
    let attribute = |(name, value): (&str, &str)| {
        let value = if secrets.are(name) { MASK } else { value };
        (name.to_owned(), value.to_owned())
    };
    let name = it.name.to_string();
    Machine {
        mood,
        state,
        runs: it.running.len(),
        protection: protections.iter().find(|one| one.node == name).cloned(),
        attributes: attributes.map(attribute).collect(),
        name,
    }
}
