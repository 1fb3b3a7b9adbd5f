//! A simulated node: its state machines, connected by the production node state machine
//! (`crate::node`), and the handling of simulated events.

use std::collections::BTreeMap;

use super::raft::{Msg, Raft, Write};
use super::scenario::Takeover;
use super::two_node::TwoNode;
use super::world::{DaemonEvent, NetMessage, World};
use crate::cib::Cib;
use crate::clock::Mono;
use crate::coordinator;
use crate::deliver;
use crate::executor;
use crate::fencer;
use crate::guard::{self, GuardState};
use crate::node::reports::{ReportBatch, ReportQueue};
use crate::node::{self, Event, Member};
use crate::policy;
use crate::presence;
use crate::raft::Leadership;
use crate::raft::two_node::{LogPosition, VotingStatus};
use crate::seeded::{Bug, seeded};
use crate::terms::{NodeId, NodeName, RscId, Term};

/// The component that waits for a write's result.
#[derive(Debug)]
pub(super) enum Waiter {
    Coordinator(coordinator::WriteId),
    Reports(ReportBatch),
    Client,
}

/// A write that has no response yet.
#[derive(Debug)]
pub(super) struct PendingWrite {
    pub(super) write: Write,
    pub(super) retry_at: u64,
    pub(super) waiter: Waiter,
}

/// A command that its target has not accepted yet.
#[derive(Debug)]
pub(super) struct Delivery {
    pub(super) to: NodeId,
    pub(super) incarnation: u64,
    pub(super) term: Term,
    pub(super) command: executor::Command,
    pub(super) retry_at: u64,
    pub(super) rejections: u32,
}

/// A simulated node. Disk and guard state survive daemon restarts.
pub(super) struct Node {
    pub(super) id: NodeId,
    pub(super) name: NodeName,
    pub(super) powered: bool,
    pub(super) up: bool,
    /// Incremented whenever the daemon starts or exits.
    pub(super) incarnation: u64,
    pub(super) paused_until: u64,
    /// The offset of the node's clock in milliseconds, and its drift in parts per million.
    pub(super) offset: u64,
    pub(super) ppm: i64,
    /// The time since which the daemon has been running without a pause.
    pub(super) healthy_since: Option<u64>,
    /// When the node last became isolated.
    pub(super) isolated_since: u64,
    /// The executor's last call ID.
    pub(super) calls: i64,
    pub(super) raft: Raft,
    /// State of two-node mode (no witness).
    pub(super) two_node: Option<TwoNode>,
    pub(super) voter_role: Option<(VotingStatus, LogPosition)>,
    /// The log position of the voter set last sent to the failure detector.
    pub(super) voter_config: presence::VoterConfigId,
    pub(super) guard: GuardState,
    pub(super) guard_busy: bool,
    /// Number of boots of the machine.
    pub(super) boot: u64,
    /// The resources that the node state machine knows to be on this node.
    pub(super) local: Option<node::stop_rules::LocalResources>,
    /// When this node was last in contact with each other node.
    pub(super) last_contact: Vec<u64>,
    /// When this node last reached a majority of voters.
    pub(super) majority_at: u64,
    pub(super) presence: presence::Machine,
    /// The persisted lease state.
    pub(super) voter_record: Option<presence::VoterRecord>,
    pub(super) coordinator: coordinator::CoordinatorMachine,
    pub(super) executor: executor::Machine,
    pub(super) fencer: fencer::Machine,
    /// The node state machine, which connects the others.
    pub(super) machine: node::Machine,
    /// Whether commands from other nodes are accepted.
    pub(super) accepts_commands: bool,
    /// The CIB that Raft has applied on this node.
    pub(super) state: Cib,
    pub(super) applied: usize,
    /// The log index and result of each write.
    pub(super) results: BTreeMap<(u64, u64), (usize, Option<String>)>,
    /// The snapshot on disk, from which a daemon starts.
    pub(super) snapshot: Option<Snapshot>,
    /// The newest term sent to the state machines.
    pub(super) announced_term: Term,
    /// The leadership last sent to the node state machine.
    pub(super) leadership: Leadership,
    pub(super) incarnations: BTreeMap<NodeId, u64>,
    pub(super) open: BTreeMap<(u64, u64), PendingWrite>,
    /// Reports that are not written yet.
    pub(super) unwritten: ReportQueue,
    pub(super) seq: u64,
    pub(super) deliveries: BTreeMap<u64, Delivery>,
    pub(super) runs: BTreeMap<executor::RunId, (RscId, String)>,
    /// The policy engine's cache between runs.
    pub(super) scheduler_cache: policy::SchedulerCache,
    pub(super) wakes: WakeTimes,
    /// The node is idle until this time, unless an event arrives.
    pub(super) idle_until: u64,
}

