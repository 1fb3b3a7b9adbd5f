//! Observes every CIB change, independently of scrapes, so that outages are timed precisely.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use tokio::sync::{Mutex, mpsc};

use super::metrics::Metrics;
use super::subscribers::Pages;
use crate::clock::Mono;
use crate::rpc::{AdminAnswer, AdminRequest, Client};
use systole_admin::analysis::forecast::single_losses;

/// Delay before reconnecting to the daemon.
const AGAIN: Duration = Duration::from_secs(1);
/// Interval for checking without a change, since rate-limited work may be pending.
const IDLE: Duration = Duration::from_secs(60);
/// Pause after each pass, as a multiple of its duration, so that a large, busy cluster does not
/// saturate a processor.
const REST: u32 = 4;
/// Maximum number of changes processed in one pass.
const MOST: usize = 256;

/// Follows changes forever, reconnecting as needed.
pub(super) async fn keep(metrics: Arc<Mutex<Metrics>>, socket: &Path, pages: &Pages) {
    loop {
        follow(&metrics, socket, pages).await;
        tokio::time::sleep(AGAIN).await;
    }
}

/// Follows changes until the daemon disconnects.
async fn follow(metrics: &Arc<Mutex<Metrics>>, socket: &Path, pages: &Pages) {
    let Ok(mut client) = Client::connect(socket).await else {
        return;
    };
    let Ok(notices) = client.subscribe().await else {
        return;
    };
    // Changes before this response may be delivered again; none after it are missed.
    if let Ok(AdminAnswer::Status(status)) = client.call(&AdminRequest::Status).await {
        pages.begin(status.index);
    }
    let (arrived, mut arriving) = mpsc::unbounded_channel();
    // Timestamp each change on arrival, not when it is processed.
    let reading = tokio::spawn(async move {
        let mut notices = std::pin::pin!(notices);
        while let Some(Ok(notice)) = notices.next().await {
            if arrived.send((Mono::now(), notice)).is_err() {
                return;
            }
        }
    });
    let mut news = Vec::new();
    loop {
        let began = Mono::now();
        if let Some((cib, status)) = metrics.lock().await.changed(&news).await {
            let metrics = Arc::clone(metrics);
            tokio::spawn(async move {
                let found = tokio::task::spawn_blocking(move || single_losses(&cib, &status));
                if let Ok(Ok(found)) = found.await {
                    metrics.lock().await.foresight.take(found);
                }
            });
        }
        pages.hear(news.iter().map(|(_, notice)| notice));
        pages.tell();
        tokio::time::sleep(Duration::from_millis(Mono::now().since(began)) * REST).await;
        news.clear();
        let next = arriving.recv_many(&mut news, MOST);
        if tokio::time::timeout(IDLE, next).await == Ok(0) {
            break;
        }
    }
    reading.abort();
}
