//! Types of the coordinator: events, effects and status.

use std::sync::Arc;

use crate::cib::{Cib, Command};
use crate::clock::Mono;
use crate::graph::{Action, Graph};
use crate::terms::Delegate;
use crate::terms::{FenceAction, LeaseExpiryPolicy, NodeId, NodeName, OpKey, Term, TransitionKey};

/// The authority under which this coordinator issues commands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CommandAuthority {
    /// No authority: another node is the coordinator, or there is none.
    None,
    /// This node is the Raft leader in this term.
    Leader(Term),
    /// This node's lease has expired: it applies `no-quorum-policy` locally and sends commands only
    /// to itself.
    Alone(Term),
}

/// A node's state according to the failure detector.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerLiveness {
    /// The node is responding.
    Alive {
        /// The incarnation of its daemon.
        incarnation: u64,
    },
    /// The node has missed a few heartbeats. No irreversible action is taken yet.
    Suspect {
        /// False if the node has not been seen since this daemon started.
        heard: bool,
    },
    /// The node has been unresponsive for the loss timeout and may still be running resources.
    Silent {
        /// False if the node has not been seen since this daemon started.
        heard: bool,
    },
    /// The node's lease and stop deadline have passed.
    Expired,
}

/// How an incarnation of a node began.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Startup {
    /// The node's boot id; 0 if unknown.
    pub boot: u64,
    /// Whether there was neither a reboot nor a clean shutdown since the previous incarnation.
    pub resumed: bool,
}

/// A proven lower bound on how long a node has been without a lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimeWithoutLease {
    /// Milliseconds since the last lease renewal.
    pub unrenewed_ms: Option<u64>,
    /// The margin for clock drift and late wake-ups, which `unrenewed_ms` does not include.
    pub drift_ms: u64,
    /// Milliseconds since the run lease expired; `None` while it is valid.
    pub expired_ms: Option<u64>,
}

/// Identifies a write requested by the coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteId(pub u64);

/// An input to the coordinator.
#[derive(Debug, Clone)]
pub enum Event {
    /// The authority was gained or lost. The CIB is the latest one under that authority.
    Authority(CommandAuthority, Cib),
    /// The cluster members, by id and name, excluding vote-only nodes.
    Members(Vec<(NodeId, NodeName)>),
    /// A peer's state changed.
    Peer(NodeId, PeerLiveness),
    /// A node reported its lease-expiry policy.
    ExpiryPolicy(NodeId, LeaseExpiryPolicy),
    /// How a node's incarnation began; sent before the node is reported alive.
    Startup(NodeId, Startup),
    /// A node has not renewed its lease for this long.
    LeaseLapsed(NodeId, TimeWithoutLease),
    /// The policy engine panicked.
    PlanFailed {
        /// The request number.
        plan: u64,
        /// The panic message.
        reason: String,
    },
    /// A write was applied.
    CibChanged {
        /// The CIB before the write.
        before: Cib,
        /// The CIB after the write.
        after: Cib,
    },
    /// The policy engine returned a graph.
    Planned {
        /// The request number.
        plan: u64,
        /// The transition graph.
        graph: Box<Graph>,
    },
    /// A write requested by this coordinator finished.
    Written {
        /// The write's id.
        id: WriteId,
        /// The error, if the write failed.
        result: Result<(), String>,
    },
    /// Fencing requested by this coordinator finished.
    FencingResult {
        /// The graph action.
        key: TransitionKey,
        /// The fencing delegate, or the failure.
        result: Result<Delegate, FencingFailureReason>,
    },
    /// A node was fenced, or an operator confirmed that it is down, without a request from this
    /// coordinator.
    FencingNotice {
        /// The node.
        target: NodeName,
        /// The delegate that fenced the node or confirmed its loss.
        delegate: Delegate,
    },
    /// An action has completed without leaving an entry in the status section. Either a shutdown
    /// request was delivered, or a resource's history was deleted.
    ActionCompleted(TransitionKey),
    /// A node rejected a command, or accepted it but will not execute it. No result will be
    /// written.
    CommandRejected {
        /// The graph action.
        key: TransitionKey,
        /// The reporting node and its reason.
        reason: String,
    },
    /// CIB changes were missed, possibly including results that have since been overwritten.
    ChangesMissed,
    /// A timer expired.
    Tick,
}

/// Why fencing failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FencingFailureReason {
    /// No device can fence this node.
    NoDevice(String),
    /// All attempts failed, or their result is unknown.
    Failed(String),
}

