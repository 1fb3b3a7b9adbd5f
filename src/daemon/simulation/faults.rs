//! Fault injection. Faults come in bursts separated by quiet periods. Each burst has a theme,
//! because combined faults find bugs that single faults do not.

use std::collections::BTreeMap;

use super::raft::Entry;
use super::scenario::Takeover;
use super::world::{Ends, Happens, Word, World};
use crate::guard::Watch;
use crate::node;
use crate::terms::NodeId;

/// The behaviour of the fence device.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Device {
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
enum Theme {
    /// All fault classes are about equally likely.
    #[default]
    Anything,
    /// Leaders are lost, as are voters during elections; machines reboot within about a second.
    Elections,
    /// Nodes are fenced by unreliable devices while messages are delayed.
    Fencing,
    /// Messages arrive late, duplicated, or at a later incarnation of their target.
    Late,
}

#[derive(Debug)]
enum Lasting {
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

const ANYTHING: [Fault; 19] = [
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
const ELECTIONS: [Fault; 12] = [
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
const FENCING: [Fault; 9] = [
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
const LATE: [Fault; 8] = [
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
    theme: Theme,
    /// Number of faults that block each directed link.
    pub(super) cuts: BTreeMap<(usize, usize), u32>,
    pub(super) loss: u64,
    pub(super) delay: u64,
    /// Whether messages are duplicated seconds later.
    pub(super) late: bool,
    /// Until this time delayed messages may still arrive, even over cut links.
    pub(super) echo_until: u64,
    pub(super) slow_disk: bool,
    /// No disk write completes before this time.
    pub(super) still_until: u64,
    pub(super) slow_agents: bool,
    pub(super) failing_agents: bool,
    pub(super) device: Device,
    /// The node whose vote an administrator has removed.
    voteless: Option<usize>,
    lasting: BTreeMap<u64, Lasting>,
    /// When a fault last began or ended.
    pub(super) changed_at: u64,
}

/// Upper bounds on the delay of late duplicates and of delayed messages.
pub(super) const LATE_MS: u64 = 6_200;
pub(super) const HELD_UP_MS: u64 = 5_000;
/// A daemon that has not exited this long after a shutdown request is killed.
const STOP_MS: u64 = 20_000;
/// The first burst begins when the cluster has had time to form.
const FAULTS_FROM_MS: u64 = 5_000;
const FIRST_BURST_MS: u64 = 25_000;
/// A lost node's resources must be recovered elsewhere, and the cluster must have settled, within
/// this time.
pub(super) const RECOVERED_MS: u64 = 30_000;

impl Faults {
    /// Whether the network has no loss, delay or duplication.
    pub(super) fn network_is_well(&self, now: u64) -> bool {
        self.loss == 0 && self.delay == 0 && !self.late && now >= self.echo_until
    }

    /// Whether clients and faults are active at this time.
    pub(super) fn is_busy(&self, now: u64) -> bool {
        (self.from.saturating_sub(2_000)..self.to).contains(&now)
    }
}

impl World {
    pub(super) fn first_burst(&mut self) {
        if self.scenario.more > 0 {
            return;
        }
        if self.scenario.takeover == Takeover::Interruptions {
            return self.burst(3 * FAULTS_FROM_MS, 2 * FIRST_BURST_MS);
        }
        self.burst(
            FAULTS_FROM_MS,
            FIRST_BURST_MS * (1 + u64::from(self.has_takeover())),
        );
        self.client_again(FAULTS_FROM_MS - 2_000);
    }

    /// Schedules the next burst after a quiet period.
    pub(super) fn next_burst(&mut self) {
        let from = self.now + 20_000 + self.below(80_000);
        let long = 10_000 + self.below(30_000);
        self.burst(from, long);
    }

    fn burst(&mut self, from: u64, long: u64) {
        (self.faults.from, self.faults.to) = (from, from + long);
        self.faults.theme = match self.below(6) {
            0 | 1 => Theme::Anything,
            2 => Theme::Elections,
            3 | 4 if self.scenario.fencing => Theme::Fencing,
            _ => Theme::Late,
        };
        self.at(from, Happens::Fault);
    }

    /// Whether voters may lose power right after voting.
    pub(super) fn voters_are_hunted(&self) -> bool {
        self.faults.theme == Theme::Elections
            && self.faults.is_busy(self.now)
            && self.scenario.takeover != Takeover::Interruptions
    }

    /// Returns how long a machine takes to reboot.
    pub(super) fn boot_ms(&mut self) -> u64 {
        match self.faults.theme {
            Theme::Elections => 300 + self.below(1_500),
            _ => 2_000 + self.below(5_000),
        }
    }

    /// One node or all of them lose the network for 0.1 to 4 s.
    fn interrupt(&mut self) {
        let (n, long) = (
            self.below(self.nodes.len() as u64) as usize,
            100 + self.below(3_900),
        );
        let of_all = self.below(2) == 0;
        for m in (0..self.nodes.len()).filter(|m| of_all || *m == n) {
            self.inflict(Fault::CutSymmetric, m, long);
        }
        // Leases must not depend on the disk.
        if self.below(3) == 0 {
            self.inflict(Fault::Storage, n, HELD_UP_MS);
        }
        self.faults.changed_at = self.now;
        *self
            .counters
            .faults
            .entry("network: interruption".into())
            .or_default() += 1;
        self.trace(format_args!("interruption of {long} ms"));
        let next = self.now + long + 1_000 + self.below(2_000);
        if next < self.faults.to {
            self.at(next, Happens::Fault);
        }
    }

    pub(super) fn on_fault(&mut self) {
        if self.scenario.takeover == Takeover::Interruptions {
            return self.interrupt();
        }
        let theme = self.faults.theme;
        // Leases are longer at cluster level 3, and so are the faults.
        let stretch = if self.has_takeover() { 3 } else { 1 };
        let pause = stretch
            * if theme == Theme::Elections {
                900
            } else {
                2_500
            };
        let next = self.now + 200 + self.below(pause);
        if next < self.faults.to {
            self.at(next, Happens::Fault);
        }
        let all: &[Fault] = match theme {
            Theme::Anything => &ANYTHING,
            Theme::Elections => &ELECTIONS,
            Theme::Fencing => &FENCING,
            Theme::Late => &LATE,
        };
        let fault = all[self.below(all.len() as u64) as usize];
        let n = self.below(self.nodes.len() as u64) as usize;
        let long = 200 + self.below(stretch * 6_000);
        self.faults.changed_at = self.now;
        let class = self.inflict(fault, n, long);
        *self.counters.faults.entry(class.into()).or_default() += 1;
        self.trace(format_args!("fault {class} {}", n + 1));
    }

    fn inflict(&mut self, fault: Fault, n: usize, long: u64) -> &'static str {
        match fault {
            Fault::Kill => {
                self.ends(n, Ends::Killed);
                "process: killed"
            }
            Fault::Pause => {
                let until = (self.now + long).min(self.faults.to);
                self.nodes[n].paused_until = until;
                self.nodes[n].well_since = Some(until);
                "process: paused"
            }
            Fault::PowerOff => {
                self.power_off(n, "fault");
                "node: power-off"
            }
            Fault::PowerOffMany => {
                // A whole rack: logs that were acknowledged too early are lost together.
                for n in 0..self.nodes.len() {
                    if self.below(3) > 0 {
                        self.power_off(n, "fault of many");
                    }
                }
                "node: power-off of many"
            }
            Fault::Partition => {
                let side = 1 + self.below((1 << self.nodes.len().min(63)) - 2);
                let there = |m: usize| side >> (m % 63) & 1 == 1;
                let all = (0..self.nodes.len())
                    .flat_map(|n| self.others(n).into_iter().map(move |m| (n, m)));
                let cut = all.filter(|(n, m)| there(*n) != there(*m)).collect();
                self.cut(cut, long);
                "network: partition"
            }
            Fault::Leave if !self.scenario.two_node => {
                // Its graceful shutdown request gets no response; the network may be back by the
                // time it shuts down on its own.
                self.inflict(Fault::CutSymmetric, n, long);
                let at = 1_000 + self.below(long);
                self.tell(n, at, Word::Brain(node::Event::LeaveAlone));
                self.tell(n, at + STOP_MS, Word::Ends(Ends::Killed));
                "node: leaves alone"
            }
            Fault::CutSymmetric | Fault::Leave => {
                let others = self.others(n).into_iter();
                self.cut(others.flat_map(|m| [(n, m), (m, n)]).collect(), long);
                "network: symmetric cut"
            }
            Fault::CutAsymmetric => {
                let inward = self.below(2) == 0;
                let cut = self.others(n).into_iter();
                let cut = cut.map(|m| if inward { (m, n) } else { (n, m) }).collect();
                self.cut(cut, long);
                "network: asymmetric cut"
            }
            Fault::Loss => {
                self.faults.loss = 5 + self.below(25);
                self.lasts(long, Lasting::Loss);
                "network: loss and duplication"
            }
            Fault::Delay => {
                self.faults.delay = 20 + self.below(400);
                self.lasts(long, Lasting::Delay);
                "network: delay and reordering"
            }
            Fault::Late => {
                self.faults.late = true;
                self.lasts(long, Lasting::Late);
                "network: late duplicates"
            }
            Fault::Disk => {
                self.faults.slow_disk = true;
                self.lasts(long, Lasting::Disk);
                "disk: slow"
            }
            Fault::Storage => {
                let long = long.min(5_000);
                self.faults.still_until = self.now + long;
                self.lasts(long, Lasting::Storage);
                "disk: all stand still"
            }
            Fault::Device if self.scenario.fencing => {
                self.faults.device = [Device::Fails, Device::DoneUnknown, Device::NotDoneUnknown]
                    [self.below(3) as usize];
                self.lasts(2 * long, Lasting::Device);
                if self.faults.theme == Theme::Fencing && self.below(2) == 0 {
                    // The node and its fence device are connected to the same switch.
                    self.inflict(Fault::CutSymmetric, n, long);
                }
                "fencing: device"
            }
            Fault::Device | Fault::Agents => {
                self.faults.slow_agents = true;
                self.lasts(long, Lasting::Agents);
                "agent: slow"
            }
            Fault::Voter if self.may_lose_a_vote(n) => {
                self.faults.voteless = Some(n);
                self.lasts(2 * long, Lasting::Voter);
                "cluster: other voters"
            }
            Fault::Failures | Fault::Voter => {
                self.faults.failing_agents = true;
                self.lasts(long, Lasting::Failures);
                "agent: failures"
            }
        }
    }

    /// Whether this node may lose its vote: only one at a time, and only if enough voters remain.
    fn may_lose_a_vote(&self, n: usize) -> bool {
        let votes = n < self.scenario.voters as usize;
        votes && self.scenario.voters > 2 && self.faults.voteless.is_none()
    }

    /// The leader proposes the intended voter set. It never removes its own vote.
    pub(super) fn seat_voters(&mut self, n: usize) {
        if self.scenario.two_node {
            return;
        }
        let voteless = self.faults.voteless.filter(|gone| *gone != n);
        let all = 0..self.scenario.voters as usize;
        let wanted: Vec<NodeId> = all
            .filter(|m| Some(*m) != voteless)
            .map(|m| self.nodes[m].id)
            .collect();
        if self.nodes[n].raft.may_seat(&wanted) {
            let mut out = Vec::new();
            self.nodes[n].raft.propose(Entry::voters(wanted), &mut out);
            self.raft_out(n, out);
            self.after(n);
        }
    }

    /// Stops a daemon and schedules its restart.
    pub(super) fn ends(&mut self, n: usize, how: Ends) {
        self.faults.changed_at = self.now;
        if how == Ends::Left {
            self.trace(format_args!("{} has left", n + 1));
            // Its guard exits too.
            let mono = self.nodes[n].mono(self.now);
            self.nodes[n].watch = Watch::new(mono);
        }
        self.kill_daemon(n);
        let at = self.now + 100 + self.below(3_000);
        self.at(at, Happens::Daemon(n));
    }

    fn cut(&mut self, pairs: Vec<(usize, usize)>, long: u64) {
        for pair in &pairs {
            *self.faults.cuts.entry(*pair).or_default() += 1;
        }
        self.lasts(long, Lasting::Cut(pairs));
    }

    fn lasts(&mut self, ms: u64, what: Lasting) {
        let id = self.next_id();
        self.faults.lasting.insert(id, what);
        let at = (self.now + ms).min(self.faults.to);
        self.at(at, Happens::Heals(id));
    }

    pub(super) fn heals(&mut self, id: u64) {
        let what = self.faults.lasting.remove(&id);
        self.trace(format_args!("heals {what:?}"));
        let faults = &mut self.faults;
        faults.changed_at = self.now;
        match what {
            Some(Lasting::Cut(pairs)) => {
                for pair in pairs {
                    if let Some(count) = faults.cuts.get_mut(&pair) {
                        *count -= 1;
                        if *count == 0 {
                            faults.cuts.remove(&pair);
                        }
                    }
                }
            }
            Some(Lasting::Loss) => faults.loss = 0,
            Some(Lasting::Delay) => {
                faults.delay = 0;
                faults.echo_until = faults.echo_until.max(self.now + HELD_UP_MS);
            }
            Some(Lasting::Late) => {
                faults.late = false;
                faults.echo_until = self.now + LATE_MS;
            }
            Some(Lasting::Disk) => faults.slow_disk = false,
            Some(Lasting::Storage) | None => {}
            Some(Lasting::Agents) => faults.slow_agents = false,
            Some(Lasting::Failures) => faults.failing_agents = false,
            Some(Lasting::Device) => faults.device = Device::Works,
            Some(Lasting::Voter) => faults.voteless = None,
        }
    }

    /// Permanently removes a node from a quiet cluster, possibly during an administrator's request.
    /// With no other faults, recovery must be fast.
    pub(super) fn lose_one(&mut self) {
        let n = self.below(self.nodes.len() as u64) as usize;
        self.gone = Some((n, self.now + RECOVERED_MS));
        if self.scenario.more == 0 && self.runs_resources(n) && self.below(2) == 0 {
            let others = self.others(n);
            let by = others[self.below(others.len() as u64) as usize];
            let standby = super::requests::leaves(n);
            self.client_write(by, standby);
        }
        let at = self.now + self.below(300);
        self.at(at, Happens::Lost(n));
    }
}
