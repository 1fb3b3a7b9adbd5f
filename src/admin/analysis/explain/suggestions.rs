//! Suggested changes. Each suggestion is applied to a copy of the CIB and evaluated by the policy
//! engine. Suggestions that do not have the desired effect are dropped.

use std::mem::discriminant;

use super::{
    ExplainContext,
    candidates::{candidate_actions, command_target_id},
    cause_text,
    planned_outcome::{self, ManagementState},
    root_cause,
    suggested_action::{LAST_RESORT, Safeguard, SuggestedAction},
    summary,
};
use crate::terms::{ExecStatus, OcfExit};
use crate::{
    access::Access,
    cib::{self, Cib, Command},
    failure::Failure,
    policy::{Input, NodeIdx, Outcome, RscIdx, emit::SummaryLine, facts::NodeKind, schedule},
    rpc::{AdminRequest, AdminResponse},
    terms::{CrmExit, Role, Score},
    xml::Element,
};

/// Maximum number of dry runs (policy engine runs) per explanation. A large cluster gets
/// `PLACEMENT_BUDGET / (resources * nodes)` runs, but at least `MIN_DRY_RUNS`.
const MAX_DRY_RUNS: usize = 100;
const MIN_DRY_RUNS: usize = 8;
const PLACEMENT_BUDGET: usize = 300_000;
/// Maximum number of alternative nodes to find a suggestion for.
const MAX_ALTERNATIVE_NODES: usize = 3;

/// Maximum number of further causes to look for once the first cause is fixed.
const MAX_HIDDEN_CAUSES: usize = 3;

/// A suggested change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct SuggestedChange {
    /// `crm` commands, in execution order.
    pub(super) commands: Vec<String>,
    /// Effect of the commands.
    pub(super) effect: String,
    /// Precondition that the operator must verify first.
    pub(super) only_if: Option<&'static str>,
    /// Explanation of the resulting state, if another obstacle remains.
    pub(super) then: Option<String>,
    /// The result that the commands are meant to achieve.
    pub(super) goal: Goal,
    pub(super) actions: Vec<SuggestedAction>,
}

impl SuggestedChange {
    /// Formats the commands for use in a sentence.
    pub(super) fn quoted_commands(&self) -> String {
        let all = self
            .commands
            .iter()
            .map(|command| format!("`crm {command}`"));
        all.collect::<Vec<_>>().join(", then ")
    }

    /// Formats the suggestion as the closing sentence of an explanation.
    pub(super) fn describe(&self) -> String {
        let verb = match self.commands.len() {
            1 => "resolves",
            _ => "resolve",
        };
        let only_if = self.only_if.map(|only_if| format!(", but {only_if}"));
        let then = self.then.as_ref().map(|then| format!(" Then {then}"));
        let (only_if, then) = (only_if.unwrap_or_default(), then.unwrap_or_default());
        let deletes_rule = |it: &SuggestedAction| {
            matches!(
                it,
                SuggestedAction::DeleteSafeguard(_, Safeguard::Condition)
            )
        };
        let first = match self.actions.iter().any(deletes_rule) {
            true => "Repair the fault that the rule detects. Otherwise, ",
            false => "",
        };
        format!(
            "{first}{} {verb} this{only_if}.{then}",
            self.quoted_commands()
        )
    }

    /// Formats the commands for pasting into a shell.
    pub(super) fn shell_commands(&self) -> String {
        let all = self.commands.iter().map(|command| format!("crm {command}"));
        all.collect::<Vec<_>>().join("; ")
    }
}

/// An in-memory copy of a CIB for dry runs.
pub(crate) struct DryRunCib(pub(crate) Cib);

impl Access for DryRunCib {
    fn cib(&mut self) -> Result<Cib, Failure> {
        Ok(self.0.clone())
    }

    fn write(&mut self, command: Command) -> Result<Option<Element>, Failure> {
        let applied = cib::apply_to_file(&self.0, &command.at(0));
        let answer = applied.answer?;
        self.0 = applied.cib;
        Ok(answer)
    }

