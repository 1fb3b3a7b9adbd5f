//! Suggested changes. Each suggestion is applied to a copy of the CIB and evaluated by the policy
//! engine; those without the desired effect are dropped.

use std::mem::discriminant;

use super::{
    Asked,
    candidates::{candidates, target},
    cause_text,
    planned_outcome::{self, Care},
    root_cause,
    suggested_action::Deed,
    summary,
};
use crate::{
    access::Access,
    cib::{self, Cib, Command},
    failure::Failure,
    policy::{Input, NodeIdx, Outcome, RscIdx, facts::NodeKind, schedule},
    rpc::{AdminAnswer, AdminRequest},
    terms::{CrmExit, Role, Score},
    xml::Element,
};

/// Maximum number of policy engine runs per explanation. The limit is lower for large clusters.
const TRIALS: usize = 40;
const TRIALS_AT_LEAST: usize = 8;
const PLACES_PER_TRIAL: usize = 300_000;
/// Maximum number of alternative nodes to find a suggestion for.
const NODES: usize = 3;

/// Maximum number of further causes to look for behind the first.
const HIDDEN: usize = 3;

/// A suggested change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Change {
    /// `crm` commands, in execution order.
    pub(super) commands: Vec<String>,
    /// Effect of the commands.
    pub(super) effect: String,
    /// Precondition that the operator must verify first.
    pub(super) only_if: Option<&'static str>,
    /// Explanation of the resulting state, if another obstacle remains.
    pub(super) then: Option<String>,
    deeds: Vec<Deed>,
}

impl Change {
    /// Formats the commands for use in a sentence.
    pub(super) fn quoted(&self) -> String {
        let all = self
            .commands
            .iter()
            .map(|command| format!("`crm {command}`"));
        all.collect::<Vec<_>>().join(", then ")
    }

    /// Formats the suggestion as the closing sentence of an explanation.
    pub(super) fn told(&self) -> String {
        let ends = match self.commands.len() {
            1 => "resolves",
            _ => "resolve",
        };
        let only_if = self.only_if.map(|only_if| format!(", but {only_if}"));
        let then = self.then.as_ref().map(|then| format!(" Then {then}"));
        let (only_if, then) = (only_if.unwrap_or_default(), then.unwrap_or_default());
        format!("{} {ends} this{only_if}.{then}", self.quoted())
    }

    /// Formats the commands for pasting into a shell.
    pub(super) fn typed(&self) -> String {
        let all = self.commands.iter().map(|command| format!("crm {command}"));
        all.collect::<Vec<_>>().join("; ")
    }
}

/// An in-memory copy of a CIB for dry runs.
struct Copy(Cib);

impl Access for Copy {
    fn cib(&mut self) -> Result<Cib, Failure> {
        Ok(self.0.clone())
    }

    fn write(&mut self, command: Command) -> Result<Option<Element>, Failure> {
        let applied = cib::apply_to_file(&self.0, &command.at(0));
        let answer = applied.answer?;
        self.0 = applied.cib;
        Ok(answer)
    }

    fn ask(&mut self, _: AdminRequest) -> Result<AdminAnswer, Failure> {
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
fn after(cib: &Cib, commands: &[Deed]) -> Option<Cib> {
    let mut copy = Copy(cib.clone());
    for command in commands {
        command.carry_out(&mut copy).ok()?;
    }
    Some(copy.0)
}

/// Runs a bounded number of dry runs.
pub(super) struct Trials<'a> {
    asked: &'a Asked,
    left: usize,
}

impl<'a> Trials<'a> {
    /// Creates the dry-run budget for one explanation.
    pub(super) fn of(asked: &'a Asked) -> Self {
        let facts = &asked.outcome.facts;
        let places = facts.rscs.len() * facts.nodes.len();
        let left = PLACES_PER_TRIAL / places.max(1);
        Trials {
            asked,
            left: left.clamp(TRIALS_AT_LEAST, TRIALS),
        }
    }

    /// Returns the policy engine's result after these commands.
    fn outcome(&mut self, commands: &[Deed]) -> Option<Outcome> {
        self.left = self.left.checked_sub(1)?;
        let cib = after(&self.asked.cib, commands)?;
        let input = Input {
            causes: false,
            ..self.asked.input.clone()
        };
        Some(schedule(cib.root(), &input))
    }

