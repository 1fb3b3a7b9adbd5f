//! Requests to the nodes' readiness checks.

use systole_protocol::readiness::{NodeFault, ReadinessRequest, ReadinessResponse};

use crate::access::{Access, send_request};

/// Sends the request to every online node. The result is empty for a file, for a daemon of an earlier
/// release, and for a user who may not have agents run.
pub fn request(access: &mut dyn Access, request: ReadinessRequest) -> ReadinessResponse {
    match access.live() && !access.is_read_only() {
        true => send_request(access, request).unwrap_or_default(),
        false => Vec::new(),
    }
}

/// Brings the recorded faults up to date. Returns a sentence for each node that failed to do so.
pub fn refresh(access: &mut dyn Access) -> Vec<String> {
    unchecked_nodes(&request(access, ReadinessRequest::Refresh))
}

/// Returns the active ones among these units and their parts, on each node.
pub fn find_unit_copies(access: &mut dyn Access, units: &[String]) -> Vec<NodeFault> {
    faults_in(&request(access, ReadinessRequest::FindUnits(units.into())))
}

/// Starts the result of [`find_unit_copies`] again. Returns a sentence for each failure.
pub fn restore_unit_copies(access: &mut dyn Access, copies: Vec<NodeFault>) -> Vec<String> {
    if copies.is_empty() {
        return Vec::new();
    }
    let response = request(access, ReadinessRequest::RestoreUnits(copies));
    let describe = |(node, it): NodeFault| {
        format!(
            "failed to start {} on {node} again: {}",
            it.subject, it.cause
        )
    };
    let failures = faults_in(&response).into_iter().map(describe);
    failures.chain(unchecked_nodes(&response)).collect()
}

pub(crate) fn faults_in(response: &ReadinessResponse) -> Vec<NodeFault> {
    response
        .iter()
        .flat_map(|(node, result)| result.iter().flatten().map(|it| (node.clone(), it.clone())))
        .collect()
}

/// Returns a sentence for each node that was not checked.
pub(crate) fn unchecked_nodes(response: &ReadinessResponse) -> Vec<String> {
    let failed = response
        .iter()
        .filter_map(|(node, it)| Some((node, it.as_ref().err()?)));
    failed
        .map(|(node, why)| format!("{node} was not checked: {why}"))
        .collect()
}
