//! Simulates transitions on a copy of the CIB, one after another, until the cluster converges.

use std::collections::{BTreeMap, BTreeSet};

use super::durations::strip_instance_number;
use crate::{
    graph::{ActionKind, Task},
    ops::plan,
    policy::{Input, Outcome, SchedulerCache, facts::Facts, schedule_cached},
    simulate::{self, KnownResources, WorkingCib},
    terms::{Role, Verb},
    xml::Element,
};

/// Maximum number of transitions before the cluster is considered not to converge.
const MAX_TRANSITIONS: usize = 12;

/// Active nodes and roles of each primitive, keyed by configured id.
pub type PlacementMap = BTreeMap<String, BTreeMap<String, Role>>;

/// One simulated transition.
#[derive(Debug)]
pub struct SimulatedTransition {
    /// The policy engine's result.
    pub(crate) outcome: Outcome,
}

impl SimulatedTransition {
    /// Returns the transition's summary lines.
    pub fn summary_lines(&self) -> Vec<String> {
        plan::summary(&self.outcome)
    }
}

/// Result of a simulation.
#[derive(Debug)]
pub struct SimulationRun {
    /// Placement of the resources before the first transition.
    pub standing: PlacementMap,
    /// The transitions that had actions, in order.
    pub rounds: Vec<SimulatedTransition>,
    /// The final policy engine result.
    pub(crate) last: Outcome,
    /// Placement of the resources after the last transition.
    pub ends: PlacementMap,
    /// Final CIB.
    pub(crate) cib: Element,
    /// Whether the cluster converged.
    pub(crate) converged: bool,
}

impl SimulationRun {
    /// Returns the number of actions, excluding pseudo actions.
    pub(crate) fn action_count(&self) -> usize {
        let graphs = self.rounds.iter().map(|round| &round.outcome.graph);
        graphs
            .flat_map(|graph| graph.actions())
            .filter(|action| action.kind != ActionKind::Pseudo)
            .count()
    }

    /// Returns the primitives of which an instance is stopped or demoted.
    pub(super) fn stopped_resources(&self) -> BTreeSet<String> {
        let actions = self
            .rounds
            .iter()
            .flat_map(|round| round.outcome.graph.actions());
        let stops =
            actions.filter(|it| matches!(it.task, Task::Resource(Verb::Stop | Verb::Demote)));
        let ids = stops.filter_map(|it| Some(strip_instance_number(it.rsc.as_ref()?.id.as_str())));
        ids.map(str::to_owned).collect()
    }

    /// Continues the simulation with the configuration of another CIB.
    pub(crate) fn continue_with(
        mut self,
        next: &Element,
        input: &Input,
    ) -> Result<Self, simulate::Error> {
        if let Some(configuration) = next.child("configuration") {
            *self.cib.child_or_new("configuration") = configuration.clone();
        }
        let mut run = simulate_until_stable(&self.cib, input)?;
        self.rounds.append(&mut run.rounds);
        Ok(Self {
            standing: self.standing,
            rounds: self.rounds,
            ..run
        })
    }

    /// Returns the first policy engine result, which describes the initial state.
    pub(crate) fn initial_outcome(&self) -> &Outcome {
        self.rounds
            .first()
            .map_or(&self.last, |round| &round.outcome)
    }
}

/// Returns the current placement.
pub fn current_placement(facts: &Facts) -> PlacementMap {
    let mut found = PlacementMap::new();
    for rsc in facts.rscs.iter().filter(|rsc| rsc.is_primitive()) {
        let nodes = found.entry(rsc.xml_id.to_string()).or_default();
        for node in &rsc.active {
            nodes.insert(facts.nodes[*node].name.to_string(), rsc.role);
        }
    }
    found
}

/// Returns the ids of the resources that are no orphans, which are active but not configured.
pub(super) fn configured_resources(facts: &Facts) -> BTreeSet<&str> {
    // One instance is enough, because a clone that is still configured also marks its instances
    // beyond `clone-max` as removed.
    let instances = facts.rscs.iter().filter(|it| !it.flags.removed);
    instances.map(|it| it.xml_id.as_str()).collect()
}

/// Simulates transitions until the cluster converges, or until `MAX_TRANSITIONS` is reached.
pub fn simulate_until_stable(
    cib: &Element,
    input: &Input,
) -> Result<SimulationRun, simulate::Error> {
    simulate_cached(cib, input, &mut SchedulerCache::default())
}

/// Like [`simulate_until_stable`], and reuses what earlier runs have read from the same elements.
pub(super) fn simulate_cached(
    cib: &Element,
    input: &Input,
    cache: &mut SchedulerCache,
) -> Result<SimulationRun, simulate::Error> {
    let mut cib = cib.clone();
    let mut rounds: Vec<SimulatedTransition> = Vec::new();
    let (last, converged) = loop {
        let outcome = schedule_cached(&cib, input, cache);
        // Ignore pseudo actions. They change nothing, and when utilization is in use, every graph
        // contains some.
        let idle = outcome
            .graph
            .actions()
            .all(|action| action.kind == ActionKind::Pseudo);
        if idle {
            break (outcome, true);
        }
        if rounds.len() == MAX_TRANSITIONS {
            break (outcome, false);
        }
        let mut working_cib = WorkingCib::new(&cib, input.now_s);
        working_cib.forgets = true;
        simulate::execute(
            &outcome.graph,
            &mut working_cib,
            &KnownResources::from_facts(&outcome.facts),
            &[],
        )?;
        cib = working_cib.cib().clone();
        rounds.push(SimulatedTransition { outcome });
    };
    let first = rounds.first().map_or(&last, |round| &round.outcome);
    Ok(SimulationRun {
        standing: current_placement(&first.facts),
        ends: current_placement(&last.facts),
        rounds,
        last,
        cib,
        converged,
    })
}
