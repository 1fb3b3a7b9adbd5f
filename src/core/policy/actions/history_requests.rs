//! Turns the requests collected while reading the history into actions, in the same order.
//! rules/actions §5

use super::super::causes::Cause;
use super::super::facts::ActionRequest;
use super::super::{NodeIdx, RscIdx};
use super::plan::{ActionFlags, ActionKey, EdgeKinds, Task};
use super::{ActionScheduler, fencing, request};

impl ActionScheduler<'_> {
    pub(super) fn schedule_history_requests(&mut self) {
        let facts = self.facts;
        for request in &facts.wishes {
            match request {
                ActionRequest::Recurring {
                    rsc,
                    node,
                    task,
                    interval_ms,
                } => {
                    let task = self.plan.task(task.as_str());
                    let key = ActionKey::Op(task, *interval_ms);
                    request::resource_action(
                        &mut self.plan,
                        facts,
                        *rsc,
                        key,
                        task,
                        Some(*node),
                        true,
                    );
                }
                ActionRequest::Stop { rsc, node, cause } => {
                    let stop = self.find_or_create_action(*rsc, Task::STOP, Some(*node), false);
                    self.plan.record_required(stop, || (**cause).clone());
                }
                ActionRequest::Demote { rsc, node, cause } => {
                    let demote = self.find_or_create_action(*rsc, Task::DEMOTE, Some(*node), false);
                    self.plan.record_required(demote, || (**cause).clone());
                }
                ActionRequest::StopsOptional { rsc, node } => {
                    for stop in
                        self.plan
                            .with_key_on(*rsc, ActionKey::non_recurring(Task::STOP), *node)
                    {
                        self.plan.get_mut(stop).flags.set(ActionFlags::OPTIONAL);
                    }
                }
                ActionRequest::Fence {
                    node,
                    reason,
                    priority_delay,
                    cause,
                } => {
                    let fence = fencing::find_or_create_fencing(
                        &mut self.plan,
                        facts,
                        *node,
                        None,
                        true,
                        Some(reason),
                        *priority_delay,
                    );
                    self.plan.record_required(fence, || (**cause).clone());
                }
                ActionRequest::ClearFailcount {
                    rsc,
                    node,
                    after_fencing,
                    reason,
                } => {
                    self.clear_failcount(*rsc, *node, *after_fencing, Cause::Forget(reason));
                }
                ActionRequest::LrmDelete { rsc, node } => self.clear_shutdown_lock(*rsc, *node),
                ActionRequest::DeferredFailureCheck { .. } => {}
            }
        }
        for (node, reason, cause) in &self.placement.fencing {
            let fence = fencing::find_or_create_fencing(
                &mut self.plan,
                facts,
                *node,
                None,
                true,
                Some(reason),
                false,
            );
            self.plan.record_required(fence, || cause.clone());
        }
        for (rsc, node) in &self.placement.dropped_locks {
            self.clear_shutdown_lock(*rsc, *node);
        }
    }

    /// Schedules a required action that clears the fail count. Its result is not awaited.
    pub(super) fn clear_failcount(
        &mut self,
        rsc: RscIdx,
        node: NodeIdx,
        after_fencing: Option<NodeIdx>,
        cause: Cause,
    ) {
        let clear = self.find_or_create_action(rsc, Task::CLEAR, Some(node), false);
        self.plan.record_required(clear, || cause);
        self.plan.get_mut(clear).meta.set("op_no_wait", "true");
        if let Some(remote) = after_fencing {
            let fence = fencing::find_or_create_fencing(
                &mut self.plan,
                self.facts,
                remote,
                None,
                true,
                None,
                false,
            );
            self.plan.relate(fence, clear, EdgeKinds::FIRST_PULLS);
        }
    }

    fn clear_shutdown_lock(&mut self, rsc: RscIdx, node: NodeIdx) {
        let forget = self.find_or_create_action(rsc, Task::LRM_DELETE, Some(node), false);
        self.plan
            .record_required(forget, || Cause::ShutdownLock { node });
    }

    /// Runs the digest checks that were deferred until after assignment, in reverse order.
    /// rules/input §25.5
    pub(super) fn run_deferred_failure_checks(&mut self) {
        let facts = self.facts;
        for request in facts.wishes.iter().rev() {
            if let ActionRequest::DeferredFailureCheck { rsc, node, entry } = request
                && self.params_changed_since_failure(*rsc, *node, *entry)
            {
                self.clear_failcount(*rsc, *node, None, Cause::DefinitionChanged);
            }
        }
    }
}
