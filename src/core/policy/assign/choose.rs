//! Node selection: by highest score, then free capacity or load, then current node, then name.
//! rules/placement §11.3

use super::super::facts::ResourceKind;
use super::super::{NodeIdx, RscIdx};
use super::{Assigner, instance};
use crate::terms::Score;

impl Assigner<'_> {
    pub(super) fn choose_node(&mut self, rsc: RscIdx, mut prefer: Option<NodeIdx>, is_final: bool) {
        if self.considers_capacity() {
            let most_free = self.ban_insufficient_capacity(rsc);
            prefer = prefer.or(most_free);
        }
        if !self.placement.now.rscs[rsc].unassigned {
            return;
        }
        let current = self.placement.now.current(self.facts, rsc);
        let table = &self.placement.allowed[rsc];
        let mut sorted = instance::nodes_by_score(
            self.facts,
            &self.placement.now,
            table,
            &self.placement.capacity,
            current,
        );
        if !self.facts.rscs[rsc].launched.is_empty() {
            sorted.retain(|node| !self.is_guest_of(*node, rsc));
        }
        let score = |node: NodeIdx| table.score(node).unwrap_or(Score::MINUS_INFINITY);
        let best = sorted.first().copied();
        let preferred = prefer.filter(|node| {
            sorted.contains(node)
                && best.is_none_or(|best| score(*node) >= score(best))
                && self.is_usable(*node, score(*node))
        });
        let chosen = preferred
            .or_else(|| best.map(|best| self.prefer_current_node(rsc, best, current, &sorted)));
        self.assign_to_node(rsc, chosen, false, is_final);
    }

    /// Whether `node` is the guest node of `container`, or of another replica of the same bundle.
    /// The container cannot run on such a node, whatever the constraint scores: a guest node cannot
    /// host its own container, and replicas must not be moved into each other. (Systole-specific
    /// rule, rules/placement §11.3)
    fn is_guest_of(&self, node: NodeIdx, container: RscIdx) -> bool {
        let facts = self.facts;
        facts.host_container(node).is_some_and(|host| {
            let bundle = facts.bundle_of(host);
            host == container || bundle.is_some() && bundle == facts.bundle_of(container)
        })
    }

    /// Among nodes with the same positive score, prefers the current node regardless of load.
    fn prefer_current_node(
        &self,
        rsc: RscIdx,
        best: NodeIdx,
        current: Option<NodeIdx>,
        sorted: &[NodeIdx],
    ) -> NodeIdx {
        let unique_clone = self.facts.rscs[rsc].parent.is_some_and(|parent| {
            matches!(self.facts.rscs[parent].kind, ResourceKind::Clone(_))
                && self.facts.rscs[parent].flags.unique
        });
        let table = &self.placement.allowed[rsc];
        let score = table.score(best).unwrap_or(Score::MINUS_INFINITY);
        if unique_clone || score <= Score::ZERO || !self.placement.now.available(self.facts, best) {
            return best;
        }
        let stay = current.filter(|node| self.is_usable(*node, self.facts.nodes[*node].base_score));
        let equals = sorted
            .iter()
            .skip(1)
            .take_while(|node| table.score(**node) == Some(score));
        stay.filter(|stay| equals.clone().any(|node| node == stay))
            .unwrap_or(best)
    }
}
