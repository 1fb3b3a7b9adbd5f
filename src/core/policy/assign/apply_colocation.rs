//! Colocation scores from primary to dependent: the primary's location determines where the
//! dependent may run, or which of its instances may be promoted.
//! rules/placement §10.3, §10.4, §10.6, §13.6, §14.6 to §14.8, §15.6

use super::super::causes::Cause;
use super::super::facts::ResourceKind;
use super::super::nvtable::Str;
use super::super::{ColIdx, NodeIdx, RscIdx};
use super::colocation::{self, ColocationEffect, ColocationValue, colocation_value};
use super::{Assigner, instance};
use crate::terms::{Role, Score};

/// The node of each instance of the primary, with that node's score in the instance's allowed-node
/// table. If a node is listed more than once, its last entry applies.
type PrimaryNodeScores = Vec<(NodeIdx, Score)>;

impl Assigner<'_> {
    /// Applies a colocation to the dependent. Returns the amount added to the dependent's priority.
    /// This is *apply(d, p, c)* in rules/placement §10.3
    pub(super) fn apply_colocation(
        &mut self,
        dependent: RscIdx,
        primary: RscIdx,
        col: ColIdx,
    ) -> i64 {
        if let ResourceKind::Group(group) = &self.facts.rscs[dependent].kind {
            return self.apply_to_group(dependent, group.colocated, primary, col);
        }
        let score = self.placement.colocations[col].score;
        match &self.facts.rscs[primary].kind {
            ResourceKind::Primitive => {
                match colocation::colocation_effect(
                    self.facts,
                    &self.placement,
                    dependent,
                    primary,
                    col,
                    false,
                ) {
                    ColocationEffect::Nothing => 0,
                    ColocationEffect::Role => {
                        self.apply_to_promotion_priority(dependent, primary, col)
                    }
                    ColocationEffect::Location => {
                        self.apply_to_node_scores(dependent, primary, col);
                        0
                    }
                }
            }
            ResourceKind::Group(group) => {
                if self.placement.now.rscs[primary].unassigned {
                    return 0;
                }
                let members = &self.facts.rscs[primary].children;
                if group.colocated {
                    let member = if score >= Score::INFINITY {
                        members.last()
                    } else {
                        members.first()
                    };
                    member.map_or(0, |member| self.apply_colocation(dependent, *member, col))
                } else if score >= Score::INFINITY {
                    0
                } else {
                    members
                        .iter()
                        .map(|member| self.apply_colocation(dependent, *member, col))
                        .sum()
                }
            }
            ResourceKind::Clone(_) => self.colocate_with_clone(dependent, primary, col),
            ResourceKind::Bundle(_) => self.colocate_with_bundle(dependent, primary, col),
        }
    }

    fn apply_to_group(
        &mut self,
        group: RscIdx,
        colocated: bool,
        primary: RscIdx,
        col: ColIdx,
    ) -> i64 {
        let members = &self.facts.rscs[group].children;
        let added: i64 = if colocated {
            members
                .first()
                .map_or(0, |member| self.apply_colocation(*member, primary, col))
        } else if self.placement.colocations[col].score >= Score::INFINITY {
            0
        } else {
            members
                .iter()
                .map(|member| self.apply_colocation(*member, primary, col))
                .sum()
        };
        let now = &mut self.placement.now.rscs[group];
        now.priority += Score::new(added);
        added
    }

    /// Applies a colocation to the dependent's node scores. rules/placement §10.4
    fn apply_to_node_scores(&mut self, dependent: RscIdx, primary: RscIdx, col: ColIdx) {
        let colocation = self.placement.colocations[col].clone();
        let score = colocation.score;
        let primary_node = self.placement.now.rscs[primary].assigned;
        if primary_node.is_none() && score < Score::ZERO {
            return;
        }
        let now = &self.placement.now;
        let wanted = primary_node.map(|node| {
            colocation_value(self.facts, now, &colocation.node_attribute, node, primary)
        });
        let mut table = self.placement.allowed[dependent].clone();
        for (node, entry) in table.iter_mut() {
            match wanted {
                None => entry.score = -score + entry.score,
                Some(wanted) => {
                    let dependent_value = colocation_value(
                        self.facts,
                        now,
                        &colocation.node_attribute,
                        node,
                        dependent,
                    );
                    if dependent_value.matches(wanted) {
                        if score < Score::INFINITY {
                            entry.score = score + entry.score;
                        }
                    } else if score >= Score::INFINITY {
                        entry.score = Score::MINUS_INFINITY;
                    }
                }
            }
        }
        if score.is_infinite() || score.is_minus_infinite() || self.any_usable(&table) {
            if self.record {
                self.record_score_changes(
                    dependent,
                    &table,
                    &Cause::Colocation {
                        constraint: colocation.id,
                        with: primary,
                        apart: colocation.score < Score::ZERO,
                    },
                );
            }
            self.placement.allowed[dependent] = table;
        }
    }

    /// Records the score changes that result from replacing the table of `rsc` with `table`.
    pub(super) fn record_score_changes(
        &mut self,
        rsc: RscIdx,
        table: &super::super::NodeTable,
        cause: &Cause,
    ) {
        let mut changes = Vec::new();
        for (node, entry) in table.iter() {
            let was = self.placement.allowed[rsc]
                .score(node)
                .unwrap_or(Score::ZERO);
            if entry.score != was {
                let added = if entry.score.is_infinite() || entry.score.is_minus_infinite() {
                    entry.score
                } else {
                    Score::new(i64::from(entry.score.value()) - i64::from(was.value()))
                };
                changes.push((node, added));
            }
        }
        for (node, added) in changes {
            self.record_contribution(rsc, Some(node), added, cause);
        }
    }

    /// Restricts the dependent to the primary's nodes. With `merge`, also adds the scores in
    /// `nodes` to the dependent's scores. This is *intersect(d, nodes)* in rules/placement §10.6
    fn intersect(
        &mut self,
        dependent: RscIdx,
        nodes: &PrimaryNodeScores,
        merge: bool,
        col: ColIdx,
    ) {
        let mut table = self.placement.allowed[dependent].clone();
        for (node, entry) in table.iter_mut() {
            match nodes.iter().rev().find(|(at, _)| *at == node) {
                None => entry.score = Score::MINUS_INFINITY,
                Some((_, score)) if merge => entry.score += *score,
                Some(_) => {}
            }
        }
        if self.record {
            let colocation = &self.placement.colocations[col];
            let cause = Cause::Colocation {
                constraint: colocation.id.clone(),
                with: colocation.primary,
                apart: colocation.score < Score::ZERO,
            };
            self.record_score_changes(dependent, &table, &cause);
        }
        self.placement.allowed[dependent] = table;
    }

    /// Applies a colocation whose primary is a clone. rules/placement §13.6
    fn colocate_with_clone(&mut self, dependent: RscIdx, clone: RscIdx, col: ColIdx) -> i64 {
        if self.placement.now.rscs[clone].unassigned {
            return 0;
        }
        let colocation = self.placement.colocations[col].clone();
        if self.facts.rscs[clone].flags.promotable && colocation.primary_role != Role::Unknown {
            if self.placement.now.rscs[dependent].unassigned {
                self.colocate_with_role(dependent, clone, col);
                return 0;
            }
            if colocation.dependent_role == Role::Promoted {
                return self.apply_role_to_promotion_priority(dependent, clone, col);
            }
        }
        let per_node = |rsc: RscIdx| match &self.facts.rscs[rsc].kind {
            ResourceKind::Clone(clone) => Some(clone.node_max),
            ResourceKind::Bundle(bundle) => Some(bundle.per_host),
            _ => None,
        };
        if self.facts.interleave(colocation.dependent)
            && per_node(colocation.dependent).is_some()
            && per_node(colocation.dependent) == per_node(clone)
        {
            match instance::find_compatible_instance(
                self.facts,
                &self.placement,
                &self.placement.now,
                dependent,
                clone,
                None,
                None,
            ) {
                Some(partner) => return self.apply_colocation(dependent, partner, col),
                None if colocation.score >= Score::INFINITY => {
                    self.assign_to_node(dependent, None, true, true);
                }
                None => {}
            }
            return 0;
        }
        let instances = self.placement.now.rscs[clone].children.clone();
        if colocation.score >= Score::INFINITY {
            let mut nodes = PrimaryNodeScores::new();
            for instance in instances {
                if let Some(node) = self.placement.now.single_assigned(instance)
                    && !self.placement.now.any_blocked(instance)
                {
                    nodes.push((node, self.assigned_score(instance)));
                }
            }
            self.intersect(dependent, &nodes, false, col);
            return 0;
        }
        instances
            .into_iter()
            .map(|instance| self.apply_colocation(dependent, instance, col))
            .sum()
    }

    /// Returns the score of an instance's node at assignment time. For a group, uses the first
    /// assigned member.
    fn assigned_score(&self, rsc: RscIdx) -> Score {
        let leaves = self.placement.now.leaves(rsc);
        let with = leaves
            .iter()
            .find(|leaf| self.placement.now.rscs[**leaf].assigned.is_some());
        with.map_or(Score::ZERO, |leaf| {
            self.placement.now.rscs[*leaf].assigned_score
        })
    }

    /// Applies a colocation whose primary is a bundle. rules/placement §15.6
    fn colocate_with_bundle(&mut self, dependent: RscIdx, primary: RscIdx, col: ColIdx) -> i64 {
        if self.placement.now.rscs[primary].unassigned {
            return 0;
        }
        let Some(bundle) = self.facts.rscs[primary].bundle() else {
            return 0;
        };
        let colocation = self.placement.colocations[col].clone();
        if matches!(
            self.facts.rscs[colocation.dependent].kind,
            ResourceKind::Clone(_) | ResourceKind::Bundle(_)
        ) {
            match self.compatible_container(dependent, primary) {
                Some(container) => return self.apply_colocation(dependent, container, col),
                None if colocation.score >= Score::INFINITY => {
                    self.assign_to_node(dependent, None, true, true);
                }
                None => {}
            }
            return 0;
        }
        let mut nodes = PrimaryNodeScores::new();
        let mut added = 0;
        for replica in &bundle.replicas {
            if colocation.score < Score::INFINITY {
                added += self.apply_colocation(dependent, replica.container, col);
                continue;
            }
            let Some(node) = self.placement.now.single_assigned(replica.container) else {
                continue;
            };
            if self.placement.now.any_blocked(replica.container) {
                continue;
            }
            if colocation.primary_role == Role::Promoted
                && replica
                    .child
                    .is_none_or(|child| self.placement.now.rscs[child].next_role < Role::Promoted)
            {
                continue;
            }
            nodes.push((
                node,
                self.placement.now.rscs[replica.container].assigned_score,
            ));
        }
        if colocation.score >= Score::INFINITY {
            self.intersect(dependent, &nodes, false, col);
        }
        added
    }

    /// Returns the bundle's container on the dependent's assigned node. If the dependent is not
    /// assigned yet, tries the dependent's allowed nodes, best first.
    fn compatible_container(&self, dependent: RscIdx, bundle: RscIdx) -> Option<RscIdx> {
        let now = &self.placement.now;
        let nodes = match now.rscs[dependent].assigned {
            Some(node) => vec![node],
            None => instance::nodes_by_score(
                self.facts,
                now,
                &self.placement.allowed[dependent],
                &self.placement.capacity,
                None,
            ),
        };
        let replicas = &self.facts.rscs[bundle].bundle()?.replicas;
        nodes.into_iter().find_map(|node| {
            let node = if self.facts.is_guest(node)
                && self.facts.nodes[node]
                    .connection
                    .is_some_and(|rsc| self.facts.bundle_of(rsc).is_some())
            {
                now.rscs[self.facts.host_container(node)?].assigned?
            } else {
                node
            };
            replicas
                .iter()
                .map(|replica| replica.container)
                .find(|container| {
                    now.rscs[*container].assigned == Some(node) && !now.any_blocked(*container)
                })
        })
    }

    /// Adjusts an instance's promotion priority for a colocation with a primitive.
    /// rules/placement §14.6
    fn apply_to_promotion_priority(
        &mut self,
        dependent: RscIdx,
        primary: RscIdx,
        col: ColIdx,
    ) -> i64 {
        let colocation = self.placement.colocations[col].clone();
        let now = &self.placement.now;
        let Some(node) = now.rscs[dependent].assigned else {
            return 0;
        };
        let primary_node = now.rscs[primary].assigned;
        if primary_node.is_some()
            && colocation.primary_role != Role::Unknown
            && colocation.primary_role
                != now.rscs[colocation::resource_for_role(self.facts, primary)].next_role
        {
            return 0;
        }
        let dependent_value =
            colocation_value(self.facts, now, &colocation.node_attribute, node, dependent);
        let primary_value = primary_node.map_or(ColocationValue::Unset, |primary_node| {
            colocation_value(
                self.facts,
                now,
                &colocation.node_attribute,
                primary_node,
                primary,
            )
        });
        let score = i64::from(colocation.score.value());
        let added = if dependent_value.matches(primary_value) {
            if colocation.dependent_role == Role::Unpromoted {
                -score
            } else {
                score
            }
        } else if colocation.score == Score::INFINITY && colocation.dependent_role == Role::Promoted
        {
            -score
        } else {
            return 0;
        };
        let inner = colocation::resource_for_role(self.facts, dependent);
        let now = &mut self.placement.now.rscs[inner];
        now.priority += Score::new(added);
        self.record_promotion_effect(inner, Score::new(added), &colocation.id, primary);
        added
    }

    /// Records a colocation's effect on an instance's promotion score.
    fn record_promotion_effect(
        &mut self,
        rsc: RscIdx,
        added: Score,
        constraint: &Str,
        with: RscIdx,
    ) {
        if let Some(node) = self.placement.now.single_assigned(rsc) {
            let cause = Cause::PromotedWith {
                constraint: constraint.clone(),
                with,
            };
            self.record_contribution(rsc, Some(node), added, &cause);
        }
    }

    /// Adjusts an instance's promotion priority for a colocation with a role of a promotable clone.
    /// rules/placement §14.7
    fn apply_role_to_promotion_priority(
        &mut self,
        dependent: RscIdx,
        clone: RscIdx,
        col: ColIdx,
    ) -> i64 {
        let colocation = self.placement.colocations[col].clone();
        let partner = instance::find_compatible_instance(
            self.facts,
            &self.placement,
            &self.placement.now,
            dependent,
            clone,
            Some(colocation.primary_role),
            Some(&colocation.node_attribute),
        );
        let now = &mut self.placement.now.rscs[dependent];
        let was = now.priority;
        match partner {
            Some(_) => now.priority += colocation.score,
            None if colocation.score >= Score::INFINITY => now.priority = Score::MINUS_INFINITY,
            None => return 0,
        }
        let added = i64::from(now.priority.value()) - i64::from(was.value());
        if added != 0 {
            self.record_promotion_effect(dependent, Score::new(added), &colocation.id, clone);
        }
        added
    }

    /// Colocates the dependent with the instances of a promotable clone that have (or will have)
    /// the given role. rules/placement §14.8
    fn colocate_with_role(&mut self, dependent: RscIdx, clone: RscIdx, col: ColIdx) {
        let colocation = self.placement.colocations[col].clone();
        let mut nodes = PrimaryNodeScores::new();
        for instance in self.placement.now.rscs[clone].children.clone() {
            let Some(node) = self.placement.now.single_assigned(instance) else {
                continue;
            };
            if self.placement.now.state(self.facts, instance, true) != colocation.primary_role {
                continue;
            }
            if colocation.score < Score::INFINITY {
                let now = &self.placement.now;
                let primary_value =
                    colocation_value(self.facts, now, &colocation.node_attribute, node, clone);
                let mut table = self.placement.allowed[dependent].clone();
                for (at, entry) in table.iter_mut() {
                    if colocation_value(self.facts, now, &colocation.node_attribute, at, dependent)
                        .matches(primary_value)
                    {
                        entry.score += colocation.score;
                    }
                }
                if self.record {
                    self.record_score_changes(
                        dependent,
                        &table,
                        &Cause::Colocation {
                            constraint: colocation.id.clone(),
                            with: clone,
                            apart: colocation.score < Score::ZERO,
                        },
                    );
                }
                self.placement.allowed[dependent] = table;
            }
            nodes.push((node, self.assigned_score(instance)));
        }
        let both_promoted = colocation.dependent_role == Role::Promoted
            && colocation.primary_role == Role::Promoted;
        if colocation.score >= Score::INFINITY && !both_promoted {
            self.intersect(dependent, &nodes, true, col);
        }
    }
}
