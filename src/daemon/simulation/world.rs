//! The simulated world: one event queue, a network, clocks, disks, power, and their faults. All
//! randomness derives from one seed, so a seed determines its run.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use super::checks::Checks;
use super::faults::Faults;
use super::fencing::DeviceAction;
use super::generate::generate;
use super::network::NetMessage;
use super::node::{LEASE_TIMING, Node, Standing};
use super::operator::Operator;
use super::plan::Planner;
use super::random::Random;
use super::remote::{RemoteEvent, RemoteLinks};
use super::scenario::{Profile, Scenario};
use super::script::{BurstScript, Script, Step};
use super::shutdown::DaemonExit;
use super::workload::{Fencing, Workload};
use super::writes::WriteKey;
use crate::cib::Cib;
use crate::executor;
use crate::fencer;
use crate::presence;
use crate::presence::LONGEST_LEASE_MS;
use crate::terms::{NodeId, TransitionKey};
use crate::xml::Limits;

/// An event for one daemon.
#[derive(Debug)]
pub(super) enum DaemonEvent {
    /// An event for the node state machine.
    Node(crate::node::Event),
    Coordinator(crate::coordinator::Event),
    Executor(executor::Event),
    NotDone {
        key: TransitionKey,
        why: String,
        times: u32,
    },
    Fencer(fencer::Event),
    Attributes(crate::attributes::Event),
    /// A message of the attribute manager was not acknowledged in time.
    AttributesTimeOut(u64),
    Remote(RemoteEvent),
    /// A task in Raft's runtime can continue.
    RunRaft,
    /// The commit of the Raft store has reached the disk.
    Synced,
    RaftStopped(String),
    Written(WriteKey, Result<(), String>),
    AgentEnds(executor::RunId, bool),
    AgentTimesOut(executor::RunId),
    FenceAgentEnds(fencer::RunId, Result<i32, fencer::Failure>),
    /// The lease state was persisted.
    VoterRecordWritten(presence::VoterRecord),
    /// The log has accepted or refused a write of the fencer.
    FencingWritten(fencer::log::LogWrite, bool),
    /// Whether the cluster has responded to the shutdown request.
    ShutdownRequested(bool),
    Exit(DaemonExit),
    Net(NodeId, NetMessage),
}

