//! Selection of the instances to promote: those with the best promotion scores, subject to
//! colocations, tickets and promotion limits. rules/placement §14

use std::cmp::Reverse;

use super::super::causes::{Cause, ScoreLine};
use super::super::constraints::RoleFilter;
use super::super::facts::{Facts, QuorumPolicy, ResourceKind};
use super::super::index::ByName;
use super::super::{NodeIdx, RscIdx};
use super::Assigner;
use super::colocation::{has_influence, this_with, with_this};
use super::merge_preferences::{MergeMode, MergedScores, scaling_factor};
use crate::terms::{Role, Score};

/// Name prefix of the node attributes that hold promotion scores.
const PROMOTION_SCORE_PREFIX: &str = "master-";

/// Promotion scores set by agents, indexed by instance name because they are looked up for every
/// instance on every node.
#[derive(Debug)]
pub(super) struct PromotionScores<'a>(ByName<&'a str, Vec<(NodeIdx, &'a str)>>);

impl<'a> PromotionScores<'a> {
    pub(super) fn read(facts: &'a Facts) -> Self {
        let mut all: ByName<&str, Vec<(NodeIdx, &str)>> = ByName::default();
        for (node, fact) in facts.nodes.enumerate() {
            for (name, score) in fact.attributes.with_prefix(PROMOTION_SCORE_PREFIX) {
                let scores = all
                    .entry(&name[PROMOTION_SCORE_PREFIX.len()..])
                    .or_default();
                scores.push((node, score));
            }
        }
        Self(all)
    }

    fn get(&self, name: &str, on: NodeIdx) -> Option<&'a str> {
        let scores = self.0.get(name)?;
        let at = scores.binary_search_by_key(&on, |(node, _)| *node).ok()?;
        Some(scores[at].1)
    }
}

