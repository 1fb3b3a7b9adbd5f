//! Primitive assignment: applies the resource's colocations with its primaries, then merges its
//! dependents' preferences, and finally chooses the best remaining node. rules/placement §11

use super::super::causes::{Cause, NO_ELIGIBLE_NODE, ScoreLine};
use super::super::facts::QuorumPolicy;
use super::super::facts::options::PlacementStrategy;
use super::super::{ColIdx, NodeIdx, NodeTable, RscIdx};
use super::Assigner;
use super::colocation::{this_with, with_this};
use crate::terms::{Role, Score};

impl Assigner<'_> {
    pub(super) fn assign_primitive(
        &mut self,
        rsc: RscIdx,
        prefer: Option<NodeIdx>,
        is_final: bool,
    ) -> Option<NodeIdx> {
        if let Some(parent) = self.facts.rscs[rsc].parent
            && !self.placement.now.rscs[parent].assigning
        {
            self.assign(parent, prefer, is_final);
        }
        if !self.placement.now.rscs[rsc].unassigned {
            return self.placement.now.rscs[rsc].assigned;
        }
        if self.placement.now.rscs[rsc].assigning {
            return None;
        }
        self.placement.now.rscs[rsc].assigning = true;
        self.apply_colocations(rsc);
        self.apply_target_role(rsc);
        self.print_scores("pcmk__primitive_assign", rsc);
        if self.facts.options.fencing_enabled && !self.facts.fence_device_known {
            self.placement.now.rscs[rsc].managed = false;
        }
        if !self.placement.now.rscs[rsc].managed {
            let now = &mut self.placement.now.rscs[rsc];
            now.next_role = now.orig_role;
            let current = self.placement.now.current(self.facts, rsc);
            self.assign_to_node(rsc, current, true, is_final);
        } else if self.facts.options.stop_all_resources {
            self.assign_to_node(rsc, None, true, is_final);
        } else {
            self.choose_node(rsc, prefer, is_final);
        }
        self.placement.now.rscs[rsc].assigning = false;
        self.update_remote_node_state(rsc);
        self.placement.now.rscs[rsc].assigned
    }

    /// Applies the mandatory colocations, then the optional ones. In each pass, the colocations
    /// with the resource's primaries come before those with its dependents.
    fn apply_colocations(&mut self, rsc: RscIdx) {
        let as_dependent = this_with(self.facts, &self.placement, &self.placement.now, rsc);
        let as_primary = with_this(self.facts, &self.placement, &self.placement.now, rsc);
        for mandatory in [true, false] {
            let in_this_pass = |assigner: &Self, col: &ColIdx| {
                let score = assigner.placement.colocations[*col].score;
                (score.is_infinite() || score.is_minus_infinite()) == mandatory
            };
            for col in as_dependent
                .iter()
                .filter(|col| in_this_pass(self, col))
                .copied()
                .collect::<Vec<_>>()
            {
                self.apply_as_dependent(rsc, col);
            }
            for col in as_primary
                .iter()
                .filter(|col| in_this_pass(self, col))
                .copied()
                .collect::<Vec<_>>()
            {
                self.merge_dependent_preferences(rsc, col);
            }
        }
    }

    /// Applies a colocation in which `rsc` is the dependent, assigning the primary first if needed.
    /// rules/placement §11.2
    fn apply_as_dependent(&mut self, rsc: RscIdx, col: ColIdx) {
        let colocation = &self.placement.colocations[col];
        let primary = colocation.primary;
        let optional_anti_colocation =
            colocation.score < Score::ZERO && !colocation.score.is_minus_infinite();
        let saved_table: Option<NodeTable> = (colocation.dependent_role == Role::Promoted
            || optional_anti_colocation)
            .then(|| self.placement.allowed[rsc].clone());
        if self.placement.now.rscs[primary].unassigned {
            self.assign(primary, None, true);
        }
        self.apply_colocation(rsc, primary, col);
        if let Some(saved_table) = saved_table
            && !self.any_usable(&self.placement.allowed[rsc])
        {
            self.placement.allowed[rsc] = saved_table;
        }
    }

    fn apply_target_role(&mut self, rsc: RscIdx) {
        let now = &self.placement.now.rscs[rsc];
        if now.next_role == Role::Stopped {
            let cause = self.stop_cause(rsc);
            self.add_score_everywhere(rsc, Score::MINUS_INFINITY, &cause);
        } else if now.next_role > now.orig_role
            && !self.facts.quorate
            && self.facts.options.no_quorum_policy == QuorumPolicy::Freeze
        {
            self.placement.now.rscs[rsc].next_role = now.orig_role;
        }
    }

    /// Returns why the resource is to be stopped: its `target-role`, a failure, or an earlier
    /// assignment that found no node.
    fn stop_cause(&self, rsc: RscIdx) -> Cause {
        let fact = &self.facts.rscs[rsc];
        let mut failures = self.facts.handled.iter().rev();
        let failure = failures.find(|(owner, ..)| *owner == rsc);
        match failure {
            _ if fact.target_role == Some(Role::Stopped) => Cause::Meta {
                rsc,
                name: "target-role",
            },
            Some((.., cause)) if fact.next_role == Role::Stopped => cause.clone(),
            _ => Cause::Implied(NO_ELIGIBLE_NODE),
        }
    }

    /// Assigns a resource and its descendants to a node, or to none. A `forced` assignment ignores
    /// the node's score and availability. rules/placement §11.4
    pub(super) fn assign_to_node(
        &mut self,
        rsc: RscIdx,
        node: Option<NodeIdx>,
        forced: bool,
        is_final: bool,
    ) {
        let children = self.placement.now.rscs[rsc].children.clone();
        if !children.is_empty() {
            for child in children {
                self.assign_to_node(child, node, forced, is_final);
            }
            return;
        }
        let mut node = node;
        // A forced assignment does not take its score from the table.
        let score = match node {
            Some(node) if forced => self.facts.nodes[node].base_score,
            Some(node) => self.placement.allowed[rsc]
                .score(node)
                .unwrap_or(Score::ZERO),
            None => Score::ZERO,
        };
        if let Some(to) = node
            && !forced
            && (score < Score::ZERO || (!self.is_usable(to, score) && !self.facts.is_guest(to)))
        {
            node = None;
            if is_final {
                self.placement.now.rscs[rsc].next_role = Role::Stopped;
            }
        }
        self.unassign(rsc);
        let now = &mut self.placement.now.rscs[rsc];
        now.unassigned = false;
        let Some(to) = node else {
            if is_final {
                now.next_role = Role::Stopped;
                now.dropped = true;
            }
            return;
        };
        now.assigned = Some(to);
        now.assigned_score = score;
        now.dropped = false;
        self.placement.now.nodes[to].load += 1;
        let taken = &self.facts.rscs[rsc].utilization;
        self.placement.capacity[to].consume(taken);
        if self.facts.context.scores {
            self.placement
                .lines
                .push(ScoreLine::Utilization { rsc, node: to });
        }
    }

    /// Removes the assignment of a resource and its descendants, and frees their capacity.
    /// rules/placement §11.4
    pub(super) fn unassign(&mut self, rsc: RscIdx) {
        for child in self.placement.now.rscs[rsc].children.clone() {
            self.unassign(child);
        }
        let now = &mut self.placement.now.rscs[rsc];
        now.unassigned = true;
        if let Some(node) = now.assigned.take() {
            self.placement.now.nodes[node].load -= 1;
            self.placement.capacity[node].add_amounts(&self.facts.rscs[rsc].utilization);
        }
    }

    /// Brings a remote node online if its connection is assigned; otherwise marks it as shutting
    /// down. rules/placement §18.6
    pub(super) fn update_remote_node_state(&mut self, rsc: RscIdx) {
        if !self.facts.rscs[rsc].flags.connection {
            return;
        }
        let Some(node) = self.facts.node_by_name(self.facts.rscs[rsc].id.as_str()) else {
            return;
        };
        let runs = self.placement.now.rscs[rsc].assigned.is_some()
            && self.placement.now.rscs[rsc].next_role != Role::Stopped;
        let now = &mut self.placement.now.nodes[node];
        if runs {
            now.online = true;
            if !self.facts.nodes[node].seen {
                now.unclean = false;
            }
        } else {
            now.shutdown = true;
        }
    }

    /// Whether the placement strategy considers capacity.
    pub(super) fn considers_capacity(&self) -> bool {
        self.facts.options.placement_strategy != PlacementStrategy::Default
    }
}
