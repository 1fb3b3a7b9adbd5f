//! The `/metrics` response, shared by all scrapes within one second. It combines three sources:
//! metrics derived from the CIB, the daemon's current values, and this process's own observations.
//! The CIB-derived metrics are cached until the CIB changes. If the daemon is down, the response
//! reports that instead.

use super::cib_follower::{CibFollower, TimedNotice};
use super::daemon::{DaemonClient, DaemonSnapshot};
use super::event_log::EventLog;
use super::exposition::{self, ExpositionFormat};
use super::findings::{self, FindingCounts};
use super::forecast::ForecastMetrics;
use super::outages::{LastHeard, Observation, OutageTracker, RecordedChange};
use super::{drbd, exporter, systole_metrics};
use crate::cib::Cib;
use crate::clock::{self, Mono};
use crate::counts::MetricFamily;
use crate::process::Usage;
use crate::rpc::{ClusterMetricsExporters, ClusterStatus, MetricsSettings, Paths};
use systole_admin::analysis::incidents::IncidentKind;
use systole_admin::analysis::service::{
    AvailabilityChange, offline_nodes, recorded_changes, services,
};
use systole_admin::ops::facts::facts_of;
use systole_admin::ops::membership::MembershipView;

/// Scrapes within this time share one response, so ten scrapers cost as much as one.
const SCRAPE_CACHE_MS: u64 = 1_000;
/// Maximum age of CIB-derived metrics. A few of them change without a CIB change, when a time-based
/// rule takes effect or a failure expires.
const CIB_METRICS_TTL_MS: u64 = 30_000;
/// If processing queued changes one by one would take longer than this, only the last is processed.
const MAX_BACKLOG_MS: u64 = 2_000;
/// Number of series per node above which a warning about scrape size is logged.
const SERIES_WARNING_THRESHOLD: usize = 20_000;
/// Collector names, as used by ha_cluster_exporter.
const COLLECTORS: [&str; 2] = ["corosync", "pacemaker"];

/// Metric families and their lazily rendered text.
#[derive(Default)]
struct RenderedFamilies {
    families: Vec<MetricFamily>,
    texts: [Option<String>; 2],
}

impl RenderedFamilies {
    fn new(families: Vec<MetricFamily>) -> Self {
        Self {
            families,
            texts: [None, None],
        }
    }

    fn text(&mut self, format: ExpositionFormat) -> &str {
        let cached = &mut self.texts[usize::from(format == ExpositionFormat::OpenMetrics)];
        cached.get_or_insert_with(|| exposition::render_families(&self.families, format))
    }
}

/// The metrics derived from one CIB.
struct CibMetrics {
    cib_version: String,
    old_roles: bool,
    quorate: bool,
    computed_at: Mono,
    took_ms: u64,
    rendered: RenderedFamilies,
}

/// State of the metrics endpoint.
pub(super) struct Metrics {
    daemon: DaemonClient,
    cib_metrics: Option<CibMetrics>,
    scrape_cache: Option<(Mono, RenderedFamilies)>,
    follower: CibFollower,
    /// Time that it took to analyse one CIB version for outages, when changes were last processed.
    step_ms: u64,
    outages: OutageTracker,
    /// Process id of the daemon that was last seen with quorum.
    quorate_daemon: Option<u64>,
    /// The observed events.
    pub(super) event_log: EventLog,
    /// The node loss forecast.
    pub(super) forecast: ForecastMetrics,
    /// The findings of `crm doctor`, if this node ran the checks.
    pub(super) findings: Option<FindingCounts>,
    /// The last DRBD error that was logged.
    drbd_error: Option<String>,
    /// Whether the warning about scrape size has been logged.
    warned_about_size: bool,
}

impl Metrics {
    /// Creates the metrics of the node with these paths.
    pub(super) fn new(paths: &Paths) -> Self {
        Self {
            daemon: DaemonClient::new(paths.socket.clone()),
            cib_metrics: None,
            scrape_cache: None,
            follower: CibFollower::default(),
            step_ms: 0,
            outages: OutageTracker::default(),
            quorate_daemon: None,
            event_log: EventLog::default(),
            forecast: ForecastMetrics::default(),
            findings: None,
            drbd_error: None,
            warned_about_size: false,
        }
    }

