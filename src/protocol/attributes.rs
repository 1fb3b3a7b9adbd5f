//! Requests of tools for transient node attributes.

use serde::{Deserialize, Serialize};

use crate::terms::NodeName;

/// RPC service name for attribute requests and messages.
pub const NAME: &str = "attributes";

/// Selects the attributes of a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AttributeSelector {
    /// The attribute with this name.
    Name(String),
    /// All known attributes whose names match this regular expression.
    Pattern(String),
}

/// When an update is acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum AckMode {
    /// Acknowledge the update once it is in the CIB. If it will not be written soon (e.g. because
    /// the attribute is private or dampened), acknowledge it immediately.
    #[default]
    Written,
    /// Once this node has applied it.
    Local,
    /// Once all nodes have received it.
    Cluster,
}

/// A client request. // rules/cluster §15.2
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Set or delete a value.
    Update {
        /// Attributes to update.
        which: AttributeSelector,
        /// Target node; the local node if `None`.
        node: Option<NodeName>,
        /// New value or increment; `None` deletes the value.
        value: Option<String>,
        /// Dampening delay for a new attribute. If the `both` field is true, the delay also applies
        /// to an existing attribute.
        dampening_ms: Option<u64>,
        /// Also change the dampening of an existing attribute.
        both: bool,
        /// ID of the attribute set, for a new attribute.
        set_id: Option<String>,
        /// For a new attribute: never write it to the CIB.
        private: bool,
        /// When to acknowledge the update.
        wait: AckMode,
    },
    /// Change the dampening of an existing attribute.
    Dampen {
        /// Attributes to change.
        which: AttributeSelector,
        /// New dampening delay.
        dampening_ms: u64,
    },
    /// Read values.
    Query {
        /// Attribute name.
        name: String,
        /// Target node; the local node if `None`.
        node: Option<NodeName>,
        /// Return the values of all nodes.
        all: bool,
    },
    /// Write all values now.
    Refresh,
    /// Delete all values of a node.
    Forget {
        /// Target node.
        node: NodeName,
    },
}

/// Response to a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AttributeResponse {
    /// The request succeeded.
    Done,
    /// Values by node. A deleted value is empty.
    Values(Vec<(NodeName, String)>),
    /// The request was rejected.
    Refused(AttributeRejection),
}

/// Reason for rejecting a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum AttributeRejection {
    /// There is no such attribute.
    #[error("Attribute {0} does not exist")]
    Unknown(String),
    /// There is no such node.
    #[error("`{0}` is not a node of this cluster; `crm node list` shows them")]
    UnknownNode(NodeName),
    /// The pattern is invalid.
    #[error("`{pattern}` is not a regular expression: {why}")]
    Pattern {
        /// The pattern.
        pattern: String,
        /// Parse error.
        why: String,
    },
    /// The CIB write failed.
    #[error("attribute {name} has not been written to the CIB yet: {why}")]
    Unwritten {
        /// Attribute name.
        name: String,
        /// Cause of the failure.
        why: String,
    },
}
