//! Compares the failure drill before and after a change.

use std::collections::{BTreeMap, BTreeSet};

use super::converge::SimulationRun;
use super::latent_faults::fencing_obstacle;
use super::{ChangeWarning, Drill, is_affordable, single_node_scenarios};
use crate::{analysis::quorum::VoterAvailability, policy::Input, show::fence_devices};

/// Returns a warning for each running resource that survives any node's loss only without the change.
pub(super) fn lost_failovers(
    without: &SimulationRun,
    with: &SimulationRun,
    input: &Input,
) -> Vec<ChangeWarning> {
    // Standby and maintenance limit failover on purpose.
    let is_same = |tag: &&str| {
        without.cib.descend(&["configuration", tag]) == with.cib.descend(&["configuration", tag])
    };
    let facts = &with.last.facts;
    if ["resources", "constraints"].iter().all(is_same)
        || !is_affordable(facts.nodes.len(), with.ends.len())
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
    let failures = single_node_scenarios(facts, &VoterAvailability::from_status(None, facts));
    let mut found = BTreeMap::new();
    for result in Drill::simulate_each(&run.cib, input, &failures)
        .iter()
        .flatten()
    {
        for (rsc, why) in result.losses() {
            found
                .entry(rsc.to_owned())
                .or_insert((result.failure.name.clone(), why.to_owned()));
        }
    }
    found
}

/// Returns a warning for each node that needs fencing and cannot get it only with the change.
pub(super) fn unfenceable_nodes(
    without: &SimulationRun,
    with: &SimulationRun,
    input: &Input,
) -> Vec<ChangeWarning> {
    let obstacle = |run: &SimulationRun, node: &str| {
        let facts = &run.last.facts;
        facts
            .options
            .fencing_enabled
            .then(|| fencing_obstacle(&run.cib, facts, &[node.to_owned()], input))?
    };
    let facts = &with.last.facts;
    let nodes = facts
        .nodes
        .iter()
        .filter(|_| is_affordable(facts.nodes.len(), with.ends.len()));
    let found = nodes.filter_map(|it| obstacle(with, it.name.as_str()));
    // A node that a new device names wrongly was not covered before either.
    let unknown_targets = |run: &SimulationRun| -> BTreeSet<String> {
        let facts = &run.last.facts;
        let all = fence_devices(facts).into_iter().flat_map(|it| it.targets);
        all.filter(|name| {
            !facts
                .nodes
                .iter()
                .any(|it| it.name.as_str().eq_ignore_ascii_case(name))
        })
        .collect()
    };
    let unknown = (&unknown_targets(with) - &unknown_targets(without)).pop_first();
    let warnings = found.filter_map(|(node, mut why)| {
        why.extend(
            unknown
                .iter()
                .map(|it| format!("; there is no node {it:?}")),
        );
        (unknown.is_some() || obstacle(without, &node).is_none())
            .then_some(ChangeWarning::Unfenceable { node, why })
    });
    warnings.collect()
}
