//! Cluster level upgrade: members exchange their supported levels, and the leader raises the
//! cluster level once all support a higher one. The rules are in `cluster_level.rs`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::task::JoinSet;

use super::cluster_level::{self, LevelPicture};
use super::codec::Form;
use super::handle::{Inner, Raft, Submitted};
use super::network::{Message, Reply, ask};
use super::state::State;
use super::types::{Answer, ClientWrite, ClusterChange, Level, Outcome};
use crate::terms::NodeId;

/// Interval for polling members that may support a higher level.
const ASK: Duration = Duration::from_secs(2);
/// Initial polling interval, doubled after each round.
const ASK_FIRST: Duration = Duration::from_millis(200);

/// The levels that other members have reported since this daemon started.
#[derive(Default)]
pub(super) struct Spoken {
    members: Mutex<BTreeMap<NodeId, Level>>,
}

impl Spoken {
    pub(super) fn note(&self, id: NodeId, level: Level) {
        let mut members = self.members.lock().unwrap_or_else(PoisonError::into_inner);
        members.insert(id, level);
    }

    fn of(&self, id: NodeId) -> Option<Level> {
        let members = self.members.lock().unwrap_or_else(PoisonError::into_inner);
        members.get(&id).copied()
    }
}

/// Exchanges supported levels with the other members and, on the leader, raises the cluster level.
/// Returns once the cluster has reached this release's level.
pub(super) async fn keep(inner: Arc<Inner>) {
    let mut stop = inner.stop.subscribe();
    let mut leadership = inner.leadership.subscribe();
    let (mut members, mut pause) = (0, ASK_FIRST);
    loop {
        leadership.borrow_and_update();
        let state = inner.state.borrow().clone();
        if state.level() >= Level::OURS {
            return;
        }
        // A member that has just joined is about to start, so poll again soon.
        if std::mem::replace(&mut members, state.members.len()) != state.members.len() {
            pause = ASK_FIRST;
        }
        tokio::select! {
            () = inner.ask_levels(&state) => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
        let state = inner.state.borrow().clone();
        if inner.leadership.borrow().mine
            && let Some(change) = cluster_level::next(&state, |id| inner.level_of(id))
        {
            inner.raise(change).await;
        }
        tokio::select! {
            () = tokio::time::sleep(pause) => pause = (2 * pause).min(ASK),
            changed = leadership.changed() => if changed.is_err() { return },
            _ = stop.wait_for(|stop| *stop) => return,
        }
    }
}

impl Inner {
    fn level_of(&self, id: NodeId) -> Option<Level> {
        match id == self.me {
            true => Some(Level::OURS),
            false => self.spoken.of(id),
        }
    }

    /// Polls the other members' levels. A member that does not respond keeps its last reported
    /// level.
    async fn ask_levels(&self, state: &State) {
        let wait = Duration::from_millis(self.config.timing.lease_ms);
        let mut answers = JoinSet::new();
        for id in state.members.keys().copied().filter(|id| *id != self.me) {
            let wire = Arc::clone(&self.wire);
            answers.spawn(async move {
                // Use JSON, which every release supports.
                let question = Message::Speaks(Level::OURS);
                let asked = ask(wire.as_ref(), Form::Json, id, &question, &[]);
                (id, tokio::time::timeout(wait, asked).await)
            });
        }
        while let Some(answer) = answers.join_next().await {
            match answer {
                Ok((id, Ok(Ok(Reply::Speaks(level))))) => self.spoken.note(id, level),
                // A release that rejects the request predates levels.
                Ok((id, Ok(Ok(Reply::Refused(_))))) => self.spoken.note(id, Level::FIRST),
                _ => {}
            }
        }
    }

    async fn raise(self: &Arc<Self>, change: ClusterChange) {
        let (client, seq) = self.next_write();
        let written = self
            .submit(ClientWrite::cluster(client, seq, change), 0)
            .await;
        match written {
            Submitted::Answered(Answer {
                outcome: Outcome::Done(_),
                ..
            }) => tracing::info!(
                "the cluster's level is {} now: all members support it, and older releases can no \
                 longer join",
                self.state.borrow().level()
            ),
            Submitted::Answered(answer) => tracing::info!(
                "cluster level not raised: {}",
                answer.outcome.message().unwrap_or_default()
            ),
            // Leadership was lost; the new leader will retry.
            _ => {}
        }
    }
}

impl Raft {
    /// Returns the progress of the upgrade to this release's cluster level.
    pub fn level(&self) -> LevelPicture {
        let inner = &self.inner;
        let state = self.local();
        let now = state.level();
        let behind = state.members.keys().map(|id| (*id, inner.level_of(*id)));
        LevelPicture {
            now,
            ours: Level::OURS,
            limit: state.level_limit().filter(|limit| *limit < Level::OURS),
            behind: behind
                .filter(|(_, level)| now < Level::OURS && *level < Some(Level::OURS))
                .collect(),
        }
    }
}
