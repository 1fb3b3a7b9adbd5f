//! Operations on allowed-node tables: adding scores, banning nodes, and producing score lines.

use super::super::causes::{Cause, Contribution, ScoreLine};
use super::super::{NodeIdx, NodeTable, RscIdx};
use super::Assigner;
use crate::terms::Score;

impl Assigner<'_> {
    /// Adds a score for one node, to the children first and then to the resource. A new entry
    /// starts with the node's base score. This is *add(r, node, s)* in rules/placement §2.4
    pub(super) fn add_score(&mut self, rsc: RscIdx, node: NodeIdx, score: Score, cause: &Cause) {
        for at in 0..self.placement.now.rscs[rsc].children.len() {
            let child = self.placement.now.rscs[rsc].children[at];
            self.add_score(child, node, score, cause);
        }
        let fact = &self.facts.nodes[node];
        let entry = self.placement.allowed[rsc].or_insert(node, fact.base_score, fact.discovery);
        entry.score += score;
        self.record_contribution(rsc, Some(node), score, cause);
    }

    /// Adds a score for every node. This is *add(r, all, s)* in rules/placement §2.4
    pub(super) fn add_score_everywhere(&mut self, rsc: RscIdx, score: Score, cause: &Cause) {
        self.add_score_recursively(rsc, score);
        self.record_contribution(rsc, None, score, cause);
        if score.is_minus_infinite()
            && self.facts.rscs[rsc].is_primitive()
            && self.placement.now.rscs[rsc].assigned.is_some()
        {
            self.unassign(rsc);
            self.placement.now.rscs[rsc].unassigned = false;
        }
    }

    fn add_score_recursively(&mut self, rsc: RscIdx, score: Score) {
        for at in 0..self.placement.now.rscs[rsc].children.len() {
            let child = self.placement.now.rscs[rsc].children[at];
            self.add_score_recursively(child, score);
        }
        let table = &mut self.placement.allowed[rsc];
        for node in &self.facts.node_order {
            let fact = &self.facts.nodes[*node];
            let entry = table.or_insert(*node, fact.base_score, fact.discovery);
            entry.score += score;
        }
    }

    /// Records the source of a score.
    pub(super) fn record_contribution(
        &mut self,
        rsc: RscIdx,
        node: Option<NodeIdx>,
        score: Score,
        cause: &Cause,
    ) {
        if self.record {
            self.placement.contributions.push(Contribution {
                rsc,
                node,
                score,
                cause: cause.clone(),
            });
        }
    }

    /// Whether the table has a usable entry: an available node with a score of 0 or more.
    pub(super) fn any_usable(&self, table: &NodeTable) -> bool {
        table
            .iter()
            .any(|(node, entry)| self.is_usable(node, entry.score))
    }

    /// Whether the node is available and the score is 0 or more. This is *available0* in
    /// rules/placement §4.1
    pub(super) fn is_usable(&self, node: NodeIdx, score: Score) -> bool {
        score >= Score::ZERO && self.placement.now.available(self.facts, node)
    }

    /// Adds the score lines of a resource and its descendants. rules/placement §20.1
    pub(super) fn print_scores(&mut self, stage: &'static str, rsc: RscIdx) {
        if self.facts.rscs[rsc].flags.removed || !self.facts.context.scores {
            return;
        }
        let table = &self.placement.allowed[rsc];
        for node in &self.facts.node_order {
            if let Some(score) = table.score(*node) {
                self.placement.lines.push(ScoreLine::Assignment {
                    stage,
                    rsc,
                    node: *node,
                    score,
                });
            }
        }
        for at in 0..self.placement.now.rscs[rsc].children.len() {
            let child = self.placement.now.rscs[rsc].children[at];
            self.print_scores(stage, child);
        }
    }
}
