//! The admin protocol with its client and server, a node's settings, and web credentials.
//!
//! Inputs: typed requests for the daemon; connections from tools; settings files.
//! Outputs: calls to `AdminService` with the authenticated caller; typed responses.
//! Side effects: the Unix socket; settings, key and certificate files.

mod admin;
pub mod authorise;
mod calls;
mod cluster_request;
mod connection_limit;
pub mod convert;
#[doc(hidden)]
pub mod details;
mod excerpt;
mod health_report;
mod impersonation;
mod listener;
mod metrics;
pub mod node;
mod remote_config;
mod report_part;
mod scheduler_inputs;
mod secrets;
mod settings_files;
mod short_code;
pub mod tls;
pub mod types;
mod web_auth;

pub use admin::{
    BlockingSubscription, Client, call_all_blocking, call_blocking, reload_marker,
    serve as serve_tools,
};
pub use authorise::{AccessGrant, AuthorizationError, authorise};
pub use calls::{AdminCall, CallDecodeError, Question};
pub use cluster_request::{CLUSTER_CALL, ClusterRequest};
pub use excerpt::{EXCERPT_CALL, excerpt_request};
pub use health_report::{
    DISK_FULL_MIB, DISK_HANGS_MS, HEALTH_REPORT_CALL, HealthReportRequest, NodeHealthReport,
    PROTOCOL, PrerequisiteProblem, READINESS_CALL,
};
pub use impersonation::{ImpersonatedRequest, UserCredential, asserted_local_user};
pub use listener::ListenerHandle;
pub use metrics::{METRICS, MetricsResponse};
pub use node::{
    ADMIN_GROUP, ClusterMetricsExporters, MetricsSettings, NodeConfig, PORT, Paths, Profile,
    lease_address, parse_address, store_names,
};
pub use remote_config::RemoteConfig;
pub use report_part::{
    NodeReportPartRequest, REPORT_PART_CALL, ReportPartRequest, ReportPartResponse, ReportPartSpec,
};
pub use scheduler_inputs::{
    INPUTS, InputsRequest, NodeInputs, NodeInputsRequest, NodeInputsResponse, SavedSchedulerInput,
};
pub use secrets::{SECRETS, SecretRequest, SecretResponse, SecretVersionInfo};
pub use settings_files::{check_settings, save_good_settings};
pub use short_code::ShortCode;
pub use tls::{CertificateFields, any_node, parse_certificate, this_node, to_pem};
pub use types::{
    AdminRequest, AdminResponse, AdminService, Caller, CertificateSummary, ChangeNotice,
    ClusterStatus, PathState, PathStatus, UnconfirmedChangeInfo,
};
pub use web_auth::{
    AccessTokenClaims, ApiTokenInfo, AuthenticatedClient, BearerSecret, LinkedCluster,
    LoginCodeStore, OWNER, RedeemResult, Scope, TokenLedger, TokenRegistry, TokenSigner,
    WEB_AUTH_CALL, WEB_PORT, WebAuthRequest, WebAuthResponse, WebCa, WebCertificate, WebSettings,
    load_custom_certificate, matches_host, names_in,
};
pub use web_auth::{
    HandoverTicket, ProxySettings, UNMAPPED_UID, WEB_SESSION_CALL, WebSessionRequest,
    WebSessionResponse, proxy_user,
};

use crate::terms::{CrmExit, NodeId};

/// Maximum message size. A snapshot is sent as one message.
pub const MAX_MESSAGE_BYTES: usize = 256 << 20;
/// Maximum size of a tool's request.
const MAX_ADMIN_REQUEST_BYTES: usize = 32 << 20;

/// The gRPC services.
pub mod wire {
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
    #[error(
        "failed to reach the daemon at {socket}: {detail}; is `systole daemon` running? See \
         `systemctl status systole`"
    )]
    NoDaemon {
        /// The socket path.
        socket: String,
        /// The cause.
        detail: String,
    },
    /// This node is a member already.
    #[error(
        "this node is already node {node} of cluster `{cluster}`, with its data in {path}; \
         nothing was changed"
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
