//! Checks whether a move would bring the resource to the requested node. A move only adds a
//! preference, so a ban, a failure or a colocation can leave it without effect.

use crate::{
    analysis::{
        explain::{ExplainContext, resource::explain_resource},
        forecast::simulate_until_stable,
    },
    cib::Cib,
    clock,
    policy::{Input, causes::Cause},
    terms::Role,
    xml::Element,
};

/// Returns why the resource will not run on the node once the cluster has converged, or `None` if
/// it will. A promotable clone must also be promoted there. `cib` contains the move's constraint.
pub fn why_move_fails(cib: &Element, quorum: Option<bool>, id: &str, node: &str) -> Option<String> {
    let input = Input {
        quorum,
        ..clock::input_at(clock::wall_s())
    };
    let converged = simulate_until_stable(cib, &input).ok()?.cib;
    let context = ExplainContext::from_cib(Cib::new(converged), quorum, false);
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
    Some(explain_resource(&context, subject, Some(target)).head)
}
