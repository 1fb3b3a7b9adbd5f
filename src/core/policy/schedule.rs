//! Runs the six scheduler steps and combines their results.

use super::actions::plan::Plan;
use super::causes::{ActionDescriptor, Causes, ScoreLine, Warning};
use super::emit::{self, SummaryLine};
use super::facts::{self, Facts, SchedulerCache};
use super::input::Input;
use super::{NodeIdx, RscIdx, actions, assign, collect_causes, constraints, ordering};
use crate::cib::upgrade;
use crate::graph::{ActionId, DotGraph, Graph};
use crate::xml::Element;

/// The result of a scheduler run.
#[derive(Debug)]
pub struct Outcome {
    /// The transition graph: the actions and their order.
    pub graph: Graph,
    /// The human-readable transition summary, in output order.
    pub summary: Vec<SummaryLine>,
    /// Score and utilization lines in assignment order, if they were requested.
    pub scores: Vec<ScoreLine>,
    /// Problems found in the input.
    pub warnings: Vec<Warning>,
    /// The recorded causes of scores and actions.
    pub causes: Causes,
    /// The input state, for display.
    pub facts: Facts,
    /// The assigned node of every primitive.
    pub placed: Vec<(RscIdx, Option<NodeIdx>)>,
    /// The plan behind the graph, including optional and unrunnable actions.
    pub plan: Plan,
}

impl Outcome {
    /// Describes the plan's action with this id, or returns `None` if there is none.
    #[must_use]
    pub fn describe_action(&self, action: ActionId) -> Option<ActionDescriptor> {
        collect_causes::describe_action(&self.plan, action)
    }

    /// Returns a drawing of the plan. `all` includes optional actions; `numbers` adds action ids.
    #[must_use]
    pub fn to_dot_graph(&self, all: bool, numbers: bool) -> DotGraph {
        emit::drawing(&self.facts, &self.plan, &self.graph, all, numbers)
    }
}

/// Computes the cluster's next transition. A CIB with an older schema is interpreted as if upgraded
/// to the newest (`cib::upgrade`).
#[must_use]
pub fn schedule(cib: &Element, input: &Input) -> Outcome {
    decide(facts::read(cib, input), cib, input)
}

/// Like `schedule`, but faster: reuses the previous run's cache for the unchanged parts of the CIB.
#[must_use]
pub fn schedule_cached(cib: &Element, input: &Input, cache: &mut SchedulerCache) -> Outcome {
    decide(facts::read_cached(cib, input, cache), cib, input)
}

/// Computes the transition from facts that were read from this CIB with this input.
#[must_use]
pub fn decide(facts: Facts, cib: &Element, input: &Input) -> Outcome {
    let (mut outcome, mut has_cycle) = run_steps(facts, cib, input);
    // A stop and a start can have other actions between them, and a live migration cannot.
    // rules/actions §15
    let mut moved = Vec::new();
    while has_cycle
        && let Some(rsc) = emit::migration_on_cycle(&outcome.plan, &outcome.graph)
        && !moved.contains(&rsc)
    {
        moved.push(rsc);
        outcome.facts.rscs[rsc].flags.migratable = false;
        (outcome, has_cycle) = run_steps(outcome.facts, cib, input);
    }
    for rsc in &moved {
        let resource = &mut outcome.facts.rscs[*rsc];
        resource.flags.migratable = true;
        let text = format!(
            "{} is stopped and started, because its constraints do not allow a live migration now",
            resource.id
        );
        let invalid = false;
        outcome.warnings.push(Warning { text, invalid });
    }
    // With a remaining cycle, a stopped resource might never start again.
    if has_cycle && !moved.is_empty() {
        return run_steps(outcome.facts, cib, input).0;
    }
    outcome
}

/// Runs the steps after the facts. Also returns whether the graph has a dependency cycle.
fn run_steps(facts: Facts, cib: &Element, input: &Input) -> (Outcome, bool) {
    let constraints = constraints::read(&facts, &upgrade::to_current_syntax(cib));
    let placement = assign::assign(&facts, &constraints, input.causes);
    let plan = actions::plan(&facts, &constraints, &placement, input.causes);
    let mut plan = ordering::settle(&facts, &placement, plan);
    let summary = emit::summary(&facts, &placement, &mut plan);
    let mut graph = emit::graph(&facts, &placement, &mut plan);

    graph.excluded = super::exclusion::excluded_services(&facts, &plan);

    let mut warnings = facts.warnings.clone();
    let valid = |text| Warning {
        text,
        invalid: false,
    };
    warnings.extend(emit::remove_unreachable(&facts, &mut plan, &mut graph).map(valid));
    if plan.unsettled {
        let text = "orderings contradict each other and scheduling did not converge; remove one of the \
             orderings that form a loop";
        warnings.push(valid(text.to_owned()));
    }
    emit::break_advisory_cycles(&facts, &plan, &mut graph);
    let cycle = emit::describe_cycle(&plan, &graph);
    let has_cycle = cycle.is_some();
    warnings.extend(cycle.map(valid));
    let placed = facts
        .rscs
        .indexes()
        .filter(|rsc| facts.rscs[*rsc].is_primitive());
    let placed = placed
        .map(|rsc| (rsc, plan.now.rscs[rsc].assigned))
        .collect();
    let mut causes = Causes {
        scores: placement.contributions,
        ..Causes::default()
    };
    if input.causes {
        collect_causes::collect_all(&mut causes, &facts, &plan);
    }
    let outcome = Outcome {
        graph,
        summary,
        scores: placement.lines,
        warnings,
        causes,
        facts,
        placed,
        plan,
    };
    (outcome, has_cycle)
}

#[cfg(test)]
mod tests;
