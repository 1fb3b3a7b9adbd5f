//! Types of the executor. An [`OperationCommand`] is self-contained: agent, parameters, timeout,
//! expected result and requesting action. Its result is an [`Execution`], which the daemon writes
//! to the status section.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::clock::Mono;
use crate::graph;
use crate::terms::{
    AgentName, ExecStatus, NodeName, OcfExit, OpKey, RscId, Term, TransitionKey, Verb,
};
use systole_protocol::executor::types::parameter_names;
pub use systole_protocol::executor::{Invocation, Metadata, Outcome, Parameter};

/// A request to the executor. Commands with a term older than the newest one seen are rejected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Run a one-time or recurring operation.
    Execute(OperationCommand),
    /// Cancel a recurring or queued operation.
    Cancel {
        /// The coordinator's term.
        term: Term,
        /// The operation.
        op: OpKey,
        /// The requesting action.
        key: TransitionKey,
    },
    /// Report the outcome of an operation that the CIB records as pending here. If the executor is
    /// not working on the operation, it corrects the CIB.
    Account {
        /// The coordinator's term.
        term: Term,
        /// The operation.
        op: OpKey,
        /// The action that originally requested the operation.
        key: TransitionKey,
    },
    /// Clear a resource's state and delete its history.
    Forget {
        /// The coordinator's term.
        term: Term,
        /// The resource id used in the history.
        rsc: RscId,
        /// The requesting action.
        key: TransitionKey,
    },
}

impl Command {
    /// Returns the key of the requesting action.
    pub fn key(&self) -> &TransitionKey {
        match self {
            Self::Execute(command) => &command.key,
            Self::Cancel { key, .. } | Self::Forget { key, .. } | Self::Account { key, .. } => key,
        }
    }
}

/// An operation to run on this node.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationCommand {
    /// The term of the issuing coordinator.
    pub term: Term,
    /// The requesting action, with its expected exit code.
    pub key: TransitionKey,
    /// Resource (by its history id), task and interval.
    pub op: OpKey,
    /// The agent.
    pub agent: AgentName,
    /// Name of this node.
    pub node: NodeName,
    /// Feature set of the coordinator.
    pub feature_set: String,
    /// Agent parameters from the graph, including `CRM_meta_*`.
    pub params: Vec<(String, String)>,
    /// How the pending entry is written.
    pub pending: PendingWriteMode,
    /// For a stop during node shutdown: the time at which the resource was locked to this node.
    pub shutdown_lock: Option<i64>,
    /// Set if the operation waits on its node until fewer than this many operations run there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue_limit: Option<usize>,
}

/// Omits parameter values, which may be passwords.
impl fmt::Debug for OperationCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Order")
            .field("term", &self.term)
            .field("key", &self.key)
            .field("op", &self.op)
            .field("agent", &self.agent)
            .field("pending", &self.pending)
            .field("params", &parameter_names(&self.params))
            .finish()
    }
}

/// How an operation's pending entry is written. The entry must be on disk on a majority before the
/// agent runs. A new coordinator knows only the CIB, so without the entry it would start the
/// resource a second time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PendingWriteMode {
    /// The coordinator wrote the entry before sending the command.
    Written,
    /// The executor reports the entry and waits for [`Event::PendingWritten`]. A stop does not
    /// wait, because it cannot activate a resource.
    Report,
    /// The operation is not recorded as pending.
    None,
}

impl OperationCommand {
    /// Builds the command for a graph action, or returns `None` if the action runs no agent.
    pub fn from_action(
        term: Term,
        key: TransitionKey,
        action: &graph::Action,
        pending: PendingWriteMode,
    ) -> Option<Self> {
        let (op, rsc, node) = (action.op()?, action.rsc.as_ref()?, action.node.as_ref()?);
        let params = action
            .attributes
            .iter()
            .chain(&action.params)
            .map(|(name, value)| (name.to_string(), value.to_string()))
            .collect();
        Some(Self {
            term,
            key,
            op,
            agent: AgentName::new(&rsc.class, rsc.provider.as_deref(), &rsc.kind),
            node: node.name.clone(),
            feature_set: action
                .attribute("crm_feature_set")
                .unwrap_or_default()
                .to_owned(),
            params,
            pending,
            shutdown_lock: action.shutdown_lock,
            queue_limit: None,
        })
    }