/// The applied state as stored on disk.
#[derive(Debug, Clone)]
pub(super) struct Snapshot {
    pub(super) state: Cib,
    pub(super) applied: usize,
}

/// The next wake-up of each state machine, in the node's clock.
#[derive(Debug, Default)]
pub(super) struct WakeTimes {
    pub(super) presence: Mono,
    pub(super) coordinator: Option<Mono>,
    pub(super) tick: Mono,
}

/// Lease timing in the simulation: the production default.
pub(super) const LEASE_TIMING: presence::Timing = presence::Timing::NORMAL;

impl Node {
    pub(super) fn new(id: u32, (voters, members): (&[NodeId], &[NodeId]), cib: &Cib) -> Self {
        let id = NodeId(id);
        let name = NodeName::from(format!("h{id}"));
        let settings = coordinator_settings(id, 0);
        Self {
            id,
            powered: true,
            up: false,
            incarnation: 0,
            paused_until: 0,
            healthy_since: None,
            isolated_since: 0,
            offset: 0,
            ppm: 0,
            calls: 0,
            raft: Raft::new(id, voters.to_vec(), members.to_vec()),
            two_node: None,
            voter_role: None,
            voter_config: presence::VoterConfigId::default(),
            guard: GuardState::new(Mono(0)),
            guard_busy: false,
            boot: 0,
            local: None,
            last_contact: Vec::new(),
            majority_at: 0,
            presence: presence::Machine::new(id, 0, LEASE_TIMING),
            voter_record: None,
            coordinator: coordinator::CoordinatorMachine::new(settings),
            executor: executor::Machine::new(16, 1),
            fencer: fencer::Machine::new(name.clone(), 0),
            machine: node::Machine::new(node_settings(id, &name, true), Mono(0), cib.clone(), 0),
            accepts_commands: false,
            state: cib.clone(),
            applied: 0,
            results: BTreeMap::new(),
            snapshot: None,
            announced_term: Term(0),
            leadership: Leadership::default(),
            incarnations: BTreeMap::new(),
            open: BTreeMap::new(),
            unwritten: ReportQueue::new(id, &name),
            name,
            seq: 0,
            deliveries: BTreeMap::new(),
            runs: BTreeMap::new(),
            scheduler_cache: policy::SchedulerCache::default(),
            wakes: WakeTimes::default(),
            idle_until: 0,
        }
    }

    pub(super) fn local_time(&self, now: u64) -> Mono {
        let drift = (now as i64 * self.ppm / 1_000_000) as u64;
        Mono(self.offset.wrapping_add(now).wrapping_add(drift))
    }

    /// Converts this node's time to simulation time.
    pub(super) fn simulation_time(&self, at: Mono) -> u64 {
        let passed = at.0.saturating_sub(self.offset);
        (passed as i64 * 1_000_000 / (1_000_000 + self.ppm)) as u64
    }

    /// Returns the next timer expiry in simulation time. The node's clock may run slightly fast.
    fn next_wake(&self, now: u64) -> u64 {
        let mono = self.local_time(now);
        // Pending retries are checked on every tick.
        if self.two_node.is_some() || !self.open.is_empty() || !self.deliveries.is_empty() {
            return 0;
        }
        let wakes = [
            Some(self.wakes.presence),
            Some(self.wakes.tick),
            self.wakes.coordinator,
            self.executor.next_wake(),
            self.fencer.next_wake(mono),
        ];
        let wake = wakes.into_iter().flatten().min().unwrap_or(mono);
        let left = wake.since(mono);
        (now + left - left / 1_000).min(self.raft.next_wake())
    }

    pub(super) fn client_id(&self) -> u64 {
        u64::from(self.id.0) * 100_000 + self.incarnation
    }
}

fn coordinator_settings(me: NodeId, seed: u128) -> coordinator::Settings {
    coordinator::Settings {
        me,
        seed,
        actions_per_node: 8,
        startup_grace_ms: 5_000,
    }
}

fn node_settings(me: NodeId, name: &NodeName, runs_resources: bool) -> node::Settings {
    node::Settings {
        me,
        name: name.clone(),
        runs_resources,
        timing: LEASE_TIMING,
    }
}

