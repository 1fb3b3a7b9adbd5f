//! Holder of the running openraft instance. The instance is restarted in-process when this node
//! becomes the sole voter (see `two_node`), because a running openraft instance cannot be forced to
//! drop its peer.

use std::sync::{Mutex, PoisonError};

use tokio::sync::watch;

use super::type_config::RaftInstance;

/// The current openraft instance and its generation number.
pub(super) struct InstanceSlot {
    core: Mutex<RaftInstance>,
    /// Generation number: even while an instance runs, odd during a restart.
    generation: watch::Sender<u64>,
}

impl InstanceSlot {
    pub(super) fn new(core: RaftInstance) -> Self {
        Self {
            core: Mutex::new(core),
            generation: watch::Sender::new(0),
        }
    }

    /// Returns the latest instance.
    pub(super) fn get(&self) -> RaftInstance {
        let core = self.core.lock().unwrap_or_else(PoisonError::into_inner);
        core.clone()
    }

    /// Returns the generation number; odd during a restart.
    pub(super) fn generation(&self) -> u64 {
        *self.generation.borrow()
    }

    /// Marks the start of a restart, before the current instance is stopped.
    pub(super) fn begin_restart(&self) {
        self.generation.send_modify(|generation| *generation |= 1);
    }

    /// Completes a restart with the new instance. `None` means that the restart failed.
    pub(super) fn finish_restart(&self, core: Option<RaftInstance>) {
        if let Some(core) = core {
            *self.core.lock().unwrap_or_else(PoisonError::into_inner) = core;
            self.generation.send_modify(|generation| *generation += 1);
        } else {
            // If the restart failed, callers that wait for a successor get the old, stopped
            // instance.
            self.generation.send_modify(|generation| *generation -= 1);
        }
    }

    /// Returns the instance that replaces a stopped one, waiting for the restart to finish.
    /// `stopped` is the generation number of the stopped instance. Returns `None` if no restart has
    /// begun since that generation.
    pub(super) async fn wait_for_successor(&self, stopped: u64) -> Option<(RaftInstance, u64)> {
        let mut generation = self.generation.subscribe();
        let now = generation
            .wait_for(|now| now % 2 == 0)
            .await
            .ok()
            .map(|n| *n)?;
        (now > stopped).then(|| (self.get(), now))
    }
}

/// Awaits a request that only the leader can complete. Returns `None` if this node stops leading in
/// the current term first. openraft never completes a request whose log entry a snapshot replaces.
pub(super) async fn while_leading<T>(
    core: &RaftInstance,
    request: impl Future<Output = T>,
) -> Option<T> {
    let mut metrics = core.server_metrics();
    let vote = metrics.borrow().vote;
    let deposed = async {
        let is_deposed = metrics.wait_for(|now| now.vote != vote).await.is_ok();
        if !is_deposed {
            // The instance has stopped, and the request fails with the reason.
            std::future::pending::<()>().await;
        }
    };
    tokio::select! {
        biased;
        result = request => Some(result),
        () = deposed => None,
    }
}
