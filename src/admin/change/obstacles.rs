//! Checks whether an action would have the requested effect. An action only changes a setting, so maintenance, a ban, a
//! failure or a colocation can leave it without one.

use super::request::{ChangeRequest, NodeOperation, ResourceOperation};
use crate::{
    analysis::{
        explain::{ExplainContext, resource::explain_resource},
        forecast::{Forecast, simulate_until_stable},
    },
    cib::Cib,
    clock,
    policy::{Input, causes::Cause},
    terms::Role,
    xml::Element,
};

/// Maximum number of resources that a sentence names.
const MAX_NAMED: usize = 5;

/// Returns why the state after an action is not the requested one.
pub(super) fn why_ineffective(
    change: &ChangeRequest,
    predicted: &Forecast,
    quorum: Option<bool>,
) -> Option<String> {
    let context = || ExplainContext::from_cib(Cib::new(predicted.final_cib.clone()), quorum, false);
    match change {
        ChangeRequest::Batch(all) => all
            .iter()
            .find_map(|it| why_ineffective(it, predicted, quorum)),
        ChangeRequest::Resource { id, operation } => match operation {
            ResourceOperation::Move {
                node: Some(node), ..
            } => why_not_on(&context(), id, node),
            ResourceOperation::Start => why_not_started(&context(), id),
            ResourceOperation::Stop => why_still_active(&context(), Some(id), None),
            ResourceOperation::Ban {
                node: Some(node), ..
            } => why_still_active(&context(), Some(id), Some(node)),
            _ => None,
        },
        ChangeRequest::Node {
            name,
            operation: NodeOperation::Standby { .. },
        } => why_still_active(&context(), None, Some(name)),
        _ => None,
    }
}

fn why_not_started(context: &ExplainContext, id: &str) -> Option<String> {
    let (found, facts) = (context.find_resource(id)?, &context.outcome.facts);
    let parts = facts.leaves(found);
    if parts.iter().any(|it| !facts.rscs[*it].active.is_empty()) {
        return None;
    }
    let has_failed = context
        .cib
        .status()?
        .descendants()
        .filter_map(|it| it.get("name"))
        .any(|name| {
            let failed = name
                .strip_prefix("fail-count-")
                .and_then(|it| it.split(['#', ':']).next());
            parts
                .iter()
                .any(|it| Some(facts.rscs[*it].xml_id.as_str()) == failed)
        });
    let remedy = has_failed.then(|| {
        format!(" `crm resource cleanup {id}` clears its failures, so that it is tried again.")
    });
    Some(explain_resource(context, found, None).head + &remedy.unwrap_or_default())
}

/// Says what keeps running of a resource, on a node, or both.
fn why_still_active(
    context: &ExplainContext,
    id: Option<&str>,
    node: Option<&str>,
) -> Option<String> {
    let facts = &context.outcome.facts;
    let parts = match id {
        Some(id) => facts.leaves(context.find_resource(id)?),
        None => facts
            .rscs
            .indexes()
            .filter(|it| facts.rscs[*it].is_primitive())
            .collect(),
    };
    let mut active = Vec::from_iter(parts.into_iter().map(|it| &facts.rscs[it]));
    active.retain(|it| {
        it.active
            .iter()
            .any(|on| node.is_none_or(|name| facts.nodes[*on].name.as_str() == name))
    });
    let why = match active.iter().any(|it| !it.flags.managed) {
        true => "the cluster stops nothing that is in maintenance or unmanaged".to_owned(),
        false => format!("see `crm explain {}`", active.first()?.xml_id),
    };
    let mut names = Vec::from_iter(active.iter().map(|it| it.xml_id.to_string()));
    names.dedup();
    let more = names.drain(MAX_NAMED.min(names.len())..).count();
    names.extend((more > 0).then(|| format!("and {more} more")));
    let place = node.map(|it| format!(" on {it}")).unwrap_or_default();
    Some(format!(
        "{} would keep running{place}: {why}",
        names.join(", ")
    ))
}

/// Returns why the resource will not run on the node once the cluster has converged, or `None` if
/// it will. A promotable clone must also be promoted there. `cib` contains the move's constraint.
pub fn why_move_fails(cib: &Element, quorum: Option<bool>, id: &str, node: &str) -> Option<String> {
    let input = Input {
        quorum,
        ..clock::input_at(clock::wall_s())
    };
    let converged = simulate_until_stable(cib, &input).ok()?.cib;
    why_not_on(
        &ExplainContext::from_cib(Cib::new(converged), quorum, false),
        id,
        node,
    )
}

fn why_not_on(context: &ExplainContext, id: &str, node: &str) -> Option<String> {
    let (found, target) = (context.find_resource(id)?, context.find_node(node).ok()?);
    let facts = &context.outcome.facts;
    let must_promote = facts.rscs[facts.top_of(found)].flags.promotable;
    let mut parts = facts.leaves(found).into_iter().map(|it| &facts.rscs[it]);
    if parts.any(|it| it.active.contains(&target) && (!must_promote || it.role == Role::Promoted)) {
        return None;
    }
    // A ban on one member keeps the whole group away, so explain that member.
    let bans = context.outcome.causes.scores.iter();
    let mut bans = bans.filter(|it| it.node == Some(target) && it.score.is_minus_infinite());
    let top = facts.top_of(found);
    let member_ban = bans.find(|it| {
        facts.rscs[top].group().is_some()
            && facts.rscs[it.rsc].parent == Some(top)
            && !matches!(it.cause, Cause::Colocation { .. } | Cause::Implied(_))
    });
    let subject = member_ban.map_or(found, |it| it.rsc);
    Some(explain_resource(context, subject, Some(target)).head)
}
