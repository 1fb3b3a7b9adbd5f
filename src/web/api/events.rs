//! Server-sent event stream. Each change has a log index, which is the same on all nodes. A client
//! that reconnects, to this node or another, sends the last index it received and either gets
//! all later changes or a `reset`. Writes of one group commit share an index, so it can miss those
//! that had not been sent yet at its last index.
//!
//! ```text
//!   operation, change, ...   individual events, each containing its index
//!   status  id: 4711         diff since the last status; all events up to this index were sent
//! ```
//! Only the last event of such a batch has an id, so a client that disconnects before it receives
//! the whole batch again.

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
use systole_admin::show::json_fields::moment;

/// Heartbeat interval. An open page marks itself stale after a few seconds without events.
pub(super) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum duration of a stream, after which the client must authenticate again.
const MAX_STREAM_DURATION: Duration = Duration::from_secs(300);

/// Why the stream woke up.
enum WakeReason {
    /// The state changed.
    News,
    /// A heartbeat is due.
    Beat,
    /// The process is exiting, with this final message.
    End(String),
}

/// One subscriber of the event stream.
pub(super) struct EventSubscriber {
    board: Arc<StatusCache>,
    pages: Arc<SubscriberHub>,
    news: watch::Receiver<u64>,
    farewell: watch::Receiver<Option<String>>,
    beat: Interval,
    caller: Caller,
    /// The log index up to which events were sent.
    heard: u64,
    /// The feed's last change at that time; more with the same index may follow.
    serial: Option<u64>,
    /// Whether the client gave an index and wants all events since then.
    resumes: bool,
    /// The last state sent to the client.
    known: Option<Arc<CachedStatus>>,
    /// Whether the client was told that the daemon is unavailable.
    silent: bool,
    /// The transitions last reported to the client.
    transitions: BTreeSet<i64>,
    waiting: VecDeque<Event>,
    ends: bool,
    until: Instant,
}

impl EventSubscriber {
    /// Creates a subscriber that resumes after `heard`, or starts from now.
    pub(super) fn new(
        (board, pages): (Arc<StatusCache>, Arc<SubscriberHub>),
        mut news: watch::Receiver<u64>,
        caller: Caller,
        heard: Option<u64>,
    ) -> Self {
        // Send the current state immediately.
        news.mark_changed();
        Self {
            heard: heard.unwrap_or_else(|| pages.latest_index()),
            serial: None,
            resumes: heard.is_some(),
            farewell: pages.shutdown_receiver(),
            beat: interval(HEARTBEAT_INTERVAL),
            known: None,
            silent: false,
            transitions: BTreeSet::new(),
            waiting: VecDeque::new(),
            ends: false,
            until: Instant::now() + MAX_STREAM_DURATION,
            board,
            pages,
            news,
            caller,
        }
    }

    /// Returns the event stream as an HTTP response.
    pub(super) fn stream(self) -> Response {
        let events = unfold(self, |mut listener| async move {
            let event = listener.next().await?;
            Some((Ok::<_, Infallible>(event), listener))
        });
        ([(header::CACHE_CONTROL, "no-store")], Sse::new(events)).into_response()
    }

    async fn next(&mut self) -> Option<Event> {
        loop {
            if let Some(event) = self.waiting.pop_front() {
                return Some(event);
            }
            if self.ends {
                return None;
            }
            match self.wait_for_wakeup().await? {
                WakeReason::News => self.queue_new_events().await,
                WakeReason::Beat if Instant::now() >= self.until => {
                    // Without this, browsers wait 3 to 5 s to reconnect, and their pages are marked
                    // stale.
                    let last = self.heartbeat_event().retry(HEARTBEAT_INTERVAL);
                    self.waiting.push_back(last);
                    self.ends = true;
                }
                WakeReason::Beat => return Some(self.heartbeat_event()),
                WakeReason::End(word) => {
                    self.waiting
                        .push_back(Event::default().event("bye").data(word));
                    self.ends = true;
                }
            }
        }
    }