    fn ask(&mut self, _: AdminRequest) -> Result<AdminResponse, Failure> {
        let failure = Failure::new(
            CrmExit::DISCONNECTED,
            "this is not supported on a copy of the CIB",
        );
        Err(failure.with_hint("use the running cluster"))
    }

    fn live(&self) -> bool {
        false
    }
}

/// Returns the CIB after applying the commands, or `None` if one is rejected.
pub(super) fn apply_to_copy(cib: &Cib, commands: &[SuggestedAction]) -> Option<Cib> {
    let mut copy = DryRunCib(cib.clone());
    for command in commands {
        command.apply(&mut copy).ok()?;
    }
    Some(copy.0)
}

/// Evaluates candidate fixes on copies of the CIB, up to a limited number of runs.
pub(super) struct DryRunner<'a> {
    context: &'a ExplainContext,
    remaining_runs: usize,
}

impl<'a> DryRunner<'a> {
    /// Creates the dry-run budget for one explanation.
    pub(super) fn new(context: &'a ExplainContext) -> Self {
        let facts = &context.outcome.facts;
        let placements = facts.rscs.len() * facts.nodes.len();
        let remaining_runs = PLACEMENT_BUDGET / placements.max(1);
        DryRunner {
            context,
            remaining_runs: remaining_runs.clamp(MIN_DRY_RUNS, MAX_DRY_RUNS),
        }
    }

    /// Returns the policy engine's result after these commands.
    fn outcome(&mut self, commands: &[SuggestedAction]) -> Option<Outcome> {
        self.remaining_runs = self.remaining_runs.checked_sub(1)?;
        let cib = apply_to_copy(&self.context.cib, commands)?;
        let input = Input {
            causes: false,
            ..self.context.input.clone()
        };
        Some(schedule(cib.root(), &input))
    }

    /// Like `outcome`, but records causes so that the result can be explained.
    pub(super) fn outcome_with_causes(
        &mut self,
        commands: &[SuggestedAction],
    ) -> Option<ExplainContext> {
        self.remaining_runs = self.remaining_runs.checked_sub(1)?;
        let cib = apply_to_copy(&self.context.cib, commands)?;
        Some(ExplainContext::with_input(cib, self.context.input.clone()))
    }

    /// If a primitive still has a problem after these commands, returns the problem's explanation
    /// and root cause.
    fn remaining_problem(
        &mut self,
        commands: &[SuggestedAction],
        rsc: RscIdx,
    ) -> Option<(String, Option<String>)> {
        let next = self.outcome_with_causes(commands)?;
        let id = self.context.outcome.facts.rscs[rsc].id.as_str();
        let outcome = &next.outcome;
        let rsc = outcome.facts.rsc_by_id(id)?;
        let planned = planned_outcome::planned_outcome_of(outcome, rsc);
        let active = !outcome.facts.rscs[rsc].active.is_empty();
        let has_problem = planned.blocked
            || planned.management != ManagementState::Managed
            || planned.is_missing(active);
        let why = root_cause::find_root_cause(outcome, rsc, rsc).map(|root| root.why);
        has_problem.then(|| (summary::opening_sentence(outcome, rsc), why))
    }

    /// Whether the commands achieve `goal` for the resource.
    fn achieves_goal(&mut self, commands: &[SuggestedAction], rsc: RscIdx, goal: &Goal) -> bool {
        let outcome = self.outcome(commands);
        let id = goal_id(&self.context.outcome, rsc);
        outcome.is_some_and(|outcome| goal.is_reached(&outcome, id))
    }
}

/// The result that a suggestion must achieve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Goal {
    /// The resource runs on this node.
    On(String),
    /// The resource runs on any node.
    Anywhere,
    /// The resource is managed.
    Managed,
    /// An instance is promoted.
    Promoted,
    /// The instance on this node is promoted.
    PromotedOn(String),
    /// No planned action of the resource is blocked.
    Unblocked,
    /// This node is not fenced.
    NotFenced(String),
}

/// Returns the id that identifies a primitive in a goal. Anonymous instances are interchangeable.
pub(super) fn goal_id(outcome: &Outcome, rsc: RscIdx) -> &str {
    let it = &outcome.facts.rscs[rsc];
    match it.flags.unique {
        true => it.id.as_str(),
        false => it.xml_id.as_str(),
    }
}

