//! Connects each node's Raft to the simulated network and disk, and to the rest of its daemon, as
//! the daemon's main loop does.

mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) use self::state::RaftView;
use super::network::NetMessage;
use super::node::{Standing, node_index};
use super::replica::{Clock, Output, Replica};
use super::world::{DaemonEvent, World};
use crate::cib::Cib;
use crate::clock;
use crate::node::{self, Event};
use crate::presence::{self, VoterConfigId};
use crate::raft::simulated::Disk;
use crate::raft::{Config, Identity, Level, Member, MemberRole, Raft, State, Timing};
use crate::terms::{NodeId, Term};
use tokio::task::AbortHandle;
use uuid::Uuid;

/// Entries between two snapshots; far fewer than in production, so that short runs have some.
const SNAPSHOT_INTERVAL: u64 = 100;

pub(super) fn identity(id: NodeId) -> Identity {
    Identity {
        cluster: Uuid::from_u128(1),
        node: id,
        incarnation: Uuid::from_u128(id.0.into()),
        founder: false,
    }
}

impl World {
    /// Returns the role that a node has unless the operator has changed it.
    pub(super) fn usual_role(&self, n: usize) -> MemberRole {
        let is_learner = (self.scenario.voters..self.scenario.nodes).contains(&(n as u32));
        match (self.runs_resources(n), is_learner) {
            (false, _) => MemberRole::Witness,
            (true, true) => MemberRole::Learner,
            (true, false) => MemberRole::Voter,
        }
    }

    /// Gives each member a disk with the initial state of the cluster.
    pub(super) fn create_cluster(&mut self, cib: Cib) {
        let member = |n: usize| Member {
            id: self.nodes[n].id,
            name: self.nodes[n].name.clone(),
            addresses: Vec::new(),
            role: self.usual_role(n),
            key: String::new(),
        };
        let all = 0..self.scenario.nodes as usize;
        let members: BTreeMap<_, _> = all.clone().map(member).map(|it| (it.id, it)).collect();
        let voters = members.values().filter(|it| it.role.votes());
        let voters: BTreeSet<NodeId> = voters.map(|it| it.id).collect();
        let mut state = State {
            name: "simulated".into(),
            uuid: Some(identity(NodeId(1)).cluster),
            cib,
            members: Arc::new(members),
            next_id: NodeId(self.scenario.nodes + 1),
            two_node: self.scenario.two_node,
            level: Level::MAX_SUPPORTED,
            ..State::default()
        };
        if self.scenario.has_automatic_roles {
            super::voters::make_roles_automatic(&mut state);
        }
        for node in &mut self.nodes[all] {
            let disk = Disk::with_state(identity(node.id), &state, voters.clone());
            node.disk = disk.expect("a simulated disk does not fail");
        }
        self.checks.log.newest = Arc::new(state);
    }

    pub(super) fn clock_of(&self, n: usize) -> Clock {
        (self.nodes[n].local_time(self.now), self.wall_s(n))
    }

    /// Starts Raft on a node. Returns false if its store does not open, which is a violation.
    pub(super) fn start_raft(&mut self, n: usize) -> bool {
        let client = Uuid::from_u64_pair(self.next_random(), self.next_random());
        let node = &self.nodes[n];
        let config = Config {
            // Only a diverged node writes there, and nothing can be created below this path.
            dir: "/dev/null".into(),
            identity: identity(node.id),
            cluster_name: "simulated".into(),
            name: node.name.clone(),
            addresses: Vec::new(),
            key: String::new(),
            timing: Timing::default(),
            snapshot_every: SNAPSHOT_INTERVAL,
        };
        match Replica::start(config, &node.disk, client, self.clock_of(n)) {
            Ok(replica) => {
                self.check_term_after_restart(n, replica.highest_term());
                let node = &mut self.nodes[n];
                node.view = RaftView {
                    state: replica.raft.local(),
                    term: replica.highest_term(),
                    ..RaftView::default()
                };
                node.replica = Some(Box::new(replica));
                self.update_two_node_view(n);
                true
            }
            Err(why) => {
                let violation = format!("S5: {} cannot start at {}: {why}", node.name, self.now);
                self.checks.record_violation(violation);
                false
            }
        }
    }

