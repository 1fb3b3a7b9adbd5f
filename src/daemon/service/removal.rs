//! Preconditions for removing a member. The scheduler forgets a removed node and starts its
//! resources elsewhere, so the resources must be known to have stopped.

use std::time::Duration;

use super::Service;
use crate::cib::status::node_state::NodeState;
use crate::node::devices;
use crate::outcome::{Failure, write_failure};
use crate::raft::{Raft, State};
use crate::seeded::{Bug, seeded};
use crate::terms::{CrmExit, NodeId};

/// How long to wait for a shutdown or a manual fencing confirmation to be recorded.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

impl Service {
    /// Rejects the removal of a node that is neither cleanly shut down nor proven lost.
    pub(super) async fn check_removal(&self, node: &str) -> Result<(), Failure> {
        self.raft.barrier().await.map_err(write_failure)?;
        check_stopped(&self.raft, self.resolve_member(node)?, node).await
    }
}

/// Checks that the member `id`, named `node`, is down and runs nothing. The local state must be
/// current.
pub(crate) async fn check_stopped(raft: &Raft, id: NodeId, node: &str) -> Result<(), Failure> {
    // In two-node mode, this node may have become the sole voter. Its peer may then still respond,
    // but neither votes nor runs resources.
    let superseded = raft.two_node().is_some_and(|it| it.peer == id)
        && !raft.voters().iter().any(|set| set.contains(&id))
        && is_released(&raft.local(), id);
    if !superseded && raft.responds(id).await {
        let hint = "stop its daemon first (`systole stop` on that node), so that its resources are \
             moved away";
        return Err((CrmExit::UNSAFE, format!("`{node}` is up: {hint}")));
    }
    let mut state = raft.watch();
    let released = state.wait_for(|state| is_released(state, id) || seeded(Bug::OwnerRemoved));
    if matches!(
        tokio::time::timeout(RELEASE_TIMEOUT, released).await,
        Ok(Ok(_))
    ) {
        return Ok(());
    }
    let message = format!(
        "cannot remove `{node}`: resources may still be active on it. Wait until it has been \
         fenced, or power it off and run `crm node clearstate {node}`"
    );
    Err((CrmExit::UNSAFE, message))
}

/// Returns whether the replicated state shows that nothing runs on the node.
fn is_released(state: &State, id: NodeId) -> bool {
    let status = state.cib.status();
    let entry = status.and_then(|status| status.child_by_id("node_state", &id.to_string()));
    // Witnesses have no `node_state` entry. Without fencing, a node is marked down once its lease
    // has expired.
    let down = entry.map(NodeState::read).is_none_or(|entry| {
        entry.expected.as_deref() == Some("down")
            || !(entry.is_active() || devices::fencing_enabled(&state.cib))
    });
    down && !state.owns_resources(id)
}
