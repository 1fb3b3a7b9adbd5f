//! Cached node loss forecast. Simulating the loss of each node is expensive, so the forecast is
//! computed once per cluster state, by one thread at a time.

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
    cached: Mutex<CachedForecast>,
    done: watch::Sender<()>,
    hub: Arc<SubscriberHub>,
}

#[derive(Default)]
struct CachedForecast {
    /// The cluster state that the forecast is based on.
    state_key: String,
    forecast: Option<Arc<Vec<DrillResult>>>,
    in_progress: bool,
    /// Whether a request timed out waiting for the forecast. If so, open pages must be notified
    /// when the forecast is ready.
    missed: bool,
}

impl ForecastCache {
    /// Creates an empty cache.
    pub(super) fn new(hub: Arc<SubscriberHub>) -> Self {
        let shared = Shared {
            cached: Mutex::default(),
            done: watch::Sender::new(()),
            hub,
        };
        Self {
            shared: Arc::new(shared),
        }
    }

    /// Returns the forecast for this state, or `None` on timeout. After a timeout, open pages are
    /// notified when the forecast is ready.
    pub(super) async fn get_or_compute(
        &self,
        snapshot: &DaemonSnapshot,
        timeout: Duration,
    ) -> Option<Arc<Vec<DrillResult>>> {
        let shared = &self.shared;
        let state_key = format!("{} {}", snapshot.metrics.cib, snapshot.status.quorate);
        let forecast = async {
            let mut done = shared.done.subscribe();
            loop {
                {
                    let mut cached = shared.cached.lock().expect("the lock is not poisoned");
                    if cached.state_key == state_key && !cached.in_progress {
                        return cached.forecast.clone();
                    }
                    if !cached.in_progress {
                        cached.in_progress = true;
                        spawn_forecast(shared, state_key.clone(), snapshot);
                    }
                }
                done.changed().await.ok()?;
            }
        };
        let forecast = tokio::time::timeout(timeout, forecast).await;
        if forecast.is_err() {
            shared
                .cached
                .lock()
                .expect("the lock is not poisoned")
                .missed = true;
        }
        forecast.ok().flatten()
    }
}

fn spawn_forecast(shared: &Arc<Shared>, state_key: String, snapshot: &DaemonSnapshot) {
    let (shared, cib, status) = (
        Arc::clone(shared),
        snapshot.cib.clone(),
        snapshot.status.clone(),
    );
    tokio::spawn(async move {
        let forecast =
            tokio::task::spawn_blocking(move || drill_each_node(&cib, Some(&status))).await;
        let missed = {
            let mut cached = shared.cached.lock().expect("the lock is not poisoned");
            let forecast = forecast.ok().and_then(Result::ok).map(Arc::new);
            let missed = cached.missed;
            *cached = CachedForecast {
                state_key,
                forecast,
                ..CachedForecast::default()
            };
            missed
        };
        shared.done.send_replace(());
        if missed {
            shared.hub.notify();
        }
    });
}
