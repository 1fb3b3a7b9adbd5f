//! API endpoints for the status of the cluster, its nodes and its resources.

use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::formats::{More, Proof, Time, Trial, exact};
use super::load_balancer::{Speaker, VirtualServer};
use super::problem::Problem;
use super::request::{Answer, Ask, Looking, shaped};
use systole_admin::access::Access as _;
use systole_admin::ops::cluster::cluster_status;
use systole_admin::ops::{node::no_node, resource::no_resource};
use systole_cli::cmd::{explain, status};

/// `crm status --json`.
#[derive(Debug, Serialize, Deserialize)]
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
    failures: Vec<Failed>,
    troubles: Vec<Trouble>,
    votes: Option<Vec<u64>>,
    paths: Option<Vec<Path>>,
    more: Option<More>,
    pub(super) moves: Vec<Move>,
    pub(super) trial: Option<Trial>,
}

/// A node.
#[derive(Debug, Serialize, Deserialize)]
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
    attributes: Map<String, Value>,
    resources_running: u64,
    protection: Option<Protection>,
}

/// The mechanism that ensures a lost node runs no resources.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Protection {
    by: String,
    text: String,
    proof: Option<Proof>,
}

/// A resource: either a collective with members, or a primitive with an agent.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Resource {
    id: String,
    kind: String,
    managed: bool,
    failed: bool,
    blocked: bool,
    maintenance: bool,
    target_role: Option<String>,
    #[serde(flatten)]
    is: Is,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(untagged)]
enum Is {
    Whole {
        #[cfg_attr(test, schema(no_recursion))]
        members: Vec<Resource>,
    },
    Part {
        agent: String,
        role: String,
        active: bool,
        nodes: Vec<String>,
        pending: Option<String>,
        orphaned: bool,
        /// Present only for a virtual server.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        virtual_server: Option<Vec<VirtualServer>>,
        /// Present only for a VRRP speaker.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        vrrp: Option<Vec<Speaker>>,
    },
}

/// A failed resource operation.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Failed {
    resource: String,
    node: String,
    operation: String,
    rc: i32,
    rc_text: String,
    #[cfg_attr(test, schema(value_type = Object))]
    status: Value,
}

/// A problem that needs an operator's attention.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Trouble {
    what: String,
    why: String,
    look: String,
}

/// A network path from this node to a peer.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Path {
    node: u64,
    local: Option<String>,
    remote: String,
    state: String,
    used: bool,
    for_ms: u64,
    round_trip_us: Option<u64>,
    error: Option<String>,
}

/// A move or ban constraint.
#[derive(Debug, Serialize, Deserialize)]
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

/// `crm cluster status --json`.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Cluster {
    name: String,
    uuid: Option<String>,
    me: u64,
    remote: Option<String>,
    term: u64,
    leader: Option<u64>,
    quorate: bool,
    index: u64,
    members: Vec<Member>,
    #[cfg_attr(test, schema(value_type = Vec<Vec<Value>>))]
    paths: Vec<(u64, Option<String>)>,
    links: Vec<Path>,
    certificates: Vec<Certificate>,
    authorities: u64,
    trial: Option<Trial>,
    more: More,
}

/// A member of the cluster.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Member {
    id: u64,
    name: String,
    addresses: Vec<String>,
    role: String,
    key: String,
}

/// A member's certificate.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Certificate {
    node: u64,
    generation: u64,
    #[serde(alias = "until_s")]
    until: Time,
    outdated: bool,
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
    explanations: Value,
}

pub(super) fn whole(ask: &mut Ask) -> Result<Status, Problem> {
    of(&mut ask.seen)
}

/// Returns the status of this snapshot.
pub(super) fn of(seen: &mut Looking) -> Result<Status, Problem> {
    shaped(status::value(seen)?)
}

pub(super) fn get(ask: &mut Ask) -> Result<Answer, Problem> {
    Answer::of(whole(ask)?)
}

pub(super) fn cluster(ask: &mut Ask) -> Result<Answer, Problem> {
    let status = cluster_status(&mut ask.seen)?;
    let status = serde_json::to_value(&status).unwrap_or_default();
    Answer::of(shaped::<Cluster>(status)?)
}

pub(super) fn nodes(ask: &mut Ask) -> Result<Answer, Problem> {
    let nodes = whole(ask)?.nodes;
    Answer::of(Nodes { nodes })
}

pub(super) fn node(ask: &mut Ask) -> Result<Answer, Problem> {
    let name = ask.word("name").to_owned();
    let mut nodes = whole(ask)?.nodes.into_iter();
    let found = nodes.find(|node| node.name.eq_ignore_ascii_case(&name) || node.id == name);
    let cib = ask.seen.cib()?;
    Answer::of(found.ok_or_else(|| no_node(cib.root(), &name))?)
}

pub(super) fn explain_node(ask: &mut Ask) -> Result<Answer, Problem> {
    let name = ask.word("name").to_owned();
    let mut explanation = explain::of_node(&mut ask.seen, &name)?;
    exact(&mut explanation);
    Ok(Answer::Json(explanation))
}

pub(super) fn resources(ask: &mut Ask) -> Result<Answer, Problem> {
    let resources = whole(ask)?.resources;
    Answer::of(Resources { resources })
}

pub(super) fn resource(ask: &mut Ask) -> Result<Answer, Problem> {
    let id = ask.word("id").to_owned();
    let found = named(whole(ask)?.resources, &id);
    let cib = ask.seen.cib()?;
    Answer::of(found.ok_or_else(|| no_resource(cib.root(), &id))?)
}

/// Finds a resource by id. The id of a cloned resource returns the clone with all its instances.
fn named(all: Vec<Resource>, id: &str) -> Option<Resource> {
    let instance = format!("{id}:");
    let is_meant = |one: &Resource| match &one.is {
        _ if one.id == id => true,
        Is::Whole { members } => members.iter().any(|it| it.id.starts_with(&instance)),
        Is::Part { .. } => false,
    };
    all.into_iter().find_map(|one| {
        if is_meant(&one) {
            return Some(one);
        }
        match one.is {
            Is::Whole { members } => named(members, id),
            Is::Part { .. } => None,
        }
    })
}

pub(super) fn explain_resource(ask: &mut Ask) -> Result<Answer, Problem> {
    let id = ask.word("id").to_owned();
    let only = ask.given("node").map(str::to_owned);
    let mut explanations = explain::of_resource(&mut ask.seen, &id, only.as_deref())?;
    exact(&mut explanations);
    Answer::of(Explanations { explanations })
}

/// Health status for load balancers: a node without quorum should receive no requests.
pub(super) fn health(quorate: bool) -> StatusCode {
    match quorate {
        true => StatusCode::OK,
        false => StatusCode::SERVICE_UNAVAILABLE,
    }
}
