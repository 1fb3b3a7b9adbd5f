//! Types and protocol of the fencer. The fencer that receives a [`Request`] owns the operation. It
//! queries its peers for capable devices ([`Message::Query`]) and has one of them run a device
//! ([`Message::Run`]). Every operation ends with one [`OperationUpdate`], which all fencers store.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use crate::terms::FenceAction as Action;
use crate::terms::{Disks, NodeName, RscId, Term};

/// A request to the local fencer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Fence or unfence a node. The result is [`Effect::Done`] with the same request.
    Fence(Request),
    /// An operator confirms that the node is down.
    Confirm {
        /// The node.
        target: NodeName,
        /// The confirming client.
        client: String,
    },
    /// Start, stop or monitor a device for the local executor. The result is
    /// [`Effect::DeviceDone`].
    Device(DeviceCall),
}

/// A request to fence a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// The coordinator's term; stale terms are rejected. `None` for an operator's request.
    pub term: Option<Term>,
    /// The node.
    pub target: NodeName,
    /// The fencing action.
    pub action: Action,
    /// The timeout per device.
    pub timeout_ms: u64,
    /// Delay before the first device.
    pub delay: PriorityDelay,
    /// The requester: the coordinator or an operator's tool.
    pub client: String,
    /// Whether the target may fence itself if no other node can.
    pub allow_self: bool,
    /// Returned with the result. The coordinator uses the transition key.
    pub tag: String,
    /// Skip the request if the same action succeeded on the node within this time. A value of 0
    /// disables skipping.
    #[serde(default)]
    pub tolerance_ms: u64,
}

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

/// Identifies a request between fencers. Each incarnation of the owner uses its own range.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PeerRequestId(pub u64);

/// A fencer incarnation. A new incarnation begins when the daemon starts and when the node loses
/// its run lease. A fencer's response to a device query is valid only within the incarnation that
/// sent it. Each request to run a device names that incarnation. The fencer rejects the request if
/// its incarnation has changed since, so a delayed request cannot run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencerIncarnation(pub u64);

impl FencerIncarnation {
    /// Returns the next incarnation.
    pub fn next(self) -> Self {
        Self(self.0.wrapping_add(1))
    }
}

/// A message between fencers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Query for capable devices.
    Query(DeviceQuery),
    /// Request to run a device.
    Run(DeviceRunRequest),
    /// Response to a query or run request.
    Answer(PeerRequestId, FencerResponse),
    /// An operation started or finished.
    Notice(OperationUpdate),
    /// A fencer's full history, sent to a peer that joined or rejoined.
    History(Vec<Record>),
    /// Request for the full history.
    Want,
    /// Clear the history of one node, or of all nodes.
    Cleanup(Option<NodeName>),
}

/// A query for the devices that can perform an action on a target.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceQuery {
    /// The request id.
    pub ask: PeerRequestId,
    /// Term of the operation.
    pub term: Option<Term>,
    /// The node to fence.
    pub target: NodeName,
    /// The fencing action.
    pub action: Action,
    /// The requested timeout.
    pub timeout_ms: u64,
}

/// A request to run a device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceRunRequest {
    /// The request id.
    pub ask: PeerRequestId,
    /// Term of the operation. A fencer that knows a newer term rejects the request.
    pub term: Option<Term>,
    /// The incarnation in which the receiving fencer offered the device.
    pub life: FencerIncarnation,
    /// The operation.
    pub op: OpId,
    /// The device.
    pub device: RscId,
    /// The node to fence.
    pub target: NodeName,
    /// The fencing action.
    pub action: Action,
    /// The requested timeout.
    pub timeout_ms: u64,
    /// Requested delay.
    pub delay: PriorityDelay,
}

/// A response between fencers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum FencerResponse {
    /// The capable devices, and the fencer incarnation that offers them.
    Capable(FencerIncarnation, Vec<Capability>),
    /// The result of running the device.
    Ran(Result<(), Failure>),
    /// The request came from a deposed leader.
    OldTerm(Term),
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
}

/// The failure reason of a withdrawn operation. It is a string because older peers could not decode
/// a new [`Failure`] variant.
const WITHDRAWN_REASON: &str = "the fencing request was withdrawn before a device ran";

impl Failure {
    pub(super) fn withdrawn() -> Self {
        Self::Failed(WITHDRAWN_REASON.to_owned())
    }

    /// Whether the operation was cancelled by [`Event::Withdraw`] before it affected the node.
    pub fn is_withdrawn(&self) -> bool {
        matches!(self, Self::Failed(text) if text == WITHDRAWN_REASON)
    }
}

/// The result of an operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// The delegate: a node, or `a human` for a manual confirmation.
    pub delegate: Option<String>,
    /// Success, or the failure.
    pub result: Result<(), Failure>,
}

