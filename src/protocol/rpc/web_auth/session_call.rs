//! The call with which the web server obtains sessions that do not start from a login code. Only
//! administrators who are exempt from ACLs may make it, and never through an access token.

use serde::{Deserialize, Serialize};

use super::{AuthenticatedClient, BearerSecret};
use crate::rpc::AdminRequest;

/// The name of the call.
pub const WEB_SESSION_CALL: &str = "web-session";

/// A session request from the web server process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WebSessionRequest {
    /// Issues a ticket with which the browser can continue this session on another node.
    IssueHandover(BearerSecret),
    /// Exchanges a handover ticket for a token of its session.
    RedeemHandover(BearerSecret),
    /// Authenticates a user whom the trusted reverse proxy names.
    ProxyLogin {
        /// The secret that the proxy presented.
        secret: BearerSecret,
        /// The user name.
        user: String,
    },
}

/// The response to a [`WebSessionRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WebSessionResponse {
    /// A handover ticket; `None` if this login cannot be handed over.
    Handover(Option<BearerSecret>),
    /// The authenticated client, with its session token.
    Session(AuthenticatedClient),
}

impl From<WebSessionRequest> for AdminRequest {
    fn from(request: WebSessionRequest) -> Self {
        let body = serde_json::to_value(request).expect("our types have only string map keys");
        Self::Call(WEB_SESSION_CALL.to_owned(), body)
    }
}