impl World {
    /// Starts a daemon on a machine that is powered on.
    pub(super) fn start_daemon(&mut self, n: usize, power_lost: bool) {
        let (incarnation_id, seed, jitter) = (
            self.next_random(),
            self.next_random(),
            self.random_below(40),
        );
        let (now, first) = (self.now, self.first.clone());
        let runs_resources = self.runs_resources(n);
        let node = &mut self.nodes[n];
        // A new daemon must wait while the guard process is stopping resources. The daemon is
        // started once the guard has finished.
        if node.up || !node.powered || node.guard_busy {
            return;
        }
        let mono = node.local_time(now);
        node.up = true;
        self.faults.changed_at = now;
        // Any pause affected only the previous process, so clear it.
        (node.paused_until, node.healthy_since) = (0, Some(now));
        node.incarnation += 1;
        node.raft.restart(now, jitter, power_lost);
        let _ = node
            .guard
            .handle_message(mono, guard::GuardMessage::Hello(1));
        let presence = presence::Machine::new(node.id, incarnation_id, LEASE_TIMING);
        node.presence = presence.with_voter_record(node.voter_record);
        let is_raised_later = self.scenario.raised
            && (self.scenario.takeover == Takeover::Off || now < self.raised_at);
        if !is_raised_later {
            let level = presence::Event::Level(presence::QUORUM_LEASE_LEVEL);
            node.presence.step(mono, level, &mut Vec::new());
        }
        node.coordinator =
            coordinator::CoordinatorMachine::new(coordinator_settings(node.id, u128::from(seed)));
        node.executor = executor::Machine::new(16, node.calls + 1);
        node.fencer = fencer::Machine::new(node.name.clone(), incarnation_id);
        node.accepts_commands = false;
        // The log is replayed from the snapshot up to the persisted commit index; the leader
        // supplies the rest. The snapshot is discarded if it covers entries that were lost from the
        // disk.
        let log_len = node.raft.log.len();
        node.snapshot = node.snapshot.take().filter(|it| it.applied <= log_len);
        let start = node.snapshot.clone().unwrap_or(Snapshot {
            state: first,
            applied: 0,
        });
        (node.state, node.applied) = (start.state, start.applied);
        node.results.retain(|_, (at, _)| *at <= start.applied);
        node.machine = node::Machine::new(
            node_settings(node.id, &node.name, runs_resources),
            mono,
            node.state.clone(),
            node.applied as u64,
        );
        node.announced_term = Term(0);
        node.leadership = Leadership::default();
        node.voter_config = presence::VoterConfigId::default();
        node.incarnations.clear();
        node.open.clear();
        node.unwritten = ReportQueue::new(node.id, &node.name);
        node.deliveries.clear();
        node.runs.clear();
        node.scheduler_cache = policy::SchedulerCache::default();
        node.wakes = WakeTimes::default();
        node.idle_until = 0;
        if is_raised_later {
            // The daemon learns the cluster level once it has applied enough of its log.
            let delay_ms = self.raised_at.saturating_sub(now) + self.random_below(1_500);
            self.schedule_daemon_event(n, delay_ms, DaemonEvent::Level);
        }
        self.record_daemon_start(n);
        // Every component knows the persisted term before it sends anything.
        self.on_term_seen(n);
        if self.scenario.two_node {
            let incarnation = self.next_random();
            let node = &mut self.nodes[n];
            (node.two_node, node.voter_role) = (Some(TwoNode::new(incarnation, now)), None);
            self.update_voter_role(n);
        }
        let members = self.nodes.iter().enumerate().map(|(m, node)| Member {
            id: node.id,
            name: node.name.clone(),
            runs_resources: self.runs_resources(m),
        });
        let members = members.collect();
        self.step_node(n, Event::Members(members));
        if self.has_takeover() {
            self.start_takeover(n, power_lost);
            if !is_raised_later {
                self.step_node(n, Event::OwnershipKept);
            }
        }
        self.leadership_changed(n);
        self.step_node(n, Event::Began);
        self.apply_committed(n);
    }

    /// Whether a node runs resources, which a witness does not.
    pub(super) fn runs_resources(&self, n: usize) -> bool {
        n < self.scenario.host_count() as usize
    }

    /// Kills the daemon immediately, without a shutdown.
    pub(super) fn kill_daemon(&mut self, n: usize) {
        if !self.nodes[n].up {
            return;
        }
        self.nodes[n].up = false;
        self.nodes[n].incarnation += 1;
        if self.nodes[n].powered {
            for to in self.other_nodes(n) {
                self.send(n, to, NetMessage::Disconnected);
            }
        }
    }

