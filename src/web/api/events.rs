//! Server-sent event stream. Each change has a log index, which is the same on all nodes. A client
//! that reconnects, to this node or another, sends the last index it received and either gets all
//! later changes or a `reset`. Events are sent in batches:
//!
//! ```text
//!   operation, change, ...   individual events, each containing its index
//!   status  id: 4711         diff since the last status; all events up to this index were sent
//! ```
//! Only the last event of a batch has an id, so a client that disconnects in the middle of a batch
//! receives all of it again. Writes that are committed together share an index, and may be spread
//! over several batches. A client that resumes at such an index receives all but the first of these
//! writes again.

use std::collections::{BTreeSet, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::http::header;
use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::stream::unfold;
use serde_json::{Map, Value, json};
use tokio::sync::watch;
use tokio::time::{Instant, Interval, interval};

use super::status_cache::{
    CachedStatus, StatusCache, diff_states, full_state, new_fencing_records,
};
use crate::change_feed::FeedEntry;
use crate::rpc::Caller;
use crate::subscribers::SubscriberHub;
use systole_admin::show::time::Time;

/// Heartbeat interval. An open page marks itself stale after a few seconds without events.
pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum duration of a stream, after which the client must authenticate again.
const MAX_STREAM_DURATION: Duration = Duration::from_secs(300);

/// Why the stream woke up.
enum WakeReason {
    /// The state changed.
    Changed,
    /// A heartbeat is due.
    Heartbeat,
    /// The process is exiting, with this final message.
    Shutdown(String),
}

/// One subscriber of the event stream.
pub(super) struct EventSubscriber {
    status_cache: Arc<StatusCache>,
    hub: Arc<SubscriberHub>,
    notifications: watch::Receiver<u64>,
    shutdown: watch::Receiver<Option<String>>,
    heartbeat: Interval,
    caller: Caller,
    /// The log index up to which events were sent.
    sent_index: u64,
    /// Serial number of the last feed entry that was sent. More entries with the same log index may
    /// follow.
    serial: Option<u64>,
    /// Whether the client sent a log index and wants all events after it.
    resumes: bool,
    /// The last state sent to the client.
    last_state: Option<Arc<CachedStatus>>,
    /// Whether the client was told that the daemon is unavailable.
    reported_unavailable: bool,
    /// The transitions last reported to the client.
    transitions: BTreeSet<i64>,
    queue: VecDeque<Event>,
    is_closing: bool,
    deadline: Instant,
}

impl EventSubscriber {
    /// Creates a subscriber that resumes after `sent_index`, or starts from now.
    pub(super) fn new(
        (status_cache, hub): (Arc<StatusCache>, Arc<SubscriberHub>),
        mut notifications: watch::Receiver<u64>,
        caller: Caller,
        sent_index: Option<u64>,
    ) -> Self {
        // Send the current state immediately.
        notifications.mark_changed();
        Self {
            sent_index: sent_index.unwrap_or_else(|| hub.latest_index()),
            serial: None,
            resumes: sent_index.is_some(),
            shutdown: hub.shutdown_receiver(),
            heartbeat: interval(HEARTBEAT_INTERVAL),
            last_state: None,
            reported_unavailable: false,
            transitions: BTreeSet::new(),
            queue: VecDeque::new(),
            is_closing: false,
            deadline: Instant::now() + MAX_STREAM_DURATION,
            status_cache,
            hub,
            notifications,
            caller,
        }
    }

    /// Returns the event stream as an HTTP response.
    pub(super) fn stream(self) -> Response {
        let events = unfold(self, |mut subscriber| async move {
            let event = subscriber.next().await?;
            Some((Ok::<_, Infallible>(event), subscriber))
        });
        ([(header::CACHE_CONTROL, "no-store")], Sse::new(events)).into_response()
    }

    async fn next(&mut self) -> Option<Event> {
        loop {
            if let Some(event) = self.queue.pop_front() {
                return Some(event);
            }
            if self.is_closing {
                return None;
            }
            match self.wait_for_wakeup().await? {
                WakeReason::Changed => self.queue_new_events().await,
                WakeReason::Heartbeat if Instant::now() >= self.deadline => {
                    // Set a short retry interval. By default, browsers wait 3 to 5 s to reconnect,
                    // which is long enough for the page to be marked stale.
                    let last = self.heartbeat_event().retry(HEARTBEAT_INTERVAL);
                    self.queue.push_back(last);
                    self.is_closing = true;
                }
                WakeReason::Heartbeat => return Some(self.heartbeat_event()),
                WakeReason::Shutdown(message) => {
                    self.queue
                        .push_back(Event::default().event("bye").data(message));
                    self.is_closing = true;
                }
            }
        }
    }

    async fn wait_for_wakeup(&mut self) -> Option<WakeReason> {
        tokio::select! {
            biased;
            message = self.shutdown.wait_for(Option::is_some) => {
                Some(WakeReason::Shutdown(message.ok()?.clone()?))
            }
            changed = self.notifications.changed() => changed.ok().map(|()| WakeReason::Changed),
            _ = self.heartbeat.tick() => Some(WakeReason::Heartbeat),
        }
    }

    /// Returns the heartbeat event. It carries this node's local state, because that state is not
    /// in the replicated log.
    fn heartbeat_event(&self) -> Event {
        let mut data = Map::new();
        if let Some(state) = self
            .last_state
            .as_ref()
            .filter(|_| !self.reported_unavailable)
        {
            let view = state.status.get("view");
            data.insert(
                "node".into(),
                view.map_or(Value::Null, |it| it["node"].clone()),
            );
            for (name, value) in self.hub.local_state() {
                data.insert(name, value);
            }
        }
        sse_event("node", &data.into())
    }

    /// Queues the events since the last check.
    async fn queue_new_events(&mut self) {
        let number = *self.notifications.borrow_and_update();
        let state = match self.status_cache.state_after(number).await {
            Ok(state) => state,
            Err(why) => {
                // Report the unavailable daemon only once. When the daemon returns, the full state
                // is sent again.
                if !std::mem::replace(&mut self.reported_unavailable, true) {
                    let unavailable = json!({ "silent": why });
                    self.queue.push_back(sse_event("status", &unavailable));
                }
                return;
            }
        };
        if !state.is_readable_by(&self.caller) {
            self.is_closing = true;
            return;
        }
        let unsent = match self.resumes && self.last_state.is_none() {
            true => self.hub.unsent_on_resume(self.sent_index, state.index),
            false => self.hub.unsent(self.sent_index, self.serial, state.index),
        };
        let missed = unsent.is_none() && (self.resumes || self.last_state.is_some());
        let before = self.last_state.replace(Arc::clone(&state));
        self.serial = unsent.as_ref().and_then(|it| it.serial);
        for entry in unsent.into_iter().flat_map(|it| it.entries) {
            self.queue_change_events(&entry, &state);
        }
        let unavailable = std::mem::take(&mut self.reported_unavailable);
        let data = match &before {
            Some(before) if !missed && !unavailable => {
                for record in new_fencing_records(&before.status, &state.status) {
                    self.queue.push_back(sse_event("fencing", record));
                }
                if before.status.get("trial") != state.status.get("trial") {
                    let trial = json!({ "trial": state.status.get("trial") });
                    self.queue.push_back(sse_event("trial", &trial));
                }
                let data = diff_states(&before.status, &state.status);
                // A batch always ends with a status event.
                data.or_else(|| {
                    let more = state.status.get_key_value("more").into_iter();
                    let more = more.map(|(name, value)| (name.clone(), value.clone()));
                    (!self.queue.is_empty()).then(|| more.collect())
                })
            }
            _ if missed || unavailable => Some(state.status.clone()),
            _ => Some(full_state(&state.status)),
        };
        self.sent_index = state.index;
        if let Some(data) = data {
            let name = if missed || unavailable {
                "reset"
            } else {
                "status"
            };
            let last = sse_event(name, &data.into()).id(state.index.to_string());
            self.queue.push_back(last);
        } else {
            // The status is unchanged, but pages must still refresh: forecasts and other clusters
            // appear in the web UI but not in the status.
            self.queue.push_back(sse_event("page", &json!({})));
        }
    }

    /// Queues the events for one CIB change.
    fn queue_change_events(&mut self, entry: &FeedEntry, state: &CachedStatus) {
        if entry.configuration {
            let mut change = json!({
                "index": entry.index,
                "version": entry.version,
                "objects": entry.objects,
            });
            let summary = state.changes.get(&entry.version).and_then(Value::as_object);
            for (name, value) in summary.into_iter().flatten() {
                change[name] = value.clone();
            }
            self.queue.push_back(sse_event("change", &change));
        }
        if !entry.transitions.is_empty() {
            for number in entry.transitions.difference(&self.transitions) {
                let data = json!({ "index": entry.index, "transition": number });
                self.queue.push_back(sse_event("transition", &data));
            }
            self.transitions.clone_from(&entry.transitions);
        }
        for record in &entry.operations {
            let operation = json!({
                "index": entry.index,
                "time": Time::from_seconds(record.time_s),
                "text": record.text,
                "about": record.about,
                "failed": record.failed,
                "took_ms": record.took_ms,
            });
            self.queue.push_back(sse_event("operation", &operation));
        }
    }
}

fn sse_event(name: &str, data: &Value) -> Event {
    Event::default().event(name).data(data.to_string())
}
