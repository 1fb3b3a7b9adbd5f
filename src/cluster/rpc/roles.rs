//! Changes of a member's role by a join or an operator, and the record of who decides that role.

use super::Error;
use super::join_tokens::{check_accepted, commit, origin_of_role};
use crate::lifecycle::VoteRemoval;
use crate::raft::{self, ClusterChange, MemberRole, Raft, RoleOrigin, TARGET_VOTERS};
use crate::terms::{CrmExit, NodeId};

/// Assigns a role to a member, or with `None` lets the cluster choose it.
///
/// # Errors
/// Fails if the change is unsafe or cannot be committed.
#[doc(hidden)]
pub async fn set_role(raft: &Raft, id: NodeId, role: Option<MemberRole>) -> Result<(), Error> {
    let state = raft.barrier().await?;
    let Some(role) = role else {
        if state
            .members
            .get(&id)
            .is_some_and(|it| !it.role.runs_resources())
        {
            let role = MemberRole::Voter;
            commit(raft, ClusterChange::SetRole { id, role }).await?;
        }
        return record_origin(raft, id, RoleOrigin::Automatic).await;
    };
    // The origin comes first, or the leader could reverse the change.
    record_origin(raft, id, RoleOrigin::Assigned).await?;
    let result = match role.votes() {
        true => commit(raft, ClusterChange::SetRole { id, role }).await,
        false => remove_vote(raft, id, VoteRemoval::Demote).await,
    };
    if matches!(result, Err(Error::Refused { .. })) {
        record_origin(raft, id, state.role_origin(id)).await?;
    }
    result
}

/// Checks that quorum survives, and checks again if another change of the voters comes first.
pub(super) async fn remove_vote(
    raft: &Raft,
    id: NodeId,
    removal: VoteRemoval,
) -> Result<(), Error> {
    loop {
        let state = raft.barrier().await?;
        let checked = raft.check_majority_without(&state, id).await;
        checked.map_err(|error| Error::Refused {
            exit: CrmExit::UNSAFE,
            message: error.to_string(),
        })?;
        let response = raft::remove_vote(raft, &state, id, removal).await?;
        if response.outcome.exit() != CrmExit::OLD {
            return check_accepted(&response);
        }
    }
}

/// Records who decides a new member's role, and takes back the vote that a default token has given
/// it if there are enough voters. The member cannot start before it has the response, so it is not
/// one of Raft's voters yet. If a write fails, its next attempt to join continues here.
pub(super) async fn settle_role(raft: &Raft, id: NodeId, hash: &str) -> Result<(), Error> {
    let state = raft.barrier().await?;
    if state.role_origin(id) != RoleOrigin::Inherited {
        return Ok(());
    }
    // Only earlier members count, so that concurrent joins agree.
    let earlier = || state.members.range(..id).map(|(_, member)| member);
    // A cluster's first member had no token, and as its only member no choice of a role.
    if let [first] = earlier().collect::<Vec<_>>()[..]
        && first.role == MemberRole::Voter
        && state.role_origin(first.id) == RoleOrigin::Inherited
    {
        record_origin(raft, first.id, RoleOrigin::Automatic).await?;
    }
    let token = state
        .reusable_token(hash)
        .or_else(|| state.tokens.get(hash));
    let origin = token.map_or(RoleOrigin::Assigned, |it| origin_of_role(&state, it));
    let is_spare = earlier().filter(|it| it.role.votes()).count() >= TARGET_VOTERS;
    if origin == RoleOrigin::Automatic && is_spare {
        let role = MemberRole::Learner;
        commit(raft, ClusterChange::SetRole { id, role }).await?;
    }
    record_origin(raft, id, origin).await
}

async fn record_origin(raft: &Raft, id: NodeId, origin: RoleOrigin) -> Result<(), Error> {
    let command = raft.local().role_origin_command(id, origin);
    check_accepted(&raft.propose(command).await?)
}
