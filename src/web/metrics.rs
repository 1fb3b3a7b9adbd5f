//! The `/metrics` response, shared by all scrapes within one second. It combines metrics derived
//! from the CIB, cached until it changes, with the daemon's current values and what this process
//! has observed. If the daemon is down, it reports that instead.

use super::cib_follower::{CibFollower, TimedNotice};
use super::daemon::{DaemonClient, DaemonSnapshot};
use super::event_log::EventLog;
use super::exposition::{self, ExpositionFormat};
use super::findings::{self, FindingCounts};
use super::forecast::ForecastMetrics;
use super::outages::OutageTracker;
use super::{drbd, exporter, systole_metrics};
use crate::cib::Cib;
use crate::clock::Mono;
use crate::counts::MetricFamily;
use crate::process::Usage;
use crate::rpc::{ClusterMetricsExporters, ClusterStatus, MetricsSettings, Paths};
use systole_admin::analysis::service::service_states;
use systole_admin::ops::facts::facts_of;
use systole_admin::ops::membership::MembershipView;

/// Scrapes within this time share one response, so ten scrapers cost as much as one.
const SCRAPE_CACHE_MS: u64 = 1_000;
/// Maximum age of CIB-derived metrics. Time alone changes few of them: a rule takes effect, or a
/// failure expires.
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

    fn text(&mut self, form: ExpositionFormat) -> &str {
        let place = &mut self.texts[usize::from(form == ExpositionFormat::OpenMetrics)];
        place.get_or_insert_with(|| exposition::render_families(&self.families, form))
    }
}

/// The metrics derived from one CIB.
struct CibMetrics {
    mark: String,
    old_roles: bool,
    made: Mono,
    took_ms: u64,
    part: RenderedFamilies,
}

/// State of the metrics endpoint.
pub(super) struct Metrics {
    daemon: DaemonClient,
    of_cib: Option<CibMetrics>,
    now: Option<(Mono, RenderedFamilies)>,
    followed: CibFollower,
    /// Time taken to analyse one CIB for outages.
    step_ms: u64,
    outages: OutageTracker,
    /// The observed events.
    pub(super) diary: EventLog,
    /// The node loss forecast.
    pub(super) foresight: ForecastMetrics,
    /// The findings of `crm doctor`, if this node ran the checks.
    pub(super) findings: Option<FindingCounts>,
    /// The last DRBD error that was logged.
    drbd_trouble: Option<String>,
    /// Whether the warning about scrape size has been logged.
    is_long: bool,
}

impl Metrics {
    /// Creates the metrics of the node with these paths.
    pub(super) fn new(paths: &Paths) -> Self {
        Self {
            daemon: DaemonClient::new(paths.socket.clone()),
            of_cib: None,
            now: None,
            followed: CibFollower::default(),
            step_ms: 0,
            outages: OutageTracker::default(),
            diary: EventLog::default(),
            foresight: ForecastMetrics::default(),
            findings: None,
            drbd_trouble: None,
            is_long: false,
        }
    }