    /// Like `outcome`, but records causes so that the result can be explained.
    fn explained(&mut self, commands: &[Deed]) -> Option<Asked> {
        self.left = self.left.checked_sub(1)?;
        let cib = after(&self.asked.cib, commands)?;
        Some(Asked::at(cib, self.asked.input.clone()))
    }

    /// Returns the explanation and root cause of a primitive after these commands, if it still has
    /// a problem.
    fn then(&mut self, commands: &[Deed], rsc: RscIdx) -> Option<(String, Option<String>)> {
        let next = self.explained(commands)?;
        let id = self.asked.outcome.facts.rscs[rsc].id.as_str();
        let outcome = &next.outcome;
        let rsc = outcome.facts.rsc_by_id(id)?;
        let fate = planned_outcome::of(outcome, rsc);
        let active = !outcome.facts.rscs[rsc].active.is_empty();
        let bad = fate.blocked || fate.care != Care::Managed || fate.is_missing(active);
        let why = root_cause::of(outcome, rsc, rsc).map(|root| root.why);
        bad.then(|| (summary::one(outcome, rsc), why))
    }

    /// Whether the commands achieve `goal` for the resource.
    fn leads(&mut self, commands: &[Deed], rsc: RscIdx, goal: &Goal) -> bool {
        let outcome = self.outcome(commands);
        let id = self.asked.outcome.facts.rscs[rsc].xml_id.as_str();
        outcome.is_some_and(|outcome| goal.reached(&outcome, id))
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
    fn reached(&self, outcome: &Outcome, id: &str) -> bool {
        let facts = &outcome.facts;
        let mut own = facts
            .rscs
            .indexes()
            .filter(|rsc| facts.rscs[*rsc].xml_id.as_str() == id);
        match self {
            Goal::On(_) | Goal::Anywhere => {}
            Goal::Managed => {
                return own.all(|rsc| planned_outcome::of(outcome, rsc).care == Care::Managed);
            }
            Goal::Promoted => {
                return own.any(|rsc| {
                    let fate = planned_outcome::of(outcome, rsc);
                    outcome.plan.now.rscs[rsc].next_role == Role::Promoted && !fate.blocked
                });
            }
            Goal::Done => return own.all(|rsc| !planned_outcome::of(outcome, rsc).blocked),
        }
        // Any instance of a clone satisfies the goal.
        outcome.placed.iter().any(|(rsc, node)| {
            let Some(node) = node.filter(|_| planned_outcome::arrives(outcome, *rsc)) else {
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
pub(super) fn cures(
    trials: &mut Trials<'_>,
    chain: &[RscIdx],
    goal: &Goal,
    why: &str,
) -> Vec<Change> {
    let outcome = &trials.asked.outcome;
    let rsc = chain[0];
    if goal.reached(outcome, outcome.facts.rscs[rsc].xml_id.as_str()) {
        return Vec::new();
    }
    let mut tried: Vec<Deed> = Vec::new();
    for member in chain.iter().rev() {
        for deed in candidates(trials.asked, *member, None) {
            if !tried.contains(&deed) {
                tried.push(deed);
            }
        }
    }
    // Do not suggest starting a resource whose stop is blocked.
    if *goal == Goal::Done {
        tried.retain(|deed| !matches!(deed, Deed::Start(_)));
    }
    // Least invasive first; within a class, commands for objects named in the cause first.
    tried.sort_by_key(|deed| (deed.weight(), !deed.is_in(why)));
    let mut ways: Vec<Vec<Deed>> = Vec::new();
    for deed in &tried {
        // Starting a collective also starts its members, so one such command is enough.
        let alike = |way: &Vec<Deed>| discriminant(&way[0]) == discriminant(deed);
        let commands = vec![deed.clone()];
        let again = matches!(
            deed,
            Deed::Start(_) | Deed::EndMaintenance(_) | Deed::Manage(_)
        ) && ways.iter().any(alike);
        // Skip invasive fixes once another fix works.
        let worse = !ways.is_empty() && deed.weight() > 0;
        if !again && !worse && trials.leads(&commands, rsc, goal) {
            ways.push(commands);
        }
        if ways.len() == NODES {
            break;
        }
    }
    // Try combinations. Deleting configuration is the last resort.
    if ways.is_empty() {
        let mut light = tried.clone();
        light.retain(|deed| deed.weight() < 2);
        let way = together(trials, rsc, goal, light.clone());
        ways.extend(way.or_else(|| one_after_the_other(trials, rsc, goal, light)));
    }
    if ways.is_empty() {
        ways.extend(together(trials, rsc, goal, tried.clone()));
    }
    if ways.is_empty() {
        return first_step(trials, rsc, goal, why, &tried)
            .into_iter()
            .collect();
    }
    let ways = ways.into_iter();
    let mut found: Vec<Change> = ways
        .map(|commands| named(outcome, rsc, goal, commands, why))
        .collect();
    // A resource that is managed again does not necessarily run. After a cleanup or refresh it is
    // probed first, so the result cannot be predicted.
    let foretold = !found[0].deeds.iter().any(Deed::forgets);
    if foretold && matches!(goal, Goal::Managed | Goal::Done) {
        let then = trials.then(&found[0].deeds, rsc);
        found[0].then = then.map(|(told, _)| told);
    }
    found
}

/// Returns a fix that removes the current cause but exposes one that no command fixes.
fn first_step(
    trials: &mut Trials<'_>,
    rsc: RscIdx,
    goal: &Goal,
    why: &str,
    tried: &[Deed],
) -> Option<Change> {
    let outcome = &trials.asked.outcome;
    let named_in_cause = tried
        .iter()
        .filter(|deed| deed.is_in(why) || why.contains("it is"));
    for deed in named_in_cause.filter(|deed| deed.weight() < 3).take(HIDDEN) {
        let commands = vec![deed.clone()];
        let Some((told, next)) = trials.then(&commands, rsc) else {
            continue;
        };
        if next.is_some_and(|next| next != why) {
            let mut change = named(outcome, rsc, goal, commands, why);
            change.effect = format!("then {told}");
            change.then = Some(told);
            return Some(change);
        }
    }
    None
}

/// Handles causes that mask each other: fixes the first on a copy, then looks for the next obstacle
/// there.
fn one_after_the_other(
    trials: &mut Trials<'_>,
    rsc: RscIdx,
    goal: &Goal,
    mut deeds: Vec<Deed>,
) -> Option<Vec<Deed>> {
    let id = trials.asked.outcome.facts.rscs[rsc].id.clone();
    for _ in 0..HIDDEN {
        let next = trials.explained(&deeds)?;
        let rsc_then = next.outcome.facts.rsc_by_id(id.as_str())?;
        let root = root_cause::of(&next.outcome, rsc_then, rsc_then)?;
        let before = deeds.len();
        for member in root.chain.iter().rev() {
            for deed in candidates(&next, *member, None) {
                if deed.weight() < 2 && !deeds.contains(&deed) {
                    deeds.push(deed);
                }
            }
        }
        if deeds.len() == before {
            return None;
        }
        if let Some(way) = together(trials, rsc, goal, deeds.clone()) {
            return Some(way);
        }
    }
    None
}

/// Returns changes that would move a primitive to another node, or to `only`. `chain` is the
/// resource followed by those that move with it.
pub(super) fn moves(
    trials: &mut Trials<'_>,
    chain: &[RscIdx],
    only: Option<NodeIdx>,
) -> Vec<Change> {
    let rsc = chain[0];
    let outcome = &trials.asked.outcome;
    let here = cause_text::placed(outcome, rsc);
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
    let mut found: Vec<Change> = Vec::new();
    for change in nodes
        .take(NODES)
        .filter_map(|node| way_to(trials, chain, here, node))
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
fn way_to(
    trials: &mut Trials<'_>,
    chain: &[RscIdx],
    here: Option<NodeIdx>,
    node: NodeIdx,
) -> Option<Change> {
    let rsc = chain[0];
    let outcome = &trials.asked.outcome;
    let to = cause_text::name(outcome, node);
    let goal = Goal::On(to.to_owned());
    let mut tried: Vec<Deed> = Vec::new();
    for member in chain {
        for deed in candidates(trials.asked, *member, Some(node)) {
            if !tried.contains(&deed) {
                tried.push(deed);
            }
        }
    }
    tried.sort_by_key(Deed::weight);
    for command in &tried {
        let commands = vec![command.clone()];
        if trials.leads(&commands, rsc, &goal) {
            return Some(named(outcome, rsc, &goal, commands, ""));
        }
    }
    if let Some(change) = by_score(trials, rsc, here, node) {
        return Some(change);
    }
    let moved = vec![Deed::Move {
        rsc: target(outcome, rsc).to_owned(),
        node: to.to_owned(),
    }];
    let commands = if trials.leads(&moved, rsc, &goal) {
        moved
    } else {
        let all = [tried, moved].concat();
        together(trials, rsc, &goal, all)?
    };
    Some(named(outcome, rsc, &goal, commands, ""))
}

/// Tries all commands together, then drops the unnecessary ones.
fn together(
    trials: &mut Trials<'_>,
    rsc: RscIdx,
    goal: &Goal,
    mut commands: Vec<Deed>,
) -> Option<Vec<Deed>> {
    if commands.len() < 2 || !trials.leads(&commands, rsc, goal) {
        return None;
    }
    for at in (0..commands.len()).rev() {
        let mut fewer = commands.clone();
        fewer.remove(at);
        if !fewer.is_empty() && trials.leads(&fewer, rsc, goal) {
            commands = fewer;
        }
    }
    Some(commands)
}

fn named(outcome: &Outcome, rsc: RscIdx, goal: &Goal, commands: Vec<Deed>, why: &str) -> Change {
    // Name the clone, not the instance.
    let id = match outcome.facts.rscs[rsc].instance {
        Some(_) => target(outcome, rsc),
        None => cause_text::id(outcome, rsc),
    };
    let mut effect = match goal {
        Goal::On(node) => format!("{id} would run on {node}"),
        Goal::Anywhere => format!("{id} would run"),
        Goal::Managed => format!("the cluster would manage {id}"),
        Goal::Promoted => format!("{} would be promoted", target(outcome, rsc)),
        Goal::Done => format!("the planned actions for {id} could run"),
    };
    let only_if = commands.iter().find_map(Deed::only_if).or_else(|| {
        // Without the agent, the resource would fail again.
        (why.contains(cause_text::NOT_INSTALLED) && commands.iter().any(Deed::forgets))
            .then_some("only after the missing software is installed")
    });
    if let Some(only_if) = only_if {
        effect.push_str(&format!("; {only_if}"));
    }
    Change {
        commands: commands.iter().map(Deed::to_string).collect(),
        effect,
        only_if,
        then: None,
        deeds: commands,
    }
}

/// Returns a location constraint with the lowest sufficient score, if only the score difference
/// keeps the resource off the node.
fn by_score(
    trials: &mut Trials<'_>,
    rsc: RscIdx,
    here: Option<NodeIdx>,
    node: NodeIdx,
) -> Option<Change> {
    let outcome = &trials.asked.outcome;
    let scores = super::resource::final_scores(outcome, rsc);
    let theirs = *scores.get(&here?)?;
    let mine = *scores.get(&node)?;
    if theirs.is_infinite() || mine.is_infinite() {
        return None;
    }
    let target = target(outcome, rsc).to_owned();
    let to = cause_text::name(outcome, node).to_owned();
    let goal = Goal::On(to.clone());
    let command = |score: i64| {
        vec![Deed::Put(format!(
            "location {target}-on-{to} {target} {score}: {to}"
        ))]
    };
    let difference = i64::from(theirs.value()) - i64::from(mine.value());
    // With equal scores, placement depends on the number of resources per node.
    let enough = [difference, difference + 1]
        .into_iter()
        .filter(|score| *score > 0 && Score::new(*score) < Score::INFINITY)
        .find(|score| trials.leads(&command(*score), rsc, &goal))?;
    Some(named(outcome, rsc, &goal, command(enough), ""))
}