    /// Delivers an event to a node.
    pub(super) fn deliver_event(&mut self, n: usize, input: DaemonEvent) {
        self.nodes[n].idle_until = 0;
        match input {
            DaemonEvent::Node(event) => {
                self.observe_event(n, &event);
                self.step_node(n, event);
            }
            DaemonEvent::Coordinator(event) => self.step_coordinator(n, event),
            DaemonEvent::Executor(event) => self.step_executor(n, event),
            DaemonEvent::NotDone { key, why, times } => self.notify_not_run(n, key, why, times),
            DaemonEvent::Fencer(event) => self.step_fencer(n, event),
            DaemonEvent::Synced(generation, done) => {
                let mut out = Vec::new();
                self.nodes[n].raft.on_synced(generation, done, &mut out);
                self.handle_raft_output(n, out);
            }
            DaemonEvent::Flush => {
                let now = self.now;
                let mut out = Vec::new();
                self.nodes[n].raft.flush(now, &mut out);
                self.handle_raft_output(n, out);
            }
            DaemonEvent::AgentEnds(run, ok) => self.finish_agent_call(n, run, ok),
            DaemonEvent::AgentTimesOut(run) => self.time_out_agent_call(n, run),
            DaemonEvent::FencePeer(number) => self.fence_peer(n, number),
            DaemonEvent::ProofWritten(proof) => self.on_proof_written(n, proof),
            DaemonEvent::VoterRecordWritten(voter_record) => {
                self.nodes[n].voter_record = Some(voter_record);
                self.step_presence(n, presence::Event::Noted);
            }
            DaemonEvent::BecomeSoleVoter => self.continue_as_sole_voter(n),
            DaemonEvent::Exit(how) => self.stop_and_restart_daemon(n, how),
            DaemonEvent::Level => {
                self.step_presence(n, presence::Event::Level(presence::QUORUM_LEASE_LEVEL));
                if self.has_takeover() {
                    self.step_node(n, Event::OwnershipKept);
                }
            }
            DaemonEvent::Net(from, net) => self.on_network_message(n, from, net),
        }
        self.deliver_raft_updates(n);
    }

    fn on_network_message(&mut self, n: usize, from: NodeId, net: NetMessage) {
        match net {
            NetMessage::Raft(_) if self.nodes[n].raft.is_disabled => {}
            NetMessage::Hello(input) => self.on_hello(n, from, input),
            NetMessage::Raft(msg) => {
                if matches!(msg, Msg::Append { .. } | Msg::Appended { .. }) {
                    self.record_peer_contact(n);
                }
                let (now, jitter) = (self.now, self.random_below(40));
                let mut out = Vec::new();
                self.nodes[n].raft.step(now, jitter, from, msg, &mut out);
                // All local components learn of a newer term before the vote response is sent.
                self.on_term_seen(n);
                self.handle_raft_output(n, out);
            }
            NetMessage::Renewal(renewal) => {
                self.step_presence(n, presence::Event::Renewal(renewal))
            }
            NetMessage::Grant(grant) => {
                self.step_presence(n, presence::Event::Grant { from, grant })
            }
            NetMessage::Heartbeat(heartbeat) => {
                self.step_presence(n, presence::Event::Question(heartbeat))
            }
            NetMessage::VoterResponse(response) => self.step_presence(
                n,
                presence::Event::Answer {
                    from,
                    answer: response,
                },
            ),
            NetMessage::Disconnected => self.step_presence(n, presence::Event::HungUp(from)),
            NetMessage::Execute {
                id,
                incarnation,
                command,
            } => {
                let node = &self.nodes[n];
                let mut me = node.presence.snapshot(node.local_time(self.now));
                me.held &= node.accepts_commands;
                let accepted = deliver::check_can_accept(&me, incarnation);
                match accepted {
                    Ok(()) => {
                        self.step_executor(n, executor::Event::Command(Box::new(command)));
                        self.send(n, node_index(from), NetMessage::Accepted(id));
                    }
                    Err(_) => self.send(n, node_index(from), NetMessage::Rejected(id)),
                }
            }
            NetMessage::Rejected(id) => self.on_command_rejected(n, id),
            NetMessage::NotDone { key, why } => {
                if self.nodes[n].leadership.mine {
                    let event = coordinator::Event::NotDone { key, why };
                    self.schedule_daemon_event(n, 0, DaemonEvent::Coordinator(event));
                }
            }
            NetMessage::Accepted(id) => drop(self.nodes[n].deliveries.remove(&id)),
            NetMessage::Fencer(message) => {
                let name = self.nodes[node_index(from)].name.clone();
                self.step_fencer(n, fencer::Event::Message(name, message));
            }
            NetMessage::Submit(write) => self.submit(n, from, write),
            NetMessage::Done { id, result } => self.on_write_done(n, id, result),
        }
    }

