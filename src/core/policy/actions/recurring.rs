//! Recurring operations: those on the node where the resource is active, and Stopped-role monitors
//! on the other nodes. rules/actions §8.5

use super::super::causes::Cause;
use super::super::facts::OpConfig;
use super::super::{NodeIdx, RscIdx};
use super::plan::{
    ActIdx, ActionFlags, ActionKey, EdgeKinds, ExpectedResult, OrderingOrigin, OrderingSide, Task,
};
use super::{ActionScheduler, request};
use crate::terms::{Role, Verb};

impl ActionScheduler<'_> {
    pub(super) fn create_recurring(&mut self, rsc: RscIdx) {
        let facts = self.facts;
        let (fact, now) = (&facts.rscs[rsc], &self.plan.now.rscs[rsc]);
        if now.blocked || fact.flags.maintenance {
            return;
        }
        let assigned_node = now.assigned.filter(|node| !facts.nodes[*node].maintenance);
        let runs = now.next_role != Role::Stopped || !now.managed;
        let start = assigned_node.filter(|_| runs).map(|node| {
            (
                self.find_or_create_action(rsc, Task::START, Some(node), true),
                node,
            )
        });
        for op in fact.ops.iter() {
            if !self.is_valid_recurring(rsc, op) {
                continue;
            }
            let stopped = op.role == Some(Role::Stopped);
            match start {
                Some((start, node)) if !stopped => {
                    self.create_recurring_for_active(rsc, op, start, node)
                }
                _ => {}
            }
            if stopped && fact.flags.unique {
                self.create_recurring_for_inactive(rsc, op);
            }
        }
    }

    fn is_valid_recurring(&self, rsc: RscIdx, op: &OpConfig) -> bool {
        let can_recur = match op.name {
            Verb::Start | Verb::Stop | Verb::Promote | Verb::Demote | Verb::ReloadAgent => false,
            Verb::MigrateTo | Verb::MigrateFrom => false,
            Verb::Monitor | Verb::Notify | Verb::Reload | Verb::MetaData => true,
            Verb::Cancel | Verb::Delete | Verb::Other(_) => true,
        };
        let ops = &self.facts.rscs[rsc].ops;
        let same = |other: &&OpConfig| other.name == op.name && other.interval_ms == op.interval_ms;
        op.interval_ms > 0
            && can_recur
            && op.enabled
            && !op.role_invalid
            && ops.iter().filter(same).count() == 1
    }

    fn create_recurring_for_active(
        &mut self,
        rsc: RscIdx,
        op: &OpConfig,
        start: ActIdx,
        node: NodeIdx,
    ) {
        let task = self.plan.task(op.name.as_str());
        let key = ActionKey::Op(task, op.interval_ms);
        let existing = self.plan.with_key_on(rsc, key, node);
        let already_active = !self.plan.get(start).required()
            && !existing.is_empty()
            && existing
                .iter()
                .all(|idx| !self.plan.get(*idx).flags.has(ActionFlags::RESCHEDULE));
        let now = &self.plan.now.rscs[rsc];
        let (orig, next, managed) = (now.orig_role, now.next_role, now.managed);
        let matches = match op.role {
            None => next != Role::Promoted,
            Some(role) => role == next,
        };
        if !matches {
            if already_active {
                let cause = "it is configured for another role";
                let cancel = self.cancel(rsc, node, task, op.interval_ms, None, cause);
                let before = match (orig, next) {
                    (Role::Started | Role::Unpromoted, Role::Promoted) => Some(Task::PROMOTE),
                    (Role::Started | Role::Unpromoted, Role::Stopped) => Some(Task::STOP),
                    (Role::Promoted, _) => Some(Task::DEMOTE),
                    _ => None,
                };
                if let Some(before) = before {
                    self.order(
                        OrderingSide::action(cancel),
                        OrderingSide::task(rsc, before),
                        EdgeKinds::FIRST_GATES,
                    );
                }
            }
            return;
        }
        let idx = request::resource_action(
            &mut self.plan,
            self.facts,
            rsc,
            key,
            task,
            Some(node),
            already_active,
        );
        if !already_active {
            self.plan
                .record_required(idx, || Cause::Operation { id: op.id.clone() });
        }
        let node_state = &self.plan.now.nodes[node];
        if !self.plan.get(start).runnable() || !node_state.online || node_state.unclean {
            self.plan.get_mut(idx).flags.clear(ActionFlags::RUNNABLE);
            self.plan.record_consequence(
                idx,
                ActionFlags::RUNNABLE,
                start,
                OrderingOrigin::default(),
            );
        }
        if next == Role::Promoted {
            self.plan.get_mut(idx).expect(ExpectedResult::Promoted);
        }
        if !managed {
            return;
        }
        let after = EdgeKinds::FIRST_PULLS | EdgeKinds::FIRST_GATES;
        self.order(
            OrderingSide::task(rsc, Task::START),
            OrderingSide::action(idx),
            after,
        );
        self.order(
            OrderingSide::task(rsc, Task::RELOAD),
            OrderingSide::action(idx),
            after,
        );
        if next == Role::Promoted {
            self.order(
                OrderingSide::task(rsc, Task::PROMOTE),
                OrderingSide::action(idx),
                EdgeKinds::ORD | EdgeKinds::FIRST_GATES,
            );
        } else if orig == Role::Promoted {
            self.order(
                OrderingSide::task(rsc, Task::DEMOTE),
                OrderingSide::action(idx),
                EdgeKinds::ORD | EdgeKinds::FIRST_GATES,
            );
        }
    }

    fn create_recurring_for_inactive(&mut self, rsc: RscIdx, op: &OpConfig) {
        let facts = self.facts;
        let task = self.plan.task(op.name.as_str());
        let key = ActionKey::Op(task, op.interval_ms);
        for node in &facts.node_order {
            let node = *node;
            let exists = !self.plan.with_key_on(rsc, key, node).is_empty();
            let now = &self.plan.now.rscs[rsc];
            let (assigned, next, managed) = (now.assigned, now.next_role, now.managed);
            if assigned == Some(node) {
                if exists {
                    let cause = "it applies only to nodes where the resource is stopped";
                    let cancel = self.cancel(rsc, node, task, op.interval_ms, None, cause);
                    if matches!(next, Role::Started | Role::Unpromoted) {
                        self.order(
                            OrderingSide::action(cancel),
                            OrderingSide::task(rsc, Task::START),
                            EdgeKinds::FIRST_GATES,
                        );
                    }
                }
                continue;
            }
            let idx =
                request::resource_action(&mut self.plan, facts, rsc, key, task, Some(node), exists);
            self.plan.get_mut(idx).expect(ExpectedResult::NotRunning);
            if !exists {
                self.plan
                    .record_required(idx, || Cause::Operation { id: op.id.clone() });
            }
            if managed {
                for probe in
                    self.plan
                        .with_key_on(rsc, ActionKey::non_recurring(Task::MONITOR), node)
                {
                    self.plan.relate(probe, idx, EdgeKinds::FIRST_GATES);
                }
            }
            for stop in self
                .plan
                .with_key_on(rsc, ActionKey::non_recurring(Task::STOP), node)
            {
                let (required, runnable) = (
                    self.plan.get(stop).required(),
                    self.plan.get(stop).runnable(),
                );
                let action = self.plan.get_mut(idx);
                if required && action.required() && !managed {
                    action.flags.set(ActionFlags::OPTIONAL);
                }
                if !runnable {
                    action.flags.clear(ActionFlags::RUNNABLE);
                }
                if managed {
                    self.plan
                        .relate(stop, idx, EdgeKinds::FIRST_PULLS | EdgeKinds::FIRST_GATES);
                }
            }
            if !self.plan.now.clean(node) {
                self.plan.get_mut(idx).flags.clear(ActionFlags::RUNNABLE);
            }
        }
    }
}
