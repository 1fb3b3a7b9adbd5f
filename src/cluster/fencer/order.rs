//! How a fencing is ordered against the return of its target and against a change of leader.
//!
//! | | Agents of the coordinator | Proof of an operator's fencing |
//! |---|---|---|
//! | Member, in a cluster with quorum | `Logged` | `Logged` |
//! | Remote node or witness | `Logged` | `Local` |
//! | Two-node mode | `Local` | `Local` |
//!
//! An operator's agents are always `Local`, because they must run without quorum.

use crate::terms::Term;

/// What orders a fencing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FencingOrder {
    /// The Raft log permits each run of an agent, and carries an operator's proof.
    Logged,
    /// Timers and the owner's confirmation permit a run, and the fencers' notices carry the proof.
    Local,
}

impl FencingOrder {
    /// Returns the cluster's order. In two-node mode, nothing commits before the peer is fenced.
    pub fn of_cluster(is_two_node: bool) -> Self {
        match is_two_node {
            true => Self::Local,
            false => Self::Logged,
        }
    }

    /// Narrows the cluster's order to the agents of a request. Only the coordinator's has a term.
    pub(super) fn for_agents(self, term: Option<Term>) -> Self {
        term.map_or(Self::Local, |_| self)
    }

    /// Narrows the cluster's order to the proof of an operator's fencing. A proof in the log names
    /// an incarnation, which only a member that runs resources has.
    pub fn for_proof(self, is_hosting_member: bool) -> Self {
        match is_hosting_member {
            true => self,
            false => Self::Local,
        }
    }
}
