//! Live migration: adds the `migrate_to` and `migrate_from` actions, ordered in a chain. If any
//! link of the chain fails, the migration falls back to an ordinary move. rules/actions §8.6

use super::super::{NodeIdx, RscIdx};
use super::ActionScheduler;
use super::plan::{ActionFlags, EdgeKinds, OrderingSide, Task};

impl ActionScheduler<'_> {
    pub(super) fn may_migrate(&self, rsc: RscIdx, from: NodeIdx, to: NodeIdx) -> bool {
        let now = &self.plan.now.rscs[rsc];
        self.facts.rscs[rsc].flags.migratable
            && now.managed
            && !now.failed
            && !now.start_pending
            && self.plan.now.clean(from)
            && self.plan.now.clean(to)
    }

    pub(super) fn create_migration(&mut self, rsc: RscIdx, from: NodeIdx, to: NodeIdx) {
        let start = self.find_or_create_action(rsc, Task::START, Some(to), true);
        let stop = self.find_or_create_action(rsc, Task::STOP, Some(from), true);
        let continues = self.plan.now.rscs[rsc].migration_target.is_some();
        let migrate_to = (!continues)
            .then(|| self.find_or_create_action(rsc, Task::MIGRATE_TO, Some(from), true));
        let migrate_from = self.find_or_create_action(rsc, Task::MIGRATE_FROM, Some(to), true);
        for idx in [Some(start), Some(stop), migrate_to, Some(migrate_from)]
            .into_iter()
            .flatten()
        {
            self.plan.get_mut(idx).flags.set(ActionFlags::MIGRATABLE);
        }
        self.plan.get_mut(start).flags.set(ActionFlags::PSEUDO);
        let needs = self.plan.get(start).needs;
        let (source, target) = (
            self.facts.nodes[from].name.clone(),
            self.facts.nodes[to].name.clone(),
        );
        for idx in [migrate_to, Some(migrate_from)].into_iter().flatten() {
            let action = self.plan.get_mut(idx);
            action.meta.set("migrate_source", source.as_str());
            action.meta.set("migrate_target", target.as_str());
        }
        let probe = OrderingSide::task(rsc, Task::MONITOR);
        match migrate_to {
            Some(migrate_to) => {
                let action = self.plan.get_mut(migrate_to);
                action.needs = needs;
                if !self.facts.rscs[rsc].flags.connection {
                    action.meta.set("record-pending", "true");
                }
                self.order(
                    probe,
                    OrderingSide::task(rsc, Task::MIGRATE_TO),
                    EdgeKinds::ORD,
                );
                let kinds = EdgeKinds::ORD | EdgeKinds::MIG_CHAIN;
                self.order(
                    OrderingSide::task(rsc, Task::MIGRATE_TO),
                    OrderingSide::task(rsc, Task::MIGRATE_FROM),
                    kinds,
                );
            }
            None => {
                self.plan.get_mut(migrate_from).needs = needs;
                self.order(
                    probe,
                    OrderingSide::task(rsc, Task::MIGRATE_FROM),
                    EdgeKinds::ORD,
                );
            }
        }
        let chain = EdgeKinds::ORD | EdgeKinds::MIG_CHAIN;
        self.order(
            OrderingSide::task(rsc, Task::MIGRATE_FROM),
            OrderingSide::task(rsc, Task::STOP),
            chain,
        );
        self.order(
            OrderingSide::task(rsc, Task::MIGRATE_FROM),
            OrderingSide::task(rsc, Task::START),
            chain | EdgeKinds::ELSE_REAL,
        );
    }
}
