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
pub fn settle(facts: &Facts, place: &Placement, mut plan: Plan) -> Plan {
    expand::expand_orderings(&mut plan, facts);
    let mut walk = FlagPropagator::new(facts, place, plan);
    for action in walk.plan.newest_first() {
        walk.block_colocated(action);
    }
    probes::order_probes(&mut walk.plan, facts, place);
    walk.process_all();
    walk.propagate_colocation_blocks();
    let exhausted = walk.is_exhausted();
    let mut plan = walk.plan;
    plan.unsettled = exhausted;
    invalid::disable_invalid_orderings(&mut plan, facts);
    plan
}
