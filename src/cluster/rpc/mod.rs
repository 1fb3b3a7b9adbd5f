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
mod cluster_request;
mod common;
mod container_enrollment;
mod convert;
mod health_report;
mod impersonation;
mod join;
mod join_tokens;
mod keyring;
mod metrics;
mod node;
mod path;
mod path_health;
mod peers;
mod preauth_limits;
mod rejoin;
mod remote;
mod remote_enrollment;
mod report_part;
mod scheduler_inputs;
mod secrets;
mod server;
mod settings_files;
mod short_token;
mod tls;
mod token;
mod types;
mod web_auth;

#[cfg(test)]
mod tests;

pub use admin::{Client, call_all_blocking, call_blocking, reload_marker, serve as serve_tools};
pub use authkey::{Secret, authkey, ensure_authkey};
pub use authorise::{AccessGrant, AuthorizationError, authorise};
pub use ca::{CertificateSpec, ClusterCa, KeyAndCsr};
pub use calls::{
    AdminCall, CallDecodeError, PeerCall, PeerCertificateRequest, Question, RedeemLoginCode,
};
pub use cluster_request::{CLUSTER_CALL, ClusterRequest};
pub use common::{CommonAdminHandler, make_token};
pub use container_enrollment::{EnrollmentParams, introduce, wait_for_enrollment};
pub use health_report::{
    DISK_FULL_MIB, DISK_HANGS_MS, HEALTH_REPORT_CALL, HealthReportRequest, NodeHealthReport,
    READINESS_CALL,
};
pub use impersonation::{ImpersonatedRequest, UserCredential};
#[doc(hidden)]
pub use join::init_with;
pub use join::{
    BootstrapParams, CERTIFICATE_DAYS_OPTION, JoinHandler, JoinParams, certificate_expiry,
    check_name, ensure_not_member, init, join,
};
#[doc(hidden)]
pub use join_tokens::{
    JOIN_TOKENS_CALL, JoinTokenInfo, JoinTokenKind, JoinTokenRequest, JoinTokenSpec,
};
pub use keyring::{Keyring, renew_if_expired};
pub use metrics::{METRICS, MetricsResponse};
pub use node::{
    ADMIN_GROUP, ClusterMetricsExporters, MetricsSettings, NodeConfig, PORT, Paths, Profile,
    lease_address, parse_address, store_names,
};
pub use peers::Peers;
#[doc(hidden)]
pub use rejoin::{
    MembershipReport, copy_settings, has_joined_with, init_successor, query_membership,
};
pub use remote::{
    CommandStamp, FromRemote, Incoming, REMOTE_PORT, RemoteCertificateInfo, RemoteChannel,
    RemoteKeys, ToRemote, call_remote, serve_remote,
};
pub use remote_enrollment::{RemoteConfig, enrol};
pub use report_part::{
    NodeReportPartRequest, REPORT_PART_CALL, ReportPartRequest, ReportPartResponse, ReportPartSpec,
};
pub use scheduler_inputs::{
    INPUTS, InputsRequest, NodeInputs, NodeInputsRequest, NodeInputsResponse, SavedSchedulerInput,
};
pub use secrets::{SECRETS, SecretRequest, SecretResponse, SecretVersionInfo};
pub use server::{ListenerHandle, serve as serve_peers};
#[doc(hidden)]
pub use settings_files::{check_settings, save_good_settings};
pub use short_token::{ResolvedToken, ShortToken};
pub use tls::{CertificateFields, any_node, parse_certificate, this_node, to_pem};
pub use token::JoinToken;
pub use types::{
    AdminRequest, AdminResponse, AdminService, Caller, CertificateSummary, ChangeNotice,
    ClusterStatus, PathState, PathStatus, PeerRequest, PeerResponse, PeerService,
    UnconfirmedChangeInfo,
};
pub use web_auth::{
    AccessTokenClaims, ApiTokenInfo, AuthenticatedClient, BearerSecret, LinkedCluster,
    LoginCodeStore, OWNER, RedeemResult, Scope, TokenLedger, TokenRegistry, TokenSigner,
    WEB_AUTH_CALL, WEB_PORT, WebAuthRequest, WebAuthResponse, WebCa, WebCertificate, WebSettings,
    load_custom_certificate, matches_host, names_in,
};
#[doc(hidden)]
pub use web_auth::{
    HandoverTicket, ProxySettings, WEB_SESSION_CALL, WebSessionRequest, WebSessionResponse,
    proxy_user,
};

use crate::terms::{CrmExit, NodeId};

/// Maximum message size. A snapshot is sent as one message.
const MAX_MESSAGE_BYTES: usize = 256 << 20;
/// Maximum size of a tool's request.
const MAX_ADMIN_REQUEST_BYTES: usize = 32 << 20;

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
