//! CIB change handling. Results confirm or fail the actions of running transitions; any other
//! relevant change aborts those that it concerns. // rules/cluster §10

use super::schedule::PlanReason;
use super::transition::Transition;
use super::writes::WritePurpose;
use super::{CoordinatorMachine, backoff, failure};
use crate::cib::Cib;
use crate::clock::Mono;
use crate::coordinator::abort::{Abort, Completion};
use crate::coordinator::cib_diff::{self, CibChange, OpHistoryEntry};
use crate::coordinator::ownership;
use crate::coordinator::types::{CommandAuthority, Effect};
use crate::graph::{Action, ActionKind, Task};
use crate::seeded::{Bug, seeded};
use crate::terms::{ExecStatus, NodeName, TransitionKey, Verb};

impl CoordinatorMachine {
    pub(super) fn on_cib(
        &mut self,
        now: Mono,
        before: &Cib,
        after: Cib,
        effects: &mut Vec<Effect>,
    ) {
        self.cib = after;
        if self.authority == CommandAuthority::None {
            return;
        }
        let nodes = (before.section("nodes"), self.cib.section("nodes"));
        if !matches!(nodes, (Some(old), Some(new)) if old.ptr_eq(new)) {
            self.ensure_live_nodes(effects);
        }
        if self.is_blocked && !ownership::is_unchanged(before, &self.cib) {
            self.abort(Abort::restart("Ownership change"), "", effects);
        }
        for change in cib_diff::compare(before, &self.cib.clone()) {
            self.postpone_follow_up(now);
            self.on_cib_change(now, change, effects);
        }
    }

    fn on_cib_change(&mut self, now: Mono, change: CibChange, effects: &mut Vec<Effect>) {
        let restart = Abort::restart;
        match change {
            CibChange::Configuration => self.abort(restart("Configuration change"), "", effects),
            CibChange::Tickets => self.abort(restart("Ticket attribute change"), "", effects),
            CibChange::Reachability { node } => {
                let name = self.membership.name_of_uuid(&node);
                self.abort(restart("Node reachability change"), &name, effects);
            }
            CibChange::Transient { node, names } => self.on_attributes(&node, &names, effects),
            CibChange::TransientGone { node } => {
                if !self.note_removal(&node) {
                    let name = self.membership.name_of_uuid(&node);
                    self.abort(restart("Transient attribute change"), &name, effects);
                }
            }
            CibChange::HistoryGone { node } => {
                self.rescan_foreign_operations();
                if !self.note_removal(&node) && !self.has_started_cleanup(&node) {
                    let name = self.membership.name_of_uuid(&node);
                    self.abort(restart("Resource state removal"), &name, effects);
                }
            }
            CibChange::OpGone { node, entry } => self.on_op_removed(&node, &entry, effects),
            CibChange::Op { node, entry } => self.on_op(now, &node, &entry, effects),
        }
    }

    /// Returns the transitions that will plan again once their own changes are complete.
    fn unaborted(&self) -> impl Iterator<Item = &Transition> {
        self.transitions.values().filter(|t| t.abort.is_none())
    }

    /// Notes a removal from a node's status. Returns whether a transition takes the node down, and
    /// therefore expects it.
    fn note_removal(&mut self, node: &str) -> bool {
        let mut unaborted = self.transitions.values_mut().filter(|t| t.abort.is_none());
        let Some(t) = unaborted.find(|t| t.downed.iter().any(|it| it == node)) else {
            return false;
        };
        t.cleared.insert(node.to_owned());
        true
    }

    /// Whether a transition has started such an action on the node.
    fn has_started(&self, node: &str, is_match: impl Fn(&Action) -> bool) -> bool {
        self.unaborted().map(|t| &t.execution).any(|execution| {
            execution.graph.actions().any(|it| {
                is_match(it)
                    && it.node.as_ref().is_some_and(|n| *n.uuid == *node)
                    && (execution.is_in_flight(it.id) || execution.has_ended(it.id))
            })
        })
    }

