//! Fault injection. Faults come in bursts separated by quiet periods. Each burst has its own mix of
//! faults, because combined faults find bugs that single faults do not.

use std::collections::BTreeMap;

use super::raft::Entry;
use super::scenario::Takeover;
use super::world::{DaemonEvent, DaemonExit, SimEvent, World};
use crate::guard::GuardState;
use crate::node;
use crate::terms::NodeId;

/// The behaviour of the fence device.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum FenceDeviceBehavior {
    #[default]
    Works,
    Fails,
    /// The node is fenced, but the device times out.
    DoneUnknown,
    /// The node is not fenced, and the device times out.
    NotDoneUnknown,
}

/// The mix of faults in a burst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum FaultMix {
    /// All fault classes are about equally likely.
    #[default]
    Anything,
    /// Leaders crash, and voters crash during elections. Machines reboot within about a second.
    Elections,
    /// Nodes are fenced by unreliable devices while messages are delayed.
    Fencing,
    /// Messages are delayed, duplicated, or delivered to a later incarnation of their target.
    Late,
}

#[derive(Debug)]
enum OngoingFault {
    Cut(Vec<(usize, usize)>),
    Loss,
    Delay,
    Late,
    Disk,
    Storage,
    Agents,
    Failures,
    Device,
    Voter,
}

/// A kind of fault, without its target node.
#[derive(Debug, Clone, Copy)]
enum Fault {
    Kill,
    Pause,
    PowerOff,
    PowerOffMany,
    Partition,
    CutSymmetric,
    CutAsymmetric,
    Leave,
    Loss,
    Delay,
    Late,
    Disk,
    /// Storage stalls on all nodes, as during a snapshot.
    Storage,
    Device,
    Failures,
    Agents,
    /// One node temporarily loses its vote.
    Voter,
}

const GENERAL_FAULTS: [Fault; 19] = [
    Fault::Kill,
    Fault::Kill,
    Fault::Pause,
    Fault::PowerOff,
    Fault::PowerOff,
    Fault::PowerOffMany,
    Fault::Partition,
    Fault::CutSymmetric,
    Fault::CutAsymmetric,
    Fault::Leave,
    Fault::Loss,
    Fault::Delay,
    Fault::Late,
    Fault::Disk,
    Fault::Storage,
    Fault::Device,
    Fault::Failures,
    Fault::Agents,
    Fault::Voter,
];
const ELECTION_FAULTS: [Fault; 12] = [
    Fault::Kill,
    Fault::PowerOff,
    Fault::PowerOff,
    Fault::PowerOffMany,
    Fault::PowerOffMany,
    Fault::Partition,
    Fault::CutAsymmetric,
    Fault::Delay,
    Fault::Loss,
    Fault::Disk,
    Fault::Storage,
    Fault::Voter,
];
const FENCING_FAULTS: [Fault; 9] = [
    Fault::Pause,
    Fault::PowerOff,
    Fault::CutSymmetric,
    Fault::CutAsymmetric,
    Fault::Partition,
    Fault::Late,
    Fault::Delay,
    Fault::Device,
    Fault::Device,
];
const LATE_MESSAGE_FAULTS: [Fault; 8] = [
    Fault::Late,
    Fault::Late,
    Fault::Kill,
    Fault::Kill,
    Fault::CutSymmetric,
    Fault::Pause,
    Fault::Delay,
    Fault::PowerOff,
];

/// The currently active faults.
#[derive(Debug, Default)]
pub(super) struct Faults {
    /// Start and end of the current burst.
    pub(super) from: u64,
    pub(super) to: u64,
    mix: FaultMix,
    /// Number of faults that block each directed link.
    pub(super) cuts: BTreeMap<(usize, usize), u32>,
    pub(super) loss: u64,
    pub(super) delay: u64,
    /// Whether messages are duplicated seconds later.
    pub(super) late: bool,
    /// Until this time delayed messages may still arrive, even over cut links.
    pub(super) delayed_until: u64,
    pub(super) slow_disk: bool,
    /// No disk write completes before this time.
    pub(super) stalled_until: u64,
    pub(super) slow_agents: bool,
    pub(super) failing_agents: bool,
    pub(super) device: FenceDeviceBehavior,
    /// The node whose vote an administrator has removed.
    demoted: Option<usize>,
    ongoing: BTreeMap<u64, OngoingFault>,
    /// When a fault last began or ended.
    pub(super) changed_at: u64,
}