impl Goal {
    /// Whether the plan achieves the goal for the primitive with this [`goal_id`].
    pub(super) fn is_reached(&self, outcome: &Outcome, id: &str) -> bool {
        let facts = &outcome.facts;
        let mut own = facts
            .rscs
            .indexes()
            .filter(|rsc| goal_id(outcome, *rsc) == id);
        match self {
            Goal::On(_) | Goal::Anywhere => {}
            Goal::Managed => {
                return own.all(|rsc| {
                    planned_outcome::planned_outcome_of(outcome, rsc).management
                        == ManagementState::Managed
                });
            }
            Goal::Promoted => {
                return own.any(|rsc| {
                    let planned = planned_outcome::planned_outcome_of(outcome, rsc);
                    outcome.plan.now.rscs[rsc].next_role == Role::Promoted && !planned.blocked
                });
            }
            Goal::PromotedOn(name) => {
                return own.any(|rsc| {
                    let node = cause_text::assigned_node(outcome, rsc);
                    outcome.plan.now.rscs[rsc].next_role == Role::Promoted
                        && !planned_outcome::planned_outcome_of(outcome, rsc).blocked
                        && node.is_some_and(|node| cause_text::name(outcome, node) == name)
                });
            }
            Goal::NotFenced(name) => {
                return !outcome.summary.iter().any(|line| {
                    matches!(line, SummaryLine::Node { word, node, .. }
                        if word.starts_with("Fence")
                            && word != "Fence (on)"
                            && cause_text::name(outcome, *node) == name)
                });
            }
            Goal::Unblocked => {
                return own.all(|rsc| !planned_outcome::planned_outcome_of(outcome, rsc).blocked);
            }
        }
        // Any instance of a clone satisfies the goal.
        outcome.placed.iter().any(|(rsc, node)| {
            let Some(node) = node.filter(|_| planned_outcome::reaches_planned_node(outcome, *rsc))
            else {
                return false;
            };
            goal_id(outcome, *rsc) == id
                && match self {
                    Goal::On(goal_node) => cause_text::name(outcome, node) == goal_node,
                    _ => true,
                }
        })
    }
}

/// Returns alternative fixes. The fix for the root cause comes first. `chain` lists the resource
/// followed by its dependencies.
pub(super) fn find_fixes(
    runner: &mut DryRunner<'_>,
    chain: &[RscIdx],
    goal: &Goal,
    why: &str,
) -> Vec<SuggestedChange> {
    let outcome = &runner.context.outcome;
    let rsc = chain[0];
    if goal.is_reached(outcome, goal_id(outcome, rsc)) || outcome.facts.rscs[rsc].flags.removed {
        return Vec::new();
    }
    let node = match goal {
        Goal::On(name) | Goal::PromotedOn(name) => outcome.facts.node_by_name(name),
        _ => None,
    };
    let mut candidates = chain_candidates(runner.context, chain, node);
    // Do not suggest starting a resource whose stop is blocked.
    if *goal == Goal::Unblocked {
        candidates.retain(|action| !matches!(action, SuggestedAction::Start(_)));
    }
    // Sort the least invasive commands first. Break ties in favour of commands whose object is
    // mentioned in the cause.
    candidates.sort_by_key(|action| (action.invasiveness(), !action.is_mentioned_in(why)));
    // Any combination of milder commands is preferred to a more invasive one.
    let mut fixes: Vec<Vec<SuggestedAction>> = Vec::new();
    let mut tried = 0;
    for limit in [1, LAST_RESORT - 1, LAST_RESORT] {
        let end = candidates.partition_point(|action| action.invasiveness() <= limit);
        if !fixes.is_empty() || end == tried {
            continue;
        }
        fixes = single_fixes(runner, rsc, goal, &candidates[tried..end]);
        tried = end;
        if fixes.is_empty() {
            let allowed = candidates[..end].to_vec();
            let fix = minimal_combination(runner, rsc, goal, allowed.clone());
            fixes.extend(fix.or_else(|| fix_masked_causes(runner, rsc, goal, allowed, limit)));
        }
    }
    if fixes.is_empty() {
        return find_partial_fix(runner, rsc, goal, why, &candidates)
            .into_iter()
            .collect();
    }
    let fixes = fixes.into_iter();
    let mut found: Vec<SuggestedChange> = fixes
        .map(|commands| build_suggestion(outcome, rsc, goal, commands))
        .collect();
    // A resource that becomes managed or unblocked may still not run, so report any remaining
    // problem. Skip this after a cleanup or refresh: the resource is then probed first, and the
    // result cannot be predicted.
    let is_predictable = !found[0]
        .actions
        .iter()
        .any(SuggestedAction::discards_history);
    if is_predictable && matches!(goal, Goal::Managed | Goal::Unblocked) {
        let then = runner.remaining_problem(&found[0].actions, rsc);
        found[0].then = then.map(|(explanation, _)| explanation);
    }
    found
}

