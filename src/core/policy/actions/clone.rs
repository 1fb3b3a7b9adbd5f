//! Actions for a clone: pseudo-actions that enclose the actions of its instances.
//! rules/actions §9.3

use super::super::RscIdx;
use super::super::facts::ResourceKind;
use super::plan::{ActIdx, ActionFlags, ActionKey, Task};
use super::{ActionScheduler, notify, request};

/// Summary of the state and scheduled actions of a collective resource's primitives.
#[derive(Clone, Copy, Debug, Default)]
struct InstanceActivity {
    active: bool,
    starting: bool,
    stopping: bool,
    restarting: bool,
}

impl ActionScheduler<'_> {
    pub(super) fn create_clone(&mut self, clone: RscIdx) {
        let instances = self.plan.now.rscs[clone].children.clone();
        self.create_instances(clone, &instances);
        if self.facts.rscs[clone].flags.promotable {
            self.create_promotable(clone);
        }
    }

    /// Creates the instances' actions and the collective's start, running, stop and stopped
    /// pseudo-actions.
    pub(super) fn create_instances(&mut self, collective: RscIdx, instances: &[RscIdx]) {
        let mut activity = InstanceActivity::default();
        for instance in instances {
            self.create_actions(*instance);
            for leaf in self.plan.now.leaves(*instance) {
                self.summarize_activity(leaf, &mut activity);
            }
        }
        let start =
            self.collective_pseudo_action(collective, Task::START, !activity.starting, true);
        let running = self.collective_pseudo_action(
            collective,
            Task::RUNNING,
            !activity.starting,
            activity.active || activity.starting,
        );
        let stop = self.collective_pseudo_action(collective, Task::STOP, !activity.stopping, true);
        let stopped =
            self.collective_pseudo_action(collective, Task::STOPPED, !activity.stopping, true);
        for done in [running, stopped] {
            self.plan.get_mut(done).priority = 1_000_000;
        }
        if !activity.restarting {
            self.plan.get_mut(stop).flags.set(ActionFlags::MIGRATABLE);
        }
        let clone = matches!(self.facts.rscs[collective].kind, ResourceKind::Clone(_));
        if clone && self.facts.rscs[collective].flags.notify {
            notify::create_pseudo_actions(
                &mut self.plan,
                self.facts,
                collective,
                Task::START,
                start,
                running,
            );
            notify::create_pseudo_actions(
                &mut self.plan,
                self.facts,
                collective,
                Task::STOP,
                stop,
                stopped,
            );
            notify::order_notifications(&mut self.plan, collective, Task::STOP, Task::START);
        }
    }

    /// Returns a pseudo-action of a collective resource, creating it if needed.
    pub(super) fn collective_pseudo_action(
        &mut self,
        rsc: RscIdx,
        task: Task,
        optional: bool,
        runnable: bool,
    ) -> ActIdx {
        request::pseudo_action(
            &mut self.plan,
            self.facts,
            rsc,
            ActionKey::non_recurring(task),
            task,
            optional,
            runnable,
        )
    }

    fn summarize_activity(&self, leaf: RscIdx, activity: &mut InstanceActivity) {
        activity.active |= !self.facts.rscs[leaf].active.is_empty();
        let (mut starts, mut stops) = (false, false);
        for idx in self.plan.actions_of(leaf) {
            let action = self.plan.get(*idx);
            if action.required() {
                starts |= action.task == Task::START && action.runnable();
                stops |= action.task == Task::STOP && (action.pseudo() || action.runnable());
            }
        }
        activity.starting |= starts;
        activity.stopping |= stops;
        activity.restarting |= starts && stops;
    }
}
