//! Distribution of instances over nodes: keeping instances in place, placing the rest, and matching
//! instances of different collectives. rules/placement §13.3 to §13.5

use std::cmp::{Ordering, Reverse};

use super::super::causes::Cause;
use super::super::facts::options::PlacementStrategy;
use super::super::facts::{Facts, ResourceKind};
use super::super::{IdxVec, NodeIdx, NodeTable, RscIdx};
use super::capacity::Capacity;
use super::colocation::{ColocationValue, colocation_value, has_influence, this_with, with_this};
use super::merge_preferences::{MergeMode, MergedScores, scaling_factor};
use super::state::WorkingState;
use super::{Assigner, Placement};
use crate::terms::{Role, Score};

/// Returns the nodes of a table, best first, including banned and unavailable ones.
/// rules/placement §4.2
#[must_use]
pub(in super::super) fn nodes_by_score(
    facts: &Facts,
    now: &WorkingState,
    table: &NodeTable,
    capacity: &IdxVec<NodeIdx, Capacity>,
    prefer: Option<NodeIdx>,
) -> Vec<NodeIdx> {
    let strategy = facts.options.placement_strategy;
    let mut candidates: Vec<CandidateNode> = Vec::with_capacity(facts.nodes.len());
    candidates.extend(table.iter().map(|(node, entry)| CandidateNode {
        node,
        score: if now.available(facts, node) {
            entry.score
        } else {
            Score::MINUS_INFINITY
        },
        load: now.nodes[node].load,
        preferred: prefer == Some(node),
        rank: now.nodes[node].rank,
    }));
    candidates.sort_by(|a, b| {
        let mut order = b.score.cmp(&a.score);
        if order == Ordering::Equal && strategy != PlacementStrategy::Minimal {
            if strategy == PlacementStrategy::Balanced {
                order = capacity[a.node].compare(&capacity[b.node]);
            }
            order = order
                .then_with(|| a.load.cmp(&b.load))
                .then_with(|| b.preferred.cmp(&a.preferred));
        }
        order.then_with(|| a.rank.cmp(&b.rank))
    });
    candidates
        .into_iter()
        .map(|candidate| candidate.node)
        .collect()
}

/// A candidate node with its precomputed sort keys.
struct CandidateNode {
    node: NodeIdx,
    score: Score,
    load: u32,
    preferred: bool,
    rank: u32,
}

/// Returns a clone's instances or a bundle's containers.
fn instances(facts: &Facts, now: &WorkingState, collective: RscIdx) -> Vec<RscIdx> {
    match &facts.rscs[collective].kind {
        ResourceKind::Bundle(bundle) => bundle
            .replicas
            .iter()
            .map(|replica| replica.container)
            .collect(),
        _ => now.rscs[collective].children.clone(),
    }
}

/// Returns the first unblocked instance of `collective` on `node`. If `attribute` is given, any
/// node with the same value of that attribute also matches. If `role` is given, the instance must
/// have that role.
#[must_use]
pub(in super::super) fn instance_on_node(
    facts: &Facts,
    now: &WorkingState,
    collective: RscIdx,
    node: NodeIdx,
    role: Option<Role>,
    current: bool,
    attribute: Option<&str>,
) -> Option<RscIdx> {
    instances(facts, now, collective)
        .into_iter()
        .find(|instance| {
            let at = if current {
                now.single_active(facts, *instance)
            } else {
                now.single_assigned(*instance)
            };
            let here = at.is_some_and(|at| {
                at == node
                    || attribute.is_some_and(|name| {
                        match colocation_value(facts, now, name, at, *instance) {
                            ColocationValue::Unset => false,
                            value => {
                                value.matches(colocation_value(facts, now, name, node, *instance))
                            }
                        }
                    })
            });
            here && role.is_none_or(|role| {
                role == Role::Unknown || role == now.state(facts, *instance, !current)
            }) && !now.any_blocked(*instance)
        })
}

/// Returns the instance of `collective` that is on the same node as `own`, or on the best node that
/// `own` could use. This is *partner(d, P, role)* in rules/placement §13.5
#[must_use]
pub(in super::super) fn find_compatible_instance(
    facts: &Facts,
    placement: &Placement,
    now: &WorkingState,
    own: RscIdx,
    collective: RscIdx,
    role: Option<Role>,
    attribute: Option<&str>,
) -> Option<RscIdx> {
    let nodes = match now.single_assigned(own) {
        Some(node) => vec![node],
        None => nodes_by_score(
            facts,
            now,
            &placement.allowed[own],
            &placement.capacity,
            None,
        ),
    };
    nodes
        .into_iter()
        .find_map(|node| instance_on_node(facts, now, collective, node, role, false, attribute))
}

/// Returns the instance number, which follows the last colon in the id. If the id has no colon, the
/// number follows the last hyphen.
pub(in super::super) fn instance_number(facts: &Facts, rsc: RscIdx) -> u64 {
    let id = facts.rscs[rsc].id.as_str();
    let at = id.rfind(':').or_else(|| id.rfind('-'));
    at.and_then(|at| id[at + 1..].parse().ok()).unwrap_or(0)
}