/// Returns the candidate commands for a resource and its dependencies, root cause first.
fn chain_candidates(
    context: &ExplainContext,
    chain: &[RscIdx],
    node: Option<NodeIdx>,
) -> Vec<SuggestedAction> {
    let mut candidates: Vec<SuggestedAction> = Vec::new();
    let active = &context.outcome.facts.rscs[chain[0]].active;
    let is_undo = node.is_some_and(|node| active.contains(&node));
    for member in chain.iter().rev() {
        let mut actions = candidate_actions(context, *member, node);
        // The resource in `member` may be displacing the queried resource only because it cannot
        // run anywhere else. So also consider what keeps it off the other nodes.
        if is_undo && *member != chain[0] {
            actions.extend(candidate_actions(context, *member, None));
        }
        for action in actions {
            if !candidates.contains(&action) {
                candidates.push(action);
            }
        }
    }
    candidates
}

/// Returns a single command that would prevent the planned stop of a resource on its current node.
pub(super) fn undo_stop(
    runner: &mut DryRunner<'_>,
    chain: &[RscIdx],
    node: NodeIdx,
    why: &str,
) -> Option<SuggestedChange> {
    let outcome = &runner.context.outcome;
    let goal = Goal::On(cause_text::name(outcome, node).to_owned());
    if goal.is_reached(outcome, goal_id(outcome, chain[0])) {
        return None;
    }
    let mut candidates = chain_candidates(runner.context, chain, Some(node));
    candidates.retain(|action| action.invasiveness() < LAST_RESORT);
    candidates.sort_by_key(|action| (action.invasiveness(), !action.is_mentioned_in(why)));
    let mut all = candidates.into_iter().map(|action| vec![action]);
    let commands = all.find(|commands| runner.achieves_goal(commands, chain[0], &goal))?;
    Some(build_suggestion(outcome, chain[0], &goal, commands))
}

/// Returns the change that keeps a resource as it is by making it unmanaged. `goal` is its current
/// state.
pub(super) fn hold_in_place(
    runner: &mut DryRunner<'_>,
    rsc: RscIdx,
    goal: &Goal,
) -> Option<SuggestedChange> {
    let outcome = &runner.context.outcome;
    let target = command_target_id(outcome, rsc).to_owned();
    let commands = vec![SuggestedAction::Unmanage(target)];
    // The search for milder changes may have used up the dry runs.
    runner.remaining_runs += 1;
    let holds = runner.achieves_goal(&commands, rsc, goal);
    holds.then(|| build_suggestion(outcome, rsc, goal, commands))
}

/// Returns a minimal subset of `candidates` that would cancel the planned fencing of a node.
pub(super) fn avoid_fencing(
    runner: &mut DryRunner<'_>,
    node: NodeIdx,
    candidates: Vec<SuggestedAction>,
) -> Option<SuggestedChange> {
    let outcome = &runner.context.outcome;
    let goal = Goal::NotFenced(cause_text::name(outcome, node).to_owned());
    // The dry run needs a resource, but `Goal::NotFenced` ignores it, so any resource will do.
    let rsc = outcome.facts.rscs.indexes().next()?;
    let commands = match candidates.as_slice() {
        [_] => runner
            .achieves_goal(&candidates, rsc, &goal)
            .then_some(candidates)?,
        _ => minimal_combination(runner, rsc, &goal, candidates)?,
    };
    let mut change = build_suggestion(outcome, rsc, &goal, commands);
    change.only_if = change.only_if.or(Some(
        "only if fencing has not begun and the failure is repaired",
    ));
    Some(change)
}

