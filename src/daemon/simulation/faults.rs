//! Fault injection. Faults come in bursts separated by quiet periods. Each burst has its own mix of
//! faults, because combined faults find bugs that single faults do not.

mod state;

use std::collections::BTreeMap;

use self::state::OngoingFault;
pub(super) use self::state::{Fault, FaultMix, Faults};
use super::fencing::FenceDeviceBehavior;
use super::node::Standing;
use super::random::Random;
use super::requests;
use super::scenario::Profile;
use super::script::{Action, BurstScript, Step};
use super::shutdown::DaemonExit;
use super::workload::{Fencing, REMOTE_NODE};
use super::world::{SimEvent, World};
use crate::raft::simulated;

/// Upper bounds on the delay of late duplicates and of delayed messages.
pub(super) const MAX_DUPLICATE_DELAY_MS: u64 = 6_200;
pub(super) const MAX_MESSAGE_DELAY_MS: u64 = 5_000;
/// A lost node's resources must be recovered elsewhere, and the cluster must have settled, within
/// this time, plus the time for slow stops.
const RECOVERY_LIMIT_MS: u64 = 30_000;

impl World {
    /// In the fixed scenarios, the first burst hits a cluster that is still starting. In the others,
    /// it waits until the cluster has settled.
    pub(super) fn schedule_early_burst(&mut self) {
        let is_early = match self.scenario.profile {
            Profile::QuickStops | Profile::SlowStops | Profile::Mixed => self.scenario.more == 0,
            Profile::Interruptions
            | Profile::Neighbours
            | Profile::Removal
            | Profile::Generated => false,
        };
        if is_early && let Some(burst) = self.next_burst(true) {
            self.schedule_burst(burst);
        }
    }

    /// Schedules a burst for a cluster that has settled, and returns whether there is one.
    pub(super) fn schedule_next_burst(&mut self) -> bool {
        let Some(burst) = self.next_burst(false) else {
            return false;
        };
        self.begin_settled_burst();
        self.schedule_burst(burst);
        true
    }

    fn schedule_burst(&mut self, burst: BurstScript) {
        let (mix, from) = (burst.mix, self.now + burst.delay_ms);
        (self.faults.mix, self.faults.from, self.faults.to) = (mix, from, from + burst.duration_ms);
        self.trace(format_args!("next burst: {mix:?} from {from}"));
        self.prepare_operator();
        for step in burst.steps {
            self.schedule_at(from + step.at_ms, SimEvent::Step(step));
        }
    }

    /// Injects a fault or runs a command. Its details depend only on its own seed.
    pub(super) fn on_step(&mut self, step: Step) {
        let n = step.node % self.nodes.len();
        self.random = Random::new(step.seed);
        match step.action {
            Action::Fault(fault) => {
                self.faults.changed_at = self.now;
                let class = self.inject_fault(fault, n, step.duration_ms);
                self.count_fault(class, n);
            }
            Action::Command(command) if self.can_run_command(n) => self.run_command(n, command),
            Action::Command(_) => {}
        }
        self.random = Random::new(!step.seed ^ self.timing_variant);
    }

    /// A node has entered a new term: it may lose power right after its vote.
    pub(super) fn on_new_term(&mut self, n: usize) {
        if self.is_in_burst(FaultMix::Elections) && self.one_in(8) {
            let at = self.now + self.random_below(40);
            self.schedule_at(at, SimEvent::Crash(n, "node: power-off after a vote"));
        }
    }

    /// A node has appended a membership entry. If it leads, it may reach the others late, or only
    /// some of them before it loses power.
    pub(super) fn on_membership_entry(&mut self, n: usize) {
        let all_up = self.surviving_members().all(|node| node.up);
        let is_leader = self.nodes[n].view.leadership.mine;
        if self.scenario.profile == Profile::Removal && is_leader && self.faults.is_busy(self.now) {
            let (others, ms) = (self.other_nodes(n).into_iter(), self.random_below(600));
            self.count_fault("network: cut during a change of voters", n);
            self.cut_links(others.map(|m| (n, m)).collect(), ms);
        }
        if self.is_in_burst(FaultMix::Voters) && is_leader && all_up && self.one_in(3) {
            let mut others = self.other_nodes(n);
            others.retain(|_| self.random.one_in(2));
            self.cut_links(others.into_iter().map(|m| (n, m)).collect(), 50);
            let moment = "node: power-off during a change of voters";
            self.schedule_at(self.now + 10, SimEvent::Crash(n, moment));
        }
    }

    fn is_in_burst(&self, mix: FaultMix) -> bool {
        self.faults.mix == mix && self.faults.is_busy(self.now)
    }

    /// Returns how long a machine takes to reboot.
    pub(super) fn boot_ms(&mut self) -> u64 {
        match self.faults.mix {
            FaultMix::Elections => 300 + self.random_below(1_500),
            FaultMix::Voters => 12_000 + self.random_below(5_000),
            _ => 2_000 + self.random_below(5_000),
        }
    }

    pub(super) fn count_fault(&mut self, class: &str, n: usize) {
        *self.counters.faults.entry(class.into()).or_default() += 1;
        self.trace(format_args!("fault {class} {}", n + 1));
    }