pub(super) enum SimEvent {
    /// An event for one incarnation of a daemon.
    DaemonEvent(usize, u64, DaemonEvent),
    /// A message, delivered to whichever incarnation is running.
    Arrives(usize, NodeId, NetMessage),
    Tick,
    StartDaemon(usize),
    PowerOn(usize),
    /// The guard of this node and boot has finished its stops.
    GuardEnds(usize, u64),
    /// The guard of this node and boot has demoted a service.
    Demoted(usize, u64, String),
    /// A service that is shutting down exits.
    ServiceEnds(usize, String),
    DeviceActs(usize, DeviceAction),
    Step(Step),
    Client,
    /// A node loses power permanently.
    Lost(usize),
    /// A node loses power at a critical moment of Raft. The text names the moment.
    Crash(usize, &'static str),
    /// An ongoing fault ends.
    Heals(u64),
}

/// Where the faults of a run come from.
pub(super) enum Source {
    /// They are drawn from a seed, for this many simulated minutes.
    Seed(u64, Scenario, u64),
    /// They are replayed. Timing variant 0 repeats the original run while the code is the same.
    Script(Script, u64),
}

/// Event counts of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize)]
pub struct Counters {
    /// Faults by class.
    pub faults: BTreeMap<String, u64>,
    /// Number of simulation events.
    pub events: u64,
    /// Number of policy engine runs.
    pub plans: u64,
    /// Number of agent calls.
    pub agents: u64,
    /// Nodes fenced by a device or a watchdog.
    pub fenced: u64,
    /// Writes acknowledged.
    pub writes: u64,
    /// Raft snapshots that a lagging node installed.
    pub snapshots: u64,
    /// Milliseconds from the permanent loss of a node until its last resource was started
    /// elsewhere.
    pub recovery_ms: Option<u64>,
}

/// CPU time that the leader of a large cluster has spent since the loss of a node, in microseconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize)]
pub struct LeaderCpuTime {
    /// Time in the policy engine.
    pub policy_us: u64,
    /// Time in the coordinator.
    pub coordinator_us: u64,
    /// Time spent in Raft, which includes applying writes.
    pub apply_us: u64,
    /// Time spent granting leases.
    pub presence_us: u64,
}

pub(super) struct World {
    pub(super) now: u64,
    pub(super) random: Random,
    ids: u64,
    /// Events are boxed because the B-tree moves its values, and some are large.
    queue: BTreeMap<(u64, u64), Box<SimEvent>>,
    pub(super) nodes: Vec<Node>,
    pub(super) scenario: Scenario,
    pub(super) workload: Workload,
    pub(super) operator: Operator,
    pub(super) remote_links: RemoteLinks,
    pub(super) faults: Faults,
    /// The bursts so far, or those to replay.
    pub(super) script: Script,
    /// The number of bursts that have been scheduled.
    bursts: usize,
    /// `None` while a script is replayed.
    planner: Option<Planner>,
    /// Varies latencies and durations between replays of a script.
    pub(super) timing_variant: u64,
    /// The permanently lost node, and the deadline for recovering its resources.
    pub(super) lost_node: Option<(usize, u64)>,
    pub(super) checks: Checks,
    pub(super) counters: Counters,
    /// The leader's CPU time. It is not deterministic, so it is measured only while a large cluster
    /// recovers.
    pub(super) work: Option<LeaderCpuTime>,
    digest: u64,
    pub(super) trace_lines: Option<Vec<String>>,
}

/// Time allowed for the cluster to settle. If the last fault loses a command, the coordinator
/// abandons that command after its timeout plus the cluster delay (80 s in total). The recovery
/// then takes additional time.
const SETTLE_TIMEOUT_MS: u64 = 100_000;
const TICK_INTERVAL_MS: u64 = 10;
/// Interval of the checks that do not follow from an event.
const CHECK_INTERVAL_MS: u64 = 50;
/// Livelock limit: maximum events in one millisecond.
const MAX_EVENTS_PER_MS: u64 = 5_000;
/// Livelock limit: maximum events in one second.
const MAX_EVENTS_PER_SECOND: u64 = 100_000;
/// The cluster counts as settled after this long without a change.
const STABLE_PERIOD_MS: u64 = 4_000;

impl World {
    pub(super) fn new(source: Source, traced: bool) -> Self {
        let (script, minutes, timing_variant) = match source {
            Source::Seed(seed, scenario, minutes) => {
                (Script::new(scenario, seed), Some(minutes), 0)
            }
            Source::Script(script, variant) => (script, None, variant),
        };
        let (seed, scenario) = (script.seed, script.scenario);
        let mut random = Random::new(seed);
        let (scenario, workload) = match scenario.profile {
            Profile::Generated => generate(&mut random, scenario, seed),
            _ => (scenario, scenario.workload()),
        };
        let cib = workload.cib(&scenario);
        let members = (0..scenario.nodes).map(|_| Standing::Member);
        let standings = members
            .chain(workload.has_spare.then_some(Standing::Spare))
            .chain(workload.has_remote.then_some(Standing::Remote));
        let nodes = (1..).zip(standings).map(|(id, it)| Node::new(id, it));
        let mut world = Self {
            now: 0,
            random,
            ids: 0,
            queue: BTreeMap::new(),
            nodes: nodes.collect(),
            scenario,
            workload,
            operator: Operator::default(),
            remote_links: RemoteLinks::default(),
            faults: Faults::default(),
            script,
            bursts: 0,
            planner: None,
            timing_variant,
            lost_node: None,
            checks: Checks::default(),
            counters: Counters::default(),
            work: None,
            digest: 0xcbf2_9ce4_8422_2325,
            trace_lines: traced.then(Vec::new),
        };
        world.planner = minutes.map(|minutes| Planner {
            random: Random::new(!seed),
            scenario,
            machines: world.nodes.len(),
            loss_timeout_ms: world.workload.loss_timeout_ms,
            tolerated_ms: world.tolerated_silence_ms(),
            until: minutes.saturating_mul(60_000),
        });
        if scenario.profile == Profile::Generated {
            let workload = world.workload.clone();
            world.trace(format_args!("{scenario:?} {workload:?}"));
        }
        let cib = Cib::parse(cib, &Limits::default());
        world.create_cluster(cib.expect("the scenarios are well-formed XML"));
        world.start_unmanaged_services();
        for n in 0..world.nodes.len() {
            world.nodes[n].offset = 100_000 + world.random_below(10_000_000);
            world.nodes[n].ppm = world.random_below(1_000) as i64 - 500;
            let at = world.random_below(200);
            world.schedule_at(at, SimEvent::StartDaemon(n));
        }
        world.schedule_at(0, SimEvent::Tick);
        world.start_operator();
        world.schedule_early_burst();
        world
    }

