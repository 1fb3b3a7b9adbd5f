//! Applies relations until a fixed point is reached. The traversal is recursive, and its order
//! affects the result in rare cases, so the specified order is followed exactly: newest inputs
//! first, with each change propagated to successors immediately. rules/actions §14.1
//!
//! A step budget bounds the traversal, so contradictory orderings cause a warning instead of
//! hanging the cluster.

use super::super::actions::plan::{
    ActIdx, ActionFlags, ActionKey, EdgeKinds, NotifyPhase, OrderingOrigin, Plan, Task,
};
use super::super::assign::Placement;
use super::super::facts::{Facts, ResourceKind};
use super::super::{NodeIdx, RscIdx};
use super::derived;
use super::update::{ChangedSides, is_notify};

/// Traversal state: the inputs and the plan being updated.
pub(in super::super) struct FlagPropagator<'a> {
    pub(super) facts: &'a Facts,
    pub(super) placement: &'a Placement,
    pub(super) plan: Plan,
    budget: u64,
    depth: u32,
    deferred: Vec<ActIdx>,
    /// Actions blocked because of a colocation.
    pub(super) colocation_blocked: Vec<ActIdx>,
    /// The constraint whose relation is being applied.
    pub(super) current_origin: OrderingOrigin,
}

/// Maximum recursion depth. Longer chains (hundreds of resources) are resumed from the top level to
/// keep the stack small.
const MAX_DEPTH: u32 = 160;

