//! Retrieval of saved scheduler inputs. Each node stores its own inputs, and only its daemon can
//! read them. Clients list the inputs and then read one in chunks, which keeps messages between
//! nodes small.

use serde::{Deserialize, Serialize};

/// The name of the call that fetches scheduler inputs, for both peers and tools.
pub const INPUTS: &str = "inputs";

/// A tool's request to its daemon.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InputsRequest {
    /// The member to query; all members if `None`.
    pub node: Option<String>,
    /// The request to forward.
    pub ask: NodeInputsRequest,
}

/// A request to one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeInputsRequest {
    /// Lists the saved inputs.
    List {
        /// Maximum number of most recent inputs.
        last: u64,
    },
    /// Reads a chunk of one input.
    Read {
        /// The name from the listing.
        name: String,
        /// The byte offset of the chunk.
        offset: u64,
    },
}

/// A node's response.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeInputsResponse {
    /// The saved inputs, oldest first.
    Listed(Vec<SavedSchedulerInput>),
    /// A chunk of the `.bz2` file.
    Piece {
        /// The data in base64; empty at the end of the file.
        bytes: String,
        /// The total file size.
        of: u64,
    },
    /// The request failed for this reason.
    Failed(String),
}

/// A saved scheduler input.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedSchedulerInput {
    /// The name, such as `pe-input-7`.
    pub name: String,
    /// When it was written, in Unix milliseconds.
    pub kept_ms: i64,
}

/// One node's result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInputs {
    /// The node name.
    pub node: String,
    /// Whether this is the node that received the tool's request.
    pub own: bool,
    /// The node's response.
    pub told: NodeInputsResponse,
}
