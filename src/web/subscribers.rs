//! Change notifications for open pages. They carry no content: each page fetches its own data with
//! its user's permissions.

use std::sync::{Arc, Mutex as Lock, PoisonError};
use std::time::Duration;

use serde_json::{Map, Value};
use tokio::sync::{Mutex, Notify, watch};

use super::change_feed::{ChangeFeed, Unsent};
use super::daemon::DaemonSnapshot;
use super::metrics::Metrics;
use crate::rpc::ChangeNotice;

/// Polling interval for state that is not in the CIB.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long shutdown waits for slow subscribers.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(1);
/// Maximum number of subscribers.
const MAX_SUBSCRIBERS: usize = 64;

/// The notification hub for open pages and event streams.
pub(super) struct SubscriberHub {
    notifications: watch::Sender<u64>,
    subscribed: Notify,
    /// The final message, set when the process is about to exit.
    shutdown: watch::Sender<Option<String>>,
    local_state: Lock<Map<String, Value>>,
    feed: Lock<ChangeFeed>,
}

impl SubscriberHub {
    /// Creates a hub without subscribers.
    pub(super) fn new() -> Self {
        Self {
            notifications: watch::Sender::new(0),
            subscribed: Notify::new(),
            shutdown: watch::Sender::new(None),
            local_state: Lock::default(),
            feed: Lock::default(),
        }
    }

    /// Records that all changes after this log index will be received.
    pub(super) fn start_at(&self, index: u64) {
        self.lock_feed().start_at(index);
    }

    /// Records these changes.
    pub(super) fn record<'n>(&self, notices: impl Iterator<Item = &'n ChangeNotice>) {
        let mut feed = self.lock_feed();
        notices.for_each(|notice| feed.record(notice));
    }

    /// Returns the changes that a subscriber lacks; see [`ChangeFeed::unsent`].
    pub(super) fn unsent(&self, sent: u64, serial: Option<u64>, until: u64) -> Option<Unsent> {
        self.lock_feed().unsent(sent, serial, until)
    }

    /// Returns the changes that a client may lack when it resumes at index `sent`. Several writes
    /// can share that index, and the client is only known to have received the first of them, so
    /// the others are included.
    pub(super) fn unsent_on_resume(&self, sent: u64, until: u64) -> Option<Unsent> {
        let feed = self.lock_feed();
        // Serial number 0 precedes every change, so this includes all retained changes at `sent`.
        let mut unsent = feed.unsent(sent, Some(0), until)?;
        let is_first_retained = sent > 0 && feed.unsent(sent - 1, None, sent - 1).is_some();
        if is_first_retained && unsent.entries.first().is_some_and(|it| it.index == sent) {
            unsent.entries.remove(0);
        }
        Some(unsent)
    }

    /// Returns the log index of the latest change.
    pub(super) fn latest_index(&self) -> u64 {
        self.lock_feed().latest_index()
    }

    fn lock_feed(&self) -> std::sync::MutexGuard<'_, ChangeFeed> {
        // Ignore lock poisoning: a panic cannot leave a partial change behind.
        self.feed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns this node's most recently polled quorum, lease and network paths.
    pub(super) fn local_state(&self) -> Map<String, Value> {
        let state = self
            .local_state
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        state.clone()
    }

    /// Returns the number of notifications so far.
    pub(super) fn notification_count(&self) -> u64 {
        *self.notifications.borrow()
    }

    /// Tells all subscribers that this process is exiting and where to reconnect, then waits for
    /// them to disconnect.
    pub(super) async fn announce_shutdown(&self, message: String) {
        self.shutdown.send_replace(Some(message));
        let deadline = tokio::time::Instant::now() + SHUTDOWN_GRACE;
        while self.notifications.receiver_count() > 0 && tokio::time::Instant::now() < deadline {
            tokio::time::sleep(SHUTDOWN_GRACE / 20).await;
        }
    }

    /// Returns a receiver for the final message.
    pub(super) fn shutdown_receiver(&self) -> watch::Receiver<Option<String>> {
        self.shutdown.subscribe()
    }

    /// Notifies subscribers of a change.
    pub(super) fn notify(&self) {
        self.notifications.send_modify(|number| *number += 1);
    }

    /// Subscribes to notifications. Returns `None` if there are too many subscribers.
    pub(super) fn subscribe(&self) -> Option<watch::Receiver<u64>> {
        if self.notifications.receiver_count() >= MAX_SUBSCRIBERS {
            return None;
        }
        let receiver = self.notifications.subscribe();
        self.subscribed.notify_one();
        Some(receiver)
    }

    /// While there are subscribers, polls for changes in the daemon's availability, quorum and
    /// network paths.
    pub(super) async fn poll_local_state(&self, metrics: Arc<Mutex<Metrics>>) {
        let mut last_fingerprint = String::new();
        loop {
            if self.notifications.receiver_count() == 0 {
                self.subscribed.notified().await;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            let snapshot = metrics.lock().await.snapshot().await;
            *self
                .local_state
                .lock()
                .unwrap_or_else(PoisonError::into_inner) = extract_local_state(&snapshot);
            let fingerprint = state_fingerprint(&snapshot);
            if fingerprint != last_fingerprint {
                last_fingerprint = fingerprint;
                self.notify();
            }
        }
    }
}