    /// Fires the due timers of the state machines, Raft and the daemon's tick. Usually no timer is
    /// due.
    pub(super) fn fire_timers(&mut self, n: usize) {
        let now = self.now;
        if now < self.nodes[n].idle_until {
            return;
        }
        let jitter = self.random_below(40);
        let mono = self.nodes[n].local_time(now);
        self.two_node_tick(n);
        let mut out = Vec::new();
        self.nodes[n].raft.tick(now, jitter, &mut out);
        self.on_term_seen(n);
        self.handle_raft_output(n, out);
        if mono >= self.nodes[n].wakes.presence {
            self.step_presence(n, presence::Event::Tick);
        }
        if self.nodes[n].wakes.coordinator.is_some_and(|at| mono >= at) {
            self.step_coordinator(n, coordinator::Event::Tick);
        }
        if self.nodes[n]
            .executor
            .next_wake()
            .is_some_and(|at| mono >= at)
        {
            self.step_executor(n, executor::Event::Tick);
        }
        if self.nodes[n]
            .fencer
            .next_wake(mono)
            .is_some_and(|at| mono >= at)
        {
            self.step_fencer(n, fencer::Event::Tick);
        }
        if mono >= self.nodes[n].wakes.tick {
            self.nodes[n].wakes.tick = mono.plus(100);
            self.tick(n);
        }
        self.retry(n);
        self.deliver_raft_updates(n);
        self.nodes[n].idle_until = self.nodes[n].next_wake(now);
    }

    fn tick(&mut self, n: usize) {
        if self.has_takeover() {
            self.send_local_resources(n);
        }
        let node = &self.nodes[n];
        let active = !node.executor.active().is_empty();
        let busy = node.executor.busy() || node.coordinator.status().busy;
        self.step_node(n, Event::Tick { active, busy });
    }

    fn on_term_seen(&mut self, n: usize) {
        let term = Term(self.nodes[n].raft.term);
        if term > self.nodes[n].announced_term {
            self.nodes[n].announced_term = term;
            self.step_presence(n, presence::Event::TermSeen(term));
            self.step_node(n, Event::TermSeen(term));
        }
    }

    /// Delivers Raft's applied entries and leadership changes to the daemon's loop.
    pub(super) fn deliver_raft_updates(&mut self, n: usize) {
        if !self.nodes[n].up {
            return;
        }
        self.apply_committed(n);
        self.update_voter_role(n);
        let node = &self.nodes[n];
        let voter_config = voter_set_position(&node.raft);
        if node.raft.leadership() != node.leadership || voter_config != node.voter_config {
            self.leadership_changed(n);
            self.nodes[n].voter_config = voter_config;
            // These events must follow the leadership event, which carries the voter set.
            for event in [
                presence::Event::RollSeen(voter_config),
                presence::Event::Roll(voter_config),
            ] {
                self.step_presence(n, event);
            }
        }
        self.check_leader(n);
    }

    fn apply_committed(&mut self, n: usize) {
        let upto = |node: &Node| match seeded(Bug::ApplyUncommitted) {
            true => node.raft.log.len(),
            false => node.raft.commit,
        };
        while self.nodes[n].applied < upto(&self.nodes[n]) {
            self.apply_next(n);
        }
    }

    fn leadership_changed(&mut self, n: usize) {
        let (now, at) = (self.nodes[n].raft.leadership(), self.now);
        let node = &mut self.nodes[n];
        node.leadership = now;
        node.open.values_mut().for_each(|open| open.retry_at = at);
        let voters = vec![node.raft.voters().iter().copied().collect()];
        self.step_node(n, Event::Leadership(now, voters));
    }
}

/// Returns the log position of the current voter set. The initial set precedes all entries.
fn voter_set_position(raft: &Raft) -> presence::VoterConfigId {
    let (term, at) = raft.voters_since();
    presence::VoterConfigId {
        term,
        index: at as u64 + 1,
    }
}

/// Converts a node ID (from 1) to an index (from 0).
pub(super) fn node_index(id: NodeId) -> usize {
    id.0 as usize - 1
}
