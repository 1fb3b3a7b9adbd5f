//! Explains a resource's placement: a short text summary, or a report for each primitive.

use std::collections::BTreeMap;

use super::{
    ExplainContext,
    agent_output::agent_failure,
    cause_text,
    node_scores::{NodeEvaluation, evaluate_node, format_obstacles},
    planned_outcome, root_cause,
    suggestions::DryRunner,
    summary,
    types::{
        ActionExplanation, ActionReason, AgentFailure, NodeScore, PlannedAction,
        ResourceExplanation, ScoreContribution, Suggestion,
    },
};
use crate::{
    executor::FailureOutput,
    policy::{
        NodeIdx, Outcome, RscIdx,
        causes::{ActionCause, CauseEffect, ScoreLine},
    },
    terms::Score,
};

/// Maximum number of lines in an explanation, excluding the score table.
const MAX_LINES: usize = 15;

/// Explanation of a resource, in display order.
pub struct ExplanationText {
    /// Planned outcome, root cause and fix.
    pub head: String,
    /// Further details, one sentence each.
    pub more: Vec<String>,
    /// Alternative commands and their effects, each verified on a copy of the CIB.
    pub changes: Vec<(String, String)>,
}

/// A node's score for a primitive.
pub struct ScoreTableRow {
    /// Node name.
    pub node: String,
    /// Whether the resource is placed on this node.
    pub chosen: bool,
    /// Final score; `None` if the node was not considered.
    pub score: Option<String>,
    /// Node state that prevents all resources from running.
    pub hindrance: Option<&'static str>,
    /// Score contributions and their causes.
    pub made_of: Vec<(String, String)>,
}

/// Explains a resource, including its members.
pub fn explain_resource(
    context: &ExplainContext,
    top: RscIdx,
    only: Option<NodeIdx>,
) -> ExplanationText {
    let wait = crate::analysis::takeover::describe_wait(&context.cib, &context.outcome.facts, top);
    if let Some(head) = wait.filter(|_| only.is_none()) {
        return ExplanationText {
            head,
            more: Vec::new(),
            changes: Vec::new(),
        };
    }
    let explanation = summary::build_summary(context, &mut DryRunner::new(context), top, only);
    let changes = explanation.changes.iter();
    ExplanationText {
        changes: changes
            .map(|change| (change.shell_commands(), change.effect.clone()))
            .collect(),
        head: explanation.head,
        more: explanation.more,
    }
}

/// Returns the score table of each primitive in a resource, with the primitive's id.
pub fn score_tables(context: &ExplainContext, top: RscIdx) -> Vec<(String, Vec<ScoreTableRow>)> {
    let outcome = &context.outcome;
    let leaves = outcome.facts.leaves(top).into_iter();
    let table = |rsc| {
        let id = cause_text::id(outcome, rsc).to_owned();
        (id, candidate_nodes(outcome, rsc, None))
    };
    leaves.map(table).collect()
}

/// Formats the explanation as text. With `scores`, appends each primitive's score table.
pub fn format_text(
    context: &ExplainContext,
    top: RscIdx,
    only: Option<NodeIdx>,
    scores: bool,
) -> String {
    let facts = &context.outcome.facts;
    let explanation = explain_resource(context, top, only);
    let mut lines = vec![explanation.head];
    lines.extend(explanation.more.iter().map(|line| format!("  {line}")));
    if !explanation.changes.is_empty() {
        lines.push("Suggested changes (verified on a copy of the CIB):".to_owned());
        let changes = explanation.changes.iter();
        lines.extend(changes.map(|(commands, effect)| format!("  {commands}   # {effect}")));
    }
    lines.truncate(MAX_LINES);
    let mut out = lines.join("\n") + "\n";
    if scores {
        for rsc in facts.leaves(top) {
            out.push_str(&format_score_table(&context.outcome, rsc, only));
        }
    }
    out
}

/// Explains each primitive of a resource. Each explanation gets the part of `agent_output` that
/// belongs to its primitive.
pub fn explain_primitives(
    context: &ExplainContext,
    top: RscIdx,
    only: Option<NodeIdx>,
    agent_output: &[FailureOutput],
) -> Vec<ResourceExplanation> {
    let facts = &context.outcome.facts;
    let mut runner = DryRunner::new(context);
    let explain = |rsc: RscIdx| {
        let id = facts.rscs[rsc].id.as_str();
        let own = agent_output.iter().filter(|output| output.rsc == id);
        let failures = own.map(agent_failure).collect();
        explain_primitive(context, &mut runner, rsc, only, failures)
    };
    facts.leaves(top).into_iter().map(explain).collect()
}

