//! Candidate fixes: one command for each removable obstacle. A candidate is suggested only after a
//! dry run confirms it.

use super::{
    ExplainContext,
    cause_text::{self, affects_only_promotion},
    node_scores,
    planned_outcome::{self, ManagementState},
    promotion,
    suggested_action::{Safeguard, SuggestedAction},
};
use crate::{
    ops::object::{self, AttributeSetKind},
    policy::{NodeIdx, Outcome, RscIdx, causes::Cause},
    terms::{Role, Score, text},
    xml::Element,
};

/// Score for a suggested `role=Promoted` location constraint. Used when the instance to promote
/// does not have to beat the score of another instance.
const DEFAULT_PROMOTION_SCORE: i64 = 100;

/// Returns the id to use in commands. Constraints apply to the whole group or clone.
pub(super) fn command_target_id(outcome: &Outcome, rsc: RscIdx) -> &str {
    let bundle = outcome.facts.bundle_of(rsc);
    let top = bundle.unwrap_or_else(|| outcome.facts.top_of(rsc));
    outcome.facts.rscs[top].xml_id.as_str()
}

/// Returns the resource that a move or ban constraint was created for. It is either a member or the
/// top-level resource.
pub(super) fn move_constraint_resource(outcome: &Outcome, rsc: RscIdx, constraint: &str) -> String {
    let lineage = node_scores::self_and_ancestors(outcome, rsc);
    let mut ids = lineage
        .iter()
        .map(|it| outcome.facts.rscs[*it].xml_id.as_str());
    let own = ids.find(|id| {
        constraint == format!("cli-prefer-{id}")
            || constraint.starts_with(&format!("cli-ban-{id}-on-"))
    });
    own.unwrap_or_else(|| command_target_id(outcome, rsc))
        .to_owned()
}

