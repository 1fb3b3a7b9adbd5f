//! Client of the attribute manager. The manager holds transient attributes until they are written
//! to the CIB. It also holds private attributes, which are never written to the CIB.

use crate::{
    access::{Access, send_request},
    attributes::{AckMode, AttributeRejection, AttributeResponse, AttributeSelector, Request},
    failure::Failure,
    terms::CrmExit,
};

/// Sends a request to the attribute manager.
pub fn send_attribute_request(
    access: &mut dyn Access,
    request: &Request,
) -> Result<AttributeResponse, Failure> {
    send_request(access, request.clone())
}

/// Sets or deletes a transient attribute on a running cluster. Returns false if there is no running
/// cluster, or if the user lacks the privileges to use the attribute manager. The caller then edits
/// the CIB directly, which the CIB's ACLs may still allow.
pub fn set(
    access: &mut dyn Access,
    node: &str,
    name: &str,
    value: Option<&str>,
    set_id: Option<&str>,
) -> Result<bool, Failure> {
    if !access.live() {
        return Ok(false);
    }
    let request = Request::Update {
        which: AttributeSelector::Name(name.to_owned()),
        node: Some(node.into()),
        value: value.map(str::to_owned),
        dampening_ms: None,
        both: false,
        set_id: set_id.map(str::to_owned),
        private: false,
        wait: AckMode::Written,
    };
    match send_attribute_request(access, &request) {
        Ok(response) => check_response(response).map(|()| true),
        Err(failure) if failure.exit == CrmExit::INSUFFICIENT_PRIV => Ok(false),
        Err(failure) => Err(failure),
    }
}

/// Returns the attribute manager's value, if any.
pub fn get(access: &mut dyn Access, node: &str, name: &str) -> Option<String> {
    let request = Request::Query {
        name: name.to_owned(),
        node: Some(node.into()),
        all: false,
    };
    let response = access
        .live()
        .then(|| send_attribute_request(access, &request).ok())
        .flatten();
    match response {
        // Deleted attributes read as empty; treat them as unset so that the tool's default applies.
        Some(AttributeResponse::Values(values)) => values
            .into_iter()
            .map(|(_, value)| value)
            .find(|value| !value.is_empty()),
        _ => None,
    }
}

/// Converts a rejected request into an error.
pub fn check_response(response: AttributeResponse) -> Result<(), Failure> {
    match response {
        AttributeResponse::Refused(why) => Err(rejection_error(&why)),
        AttributeResponse::Done | AttributeResponse::Values(_) => Ok(()),
    }
}

/// Maps a rejection to an error with the exit code that the tools use.
pub fn rejection_error(why: &AttributeRejection) -> Failure {
    let exit = match why {
        AttributeRejection::Unknown(_) | AttributeRejection::UnknownNode(_) => CrmExit::NO_SUCH,
        AttributeRejection::Pattern { .. } => CrmExit::USAGE,
        AttributeRejection::Unwritten { .. } => CrmExit::ERROR,
    };
    Failure::new(exit, why.to_string())
}