/// Returns the resource's final score on each node.
pub(super) fn final_scores(outcome: &Outcome, rsc: RscIdx) -> BTreeMap<NodeIdx, Score> {
    let of_this = outcome.scores.iter().filter_map(|line| match line {
        ScoreLine::Assignment {
            rsc: of,
            node,
            score,
            ..
        } if *of == rsc => Some((*node, *score)),
        _ => None,
    });
    of_this.collect()
}

fn explain_primitive(
    context: &ExplainContext,
    runner: &mut DryRunner<'_>,
    rsc: RscIdx,
    only: Option<NodeIdx>,
    failures: Vec<AgentFailure>,
) -> ResourceExplanation {
    let outcome = &context.outcome;
    let it = &outcome.facts.rscs[rsc];
    let name = |node: NodeIdx| cause_text::name(outcome, node).to_owned();
    let plan = planned_outcome::planned_outcome_of(outcome, rsc);
    let summary = summary::build_summary(context, runner, rsc, only);
    let mut sentences = vec![summary.head];
    sentences.extend(summary.more);
    let (cause, dependency_path) = summary.root.map(|root| (root.why, root.path)).unzip();
    let actions = planned_outcome::required_actions(outcome, rsc).into_iter();
    let suggestions = summary.all_changes.into_iter().map(|change| Suggestion {
        commands: change
            .commands
            .iter()
            .map(|it| format!("crm {it}"))
            .collect(),
        effect: change.effect,
    });
    ResourceExplanation {
        resource: it.id.to_string(),
        running_on: it.active.iter().map(|node| name(*node)).collect(),
        role: it.role.to_string(),
        planned_on: cause_text::assigned_node(outcome, rsc).map(name),
        sentence: summary.sentence,
        answer: sentences.join(" "),
        plan: PlannedAction {
            action: plan.action.name(),
            blocked: plan.blocked,
        },
        cause,
        dependency_path,
        timed_changes: summary.times,
        nodes: evaluate_nodes(outcome, rsc, only)
            .into_iter()
            .map(node_score)
            .collect(),
        actions: actions
            .map(|action| explain_action(outcome, action))
            .collect(),
        suggestions: suggestions.collect(),
        failures,
    }
}

fn node_score(node: NodeEvaluation) -> NodeScore {
    let (obstacle, remedy) = node.obstacle.unzip();
    let contributions = node.contributions.into_iter();
    NodeScore {
        node: node.name,
        score: node.score.map(|score| score.to_string()),
        hindrance: node.hindrance.map(|it| it.why),
        obstacle,
        remedy: remedy.flatten().map(|command| format!("crm {command}")),
        contributions: contributions
            .map(|(score, _, cause)| ScoreContribution {
                score: score.to_string(),
                cause,
            })
            .collect(),
    }
}

/// Evaluates all nodes, or just `only`.
fn evaluate_nodes(outcome: &Outcome, rsc: RscIdx, only: Option<NodeIdx>) -> Vec<NodeEvaluation> {
    let scores = final_scores(outcome, rsc);
    let all = outcome.facts.node_order.iter();
    all.filter(|node| only.is_none_or(|only| only == **node))
        .map(|node| evaluate_node(outcome, rsc, *node, scores.get(node).copied()))
        .collect()
}

/// Explains why the resource is not running. The text does not name the resource.
pub(super) fn why_not_running(outcome: &Outcome, rsc: RscIdx) -> String {
    if let Some(why) = stopping_setting(outcome, rsc) {
        return format!("it is disabled ({why})");
    }
    let facts = &outcome.facts;
    if facts.options.fencing_enabled && !facts.fence_device_known {
        return "fencing is on, but there is no fence device".to_owned();
    }
    if facts.rscs[rsc].flags.blocked {
        let why = root_cause::find_root_cause(outcome, rsc, rsc).map(|root| root.why);
        return why.unwrap_or_else(|| "an unrecoverable failure blocks it".to_owned());
    }
    let placed = cause_text::assigned_node(outcome, rsc);
    if let Some(target) = placed.filter(|_| !planned_outcome::reaches_planned_node(outcome, rsc)) {
        let why = root_cause::find_root_cause(outcome, rsc, rsc).map(|root| root.why);
        let why = why.unwrap_or_else(|| "it can't be started now".to_owned());
        return format!(
            "it should run on {}: {why}",
            cause_text::name(outcome, target)
        );
    }
    if let Some(target) = placed {
        return format!(
            "it is to be started on {}",
            cause_text::name(outcome, target)
        );
    }
    let mut nodes = evaluate_nodes(outcome, rsc, None);
    nodes.iter_mut().for_each(NodeEvaluation::ensure_obstacle);
    format!("no node may run it{}", format_obstacles(&nodes))
}

