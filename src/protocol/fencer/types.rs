//! Devices, topology levels, records of operations, and the requests of tools.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Delegate, Reason};

pub use crate::terms::FenceAction as Action;
use crate::terms::{Disks, NodeName, RscId, Term};

/// The query name that tools use.
pub const NAME: &str = "fencer";

/// The watchdog device's agent name. No such executable exists. // rules/cluster §16.9
pub const WATCHDOG_AGENT: &str = "fence_watchdog";

/// The request's `priority-fencing-delay`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum PriorityDelay {
    /// Only the device's own delay applies.
    #[default]
    None,
    /// Added to the delay of the device.
    Add(u64),
    /// No delay at all, not even that of the device (-1).
    Disabled,
}

/// Identifies an operation by its owner, the owner's fencer incarnation and a sequence number.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OpId {
    /// The owner.
    pub owner: NodeName,
    /// Differs for every start of the owner's daemon.
    pub incarnation: u64,
    /// The sequence number.
    pub number: u64,
}

impl std::fmt::Display for OpId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}.{:x}.{}", self.owner, self.incarnation, self.number)
    }
}

/// One device of a peer that can fence the target.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Capability {
    /// The device.
    pub device: RscId,
    /// Whether the device has worked on that peer since it was registered.
    pub verified: bool,
    /// Timeout per action, including retries (`pcmk_*_timeout`).
    pub timeout_ms: BTreeMap<Action, u64>,
    /// Maximum delay per action.
    pub delay_ms: BTreeMap<Action, u64>,
    /// Whether this device must unfence the node before the node may run resources.
    pub unfences: bool,
    /// Whether the device supports `on`.
    pub supports_on: bool,
    /// `on` is run by the target itself.
    pub on_target: bool,
    /// Whether `reboot` is remapped to `off` (`pcmk_reboot_action=off`).
    pub reboot_is_off: bool,
}

/// Why fencing failed. After a timeout the node's state is unknown, so a timeout never counts as
/// success.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(remote = "Self")]
pub enum Failure {
    /// No node has a device for the target.
    #[error("no fence device can fence '{0}': configure one whose pcmk_host_list names it")]
    NoDevice(NodeName),
    /// The operation timed out, so the node's state is unknown.
    #[error("{0}")]
    TimedOut(String),
    /// An agent reported a failure.
    #[error("{0}")]
    Failed(String),
    /// An agent could not be run.
    #[error("{0}")]
    CannotRun(String),
    /// The peer's fencer did not respond.
    #[error("fencer of {0} is not reachable")]
    Unreachable(NodeName),
    /// The request came from a deposed leader.
    #[error("request has stale term {got} (current term: {newest})")]
    OldTerm {
        /// The request's term.
        got: Term,
        /// The newest term seen.
        newest: Term,
    },
    /// A secret that the device needs is missing.
    #[error("parameter '{0}' refers to a secret which is not on this node")]
    NoSecret(String),
    /// The request was withdrawn before it affected the node.
    #[error("{}", Reason::Withdrawn)]
    Withdrawn,
}

/// 0.3.0 knows a withdrawal only by its text.
impl Serialize for Failure {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Withdrawn => Self::serialize(&Self::Failed(self.to_string()), serializer),
            other => Self::serialize(other, serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Failure {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(match Self::deserialize(deserializer)? {
            Self::Failed(text) if Reason::from(text.as_str()) == Reason::Withdrawn => {
                Self::Withdrawn
            }
            other => other,
        })
    }
}

impl From<&Failure> for Reason {
    fn from(failure: &Failure) -> Self {
        match failure {
            Failure::Withdrawn => Self::Withdrawn,
            other => Self::Other(other.to_string()),
        }
    }
}

/// One entry of the history. // rules/cluster §16.11
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The operation.
    pub op: OpId,
    /// The node.
    pub target: NodeName,
    /// The requested action.
    pub action: Action,
    /// The node whose fencer owns the operation.
    pub origin: NodeName,
    /// The requester.
    pub client: String,
    /// The delegate that performed the fencing.
    pub delegate: Option<Delegate>,
    /// Completion time, as Unix time in milliseconds.
    pub completed_ms: Option<i64>,
    /// The operation's state.
    pub state: State,
    /// Why it failed.
    pub reason: Option<Reason>,
}

impl Record {
    /// Whether the operation was withdrawn before a device ran.
    pub fn is_withdrawn(&self) -> bool {
        self.reason == Some(Reason::Withdrawn)
    }
}

/// State of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum State {
    /// Peers are being queried for devices.
    Querying,
    /// A device is running.
    Executing,
    /// The node is fenced.
    Done,
    /// Fencing failed, or its result is unknown.
    Failed,
}