/// Returns commands that would each remove an obstacle.
pub(super) fn candidate_actions(
    context: &ExplainContext,
    rsc: RscIdx,
    node: Option<NodeIdx>,
) -> Vec<SuggestedAction> {
    let outcome = &context.outcome;
    let facts = &outcome.facts;
    // The components of a bundle are implicit and have no configuration of their own.
    let configured_id = |rsc: RscIdx| match facts.bundle_of(rsc) {
        Some(bundle) => facts.rscs[bundle].xml_id.to_string(),
        None => facts.rscs[rsc].xml_id.to_string(),
    };
    let own = configured_id(rsc);
    let mut found: Vec<SuggestedAction> = Vec::new();
    let mut add = |command: SuggestedAction| {
        if !found.contains(&command) {
            found.push(command);
        }
    };
    let mut lineage = node_scores::self_and_ancestors(outcome, rsc);
    // The obstacles of a group or clone may be recorded for its members.
    if !facts.rscs[rsc].is_primitive() {
        lineage.splice(0..0, facts.leaves(rsc));
    }
    for member in lineage.iter().rev() {
        let it = &facts.rscs[*member];
        if matches!(it.target_role, Some(Role::Stopped | Role::Unpromoted)) {
            add(SuggestedAction::Start(it.xml_id.to_string()));
        }
    }
    let cycle = super::waits::blocking_cycle(outcome, rsc).unwrap_or_default();
    for ordering in cycle.split('`').skip(1).step_by(2) {
        add(SuggestedAction::Delete(ordering.to_owned()));
    }
    if facts.options.stop_all_resources {
        add(SuggestedAction::Configure(
            "property stop-all-resources=false".to_owned(),
        ));
    }
    if facts.options.maintenance_mode {
        add(SuggestedAction::Configure(
            "property maintenance-mode=false".to_owned(),
        ));
    }
    let management = planned_outcome::planned_outcome_of(outcome, rsc).management;
    if management == ManagementState::Unmanaged {
        for member in lineage.iter().rev() {
            let meta = |name| facts.rscs[*member].meta.get(name);
            if meta("is-managed").is_some_and(|it| !text::is_true(Some(it))) {
                add(SuggestedAction::Manage(
                    facts.rscs[*member].xml_id.to_string(),
                ));
            }
            if text::is_true(meta("maintenance")) {
                add(SuggestedAction::EndMaintenance(
                    facts.rscs[*member].xml_id.to_string(),
                ));
            }
        }
        add(SuggestedAction::Manage(
            command_target_id(outcome, rsc).to_owned(),
        ));
    }
    let is_clone = facts.rscs[facts.top_of(rsc)].clone_facts().is_some();
    if facts.rscs[rsc].active.len() > 1 && !is_clone {
        let (name, value) = ("multiple-active", "stop_start".to_owned());
        let rsc = own.clone();
        add(SuggestedAction::Meta { rsc, name, value });
    }
    let failed = facts.failed_ops.iter().any(|op| op.rsc == rsc);
    if failed {
        add(SuggestedAction::CleanUp(own.clone()));
        add(SuggestedAction::Refresh(own.clone()));
    }
    promotion_actions(outcome, rsc, node)
        .into_iter()
        .for_each(&mut add);
    for constraint in &required_tickets(context, &lineage) {
        let state = facts.tickets.get(constraint.as_str());
        if !state.is_some_and(|state| state.granted) {
            add(SuggestedAction::Grant(constraint.clone()));
        }
        if state.is_some_and(|state| state.standby) {
            add(SuggestedAction::Activate(constraint.clone()));
        }
    }
    let is_usable = |node: &NodeIdx| facts.nodes[*node].available() && !facts.is_guest(*node);
    let target: Vec<NodeIdx> = match node {
        _ if facts.options.symmetric_cluster => Vec::new(),
        Some(node) => vec![node],
        None => {
            let first = facts.node_order.iter().copied().find(is_usable);
            colocation_partner_nodes(outcome, rsc)
                .into_iter()
                .chain(first)
                .collect()
        }
    };
    for target in target {
        let (rsc, to) = (command_target_id(outcome, rsc), &facts.nodes[target].name);
        add(SuggestedAction::Configure(format!(
            "location {rsc}-on-{to} {rsc} 0: {to}"
        )));
    }
    if let Some(node) = node
        && let Some(clone) = lineage.iter().find_map(|it| facts.rscs[*it].clone_facts())
        && clone.max < u32::try_from(facts.node_order.len()).unwrap_or(u32::MAX)
        && facts.nodes[node].available()
    {
        // Count every node that has an active instance, even if the instance is about to be
        // stopped. If `clone-max` were raised, those instances would take the new places first.
        let mut occupied: Vec<NodeIdx> = vec![node];
        for leaf in facts.leaves(facts.top_of(rsc)) {
            occupied.extend(&facts.rscs[leaf].active);
        }
        occupied.sort();
        occupied.dedup();
        let needed = u32::try_from(occupied.len()).unwrap_or(u32::MAX);
        let value = needed.max(clone.max + 1).to_string();
        let rsc = command_target_id(outcome, rsc).to_owned();
        let name = "clone-max";
        add(SuggestedAction::Meta { rsc, name, value });
    }
    // The resource is active on the requested node: suggest a minimal stickiness to keep it there.
    if let Some(node) = node
        && facts.rscs[rsc].active.contains(&node)
        && facts.rscs[rsc].meta.get("resource-stickiness").is_none()
    {
        let (name, value) = ("resource-stickiness", "1".to_owned());
        let rsc = command_target_id(outcome, rsc).to_owned();
        add(SuggestedAction::Meta { rsc, name, value });
    }
    let nodes: Vec<NodeIdx> = match node {
        Some(node) => vec![node],
        None => facts.node_order.clone(),
    };
    for node in nodes {
        let node_facts = &facts.nodes[node];
        if node_facts.standby && !node_facts.standby_on_fail && !node_facts.pending {
            add(SuggestedAction::Online(node_facts.name.to_string()));
        }
        if node_facts.maintenance && !facts.options.maintenance_mode {
            add(SuggestedAction::Ready(node_facts.name.to_string()));
        }
        if node_facts.online {
            restore_health_actions(context, node)
                .into_iter()
                .for_each(&mut add);
        }
    }
    let contributions = outcome.causes.scores.iter().filter(|found| {
        lineage.contains(&found.rsc)
            && found
                .node
                .is_none_or(|on| node.is_none_or(|node| on == node))
    });
    for contribution in contributions.filter(|found| found.score < Score::ZERO) {
        match &contribution.cause {
            cause if affects_only_promotion(cause) => {}
            Cause::Location { constraint, .. } if constraint.starts_with("cli-") => {
                add(SuggestedAction::Clear(move_constraint_resource(
                    outcome, rsc, constraint,
                )));
            }
            Cause::Location {
                constraint,
                rule: Some(rule),
            } if !cause_text::tested_attributes(rule).is_empty() => {
                add(SuggestedAction::DeleteSafeguard(
                    constraint.to_string(),
                    Safeguard::Condition,
                ));
            }
            Cause::Location { constraint, .. } => {
                add(SuggestedAction::Delete(constraint.to_string()))
            }
            _ if !contribution.score.is_minus_infinite() => {}
            // A second instance on a node may use the same data as the first.
            Cause::Meta {
                rsc,
                name: "clone-node-max",
            } if !facts.rscs[*rsc].flags.unique
                || facts
                    .leaves(*rsc)
                    .iter()
                    .any(|it| facts.rscs[*it].flags.blocked) => {}
            Cause::Meta { rsc, name } if matches!(*name, "clone-max" | "clone-node-max") => {
                let limits = facts.rscs[*rsc].clone_facts();
                let limit = limits.map_or(1, |it| match *name {
                    "clone-max" => it.max,
                    _ => it.node_max,
                });
                // Suggest a limit that is at least the number of currently active instances.
                let mut instances = facts.rscs[*rsc].children.clone();
                instances.retain(|it| {
                    let leaves = facts.leaves(*it);
                    leaves
                        .iter()
                        .any(|leaf| !facts.rscs[*leaf].active.is_empty())
                });
                let active_count = u32::try_from(instances.len()).unwrap_or(u32::MAX);
                add(SuggestedAction::Meta {
                    rsc: facts.rscs[*rsc].xml_id.to_string(),
                    name,
                    value: active_count.max(limit + 1).to_string(),
                });
            }
            Cause::Threshold { rsc, .. } | Cause::Failure { rsc, .. } => {
                add(SuggestedAction::CleanUp(configured_id(*rsc)));
            }
            Cause::Capacity { what, need, left } => {
                if let Some(node) = contribution.node.filter(is_usable) {
                    let node = facts.nodes[node].name.to_string();
                    let element = object::find_node_element(context.cib.root(), &node);
                    let capacity = element
                        .and_then(|it| object::get_nvpair(it, AttributeSetKind::Utilization, what));
                    let capacity = capacity.and_then(text::integer).unwrap_or(0);
                    add(SuggestedAction::Capacity {
                        node,
                        name: what.to_string(),
                        value: capacity + need - left,
                    });
                }
            }
            Cause::Colocation {
                constraint, with, ..
            } if !constraint.starts_with('#') => {
                // Moving both resources is less invasive than deleting their colocation.
                if let Some(node) = node {
                    add(SuggestedAction::Move {
                        rsc: command_target_id(outcome, *with).to_owned(),
                        node: facts.nodes[node].name.to_string(),
                    });
                }
                add(SuggestedAction::DeleteSafeguard(
                    constraint.to_string(),
                    Safeguard::Colocation,
                ));
            }
            _ => {}
        }
    }
    // Another node may score higher only because of a `cli-prefer-` constraint.
    let scores = outcome.causes.scores.iter();
    for found in scores.filter(|found| lineage.contains(&found.rsc)) {
        if let Cause::Location { constraint, .. } = &found.cause
            && constraint.starts_with("cli-prefer-")
        {
            add(SuggestedAction::Clear(move_constraint_resource(
                outcome, rsc, constraint,
            )));
        }
    }
    found
}

