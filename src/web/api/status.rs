//! API endpoints for the status of the cluster, its nodes and its resources.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use axum::http::StatusCode;
use serde::Serialize;

use super::formats::{DaemonDetails, Time, Trial, convert_all};
use super::load_balancer::{Speaker, VirtualServer};
use super::problem::Problem;
use super::request::{ApiRequest, ApiResponse, SnapshotAccess};
use crate::rpc::{CertificateSummary, ClusterStatus, PathState, PathStatus};
use systole_admin::access::Access as _;
use systole_admin::analysis::explain::types::ResourceExplanation;
use systole_admin::analysis::service::ServiceState;
use systole_admin::ops::cluster::cluster_status;
use systole_admin::ops::{node::unknown_node_error, resource::unknown_resource_error};
use systole_admin::reports::explain;
use systole_admin::reports::status::{
    self, ClusterProblem, FailedOperation, LossProof, MoveConstraint, NodeProtection, NodeStatus,
    ResourceDetails, ResourceStatus, StatusReport,
};
use systole_admin::show::json_fields::{self, TimeFormat};
use systole_protocol::raft;

/// Full cluster status, as printed by `crm status --json`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Status {
    cluster: Option<String>,
    dc: Option<String>,
    quorate: bool,
    term: Option<u64>,
    this_node: Option<String>,
    cib: String,
    time: Time,
    nodes: Vec<Node>,
    resources: Vec<Resource>,
    failures: Vec<FailedOperation>,
    /// Problems that need an operator's attention.
    troubles: Vec<ClusterProblem>,
    /// Node ids of the voters.
    votes: Option<Vec<u64>>,
    paths: Option<Vec<Path>>,
    more: Option<DaemonDetails>,
    pub(super) moves: Vec<Move>,
    pub(super) trial: Option<Trial>,
}

impl From<StatusReport> for Status {
    fn from(report: StatusReport) -> Self {
        Self {
            cluster: report.cluster,
            dc: report.dc,
            quorate: report.quorate,
            term: report.term,
            this_node: report.this_node,
            cib: report.cib,
            time: Time::from_seconds(report.time_s),
            nodes: convert_all(report.nodes),
            resources: convert_all(report.resources),
            failures: report.failures,
            troubles: report.problems,
            votes: report.voters,
            paths: report.paths.map(convert_all),
            more: report.more.map(|mut more| {
                // Add the RFC 3339 time fields of `crm --json`; API responses of earlier releases
                // include them too.
                json_fields::add_normalized_fields(&mut more);
                DaemonDetails::from(more)
            }),
            moves: convert_all(report.moves),
            trial: report.trial.map(Trial::from),
        }
    }
}

/// A node.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Node {
    id: String,
    name: String,
    online: bool,
    unclean: bool,
    pending: bool,
    standby: bool,
    maintenance: bool,
    shutdown: bool,
    #[cfg_attr(test, schema(value_type = Object))]
    attributes: BTreeMap<String, String>,
    resources_running: u64,
    protection: Option<Protection>,
}

impl From<NodeStatus> for Node {
    fn from(node: NodeStatus) -> Self {
        Self {
            id: node.id,
            name: node.name,
            online: node.online,
            unclean: node.unclean,
            pending: node.pending,
            standby: node.standby,
            maintenance: node.maintenance,
            shutdown: node.shutdown,
            attributes: node.attributes,
            resources_running: node.resources_running,
            protection: node.protection.map(Protection::from),
        }
    }
}

/// The mechanism that ensures a lost node runs no resources.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Protection {
    by: &'static str,
    text: String,
    proof: Option<LossProof>,
}

impl From<NodeProtection> for Protection {
    fn from(protection: NodeProtection) -> Self {
        Self {
            by: protection.by,
            text: protection.text,
            proof: protection.proven,
        }
    }
}

/// A resource: either a collective with members, or a primitive with an agent.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Resource {
    id: String,
    kind: &'static str,
    managed: bool,
    failed: bool,
    blocked: bool,
    maintenance: bool,
    target_role: Option<String>,
    /// The state of the service that it provides. For a group, that of its least healthy member;
    /// for a clone instance, that of all instances together. Null if it is no longer configured.
    service_state: Option<ServiceState>,
    /// Whether that service should run and is unavailable, as during a start.
    service_down: bool,
    #[serde(flatten)]
    content: ResourceContent,
}

