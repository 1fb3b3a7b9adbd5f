//! Alert types.

use std::path::PathBuf;

use crate::cib::Cib;
use crate::terms::NodeName;

/// Event time: this node's wall clock and time zone.
pub type Moment = jiff::ZonedDateTime;

/// A cluster event that may trigger alerts.
#[derive(Debug, Clone, PartialEq)]
pub struct AlertEvent {
    /// Time of the event.
    pub at: Moment,
    /// Node of the event; for fencing, the target.
    pub node: NodeName,
    /// Event details.
    pub what: AlertKind,
}

/// Kind and details of an event. // rules/cluster §17.2
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AlertKind {
    /// A node joined or left.
    Node {
        /// Node ID; 0 for remote nodes.
        id: u32,
        /// `member` or `lost`.
        state: &'static str,
    },
    /// A fencing operation completed.
    Fencing {
        /// Requested fencing action.
        task: String,
        /// Description: executing node, requester and result.
        desc: String,
        /// 0 on success, nonzero on failure.
        rc: i32,
    },
    /// A resource action completed.
    Resource {
        /// Resource ID.
        rsc: String,
        /// Action name.
        task: String,
        /// Interval of a recurring action.
        interval_ms: u64,
        /// Expected return code.
        target_rc: i32,
        /// Actual return code.
        rc: i32,
        /// Execution status.
        status: i32,
        /// Execution time.
        exec_ms: u64,
        /// Human-readable result.
        desc: String,
    },
    /// A transient attribute was written.
    Attribute {
        /// Node ID; 0 for remote nodes.
        id: u32,
        /// Attribute name.
        name: String,
        /// New value; empty if deleted.
        value: String,
    },
    /// A problem began or ended.
    Problem(ProblemNotice),
}

/// A message for people about one or more problems.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProblemNotice {
    /// The ids of the problems, separated by spaces.
    pub id: String,
    /// `open` or `closed`.
    pub state: &'static str,
    /// The kind of the worst one.
    pub class: &'static str,
    /// `critical` or `warning`.
    pub severity: &'static str,
    /// The cluster's name.
    pub cluster: String,
    /// The affected object.
    pub subject: String,
    /// One sentence.
    pub summary: String,
    /// Several lines, with times and the command that shows more.
    pub details: String,
}

impl AlertKind {
    /// Returns the value of `CRM_alert_kind`.
    pub fn kind(&self) -> &'static str {
        match self {
            AlertKind::Node { .. } => "node",
            AlertKind::Fencing { .. } => "fencing",
            AlertKind::Resource { .. } => "resource",
            AlertKind::Attribute { .. } => "attribute",
            AlertKind::Problem(_) => "problem",
        }
    }
}

/// One run of an alert agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AlertCall {
    /// Alert ID and recipient ID. Calls to the same receiver run sequentially.
    pub receiver: String,
    /// Path of the alert agent.
    pub path: PathBuf,
    /// Agent environment.
    pub env: Vec<(String, String)>,
    /// Agent timeout, after which it is killed.
    pub timeout_ms: u64,
}

/// Input to the state machine.
#[derive(Debug, Clone)]
pub enum Event {
    /// The configuration changed.
    Configured(Cib),
    /// A cluster event occurred.
    Raised(AlertEvent),
    /// This receiver's running call completed.
    Ended(String),
}

/// Output of the state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Run an agent; completion is reported as [`Event::Ended`].
    Run(AlertCall),
    /// This receiver's queue overflowed and its oldest call was dropped.
    Dropped(String),
}