/// Upper bounds on the delay of late duplicates and of delayed messages.
pub(super) const MAX_DUPLICATE_DELAY_MS: u64 = 6_200;
pub(super) const MAX_MESSAGE_DELAY_MS: u64 = 5_000;
/// A daemon that has not exited this long after a shutdown request is killed.
const SHUTDOWN_TIMEOUT_MS: u64 = 20_000;
/// The first burst begins when the cluster has had time to form.
const FAULTS_FROM_MS: u64 = 5_000;
const FIRST_BURST_MS: u64 = 25_000;
/// A lost node's resources must be recovered elsewhere, and the cluster must have settled, within
/// this time.
pub(super) const RECOVERY_LIMIT_MS: u64 = 30_000;

impl Faults {
    /// Whether the network has no loss, delay or duplication.
    pub(super) fn is_network_healthy(&self, now: u64) -> bool {
        self.loss == 0 && self.delay == 0 && !self.late && now >= self.delayed_until
    }

    /// Whether clients and faults are active at this time.
    pub(super) fn is_busy(&self, now: u64) -> bool {
        (self.from.saturating_sub(2_000)..self.to).contains(&now)
    }
}

impl World {
    pub(super) fn schedule_first_burst(&mut self) {
        if self.scenario.more > 0 {
            return;
        }
        if self.scenario.takeover == Takeover::Interruptions {
            return self.schedule_burst(3 * FAULTS_FROM_MS, 2 * FIRST_BURST_MS);
        }
        self.schedule_burst(
            FAULTS_FROM_MS,
            FIRST_BURST_MS * (1 + u64::from(self.has_takeover())),
        );
        self.schedule_client_action(FAULTS_FROM_MS - 2_000);
    }

    /// Schedules the next burst after a quiet period.
    pub(super) fn schedule_next_burst(&mut self) {
        let from = self.now + 20_000 + self.random_below(80_000);
        let duration_ms = 10_000 + self.random_below(30_000);
        self.schedule_burst(from, duration_ms);
    }

    fn schedule_burst(&mut self, from: u64, duration_ms: u64) {
        (self.faults.from, self.faults.to) = (from, from + duration_ms);
        self.faults.mix = match self.random_below(6) {
            0 | 1 => FaultMix::Anything,
            2 => FaultMix::Elections,
            3 | 4 if self.scenario.fencing => FaultMix::Fencing,
            _ => FaultMix::Late,
        };
        self.schedule_at(from, SimEvent::Fault);
    }

    /// Whether voters may lose power right after voting.
    pub(super) fn may_crash_after_voting(&self) -> bool {
        self.faults.mix == FaultMix::Elections
            && self.faults.is_busy(self.now)
            && self.scenario.takeover != Takeover::Interruptions
    }

    /// Returns how long a machine takes to reboot.
    pub(super) fn boot_ms(&mut self) -> u64 {
        match self.faults.mix {
            FaultMix::Elections => 300 + self.random_below(1_500),
            _ => 2_000 + self.random_below(5_000),
        }
    }

    /// One node or all of them lose the network for 0.1 to 4 s.
    fn interrupt_network(&mut self) {
        let (n, duration_ms) = (
            self.random_below(self.nodes.len() as u64) as usize,
            100 + self.random_below(3_900),
        );
        let of_all = self.random_below(2) == 0;
        for m in (0..self.nodes.len()).filter(|m| of_all || *m == n) {
            self.inject_fault(Fault::CutSymmetric, m, duration_ms);
        }
        // Sometimes stall the disks too, to check that leases do not depend on them.
        if self.random_below(3) == 0 {
            self.inject_fault(Fault::Storage, n, MAX_MESSAGE_DELAY_MS);
        }
        self.faults.changed_at = self.now;
        *self
            .counters
            .faults
            .entry("network: interruption".into())
            .or_default() += 1;
        self.trace(format_args!("interruption of {duration_ms} ms"));
        let next = self.now + duration_ms + 1_000 + self.random_below(2_000);
        if next < self.faults.to {
            self.schedule_at(next, SimEvent::Fault);
        }
    }

    pub(super) fn on_fault(&mut self) {
        if self.scenario.takeover == Takeover::Interruptions {
            return self.interrupt_network();
        }
        let mix = self.faults.mix;
        // Leases are longer at cluster level 3, and so are the faults.
        let stretch = if self.has_takeover() { 3 } else { 1 };
        let pause = stretch
            * if mix == FaultMix::Elections {
                900
            } else {
                2_500
            };
        let next = self.now + 200 + self.random_below(pause);
        if next < self.faults.to {
            self.schedule_at(next, SimEvent::Fault);
        }
        let all: &[Fault] = match mix {
            FaultMix::Anything => &GENERAL_FAULTS,
            FaultMix::Elections => &ELECTION_FAULTS,
            FaultMix::Fencing => &FENCING_FAULTS,
            FaultMix::Late => &LATE_MESSAGE_FAULTS,
        };
        let fault = all[self.random_below(all.len() as u64) as usize];
        let n = self.random_below(self.nodes.len() as u64) as usize;
        let duration_ms = 200 + self.random_below(stretch * 6_000);
        self.faults.changed_at = self.now;
        let class = self.inject_fault(fault, n, duration_ms);
        *self.counters.faults.entry(class.into()).or_default() += 1;
        self.trace(format_args!("fault {class} {}", n + 1));
    }