    /// Returns the script's next burst, which is drawn now unless the script is replayed.
    pub(super) fn next_burst(&mut self, is_early: bool) -> Option<BurstScript> {
        let is_first = self.bursts == 0;
        if let Some(planner) = &mut self.planner
            && (is_first && !self.scenario.only_loses_a_node() || self.now < planner.until)
        {
            self.script.bursts.push(planner.burst(is_early, is_first));
        }
        let burst = self.script.bursts.get(self.bursts).cloned()?;
        self.bursts += 1;
        Some(burst)
    }

    /// Schedules the script's next burst or its permanent loss, and returns whether there is one.
    fn continue_script(&mut self) -> bool {
        if self.schedule_next_burst() {
            return true;
        }
        if self.lost_node.is_some() || !self.survives_a_loss() {
            return false;
        }
        if let Some(planner) = &mut self.planner {
            self.script.loss = planner.loss();
        }
        let loss = self.script.loss;
        loss.inspect(|seed| self.lose_node_permanently(*seed))
            .is_some()
    }

    pub(super) fn next_random(&mut self) -> u64 {
        self.random.next()
    }

    pub(super) fn random_below(&mut self, end: u64) -> u64 {
        self.random.below(end)
    }

    pub(super) fn one_in(&mut self, count: u64) -> bool {
        self.random.one_in(count)
    }

    pub(super) fn random_node(&mut self) -> usize {
        self.random_below(self.nodes.len() as u64) as usize
    }

    pub(super) fn next_id(&mut self) -> u64 {
        self.ids += 1;
        self.ids
    }

    /// Returns a node's Unix time in seconds.
    pub(super) fn wall_s(&self, n: usize) -> i64 {
        self.wall_ms(n) / 1_000
    }

    pub(super) fn wall_ms(&self, n: usize) -> i64 {
        let skew_ms = self.nodes[n].offset % (self.workload.max_clock_skew_ms + 1);
        1_800_000_000_000 + (self.now + skew_ms) as i64
    }

    /// Returns the CPU time used so far, if it is being measured.
    pub(super) fn start_cpu_timer(&self) -> Option<u64> {
        self.work.as_ref().map(|_| crate::clock::thread_us())
    }

    /// Returns the CPU time used so far, if it is being measured and this node is the leader.
    pub(super) fn start_leader_cpu_timer(&self, n: usize) -> Option<u64> {
        let is_leader = self.nodes[n].view.leadership.mine;
        is_leader.then(|| self.start_cpu_timer())?
    }

    pub(super) fn stop_cpu_timer(
        &mut self,
        begun: Option<u64>,
        of: fn(&mut LeaderCpuTime) -> &mut u64,
    ) {
        if let (Some(begun), Some(work)) = (begun, &mut self.work) {
            *of(work) += crate::clock::thread_us() - begun;
        }
    }

