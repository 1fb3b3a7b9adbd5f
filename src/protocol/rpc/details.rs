//! What a daemon adds to the cluster status from its own state, which Raft does not know.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Deserializer, Serialize};
use uuid::Uuid;

use crate::fencer::Record;
use crate::presence::{PeerState, Timing};
use crate::terms::NodeId;
use crate::two_node::TwoNodeStatus;

/// The local state of a daemon.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct LocalStatus {
    /// Whether it has lost quorum, and applies `no-quorum-policy` by itself.
    pub alone: bool,
    /// Its run lease.
    pub lease: Lease,
    /// The other nodes.
    pub peers: Vec<Peer>,
    /// The peers that it does not hear, and whose leases still run.
    pub unresponsive: Vec<UnresponsivePeer>,
    /// Its coordinator.
    pub coordinator: Coordinator,
    /// Its timing profile.
    pub timing: Option<Timing>,
    /// The addresses behind its closed gate.
    pub suspended: Option<Vec<String>>,
    /// Its executor.
    pub executor: Executor,
    /// What its shutdown waits for.
    pub leaving: Option<String>,
    /// How long a write to its disk has been pending.
    pub disk_busy_ms: u64,
    /// Why its disk fails.
    pub disk_error: Option<String>,
    /// The peers whose disks fail.
    pub peers_without_disk: Vec<String>,
    /// How long it has heard a majority, but no leader.
    pub leaderless_ms: u64,
    /// The free space on its disk.
    pub disk_free_mib: Option<u64>,
    /// Its watchdog, if one is configured.
    pub watchdog: Option<WatchdogStatus>,
    /// Why its settings file is invalid.
    pub settings_problem: Option<String>,
    /// Why it has refused to restore a CIB file.
    pub refused_restore: Option<String>,
    /// Is set if there are two voters and no witness.
    pub two_node: Option<TwoNodes>,
    /// Whether pair mode is on.
    pub pair_mode: bool,
    /// Whether an operator has made it the sole voter.
    pub quorum_override: bool,
    /// The cluster level.
    pub level: Levels,
    /// The nodes that vote now.
    pub voters: Option<BTreeSet<NodeId>>,
    /// Who decides each member's role.
    pub role_origins: BTreeMap<NodeId, RoleOrigin>,
    /// Its fencer.
    pub fencing: Fencing,
    /// Its release.
    pub version: String,
    /// The number of its protocol. 0.3.0 reports none.
    pub protocol: u32,
    /// Its process id.
    pub pid: Option<u32>,
}

impl LocalStatus {
    /// Whether two-node mode is on.
    pub fn is_two_node_mode(&self) -> bool {
        self.two_node.as_ref().is_some_and(|it| it.on)
    }

    /// Whether there are two voters that both run resources, and two-node mode is off.
    pub fn lacks_two_node_mode(&self) -> bool {
        self.two_node.as_ref().is_some_and(|it| !it.on)
    }

    /// Whether this member votes now. `role_votes` applies if the daemon has not said.
    pub fn votes(&self, id: NodeId, role_votes: bool) -> bool {
        self.voters
            .as_ref()
            .map_or(role_votes, |it| it.contains(&id))
    }

    /// Of a release with other fields, only the version is read, so that an upgrade can refuse it.
    pub(super) fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = serde_json::Value::deserialize(deserializer)?;
        Ok(Self::deserialize(&value).unwrap_or_else(|_| Self {
            version: value["version"].as_str().unwrap_or_default().to_owned(),
            ..Self::default()
        }))
    }
}

/// A run lease.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Lease {
    /// Whether it is held.
    pub held: bool,
    /// The time left.
    pub left_ms: u64,
    /// The number of late renewals.
    pub near_misses: u64,
    /// The longest delay of the renewing thread.
    pub longest_pause_ms: u64,
}

/// Another node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Peer {
    /// Its id.
    pub id: NodeId,
    /// Its state.
    pub state: PeerState,
    /// The age of its last heartbeat.
    pub heard_ms_ago: u64,
}

/// A node that sends no heartbeats.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct UnresponsivePeer {
    /// Its id.
    pub id: NodeId,
    /// The time until its lease ends.
    pub lease_left_ms: u64,
}

/// The state of a coordinator.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Coordinator {
    /// Whether it plans or executes a transition.
    pub busy: bool,
    /// The number of the last one.
    pub transition: i64,
    /// The actions in progress.
    pub in_flight: Vec<String>,
    /// The actions that repeat without effect.
    pub in_vain: Vec<String>,
    /// Why the policy engine has failed.
    pub plan_failure: Option<String>,
}

/// The state of an executor.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Executor {
    /// The operations in progress.
    pub running: Vec<String>,
}

/// The state of two voters.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct TwoNodes {
    /// Whether two-node mode is on.
    pub on: bool,
    /// Its state, once this node has entered it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub now: Option<TwoNodeStatus>,
    /// A description, with the next step.
    pub text: String,
}

/// The levels of a cluster.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Levels {
    /// The present one.
    pub now: u32,
    /// The highest one of this release.
    pub ours: u32,
    /// What would raise it.
    pub waits: Option<String>,
}

/// The state of a fencer.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Fencing {
    /// The operations that it knows.
    pub history: Vec<Record>,
}

/// Who decides a member's role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RoleOrigin {
    /// The cluster makes the member a voter or a learner.
    Automatic,
    /// An operator has assigned the role, and the cluster never changes it.
    Assigned,
    /// An earlier release has admitted the member, and did not record the origin. The role changes
    /// only to replace a voter after `voter-replace-after`.
    Inherited,
}

impl RoleOrigin {
    /// Returns its name in the record.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Automatic => "automatic",
            Self::Assigned => "assigned",
            Self::Inherited => "inherited",
        }
    }
}

/// The watchdog status that the guard reports.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WatchdogStatus {
    /// Device path.
    pub device: String,
    /// The identity string of the driver.
    pub identity: String,
    /// Time without a keepalive after which the machine is reset; 0 if the watchdog is not armed.
    pub timeout_ms: u64,
    /// Number of keepalives sent after more than half of the timeout.
    pub near_misses: u64,
    /// Longest interval between two keepalives.
    pub longest_gap_ms: u64,
    /// The reason why the watchdog is not armed; `None` if it is armed.
    pub why: Option<String>,
    /// A regular file stands in for the device.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_test_file: bool,
    /// The shared disks that this node polls for poison pills.
    #[serde(default)]
    pub disks: Vec<SharedDisk>,
}

/// The guard's status of a shared disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SharedDisk {
    /// Device path.
    pub device: String,
    /// The UUID in the disk's header.
    pub uuid: Option<Uuid>,
    /// Time after which the sender assumes that a poison pill has taken effect, in milliseconds; 0
    /// if not yet known.
    pub msgwait_ms: u64,
    /// Whether this node's slot on the disk was read recently.
    pub is_read: bool,
    /// The error from the last attempt to read the slot, if it failed.
    pub why: Option<String>,
}
