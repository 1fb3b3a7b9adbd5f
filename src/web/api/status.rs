//! API endpoints for the status of the cluster, its nodes and its resources.

use axum::http::StatusCode;
use serde::Serialize;

use super::problem::Problem;
use super::request::{ApiRequest, ApiResponse};
use systole_admin::access::Access as _;
use systole_admin::analysis::explain::types::ResourceExplanation;
use systole_admin::ops::cluster::cluster_status;
use systole_admin::ops::{node::unknown_node_error, resource::unknown_resource_error};
use systole_admin::reports::cluster::Cluster;
use systole_admin::reports::explain;
use systole_admin::reports::status::{
    self, NodeStatus, ResourceDetails, ResourceStatus, StatusReport,
};

/// All nodes.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Nodes {
    nodes: Vec<NodeStatus>,
}

/// All resources; members are nested in their parent.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Resources {
    resources: Vec<ResourceStatus>,
}

/// Explanations of a resource's state, as sentences with their causes.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Explanations {
    /// One explanation per instance.
    #[cfg_attr(test, schema(value_type = Vec<Object>))]
    explanations: Vec<ResourceExplanation>,
}

pub(super) fn full_status(request: &mut ApiRequest) -> Result<StatusReport, Problem> {
    Ok(status::build(&mut request.access)?)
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
fn find_resource(all: Vec<ResourceStatus>, id: &str) -> Option<ResourceStatus> {
    let instance = format!("{id}:");
    let matches_id = |one: &ResourceStatus| match &one.details {
        _ if one.id == id => true,
        ResourceDetails::Collective { members } => {
            members.iter().any(|it| it.id.starts_with(&instance))
        }
        ResourceDetails::Primitive { .. } => false,
    };
    all.into_iter().find_map(|one| {
        if matches_id(&one) {
            return Some(one);
        }
        match one.details {
            ResourceDetails::Collective { members } => find_resource(members, id),
            ResourceDetails::Primitive { .. } => None,
        }
    })
}

pub(super) fn explain_resource(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let id = request.path_param("id").to_owned();
    let only = request.optional_param("node").map(str::to_owned);
    let explanations = explain::explain_resource(&mut request.access, &id, only.as_deref())?;
    ApiResponse::json(Explanations { explanations })
}

/// Health status for load balancers: a node without quorum should receive no requests.
pub(super) fn health(quorate: bool) -> StatusCode {
    match quorate {
        true => StatusCode::OK,
        false => StatusCode::SERVICE_UNAVAILABLE,
    }
}
