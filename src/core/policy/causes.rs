//! The causes recorded for every score, ban, block, required action and fencing action.

use super::index::{NodeIdx, RscIdx};
use super::nvtable::Str;
use crate::graph::{ActionId, Task};
use crate::terms::{Role, Score, Verb};

/// The cause of a score or action, in a form that can be explained to an operator.
#[derive(Debug, Clone, PartialEq)]
pub enum Cause {
    /// A location constraint, possibly through one of its rules.
    Location {
        /// Id of the `rsc_location`.
        constraint: Str,
        /// Id of the rule that passed.
        rule: Option<Str>,
    },
    /// A colocation with another resource.
    Colocation {
        /// Id of the constraint or set, or one of the internal `#...` names.
        constraint: Str,
        /// The other resource.
        with: RscIdx,
        /// Whether this is an anti-colocation, that is, has a negative score.
        apart: bool,
    },
    /// A colocation that affects promotion, not location.
    PromotedWith {
        /// Id of the constraint or set.
        constraint: Str,
        /// The other resource.
        with: RscIdx,
    },
    /// An ordering.
    Ordering {
        /// Id of the constraint or set.
        constraint: Str,
    },
    /// An interleaved ordering prevents this instance from running on its node, because the other
    /// resource has no instance on that node.
    Partner {
        /// Id of the constraint or set; empty for an implicit constraint.
        constraint: Str,
        /// The other resource.
        with: RscIdx,
    },
    /// A ticket that is missing or in standby.
    Ticket {
        /// The ticket.
        ticket: Str,
        /// Id of the `rsc_ticket`.
        constraint: Str,
    },
    /// A cluster option.
    Option(&'static str),
    /// A node's remaining capacity is insufficient for the resource and those colocated with it.
    Capacity {
        /// The insufficient utilization attribute.
        what: Str,
        /// The required amount.
        need: i64,
        /// The remaining amount.
        left: i64,
    },
    /// A meta-attribute of a resource.
    Meta {
        /// The resource that has the attribute.
        rsc: RscIdx,
        /// The attribute name.
        name: &'static str,
    },
    /// The resource prefers to stay (`resource-stickiness`).
    Stickiness,
    /// The resource is not managed, so it stays where it is.
    Unmanaged,
    /// The resource is no longer configured and exists only in the history.
    Removed,
    /// The `score` of the node entry.
    NodeScore,
    /// A failed operation in the history.
    Failure {
        /// The resource that failed.
        rsc: RscIdx,
        /// The node on which it failed.
        node: NodeIdx,
        /// Operation name.
        task: Verb,
        /// Interval of the operation.
        interval_ms: u64,
        /// Exit status as interpreted.
        rc: i32,
        /// Execution status as interpreted.
        status: i32,
        /// The configured or default `on-fail` response.
        on_fail: &'static str,
    },
    /// Failures reached `migration-threshold`, or restarts have not helped.
    Threshold {
        /// The resource that failed.
        rsc: RscIdx,
        /// The fail count.
        count: Score,
        /// The migration threshold.
        threshold: Score,
        /// Last failure, seconds since the epoch.
        last_failure_s: i64,
    },
    /// The placement chosen by assignment; the scores explain the choice.
    Placed {
        /// The resource.
        rsc: RscIdx,
        /// The current node.
        from: Option<NodeIdx>,
        /// The assigned node.
        to: Option<NodeIdx>,
    },
    /// The resource changes role on its current node.
    Role {
        /// The resource.
        rsc: RscIdx,
        /// The current role.
        from: Role,
        /// The next role.
        to: Role,
    },
    /// Recovery of a failed resource.
    Recovery {
        /// The failed resource.
        rsc: RscIdx,
    },
    /// The resource must be restarted although it stays on its node, because its start is required.
    Restart {
        /// The resource.
        rsc: RscIdx,
    },
    /// A live migration was interrupted.
    Interrupted,
    /// The resource's state on the node is unknown.
    Unknown,
    /// A configured operation.
    Operation {
        /// The operation's id.
        id: Str,
    },
    /// A recurring operation is cancelled, for the given reason.
    Cancelled(&'static str),
    /// Failures are cleared, for the given reason.
    Forget(&'static str),
    /// A node is shutting down.
    Leaving {
        /// The node.
        node: NodeIdx,
    },
    /// The resource is active on an unreachable node.
    Unreachable {
        /// The resource.
        rsc: RscIdx,
    },
    /// The resource is active on more nodes than allowed.
    MultiplyActive {
        /// The resource.
        rsc: RscIdx,
    },
    /// The node's health attributes.
    Health {
        /// The strategy.
        strategy: &'static str,
    },
    /// The resource is locked to a node that is shutting down.
    ShutdownLock {
        /// The node.
        node: NodeIdx,
    },
    /// Resource discovery is exclusive to other nodes.
    ExclusiveDiscovery,
    /// A restriction that follows from the kind of resource (for example a clone instance, bundle
    /// or connection). Holds a description of the restriction.
    Implied(&'static str),
    /// The state of the node. Holds a description of that state.
    NodeState(&'static str),
    /// The definition differs from the one recorded in the history.
    DefinitionChanged,
}

/// The [`Cause::Implied`] text that is used when a resource is assigned again after an earlier
/// attempt found no node for it. The original cause was recorded during that attempt.
pub const NO_ELIGIBLE_NODE: &str = "no eligible node was left for it";

/// One contribution to a resource's node scores.
#[derive(Debug, Clone, PartialEq)]
pub struct Contribution {
    /// The resource whose table changed.
    pub rsc: RscIdx,
    /// The node; `None` means all nodes.
    pub node: Option<NodeIdx>,
    /// The score added.
    pub score: Score,
    /// The cause of the contribution.
    pub cause: Cause,
}

/// All recorded causes of a scheduler run.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Causes {
    /// Every score contribution, in the order applied.
    pub scores: Vec<Contribution>,
    /// Actions that have a reason, in order of creation.
    pub actions: Vec<ActionCause>,
    /// The effects of orderings on actions, in the order applied.
    pub consequences: Vec<Consequence>,
    /// Non-zero base scores of nodes, which every resource starts with.
    pub nodes: Vec<(NodeIdx, Score, Cause)>,
}

impl Causes {
    /// Returns the contributions to a resource's score on a node, in order.
    pub fn score_contributions(
        &self,
        rsc: RscIdx,
        node: NodeIdx,
    ) -> impl Iterator<Item = &Contribution> {
        self.scores
            .iter()
            .filter(move |it| it.rsc == rsc && it.node.is_none_or(|on| on == node))
    }
}

/// The causes that make an action required or unrunnable.
#[derive(Debug, Clone, PartialEq)]
pub struct ActionCause {
    /// The action's id in the graph and in the plan.
    pub action: ActionId,
    /// Whether the action is required.
    pub required: bool,
    /// Whether the action is runnable.
    pub runnable: bool,
    /// The reason shown in the summary.
    pub reason: Option<Str>,
    /// Causes other than orderings.
    pub causes: Vec<(CauseEffect, Cause)>,
}

/// The effect of a cause on an action.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CauseEffect {
    /// The action is required.
    Required,
    /// The action is unrunnable.
    Blocked,
}

/// Describes an action by resource, node, task and interval.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActionDescriptor {
    /// Its resource, if it has one.
    pub rsc: Option<RscIdx>,
    /// Its node, if it has one.
    pub node: Option<NodeIdx>,
    /// The action's task.
    pub task: Task,
    /// The interval of a recurring action, otherwise 0.
    pub interval_ms: u64,
}

/// An effect that one action has on another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Consequence {
    /// The affected action.
    pub action: ActionId,
    /// The effect on the action.
    pub effect: CauseEffect,
    /// The action that caused the effect.
    pub by: ActionId,
    /// The constraint involved; `None` for an implicit ordering.
    pub constraint: Option<Str>,
}

/// A problem in the input that did not stop the run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    /// The message: object, problem and remedy.
    pub text: String,
    /// Whether part of the configuration was ignored as a result.
    pub invalid: bool,
}

