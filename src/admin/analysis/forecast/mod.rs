//! Forecast: simulates the cluster's transitions on a copy of the CIB until it converges.
//!
//! Inputs: the current CIB, the changed CIB and the time.
//! Outputs: the ordered actions, the final placement, the expected downtime and warnings for the
//! operator.
//! Side effects: none; pure. Uses the coordinator's policy engine and the simulator's execution.

mod converge;
mod drill;
mod drill_text;
mod durations;
mod failover;
mod guard_rails;
mod latent_faults;
mod objects;
mod outage;
mod single_point;
mod text;

pub(super) use converge::SimulationRun;
pub use converge::{PlacementMap, SimulatedTransition, current_placement, simulate_until_stable};
pub(crate) use drill::without_fencing;
pub use drill::{Drill, DrillOutcome, DrillResult, FailureScenario};
pub use drill_text::{downtime_suffix, join_names, outcome_text};
pub(crate) use guard_rails::ChangeWarning;
pub use objects::{ForecastObject, describe_changes};
pub use outage::Interruption;
pub(crate) use single_point::drill_each_node_of;
pub use single_point::{WorstCase, drill_each_node, single_node_scenarios, worst_cases};
pub use text::{as_json, as_text};

use std::collections::BTreeSet;

use durations::OperationDurations;
use objects::changed_objects;
use outage::interruptions_after;

use crate::{
    policy::{Input, facts::NodeKind},
    simulate,
    xml::Element,
};

/// Whether a cluster is small enough for forecasts that nobody has asked for. The drill of each node
/// schedules each resource on each node.
pub(crate) fn is_affordable(nodes: usize, resources: usize) -> bool {
    const MAX_SIZE: usize = 30_000;
    nodes.pow(2) * resources <= MAX_SIZE
}

/// Predicted effect of a configuration change.
#[derive(Debug, Clone, PartialEq)]
pub struct Forecast {
    /// Changed configuration objects.
    pub(crate) objects: Vec<ForecastObject>,
    /// Summary lines of the transitions, in order.
    pub(crate) summary: Vec<String>,
    /// Number of actions.
    pub(crate) actions: usize,
    /// Expected downtime.
    pub interruptions: Vec<Interruption>,
    /// Warnings about consequences that the operator may not expect (guard rails).
    pub rails: Vec<ChangeWarning>,
    /// Whether the cluster converges.
    pub(crate) settles: bool,
    /// Number of actions that are due even without the change.
    pub(crate) due_anyway: usize,
    /// Where each resource runs in the end.
    pub(crate) placement: PlacementMap,
    /// The CIB in the end.
    pub(crate) final_cib: Element,
    /// What happens only because of the change, without durations. Actions that are due anyway do not alter it.
    pub(crate) own_effects: Vec<String>,
}

/// Returns the managed services that the change from `old` to `new` leaves down, and the nodes that
/// it has fenced.
pub(crate) fn outages_caused(
    old: &Element,
    new: &Element,
    input: &Input,
) -> Result<Vec<ChangeWarning>, simulate::Error> {
    let without = simulate_until_stable(old, input)?;
    let with = simulate_until_stable(new, input)?;
    let facts = &without.initial_outcome().facts;
    // The end of maintenance carries out what was requested during it.
    let is_managed_service = |id: &str| {
        let mut all = facts.rscs.iter();
        all.any(|it| it.xml_id == id && it.flags.managed && !it.flags.fence_device)
    };
    let mut found = guard_rails::placement_warnings(&without, &with, new);
    found.retain(|it| match it {
        ChangeWarning::Nowhere { rsc, .. } | ChangeWarning::NonePromoted { rsc } => {
            is_managed_service(rsc)
        }
        _ => false,
    });
    let is_online = |name: &str| facts.nodes.iter().any(|it| it.online && it.name == name);
    let fencings = guard_rails::fencing_warnings(&without, &with).into_iter();
    found.extend(
        fencings.filter(|it| matches!(it, ChangeWarning::Fences { node, .. } if is_online(node))),
    );
    Ok(found)
}

/// Describes an ordering cycle in a CIB without status, as it would show once a node is online.
pub fn find_cycle(cib: &Element) -> Option<String> {
    let now_s = crate::clock::wall_s();
    let mut working = simulate::WorkingCib::new(&without_fencing(cib), now_s);
    working.adds_nodes = true;
    let nodes = cib
        .descend(&["configuration", "nodes"])
        .into_iter()
        .flat_map(Element::children);
    for name in nodes.filter_map(|it| it.get("uname")).chain(["any"]) {
        working.set_membership(name, true, true).ok()?;
    }
    let input = Input {
        quorum: Some(true),
        ..Input::at(now_s)
    };
    super::explain::describe_cycle(&crate::policy::schedule(working.cib(), &input))
        .map(str::to_owned)
}