    fn has_started_cleanup(&self, node: &str) -> bool {
        self.has_started(node, |it| {
            matches!(it.task, Task::Forget | Task::Resource(Verb::Delete))
        })
    }

    /// Whether a graph is clearing the record of a probe that found its resource running. That
    /// record sits in `last_failure`, so a parameter change clears it during the restart. An abort
    /// would then skip the stop after a demotion, or place the stopped resource without stickiness.
    fn clears_probe_record(&self, node: &str, entry: &OpHistoryEntry) -> bool {
        entry.is_probe_of_active_resource()
            && self.has_started(node, |it| {
                it.task == Task::ClearFailures
                    && it.rsc.as_ref().is_some_and(|rsc| rsc.id == entry.op.rsc)
            })
    }

    /// Handles a removed history entry. Removing the entry is how the cancellation of a recurring
    /// action is confirmed.
    fn on_op_removed(&mut self, node: &str, entry: &OpHistoryEntry, effects: &mut Vec<Effect>) {
        self.update_foreign_operation(node, entry.op.rsc.as_str());
        let cancel = self.in_flight().find(|(_, a)| {
            a.task == Verb::Cancel
                && a.node.as_ref().is_some_and(|n| *n.uuid == *node)
                && a.cancels().as_ref() == Some(&entry.op)
        });
        if let Some((at, _)) = cancel {
            return self.confirm(at);
        }
        // Any other removal, including a cleanup, aborts the transition, unless an action of this
        // graph has caused it and the graph remains valid.
        if !self.note_removal(node) && !self.clears_probe_record(node, entry) {
            let name = self.membership.name_of_uuid(node);
            let (scope, abort) = (
                self.scope_of(node, entry),
                Abort::restart("Resource operation removal"),
            );
            self.abort_within(&scope, abort, &name, effects);
        }
    }

    fn on_op(&mut self, now: Mono, node: &str, entry: &OpHistoryEntry, effects: &mut Vec<Effect>) {
        self.operations.mark_recorded(&entry.key);
        let is_new_foreign =
            entry.op.interval_ms == 0 && self.update_foreign_operation(node, entry.op.rsc.as_str());
        if entry.is_pending() {
            if is_new_foreign {
                self.query_operation_outcome(node, entry, effects);
            }
            return;
        }
        self.operations.resolve(&entry.key);
        self.retries.on_result(now, entry);
        let scope = self.scope_of(node, entry);
        let name = self.membership.name_of_uuid(node);
        self.membership.end_late_fencing(&name);
        // The policy engine does not see a notification's result, so it would repeat the same plan.
        let failed = entry.failed() && entry.op.task != Verb::Notify && !seeded(Bug::FailedIsDone);
        let operation = format!("{} on {name}", entry.op);
        effects.push(Effect::Log(format_result(&operation, entry)));
        // A connection resource has the same name as its remote node.
        if failed && entry.op.task == Verb::Monitor && entry.op.interval_ms > 0 {
            self.fail_actions_on_remote(&NodeName::from(entry.op.rsc.as_str()), effects);
        }
        match self.find_action(&entry.key) {
            Some((at, action)) if self.execution(at).is_in_flight(at.id) => {
                if failed && action.meta("on_fail") != Some("ignore") {
                    let abort = Abort {
                        priority: self.execution(at).priority(at.id) + 1,
                        completion: Completion::Restart,
                        text: match entry.is_probe_of_active_resource() {
                            true => "Resource found active",
                            false => "Event failed",
                        },
                    };
                    self.transition_mut(at).execution.fail_and_notify(at.id);
                    self.abort_within(&scope, abort, &operation, effects);
                } else {
                    let ms = entry.exec_ms.unwrap_or(u64::MAX);
                    self.transition_mut(at).execution.record_duration(at.id, ms);
                    self.confirm(at);
                }
            }
            // Ignore a successful result for an action that has already ended. It is a repeat, such
            // as a later result of a recurring operation or the last_failure copy of an entry.
            Some((at, _)) if self.execution(at).has_ended(at.id) && !failed => {}
            None if self.transitions.is_empty() && entry.op.interval_ms > 0 && !failed => {}
            _ => self.abort_within(
                &scope,
                Abort::restart(unexpected_result_reason(entry, &self.uuid)),
                &operation,
                effects,
            ),
        }
    }

