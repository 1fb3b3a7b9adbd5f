//! Attribute manager types. Requests and messages are sent as JSON and must stay compatible between
//! adjacent versions.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::cib::{Cib, Command};
use crate::terms::{NodeId, NodeName};
pub use systole_protocol::attributes::{
    AckMode, AttributeRejection, AttributeResponse, AttributeSelector, Request,
};

/// Logical timestamp that totally orders the changes of a value; greater is newer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub struct LogicalTimestamp(pub u64, pub NodeId);

/// Logical timestamp of the last change to these settings.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct AttributeSettings {
    /// Whether the attribute is kept out of the CIB.
    pub private: bool,
    /// Delay before a change is written, to absorb further changes.
    pub dampening_ms: u64,
    /// ID of the attribute set in the CIB.
    pub set_id: Option<String>,
    /// Stamp of the last change to these settings.
    pub stamp: LogicalTimestamp,
}

/// The value of one attribute of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttributeCell {
    /// Logical timestamp of the last change to the value.
    pub name: String,
    /// Attribute settings.
    pub kind: AttributeSettings,
    /// Node that the value belongs to; `None` if only the settings are sent.
    pub host: Option<NodeName>,
    /// The value; `None` if deleted.
    pub value: Option<String>,
    /// Stamp of the last change.
    pub stamp: LogicalTimestamp,
}

/// Message between the attribute managers of two nodes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Message {
    /// Start time of the sender, which identifies its incarnation.
    pub born: u64,
    /// Asks the receiver to send back its own attribute values.
    pub want: bool,
    /// Requests that dampened values be written now.
    pub refresh: bool,
    /// Changed values.
    pub cells: Vec<AttributeCell>,
}

/// ID of a pending client request.
pub type Ticket = u64;

/// ID of a CIB write.
pub type WriteId = u64;

/// Input to the state machine.
#[derive(Debug, Clone)]
pub enum Event {
    /// A client request.
    Request(Ticket, Request),
    /// A message from a peer.
    Message(NodeId, Message),
    /// Whether a sent message was delivered.
    Sent(NodeId, bool),
    /// The CIB changed.
    Cib(Cib),
    /// The cluster membership changed.
    Members {
        /// All members, including this node.
        nodes: BTreeMap<NodeId, NodeName>,
        /// Members that run no resources.
        witnesses: BTreeSet<NodeId>,
    },
    /// Whether this node is now the writer, the one node that writes attributes to the CIB.
    Writer(bool),
    /// A CIB write completed.
    Written(WriteId, Result<(), String>),
    /// A timer expired.
    Tick,
}

/// A value that was written to the CIB, reported for alerts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttributeChange {
    /// Node that the value belongs to.
    pub host: NodeName,
    /// Node ID, or the name of a remote node.
    pub id: String,
    /// Attribute name.
    pub name: String,
    /// The value; `None` if deleted.
    pub value: Option<String>,
}

/// Output of the state machine.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    /// Send a message to a peer; the result is reported as [`Event::Sent`].
    Send(NodeId, Message),
    /// Write to the CIB; the result is reported as [`Event::Written`].
    Write(WriteId, Command),
    /// Respond to a client.
    Respond(Ticket, AttributeResponse),
    /// These values were written to the CIB.
    Changed(Vec<AttributeChange>),
}