impl Assigner<'_> {
    /// Before assignment, adds promotion scores to node scores so that instances prefer nodes where
    /// they would be promoted. rules/placement §14.2
    pub(super) fn add_promotion_scores(&mut self, clone: RscIdx) {
        if std::mem::replace(&mut self.placement.now.rscs[clone].promotion_added, true) {
            return;
        }
        for rsc in self.placement.now.rscs[clone].children.clone() {
            let nodes: Vec<NodeIdx> = self.placement.allowed[rsc]
                .iter()
                .map(|(node, _)| node)
                .collect();
            for node in nodes {
                if !self.placement.now.available(self.facts, node) {
                    continue;
                }
                let Some(score) = self
                    .promotion_score(clone, rsc, node)
                    .filter(|score| *score > Score::ZERO)
                else {
                    continue;
                };
                if let Some(entry) = self.placement.allowed[rsc].get_mut(node) {
                    entry.score += score;
                }
                self.record_contribution(
                    rsc,
                    Some(node),
                    score,
                    &Cause::Implied("promotion score of the agent"),
                );
                let now = &mut self.placement.now.rscs[rsc];
                now.priority = now.priority.max(score);
            }
        }
    }

    /// Returns an instance's promotion score on a node; `None` means the default, 0.
    /// rules/placement §14.1
    fn promotion_score(&self, clone: RscIdx, rsc: RscIdx, node: NodeIdx) -> Option<Score> {
        if let ResourceKind::Group(_) = self.facts.rscs[rsc].kind {
            let members = &self.facts.rscs[rsc].children;
            let scores: Vec<Score> = members
                .iter()
                .filter_map(|member| self.promotion_score(clone, *member, node))
                .collect();
            let sum: i64 = scores.iter().map(|score| i64::from(score.value())).sum();
            return (!scores.is_empty()).then(|| Score::new(sum));
        }
        if self.placement.allowed[rsc]
            .score(node)
            .is_none_or(|score| score < Score::ZERO)
        {
            return None;
        }
        let fact = &self.facts.rscs[rsc];
        let on = self.attribute_node(rsc, node)?;
        let attribute = |name: &str| self.promotion_scores.get(name, on);
        let name = fact.history_id.as_ref().unwrap_or(&fact.id);
        // Most instances have no score on most nodes, so look up the score first and only then
        // check whether it applies.
        let text = attribute(name.as_str()).or_else(|| {
            if fact.flags.unique {
                None
            } else {
                attribute(fact.xml_id.as_str())
            }
        })?;
        let applies = self.promotion_score_applies(clone, rsc, node);
        applies.then(|| Score::parse(text).unwrap_or(Score::ZERO))
    }

    /// Returns the node whose attributes apply to the resource. This is `node` itself, unless
    /// `node` is a guest node and the resource has `container-attribute-target=host`. Then it is
    /// the guest node's host.
    fn attribute_node(&self, rsc: RscIdx, node: NodeIdx) -> Option<NodeIdx> {
        let on_host = || {
            let meta = &self.facts.rscs[rsc].meta;
            let target = meta.get("container-attribute-target");
            target.is_some_and(|on| on.eq_ignore_ascii_case("host"))
        };
        if !self.facts.is_guest(node) || !on_host() {
            return Some(node);
        }
        let container = self.facts.host_container(node)?;
        if self.placement.now.rscs[rsc].unassigned {
            self.facts.rscs[container].active.first().copied()
        } else {
            self.placement.now.rscs[container].assigned
        }
    }

    fn promotion_score_applies(&self, clone: RscIdx, rsc: RscIdx, node: NodeIdx) -> bool {
        let fact = &self.facts.rscs[rsc];
        if !fact.flags.unique {
            let same_primitive: Vec<RscIdx> = self
                .placement
                .now
                .leaves(clone)
                .into_iter()
                .filter(|leaf| self.facts.rscs[*leaf].xml_id == fact.xml_id)
                .collect();
            match same_primitive
                .iter()
                .find(|leaf| self.facts.rscs[**leaf].active.contains(&node))
            {
                Some(active) if *active == rsc => return true,
                None if same_primitive
                    .iter()
                    .any(|leaf| self.facts.known[*leaf].contains(node)) =>
                {
                    return true;
                }
                _ => {}
            }
        }
        let known = &self.facts.known[rsc];
        (fact.active.is_empty() && known.is_empty())
            || known.contains(node)
            || fact.active.contains(&node)
    }

    /// Chooses the instances' roles after assignment. rules/placement §14.3 to §14.5
    pub(super) fn choose_promoted(&mut self, clone: RscIdx) {
        for (_, entry) in self.placement.allowed[clone].iter_mut() {
            entry.count = 0;
        }
        for rsc in self.placement.now.rscs[clone].children.clone() {
            self.set_promotion_priority(clone, rsc);
        }
        if !self.placement.now.rscs[clone].roles_sorted {
            self.sort_by_promotion(clone);
        }
        self.choose_roles(clone);
    }

    fn set_promotion_priority(&mut self, clone: RscIdx, rsc: RscIdx) {
        if self.placement.now.state(self.facts, rsc, false) == Role::Started {
            for at in self.facts.descend(rsc) {
                let now = &mut self.placement.now.rscs[at];
                if now.orig_role == Role::Started {
                    now.orig_role = Role::Unpromoted;
                }
            }
        }
        let Some(node) = self.placement.now.single_assigned(rsc) else {
            self.placement.now.rscs[rsc].promotion_priority = self.placement.now.rscs[rsc].priority;
            return;
        };
        let next = self.placement.now.state(self.facts, rsc, true);
        match next {
            Role::Unknown | Role::Started => {
                let score = self
                    .promotion_score(clone, rsc, node)
                    .unwrap_or(Score::new(-1));
                self.placement.now.rscs[rsc].priority = score;
            }
            Role::Stopped | Role::Unpromoted => {
                self.placement.now.rscs[rsc].priority = Score::MINUS_INFINITY
            }
            Role::Promoted => {}
        }
        let of_both = [rsc, clone]
            .into_iter()
            .flat_map(|owner| self.placement.locations[owner].clone());
        for at in of_both.collect::<Vec<_>>() {
            let location = &self.constraints.locations[at];
            if location.role != Some(RoleFilter::Promoted) {
                continue;
            }
            for (at_node, score) in &location.nodes {
                if *at_node == node {
                    let now = &mut self.placement.now.rscs[rsc];
                    now.priority += *score;
                    break;
                }
            }
        }
        for col in this_with(self.facts, &self.placement, &self.placement.now, rsc) {
            let primary = self.placement.colocations[col].primary;
            self.apply_colocation(rsc, primary, col);
        }
        let now = &mut self.placement.now.rscs[rsc];
        now.promotion_priority = if next == Role::Promoted {
            Score::INFINITY
        } else {
            now.priority
        };
    }

    /// Sorts the clone's instances by promotion priority. rules/placement §14.4
    fn sort_by_promotion(&mut self, clone: RscIdx) {
        self.placement.now.rscs[clone].roles_sorted = true;
        self.placement.now.rscs[clone].merging = true;
        let instances = self.placement.now.rscs[clone].children.clone();
        for rsc in &instances {
            let score = self.placement.now.rscs[*rsc].promotion_priority;
            if score < Score::ZERO {
                continue;
            }
            if let Some(node) = self.placement.now.single_assigned(*rsc)
                && let Some(entry) = self.placement.allowed[clone].get_mut(node)
            {
                entry.score += score;
            }
        }
        for col in with_this(self.facts, &self.placement, &self.placement.now, clone) {
            let colocation = self.placement.colocations[col].clone();
            if colocation.primary_role != Role::Promoted
                || !has_influence(self.facts, &self.placement, col, None)
            {
                continue;
            }
            let table = self.placement.allowed[clone].clone();
            let mode = MergeMode {
                this_with: false,
                nonneg: true,
                active: true,
            };
            let scale = scaling_factor(colocation.score);
            let merged = self.merge(
                colocation.dependent,
                clone,
                Some(MergedScores::new(table)),
                Some(col),
                scale,
                mode,
            );
            self.placement.allowed[clone] = merged.table;
        }
        for ticket in &self.constraints.tickets {
            if ticket.rsc == clone
                && ticket.role == Role::Promoted
                && (!ticket.granted || ticket.standby)
            {
                let cause = Cause::Ticket {
                    ticket: ticket.ticket.clone(),
                    constraint: ticket.id.clone(),
                };
                self.add_score_everywhere(clone, Score::MINUS_INFINITY, &cause);
            }
        }
        for rsc in &instances {
            let now = &self.placement.now.rscs[*rsc];
            let node = self.placement.now.single_assigned(*rsc);
            let score = if !now.managed
                && self.placement.now.state(self.facts, *rsc, true) == Role::Promoted
            {
                Score::INFINITY
            } else if let Some(node) = node {
                if now.promotion_priority < Score::ZERO {
                    now.promotion_priority
                } else {
                    self.placement.allowed[clone]
                        .score(node)
                        .unwrap_or(Score::ZERO)
                }
            } else {
                Score::MINUS_INFINITY
            };
            self.placement.now.rscs[*rsc].promotion_priority = score;
        }
        self.placement.now.rscs[clone].merging = false;
        let mut keyed: Vec<_> = instances
            .iter()
            .map(|rsc| {
                let first = Reverse(self.placement.now.rscs[*rsc].promotion_priority);
                let role = Reverse(self.placement.now.state(self.facts, *rsc, false));
                ((first, role), self.instance_sort_key(clone, *rsc), *rsc)
            })
            .collect();
        keyed.sort_by(|(key_a, sort_key_a, _), (key_b, sort_key_b, _)| {
            key_a
                .cmp(key_b)
                .then_with(|| sort_key_a.compare(sort_key_b))
        });
        self.placement.now.rscs[clone].children =
            keyed.into_iter().map(|(_, _, rsc)| rsc).collect();
    }

    /// Sets the next role of each instance, in promotion order. rules/placement §14.5
    fn choose_roles(&mut self, clone: RscIdx) {
        let Some(fact) = self.facts.rscs[clone].clone_facts().copied() else {
            return;
        };
        let mut promoted = 0;
        let frozen =
            !self.facts.quorate && self.facts.options.no_quorum_policy == QuorumPolicy::Freeze;
        for rsc in self.placement.now.rscs[clone].children.clone() {
            let score = self.placement.now.rscs[rsc].promotion_priority;
            let node = self.placement.now.single_assigned(rsc);
            if self.facts.context.scores {
                self.placement
                    .lines
                    .push(ScoreLine::Promotion { rsc, node, score });
            }
            let unmanaged = !self.placement.now.rscs[clone].managed;
            let has_room = promoted < fact.promoted_max || unmanaged;
            let to = if score >= Score::ZERO && has_room {
                self.can_promote(clone, rsc, fact.promoted_node_max)
            } else {
                None
            };
            let orig = self.placement.now.state(self.facts, rsc, false);
            // An unmanaged clone has no `promoted-max`, so it must not promote a managed instance.
            let to = to.filter(|_| !((frozen || unmanaged) && orig < Role::Promoted));
            match to {
                None => {
                    for at in self.facts.descend(rsc) {
                        let placed = self.placement.now.single_assigned(at).is_some();
                        self.placement.now.rscs[at].next_role = if placed {
                            Role::Unpromoted
                        } else {
                            Role::Stopped
                        };
                    }
                }
                Some(node) => {
                    if let Some(entry) = self.placement.allowed[clone].get_mut(node) {
                        entry.count += 1;
                    }
                    for at in self.facts.descend(rsc) {
                        let now = &mut self.placement.now.rscs[at];
                        if now.next_role == Role::Unknown {
                            now.next_role = Role::Promoted;
                        }
                    }
                    promoted += 1;
                }
            }
        }
    }

    fn can_promote(&self, clone: RscIdx, rsc: RscIdx, per_node: u32) -> Option<NodeIdx> {
        let now = &self.placement.now;
        if let ResourceKind::Group(_) = self.facts.rscs[rsc].kind {
            let members = &now.rscs[rsc].children;
            if !members
                .iter()
                .all(|member| self.can_promote(clone, *member, per_node).is_some())
            {
                return None;
            }
        }
        let node = now.single_assigned(rsc)?;
        let entry = self.placement.allowed[clone].get(node)?;
        if !now.rscs[rsc].managed {
            return (now.state(self.facts, rsc, false) == Role::Promoted).then_some(node);
        }
        let host_runs = !self.facts.is_guest(node)
            || self
                .facts
                .host_container(node)
                .is_some_and(|container| now.rscs[container].assigned.is_some());
        let is_eligible = now.rscs[rsc].priority >= Score::ZERO
            && now.available(self.facts, node)
            && host_runs
            && entry.count < per_node;
        is_eligible.then_some(node)
    }
}
