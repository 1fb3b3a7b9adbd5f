//! A simulated node: its machine, its daemon's state machines, and the daemon's start, timers and
//! exit.

use std::collections::{BTreeMap, BTreeSet};

use super::attributes::Attributes;
use super::guard::Guard;
use super::network::NetMessage;
use super::remote::RemoteEnd;
use super::replica::Replica;
use super::replication::RaftView;
use super::shutdown::Shutdown;
use super::world::{DaemonEvent, SimEvent, World};
use super::writes::{Delivery, PendingWrite, WriteKey};
use crate::clock::Mono;
use crate::coordinator;
use crate::executor;
use crate::fencer;
use crate::node::reports::ReportQueue;
use crate::node::{self, Event};
use crate::policy;
use crate::presence;
use crate::raft::simulated::Disk;
use crate::terms::{NodeId, NodeName, RscId};
use crate::voter_selection::VoterSelection;

/// Lease timing in the simulation: the production default.
pub(super) const LEASE_TIMING: presence::Timing = presence::Timing::NORMAL;

/// A machine's relation to the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    Member,
    /// The operator may add it to the cluster.
    Spare,
    /// A former member.
    Removed,
    /// A remote node.
    Remote,
}

/// A simulated machine. Everything but `daemon` and `replica` survives a restart of the daemon.
pub(super) struct Node {
    pub(super) id: NodeId,
    pub(super) name: NodeName,
    pub(super) standing: Standing,
    pub(super) powered: bool,
    pub(super) up: bool,
    /// Incremented whenever the daemon starts or exits.
    pub(super) incarnation: u64,
    /// Number of boots of the machine.
    pub(super) boot: u64,
    /// The boot during which the latest daemon started.
    daemon_boot: u64,
    pub(super) paused_until: u64,
    /// The offset of the node's clock in milliseconds, and its drift in parts per million.
    pub(super) offset: u64,
    pub(super) ppm: i64,
    /// The time since which the daemon has been running without a pause.
    pub(super) healthy_since: Option<u64>,
    /// When the node last became isolated.
    pub(super) isolated_since: u64,
    /// When this node was last in contact with each other node.
    pub(super) last_contact: Vec<u64>,
    /// When this node last reached a majority of voters.
    pub(super) majority_at: u64,
    pub(super) disk: Disk,
    /// The executor's last call ID.
    pub(super) calls: i64,
    /// The persisted lease state.
    pub(super) voter_record: Option<presence::VoterRecord>,
    pub(super) guard: Guard,
    pub(super) replica: Option<Box<Replica>>,
    pub(super) view: RaftView,
    /// Whether a run of Raft is already scheduled.
    pub(super) is_raft_woken: bool,
    pub(super) daemon: Daemon,
}

/// The memory of one daemon process, except for Raft.
pub(super) struct Daemon {
    pub(super) presence: presence::Machine,
    pub(super) coordinator: coordinator::CoordinatorMachine,
    pub(super) executor: executor::Machine,
    pub(super) fencer: fencer::Machine,
    pub(super) attributes: Attributes,
    /// The node state machine, which connects the others.
    pub(super) machine: node::Machine,
    pub(super) remote: RemoteEnd,
    /// The resources that may be running on this node, according to the executor.
    pub(super) may_run: BTreeSet<RscId>,
    pub(super) is_may_run_changed: bool,
    /// Whether commands from other nodes are accepted.
    pub(super) accepts_commands: bool,
    /// A daemon that has never held a lease leaves the stops to its guard.
    pub(super) has_held_lease: bool,
    pub(super) incarnations: BTreeMap<NodeId, u64>,
    pub(super) open: BTreeMap<WriteKey, PendingWrite>,
    /// Reports that are not written yet.
    pub(super) unwritten: ReportQueue,
    pub(super) deliveries: BTreeMap<u64, Delivery>,
    pub(super) runs: BTreeMap<executor::RunId, (RscId, String)>,
    /// The target of the running `migrate_to`.
    pub(super) migration_target: Option<usize>,
    pub(super) fence_runs: Vec<fencer::RunId>,
    pub(super) is_fencing_history_changed: bool,
    /// The policy engine's cache between runs.
    pub(super) scheduler_cache: policy::SchedulerCache,
    pub(super) shutdown: Shutdown,
    pub(super) voter_selection: VoterSelection,
    /// Whether the daemon may exit once it is shutting down.
    pub(super) may_leave: bool,
    pub(super) wakes: WakeTimes,
    /// The state machines are idle until this time, unless an event arrives.
    pub(super) idle_until: u64,
}