/// Returns the planned node of the first resource that this one is colocated with, if any.
fn colocation_partner_nodes(outcome: &Outcome, rsc: RscIdx) -> Vec<NodeIdx> {
    let all = outcome.causes.scores.iter().filter(|it| it.rsc == rsc);
    let with = all.filter_map(|it| match it.cause {
        Cause::Colocation {
            with, apart: false, ..
        } => Some(with),
        _ => None,
    });
    let leaves = with.flat_map(|with| outcome.facts.leaves(with));
    let mut found: Vec<NodeIdx> = leaves
        .filter_map(|leaf| cause_text::assigned_node(outcome, leaf))
        .collect();
    found.dedup();
    found.truncate(1);
    found
}

/// Returns commands that would get an instance promoted on the node given in `only`, or on any node
/// if `only` is `None`. Returns no commands if the plan already promotes an instance there.
fn promotion_actions(
    outcome: &Outcome,
    rsc: RscIdx,
    only: Option<NodeIdx>,
) -> Vec<SuggestedAction> {
    let facts = &outcome.facts;
    let top = facts.top_of(rsc);
    let mut instances = promotion::placed_instances(outcome, top);
    instances.retain(|(_, node)| only.is_none_or(|only| only == *node));
    if instances
        .iter()
        .any(|it| promotion::will_be_promoted(outcome, it.0))
    {
        return Vec::new();
    }
    let target = command_target_id(outcome, rsc);
    let mut found = Vec::new();
    if facts.rscs[top].flags.promotable
        && facts.rscs[top]
            .clone_facts()
            .is_some_and(|it| it.promoted_max == 0)
    {
        let (rsc, name, value) = (target.to_owned(), "promoted-max", "1".to_owned());
        found.push(SuggestedAction::Meta { rsc, name, value });
    }
    let mut overrides = Vec::new();
    for (instance, node) in instances {
        let rivals = promotion::promoted_rivals(outcome, instance);
        let mut against = promotion::constraint_contributions(outcome, instance);
        against.retain(|it| it.score < Score::ZERO);
        for (rival, _) in &rivals {
            let all = promotion::constraint_contributions(outcome, *rival).into_iter();
            against.extend(all.filter(|it| it.score > Score::ZERO));
        }
        found.extend(against.into_iter().filter_map(|it| match &it.cause {
            Cause::Location { constraint, .. } if constraint.starts_with("cli-") => Some(
                SuggestedAction::Clear(move_constraint_resource(outcome, instance, constraint)),
            ),
            Cause::Location { constraint, .. } => Some(SuggestedAction::DeleteSafeguard(
                constraint.to_string(),
                Safeguard::Promotion,
            )),
            Cause::PromotedWith { constraint, .. } if !constraint.starts_with('#') => Some(
                SuggestedAction::DeleteSafeguard(constraint.to_string(), Safeguard::Colocation),
            ),
            _ => None,
        }));
        let score_of =
            |rsc| promotion::promotion_score(outcome, rsc).map(|it| i64::from(it.value()));
        let lead = rivals
            .iter()
            .filter_map(|it| score_of(it.0))
            .min()
            .zip(score_of(instance));
        // The agent marks a copy that is out of date, and promoting that loses data.
        let own = format!("master-{}", facts.rscs[instance].xml_id);
        let own = facts.nodes[node]
            .attributes
            .get(&own)
            .and_then(|it| facts.score(it));
        if facts.rscs[instance].active.contains(&node) && own.is_none_or(|it| it.value() >= 0) {
            overrides.push(SuggestedAction::Promote {
                rsc: target.to_owned(),
                node: facts.nodes[node].name.to_string(),
                score: lead.map_or(DEFAULT_PROMOTION_SCORE, |(best, own)| {
                    (best - own + 1).max(1)
                }),
            });
        }
    }
    [found, overrides].concat()
}

