//! Types for a connection to a remote node, on the member that holds it.

use tokio::sync::mpsc;

use crate::clock::Mono;
use crate::executor::{Order, Outcome, Report, RunId};
use crate::rpc::{AdminRequest, Caller, Stamp, ToRemote};
use crate::terms::{NodeName, Verb};

/// Where a remote node listens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Target {
    pub(super) server: String,
    pub(super) port: u16,
    /// Whether the cluster itself starts the target (a container or guest node). Such a target is
    /// issued a certificate if it has none.
    pub(super) launched: bool,
}

impl Target {
    /// Reads the target from the connection's parameters, which have different names for a guest
    /// node. // rules/input §14.2
    pub(super) fn of(order: &Order) -> Result<Self, String> {
        let server = order.param("server").or(order.param("addr"));
        let port = match order.param("port") {
            None => crate::rpc::REMOTE_PORT,
            Some(text) => text.parse().map_err(|_| {
                format!(
                    "`{text}` is not a valid port; parameter `port` of {}",
                    order.op.rsc
                )
            })?,
        };
        Ok(Self {
            server: server.unwrap_or(order.op.rsc.as_str()).to_owned(),
            port,
            launched: order.meta("container").is_some(),
        })
    }
}

/// Sequence number of a connection attempt. Events from earlier attempts are ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(super) struct Attempt(pub(super) u64);

/// An operation on the connection resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Task {
    pub(super) run: RunId,
    pub(super) task: Verb,
    pub(super) recurring: bool,
    pub(super) stamp: Stamp,
    pub(super) target: Result<Target, String>,
    pub(super) timeout_ms: u64,
}

impl Task {
    pub(super) fn of(run: RunId, order: &Order) -> Self {
        Self {
            run,
            task: order.op.task.clone(),
            recurring: order.recurring(),
            stamp: Stamp {
                term: order.term,
                transition: order.key.transition,
                action: order.key.action,
            },
            target: Target::of(order),
            timeout_ms: order.timeout_ms(),
        }
    }
}

/// An input to the connection state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Event {
    /// The executor requests an operation.
    Task(Task),
    /// The connection is open; the remote node has not responded yet.
    Connected(Attempt),
    /// The connection attempt failed.
    Failed(Attempt, String),
    /// The remote node accepted this connection and reported its incarnation.
    Welcomed(Attempt, u64),
    /// The remote node has accepted a newer connection.
    Replaced(Attempt, Stamp),
    /// The result of recording this connection in the CIB.
    Entered(Attempt, Result<(), String>),
    /// The connection was lost.
    Lost(Attempt, String),
    /// The remote node responded to a ping.
    Poked(Attempt, u64),
    /// A timer expired.
    Tick,
}

/// An output of the connection state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Effect {
    /// Connect.
    Call(Attempt, Target),
    /// Send the hello with this member's name and the connection's stamp.
    Greet(Attempt, Stamp),
    /// Record in the CIB that this member holds the connection.
    Enter(Attempt, Stamp, u64),
    /// Close the connection. A remote node that requested a shutdown may exit.
    HangUp(Attempt),
    /// Record in the CIB that the connection has ended.
    Leave(Stamp),
    /// Ping the remote node.
    Poke(Attempt, u64),
    /// An operation completed.
    End(RunId, Outcome),
    /// Run the connection's recurring monitor immediately.
    Look,
}

/// The current monotonic time.
pub(super) type Now = Mono;

/// A batch of reports from a remote node, to be processed by the router and then written to the
/// CIB.
#[derive(Debug)]
pub(crate) struct Told {
    /// The remote node.
    pub(crate) node: NodeName,
    /// The connection on which the reports arrived.
    pub(super) attempt: Attempt,
    /// The highest batch number that these reports cover.
    pub(super) number: u64,
    /// The reports.
    pub(crate) reports: Vec<Report>,
}

/// A client request forwarded from a remote node.
#[derive(Debug)]
pub(crate) struct Asked {
    /// The remote node.
    pub(super) node: NodeName,
    /// The request number assigned by the remote node.
    pub(super) number: u64,
    /// The caller's identity.
    pub(super) caller: Caller,
    /// The request.
    pub(super) request: AdminRequest,
    /// Channel for the response.
    pub(super) line: mpsc::Sender<ToRemote>,
}