impl Assigner<'_> {
    /// Sorts instances for assignment; those that are healthy on a suitable node come first.
    /// rules/placement §13.3
    pub(super) fn sort_instances(&mut self, parent: RscIdx, list: &mut Vec<RscIdx>) {
        let mut keys: Vec<(RscIdx, InstanceSortKey)> = list
            .iter()
            .map(|rsc| (*rsc, self.instance_sort_key(parent, *rsc)))
            .collect();
        keys.sort_by(|(_, one), (_, two)| one.compare(two));
        *list = keys.into_iter().map(|(rsc, _)| rsc).collect();
    }

    pub(super) fn instance_sort_key(&mut self, parent: RscIdx, rsc: RscIdx) -> InstanceSortKey {
        let active = &self.facts.rscs[rsc].active;
        let current = self.placement.now.current(self.facts, rsc);
        let allowed_on_current = current.is_none_or(|node| {
            self.placement.allowed[rsc]
                .score(node)
                .is_some_and(|score| score >= Score::ZERO)
        });
        let node = current.filter(|_| allowed_on_current);
        let entry = node.and_then(|node| self.placement.allowed[parent].get(node).copied());
        let colocation_score = match node {
            Some(node) => self.colocation_score(rsc, node),
            None => Score::ZERO,
        };
        InstanceSortKey {
            active: active.len(),
            allowed_on_current,
            priority: self.placement.now.rscs[rsc].priority,
            node,
            available: node.is_some_and(|node| self.placement.now.available(self.facts, node)),
            count: entry.map(|entry| entry.count),
            failed: self.placement.now.any_failed(rsc),
            colocation_score,
            number: instance_number(self.facts, rsc),
        }
    }

    /// Returns an instance's colocation score on its current node. rules/placement §13.3 step 9
    fn colocation_score(&mut self, rsc: RscIdx, node: NodeIdx) -> Score {
        let as_dependent = this_with(self.facts, &self.placement, &self.placement.now, rsc);
        let as_primary = with_this(self.facts, &self.placement, &self.placement.now, rsc);
        let fact = &self.facts.nodes[node];
        let mut table = NodeTable::new();
        table.or_insert(node, fact.base_score, fact.discovery);
        let mut merged = MergedScores::new(table);
        for col in as_dependent {
            let (other, scale) = (
                self.placement.colocations[col].primary,
                scaling_factor(self.placement.colocations[col].score),
            );
            merged = self.merge(
                other,
                rsc,
                Some(merged),
                Some(col),
                scale,
                MergeMode::default(),
            );
        }
        for col in as_primary {
            if has_influence(self.facts, &self.placement, col, Some(rsc)) {
                let (other, scale) = (
                    self.placement.colocations[col].dependent,
                    scaling_factor(self.placement.colocations[col].score),
                );
                let mode = MergeMode {
                    nonneg: true,
                    ..MergeMode::default()
                };
                merged = self.merge(other, rsc, Some(merged), Some(col), scale, mode);
            }
        }
        merged.table.score(node).unwrap_or(Score::ZERO)
    }

    /// Assigns instances in two passes: first those that can stay on their current node, then the
    /// rest. rules/placement §13.4
    pub(super) fn assign_instances(
        &mut self,
        collective: RscIdx,
        list: &[RscIdx],
        max: u32,
        per_node: u32,
    ) {
        let mut available = 0;
        let now = &self.placement.now;
        for (node, entry) in self.placement.allowed[collective].iter_mut() {
            entry.count = 0;
            available += u32::from(now.available(self.facts, node));
        }
        let optimal = max.checked_div(available).map_or(1, |each| each.max(1));
        let mut assigned = 0;
        for rsc in list {
            if assigned >= max {
                break;
            }
            if self.may_stay(collective, *rsc, optimal)
                && self.try_keep_on_current_node(collective, *rsc, max - assigned, per_node)
            {
                assigned += 1;
            }
        }
        for rsc in list {
            if !self.placement.now.rscs[*rsc].unassigned {
                continue;
            }
            if assigned >= max {
                let name = self.limit_option_names(collective).0;
                let cause = Cause::Meta {
                    rsc: collective,
                    name,
                };
                self.add_score_everywhere(*rsc, Score::MINUS_INFINITY, &cause);
            } else if self
                .assign_instance(collective, *rsc, None, true, per_node)
                .is_some()
            {
                assigned += 1;
            }
        }
    }

    /// Returns the option names of the total and the per-node instance limit.
    fn limit_option_names(&self, collective: RscIdx) -> (&'static str, &'static str) {
        match self.facts.rscs[collective].kind {
            ResourceKind::Bundle(_) => ("replicas", "replicas-per-host"),
            _ => ("clone-max", "clone-node-max"),
        }
    }

    fn may_stay(&self, collective: RscIdx, rsc: RscIdx, optimal: u32) -> bool {
        let now = &self.placement.now;
        if !now.rscs[rsc].unassigned || now.rscs[rsc].failed {
            return false;
        }
        let Some(node) = now.current(self.facts, rsc) else {
            return false;
        };
        let has_room = self.placement.allowed[collective]
            .get(node)
            .is_none_or(|entry| entry.count < optimal);
        has_room
            && self.is_usable(node, self.facts.nodes[node].base_score)
            && self.placement.allowed[rsc]
                .score(node)
                .is_some_and(|score| self.is_usable(node, score))
    }

    /// Tries to keep an instance on its current node. `free` is the number of instances still to be
    /// placed. One of those instances is reserved for each node that scores higher than the current
    /// node. This instance stays only if fewer than `free` instances are reserved.
    fn try_keep_on_current_node(
        &mut self,
        collective: RscIdx,
        rsc: RscIdx,
        free: u32,
        per_node: u32,
    ) -> bool {
        let Some(node) = self.placement.now.current(self.facts, rsc) else {
            return false;
        };
        let counts = self.placement.allowed[collective].clone();
        let subtree = self.facts.descend(rsc);
        let tables: Vec<(RscIdx, NodeTable)> = subtree
            .iter()
            .map(|at| (*at, self.placement.allowed[*at].clone()))
            .collect();
        let mut reserved = 0;
        let mut stays = false;
        while reserved < free {
            let chosen = self.assign_instance(collective, rsc, Some(node), false, per_node);
            if chosen == Some(node) {
                stays = true;
                break;
            }
            for (at, table) in &tables {
                self.placement.allowed[*at].clone_from(table);
            }
            if chosen.is_none() {
                self.placement.now.rscs[rsc].unassigned = true;
                break;
            }
            reserved += 1;
            self.unassign(rsc);
        }
        self.placement.allowed[collective] = counts;
        if stays && let Some(entry) = self.placement.allowed[collective].get_mut(node) {
            entry.count += 1;
        }
        stays
    }

    fn assign_instance(
        &mut self,
        collective: RscIdx,
        rsc: RscIdx,
        prefer: Option<NodeIdx>,
        is_final: bool,
        per_node: u32,
    ) -> Option<NodeIdx> {
        if self.placement.now.rscs[rsc].assigning {
            return None;
        }
        let removed = self.facts.rscs[rsc].flags.removed;
        let excluded: Vec<NodeIdx> = self.placement.allowed[rsc]
            .iter()
            .map(|(node, _)| node)
            .filter(|node| {
                let has_room = self.placement.allowed[collective]
                    .get(*node)
                    .is_some_and(|entry| entry.score >= Score::ZERO && entry.count < per_node);
                removed || !has_room || !self.placement.now.available(self.facts, *node)
            })
            .collect();
        for node in excluded {
            if self.record {
                let entry = self.placement.allowed[collective].get(node);
                let full = entry.is_some_and(|it| it.score >= Score::ZERO && it.count >= per_node);
                if full {
                    let cause = Cause::Meta {
                        rsc: collective,
                        name: self.limit_option_names(collective).1,
                    };
                    self.record_contribution(rsc, Some(node), Score::MINUS_INFINITY, &cause);
                }
            }
            for at in std::iter::once(rsc).chain(self.facts.rscs[rsc].children.iter().copied()) {
                if let Some(entry) = self.placement.allowed[at].get_mut(node) {
                    entry.score = Score::MINUS_INFINITY;
                }
            }
        }
        let node = self.assign(rsc, prefer, is_final);
        if let Some(node) = node
            && let Some(entry) = self.placement.allowed[collective].get_mut(node)
        {
            entry.count += 1;
        }
        node
    }
}

