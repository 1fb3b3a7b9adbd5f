//! Health checks for `crm doctor`: latent problems that cause no failure yet.
//!
//! Inputs: the CIB, the daemon's view of members and network paths, and a report from each node.
//! Outputs: findings, each with its consequence and a command that fixes it.
//! Side effects: none, except in `inspection`, which the daemon runs for its report.

mod config;
#[doc(hidden)]
pub mod inspection;
#[doc(hidden)]
mod latency;
mod load_balancer;
mod nodes;
pub(crate) mod packages;
mod pair;
mod prerequisites;
mod present_faults;
mod readiness;
mod sbd;
mod settings;
mod stop_budgets;
mod watchdog;

use serde::Serialize;

use crate::{
    cib::Cib,
    policy::facts::{Facts, Rsc},
    rpc::{ClusterStatus, HealthReportRequest, NodeHealthReport},
};

/// Severity of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Can cause a service outage.
    Danger,
    /// Likely to cause unexpected behaviour.
    Warning,
    /// Informational.
    Note,
}

/// A problem found by a check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Finding {
    /// Severity of the problem: `danger`, `warning` or `note`.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub severity: Severity,
    /// Machine-readable identifier of the check.
    pub kind: &'static str,
    /// The affected resource, node or option.
    pub object: String,
    /// Description of the problem.
    pub what: String,
    /// Consequence of the problem.
    pub why: &'static str,
    /// Suggested command.
    pub command: String,
}

/// Input to the checks.
pub struct DoctorInput<'a> {
    /// The CIB to check.
    pub cib: &'a Cib,
    /// The policy engine's view of that CIB.
    pub facts: &'a Facts,
    /// Cluster status; `None` when working on a file.
    pub cluster: Option<&'a ClusterStatus>,
    /// Node reports; empty when working on a file.
    pub nodes: &'a [NodeHealthReport],
    /// Current time, in seconds since the epoch.
    pub now_s: i64,
}

/// Runs all checks and returns the findings, most severe first.
pub fn run_all_checks(input: &DoctorInput<'_>) -> Vec<Finding> {
    let mut found = present_faults::findings(input);
    found.extend(readiness::findings(input));
    found.extend(config::findings(input));
    found.extend(watchdog::findings(input));
    found.extend(stop_budgets::findings(input));
    found.extend(nodes::findings(input));
    found.extend(
        input
            .nodes
            .iter()
            .flat_map(|it| host_findings(it, input.now_s)),
    );
    found.extend(prerequisites::findings(input));
    found.extend(sbd::findings(input));

    found.extend(load_balancer::findings(input));
    found.extend(pair::findings(input));
    found.sort_by_key(|it| it.severity);
    found
}

/// Returns the findings that need only one node's report.
pub fn host_findings(node: &NodeHealthReport, now_s: i64) -> Vec<Finding> {
    let mut found = nodes::check_node_report(node, now_s);
    found.extend(latency::findings(node));
    found.extend(settings::finding(node));
    found
}

/// Returns the request for the report that [`host_findings`] needs.
pub fn host_report_request() -> HealthReportRequest {
    HealthReportRequest {
        settings: true,
        ..HealthReportRequest::default()
    }
}

/// Builds the request sent to each node, listing the agents and host names to check.
pub fn health_report_request(facts: &Facts, cluster: &ClusterStatus) -> HealthReportRequest {
    let agents = facts.rscs.iter().filter(|rsc| rsc.is_primitive());
    let mut agents: Vec<String> = agents.filter_map(agent_file_name).collect();
    agents.sort();
    agents.dedup();
    let names = cluster.members.iter().map(|it| it.name.to_string());
    HealthReportRequest {
        prerequisites: !agents.is_empty(),
        settings: true,
        agents,
        names: names.collect(),
        cib: true,
    }
}

/// Returns the full name of a primitive's agent if it is an executable file (OCF, LSB or fence
/// agent), so that nodes can compare its digest.
fn agent_file_name(rsc: &Rsc) -> Option<String> {
    let it = &rsc.agent;
    match (&*it.class, &it.provider) {
        ("ocf", Some(provider)) => Some(format!("ocf:{provider}:{}", it.kind)),
        ("stonith" | "lsb", _) => Some(format!("{}:{}", it.class, it.kind)),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