    /// Handles a command that will not be executed: the actions that depend on it are replanned.
    pub(super) fn on_not_executed(
        &mut self,
        now: Mono,
        key: &TransitionKey,
        reason: &str,
        effects: &mut Vec<Effect>,
    ) {
        self.operations.resolve(key);
        let Some((at, _)) = self.find_in_flight(key) else {
            return;
        };
        self.fail(at);
        let t = &self.transitions[&at.transition];
        if t.abort.is_none() {
            self.repeats.record_outcome(!t.execution.made_progress());
        }
        self.abort_transition(
            at.transition,
            Abort::restart(backoff::REJECTED),
            reason,
            effects,
        );
        self.request_plan_unless_pausing(now, PlanReason::StateChanged);
    }

    /// Fails overdue actions and records the timeout. // rules/cluster §9.3
    pub(super) fn fail_overdue_actions(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        let overdue =
            (self.in_flight()).filter(|(at, _)| self.execution(*at).is_overdue(at.id, now));
        for (at, action) in overdue.map(|(at, it)| (at, it.clone())).collect::<Vec<_>>() {
            self.fail(at);
            let key = self.transition_key(at, &action);
            self.abort(Abort::restart("Action lost"), &action.key, effects);
            if action.kind == ActionKind::Resource
                && self.is_leader()
                && let Some(command) = failure::timeout_record(&self.cib, &action, &key, self.now_s)
            {
                self.write(WritePurpose::Other, command, effects);
            }
        }
    }

    /// Confirms cancellations of operations that are not in the history.
    pub(super) fn confirm_cancelled(&mut self) {
        let cancelled = (self.in_flight())
            .filter(|(_, a)| a.task == Verb::Cancel && !self.cancel_target_exists(a));
        for at in cancelled.map(|(at, _)| at).collect::<Vec<_>>() {
            self.confirm(at);
        }
    }

    pub(super) fn cancel_target_exists(&self, cancel: &Action) -> bool {
        let (Some(node), Some(op)) = (&cancel.node, cancel.cancels()) else {
            return false;
        };
        // The last_failure entry remains after any cancellation.
        let entry = op.to_string();
        self.cib
            .status()
            .into_iter()
            .flat_map(|s| s.children())
            .filter(|s| s.id() == Some(&*node.uuid))
            .filter_map(|s| s.child("lrm")?.child("lrm_resources"))
            .flat_map(|r| r.children())
            .filter(|r| r.id() == Some(op.rsc.as_str()))
            .flat_map(|r| r.children())
            .any(|op| op.id() == Some(entry.as_str()))
    }
}

/// Returns Pacemaker's abort reason for a result that the current transition is not waiting for.
fn unexpected_result_reason(entry: &OpHistoryEntry, uuid: &str) -> &'static str {
    if entry.key.transition == -1 {
        "Unexpected event"
    } else if entry.key.uuid != uuid {
        "Foreign event"
    } else if entry.op.interval_ms > 0 {
        "Change in recurring result"
    } else {
        "Old event"
    }
}

fn format_result(operation: &str, entry: &OpHistoryEntry) -> String {
    let took = entry
        .exec_ms
        .map(|ms| format!(" ({ms} ms)"))
        .unwrap_or_default();
    let text = match entry.status {
        Some(ExecStatus::Done) | None => entry.rc.text(),
        Some(status) => status.text(),
    };
    let reason = if entry.reason.is_empty() {
        String::new()
    } else {
        format!(": {}", entry.reason)
    };
    format!("{operation}: {text}{reason}{took}")
}
