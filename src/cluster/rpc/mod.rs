//! RPC between nodes, joins and certificates. It extends the admin protocol of `systole-protocol`.
//!
//! Inputs: typed requests for a peer or the daemon; connections from peers and tools.
//! Outputs: calls to `PeerService` and `AdminService` with the authenticated caller; typed
//! responses.
//! Side effects: TCP with mutual TLS, and key and certificate files.

mod authkey;
mod ca;
mod common;
mod container_enrollment;
mod join;
mod join_tokens;
mod keyring;
mod path;
mod path_health;
mod peer_requests;
mod peers;
mod preauth_limits;
mod raft_config;
mod rejoin;
mod remote;
mod remote_enrollment;
mod roles;
mod server;
mod short_token;
mod token;

#[cfg(test)]
mod tests;

pub use authkey::{Secret, authkey, ensure_authkey};
pub use ca::{CertificateSpec, ClusterCa, KeyAndCsr};
pub use common::{CommonAdminHandler, make_token};
pub use container_enrollment::{EnrollmentParams, introduce, wait_for_enrollment};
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
pub use peer_requests::{
    PeerCall, PeerCertificateRequest, PeerRequest, PeerResponse, PeerService, RedeemLoginCode,
};
pub use peers::Peers;
pub use raft_config::raft_config;
#[doc(hidden)]
pub use rejoin::{
    MembershipReport, copy_settings, has_joined_with, init_successor, query_membership,
};
pub use remote::{
    CommandStamp, FromRemote, Incoming, REMOTE_PING_INTERVAL, REMOTE_PORT, RemoteCertificateInfo,
    RemoteChannel, RemoteKeys, RemoteSettings, SilenceLimit, ToRemote, call_remote,
    remote_silence_limit_ms, serve_remote,
};
pub use remote_enrollment::enrol;
#[doc(hidden)]
pub use roles::set_role;
pub use server::serve as serve_peers;
pub use short_token::{ResolvedToken, ShortToken};
pub use systole_protocol::rpc::*;
pub use token::JoinToken;

use tls::Credentials;
