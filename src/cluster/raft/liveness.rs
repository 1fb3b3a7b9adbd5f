//! Probes of other members, made before a change of membership. Any node can run these probes. The
//! failure detector is no substitute, because it watches every member only on the leader.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::handle::Raft;
use super::network::{Message, send_request};
use super::state::State;
use super::types::{Error, Level};
use crate::terms::NodeId;

/// A member that does not respond within this time counts as down.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between two probes of a member that refuses connections.
const PROBE_RETRY_DELAY: Duration = Duration::from_millis(100);

impl Raft {
    /// Returns whether the member's daemon responds to this node.
    #[doc(hidden)]
    pub async fn responds(&self, id: NodeId) -> bool {
        if id == self.inner.me {
            return true;
        }
        // A member replies to this message in every two-node phase.
        let probe = Message::SupportedLevel(Level::MAX_SUPPORTED);
        let reply = send_request(self.inner.ungated_transport.as_ref(), id, &probe, &[]);
        matches!(timeout(PROBE_TIMEOUT, reply).await, Ok(Ok(_)))
    }

    /// Checks that a majority of the remaining voters is up if `leaving` stops voting.
    ///
    /// # Errors
    /// `Refused`, naming the voters that are down.
    #[doc(hidden)]
    pub async fn check_majority_without(
        &self,
        state: &State,
        leaving: NodeId,
    ) -> Result<(), Error> {
        let votes = |id: &NodeId| state.members.get(id).is_some_and(|it| it.role.votes());
        let others = state.members.keys().copied().filter(|id| *id != leaving);
        let others: BTreeSet<NodeId> = others.filter(votes).collect();
        // Removing the last voter is rejected later, when the change is applied.
        if !votes(&leaving) || others.is_empty() {
            return Ok(());
        }
        // A member becomes a Raft voter only after it has started, so a member that never started
        // does not count against the majority.
        let voting: BTreeSet<NodeId> = self.voters().into_iter().flatten().collect();
        let is_enough =
            |up: &BTreeSet<NodeId>| up.len() > (&others - up).intersection(&voting).count();
        let Err(down) = self.probe_until(&others, is_enough).await else {
            return Ok(());
        };
        let name = |id: &NodeId| state.members[id].name.to_string();
        let down: Vec<String> = down.iter().map(name).collect();
        Err(Error::Refused(format!(
            "the cluster would lose quorum without the vote of `{}`, because these voters do not \
             respond: {}. Start or remove them first",
            name(&leaving),
            down.join(", ")
        )))
    }

    /// Returns whether the current voters need this one for a responsive majority. Such a voter
    /// must not be removed: members stop talking to it at once, so the joint configuration that
    /// takes its vote away could never commit.
    #[doc(hidden)]
    pub async fn needs_vote_of(&self, id: NodeId) -> bool {
        let sets = self.voters();
        let mut others: BTreeSet<NodeId> = sets.iter().flatten().copied().collect();
        let is_enough = |up: &BTreeSet<NodeId>| {
            (sets.iter()).all(|set| set.intersection(up).count() > set.len() / 2)
        };
        others.remove(&id) && self.probe_until(&others, is_enough).await.is_err()
    }

    /// Probes members until enough of them have responded, or else returns those that are down.
    async fn probe_until(
        &self,
        members: &BTreeSet<NodeId>,
        is_enough: impl Fn(&BTreeSet<NodeId>) -> bool,
    ) -> Result<(), BTreeSet<NodeId>> {
        let mut probes = JoinSet::new();
        for id in members.iter().copied() {
            let raft = self.clone();
            probes.spawn(timeout(PROBE_TIMEOUT, async move {
                while !raft.responds(id).await {
                    sleep(PROBE_RETRY_DELAY).await;
                }
                id
            }));
        }
        let mut up = BTreeSet::new();
        while let Some(probed) = probes.join_next().await {
            if let Ok(Ok(id)) = probed {
                up.insert(id);
            }
            if is_enough(&up) {
                return Ok(());
            }
        }
        Err(members - &up)
    }
}