/// Forecasts the effect of applying `steps` to `old`, letting the cluster converge after each step.
pub fn forecast(
    old: &Element,
    steps: &[Element],
    input: &Input,
) -> Result<Forecast, simulate::Error> {
    forecast_with_quorum(old, steps, input, input.quorum)
}

/// Like [`forecast`], for a change after which the cluster has this quorum.
pub(crate) fn forecast_with_quorum(
    old: &Element,
    steps: &[Element],
    input: &Input,
    quorum: Option<bool>,
) -> Result<Forecast, simulate::Error> {
    let (first, rest) = steps.split_first().unwrap_or((old, &[]));
    let new = rest.last().unwrap_or(first);
    let patch = crate::cib::patch::diff(old, new);
    let without = simulate_until_stable(old, input)?;
    let input = &Input {
        quorum,
        ..input.clone()
    };
    let mut with = simulate_until_stable(first, input)?;
    for step in rest {
        with = with.continue_with(step, input)?;
    }
    let fenced = fenced_by_request(&without, &with);
    let mut summary: Vec<String> = fenced
        .iter()
        .map(|it| format!("Fence (reboot) {it}"))
        .collect();
    summary.extend(with.rounds.iter().flat_map(|round| round.summary_lines()));
    let mut rails = guard_rails::new_warnings(&without, &with, new);
    rails.extend(failover::unfenceable_nodes(&without, &with, input));
    rails.extend(failover::lost_failovers(&without, &with, input));
    if without.last.facts.quorate && quorum == Some(false) {
        rails.retain(|it| {
            !matches!(
                it,
                ChangeWarning::Nowhere { .. } | ChangeWarning::NonePromoted { .. }
            )
        });
        rails.push(ChangeWarning::LosesQuorum);
    }
    rails.extend(fenced.iter().map(|node| ChangeWarning::Fences {
        node: node.clone(),
        why: "on request".into(),
    }));
    let durations = OperationDurations::from_cib(old);
    let mut interruptions =
        interruptions_after(&fenced, &without.standing, &with.rounds, &durations);
    for it in &mut interruptions {
        it.fencing |= fenced
            .iter()
            .any(|node| without.standing[&it.rsc].contains_key(node));
    }
    let mut own_effects = own_effects(&without, &with);
    own_effects.extend(rails.iter().map(ToString::to_string));
    Ok(Forecast {
        objects: changed_objects(&patch, old, new),
        summary,
        actions: with.action_count() + fenced.len(),
        interruptions,
        rails,
        settles: with.converged,
        due_anyway: without.action_count(),
        own_effects,
        placement: with.ends,
        final_cib: with.cib,
    })
}

/// Returns the nodes that are online now, and off when the change takes effect.
fn fenced_by_request(without: &SimulationRun, with: &SimulationRun) -> Vec<String> {
    let [before, after] = [without, with].map(|it| &it.initial_outcome().facts);
    let is_off = |name: &str| {
        after.node_by_name(name).is_some_and(|at| {
            let node = &after.nodes[at];
            after.node_kind(at) == NodeKind::Cluster && !node.online && !node.unclean
        })
    };
    let online = before
        .nodes
        .iter()
        .filter(|it| it.online)
        .map(|it| it.name.as_str());
    online.filter(|it| is_off(it)).map(str::to_owned).collect()
}

/// Lists the resources that end up elsewhere with the change, and those that only it interrupts, with their nodes.
fn own_effects(without: &SimulationRun, with: &SimulationRun) -> Vec<String> {
    let (stopped_anyway, stopped) = (without.stopped_resources(), with.stopped_resources());
    let all: BTreeSet<&String> = without.ends.keys().chain(with.ends.keys()).collect();
    let effect = |rsc: &String| {
        let (from, to) = (without.ends.get(rsc), with.ends.get(rsc));
        let is_affected = from != to || stopped.contains(rsc) && !stopped_anyway.contains(rsc);
        is_affected.then(|| format!("{rsc} {from:?} {to:?}"))
    };
    all.into_iter().filter_map(effect).collect()
}

#[cfg(test)]
mod tests;
