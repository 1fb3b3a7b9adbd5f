//! An operator's request to continue without a majority.

use std::time::Duration;

use super::Service;
use crate::outcome::{Failure, write_failure};
use crate::raft::{self, is_quorum_overridden, override_quorum, voting_members};
use crate::terms::CrmExit;

const LEASE_TIMEOUT: Duration = Duration::from_secs(30);

impl Service {
    /// Returns once this node has quorum.
    pub(super) async fn expect_votes(&self, votes: usize, user: &str) -> Result<String, Failure> {
        let refuse = |why: &str| (CrmExit::UNSAFE, format!("nothing was changed: {why}"));
        if self.presence.snapshot().held {
            let is_unchanged = match is_quorum_overridden(&self.raft) {
                true => votes == 1,
                false => votes == voting_members(&self.raft.local()).len(),
            };
            return match is_unchanged {
                true => Ok("unchanged: this node has quorum".into()),
                false => Err(refuse(
                    "this node has quorum, or had it seconds ago; to take a vote away in advance, run `crm cluster role NODE learner`",
                )),
            };
        }
        // In a task, so that a client that leaves does not interrupt it.
        let raft = self.raft.clone();
        let done = tokio::spawn(async move { override_quorum(&raft, votes).await }).await;
        done.map_err(|e| (CrmExit::ERROR, e.to_string()))?
            .map_err(|error| match error {
                raft::Error::Refused(why) => refuse(&why),
                other => write_failure(other),
            })?;
        tracing::warn!("{user} has overridden quorum: this node is the sole voter");
        let has_quorum = async {
            while !self.presence.snapshot().held
                || self.is_isolated()
                || self.raft.barrier().await.is_err()
            {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        let waited = tokio::time::timeout(LEASE_TIMEOUT, has_quorum).await;
        waited.map_err(|_| {
            (
                CrmExit::TIMEOUT,
                "this node is the sole voter, but has no lease yet: see `crm status`".to_owned(),
            )
        })?;
        Ok(format!(
            "{} has quorum by itself, until a majority is back or it is restarted",
            self.name
        ))
    }
}
