//! Explanations in structured form. The serialized field names are the keys of
//! `crm explain --json`.

use serde::Serialize;

use crate::show::time::Time;

/// Explanation of one primitive's placement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ResourceExplanation {
    /// The primitive's id.
    pub resource: String,
    /// The nodes on which it is active.
    pub running_on: Vec<String>,
    /// Its current role.
    pub role: String,
    /// The node on which it is placed.
    pub planned_on: Option<String>,
    /// Planned outcome and root cause.
    pub sentence: String,
    /// The full explanation as text.
    pub answer: String,
    /// The planned action.
    pub plan: PlannedAction,
    /// The root cause.
    pub cause: Option<String>,
    /// The resources and constraints that lead to the root cause, nearest first.
    #[serde(rename = "by_way_of")]
    pub dependency_path: Option<Vec<String>>,
    /// Time-based changes, one sentence each.
    #[serde(rename = "time")]
    pub timed_changes: Vec<String>,
    /// The score of each node.
    pub nodes: Vec<NodeScore>,
    /// The required actions.
    pub actions: Vec<ActionExplanation>,
    /// Commands that would change the outcome.
    #[serde(rename = "to_change_it")]
    pub suggestions: Vec<Suggestion>,
    /// Agent output of the current failures.
    pub failures: Vec<AgentFailure>,
}

/// What the transition does to a primitive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PlannedAction {
    /// The kind of action, such as `start` or `nothing`.
    pub action: &'static str,
    /// Whether the action is blocked.
    pub blocked: bool,
}

/// A node's score for a primitive.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct NodeScore {
    /// The node's name.
    pub node: String,
    /// Final score; `None` if the node was not considered.
    pub score: Option<String>,
    /// Node state that prevents all resources from running.
    pub hindrance: Option<&'static str>,
    /// Why the primitive cannot run on the node.
    pub obstacle: Option<String>,
    /// The command that removes the obstacle.
    #[serde(rename = "ended_by")]
    pub remedy: Option<String>,
    /// The parts of the score.
    pub contributions: Vec<ScoreContribution>,
}

/// One part of a node's score.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ScoreContribution {
    /// The amount contributed.
    pub score: String,
    /// Its cause.
    #[serde(flatten)]
    pub cause: CauseDescription,
}

/// A cause that the policy engine recorded.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct CauseDescription {
    /// Machine-readable kind, such as `location`.
    pub kind: &'static str,
    /// Id of the constraint, resource, node or option that the cause comes from.
    pub from: Option<String>,
    /// Description of the cause.
    pub cause: String,
}

/// Commands that would change a resource's outcome, verified on a copy of the CIB.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Suggestion {
    /// The commands, in execution order.
    pub commands: Vec<String>,
    /// Their effect.
    pub effect: String,
}

/// A failed agent run and its output.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct AgentFailure {
    /// The operation key.
    pub operation: String,
    /// The node on which the agent ran.
    pub node: String,
    /// Time of the failure.
    pub time: Time,
    /// Description of the result.
    pub result: String,
    /// The lines that the agent printed.
    pub printed: Vec<String>,
}

/// An action and its causes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ActionExplanation {
    /// The action's number in the transition graph.
    pub number: u32,
    /// The task, such as `start`.
    pub task: Option<String>,
    /// The resource that it acts on.
    pub resource: Option<String>,
    /// The node that it runs on or targets.
    pub node: Option<String>,
    /// The interval of a recurring operation, in milliseconds.
    pub interval_ms: Option<u64>,
    /// Whether the action can run.
    pub runnable: bool,
    /// The reason shown in the transition summary.
    pub reason: Option<String>,
    /// Why the action is required.
    pub required_by: Vec<ActionReason>,
    /// Why the action is blocked.
    pub blocked_by: Vec<ActionReason>,
}

/// Why an action is required or blocked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum ActionReason {
    /// A direct cause.
    Cause(CauseDescription),
    /// Another action.
    Action {
        /// The other action's number.
        action: u32,
        /// Description of the other action.
        cause: String,
        /// The constraint that links the two.
        constraint: Option<String>,
    },
}

/// Explanation of a node's state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct NodeExplanation {
    /// The node's name.
    pub node: String,
    /// The state as a keyword, such as `online`.
    pub state: &'static str,
    /// The explanation as sentences; the first gives the state.
    pub answer: Vec<String>,
    /// Whether each primitive can run on the node.
    pub resources: Vec<ResourceOnNode>,
    /// Planned fencing, unfencing and shutdown actions.
    pub actions: Vec<ActionExplanation>,
}

/// Why a primitive can or cannot run on a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ResourceOnNode {
    /// The primitive's id.
    pub resource: String,
    /// Whether it is active on the node.
    pub runs_here: bool,
    /// Whether it is placed on the node.
    pub planned_here: bool,
    /// Its final score on the node.
    pub score: Option<String>,
    /// The reason.
    pub because: String,
}

/// Explanation of a transition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct TransitionExplanation {
    /// Name of the saved scheduler input; `None` for the current state.
    pub input: Option<String>,
    /// The time at which the CIB was evaluated.
    pub time: Time,
    /// Whether the cluster had quorum.
    pub quorum: bool,
    /// The transition summary.
    pub summary: Vec<String>,
    /// Outcome and cause for each affected resource.
    pub sentences: Vec<String>,
    /// The actions, in execution order.
    pub actions: Vec<TransitionStep>,
    /// Required actions that are blocked.
    pub blocked: Vec<ActionExplanation>,
    /// The policy engine's warnings.
    pub warnings: Vec<String>,
}

/// An action in a transition graph.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct TransitionStep {
    /// The action and its causes.
    #[serde(flatten)]
    pub action: StepAction,
    /// The operation key.
    pub key: String,
    /// Whether it is a pseudo action.
    pub pseudo: bool,
    /// Numbers of the actions that must complete first.
    pub waits_for: Vec<u32>,
}

/// What is known about an action in a transition graph.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum StepAction {
    /// The policy engine recorded its causes.
    Explained(ActionExplanation),
    /// No causes were recorded.
    Unexplained {
        /// The action's number.
        number: u32,
    },
}