    /// Calls a node's Raft handle, with that node's clock. Returns `None` if its daemon is down.
    pub(super) fn with_raft<T>(&self, n: usize, call: impl FnOnce(&Raft) -> T) -> Option<T> {
        let (replica, (mono, wall_s)) = (self.nodes[n].replica.as_ref()?, self.clock_of(n));
        Some(clock::simulated(mono, wall_s, || call(&replica.raft)))
    }

    /// Starts a task in a node's daemon. The event that it returns is delivered to that daemon.
    pub(super) fn spawn<F>(&mut self, n: usize, task: impl FnOnce(Raft) -> F) -> Option<AbortHandle>
    where
        F: Future<Output = Option<DaemonEvent>> + Send + 'static,
    {
        let task = self.nodes[n].replica.as_ref()?.spawn(task);
        self.wake_raft(n);
        Some(task)
    }

    /// Runs a node's Raft after the current event.
    pub(super) fn wake_raft(&mut self, n: usize) {
        if !std::mem::replace(&mut self.nodes[n].is_raft_woken, true) {
            self.schedule_daemon_event(n, 0, DaemonEvent::RunRaft);
        }
    }

    /// Runs a node's Raft until it is idle, and delivers the results.
    pub(super) fn run_raft(&mut self, n: usize) {
        let clock = self.clock_of(n);
        let begun = self.start_leader_cpu_timer(n);
        let Some(replica) = &mut self.nodes[n].replica else {
            return;
        };
        let (outputs, is_committing) = replica.run(clock);
        let (term, newest_voters) = (replica.highest_term(), replica.newest_voters());
        let (state, leadership) = (replica.raft.local(), *replica.raft.leadership().borrow());
        self.stop_cpu_timer(begun, |work| &mut work.apply_us);
        self.nodes[n].view.state = state;
        self.update_two_node_view(n);
        if is_committing {
            let after = self.fsync_ms();
            self.schedule_daemon_event(n, after, DaemonEvent::Synced);
        }
        // The other components learn of a newer term or voter set before any peer does.
        if term > self.nodes[n].view.term {
            self.nodes[n].view.term = term;
            self.announce_term(n);
            self.on_new_term(n);
        }
        if std::mem::replace(&mut self.nodes[n].view.newest_voters, newest_voters) != newest_voters
        {
            let (term, index) = newest_voters;
            self.step_presence(
                n,
                presence::Event::VoterConfigLogged(VoterConfigId { term, index }),
            );
            self.on_membership_entry(n);
        }
        self.deliver_changes(n);
        if leadership != self.nodes[n].view.leadership {
            self.leadership_changed(n);
        }
        self.check_leader(n);
        while let Some(request) =
            (self.nodes[n].replica.as_mut()).and_then(|it| it.next_two_node_request())
        {
            self.trace(format_args!("{} {request:?}", n + 1));
            self.report_peer_restarts(n);
            let overdue_ms = self.with_raft(n, Raft::peer_overdue_ms).unwrap_or(0);
            let event = Event::TwoNodeRequest {
                request,
                overdue_ms,
                link: node::two_node::ClusterLink::Up,
            };
            self.step_node(n, event);
        }
        for output in outputs {
            match output {
                Output::Request(to, id, bytes) => {
                    self.record_vote(n, &bytes, true);
                    self.send(n, node_index(to), NetMessage::RaftRequest(id, bytes));
                }
                Output::Response(to, id, bytes) => {
                    self.record_vote(n, &bytes, false);
                    self.send(n, node_index(to), NetMessage::RaftResponse(id, Some(bytes)));
                }
                Output::Event(event) => self.schedule_daemon_event(n, 0, *event),
            }
        }
    }

    fn update_two_node_view(&mut self, n: usize) {
        if !self.scenario.two_node && self.scenario.profile != super::Profile::Removal {
            return;
        }
        let read = |raft: &Raft| (raft.two_node().map(|it| it.phase), raft.lost_peer());
        let (phase, lost_peer) = self.with_raft(n, read).unwrap_or_default();
        let view = &mut self.nodes[n].view;
        view.lost_peer = lost_peer;
        let before = std::mem::replace(&mut view.two_node, phase);
        if before != phase {
            self.trace(format_args!("{} two nodes: {before:?} -> {phase:?}", n + 1));
        }
    }

