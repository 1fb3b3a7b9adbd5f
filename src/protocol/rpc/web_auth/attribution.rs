//! Records in the configuration history which API token made a change. The user alone does not
//! tell, because one user usually creates the tokens of several programs.

use super::AccessTokenClaims;
use crate::rpc::{AdminRequest, ImpersonatedRequest, UserCredential};

impl ImpersonatedRequest {
    /// Returns the user's request. If it is a write with an API token, the token's name is added to
    /// the comment. The client name stays unchanged, because `crm undo` and scripts compare it. The
    /// token must have been verified.
    pub(in crate::rpc) fn into_attributed_request(self) -> AdminRequest {
        let mut request = self.request;
        if let UserCredential::Token(token) = &self.pass
            && let AdminRequest::Write { command, .. } | AdminRequest::Try { command, .. } =
                &mut request
            && let Some(name) = AccessTokenClaims::unverified_name(token)
        {
            let comment = &mut command.origin.comment;
            if !comment.is_empty() {
                comment.push(' ');
            }
            comment.push_str(&format!("(token {name})"));
        }
        request
    }
}
