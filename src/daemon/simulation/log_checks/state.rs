//! The log as the nodes have applied it.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::cib::Cib;
use crate::raft::State;
use crate::simulation::writes::WriteKey;

/// What the first node that applied a write observed.
#[derive(Debug)]
pub(super) struct AppliedWrite {
    pub(super) index: u64,
    pub(super) version: crate::cib::Version,
    pub(super) cib: Option<Cib>,
}

/// The log as the nodes have applied it.
#[derive(Debug, Default)]
pub(in crate::simulation) struct LogHistory {
    /// The newest state that any node has applied.
    pub(in crate::simulation) newest: Arc<State>,
    pub(super) writes: BTreeMap<WriteKey, AppliedWrite>,
    /// The index and result of the last write that any node has applied.
    pub(super) last: Option<(u64, Cib)>,
    /// A recent log index, and when it was sampled.
    pub(super) sample: (u64, u64),
}
