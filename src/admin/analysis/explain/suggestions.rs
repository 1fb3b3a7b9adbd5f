//! Suggested changes. Each suggestion is applied to a copy of the CIB and evaluated by the policy
//! engine; those without the desired effect are dropped.

use std::mem::discriminant;

use super::{
    ExplainContext,
    candidates::{candidate_actions, command_target_id},
    cause_text,
    planned_outcome::{self, ManagementState},
    root_cause,
    suggested_action::SuggestedAction,
    summary,
};
use crate::{
    access::Access,
    cib::{self, Cib, Command},
    failure::Failure,
    policy::{Input, NodeIdx, Outcome, RscIdx, facts::NodeKind, schedule},
    rpc::{AdminRequest, AdminResponse},
    terms::{CrmExit, Role, Score},
    xml::Element,
};

/// Maximum number of dry runs (policy engine runs) per explanation. A large cluster gets
/// `PLACEMENT_BUDGET / (resources * nodes)` runs, but at least `MIN_DRY_RUNS`.
const MAX_DRY_RUNS: usize = 40;
const MIN_DRY_RUNS: usize = 8;
const PLACEMENT_BUDGET: usize = 300_000;
/// Maximum number of alternative nodes to find a suggestion for.
const MAX_ALTERNATIVE_NODES: usize = 3;

/// Maximum number of further causes to look for behind the first.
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
    deeds: Vec<SuggestedAction>,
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
        let ends = match self.commands.len() {
            1 => "resolves",
            _ => "resolve",
        };
        let only_if = self.only_if.map(|only_if| format!(", but {only_if}"));
        let then = self.then.as_ref().map(|then| format!(" Then {then}"));
        let (only_if, then) = (only_if.unwrap_or_default(), then.unwrap_or_default());
        format!("{} {ends} this{only_if}.{then}", self.quoted_commands())
    }

    /// Formats the commands for pasting into a shell.
    pub(super) fn shell_commands(&self) -> String {
        let all = self.commands.iter().map(|command| format!("crm {command}"));
        all.collect::<Vec<_>>().join("; ")
    }
}

/// An in-memory copy of a CIB for dry runs.
struct DryRunCib(Cib);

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
        Err(failure.cure("use the running cluster"))
    }

    fn live(&self) -> bool {
        false
    }
}

/// Returns the CIB after applying the commands, or `None` if one is rejected.
fn apply_to_copy(cib: &Cib, commands: &[SuggestedAction]) -> Option<Cib> {
    let mut copy = DryRunCib(cib.clone());
    for command in commands {
        command.apply(&mut copy).ok()?;
    }
    Some(copy.0)
}

/// Evaluates candidate fixes on copies of the CIB, up to a limited number of runs.
pub(super) struct DryRunner<'a> {
    asked: &'a ExplainContext,
    left: usize,
}

impl<'a> DryRunner<'a> {
    /// Creates the dry-run budget for one explanation.
    pub(super) fn new(asked: &'a ExplainContext) -> Self {
        let facts = &asked.outcome.facts;
        let places = facts.rscs.len() * facts.nodes.len();
        let left = PLACEMENT_BUDGET / places.max(1);
        DryRunner {
            asked,
            left: left.clamp(MIN_DRY_RUNS, MAX_DRY_RUNS),
        }
    }

    /// Returns the policy engine's result after these commands.
    fn outcome(&mut self, commands: &[SuggestedAction]) -> Option<Outcome> {
        self.left = self.left.checked_sub(1)?;
        let cib = apply_to_copy(&self.asked.cib, commands)?;
        let input = Input {
            causes: false,
            ..self.asked.input.clone()
        };
        Some(schedule(cib.root(), &input))
    }

    /// Like `outcome`, but records causes so that the result can be explained.
    fn outcome_with_causes(&mut self, commands: &[SuggestedAction]) -> Option<ExplainContext> {
        self.left = self.left.checked_sub(1)?;
        let cib = apply_to_copy(&self.asked.cib, commands)?;
        Some(ExplainContext::with_input(cib, self.asked.input.clone()))
    }

    /// Returns the explanation and root cause of a primitive after these commands, if it still has
    /// a problem.
    fn remaining_problem(
        &mut self,
        commands: &[SuggestedAction],
        rsc: RscIdx,
    ) -> Option<(String, Option<String>)> {
        let next = self.outcome_with_causes(commands)?;
        let id = self.asked.outcome.facts.rscs[rsc].id.as_str();
        let outcome = &next.outcome;
        let rsc = outcome.facts.rsc_by_id(id)?;
        let fate = planned_outcome::planned_outcome_of(outcome, rsc);
        let active = !outcome.facts.rscs[rsc].active.is_empty();
        let bad = fate.blocked || fate.care != ManagementState::Managed || fate.is_missing(active);
        let why = root_cause::find_root_cause(outcome, rsc, rsc).map(|root| root.why);
        bad.then(|| (summary::opening_sentence(outcome, rsc), why))
    }