    /// Renders the metrics.
    pub(super) async fn render(
        &mut self,
        form: ExpositionFormat,
        settings: &MetricsSettings,
    ) -> String {
        let fresh = |(at, _): &(Mono, RenderedFamilies)| Mono::now().since(*at) < SCRAPE_CACHE_MS;
        if !self.now.as_ref().is_some_and(fresh) {
            let mut families = self.collect(settings).await;
            if settings.drbd {
                self.add_drbd(&mut families).await;
            }
            let part = RenderedFamilies::new(families);
            self.now = Some((Mono::now(), part));
        }
        let mut out = String::new();
        if let Some(of_cib) = &mut self.of_cib {
            out.push_str(of_cib.part.text(form));
        }
        if let Some((_, part)) = &mut self.now {
            out.push_str(part.text(form));
        }
        out.push_str(form.trailer());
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
        news: &[TimedNotice],
    ) -> Option<(Cib, ClusterStatus)> {
        let mut states = self.followed.apply_notices(news);
        let known = self.followed.latest().cloned();
        let seen = self.daemon.snapshot(known).await.ok()?;
        let answered = Mono::now();
        if self.followed.latest().is_none() {
            self.followed.set_cib(seen.cib.clone());
            states.push((Mono::now(), seen.cib.clone()));
        }
        // To a partitioned node, all other nodes and their resources appear to be down.
        if !seen.status.quorate {
            return None;
        }
        // After a burst of changes in a large cluster, process only the final state.
        let late = self.step_ms.saturating_mul(states.len() as u64) > MAX_BACKLOG_MS;
        let states = states.split_off(if late { states.len() - 1 } else { 0 });
        let (began, count) = (Mono::now(), states.len().max(1) as u64);
        let found = tokio::task::spawn_blocking(move || {
            let states = states.into_iter();
            let found = states.map(|(at, cib)| (at, service_states(&cib, &facts_of(&cib)), cib));
            found.collect::<Vec<_>>()
        });
        let found = found.await.ok()?;
        let now = Mono::now();
        self.step_ms = now.since(began) / count;
        let heard = &seen.measured.heard_ms_ago;
        let heard = |name: &str| {
            let (_, ago_ms) = heard.iter().find(|(node, _)| node == name)?;
            Some(answered.minus(*ago_ms))
        };
        let mut diary = std::mem::take(&mut self.diary);
        for (at, found, cib) in found {
            diary.observe(at, &cib, &found.1, heard);
            self.outages.observe(at, found, heard);
            diary.record_outages(self.outages.take_ended());
        }
        // Explaining a decision takes as long as making it, so do not block the runtime.
        let decided = tokio::task::spawn_blocking(move || {
            diary.record_decision();
            diary
        });
        self.diary = decided.await.unwrap_or_default();
        let wanted = self.foresight.start_if_due(now, &seen.cib, &seen.status);
        wanted.then_some((seen.cib, seen.status))
    }

    /// Queries the daemon. If it does not respond, the cluster metrics are dropped, so that
    /// scrapers never see stale values.
    async fn collect(&mut self, settings: &MetricsSettings) -> Vec<MetricFamily> {
        let began = Mono::now();
        let usage = Usage::families([("web", Usage::own())]);
        match self.daemon.snapshot(None).await {
            Ok(seen) => {
                let mut families = self.build_families(seen, began, settings).await;
                for family in usage {
                    match families.iter_mut().find(|it| it.name == family.name) {
                        // All samples of a family must be adjacent.
                        Some(known) => known.samples.extend(family.samples),
                        None => families.push(family),
                    }
                }
                families
            }
            Err(why) => {
                tracing::debug!("cluster metrics are unavailable: {why}");
                self.of_cib = None;
                let mut families = vec![up_metric(false)];
                families.extend(scrape_metrics(false, [Mono::now().since(began); 2]));
                families.extend(usage);
                families
            }
        }
    }

    /// Adds the DRBD metrics, which are local and available without the daemon.
    async fn add_drbd(&mut self, families: &mut Vec<MetricFamily>) {
        let began = Mono::now();
        let (disks, trouble) = match drbd::collect_metrics().await {
            Ok(disks) => (disks, None),
            Err(why) => (Vec::new(), Some(why)),
        };
        let took_s = Mono::now().since(began) as f64 / 1000.0;
        let success = f64::from(u8::from(trouble.is_none()));
        for family in families.iter_mut() {
            let value = match family.name.as_str() {
                "ha_cluster_scrape_success" => success,
                "ha_cluster_scrape_duration_seconds" => took_s,
                _ => continue,
            };
            family.add(&[("collector", "drbd")], value);
        }
        families.extend(disks);
        if let Some(why) = trouble.as_ref().filter(|_| trouble != self.drbd_trouble) {
            tracing::warn!("DRBD metrics are unavailable: {why}");
        }
        self.drbd_trouble = trouble;
    }

