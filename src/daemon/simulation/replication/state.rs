//! What a daemon knows of its Raft's state.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::presence::VoterConfigId;
use crate::raft::{Leadership, PeerLoss, State, TwoNodePhase};
use crate::terms::NodeId;

/// A node's Raft state after its last run. It is kept while the daemon is down.
#[derive(Debug, Default)]
pub(in crate::simulation) struct RaftView {
    pub(in crate::simulation) state: Arc<State>,
    /// The highest known term.
    pub(in crate::simulation) term: u64,
    pub(in crate::simulation) leadership: Leadership,
    /// The voter sets: one, or two in a joint configuration.
    pub(in crate::simulation) voters: Vec<BTreeSet<NodeId>>,
    pub(in crate::simulation) two_node: Option<TwoNodePhase>,
    pub(in crate::simulation) lost_peer: Option<PeerLoss>,
    pub(super) newest_voters: (u64, u64),
    /// What the state machines were last told.
    pub(super) announced_voters: VoterConfigId,
    pub(super) announced_applied_term: crate::terms::Term,
}
