//! An administrator's requests that change the cluster's quorum or names.

use serde::{Deserialize, Serialize};

use super::{AdminRequest, Question};

/// The name of the call.
pub const CLUSTER_CALL: &str = "cluster";

/// The body of the call. The response is a text for the operator.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum ClusterRequest {
    /// Continue without the voters that are off, if the others are a majority of this number.
    ExpectVotes(usize),
    /// Rename a member or the cluster.
    Rename {
        /// The member; `None` for the cluster.
        node: Option<String>,
        /// The new name.
        name: String,
    },
    /// Fail with `UNSAFE` if this node's daemon would refuse a reload.
    CheckReload,
}

impl Question<AdminRequest> for ClusterRequest {
    type Answer = String;

    fn request(self) -> AdminRequest {
        AdminRequest::Call(CLUSTER_CALL.into(), serde_json::json!(self))
    }
}