    /// Returns a parameter by its full name.
    pub fn param(&self, name: &str) -> Option<&str> {
        self.params
            .iter()
            .find(|(param_name, _)| param_name == name)
            .map(|(_, value)| value.as_str())
    }

    /// Returns a meta attribute: `meta("timeout")` is the parameter `CRM_meta_timeout`.
    pub fn meta(&self, name: &str) -> Option<&str> {
        self.params
            .iter()
            .find(|(param_name, _)| param_name.strip_prefix("CRM_meta_") == Some(name))
            .map(|(_, value)| value.as_str())
    }

    fn meta_ms(&self, name: &str) -> Option<u64> {
        self.meta(name).and_then(|text| text.parse().ok())
    }

    /// Returns the timeout of one run.
    pub fn timeout_ms(&self) -> u64 {
        self.meta_ms("timeout")
            .filter(|ms| *ms > 0)
            .unwrap_or(DEFAULT_TIMEOUT_MS)
    }

    /// Returns the delay before the first run.
    pub fn start_delay_ms(&self) -> u64 {
        self.meta_ms("start_delay").unwrap_or(0)
    }

    /// Whether the operation is recurring.
    pub fn recurring(&self) -> bool {
        self.op.interval_ms > 0
    }

    /// Whether its result is written to the history. // rules/cluster §9.3
    pub fn recordable(&self) -> bool {
        self.op.task.is_recorded()
    }

    /// Whether the operation changes the resource's state, unlike `monitor` and `notify`.
    /// // rules/cluster §14.1
    pub fn changes_state(&self) -> bool {
        !self.recurring()
            && match self.op.task {
                Verb::Monitor | Verb::Notify | Verb::MetaData => false,
                Verb::Start
                | Verb::Stop
                | Verb::Promote
                | Verb::Demote
                | Verb::MigrateTo
                | Verb::MigrateFrom
                | Verb::Reload
                | Verb::ReloadAgent
                | Verb::Cancel
                | Verb::Delete
                | Verb::Other(_) => true,
            }
    }
}

/// Timeout of an operation that specifies none.
const DEFAULT_TIMEOUT_MS: u64 = 20_000;

/// The stop of a resource that the gate has cut off.
#[derive(Debug, Clone, PartialEq, Eq)]
#[doc(hidden)]
pub struct OrderedStop {
    pub(crate) rsc: RscId,
    /// The resources whose stops it waits for, if they have begun.
    pub(crate) after: Vec<RscId>,
    pub(crate) commands: Vec<OperationCommand>,
    /// Whether the guard has confirmed that the gate stays closed until it has stopped.
    pub(crate) is_final: bool,
}

/// An input to the executor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// A command arrived.
    Command(Box<Command>),
    /// A newer term was seen, for example in a vote request. Older commands are rejected from now
    /// on.
    TermSeen(Term),
    /// The pending entry of this call has been written to disk on a majority. On a node without
    /// quorum, it has been written to the node's local CIB (the overlay) instead.
    PendingWritten(i64),
    /// The pending entry of this call could not be written: the operation must not run.
    PendingLost(i64),
    /// An agent run finished.
    Ended(RunId, Outcome),
    /// Metadata was read, or reading it failed.
    Metadata(AgentName, Option<Arc<Metadata>>),
    /// The expiry time of the lease. This node may start resources until that time.
    Lease(Mono),
    /// The node now acts without quorum. Its local CIB may lack recent results, so the executor
    /// reports all known results again. It also drops the queued commands that need a lease.
    QuorumLost,
    /// This node is shutting down and rejects further starts.
    Leaving,
    /// The stop deadline of a node without quorum has passed: kill all resource processes and drop
    /// recurring operations.
    KillAll,
    /// The short lease of these IP addresses has expired. Stop them without waiting for a
    /// coordinator's command, and report the results.
    StopNow(Vec<RscId>),
    /// Queues these stops without a coordinator's command, and reports the results.
    #[doc(hidden)]
    StopInOrder(Vec<OrderedStop>),
    /// The gate has closed on these IP addresses. They stay configured, but all are stopped before
    /// one is probed or started: the coordinator has then given them up.
    #[doc(hidden)]
    Suspend(Vec<RscId>),
    /// The suspended addresses answer again.
    #[doc(hidden)]
    Resume,
    /// Like [`Event::StopNow`] for the suspended addresses.
    #[doc(hidden)]
    StopSuspended,
    /// The lease has expired: kill running operations that activate these resources. The ids have
    /// no instance number.
    Interrupt(Vec<RscId>),
    /// Report all known results, which the coordinator may have missed.
    ReportAll,
    /// A resource's state is known to have changed: run its recurring operations now.
    MonitorNow(RscId),
    /// How long a silent node is tolerated, in milliseconds. So is an address without a carrier.
    LossTimeout(u64),
    /// The addresses for which a lost carrier is a failure at once.
    IndependentAddresses(std::collections::BTreeSet<RscId>),
    /// A timer expired.
    Tick,
}

