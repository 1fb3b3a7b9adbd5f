//! The leader's side of a linearizable read: which index the reader must have applied.

use std::sync::atomic::Ordering;
use std::time::Duration;

use openraft::ServerState;
use tokio::time::sleep;

use super::handle::Inner;
use super::replica::STALL_MS;
use crate::clock::Mono;

/// Interval at which a waiting read checks for a stall.
const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(250);

impl Inner {
    /// Returns the index that a reader must have applied, or `None` if this node is not the leader.
    pub(super) async fn read_index(&self) -> Option<u64> {
        if self.has_resigned() || !self.has_current_level() {
            return None;
        }
        let while_stalled = async {
            loop {
                match self.commit_index_of_stalled_sole_voter() {
                    Some(index) => return index,
                    None => sleep(STALL_CHECK_INTERVAL).await,
                }
            }
        };
        let core = self.core();
        tokio::select! {
            biased;
            index = while_stalled => Some(index),
            read = core.get_read_log_id() => Some(read.ok()?.0.map_or(0, |id| id.index)),
        }
    }

    /// openraft answers nothing while a sole voter's entry waits for the disk. Nothing commits then
    /// either, and no other node can lead, so the commit index needs no confirmation.
    fn commit_index_of_stalled_sole_voter(&self) -> Option<u64> {
        if self.log.disk_progress().stalled_ms(Mono::now()) <= STALL_MS {
            return None;
        }
        let metrics = self.metrics();
        let membership = &metrics.membership_config;
        let position = self.log.latest_membership_position();
        let (_, newest) = *position.lock().expect("no panic while held");
        // The metrics are not updated during the stall, but the log is.
        let is_current = newest <= membership.log_id().map_or(0, |id| id.index)
            && self.log.highest_term().load(Ordering::SeqCst) == metrics.current_term;
        let is_sole_leader = metrics.state == ServerState::Leader
            && membership.membership().voter_ids().eq([self.me]);
        // Until an entry of this term commits, earlier ones may be committed without its knowledge.
        let committed = self.store.committed()?;
        (is_current && is_sole_leader && committed.leader_id.term == metrics.current_term)
            .then_some(committed.index)
    }
}