/// The next wake-up of each state machine, in the node's clock.
#[derive(Debug, Default)]
pub(super) struct WakeTimes {
    pub(super) presence: Mono,
    pub(super) coordinator: Option<Mono>,
    pub(super) tick: Mono,
}

/// What a daemon starts from.
struct Startup<'a> {
    settings: node::Settings,
    state: &'a crate::raft::State,
    voter_record: Option<presence::VoterRecord>,
    last_call: i64,
    random: u64,
    now: crate::attributes::CurrentTime,
}

impl Daemon {
    fn new(startup: Startup<'_>) -> Self {
        let Startup { random, state, .. } = startup;
        let (id, name) = (startup.settings.me, startup.settings.name.clone());
        let coordinator = coordinator::Settings {
            me: id,
            seed: u128::from(random),
            actions_per_node: 8,
            startup_grace_ms: 5_000,
        };
        let mono = startup.now.mono;
        Self {
            presence: presence::Machine::new(id, random, LEASE_TIMING)
                .with_voter_record(startup.voter_record),
            coordinator: coordinator::CoordinatorMachine::new(coordinator),
            executor: executor::Machine::new(16, startup.last_call + 1),
            fencer: fencer::Machine::new(name.clone(), random),
            attributes: Attributes::new(id, name.clone(), startup.now),
            machine: node::Machine::new(startup.settings, mono, state.cib.clone(), state.index),
            remote: RemoteEnd::default(),
            may_run: BTreeSet::new(),
            is_may_run_changed: false,
            accepts_commands: false,
            has_held_lease: false,
            incarnations: BTreeMap::new(),
            open: BTreeMap::new(),
            unwritten: ReportQueue::new(id, &name),
            deliveries: BTreeMap::new(),
            runs: BTreeMap::new(),
            migration_target: None,
            fence_runs: Vec::new(),
            is_fencing_history_changed: false,
            scheduler_cache: policy::SchedulerCache::default(),
            shutdown: Shutdown::default(),
            voter_selection: VoterSelection::default(),
            may_leave: false,
            wakes: WakeTimes::default(),
            idle_until: 0,
        }
    }
}

fn settings(me: NodeId, name: &NodeName, runs_resources: bool) -> node::Settings {
    node::Settings {
        has_sysrq: true,
        me,
        name: name.clone(),
        runs_resources,
        timing: LEASE_TIMING,
    }
}

impl Node {
    pub(super) fn new(id: u32, standing: Standing) -> Self {
        let name = match standing {
            Standing::Remote => NodeName::from(super::workload::REMOTE_NODE),
            _ => NodeName::from(format!("h{id}")),
        };
        let (id, view) = (NodeId(id), RaftView::default());
        let daemon = Daemon::new(Startup {
            settings: settings(id, &name, true),
            state: &view.state,
            voter_record: None,
            last_call: 0,
            random: 0,
            now: crate::attributes::CurrentTime {
                mono: Mono(0),
                wall_ms: 0,
            },
        });
        Self {
            id,
            name,
            standing,
            powered: true,
            up: false,
            incarnation: 0,
            boot: 1,
            daemon_boot: 0,
            paused_until: 0,
            healthy_since: None,
            isolated_since: 0,
            offset: 0,
            ppm: 0,
            last_contact: Vec::new(),
            majority_at: 0,
            disk: Disk::default(),
            calls: 0,
            voter_record: None,
            guard: Guard::default(),
            replica: None,
            view,
            is_raft_woken: false,
            daemon,
        }
    }

    /// The CIB that Raft has applied on this node.
    pub(super) fn cib(&self) -> &crate::cib::Cib {
        &self.view.state.cib
    }

    pub(super) fn is_remote(&self) -> bool {
        self.standing == Standing::Remote
    }

    /// Whether the daemon is up and not paused.
    pub(super) fn is_running(&self, now: u64) -> bool {
        self.up && self.paused_until <= now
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
        let (mono, daemon) = (self.local_time(now), &self.daemon);
        // Pending retries are checked on every tick.
        if !daemon.deliveries.is_empty() {
            return 0;
        }
        let wakes = [
            Some(daemon.wakes.presence),
            Some(daemon.wakes.tick),
            daemon.wakes.coordinator,
            daemon.executor.next_wake(),
            daemon.fencer.next_wake(mono),
            daemon.attributes.next_wake(),
        ];
        let wake = wakes.into_iter().flatten().min().unwrap_or(mono);
        let left = wake.since(mono);
        now + left - left / 1_000
    }
}

