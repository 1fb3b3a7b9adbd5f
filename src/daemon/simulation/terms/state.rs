//! The observed history of terms, incarnations and commands.

use std::collections::BTreeMap;

use crate::executor::{CommandRejection, Effect};

/// A command for an executor. Holds the node, resource, task and term, and the incarnation that the
/// node had when the command was issued.
#[derive(Debug)]
pub(in crate::simulation) struct IssuedCommand {
    pub(super) operation: (usize, String, String),
    pub(super) term: u64,
    pub(super) incarnation: u64,
}

impl IssuedCommand {
    /// Whether an effect of this command rejects it, rather than a queued command of an older term.
    pub(in crate::simulation) fn is_rejected_by(&self, effect: &Effect) -> bool {
        match effect {
            Effect::Refused(_, CommandRejection::OldTerm { got, .. }) => got.0 == self.term,
            effect => matches!(effect, Effect::Refused(..)),
        }
    }
}

/// The observed history of terms and incarnations.
#[derive(Debug, Default)]
pub(in crate::simulation) struct TermHistory {
    /// The leader of each term.
    pub(super) leaders: BTreeMap<u64, usize>,
    /// The newest term in which each node has sent a vote.
    pub(super) voted: BTreeMap<usize, u64>,
    /// The newest term with which a node has restarted, or that a node had when a leader was elected.
    pub(super) candidate_term: u64,
    /// The term of the last request to run a fence device, by delegate and target.
    pub(super) delegated: BTreeMap<(usize, usize), u64>,
    /// When each node was last the leader.
    pub(super) led_at: BTreeMap<usize, u64>,
    /// The last time at which there was a leader, or no majority that could have elected one.
    pub(super) leaderless_since: u64,
    /// The target's incarnation when each command was issued, by transition key.
    pub(super) issued: BTreeMap<String, u64>,
    /// Term and incarnation of accepted commands that have not started, by node, resource and task.
    pub(super) accepted: BTreeMap<(usize, String, String), (u64, u64)>,
    /// The newest term in which any node began a start or promotion.
    pub(in crate::simulation) newest_start: u64,
    /// The newest term in which fencing of each node was requested.
    pub(super) fencing: BTreeMap<usize, u64>,
    /// The incarnation in the CIB at each fencing request, by coordinator and target. Cleared when
    /// the coordinator's `CommandAuthority` changes.
    pub(super) fencing_requested: BTreeMap<(usize, usize), Option<String>>,
    /// The incarnation that was reported dead, by coordinator and fenced node.
    pub(super) reported_dead: BTreeMap<(usize, usize), u64>,
    /// The last incarnation that was reported alive, by coordinator and node.
    pub(super) reported_alive: BTreeMap<(usize, usize), u64>,
}
