//! Types of the node state machine.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::stop_plan::StopPlan;
use super::stop_rules::{LocalIsolation, LocalResources, StopRules};
use crate::attributes;
use crate::cib::{Cib, Command};
use crate::clock::Mono;
use crate::coordinator::{self, WriteId};
use crate::executor;
use crate::fencer;
use crate::policy;
use crate::presence;
use crate::raft::{Leadership, PeerLoss, TwoNodePhase, TwoNodeRequest};
use crate::terms::{Disks, NodeId, NodeName, Term, TransitionKey};

/// Settings that are fixed while the daemon runs.
#[derive(Debug, Clone)]
pub struct Settings {
    /// This node.
    pub me: NodeId,
    /// This node's name.
    pub name: NodeName,
    /// Whether this node runs resources. False for a witness.
    pub runs_resources: bool,
    /// Lease lengths and the timeouts derived from them.
    pub timing: presence::Timing,
    /// Whether the guard may reset the host through sysrq.
    pub has_sysrq: bool,
}

/// A snapshot of the other components at the start of a step. A component's effects may be older
/// than this snapshot, because they arrive through that component's own queue.
#[derive(Debug, Clone)]
pub struct Now {
    /// Monotonic time.
    pub mono: Mono,
    /// Unix time in seconds.
    pub wall_s: i64,
    /// Seconds that local time is ahead of UTC.
    pub utc_offset_s: i32,
    /// The replicated CIB as applied on this node.
    pub cib: Cib,
    /// The log index of its latest change.
    pub index: u64,
    /// The lease and failure detector state.
    pub presence: presence::LeaseSnapshot,
    /// The phase in two-node mode; `None` in other clusters.
    pub two_node: Option<TwoNodePhase>,
    /// Two-node mode: the peer loss that made this node the sole voter.
    pub lost_peer: Option<PeerLoss>,
}

/// A node of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// The node's id.
    pub id: NodeId,
    /// The node's name.
    pub name: NodeName,
    /// Whether the node runs resources. False for a witness.
    pub runs_resources: bool,
}

impl Now {
    /// Returns the policy engine's input settings.
    pub(super) fn policy_input(&self) -> policy::Input {
        policy::Input {
            causes: false,
            utc_offset_s: self.utc_offset_s,
            ..policy::Input::at(self.wall_s)
        }
    }
}

/// An input to the node state machine.
#[derive(Debug, Clone)]
pub enum Event {
    /// The daemon has started and knows the members and the leader.
    Started,
    /// The membership changed.
    Members(Vec<Member>),
    /// The leadership and the voter sets. There is normally one set. During joint consensus there
    /// are two, and a majority of each is required.
    Leadership(Leadership, Vec<BTreeSet<NodeId>>),
    /// This node leads in this term and has applied all earlier entries.
    CaughtUp(Term),
    /// The newest term known on this node.
    TermSeen(Term),
    /// The replicated CIB changed: the log index and the new CIB.
    CibChanged(u64, Cib),
    /// Changes of the replicated CIB were missed.
    ChangesMissed,
    /// An effect of the lease module.
    Presence(presence::Effect),
    /// An effect of the coordinator.
    Coordinator(coordinator::Effect),
    /// A coordinator write finished.
    Written(WriteId, Result<(), String>),
    /// The reports of one executor step.
    Reports(Vec<executor::Report>),
    /// Fencing requested on this node has finished.
    FencingResult(fencer::Request, fencer::Outcome),
    /// A fencing operation finished on any node.
    FencingNotice(fencer::Record),
    /// The fencing history has changed.
    FencingHistory(Arc<Vec<fencer::Record>>),
    /// A power device reports a suspected node as off.
    PoweredOff(NodeName),
    /// The resources that may run on this node have changed.
    LocalResources(LocalResources),
    /// What the gate can do for those resources has changed.
    LocalIsolation(LocalIsolation),
    /// The guard keeps these resources cut off until they have stopped.
    CutOff(std::collections::BTreeSet<crate::terms::RscId>),
    /// Two-node mode: a request from Raft.
    TwoNodeRequest {
        /// The request.
        request: TwoNodeRequest,
        /// The time since the peer's loss timeout ended.
        overdue_ms: u64,
        /// The state of this node's interfaces.
        link: super::two_node::ClusterLink,
    },
    /// Two-node mode: the peer whose fencing is pending is responding again.
    PeerReturned,
    /// Two-node mode: how often the peer has restarted. Sent on each tick, and before each
    /// [`Event::TwoNodeRequest`].
    PeerRestarts(NodeId, u64),
    /// A write requested by the attribute manager.
    Attributes(attributes::WriteId, Command),
    /// All attribute writes that agents have made without quorum, and that are not committed yet.
    IsolatedWrites(Vec<crate::cib::Command>),
    /// This node's watchdog timeout (0 if it has none), and the shared disks on which it watches
    /// its SBD slot.
    WatchdogStatus(u64, Disks),
    /// Whether the guard's address gate works.
    GateStatus(bool),
    /// The daemon will restart once it gets [`Effect::MayReload`].
    Reloading,
    /// This node is shutting down and the cluster does not respond. The node must stop its
    /// resources itself.
    ShutDownLocally,
    /// The periodic timer expired.
    Tick {
        /// Whether any resource is or may be running here.
        active: bool,
        /// Whether the executor or the coordinator is busy.
        busy: bool,
    },
}