    async fn wait_for_wakeup(&mut self) -> Option<WakeReason> {
        tokio::select! {
            biased;
            word = self.farewell.wait_for(Option::is_some) => {
                Some(WakeReason::End(word.ok()?.clone()?))
            }
            changed = self.news.changed() => changed.ok().map(|()| WakeReason::News),
            _ = self.beat.tick() => Some(WakeReason::Beat),
        }
    }

    /// Returns the heartbeat event, with this node's local state, which is not in the log.
    fn heartbeat_event(&self) -> Event {
        let mut told = Map::new();
        if let Some(state) = self.known.as_ref().filter(|_| !self.silent) {
            let view = state.whole.get("view");
            told.insert(
                "node".into(),
                view.map_or(Value::Null, |it| it["node"].clone()),
            );
            for (name, value) in self.pages.local_state() {
                told.insert(name, value);
            }
        }
        sse_event("node", &told.into())
    }

    /// Queues the events since the last check.
    async fn queue_new_events(&mut self) {
        let number = *self.news.borrow_and_update();
        let state = match self.board.state_after(number).await {
            Ok(state) => state,
            Err(why) => {
                // Report this only once. When the daemon returns, the full state is sent again.
                if !std::mem::replace(&mut self.silent, true) {
                    let silent = json!({ "silent": why });
                    self.waiting.push_back(sse_event("status", &silent));
                }
                return;
            }
        };
        if !state.is_readable_by(&self.caller) {
            self.ends = true;
            return;
        }
        let happened = self.pages.unsent(self.heard, self.serial, state.index);
        let missed = happened.is_none() && (self.resumes || self.known.is_some());
        let before = self.known.replace(Arc::clone(&state));
        self.serial = happened.as_ref().and_then(|it| it.serial);
        for one in happened.into_iter().flat_map(|it| it.entries) {
            self.queue_change_events(&one, &state);
        }
        let silent = std::mem::take(&mut self.silent);
        let told = match &before {
            Some(before) if !missed && !silent => {
                for record in new_fencing_records(&before.whole, &state.whole) {
                    self.waiting.push_back(sse_event("fencing", record));
                }
                if before.whole.get("trial") != state.whole.get("trial") {
                    let trial = json!({ "trial": state.whole.get("trial") });
                    self.waiting.push_back(sse_event("trial", &trial));
                }
                let told = diff_states(&before.whole, &state.whole);
                // A batch always ends with a status event.
                told.or_else(|| {
                    let more = state.whole.get_key_value("more").into_iter();
                    let more = more.map(|(name, value)| (name.clone(), value.clone()));
                    (!self.waiting.is_empty()).then(|| more.collect())
                })
            }
            _ if missed || silent => Some(state.whole.clone()),
            _ => Some(full_state(&state.whole)),
        };
        self.heard = state.index;
        if let Some(told) = told {
            let name = if missed || silent { "reset" } else { "status" };
            let last = sse_event(name, &told.into()).id(state.index.to_string());
            self.waiting.push_back(last);
        } else {
            // Forecasts and other clusters appear in the web UI but not in the status.
            self.waiting.push_back(sse_event("page", &json!({})));
        }
    }

    /// Queues the events for one CIB change.
    fn queue_change_events(&mut self, one: &FeedEntry, state: &CachedStatus) {
        if one.configuration {
            let mut change = json!({
                "index": one.index,
                "version": one.version,
                "objects": one.objects,
            });
            let made = state.changes.get(&one.version).and_then(Value::as_object);
            for (name, value) in made.into_iter().flatten() {
                change[name] = value.clone();
            }
            self.waiting.push_back(sse_event("change", &change));
        }
        if !one.transitions.is_empty() {
            for number in one.transitions.difference(&self.transitions) {
                let begun = json!({ "index": one.index, "transition": number });
                self.waiting.push_back(sse_event("transition", &begun));
            }
            self.transitions.clone_from(&one.transitions);
        }
        for done in &one.operations {
            let operation = json!({
                "index": one.index,
                "time": moment(done.time_s.saturating_mul(1000)),
                "text": done.text,
                "about": done.about,
                "failed": done.failed,
                "took_ms": done.took_ms,
            });
            self.waiting.push_back(sse_event("operation", &operation));
        }
    }
}

fn sse_event(name: &str, data: &Value) -> Event {
    Event::default().event(name).data(data.to_string())
}
