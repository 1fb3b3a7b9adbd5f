//! Ordering propagation: applies every relation to determine which actions are required, optional
//! or unrunnable.
//! Inputs: `Facts`, `Constraints`, `Placement`, and the `Plan` with its actions and orderings.
//! Outputs: the same `Plan`, with final action flags.
//! Side effects: none (pure).

mod colocated;
pub(super) mod derived;
mod expand;
mod instance;
mod invalid;
mod probes;
mod propagate;
mod update;

use super::actions::plan::Plan;
use super::assign::Placement;
use super::facts::Facts;
use propagate::FlagPropagator;

/// Expands orderings into relations and applies the relations until a fixed point is reached.
/// rules/actions §13.4
#[must_use]
pub fn settle(facts: &Facts, placement: &Placement, mut plan: Plan) -> Plan {
    expand::expand_orderings(&mut plan, facts);
    let mut propagator = FlagPropagator::new(facts, placement, plan);
    for action in propagator.plan.newest_first() {
        propagator.block_colocated(action);
    }
    probes::order_probes(&mut propagator.plan, facts, placement);
    propagator.process_all();
    propagator.propagate_colocation_blocks();
    let exhausted = propagator.is_exhausted();
    let mut plan = propagator.plan;
    plan.unsettled = exhausted;
    invalid::disable_invalid_orderings(&mut plan, facts);
    plan
}