/// An operation update sent to all fencers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationUpdate {
    /// The operation's history record.
    pub record: Record,
    /// If set, cancels the operation's [`DeviceRunRequest`] that has this request id. Peers of
    /// older releases ignore the field and finish the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cancel: Option<PeerRequestId>,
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
    pub delegate: Option<String>,
    /// Completion time, as Unix time in milliseconds.
    pub completed_ms: Option<i64>,
    /// The operation's state.
    pub state: State,
    /// Why it failed.
    pub reason: Option<String>,
}

impl Record {
    pub(super) fn is_withdrawn(&self) -> bool {
        self.reason.as_deref() == Some(WITHDRAWN_REASON)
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

/// Start, stop or monitor of a device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceCall {
    /// Returned with the result.
    pub call: u64,
    /// The device.
    pub device: Device,
    /// The requested action.
    pub verb: DeviceVerb,
    /// The timeout, in milliseconds.
    pub timeout_ms: u64,
}

/// A resource action on a device.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeviceVerb {
    /// Register, then monitor.
    Start,
    /// Unregister.
    Stop,
    /// Check that the device works.
    Monitor,
    /// Check whether the device is started on this node.
    Probe,
}

/// Identifies an agent run within this fencer instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RunId(pub u64);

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

/// Identifies an outstanding tool request.
pub type Ticket = u64;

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

/// An input to the fencer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A command arrived.
    Command(Box<Command>),
    /// A tool request, answered by [`Effect::Reply`].
    Asked(Ticket, FencerToolRequest),
    /// Devices and levels of the configuration changed.
    Configured {
        /// Devices that this node may use.
        devices: Vec<Device>,
        /// Topology.
        levels: Vec<Level>,
        /// Permanent node attributes, for levels that select by attribute.
        node_attributes: BTreeMap<NodeName, BTreeMap<String, String>>,
        /// For each node with a watchdog, the maximum time from becoming unresponsive to being
        /// reset, in milliseconds.
        watchdogs: BTreeMap<NodeName, u64>,
        /// Each node's incarnation, and the shared disks on which that incarnation watches its SBD
        /// slot.
        slots: BTreeMap<NodeName, (u64, Disks)>,
    },
    /// The reachable fencers, including this one.
    Peers(BTreeSet<NodeName>),
    /// A newer term was seen.
    TermSeen(Term),
    /// This node lost its run lease, so its earlier responses to device queries are no longer
    /// valid.
    LeaseLost,
    /// Asks the local power devices whether a suspected node is off; see [`Effect::PoweredOff`].
    /// May be sent at any rate: the fencer starts at most one query per second for each node.
    QueryPower(NodeName),
    /// The node is responding again: cancel the coordinator's operations against it. An agent that
    /// is already running finishes and its result is reported, but the agent is not retried. An
    /// operation continues if a device in its current topology level has already acted; that level
    /// is then completed. It also continues if another client is waiting for it.
    Withdraw(NodeName),
    /// A node has a new incarnation, which the operations in progress may not end.
    #[doc(hidden)]
    Restarted(NodeName),
    /// The nodes whose run lease is still being renewed. They feed their watchdog, so watchdog
    /// fencing does not succeed for them.
    Renewing(BTreeSet<NodeName>),
    /// A message from another fencer.
    Message(NodeName, Message),
    /// A fencer cannot be reached: all requests to it fail.
    Unreachable(NodeName),
    /// This message to a fencer could not be delivered.
    #[doc(hidden)]
    Undelivered(NodeName, Message),
    /// An agent run finished.
    Ended {
        /// The run.
        run: RunId,
        /// The exit code, or the failure.
        result: Result<i32, Failure>,
        /// Standard output.
        output: String,
    },
    /// Metadata was read, or reading it failed.
    Features(String, Option<FenceAgentFeatures>),
    /// A timer expired.
    Tick,
}

/// An output for the driver to perform or forward.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Run a fence agent. The result returns as [`Event::Ended`].
    Run(RunId, AgentRun),
    /// Kill a running agent whose result is no longer needed.
    Kill(RunId),
    /// The power devices report this node as off. The report is a reason to fence the node now, but
    /// it does not prove that the node is down.
    PoweredOff(NodeName),
    /// Read the metadata of an agent.
    ReadFeatures(String),
    /// Send a message to another fencer.
    Send(NodeName, Message),
    /// An operation requested on this node has finished. Used by the coordinator and for the status
    /// section.
    Done(Request, OpId, Outcome),
    /// An operation of any owner has finished. Used for alerts and status.
    Ended(Record),
    /// A device call finished, with the result for the executor.
    DeviceDone {
        /// The call.
        call: u64,
        /// Exit code 0, 1, 5 or 7, or the failure.
        result: Result<i32, Failure>,
    },
    /// Reply to a tool.
    Reply(Ticket, Reply),
    /// The history changed.
    Changed,
    /// This node was told to fence itself.
    Panic(String),
}
