//! Applies one relation to its two actions, depending on the kind of resource involved.
//! rules/actions §14.4 to §14.8

use std::sync::Arc;

use super::super::actions::plan::{ActIdx, ActionFlags, ActionKey, EdgeKinds, Plan, Task};
use super::super::causes::Cause;
use super::super::facts::ResourceKind;
use super::super::{NodeIdx, RscIdx};
use super::propagate::FlagPropagator;
use super::{derived, instance};
use crate::terms::Role;

/// Which sides of a relation changed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ChangedSides {
    pub(super) first: bool,
    pub(super) then: bool,
}

impl ChangedSides {
    pub(super) fn union(self, other: ChangedSides) -> ChangedSides {
        ChangedSides {
            first: self.first || other.first,
            then: self.then || other.then,
        }
    }
}

/// Parameters for applying one relation: the first action's effective flags, the flags that the
/// relation may change, its kind, and the node that it is limited to.
#[derive(Clone, Copy)]
struct UpdateParams {
    flags: ActionFlags,
    filter: ActionFlags,
    kind: EdgeKinds,
    node: Option<NodeIdx>,
}

const OPT: ActionFlags = ActionFlags::OPTIONAL;
const RUN: ActionFlags = ActionFlags::RUNNABLE;
const MIG: ActionFlags = ActionFlags::MIGRATABLE;