/// A line of `--show-scores` or `--show-utilization`, produced in assignment order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ScoreLine {
    /// A resource's score on a node (rules/placement §20.1).
    Assignment {
        /// The stage name that prefixes the line.
        stage: &'static str,
        /// The resource.
        rsc: RscIdx,
        /// The node.
        node: NodeIdx,
        /// The score.
        score: Score,
    },
    /// An instance's promotion score (rules/placement §20.2).
    Promotion {
        /// The instance.
        rsc: RscIdx,
        /// The instance's node; `None` if it is inactive.
        node: Option<NodeIdx>,
        /// The score.
        score: Score,
    },
    /// The capacity that an assignment consumes on a node (rules/placement §20.4).
    Utilization {
        /// The resource.
        rsc: RscIdx,
        /// The node.
        node: NodeIdx,
    },
    /// A node's remaining capacity (rules/placement §20.4).
    Capacity {
        /// `Original` or `Remaining`.
        stage: &'static str,
        /// The node.
        node: NodeIdx,
        /// Amounts by name.
        left: Vec<(Str, i64)>,
    },
}

impl ScoreLine {
    /// Whether the line belongs to `--show-scores` rather than `--show-utilization`.
    #[must_use]
    pub fn is_score(&self) -> bool {
        matches!(
            self,
            ScoreLine::Assignment { .. } | ScoreLine::Promotion { .. }
        )
    }

    /// Formats the line for output.
    #[must_use]
    pub fn text(&self, facts: &super::facts::Facts) -> String {
        let id = |rsc: &RscIdx| facts.rscs[*rsc].id.as_str();
        let name = |node: &NodeIdx| facts.nodes[*node].name.as_str();
        match self {
            ScoreLine::Assignment {
                stage,
                rsc,
                node,
                score,
            } => {
                format!(
                    "{stage}: {} allocation score on {}: {score}",
                    id(rsc),
                    name(node)
                )
            }
            ScoreLine::Promotion {
                rsc,
                node: Some(node),
                score,
            } => {
                format!("{} promotion score on {}: {score}", id(rsc), name(node))
            }
            ScoreLine::Promotion {
                rsc,
                node: None,
                score,
            } => format!("{} promotion score (inactive): {score}", id(rsc)),
            ScoreLine::Utilization { rsc, node } => {
                let mut text = format!(
                    "pcmk__assign_resource: {} utilization on {}:",
                    id(rsc),
                    name(node)
                );
                for (what, amount) in facts.rscs[*rsc].utilization.iter() {
                    text.push_str(&format!(" {what}={amount}"));
                }
                text
            }
            ScoreLine::Capacity { stage, node, left } => {
                let mut text = format!("{stage}: {} capacity:", name(node));
                for (what, amount) in left {
                    text.push_str(&format!(" {what}={amount}"));
                }
                text
            }
        }
    }
}