    async fn build_families(
        &mut self,
        seen: DaemonSnapshot,
        began: Mono,
        settings: &MetricsSettings,
    ) -> Vec<MetricFamily> {
        let DaemonSnapshot {
            status,
            measured,
            cib,
        } = seen;
        let asked_ms = Mono::now().since(began);
        let took_ms = if serves_cluster_metrics(settings.cluster, &status) {
            self.refresh_cib_metrics(&measured.cib, &cib, settings.old_roles)
                .await
        } else {
            self.of_cib = None;
            0
        };
        self.warn_if_large(settings.cluster);
        let mut families = vec![up_metric(true)];
        families.extend(scrape_metrics(true, [asked_ms, took_ms]));
        if let Some(changed_s) = measured.changed_s {
            let family = MetricFamily::gauge(
                "ha_cluster_pacemaker_config_last_change",
                "Unix time of the last configuration change, in seconds.",
            );
            families.push(family.with(&[], changed_s as f64));
        }
        families.extend(systole_metrics::status_metrics(&status));
        families.extend(systole_metrics::align_with_configuration(
            measured.families,
            &status,
            &cib,
        ));
        families.extend(exporter::corosync_metrics(&MembershipView { status }));
        families.extend(self.outages.families(Mono::now()));
        families.extend(self.foresight.families());
        families.extend(self.findings.map(findings::family));
        systole_metrics::add_standard_names(&mut families);
        families
    }

    /// Warns once if every node serves the same large set of metrics.
    fn warn_if_large(&mut self, tellers: ClusterMetricsExporters) {
        let families = self.of_cib.iter().flat_map(|it| &it.part.families);
        let lines: usize = families.map(|family| family.samples.len()).sum();
        if lines >= SERIES_WARNING_THRESHOLD
            && tellers == ClusterMetricsExporters::All
            && !self.is_long
        {
            self.is_long = true;
            tracing::warn!(
                "each node serves {lines} cluster-wide series: set `cluster = \"leader\"` in \
                 [metrics] to serve them only on the leader"
            );
        }
    }

    /// Refreshes the CIB-derived metrics if needed, and returns how long computing them took.
    async fn refresh_cib_metrics(&mut self, mark: &str, cib: &Cib, old_roles: bool) -> u64 {
        let now = Mono::now();
        let known = self.of_cib.as_ref().filter(|known| {
            known.mark == mark
                && known.old_roles == old_roles
                && now.since(known.made) < CIB_METRICS_TTL_MS
        });
        if let Some(known) = known {
            return known.took_ms;
        }
        let cib = cib.clone();
        let made = tokio::task::spawn_blocking(move || {
            let mut families = exporter::pacemaker_metrics(&cib, old_roles);
            families.extend(systole_metrics::cib_metrics(&cib));
            families
        });
        let part = match made.await {
            Ok(families) => RenderedFamilies::new(families),
            Err(e) => {
                tracing::error!("failed to compute metrics from the CIB: {e}");
                RenderedFamilies::default()
            }
        };
        let took_ms = Mono::now().since(now);
        self.of_cib = Some(CibMetrics {
            mark: mark.to_owned(),
            old_roles,
            made: now,
            took_ms,
            part,
        });
        took_ms
    }
}

/// Returns whether this node serves cluster-wide metrics. Without a leader every node does, so that
/// they do not disappear without quorum.
fn serves_cluster_metrics(tellers: ClusterMetricsExporters, status: &ClusterStatus) -> bool {
    tellers == ClusterMetricsExporters::All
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
        let seen = |leader| ClusterStatus {
            me: NodeId(2),
            leader,
            ..ClusterStatus::default()
        };
        for leader in [None, Some(NodeId(1)), Some(NodeId(2))] {
            assert!(serves_cluster_metrics(
                ClusterMetricsExporters::All,
                &seen(leader)
            ));
        }
        assert!(serves_cluster_metrics(
            ClusterMetricsExporters::Leader,
            &seen(Some(NodeId(2)))
        ));
        assert!(!serves_cluster_metrics(
            ClusterMetricsExporters::Leader,
            &seen(Some(NodeId(1)))
        ));
        assert!(
            serves_cluster_metrics(ClusterMetricsExporters::Leader, &seen(None)),
            "without quorum"
        );
    }
}
