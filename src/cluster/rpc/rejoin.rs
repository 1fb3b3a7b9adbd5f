//! Support for a node that has been a member before: it checks whether it still is one, or it
//! creates the successor of a cluster that has lost quorum.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::join_all;
use uuid::Uuid;

use super::node::write_private_file;
use super::wire::Frame;
use super::wire::peer_client::PeerClient;
use super::{BootstrapParams, Error, JoinToken, Keyring, NodeConfig, Paths, join, path, tls};
use crate::cib::Command;
use crate::raft::{Member, State};
use crate::terms::CrmExit;

/// Timeout for a member's response to a ping.
const PING_TIMEOUT: Duration = Duration::from_secs(3);

/// Creates in the empty directory `paths` a one-node cluster with a new identity and CA. It continues
/// `state` with `change` applied. The node keeps the id, name and addresses in `old`.
///
/// # Errors
/// Fails if `change` is rejected, or a file cannot be written.
pub fn init_successor(
    paths: &Paths,
    old: &NodeConfig,
    state: &State,
    change: Command,
) -> Result<NodeConfig, Error> {
    let params = BootstrapParams {
        cluster_name: state.name.clone(),
        name: old.name.clone(),
        addresses: old.addresses.clone(),
        lease_addresses: old.lease_addresses.clone(),
    };
    join::bootstrap(paths, params, old.node, |config| {
        let survivor = Member {
            id: config.node,
            name: config.name.clone(),
            addresses: config.addresses.clone(),
            role: config.role,
            key: config.key.clone(),
        };
        let successor = state.successor(config.cluster, survivor, change);
        successor.map(Some).map_err(|why| Error::Refused {
            exit: CrmExit::CONFIG,
            message: format!("failed to carry over the configuration: {why}"),
        })
    })
}

/// Copies the settings that an administrator may have edited from one `node.toml` to another.
///
/// # Errors
/// Fails if a file cannot be read or written.
pub fn copy_settings(from: &Paths, to: &Paths) -> Result<(), Error> {
    let old = NodeConfig::load_stored(from)?;
    let new = NodeConfig {
        profile: old.profile,
        admin_group: old.admin_group,
        watchdog: old.watchdog,
        sbd: old.sbd,
        metrics: old.metrics,
        web: old.web,
        ..NodeConfig::load_stored(to)?
    };
    new.save(to)
}

/// Returns the file that identifies the token with which the node joined.
fn receipt_path(paths: &Paths) -> PathBuf {
    paths.data.join("joined-with")
}

/// Returns a digest of a cluster and a token secret, from which the secret cannot be recovered.
fn receipt(cluster: Uuid, secret: &str) -> String {
    tls::fingerprint(format!("{cluster} {secret}").as_bytes())
}

/// Records the token with which the node is joining.
pub(super) fn write_receipt(paths: &Paths, token: &JoinToken) -> Result<(), Error> {
    write_private_file(&receipt_path(paths), &receipt(token.cluster, &token.secret))
}

/// Returns whether the node joined its cluster with the token that has this secret.
pub fn has_joined_with(paths: &Paths, config: &NodeConfig, secret: &str) -> bool {
    let stored = std::fs::read_to_string(receipt_path(paths));
    stored.is_ok_and(|stored| stored == receipt(config.cluster, secret))
}

/// What other members report about this node. A later variant overrides an earlier one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MembershipReport {
    /// No member was reachable and accepted this node's certificate.
    Unknown,
    /// A member accepts this node.
    Member,
    /// A member reports that this node was removed.
    Removed,
}

/// Asks the members at these addresses whether this node is still a member. The node's own daemon
/// is not asked, because it may have missed its removal.
///
/// # Errors
/// Fails if this node's certificate cannot be loaded.
pub async fn query_membership(
    paths: &Paths,
    config: &NodeConfig,
    addresses: &[SocketAddr],
) -> Result<MembershipReport, Error> {
    let keys = Keyring::load(paths, config.cluster, config.node)?;
    let ask = async |address: &SocketAddr| {
        if config.addresses.contains(address) {
            return MembershipReport::Unknown;
        }
        let name = tls::any_node(config.cluster);
        let mut peer = PeerClient::new(path::one_shot_channel(*address, name, keys.client()));
        let response = tokio::time::timeout(PING_TIMEOUT, peer.ping(Frame::default())).await;
        match response {
            Ok(Ok(_)) => MembershipReport::Member,
            // The peer listener uses this code only for removed nodes.
            Ok(Err(status)) if status.code() == tonic::Code::PermissionDenied => {
                MembershipReport::Removed
            }
            Ok(Err(_)) | Err(_) => MembershipReport::Unknown,
        }
    };
    let reports = join_all(addresses.iter().map(ask)).await;
    Ok(reports
        .into_iter()
        .max()
        .unwrap_or(MembershipReport::Unknown))
}
