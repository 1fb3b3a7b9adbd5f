//! Change notifications without content, for users who may read only part of the configuration and
//! for pages about other clusters. Clients reload what they are allowed to see.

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
pub(super) fn stream(pages: Arc<SubscriberHub>, mut news: watch::Receiver<u64>) -> Response {
    news.mark_changed();
    let farewell = pages.shutdown_receiver();
    let listener = (pages, news, farewell, interval(HEARTBEAT_INTERVAL), false);
    let events = unfold(listener, |mut listener| async move {
        let (pages, news, farewell, beat, ends) = &mut listener;
        if *ends {
            return None;
        }
        let event = tokio::select! {
            biased;
            word = farewell.wait_for(Option::is_some) => {
                *ends = true;
                Event::default().event("bye").data(word.ok()?.clone()?)
            }
            changed = news.changed() => {
                changed.ok()?;
                news.borrow_and_update();
                Event::default().event("status").id(pages.latest_index().to_string()).data("{}")
            }
            _ = beat.tick() => Event::default().event("node").data("{}"),
        };
        Some((Ok::<_, Infallible>(event), listener))
    });
    ([(header::CACHE_CONTROL, "no-store")], Sse::new(events)).into_response()
}
