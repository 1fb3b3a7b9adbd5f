//! Composes the explanation of a resource with any number of members: planned outcome, cause and
//! fix first, then further details.

use super::{
    ExplainContext, FencingAttempts, cause_text, load_balancer,
    node_scores::{self, NodeEvaluation},
    planned_outcome::{self, ManagementState, PlannedActionKind, PlannedOutcome},
    promotion,
    resource::final_scores,
    root_cause::{self, RootCause},
    suggested_action::SuggestedAction,
    suggestions::{self, DryRunner, Goal, SuggestedChange},
    time,
};
use crate::{
    analysis::pending_ops,
    policy::{
        NodeIdx, Outcome, RscIdx,
        facts::{Requires, ResourceKind},
    },
    terms::{Role, Score},
};

/// Maximum number of node groups or member groups to describe.
const MAX_GROUPS: usize = 4;
/// Maximum number of time-based changes to describe.
const MAX_TIMED_CHANGES: usize = 2;
/// Maximum number of ids to list; larger sets are counted.
const MAX_LISTED_IDS: usize = 3;

/// Start of the sentence that says why a planned action has no remedy.
pub(super) const NO_REMEDY_PREFIX: &str = "No command prevents this: ";

const NOTHING_FOUND_TEXT: &str =
    "None of the changes that were tried on a copy of the CIB prevents this.";

/// An explanation, in display order.
pub(super) struct ExplanationSummary {
    /// The opening sentence: planned outcome and root cause. `crm status` and the log show the same
    /// sentence.
    pub(super) sentence: String,
    /// `sentence` followed by the fix.
    pub(super) head: String,
    /// One sentence each on the dependency path, other members, other nodes and time.
    pub(super) more: Vec<String>,
    /// Suggested changes that are not in `head`.
    pub(super) changes: Vec<SuggestedChange>,
    /// All suggested changes, including the one in `head`.
    pub(super) all_changes: Vec<SuggestedChange>,
    pub(super) root: Option<RootCause>,
    pub(super) times: Vec<String>,
}

/// Members with the same outcome and cause.
struct OutcomeGroup {
    members: Vec<RscIdx>,
    severity: u8,
    root: Option<RootCause>,
}