impl State {
    /// Returns the state name that tools display.
    pub fn as_str(self) -> &'static str {
        match self {
            State::Querying | State::Executing => "pending",
            State::Done => "success",
            State::Failed => "failed",
        }
    }
}

/// A configured fence device, with parameters as evaluated for this node.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Device {
    /// Resource id without an instance number.
    pub id: RscId,
    /// The fence agent, such as `fence_ipmilan`.
    pub agent: String,
    /// Parameters, `pcmk_*` included.
    pub params: BTreeMap<String, String>,
    /// Whether the legacy meta attribute `provides=unfencing` is set.
    pub provides_unfencing: bool,
}

/// Omits parameter values, which may be passwords.
impl std::fmt::Debug for Device {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Device")
            .field("id", &self.id)
            .field("agent", &self.agent)
            .field("params", &self.params.keys().collect::<Vec<_>>())
            .finish()
    }
}

/// An agent's capabilities, from its metadata.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FenceAgentFeatures {
    /// Names of its actions.
    pub actions: BTreeSet<String>,
    /// Has parameter `plug`.
    pub plug: bool,
    /// Has parameter `port`.
    pub port: bool,
    /// Whether the agent unfences: `on` is automatic or required.
    pub unfences: bool,
    /// Actions that the target runs itself.
    pub on_target: BTreeSet<String>,
}

/// One `fencing-level`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Level {
    /// The nodes that the level applies to.
    pub target: LevelTarget,
    /// The level's index, 1 to 9. Levels are tried in ascending order.
    pub index: u32,
    /// The devices, which must all succeed, in order.
    pub devices: Vec<RscId>,
}

/// Which nodes a level is for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LevelTarget {
    /// The node with this name.
    Node(String),
    /// Nodes whose name matches an extended regular expression.
    Pattern(String),
    /// Nodes with this permanent attribute.
    Attribute(String, String),
}

/// One call of a fence agent.
#[derive(Clone, PartialEq, Eq)]
pub struct AgentRun {
    /// The fence agent, such as `fence_ipmilan`.
    pub agent: String,
    /// The device, for messages.
    pub device: RscId,
    /// The action name passed to the agent.
    pub action: String,
    /// `NAME=VALUE` lines.
    pub input: Vec<(String, String)>,
    /// The timeout, in milliseconds.
    pub timeout_ms: u64,
    /// The node to fence, if the action fences one.
    pub target: Option<Target>,
}

/// Omits input values, which may be passwords.
impl std::fmt::Debug for AgentRun {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let names: Vec<&str> = self.input.iter().map(|(name, _)| name.as_str()).collect();
        f.debug_struct("AgentRun")
            .field("agent", &self.agent)
            .field("device", &self.device)
            .field("action", &self.action)
            .field("names", &names)
            .field("timeout_ms", &self.timeout_ms)
            .finish()
    }
}

/// A node to be fenced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    /// The node's name.
    pub node: NodeName,
    /// The incarnation that reported `disks`.
    pub life: u64,
    /// The shared disks on which the node watches its SBD slot.
    pub disks: Disks,
}

/// A request from a tool, encoded as JSON.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FencerToolRequest {
    /// Fence a node and return the result. The daemon handles this request and waits for
    /// completion.
    Fence {
        /// The node.
        target: NodeName,
        /// The fencing action.
        action: Action,
        /// The timeout per device.
        timeout_ms: u64,
        /// Delay before the first device.
        delay: PriorityDelay,
        /// Skip the request if the same action succeeded within this time.
        tolerance_ms: u64,
        /// The requester.
        client: String,
    },
    /// List the devices that this node may use.
    Registered,
    /// List the local devices that can fence a node, with a timeout.
    Able(NodeName, u64),
    /// List a device's targets, with a timeout.
    Targets(RscId, u64),
    /// Check that a device works, with a timeout.
    Status(RscId, u64),
    /// Register a device that is not in the configuration. The registration lasts until the daemon
    /// exits.
    Register(Device),
    /// Remove a manually registered device.
    Deregister(RscId),
    /// Register a level that is not in the configuration. The registration lasts until the daemon
    /// exits.
    Level(Level),
    /// Remove a level, or all levels for this target if the index is 0.
    Unlevel(LevelTarget, u32),
    /// Return the fencing history.
    History {
        /// Whether to collect the history from the other nodes first.
        gather: bool,
    },
    /// Clear the history of one target, or of all, on every node.
    Cleanup(Option<NodeName>),
}

/// The reply to a tool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The request succeeded.
    Done,
    /// Device or node names.
    Names(Vec<String>),
    /// The history.
    History(Vec<Record>),
    /// The device does not exist on this node.
    NoDevice(RscId),
    /// The request failed.
    Failed(Failure),
}
