//! Requests to the nodes' readiness checks.

use systole_protocol::readiness::{ReadinessRequest, ReadinessResponse};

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

/// Returns a sentence for each node that was not checked.
pub(crate) fn unchecked_nodes(response: &ReadinessResponse) -> Vec<String> {
    let failed = response
        .iter()
        .filter_map(|(node, it)| Some((node, it.as_ref().err()?)));
    failed
        .map(|(node, why)| format!("{node} was not checked: {why}"))
        .collect()
}