impl<'a> FlagPropagator<'a> {
    pub(super) fn new(
        facts: &'a Facts,
        placement: &'a Placement,
        plan: Plan,
    ) -> FlagPropagator<'a> {
        let budget = 1_000_000 + 2_000 * plan.len() as u64;
        FlagPropagator {
            facts,
            placement,
            plan,
            budget,
            depth: 0,
            deferred: Vec::new(),
            colocation_blocked: Vec::new(),
            current_origin: OrderingOrigin::default(),
        }
    }

    /// Whether the traversal ran out of budget.
    pub(super) fn is_exhausted(&self) -> bool {
        self.budget == 0
    }

    /// Processes every action, newest first.
    pub(super) fn process_all(&mut self) {
        for action in self.plan.newest_first() {
            self.process(action);
            self.process_deferred();
        }
    }

    /// Processes the actions deferred at the depth limit.
    pub(super) fn process_deferred(&mut self) {
        while let Some(action) = self.deferred.pop() {
            self.process(action);
        }
    }

    /// Applies all incoming relations of the action `then` and propagates the changes.
    pub(super) fn process(&mut self, then: ActIdx) {
        if self.budget == 0 {
            return;
        }
        if self.depth >= MAX_DEPTH {
            self.deferred.push(then);
            return;
        }
        self.budget -= 1;
        self.depth += 1;
        self.step(then);
        self.depth -= 1;
    }

    /// Performs one propagation step for `then`. rules/actions §14.1
    fn step(&mut self, then: ActIdx) {
        let was = self.plan.get(then).flags;
        let counted = self.plan.get(then).min_before > 0;
        if counted {
            let action = self.plan.get_mut(then);
            action.count_before = 0;
            action.flags.clear(ActionFlags::RUNNABLE);
        }
        let mut changed = ChangedSides::default();
        for at in (0..self.plan.get(then).ins.len()).rev() {
            changed.first = false;
            let input = self.plan.get(then).ins[at];
            let first_node = self.action_node(input.first);
            let then_node = self.action_node(then);
            if input.kinds.has(EdgeKinds::SAME_NODE)
                && let (Some(one), Some(other)) = (first_node, then_node)
                && one != other
            {
                self.plan.get_mut(then).ins[at].kinds = EdgeKinds::NONE;
                continue;
            }
            let mut first = input.first;
            if input.kinds.has(EdgeKinds::THEN_CANCELS)
                && self.plan.get(then).required()
                && let Some(rsc) = self.plan.get(first).rsc
            {
                self.plan.get_mut(first).flags.set(ActionFlags::OPTIONAL);
                if self.plan.get(first).task == Task::RELOAD {
                    self.plan.now.rscs[rsc].reload = false;
                }
            }
            if self.are_unrelated(first, then) {
                first = self.completion_action(first);
            }
            if first == input.first {
                let first_flags =
                    derived::flags_for_ordering(&mut self.plan, self.facts, first, then_node);
                let then_flags =
                    derived::flags_for_ordering(&mut self.plan, self.facts, then, first_node);
                let outer = std::mem::replace(&mut self.current_origin, input.origin);
                changed = changed.union(self.apply_input(then, at, first_flags, then_flags));
                self.current_origin = outer;
            } else if self.plan.relate_for(first, then, input.kinds, input.origin) {
                changed.then = true;
                self.plan.get_mut(then).ins[at].kinds = EdgeKinds::NONE;
            }
            if changed.first {
                self.process_successors(first);
                self.process(first);
            }
        }
        if counted {
            changed.then = self.plan.get(then).flags != was;
        }
        if changed.then {
            if was.runnable() && !self.plan.get(then).runnable() {
                self.block_colocated(then);
            }
            self.process(then);
            self.process_successors(then);
        }
    }

    /// Processes all successors of `action`, newest relation first.
    pub(super) fn process_successors(&mut self, action: ActIdx) {
        for at in (0..self.plan.get(action).outs.len()).rev() {
            let (then, _) = self.plan.get(action).outs[at];
            self.process(then);
        }
    }

    /// Returns an action's node. For a group's start, that is the group's single assigned node.
    fn action_node(&self, action: ActIdx) -> Option<NodeIdx> {
        let action = self.plan.get(action);
        if let Some(rsc) = action.rsc
            && action.task == Task::START
            && matches!(self.facts.rscs[rsc].kind, ResourceKind::Group(_))
        {
            return self.plan.now.single_assigned(rsc);
        }
        action.node
    }

    /// Whether the actions belong to different resources, and the resource of `first` is not an
    /// ancestor of the resource of `then`. rules/actions §14.1 step 5
    ///
    /// Returns false if either action has no resource, as with a "one or more" pseudo-action. An
    /// action without a resource therefore waits for a collective's action to begin, not to
    /// complete. Pacemaker 2.1.5 does the same, but no conformance case covers it.
    fn are_unrelated(&self, first: ActIdx, then: ActIdx) -> bool {
        let (first, then) = (self.plan.get(first).rsc, self.plan.get(then).rsc);
        matches!((first, then), (Some(first), Some(then)) if first != then && !self.is_ancestor(first, then))
    }

    fn is_ancestor(&self, above: RscIdx, mut below: RscIdx) -> bool {
        while let Some(parent) = self.facts.rscs[below].parent {
            if parent == above {
                return true;
            }
            below = parent;
        }
        false
    }

    /// Maps the action of a group, clone or bundle to the pseudo-action that marks its completion
    /// (`start` to `running`), which is what other resources wait for. rules/actions §14.2
    fn completion_action(&self, first: ActIdx) -> ActIdx {
        let action = self.plan.get(first);
        let Some(rsc) = action.rsc else { return first };
        let fact = &self.facts.rscs[rsc];
        if matches!(fact.kind, ResourceKind::Primitive)
            || is_notify(action.key)
            || action.interval_ms() > 0
        {
            return first;
        }
        let ActionKey::Op(task, _) = action.key else {
            return first;
        };
        let Some(done) = task.completed() else {
            return first;
        };
        let has_notifications = fact.flags.notify
            && (matches!(fact.kind, ResourceKind::Clone(_))
                || matches!(
                    self.facts.rscs[self.facts.root_of(rsc)].kind,
                    ResourceKind::Bundle(_)
                ));
        let key = if has_notifications {
            ActionKey::Notify(NotifyPhase::ConfirmedPost, done)
        } else {
            ActionKey::non_recurring(done)
        };
        self.plan.newest_key(rsc, key).unwrap_or(first)
    }
}
