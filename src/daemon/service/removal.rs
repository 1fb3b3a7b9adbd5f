//! Preconditions for removing a member or making it a witness. The scheduler forgets such a node and
//! starts its resources elsewhere, so the resources must be known to have stopped.

use std::time::Duration;

use super::Service;
use crate::cib::status::node_state::NodeState;
use crate::outcome::{Failure, write_failure};
use crate::raft::{Raft, State};
use crate::seeded::{Bug, seeded};
use crate::terms::{CrmExit, NodeId};
use crate::{clock, policy};

/// How long to wait for probes, a shutdown or a manual fencing confirmation to be recorded.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

impl Service {
    /// Rejects the removal of a node that is neither cleanly shut down nor proven lost.
    pub(super) async fn check_removal(&self, node: &str) -> Result<(), Failure> {
        self.raft.barrier().await.map_err(write_failure)?;
        check_stopped(&self.raft, self.resolve_member(node)?, node).await
    }

    /// Rejects making a node a witness while resources may be active or about to start on it.
    pub(super) async fn check_may_become_witness(&self, node: &str) -> Result<(), Failure> {
        self.raft.barrier().await.map_err(write_failure)?;
        let id = self.resolve_member(node)?;
        let deadline = tokio::time::Instant::now() + RELEASE_TIMEOUT;
        let mut states = self.raft.watch();
        while tokio::time::Instant::now() < deadline {
            let state = states.borrow_and_update().clone();
            let check = tokio::task::spawn_blocking(move || is_idle(&state, id));
            if matches!(check.await, Ok(true)) {
                return Ok(());
            }
            let _ = tokio::time::timeout_at(deadline, states.changed()).await;
        }
        let message = format!(
            "cannot make `{node}` a witness: resources may be active on it. Move them away with \
             `crm -w node standby {node}`; if it is powered off, run `crm node clearstate {node}`"
        );
        Err((CrmExit::UNSAFE, message))
    }
}

/// Whether the node is known to run nothing, and the scheduler has no resource action for it.
pub(super) fn is_idle(state: &State, id: NodeId) -> bool {
    let Some(member) = state.members.get(&id).filter(|it| it.role.runs_resources()) else {
        return true;
    };
    let plan = policy::schedule(state.cib.root(), &clock::input_at(clock::wall_s()));
    let mut nodes = plan.facts.nodes.iter().filter(|it| it.name == member.name);
    let mut targets = (plan.graph.actions()).filter_map(|it| it.op().and(it.node.as_ref()));
    nodes.all(|it| !it.unclean && it.running.is_empty())
        && targets.all(|it| it.name != member.name)
        && !state.owns_resources(id)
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
    if !matches!(
        tokio::time::timeout(RELEASE_TIMEOUT, released).await,
        Ok(Ok(_))
    ) {
        let message = format!(
            "cannot remove `{node}`: resources may still be active on it. Wait until it has been \
             fenced, or power it off and run `crm node clearstate {node}`"
        );
        return Err((CrmExit::UNSAFE, message));
    }
    // A node that missed the probe may still be up and voting, even after fabric fencing.
    if raft.needs_vote_of(id).await {
        let message = format!(
            "cannot remove `{node}`: the cluster would lose quorum without its vote. Start the other \
             voters, or run `crm cluster role {node} learner` while it is up"
        );
        return Err((CrmExit::UNSAFE, message));
    }
    Ok(())
}

/// Returns whether the replicated state shows that nothing runs on the node.
fn is_released(state: &State, id: NodeId) -> bool {
    let status = state.cib.status();
    let entry = status.and_then(|status| status.child_by_id("node_state", &id.to_string()));
    // Witnesses have no `node_state` entry. Without fencing, a node is marked down once its lease
    // has expired.
    let down = entry.map(NodeState::read).is_none_or(|entry| {
        entry.expected.as_deref() == Some("down")
            || !(entry.is_active() || clock::effective_options(&state.cib).fencing_enabled())
    });
    down && !state.owns_resources(id)
}
