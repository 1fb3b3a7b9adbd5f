//! Compares the failure drill before and after a change.

use std::collections::{BTreeMap, BTreeSet};

use super::converge::SimulationRun;
use super::{ChangeWarning, DrillOutcome, simulate_failure, single_node_scenarios};
use crate::{analysis::quorum::VoterAvailability, policy::Input};

/// Each node's drill schedules the whole cluster. Above this product of nodes, nodes and resources,
/// a preview would take too long.
const MAX_DRILL_SIZE: usize = 20_000;

/// Returns a warning for each running resource that survives any node's loss only without the change.
pub(super) fn lost_failovers(
    without: &SimulationRun,
    with: &SimulationRun,
    input: &Input,
) -> Vec<ChangeWarning> {
    // Whoever puts a node in standby or the cluster in maintenance knows what that means.
    let is_same = |tag: &&str| {
        without.cib.descend(&["configuration", tag]) == with.cib.descend(&["configuration", tag])
    };
    let facts = &with.last.facts;
    if ["resources", "constraints"].iter().all(is_same)
        || facts.nodes.len().pow(2) * with.ends.len() > MAX_DRILL_SIZE
    {
        return Vec::new();
    }
    let managed = facts
        .rscs
        .iter()
        .filter(|it| it.flags.managed && &*it.agent.class != "stonith");
    let managed: BTreeSet<&str> = managed.map(|it| it.xml_id.as_str()).collect();
    let mut after = losses(with, input);
    after.retain(|rsc, _| {
        managed.contains(rsc.as_str()) && without.ends.get(rsc).is_some_and(|it| !it.is_empty())
    });
    if !after.is_empty() {
        let before = losses(without, input);
        after.retain(|rsc, _| !before.contains_key(rsc));
    }
    let warning = |(rsc, (node, why))| ChangeWarning::NoFailover { rsc, node, why };
    after.into_iter().map(warning).collect()
}

/// Returns the resources that some node's loss leaves down, each with such a node and the reason.
fn losses(run: &SimulationRun, input: &Input) -> BTreeMap<String, (String, String)> {
    let facts = &run.last.facts;
    let mut found = BTreeMap::new();
    for failure in single_node_scenarios(facts, &VoterAvailability::from_status(None, facts)) {
        for (rsc, outcome) in simulate_failure(&run.cib, &failure, input)
            .into_iter()
            .flat_map(|it| it.fates)
        {
            let why = match outcome {
                DrillOutcome::Lost { why } => why,
                DrillOutcome::Unpromoted { .. } => "no instance can be promoted".to_owned(),
                _ => continue,
            };
            found.entry(rsc).or_insert((failure.name.clone(), why));
        }
    }
    found
}