impl From<ResourceStatus> for Resource {
    fn from(resource: ResourceStatus) -> Self {
        Self {
            id: resource.id,
            kind: resource.kind,
            managed: resource.managed,
            failed: resource.failed,
            blocked: resource.blocked,
            maintenance: resource.maintenance,
            target_role: resource.target_role,
            service_state: resource.service_state,
            service_down: resource.service_down,
            content: resource.details.into(),
        }
    }
}

/// The fields that only a collective resource or only a primitive has.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(untagged)]
enum ResourceContent {
    Collective {
        #[cfg_attr(test, schema(no_recursion))]
        members: Vec<Resource>,
    },
    Primitive {
        agent: String,
        role: String,
        active: bool,
        nodes: Vec<String>,
        pending: Option<String>,
        orphaned: bool,
        /// Present only for a virtual server.
        #[serde(skip_serializing_if = "Option::is_none")]
        virtual_server: Option<Vec<VirtualServer>>,
        /// Present only for a VRRP speaker.
        #[serde(skip_serializing_if = "Option::is_none")]
        vrrp: Option<Vec<Speaker>>,
    },
}

impl From<ResourceDetails> for ResourceContent {
    fn from(details: ResourceDetails) -> Self {
        match details {
            ResourceDetails::Collective { members } => Self::Collective {
                members: convert_all(members),
            },
            ResourceDetails::Primitive {
                agent,
                role,
                active,
                nodes,
                pending,
                orphaned,
                virtual_server,
                vrrp,
            } => Self::Primitive {
                agent,
                role,
                active,
                nodes,
                pending,
                orphaned,
                virtual_server: virtual_server.map(convert_all),
                vrrp: vrrp.map(convert_all),
            },
        }
    }
}

/// A network path from this node to a peer.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Path {
    node: u64,
    local: Option<String>,
    remote: String,
    #[cfg_attr(test, schema(value_type = String))]
    state: PathState,
    used: bool,
    for_ms: u64,
    round_trip_us: Option<u64>,
    error: Option<String>,
}

impl From<PathStatus> for Path {
    fn from(path: PathStatus) -> Self {
        Self {
            node: path.node.0.into(),
            local: path.local.map(|address| address.to_string()),
            remote: path.remote.to_string(),
            state: path.state,
            used: path.used,
            for_ms: path.for_ms,
            round_trip_us: path.round_trip_us,
            error: path.error,
        }
    }
}

/// A move or ban constraint.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Move {
    pub(super) id: String,
    pub(super) resource: String,
    pub(super) node: Option<String>,
    ban: bool,
    role: Option<String>,
    until: Option<Time>,
    remaining_s: Option<i64>,
    by: Option<String>,
    since: Option<Time>,
}

impl From<MoveConstraint> for Move {
    fn from(constraint: MoveConstraint) -> Self {
        Self {
            id: constraint.id,
            resource: constraint.resource,
            node: constraint.node,
            ban: constraint.ban,
            role: constraint.role,
            until: constraint.until_s.map(Time::from_seconds),
            remaining_s: constraint.remaining_s,
            by: constraint.by,
            since: constraint.since_s.map(Time::from_seconds),
        }
    }
}

/// Membership and network status, as printed by `crm cluster status --json`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Cluster {
    name: String,
    uuid: Option<String>,
    /// Id of the responding node.
    me: u64,
    remote: Option<String>,
    term: u64,
    leader: Option<u64>,
    quorate: bool,
    index: u64,
    members: Vec<Member>,
    #[cfg_attr(test, schema(value_type = Vec<Vec<Value>>))]
    paths: Vec<(u64, Option<SocketAddr>)>,
    links: Vec<Path>,
    certificates: Vec<Certificate>,
    /// Number of trusted certificate authorities.
    authorities: u64,
    trial: Option<Trial>,
    more: DaemonDetails,
}

impl From<ClusterStatus> for Cluster {
    fn from(status: ClusterStatus) -> Self {
        Self {
            name: status.name,
            uuid: status.uuid.map(|uuid| uuid.to_string()),
            me: status.me.0.into(),
            remote: status.remote.map(|name| name.to_string()),
            term: status.term.0,
            leader: status.leader.map(|id| id.0.into()),
            quorate: status.quorate,
            index: status.index,
            members: convert_all(status.members),
            paths: status
                .paths
                .into_iter()
                .map(|(id, address)| (id.0.into(), address))
                .collect(),
            links: convert_all(status.links),
            certificates: convert_all(status.certificates),
            authorities: status.authorities as u64,
            trial: status.trial.map(Trial::from),
            more: status.more.into(),
        }
    }
}

