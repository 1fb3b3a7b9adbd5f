//! Detection of a leader whose log contradicts entries that this node knows to be committed.
//!
//! This happens when a voter's disk is restored from a backup and the voter helps to elect a leader
//! that lacks a committed entry. openraft assumes that committed entries match and does not compare
//! them, so this node would keep serving a different CIB. It stops instead, and leaves a marker
//! that prevents a restart on the same data.

use std::io::Write as _;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::handle::{Config, Inner};
use super::two_node::Phase;
use super::type_config::{LogId, Vote, term_of};
use super::types::Error;

/// Name of the marker file in the data directory. The file holds the node incarnation that
/// diverged, followed by the reason.
const DIVERGENCE_MARKER_FILE: &str = "raft.diverged";

/// A log position as `(term, index)`.
type Position = (u64, u64);

/// Returns whether two positions cannot belong to the same log, given that terms never decrease
/// along a log.
fn conflicts(a: Position, b: Position) -> bool {
    let (older, newer) = (a.min(b), a.max(b));
    older.0 < newer.0 && older.1 >= newer.1
}

/// Fails if this node's data was found to have diverged.
pub(super) fn check_marker(config: &Config) -> Result<(), Error> {
    let marker =
        std::fs::read_to_string(config.dir.join(DIVERGENCE_MARKER_FILE)).unwrap_or_default();
    match marker.strip_prefix(&config.identity.incarnation.to_string()) {
        Some(reason) => Err(Error::Stopped(reason.trim().to_owned())),
        None => Ok(()),
    }
}

impl Inner {
    /// Checks the log ids in a leader's message, and stops Raft if they show a divergence.
    ///
    /// # Errors
    /// The reason to reject the message.
    pub(super) fn check_divergence(
        self: &Arc<Self>,
        leader: &Vote,
        ids: impl IntoIterator<Item = LogId>,
    ) -> Result<(), String> {
        let position = |id: LogId| (term_of(&id), id.index);
        let state = self.state.borrow().clone();
        // An installed snapshot is applied without being recorded as committed.
        let committed = self.store.committed().map(position).unwrap_or_default();
        let committed = committed.max((state.term.0, state.index));
        // Skip a deposed leader, whose log may legitimately differ. The highest term is read after
        // `committed`, so it is at least the term of the committed entry.
        if leader.leader_id.term < self.log.highest_term().load(Ordering::SeqCst) {
            return Ok(());
        }
        let mut positions = ids.into_iter().map(position);
        let Some(theirs) = positions.find(|theirs| conflicts(committed, *theirs)) else {
            return Ok(());
        };
        let reason = format!(
            "this node's CIB has diverged from the cluster's: it committed entry {} in term {}, \
             but the leader has entry {} in term {}. A member's disk was probably restored from a \
             backup, and acknowledged writes were lost (see `crm cib log` on another node). Remove \
             this node from the cluster, move {} aside and join again",
            committed.1,
            committed.0,
            theirs.1,
            theirs.0,
            self.config.dir.display()
        );
        // If both nodes of a two-node cluster became sole voters, the two-node protocol decides
        // which one stops.
        if self.two_node.phase() != Phase::Alone && self.stop_reason.set(reason.clone()).is_ok() {
            tracing::error!(term = theirs.0, path = %self.config.dir.display(), "{reason}");
            tokio::spawn(Arc::clone(self).stop_diverged(reason.clone()));
        }
        Err(reason)
    }

    async fn stop_diverged(self: Arc<Self>, reason: String) {
        let path = self.config.dir.join(DIVERGENCE_MARKER_FILE);
        let text = format!("{}\n{reason}\n", self.config.identity.incarnation);
        let written = tokio::task::spawn_blocking(move || {
            let mut file = std::fs::File::create(path)?;
            file.write_all(text.as_bytes())?;
            file.sync_all()
        });
        if let Err(e) = written.await.unwrap_or_else(|e| Err(e.into())) {
            tracing::error!(
                path = DIVERGENCE_MARKER_FILE,
                error = %e,
                "failed to write {DIVERGENCE_MARKER_FILE}: {e}"
            );
        }
        if let Err(e) = self.core().shutdown().await {
            tracing::warn!(error = %e, "failed to stop Raft cleanly: {e}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_conflict_when_the_term_would_decrease() {
        for (theirs, expected) in [
            ((2, 9), false),
            ((2, 10), false),
            ((2, 11), false),
            ((1, 9), false),
            ((3, 11), false),
            ((3, 10), true),
            ((3, 5), true),
            ((1, 10), true),
            ((1, 11), true),
        ] {
            assert_eq!(conflicts((2, 10), theirs), expected, "{theirs:?}");
        }
    }
}
