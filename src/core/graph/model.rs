//! Transition graph types. A graph is a list of synapses. A synapse is one action plus the actions
//! that must succeed before it may begin:
//!
//! ```text
//!   inputs            synapse
//!   3 db_stop_0 ──┐
//!                 ├─► 7 db_start_0 on h2     "fires" once 3 and 5 are confirmed
//!   5 fence h1  ──┘
//! ```
//!
//! An action carries everything needed to execute it: node, agent, parameters and timeout. The
//! executor makes no decisions. (rules/actions §17, §18)

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use super::task::Task;
use crate::terms::{FenceAction, NodeName, OpKey, RscId, Score, Str};

/// All actions of one transition, in the order in which synapses are evaluated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Graph {
    /// Number of the transition (`transition_id`).
    pub id: i64,
    /// Maximum number of concurrent actions; 0 lets the coordinator choose.
    pub batch_limit: i32,
    /// Extra time allowed for messages (`cluster-delay`).
    pub cluster_delay: Delay,
    /// Timeout for fencing actions (`fencing-timeout`).
    pub fencing_timeout: Delay,
    /// Amount added to the fail count by a failed start: INFINITY with `start-failure-is-fatal`.
    pub failed_start_offset: Score,
    /// Amount added to the fail count by a failed stop.
    pub failed_stop_offset: Score,
    /// Maximum number of concurrent migrations per node; 0 means unlimited.
    pub migration_limit: i32,
    /// Earliest time at which the passage of time alone may change the result (seconds since the
    /// epoch).
    pub recheck_by: Option<i64>,
    /// The synapses of the transition.
    pub synapses: Vec<Synapse>,
    /// Actions that are referenced as inputs but have no synapse in this graph, sorted by id. These
    /// actions never complete, and neither do their dependents. The list is empty in graphs from
    /// the policy engine.
    pub absent: Vec<Action>,
    /// The services that failures have left no node. They are not part of the graph's XML.
    pub excluded: Vec<Excluded>,
}

/// A top-level resource that should run, and the failures that keep it from running.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Excluded {
    /// Its id.
    pub id: RscId,
    /// The failures of its primitives.
    pub failures: Vec<ExcludingFailure>,
}

/// A failure that keeps a primitive off a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExcludingFailure {
    /// The node.
    pub node: NodeRef,
    /// The primitive, by its id in the history.
    pub rsc: RscId,
    /// Why that excludes the node.
    pub kind: ExclusionKind,
}

/// Why a failure excludes its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ExclusionKind {
    /// The probe has found that the resource cannot run there.
    Probe,
    /// Restarts have not helped.
    Relapse,
    /// A failed start, a hard error, or `migration-threshold`.
    Other,
}

/// An action and its inputs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Synapse {
    /// Higher priorities go first when concurrency is limited. Also determines what still runs
    /// while a transition is being aborted.
    pub priority: i32,
    /// The action to execute.
    pub action: Action,
    /// The actions that must succeed first, in output order.
    pub inputs: Vec<ActionId>,
}

/// Identifier of an action within its transition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ActionId(pub u32);

impl fmt::Display for ActionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The component that executes an action.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ActionKind {
    /// A node's executor runs a resource agent (`rsc_op`).
    Resource,
    /// A cluster action: fencing, shutdown or clearing a fail count (`crm_event`).
    Cluster,
    /// A pseudo-action: executes nothing and serves only as an ordering point (`pseudo_event`).
    Pseudo,
}

/// One action of a transition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Action {
    /// The action's id.
    pub id: ActionId,
    /// The component that executes the action.
    pub kind: ActionKind,
    /// The task to perform (XML attribute `operation`).
    pub task: Task,
    /// The key `RSC_TASK_INTERVAL`, with the resource id used in the history (`operation_key`).
    pub key: String,
    /// The key with the policy engine's internal resource id, if that differs
    /// (`internal_operation_key`).
    pub internal_key: Option<String>,
    /// For `lrm_delete`: remove the history directly from the CIB (`mode="cib"`).
    pub by_cib: bool,
    /// The target node.
    pub node: Option<NodeRef>,
    /// The cluster node whose executor forwards the action to a remote or guest node.
    pub router: Option<NodeName>,
    /// Time at which the resource was locked to this node (seconds since the epoch).
    pub shutdown_lock: Option<i64>,
    /// The resource, for real resource actions.
    pub rsc: Option<Arc<RscRef>>,
    /// Agent parameters, plus `CRM_meta_*` attributes for the executor; sorted by name.
    pub attributes: Vec<(Str, Str)>,
    /// Agent parameters whose name starts with a digit, which cannot be written as XML attributes.
    pub params: Vec<(Str, Str)>,
    /// Nodes that are down once this action completes.
    pub downed: Vec<String>,
    /// Remote nodes whose recorded maintenance state this action updates.
    pub maintenance: Vec<NodeMaintenance>,
}

