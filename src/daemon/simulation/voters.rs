//! Runs the leader's choice of voters, and checks it in the scenarios whose roles are automatic.

use super::operator::OperatorTask;
use super::world::World;
use crate::cib;
use crate::coordinator::CommandAuthority;
use crate::raft::{self, MemberRole, RoleOrigin, State, TARGET_VOTERS};
use crate::voter_selection;

/// Records that the cluster chooses the role of every member.
pub(super) fn make_roles_automatic(state: &mut State) {
    for id in state.members.clone().keys() {
        let command = state.role_origin_command(*id, RoleOrigin::Automatic);
        let applied = cib::apply(&state.cib, &command);
        applied
            .answer
            .expect("the status section accepts any element");
        state.cib = applied.cib;
    }
}

impl World {
    /// Performs the part of the daemon's periodic tick that chooses the voters.
    pub(super) fn select_voters(&mut self, n: usize) {
        let mono = self.nodes[n].local_time(self.now);
        let daemon = &mut self.nodes[n].daemon;
        if !matches!(daemon.machine.authority(), CommandAuthority::Leader(_))
            || !daemon.voter_selection.is_due(mono)
        {
            return;
        }
        let peers = || self.nodes[n].daemon.presence.snapshot(mono).peers;
        let Some(Some(planned)) = self.with_raft(n, |raft| voter_selection::plan(raft, peers))
        else {
            return;
        };
        self.trace(format_args!("{} plans {:?}", n + 1, planned.change));
        self.count_fault(&format!("cluster: new {}", planned.change.role), n);
        self.operator.has_changed_voters = true;
        self.nodes[n].daemon.voter_selection.change = self.spawn(n, |raft| async move {
            planned.execute(raft).await;
            None
        });
    }

    /// Assigns a node the role that it does not have, unless another role is assigned.
    pub(super) fn assign_other_role(&mut self, target: usize) {
        let (n, state) = (self.random_node(), self.checks.log.newest.clone());
        let id = self.nodes[target].id;
        let Some(member) = state.members.get(&id).filter(|_| self.can_run_command(n)) else {
            return;
        };
        let role = match member.role.votes() {
            true => MemberRole::Learner,
            false => MemberRole::Voter,
        };
        match self.assigned_node(&state) {
            Some(m) => self.run_role_command(n, m, None),
            None => self.run_role_command(n, target, Some(role)),
        }
    }

    /// Runs `crm cluster role`, with `auto` for `None`.
    pub(super) fn run_role_command(&mut self, n: usize, target: usize, role: Option<MemberRole>) {
        let id = self.nodes[target].id;
        self.operator.has_changed_voters = true;
        self.trace(format_args!("{} gives {id} the role {role:?}", n + 1));
        self.spawn(n, |raft| async move {
            crate::rpc::set_role(&raft, id, role).await.ok()?;
            None
        });
    }

    fn assigned_node(&self, state: &State) -> Option<usize> {
        (self.nodes.iter()).position(|it| state.role_origin(it.id) == RoleOrigin::Assigned)
    }

    /// Returns the task that undoes an assignment.
    pub(super) fn unfinished_assignment(&self, state: &State) -> Option<OperatorTask> {
        self.assigned_node(state).map(OperatorTask::ReleaseRole)
    }

    /// L1: in a settled cluster with automatic roles, five running members vote.
    pub(super) fn unsettled_voters(&self, leader: usize) -> Option<String> {
        let view = &self.nodes[leader].view;
        let wanted = raft::voting_members(&view.state);
        let running = self
            .surviving_members()
            .filter(|it| wanted.contains(&it.id));
        let is_settled = running.count() == TARGET_VOTERS
            && wanted.len() == TARGET_VOTERS
            && view.voters == [wanted];
        (self.scenario.has_automatic_roles && !is_settled)
            .then(|| format!("L1: the voters are {:?}", view.voters))
    }
}
