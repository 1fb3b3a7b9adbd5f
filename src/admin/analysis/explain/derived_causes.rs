//! Adds the causes that the policy engine acts on but does not record. They follow from the
//! constraints and the final placement.

use std::collections::{BTreeMap, BTreeSet};

use super::{cause_text, node_scores, promotion};
use crate::{
    cib::upgrade,
    policy::{
        NodeIdx, Outcome, RscIdx,
        causes::{Cause, Contribution},
        constraints::{self, Constraints, RoleFilter},
        facts::ResourceKind,
    },
    terms::{Role, Score},
    xml::Element,
};

/// Completes the score contributions of clones and bundles.
pub(super) fn add_derived_causes(outcome: &mut Outcome, root: &Element) {
    let mut all = outcome.facts.rscs.indexes();
    if !all.any(|rsc| is_replicated(outcome, rsc)) {
        return;
    }
    let constraints = constraints::read(&outcome.facts, &upgrade::to_current_syntax(root));
    add_missing_partners(outcome, &constraints);
    let mut found = promotion_locations(outcome, &constraints);
    found.extend(dependents_preferences(outcome, &constraints));
    outcome.causes.scores.extend(found);
}

fn is_replicated(outcome: &Outcome, rsc: RscIdx) -> bool {
    let kind = &outcome.facts.rscs[rsc].kind;
    matches!(kind, ResourceKind::Clone(_) | ResourceKind::Bundle(_))
}

/// Explains unplaced instances of a clone that is colocated with another clone, its partner. Adds a
/// ban for each node on which the partner has no instance. On those nodes, also drops misleading
/// colocation bans. A ban is misleading if it blames an instance of a clone that does run on the
/// node.
fn add_missing_partners(outcome: &mut Outcome, constraints: &Constraints) {
    let facts = &outcome.facts;
    let placed: BTreeMap<RscIdx, Option<NodeIdx>> = outcome.placed.iter().copied().collect();
    let node_of = |leaf: RscIdx| placed.get(&leaf).copied().flatten();
    let nodes_of = |rsc: RscIdx| -> BTreeSet<NodeIdx> {
        facts.leaves(rsc).into_iter().filter_map(node_of).collect()
    };
    let mut found: Vec<Contribution> = Vec::new();
    for colocation in constraints.colocations.iter() {
        let applies = colocation.score == Score::INFINITY
            && &*colocation.node_attribute == "#uname"
            && colocation.dependent_role != Role::Promoted
            && is_replicated(outcome, colocation.dependent)
            && is_replicated(outcome, colocation.primary);
        if !applies {
            continue;
        }
        let present = nodes_of(colocation.primary);
        let mut unplaced = facts.leaves(colocation.dependent);
        unplaced.retain(|leaf| node_of(*leaf).is_none());
        let nodes = facts.node_order.iter().copied();
        for node in nodes.filter(|node| !present.contains(node) && !facts.is_guest(*node)) {
            found.extend(unplaced.iter().map(|leaf| Contribution {
                rsc: *leaf,
                node: Some(node),
                score: Score::MINUS_INFINITY,
                cause: Cause::Colocation {
                    constraint: colocation.id.clone(),
                    with: colocation.primary,
                    apart: false,
                },
            }));
        }
    }
    let banned: BTreeSet<_> = found.iter().map(|it| (it.rsc, it.node)).collect();
    outcome
        .causes
        .scores
        .retain(|it| match (&it.cause, it.node) {
            (
                Cause::Colocation {
                    with, apart: false, ..
                },
                Some(node),
            ) if banned.contains(&(it.rsc, it.node))
                && facts.top_of(*with) != facts.top_of(it.rsc) =>
            {
                !nodes_of(facts.top_of(*with)).contains(&node)
            }
            _ => true,
        });
    outcome.causes.scores.extend(found);
}

/// Returns the node whose location constraints apply to an instance on `node`. For a bundled
/// resource, this is the container's host. For any other resource, it is `node` itself.
fn host_of(outcome: &Outcome, rsc: RscIdx, node: NodeIdx) -> NodeIdx {
    let facts = &outcome.facts;
    let container = facts
        .bundle_of(rsc)
        .and_then(|_| facts.host_container(node));
    let host = container.and_then(|it| cause_text::assigned_node(outcome, it));
    host.unwrap_or(node)
}

/// Returns the contributions of `role=Promoted` locations to promotion scores.
fn promotion_locations(outcome: &Outcome, constraints: &Constraints) -> Vec<Contribution> {
    let mut found = Vec::new();
    for location in &constraints.locations {
        let (Some(RoleFilter::Promoted), Cause::Location { constraint, .. }) =
            (location.role, &location.cause)
        else {
            continue;
        };
        for (rsc, node) in promotion::placed_instances(outcome, location.rsc) {
            let host = host_of(outcome, rsc, node);
            let score = location.nodes.iter().find(|(on, _)| *on == host);
            found.extend(score.map(|(_, score)| Contribution {
                rsc,
                node: Some(node),
                score: *score,
                cause: Cause::Location {
                    constraint: constraint.clone(),
                    rule: Some(cause_text::PROMOTED_ROLE.into()),
                },
            }));
        }
    }
    found
}

/// Returns the contributions to promotion scores of resources that must run with the promoted
/// instance: their bans, and their locations that move the promoted role.
fn dependents_preferences(outcome: &Outcome, constraints: &Constraints) -> Vec<Contribution> {
    let mut found = Vec::new();
    for colocation in constraints.colocations.iter() {
        if colocation.primary_role != Role::Promoted || colocation.score != Score::INFINITY {
            continue;
        }
        let (promoted, others): (Vec<_>, Vec<_>) =
            promotion::placed_instances(outcome, colocation.primary)
                .into_iter()
                .partition(|(rsc, _)| promotion::will_be_promoted(outcome, *rsc));
        if promoted.is_empty() || is_replicated(outcome, colocation.dependent) {
            continue;
        }
        let members = outcome
            .facts
            .leaves(outcome.facts.top_of(colocation.dependent));
        let is_demoted =
            |(rsc, _): &(RscIdx, NodeIdx)| outcome.facts.rscs[*rsc].role == Role::Promoted;
        for (rsc, node) in promoted
            .into_iter()
            .filter(|_| others.iter().any(is_demoted))
        {
            found.extend(members.iter().find_map(|with| {
                let location = node_scores::preferred_location(outcome, *with, node)?;
                Some(Contribution {
                    rsc,
                    node: Some(node),
                    score: location.score,
                    cause: Cause::PromotedWith {
                        constraint: colocation.id.clone(),
                        with: *with,
                    },
                })
            }));
        }
        for (rsc, node) in others {
            let host = host_of(outcome, rsc, node);
            let mut members = members.iter().copied();
            let banned = members.find(|it| {
                cause_text::assigned_node(outcome, *it).is_some()
                    && node_scores::own_ban(outcome, *it, host).is_some()
            });
            found.extend(banned.map(|with| Contribution {
                rsc,
                node: Some(node),
                score: Score::MINUS_INFINITY,
                cause: Cause::PromotedWith {
                    constraint: colocation.id.clone(),
                    with,
                },
            }));
        }
    }
    found
}
