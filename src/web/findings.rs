//! Metric for the number of `crm doctor` findings. The leader's web process runs the checks only
//! once an hour, because they make every node inspect its agents and disks.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Mutex;

use super::metrics::Metrics;
use crate::clock::{self, Mono};
use crate::counts::Family;
use crate::rpc::{AdminAnswer, AdminCall, Client, NodeReport};
use systole_admin::analysis::doctor::{Patient, Severity, examine, request};
use systole_admin::ops::facts::facts_of;

/// Interval for checking whether this node is the leader.
const PAUSE: Duration = Duration::from_secs(60);
/// How long a result stays valid.
const FRESH_MS: u64 = 3_600_000;
/// Timeout for the checks, which wait for unreachable nodes.
const PATIENCE: Duration = Duration::from_secs(60);

/// Number of dangers, warnings and notes.
pub(super) type Found = [usize; 3];

/// Refreshes the findings forever.
pub(super) async fn keep(metrics: Arc<Mutex<Metrics>>, socket: &Path) {
    let mut asked = None;
    loop {
        tokio::time::sleep(PAUSE).await;
        let is_fresh = asked.is_some_and(|at| Mono::now().since(at) < FRESH_MS);
        match look(&metrics, socket, is_fresh).await {
            Some(Some(found)) => {
                asked = Some(Mono::now());
                metrics.lock().await.findings = Some(found);
            }
            Some(None) => {}
            None => {
                asked = None;
                metrics.lock().await.findings = None;
            }
        }
    }
}

/// Runs the checks. Returns `None` if this node is not the leader, and `Some(None)` while the last
/// result is still valid.
async fn look(metrics: &Mutex<Metrics>, socket: &Path, is_fresh: bool) -> Option<Option<Found>> {
    let seen = metrics.lock().await.seen().await.ok()?;
    let (status, cib) = (seen.status, seen.cib);
    if status.leader != Some(status.me) {
        return None;
    }
    if is_fresh {
        return Some(None);
    }
    let asked = tokio::task::spawn_blocking(move || {
        let request = request(&facts_of(&cib), &status);
        (request, cib, status)
    });
    let (request, cib, status) = asked.await.ok()?;
    let mut client = Client::connect(socket).await.ok()?;
    let call = AdminCall::Checkup(request).into();
    let answer = tokio::time::timeout(PATIENCE, client.call(&call)).await;
    let Ok(Ok(AdminAnswer::Json(reports))) = answer else {
        return None;
    };
    let nodes: Vec<NodeReport> = serde_json::from_value(reports).ok()?;
    let examined = tokio::task::spawn_blocking(move || {
        let found = examine(&Patient {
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
pub(super) fn family(found: Found) -> Family {
    let mut family = Family::gauge(
        "systole_findings",
        "Number of `crm doctor` findings; updated hourly. Leader only.",
    );
    for (severity, count) in ["danger", "warning", "note"].iter().zip(found) {
        family.add(&[("severity", severity)], count as f64);
    }
    family
}
