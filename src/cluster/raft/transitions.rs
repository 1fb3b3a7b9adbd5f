//! Proposes lifecycle transitions.

use super::handle::Raft;
use super::ownership::EXECUTOR_CLIENTS;
use super::state::{State, voting_members};
use super::types::{Error, WriteResponse};
use crate::cib::{Command, Origin};
use crate::clock::wall_s;
use crate::lifecycle::{Transition, VoteRemoval, joined_incarnation};
use crate::terms::NodeId;

/// Returns a transition's command under a client name that only daemons can use.
pub fn trusted_command(transition: &Transition) -> Command {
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

/// Returns this node's write to its own `node_state`. It is void once another
/// incarnation has joined.
pub fn own_state_command(
    raft: &Raft,
    transition: fn(NodeId, Option<u64>) -> Transition,
    command: Command,
) -> Command {
    let (state, me) = (raft.local(), raft.node());
    let origin = Origin {
        node: state
            .members
            .get(&me)
            .map(|it| it.name.to_string())
            .unwrap_or_default(),
        client: EXECUTOR_CLIENTS[0].into(),
        ..Origin::default()
    };
    let command = transition(me, joined_incarnation(&state.cib, me)).with(vec![command]);
    command.from(origin).at(wall_s())
}

/// Takes a member's vote away or removes it, unless the voters have changed since `checked`.
///
/// # Errors
/// As for [`Raft::write`].
pub async fn remove_vote(
    raft: &Raft,
    checked: &State,
    node: NodeId,
    removal: VoteRemoval,
) -> Result<WriteResponse, Error> {
    let transition = Transition::RemoveVote {
        node,
        removal,
        voters: voting_members(checked),
    };
    propose_transition(raft, &transition).await
}

#[cfg(test)]
mod model_check;