    pub(super) fn announce_term(&mut self, n: usize) {
        let term = Term(self.nodes[n].view.term);
        self.step_presence(n, presence::Event::TermSeen(term));
        self.step_node(n, Event::TermSeen(term));
    }

    fn deliver_changes(&mut self, n: usize) {
        while let Some(change) = (self.nodes[n].replica.as_mut()).and_then(|it| it.next_change()) {
            let Ok(change) = change else {
                self.members_changed(n);
                self.step_node(n, Event::ChangesMissed);
                continue;
            };
            self.check_change(n, &change);
            if change.members_changed {
                self.members_changed(n);
            }
            self.step_node(n, Event::CibChanged(change.index, change.after.clone()));
        }
        let state = &self.nodes[n].view.state;
        if state.index > self.checks.log.newest.index {
            self.checks.log.newest = Arc::clone(state);
            self.update_standings();
        }
    }

    /// Starts a node that has been admitted, and marks one that has been removed.
    fn update_standings(&mut self) {
        for n in 0..self.nodes.len() {
            let node = &mut self.nodes[n];
            match (node.standing, self.checks.log.newest.members.get(&node.id)) {
                (Standing::Member, None) => {
                    node.standing = Standing::Removed;
                    self.count_fault("operator: node removed", n);
                }
                (Standing::Spare, Some(_)) => {
                    node.standing = Standing::Member;
                    let disk = Disk::with_empty_store(identity(node.id));
                    node.disk = disk.expect("a simulated disk does not fail");
                    self.count_fault("operator: node joined", n);
                    self.restart_daemon_within(n, 3_000);
                }
                _ => {}
            }
        }
    }

    pub(super) fn members_changed(&mut self, n: usize) {
        let members = Arc::clone(&self.nodes[n].view.state.members);
        self.step_attributes(n, crate::notifications::members_event(&members));
        let members = members.values().map(|member| node::Member {
            id: member.id,
            name: member.name.clone(),
            runs_resources: member.role.runs_resources(),
        });
        self.step_node(n, Event::Members(members.collect()));
        self.leadership_changed(n);
    }

    fn leadership_changed(&mut self, n: usize) {
        let read = |raft: &Raft| (*raft.leadership().borrow(), raft.voters_with_log_id());
        let Some((leadership, (voters, (term, index)))) = self.with_raft(n, read) else {
            return;
        };
        self.trace(format_args!("{} {leadership:?} {voters:?}", n + 1));
        let view = &mut self.nodes[n].view;
        view.leadership = leadership;
        view.voters.clone_from(&voters);
        view.announced_voters = VoterConfigId { term, index };
        self.step_node(n, Event::Leadership(leadership, voters));
        self.step_presence(
            n,
            presence::Event::VoterConfig(VoterConfigId { term, index }),
        );
        // A voter may grant a lease and fail before the next periodic sample.
        self.update_majority_contact(n);
        self.check_single_sole_voter(n);
    }

    fn report_peer_restarts(&mut self, n: usize) {
        if let Some(Some((peer, count))) = self.with_raft(n, Raft::peer_restarts) {
            self.step_node(n, Event::PeerRestarts(peer, count));
        }
    }

    /// Performs the part of the daemon's periodic tick that concerns Raft.
    pub(super) fn poll_raft(&mut self, n: usize) {
        let read = |raft: &Raft| {
            (
                raft.applied_term(),
                raft.voters_with_log_id().1,
                raft.withdrawable_fencing(),
            )
        };
        let Some((applied_term, (term, index), withdrawable)) = self.with_raft(n, read) else {
            return;
        };
        if self.nodes[n].view.announced_voters != (VoterConfigId { term, index }) {
            self.leadership_changed(n);
        }
        if applied_term > self.nodes[n].view.announced_applied_term {
            self.nodes[n].view.announced_applied_term = applied_term;
            self.step_presence(n, presence::Event::TermApplied(applied_term));
        }
        self.report_peer_restarts(n);
        if withdrawable.is_some() {
            self.step_node(n, Event::PeerReturned);
        }
    }
}