/// Explains a resource with all its members, or a single member.
pub(super) fn build_summary(
    context: &ExplainContext,
    runner: &mut DryRunner<'_>,
    top: RscIdx,
    only: Option<NodeIdx>,
) -> ExplanationSummary {
    let outcome = &context.outcome;
    let all = relevant_primitives(outcome, top);
    let groups = group_by_outcome(outcome, top, &all);
    let Some(first) = groups.first() else {
        let head = format!("{} has no instance.", cause_text::id(outcome, top));
        return ExplanationSummary {
            sentence: head.clone(),
            head,
            more: Vec::new(),
            changes: Vec::new(),
            all_changes: Vec::new(),
            root: None,
            times: Vec::new(),
        };
    };
    let rsc = first.members[0];
    let planned = planned_outcome::planned_outcome_of(outcome, rsc);
    let mut text = describe_group(outcome, top, first, groups.len() == 1);
    let mut sentence = text.clone();
    let lost = awaited_fencing(context, rsc);
    let mut fixes = Vec::new();
    let missing = first.severity > 2 && planned.action != PlannedActionKind::Recover;
    let can_fix = lost.is_empty() && !lacks_fence_device(outcome);
    if can_fix && only.is_none() {
        fixes = fixes_for_group(outcome, runner, first);
    }
    let mut more = load_balancer::describe_load_balancers(context, top, only);
    if let Some(node) = only {
        let evaluations = evaluate_nodes(
            outcome,
            representative_instance(outcome, top, rsc),
            Some(node),
        );
        if let Some(answer) = evaluations
            .first()
            .and_then(|it| why_not_on_node(outcome, rsc, it))
        {
            more.push(std::mem::replace(&mut text, answer));
        }
    }
    let mut root = first.root.clone();
    let mut promotion = match lacks_fence_device(outcome) {
        true => None,
        false => explain_missing_promotion(outcome, runner, top, only),
    };
    // Start the explanation with the missing promotion in two cases: the user asked about a
    // specific node, or the clone has no other problem and is not just starting.
    let leading = promotion.take_if(|_| only.is_some() || first.severity == 0);
    let is_about_promotion = leading.is_some();
    if let Some(answer) = promotion {
        more.push(match fixes.is_empty() {
            true => answer.describe(),
            false => answer.sentence,
        });
    }
    if let Some(answer) = leading {
        more.insert(0, std::mem::replace(&mut text, answer.describe()));
        if only.is_none() {
            sentence = answer.sentence;
        }
        (root, fixes) = (Some(answer.root), answer.fixes);
    } else if lacks_fence_device(outcome) {
        let then = describe_obstacle_after_fencing(runner, cause_text::id(outcome, top));
        text.extend(then.map(|then| format!(" Then {then}")));
    } else if let Some(remedy) = fixes.first() {
        text.push_str(&format!(" {}", remedy.describe()));
    } else if let Some(awaited) =
        describe_awaited_nodes(outcome, first).filter(|_| lost.is_empty() && missing)
    {
        text.push_str(&format!(" {awaited}"));
    }
    more.extend(super::agent_output::describe_recent_failures(
        context, top, &text,
    ));
    let awaited = pending_ops::awaited_operations(&context.cib, outcome);
    if let Some(pending) = awaited.get(outcome.facts.rscs[rsc].xml_id.as_str())
        && planned.action != PlannedActionKind::Nothing
        && outcome.facts.rscs[rsc].pending.is_none()
        && !text.contains(pending)
    {
        more.push(format!("Waiting for {pending}."));
    }
    if let Some(root) = root.as_ref().filter(|root| !root.path.is_empty()) {
        more.push(format!("Dependency chain: {}.", root.path.join(", then ")));
    }
    for group in groups.iter().skip(1).take(MAX_GROUPS) {
        let text = describe_group(outcome, top, group, false);
        // Do not repeat the cause.
        let known_cause = first.root.as_ref().map(|root| format!(": {}.", root.why));
        let same = known_cause.and_then(|why| text.strip_suffix(&why).map(str::to_owned));
        if let Some(same) = same {
            more.push(format!("{same}, for the same reason."));
            continue;
        }
        let own = match can_fix && only.is_none() {
            true => fixes_for_group(outcome, runner, group),
            false => Vec::new(),
        };
        more.push(match own.first() {
            Some(remedy) => format!("{text} {}", remedy.describe()),
            None => text,
        });
    }
    // A bundled resource cannot run elsewhere.
    let in_bundle = outcome.facts.bundle_of(rsc).is_some();
    if !missing && only.is_none() && !in_bundle {
        let other = representative_instance(outcome, top, rsc);
        more.extend(
            explain_promotion(outcome, rsc).filter(|_| all.len() == 1 && !is_about_promotion),
        );
        let why = first.root.as_ref().map_or("", |root| &root.why);
        more.extend(why_not_other_nodes(outcome, other, why));
    }
    for attempts in &lost {
        more.push(match attempts.describe() {
            Some(text) => text,
            None => format!("{} is not fenced yet.", attempts.node),
        });
    }
    let own = vec![rsc];
    let chain = first.root.as_ref().map_or(&own, |root| &root.chain);
    let times = time::describe_timed_changes(context, chain);
    more.extend(times.iter().take(MAX_TIMED_CHANGES).cloned());
    let mut changes: Vec<SuggestedChange> = fixes.iter().skip(1).cloned().collect();
    let moves = matches!(
        planned.action,
        PlannedActionKind::Move | PlannedActionKind::Migrate
    );
    let is_settled = is_about_promotion || !fixes.is_empty() || (in_bundle && !moves);
    if can_fix && (!missing || only.is_some()) && !is_settled {
        let other = match moves && only.is_none() {
            true => rsc,
            false => representative_instance(outcome, top, rsc),
        };
        // Suggest no moves for a clone whose instances are all placed and stay where they are.
        let is_whole = all.len() == 1 || outcome.facts.rscs[top].group().is_some();
        if other != rsc || is_whole || moves || only.is_some() {
            let chain = if other == rsc { chain } else { &[other][..] };
            fixes = suggestions::suggest_moves(runner, chain, only);
        }
        changes.clone_from(&fixes);
    }
    let stays = planned
        .from
        .map(|from| Goal::On(cause_text::name(outcome, from).to_owned()));
    let is_prevented = match planned.action {
        _ if moves => fixes.iter().any(|fix| Some(&fix.goal) == stays.as_ref()),
        PlannedActionKind::Stop | PlannedActionKind::Demote => {
            fixes.iter().any(|fix| fix.then.is_none())
        }
        _ => true,
    };
    if !is_prevented && !planned.blocked && only.is_none() {
        let goal = match planned.action {
            PlannedActionKind::Demote => Some(goal_for(outcome, rsc, &planned)),
            _ => stays,
        };
        if let Some(reason) = why_no_remedy(outcome, chain) {
            more.push(format!("{NO_REMEDY_PREFIX}{reason}."));
        } else if let Some(hold) = goal.and_then(|it| suggestions::hold_in_place(runner, rsc, &it))
        {
            changes.push(hold.clone());
            fixes.push(hold);
        } else {
            more.push(NOTHING_FOUND_TEXT.to_owned());
        }
    }
    ExplanationSummary {
        sentence,
        head: text,
        more,
        changes,
        all_changes: fixes,
        root,
        times,
    }
}

