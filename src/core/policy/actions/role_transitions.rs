//! The four role transitions: stop, start, promote, demote. rules/actions §8.2, §8.4

use std::sync::Arc;

use super::super::causes::Cause;
use super::super::facts::Requires;
use super::super::{NodeIdx, RscIdx};
use super::plan::{ActIdx, ActionFlags, ActionKey, EdgeKinds, OrderingOrigin, Task};
use super::{ActionScheduler, fencing};
use crate::terms::{FenceAction, Role};

impl ActionScheduler<'_> {
    /// Schedules one transition to the next role. Returns false if there is no such transition.
    pub(super) fn schedule_role_step(
        &mut self,
        rsc: RscIdx,
        from: Role,
        to: Role,
        optional: bool,
    ) -> bool {
        use Role::{Promoted, Started, Stopped, Unpromoted};
        let node = self.plan.now.rscs[rsc].assigned;
        match (from, to) {
            (Stopped, Started | Unpromoted | Promoted) => self.schedule_start(rsc, node, optional),
            (Started | Unpromoted, Promoted) => self.schedule_promote(rsc, node, optional),
            (Promoted, _) => self.schedule_demote(rsc, optional),
            (Started, Unpromoted) => return false,
            (_, Stopped) | (Unpromoted, Started) => self.schedule_stop(rsc, optional),
            _ => return false,
        }
        true
    }

    /// Whether `multiple-active` is `stop_unexpected` and this node runs the expected instance.
    fn is_expected_node(&self, rsc: RscIdx, node: Option<NodeIdx>) -> bool {
        let now = &self.plan.now.rscs[rsc];
        now.stop_unexpected
            && now.restarting
            && now.next_role > Role::Stopped
            && node.is_some()
            && now.assigned == node
    }

    fn schedule_stop(&mut self, rsc: RscIdx, optional: bool) {
        let facts = self.facts;
        for node in &facts.rscs[rsc].active {
            let now = &self.plan.now.rscs[rsc];
            if self.is_expected_node(rsc, Some(*node)) {
                continue;
            }
            let target = now.migration_target;
            if target == Some(*node) && now.assigned == Some(*node) {
                continue;
            }
            self.schedule_stop_on(rsc, *node, optional && target.is_none());
        }
    }

    pub(super) fn schedule_stop_on(
        &mut self,
        rsc: RscIdx,
        node: NodeIdx,
        optional: bool,
    ) -> ActIdx {
        let stop = self.find_or_create_action(rsc, Task::STOP, Some(node), optional);
        if !optional {
            self.record_current_cause(stop);
        }
        let now = &self.plan.now.rscs[rsc];
        let reason = if now.assigned.is_none() {
            Some("node availability")
        } else if now.restarting && now.stop_unexpected {
            Some("being multiply active")
        } else {
            None
        };
        let managed = now.managed;
        let action = self.plan.get_mut(stop);
        if let Some(reason) = reason {
            action.reason = Some(Arc::from(reason));
        }
        if !managed {
            action.flags.clear(ActionFlags::RUNNABLE);
            self.plan.record_blocked(stop, || Cause::Unmanaged);
        }
        if self.facts.rscs[rsc].requires == Requires::Unfencing {
            let unfence = fencing::find_or_create_fencing(
                &mut self.plan,
                self.facts,
                node,
                Some(FenceAction::On),
                true,
                None,
                false,
            );
            self.plan.relate(stop, unfence, EdgeKinds::THEN_PULLS);
        }
        stop
    }

    fn schedule_start(&mut self, rsc: RscIdx, node: Option<NodeIdx>, optional: bool) {
        let start = self.find_or_create_action(rsc, Task::START, node, true);
        if let Some(node) = node {
            fencing::order_after_unfencing(
                &mut self.plan,
                self.facts,
                rsc,
                node,
                start,
                EdgeKinds::FIRST_PULLS,
            );
        }
        // An unmanaged resource is not started (rules/actions §3.4, §8.10), so nothing ordered
        // after it is restarted.
        let managed = self.plan.now.rscs[rsc].managed;
        if self.plan.get(start).runnable() && !optional && managed {
            self.plan.get_mut(start).flags.clear(ActionFlags::OPTIONAL);
            self.record_current_cause(start);
        }
        if self.is_expected_node(rsc, node) {
            self.plan.get_mut(start).flags.set(ActionFlags::PSEUDO);
        }
    }

    fn schedule_promote(&mut self, rsc: RscIdx, node: Option<NodeIdx>, optional: bool) {
        let on = |scheduler: &mut Self, task: Task| match node {
            Some(node) => scheduler
                .plan
                .with_key_on(rsc, ActionKey::non_recurring(task), node),
            None => scheduler.plan.with_key(rsc, ActionKey::non_recurring(task)),
        };
        let starts = on(self, Task::START);
        let blocked = starts
            .into_iter()
            .find(|start| !self.plan.get(*start).runnable());
        if let Some(start) = blocked {
            for promote in on(self, Task::PROMOTE) {
                self.plan
                    .get_mut(promote)
                    .flags
                    .clear(ActionFlags::RUNNABLE);
                self.plan.record_consequence(
                    promote,
                    ActionFlags::RUNNABLE,
                    start,
                    OrderingOrigin::default(),
                );
            }
            return;
        }
        let promote = self.find_or_create_action(rsc, Task::PROMOTE, node, optional);
        if !optional {
            self.record_current_cause(promote);
        }
        if self.is_expected_node(rsc, node) {
            self.plan.get_mut(promote).flags.set(ActionFlags::PSEUDO);
        }
    }

    fn schedule_demote(&mut self, rsc: RscIdx, optional: bool) {
        let facts = self.facts;
        for node in &facts.rscs[rsc].active {
            if !self.is_expected_node(rsc, Some(*node)) {
                let demote = self.find_or_create_action(rsc, Task::DEMOTE, Some(*node), optional);
                if !optional {
                    self.record_current_cause(demote);
                }
            }
        }
    }
}
