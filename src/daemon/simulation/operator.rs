//! The simulated operator. During a burst of faults, it increments a counter and runs random
//! commands through random nodes. Afterwards it reverts its changes, and retries until that succeeds.

mod state;

use std::sync::Arc;

use futures_util::future::join;

pub(super) use self::state::{Operator, OperatorCommand, OperatorTask};
use super::network::NetMessage;
use super::node::{Standing, node_index};
use super::requests;
use super::scenario::Profile;
use super::workload::GROUP;
use super::world::{DaemonEvent, World};
use super::writes::Waiter;
use crate::cib::Command;
use crate::cib::status::cleanup::resources_to_clean;
use crate::cib::status::node_state::NodeIdentity;
use crate::cib::status::record;
use crate::coordinator::ownership;
use crate::lifecycle::VoteRemoval;
use crate::node::reports::flatten_transactions;
use crate::raft::{self, ClusterChange, MemberRole, TokenRecord};
use crate::service::{cleanup, live_status, removal};
use crate::terms::{NodeId, Term};
use crate::{coordinator, executor};

/// Interval between cleanups after a burst in which an agent failed.
const CLEANUP_INTERVAL_MS: u64 = 10_000;
/// How long after a removal the changes of voters are disturbed.
const SHRINK_FAULTS_MS: u64 = 6_000;

impl World {
    pub(super) fn start_operator(&mut self) {
        let hosts = self.scenario.nodes - u32::from(self.scenario.witness);
        self.operator.removable = (hosts > 2).then(|| self.random_below(hosts.into()) as usize);
        self.schedule_client_action(1_000);
    }

    /// Prepares for the next burst.
    pub(super) fn prepare_operator(&mut self) {
        self.operator.has_changed_voters = false;
        self.operator.fencing.clear();
        self.operator.saved = Some(self.checks.log.newest.cib.clone());
    }

    /// Whether a node's daemon accepts a command that needs quorum.
    pub(super) fn can_run_command(&self, n: usize) -> bool {
        let node = &self.nodes[n];
        node.standing == Standing::Member
            && node.is_running(self.now)
            && node.view.state.uuid.is_some()
            && !node.daemon.machine.is_isolated()
            && !node.daemon.shutdown.is_requested()
    }

    /// Continues the unfinished tasks through a random node.
    pub(super) fn on_client(&mut self) {
        let (n, is_busy) = (self.random_node(), self.faults.is_busy(self.now));
        let after = 100 + self.random_below(700);
        self.schedule_client_action(after);
        if !self.can_run_command(n) {
            return;
        }
        // A node that has just started may not have seen the operator's changes yet, and a write
        // may take effect late. Every later action therefore repeats the check.
        let task = self.unfinished_operator_task(n);
        if let Some(task) = task.filter(|_| !is_busy && !self.has_pending_writes()) {
            self.perform_task(n, task);
        }
        // Without fencing, only a cleanup retries a failed stop.
        let is_due = self.now >= self.operator.cleaned_at.max(self.faults.to) + CLEANUP_INTERVAL_MS;
        if is_due && self.checks.agents_failed && self.unsettled_reason().is_some() {
            self.operator.cleaned_at = self.now;
            self.run_command(n, OperatorCommand::Cleanup);
        }
    }

