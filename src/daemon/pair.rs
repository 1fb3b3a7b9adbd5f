//! The daemon's part in the life of the pair process.

use std::path::PathBuf;
use std::time::Duration;

use systole_admin::analysis::pair::{self, Membership};
use systole_host::pair_control::{self, SavedOptions};

use crate::raft::Raft;

/// Ends the process once the pair has become one cluster.
pub(super) async fn retire_when_replaced(raft: Raft, data: PathBuf) {
    loop {
        let state = raft.local();
        if Membership::classify(state.members.values(), state.two_node) != Membership::Single
            && !pair::is_enabled(&state.cib)
        {
            if tokio::fs::try_exists(SavedOptions::path(&data))
                .await
                .unwrap_or(false)
            {
                pair_control::retire(&data).await;
            }
            return;
        }
        drop(state);
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
