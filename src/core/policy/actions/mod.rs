//! Action scheduling: turns assigned roles and nodes into actions and their orderings.
//! Inputs: `Facts`, `Constraints`, `Placement`.
//! Outputs: `Plan`: actions, relations between them, and orderings that will become relations.
//! Side effects: none (pure).

mod bundle;
pub mod causes;
mod cleanup;
mod clone;
pub(super) mod fencing;
mod group;
mod history_requests;
mod migration;
pub(super) mod notify;
mod orders;
pub mod plan;
mod primitive;
mod probe;
mod promotable;
pub(super) mod reconfigure;
mod recurring;
mod remote;
pub(super) mod request;
mod role_transitions;

use super::assign::Placement;
use super::assign::state::WorkingState;
use super::causes::Cause;
use super::constraints::Constraints;
use super::constraints::ticket::TicketEffectKind;
use super::facts::{Facts, ResourceKind};
use super::{NodeIdx, RscIdx};
use plan::{ActIdx, EdgeKinds, OrderingSide, Plan, Task};

/// State of one scheduling run: its inputs and the plan being built.
pub(super) struct ActionScheduler<'a> {
    pub(super) facts: &'a Facts,
    pub(super) placement: &'a Placement,
    pub(super) plan: Plan,
    /// Definition checks that are deferred until after assignment. Each tuple holds the resource,
    /// the index of its history entry, and the index of the operation in that entry.
    deferred: Vec<(RscIdx, usize, usize)>,
    /// The cause recorded for the required actions that are currently being created.
    cause: Option<Cause>,
}

/// Step 4 of the scheduler: creates the actions. If `record` is set, the plan records the cause of
/// each action and, later, how orderings affect the action. The order of the calls below determines
/// the action ids. rules/actions §2
#[must_use]
pub fn plan(facts: &Facts, constraints: &Constraints, placement: &Placement, record: bool) -> Plan {
    let early = state_before_placement(facts, constraints);
    let mut scheduler = ActionScheduler {
        facts,
        placement,
        plan: Plan::new(early, constraints.tasks.clone()),
        deferred: Vec::new(),
        cause: None,
    };
    scheduler.plan.record = record;
    scheduler.schedule_history_requests();
    orders::add_constraint_orderings(&mut scheduler.plan, facts, constraints);
    scheduler.check_definition_changes();
    scheduler.adopt_placement();
    scheduler.update_unassigned_actions();
    scheduler.run_deferred_digest_checks();
    scheduler.schedule_probes();
    scheduler.clear_removed();
    for rsc in &placement.order {
        scheduler.create_actions(*rsc);
    }
    scheduler.order_remote();
    scheduler.fence_and_shut_down();
    scheduler.plan
}

/// Returns the state of resources and nodes before assignment, with ticket effects applied. This
/// state is used to create the actions that result from the operation history or from definition
/// changes.
fn state_before_placement(facts: &Facts, constraints: &Constraints) -> WorkingState {
    let mut now = WorkingState::new(facts);
    for effect in &constraints.ticket_effects {
        if effect.kind == TicketEffectKind::Freeze {
            now.rscs[effect.rsc].managed = false;
            now.rscs[effect.rsc].blocked = true;
        }
    }
    now
}

impl ActionScheduler<'_> {
    /// Replaces the plan's resource and node state with the state after assignment. Keeps the flags
    /// that were set while creating actions from the state before assignment.
    fn adopt_placement(&mut self) {
        let early = std::mem::replace(&mut self.plan.now, self.placement.now.clone());
        for (rsc, was) in early.rscs.enumerate() {
            let now = &mut self.plan.now.rscs[rsc];
            now.failed |= was.failed;
            now.stop_if_failed |= was.stop_if_failed;
            now.start_pending |= was.start_pending;
            now.reload |= was.reload;
        }
        for (node, was) in early.nodes.enumerate() {
            let fact = &self.facts.nodes[node];
            let now = &mut self.plan.now.nodes[node];
            now.unclean |= was.unclean && !fact.unclean;
            now.remote_reset |= was.remote_reset;
        }
    }

    /// Creates the actions of a resource of any kind.
    fn create_actions(&mut self, rsc: RscIdx) {
        match self.facts.rscs[rsc].kind {
            ResourceKind::Primitive => self.create_primitive(rsc),
            ResourceKind::Group(_) => self.create_group(rsc),
            ResourceKind::Clone(_) => self.create_clone(rsc),
            ResourceKind::Bundle(_) => self.create_bundle(rsc),
        }
    }

    /// Updates the actions of resources that lost their node during assignment. rules/actions §3.6
    fn update_unassigned_actions(&mut self) {
        for rsc in self.facts.rscs.indexes() {
            if self.plan.now.rscs[rsc].dropped {
                self.plan.update_after_unassign(rsc);
            }
        }
    }

    /// Adds an ordering and its live migration equivalents.
    fn order(&mut self, first: OrderingSide, then: OrderingSide, kinds: EdgeKinds) {
        orders::add_ordering(&mut self.plan, self.facts, first, then, kinds);
    }

    /// Records the current cause as the reason why the newly created action `step` is required.
    fn record_current_cause(&mut self, step: ActIdx) {
        if let Some(cause) = self.cause.clone() {
            self.plan.record_required(step, || cause);
        }
    }

    /// Finds or creates a non-recurring action of a resource.
    fn find_or_create_action(
        &mut self,
        rsc: RscIdx,
        task: Task,
        node: Option<NodeIdx>,
        optional: bool,
    ) -> ActIdx {
        request::task_action(&mut self.plan, self.facts, rsc, task, node, optional)
    }
}
