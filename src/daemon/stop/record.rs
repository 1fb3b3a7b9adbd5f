//! The writes with which a node records its own shutdown.

use tokio::time::timeout;

use super::RECORD_TIMEOUT;
use crate::cib::status::attribute;
use crate::cib::status::node_state::{MembershipUpdate, NodeIdentity};
use crate::clock::wall_s;
use crate::lifecycle::Transition;
use crate::raft::{Raft, own_state_command};

/// Requests the shutdown, and returns whether the cluster has responded. A request that a join has
/// overtaken is missing from the CIB, and must be repeated.
pub(crate) async fn request(raft: &Raft, node: &NodeIdentity, at_s: i64) -> bool {
    let command = own_state_command(
        raft,
        Transition::Drain,
        attribute::set(node, None, "shutdown", Some(&at_s.to_string())),
    );
    matches!(
        timeout(RECORD_TIMEOUT, raft.propose(command)).await,
        Ok(Ok(_))
    )
}

/// Records a clean exit without the coordinator, and returns whether that has succeeded.
pub(crate) async fn exit(raft: &Raft, node: &NodeIdentity) -> bool {
    let update = MembershipUpdate {
        expected: Some("down"),
        ..MembershipUpdate::default()
    };
    let command = own_state_command(raft, Transition::Approve, update.command(node, wall_s()));
    let written = timeout(RECORD_TIMEOUT, raft.propose(command)).await;
    matches!(written, Ok(Ok(it)) if it.outcome.message().is_none())
}
