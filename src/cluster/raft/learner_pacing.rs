//! Replication to the learners of a large cluster. No commit and no election waits for them, so
//! they get entries in batches, and fewer heartbeats.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::state::State;
use crate::link::LARGE_CLUSTER_MEMBERS;
use crate::terms::NodeId;

/// Interval between heartbeats that tell a paced learner nothing new.
pub(super) const IDLE_INTERVAL_MS: u64 = 1_000;
/// The leader sends one batch to some learner in this time, however many there are.
const BATCH_INTERVAL: Duration = Duration::from_millis(3);

/// Returns the members that are paced unless they still vote. Earlier releases would take the
/// missing heartbeats for the loss of the leader.
pub(super) fn paced_members(state: &State) -> impl Iterator<Item = NodeId> {
    let is_large = state.members.len() >= LARGE_CLUSTER_MEMBERS;
    let applies = is_large && state.level().0 >= crate::lifecycle::LEVEL;
    let learners = (state.members.values()).filter(move |it| applies && !it.role.votes());
    learners.map(|it| it.id)
}

/// The leader's set of paced learners. Clones share it.
#[derive(Clone, Default)]
pub(super) struct PacedLearners(Arc<Mutex<BTreeSet<NodeId>>>);

impl PacedLearners {
    pub(super) fn update(&self, state: &State, voters: &[BTreeSet<NodeId>]) {
        let paced = paced_members(state).filter(|id| !voters.iter().any(|it| it.contains(id)));
        *self.0.lock().expect("no panic while held") = paced.collect();
    }

    /// Returns the pause after each batch of entries, or `None` if the node is not paced.
    pub(super) fn pause(&self, node: NodeId) -> Option<Duration> {
        let paced = self.0.lock().expect("no panic while held");
        (paced.contains(&node)).then(|| BATCH_INTERVAL * paced.len() as u32)
    }
}