impl FlagPropagator<'_> {
    /// Applies input `at` of `then`. rules/actions §14.4
    pub(super) fn apply_input(
        &mut self,
        then: ActIdx,
        at: usize,
        first_flags: ActionFlags,
        then_flags: ActionFlags,
    ) -> ChangedSides {
        let mut changed = ChangedSides::default();
        let input = self.plan.get(then).ins[at];
        let first = input.first;
        let then_rsc = self.plan.get(then).rsc;
        let first_rsc = self.plan.get(first).rsc;
        let mut node = self.plan.get(then).node;
        let mut kinds = input.kinds;
        let only_opt = first_flags.intersection(OPT);

        if kinds.has(EdgeKinds::FIRST_PULLS_LOCAL) {
            kinds = kinds.without(EdgeKinds::FIRST_PULLS_LOCAL) | EdgeKinds::FIRST_PULLS;
            self.plan.get_mut(then).ins[at].kinds = kinds;
            node = self.plan.get(first).node;
        }
        let params = |flags: ActionFlags, filter: ActionFlags, kind: EdgeKinds| UpdateParams {
            flags,
            filter,
            kind,
            node,
        };

        if kinds.has(EdgeKinds::FIRST_PULLS) {
            if let Some(rsc) = then_rsc {
                changed = changed.union(self.update(
                    rsc,
                    first,
                    then,
                    params(only_opt, OPT, EdgeKinds::FIRST_PULLS),
                ));
            } else if first_flags.required() && !self.plan.get(then).required() {
                self.plan.get_mut(then).flags.clear(OPT);
                self.plan
                    .record_consequence(then, OPT, first, self.current_origin);
                changed.then = true;
            }
        }
        if kinds.has(EdgeKinds::RESTART_STOP)
            && let Some(rsc) = then_rsc
        {
            changed = changed.union(self.update(
                rsc,
                first,
                then,
                params(first_flags, OPT | RUN, EdgeKinds::RESTART_STOP),
            ));
        }
        if kinds.has(EdgeKinds::THEN_PULLS) {
            if let Some(rsc) = first_rsc {
                changed = changed.union(self.update(
                    rsc,
                    first,
                    then,
                    params(first_flags, OPT, EdgeKinds::THEN_PULLS),
                ));
            } else if first_flags.required() && self.plan.get(first).runnable() {
                self.plan.get_mut(first).flags.clear(RUN);
                self.plan
                    .record_consequence(first, RUN, then, self.current_origin);
                changed.first = true;
            }
        }
        if kinds.has(EdgeKinds::PROMOTED_THEN_PULLS)
            && let Some(rsc) = then_rsc
        {
            changed = changed.union(self.update(
                rsc,
                first,
                then,
                params(only_opt, OPT, EdgeKinds::PROMOTED_THEN_PULLS),
            ));
        }
        if kinds.has(EdgeKinds::MIN_RUN) {
            if let Some(rsc) = then_rsc {
                changed = changed.union(self.update(
                    rsc,
                    first,
                    then,
                    params(first_flags, RUN, EdgeKinds::MIN_RUN),
                ));
            } else if first_flags.runnable() {
                let action = self.plan.get_mut(then);
                action.count_before += 1;
                if action.count_before >= action.min_before && !action.runnable() {
                    action.flags.set(RUN);
                    changed.then = true;
                }
            }
        }
        if kinds.has(EdgeKinds::NESTED_PROBE)
            && let Some(rsc) = then_rsc
        {
            let active = first_rsc.is_some_and(|rsc| !self.facts.rscs[rsc].active.is_empty());
            if !first_flags.runnable() && active {
                self.plan.get_mut(then).ins[at].kinds = EdgeKinds::NONE;
            } else {
                changed = changed.union(self.update(
                    rsc,
                    first,
                    then,
                    params(first_flags, RUN, EdgeKinds::FIRST_GATES),
                ));
            }
        }
        if kinds.has(EdgeKinds::FIRST_GATES) {
            if let Some(rsc) = then_rsc {
                changed = changed.union(self.update(
                    rsc,
                    first,
                    then,
                    params(first_flags, RUN, EdgeKinds::FIRST_GATES),
                ));
            } else if !first_flags.runnable() && self.plan.get(then).runnable() {
                self.plan.get_mut(then).flags.clear(RUN);
                self.plan
                    .record_consequence(then, RUN, first, self.current_origin);
                changed.then = true;
            }
        }
        for (kind, filter) in [
            (EdgeKinds::MIG_CHAIN, OPT),
            (EdgeKinds::ELSE_REAL, OPT),
            (EdgeKinds::ORD, RUN),
            (EdgeKinds::ONE_WAY, RUN),
        ] {
            if kinds.has(kind)
                && let Some(rsc) = then_rsc
            {
                changed =
                    changed.union(self.update(rsc, first, then, params(first_flags, filter, kind)));
            }
        }
        if kinds.has(EdgeKinds::FIRST_SHOWS_THEN)
            && self.plan.get(first).runnable()
            && first_flags.required()
        {
            self.plan.get_mut(then).flags.set(ActionFlags::SHOW_ALWAYS);
        }
        if kinds.has(EdgeKinds::THEN_SHOWS_FIRST) && then_flags.required() {
            self.plan.get_mut(first).flags.set(ActionFlags::SHOW_ALWAYS);
        }
        // A blocked stop makes the actions ordered after it unrunnable.
        if kinds.any(EdgeKinds::FIRST_PULLS | EdgeKinds::THEN_PULLS | EdgeKinds::RESTART_STOP)
            && let Some(rsc) = first_rsc
        {
            let now = &self.plan.now.rscs[rsc];
            let stop = self.plan.get(first);
            if !now.managed
                && now.blocked
                && stop.task == Task::STOP
                && !stop.runnable()
                && self.plan.get(then).runnable()
            {
                self.plan.get_mut(then).flags.clear(RUN);
                self.plan
                    .record_consequence(then, RUN, first, self.current_origin);
                changed.then = true;
            }
        }
        changed
    }

    fn update(
        &mut self,
        rsc: RscIdx,
        first: ActIdx,
        then: ActIdx,
        params: UpdateParams,
    ) -> ChangedSides {
        match self.facts.rscs[rsc].kind {
            ResourceKind::Primitive => self.update_basic(first, then, params),
            ResourceKind::Group(_) => self.update_group(first, then, params),
            ResourceKind::Clone(_) | ResourceKind::Bundle(_) => {
                self.update_collective(first, then, params)
            }
        }
    }

    /// Clears a flag of `action` as a consequence of the action `by`. Also sets the reason of
    /// `action` if it has none and the two actions belong to different resources.
    fn clear_flag(&mut self, action: ActIdx, flag: ActionFlags, by: ActIdx) {
        if !self.plan.get(action).flags.has(flag) {
            return;
        }
        self.plan.get_mut(action).flags.clear(flag);
        self.plan
            .record_consequence(action, flag, by, self.current_origin);
        let (of_rsc, cause) = (self.plan.get(action).rsc, self.plan.get(by));
        if of_rsc == cause.rsc || self.plan.get(action).reason.is_some() {
            return;
        }
        let prefix = match flag {
            ActionFlags::RUNNABLE => "unrunnable",
            ActionFlags::OPTIONAL => "required",
            _ => "unmigrateable",
        };
        let task = self.plan.name(cause.task);
        let text = match cause.rsc {
            Some(rsc) => format!("{prefix} {} {task}", self.facts.rscs[rsc].id),
            None => format!("{prefix} {task}"),
        };
        self.plan.get_mut(action).reason = Some(Arc::from(text));
    }

    /// Applies the basic update rules for one relation kind. rules/actions §14.5
    fn update_basic(&mut self, first: ActIdx, then: ActIdx, params: UpdateParams) -> ChangedSides {
        let (first_was, then_was) = (self.plan.get(first).flags, self.plan.get(then).flags);
        let applies = |flag: ActionFlags| params.filter.has(flag);
        match params.kind {
            EdgeKinds::ONE_WAY => self.handle_asymmetric(first, then),
            EdgeKinds::THEN_PULLS if then_was.required() => {
                if applies(OPT) && params.flags.required() && first_was.has(OPT) {
                    self.clear_flag(first, OPT, then);
                }
                if params.flags.has(MIG) && !self.plan.get(then).migratable() {
                    self.clear_flag(first, MIG, then);
                }
            }
            EdgeKinds::PROMOTED_THEN_PULLS if applies(OPT) && then_was.required() => {
                let promoted = self
                    .plan
                    .get(then)
                    .rsc
                    .is_some_and(|rsc| self.plan.now.rscs[rsc].orig_role == Role::Promoted);
                if promoted {
                    self.clear_flag(first, OPT, then);
                    if !self.plan.get(then).migratable() {
                        self.clear_flag(first, MIG, then);
                    }
                }
            }
            EdgeKinds::MIG_CHAIN if applies(OPT) => {
                if !then_was.has(MIG | RUN) {
                    self.clear_flag(first, RUN, then);
                }
                if then_was.required() {
                    self.clear_flag(first, OPT, then);
                }
            }
            EdgeKinds::ELSE_REAL if applies(OPT) && !first_was.runnable() => {
                self.clear_flag(then, MIG, first);
                self.plan.get_mut(then).flags.clear(ActionFlags::PSEUDO);
            }
            EdgeKinds::FIRST_GATES
                if applies(RUN) && then_was.runnable() && !params.flags.runnable() =>
            {
                self.clear_flag(then, RUN, first);
                self.clear_flag(then, MIG, first);
            }
            EdgeKinds::FIRST_PULLS
                if applies(OPT)
                    && then_was.has(OPT)
                    && params.flags.required()
                    && !first_was.has(MIG) =>
            {
                self.clear_flag(then, OPT, first);
            }
            EdgeKinds::RESTART_STOP => self.handle_restart(first, then),
            _ => {}
        }
        let mut changed = ChangedSides::default();
        if self.plan.get(then).flags != then_was {
            changed.then = true;
            if self
                .plan
                .get(then)
                .rsc
                .is_some_and(|rsc| self.facts.rscs[rsc].parent.is_some())
            {
                self.process(then);
            }
        }
        changed.first = self.plan.get(first).flags != first_was;
        changed
    }

    /// A required or unrunnable start makes the resource stop first. rules/actions §14.6
    fn handle_restart(&mut self, stop: ActIdx, start: ActIdx) {
        let then = self.plan.get(start);
        let same = then.rsc == self.plan.get(stop).rsc;
        let managed = then.rsc.is_some_and(|rsc| self.plan.now.rscs[rsc].managed);
        if !(then.required() || (!then.runnable() && managed && same)) {
            return;
        }
        if self.plan.get(stop).runnable() || self.plan.get(start).required() {
            self.clear_flag(stop, OPT, start);
        }
        if !self.plan.get(start).migratable() {
            self.clear_flag(stop, MIG, start);
        }
        let first = self.plan.get(stop);
        if first.required() && !first.runnable() {
            self.clear_flag(start, RUN, stop);
        }
    }

    /// Applies an asymmetric ordering. rules/actions §14.7
    fn handle_asymmetric(&mut self, first: ActIdx, then: ActIdx) {
        let action = self.plan.get(then);
        let Some(rsc) = action.rsc else { return };
        if self.plan.get(first).runnable() {
            return;
        }
        if !action.required() {
            let state = self.plan.now.state(self.facts, rsc, false);
            if action.task == Task::STOP && state == Role::Stopped {
                return;
            }
            if action.task == Task::START
                && state >= Role::Started
                && self
                    .plan
                    .now
                    .single_active(self.facts, rsc)
                    .is_some_and(|node| action.node == Some(node))
            {
                return;
            }
        }
        self.clear_flag(then, OPT, first);
        self.clear_flag(then, RUN, first);
    }

    fn update_group(&mut self, first: ActIdx, then: ActIdx, params: UpdateParams) -> ChangedSides {
        let mut changed = self.update_basic(first, then, params);
        let action = self.plan.get(then);
        let (Some(rsc), task) = (action.rsc, action.task) else {
            return changed;
        };
        for at in 0..self.plan.now.rscs[rsc].children.len() {
            let member = self.plan.now.rscs[rsc].children[at];
            if let Some(own) = self.plan.newest(member, task, params.node) {
                changed = changed.union(self.update(member, first, own, params));
            }
        }
        changed
    }

    /// Applies a relation to a clone or bundle and its instances. rules/actions §14.8
    fn update_collective(
        &mut self,
        first: ActIdx,
        then: ActIdx,
        params: UpdateParams,
    ) -> ChangedSides {
        if self.is_interleaved(first, then) {
            return self.update_interleaved(first, then, params);
        }
        let mut changed = self.update_basic(first, then, params);
        let action = self.plan.get(then);
        let (Some(rsc), task) = (action.rsc, action.task) else {
            return changed;
        };
        for instance in instance::instances(&self.plan, self.facts, rsc) {
            let Some(own) = self.plan.newest(instance, task, params.node) else {
                continue;
            };
            if !derived::effective_flags(&mut self.plan, self.facts, own, params.node).runnable() {
                continue;
            }
            let one = self.update(instance, first, own, params);
            changed = changed.union(one);
            if one.then {
                self.process_successors(own);
            }
        }
        changed
    }

    fn is_interleaved(&self, first: ActIdx, then: ActIdx) -> bool {
        let (Some(first_rsc), Some(then_rsc)) = (self.plan.get(first).rsc, self.plan.get(then).rsc)
        else {
            return false;
        };
        let collective = |rsc: RscIdx| {
            matches!(
                self.facts.rscs[rsc].kind,
                ResourceKind::Clone(_) | ResourceKind::Bundle(_)
            )
        };
        if first_rsc == then_rsc || !collective(first_rsc) || !collective(then_rsc) {
            return false;
        }
        let key = self.plan.get(then).key;
        let deciding_rsc = if key.is(Task::STOP) || key.is(Task::DEMOTE) {
            first_rsc
        } else {
            then_rsc
        };
        self.facts.interleave(deciding_rsc)
    }

    /// Applies an interleaved ordering: each instance follows the other collective's instance on
    /// the same node.
    fn update_interleaved(
        &mut self,
        first: ActIdx,
        then: ActIdx,
        params: UpdateParams,
    ) -> ChangedSides {
        let mut changed = ChangedSides::default();
        let (Some(first_rsc), Some(then_rsc)) = (self.plan.get(first).rsc, self.plan.get(then).rsc)
        else {
            return changed;
        };
        let first_key = self.plan.get(first).key;
        let is_deactivated = |task: Task| task == Task::STOPPED || task == Task::DEMOTED;
        let current = match first_key {
            ActionKey::Op(task, 0) | ActionKey::Notify(_, task) => is_deactivated(task),
            ActionKey::Op(..) => false,
        };
        let first_task = derived::instance_task(&self.plan, self.facts, first_rsc, first);
        let then_task = self.plan.get(then).task;
        let gates = params.kind == EdgeKinds::FIRST_GATES || params.kind == EdgeKinds::FIRST_PULLS;
        for own in instance::instances(&self.plan, self.facts, then_rsc) {
            let Some(partner) = instance::find_compatible_instance(
                self.facts,
                self.placement,
                &self.plan.now,
                first_rsc,
                own,
                None,
                current,
            ) else {
                if !current && gates && self.unassign(own) {
                    changed.then = true;
                    if self.plan.record {
                        let leaves = self.facts.leaves(own).into_iter();
                        let lost = leaves.map(|leaf| (leaf, first_rsc, self.current_origin));
                        self.plan.partless.extend(lost);
                    }
                }
                continue;
            };
            let first_is_bundle =
                matches!(self.facts.rscs[first_rsc].kind, ResourceKind::Bundle(_));
            let (first_target, first_node) =
                if first_is_bundle && first_task != Task::STOP && first_task != Task::STOPPED {
                    (
                        Some(self.facts.bundled_of(partner).unwrap_or(partner)),
                        None,
                    )
                } else {
                    (Some(partner), params.node)
                };
            let then_is_bundle = matches!(self.facts.rscs[then_rsc].kind, ResourceKind::Bundle(_));
            let inner = matches!(
                then_task,
                Task::PROMOTE | Task::PROMOTED | Task::DEMOTE | Task::DEMOTED
            );
            let (then_target, then_node) = if then_is_bundle && inner {
                (self.facts.bundled_of(own), None)
            } else {
                (Some(own), params.node)
            };
            let first_own =
                first_target.and_then(|target| self.plan.newest(target, first_task, first_node));
            let then_own =
                then_target.and_then(|target| self.plan.newest(target, then_task, then_node));
            let (Some(first_own), Some(then_own)) = (first_own, then_own) else {
                continue;
            };
            if self
                .plan
                .relate_for(first_own, then_own, params.kind, self.current_origin)
            {
                changed = ChangedSides {
                    first: true,
                    then: true,
                };
            }
            let flags =
                derived::effective_flags(&mut self.plan, self.facts, first_own, params.node);
            let rsc = self.plan.get(then_own).rsc.unwrap_or(own);
            changed = changed.union(self.update(
                rsc,
                first_own,
                then_own,
                UpdateParams { flags, ..params },
            ));
        }
        changed
    }

    /// Unassigns a resource that turns out to be unable to run, and updates its actions.
    /// rules/actions §3.6
    fn unassign(&mut self, rsc: RscIdx) -> bool {
        let mut was_assigned = false;
        for leaf in self.plan.now.leaves(rsc) {
            let now = &mut self.plan.now.rscs[leaf];
            was_assigned |= now.assigned.take().is_some();
            now.unassigned = false;
            now.next_role = Role::Stopped;
            self.plan.update_after_unassign(leaf);
        }
        was_assigned
    }
}

/// Whether the key belongs to a notification.
pub(super) fn is_notify(key: ActionKey) -> bool {
    matches!(key, ActionKey::Notify(..))
}

impl Plan {
    /// Updates the existing actions of a resource that lost its node. rules/actions §3.6
    pub(in super::super) fn update_after_unassign(&mut self, rsc: RscIdx) {
        for at in 0..self.actions_of(rsc).len() {
            let idx = self.actions_of(rsc)[at];
            let action = self.get_mut(idx);
            if action.task == Task::STOP {
                action.flags.clear(OPT);
                self.record_required(idx, || Cause::Placed {
                    rsc,
                    from: None,
                    to: None,
                });
            } else if action.task == Task::START
                || (action.interval_ms() != 0 && action.meta.get("op_target_rc") != Some("7"))
            {
                action.flags.clear(RUN);
                self.record_blocked(idx, || Cause::Placed {
                    rsc,
                    from: None,
                    to: None,
                });
            }
        }
    }
}