    /// Whether the commands achieve `goal` for the resource.
    fn achieves_goal(&mut self, commands: &[SuggestedAction], rsc: RscIdx, goal: &Goal) -> bool {
        let outcome = self.outcome(commands);
        let id = self.asked.outcome.facts.rscs[rsc].xml_id.as_str();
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
    /// No planned action of the resource is blocked.
    Done,
}

impl Goal {
    fn is_reached(&self, outcome: &Outcome, id: &str) -> bool {
        let facts = &outcome.facts;
        let mut own = facts
            .rscs
            .indexes()
            .filter(|rsc| facts.rscs[*rsc].xml_id.as_str() == id);
        match self {
            Goal::On(_) | Goal::Anywhere => {}
            Goal::Managed => {
                return own.all(|rsc| {
                    planned_outcome::planned_outcome_of(outcome, rsc).care
                        == ManagementState::Managed
                });
            }
            Goal::Promoted => {
                return own.any(|rsc| {
                    let fate = planned_outcome::planned_outcome_of(outcome, rsc);
                    outcome.plan.now.rscs[rsc].next_role == Role::Promoted && !fate.blocked
                });
            }
            Goal::Done => {
                return own.all(|rsc| !planned_outcome::planned_outcome_of(outcome, rsc).blocked);
            }
        }
        // Any instance of a clone satisfies the goal.
        outcome.placed.iter().any(|(rsc, node)| {
            let Some(node) = node.filter(|_| planned_outcome::reaches_planned_node(outcome, *rsc))
            else {
                return false;
            };
            outcome.facts.rscs[*rsc].xml_id.as_str() == id
                && match self {
                    Goal::On(wanted) => cause_text::name(outcome, node) == wanted,
                    _ => true,
                }
        })
    }
}

/// Returns alternative fixes, starting with the one for the root cause. `chain` is the resource
/// followed by its dependencies.
pub(super) fn find_fixes(
    trials: &mut DryRunner<'_>,
    chain: &[RscIdx],
    goal: &Goal,
    why: &str,
) -> Vec<SuggestedChange> {
    let outcome = &trials.asked.outcome;
    let rsc = chain[0];
    if goal.is_reached(outcome, outcome.facts.rscs[rsc].xml_id.as_str()) {
        return Vec::new();
    }
    let mut tried: Vec<SuggestedAction> = Vec::new();
    for member in chain.iter().rev() {
        for deed in candidate_actions(trials.asked, *member, None) {
            if !tried.contains(&deed) {
                tried.push(deed);
            }
        }
    }
    // Do not suggest starting a resource whose stop is blocked.
    if *goal == Goal::Done {
        tried.retain(|deed| !matches!(deed, SuggestedAction::Start(_)));
    }
    // Least invasive first; among equally invasive commands, those for objects named in the cause
    // come first.
    tried.sort_by_key(|deed| (deed.invasiveness(), !deed.is_mentioned_in(why)));
    let mut ways: Vec<Vec<SuggestedAction>> = Vec::new();
    for deed in &tried {
        // Starting or managing a group or clone also applies to its members, so one command of each
        // kind is enough.
        let alike = |way: &Vec<SuggestedAction>| discriminant(&way[0]) == discriminant(deed);
        let commands = vec![deed.clone()];
        let again = matches!(
            deed,
            SuggestedAction::Start(_)
                | SuggestedAction::EndMaintenance(_)
                | SuggestedAction::Manage(_)
        ) && ways.iter().any(alike);
        // Skip invasive fixes once another fix works.
        let worse = !ways.is_empty() && deed.invasiveness() > 0;
        if !again && !worse && trials.achieves_goal(&commands, rsc, goal) {
            ways.push(commands);
        }
        if ways.len() == MAX_ALTERNATIVE_NODES {
            break;
        }
    }
    // Try combinations. Deleting configuration is the last resort.
    if ways.is_empty() {
        let mut light = tried.clone();
        light.retain(|deed| deed.invasiveness() < 2);
        let way = minimal_combination(trials, rsc, goal, light.clone());
        ways.extend(way.or_else(|| fix_masked_causes(trials, rsc, goal, light)));
    }
    if ways.is_empty() {
        ways.extend(minimal_combination(trials, rsc, goal, tried.clone()));
    }
    if ways.is_empty() {
        return find_partial_fix(trials, rsc, goal, why, &tried)
            .into_iter()
            .collect();
    }
    let ways = ways.into_iter();
    let mut found: Vec<SuggestedChange> = ways
        .map(|commands| build_suggestion(outcome, rsc, goal, commands, why))
        .collect();
    // A resource that is managed again does not necessarily run. After a cleanup or refresh it is
    // probed first, so the result cannot be predicted.
    let foretold = !found[0].deeds.iter().any(SuggestedAction::discards_history);
    if foretold && matches!(goal, Goal::Managed | Goal::Done) {
        let then = trials.remaining_problem(&found[0].deeds, rsc);
        found[0].then = then.map(|(told, _)| told);
    }
    found
}

/// Returns a fix that removes the current cause but exposes one that no command fixes.
fn find_partial_fix(
    trials: &mut DryRunner<'_>,
    rsc: RscIdx,
    goal: &Goal,
    why: &str,
    tried: &[SuggestedAction],
) -> Option<SuggestedChange> {
    let outcome = &trials.asked.outcome;
    let named_in_cause = tried
        .iter()
        .filter(|deed| deed.is_mentioned_in(why) || why.contains("it is"));
    for deed in named_in_cause
        .filter(|deed| deed.invasiveness() < 3)
        .take(MAX_HIDDEN_CAUSES)
    {
        let commands = vec![deed.clone()];
        let Some((told, next)) = trials.remaining_problem(&commands, rsc) else {
            continue;
        };
        if next.is_some_and(|next| next != why) {
            let mut change = build_suggestion(outcome, rsc, goal, commands, why);
            change.effect = format!("then {told}");
            change.then = Some(told);
            return Some(change);
        }
    }
    None
}

/// Handles causes that mask each other: fixes the first on a copy, then looks for the next obstacle
/// there.
fn fix_masked_causes(
    trials: &mut DryRunner<'_>,
    rsc: RscIdx,
    goal: &Goal,
    mut deeds: Vec<SuggestedAction>,
) -> Option<Vec<SuggestedAction>> {
    let id = trials.asked.outcome.facts.rscs[rsc].id.clone();
    for _ in 0..MAX_HIDDEN_CAUSES {
        let next = trials.outcome_with_causes(&deeds)?;
        let rsc_then = next.outcome.facts.rsc_by_id(id.as_str())?;
        let root = root_cause::find_root_cause(&next.outcome, rsc_then, rsc_then)?;
        let before = deeds.len();
        for member in root.chain.iter().rev() {
            for deed in candidate_actions(&next, *member, None) {
                if deed.invasiveness() < 2 && !deeds.contains(&deed) {
                    deeds.push(deed);
                }
            }
        }
        if deeds.len() == before {
            return None;
        }
        if let Some(way) = minimal_combination(trials, rsc, goal, deeds.clone()) {
            return Some(way);
        }
    }
    None
}

/// Returns changes that would move a primitive to another node, or to `only`. `chain` is the
/// resource followed by those that move with it.
pub(super) fn suggest_moves(
    trials: &mut DryRunner<'_>,
    chain: &[RscIdx],
    only: Option<NodeIdx>,
) -> Vec<SuggestedChange> {
    let rsc = chain[0];
    let outcome = &trials.asked.outcome;
    let here = cause_text::assigned_node(outcome, rsc);
    let xml_id = outcome.facts.rscs[rsc].xml_id.as_str();
    let taken = |node: NodeIdx| {
        outcome.placed.iter().any(|(other, on)| {
            *on == Some(node) && outcome.facts.rscs[*other].xml_id.as_str() == xml_id
        })
    };
    let reachable = |node: &NodeIdx| {
        let fact = &outcome.facts.nodes[*node];
        // No command brings back an offline node, and bundle nodes run only their own resources.
        !taken(*node)
            && outcome.facts.node_kind(*node) != NodeKind::Bundle
            && only.is_none_or(|only| only == *node)
            && fact.online
            && !fact.unclean
            && !fact.shutdown
            && !fact.pending
    };
    let nodes = outcome.facts.node_order.iter().copied().filter(reachable);
    let mut found: Vec<SuggestedChange> = Vec::new();
    for change in nodes
        .take(MAX_ALTERNATIVE_NODES)
        .filter_map(|node| suggest_move_to(trials, chain, here, node))
    {
        // The same command may apply to several nodes.
        if !found.iter().any(|known| known.commands == change.commands) {
            found.push(change);
        }
    }
    found
}

/// Returns the smallest change that places the resource on `node`: a single command, an added
/// score, a move, or a combination.
fn suggest_move_to(
    trials: &mut DryRunner<'_>,
    chain: &[RscIdx],
    here: Option<NodeIdx>,
    node: NodeIdx,
) -> Option<SuggestedChange> {
    let rsc = chain[0];
    let outcome = &trials.asked.outcome;
    let to = cause_text::name(outcome, node);
    let goal = Goal::On(to.to_owned());
    let mut tried: Vec<SuggestedAction> = Vec::new();
    for member in chain {
        for deed in candidate_actions(trials.asked, *member, Some(node)) {
            if !tried.contains(&deed) {
                tried.push(deed);
            }
        }
    }
    tried.sort_by_key(SuggestedAction::invasiveness);
    for command in &tried {
        let commands = vec![command.clone()];
        if trials.achieves_goal(&commands, rsc, &goal) {
            return Some(build_suggestion(outcome, rsc, &goal, commands, ""));
        }
    }
    if let Some(change) = suggest_location_score(trials, rsc, here, node) {
        return Some(change);
    }
    let moved = vec![SuggestedAction::Move {
        rsc: command_target_id(outcome, rsc).to_owned(),
        node: to.to_owned(),
    }];
    let commands = if trials.achieves_goal(&moved, rsc, &goal) {
        moved
    } else {
        let all = [tried, moved].concat();
        minimal_combination(trials, rsc, &goal, all)?
    };
    Some(build_suggestion(outcome, rsc, &goal, commands, ""))
}

/// Tries all commands together, then drops the unnecessary ones.
fn minimal_combination(
    trials: &mut DryRunner<'_>,
    rsc: RscIdx,
    goal: &Goal,
    mut commands: Vec<SuggestedAction>,
) -> Option<Vec<SuggestedAction>> {
    if commands.len() < 2 || !trials.achieves_goal(&commands, rsc, goal) {
        return None;
    }
    for at in (0..commands.len()).rev() {
        let mut fewer = commands.clone();
        fewer.remove(at);
        if !fewer.is_empty() && trials.achieves_goal(&fewer, rsc, goal) {
            commands = fewer;
        }
    }
    Some(commands)
}

fn build_suggestion(
    outcome: &Outcome,
    rsc: RscIdx,
    goal: &Goal,
    commands: Vec<SuggestedAction>,
    why: &str,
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
        Goal::Done => format!("the planned actions for {id} could run"),
    };
    let only_if = commands
        .iter()
        .find_map(SuggestedAction::precondition)
        .or_else(|| {
            // Without the agent, the resource would fail again.
            (why.contains(cause_text::NOT_INSTALLED_MARKER)
                && commands.iter().any(SuggestedAction::discards_history))
            .then_some("only after the missing software is installed")
        });
    if let Some(only_if) = only_if {
        effect.push_str(&format!("; {only_if}"));
    }
    SuggestedChange {
        commands: commands.iter().map(SuggestedAction::to_string).collect(),
        effect,
        only_if,
        then: None,
        deeds: commands,
    }
}

