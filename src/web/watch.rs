//! Observes every CIB change and every loss of quorum, independently of scrapes, so that outages
//! are timed precisely.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use tokio::sync::{Mutex, mpsc};

use super::metrics::Metrics;
use super::subscribers::SubscriberHub;
use crate::clock::Mono;
use crate::rpc::{AdminRequest, AdminResponse, Client, ClusterStatus};
use systole_admin::analysis::forecast::worst_cases;

/// Delay before reconnecting to the daemon.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
/// Maximum time between two processing passes while the CIB does not change. A pass is needed even
/// without changes, because the rate limit may have postponed a forecast that is now due.
const IDLE_POLL_INTERVAL: Duration = Duration::from_secs(60);
/// Pause after each processing pass, as a multiple of the time that the pass took. The pause keeps
/// this process from saturating a processor in a large, busy cluster.
const PAUSE_FACTOR: u32 = 4;
/// Maximum number of changes processed in one pass.
const MAX_CHANGES_PER_PASS: usize = 256;

/// Bounds of the interval between two checks for quorum.
const MIN_QUORUM_POLL_MS: u64 = 100;
const MAX_QUORUM_POLL_MS: u64 = 2_000;
/// Interval between two checks while this node has no quorum.
const NO_QUORUM_POLL_MS: u64 = 250;

/// The part of the daemon's status that changes without a change notice.
#[derive(Debug, Default, PartialEq, Eq)]
struct QuorumView {
    quorate: bool,
    /// Set while the node applies `no-quorum-policy` by itself: the progress of its operations.
    isolated_progress: Option<String>,
}

impl QuorumView {
    fn new(status: &ClusterStatus) -> Self {
        let more = &status.more;
        let progress = || format!("{:?} {:?}", more.coordinator, more.executor);
        Self {
            quorate: status.quorate,
            isolated_progress: more.alone.then(progress),
        }
    }
}

/// Returns when the daemon's status differs from `known`, which is then updated. Quorum is lost
/// when the run lease expires, so each check is timed for that moment.
async fn await_quorum_change(client: &mut Client, known: &mut QuorumView) {
    // A pass has just checked, and during a burst of changes the next one follows at once.
    let mut pause_ms = MIN_QUORUM_POLL_MS;
    loop {
        tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        let Ok(AdminResponse::Status(status)) = client.call(&AdminRequest::Status).await else {
            pause_ms = MAX_QUORUM_POLL_MS;
            continue;
        };
        let current = QuorumView::new(&status);
        if current != *known {
            *known = current;
            return;
        }
        let left_ms = status.quorate.then_some(status.more.lease.left_ms);
        pause_ms = left_ms
            .unwrap_or(NO_QUORUM_POLL_MS)
            .clamp(MIN_QUORUM_POLL_MS, MAX_QUORUM_POLL_MS);
    }
}

/// Follows changes forever, reconnecting as needed.
pub(super) async fn follow_forever(
    metrics: Arc<Mutex<Metrics>>,
    socket: &Path,
    hub: &SubscriberHub,
) {
    loop {
        follow(&metrics, socket, hub).await;
        tokio::time::sleep(RECONNECT_DELAY).await;
    }
}

/// Follows changes until the daemon disconnects.
async fn follow(metrics: &Arc<Mutex<Metrics>>, socket: &Path, hub: &SubscriberHub) {
    let Ok(mut client) = Client::connect(socket).await else {
        return;
    };
    let Ok(notices) = client.subscribe().await else {
        return;
    };
    // The subscription started before this status request, so no change after its log index is
    // missed. Earlier changes may be delivered too.
    let mut quorum = QuorumView::default();
    if let Ok(AdminResponse::Status(status)) = client.call(&AdminRequest::Status).await {
        hub.start_at(status.index);
        quorum = QuorumView::new(&status);
    }
    let (sender, mut receiver) = mpsc::unbounded_channel();
    // Timestamp each change on arrival, not when it is processed.
    let reading = tokio::spawn(async move {
        let mut notices = std::pin::pin!(notices);
        while let Some(Ok(notice)) = notices.next().await {
            if sender.send((Mono::now(), notice)).is_err() {
                return;
            }
        }
    });
    let mut batch = Vec::new();
    loop {
        let started = Mono::now();
        if let Some((cib, status)) = metrics.lock().await.process_changes(&batch).await {
            let metrics = Arc::clone(metrics);
            tokio::spawn(async move {
                let found = tokio::task::spawn_blocking(move || worst_cases(&cib, &status));
                if let Ok(Ok(found)) = found.await {
                    metrics.lock().await.forecast.store_result(found);
                }
            });
        }
        hub.record(batch.iter().map(|(_, notice)| notice));
        hub.notify();
        tokio::time::sleep(Duration::from_millis(Mono::now().since(started)) * PAUSE_FACTOR).await;
        batch.clear();
        let open = tokio::select! {
            count = receiver.recv_many(&mut batch, MAX_CHANGES_PER_PASS) => count > 0,
            () = await_quorum_change(&mut client, &mut quorum) => true,
            () = tokio::time::sleep(IDLE_POLL_INTERVAL) => true,
        };
        if !open {
            break;
        }
    }
    reading.abort();
}
