//! Explains which instances of a promotable clone are promoted, and why the others are not.

use super::{
    cause_text::{self, affects_only_promotion},
    node_scores,
    planned_outcome::{self, ManagementState},
    root_cause::{self, Nature, RootCause, RootCauseSearch},
};
use crate::{
    policy::{
        NodeIdx, Outcome, RscIdx,
        causes::{Cause, Contribution, ScoreLine},
        facts::QuorumPolicy,
    },
    terms::{Role, Score},
};

/// That of an instance whose agent has set none.
const DEFAULT_SCORE: i64 = -1;

/// Whether the instance is promoted once the transition is complete.
pub(super) fn will_be_promoted(outcome: &Outcome, rsc: RscIdx) -> bool {
    outcome.plan.now.rscs[rsc].next_role == Role::Promoted
}

/// Returns the placed primitives of promotable instances in or below `rsc`, with their nodes.
pub(super) fn placed_instances(outcome: &Outcome, rsc: RscIdx) -> Vec<(RscIdx, NodeIdx)> {
    let facts = &outcome.facts;
    let leaves = match facts.rscs[rsc].bundle() {
        Some(bundle) => bundle.replicas.iter().filter_map(|it| it.child).collect(),
        None => facts.leaves(rsc),
    };
    let leaves = leaves.into_iter();
    leaves
        .filter(|leaf| facts.rscs[facts.top_of(*leaf)].flags.promotable)
        .filter_map(|leaf| Some((leaf, cause_text::assigned_node(outcome, leaf)?)))
        .collect()
}

/// Returns a sentence saying that no instance will be promoted, and the cause. Returns `None`
/// unless `rsc` belongs to a promotable clone that has placed instances, none of which will be
/// promoted.
pub(super) fn describe_missing_promotion(
    outcome: &Outcome,
    rsc: RscIdx,
) -> Option<(String, RootCause)> {
    let facts = &outcome.facts;
    let clone = facts.top_of(placed_instances(outcome, rsc).first()?.0);
    let instances = placed_instances(outcome, clone);
    if instances.iter().any(|it| will_be_promoted(outcome, it.0)) {
        return None;
    }
    let id = cause_text::display_name(outcome, clone);
    let mut root = RootCause {
        why: String::new(),
        nature: Nature::default(),
        path: Vec::new(),
        chain: Vec::new(),
    };
    let mut groups: Vec<(String, Vec<&str>)> = Vec::new();
    for (instance, node) in &instances {
        let Some(mut found) = root_cause::find_role_cause(outcome, *instance) else {
            continue;
        };
        let is_own = found.chain == [*instance];
        if found.nature == Nature::NoScore && is_own && facts.rscs[*instance].active.is_empty() {
            (found.why, found.nature) = (root_cause::describe_pending_start(id), Nature::Transient);
        }
        root.nature = root.nature.max(found.nature);
        found.chain.retain(|it| !root.chain.contains(it));
        root.chain.append(&mut found.chain);
        if root.path.is_empty() {
            root.path = found.path;
        }
        let name = cause_text::name(outcome, *node);
        match groups.iter_mut().find(|(why, _)| *why == found.why) {
            Some((_, names)) if names.contains(&name) => {}
            Some((_, names)) => names.push(name),
            None => groups.push((found.why, vec![name])),
        }
    }
    root.why = match groups.as_slice() {
        [] => return None,
        [(why, _)] => why.clone(),
        groups => {
            let all = groups.iter();
            let all =
                all.map(|(why, names)| format!("on {}, {why}", cause_text::join_with_and(names)));
            all.collect::<Vec<_>>().join("; ")
        }
    };
    let is_promoted = |leaf: &RscIdx| facts.rscs[*leaf].role == Role::Promoted;
    let verb = match facts.leaves(clone).iter().any(is_promoted) {
        true => "will be",
        false => "is",
    };
    Some((
        format!("No instance of {id} {verb} promoted: {}.", root.why),
        root,
    ))
}