/// Returns fixes for the members' problem, if they have one.
fn fixes_for_group(
    outcome: &Outcome,
    runner: &mut DryRunner<'_>,
    group: &OutcomeGroup,
) -> Vec<SuggestedChange> {
    let rsc = group.members[0];
    let planned = planned_outcome::planned_outcome_of(outcome, rsc);
    let missing = group.severity > 2 && planned.action != PlannedActionKind::Recover;
    if !missing && planned.action != PlannedActionKind::Demote {
        return Vec::new();
    }
    let own = vec![rsc];
    let chain = group.root.as_ref().map_or(&own, |root| &root.chain);
    let why = group.root.as_ref().map_or("", |root| &root.why);
    if (group.root.as_ref()).is_some_and(|it| it.nature == root_cause::Nature::Transient) {
        return Vec::new();
    }
    let is_stop = planned.action == PlannedActionKind::Stop && !planned.blocked;
    let from = planned.from.filter(|_| is_stop);
    let undo = from.and_then(|node| suggestions::undo_stop(runner, chain, node, why));
    let mut fixes = suggestions::find_fixes(runner, chain, &goal_for(outcome, rsc, &planned), why);
    if let Some(undo) = undo {
        fixes.retain(|fix| fix.commands != undo.commands && fix.then.is_none());
        fixes.insert(0, undo);
    }
    fixes
}

fn lacks_fence_device(outcome: &Outcome) -> bool {
    outcome.facts.options.fencing_enabled && !outcome.facts.fence_device_known
}

/// Applies when a missing fence device blocks all actions. Explains the problem that the resource
/// would still have once the actions are unblocked. Simulates the unblocked state by disabling
/// fencing.
fn describe_obstacle_after_fencing(runner: &mut DryRunner<'_>, id: &str) -> Option<String> {
    let disable = SuggestedAction::Configure("property fencing-enabled=false".to_owned());
    let next = runner.outcome_with_causes(&[disable])?;
    let top = next.outcome.facts.rsc_by_id(id)?;
    let groups = group_by_outcome(&next.outcome, top, &relevant_primitives(&next.outcome, top));
    let has_problem = !lacks_fence_device(&next.outcome) && groups.first()?.severity > 3;
    has_problem.then(|| build_summary(&next, &mut DryRunner::new(&next), top, None).head)
}

/// An explanation of a missing promotion, with its fixes.
struct PromotionAnswer {
    sentence: String,
    root: RootCause,
    fixes: Vec<SuggestedChange>,
}

