//! The progress reports that heartbeats carry. The state machine does not read them: the leader's
//! progress monitor does, and names the nodes whose heartbeats must be ignored.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::clock::Mono;
pub(crate) use crate::progress_wire::Progress;
use crate::terms::NodeId;

thread_local! {
    /// The lease thread's board, for the tasks that receive heartbeats.
    static BOARD: OnceCell<ProgressBoard> = const { OnceCell::new() };
}

/// Shared between the lease thread and the rest of the daemon.
#[derive(Debug, Clone, Default)]
pub(crate) struct ProgressBoard(Arc<Mutex<Reports>>);

/// A peer's latest heartbeat.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Report {
    pub(crate) progress: Progress,
    pub(crate) heard_at: Mono,
    incarnation: u64,
    /// When the first heartbeat of this incarnation arrived.
    pub(crate) first_heard_at: Mono,
}

#[derive(Debug, Default)]
struct Reports {
    /// `None` until the first report.
    own: Option<Progress>,
    peers: BTreeMap<NodeId, Report>,
    excluded: BTreeSet<NodeId>,
    has_address_lease: bool,
    /// The boots of this node that a voter has found to be duplicates.
    duplicates: BTreeSet<u64>,
}

impl ProgressBoard {
    fn reports(&self) -> MutexGuard<'_, Reports> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the report that this node's heartbeats carry.
    pub(crate) fn set_own(&self, progress: Progress) {
        self.reports().own = Some(progress);
    }

    /// Returns a peer's latest report.
    pub(crate) fn of_peer(&self, id: NodeId) -> Option<Report> {
        self.reports().peers.get(&id).copied()
    }

    /// Sets the nodes that this leader treats as lost despite their heartbeats.
    pub(crate) fn set_excluded(&self, nodes: BTreeSet<NodeId>) {
        self.reports().excluded = nodes;
    }

    /// Sets whether the option `address-lease` is in effect, which needs frequent heartbeats.
    pub(crate) fn set_address_lease(&self, is_set: bool) {
        self.reports().has_address_lease = is_set;
    }

    pub(super) fn has_address_lease(&self) -> bool {
        self.reports().has_address_lease
    }

    /// A starting daemon has not reached the leader yet.
    pub(crate) fn own(&self) -> Progress {
        self.reports().own.unwrap_or(Progress {
            unreached_ms: Some(0),
            ..Progress::default()
        })
    }

    pub(super) fn excluded(&self) -> BTreeSet<NodeId> {
        self.reports().excluded.clone()
    }

    pub(super) fn is_duplicate(&self, boot: u64) -> bool {
        self.reports().duplicates.contains(&boot)
    }

    /// Makes this board receive the reports that arrive on the current thread.
    pub(super) fn attach_to_thread(&self) {
        BOARD.with(|board| drop(board.set(self.clone())));
    }
}

/// Records a report from an authenticated peer.
pub(super) fn record(from: NodeId, incarnation: u64, progress: Progress) {
    BOARD.with(|board| {
        if let Some(board) = board.get() {
            let (now, peers) = (Mono::now(), &mut board.reports().peers);
            let same = peers.get(&from).filter(|it| it.incarnation == incarnation);
            let report = Report {
                progress,
                heard_at: now,
                incarnation,
                first_heard_at: same.map_or(now, |it| it.first_heard_at),
            };
            peers.insert(from, report);
        }
    });
}

/// Records a voter's notice that a boot of this node is a duplicate.
pub(super) fn record_duplicate(boot: u64) {
    BOARD.with(|board| {
        if let Some(board) = board.get() {
            board.reports().duplicates.insert(boot);
        }
    });
}