    /// Renders the metrics.
    pub(super) async fn render(
        &mut self,
        format: ExpositionFormat,
        settings: &MetricsSettings,
    ) -> String {
        let fresh = |(at, _): &(Mono, RenderedFamilies)| Mono::now().since(*at) < SCRAPE_CACHE_MS;
        if !self.scrape_cache.as_ref().is_some_and(fresh) {
            let mut families = self.collect(settings).await;
            if settings.drbd {
                self.add_drbd(&mut families).await;
            }
            let rendered = RenderedFamilies::new(families);
            self.scrape_cache = Some((Mono::now(), rendered));
        }
        let mut out = String::new();
        if let Some(cib_metrics) = &mut self.cib_metrics {
            out.push_str(cib_metrics.rendered.text(format));
        }
        if let Some((_, rendered)) = &mut self.scrape_cache {
            out.push_str(rendered.text(format));
        }
        out.push_str(format.trailer());
        out
    }

    /// Fetches the daemon's current state.
    ///
    /// # Errors
    /// Why the daemon did not respond.
    pub(super) async fn snapshot(&mut self) -> Result<DaemonSnapshot, String> {
        self.daemon.snapshot(None).await
    }

    /// Processes change notices. Returns the input for a new forecast if one is due.
    pub(super) async fn process_changes(
        &mut self,
        notices: &[TimedNotice],
    ) -> Option<(Cib, ClusterStatus)> {
        let mut states = self.follower.apply_notices(notices);
        let known_cib = self.follower.latest().cloned();
        let snapshot = self.daemon.snapshot(known_cib).await.ok()?;
        let answered = Mono::now();
        let heard = snapshot.metrics.heard_ms_ago.iter();
        let last_heard: LastHeard = heard
            .map(|(node, ago_ms)| (node.to_string(), answered.minus(*ago_ms)))
            .collect();
        let is_isolated = snapshot.status.more.alone;
        self.track_quorum(answered, &snapshot.status, is_isolated, &last_heard);
        // An isolated daemon has a local CIB, for which it sends no change notices.
        if is_isolated && let Ok(local) = self.daemon.snapshot(None).await {
            self.event_log.observe_isolated(answered, &local.cib);
        }
        if self.follower.latest().is_none() && snapshot.status.quorate && !is_isolated {
            self.follower.set_cib(snapshot.cib.clone());
            states.push((answered, snapshot.cib.clone()));
        }
        self.observe_versions(states, &last_heard).await;
        // The daemon's local CIB shows all other nodes as offline.
        let is_due = snapshot.status.quorate
            && !is_isolated
            && self
                .forecast
                .start_if_due(Mono::now(), &snapshot.cib, &snapshot.status);
        is_due.then_some((snapshot.cib, snapshot.status))
    }

    /// Records a loss or the return of quorum.
    fn track_quorum(
        &mut self,
        now: Mono,
        status: &ClusterStatus,
        is_isolated: bool,
        last_heard: &LastHeard,
    ) {
        let pid = status.more.pid.map(u64::from);
        if status.quorate {
            self.quorate_daemon = pid;
            self.outages.regain_quorum(now);
            self.event_log.regain_quorum(now);
        // A daemon that has just started has no quorum until it gets its first lease.
        } else if (is_isolated || self.quorate_daemon == pid) && !self.outages.lacks_quorum() {
            self.outages.lose_quorum(now, last_heard);
            self.event_log.lose_quorum(now);
        }
    }

    /// Updates the outages and the event log from committed versions of the CIB.
    async fn observe_versions(&mut self, mut states: Vec<(Mono, Cib)>, last_heard: &LastHeard) {
        let Some((first, _)) = states.first() else {
            return;
        };
        let with_history = self.outages.needs_history(*first);
        // After a burst of changes in a large cluster, process only the final state.
        let is_backlogged = self.step_ms.saturating_mul(states.len() as u64) > MAX_BACKLOG_MS;
        let states = states.split_off(if is_backlogged { states.len() - 1 } else { 0 });
        let (started, count) = (Mono::now(), states.len() as u64);
        let found = tokio::task::spawn_blocking(move || {
            let states = states.into_iter();
            let found = states.map(|(at, cib)| (observation(at, &cib, with_history), cib));
            found.collect::<Vec<_>>()
        });
        let Ok(found) = found.await else {
            return;
        };
        self.step_ms = Mono::now().since(started) / count;
        let mut event_log = std::mem::take(&mut self.event_log);
        for (found, cib) in found {
            event_log.observe(found.at, &cib, &found.offline_nodes, last_heard);
            self.outages.observe(&found, last_heard);
            event_log.record_outages(self.outages.take_ended());
        }
        // Explaining a decision takes as long as making it, so do not block the runtime.
        let decided = tokio::task::spawn_blocking(move || {
            event_log.record_decision();
            event_log
        });
        self.event_log = decided.await.unwrap_or_default();
    }

