//! Cluster-wide queries: the DC, quorum and node reports.

use crate::{
    access::{Access, send_request, unexpected_response},
    cib::Cib,
    failure::Failure,
    policy::facts::Facts,
    rpc::{AdminRequest, AdminResponse, ClusterStatus, HealthReportRequest, NodeHealthReport},
};

/// Fetches the cluster status from the daemon.
pub fn cluster_status(access: &mut dyn Access) -> Result<ClusterStatus, Failure> {
    match access.ask(AdminRequest::Status)? {
        AdminResponse::Status(status) => Ok(*status),
        other => Err(unexpected_response(&other)),
    }
}

/// Fetches a report from each node.
pub fn fetch_node_reports(
    access: &mut dyn Access,
    request: HealthReportRequest,
) -> Result<Vec<NodeHealthReport>, Failure> {
    send_request(access, request)
}

/// Returns the name and id of the DC.
pub fn coordinator(
    cib: &Cib,
    facts: &Facts,
    cluster: Option<&ClusterStatus>,
) -> Option<(String, String)> {
    if let Some(cluster) = cluster {
        let leader = cluster
            .members
            .iter()
            .find(|member| Some(member.id) == cluster.leader)?;
        return Some((leader.name.to_string(), leader.id.to_string()));
    }
    let id = cib.root().get("dc-uuid")?;
    let node = facts.nodes.iter().find(|node| &*node.id == id)?;
    Some((node.name.to_string(), id.to_owned()))
}

/// Whether the cluster has quorum.
pub fn quorate(cib: &Cib, cluster: Option<&ClusterStatus>) -> bool {
    cluster.map_or_else(
        || crate::terms::text::is_true(cib.root().get("have-quorum")),
        |cluster| cluster.quorate,
    )
}