/// A node's name and CIB id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeRef {
    /// The node name.
    pub name: NodeName,
    /// The node's id in the CIB (the name, for remote and guest nodes).
    pub uuid: Str,
}

/// The resource of an action and its agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RscRef {
    /// The resource id used in the node's history.
    pub id: RscId,
    /// The id with the instance number, if `id` has none.
    pub long_id: Option<RscId>,
    /// The agent's class: `ocf`, `systemd`, `stonith`, ...
    pub class: Str,
    /// The provider, for classes that have one.
    pub provider: Option<Str>,
    /// The agent's name.
    pub kind: Str,
}

/// A remote node and the maintenance state to record for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeMaintenance {
    /// The node's id.
    pub node: String,
    /// Whether the node is in maintenance mode.
    pub on: bool,
}

/// A duration together with its configured text, which the exchange format preserves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delay {
    /// The configured text, such as `3m`.
    pub text: String,
    /// The duration in milliseconds.
    pub ms: u64,
}

#[cfg(test)]
impl RscRef {
    /// Returns an `ocf:heartbeat:Dummy` resource for tests.
    pub(crate) fn dummy(id: &str) -> Arc<Self> {
        Arc::new(Self {
            id: id.into(),
            long_id: None,
            class: "ocf".into(),
            provider: Some("heartbeat".into()),
            kind: "Dummy".into(),
        })
    }
}

impl Graph {
    /// Returns the action with this id, including absent actions.
    pub fn action(&self, id: ActionId) -> Option<&Action> {
        self.actions()
            .chain(&self.absent)
            .find(|action| action.id == id)
    }

    /// Returns all actions that have a synapse in this graph.
    pub fn actions(&self) -> impl Iterator<Item = &Action> {
        self.synapses.iter().map(|synapse| &synapse.action)
    }

    /// Whether the graph has no actions.
    pub fn is_empty(&self) -> bool {
        self.synapses.is_empty()
    }

    /// Removes the actions that lie on a dependency cycle or wait for one.
    #[doc(hidden)]
    pub fn remove_cycles(&mut self) {
        let mut missing: BTreeMap<ActionId, usize> = self.actions().map(|it| (it.id, 0)).collect();
        let mut dependents: BTreeMap<ActionId, Vec<ActionId>> = BTreeMap::new();
        for Synapse { action, inputs, .. } in &self.synapses {
            let inputs = inputs.iter().filter(|input| missing.contains_key(input));
            let inputs: Vec<ActionId> = inputs.copied().collect();
            missing.insert(action.id, inputs.len());
            for input in inputs {
                dependents.entry(input).or_default().push(action.id);
            }
        }
        let ready = missing.iter().filter(|(_, count)| **count == 0);
        let mut ready: Vec<ActionId> = ready.map(|(id, _)| *id).collect();
        while let Some(id) = ready.pop() {
            for dependent in dependents.remove(&id).unwrap_or_default() {
                let count = missing.entry(dependent).or_default();
                *count -= 1;
                ready.extend((*count == 0).then_some(dependent));
            }
        }
        self.synapses.retain(|it| missing[&it.action.id] == 0);
    }
}

impl Default for Graph {
    fn default() -> Self {
        let minute = Delay {
            text: "60s".into(),
            ms: 60_000,
        };
        Graph {
            id: 1,
            batch_limit: 0,
            cluster_delay: minute.clone(),
            fencing_timeout: minute,
            failed_start_offset: Score::INFINITY,
            failed_stop_offset: Score::INFINITY,
            migration_limit: 0,
            recheck_by: None,
            excluded: Vec::new(),
            synapses: Vec::new(),
            absent: Vec::new(),
        }
    }
}

impl Action {
    /// Formats the action for display as `KEY on NODE`.
    pub fn describe(&self) -> String {
        match &self.node {
            Some(node) => format!("{} on {}", self.key, node.name),
            None => self.key.clone(),
        }
    }

