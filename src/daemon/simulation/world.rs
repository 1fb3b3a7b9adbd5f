//! The simulated world: one event queue, a network, clocks, disks, power, and their faults. All
//! randomness derives from one seed, so a seed determines its run.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use super::checks::Checks;
use super::faults::{Faults, RECOVERY_LIMIT_MS};
use super::node::{LEASE_TIMING, Node};
use super::raft;
use super::scenario::Scenario;
use super::two_node::HelloMessage;
use crate::cib::Cib;
use crate::executor;
use crate::fencer;
use crate::guard::GuardDecision;
use crate::presence;
use crate::presence::LONGEST_LEASE_MS;
use crate::raft::two_node::PeerDownProof;
use crate::terms::{NodeId, TransitionKey};
use crate::xml::Limits;

/// A network message between nodes.
#[derive(Debug, Clone)]
pub(super) enum NetMessage {
    Raft(raft::Msg),
    Renewal(presence::RenewalRequest),
    Grant(presence::LeaderGrant),
    Heartbeat(presence::QuorumHeartbeat),
    VoterResponse(presence::VoterResponse),
    Disconnected,
    Execute {
        id: u64,
        incarnation: u64,
        command: executor::Command,
    },
    Accepted(u64),
    Rejected(u64),
    NotDone {
        key: TransitionKey,
        why: String,
    },
    Fencer(fencer::Message),
    Submit(raft::Write),
    Done {
        id: (u64, u64),
        result: Result<(), String>,
    },
    Hello(HelloMessage),
}

impl NetMessage {
    /// Whether the message is a command.
    fn is_command(&self) -> bool {
        let fencing = |m: &fencer::Message| matches!(m, fencer::Message::Run(_));
        match self {
            NetMessage::Execute { .. } => true,
            NetMessage::Fencer(message) => fencing(message),
            _ => false,
        }
    }
}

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
    /// A disk write completed: its generation, the persisted log length and the commit index.
    Synced(u64, (usize, usize)),
    /// Send the pending proposals.
    Flush,
    AgentEnds(executor::RunId, bool),
    AgentTimesOut(executor::RunId),
    /// Effects of the two-node state machine.
    FencePeer(u64),
    ProofWritten(PeerDownProof),
    /// The lease state was persisted.
    VoterRecordWritten(presence::VoterRecord),
    BecomeSoleVoter,
    Exit(DaemonExit),
    /// The daemon has learned that the cluster level was raised.
    Level,
    Net(NodeId, NetMessage),
}

/// How a daemon exits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DaemonExit {
    Killed,
    /// Clean shutdown: nothing runs on its node any more.
    Clean,
}

pub(super) enum SimEvent {
    /// An event for one incarnation of a daemon.
    DaemonEvent(usize, u64, DaemonEvent),
    /// A message, delivered to whichever incarnation is running.
    Arrives(usize, NodeId, NetMessage),
    Tick,
    StartDaemon(usize),
    PowerOn(usize),
    GuardEnds(usize, Vec<String>),
    /// The guard has stopped or killed one resource. Holds the node, its boot number and the
    /// resource.
    GuardStopped(usize, u64, String),
    Fault,
    Client,
    /// A node loses power permanently.
    Lost(usize),
    /// A voter loses power right after voting.
    CrashAfterVote(usize),
    /// An ongoing fault ends.
    Heals(u64),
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
    /// Nodes fenced by a device.
    pub fenced: u64,
    /// Writes acknowledged.
    pub writes: u64,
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
    /// Time spent applying writes.
    pub apply_us: u64,
    /// Time spent granting leases.
    pub presence_us: u64,
}

pub(super) struct World {
    pub(super) now: u64,
    rng: u64,
    ids: u64,
    /// Events are boxed because the B-tree moves its values, and some are large.
    queue: BTreeMap<(u64, u64), Box<SimEvent>>,
    pub(super) nodes: Vec<Node>,
    pub(super) scenario: Scenario,
    /// The initial CIB.
    pub(super) first: Cib,
    /// When the cluster level is raised, in scenarios that raise it.
    pub(super) raised_at: u64,
    pub(super) faults: Faults,
    /// No burst of faults starts after this time.
    until: u64,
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
/// Livelock limit: maximum events in one millisecond.
const MAX_EVENTS_PER_MS: u64 = 5_000;
/// Livelock limit: maximum events in one second.
const MAX_EVENTS_PER_SECOND: u64 = 100_000;
/// The cluster counts as settled after this long without a change.
const STABLE_PERIOD_MS: u64 = 4_000;

impl World {
    pub(super) fn new(seed: u64, scenario: Scenario, minutes: u64, traced: bool) -> Self {
        let first = Cib::parse(scenario.cib(), &Limits::default())
            .expect("the scenarios are well-formed XML");
        let members: Vec<_> = (1..=scenario.nodes).map(NodeId).collect();
        let voters = &members[..scenario.voters as usize];
        let nodes = members
            .iter()
            .map(|m| Node::new(m.0, (voters, &members), &first))
            .collect();
        let mut world = Self {
            now: 0,
            rng: seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ 0x5851_f42d_4c95_7f2d,
            ids: 0,
            queue: BTreeMap::new(),
            nodes,
            scenario,
            first,
            raised_at: 0,
            faults: Faults::default(),
            until: minutes.saturating_mul(60_000),
            lost_node: None,
            checks: Checks::default(),
            counters: Counters::default(),
            work: None,
            digest: 0xcbf2_9ce4_8422_2325,
            trace_lines: traced.then(Vec::new),
        };
        if scenario.raised {
            world.raised_at = match world.has_takeover() {
                // Raise the level after the nodes have joined, but before the faults begin: the
                // faults assume cluster level 3.
                true => 3_000,
                false => 4_000 + world.random_below(40_000),
            };
        }
        for n in 0..world.nodes.len() {
            world.nodes[n].offset = 100_000 + world.random_below(10_000_000);
            world.nodes[n].ppm = world.random_below(1_000) as i64 - 500;
            world.nodes[n].guard = crate::guard::GuardState::new(world.nodes[n].local_time(0));
            let at = world.random_below(200);
            world.schedule_at(at, SimEvent::StartDaemon(n));
        }
        world.schedule_at(0, SimEvent::Tick);
        world.schedule_first_burst();
        world
    }