/// The sort key of an instance.
#[derive(Clone, Copy, Debug)]
pub(super) struct InstanceSortKey {
    active: usize,
    allowed_on_current: bool,
    priority: Score,
    node: Option<NodeIdx>,
    available: bool,
    count: Option<u32>,
    failed: bool,
    colocation_score: Score,
    number: u64,
}

impl InstanceSortKey {
    pub(super) fn compare(&self, other: &InstanceSortKey) -> Ordering {
        let both = self.active > 0 && other.active > 0;
        let many = if both {
            self.active.cmp(&other.active)
        } else {
            Ordering::Equal
        };
        let order = many
            .then((!self.allowed_on_current).cmp(&!other.allowed_on_current))
            .then(Reverse(self.priority).cmp(&Reverse(other.priority)));
        if order != Ordering::Equal {
            return order;
        }
        if self.node.is_none() && other.node.is_none() {
            return Ordering::Equal;
        }
        let order = (self.node.is_none())
            .cmp(&other.node.is_none())
            .then((!self.available).cmp(&!other.available));
        if order != Ordering::Equal {
            return order;
        }
        match (self.count, other.count) {
            (None, None) => return Ordering::Equal,
            (None, Some(_)) => return Ordering::Greater,
            (Some(_), None) => return Ordering::Less,
            (Some(one), Some(two)) if one != two => return one.cmp(&two),
            _ => {}
        }
        self.failed
            .cmp(&other.failed)
            .then(Reverse(self.colocation_score).cmp(&Reverse(other.colocation_score)))
            .then(self.number.cmp(&other.number))
    }
}
