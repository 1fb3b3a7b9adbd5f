//! Per-node scores and obstacles for one primitive.

use super::{
    candidates,
    cause_text::{self, affects_only_promotion},
    types::CauseDescription,
};
use crate::{
    graph::Task,
    ops::glue_plugins,
    policy::{
        NodeIdx, Outcome, RscIdx,
        causes::{Cause, CauseEffect, Contribution, NO_ELIGIBLE_NODE},
    },
    terms::{AgentName, Score},
};

/// Score, contributions and obstacle of one node.
pub(super) struct NodeEvaluation {
    pub(super) name: String,
    pub(super) score: Option<Score>,
    pub(super) hindrance: Option<NodeObstacle>,
    pub(super) contributions: Vec<(Score, String, CauseDescription)>,
    /// Why the resource cannot run here, and the command that fixes it.
    pub(super) obstacle: Option<(String, Option<String>)>,
}

impl NodeEvaluation {
    /// Sets `obstacle` from the node's score, unless a ban has already set it. Called when the
    /// resource is not placed on any node, because the explanation must then give a reason for
    /// every node.
    pub(super) fn ensure_obstacle(&mut self) {
        if self.obstacle.is_some() {
            return;
        }
        let worst = self.contributions.iter().filter(|it| it.0 < Score::ZERO);
        let why = match (self.score, worst.min_by_key(|it| it.0)) {
            (None, _) => "no constraint allows it there (symmetric-cluster=false)".to_owned(),
            (Some(score), Some((part, cause, _))) if score < Score::ZERO => format!(
                "{}, and a negative score excludes a node",
                cause_text::describe_with_score(cause, *part)
            ),
            (Some(score), _) => format!("{UNKNOWN_OBSTACLE_TEXT} {score}"),
        };
        self.obstacle = Some((why, None));
    }
}

/// Prefix of the obstacle text used when no cause explains why a node was rejected.
pub(super) const UNKNOWN_OBSTACLE_TEXT: &str = "rejected with score";

/// A node state that prevents all resources from running.
#[derive(Clone, Copy)]
pub(super) struct NodeObstacle {
    pub(super) why: &'static str,
    pub(super) remedy: Option<&'static str>,
    pub(super) is_transient: bool,
}

pub(super) fn node_obstacle(outcome: &Outcome, node: NodeIdx) -> Option<NodeObstacle> {
    let node_facts = &outcome.facts.nodes[node];
    let obstacle = |why, remedy| {
        Some(NodeObstacle {
            why,
            remedy,
            is_transient: false,
        })
    };
    if node_facts.unclean {
        obstacle("its state is unknown: it must be fenced first", None)
    } else if outcome.plan.now.nodes[node].unclean {
        obstacle("it is scheduled for fencing", None)
    } else if !node_facts.online {
        obstacle("it is offline", None)
    } else if node_facts.standby_on_fail {
        obstacle("it is in standby because of a failure", None)
    } else if node_facts.pending {
        obstacle("it is joining", None).map(|it| NodeObstacle {
            is_transient: true,
            ..it
        })
    } else if node_facts.standby {
        obstacle("it is in standby", Some("node online"))
    } else if node_facts.maintenance {
        obstacle("it is in maintenance", Some("node ready"))
    } else if node_facts.shutdown {
        obstacle("it is shutting down", None)
    } else {
        None
    }
}

/// If the resource is the connection to a remote node that is shutting down, says so.
pub(super) fn why_connection_ends(outcome: &Outcome, rsc: RscIdx) -> Option<String> {
    let mut nodes = outcome.facts.nodes.iter();
    let node = nodes.find(|it| it.connection == Some(rsc) && it.shutdown)?;
    Some(format!("the remote node {} is shutting down", node.name))
}