impl World {
    /// Starts a daemon on a machine that is powered on.
    pub(super) fn start_daemon(&mut self, n: usize) {
        let node = &self.nodes[n];
        // While the guard is stopping resources, a new daemon must wait. It is started afterwards.
        if node.up || !node.powered || node.guard.is_busy || node.standing == Standing::Spare {
            return;
        }
        if !node.is_remote() && !self.start_raft(n) {
            return;
        }
        let (random, now) = (self.next_random(), self.now);
        let (runs_resources, time) = (self.runs_resources(n), self.attribute_time(n));
        let node = &mut self.nodes[n];
        node.up = true;
        node.incarnation += 1;
        node.is_raft_woken = false;
        // Any pause affected only the previous process.
        (node.paused_until, node.healthy_since) = (0, Some(now));
        let mut daemon = Daemon::new(Startup {
            settings: settings(node.id, &node.name, runs_resources),
            state: &node.view.state,
            voter_record: node.voter_record,
            last_call: node.calls,
            random,
            now: time,
        });
        if std::mem::replace(&mut node.daemon_boot, node.boot) == node.boot {
            daemon.executor.inherit_journal(&node.daemon.executor);
        }
        node.daemon = daemon;
        self.faults.changed_at = now;
        self.trace(format_args!("{} starts its daemon", n + 1));
        self.record_daemon_start(n);
        if self.nodes[n].is_remote() {
            return self.start_remote_session(n, random);
        }
        let startup = presence::Startup {
            boot: self.nodes[n].boot,
            resumed: self.connect_guard(n),
        };
        self.step_presence(n, presence::Event::Startup(startup));
        // Every component knows the persisted term before it sends anything.
        self.announce_term(n);
        self.members_changed(n);
        self.poll_watchdog(n);
        self.step_node(n, Event::Started);
    }

    /// Schedules the start of a daemon at a random time within `ms`, but after at least 100 ms.
    pub(super) fn restart_daemon_within(&mut self, n: usize, ms: u64) {
        let at = self.now + 100 + self.random_below(ms);
        self.schedule_at(at, SimEvent::StartDaemon(n));
    }

    /// Whether a node runs resources, which a witness does not.
    pub(super) fn runs_resources(&self, n: usize) -> bool {
        !(self.scenario.witness && n + 1 == self.scenario.nodes as usize)
    }

    /// Kills the daemon immediately, without a shutdown.
    pub(super) fn kill_daemon(&mut self, n: usize) {
        let node = &mut self.nodes[n];
        if !node.up {
            return;
        }
        node.up = false;
        node.incarnation += 1;
        node.paused_until = 0;
        node.disk.close_files();
        node.replica = None;
        if node.powered && !node.is_remote() {
            for to in self.other_nodes(n) {
                self.send(n, to, NetMessage::Disconnected);
            }
        }
    }

    pub(super) fn power_off(&mut self, n: usize, why: &str) {
        if !self.nodes[n].powered {
            return;
        }
        self.trace(format_args!("{} loses power: {why}", n + 1));
        self.faults.changed_at = self.now;
        let random = self.next_random();
        let node = &mut self.nodes[n];
        node.powered = false;
        node.boot += 1;
        node.disk.cut_power(random);
        node.guard = Guard::default();
        self.kill_daemon(n);
        self.record_power_loss(n);
        if !self.is_permanently_lost(n) {
            let at = self.now + self.boot_ms();
            self.schedule_at(at, SimEvent::PowerOn(n));
        }
    }

    pub(super) fn power_on(&mut self, n: usize) {
        if !self.nodes[n].powered && !self.is_permanently_lost(n) {
            self.trace(format_args!("{} has power", n + 1));
            self.nodes[n].powered = true;
            self.start_daemon(n);
        }
    }