impl PromotionAnswer {
    /// Returns the sentence followed by the remedy.
    fn describe(&self) -> String {
        let remedy = match self.fixes.first() {
            Some(fix) if self.root.nature == root_cause::Nature::NoScore => format!(
                " This is resolved when the agent sets a promotion score. Otherwise, {}",
                fix.describe()
            ),
            Some(fix) => format!(" {}", fix.describe()),
            None => String::new(),
        };
        format!("{}{remedy}", self.sentence)
    }
}

/// Explains why the instance on the node given in `only` is not promoted. If `only` is `None`,
/// explains why no instance is promoted.
fn explain_missing_promotion(
    outcome: &Outcome,
    runner: &mut DryRunner<'_>,
    top: RscIdx,
    only: Option<NodeIdx>,
) -> Option<PromotionAnswer> {
    let (sentence, root, goal) = match only {
        None => {
            let (sentence, root) = promotion::describe_missing_promotion(outcome, top)?;
            (sentence, root, Goal::Promoted)
        }
        Some(node) => {
            let mut instances = promotion::placed_instances(outcome, top).into_iter();
            let (rsc, _) = instances.find(|(_, on)| *on == node)?;
            if promotion::will_be_promoted(outcome, rsc) {
                return None;
            }
            let root = root_cause::find_role_cause(outcome, rsc)?;
            let (id, name) = (
                cause_text::id(outcome, top),
                cause_text::name(outcome, node),
            );
            let sentence = format!("{id} is not chosen for promotion on {name}: {}.", root.why);
            (sentence, root, Goal::PromotedOn(name.to_owned()))
        }
    };
    let fixes = match root.nature == root_cause::Nature::Transient {
        true => Vec::new(),
        false => suggestions::find_fixes(runner, &root.chain, &goal, &root.why),
    };
    Some(PromotionAnswer {
        sentence,
        root,
        fixes,
    })
}

/// Says why no command prevents the planned stop, move or demotion of the first resource in `chain`.
fn why_no_remedy(outcome: &Outcome, chain: &[RscIdx]) -> Option<String> {
    let facts = &outcome.facts;
    let leaves = chain.iter().flat_map(|rsc| facts.leaves(*rsc));
    let mut active = leaves.filter(|rsc| !facts.rscs[*rsc].active.is_empty());
    let reason = active.find_map(|rsc| {
        let it = &facts.rscs[rsc];
        let of_node = it.active.iter().find_map(|node| {
            let obstacle = node_scores::node_obstacle(outcome, *node)?;
            let state = obstacle.why.strip_prefix("it ").unwrap_or("must be fenced");
            let name = cause_text::name(outcome, *node);
            obstacle.remedy.is_none().then(|| format!("{name} {state}"))
        });
        let states = [
            (it.flags.removed, "is no longer configured"),
            (it.flags.failed, "failed and must be recovered"),
            (it.active.len() > 1, "is active on several nodes"),
        ];
        let own = states.into_iter().find(|(applies, _)| *applies);
        let own = own.map(|(_, state)| format!("{} {state}", it.id));
        (of_node.or(own)).or_else(|| node_scores::why_connection_ends(outcome, rsc))
    });
    reason.or_else(|| (!facts.quorate).then(|| "there is no quorum".to_owned()))
}