    /// Returns what the operator must still do, as seen from this node.
    pub(super) fn unfinished_operator_task(&self, n: usize) -> Option<OperatorTask> {
        let state = &self.nodes[n].view.state;
        if !requests::are_changes_reverted(&state.cib) {
            return Some(OperatorTask::RevertChanges);
        }
        if let Some(task) = self.unfinished_assignment(state) {
            return Some(task);
        }
        let is_shrinking = self.scenario.profile == Profile::Removal && !state.two_node;
        if let Some((m, _)) = self.lost_node.filter(|_| is_shrinking) {
            return Some(OperatorTask::Shrink(m));
        }
        self.nodes.iter().enumerate().find_map(|(m, node)| {
            if node.standing == Standing::Removed && node.powered {
                return Some(OperatorTask::PowerOffRemovedNode(m));
            }
            let entry = coordinator::state_of(&state.cib, node.id);
            let fenced_boot = entry.and_then(|it| it.get(coordinator::FENCED_BOOT_ID_ATTRIBUTE));
            if fenced_boot.is_some_and(|boot| boot.parse() == Ok(node.boot)) {
                return Some(OperatorTask::RebootFencedNode(m));
            }
            let has_failed_stop = || {
                let id = node.id.to_string();
                ownership::owners_on(&state.cib, &id).any(|owner| owner.stop_failed())
            };
            let is_off = self.is_permanently_lost(m) && !node.powered;
            if is_off && !self.scenario.fencing && has_failed_stop() {
                return Some(OperatorTask::ConfirmLoss(m));
            }
            if state.members.get(&node.id)?.role != self.usual_role(m)
                && !self.scenario.has_automatic_roles
            {
                return Some(OperatorTask::RestoreVote(m));
            }
            let needs_marker = self.scenario.profile.has_slow_stops()
                && self.runs_resources(m)
                && !self.is_permanently_lost(m);
            (needs_marker && !self.has_marker(&state.cib, m))
                .then_some(OperatorTask::SetAttribute(m))
        })
    }

    fn perform_task(&mut self, n: usize, task: OperatorTask) {
        match task {
            OperatorTask::RevertChanges => self.client_write(n, requests::revert_changes()),
            OperatorTask::RestoreVote(m) => self.set_role(n, m, self.usual_role(m)),
            OperatorTask::ReleaseRole(m) => self.run_role_command(n, m, None),
            OperatorTask::PowerOffRemovedNode(m) => self.power_off(m, "removed"),
            OperatorTask::RebootFencedNode(m) => self.power_off(m, "reboot"),
            OperatorTask::ConfirmLoss(m) => {
                self.record_proven_loss(m);
                self.confirm_loss(n, m);
            }
            OperatorTask::SetAttribute(m) => self.set_marker(m),
            OperatorTask::Shrink(m) => self.shrink(n, m),
        }
    }

    pub(super) fn run_command(&mut self, n: usize, command: OperatorCommand) {
        use OperatorCommand::*;
        let hosts = self.scenario.nodes - u32::from(self.scenario.witness);
        let (host, is_on) = (self.random_below(hosts.into()) as usize, self.one_in(2));
        let burst = &mut self.checks.burst;
        burst.has_moved_services |= matches!(command, Standby | Move);
        burst.has_used_maintenance |= command == Maintenance;
        if command != Increment {
            self.count_fault(&format!("operator: {command:?}"), n);
        }
        let write = match command {
            Increment => requests::increment_counter(),
            Standby => requests::set_node_state(host, "standby", is_on),
            Maintenance if self.one_in(2) => requests::set_node_state(host, "maintenance", is_on),
            Maintenance => requests::set_maintenance_mode(is_on),
            DeleteHistory => requests::delete_history(host),
            Move => {
                let workload = &self.workload;
                let singles = workload.services.keys().map(String::as_str);
                let singles = singles.filter(|it| workload.is_singleton(it));
                let singles = singles.filter(|it| !workload.group.iter().any(|id| id == it));
                let movable: Vec<&str> = singles.chain([GROUP]).collect();
                requests::move_resource(self.random.pick(&movable), host)
            }
            PushSavedCib => return self.push_saved_cib(n),
            SetAttribute if self.runs_resources(n) => return self.set_marker(n),
            Cleanup | Refresh => return self.clean_up(n, command == Refresh),
            Reload if self.one_in(3) => return self.request_reload(n),
            Shutdown if self.one_in(3) => return self.shut_down(n),
            Remove => return self.remove_node(n),
            Join => return self.admit_spare(n),
            Fence if host != n && self.one_in(3) => return self.fence_by_operator(n, host),
            SetAttribute | Reload | Shutdown | Fence => return,
        };
        self.client_write(n, write);
    }

