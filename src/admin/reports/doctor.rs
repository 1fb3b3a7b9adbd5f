//! Results of the health checks, as listed by `crm doctor`.

use crate::{
    access::Access,
    analysis::doctor::{DoctorInput, Finding, Severity, health_report_request, run_all_checks},
    clock,
    failure::Failure,
    ops::{
        cluster::{cluster_status, fetch_node_reports},
        facts::facts_of,
    },
};

/// Runs all checks and returns the findings, most severe first.
pub fn run_checks(access: &mut dyn Access) -> Result<Vec<Finding>, Failure> {
    let unchecked = crate::ops::readiness::refresh(access);
    let cib = access.cib()?;
    let facts = facts_of(&cib);
    let (cluster, nodes) = if access.live() {
        let cluster = cluster_status(access)?;
        let nodes = fetch_node_reports(access, health_report_request(&facts, &cluster))?;
        (Some(cluster), nodes)
    } else {
        (None, Vec::new())
    };
    let mut findings = run_all_checks(&DoctorInput {
        cib: &cib,
        facts: &facts,
        cluster: cluster.as_ref(),
        nodes: &nodes,
        now_s: clock::wall_s(),
    });
    findings.extend(unchecked.into_iter().map(|what| Finding {
        severity: Severity::Warning,
        kind: "unchecked",
        object: "readiness".into(),
        what,
        why: "What is known about its resources and fence devices may be outdated.",
        command: "repair that, then run crm doctor again".into(),
    }));
    findings.sort_by_key(|it| it.severity);
    Ok(findings)
}
