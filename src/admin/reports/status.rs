//! The status of the cluster, its nodes and its resources, as shown by `crm status`.

use std::collections::BTreeMap;

use serde::Serialize;

use super::cluster::{DaemonDetails, Path, Trial};
use super::load_balancer::{self, SpeakerStatus, VirtualServerStatus};
use crate::fencer::Delegate;
use crate::{
    access::Access,
    analysis::{
        problems,
        service::{Service, ServiceState, Services, decisive_service, services, services_of},
    },
    clock,
    failure::Failure,
    language::SecretMasker,
    ops::{
        cluster::{coordinator, quorate},
        config_history::{MoveRecord, move_constraints},
        facts::facts_of,
    },
    policy::{
        RscIdx,
        facts::{Facts, FailedOp, Node, ResourceKind},
    },
    show::{self, time::Time},
    terms::OcfExit,
};

/// The full status. Fields that only the daemon knows are `None` for a CIB file.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Status))]
pub struct StatusReport {
    /// The cluster's name.
    pub cluster: Option<String>,
    /// The DC's name.
    pub dc: Option<String>,
    /// Whether the cluster has quorum.
    pub quorate: bool,
    /// The Raft term.
    pub term: Option<u64>,
    /// The responding node.
    pub this_node: Option<String>,
    /// The CIB version: `ADMIN_EPOCH.EPOCH.NUM_UPDATES`.
    pub cib: String,
    /// When the report was made.
    pub time: Time,
    /// All nodes.
    pub nodes: Vec<NodeStatus>,
    /// The top-level resources.
    pub resources: Vec<ResourceStatus>,
    /// Failed resource operations.
    pub failures: Vec<FailedOperation>,
    /// Problems that need an operator's attention.
    #[serde(rename = "troubles")]
    pub problems: Vec<ClusterProblem>,
    /// Ids of the current voters.
    #[serde(rename = "votes")]
    pub voters: Option<Vec<u64>>,
    /// Network paths from the responding node to its peers.
    pub paths: Option<Vec<Path>>,
    /// Additional daemon status, which has no fixed schema.
    pub more: Option<DaemonDetails>,
    /// Move and ban constraints.
    pub moves: Vec<MoveConstraint>,
    /// The change that is awaiting confirmation.
    pub trial: Option<Trial>,
}

/// The status of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Node))]
pub struct NodeStatus {
    /// The node's id.
    pub id: String,
    /// The node's name.
    pub name: String,
    /// Whether it is online.
    pub online: bool,
    /// Whether the node's state is unknown. If it is, the node must be fenced.
    pub unclean: bool,
    /// Whether it is joining.
    pub pending: bool,
    /// Whether it is in standby.
    pub standby: bool,
    /// Whether it is in maintenance.
    pub maintenance: bool,
    /// Whether it is shutting down.
    pub shutdown: bool,
    /// Node attributes, except those that start with `#`. Secrets are masked.
    #[cfg_attr(feature = "openapi", schema(value_type = Object))]
    pub attributes: BTreeMap<String, String>,
    /// Number of resources that run on it.
    pub resources_running: u64,
    /// How the node is stopped before its resources are recovered.
    pub protection: Option<NodeProtection>,
}

/// The mechanism that ensures a lost node runs no resources.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Protection))]
pub struct NodeProtection {
    /// `fencing`, `watchdog`, `lease`, `nothing` or `unknown`.
    pub by: &'static str,
    /// Description of the mechanism.
    pub text: String,
    /// How the loss of the node was proven, if it is lost.
    pub proof: Option<LossProof>,
}

/// How the loss of a node was proven.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LossProof {
    /// The kind of proof.
    pub level: ProofLevel,
    /// The node that performed the fencing.
    pub by: Option<String>,
}

/// A kind of proof that a lost node runs no resources.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum ProofLevel {
    /// The node was powered off.
    Fenced,
    /// The node was reset by its watchdog.
    Watchdog,
    /// The node's run lease has expired, and the time allowed for stopping its resources has
    /// passed.
    Lease,
}

impl LossProof {
    /// Parses a recorded proof. Any value other than `lease` and `watchdog` is the name of the node
    /// that did the fencing.
    fn parse(proof: &str) -> Self {
        let (level, by) = match proof {
            "watchdog" => (ProofLevel::Watchdog, None),
            "lease" => (ProofLevel::Lease, None),
            other => (ProofLevel::Fenced, Some(Delegate::from(other).to_string())),
        };
        Self { level, by }
    }
}

