//! Types and protocol of the fencer. The fencer that receives a [`Request`] owns the operation. It
//! queries its peers for capable devices ([`Message::Query`]) and has one of them run a device
//! ([`Message::Run`]). Every operation ends with one [`OperationUpdate`], which all fencers store.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::log::LogWrite;
pub use crate::terms::FenceAction as Action;
use crate::terms::{Disks, NodeName, RscId, Term};
use systole_protocol::fencer::Delegate;
pub use systole_protocol::fencer::{
    AgentRun, Capability, Device, Failure, FenceAgentFeatures, FencerToolRequest, Level,
    LevelTarget, OpId, PriorityDelay, Record, Reply, State, Target,
};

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

/// The result of an operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// Who has fenced the node.
    pub delegate: Option<Delegate>,
    /// Success, or the failure.
    pub result: Result<(), Failure>,
}

impl Outcome {
    pub(super) fn failure(failure: Failure) -> Self {
        Self {
            delegate: None,
            result: Err(failure),
        }
    }

    /// Whether an operator's confirmation has ended the operation.
    pub fn is_manual_confirmation(&self) -> bool {
        self.delegate == Some(Delegate::Operator)
    }
}

/// An operation update sent to all fencers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationUpdate {
    /// The operation's history record.
    pub record: Record,
    /// If set, cancels the operation's [`DeviceRunRequest`] that has this request id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cancel: Option<PeerRequestId>,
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

/// Identifies an outstanding tool request.
pub type Ticket = u64;

/// An input to the fencer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A command arrived.
    Command(Box<Command>),
    /// A tool request, answered by [`Effect::Reply`].
    ToolRequest(Ticket, FencerToolRequest),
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
    TargetRestarted(NodeName),
    /// The nodes whose run lease is still being renewed. They feed their watchdog, so watchdog
    /// fencing does not succeed for them.
    Renewing(BTreeSet<NodeName>),
    /// A message from another fencer.
    Message(NodeName, Message),
    /// A fencer cannot be reached: all requests to it fail.
    Unreachable(NodeName),
    /// This message to a fencer could not be delivered.
    Undelivered(NodeName, Message),
    /// An agent run finished.
    AgentExited {
        /// The run.
        run: RunId,
        /// The exit code, or the failure.
        result: Result<i32, Failure>,
        /// Standard output.
        output: String,
    },
    /// Metadata was read, or reading it failed.
    FeaturesRead(String, Option<FenceAgentFeatures>),
    /// The log has accepted or refused an [`Effect::Write`].
    Written(LogWrite, bool),
    /// A timer expired.
    Tick,
}

/// An output for the driver to perform or forward.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Run a fence agent. The result returns as [`Event::AgentExited`].
    Run(RunId, AgentRun),
    /// Kill a running agent whose result is no longer needed.
    Kill(RunId),
    /// The power devices report this node as off. The report is a reason to fence the node now, but
    /// it does not prove that the node is down.
    PoweredOff(NodeName),
    /// Read the metadata of an agent.
    ReadFeatures(String),
    /// Write to the log until it has decided. The result returns as [`Event::Written`].
    Write(LogWrite),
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
    HistoryChanged,
    /// This node was told to fence itself.
    SelfFence(String),
}
