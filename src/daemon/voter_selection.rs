//! The leader observes the members, and makes the changes of roles that `raft` chooses.

use std::time::Duration;

use systole_cluster::degradation::Degradation;
use tokio::task::AbortHandle;

use super::route::{Router, member_name};
use crate::cib::Cib;
use crate::cib::status::node_state::NodeState;
use crate::clock::{self, Mono};
use crate::coordinator::{CommandAuthority, state_of};
use crate::lifecycle::{VoteRemoval, has_requested_shutdown};
use crate::presence::PeerState;
use crate::raft::{
    self, ClusterChange, Member, MemberHealth, ObservedMember, Raft, RoleChange, State,
};
use crate::terms::NodeId;
use crate::xml::Element;

/// Interval between checks. A voter that shuts down waits for two of them.
const CHECK_INTERVAL_MS: u64 = 250;
/// The pause after a change that has failed.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// The cluster option that sets how long a voter may be offline before it is replaced.
const DELAY_OPTION: &str = "voter-replace-after";
/// The node attribute that names a fault domain.
const FAULT_DOMAIN_ATTRIBUTE: &str = "fault-domain";

/// Paces the leader's checks, and keeps them from overlapping a change.
#[derive(Debug, Default)]
pub(crate) struct VoterSelection {
    check_at: Mono,
    /// The task of the last change.
    pub(crate) change: Option<AbortHandle>,
}

impl VoterSelection {
    /// Whether the leader should check the voters now.
    pub(crate) fn is_due(&mut self, now: Mono) -> bool {
        let is_due = now >= self.check_at && self.change.as_ref().is_none_or(|it| it.is_finished());
        if is_due {
            self.check_at = now.plus(CHECK_INTERVAL_MS);
        }
        is_due
    }
}

impl Router {
    /// Starts a change of one member's role, if the voters need one.
    pub(super) fn select_voters(&mut self, now: Mono) {
        if matches!(self.node.authority(), CommandAuthority::Leader(_))
            && self.voter_selection.is_due(now)
            && let Some(planned) = plan(&self.raft, || self.presence.snapshot().peers)
        {
            let task = tokio::spawn(planned.execute(self.raft.clone()));
            self.voter_selection.change = Some(task.abort_handle());
        }
    }
}

/// A change of a role, with the state for which it was chosen.
#[derive(Debug)]
pub(crate) struct PlannedChange {
    pub(crate) change: RoleChange,
    state: std::sync::Arc<State>,
}

/// On the leader, returns the next change. `peers` returns the failure detector's view.
pub(crate) fn plan(
    raft: &Raft,
    peers: impl FnOnce() -> Vec<(NodeId, PeerState, u64)>,
) -> Option<PlannedChange> {
    let state = raft.local();
    let has_choice = state.members.len() > 3 || state.members.values().any(|it| !it.role.votes());
    if !has_choice || raft.voters().len() != 1 || raft::is_quorum_overridden(raft) {
        return None;
    }
    let peers = peers();
    let members = observe(raft, &state, |id| {
        let (_, peer, ms) = peers.iter().find(|(peer, ..)| *peer == id)?;
        Some(match peer {
            PeerState::Alive { .. } => 0,
            _ => (*ms).max(1),
        })
    })?;
    let change = raft::next_role_change(&members, replace_after_ms(&state.cib))?;
    Some(PlannedChange { change, state })
}

/// Whether this node, which is shutting down, is about to be relieved of its vote.
pub(crate) fn awaits_successor(raft: &Raft) -> bool {
    let (state, me) = (raft.local(), raft.node());
    // Only the leader has a failure detector. The CIB shows a loss a little later.
    state_of(&state.cib, me).is_some_and(has_requested_shutdown)
        && observe(raft, &state, |_| Some(0))
            .is_some_and(|all| raft::awaits_successor(&all, me, replace_after_ms(&state.cib)))
}