/// For a problem that no `crm` command fixes, names the nodes that must rejoin. Changing
/// `no-quorum-policy` is deliberately not suggested, for two reasons. Nothing can be written
/// without quorum. And if both partitions continued, they would run every resource twice.
fn describe_awaited_nodes(outcome: &Outcome, group: &OutcomeGroup) -> Option<String> {
    let why = &group.root.as_ref()?.why;
    let facts = &outcome.facts;
    let members = facts.node_order.iter().copied();
    let members = members.filter(|node| !facts.nodes[*node].pacemaker_remote);
    if (group.root.as_ref()).is_some_and(|it| it.nature == root_cause::Nature::Transient) {
        return Some("No action is needed.".to_owned());
    }
    let start = "run `systemctl start systole` there";
    if why.contains("quorum") {
        let offline = members.filter(|node| !facts.nodes[*node].online);
        let offline: Vec<&str> = offline
            .map(|node| cause_text::name(outcome, node))
            .collect();
        return Some(match offline.is_empty() {
            true => "No member is known to be offline: `crm doctor` shows which votes are missing."
                .into(),
            false => format!(
                "This is resolved when enough of these nodes rejoin ({start}): {}.",
                offline.join(", ")
            ),
        });
    }
    let named = |node: &NodeIdx| {
        let mut words = why.split([' ', ',', ':', ';', '(', ')']);
        words.any(|word| word == cause_text::name(outcome, *node))
    };
    let unavailable = members.filter(named).filter(|node| {
        let it = &facts.nodes[*node];
        !it.online || it.shutdown
    });
    let unavailable: Vec<NodeIdx> = unavailable.collect();
    let unproven = unavailable.iter().find(|node| facts.nodes[**node].unclean);
    if let Some(lost) = unproven.map(|node| cause_text::name(outcome, *node)) {
        return Some(format!(
            "This is resolved when {lost} is proven to be off: if you are certain that it is, run \
             `crm node clearstate {lost}`."
        ));
    }
    let names: Vec<&str> = unavailable
        .iter()
        .map(|node| cause_text::name(outcome, *node))
        .collect();
    match names.as_slice() {
        [] => None,
        [one] => Some(format!("This is resolved when {one} rejoins ({start}).")),
        some => Some(format!(
            "This is resolved when one of these nodes rejoins ({start}): {}.",
            some.join(", ")
        )),
    }
}

/// Returns the opening sentence for each group of `parts` with the same outcome, worst first.
pub(super) fn opening_sentences(outcome: &Outcome, top: RscIdx, parts: &[RscIdx]) -> Vec<String> {
    describe_groups(outcome, top, parts, &group_by_outcome(outcome, top, parts))
}

fn describe_groups(
    outcome: &Outcome,
    top: RscIdx,
    parts: &[RscIdx],
    groups: &[OutcomeGroup],
) -> Vec<String> {
    let whole = groups.len() == 1 && self::relevant_primitives(outcome, top).len() == parts.len();
    let group_iter = groups.iter();
    group_iter
        .map(|group| describe_group(outcome, top, group, whole))
        .collect()
}

/// Like [`opening_sentences`], without the reasons for an arbitrary choice: they are not what is wrong.
pub(super) fn problem_sentences(outcome: &Outcome, top: RscIdx, parts: &[RscIdx]) -> Vec<String> {
    let mut groups = group_by_outcome(outcome, top, parts);
    for group in &mut groups {
        group
            .root
            .take_if(|it| it.nature == root_cause::Nature::Tie);
    }
    describe_groups(outcome, top, parts, &groups)
}

/// Returns the opening sentence for a single primitive.
pub(super) fn opening_sentence(outcome: &Outcome, rsc: RscIdx) -> String {
    opening_sentences(outcome, rsc, &[rsc]).concat()
}

/// Returns the primitives relevant to the user. For a bundle these are the resources inside the
/// containers, as long as the containers are healthy.
fn relevant_primitives(outcome: &Outcome, top: RscIdx) -> Vec<RscIdx> {
    let facts = &outcome.facts;
    let mut all = facts.leaves(top);
    let severity = |rsc: &RscIdx| {
        planned_outcome::planned_outcome_of(outcome, *rsc)
            .severity(!facts.rscs[*rsc].active.is_empty())
    };
    if let ResourceKind::Bundle(bundle) = &facts.rscs[top].kind {
        let containers = bundle.replicas.iter().map(|it| it.container);
        let containers: Vec<RscIdx> = containers.collect();
        let inside: Vec<RscIdx> = bundle.replicas.iter().filter_map(|it| it.child).collect();
        if inside.is_empty() || containers.iter().any(|it| severity(it) > 0) {
            return containers;
        }
        return inside;
    }
    // Omit spare instances if other instances of the clone run or will run.
    let runs = |rsc: &RscIdx| {
        !facts.rscs[*rsc].active.is_empty() || cause_text::assigned_node(outcome, *rsc).is_some()
    };
    let used: Vec<RscIdx> = all.iter().copied().filter(|rsc| runs(rsc)).collect();
    all.retain(|rsc| {
        let same = |other: &RscIdx| facts.rscs[*other].xml_id == facts.rscs[*rsc].xml_id;
        runs(rsc) || !used.iter().any(same)
    });
    all
}