    pub(super) fn shut_down(&mut self, n: usize) {
        self.checks.burst.has_moved_services = true;
        self.checks.burst.disturb(n);
        self.request_shutdown(n);
    }

    fn push_saved_cib(&mut self, n: usize) {
        let (Some(saved), current) = (&self.operator.saved, self.nodes[n].cib()) else {
            return;
        };
        let mut push = requests::push_saved(saved, current);
        if live_status::preserve_live_status(current, &mut push).is_ok() {
            self.client_write(n, push);
        }
    }

    /// Clears failures, or the whole history of one service, as `crm resource cleanup` and
    /// `crm resource refresh` do.
    fn clean_up(&mut self, n: usize, is_refresh: bool) {
        let state = self.nodes[n].view.state.clone();
        let term = Term(self.nodes[n].view.term);
        let all: Vec<&String> = self.workload.services.keys().collect();
        let only = is_refresh.then(|| self.random.pick(&all).clone());
        let mut commands = Vec::new();
        for m in 0..self.nodes.len() {
            let node = &self.nodes[m];
            let identity = match node.is_remote() {
                true => crate::remote::status_location(&node.name),
                false => NodeIdentity::new(node.id, node.name.clone()),
            };
            let mut hosts = crate::remote::remote_node_hosts(&state.cib).into_iter();
            let to = match (node.is_remote(), hosts.next()) {
                (false, _) => Some((node.id, false)),
                (true, host) => host
                    .and_then(|(_, host)| state.member_named(host?.as_str()))
                    .map(|host| (host.id, true)),
            };
            for rsc in resources_to_clean(&state.cib, &identity.id, only.as_deref(), is_refresh) {
                commands.push(record::cleaned(&identity, &rsc));
                let key = crate::result_writer::cleanup_key();
                let forget = executor::Command::Forget { term, rsc, key };
                if let Some(to) = to {
                    self.send_cleanup(n, to, forget);
                }
            }
        }
        if !commands.is_empty() {
            self.client_write(n, Command::transaction(flatten_transactions(commands)));
        }
    }

    fn send_cleanup(&mut self, n: usize, to: (NodeId, bool), it: executor::Command) {
        match (to.0 == self.nodes[n].id, to.1) {
            (false, is_for_remote) => {
                let cib = &self.nodes[n].view.state.cib;
                if let Some(incarnation) = cleanup::online_incarnation(cib, to.0) {
                    let message = NetMessage::Execute {
                        id: self.next_id(),
                        incarnation,
                        is_for_remote,
                        command: it.into(),
                    };
                    self.send(n, node_index(to.0), message);
                }
            }
            (true, true) => drop(self.send_to_remote(n, crate::rpc::ToRemote::Execute(it.into()))),
            (true, false) => {
                let event = DaemonEvent::Executor(executor::Event::Command(it.into()));
                self.schedule_daemon_event(n, 0, event);
            }
        }
    }

    /// Gives a node's vote back, or takes it away if no other voter has lost its vote.
    pub(super) fn change_a_vote(&mut self, target: usize) {
        if self.scenario.has_automatic_roles {
            return self.assign_other_role(target);
        }
        let (n, members) = (self.random_node(), self.checks.log.newest.members.clone());
        let mut all = members.values().map(|it| (it.id.0 as usize - 1, it.role));
        let changed = all.find(|(m, role)| *role != self.usual_role(*m));
        let voters = members.values().filter(|it| it.role.votes()).count();
        let role = members.get(&self.nodes[target].id).map(|it| it.role);
        match (changed, role) {
            _ if !self.can_run_command(n) => {}
            (Some((m, _)), _) => self.set_role(n, m, self.usual_role(m)),
            (None, Some(MemberRole::Learner)) => self.set_role(n, target, MemberRole::Voter),
            (None, Some(MemberRole::Voter)) if voters > 2 => {
                self.set_role(n, target, MemberRole::Learner)
            }
            _ => {}
        }
    }

