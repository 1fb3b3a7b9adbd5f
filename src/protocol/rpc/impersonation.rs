//! Impersonation: requests that a process makes on behalf of an authenticated user. The web UI
//! serves many users, each with the same permissions as on the command line.

use serde::{Deserialize, Serialize};

use super::types::{AdminRequest, AdminService, Caller};
use super::web_auth::BearerSecret;

/// The call name on the wire.
const IMPERSONATION_CALL: &str = "behalf";

/// The credential that identifies the user.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserCredential {
    /// A local user, identified by peer credentials.
    User(u32),
    /// The bearer of this access token. The daemon verifies the token itself.
    Token(BearerSecret),
}

/// A request made on behalf of a user.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ImpersonatedRequest {
    /// The user's credential.
    pub pass: UserCredential,
    /// The user's request.
    pub request: AdminRequest,
}

impl From<ImpersonatedRequest> for AdminRequest {
    fn from(impersonated: ImpersonatedRequest) -> Self {
        let body = serde_json::to_value(impersonated).expect("our types have only string map keys");
        Self::Call(IMPERSONATION_CALL.to_owned(), body)
    }
}

impl ImpersonatedRequest {
    /// Decodes an impersonated request. Returns `None` if the request is the caller's own.
    ///
    /// # Errors
    /// Fails if the body cannot be decoded.
    pub fn decode(request: &AdminRequest) -> Result<Option<Self>, String> {
        match request {
            AdminRequest::Call(name, body) if name == IMPERSONATION_CALL => {
                let read = serde_json::from_value(body.clone());
                read.map(Some)
                    .map_err(|e| format!("failed to decode the request: {e}"))
            }
            _ => Ok(None),
        }
    }
}

impl ImpersonatedRequest {
    /// Returns the impersonated user. Only a caller with full access may assert a local user. Any
    /// caller may present an access token, because the token itself is the proof. A token has its
    /// creator's permissions, possibly restricted by its scope.
    ///
    /// # Errors
    /// Returns the reason for the denial.
    pub(super) fn resolve_caller(
        &self,
        caller: &Caller,
        admin_group: &str,
        service: &dyn AdminService,
    ) -> Result<Caller, String> {
        match &self.pass {
            UserCredential::User(uid) => asserted_local_user(*uid, caller, admin_group),
            UserCredential::Token(BearerSecret(token)) => {
                service.guest(token, admin_group, &self.request)
            }
        }
    }
}

/// Returns the local user that the caller asserts, if the caller may impersonate users.
pub fn asserted_local_user(uid: u32, caller: &Caller, admin_group: &str) -> Result<Caller, String> {
    if caller.admin && caller.is_trusted() {
        return Ok(Caller::lookup(uid, None, admin_group));
    }
    Err(format!(
        "user `{}` may not act on behalf of other users: run it as root, or as `hacluster` in the \
         group `{admin_group}`",
        caller.user
    ))
}