/// Groups members by outcome and cause, worst first.
fn group_by_outcome(outcome: &Outcome, top: RscIdx, parts: &[RscIdx]) -> Vec<OutcomeGroup> {
    let facts = &outcome.facts;
    let mut groups: Vec<OutcomeGroup> = Vec::new();
    let single = parts.len() == 1;
    let pending = |rsc| planned_outcome::pending_state(outcome, rsc).map(|(state, _)| state);
    for rsc in parts {
        let planned = planned_outcome::planned_outcome_of(outcome, *rsc);
        let active = !facts.rscs[*rsc].active.is_empty();
        let severity = planned.severity(active);
        let in_group = matches!(facts.rscs[top].kind, ResourceKind::Group(_));
        // Skip the root cause search for clone instances that stay or start normally, because no
        // cause is shown for them.
        let root = (single || severity > 1 || in_group)
            .then(|| root_cause::find_root_cause(outcome, top, *rsc))
            .flatten();
        let why = |root: &Option<RootCause>| root.as_ref().map(|root| root.why.clone());
        let is_same_group = |group: &&mut OutcomeGroup| {
            let other = planned_outcome::planned_outcome_of(outcome, group.members[0]);
            (other.action, other.blocked, other.management)
                == (planned.action, planned.blocked, planned.management)
                && facts.rscs[group.members[0]].active.is_empty() != active
                && pending(group.members[0]) == pending(*rsc)
                && (why(&group.root) == why(&root) || severity <= 2)
        };
        match groups.iter_mut().find(is_same_group) {
            Some(group) => group.members.push(*rsc),
            None => groups.push(OutcomeGroup {
                members: vec![*rsc],
                severity,
                root,
            }),
        }
    }
    // Report a demotion before the promotion that replaces it.
    groups.sort_by_key(|group| {
        let demoted = planned_outcome::planned_outcome_of(outcome, group.members[0]).action
            == PlannedActionKind::Demote;
        let is_pending = pending(group.members[0]).is_some();
        let severity = group.severity.max(u8::from(is_pending));
        std::cmp::Reverse((severity, demoted, is_pending))
    });
    groups
}

/// Describes the state, planned outcome and cause of a group of members.
fn describe_group(outcome: &Outcome, top: RscIdx, group: &OutcomeGroup, whole: bool) -> String {
    let ids: Vec<&str> = group
        .members
        .iter()
        .map(|rsc| cause_text::id(outcome, *rsc))
        .collect();
    let all = cause_text::id(outcome, top);
    let (subject, is_plural) = match ids.as_slice() {
        _ if whole => (all.to_owned(), false),
        [one] => ((*one).to_owned(), false),
        ids if ids.len() <= MAX_LISTED_IDS => (cause_text::join_with_and(ids), true),
        ids => {
            let what = match outcome.facts.rscs[top].kind {
                ResourceKind::Clone(_) => "instances",
                ResourceKind::Group(_) => "members",
                _ => "parts",
            };
            (format!("{} {what} of {all}", ids.len()), true)
        }
    };
    if lacks_fence_device(outcome) {
        let runs = planned_outcome::describe_outcome(outcome, &subject, &group.members, is_plural);
        let runs = runs.split(", and ").next().unwrap_or(&runs).to_owned();
        return runs
            + ", and the cluster takes no action at all: fencing is on, but there is no fence \
                 device (`crm configure primitive ID stonith:AGENT ...` adds one; `crm configure \
                 property stonith-enabled=false` disables fencing, if no data is shared).";
    }
    let mut text = planned_outcome::describe_outcome(outcome, &subject, &group.members, is_plural);
    if let Some(root) = &group.root {
        // Avoid repeating the subject's name.
        let own = root.why.strip_prefix(&format!("{subject} "));
        let own = own.filter(|_| !is_plural).map(|why| format!("it {why}"));
        text.push_str(&format!(": {}", own.as_ref().unwrap_or(&root.why)));
    }
    text + "."
}