/// An output for the driver. Effects must be performed in order.
#[derive(Debug, Clone)]
pub enum Effect {
    /// An event for the local coordinator.
    Coordinator(coordinator::Event),
    /// An event for the local executor.
    Executor(executor::Event),
    /// An event for the local fencer.
    Fencer(fencer::Event),
    /// An event for the lease module.
    Presence(presence::Event),
    /// An event for the attribute manager.
    Attributes(attributes::Event),
    /// A lease update for the guard.
    Guard(Lease),
    /// The stop plan for the guard process, and the stop rules. The rules apply to the ownership
    /// claims of resources that start from now on.
    StopPlan(Arc<StopPlan>, Arc<StopRules>),
    /// Two-node mode: how long the peer may be unresponsive before it is fenced, in milliseconds.
    LossTimeout(u64),
    /// Transfer leadership to another node, if possible.
    HandOver,
    /// Notifies the remote node connections of a newer term.
    TermForRemotes(Term),
    /// Sets whether commands from other nodes are accepted.
    AcceptCommands(bool),
    /// Sets the given node's target incarnation, to which all later commands are addressed. `None`
    /// means that the node is down.
    TargetIncarnation(NodeId, Option<u64>),
    /// A command for another member, or for a remote node connected to that member. Retried until
    /// accepted.
    SendCommand {
        /// The member.
        to: NodeId,
        /// The remote node, if the command is for one.
        remote: Option<NodeName>,
        /// The coordinator's term.
        term: Term,
        /// The command.
        command: executor::Command,
    },
    /// A command for a remote node connected to this node.
    SendToRemote(NodeName, executor::Command),
    /// Allow another member to shut down: all its resources have stopped.
    ApproveShutdown(NodeId, Term),
    /// This node may shut down.
    MayExit,
    /// This node's leases outlast a restart of the daemon.
    MayReload,
    /// Tell the coordinator that an action will not be executed. A node without quorum tells its
    /// own coordinator. Sent after a delay, because the coordinator may reissue the same command
    /// and must not do so in a tight loop.
    NotExecuted {
        /// The action.
        key: TransitionKey,
        /// The reason.
        why: String,
        /// Whether this node acts without quorum.
        alone: bool,
    },
    /// Write through Raft. If a term is given, the write may happen only in that term. The result
    /// returns as [`Event::Written`].
    Write(WriteId, Option<Term>, Command),
    /// Write through Raft for the attribute manager.
    WriteAttributes(attributes::WriteId, Command),
    /// Write these reports through Raft for this incarnation, retrying until they are committed.
    WriteReports(Option<u64>, Vec<executor::Report>),
    /// This node has lost quorum: drop the reports waiting for Raft, and let other members take
    /// over its remote node connections.
    QuorumLost,
    /// Wait until all entries from before this term are applied locally. The result returns as
    /// [`Event::CaughtUp`].
    CatchUp(Term),
    /// Fencing that Raft requested has finished: the request number, the result, and whether it was
    /// confirmed manually.
    PeerFenced(u64, Result<String, String>, bool),
    /// The overlay that clients of this node see while it has no quorum; `None` when it uses the
    /// replicated CIB.
    Overlay(Option<Cib>),
    /// The configuration changed.
    ConfigChanged(Cib),
    /// The CIB as this node sees it changed.
    VisibleCibChanged(Cib),
    /// A log message.
    Log(tracing::Level, String),
}

/// The lease as sent to the guard process: when the lease expires, and what the guard does on
/// expiry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// End of the run lease, in milliseconds since boot; 0 if this daemon has never held a lease.
    pub until: u64,
    /// The deadline by which all resources must be stopped.
    pub stop_by: u64,
    /// Whether resources keep running without quorum (`ignore`, `freeze`, maintenance).
    pub keep: bool,
    /// The last time at which a majority is known to have received a heartbeat from this node, in
    /// milliseconds since boot.
    #[serde(default)]
    pub heard: u64,
}
