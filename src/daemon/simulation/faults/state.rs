//! The kinds of faults, and those that are active.

use std::collections::BTreeMap;

use crate::simulation::fencing::FenceDeviceBehavior;

/// The mix of faults in a burst.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Deserialize)]
pub(in crate::simulation) enum FaultMix {
    /// All fault classes are about equally likely.
    #[default]
    Anything,
    /// Leaders crash, and voters crash during elections. Machines reboot within about a second.
    Elections,
    /// Nodes are fenced by unreliable devices while messages are delayed.
    Fencing,
    /// Messages are delayed, duplicated, or delivered to a later incarnation of their target.
    Late,
    /// Interruptions that are shorter than the loss timeout, one at a time.
    Harmless,
    /// One fault at a time, each lasting about as long as one of the cluster's timeouts.
    Timeouts,
    /// One fault at a time, each lasting until the node's services can have been recovered. Its
    /// daemon may be restarted as the fault begins.
    Outages,
    /// The operator changes voters, and leaders fail during the changes.
    Voters,
}

#[derive(Debug)]
pub(super) enum OngoingFault {
    Cut(Vec<(usize, usize)>),
    Loss,
    Delay,
    Late,
    Disk,
    Storage,
    Agents,
    Failures,
    Device,
    SharedDisk(usize),
}

/// A kind of fault, without its target node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Deserialize)]
pub(in crate::simulation) enum Fault {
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
    /// The operator takes a node's vote away until the end of the burst.
    Voter,
    /// The whole machine hangs, with its guard.
    Freeze,
    /// The leader purges its log, so that lagging nodes need a snapshot.
    Compaction,
}

/// The currently active faults.
#[derive(Debug, Default)]
pub(in crate::simulation) struct Faults {
    /// Start and end of the current burst.
    pub(in crate::simulation) from: u64,
    pub(in crate::simulation) to: u64,
    pub(in crate::simulation) mix: FaultMix,
    /// Number of faults that block each directed link.
    pub(in crate::simulation) cuts: BTreeMap<(usize, usize), u32>,
    pub(in crate::simulation) loss: u64,
    pub(in crate::simulation) delay: u64,
    /// Whether messages are duplicated seconds later.
    pub(in crate::simulation) late: bool,
    /// Until this time delayed messages may still arrive, even over cut links.
    pub(in crate::simulation) delayed_until: u64,
    pub(in crate::simulation) slow_disk: bool,
    /// No disk write completes before this time.
    pub(in crate::simulation) stalled_until: u64,
    pub(in crate::simulation) slow_agents: bool,
    pub(in crate::simulation) failing_agents: bool,
    pub(in crate::simulation) device: FenceDeviceBehavior,
    /// When the fence device finishes its current request.
    pub(in crate::simulation) device_busy_until: u64,
    /// Number of faults that keep each node from reaching the shared disk.
    pub(in crate::simulation) without_shared_disk: BTreeMap<usize, u32>,
    pub(super) ongoing: BTreeMap<u64, OngoingFault>,
    /// When a fault last began or ended.
    pub(in crate::simulation) changed_at: u64,
}

impl Faults {
    /// Whether the network has no loss, delay or duplication.
    pub(in crate::simulation) fn is_network_healthy(&self, now: u64) -> bool {
        self.loss == 0 && self.delay == 0 && !self.late && now >= self.delayed_until
    }

    /// Whether clients and faults are active at this time.
    pub(in crate::simulation) fn is_busy(&self, now: u64) -> bool {
        (self.from..self.to).contains(&now)
    }
}