/// Returns the fixes that reach the goal with a single command. Once one fix is found, further
/// fixes are added only if they have the lowest invasiveness rank.
fn single_fixes(
    runner: &mut DryRunner<'_>,
    rsc: RscIdx,
    goal: &Goal,
    candidates: &[SuggestedAction],
) -> Vec<Vec<SuggestedAction>> {
    let mut fixes: Vec<Vec<SuggestedAction>> = Vec::new();
    for action in candidates {
        // Starting or managing a group or clone also applies to its members, so one command of each
        // kind is enough.
        let is_same_kind =
            |fix: &Vec<SuggestedAction>| discriminant(&fix[0]) == discriminant(action);
        let commands = vec![action.clone()];
        let is_redundant = matches!(
            action,
            SuggestedAction::Start(_)
                | SuggestedAction::EndMaintenance(_)
                | SuggestedAction::Manage(_)
        ) && fixes.iter().any(is_same_kind);
        let is_more_invasive = !fixes.is_empty() && action.invasiveness() > 0;
        if !is_redundant && !is_more_invasive && runner.achieves_goal(&commands, rsc, goal) {
            fixes.push(commands);
        }
        if fixes.len() == MAX_ALTERNATIVE_NODES {
            break;
        }
    }
    fixes
}

/// Returns a command that fixes the problem only in part: it removes the current cause, but the
/// resource then hits another obstacle that no command removes.
fn find_partial_fix(
    runner: &mut DryRunner<'_>,
    rsc: RscIdx,
    goal: &Goal,
    why: &str,
    candidates: &[SuggestedAction],
) -> Option<SuggestedChange> {
    let outcome = &runner.context.outcome;
    let named_in_cause = candidates
        .iter()
        .filter(|action| action.is_mentioned_in(why) || why.contains("it is"));
    // A change that does not reach the goal must be harmless.
    for action in named_in_cause
        .filter(|action| action.invasiveness() == 0 && !action.discards_history())
        .take(MAX_HIDDEN_CAUSES)
    {
        let commands = vec![action.clone()];
        let Some((explanation, next)) = runner.remaining_problem(&commands, rsc) else {
            continue;
        };
        if next.is_some_and(|next| next != why) {
            let mut change = build_suggestion(outcome, rsc, goal, commands);
            change.effect = format!("then {explanation}");
            change.then = Some(explanation);
            return Some(change);
        }
    }
    None
}

/// Handles causes that mask each other. Fixes the first cause on a copy of the CIB, then looks for
/// the next obstacle in that copy.
fn fix_masked_causes(
    runner: &mut DryRunner<'_>,
    rsc: RscIdx,
    goal: &Goal,
    mut actions: Vec<SuggestedAction>,
    max_invasiveness: u8,
) -> Option<Vec<SuggestedAction>> {
    let id = runner.context.outcome.facts.rscs[rsc].id.clone();
    for _ in 0..MAX_HIDDEN_CAUSES {
        let next = runner.outcome_with_causes(&actions)?;
        let rsc_then = next.outcome.facts.rsc_by_id(id.as_str())?;
        let root = match goal {
            Goal::Promoted | Goal::PromotedOn(_) => {
                root_cause::find_role_cause(&next.outcome, rsc_then)
            }
            _ => root_cause::find_root_cause(&next.outcome, rsc_then, rsc_then),
        }?;
        let before = actions.len();
        for member in root.chain.iter().rev() {
            for action in candidate_actions(&next, *member, None) {
                if action.invasiveness() <= max_invasiveness && !actions.contains(&action) {
                    actions.push(action);
                }
            }
        }
        if actions.len() == before {
            return None;
        }
        if let Some(fix) = minimal_combination(runner, rsc, goal, actions.clone()) {
            return Some(fix);
        }
    }
    None
}

