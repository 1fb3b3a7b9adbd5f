//! The interface of the main loop (`route.rs`) to the rest of the daemon: the messages it accepts,
//! and the state that can be read directly.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;

use tokio::sync::{oneshot, watch};

use super::deliver;
use super::guard;
use super::remote;

use crate::cib::Cib;
use crate::coordinator;
use crate::fencer;
use crate::terms::{NodeId, Term};

/// A message to the main loop.
#[derive(Debug)]
pub(super) enum RouterRequest {
    /// All entries from before this term have been applied on this node.
    CaughtUp(Term),
    /// A coordinator write completed.
    Written(coordinator::WriteId, Result<(), String>),
    /// The coordinator allows this node to shut down: all its resources have stopped.
    MayExit,
    /// Reports from a remote node.
    Remote(remote::RemoteReports),
    /// The writes that apply to the local CIB without quorum. The sender is notified when they do.
    IsolatedWrites(Vec<crate::cib::Command>, tokio::sync::oneshot::Sender<()>),
    /// This node has begun to shut down.
    ShuttingDown,
    /// The cluster has not responded to the shutdown request, so this node stops its resources
    /// itself.
    ShutDownLocally,
    /// The daemon is about to restart. The sender is notified when the leases allow that.
    Reload(oneshot::Sender<()>),
}

/// State that request handlers read without going through the main loop.
#[derive(Default)]
pub(super) struct SharedState {
    /// Whether this node holds its lease and accepts commands.
    pub(super) held: AtomicBool,
    /// The local CIB of an isolated node.
    pub(super) overlay: std::sync::Mutex<Option<Cib>>,
    /// The incarnation of each online node. A command for another node is valid only for that
    /// node's current incarnation.
    pub(super) incarnations: deliver::NodeIncarnations,
    /// When this node last heard from each peer that it expects to hear from.
    pub(super) heard: std::sync::Mutex<std::collections::BTreeMap<NodeId, crate::clock::Mono>>,
    /// Indexes of the CIB from which the last excerpt was cut.
    pub(super) excerpts: std::sync::Mutex<crate::cib::ExcerptCache>,
    /// The CIBs that clients have just read, by their ids, oldest first.
    pub(super) copies: std::sync::Mutex<Vec<(uuid::Uuid, crate::xml::Element)>>,
    /// The watchdog of this node, if it has one.
    pub(super) watchdog: std::sync::Mutex<Option<guard::WatchdogStatus>>,
    /// The IP addresses that the gate keeps silent, and since when.
    pub(super) suspension: std::sync::Mutex<Option<(Vec<String>, crate::clock::Mono)>>,
    /// Whether the daemon may exit.
    pub(super) leave: watch::Sender<bool>,
    /// Clients waiting for a fencing result, by request tag.
    pub(super) waiting:
        std::sync::Mutex<BTreeMap<String, oneshot::Sender<(fencer::OpId, fencer::Outcome)>>>,
}