/// Returns an action and its causes.
pub(super) fn explain_action(outcome: &Outcome, action: &ActionCause) -> ActionExplanation {
    let target = outcome.describe_action(action.action);
    let because = |effect: CauseEffect| -> Vec<ActionReason> {
        let own = action.causes.iter().filter(|it| it.0 == effect);
        let own = own.map(|(_, cause)| ActionReason::Cause(cause_text::describe(outcome, cause)));
        let others = outcome.causes.consequences.iter();
        let others = others.filter(|it| it.action == action.action && it.effect == effect);
        let others = others.map(|it| ActionReason::Action {
            action: it.by.0,
            cause: cause_text::describe_action(outcome, it.by),
            constraint: it.constraint.as_deref().map(str::to_owned),
        });
        let mut all: Vec<ActionReason> = Vec::new();
        for one in own.chain(others) {
            if !all.contains(&one) {
                all.push(one);
            }
        }
        all
    };
    let rsc = target.as_ref().and_then(|target| target.rsc);
    let node = target.as_ref().and_then(|target| target.node);
    ActionExplanation {
        number: action.action.0,
        task: target.as_ref().map(|target| target.task.to_string()),
        resource: rsc.map(|rsc| cause_text::id(outcome, rsc).to_owned()),
        node: node.map(|node| cause_text::name(outcome, node).to_owned()),
        interval_ms: target.as_ref().map(|target| target.interval_ms),
        runnable: action.runnable,
        reason: action.reason.as_deref().map(str::to_owned),
        required_by: because(CauseEffect::Required),
        blocked_by: because(CauseEffect::Blocked),
    }
}

/// Returns the setting that keeps the resource stopped, if any.
fn stopping_setting(outcome: &Outcome, rsc: RscIdx) -> Option<String> {
    if outcome.facts.options.stop_all_resources {
        return Some("stop-all-resources=true".to_owned());
    }
    let owner = root_cause::outermost_disabled(outcome, rsc)?;
    Some(if owner == rsc {
        "target-role=Stopped".to_owned()
    } else {
        format!("target-role=Stopped of {}", cause_text::id(outcome, owner))
    })
}

/// Returns each node's score for a primitive, with its contributions.
fn candidate_nodes(outcome: &Outcome, rsc: RscIdx, only: Option<NodeIdx>) -> Vec<ScoreTableRow> {
    let planned =
        cause_text::assigned_node(outcome, rsc).map(|node| cause_text::name(outcome, node));
    let candidate = |node: NodeEvaluation| ScoreTableRow {
        chosen: planned == Some(node.name.as_str()),
        score: node.score.map(|score| score.to_string()),
        hindrance: node.hindrance.map(|it| it.why),
        made_of: node
            .contributions
            .into_iter()
            .map(|(score, cause, _)| {
                let score = score.to_string();
                let sign = if score.starts_with('-') { "" } else { "+" };
                (format!("{sign}{score}"), cause)
            })
            .collect(),
        node: node.name,
    };
    let nodes = evaluate_nodes(outcome, rsc, only).into_iter();
    nodes.map(candidate).collect()
}

fn format_score_table(outcome: &Outcome, rsc: RscIdx, only: Option<NodeIdx>) -> String {
    let candidates = candidate_nodes(outcome, rsc, only);
    let widths = candidates.iter().map(|it| it.node.len());
    let width = widths.max().unwrap_or(0).max(4);
    let id = cause_text::id(outcome, rsc);
    let mut out = format!("\n{:width$}  {:>9}  because ({id})\n", "node", "score");
    for it in &candidates {
        let mark = if it.chosen { "  <- chosen" } else { "" };
        let score = it.score.as_deref().unwrap_or("-");
        let hindrance = it.hindrance.unwrap_or_default();
        let line = format!("{:width$}  {score:>9}  {hindrance}{mark}", it.node);
        out.push_str(line.trim_end());
        out.push('\n');
        for (score, cause) in &it.made_of {
            out.push_str(&format!("{:width$}  {:>9}    {score} {cause}\n", "", ""));
        }
    }
    out
}