/// Returns changes that would move a primitive to another node. If `only` is set, only that node is
/// considered. `chain` lists the resource followed by the resources that move with it.
pub(super) fn suggest_moves(
    runner: &mut DryRunner<'_>,
    chain: &[RscIdx],
    only: Option<NodeIdx>,
) -> Vec<SuggestedChange> {
    let rsc = chain[0];
    let outcome = &runner.context.outcome;
    let here = cause_text::assigned_node(outcome, rsc);
    let id = goal_id(outcome, rsc);
    let taken = |node: NodeIdx| {
        outcome.placed.iter().any(|(other, on)| {
            *on == Some(node)
                && goal_id(outcome, *other) == id
                && planned_outcome::reaches_planned_node(outcome, *other)
        })
    };
    let reachable = |node: &NodeIdx| {
        let node_facts = &outcome.facts.nodes[*node];
        // No command brings back an offline node, and bundle nodes run only their own resources.
        !taken(*node)
            && outcome.facts.node_kind(*node) != NodeKind::Bundle
            && only.is_none_or(|only| only == *node)
            && node_facts.online
            && !node_facts.unclean
            && !node_facts.shutdown
            && !node_facts.pending
    };
    let mut nodes: Vec<NodeIdx> = outcome
        .facts
        .node_order
        .iter()
        .copied()
        .filter(reachable)
        .collect();
    // List the resource's current nodes first, so that the first suggestion cancels a planned move.
    nodes.sort_by_key(|node| !outcome.facts.rscs[rsc].active.contains(node));
    let mut found: Vec<SuggestedChange> = Vec::new();
    for change in nodes
        .into_iter()
        .take(MAX_ALTERNATIVE_NODES)
        .filter_map(|node| suggest_move_to(runner, chain, here, node))
    {
        // The same command may apply to several nodes.
        if !found
            .iter()
            .any(|existing| existing.commands == change.commands)
        {
            found.push(change);
        }
    }
    found
}

/// Returns the smallest change that places the resource on `node`: a single command, an added
/// score, a move, or a combination.
fn suggest_move_to(
    runner: &mut DryRunner<'_>,
    chain: &[RscIdx],
    here: Option<NodeIdx>,
    node: NodeIdx,
) -> Option<SuggestedChange> {
    let rsc = chain[0];
    let outcome = &runner.context.outcome;
    let to = cause_text::name(outcome, node);
    let goal = Goal::On(to.to_owned());
    let mut candidates = chain_candidates(runner.context, chain, Some(node));
    candidates.sort_by_key(SuggestedAction::invasiveness);
    for command in candidates
        .iter()
        .filter(|it| it.invasiveness() < LAST_RESORT)
    {
        let commands = vec![command.clone()];
        if runner.achieves_goal(&commands, rsc, &goal) {
            return Some(build_suggestion(outcome, rsc, &goal, commands));
        }
    }
    if let Some(change) = suggest_location_score(runner, rsc, here, node) {
        return Some(change);
    }
    let moved = vec![SuggestedAction::Move {
        rsc: command_target_id(outcome, rsc).to_owned(),
        node: to.to_owned(),
    }];
    let commands = if runner.achieves_goal(&moved, rsc, &goal) {
        moved
    } else {
        let mut all = [candidates, moved].concat();
        all.sort_by_key(SuggestedAction::invasiveness);
        minimal_combination(runner, rsc, &goal, all)?
    };
    Some(build_suggestion(outcome, rsc, &goal, commands))
}

/// Tries all commands together, then drops the unnecessary ones.
fn minimal_combination(
    runner: &mut DryRunner<'_>,
    rsc: RscIdx,
    goal: &Goal,
    mut commands: Vec<SuggestedAction>,
) -> Option<Vec<SuggestedAction>> {
    if commands.len() < 2 || !runner.achieves_goal(&commands, rsc, goal) {
        return None;
    }
    for at in (0..commands.len()).rev() {
        let mut fewer = commands.clone();
        fewer.remove(at);
        if !fewer.is_empty() && runner.achieves_goal(&fewer, rsc, goal) {
            commands = fewer;
        }
    }
    Some(commands)
}

