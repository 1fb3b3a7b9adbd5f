//! Types for a connection to a remote node, on the member that holds it.

use tokio::sync::mpsc;

use crate::clock::Mono;
use crate::executor::{OperationCommand, Outcome, Report, RunId};
use crate::rpc::{AdminRequest, Caller, CommandStamp, ToRemote};
use crate::terms::{NodeName, Verb};

/// Where a remote node listens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RemoteEndpoint {
    pub(crate) server: String,
    pub(crate) port: u16,
    /// Whether the cluster itself starts the target (a container or guest node). If so, the cluster
    /// issues the target a certificate when it has none.
    pub(crate) launched: bool,
}

impl RemoteEndpoint {
    /// Reads the target from the connection's parameters, which have different names for a guest
    /// node. // rules/input §14.2
    pub(crate) fn from_command(operation: &OperationCommand) -> Result<Self, String> {
        let server = operation.param("server").or(operation.param("addr"));
        let port = match operation.param("port") {
            None => crate::rpc::REMOTE_PORT,
            Some(text) => text.parse().map_err(|_| {
                format!(
                    "`{text}` is not a valid port; parameter `port` of {}",
                    operation.op.rsc
                )
            })?,
        };
        Ok(Self {
            server: server.unwrap_or(operation.op.rsc.as_str()).to_owned(),
            port,
            launched: operation.meta("container").is_some(),
        })
    }
}

/// Sequence number of a connection attempt. Events from earlier attempts are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct AttemptId(pub(crate) u64);

/// An operation on the connection resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ConnectionTask {
    pub(crate) run: RunId,
    pub(crate) task: Verb,
    pub(crate) recurring: bool,
    pub(crate) stamp: CommandStamp,
    pub(crate) target: Result<RemoteEndpoint, String>,
    pub(crate) timeout_ms: u64,
}

impl ConnectionTask {
    pub(crate) fn from_command(run: RunId, operation: &OperationCommand) -> Self {
        Self {
            run,
            task: operation.op.task.clone(),
            recurring: operation.recurring(),
            stamp: CommandStamp {
                term: operation.term,
                transition: operation.key.transition,
                action: operation.key.action,
            },
            target: RemoteEndpoint::from_command(operation),
            timeout_ms: operation.timeout_ms(),
        }
    }
}

/// An input to the connection state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Event {
    /// The executor requests an operation.
    Task(ConnectionTask),
    /// The connection is open; the remote node has not responded yet.
    Connected(AttemptId),
    /// The connection attempt failed.
    Failed(AttemptId, String),
    /// The remote node accepted this connection and reported its incarnation.
    Accepted(AttemptId, u64),
    /// The remote node has accepted a newer connection.
    Replaced(AttemptId, CommandStamp),
    /// The result of recording this connection in the CIB.
    Recorded(AttemptId, Result<(), String>),
    /// The connection was lost.
    Lost(AttemptId, String),
    /// The remote node responded to a ping.
    Pong(AttemptId, u64),
    /// A timer expired.
    Tick,
}

/// An output of the connection state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Effect {
    /// Open a connection to the remote node.
    Connect(AttemptId, RemoteEndpoint),
    /// Send the hello with this member's name and the connection's stamp.
    SendHello(AttemptId, CommandStamp),
    /// Record in the CIB that this member holds the connection.
    RecordConnect(AttemptId, CommandStamp, u64),
    /// Close the connection. A remote node that requested a shutdown may exit.
    Disconnect(AttemptId),
    /// Record in the CIB that the connection has ended.
    RecordDisconnect(CommandStamp),
    /// Ping the remote node.
    Ping(AttemptId, u64),
    /// Report an operation's outcome to the executor.
    Complete(RunId, Outcome),
    /// Run the connection's recurring monitor immediately.
    MonitorNow,
    /// End the connection's recurring monitor and delete its history on this member.
    DeleteHistory,
}

/// The current monotonic time.
pub(crate) type Now = Mono;

/// A batch of reports from a remote node, to be processed by the router and then written to the
/// CIB.
#[derive(Debug)]
pub(crate) struct RemoteReports {
    /// The remote node.
    pub(crate) node: NodeName,
    /// The connection on which the reports arrived.
    pub(crate) attempt: AttemptId,
    /// The highest batch number that these reports cover.
    pub(crate) number: u64,
    /// The reports.
    pub(crate) reports: Vec<Report>,
}

/// A client request forwarded from a remote node.
#[derive(Debug)]
pub(crate) struct ForwardedRequest {
    /// The remote node.
    pub(crate) node: NodeName,
    /// The request number assigned by the remote node.
    pub(crate) number: u64,
    /// The caller's identity.
    pub(crate) caller: Caller,
    /// The request.
    pub(crate) request: AdminRequest,
    /// Channel for the response.
    pub(crate) sender: mpsc::Sender<ToRemote>,
}
