//! Collects the output of failed agent calls. Each node stores its own; a client can get all of it
//! through any node.

use std::time::Duration;

use super::Service;
use crate::executor::FailureOutput;

/// Timeout per node; short, because the output is only a diagnostic aid.
const NODE_TIMEOUT: Duration = Duration::from_secs(3);

impl Service {
    /// Returns the agent output for these resources from all members, oldest first. Members that
    /// are offline are skipped.
    pub(super) async fn collect_agent_output(&self, rscs: Vec<String>) -> Vec<FailureOutput> {
        let members = self.raft.local().members.clone();
        let others = members.keys().copied().filter(|id| *id != self.me);
        let tasks = others.map(|id| {
            let (peers, rscs) = (self.peers.clone(), rscs.clone());
            tokio::spawn(async move { peers.call_named(id, rscs, NODE_TIMEOUT).await })
        });
        let tasks: Vec<_> = tasks.collect();
        let mut outputs = self.executor.agent_output().failures_for(&rscs);
        for task in tasks {
            if let Ok(Ok(theirs)) = task.await {
                outputs.extend(theirs);
            }
        }
        outputs.sort_by_key(|outputs| outputs.at_s);
        outputs
    }
}