impl PlannedChange {
    /// Makes the change. After a failure, the leader plans again.
    pub(crate) async fn execute(self, raft: Raft) {
        let RoleChange { id, role, reason } = self.change;
        let name = member_name(&self.state.members, id);
        match self.write(&raft).await {
            Ok(()) => tracing::info!(node = %name, "made {name} a {role}: {reason}"),
            Err(why) => {
                tracing::warn!(node = %name, error = %why, "failed to make {name} a {role}: {why}");
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }

    async fn write(&self, raft: &Raft) -> Result<(), String> {
        let (RoleChange { id, role, .. }, state) = (self.change, &self.state);
        if !role.votes() {
            let checked = raft.check_majority_without(state, id).await;
            checked.map_err(|e| e.to_string())?;
        }
        // An operator's command records the origin first, and then writes the role.
        let now = raft.barrier().await.map_err(|e| e.to_string())?;
        if now.role_origin(id) != state.role_origin(id)
            || now.members.get(&id) != state.members.get(&id)
        {
            return Err("its role has been changed meanwhile".into());
        }
        let written = match role.votes() {
            true => raft.change(ClusterChange::SetRole { id, role }).await,
            false => raft::remove_vote(raft, state, id, VoteRemoval::Demote).await,
        };
        let refusal = written.map_err(|e| e.to_string())?.outcome.message();
        refusal.map_or(Ok(()), Err)
    }
}

fn replace_after_ms(cib: &Cib) -> u64 {
    clock::effective_options(cib).span_ms(DELAY_OPTION)
}

/// Returns all members, or `None` if `silent_ms` does not know one of the others yet.
fn observe(
    raft: &Raft,
    state: &State,
    silent_ms: impl Fn(NodeId) -> Option<u64>,
) -> Option<Vec<ObservedMember>> {
    let (voters, leader) = (raft.voters(), raft.leadership().borrow().leader);
    let observed = state.members.values().map(|member| {
        let id = member.id;
        let silent_ms = if id == raft.node() { 0 } else { silent_ms(id)? };
        Some(ObservedMember {
            id,
            role: member.role,
            origin: state.role_origin(id),
            has_vote: voters.iter().any(|it| it.contains(&id)),
            is_leader: leader == Some(id),
            domain: fault_domain_of(&state.cib, id),
            health: health_of(state, member, silent_ms == 0),
            silent_ms,
        })
    });
    observed.collect()
}

fn health_of(state: &State, member: &Member, responds: bool) -> MemberHealth {
    let entry = state_of(&state.cib, member.id).filter(|_| member.role.runs_resources());
    let Some(entry) = entry else {
        return match (responds, member.role.runs_resources()) {
            (true, true) => MemberHealth::Unfit,
            (true, false) => MemberHealth::Healthy { online_ms: 0 },
            (false, _) => MemberHealth::Down,
        };
    };
    let node = NodeState::read(entry);
    let is_expected = node.expected.as_deref() != Some("down");
    if !responds {
        return match is_expected && (node.is_active() || state.owns_resources(member.id)) {
            true => MemberHealth::Lost,
            false => MemberHealth::Down,
        };
    }
    match (is_expected, has_requested_shutdown(entry)) {
        (false, true) => MemberHealth::Leaving,
        (true, false) if node.is_active() && Degradation::read(entry).is_none() => {
            let online_s = clock::wall_s().saturating_sub(node.in_ccm.unwrap_or(0));
            MemberHealth::Healthy {
                online_ms: u64::try_from(online_s).unwrap_or(0).saturating_mul(1_000),
            }
        }
        _ => MemberHealth::Unfit,
    }
}

/// Returns the node's `fault-domain` attribute.
fn fault_domain_of(cib: &Cib, id: NodeId) -> Option<String> {
    cib.section("nodes")?
        .child_by_id("node", &id.to_string())?
        .children_named("instance_attributes")
        .flat_map(Element::children)
        .find(|pair| pair.get("name") == Some(FAULT_DOMAIN_ATTRIBUTE))
        .and_then(|pair| pair.get("value").map(str::to_owned))
}