/// An output for the driver to perform or forward.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Run an agent. The result returns as [`Event::Ended`].
    Run(RunId, Invocation),
    /// Have the fencer start, stop or monitor a fence device. The result returns as
    /// [`Event::Ended`].
    Device(RunId, DeviceTask),
    /// Open, close or monitor a connection to a remote node. The result returns as
    /// [`Event::Ended`].
    Link(RunId, Box<OperationCommand>),
    /// Kill a run and its process group. Its result is still delivered.
    Kill(RunId),
    /// Read an agent's metadata. The result returns as [`Event::Metadata`].
    ReadMetadata(AgentName),
    /// A report to write to the status section or to forward.
    Report(Box<Report>),
    /// A command was rejected. The rejection is only logged, because the coordinator that sent the
    /// command is deposed.
    Refused(OpKey, CommandRejection),
    /// Kill all processes that a resource's agents left behind.
    KillGroup(RscId),
    /// A resource may be running from now on, and this invocation stops it. The driver must notify
    /// the guard process before it starts the resource's next agent, because the daemon may die
    /// while that agent runs.
    MayRun(Invocation),
    /// A resource is known to be stopped on this node.
    Stopped(RscId),
}

/// A report for the daemon. Reports are written in order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Report {
    /// An operation is about to run. Acknowledge this report by sending [`Event::PendingWritten`]
    /// or [`Event::PendingLost`] with the operation's call id.
    Pending(Execution),
    /// A result for the history. An unexpected result also updates the fail count.
    Result(Execution),
    /// A recurring operation was cancelled. Its entry is deleted, matched by operation, call id and
    /// key.
    Cancelled {
        /// The operation.
        op: OpKey,
        /// The call id; `None` if unknown to the executor.
        call_id: Option<i64>,
        /// The action that requested the operation.
        key: Option<TransitionKey>,
        /// The action that requested the cancellation, which this report confirms.
        by: Option<TransitionKey>,
    },
    /// An operation will not run, so its pending entry is deleted.
    Withdrawn {
        /// The operation.
        op: OpKey,
        /// The requesting action.
        key: TransitionKey,
    },
    /// The history of a resource is deleted.
    Forgotten {
        /// The resource.
        rsc: RscId,
        /// The requesting action.
        by: TransitionKey,
    },
    /// An accepted command will not be executed. There is nothing to write, so the coordinator is
    /// notified directly.
    NotDone {
        /// The action.
        key: TransitionKey,
        /// The operation and the reason.
        why: String,
    },
    /// The latest results of each resource, for a CIB that may lack them. // rules/cluster §13.5
    Known(Vec<Execution>),
}

