//! Probes of other members, made before a change of membership. Any node can run these probes. The
//! failure detector is no substitute, because it watches every member only on the leader.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::codec::RecordEncoding;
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
        // Every release replies to this message in every two-node phase, if only with an error.
        let probe = Message::SupportedLevel(Level::MAX_SUPPORTED);
        let reply = send_request(
            self.inner.ungated_transport.as_ref(),
            RecordEncoding::Json,
            id,
            &probe,
            &[],
        );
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
        let mut down: BTreeSet<NodeId> = others.filter(votes).collect();
        // Removing the last voter is rejected later, when the change is applied.
        if !votes(&leaving) || down.is_empty() {
            return Ok(());
        }
        let mut probes = JoinSet::new();
        for id in down.iter().copied() {
            let raft = self.clone();
            probes.spawn(timeout(PROBE_TIMEOUT, async move {
                while !raft.responds(id).await {
                    sleep(PROBE_RETRY_DELAY).await;
                }
                id
            }));
        }
        // A member becomes a Raft voter only after it has started, so a member that never started
        // does not count against the majority.
        let voting: BTreeSet<NodeId> = self.voters().into_iter().flatten().collect();
        let mut up = 0;
        while let Some(probed) = probes.join_next().await {
            if let Ok(Ok(id)) = probed {
                down.remove(&id);
                up += 1;
            }
            if up > down.intersection(&voting).count() {
                return Ok(());
            }
        }
        let name = |id: &NodeId| state.members[id].name.to_string();
        let down: Vec<String> = down.iter().map(name).collect();
        Err(Error::Refused(format!(
            "the cluster would lose quorum without the vote of `{}`, because these voters do not \
             respond: {}. Start or remove them first",
            name(&leaving),
            down.join(", ")
        )))
    }
}