/// Returns why an online or remote node must be fenced. Returns `None` for a lost cluster node,
/// whose state already explains the fencing.
pub(super) fn why_fenced(outcome: &Outcome, node: NodeIdx) -> Option<String> {
    let node_facts = &outcome.facts.nodes[node];
    if !node_facts.online && !node_facts.pacemaker_remote {
        return None;
    }
    let mut all = outcome.causes.actions.iter().filter(|it| it.required);
    let fencing = all.find(|action| {
        let target = outcome.describe_action(action.action);
        target.is_some_and(|target| target.node == Some(node) && target.task == Task::Fence)
    })?;
    let mut causes = fencing.causes.iter();
    let specific_cause = causes.find_map(|(effect, cause)| match cause {
        _ if *effect != CauseEffect::Required => None,
        Cause::NodeState(_) | Cause::Implied(_) => None,
        cause => Some(cause_text::describe_cause(outcome, cause)),
    });
    specific_cause.or_else(|| fencing.reason.as_deref().map(str::to_owned))
}

/// Returns a resource followed by its ancestors.
pub(super) fn self_and_ancestors(outcome: &Outcome, rsc: RscIdx) -> Vec<RscIdx> {
    let mut lineage = vec![rsc];
    while let Some(parent) =
        outcome.facts.rscs[*lineage.last().expect("the list is not empty")].parent
    {
        lineage.push(parent);
    }
    lineage
}

/// Returns the contributions to a resource's score on a node, including those of its group or
/// clone.
pub(super) fn contributions(outcome: &Outcome, rsc: RscIdx, node: NodeIdx) -> Vec<&Contribution> {
    let lineage = self_and_ancestors(outcome, rsc);
    let mut counted: Vec<&Contribution> = Vec::new();
    for found in &outcome.causes.scores {
        if !lineage.contains(&found.rsc)
            || found.node.is_some_and(|on| on != node)
            || found.score == Score::ZERO
            || found.cause == Cause::Implied(NO_ELIGIBLE_NODE)
            || affects_only_promotion(&found.cause)
        {
            continue;
        }
        // A group's contribution is also recorded for its members; count it once.
        let bare = Contribution {
            rsc,
            ..found.clone()
        };
        let is_duplicate = found.rsc != rsc && outcome.causes.scores.contains(&bare);
        if !is_duplicate && !counted.contains(&found) {
            counted.push(found);
        }
    }
    counted
}

/// Returns the location constraint that draws a resource to a node most strongly.
pub(super) fn preferred_location(
    outcome: &Outcome,
    rsc: RscIdx,
    node: NodeIdx,
) -> Option<&Contribution> {
    let mut found = contributions(outcome, rsc, node);
    found.retain(|it| it.score > Score::ZERO && matches!(it.cause, Cause::Location { .. }));
    found.into_iter().max_by_key(|it| it.score)
}

/// Returns the resource's bans on a node. Bans caused by other resources come last.
pub(super) fn bans(outcome: &Outcome, rsc: RscIdx, node: NodeIdx) -> Vec<&Contribution> {
    let mut found = contributions(outcome, rsc, node);
    found.retain(|it| it.score.is_minus_infinite());
    found.sort_by_key(|it| match it.cause {
        Cause::Colocation { .. } => 1,
        Cause::Meta { .. } => 2,
        _ => 0,
    });
    found
}

/// Whether the cause is a limit on the number of instances per node.
pub(super) fn is_per_node_limit(cause: &Cause) -> bool {
    matches!(
        cause,
        Cause::Meta {
            name: "clone-node-max" | "replicas-per-host",
            ..
        }
    )
}

/// Returns a ban that applies directly to the resource. Ignores bans caused by a colocation or by
/// another instance that occupies the node.
pub(super) fn own_ban(outcome: &Outcome, rsc: RscIdx, node: NodeIdx) -> Option<&Contribution> {
    let mut all = bans(outcome, rsc, node).into_iter();
    all.find(|it| !matches!(it.cause, Cause::Colocation { .. }) && !is_per_node_limit(&it.cause))
}

