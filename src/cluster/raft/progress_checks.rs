//! What the progress monitor asks about this node's disk, log and connections.

use std::time::Duration;

use tokio::time::timeout;

use super::handle::{Inner, Raft};
use super::types::Error;
use crate::clock::Mono;
use crate::progress_wire::Fetch;
use crate::terms::NodeId;

/// Size of a test message: more than a jumbo frame.
const TEST_MESSAGE_BYTES: usize = 9_500;

impl Inner {
    /// With `call_back`, the peer's connection to this node must pass the same test.
    pub(super) async fn test_connection(&self, peer: NodeId, call_back: bool) -> bool {
        let request = Fetch {
            padding: vec![0; TEST_MESSAGE_BYTES],
            call_back,
            ..Fetch::default()
        };
        (self.send_fetch(peer, &request).await).is_some_and(|it| !it.call_back_failed)
    }
}

impl Raft {
    /// Sets the source of the times at which the lease thread last heard each node.
    pub(crate) fn set_lease_contact(
        &self,
        heard_at: impl Fn(NodeId) -> Option<Mono> + Send + Sync + 'static,
    ) {
        self.inner.lease_contact.set(heard_at);
    }

    /// Returns whether a large message gets to the peer and back.
    pub(crate) async fn test_connection(&self, peer: NodeId) -> bool {
        self.inner.test_connection(peer, false).await
    }

    /// Like [`Self::test_connection`], but also over the connection that the peer opens.
    pub(crate) async fn test_both_connections(&self, peer: NodeId) -> bool {
        self.inner.test_connection(peer, true).await
    }

    /// Returns whether a write to the store completes in time.
    pub(crate) async fn test_disk(&self, limit: Duration) -> bool {
        let write = self.inner.store.write_wait(super::store::Write::Committed);
        matches!(timeout(limit, write).await, Ok(Ok(())))
    }

    /// Checks that the next daemon would open the store that this one writes. Blocks on the disk.
    pub(crate) fn check_store_files(&self) -> Result<(), Error> {
        self.inner.store.check_reopen()
    }

    /// Returns the index of the last entry in this node's log.
    pub(crate) fn last_log_index(&self) -> u64 {
        self.inner.log.last().map_or(0, |id| id.index)
    }

    /// Returns when this node sent the last message that the peer has acknowledged.
    pub(crate) fn last_ack(&self, peer: NodeId) -> Option<Mono> {
        self.inner.acks.last_ack(peer)
    }

    /// Returns the error of the store's write that is being retried.
    pub(crate) fn disk_failure(&self) -> Option<String> {
        self.inner.store.health().failure()
    }

    /// Returns how long any write of the store has been pending without progress.
    pub(crate) fn store_stalled_ms(&self) -> u64 {
        self.inner.store.health().stalled_ms(Mono::now())
    }
}