/// Returns a location constraint with the lowest sufficient score, if only the score difference
/// keeps the resource off the node.
fn suggest_location_score(
    trials: &mut DryRunner<'_>,
    rsc: RscIdx,
    here: Option<NodeIdx>,
    node: NodeIdx,
) -> Option<SuggestedChange> {
    let outcome = &trials.asked.outcome;
    let scores = super::resource::final_scores(outcome, rsc);
    let theirs = *scores.get(&here?)?;
    let mine = *scores.get(&node)?;
    if theirs.is_infinite() || mine.is_infinite() {
        return None;
    }
    let target = command_target_id(outcome, rsc).to_owned();
    let to = cause_text::name(outcome, node).to_owned();
    let goal = Goal::On(to.clone());
    let command = |score: i64| {
        vec![SuggestedAction::Put(format!(
            "location {target}-on-{to} {target} {score}: {to}"
        ))]
    };
    let difference = i64::from(theirs.value()) - i64::from(mine.value());
    // With equal scores, placement depends on the number of resources per node.
    let enough = [difference, difference + 1]
        .into_iter()
        .filter(|score| *score > 0 && Score::new(*score) < Score::INFINITY)
        .find(|score| trials.achieves_goal(&command(*score), rsc, &goal))?;
    Some(build_suggestion(outcome, rsc, &goal, command(enough), ""))
}