/// The status of a resource.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Resource))]
pub struct ResourceStatus {
    /// The resource's id.
    pub id: String,
    /// `primitive`, `group`, `clone` or `bundle`.
    pub kind: &'static str,
    /// Whether the cluster manages it.
    pub managed: bool,
    /// Whether it has failed.
    pub failed: bool,
    /// Whether further actions on it are blocked.
    pub blocked: bool,
    /// Whether it is in maintenance.
    pub maintenance: bool,
    /// The configured target role.
    pub target_role: Option<String>,
    /// The state of the service that it provides. For a group, that of its least healthy member;
    /// for a clone instance, that of all instances together. Null if it is no longer configured.
    pub service_state: Option<ServiceState>,
    /// Whether that service should run and is unavailable, as during a start.
    pub service_down: bool,
    /// Its members, or its own state.
    #[serde(flatten)]
    pub details: ResourceDetails,
}

/// The part of a resource's status that depends on whether it has members.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = ResourceContent))]
#[serde(untagged)]
pub enum ResourceDetails {
    /// A group, clone or bundle.
    Collective {
        /// Its members or instances.
        #[cfg_attr(feature = "openapi", schema(no_recursion))]
        members: Vec<ResourceStatus>,
    },
    /// A resource without members.
    Primitive {
        /// The agent: `CLASS[:PROVIDER]:TYPE`.
        agent: String,
        /// The current role.
        role: String,
        /// Whether it is active on any node.
        active: bool,
        /// The nodes on which it is active.
        nodes: Vec<String>,
        /// The operation in progress.
        pending: Option<String>,
        /// Whether it was removed from the configuration.
        orphaned: bool,
        /// Present only for a virtual server.
        #[serde(skip_serializing_if = "Option::is_none")]
        virtual_server: Option<Vec<VirtualServerStatus>>,
        /// Present only for a VRRP speaker.
        #[serde(skip_serializing_if = "Option::is_none")]
        vrrp: Option<Vec<SpeakerStatus>>,
    },
}

/// A failed resource operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FailedOperation {
    /// The resource's id.
    pub resource: String,
    /// The node on which the operation ran.
    pub node: String,
    /// The operation key, such as `db_start_0`.
    pub operation: String,
    /// The agent's OCF exit code.
    pub rc: i32,
    /// Description of the exit code.
    pub rc_text: String,
    /// The execution status, as an integer code.
    pub status: i32,
}

/// A problem that needs an operator's attention.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterProblem {
    /// The affected object: `node n1`, `resource db` or `cluster`.
    pub what: String,
    /// Description of the problem.
    pub why: String,
    /// Command that shows details or fixes the problem.
    pub look: String,
}

/// A move or ban constraint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = Move))]
pub struct MoveConstraint {
    /// The constraint's id.
    pub id: String,
    /// The resource's id.
    pub resource: String,
    /// The node, if specified.
    pub node: Option<String>,
    /// Whether it is a ban rather than a move.
    pub ban: bool,
    /// The role to which it is limited.
    pub role: Option<String>,
    /// When it expires.
    pub until: Option<Time>,
    /// Seconds until it expires.
    pub remaining_s: Option<i64>,
    /// The user who created it.
    pub by: Option<String>,
    /// When it was created.
    pub since: Option<Time>,
}

/// Builds the status report.
pub fn build(access: &mut dyn Access) -> Result<StatusReport, Failure> {
    let (cib, cluster) = access.whole()?;
    let cluster = cluster.as_ref();
    let moves = move_constraints(access, &cib);
    let facts = &facts_of(&cib);
    let protections = show::protections(&cib, facts);
    let problems = problems::find_problems(&cib, facts, cluster);
    let this_node = cluster.and_then(|it| it.members.iter().find(|member| member.id == it.me));
    let services = &services(&cib, facts, cluster);
    let version = cib.version();
    let now_s = clock::wall_s();
    Ok(StatusReport {
        cluster: cluster.map(|cluster| cluster.name.clone()),
        dc: coordinator(&cib, facts, cluster).map(|(name, _)| name),
        quorate: quorate(&cib, cluster),
        term: cluster.map(|cluster| cluster.term.0),
        this_node: this_node.map(|member| member.name.to_string()),
        cib: format!(
            "{}.{}.{}",
            version.admin_epoch, version.epoch, version.num_updates
        ),
        time: Time::from_seconds(now_s),
        nodes: facts
            .nodes
            .iter()
            .map(|it| node(it, &protections))
            .collect(),
        resources: facts
            .top
            .iter()
            .map(|rsc| resource(facts, *rsc, services))
            .collect(),
        failures: facts
            .failed_ops
            .iter()
            .map(|op| failed_operation(facts, op))
            .collect(),
        problems: problems.into_iter().map(problem).collect(),
        voters: cluster.and_then(|cluster| {
            Some(
                cluster
                    .more
                    .voters
                    .as_ref()?
                    .iter()
                    .map(|it| it.0.into())
                    .collect(),
            )
        }),
        paths: cluster.map(|cluster| cluster.links.iter().cloned().map(Path::from).collect()),
        more: cluster.map(|cluster| serde_json::json!(cluster.more).into()),
        moves: moves.iter().map(|it| move_constraint(it, now_s)).collect(),
        trial: cluster
            .and_then(|cluster| cluster.trial.clone())
            .map(Trial::from),
    })
}

