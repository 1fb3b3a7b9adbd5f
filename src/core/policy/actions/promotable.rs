//! Promotion and demotion of a clone's instances, and the clone's enclosing pseudo-actions.
//! rules/actions §9.5

use super::super::RscIdx;
use super::plan::Task;
use super::{ActionScheduler, notify};

impl ActionScheduler<'_> {
    pub(super) fn create_promotable(&mut self, clone: RscIdx) {
        let (mut promotes, mut demotes) = (false, false);
        for instance in self.plan.now.rscs[clone].children.clone() {
            // The instance's actions already exist. Creating them again only resets their reasons,
            // which is needed to match Pacemaker's output in the conformance cases.
            self.create_actions(instance);
            for leaf in self.plan.now.leaves(instance) {
                for idx in self.plan.actions_of(leaf) {
                    let action = self.plan.get(*idx);
                    promotes |= action.required() && action.task == Task::PROMOTE;
                    demotes |= action.required() && action.task == Task::DEMOTE;
                }
            }
        }
        let promote = self.collective_pseudo_action(clone, Task::PROMOTE, !promotes, true);
        let promoted = self.collective_pseudo_action(clone, Task::PROMOTED, !promotes, true);
        let notified = self.facts.rscs[clone].flags.notify;
        if notified {
            notify::create_pseudo_actions(
                &mut self.plan,
                self.facts,
                clone,
                Task::PROMOTE,
                promote,
                promoted,
            );
        }
        let demote = self.collective_pseudo_action(clone, Task::DEMOTE, !demotes, true);
        let demoted = self.collective_pseudo_action(clone, Task::DEMOTED, !demotes, true);
        if notified {
            notify::create_pseudo_actions(
                &mut self.plan,
                self.facts,
                clone,
                Task::DEMOTE,
                demote,
                demoted,
            );
            notify::order_notifications(&mut self.plan, clone, Task::STOP, Task::PROMOTE);
            notify::order_notifications(&mut self.plan, clone, Task::START, Task::PROMOTE);
            notify::order_notifications(&mut self.plan, clone, Task::DEMOTE, Task::PROMOTE);
            notify::order_notifications(&mut self.plan, clone, Task::DEMOTE, Task::START);
            notify::order_notifications(&mut self.plan, clone, Task::DEMOTE, Task::STOP);
        }
        for done in [promoted, demoted] {
            self.plan.get_mut(done).priority = 1_000_000;
        }
        let priority = self.facts.rscs[clone].priority;
        for instance in self.plan.now.rscs[clone].children.clone() {
            self.plan.now.rscs[instance].priority = priority;
        }
    }
}