/// Returns the command that removes a ban.
fn ban_remedy(outcome: &Outcome, rsc: RscIdx, cause: &Cause) -> Option<String> {
    let facts = &outcome.facts;
    match cause {
        Cause::Location { constraint, .. } if constraint.starts_with("cli-") => {
            let owner = candidates::move_constraint_resource(outcome, rsc, constraint);
            Some(format!("resource clear {owner}"))
        }
        // Suggest no cleanup for an unsupported cluster-glue plugin: the plugin would just fail
        // again.
        Cause::Failure { rsc, .. } if is_plugin(&cause_text::agent(outcome, *rsc)) => None,
        Cause::Threshold { rsc, .. } | Cause::Failure { rsc, .. } => {
            Some(format!("resource cleanup {}", facts.rscs[*rsc].xml_id))
        }
        _ => None,
    }
}

fn is_plugin(agent: &AgentName) -> bool {
    agent.is_fencing() && glue_plugins::replacement_for(&agent.kind).is_some()
}

pub(super) fn evaluate_node(
    outcome: &Outcome,
    rsc: RscIdx,
    node: NodeIdx,
    score: Option<Score>,
) -> NodeEvaluation {
    let found = contributions(outcome, rsc, node);
    let name = cause_text::name(outcome, node).to_owned();
    let hindrance = node_obstacle(outcome, node);
    let fenced = hindrance.and_then(|_| why_fenced(outcome, node));
    // Ignore a ban that is not reflected in the final score. A ban for lack of capacity is the
    // exception, because capacity is checked after the scores are final.
    let is_banned = score.is_none_or(Score::is_minus_infinite);
    let banned = bans(outcome, rsc, node)
        .into_iter()
        .find(|found| is_banned || matches!(found.cause, Cause::Capacity { .. }));
    let obstacle = match (hindrance, banned) {
        (Some(it), _) => {
            let remedy = it.remedy.map(|remedy| format!("{remedy} {name}"));
            let fenced = fenced.map(|why| format!("it must be fenced: {why}"));
            Some((fenced.unwrap_or_else(|| it.why.to_owned()), remedy))
        }
        (None, Some(found)) => Some((
            cause_text::describe_contribution(outcome, found, rsc),
            ban_remedy(outcome, rsc, &found.cause),
        )),
        (None, None) => None,
    };
    let mut lines: Vec<(Score, String, CauseDescription)> = Vec::new();
    let base = outcome.causes.nodes.iter();
    for (_, score, cause) in base.filter(|(on, ..)| *on == node && hindrance.is_none()) {
        let text = cause_text::describe_cause(outcome, cause);
        lines.push((*score, text, cause_text::describe(outcome, cause)));
    }
    for found in found {
        let line = (
            found.score,
            cause_text::describe_contribution(outcome, found, rsc),
            cause_text::describe(outcome, &found.cause),
        );
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    NodeEvaluation {
        name,
        score,
        hindrance,
        contributions: lines,
        obstacle,
    }
}

/// Formats the obstacles, grouping nodes with the same reason.
pub(super) fn format_obstacles(nodes: &[NodeEvaluation]) -> String {
    let mut groups: Vec<(&str, String, Vec<&NodeEvaluation>)> = Vec::new();
    for node in nodes {
        let Some((why, remedy)) = &node.obstacle else {
            continue;
        };
        let remedy = remedy
            .as_ref()
            .map(|remedy| format!(" (`crm {remedy}` resolves this)"));
        let remedy = remedy.unwrap_or_default();
        let why = why
            .split(cause_text::LAST_FAILURE_SEPARATOR)
            .next()
            .unwrap_or(why);
        match groups.iter_mut().find(|it| it.0 == why && it.1 == remedy) {
            Some((.., same_reason)) => same_reason.push(node),
            None => groups.push((why, remedy, vec![node])),
        }
    }
    let format_group = |(why, remedy, same_reason): &(&str, String, Vec<&NodeEvaluation>)| {
        let names: Vec<&str> = same_reason.iter().map(|node| node.name.as_str()).collect();
        // Include the failure time only for a single node.
        let single = same_reason[0]
            .obstacle
            .as_ref()
            .filter(|_| same_reason.len() == 1);
        let why = single.map_or(*why, |(why, _)| why);
        format!("{}: {why}{remedy}", names.join(", "))
    };
    let all: Vec<String> = groups.iter().map(format_group).collect();
    if all.is_empty() {
        String::new()
    } else {
        format!(" ({})", all.join("; "))
    }
}
