//! Effect of each single-node failure on each service.

use std::collections::BTreeMap;

use super::{Drill, DrillResult, FailureScenario};
use crate::{
    analysis::quorum::VoterAvailability, cib::Cib, clock, ops::facts::facts_of,
    policy::facts::Facts, rpc::ClusterStatus, simulate,
};

/// Worst case over all single-node failures for one resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WorstCase {
    /// Whether the resource survives or is recovered after the loss of any one node.
    pub survives: bool,
    /// Longest downtime after the loss is proven; `None` if a step has no recorded duration.
    pub away_ms: Option<u64>,
}

/// Returns one failure scenario per online cluster node.
pub fn single_node_scenarios(facts: &Facts, votes: &VoterAvailability) -> Vec<FailureScenario> {
    let online = facts.nodes.iter();
    let online = online.filter(|node| node.online && !node.pacemaker_remote);
    let failure = |name: String| {
        let nodes = vec![name.clone()];
        FailureScenario {
            quorate: votes.quorate_without(&nodes),
            name,
            nodes,
        }
    };
    online.map(|node| failure(node.name.to_string())).collect()
}

/// Runs a drill for each single-node failure.
pub fn drill_each_node(
    cib: &Cib,
    cluster: Option<&ClusterStatus>,
) -> Result<Vec<DrillResult>, simulate::Error> {
    drill_each_node_of(cib, &facts_of(cib), cluster)
}

/// Like [`drill_each_node`], for a caller that has the facts.
pub(crate) fn drill_each_node_of(
    cib: &Cib,
    facts: &Facts,
    cluster: Option<&ClusterStatus>,
) -> Result<Vec<DrillResult>, simulate::Error> {
    // The host that would take over is not in this cluster.
    if crate::analysis::pair::is_enabled(cib) {
        return Ok(Vec::new());
    }
    let failures = single_node_scenarios(facts, &VoterAvailability::from_status(cluster, facts));
    let results = Drill::simulate_each(cib.root(), &clock::input_at(clock::wall_s()), &failures);
    results.into_iter().collect()
}

/// Returns the worst case for each running resource.
pub fn worst_cases(
    cib: &Cib,
    cluster: &ClusterStatus,
) -> Result<BTreeMap<String, WorstCase>, simulate::Error> {
    let mut found: BTreeMap<String, WorstCase> = BTreeMap::new();
    for result in drill_each_node(cib, Some(cluster))? {
        for (rsc, outcome) in &result.fates {
            let downtime = result.interruption(rsc);
            let downtime_ms = downtime.map_or(Some(0), |it| it.ms.filter(|_| it.known));
            let worst = found.entry(rsc.clone()).or_insert(WorstCase {
                survives: true,
                away_ms: Some(0),
            });
            worst.survives &= !outcome.is_lost();
            worst.away_ms = worst
                .away_ms
                .zip(downtime_ms)
                .map(|(one, other)| one.max(other));
        }
    }
    Ok(found)
}