    fn inject_fault(&mut self, fault: Fault, n: usize, duration_ms: u64) -> &'static str {
        match fault {
            Fault::Kill => {
                self.stop_and_restart_daemon(n, DaemonExit::Killed);
                "process: killed"
            }
            Fault::Pause => {
                let until = (self.now + duration_ms).min(self.faults.to);
                self.nodes[n].paused_until = until;
                self.nodes[n].healthy_since = Some(until);
                "process: paused"
            }
            Fault::PowerOff => {
                self.power_off(n, "fault");
                "node: power-off"
            }
            Fault::PowerOffMany => {
                // Several nodes lose power at once, as in a rack outage. They all lose any log
                // entries that they acknowledged before syncing.
                for n in 0..self.nodes.len() {
                    if self.random_below(3) > 0 {
                        self.power_off(n, "fault on several nodes");
                    }
                }
                "node: power-off of many"
            }
            Fault::Partition => {
                let side = 1 + self.random_below((1 << self.nodes.len().min(63)) - 2);
                let in_partition = |m: usize| side >> (m % 63) & 1 == 1;
                let all = (0..self.nodes.len())
                    .flat_map(|n| self.other_nodes(n).into_iter().map(move |m| (n, m)));
                let cut = all
                    .filter(|(n, m)| in_partition(*n) != in_partition(*m))
                    .collect();
                self.cut_links(cut, duration_ms);
                "network: partition"
            }
            Fault::Leave if !self.scenario.two_node => {
                // The node is cut off, so its graceful shutdown request gets no response. The
                // network may have recovered by the time the node shuts down on its own.
                self.inject_fault(Fault::CutSymmetric, n, duration_ms);
                let at = 1_000 + self.random_below(duration_ms);
                self.schedule_daemon_event(n, at, DaemonEvent::Node(node::Event::LeaveAlone));
                self.schedule_daemon_event(
                    n,
                    at + SHUTDOWN_TIMEOUT_MS,
                    DaemonEvent::Exit(DaemonExit::Killed),
                );
                "node: leaves alone"
            }
            Fault::CutSymmetric | Fault::Leave => {
                let others = self.other_nodes(n).into_iter();
                self.cut_links(others.flat_map(|m| [(n, m), (m, n)]).collect(), duration_ms);
                "network: symmetric cut"
            }
            Fault::CutAsymmetric => {
                let inward = self.random_below(2) == 0;
                let cut = self.other_nodes(n).into_iter();
                let cut = cut.map(|m| if inward { (m, n) } else { (n, m) }).collect();
                self.cut_links(cut, duration_ms);
                "network: asymmetric cut"
            }
            Fault::Loss => {
                self.faults.loss = 5 + self.random_below(25);
                self.start_ongoing_fault(duration_ms, OngoingFault::Loss);
                "network: loss and duplication"
            }
            Fault::Delay => {
                self.faults.delay = 20 + self.random_below(400);
                self.start_ongoing_fault(duration_ms, OngoingFault::Delay);
                "network: delay and reordering"
            }
            Fault::Late => {
                self.faults.late = true;
                self.start_ongoing_fault(duration_ms, OngoingFault::Late);
                "network: late duplicates"
            }
            Fault::Disk => {
                self.faults.slow_disk = true;
                self.start_ongoing_fault(duration_ms, OngoingFault::Disk);
                "disk: slow"
            }
            Fault::Storage => {
                let duration_ms = duration_ms.min(5_000);
                self.faults.stalled_until = self.now + duration_ms;
                self.start_ongoing_fault(duration_ms, OngoingFault::Storage);
                "disk: all stand still"
            }
            Fault::Device if self.scenario.fencing => {
                self.faults.device = [
                    FenceDeviceBehavior::Fails,
                    FenceDeviceBehavior::DoneUnknown,
                    FenceDeviceBehavior::NotDoneUnknown,
                ][self.random_below(3) as usize];
                self.start_ongoing_fault(2 * duration_ms, OngoingFault::Device);
                if self.faults.mix == FaultMix::Fencing && self.random_below(2) == 0 {
                    // The node and its fence device are connected to the same switch.
                    self.inject_fault(Fault::CutSymmetric, n, duration_ms);
                }
                "fencing: device"
            }
            Fault::Device | Fault::Agents => {
                self.faults.slow_agents = true;
                self.start_ongoing_fault(duration_ms, OngoingFault::Agents);
                "agent: slow"
            }
            Fault::Voter if self.may_lose_a_vote(n) => {
                self.faults.demoted = Some(n);
                self.start_ongoing_fault(2 * duration_ms, OngoingFault::Voter);
                "cluster: other voters"
            }
            Fault::Failures | Fault::Voter => {
                self.faults.failing_agents = true;
                self.start_ongoing_fault(duration_ms, OngoingFault::Failures);
                "agent: failures"
            }
        }
    }

    /// Whether this node may be removed from the voter set. Only one node is removed at a time, and
    /// only if enough voters remain.
    fn may_lose_a_vote(&self, n: usize) -> bool {
        let votes = n < self.scenario.voters as usize;
        votes && self.scenario.voters > 2 && self.faults.demoted.is_none()
    }

    /// The leader proposes the intended voter set. It never removes its own vote.
    pub(super) fn propose_voters(&mut self, n: usize) {
        if self.scenario.two_node {
            return;
        }
        let demoted = self.faults.demoted.filter(|lost_node| *lost_node != n);
        let all = 0..self.scenario.voters as usize;
        let voters: Vec<NodeId> = all
            .filter(|m| Some(*m) != demoted)
            .map(|m| self.nodes[m].id)
            .collect();
        if self.nodes[n].raft.can_change_voters(&voters) {
            let mut out = Vec::new();
            self.nodes[n].raft.propose(Entry::voters(voters), &mut out);
            self.handle_raft_output(n, out);
            self.deliver_raft_updates(n);
        }
    }

    /// Stops a daemon and schedules its restart.
    pub(super) fn stop_and_restart_daemon(&mut self, n: usize, how: DaemonExit) {
        self.faults.changed_at = self.now;
        if how == DaemonExit::Clean {
            self.trace(format_args!("{} has shut down", n + 1));
            // The node's guard process exits too.
            let mono = self.nodes[n].local_time(self.now);
            self.nodes[n].guard = GuardState::new(mono);
        }
        self.kill_daemon(n);
        let at = self.now + 100 + self.random_below(3_000);
        self.schedule_at(at, SimEvent::StartDaemon(n));
    }

    fn cut_links(&mut self, pairs: Vec<(usize, usize)>, duration_ms: u64) {
        for pair in &pairs {
            *self.faults.cuts.entry(*pair).or_default() += 1;
        }
        self.start_ongoing_fault(duration_ms, OngoingFault::Cut(pairs));
    }

    fn start_ongoing_fault(&mut self, ms: u64, what: OngoingFault) {
        let id = self.next_id();
        self.faults.ongoing.insert(id, what);
        let at = (self.now + ms).min(self.faults.to);
        self.schedule_at(at, SimEvent::Heals(id));
    }

    pub(super) fn heal_fault(&mut self, id: u64) {
        let what = self.faults.ongoing.remove(&id);
        self.trace(format_args!("heals {what:?}"));
        let faults = &mut self.faults;
        faults.changed_at = self.now;
        match what {
            Some(OngoingFault::Cut(pairs)) => {
                for pair in pairs {
                    if let Some(count) = faults.cuts.get_mut(&pair) {
                        *count -= 1;
                        if *count == 0 {
                            faults.cuts.remove(&pair);
                        }
                    }
                }
            }
            Some(OngoingFault::Loss) => faults.loss = 0,
            Some(OngoingFault::Delay) => {
                faults.delay = 0;
                faults.delayed_until = faults.delayed_until.max(self.now + MAX_MESSAGE_DELAY_MS);
            }
            Some(OngoingFault::Late) => {
                faults.late = false;
                faults.delayed_until = self.now + MAX_DUPLICATE_DELAY_MS;
            }
            Some(OngoingFault::Disk) => faults.slow_disk = false,
            Some(OngoingFault::Storage) | None => {}
            Some(OngoingFault::Agents) => faults.slow_agents = false,
            Some(OngoingFault::Failures) => faults.failing_agents = false,
            Some(OngoingFault::Device) => faults.device = FenceDeviceBehavior::Works,
            Some(OngoingFault::Voter) => faults.demoted = None,
        }
    }

    /// Permanently removes a node from a quiet cluster, possibly during an administrator's request.
    /// With no other faults, recovery must be fast.
    pub(super) fn lose_node_permanently(&mut self) {
        let n = self.random_below(self.nodes.len() as u64) as usize;
        self.lost_node = Some((n, self.now + RECOVERY_LIMIT_MS));
        if self.scenario.more == 0 && self.runs_resources(n) && self.random_below(2) == 0 {
            let others = self.other_nodes(n);
            let by = others[self.random_below(others.len() as u64) as usize];
            let standby = super::requests::set_permanent_standby(n);
            self.client_write(by, standby);
        }
        let at = self.now + self.random_below(300);
        self.schedule_at(at, SimEvent::Lost(n));
    }
}
