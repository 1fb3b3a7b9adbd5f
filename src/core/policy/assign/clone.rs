//! Clone assignment: the clone's allowed-node table limits where instances may run; each instance
//! is then assigned a node. rules/placement §13.1

use super::super::{NodeIdx, RscIdx};
use super::Assigner;
use super::colocation::{this_with, with_this};

impl Assigner<'_> {
    pub(super) fn assign_clone(&mut self, clone: RscIdx, prefer: Option<NodeIdx>, is_final: bool) {
        if !self.placement.now.rscs[clone].unassigned || self.placement.now.rscs[clone].assigning {
            return;
        }
        self.placement.now.rscs[clone].assigning = true;
        let Some(fact) = self.facts.rscs[clone].clone_facts().copied() else {
            return;
        };
        let promotable = self.facts.rscs[clone].flags.promotable;
        if promotable {
            self.add_promotion_scores(clone);
        }
        for col in this_with(self.facts, &self.placement, &self.placement.now, clone) {
            let primary = self.placement.colocations[col].primary;
            if self.placement.now.rscs[primary].unassigned {
                self.assign(primary, prefer, is_final);
            }
        }
        for col in with_this(self.facts, &self.placement, &self.placement.now, clone) {
            self.merge_dependent_preferences(clone, col);
        }
        self.print_scores("pcmk__clone_assign", clone);
        let mut instances = self.placement.now.rscs[clone].children.clone();
        self.sort_instances(clone, &mut instances);
        self.placement.now.rscs[clone]
            .children
            .clone_from(&instances);
        self.assign_instances(clone, &instances, fact.max, fact.node_max);
        if promotable {
            self.choose_promoted(clone);
        }
        let now = &mut self.placement.now.rscs[clone];
        now.unassigned = false;
        now.assigning = false;
    }
}
