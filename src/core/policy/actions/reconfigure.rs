//! Actions for changed resource and operation definitions: restart, reload, reschedule, cancel or
//! delete history. rules/actions §6

use std::sync::Arc;

use super::super::causes::Cause;
use super::super::facts::digest::DigestComparison;
use super::super::facts::{HistoryEntry, HistoryOp};
use super::super::index::ByName;
use super::super::{IdxVec, NodeIdx, RscIdx};
use super::plan::{ActionFlags, ActionKey, EdgeKinds, OrderingSide, Task};
use super::{ActionScheduler, fencing, request};
use crate::terms::{Score, Verb, span};

const DEFINITION_CHANGED_REASON: &str = "resource definition change";

impl ActionScheduler<'_> {
    /// Compares each node's operation history with the current definitions. rules/actions §6.3
    pub(super) fn check_definition_changes(&mut self) {
        let facts = self.facts;
        let mut by_name: ByName<&str, Vec<RscIdx>> = ByName::default();
        for top in &facts.top {
            for leaf in facts.leaves(*top) {
                // History entries of primitives outside clones and bundles are already mapped to
                // their resource.
                if facts.is_plain(leaf) {
                    continue;
                }
                let fact = &facts.rscs[leaf];
                by_name.entry(fact.id.as_str()).or_default().push(leaf);
                if let Some(name) = &fact.history_id {
                    by_name.entry(name.as_str()).or_default().push(leaf);
                }
            }
        }
        for node in &facts.node_order {
            let (fact, now) = (&facts.nodes[*node], &self.plan.now.nodes[*node]);
            let usable = now.online && !now.shutdown && !now.unclean && !fact.standby;
            if !fact.maintenance && !usable {
                continue;
            }
            let mut active = IdxVec::from_fn(facts.rscs.len(), |_| false);
            for rsc in &fact.running {
                active[*rsc] = true;
            }
            for (at, entry) in facts.history.entries_on(*node) {
                if entry.idle && !entry.rsc.is_some_and(|rsc| active[rsc]) {
                    continue;
                }
                if entry.recorded.ops.is_empty() {
                    continue;
                }
                if let Some(rsc) = entry.rsc.filter(|_| entry.plain) {
                    self.compare_entry(rsc, at, &entry);
                    continue;
                }
                for rsc in by_name.get(entry.recorded.id()).into_iter().flatten().rev() {
                    self.compare_entry(*rsc, at, &entry);
                }
            }
        }
    }

    fn compare_entry(&mut self, rsc: RscIdx, at: usize, entry: &HistoryEntry<'_>) {
        let facts = self.facts;
        let (fact, node, recorded) = (&facts.rscs[rsc], entry.node, entry.recorded);
        if fact.flags.removed {
            let top = facts.top_of(rsc);
            if top == rsc || facts.rscs[top].clone_facts().is_none() || facts.rscs[top].flags.unique
            {
                self.clean_up(rsc, node);
            }
            return;
        }
        let active = fact.active.contains(&node);
        if !recorded.has_same_agent(fact) {
            let reason = "Device definition changed";
            fencing::require_unfencing(&mut self.plan, facts, Some(rsc), Some(node), reason);
            if active {
                let stop = self.find_or_create_action(rsc, Task::STOP, Some(node), false);
                self.plan.record_required(stop, || Cause::DefinitionChanged);
                self.plan.now.rscs[rsc].start_pending = true;
            }
            self.clean_up(rsc, node);
        }
        if !active || recorded.stopped() {
            return;
        }
        let in_maintenance = fact.flags.maintenance || facts.nodes[node].maintenance;
        for (position, op) in recorded.ops.iter().enumerate() {
            if i64::try_from(position).unwrap_or(i64::MAX) < i64::from(recorded.start_index) {
                continue;
            }
            // A pending probe, including one on a lost node, has no digest to compare. Treating it
            // as a parameter change would restart the running resource repeatedly.
            // (Systole-specific rule, rules/input §28.5)
            if op.is_probe() && op.status == Some(-1) {
                continue;
            }
            if op.interval_ms > 0 && in_maintenance {
                let task = self.plan.task(op.task.as_str());
                self.cancel(
                    rsc,
                    node,
                    task,
                    op.interval_ms,
                    Some(op.call_id),
                    "monitoring is suspended in maintenance mode",
                );
            } else if op.interval_ms > 0
                || matches!(
                    op.task,
                    Verb::Monitor | Verb::Start | Verb::Promote | Verb::MigrateFrom
                )
                // A former primary runs with the parameters of its start, too.
                || op.task == Verb::Demote && facts.own_status().is_some()
            {
                if entry.plain && entry.rescheduled.is_empty() && facts.is_settled(rsc, op) {
                    continue;
                }
                if facts.address_is_deferred(rsc) {
                    self.deferred.push((rsc, at, position));
                } else {
                    self.compare_and_clear(rsc, at, position, None);
                }
            }
        }
    }

    fn compare_and_clear(&mut self, rsc: RscIdx, entry: usize, op: usize, address: Option<&str>) {
        let entry = self.facts.history.at(entry);
        let rescheduled = entry.rescheduled.contains(&op);
        let (node, op) = (entry.node, &entry.recorded.ops[op]);
        if self.handle_definition_change(rsc, node, op, rescheduled, address)
            && self.facts.failures(rsc, node).0 != Score::ZERO
        {
            self.clear_failcount(rsc, node, None, Cause::DefinitionChanged);
        }
    }

    /// Runs the checks that depend on the placement of a bundle's container, in reverse order.
    /// rules/actions §6.3
    pub(super) fn run_deferred_digest_checks(&mut self) {
        let facts = self.facts;
        for (rsc, entry, op) in std::mem::take(&mut self.deferred).into_iter().rev() {
            let address = container_host_name(&self.plan, facts, rsc);
            self.compare_and_clear(rsc, entry, op, address);
        }
        self.run_deferred_failure_checks();
    }

    /// Whether the parameters have changed since the failure recorded in this entry.
    pub(super) fn params_changed_since_failure(
        &self,
        rsc: RscIdx,
        node: NodeIdx,
        (entry, op): (usize, usize),
    ) -> bool {
        let entry = self.facts.history.at(entry);
        if entry.rescheduled.contains(&op) {
            return true;
        }
        let op = &entry.recorded.ops[op];
        let verdict = self.facts.compare_digest(
            rsc,
            node,
            op,
            container_host_name(&self.plan, self.facts, rsc),
        );
        matches!(
            verdict,
            DigestComparison::Mismatch | DigestComparison::Restart
        )
    }

    /// Schedules the actions that a changed operation definition requires. Returns whether the
    /// definition changed. rules/actions §6.4
    fn handle_definition_change(
        &mut self,
        rsc: RscIdx,
        node: NodeIdx,
        op: &HistoryOp,
        rescheduled: bool,
        address: Option<&str>,
    ) -> bool {
        let facts = self.facts;
        let recurring = op.interval_ms > 0;
        let task = self.plan.task(op.task.as_str());
        if recurring
            && facts
                .find_op(rsc, self.plan.graph_task(task), op.interval_ms, false)
                .is_none()
        {
            if facts.options.cancel_removed_actions {
                self.cancel(
                    rsc,
                    node,
                    task,
                    op.interval_ms,
                    Some(op.call_id),
                    "it is no longer configured",
                );
            }
            return true;
        }
        // An expired result must be rescheduled regardless of the parameters. // rules/input §22.4
        let verdict = if rescheduled {
            DigestComparison::Restart
        } else {
            facts.compare_digest(rsc, node, op, address)
        };
        if verdict == DigestComparison::Match {
            return false;
        }
        if facts.only_private_changed(rsc, node, op, address) {
            self.plan.private_changes.push(format!(
                "Only 'private' parameters to {}-interval {} for {} on {} changed: {}",
                span::readable(op.interval_ms),
                op.task,
                facts.rscs[rsc].id,
                facts.nodes[node].name,
                op.element.get("transition-magic").unwrap_or_default(),
            ));
            return false;
        }
        let mut unfence = |cause: &str| {
            fencing::require_unfencing(&mut self.plan, facts, Some(rsc), Some(node), cause);
        };
        if verdict != DigestComparison::Restart && recurring {
            unfence("Device parameters changed (reschedule)");
            let key = ActionKey::Op(task, op.interval_ms);
            let idx =
                request::resource_action(&mut self.plan, facts, rsc, key, task, Some(node), true);
            self.plan.get_mut(idx).flags.set(ActionFlags::RESCHEDULE);
            self.plan.record_required(idx, || Cause::DefinitionChanged);
        } else if verdict != DigestComparison::Restart
            && op.element.get("op-restart-digest").is_some()
        {
            unfence("Device parameters changed (reload)");
            self.schedule_reload(rsc, node);
        } else {
            let as_start = !recurring
                && matches!(
                    task,
                    Task::MONITOR | Task::MIGRATE_FROM | Task::PROMOTE | Task::DEMOTE
                );
            let task = if as_start { Task::START } else { task };
            let key = ActionKey::Op(task, op.interval_ms);
            let idx = request::resource_action(&mut self.plan, facts, rsc, key, task, None, false);
            self.plan.get_mut(idx).reason = Some(Arc::from(DEFINITION_CHANGED_REASON));
            self.plan.record_required(idx, || Cause::DefinitionChanged);
            fencing::require_unfencing(
                &mut self.plan,
                facts,
                Some(rsc),
                Some(node),
                "Device parameters changed",
            );
        }
        true
    }

    fn schedule_reload(&mut self, rsc: RscIdx, node: NodeIdx) {
        let now = &mut self.plan.now.rscs[rsc];
        if !now.managed || now.failed {
            return;
        }
        if now.start_pending {
            let stop = self.find_or_create_action(rsc, Task::STOP, Some(node), false);
            self.plan.record_required(stop, || Cause::DefinitionChanged);
            return;
        }
        now.reload = true;
        let reload = self.find_or_create_action(rsc, Task::RELOAD, Some(node), false);
        self.plan
            .record_required(reload, || Cause::DefinitionChanged);
        self.plan
            .get_mut(reload)
            .reason
            .get_or_insert_with(|| Arc::from(DEFINITION_CHANGED_REASON));
        for task in [Task::STOP, Task::DEMOTE] {
            self.order(
                OrderingSide::action(reload),
                OrderingSide::task(rsc, task),
                EdgeKinds::ORD | EdgeKinds::THEN_CANCELS,
            );
        }
    }
}

/// Returns the name of the node that hosts a connection's container. This is the container's
/// assigned node or, if the container is unassigned, its current node. rules/input §15.8
pub(in super::super) fn container_host_name<'a>(
    plan: &super::plan::Plan,
    facts: &'a super::super::facts::Facts,
    connection: RscIdx,
) -> Option<&'a str> {
    let container = facts.rscs[connection].launcher?;
    let node = plan.now.rscs[container]
        .assigned
        .or_else(|| plan.now.current(facts, container))?;
    Some(facts.nodes[node].name.as_str())
}
