//! Actions for a group: pseudo-actions that enclose the actions of its members. rules/actions §9.1

use super::super::RscIdx;
use super::super::assign::tree::is_true;
use super::plan::{ActionKey, Task};
use super::{ActionScheduler, request};

impl ActionScheduler<'_> {
    pub(super) fn create_group(&mut self, group: RscIdx) {
        let facts = self.facts;
        for member in &facts.rscs[group].children {
            self.create_actions(*member);
        }
        let promotable = facts.rscs[group]
            .meta
            .get("promotable")
            .is_some_and(is_true);
        let all = [
            Task::START,
            Task::RUNNING,
            Task::STOP,
            Task::STOPPED,
            Task::DEMOTE,
            Task::DEMOTED,
            Task::PROMOTE,
            Task::PROMOTED,
        ];
        for task in &all[..if promotable { 8 } else { 4 }] {
            request::pseudo_action(
                &mut self.plan,
                facts,
                group,
                ActionKey::non_recurring(*task),
                *task,
                true,
                true,
            );
        }
    }
}
