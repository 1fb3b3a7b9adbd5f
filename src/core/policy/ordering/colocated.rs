//! Blocks resources that have a mandatory colocation with a resource that cannot start.
//! rules/actions §14.9

use std::sync::Arc;

use super::super::RscIdx;
use super::super::actions::plan::{ActIdx, ActionFlags, Task};
use super::super::assign::colocation;
use super::super::causes::Cause;
use super::propagate::FlagPropagator;
use crate::terms::{Role, Score};

impl FlagPropagator<'_> {
    /// Blocks the start or promotion of each resource that depends on the resource of `action`
    /// through a mandatory colocation.
    pub(super) fn block_colocated(&mut self, action: ActIdx) {
        let blocked = self.plan.get(action);
        let task = blocked.task;
        if (task != Task::START && task != Task::PROMOTE) || blocked.runnable() {
            return;
        }
        let Some(cause) = blocked.rsc else { return };
        let mut rsc = self.facts.top_of(cause);
        if let Some(bundle) = self.facts.rscs[rsc].parent {
            rsc = bundle;
        }
        for at in 0..self.plan.now.rscs[rsc].children.len() {
            let child = self.plan.now.rscs[rsc].children[at];
            match self.plan.newest(child, task, None) {
                Some(own) if !self.plan.get(own).runnable() => {}
                _ => return,
            }
        }
        for colocation in colocation::with_this(self.facts, self.placement, &self.plan.now, rsc) {
            let colocation = self.placement.colocations[colocation].clone();
            if colocation.score < Score::INFINITY
                || (task == Task::PROMOTE && colocation.primary_role != Role::Promoted)
            {
                continue;
            }
            let dependent_task = if colocation.dependent_role == Role::Promoted {
                Task::PROMOTE
            } else {
                Task::START
            };
            let because = Cause::Colocation {
                constraint: colocation.id.clone(),
                with: cause,
                apart: colocation.score < Score::ZERO,
            };
            self.block(colocation.dependent, dependent_task, cause, &because);
        }
    }

    /// Propagates colocation blocks: if a colocation blocked an action, its successors become
    /// unrunnable too, so that nothing waits for an action that never runs. This rule is specific
    /// to Systole. It is needed because blocking an action reprocesses only that action, which
    /// would leave the monitor of a blocked resource in the graph. This step runs last, so that it
    /// does not overwrite the reasons that other steps set.
    pub(super) fn propagate_colocation_blocks(&mut self) {
        let mut next = 0;
        while let Some(action) = self.colocation_blocked.get(next).copied() {
            self.process_successors(action);
            self.process_deferred();
            next += 1;
        }
    }

    fn block(&mut self, rsc: RscIdx, task: Task, cause: RscIdx, because: &Cause) {
        for at in (0..self.plan.actions_of(rsc).len()).rev() {
            let own = self.plan.actions_of(rsc)[at];
            if self.plan.get(own).task != task || !self.plan.get(own).runnable() {
                continue;
            }
            let reason: Arc<str> =
                Arc::from(format!("colocation with {}", self.facts.rscs[cause].id));
            let action = self.plan.get_mut(own);
            action.flags.clear(ActionFlags::RUNNABLE);
            action.reason.get_or_insert(reason);
            self.plan.record_blocked(own, || because.clone());
            self.block_colocated(own);
            self.process(own);
            self.colocation_blocked.push(own);
        }
        for at in 0..self.plan.now.rscs[rsc].children.len() {
            let child = self.plan.now.rscs[rsc].children[at];
            self.block(child, task, cause, because);
        }
    }
}