/// Returns the goal that a fix must achieve.
fn goal_for(outcome: &Outcome, rsc: RscIdx, planned: &PlannedOutcome) -> Goal {
    let active = !outcome.facts.rscs[rsc].active.is_empty();
    match planned.action {
        _ if planned.management != ManagementState::Managed => Goal::Managed,
        PlannedActionKind::Demote => match planned.from {
            Some(from) => Goal::PromotedOn(cause_text::name(outcome, from).to_owned()),
            None => Goal::Promoted,
        },
        _ if planned.is_missing(active)
            && !(planned.blocked && planned.action == PlannedActionKind::Stop) =>
        {
            // If other instances of the clone run, `Goal::Anywhere` is already met. In that case,
            // require the resource to run on this instance's node.
            let own = planned.from.or(planned.to);
            match own.filter(|_| !planned_node_names(outcome, rsc).is_empty()) {
                Some(own) => Goal::On(cause_text::name(outcome, own).to_owned()),
                None => Goal::Anywhere,
            }
        }
        _ => Goal::Unblocked,
    }
}

/// Picks the instance that is used to explain why a clone does not run on more nodes. Prefers an
/// unplaced instance.
fn representative_instance(outcome: &Outcome, top: RscIdx, rsc: RscIdx) -> RscIdx {
    let facts = &outcome.facts;
    let mut all = facts.leaves(top).into_iter();
    let free = all.find(|other| {
        facts.rscs[*other].xml_id == facts.rscs[rsc].xml_id
            && facts.rscs[*other].active.is_empty()
            && cause_text::assigned_node(outcome, *other).is_none()
    });
    free.unwrap_or(rsc)
}

fn evaluate_nodes(outcome: &Outcome, rsc: RscIdx, only: Option<NodeIdx>) -> Vec<NodeEvaluation> {
    let scores = final_scores(outcome, rsc);
    let all = outcome.facts.node_order.iter().copied();
    all.filter(|node| only.map_or(!outcome.facts.is_guest(*node), |only| only == *node))
        .map(|node| node_scores::evaluate_node(outcome, rsc, node, scores.get(&node).copied()))
        .collect()
}

/// Returns the names of the nodes on which the resource or another instance of it will run.
fn planned_node_names(outcome: &Outcome, rsc: RscIdx) -> Vec<&str> {
    let facts = &outcome.facts;
    let same = outcome.placed.iter().filter(|(other, _)| {
        facts.rscs[*other].xml_id == facts.rscs[rsc].xml_id
            && planned_outcome::reaches_planned_node(outcome, *other)
    });
    same.filter_map(|(_, node)| *node)
        .map(|node| cause_text::name(outcome, node))
        .collect()
}

/// Explains why the resource does not run on the queried node. Returns `None` if the resource will
/// run there.
fn why_not_on_node(outcome: &Outcome, rsc: RscIdx, node: &NodeEvaluation) -> Option<String> {
    let taken = planned_node_names(outcome, rsc);
    if taken.contains(&node.name.as_str()) {
        return None;
    }
    let best = taken.first().copied();
    let (id, name) = (cause_text::id(outcome, rsc), &node.name);
    Some(match why_node_rejected(outcome, rsc, node, best) {
        (true, why) => format!("{name} may not run {id}: {why}."),
        // Scores do not matter for a resource that will run nowhere.
        (false, _) if taken.is_empty() => return None,
        (false, why) => format!("{id} is not placed on {name}: {why}."),
    })
}

