//! Completes a join below cluster level 3. The rules are in `new_member.rs`.

use super::handle::Raft;
use super::new_member::separate_status_command;
use super::types::Error;
use crate::terms::NodeId;

impl Raft {
    /// Records a member that has just joined as cleanly shut down, unless it has a `node_state`. The
    /// member must not have its certificate yet: that proves that it has run nothing.
    ///
    /// # Errors
    /// Fails if the cluster has no leader.
    #[doc(hidden)]
    pub async fn record_new_member(&self, id: NodeId, now_s: i64) -> Result<(), Error> {
        let state = self.barrier().await?;
        if let Some(command) = separate_status_command(&state, id) {
            // The write is rejected if the coordinator has created the entry first.
            self.propose(command.at(now_s)).await?;
        }
        Ok(())
    }
}