impl RootCauseSearch<'_> {
    /// Explains why an instance is or is not promoted.
    pub(super) fn why_role_changed(&mut self, rsc: RscIdx) -> Option<String> {
        let outcome = self.outcome;
        let node = cause_text::assigned_node(outcome, rsc)?;
        let promoted = will_be_promoted(outcome, rsc);
        if !promoted && let Some(why) = self.why_promotion_forbidden(rsc, node) {
            return Some(why);
        }
        let winners = match promoted {
            true => vec![(rsc, node)],
            false => promoted_rivals(outcome, rsc),
        };
        if let Some(why) = (winners.iter()).find_map(|it| why_clone_prefers(outcome, it.0, it.1)) {
            return Some(why);
        }
        // A constraint outweighs the agent's promotion score.
        let mut found = constraint_contributions(outcome, rsc);
        found.retain(|it| (it.score > Score::ZERO) == promoted);
        found.sort_by_key(|it| it.score);
        let strongest = if promoted {
            found.last()
        } else {
            found.first()
        };
        let Some(strongest) = strongest else {
            let mut rivals = promoted_rivals(outcome, rsc)
                .into_iter()
                .filter(|_| !promoted);
            let why = rivals.find_map(|(rival, node)| self.why_dependent_prefers(rival, node));
            if why.is_none()
                && !promoted
                && promotion_score(outcome, rsc) == Some(Score::new(DEFAULT_SCORE))
            {
                self.nature = Nature::NoScore;
            }
            return why.or_else(|| describe_promotion_scores(outcome, rsc));
        };
        if promoted && let Some(why) = self.why_dependent_prefers(rsc, node) {
            return Some(why);
        }
        if let Cause::PromotedWith { constraint, with } = &strongest.cause {
            if self.is_fully_stopped(*with)
                && let Some(why) = self.why_dependency_missing(*with, Some(constraint))
            {
                return Some(why);
            }
            if !promoted
                && let Some(why) = self.descend(*with, Some(constraint), |search| {
                    search.why_excluded_from(*with, node)
                })
            {
                return Some(why);
            }
        }
        Some(describe_contribution(outcome, strongest))
    }

    /// Names the location constraint of a colocated resource, if that is the strongest reason to
    /// promote this instance.
    fn why_dependent_prefers(&mut self, rsc: RscIdx, node: NodeIdx) -> Option<String> {
        let outcome = self.outcome;
        let all = constraint_contributions(outcome, rsc).into_iter();
        let strongest = all
            .max_by_key(|it| it.score)
            .filter(|it| it.score > Score::ZERO)?;
        let Cause::PromotedWith { constraint, with } = &strongest.cause else {
            return None;
        };
        let location = node_scores::preferred_location(outcome, *with, node)?;
        if !self.chain.contains(with) {
            self.chain.push(*with);
            self.record_step(*with, Some(constraint));
        }
        Some(format!(
            "{} prefers {}: {}",
            cause_text::display_name(outcome, outcome.facts.top_of(*with)),
            cause_text::name(outcome, node),
            describe_contribution(outcome, location)
        ))
    }

    /// Returns the setting, failure or ticket that rules out the promotion regardless of scores.
    fn why_promotion_forbidden(&self, rsc: RscIdx, node: NodeIdx) -> Option<String> {
        let outcome = self.outcome;
        let facts = &outcome.facts;
        let top = facts.top_of(rsc);
        let id = cause_text::display_name(outcome, top);
        match planned_outcome::planned_outcome_of(outcome, rsc).management {
            ManagementState::Blocked => return Some(self.blocked_by_failure(rsc)),
            ManagementState::Unmanaged => return Some(self.why_unmanaged(rsc)),
            ManagementState::Managed => {}
        }
        let mut lineage = node_scores::self_and_ancestors(outcome, rsc).into_iter();
        if lineage.any(|it| facts.rscs[it].target_role == Some(Role::Unpromoted)) {
            return Some(format!("{id} is kept unpromoted (target-role=Unpromoted)"));
        }
        if facts.rscs[top].clone_facts()?.promoted_max == 0 {
            return Some(format!("{id} allows no promoted instance (promoted-max=0)"));
        }
        if !facts.quorate && facts.options.no_quorum_policy != QuorumPolicy::Ignore {
            let cause = Cause::Option("no-quorum-policy");
            return Some(cause_text::describe_cause(outcome, &cause));
        }
        let mut handled = facts.handled.iter().rev();
        if let Some((.., failure)) = handled.find(|(owner, ..)| *owner == rsc) {
            return Some(cause_text::describe_cause(outcome, failure));
        }
        let mut bans = outcome.causes.score_contributions(top, node);
        let ban = bans.find(|it| it.score.is_minus_infinite())?;
        Some(cause_text::describe_cause(outcome, &ban.cause))
    }
}

