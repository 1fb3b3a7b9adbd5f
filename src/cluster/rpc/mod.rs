//! RPC between nodes and from tools. The only module that deals with protobuf, TLS and sockets.
//!
//! Inputs: typed requests for a peer or the daemon; connections from peers and tools.
//! Outputs: calls to `PeerService` and `AdminService` with the authenticated caller; typed
//! responses.
//! Side effects: TCP with mutual TLS, the Unix socket, and key and certificate files.

mod admin;
mod authkey;
mod authorise;
mod ca;
mod calls;
mod common;
mod container_enrollment;
mod convert;
mod health_report;
mod impersonation;
mod join;
mod keyring;
mod metrics;
mod node;
mod path;
mod path_health;
mod peers;
mod preauth_limits;
mod remote;
mod remote_enrollment;
mod report_part;
mod scheduler_inputs;
mod secrets;
mod server;
mod short_token;
mod tls;
mod token;
mod types;
mod web_auth;

#[cfg(test)]
mod tests;

pub use admin::{Client, call_all_blocking, call_blocking, serve as serve_tools};
pub use authkey::{Secret, authkey, keep_authkey};
pub use authorise::{Denied, Grant, authorise};
pub use ca::{Authority, Issue, NewKey};
pub use calls::{AdminCall, CertificateQuestion, NoteAsk, PeerCall, Question, Unread};
pub use common::{Common, make_token};
pub use container_enrollment::{Introduction, await_name, introduce};
pub use health_report::{CHECKUP, CheckupRequest, DISK_FULL_MIB, DISK_HANGS_MS, NodeReport};
pub use impersonation::{Behalf, Pass};
pub use join::{Doorkeeper, Founding, Joining, LIFETIME, good_until, init, join, refuse_member};
pub use keyring::{Keyring, renew_if_ended};
pub use metrics::{METRICS, Measured};
pub use node::{
    ADMIN_GROUP, MetricsSettings, NodeConfig, PORT, Paths, Profile, Tellers, lease_address,
    parse_address,
};
pub use peers::Peers;
pub use remote::{
    FromRemote, Incoming, Line, REMOTE_PORT, RemoteKeys, Shown, Stamp, ToRemote, call_remote,
    serve_remote,
};
pub use remote_enrollment::{RemoteConfig, enrol};
pub use report_part::{PART, PartAnswer, PartAsk, PartRequest, PartWanted};
pub use scheduler_inputs::{INPUTS, InputsAsk, InputsRequest, InputsTold, KeptInput, NodeInputs};
pub use secrets::{KnownSecret, SECRETS, SecretAsk, SecretTold};
pub use server::{Listening, serve as serve_peers};
pub use short_token::{ShortToken, Whole};
pub use tls::{Facts, any_node, certificate_of, this_node, to_pem};
pub use token::Token;
pub use types::{
    AdminAnswer, AdminRequest, AdminService, Caller, CertificateNote, ChangeNotice, ClusterStatus,
    PathState, PathStatus, PeerAnswer, PeerRequest, PeerService, TrialNote,
};
pub use web_auth::{
    Book, ClusterAt, Entry, GUESTS, Guest, GuestAsk, GuestTold, Hidden, Notes, OWNER, Register,
    Scope, Sealer, Site, SiteAuthority, Taken, Ticket, WEB_PORT, WebSettings, is_named, names_in,
    own_site,
};

use crate::terms::{CrmExit, NodeId};

/// Maximum message size. A snapshot is sent as one message.
const MESSAGE_BYTES: usize = 256 << 20;
/// Maximum size of a tool's request.
const REQUEST_BYTES: usize = 32 << 20;

use tls::Credentials;

#[expect(unreachable_pub, reason = "generated from proto/")]
mod wire {
    tonic::include_proto!("systole.v1");
}

/// An RPC error.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// An error from Raft or its storage.
    #[error(transparent)]
    Raft(#[from] crate::raft::Error),
    /// A key, certificate or handshake error.
    #[error("{0}")]
    Tls(String),
    /// The node's configuration cannot be read.
    #[error("failed to read {path}: {detail}")]
    Config {
        /// The file.
        path: String,
        /// The cause.
        detail: String,
    },
    /// A malformed join token.
    #[error(
        "this is not a join token ({0}): create one with `systole token` on a member, and copy \
         all of it"
    )]
    BadToken(&'static str),
    /// The cluster rejected the request.
    #[error("{message}")]
    Refused {
        /// The tool's exit status.
        exit: CrmExit,
        /// The reason.
        message: String,
    },
    /// A node is unreachable on all of its addresses.
    #[error("failed to reach {to}: {detail}")]
    Unreachable {
        /// The destination.
        to: String,
        /// The error for each address.
        detail: String,
    },
    /// None of this node's addresses can be listened on.
    #[error("failed to listen for {whom}: {detail}")]
    Listen {
        /// The kind of client.
        whom: &'static str,
        /// The error and remedy for each address.
        detail: String,
    },
    /// The local daemon does not respond.
    #[error("failed to reach the daemon at {socket}: {detail}; is `systole daemon` running?")]
    NoDaemon {
        /// The socket path.
        socket: String,
        /// The cause.
        detail: String,
    },
    /// This node is a member already.
    #[error(
        "this node is already node {node} of cluster `{cluster}`: remove it there and delete {path} first"
    )]
    Joined {
        /// The node id.
        node: NodeId,
        /// The cluster's name.
        cluster: String,
        /// The node's data directory.
        path: String,
    },
}

impl Error {
    /// Returns the exit status that tools use for this error.
    pub fn exit(&self) -> CrmExit {
        match self {
            Self::Refused { exit, .. } => *exit,
            Self::BadToken(_) => CrmExit::USAGE,
            Self::NoDaemon { .. } | Self::Unreachable { .. } => CrmExit::DISCONNECTED,
            Self::Listen { .. } => CrmExit::OS,
            Self::Config { .. } => CrmExit::CONFIG,
            Self::Joined { .. } => CrmExit::EXISTS,
            Self::Raft(crate::raft::Error::NoLeader(_)) => CrmExit::QUORUM,
            Self::Raft(crate::raft::Error::Unknown(_)) => CrmExit::INDETERMINATE,
            Self::Raft(_) | Self::Tls(_) => CrmExit::ERROR,
        }
    }
}