    /// Adds a line to the trace and to the run's digest.
    pub(super) fn trace(&mut self, line: fmt::Arguments<'_>) {
        let mut text = String::new();
        let _ = write!(text, "{:>7} {line}", self.now);
        for byte in text.bytes() {
            self.digest = (self.digest ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
        if let Some(trace_lines) = &mut self.trace_lines {
            trace_lines.push(text);
        }
    }

    /// Schedules the next client action.
    pub(super) fn schedule_client_action(&mut self, after: u64) {
        let at = self.now + after;
        self.schedule_at(at, SimEvent::Client);
    }

    pub(super) fn schedule_at(&mut self, at: u64, what: SimEvent) {
        let id = self.next_id();
        self.queue.insert((at, id), Box::new(what));
    }

    pub(super) fn schedule_daemon_event(&mut self, n: usize, after: u64, event: DaemonEvent) {
        let (at, incarnation) = (self.now + after, self.nodes[n].incarnation);
        self.schedule_at(at, SimEvent::DaemonEvent(n, incarnation, event));
    }

    pub(super) fn other_nodes(&self, n: usize) -> Vec<usize> {
        (0..self.nodes.len()).filter(|m| *m != n).collect()
    }

    pub(super) fn fsync_ms(&mut self) -> u64 {
        let slow = self.faults.slow_disk;
        let stall_ms = self.faults.stalled_until.saturating_sub(self.now);
        stall_ms + 1 + self.random_below(if slow { 600 } else { 4 })
    }

    /// Runs to the end and returns the first violation, if any.
    pub(super) fn run(&mut self) -> Option<String> {
        let (mut quiet_since, mut check_at) = (None, 0);
        let (mut at_once, mut in_second) = (0, 0);
        while let Some(((at, id), what)) = self.queue.pop_first() {
            at_once = if self.now == at { at_once + 1 } else { 0 };
            in_second = if self.now / 1_000 == at / 1_000 {
                in_second + 1
            } else {
                0
            };
            let large = 1 + u64::from(self.scenario.nodes / 10);
            if at_once > MAX_EVENTS_PER_MS * large || in_second > MAX_EVENTS_PER_SECOND * large {
                return Some(format!(
                    "L2: livelock: the event limit was exceeded at {at}"
                ));
            }
            self.now = at;
            self.counters.events += 1;
            self.handle_sim_event(id, *what);
            if let Some(violation) = self.checks.violation.take() {
                self.show_status();
                return Some(violation);
            }
            if self.now < self.faults.to + 3_000 || self.now < check_at {
                continue;
            }
            check_at = self.now + 100;
            match (self.unsettled_reason(), quiet_since) {
                (Some(_), _) => quiet_since = None,
                (None, None) => quiet_since = Some(self.now),
                (None, Some(since)) if self.now >= since + STABLE_PERIOD_MS => {
                    let violation = self.check_final_state();
                    // A failure or a stop budget may just have expired, which causes more work.
                    let waits = violation.as_ref().is_some_and(|w| w.starts_with('L'));
                    let continues = violation.is_none() && self.continue_script();
                    if !continues && (!waits || self.now >= self.settle_deadline()) {
                        return violation.inspect(|_| self.show_status());
                    }
                    quiet_since = None;
                }
                _ => {}
            }
            if self.now >= self.settle_deadline() {
                return Some(self.describe_settle_timeout());
            }
        }
        None
    }

    /// Traces each node's Raft state and each leader's status section, for debugging.
    fn show_status(&mut self) {
        if self.trace_lines.is_none() {
            return;
        }
        for n in 0..self.nodes.len() {
            let view = &self.nodes[n].view;
            let (leadership, index) = (view.leadership, view.state.index);
            self.trace(format_args!("{} is at {index} with {leadership:?}", n + 1));
            if leadership.mine {
                let status = self.nodes[n]
                    .daemon
                    .machine
                    .cib()
                    .status()
                    .map(ToString::to_string);
                self.trace(format_args!(
                    "{} has the status section {}",
                    n + 1,
                    status.unwrap_or_default()
                ));
            }
        }
    }

    /// Returns the deadline for settling.
    fn settle_deadline(&self) -> u64 {
        let settled = self.faults.to + SETTLE_TIMEOUT_MS + self.stop_allowance_ms();
        self.lost_node.map_or(settled, |(_, until)| until)
    }

    /// Returns the time that slow stops may add to a recovery.
    pub(super) fn stop_allowance_ms(&self) -> u64 {
        u64::from(self.scenario.profile.has_slow_stops()) * 2 * self.workload.total_stop_ms()
    }

    fn describe_settle_timeout(&mut self) -> String {
        let why = self.unsettled_reason().or_else(|| self.check_final_state());
        let why = why.unwrap_or_else(|| "the state keeps changing".into());
        self.show_status();
        match self.lost_node {
            None => format!(
                "L2: not settled {} s after the last fault: {why}",
                (self.now - self.faults.to) / 1000
            ),
            Some((n, _)) => format!(
                "L3: not recovered in time after the loss of h{}: {why}",
                n + 1
            ),
        }
    }

    pub(super) fn digest(&self) -> u64 {
        self.digest
    }

    fn handle_sim_event(&mut self, id: u64, what: SimEvent) {
        match what {
            SimEvent::DaemonEvent(n, incarnation, event) => {
                let node = &self.nodes[n];
                if !node.up || node.incarnation != incarnation {
                    return;
                }
                if node.paused_until > self.now {
                    // Reusing the ID preserves the order of deferred events.
                    let again = Box::new(SimEvent::DaemonEvent(n, incarnation, event));
                    self.queue.insert((node.paused_until, id), again);
                } else {
                    self.deliver_event(n, event);
                }
            }
            SimEvent::Arrives(n, from, net) => {
                let node = &self.nodes[n];
                if !node.powered {
                    return;
                }
                if !node.up {
                    return self.refuse(n, from, &net);
                }
                if node.paused_until > self.now {
                    // Tie the message to this incarnation: a paused daemon that exits loses the
                    // messages queued in its sockets.
                    let again = Box::new(SimEvent::DaemonEvent(
                        n,
                        node.incarnation,
                        DaemonEvent::Net(from, net),
                    ));
                    self.queue.insert((node.paused_until, id), again);
                } else {
                    self.deliver_event(n, DaemonEvent::Net(from, net));
                }
            }
            SimEvent::Tick => self.on_periodic_tick(),
            SimEvent::StartDaemon(n) => self.start_daemon(n),
            SimEvent::PowerOn(n) => self.power_on(n),
            SimEvent::GuardEnds(n, boot) | SimEvent::Demoted(n, boot, _)
                if self.nodes[n].boot != boot => {}
            SimEvent::GuardEnds(n, _) => self.on_guard_finished(n),
            SimEvent::Demoted(n, _, rsc) => self.demote_service(n, &rsc),
            SimEvent::ServiceEnds(n, rsc) => self.on_service_exit(n, rsc),
            SimEvent::DeviceActs(n, action) => self.on_device_action(n, action),
            SimEvent::Step(step) => self.on_step(step),
            SimEvent::Heals(id) => self.heal_fault(id),
            SimEvent::Client => self.on_client(),
            SimEvent::Lost(n) => {
                self.start_recovery_timer(n);
                self.work = (self.scenario.more > 0).then(LeaderCpuTime::default);
                self.power_off(n, "permanently");
            }
            SimEvent::Crash(n, moment) => {
                self.count_fault(moment, n);
                self.power_off(n, "fault");
            }
        }
    }

    fn on_periodic_tick(&mut self) {
        let at = self.now + TICK_INTERVAL_MS;
        self.schedule_at(at, SimEvent::Tick);
        for n in 0..self.nodes.len() {
            if self.nodes[n].is_running(self.now) {
                self.fire_timers(n);
            }
            self.step_guard(n);
        }
        self.transmit_streams();
        if self.scenario.profile == Profile::Neighbours {
            self.change_attributes();
        }
        if self.now.is_multiple_of(CHECK_INTERVAL_MS) {
            self.check_stop_deadlines();
            self.check_needless_waits();
            self.track_disturbances();
            self.check_election();
            self.check_growth();
        }
    }

    /// Whether a node that has lost power stays off.
    pub(super) fn is_permanently_lost(&self, n: usize) -> bool {
        self.lost_node.is_some_and(|(lost_node, _)| lost_node == n)
            || self.nodes[n].standing == Standing::Removed
    }

    /// Returns the latest possible lease expiry of a node that last reached a majority of voters at
    /// `majority_at`.
    pub(super) fn lease_expiry(&self, majority_at: u64) -> u64 {
        // Leases may be longer if a fence device proves the node's loss.
        let is_long = !matches!(self.workload.fencing, Fencing::Off | Fencing::Watchdog)
            && !self.scenario.two_node;
        majority_at
            + if is_long {
                LONGEST_LEASE_MS
            } else {
                LEASE_TIMING.run_lease_ms(self.workload.loss_timeout_ms)
            }
    }
}

#[cfg(test)]
mod previews;
