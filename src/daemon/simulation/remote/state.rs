//! The connection to the remote node.

use std::collections::{BTreeMap, VecDeque};

use crate::executor::Report;
use crate::remote::machine::Machine;
use crate::remote::session::{self, ConnectionId, RemoteSession};
use crate::remote::types::{AttemptId, Event};
use crate::remote::write::WriterLock;
use crate::rpc::{CommandStamp, FromRemote, ToRemote};
use tokio::sync::{mpsc, watch};

/// An event at either end of a connection.
#[derive(Debug)]
pub(in crate::simulation) enum RemoteEvent {
    /// For a member.
    Connection(Event),
    Message(AttemptId, FromRemote),
    /// For the remote node.
    Session(session::Event),
}

/// A daemon's end: a member has the connection state machine, and the remote node the session.
#[derive(Default)]
pub(in crate::simulation) struct RemoteEnd {
    pub(super) machine: Machine,
    pub(super) writer_lock: WriterLock,
    pub(super) open: Option<OpenConnection>,
    pub(super) isolations: watch::Sender<u64>,
    pub(super) session: Option<RemoteSession>,
}

pub(super) struct OpenConnection {
    pub(super) attempt: AttemptId,
    pub(super) out: mpsc::Sender<ToRemote>,
    pub(super) reports: Option<mpsc::UnboundedSender<(u64, Vec<Report>)>>,
}

/// The streams between members and the remote node, and the stamp on the remote node's disk.
#[derive(Default)]
pub(in crate::simulation) struct RemoteLinks {
    pub(super) streams: BTreeMap<ConnectionId, Stream>,
    pub(super) stamp: Option<CommandStamp>,
}

/// A TCP connection: ordered and reliable, but stalled while its link is cut.
pub(super) struct Stream {
    /// Each end's node and incarnation.
    pub(super) ends: [(usize, u64); 2],
    pub(super) attempt: AttemptId,
    pub(super) to_remote: mpsc::Receiver<ToRemote>,
    pub(super) to_member: VecDeque<FromRemote>,
    pub(super) is_closed_by_remote: bool,
    pub(super) contact_at: u64,
}