/// A command to run one action on one node.
#[derive(Debug, Clone, PartialEq)]
pub struct ActionCommand {
    /// The term in which the command was issued.
    pub term: Term,
    /// The transition key recorded in the history.
    pub key: TransitionKey,
    /// The action, with all its parameters.
    pub action: Action,
    /// How long the executor may take, in milliseconds.
    pub timeout_ms: u64,
    /// Set if the action waits on its node until fewer than this many actions run there.
    pub queue_limit: Option<usize>,
}

/// A node-level request that does not run a resource agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeLevelAction {
    /// Shut down: all resources on the node have stopped.
    Shutdown,
    /// Delete a resource's history.
    DeleteHistory(String),
    /// Report the outcome of an operation that is recorded as pending. The coordinator that
    /// requested it may be gone, and the command may never have arrived.
    ReportOutcome(OpKey),
}

/// An output for the driver to perform.
#[derive(Debug, Clone)]
pub enum Effect {
    /// Run the policy engine.
    Plan {
        /// The request number.
        plan: u64,
        /// The input CIB.
        cib: Cib,
        /// Number that the transition will have.
        transition: i64,
    },
    /// Acknowledges an `Event::Authority`. Effects after this one were decided under the new
    /// authority, and effects before it under the previous authority.
    AuthorityAcknowledged,
    /// Sets the node's target incarnation, to which all later commands are addressed. `None` means
    /// that the node is down. Commands emitted before this effect were meant for a previous
    /// incarnation.
    TargetIncarnation(NodeId, Option<u64>),
    /// Send an action to a node. Retried until the node accepts it or is lost.
    SendCommand(NodeId, Arc<ActionCommand>),
    /// Send a node a request that is not a resource action.
    SendRequest(NodeId, TransitionKey, NodeLevelAction),
    /// Like `SendRequest`, but for a remote node, through the member that hosts its connection.
    SendRemoteRequest(NodeId, NodeName, TransitionKey, NodeLevelAction),
    /// Fence a node, or unfence it if the action is `on`.
    Fence {
        /// The graph action.
        key: TransitionKey,
        /// The term in which fencing was requested.
        term: Term,
        /// The node to fence.
        target: NodeName,
        /// The fencing action.
        action: FenceAction,
        /// The timeout, in milliseconds.
        timeout_ms: u64,
        /// `priority-fencing-delay`, in milliseconds.
        delay_ms: u64,
    },
    /// The node is responding again: cancel its fencing if the fence agent has not run yet.
    WithdrawFencing(NodeName),
    /// Transfer leadership to another node, if possible.
    HandOver,
    /// This incarnation of a node was fenced and must not get another lease.
    DenyLease(NodeId, u64),
    /// Write to the CIB.
    Write(WriteId, Command),
    /// The cluster has settled: the latest plan contains no actions.
    Settled {
        /// Number of the transition.
        transition: i64,
    },
    /// A transition completed or ended early. Used only for metrics.
    TransitionEnded {
        /// How it ended: `complete`, `aborted` or `failed`.
        result: &'static str,
        /// The duration, in milliseconds.
        took_ms: u64,
    },
    /// A message for the log and the timeline.
    Log(String),
}

impl Effect {
    /// Whether the effect acts on the cluster. If it does, it may be carried out only under the
    /// authority that was held when it was decided.
    pub fn needs_authority(&self) -> bool {
        match self {
            Self::SendCommand(..)
            | Self::SendRequest(..)
            | Self::SendRemoteRequest(..)
            | Self::Fence { .. }
            | Self::HandOver
            | Self::Write(..) => true,
            Self::AuthorityAcknowledged
            | Self::TargetIncarnation(..)
            | Self::Plan { .. }
            | Self::DenyLease(..)
            | Self::WithdrawFencing(_)
            | Self::Settled { .. }
            | Self::TransitionEnded { .. }
            | Self::Log(_) => false,
        }
    }
}

/// The coordinator's status.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CoordinatorStatus {
    /// True while a transition is being planned or executed.
    pub busy: bool,
    /// Number of the last transition.
    pub transition: i64,
    /// Time of the next scheduled recheck.
    pub recheck_at: Option<Mono>,
    /// In-flight actions, as `KEY on NODE`.
    pub in_flight: Vec<String>,
    /// Completed actions that keep being rescheduled without effect.
    pub repeating_actions: Vec<String>,
    /// The error of the last policy engine run, if it failed.
    pub plan_failure: Option<String>,
    /// The services that failures have left no node, with the time of the next attempt.
    pub retries: Vec<(String, crate::clock::Mono)>,
}