    fn inject_fault(&mut self, fault: Fault, n: usize, duration_ms: u64) -> &'static str {
        match fault {
            Fault::Kill => {
                // A remote node is lost as soon as its connection closes.
                if self.nodes[n].is_remote() {
                    self.checks.burst.disturb(n);
                }
                self.exit_daemon(n, DaemonExit::Killed);
                "process: killed"
            }
            Fault::Pause | Fault::Freeze => self.suspend(fault, n, duration_ms),
            Fault::Compaction => {
                let leads = |m: &usize| self.nodes[*m].view.leadership.mine && self.nodes[*m].up;
                let leader = (0..self.nodes.len()).find(leads).unwrap_or(n);
                self.spawn(leader, |raft| async move {
                    simulated::compact(&raft).await;
                    None
                });
                "disk: log purged"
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
            Fault::Partition | Fault::Leave | Fault::CutSymmetric | Fault::CutAsymmetric => {
                self.cut_network(fault, n, duration_ms)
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
                self.faults.stalled_until = self.faults.stalled_until.max(self.now + duration_ms);
                self.start_ongoing_fault(duration_ms, OngoingFault::Storage);
                "disk: all stand still"
            }
            Fault::Device if self.workload.fencing == Fencing::SharedDisk => {
                *self.faults.without_shared_disk.entry(n).or_default() += 1;
                self.start_ongoing_fault(2 * duration_ms, OngoingFault::SharedDisk(n));
                "fencing: shared disk unreachable"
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
            Fault::Voter if !self.scenario.two_node => {
                self.change_a_vote(n);
                "cluster: other voters"
            }
            Fault::Failures | Fault::Voter => {
                self.faults.failing_agents = true;
                self.start_ongoing_fault(duration_ms, OngoingFault::Failures);
                "agent: failures"
            }
        }
    }

    fn suspend(&mut self, fault: Fault, n: usize, duration_ms: u64) -> &'static str {
        let until = (self.now + duration_ms).min(self.faults.to);
        let node = &mut self.nodes[n];
        node.paused_until = node.paused_until.max(until);
        node.healthy_since = Some(node.paused_until);
        // Without fencing, nothing can protect the services of a machine that hangs.
        if matches!(fault, Fault::Pause) || !self.scenario.fencing || !node.up {
            return "process: paused";
        }
        node.guard.frozen_until = node.paused_until;
        self.checks.burst.disturb(n);
        "node: hangs"
    }

    /// Cuts links in the fault's pattern; by default, all of one node's.
    fn cut_network(&mut self, fault: Fault, n: usize, duration_ms: u64) -> &'static str {
        match fault {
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
            Fault::Leave if self.can_run_command(n) && !self.scenario.two_node => {
                // The node is cut off, so its graceful shutdown request gets no response. The
                // network may have recovered by the time the node shuts down on its own.
                self.inject_fault(Fault::CutSymmetric, n, duration_ms);
                self.shut_down(n);
                "node: leaves alone"
            }
            Fault::CutAsymmetric => {
                let inward = self.random_below(2) == 0;
                let cut = self.other_nodes(n).into_iter();
                let cut = cut.map(|m| if inward { (m, n) } else { (n, m) }).collect();
                self.cut_links(cut, duration_ms);
                "network: asymmetric cut"
            }
            _ => {
                let others = self.other_nodes(n).into_iter();
                self.cut_links(others.flat_map(|m| [(n, m), (m, n)]).collect(), duration_ms);
                "network: symmetric cut"
            }
        }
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
                    release(&mut faults.cuts, pair);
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
            Some(OngoingFault::SharedDisk(n)) => release(&mut faults.without_shared_disk, n),
        }
    }

    /// Whether the cluster keeps its quorum when any one member is lost.
    pub(super) fn survives_a_loss(&self) -> bool {
        let members = self.checks.log.newest.members.values();
        self.scenario.two_node || members.filter(|it| it.role.votes()).count() > 2
    }

    /// Permanently removes a node from a quiet cluster, possibly during an administrator's request.
    /// With no other faults, recovery must be fast.
    pub(super) fn lose_node_permanently(&mut self, seed: u64) {
        self.random = Random::new(seed);
        let mut members: Vec<usize> = (0..self.nodes.len()).collect();
        members.retain(|n| self.nodes[*n].standing == Standing::Member);
        let n = members.swap_remove(self.random_below(members.len() as u64) as usize);
        let limit_ms = RECOVERY_LIMIT_MS + self.stop_allowance_ms();
        self.lost_node = Some((n, self.now + limit_ms));
        self.begin_settled_burst();
        let mut within_ms = 300;
        if !self.scenario.only_loses_a_node() && self.runs_resources(n) && self.one_in(2) {
            let by = self.random.pick(&members);
            self.checks.burst.has_moved_services = true;
            let mut request = requests::set_permanent_standby(n);
            if self.workload.has_remote {
                // The node is lost as the source or the target of the connection's migration.
                within_ms = 80;
                if !self.holds_connection(n) {
                    request = requests::move_resource(REMOTE_NODE, n);
                }
            }
            self.client_write(by, request);
        }
        let at = self.now + self.random_below(within_ms);
        self.schedule_at(at, SimEvent::Lost(n));
    }
}

/// Ends one of the faults that affect `key`.
fn release<K: Ord>(counts: &mut BTreeMap<K, u32>, key: K) {
    if let Some(count @ 2..) = counts.remove(&key) {
        counts.insert(key, count - 1);
    }
}
