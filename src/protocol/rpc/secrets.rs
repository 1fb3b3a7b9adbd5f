//! Distribution of resource secrets to all members. Each member stores them in files that only root
//! can read (`process::secrets`). Secrets are never part of the replicated state.

use serde::{Deserialize, Serialize};

use crate::process::secrets::Secret;

/// The name of the call that manages resource secrets, for both peers and tools.
pub const SECRETS: &str = "secrets";

/// A request about secrets. A node sends it to one other node; a tool's request goes to all nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SecretRequest {
    /// Stores a secret.
    Keep(Secret),
    /// Deletes a secret.
    Forget {
        /// The resource.
        rsc: String,
        /// The parameter.
        param: String,
    },
    /// Requests the listed secrets for which the receiver has a newer value. The response is a list
    /// of `Secret`. Sent only by nodes.
    Newer(Vec<SecretVersionInfo>),
}

/// A node's version of a secret that the configuration references.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretVersionInfo {
    /// The resource.
    pub rsc: String,
    /// The parameter.
    pub param: String,
    /// When the value was set, in Unix milliseconds; `None` if the node has no value.
    pub since_ms: Option<i64>,
}

/// The result on one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretResponse {
    /// The member.
    pub node: String,
    /// Whether the member was unreachable.
    pub away: bool,
    /// The error; `None` on success.
    pub why: Option<String>,
}
