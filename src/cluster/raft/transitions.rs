//! Proposes lifecycle transitions, and selects the writes that lower cluster levels use instead.

use super::cluster_level::has_lifecycle;
use super::handle::Raft;
use super::ownership::EXECUTOR_CLIENTS;
use super::state::{State, membership_change, voting_members};
use super::types::{Error, WriteResponse};
use crate::cib::{Command, Origin};
use crate::clock::wall_s;
use crate::lifecycle::{Transition, VoteRemoval};
use crate::terms::NodeId;

/// Returns a transition's command under a client name that only daemons can use.
pub(super) fn trusted_command(transition: &Transition) -> Command {
    transition.command().from(Origin {
        client: EXECUTOR_CLIENTS[0].into(),
        ..Origin::default()
    })
}

/// Writes a transition.
///
/// # Errors
/// As for [`Raft::write`].
pub async fn propose_transition(
    raft: &Raft,
    transition: &Transition,
) -> Result<WriteResponse, Error> {
    raft.propose(trusted_command(transition).at(wall_s())).await
}

/// Takes a member's vote away or removes it, unless the voters have changed since `checked`.
/// Below level 4, the change is unconditional.
///
/// # Errors
/// As for [`Raft::write`].
pub async fn remove_vote(
    raft: &Raft,
    checked: &State,
    node: NodeId,
    removal: VoteRemoval,
) -> Result<WriteResponse, Error> {
    if has_lifecycle(checked) {
        let voters = voting_members(checked);
        let transition = Transition::RemoveVote {
            node,
            removal,
            voters,
        };
        return propose_transition(raft, &transition).await;
    }
    raft.change(membership_change(node, removal, wall_s()))
        .await
}

#[cfg(test)]
mod model_check;