/// Returns the node's local state; empty if the daemon is down.
fn extract_local_state(snapshot: &Result<DaemonSnapshot, String>) -> Map<String, Value> {
    let Ok(DaemonSnapshot { status, .. }) = snapshot else {
        return Map::new();
    };
    let fields = [
        ("quorate", status.quorate.into()),
        ("index", status.index.into()),
        ("lease", serde_json::json!(status.more.lease)),
        (
            "paths",
            serde_json::to_value(&status.links).unwrap_or_default(),
        ),
    ];
    fields
        .map(|(name, value)| (name.to_owned(), value))
        .into_iter()
        .collect()
}

/// Returns a fingerprint of the displayed state that is not in the CIB.
fn state_fingerprint(snapshot: &Result<DaemonSnapshot, String>) -> String {
    let Ok(DaemonSnapshot { status, .. }) = snapshot else {
        return "gone".to_owned();
    };
    let trial = status.trial.as_ref().map(|trial| trial.number);
    let links = status.links.iter().map(|link| (link.node, link.state));
    let links: Vec<_> = links.collect();
    let quorate = status.quorate;
    format!("{quorate} {:?} {trial:?} {links:?}", status.leader)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::patch::diff;
    use crate::xml::{Element, write};

    #[test]
    fn resuming_delivers_the_other_writes_of_the_same_index() {
        let cib = |epoch: u64| Element::new("cib").with("epoch", epoch.to_string());
        let notices = [(6, 1), (7, 2), (7, 3), (8, 4)].map(|(index, epoch)| ChangeNotice {
            index,
            version: format!("0.{epoch}.0"),
            patch: Some(write::compact(
                &diff(&cib(epoch - 1), &cib(epoch)).to_element(),
            )),
        });
        let hub = SubscriberHub::new();
        hub.start_at(5);
        hub.record(notices.iter());
        let resume_at = |sent| {
            let entries = hub.unsent_on_resume(sent, 8)?.entries.into_iter();
            Some(entries.map(|it| it.version).collect::<Vec<_>>().join(" "))
        };
        assert_eq!(resume_at(4), None, "earlier changes are unknown");
        assert_eq!(resume_at(5).as_deref(), Some("0.1.0 0.2.0 0.3.0 0.4.0"));
        assert_eq!(resume_at(6).as_deref(), Some("0.2.0 0.3.0 0.4.0"));
        assert_eq!(resume_at(7).as_deref(), Some("0.3.0 0.4.0"));
        assert_eq!(resume_at(8).as_deref(), Some(""));
    }
}