/// Whether one of the commands is about a resource whose agent is not installed somewhere.
fn lacks_software(outcome: &Outcome, commands: &[SuggestedAction]) -> bool {
    let facts = &outcome.facts;
    let missing = facts.failed_ops.iter().filter(|it| {
        OcfExit(it.rc) == OcfExit::NOT_INSTALLED || it.status == ExecStatus::NotInstalled.code()
    });
    let mut owners = missing.flat_map(|it| super::node_scores::self_and_ancestors(outcome, it.rsc));
    owners.any(|at| (commands.iter()).any(|it| it.is_mentioned_in(facts.rscs[at].xml_id.as_str())))
}

fn build_suggestion(
    outcome: &Outcome,
    rsc: RscIdx,
    goal: &Goal,
    commands: Vec<SuggestedAction>,
) -> SuggestedChange {
    // Name the clone, not the instance.
    let id = match outcome.facts.rscs[rsc].instance {
        Some(_) => command_target_id(outcome, rsc),
        None => cause_text::id(outcome, rsc),
    };
    let mut effect = match goal {
        Goal::On(node) => format!("{id} would run on {node}"),
        Goal::Anywhere => format!("{id} would run"),
        Goal::Managed => format!("the cluster would manage {id}"),
        Goal::Promoted => format!("{} would be promoted", command_target_id(outcome, rsc)),
        Goal::PromotedOn(node) => format!("{id} would be promoted on {node}"),
        Goal::NotFenced(node) => format!("{node} would not be fenced"),
        Goal::Unblocked => format!("the planned actions for {id} could run"),
    };
    let only_if = commands
        .iter()
        .find_map(SuggestedAction::precondition)
        .or_else(|| {
            // A copy of the CIB cannot show whether the resource would fail again.
            let may_be_active = || {
                outcome.facts.rscs.iter().any(|it| {
                    it.flags.blocked
                        && commands
                            .iter()
                            .any(|command| command.is_mentioned_in(it.xml_id.as_str()))
                })
            };
            commands
                .iter()
                .any(SuggestedAction::discards_history)
                .then(|| match goal {
                    Goal::NotFenced(_) => {
                        "only if fencing has not begun and the failure is repaired"
                    }
                    _ if lacks_software(outcome, &commands) => {
                        "only after the software and its configuration are repaired"
                    }
                    _ if may_be_active() => {
                        "only after you have repaired it and stopped what is left of it"
                    }
                    _ => "only after the cause of the failure is repaired",
                })
        });
    if let Some(only_if) = only_if {
        effect.push_str(&format!("; {only_if}"));
    }
    SuggestedChange {
        commands: commands.iter().map(SuggestedAction::to_string).collect(),
        effect,
        only_if,
        then: None,
        goal: goal.clone(),
        actions: commands,
    }
}

/// If only a score difference keeps the resource off the node, returns a location constraint with
/// the lowest score that moves it there.
fn suggest_location_score(
    runner: &mut DryRunner<'_>,
    rsc: RscIdx,
    here: Option<NodeIdx>,
    node: NodeIdx,
) -> Option<SuggestedChange> {
    let outcome = &runner.context.outcome;
    let scores = super::resource::final_scores(outcome, rsc);
    let current_score = *scores.get(&here?)?;
    let target_score = *scores.get(&node)?;
    if current_score.is_infinite() || target_score.is_infinite() {
        return None;
    }
    let target = command_target_id(outcome, rsc).to_owned();
    let to = cause_text::name(outcome, node).to_owned();
    let goal = Goal::On(to.clone());
    let command = |score: i64| {
        vec![SuggestedAction::Configure(format!(
            "location {target}-on-{to} {target} {score}: {to}"
        ))]
    };
    let difference = i64::from(current_score.value()) - i64::from(target_score.value());
    // With equal scores, placement depends on the number of resources per node.
    let enough = [difference, difference + 1]
        .into_iter()
        .filter(|score| *score > 0 && Score::new(*score) < Score::INFINITY)
        .find(|score| runner.achieves_goal(&command(*score), rsc, &goal))?;
    Some(build_suggestion(outcome, rsc, &goal, command(enough)))
}
