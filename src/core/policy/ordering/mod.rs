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
use propagate::Settle;

/// Expands orderings into relations and applies the relations until a fixed point is reached.
/// rules/actions §13.4
#[must_use]
pub fn settle(facts: &Facts, place: &Placement, mut plan: Plan) -> Plan {
    expand::expand(&mut plan, facts);
    let mut walk = Settle::new(facts, place, plan);
    for action in walk.plan.newest_first() {
        walk.block_colocated(action);
    }
    probes::order(&mut walk.plan, facts, place);
    walk.all();
    walk.behind_the_blocked();
    let exhausted = walk.exhausted();
    let mut plan = walk.plan;
    plan.unsettled = exhausted;
    invalid::disable(&mut plan, facts);
    plan
}