/// Returns commands that restore a node's health by deleting each negative health attribute.
pub(super) fn restore_health_actions(
    context: &ExplainContext,
    node: NodeIdx,
) -> Vec<SuggestedAction> {
    let facts = &context.outcome.facts;
    let node_facts = &facts.nodes[node];
    let all = node_facts.attributes.with_prefix("#health");
    let negative = all.filter(|(_, value)| facts.score(value).is_some_and(|it| it < Score::ZERO));
    let delete_attribute = |name: &str| SuggestedAction::ClearHealthAttribute {
        node: node_facts.name.to_string(),
        name: name.to_owned(),
        transient: object::get_transient(context.cib.root(), &node_facts.id, name).is_some(),
    };
    match node_facts.health < Score::ZERO {
        true => negative.map(|(name, _)| delete_attribute(name)).collect(),
        false => Vec::new(),
    }
}

/// Returns the tickets that any resource in `lineage` depends on.
fn required_tickets(context: &ExplainContext, lineage: &[RscIdx]) -> Vec<String> {
    let facts = &context.outcome.facts;
    let own = |id: &str| {
        let mut lineage = lineage.iter();
        lineage.any(|member| facts.rscs[*member].xml_id.as_str() == id)
    };
    let constraints = context
        .cib
        .root()
        .descend(&["configuration", "constraints"]);
    let all = constraints.into_iter().flat_map(Element::children);
    let needed = all.filter(|it| it.is("rsc_ticket")).filter(|it| {
        let mut inner = it.descendants();
        it.get("rsc").is_some_and(own)
            || inner.any(|set| set.is("resource_ref") && set.id().is_some_and(own))
    });
    let mut found: Vec<String> = needed
        .filter_map(|it| it.get("ticket").map(str::to_owned))
        .collect();
    // Some constraints refer to the resource through a template or a tag.
    for it in &context.outcome.causes.scores {
        if let Cause::Ticket { ticket, .. } = &it.cause
            && lineage.contains(&it.rsc)
            && !found.iter().any(|other| **other == **ticket)
        {
            found.push(ticket.to_string());
        }
    }
    found
}