    /// Creates an action with only its identifying fields set.
    pub fn new(id: ActionId, kind: ActionKind, task: Task, key: &str) -> Self {
        Action {
            id,
            kind,
            task,
            key: key.into(),
            internal_key: None,
            by_cib: false,
            node: None,
            router: None,
            shutdown_lock: None,
            rsc: None,
            attributes: Vec::new(),
            params: Vec::new(),
            downed: Vec::new(),
            maintenance: Vec::new(),
        }
    }

    /// Returns the operation key under which the resource history records this action.
    pub fn op(&self) -> Option<OpKey> {
        let verb = match &self.task {
            Task::Resource(verb) => verb.clone(),
            // Agents may use arbitrary action names.
            named => named.as_str().into(),
        };
        let rsc = self.rsc.as_ref()?.id.clone();
        Some(OpKey::new(rsc, verb, self.interval_ms()))
    }

    /// For a cancel action, returns the operation that it cancels.
    pub fn cancels(&self) -> Option<OpKey> {
        let rsc = self.rsc.as_ref()?.id.clone();
        Some(OpKey::new(rsc, self.meta("operation")?, self.interval_ms()))
    }

    /// Returns an attribute's value by its full name, including any `CRM_meta_` prefix.
    pub fn attribute(&self, name: &str) -> Option<&str> {
        let at = self
            .attributes
            .binary_search_by(|(existing, _)| (**existing).cmp(name))
            .ok()?;
        Some(&self.attributes[at].1)
    }

    /// Returns a meta attribute's value: `meta("timeout")` reads `CRM_meta_timeout`.
    pub fn meta(&self, name: &str) -> Option<&str> {
        const PREFIX: &str = "CRM_meta_";
        let at = self.attributes.binary_search_by(|(existing, _)| {
            match existing.as_bytes().cmp_prefix(PREFIX.as_bytes()) {
                std::cmp::Ordering::Equal => existing[PREFIX.len()..].cmp(name),
                other => other,
            }
        });
        Some(&self.attributes[at.ok()?].1)
    }

    /// Returns the interval in milliseconds; 0 for a non-recurring action.
    pub fn interval_ms(&self) -> u64 {
        self.meta("interval")
            .and_then(|text| text.parse().ok())
            .unwrap_or(0)
    }

    /// Returns the agent timeout in milliseconds.
    pub fn timeout_ms(&self) -> Option<u64> {
        self.meta("timeout").and_then(|text| text.parse().ok())
    }

    /// Returns the expected exit status.
    pub fn target_rc(&self) -> i32 {
        self.meta("op_target_rc")
            .and_then(|text| text.parse().ok())
            .unwrap_or(0)
    }

    /// Whether this is a fencing or unfencing action. This includes the fencing of a guest node,
    /// which is done by stopping its container.
    pub fn is_fencing(&self) -> bool {
        self.task == Task::Fence
    }

    /// Returns the fence action to perform, if this is a fencing action.
    pub fn fencing_op(&self) -> Option<FenceAction> {
        let written = || self.meta("stonith_action").and_then(FenceAction::parse);
        self.is_fencing()
            .then(|| written().unwrap_or(FenceAction::Reboot))
    }

    /// Whether this is a fencing action that takes the node down (not unfencing).
    pub fn kills_node(&self) -> bool {
        self.fencing_op().is_some_and(FenceAction::kills)
    }
}

/// Compares the start of a byte string with a prefix, ignoring any bytes beyond the prefix length.
trait ComparePrefix {
    fn cmp_prefix(&self, prefix: &[u8]) -> std::cmp::Ordering;
}

impl ComparePrefix for [u8] {
    fn cmp_prefix(&self, prefix: &[u8]) -> std::cmp::Ordering {
        self[..self.len().min(prefix.len())].cmp(prefix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::terms::Verb;

    #[test]
    fn attributes_are_found_by_their_full_and_by_their_short_name() {
        let start = Task::Resource(Verb::Start);
        let mut action = Action::new(ActionId(1), ActionKind::Resource, start, "db_start_0");
        action.attributes = ["CRM_meta_name", "CRM_meta_timeout", "ip", "timeout"]
            .map(|name| (name.into(), format!("<{name}>").into()))
            .into();
        assert_eq!(action.meta("timeout"), Some("<CRM_meta_timeout>"));
        assert_eq!(action.meta("name"), Some("<CRM_meta_name>"));
        assert_eq!(action.meta("interval"), None);
        assert_eq!(action.attribute("timeout"), Some("<timeout>"));
        assert_eq!(action.attribute("ip"), Some("<ip>"));
    }
}
