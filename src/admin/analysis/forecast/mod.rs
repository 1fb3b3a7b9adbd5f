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

pub use converge::{PlacementMap, SimulatedTransition, current_placement, simulate_until_stable};
pub(crate) use drill::without_fencing;
pub use drill::{DrillOutcome, DrillResult, FailureScenario, simulate_failure};
pub use drill_text::{downtime_suffix, join_names, outcome_text};
pub(crate) use guard_rails::ChangeWarning;
pub use objects::{ForecastObject, describe_changes};
pub use outage::Interruption;
pub use single_point::{WorstCase, drill_each_node, single_node_scenarios, worst_cases};
pub use text::{as_json, as_text};

use durations::OperationDurations;
use objects::changed_objects;
use outage::interruptions;

use crate::{
    policy::Input,
    simulate,
    xml::{Element, digest},
};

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
}

impl Forecast {
    /// Returns a digest of the actions and warnings, ignoring durations.
    pub fn digest(&self) -> String {
        let warnings = self.rails.iter().map(ToString::to_string);
        let lines: Vec<String> = self.summary.iter().cloned().chain(warnings).collect();
        digest::bytes(format!("{lines:?}{}", self.settles).as_bytes())
    }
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

/// Forecasts the effect of applying `steps` to `old`, letting the cluster converge after each step.
pub fn forecast(
    old: &Element,
    steps: &[Element],
    input: &Input,
) -> Result<Forecast, simulate::Error> {
    let (first, rest) = steps.split_first().unwrap_or((old, &[]));
    let new = rest.last().unwrap_or(first);
    let patch = crate::cib::patch::diff(old, new);
    let (without, mut with) = (
        simulate_until_stable(old, input)?,
        simulate_until_stable(first, input)?,
    );
    for step in rest {
        with = with.continue_with(step, input)?;
    }
    let durations = OperationDurations::from_cib(old);
    let summary = with.rounds.iter().flat_map(|round| round.summary_lines());
    let mut rails = guard_rails::new_warnings(&without, &with, new);
    rails.extend(failover::unfenceable_nodes(&without, &with, input));
    rails.extend(failover::lost_failovers(&without, &with, input));
    Ok(Forecast {
        objects: changed_objects(&patch, old, new),
        summary: summary.collect(),
        actions: with.action_count(),
        interruptions: interruptions(&without.standing, &with.rounds, &durations),
        rails,
        settles: with.converged,
        due_anyway: without.action_count(),
    })
}

#[cfg(test)]
mod tests;
