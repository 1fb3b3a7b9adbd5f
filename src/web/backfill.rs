//! Loads the decisions made before this process started, from every node that was the coordinator,
//! so that upgrading the web process does not empty the timeline.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;

use super::event_log::{Note, What};
use super::metrics::Metrics;
use crate::cib::Cib;
use crate::clock::Mono;
use crate::rpc::Paths;
use systole_admin::access;
use systole_admin::analysis::explain::{Asked, news};
use systole_admin::ops::transition_archive;

/// Number of recent transitions loaded.
const MOST: usize = 50;
/// Time limit for loading. A large cluster's transitions are slow to explain, and they are
/// optional.
const PATIENCE_MS: u64 = 20_000;
/// Delay before each attempt; the data is not needed until a page is opened.
const PAUSE: Duration = Duration::from_secs(3);
/// Maximum number of sentences per decision.
const SENTENCES: usize = 6;

/// Retries until the daemon responds, then adds the decisions to the event log.
pub(super) async fn learn(metrics: Arc<Mutex<Metrics>>, paths: Paths) {
    loop {
        tokio::time::sleep(PAUSE).await;
        let (socket, data) = (paths.socket.clone(), paths.data.clone());
        let known = tokio::task::spawn_blocking(move || decided(&socket, &data));
        if let Ok(Some(notes)) = known.await {
            metrics.lock().await.diary.remember(notes);
            return;
        }
    }
}

/// Returns the decisions with their reasons, oldest first, or `None` if the daemon is unavailable.
fn decided(socket: &Path, data: &Path) -> Option<Vec<Note>> {
    let (began, mut access) = (Mono::now(), access::at(socket.to_owned()));
    let all = transition_archive::list(&mut *access, data, MOST).ok()?;
    if all.missing.iter().any(|it| it.node.is_none()) {
        return None;
    }
    let mut notes: Vec<Note> = Vec::new();
    for one in all.found.iter().rev() {
        if Mono::now().since(began) > PATIENCE_MS {
            break;
        }
        // The input may have been overwritten in the meantime.
        let Ok(saved) = transition_archive::read(&mut *access, data, one) else {
            continue;
        };
        let asked = Asked::of(Cib::new(saved.cib), None, saved.transition.is_none());
        let why = news(&asked.outcome, SENTENCES);
        if !why.is_empty() {
            notes.push(Note {
                from_ms: one.kept_ms,
                until_ms: one.kept_ms,
                what: What::Decided(why),
            });
        }
    }
    notes.reverse();
    // The same decision repeats until it has been carried out.
    notes.dedup_by(|later, earlier| later.what == earlier.what);
    Some(notes)
}
