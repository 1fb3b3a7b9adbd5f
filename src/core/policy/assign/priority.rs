//! Assignment order when capacity is considered: by priority, then by node scores.
//! rules/placement §9.1

use std::cmp::{Ordering, Reverse};

use super::super::{NodeIdx, RscIdx};
use super::merge_preferences::{MergeMode, MergedScores};
use super::{Assigner, instance};
use crate::terms::Score;

impl Assigner<'_> {
    pub(super) fn sort_by_preference(&mut self) {
        let nodes = self.nodes_by_base_score();
        let mut keyed = Vec::new();
        for rsc in self.placement.order.clone() {
            let mode = MergeMode {
                this_with: true,
                ..MergeMode::default()
            };
            let table: MergedScores = self.merge(rsc, rsc, None, None, 1.0, mode);
            let score = |node: NodeIdx| table.table.score(node).unwrap_or(Score::MINUS_INFINITY);
            let active = self.placement.now.active_anywhere(self.facts, rsc);
            let current = self
                .placement
                .now
                .current(self.facts, rsc)
                .filter(|_| active);
            let current_score = current.map_or(Score::MINUS_INFINITY, score);
            let node_scores: Vec<Reverse<Score>> =
                nodes.iter().map(|node| Reverse(score(*node))).collect();
            keyed.push((
                Reverse(self.facts.rscs[rsc].priority),
                Reverse(current_score),
                node_scores,
                rsc,
            ));
        }
        keyed.sort_by(|one, two| {
            let order: Ordering = (&one.0, &one.1, &one.2).cmp(&(&two.0, &two.1, &two.2));
            order
        });
        self.placement.order = keyed
            .into_iter()
            .map(|(.., rsc): (_, _, _, RscIdx)| rsc)
            .collect();
    }

    fn nodes_by_base_score(&self) -> Vec<NodeIdx> {
        let mut table = super::super::NodeTable::new();
        for node in &self.facts.node_order {
            table.or_insert(
                *node,
                self.facts.nodes[*node].base_score,
                self.facts.nodes[*node].discovery,
            );
        }
        instance::nodes_by_score(
            self.facts,
            &self.placement.now,
            &table,
            &self.placement.capacity,
            None,
        )
    }
}