    /// Returns the next pseudo-random number (splitmix64).
    pub(super) fn next_random(&mut self) -> u64 {
        self.rng = self.rng.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.rng;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    pub(super) fn random_below(&mut self, end: u64) -> u64 {
        self.next_random() % end.max(1)
    }

    pub(super) fn next_id(&mut self) -> u64 {
        self.ids += 1;
        self.ids
    }

    /// Returns the Unix time in seconds, which is the same on all nodes.
    pub(super) fn wall_s(&self) -> i64 {
        1_800_000_000 + (self.now / 1_000) as i64
    }

    /// Returns the CPU time used so far, if it is being measured.
    pub(super) fn start_cpu_timer(&self) -> Option<u64> {
        self.work.as_ref().map(|_| crate::clock::thread_us())
    }

    /// Returns the CPU time used so far, if it is being measured and this node is the leader.
    pub(super) fn start_leader_cpu_timer(&self, n: usize) -> Option<u64> {
        self.nodes[n]
            .raft
            .leader_term()
            .and_then(|_| self.start_cpu_timer())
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

    pub(super) fn can_reach(&self, from: usize, to: usize) -> bool {
        self.nodes[from].powered
            && self.nodes[to].powered
            && self.nodes[to].up
            && !self.faults.cuts.contains_key(&(from, to))
            && !self.faults.cuts.contains_key(&(to, from))
    }

    pub(super) fn send(&mut self, from: usize, to: usize, net: NetMessage) {
        if self.faults.cuts.contains_key(&(from, to)) || self.random_below(100) < self.faults.loss {
            return;
        }
        let spread = 1 + self.faults.delay;
        let copies = 1 + u64::from(self.faults.loss > 0 && self.random_below(20) == 0);
        let id = self.nodes[from].id;
        for _ in 0..copies {
            // A few messages are delayed by seconds, and arrive when they are no longer expected.
            let held_up = match self.faults.delay > 0 && self.random_below(25) == 0 {
                true => 500 + self.random_below(4_000),
                false => 0,
            };
            let at = self.now + 1 + self.random_below(spread) + held_up;
            self.schedule_at(at, SimEvent::Arrives(to, id, net.clone()));
        }
        // A late duplicate, as when a message is sent on a connection that is then abandoned, and
        // sent again on the next connection.
        if self.faults.late && self.random_below(if net.is_command() { 3 } else { 25 }) == 0 {
            let at = self.now + 200 + self.random_below(6_000);
            self.schedule_at(at, SimEvent::Arrives(to, id, net));
        }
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
                    // An old failure may just have expired, which triggers another transition.
                    let waits = violation.as_ref().is_some_and(|w| w.starts_with("L2"));
                    if violation.is_none() && self.now < self.until {
                        self.schedule_next_burst();
                    } else if self.lost_node.is_none()
                        && violation.is_none()
                        && (self.scenario.more > 0 || self.random_below(2) == 0)
                    {
                        self.lose_node_permanently();
                    } else if !waits || self.now >= self.settle_deadline() {
                        return violation;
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
            let raft = self.nodes[n].raft.describe();
            self.trace(format_args!("{} is {raft}", n + 1));
            if self.nodes[n].raft.leader_term().is_some() {
                let status = self.nodes[n]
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
        let settled = self.faults.to + SETTLE_TIMEOUT_MS;
        self.lost_node.map_or(settled, |(_, until)| until)
    }

    fn describe_settle_timeout(&mut self) -> String {
        let why = self.unsettled_reason().or_else(|| self.check_final_state());
        let why = why.unwrap_or_else(|| "the state keeps changing".into());
        self.show_status();
        match self.lost_node {
            None => format!(
                "L2: not settled {} s after the last fault: {why}",
                SETTLE_TIMEOUT_MS / 1000
            ),
            Some((n, _)) => format!(
                "L3: not recovered {} s after the loss of h{}: {why}",
                RECOVERY_LIMIT_MS / 1000,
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
                if !node.up || !node.powered {
                    return;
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
            SimEvent::StartDaemon(n) => self.start_daemon(n, false),
            SimEvent::PowerOn(n) => {
                if !self.nodes[n].powered {
                    self.trace(format_args!("{} has power", n + 1));
                    self.nodes[n].powered = true;
                    self.nodes[n].guard =
                        crate::guard::GuardState::new(self.nodes[n].local_time(self.now));
                    self.start_daemon(n, true);
                }
            }
            SimEvent::GuardEnds(n, stopped) => self.on_guard_finished(n, &stopped),
            SimEvent::GuardStopped(n, boot, rsc) if self.nodes[n].boot == boot => {
                self.record_forced_stop(n, &rsc)
            }
            SimEvent::GuardStopped(..) => {}
            SimEvent::Fault => self.on_fault(),
            SimEvent::Heals(id) => self.heal_fault(id),
            SimEvent::Client => self.on_client(),
            SimEvent::Lost(n) => {
                self.start_recovery_timer(n);
                self.work = (self.scenario.more > 0).then(LeaderCpuTime::default);
                self.power_off(n, "permanently");
            }
            SimEvent::CrashAfterVote(n) => {
                let class = "node: power-off after a vote";
                *self.counters.faults.entry(class.into()).or_default() += 1;
                self.power_off(n, "right after voting");
            }
        }
    }

    fn on_periodic_tick(&mut self) {
        let at = self.now + TICK_INTERVAL_MS;
        self.schedule_at(at, SimEvent::Tick);
        for n in 0..self.nodes.len() {
            let node = &self.nodes[n];
            if node.powered && node.up && node.paused_until <= self.now {
                self.fire_timers(n);
                self.propose_voters(n);
            }
            if self.nodes[n].powered && !self.nodes[n].guard_busy {
                self.step_guard(n);
            }
        }
        self.check_stop_deadlines();
        self.check_growth();
    }

    /// Steps the guard, which is a separate process and keeps running while its daemon is paused or
    /// dead.
    fn step_guard(&mut self, n: usize) {
        let mono = self.nodes[n].local_time(self.now);
        match self.nodes[n].guard.decide(mono) {
            GuardDecision::Act => self.check_needless_disruption(n, "the guard acts"),
            GuardDecision::RemoveAddresses => return self.guard_removes_addresses(n),
            GuardDecision::Wait(_) | GuardDecision::Leave => return,
        }
        let stops: Vec<_> = self.nodes[n]
            .guard
            .stop_calls()
            .iter()
            .map(|s| s.rsc.to_string())
            .filter(|rsc| rsc != super::scenario::UNMANAGED_RESOURCE)
            .collect();
        self.trace(format_args!("{} guard stops {stops:?}", n + 1));
        self.check_guard_action(n, &stops);
        self.kill_daemon(n);
        self.nodes[n].paused_until = 0;
        self.nodes[n].guard_busy = true;
        let at = match self.has_takeover() {
            true => self.run_guard_stops(n) + 1,
            false => self.now + 20 + self.random_below(60),
        };
        self.schedule_at(at, SimEvent::GuardEnds(n, stops));
    }

    fn on_guard_finished(&mut self, n: usize, stopped: &[String]) {
        if !self.nodes[n].guard_busy {
            return;
        }
        for rsc in stopped {
            self.record_forced_stop(n, rsc);
        }
        self.nodes[n].guard_busy = false;
        self.nodes[n].guard = crate::guard::GuardState::new(self.nodes[n].local_time(self.now));
        let at = self.now + 300;
        self.schedule_at(at, SimEvent::StartDaemon(n));
    }

    pub(super) fn power_off(&mut self, n: usize, why: &str) {
        if !self.nodes[n].powered {
            return;
        }
        self.trace(format_args!("{} loses power: {why}", n + 1));
        let node = &mut self.nodes[n];
        node.powered = false;
        node.up = false;
        node.incarnation += 1;
        node.paused_until = 0;
        node.guard_busy = false;
        self.record_power_loss(n);
        if !self.is_permanently_lost(n) {
            let at = self.now + self.boot_ms();
            self.schedule_at(at, SimEvent::PowerOn(n));
        }
    }

    /// Whether a node is permanently lost.
    pub(super) fn is_permanently_lost(&self, n: usize) -> bool {
        self.lost_node.is_some_and(|(lost_node, _)| lost_node == n)
    }

    /// Returns the latest possible lease expiry of a node that last reached a majority of voters at
    /// `majority_at`.
    pub(super) fn lease_expiry(&self, majority_at: u64) -> u64 {
        // Leases may be longer if a fence device proves the node's loss.
        let is_long = self.scenario.fencing && !self.scenario.two_node;
        majority_at
            + if is_long {
                LONGEST_LEASE_MS
            } else if self.has_takeover() {
                LEASE_TIMING.run_lease_ms(crate::node::loss_timeout_ms(&self.first, &LEASE_TIMING))
            } else {
                LEASE_TIMING.lease_ms
            }
    }
}