    /// Runs `crm cluster role`.
    fn set_role(&mut self, n: usize, target: usize, role: MemberRole) {
        let id = self.nodes[target].id;
        self.operator.has_changed_voters = true;
        self.trace(format_args!("{} makes {id} a {role}", n + 1));
        self.spawn(n, |raft| async move {
            let state = raft.barrier().await.ok()?;
            if role.votes() {
                let change = ClusterChange::SetRole { id, role };
                raft.change(change).await.ok()?;
            } else {
                raft.check_majority_without(&state, id).await.ok()?;
                let demotion = raft::remove_vote(&raft, &state, id, VoteRemoval::Demote);
                demotion.await.ok()?;
            }
            None
        });
    }

    /// Runs `crm cluster remove`, which must refuse unless the node certainly runs nothing.
    fn remove_node(&mut self, n: usize) {
        let Some(target) = self.operator.removable.filter(|it| *it != n) else {
            return;
        };
        let id = self.nodes[target].id;
        self.operator.has_changed_voters = true;
        self.spawn(n, |raft| async move {
            let state = check_removal(&raft, id).await?;
            let removal = raft::remove_vote(&raft, &state, id, VoteRemoval::Remove);
            removal.await.ok()?;
            None
        });
    }

    /// Turns two-node mode on right behind the removal, before Raft has changed its voters.
    fn shrink(&mut self, n: usize, lost: usize) {
        let (id, state) = (self.nodes[lost].id, &self.nodes[n].view.state);
        let entry = coordinator::state_of(&state.cib, id);
        let is_proven =
            entry.is_none_or(|it| it.get("expected") == Some("down") || it.has("proof"));
        if !is_proven || !self.nodes[n].view.leadership.mine {
            return;
        }
        self.operator.has_changed_voters = true;
        (self.faults.from, self.faults.to) = (self.now, self.now + SHRINK_FAULTS_MS);
        self.spawn(n, |raft| async move {
            let is_member = raft.local().members.contains_key(&id);
            let checked = match is_member {
                true => Some(check_removal(&raft, id).await?),
                false => None,
            };
            let removal = async {
                raft::remove_vote(&raft, checked.as_ref()?, id, VoteRemoval::Remove)
                    .await
                    .ok()
            };
            // The task is repeated if a write fails.
            let _ = join(removal, raft.change(ClusterChange::TwoNode { on: true })).await;
            None
        });
    }

    /// Issues a token, and lets the spare machine join with it.
    fn admit_spare(&mut self, n: usize) {
        let Some(spare) = self.nodes.iter().find(|it| it.standing == Standing::Spare) else {
            return;
        };
        let (name, now_s) = (spare.name.clone(), self.wall_s(n));
        let hash = self.next_id().to_string();
        let token = TokenRecord {
            hash: hash.clone(),
            expires_s: now_s + 3_600,
            role: MemberRole::Voter,
            used: None,
            remote: None,
        };
        let join = ClusterChange::Join {
            hash,
            now_s,
            name,
            addresses: Vec::new(),
            key: String::new(),
            speaks: raft::Level::MAX_SUPPORTED,
        };
        self.operator.has_changed_voters = true;
        self.checks.burst.has_moved_services = true;
        self.spawn(n, |raft| async move {
            raft.change(ClusterChange::AddToken(token)).await.ok()?;
            raft.change(join).await.ok()?;
            None
        });
    }

    /// Whether a client is waiting for a response.
    fn has_pending_writes(&self) -> bool {
        let up = self.nodes.iter().filter(|node| node.up);
        let mut open = up.flat_map(|node| node.daemon.open.values());
        open.any(|open| matches!(open.waiter, Waiter::Client))
    }
}

/// Makes the checks of `crm cluster remove`, and returns the state in which they have passed.
async fn check_removal(raft: &raft::Raft, id: NodeId) -> Option<Arc<raft::State>> {
    raft.barrier().await.ok()?;
    removal::check_stopped(raft, id, "").await.ok()?;
    let state = raft.barrier().await.ok()?;
    raft.check_majority_without(&state, id).await.ok()?;
    Some(state)
}
