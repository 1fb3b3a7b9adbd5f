//! The leader's write queue: combines concurrent writes into log entries and returns their results.

use std::time::Duration;

use openraft::ServerState;
use openraft::error::{ClientWriteError, RaftError};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep};

use super::disk::DiskProgress;
use super::instance::{InstanceSlot, while_leading};
use super::type_config::Request;
use super::types::{ClientWrite, WriteResponse};
use crate::counts;
use crate::terms::NodeId;

/// Maximum number of writes and bytes per log entry. A larger entry could not be replicated.
const MAX_BATCH_WRITES: usize = 128;
const MAX_BATCH_BYTES: usize = 8 << 20;
/// The first write of an entry waits for others for this fraction of a disk sync, up to a limit.
const LINGER_DIVISOR: u64 = 20;
const MAX_LINGER_MS: u64 = 100;

pub(super) struct QueuedWrite {
    pub(super) write: ClientWrite,
    pub(super) bytes: usize,
    pub(super) done: oneshot::Sender<SubmitResult>,
}

/// Result of submitting a write to this node as leader.
pub(super) enum SubmitResult {
    Applied(WriteResponse),
    /// The write was not accepted. Carries a hint at the current leader, if known.
    NotLeader(Option<NodeId>),
    /// The write was accepted, but leadership was then lost. It may still be applied.
    Lost,
    Stopped(String),
}

/// Batches queued writes into one log entry, so that under load many writes share one disk
/// sync.
pub(super) async fn run(
    me: NodeId,
    instances: &InstanceSlot,
    disk: &DiskProgress,
    mut queue: mpsc::Receiver<QueuedWrite>,
    mut stop: watch::Receiver<bool>,
) {
    let mut waiting: Vec<QueuedWrite> = Vec::new();
    loop {
        if waiting.is_empty() {
            tokio::select! {
                biased;
                count = queue.recv_many(&mut waiting, MAX_BATCH_WRITES) => if count == 0 { return },
                _ = stop.wait_for(|stop| *stop) => return,
            }
            // On a slow disk, a write that has just missed this entry would wait for two commits.
            let linger_ms = (disk.sync_ms() / LINGER_DIVISOR).min(MAX_LINGER_MS);
            if linger_ms > 0 {
                sleep(Duration::from_millis(linger_ms)).await;
                while waiting.len() < MAX_BATCH_WRITES
                    && let Ok(write) = queue.try_recv()
                {
                    waiting.push(write);
                }
            }
        }
        let fits = batch_len(waiting.iter().map(|w| w.bytes));
        let (writes, done): (Vec<_>, Vec<_>) =
            waiting.drain(..fits).map(|w| (w.write, w.done)).unzip();
        let is_leader = instances.get().metrics().borrow().state == ServerState::Leader;
        if !is_leader {
            let hint = instances
                .get()
                .metrics()
                .borrow()
                .current_leader
                .filter(|id| ![me, super::override_marker::NO_MEMBER].contains(id));
            respond_to_all(done, || SubmitResult::NotLeader(hint));
            continue;
        }
        let generation = instances.generation();
        let core = instances.get();
        let began = Instant::now();
        let written = tokio::select! {
            biased;
            written = while_leading(&core, core.client_write(Request(writes))) => written,
            _ = stop.wait_for(|stop| *stop) => return,
        };
        let Some(written) = written else {
            respond_to_all(done, || SubmitResult::Lost);
            continue;
        };
        match written {
            Ok(response) => {
                counts::COMMIT.observe_duration(began.elapsed());
                for (write_response, done) in response.data.0.into_iter().zip(done) {
                    let _ = done.send(SubmitResult::Applied(write_response));
                }
            }
            Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => {
                respond_to_all(done, || SubmitResult::Lost);
            }
            // Raft was restarted; the entry may or may not be in the log.
            Err(_) if instances.generation() != generation => {
                respond_to_all(done, || SubmitResult::Lost);
            }
            Err(e) => {
                let why = e.to_string();
                respond_to_all(done, || SubmitResult::Stopped(why.clone()));
            }
        }
    }
}

/// Returns how many of these writes fit in one entry; always at least one.
fn batch_len(sizes: impl Iterator<Item = usize>) -> usize {
    let mut bytes = 0_usize;
    let fits = |size: &usize| {
        bytes = bytes.saturating_add(*size);
        bytes <= MAX_BATCH_BYTES
    };
    sizes.take_while(fits).count().max(1)
}

fn respond_to_all(
    done: Vec<oneshot::Sender<SubmitResult>>,
    mut response: impl FnMut() -> SubmitResult,
) {
    for done in done {
        // The writer may no longer be waiting.
        let _ = done.send(response());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_writes_are_not_batched() {
        let mib = |sizes: &[usize]| batch_len(sizes.iter().map(|size| size << 20));
        assert_eq!(mib(&[1; 128]), 8);
        assert_eq!(
            mib(&[30, 30, 1]),
            1,
            "an oversized write gets its own entry"
        );
        assert_eq!(mib(&[7, 30]), 1);
        assert_eq!(batch_len([100; 128].into_iter()), 128);
    }
}