/// One execution, with all fields of a history entry. // rules/cluster §13
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Execution {
    /// The agent (for `<lrm_resource>`).
    pub agent: AgentName,
    /// Resource, task and interval. For a `reload`, this field already holds the task that the
    /// history records instead of `reload`.
    pub op: OpKey,
    /// The requesting action and the expected exit code.
    pub key: TransitionKey,
    /// The call id on this node; -1 while pending.
    pub call_id: i64,
    /// The id to pass to [`Event::PendingWritten`].
    pub ticket: i64,
    /// The execution status.
    pub status: ExecStatus,
    /// Exit status of the agent.
    pub rc: OcfExit,
    /// The agent's exit reason; empty on success.
    pub exit_reason: String,
    /// When the operation ran, as Unix time in seconds. For a recurring operation, when its result
    /// last changed.
    pub last_rc_change_s: Option<i64>,
    /// How long the agent ran.
    pub exec_ms: Option<u64>,
    /// How long it waited in the queue.
    pub queue_ms: Option<u64>,
    /// Digests of the parameters.
    pub digests: Digests,
    /// Feature set of the coordinator.
    pub feature_set: String,
    /// Name of this node.
    pub node: NodeName,
    /// `notify_type` and `notify_operation`.
    pub notify: Option<(String, String)>,
    /// Source and target of a migration.
    pub migrate: Option<(String, String)>,
    /// The container resource, if the resource runs in one.
    pub container: Option<String>,
    /// Value of `shutdown-lock` on `<lrm_resource>`: seconds, or 0 to clear it.
    pub shutdown_lock: Option<i64>,
    /// `on-fail=ignore`: does not count as a failure.
    pub ignore_failure: bool,
    /// How a failure relates to the ones before it. A remote node before 0.3.0 does not say,
    /// and the check of the members' releases does not see remote nodes.
    #[serde(default)]
    pub recurrence: crate::cib::status::record::Recurrence,
}

impl Execution {
    /// Whether the execution is recorded as failed. // rules/cluster §13.1
    pub fn failed(&self) -> bool {
        use ExecStatus::*;
        match self.status {
            TimedOut | NotSupported | Error | NotInstalled | NotConnected | Invalid
            | NoFenceDevice | NoSecrets => true,
            Cancelled | Pending => false,
            Done | HardError | FatalError => self.rc.effective().0 != self.key.target_rc,
        }
    }
}

/// Digests of an operation's parameters. // rules/cluster §13.3
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digests {
    /// `op-digest`: covers all parameters.
    pub all: String,
    /// `op-force-restart` and `op-restart-digest`: covers parameters whose change requires a
    /// restart.
    pub restart: Option<(String, String)>,
    /// `op-secure-params` and `op-secure-digest`: covers parameters that are not private.
    pub secure: Option<(String, String)>,
}

/// Identifies an agent run within this executor instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RunId(pub u64);

/// A request to the fencer for a resource of class `stonith`.
#[derive(Clone, PartialEq, Eq)]
pub struct DeviceTask {
    /// Id of the device.
    pub device: RscId,
    /// The fence agent.
    pub agent: AgentName,
    /// The resource action.
    pub task: Verb,
    /// Whether the operation is recurring. A probe only checks whether the device is registered.
    pub recurring: bool,
    /// The device's parameters.
    pub params: Vec<(String, String)>,
    /// The timeout, in milliseconds.
    pub timeout_ms: u64,
}

/// Omits parameter values, which may be passwords.
impl fmt::Debug for DeviceTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DeviceTask")
            .field("device", &self.device)
            .field("agent", &self.agent)
            .field("task", &self.task)
            .field("timeout_ms", &self.timeout_ms)
            .field("params", &parameter_names(&self.params))
            .finish()
    }
}

/// Why a command was rejected.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommandRejection {
    /// A newer term is known.
    #[error("command has stale term {got} (current term: {newest}): its coordinator was deposed")]
    OldTerm {
        /// The command's term.
        got: Term,
        /// The newest term seen.
        newest: Term,
    },
    /// The node is leaving the cluster.
    #[error("this node is leaving the cluster and rejects new starts")]
    Leaving,
    /// The operation in a `Command::Account` is unknown to this node, or its failure was already
    /// reported.
    #[error("the action is not pending on this node and will not be executed")]
    Unknown,
    /// The pending entry could not be written.
    #[error("the operation could not be recorded as pending, so it was not executed")]
    NotRecorded,
    /// A stop ordered by an earlier coordinator was not yet recorded when this command was planned.
    #[error(
        "the action was planned without knowledge of {0}, which an earlier coordinator ordered"
    )]
    Unaware(OpKey),
    /// The node lost contact with the cluster before the operation started.
    #[error("the node lost contact with the cluster before the action started")]
    CutOff,
    /// It has waited too long for its turn, or its coordinator has recalled it.
    #[error("the action was still waiting for its turn, and is left to the next plan")]
    GivenBack,
}