/// Returns whether a node is ruled out entirely, together with the reason why the node was not
/// chosen.
fn why_node_rejected(
    outcome: &Outcome,
    rsc: RscIdx,
    node: &NodeEvaluation,
    best: Option<&str>,
) -> (bool, String) {
    match (&node.obstacle, node.score) {
        (Some((why, remedy)), _) => {
            let remedy = remedy
                .as_ref()
                .map(|it| format!(" (`crm {it}` resolves this)"));
            (true, format!("{why}{}", remedy.unwrap_or_default()))
        }
        (None, None) => (
            true,
            "no constraint allows it there (symmetric-cluster=false, or resource-discovery)"
                .to_owned(),
        ),
        (None, Some(score)) if score.is_minus_infinite() => (true, format!("its score is {score}")),
        (None, Some(score)) => {
            let scores = final_scores(outcome, rsc);
            let best = best.and_then(|name| outcome.facts.node_by_name(name));
            let best_score: Option<Score> = best.and_then(|node| scores.get(&node).copied());
            let than = if best_score == Some(score) {
                "the same"
            } else {
                "a lower"
            };
            (false, format!("{than} score, {score}"))
        }
    }
}

/// Explains why other nodes were not chosen, grouped by reason.
fn why_not_other_nodes(outcome: &Outcome, rsc: RscIdx, known_cause: &str) -> Vec<String> {
    let taken = planned_node_names(outcome, rsc);
    let active = outcome.facts.rscs[rsc].active.iter();
    let left: Vec<&str> = active
        .map(|node| cause_text::name(outcome, *node))
        .collect();
    let mut groups: Vec<(bool, String, Vec<String>)> = Vec::new();
    for node in evaluate_nodes(outcome, rsc, None) {
        // Skip the chosen nodes. Also skip the nodes that the resource leaves, if the reason for
        // leaving was already given.
        if taken.contains(&node.name.as_str())
            || (!known_cause.is_empty() && left.contains(&node.name.as_str()))
        {
            continue;
        }
        let (is_excluded, why) = why_node_rejected(outcome, rsc, &node, taken.first().copied());
        if !known_cause.is_empty() && why.starts_with(known_cause) {
            continue;
        }
        match groups.iter_mut().find(|it| it.1 == why) {
            Some((.., names)) => names.push(node.name),
            None => groups.push((is_excluded, why, vec![node.name])),
        }
    }
    let mut sentences: Vec<String> = groups
        .iter()
        .take(MAX_GROUPS)
        .map(|(is_excluded, why, names)| {
            let not = if *is_excluded { "Not on " } else { "" };
            format!("{not}{}: {why}.", names.join(", "))
        })
        .collect();
    let left: usize = groups.iter().skip(MAX_GROUPS).map(|it| it.2.len()).sum();
    if left > 0 {
        sentences.push(format!("Use --scores to see {left} more nodes."));
    }
    sentences
}

/// Explains why an instance of a promotable clone is or is not promoted.
fn explain_promotion(outcome: &Outcome, rsc: RscIdx) -> Option<String> {
    cause_text::assigned_node(outcome, rsc)?;
    let why = promotion::describe_promotion_scores(outcome, rsc)?;
    let not = match outcome.plan.now.rscs[rsc].next_role {
        Role::Promoted => "",
        _ => "not ",
    };
    Some(format!("It is {not}chosen for promotion: {why}."))
}

/// Returns the lost nodes that must be fenced before the resource can start. Until they are fenced,
/// changing constraints has no effect.
fn awaited_fencing(context: &ExplainContext, rsc: RscIdx) -> Vec<&FencingAttempts> {
    let facts = &context.outcome.facts;
    let it = &facts.rscs[rsc];
    let placed = cause_text::assigned_node(&context.outcome, rsc);
    let stays = placed.is_none_or(|node| it.active.contains(&node));
    let was_there = |attempts: &&FencingAttempts| {
        let mut active = it.active.iter();
        active.any(|node| facts.nodes[*node].name.as_str() == attempts.node)
    };
    let all = context.fencing_attempts.iter();
    if it.active.is_empty() && !stays && it.requires >= Requires::Fencing {
        return all.collect();
    }
    all.filter(was_there).collect()
}
