//! Cleanup actions: deleting obsolete history, clearing failures of removed resources, and
//! cancelling operations. rules/actions §8.8, §8.9

use std::sync::Arc;

use super::super::causes::Cause;
use super::super::{NodeIdx, RscIdx};
use super::plan::{ActIdx, ActionKey, EdgeKinds, OrderingSide, Task};
use super::{ActionScheduler, request};
use crate::terms::Score;

impl ActionScheduler<'_> {
    /// Removes a resource's history from a node, between stop and start.
    pub(super) fn clean_up(&mut self, rsc: RscIdx, node: NodeIdx) {
        if self.plan.now.rscs[rsc].failed || !self.plan.now.clean(node) {
            return;
        }
        let delete = self.find_or_create_action(rsc, Task::DELETE, Some(node), false);
        let removed = self.facts.rscs[rsc].flags.removed;
        self.plan.record_required(delete, || {
            if removed {
                Cause::Removed
            } else {
                Cause::DefinitionChanged
            }
        });
        self.order(
            OrderingSide::task(rsc, Task::STOP),
            OrderingSide::task(rsc, Task::DELETE),
            EdgeKinds::ORD,
        );
        self.order(
            OrderingSide::task(rsc, Task::DELETE),
            OrderingSide::task(rsc, Task::START),
            EdgeKinds::ORD,
        );
    }

    /// Cancels a recurring operation by turning its action into a cancel action. rules/actions §8.8
    /// b
    pub(super) fn cancel(
        &mut self,
        rsc: RscIdx,
        node: NodeIdx,
        task: Task,
        interval_ms: u64,
        call_id: Option<i64>,
        cause: &'static str,
    ) -> ActIdx {
        let key = ActionKey::Op(task, interval_ms);
        let idx = request::resource_action(
            &mut self.plan,
            self.facts,
            rsc,
            key,
            task,
            Some(node),
            false,
        );
        self.plan.record_required(idx, || Cause::Cancelled(cause));
        let name = Arc::clone(self.plan.name(task));
        let action = self.plan.get_mut(idx);
        action.task = Task::CANCEL;
        action.cancels = Some(task);
        action.meta.set("operation", name);
        action.meta.set("interval", interval_ms.to_string());
        if let Some(call_id) = call_id {
            action.meta.set("call-id", call_id.to_string());
            self.order(
                OrderingSide::task(rsc, Task::STOP),
                OrderingSide::action(idx),
                EdgeKinds::ORD,
            );
        }
        idx
    }

    /// Clears the failures of resources that are no longer configured. rules/actions §8.9
    pub(super) fn clear_removed(&mut self) {
        if !self.facts.options.stop_removed_resources {
            return;
        }
        for rsc in &self.placement.order {
            if !self.facts.rscs[*rsc].flags.removed {
                continue;
            }
            for node in &self.facts.node_order {
                if self.plan.now.nodes[*node].online
                    && self.facts.failures(*rsc, *node).0 != Score::ZERO
                {
                    self.clear_failcount(*rsc, *node, None, Cause::Removed);
                    self.order(
                        OrderingSide::task(*rsc, Task::CLEAR),
                        OrderingSide::task(*rsc, Task::STOP),
                        EdgeKinds::ORD,
                    );
                }
            }
        }
    }
}
