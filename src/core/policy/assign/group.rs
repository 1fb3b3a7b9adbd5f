//! Group assignment: members are assigned in order and kept together by their implicit colocations.
//! rules/placement §12

use super::super::facts::ResourceKind;
use super::super::{NodeIdx, RscIdx};
use super::Assigner;

impl Assigner<'_> {
    pub(super) fn assign_group(
        &mut self,
        group: RscIdx,
        prefer: Option<NodeIdx>,
        is_final: bool,
    ) -> Option<NodeIdx> {
        let now = &self.placement.now.rscs[group];
        if !now.unassigned {
            return now.assigned;
        }
        if now.assigning {
            return None;
        }
        self.placement.now.rscs[group].assigning = true;
        let members = self.placement.now.rscs[group].children.clone();
        if let Some(first) = members.first() {
            self.placement.now.rscs[group].orig_role = self.placement.now.rscs[*first].orig_role;
        }
        self.print_scores("pcmk__group_assign", group);
        let mut first_node = None;
        for member in &members {
            let node = self.assign_primitive(*member, prefer, is_final);
            first_node = first_node.or(node);
        }
        let next = members
            .first()
            .map(|first| self.placement.now.rscs[*first].next_role);
        let now = &mut self.placement.now.rscs[group];
        if let Some(next) = next {
            now.next_role = next;
        }
        now.assigning = false;
        now.unassigned = false;
        let colocated =
            matches!(&self.facts.rscs[group].kind, ResourceKind::Group(group) if group.colocated);
        first_node.filter(|_| colocated)
    }
}
