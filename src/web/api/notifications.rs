//! Change notifications without content. They are sent to users who may read only part of the
//! configuration, and to pages about other clusters. On each notification, the client reloads what
//! it is allowed to see.

use std::convert::Infallible;
use std::sync::Arc;

use axum::http::header;
use axum::response::sse::{Event, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::stream::unfold;
use tokio::sync::watch;
use tokio::time::interval;

use super::events::HEARTBEAT_INTERVAL;
use crate::subscribers::SubscriberHub;

/// Streams notifications until the process exits. A new client receives one immediately.
pub(super) fn stream(hub: Arc<SubscriberHub>, mut notifications: watch::Receiver<u64>) -> Response {
    notifications.mark_changed();
    let shutdown = hub.shutdown_receiver();
    let subscriber = (
        hub,
        notifications,
        shutdown,
        interval(HEARTBEAT_INTERVAL),
        false,
    );
    let events = unfold(subscriber, |mut subscriber| async move {
        let (hub, notifications, shutdown, heartbeat, is_closing) = &mut subscriber;
        if *is_closing {
            return None;
        }
        let event = tokio::select! {
            biased;
            message = shutdown.wait_for(Option::is_some) => {
                *is_closing = true;
                Event::default().event("bye").data(message.ok()?.clone()?)
            }
            changed = notifications.changed() => {
                changed.ok()?;
                notifications.borrow_and_update();
                Event::default().event("status").id(hub.latest_index().to_string()).data("{}")
            }
            _ = heartbeat.tick() => Event::default().event("node").data("{}"),
        };
        Some((Ok::<_, Infallible>(event), subscriber))
    });
    ([(header::CACHE_CONTROL, "no-store")], Sse::new(events)).into_response()
}
