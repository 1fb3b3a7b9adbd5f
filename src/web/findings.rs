//! Metric for the number of `crm doctor` findings. The leader's web process runs the checks only
//! once an hour, because they make every node inspect its agents and disks.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;

use super::metrics::Metrics;
use crate::clock::{self, Mono};
use crate::counts::MetricFamily;
use crate::rpc::{AdminCall, AdminResponse, Client, NodeHealthReport};
use systole_admin::analysis::doctor::{
    DoctorInput, Severity, health_report_request, run_all_checks,
};
use systole_admin::ops::facts::facts_of;

/// Interval for checking whether this node is the leader.
const LEADER_POLL_INTERVAL: Duration = Duration::from_secs(60);
/// How long a result stays valid.
const RESULT_TTL_MS: u64 = 3_600_000;
/// Timeout for the checks, which wait for unreachable nodes.
const CHECK_TIMEOUT: Duration = Duration::from_secs(60);

/// Number of findings of each severity: danger, warning and note.
pub(super) type FindingCounts = [usize; 3];

/// Refreshes the findings forever.
pub(super) async fn refresh_forever(metrics: Arc<Mutex<Metrics>>, socket: &Path) {
    let mut last_run = None;
    loop {
        tokio::time::sleep(LEADER_POLL_INTERVAL).await;
        let is_fresh = last_run.is_some_and(|at| Mono::now().since(at) < RESULT_TTL_MS);
        match run_checks(&metrics, socket, is_fresh).await {
            Some(Some(found)) => {
                last_run = Some(Mono::now());
                metrics.lock().await.findings = Some(found);
            }
            Some(None) => {}
            None => {
                last_run = None;
                metrics.lock().await.findings = None;
            }
        }
    }
}

/// Runs the checks. Returns `None` if this node is not the leader, and `Some(None)` while the last
/// result is still valid.
async fn run_checks(
    metrics: &Mutex<Metrics>,
    socket: &Path,
    is_fresh: bool,
) -> Option<Option<FindingCounts>> {
    let snapshot = metrics.lock().await.snapshot().await.ok()?;
    let (status, cib) = (snapshot.status, snapshot.cib);
    if status.leader != Some(status.me) {
        return None;
    }
    if is_fresh {
        return Some(None);
    }
    let prepared = tokio::task::spawn_blocking(move || {
        let request = health_report_request(&facts_of(&cib), &status);
        (request, cib, status)
    });
    let (request, cib, status) = prepared.await.ok()?;
    let mut client = Client::connect(socket).await.ok()?;
    let call = AdminCall::Checkup(request).into();
    let response = tokio::time::timeout(CHECK_TIMEOUT, client.call(&call)).await;
    let Ok(Ok(AdminResponse::Json(reports))) = response else {
        return None;
    };
    let nodes: Vec<NodeHealthReport> = serde_json::from_value(reports).ok()?;
    let examined = tokio::task::spawn_blocking(move || {
        let found = run_all_checks(&DoctorInput {
            cib: &cib,
            facts: &facts_of(&cib),
            cluster: Some(&status),
            nodes: &nodes,
            now_s: clock::wall_s(),
        });
        let all = [Severity::Danger, Severity::Warning, Severity::Note];
        all.map(|severity| found.iter().filter(|it| it.severity == severity).count())
    });
    examined.await.ok().map(Some)
}

/// Returns the findings as a metric family.
pub(super) fn family(found: FindingCounts) -> MetricFamily {
    let mut family = MetricFamily::gauge(
        "systole_findings",
        "Number of `crm doctor` findings; updated hourly. Leader only.",
    );
    for (severity, count) in ["danger", "warning", "note"].iter().zip(found) {
        family.add(&[("severity", severity)], count as f64);
    }
    family
}