    /// Delivers an event to a node.
    pub(super) fn deliver_event(&mut self, n: usize, input: DaemonEvent) {
        self.nodes[n].daemon.idle_until = 0;
        match input {
            DaemonEvent::Node(event) => {
                self.observe_event(n, &event);
                self.step_node(n, event);
            }
            DaemonEvent::Coordinator(event) => self.step_coordinator(n, event),
            DaemonEvent::Executor(event) => self.step_executor(n, event),
            DaemonEvent::NotDone { key, why, times } => self.notify_not_run(n, key, why, times),
            DaemonEvent::Fencer(event) => self.step_fencer(n, event),
            DaemonEvent::Attributes(event) => self.step_attributes(n, event),
            DaemonEvent::AttributesTimeOut(id) => self.on_attributes_sent(n, id, false),
            DaemonEvent::Remote(event) => self.on_remote_event(n, event),
            DaemonEvent::RunRaft => {
                self.nodes[n].is_raft_woken = false;
                self.run_raft(n);
            }
            DaemonEvent::Synced => {
                let clock = self.clock_of(n);
                if let Some(replica) = &mut self.nodes[n].replica {
                    replica.finish_commit(clock);
                }
                self.run_raft(n);
            }
            DaemonEvent::RaftStopped(why) => {
                let (name, now) = (&self.nodes[n].name, self.now);
                let violation = format!("S5: Raft has stopped on {name} at {now}: {why}");
                self.checks.record_violation(violation);
            }
            DaemonEvent::Written(key, outcome) => self.on_write_done(n, key, outcome),
            DaemonEvent::AgentEnds(run, ok) => self.finish_agent_call(n, run, ok),
            DaemonEvent::AgentTimesOut(run) => self.time_out_agent_call(n, run),
            DaemonEvent::FenceAgentEnds(run, result) => self.finish_fence_agent(n, run, result),
            DaemonEvent::VoterRecordWritten(voter_record) => {
                self.nodes[n].voter_record = Some(voter_record);
                self.step_presence(n, presence::Event::RecordPersisted);
            }
            DaemonEvent::FencingWritten(write, is_accepted) => {
                self.trace(format_args!("{} {write:?}: {is_accepted}", n + 1));
                self.step_fencer(n, fencer::Event::Written(write, is_accepted));
            }
            DaemonEvent::ShutdownRequested(is_recorded) => {
                self.on_shutdown_requested(n, is_recorded)
            }
            DaemonEvent::Exit(how) => self.exit_daemon(n, how),
            DaemonEvent::Net(from, net) => self.on_network_message(n, from, net),
        }
    }

    /// Fires the due timers of Raft, the state machines and the daemon's tick.
    pub(super) fn fire_timers(&mut self, n: usize) {
        self.run_raft(n);
        let (now, mono) = (self.now, self.nodes[n].local_time(self.now));
        if now < self.nodes[n].daemon.idle_until || !self.nodes[n].up {
            return;
        }
        let is_due = |at: Option<Mono>| at.is_some_and(|at| mono >= at);
        if is_due(self.nodes[n].daemon.executor.next_wake()) {
            self.step_executor(n, executor::Event::Tick);
        }
        if self.nodes[n].is_remote() {
            return;
        }
        if mono >= self.nodes[n].daemon.wakes.presence {
            self.step_presence(n, presence::Event::Tick);
        }
        if is_due(self.nodes[n].daemon.wakes.coordinator) {
            self.step_coordinator(n, coordinator::Event::Tick);
        }
        if is_due(self.nodes[n].daemon.fencer.next_wake(mono)) {
            self.step_fencer(n, fencer::Event::Tick);
        }
        if is_due(self.nodes[n].daemon.attributes.next_wake()) {
            self.step_attributes(n, crate::attributes::Event::Tick);
        }
        if mono >= self.nodes[n].daemon.wakes.tick {
            self.nodes[n].daemon.wakes.tick = mono.plus(100);
            self.tick(n);
        }
        self.retry_commands(n);
        self.nodes[n].daemon.idle_until = self.nodes[n].next_wake(now);
    }

    fn tick(&mut self, n: usize) {
        self.poll_raft(n);
        self.select_voters(n);
        self.send_local_resources(n);
        self.update_isolation(n);
        let daemon = &mut self.nodes[n].daemon;
        if std::mem::take(&mut daemon.is_fencing_history_changed) {
            let history = daemon.fencer.history().into();
            self.step_node(n, Event::FencingHistory(history));
        }
        let daemon = &self.nodes[n].daemon;
        let active = !daemon.executor.active().is_empty();
        let busy = daemon.executor.busy() || daemon.coordinator.status().busy;
        self.step_node(n, Event::Tick { active, busy });
        self.poll_watchdog(n);
        if self.workload.address_lease_ms.is_some() {
            self.step_node(n, Event::GateStatus(true));
        }
        self.tick_remote_connection(n);
        self.continue_shutdown(n);
    }
}

/// Converts a node ID (from 1) to an index (from 0).
pub(super) fn node_index(id: NodeId) -> usize {
    id.0 as usize - 1
}
