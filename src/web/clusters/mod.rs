//! Overview of other clusters. For each cluster, it shows a one-sentence status, or the time at
//! which the cluster became unreachable.
//!
//! Inputs: `clusters` under `[web]` in this host's settings; responses from the clusters' web
//! servers.
//! Outputs: each cluster's latest response, for the local web UI. The access tokens never leave
//! this process.
//! Side effects: TLS requests with read-only tokens; reads the token files.

mod client;
pub(super) mod standalone;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use serde::{Deserialize, Serialize};

use super::subscribers::SubscriberHub;
use crate::clock::wall_s;
use crate::rpc::{LinkedCluster, WebSettings};

/// Polling interval for each cluster.
// Polling with a revoked token must not exceed the other cluster's rate limit for failed
// authentication, which is one attempt in 6 s.
const POLL_INTERVAL: Duration = Duration::from_secs(7);

/// A cluster's summary of its own status.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClusterSummary {
    /// The cluster's name.
    pub(super) cluster: String,
    /// Overall state: `bad`, `warn`, `unsure` (unknown), `ok` or `meant` (stopped or empty on
    /// purpose).
    pub(super) state: String,
    /// Whether the responding node has quorum. If not, another node may be more up to date.
    pub(super) quorate: bool,
    /// The headline of the cluster's overview page, in each UI language.
    pub(super) answer: BTreeMap<String, String>,
}

/// One monitored cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct MonitoredCluster {
    /// The cluster's name in the local settings.
    pub(super) name: String,
    /// URL of the cluster's own web UI, where users log in separately.
    pub(super) link: String,
    /// The time and content of the last response.
    pub(super) last_response: Option<(i64, ClusterSummary)>,
    /// Since when the cluster has been unreachable, and why.
    pub(super) unreachable: Option<(i64, String)>,
}

impl MonitoredCluster {
    fn new(cluster: &LinkedCluster) -> Self {
        let first = cluster.addresses.first().map_or("", String::as_str);
        Self {
            name: cluster.name.clone(),
            link: client::web_ui_url(first),
            last_response: None,
            unreachable: None,
        }
    }

    /// Whether the cluster responds, but rejects the token.
    pub(super) fn rejects_token(&self) -> bool {
        self.unreachable
            .as_ref()
            .is_some_and(|it| it.1.ends_with(client::TOKEN_REJECTED))
    }

    /// Updates the state with the result of a poll.
    fn with_poll_result(
        mut self,
        result: Result<(String, ClusterSummary), String>,
        now_s: i64,
    ) -> Self {
        match result {
            Ok((link, summary)) => {
                self.link = link;
                (self.last_response, self.unreachable) = (Some((now_s, summary)), None);
            }
            Err(why) => {
                let heard_s = self.last_response.as_ref().map(|response| response.0);
                let since_s = self
                    .unreachable
                    .as_ref()
                    .map(|unreachable| unreachable.0)
                    .or(heard_s);
                self.unreachable = Some((since_s.unwrap_or(now_s), why));
            }
        }
        self
    }

    /// Returns the displayed fields, for change detection.
    fn displayed_fields(&self) -> (Option<&ClusterSummary>, Option<&(i64, String)>) {
        (
            self.last_response.as_ref().map(|response| &response.1),
            self.unreachable.as_ref(),
        )
    }
}

/// All monitored clusters.
#[derive(Default)]
pub(super) struct ClusterMonitor(Mutex<Vec<MonitoredCluster>>);

impl ClusterMonitor {
    /// Returns the last known state of each cluster.
    pub(super) fn all(&self) -> Vec<MonitoredCluster> {
        self.0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Polls the clusters forever. The settings are reread each round, so changes need no restart.
    pub(super) async fn poll_forever(
        self: Arc<Self>,
        hub: Arc<SubscriberHub>,
        settings: impl Fn() -> Result<WebSettings, String>,
    ) {
        let mut last_error = String::new();
        loop {
            match settings() {
                Ok(settings) => {
                    last_error.clear();
                    if self.poll_all(&settings.clusters).await {
                        hub.notify();
                    }
                }
                Err(why) if why != last_error => {
                    tracing::warn!(error = %why, "cannot poll other clusters because the settings failed to load: {why}");
                    {
                        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
                        for it in all.iter_mut() {
                            let why =
                                "failed to read this host's settings: see the web server's log";
                            *it = it.clone().with_poll_result(Err(why.to_owned()), wall_s());
                        }
                    }
                    hub.notify();
                    last_error = why;
                }
                Err(_) => {}
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Polls all clusters concurrently. Returns whether any displayed state changed.
    async fn poll_all(&self, configured: &[LinkedCluster]) -> bool {
        let before = self.all();
        let previous =
            |cluster: &LinkedCluster| before.iter().find(|it| it.name == cluster.name).cloned();
        let mut polls = Vec::new();
        for cluster in configured {
            let previous = previous(cluster).unwrap_or_else(|| MonitoredCluster::new(cluster));
            polls.push(async move {
                previous.with_poll_result(client::fetch_summary(cluster).await, wall_s())
            });
        }
        let now = join_all(polls).await;
        let shown = |all: &[MonitoredCluster]| {
            format!(
                "{:?}",
                all.iter()
                    .map(MonitoredCluster::displayed_fields)
                    .collect::<Vec<_>>()
            )
        };
        let is_new = shown(&now) != shown(&before);
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = now;
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreachable_since_is_the_time_of_the_last_response() {
        let cluster = LinkedCluster {
            name: "bank".into(),
            addresses: vec!["bank1".into()],
            token_file: "/etc/systole/bank".into(),
        };
        let summary = ClusterSummary {
            cluster: "bank".into(),
            state: "ok".into(),
            quorate: true,
            answer: BTreeMap::new(),
        };
        let unreachable =
            |it: &MonitoredCluster| it.unreachable.as_ref().map(|unreachable| unreachable.0);
        let never = MonitoredCluster::new(&cluster).with_poll_result(Err("refused".into()), 5);
        assert_eq!(
            unreachable(&never.with_poll_result(Err("refused".into()), 9)),
            Some(5)
        );
        let response = MonitoredCluster::new(&cluster)
            .with_poll_result(Ok(("https://bank2:7630".into(), summary.clone())), 10);
        assert_eq!(
            (response.link.as_str(), unreachable(&response)),
            ("https://bank2:7630", None)
        );
        let lost = response.with_poll_result(Err("timed out".into()), 15);
        assert_eq!(unreachable(&lost), Some(10));
        let lost = lost.with_poll_result(Err("timed out".into()), 20);
        assert_eq!(unreachable(&lost), Some(10));
        assert_eq!(
            unreachable(&lost.with_poll_result(Ok((String::new(), summary)), 25)),
            None
        );
    }
}