    /// Queries the daemon. If it does not respond, the cluster metrics are dropped, so that
    /// scrapers never see stale values.
    async fn collect(&mut self, settings: &MetricsSettings) -> Vec<MetricFamily> {
        let started = Mono::now();
        let usage = Usage::families([("web", Usage::current_process())]);
        match self.daemon.snapshot(None).await {
            Ok(snapshot) => {
                let mut families = self.build_families(snapshot, started, settings).await;
                for family in usage {
                    match families.iter_mut().find(|it| it.name == family.name) {
                        // All samples of a family must be adjacent.
                        Some(existing) => existing.samples.extend(family.samples),
                        None => families.push(family),
                    }
                }
                families
            }
            Err(why) => {
                tracing::debug!(error = %why, "cluster metrics are unavailable: {why}");
                self.cib_metrics = None;
                let mut families = vec![up_metric(false)];
                families.extend(scrape_metrics(false, [Mono::now().since(started); 2]));
                families.extend(usage);
                families
            }
        }
    }

    /// Adds the DRBD metrics, which are local and available without the daemon.
    async fn add_drbd(&mut self, families: &mut Vec<MetricFamily>) {
        let started = Mono::now();
        let (disks, error) = match drbd::collect_metrics().await {
            Ok(disks) => (disks, None),
            Err(why) => (Vec::new(), Some(why)),
        };
        let took_s = Mono::now().since(started) as f64 / 1000.0;
        let success = f64::from(u8::from(error.is_none()));
        for family in families.iter_mut() {
            let value = match family.name.as_str() {
                "ha_cluster_scrape_success" => success,
                "ha_cluster_scrape_duration_seconds" => took_s,
                _ => continue,
            };
            family.add(&[("collector", "drbd")], value);
        }
        families.extend(disks);
        if let Some(why) = error.as_ref().filter(|_| error != self.drbd_error) {
            tracing::warn!(error = %why, "DRBD metrics are unavailable: {why}");
        }
        self.drbd_error = error;
    }

    async fn build_families(
        &mut self,
        snapshot: DaemonSnapshot,
        started: Mono,
        settings: &MetricsSettings,
    ) -> Vec<MetricFamily> {
        let DaemonSnapshot {
            status,
            metrics: daemon_metrics,
            cib,
        } = snapshot;
        let query_ms = Mono::now().since(started);
        let took_ms = if serves_cluster_metrics(settings.cluster, &status) {
            self.refresh_cib_metrics(&daemon_metrics.cib, &cib, &status, settings.old_roles)
                .await
        } else {
            self.cib_metrics = None;
            0
        };
        self.warn_if_large(settings.cluster);
        let mut families = vec![up_metric(true)];
        families.extend(scrape_metrics(true, [query_ms, took_ms]));
        if let Some(changed_s) = daemon_metrics.changed_s {
            let family = MetricFamily::gauge(
                "ha_cluster_pacemaker_config_last_change",
                "Unix time of the last configuration change, in seconds.",
            );
            families.push(family.with(&[], changed_s as f64));
        }
        families.extend(systole_metrics::status_metrics(&status));
        families.extend(systole_metrics::align_with_configuration(
            daemon_metrics.families,
            &status,
            &cib,
        ));
        families.extend(exporter::corosync_metrics(&MembershipView { status }));
        families.extend(self.outages.families(Mono::now()));
        families.extend(self.forecast.families());
        families.extend(self.findings.map(findings::family));
        families
    }

    /// Warns once if every node serves the same large set of metrics.
    fn warn_if_large(&mut self, exporters: ClusterMetricsExporters) {
        let families = self.cib_metrics.iter().flat_map(|it| &it.rendered.families);
        let lines: usize = families.map(|family| family.samples.len()).sum();
        if lines >= SERIES_WARNING_THRESHOLD
            && exporters == ClusterMetricsExporters::All
            && !self.warned_about_size
        {
            self.warned_about_size = true;
            tracing::warn!(
                "each node serves {lines} cluster-wide series: set `cluster = \"leader\"` in \
                 [metrics] to serve them only on the leader"
            );
        }
    }

