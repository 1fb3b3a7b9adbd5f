//! The call that reads an excerpt of the CIB. It has the consistency and the permissions of a query.

use super::AdminRequest;
use crate::cib::Excerpt;

/// The name of the call. Its body is an [`Excerpt`], and its response is XML.
pub const EXCERPT_CALL: &str = "excerpt";

/// Builds the request for an excerpt.
pub fn excerpt_request(excerpt: &Excerpt) -> AdminRequest {
    AdminRequest::Call(EXCERPT_CALL.into(), serde_json::json!(excerpt))
}
