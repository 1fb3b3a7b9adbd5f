//! Cached node loss forecast. It simulates the loss of every node, so it is computed once per
//! cluster state, by one thread at a time.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::watch;

use crate::daemon::DaemonSnapshot;
use crate::subscribers::SubscriberHub;
use systole_admin::analysis::forecast::{DrillResult, drill_each_node};

/// The latest forecast, and the requests waiting for the next one.
pub(super) struct ForecastCache {
    shared: Arc<Shared>,
}

struct Shared {
    known: Mutex<CachedForecast>,
    done: watch::Sender<()>,
    pages: Arc<SubscriberHub>,
}

#[derive(Default)]
struct CachedForecast {
    /// The cluster state that the forecast is based on.
    from: String,
    found: Option<Arc<Vec<DrillResult>>>,
    under_way: bool,
    /// Whether a page was served without the forecast.
    missed: bool,
}

impl ForecastCache {
    /// Creates an empty cache.
    pub(super) fn new(pages: Arc<SubscriberHub>) -> Self {
        let shared = Shared {
            known: Mutex::default(),
            done: watch::Sender::new(()),
            pages,
        };
        Self {
            shared: Arc::new(shared),
        }
    }

    /// Returns the forecast for this state, or `None` on timeout. Open pages are then notified when
    /// it is ready.
    pub(super) async fn get_or_compute(
        &self,
        seen: &DaemonSnapshot,
        patience: Duration,
    ) -> Option<Arc<Vec<DrillResult>>> {
        let shared = &self.shared;
        let from = format!("{} {}", seen.measured.cib, seen.status.quorate);
        let found = async {
            let mut done = shared.done.subscribe();
            loop {
                {
                    let mut known = shared.known.lock().expect("no panic while held");
                    if known.from == from && !known.under_way {
                        return known.found.clone();
                    }
                    if !known.under_way {
                        known.under_way = true;
                        spawn_forecast(shared, from.clone(), seen);
                    }
                }
                done.changed().await.ok()?;
            }
        };
        let found = tokio::time::timeout(patience, found).await;
        if found.is_err() {
            shared.known.lock().expect("no panic while held").missed = true;
        }
        found.ok().flatten()
    }
}

fn spawn_forecast(shared: &Arc<Shared>, from: String, seen: &DaemonSnapshot) {
    let (shared, cib, status) = (Arc::clone(shared), seen.cib.clone(), seen.status.clone());
    tokio::spawn(async move {
        let found = tokio::task::spawn_blocking(move || drill_each_node(&cib, Some(&status))).await;
        let missed = {
            let mut known = shared.known.lock().expect("no panic while held");
            let found = found.ok().and_then(Result::ok).map(Arc::new);
            let missed = known.missed;
            *known = CachedForecast {
                from,
                found,
                ..CachedForecast::default()
            };
            missed
        };
        shared.done.send_replace(());
        if missed {
            shared.pages.notify();
        }
    });
}
