//! Loads the policy engine's decisions from before this process started, so that restarting the web
//! process does not empty the timeline. The decisions come from the transition archives of all
//! former coordinators.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;

use super::event_log::{EventLogEntry, EventLogKind};
use super::metrics::Metrics;
use crate::cib::Cib;
use crate::clock::Mono;
use crate::rpc::Paths;
use systole_admin::access;
use systole_admin::analysis::explain::{ExplainContext, summarize_changes};
use systole_admin::ops::transition_archive;

/// Number of recent transitions loaded.
const MAX_TRANSITIONS: usize = 50;
/// Time limit for loading past decisions. Explaining a large cluster's transitions is slow, and the
/// timeline works without them.
const LOAD_TIMEOUT_MS: u64 = 20_000;
/// Delay before each attempt; the data is not needed until a page is opened.
const RETRY_DELAY: Duration = Duration::from_secs(3);
/// Maximum number of sentences per decision.
const MAX_SENTENCES: usize = 6;

/// Retries until the daemon responds, then adds the decisions to the event log.
pub(super) async fn backfill_event_log(metrics: Arc<Mutex<Metrics>>, paths: Paths) {
    loop {
        tokio::time::sleep(RETRY_DELAY).await;
        let (socket, data) = (paths.socket.clone(), paths.data.clone());
        let loaded = tokio::task::spawn_blocking(move || load_decisions(&socket, &data));
        if let Ok(Some(entries)) = loaded.await {
            metrics.lock().await.event_log.backfill(entries);
            return;
        }
    }
}

/// Returns the decisions with their reasons, oldest first, or `None` if the daemon is unavailable.
fn load_decisions(socket: &Path, data: &Path) -> Option<Vec<EventLogEntry>> {
    let (started, mut access) = (Mono::now(), access::connect_to_socket(socket.to_owned()));
    let all = transition_archive::list(&mut *access, data, MAX_TRANSITIONS).ok()?;
    if all.missing.iter().any(|it| it.node.is_none()) {
        return None;
    }
    let mut entries: Vec<EventLogEntry> = Vec::new();
    for archived in all.found.iter().rev() {
        if Mono::now().since(started) > LOAD_TIMEOUT_MS {
            break;
        }
        // The archived scheduler input may have been overwritten since it was listed.
        let Ok(saved) = transition_archive::read(&mut *access, data, archived) else {
            continue;
        };
        let context =
            ExplainContext::from_cib(Cib::new(saved.cib), None, saved.transition.is_none());
        let why = summarize_changes(&context.outcome, MAX_SENTENCES);
        if !why.is_empty() {
            entries.push(EventLogEntry {
                from_ms: archived.kept_ms,
                until_ms: archived.kept_ms,
                kind: EventLogKind::Decision(why),
            });
        }
    }
    entries.reverse();
    // Drop duplicates: the policy engine repeats a decision until it has been carried out.
    entries.dedup_by(|later, earlier| later.kind == earlier.kind);
    Some(entries)
}