/// Names the location of the whole clone, such as a move, that outweighs all promotion scores.
fn why_clone_prefers(outcome: &Outcome, rsc: RscIdx, node: NodeIdx) -> Option<String> {
    let top = outcome.facts.top_of(rsc);
    let decisive = |node| {
        let mut all = outcome.causes.score_contributions(top, node);
        all.find(|it| it.score == Score::INFINITY && matches!(it.cause, Cause::Location { .. }))
    };
    let mut instances = placed_instances(outcome, top).into_iter();
    if instances.any(|(_, other)| other != node && decisive(other).is_some()) {
        return None;
    }
    Some(format!(
        "{} prefers {}: {}",
        cause_text::display_name(outcome, top),
        cause_text::name(outcome, node),
        describe_contribution(outcome, decisive(node)?)
    ))
}

/// Returns the constraints' contributions to an instance's promotion score.
pub(super) fn constraint_contributions(outcome: &Outcome, rsc: RscIdx) -> Vec<&Contribution> {
    let all = outcome.causes.scores.iter();
    all.filter(|it| it.rsc == rsc && it.score != Score::ZERO && affects_only_promotion(&it.cause))
        .collect()
}

fn describe_contribution(outcome: &Outcome, found: &Contribution) -> String {
    let cause = cause_text::describe_cause(outcome, &found.cause);
    cause_text::describe_with_score(&cause, found.score)
}

/// Returns an instance's final promotion score. In a promotable group, the group has the score.
pub(super) fn promotion_score(outcome: &Outcome, rsc: RscIdx) -> Option<Score> {
    outcome.scores.iter().find_map(|line| match line {
        ScoreLine::Promotion { rsc: of, score, .. }
            if *of == rsc || outcome.facts.is_ancestor(*of, rsc) =>
        {
            Some(*score)
        }
        _ => None,
    })
}

/// Returns the other instances of the same primitive that will be promoted, with their nodes.
pub(super) fn promoted_rivals(outcome: &Outcome, rsc: RscIdx) -> Vec<(RscIdx, NodeIdx)> {
    let rscs = &outcome.facts.rscs;
    let mut all = placed_instances(outcome, outcome.facts.top_of(rsc));
    all.retain(|(other, _)| {
        *other != rsc
            && rscs[*other].xml_id == rscs[rsc].xml_id
            && will_be_promoted(outcome, *other)
    });
    all
}

/// Describes the promotion scores that decide which instance is promoted.
pub(super) fn describe_promotion_scores(outcome: &Outcome, rsc: RscIdx) -> Option<String> {
    let own = promotion_score(outcome, rsc)?;
    let with_sources = |rsc: RscIdx, score: Score| {
        let sources = constraint_contributions(outcome, rsc).into_iter();
        let sources: Vec<String> = sources
            .map(|it| describe_contribution(outcome, it))
            .collect();
        match sources.is_empty() {
            true => score.to_string(),
            false => format!("{score}, of which {}", sources.join(" and ")),
        }
    };
    let mut text = format!("its promotion score is {}", with_sources(rsc, own));
    if will_be_promoted(outcome, rsc) {
        return Some(text);
    }
    if own == Score::new(DEFAULT_SCORE) {
        return Some("the agent has not set a promotion score (default -1)".to_owned());
    }
    for (other, node) in promoted_rivals(outcome, rsc) {
        let score = with_sources(other, promotion_score(outcome, other)?);
        let (id, name) = (
            cause_text::id(outcome, other),
            cause_text::name(outcome, node),
        );
        text.push_str(&format!("; {id} on {name} has {score}"));
    }
    Some(text)
}