/// A member of the cluster.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Member {
    id: u64,
    name: String,
    addresses: Vec<String>,
    #[cfg_attr(test, schema(value_type = String))]
    role: raft::MemberRole,
    key: String,
}

impl From<raft::Member> for Member {
    fn from(member: raft::Member) -> Self {
        Self {
            id: member.id.0.into(),
            name: member.name.to_string(),
            addresses: member.addresses.iter().map(ToString::to_string).collect(),
            role: member.role,
            key: member.key,
        }
    }
}

/// A member's certificate.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Certificate {
    node: u64,
    generation: u64,
    until: Time,
    outdated: bool,
}

impl From<CertificateSummary> for Certificate {
    fn from(certificate: CertificateSummary) -> Self {
        Self {
            node: certificate.node.0.into(),
            generation: certificate.generation,
            until: Time::from_seconds(certificate.until_s),
            outdated: certificate.outdated,
        }
    }
}

/// All nodes.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Nodes {
    nodes: Vec<Node>,
}

/// All resources; members are nested in their parent.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Resources {
    resources: Vec<Resource>,
}

/// Explanations of a resource's state, as sentences with their causes.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Explanations {
    /// One explanation per instance.
    #[cfg_attr(test, schema(value_type = Vec<Object>))]
    explanations: Vec<ResourceExplanation>,
}

pub(super) fn full_status(request: &mut ApiRequest) -> Result<Status, Problem> {
    snapshot_status(&mut request.access)
}

/// Returns the status of this snapshot.
pub(super) fn snapshot_status(snapshot: &mut SnapshotAccess) -> Result<Status, Problem> {
    Ok(status::build(snapshot)?.into())
}

pub(super) fn get(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    ApiResponse::json(full_status(request)?)
}

pub(super) fn cluster(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    ApiResponse::json(Cluster::from(cluster_status(&mut request.access)?))
}

pub(super) fn nodes(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let nodes = full_status(request)?.nodes;
    ApiResponse::json(Nodes { nodes })
}

pub(super) fn node(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let name = request.path_param("name").to_owned();
    let mut nodes = full_status(request)?.nodes.into_iter();
    let found = nodes.find(|node| node.name.eq_ignore_ascii_case(&name) || node.id == name);
    let cib = request.access.cib()?;
    ApiResponse::json(found.ok_or_else(|| unknown_node_error(cib.root(), &name))?)
}

pub(super) fn explain_node(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let name = request.path_param("name").to_owned();
    ApiResponse::json(explain::explain_node(&mut request.access, &name)?)
}

pub(super) fn resources(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let resources = full_status(request)?.resources;
    ApiResponse::json(Resources { resources })
}

pub(super) fn resource(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let id = request.path_param("id").to_owned();
    let found = find_resource(full_status(request)?.resources, &id);
    let cib = request.access.cib()?;
    ApiResponse::json(found.ok_or_else(|| unknown_resource_error(cib.root(), &id))?)
}

/// Finds a resource by id. The id of a cloned resource returns the clone with all its instances.
fn find_resource(all: Vec<Resource>, id: &str) -> Option<Resource> {
    let instance = format!("{id}:");
    let matches_id = |one: &Resource| match &one.content {
        _ if one.id == id => true,
        ResourceContent::Collective { members } => {
            members.iter().any(|it| it.id.starts_with(&instance))
        }
        ResourceContent::Primitive { .. } => false,
    };
    all.into_iter().find_map(|one| {
        if matches_id(&one) {
            return Some(one);
        }
        match one.content {
            ResourceContent::Collective { members } => find_resource(members, id),
            ResourceContent::Primitive { .. } => None,
        }
    })
}

pub(super) fn explain_resource(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let id = request.path_param("id").to_owned();
    let only = request.optional_param("node").map(str::to_owned);
    let explanations = explain::explain_resource(
        &mut request.access,
        &id,
        only.as_deref(),
        TimeFormat::Rfc3339,
    )?;
    ApiResponse::json(Explanations { explanations })
}

/// Health status for load balancers: a node without quorum should receive no requests.
pub(super) fn health(quorate: bool) -> StatusCode {
    match quorate {
        true => StatusCode::OK,
        false => StatusCode::SERVICE_UNAVAILABLE,
    }
}