    /// Refreshes the CIB-derived metrics if needed, and returns how long computing them took.
    async fn refresh_cib_metrics(
        &mut self,
        cib_version: &str,
        cib: &Cib,
        status: &ClusterStatus,
        old_roles: bool,
    ) -> u64 {
        let now = Mono::now();
        let cached = self.cib_metrics.as_ref().filter(|cached| {
            cached.cib_version == cib_version
                && cached.quorate == status.quorate
                && cached.old_roles == old_roles
                && now.since(cached.computed_at) < CIB_METRICS_TTL_MS
        });
        if let Some(cached) = cached {
            return cached.took_ms;
        }
        let (cib, quorate, status) = (cib.clone(), status.quorate, status.clone());
        let computed = tokio::task::spawn_blocking(move || {
            let mut families = exporter::pacemaker_metrics(&cib, old_roles);
            families.extend(systole_metrics::cib_metrics(&cib, &status));
            families
        });
        let rendered = match computed.await {
            Ok(families) => RenderedFamilies::new(families),
            Err(e) => {
                tracing::error!(error = %e, "failed to compute metrics from the CIB: {e}");
                RenderedFamilies::default()
            }
        };
        let took_ms = Mono::now().since(now);
        self.cib_metrics = Some(CibMetrics {
            cib_version: cib_version.to_owned(),
            old_roles,
            quorate,
            computed_at: now,
            took_ms,
            rendered,
        });
        took_ms
    }
}

/// Analyses one version of the CIB for the outage tracker.
fn observation(at: Mono, cib: &Cib, with_history: bool) -> Observation {
    let facts = facts_of(cib);
    let (now, now_ms) = (Mono::now(), clock::wall_ms());
    let to_mono = |ms: i64| now.minus(u64::try_from(now_ms.saturating_sub(ms)).unwrap_or(0));
    let suspensions = IncidentKind::Suspension.recorded(cib.status());
    let convert = |change: AvailabilityChange| RecordedChange {
        node: change.node,
        is_exact: change.is_exact,
        became_available: change.became_available,
        earliest: to_mono(change.earliest_ms),
    };
    let history = with_history.then(|| recorded_changes(&facts));
    let history = history.into_iter().flatten();
    Observation {
        at,
        services: services(cib, &facts, None),
        offline_nodes: offline_nodes(&facts),
        suspensions: suspensions
            .map(|it| {
                let from = to_mono(it.from_ms);
                (it, from)
            })
            .collect(),
        history: history
            .map(|(id, changes)| (id, changes.into_iter().map(convert).collect()))
            .collect(),
    }
}

/// Returns whether this node serves cluster-wide metrics. If there is no leader, every node serves
/// them, so that they do not disappear when quorum is lost.
fn serves_cluster_metrics(exporters: ClusterMetricsExporters, status: &ClusterStatus) -> bool {
    exporters == ClusterMetricsExporters::All
        || status.leader.is_none_or(|leader| leader == status.me)
}

fn up_metric(yes: bool) -> MetricFamily {
    let help = "Whether this node's daemon is responding.";
    MetricFamily::gauge("systole_up", help).with(&[], f64::from(u8::from(yes)))
}

fn scrape_metrics(success: bool, took_ms: [u64; 2]) -> [MetricFamily; 2] {
    let mut successes = MetricFamily::gauge(
        "ha_cluster_scrape_success",
        "Whether the daemon provided the data for this collector.",
    );
    let mut durations = MetricFamily::gauge(
        "ha_cluster_scrape_duration_seconds",
        "Time taken to query the daemon and process its response.",
    );
    for (collector, ms) in COLLECTORS.iter().zip(took_ms) {
        let labels = [("collector", *collector)];
        successes.add(&labels, f64::from(u8::from(success)));
        durations.add(&labels, ms as f64 / 1000.0);
    }
    [successes, durations]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::terms::NodeId;

    mod reference;

    #[test]
    fn cluster_metrics_are_served_by_all_nodes_or_the_leader() {
        let status = |leader| ClusterStatus {
            me: NodeId(2),
            leader,
            ..ClusterStatus::default()
        };
        for leader in [None, Some(NodeId(1)), Some(NodeId(2))] {
            assert!(serves_cluster_metrics(
                ClusterMetricsExporters::All,
                &status(leader)
            ));
        }
        assert!(serves_cluster_metrics(
            ClusterMetricsExporters::Leader,
            &status(Some(NodeId(2)))
        ));
        assert!(!serves_cluster_metrics(
            ClusterMetricsExporters::Leader,
            &status(Some(NodeId(1)))
        ));
        assert!(
            serves_cluster_metrics(ClusterMetricsExporters::Leader, &status(None)),
            "without quorum"
        );
    }
}