fn node(node: &Node, protections: &[show::Protection]) -> NodeStatus {
    let protection = protections.iter().find(|it| it.node == node.name.as_str());
    let (attributes, secrets) = (node.attributes.iter(), SecretMasker::default());
    NodeStatus {
        id: node.id.to_string(),
        name: node.name.to_string(),
        online: node.online,
        unclean: node.unclean,
        pending: node.pending,
        standby: node.standby,
        maintenance: node.maintenance,
        shutdown: node.shutdown,
        attributes: attributes
            .filter(|(name, _)| !name.starts_with('#'))
            .map(|(name, value)| (name.to_owned(), secrets.shown(name, value).to_owned()))
            .collect(),
        resources_running: node.running.len() as u64,
        protection: protection.map(|it| NodeProtection {
            by: it.by.as_str(),
            text: it.text.clone(),
            proof: it.proof.as_deref().map(LossProof::parse),
        }),
    }
}

fn resource(facts: &Facts, rsc: RscIdx, services: &Services) -> ResourceStatus {
    let service = decisive_service(&services_of(facts, rsc, services));
    let it = &facts.rscs[rsc];
    ResourceStatus {
        id: it.id.to_string(),
        kind: match it.kind {
            ResourceKind::Primitive => "primitive",
            ResourceKind::Group(_) => "group",
            ResourceKind::Clone(_) => "clone",
            ResourceKind::Bundle(_) => "bundle",
        },
        managed: it.flags.managed,
        failed: it.flags.failed,
        blocked: it.flags.blocked,
        maintenance: it.flags.maintenance,
        target_role: it.target_role.map(|role| role.to_string()),
        service_state: service.map(|it| it.state),
        service_down: service.is_some_and(Service::is_down),
        details: resource_details(facts, rsc, services),
    }
}

fn resource_details(facts: &Facts, rsc: RscIdx, services: &Services) -> ResourceDetails {
    let it = &facts.rscs[rsc];
    if !it.children.is_empty() {
        let members = it
            .children
            .iter()
            .map(|child| resource(facts, *child, services));
        return ResourceDetails::Collective {
            members: members.collect(),
        };
    }
    let nodes = it.active.iter();
    ResourceDetails::Primitive {
        agent: match &it.agent.provider {
            Some(provider) => format!("{}:{provider}:{}", it.agent.class, it.agent.kind),
            None => format!("{}:{}", it.agent.class, it.agent.kind),
        },
        role: show::shown_role(facts, rsc).to_string(),
        active: !it.active.is_empty(),
        nodes: nodes
            .map(|node| facts.nodes[*node].name.to_string())
            .collect(),
        pending: it.pending.as_ref().map(|pending| pending.task.to_string()),
        orphaned: it.flags.removed,
        virtual_server: load_balancer::virtual_servers(facts, rsc),
        vrrp: load_balancer::speakers(facts, rsc),
    }
}

fn failed_operation(facts: &Facts, op: &FailedOp) -> FailedOperation {
    FailedOperation {
        resource: facts.rscs[op.rsc].id.to_string(),
        node: facts.nodes[op.node].name.to_string(),
        operation: op.key.to_string(),
        rc: op.rc,
        rc_text: OcfExit(op.rc).text().to_owned(),
        status: op.status,
    }
}

fn problem(problem: problems::ClusterProblem) -> ClusterProblem {
    ClusterProblem {
        what: problem.what.into(),
        why: problem.why,
        look: problem.look,
    }
}

fn move_constraint(constraint: &MoveRecord, now_s: i64) -> MoveConstraint {
    let it = &constraint.what;
    MoveConstraint {
        id: it.id.clone(),
        resource: it.rsc.clone(),
        node: it.node.clone(),
        ban: it.ban,
        role: it.role.clone(),
        until: it.until_s.map(Time::from_seconds),
        remaining_s: it.until_s.map(|end| (end - now_s).max(0)),
        by: constraint.by.clone(),
        since: constraint.since_s.map(Time::from_seconds),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn proof_has_a_level_and_an_optional_node() {
        let proof = |text: &str| json!(LossProof::parse(text));
        assert_eq!(proof("host1"), json!({"level": "fenced", "by": "host1"}));
        assert_eq!(proof("lease"), json!({"level": "lease", "by": null}));
    }
}
