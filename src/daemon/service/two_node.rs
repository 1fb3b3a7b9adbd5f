//! Waits for two-node mode to take effect, so that a client's next request finds a working cluster.

use std::time::Duration;

use super::Service;
use crate::outcome::Failure;
use crate::raft::TwoNodePhase;
use crate::terms::CrmExit;

/// How long the two nodes may take to contact each other and agree on a leader.
const ACTIVATION_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Service {
    /// Returns when the mode is active. Both nodes pause Raft from the moment at which the mode is
    /// enabled until they have contacted each other.
    pub(super) async fn await_two_node_mode(&self) -> Result<(), Failure> {
        let state = self.raft.local();
        if state.members.values().filter(|it| it.role.votes()).count() != 2 {
            return Ok(());
        }
        let active = async {
            loop {
                let phase = self.raft.two_node().map(|now| now.phase);
                let is_active = matches!(phase, Some(TwoNodePhase::Together | TwoNodePhase::Alone));
                if is_active && self.raft.barrier().await.is_ok() {
                    return;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        let waited = tokio::time::timeout(ACTIVATION_TIMEOUT, active).await;
        waited.map_err(|_| {
            let text = format!(
                "two-node mode is enabled, but not active after {} s: see `crm cluster status`",
                ACTIVATION_TIMEOUT.as_secs()
            );
            (CrmExit::TIMEOUT, text)
        })
    }
}
