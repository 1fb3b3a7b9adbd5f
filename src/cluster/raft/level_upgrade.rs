//! Cluster level upgrade: members exchange their supported levels, and the leader raises the
//! cluster level once all support a higher one. The rules are in `cluster_level.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::task::JoinSet;

use super::batcher::SubmitResult;
use super::cluster_level::{self, LevelUpgradeStatus};
use super::codec::RecordEncoding;
use super::handle::{Inner, Raft};
use super::network::{Message, Reply, send_request};
use super::state::State;
use super::types::{ClientWrite, ClusterChange, Level, Outcome, WriteResponse};
use crate::terms::NodeId;

/// Interval for polling members that may support a higher level.
const LEVEL_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Initial polling interval, doubled after each round.
const INITIAL_LEVEL_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The levels that other members have reported since this daemon started.
#[derive(Default)]
pub(super) struct ReportedLevels {
    members: Mutex<BTreeMap<NodeId, Level>>,
    /// The members that did not respond to the last poll.
    silent: Mutex<BTreeSet<NodeId>>,
}

impl ReportedLevels {
    pub(super) fn record(&self, id: NodeId, level: Level) {
        let mut members = self.members.lock().unwrap_or_else(PoisonError::into_inner);
        members.insert(id, level);
    }

    fn set_silent(&self, members: BTreeSet<NodeId>) {
        *self.silent.lock().unwrap_or_else(PoisonError::into_inner) = members;
    }

    /// Whether a member is silent and may run resources. It could not record their stop budgets, so
    /// [`Level::OWNERSHIP`] would block their recovery.
    fn is_silent_owner(&self, id: NodeId, state: &State) -> bool {
        let silent = self.silent.lock().unwrap_or_else(PoisonError::into_inner);
        silent.contains(&id) && state.has_ownership_entry(id)
    }

    fn get(&self, id: NodeId) -> Option<Level> {
        let members = self.members.lock().unwrap_or_else(PoisonError::into_inner);
        members.get(&id).copied()
    }
}

/// Exchanges supported levels with the other members and, on the leader, raises the cluster level.
/// Returns once the cluster has reached this release's level.
pub(super) async fn run_level_upgrade(inner: Arc<Inner>) {
    let mut stop = inner.stop.subscribe();
    let mut leadership = inner.leadership.subscribe();
    let (mut members, mut pause) = (0, INITIAL_LEVEL_POLL_INTERVAL);
    loop {
        leadership.borrow_and_update();
        let state = inner.state.borrow().clone();
        if state.level() >= Level::MAX_SUPPORTED {
            return;
        }
        // If a member has just joined, its daemon will start shortly, so poll again soon.
        if std::mem::replace(&mut members, state.members.len()) != state.members.len() {
            pause = INITIAL_LEVEL_POLL_INTERVAL;
        }
        tokio::select! {
            biased;
            () = inner.poll_levels(&state) => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
        let state = inner.state.borrow().clone();
        let usable_level = |id| match inner.reported_levels.is_silent_owner(id, &state) {
            true => inner.level_of(id).min(Some(Level::PROTOBUF)),
            false => inner.level_of(id),
        };
        if inner.leadership.borrow().mine
            && let Some(change) = cluster_level::next_level_upgrade(&state, usable_level)
        {
            inner.propose_level_upgrade(change).await;
        }
        tokio::select! {
            biased;
            () = tokio::time::sleep(pause) => pause = (2 * pause).min(LEVEL_POLL_INTERVAL),
            changed = leadership.changed() => if changed.is_err() { return },
            _ = stop.wait_for(|stop| *stop) => return,
        }
    }
}

impl Inner {
    fn level_of(&self, id: NodeId) -> Option<Level> {
        match id == self.me {
            true => Some(Level::MAX_SUPPORTED),
            false => self.reported_levels.get(id),
        }
    }

    /// Polls the other members' levels. A member that does not respond keeps its last reported
    /// level.
    async fn poll_levels(&self, state: &State) {
        let wait = Duration::from_millis(self.config.timing.lease_ms);
        let mut polls = JoinSet::new();
        for id in state.members.keys().copied().filter(|id| *id != self.me) {
            let ungated_transport = Arc::clone(&self.ungated_transport);
            polls.spawn(async move {
                // Use JSON, which every release supports.
                let request = Message::SupportedLevel(Level::MAX_SUPPORTED);
                let reply = send_request(
                    ungated_transport.as_ref(),
                    RecordEncoding::Json,
                    id,
                    &request,
                    &[],
                );
                (id, tokio::time::timeout(wait, reply).await)
            });
        }
        let mut silent = BTreeSet::new();
        while let Some(result) = polls.join_next().await {
            match result {
                Ok((id, Ok(Ok(Reply::SupportedLevel(level))))) => {
                    self.reported_levels.record(id, level)
                }
                // A release that rejects the request predates levels.
                Ok((id, Ok(Ok(Reply::Refused(_))))) => {
                    self.reported_levels.record(id, Level::FIRST)
                }
                Ok((id, _)) => {
                    silent.insert(id);
                }
                Err(_) => {}
            }
        }
        self.reported_levels.set_silent(silent);
    }

    async fn propose_level_upgrade(self: &Arc<Self>, change: ClusterChange) {
        let (client, seq) = self.next_write_id();
        let written = self
            .submit(ClientWrite::cluster(client, seq, change), 0)
            .await;
        match written {
            SubmitResult::Applied(WriteResponse {
                outcome: Outcome::Done(_),
                ..
            }) => tracing::info!(
                "the cluster's level is {} now: all members support it, and older releases can no \
                 longer join",
                self.state.borrow().level()
            ),
            SubmitResult::Applied(response) => {
                let error = response.outcome.message().unwrap_or_default();
                tracing::info!(%error, "the cluster level was not raised: {error}");
            }
            // Leadership was lost; the new leader will retry.
            _ => {}
        }
    }
}

impl Raft {
    /// Returns the progress of the upgrade to this release's cluster level.
    pub fn level(&self) -> LevelUpgradeStatus {
        let inner = &self.inner;
        let state = self.local();
        let now = state.level();
        let behind = state.members.keys().map(|id| {
            let is_silent = inner.reported_levels.is_silent_owner(*id, &state);
            (*id, inner.level_of(*id).filter(|_| !is_silent))
        });
        LevelUpgradeStatus {
            now,
            ours: Level::MAX_SUPPORTED,
            limit: state
                .level_limit()
                .filter(|limit| *limit < Level::MAX_SUPPORTED),
            behind: behind
                .filter(|(_, level)| {
                    now < Level::MAX_SUPPORTED && *level < Some(Level::MAX_SUPPORTED)
                })
                .collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::Cib;

    #[test]
    fn silent_member_holds_the_level_back_while_it_may_run_resources() {
        let text =
            "<cib><status><ownership><owner id='db@2' node-id='2'/></ownership></status></cib>";
        let state = State {
            cib: Cib::parse(text, &crate::xml::Limits::CIB).expect("a CIB"),
            ..State::default()
        };
        let levels = ReportedLevels::default();
        assert!(!levels.is_silent_owner(NodeId(2), &state));
        levels.set_silent([NodeId(2), NodeId(3)].into());
        assert!(levels.is_silent_owner(NodeId(2), &state));
        assert!(!levels.is_silent_owner(NodeId(3), &state));
        assert!(
            !levels.is_silent_owner(NodeId(2), &State::default()),
            "after fencing"
        );
    }
}
