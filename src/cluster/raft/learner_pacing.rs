//! Replication to the learners of a large cluster. No commit and no election waits for them, so
//! they get entries in batches, and fewer heartbeats.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::state::State;
use crate::clock::Mono;
use crate::link::LARGE_CLUSTER_MEMBERS;
use crate::terms::NodeId;

/// Interval between heartbeats that tell a paced learner nothing new.
pub(super) const IDLE_INTERVAL_MS: u64 = 1_000;
/// The leader sends one batch to some learner in this time, however many there are.
const BATCH_INTERVAL: Duration = Duration::from_millis(3);

/// How many learners get entries at a time. More would queue ahead of the voters' heartbeats.
const CONCURRENT_BATCHES: usize = 4;
/// A learner that has not answered by then no longer holds up the others.
const TURN: Duration = Duration::from_millis(200);
/// How much longer a busy leader is waited for, per learner that a successor would have to update.
const PATIENCE_PER_LEARNER_MS: u64 = 100;

/// Returns how long the voters and the learners wait for a leader that is busy but alive.
pub(super) fn patience_ms(state: &State) -> u64 {
    PATIENCE_PER_LEARNER_MS * paced_members(state).count() as u64
}

/// When the lease thread last heard a node whose disk works. That thread keeps its pace under load.
#[derive(Default)]
pub(super) struct LeaseContact(OnceLock<Box<dyn Fn(NodeId) -> Option<Mono> + Send + Sync>>);

impl LeaseContact {
    pub(super) fn set(&self, heard_at: impl Fn(NodeId) -> Option<Mono> + Send + Sync + 'static) {
        let _ = self.0.set(Box::new(heard_at));
    }

    /// Returns the time from which the election timeout counts.
    pub(super) fn extend(&self, leader: Option<NodeId>, contact: Mono, patience_ms: u64) -> Mono {
        let heard = leader.and_then(|leader| self.0.get()?(leader));
        heard.map_or(contact, |at| at.clamp(contact, contact.plus(patience_ms)))
    }
}

/// Returns the members that are paced unless they still vote.
pub(super) fn paced_members(state: &State) -> impl Iterator<Item = NodeId> {
    let is_large = state.members.len() >= LARGE_CLUSTER_MEMBERS;
    let learners = (state.members.values()).filter(move |it| is_large && !it.role.votes());
    learners.map(|it| it.id)
}

/// The leader's set of paced learners. Clones share it.
#[derive(Clone)]
pub(super) struct PacedLearners {
    nodes: Arc<Mutex<BTreeSet<NodeId>>>,
    turns: Arc<Semaphore>,
}

impl Default for PacedLearners {
    fn default() -> Self {
        Self {
            nodes: Arc::default(),
            turns: Arc::new(Semaphore::new(CONCURRENT_BATCHES)),
        }
    }
}

impl PacedLearners {
    /// Runs a request once it has its turn.
    pub(super) async fn in_turn<T>(&self, request: impl Future<Output = T>) -> T {
        let mut request = std::pin::pin!(request);
        let turn = self.turns.acquire().await;
        if let Ok(reply) = timeout(TURN, &mut request).await {
            return reply;
        }
        drop(turn);
        request.await
    }

    pub(super) fn update(&self, state: &State, voters: &[BTreeSet<NodeId>]) {
        let paced = paced_members(state).filter(|id| !voters.iter().any(|it| it.contains(id)));
        *self.nodes.lock().expect("no panic while held") = paced.collect();
    }

    /// Returns the pause after each batch of entries, or `None` if the node is not paced.
    pub(super) fn pause(&self, node: NodeId) -> Option<Duration> {
        let paced = self.nodes.lock().expect("no panic while held");
        (paced.contains(&node)).then(|| BATCH_INTERVAL * paced.len() as u32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn silent_learners_delay_the_next_one_by_one_turn() {
        let (paced, began) = (PacedLearners::default(), tokio::time::Instant::now());
        for _ in 0..CONCURRENT_BATCHES {
            let paced = paced.clone();
            tokio::spawn(async move { paced.in_turn(std::future::pending::<()>()).await });
        }
        tokio::task::yield_now().await;
        assert_eq!(paced.in_turn(async { began.elapsed() }).await, TURN);
    }

    #[test]
    fn election_waits_only_for_a_leader_that_is_heard() {
        let contact = LeaseContact::default();
        contact.set(|node| Some(Mono(node.0.into())));
        let from = |heard, patience_ms| {
            contact
                .extend(Some(NodeId(heard)), Mono(1_000), patience_ms)
                .0
        };
        assert_eq!(
            [900, 1_500, 9_000].map(|heard| from(heard, 700)),
            [1_000, 1_500, 1_700]
        );
        assert_eq!(from(1_500, 0), 1_000);
    }
}
