//! Turns executor results into writes to the status section. A failure's fail count and history
//! entry are written atomically, so a crash cannot lose one of them. // rules/cluster §11, §13

use super::{
    attribute::{self, FailCountIncrement},
    node_state::{DEBUG_ORIGIN, NodeIdentity},
};
use crate::{
    cib::{Cib, Command, Op, Target},
    terms::{
        AgentName, ExecStatus, NodeName, OcfExit, OpKey, RscId, TransitionKey, TransitionMagic,
        Verb,
    },
    xml::{Element, xpath::literal},
};

/// One execution of an operation, with all fields of a history entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Execution {
    /// The agent.
    pub agent: AgentName,
    /// The operation key, with the resource id that is used in the history.
    pub op: OpKey,
    /// The requesting transition action and the expected exit status.
    pub key: TransitionKey,
    /// The call id on the node; -1 while pending.
    pub call_id: i64,
    /// The execution status.
    pub status: ExecStatus,
    /// Exit status of the agent.
    pub rc: OcfExit,
    /// The reason for the failure. Written only for failures.
    pub exit_reason: String,
    /// Run time in Unix seconds; for recurring operations, the time of the last result change.
    pub last_rc_change_s: Option<i64>,
    /// How long the agent ran.
    pub exec_ms: Option<u64>,
    /// How long the operation was queued.
    pub queue_ms: Option<u64>,
    /// Digests of the parameters.
    pub digests: Digests,
    /// Feature set of the requesting DC.
    pub feature_set: String,
    /// The node that ran the operation.
    pub node: NodeName,
    /// Type and operation of a notification.
    pub notify: Option<(String, String)>,
    /// Source and target of a migration.
    pub migrate: Option<(String, String)>,
    /// The container that the resource runs in, if any.
    pub container: Option<String>,
    /// The resource's `shutdown-lock` in Unix seconds, or 0 to clear it.
    pub shutdown_lock: Option<i64>,
    /// `on-fail=ignore`: a failure is recorded but does not increase the fail count.
    pub ignore_failure: bool,
    /// How a failure relates to the ones before it.
    pub recurrence: Recurrence,
}

/// How a failure relates to the resource's recent ones on its node. // rules/cluster §11.1
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Recurrence {
    /// It counts, and has no other effect.
    #[default]
    Ordinary,
    /// It does not count, because polling could not have found it yet.
    Premature,
    /// Restarts have not helped. That excludes the node, unless `migration-threshold` is set.
    Persistent,
    /// The same for failures that events have revealed, to which that threshold does not apply.
    Rapid,
}

impl Recurrence {
    /// The attribute of a `last_failure` entry. It names the call, because a later failure is merged
    /// into the same entry.
    const ATTRIBUTE: &str = "recurrence";

    fn mark(self, call_id: i64) -> Option<String> {
        match self {
            Self::Ordinary | Self::Premature => None,
            Self::Persistent => Some(format!("persistent:{call_id}")),
            Self::Rapid => Some(format!("rapid:{call_id}")),
        }
    }

    /// Reads the assessment in a history entry.
    pub fn of_entry(entry: &Element, call_id: i64) -> Self {
        let mark = entry.get(Self::ATTRIBUTE);
        let is_marked = |it: &Self| mark.is_some() && it.mark(call_id).as_deref() == mark;
        let found = [Self::Persistent, Self::Rapid].into_iter().find(is_marked);
        found.unwrap_or_default()
    }
}

/// Digests of an operation's parameters. // rules/cluster §13.3
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Digests {
    /// The digest of all parameters (`op-digest`).
    pub all: String,
    /// The names of the parameters whose change requires a restart (`op-force-restart`), and their
    /// digest (`op-restart-digest`).
    pub restart: Option<(String, String)>,
    /// The names of the private parameters (`op-secure-params`), and the digest of all others
    /// (`op-secure-digest`).
    pub secure: Option<(String, String)>,
}

impl Execution {
    /// Returns the status to record. An error that only reports an unexpected resource state is
    /// recorded as done.
    fn recorded_status(&self) -> ExecStatus {
        let states = [
            OcfExit::NOT_RUNNING,
            OcfExit::PROMOTED,
            OcfExit::DEGRADED,
            OcfExit::DEGRADED_PROMOTED,
        ];
        match self.status {
            ExecStatus::Error if states.contains(&self.rc) => ExecStatus::Done,
            status => status,
        }
    }

    /// Whether the execution is recorded as a failure. // rules/cluster §13.1
    pub fn is_failed(&self) -> bool {
        match self.recorded_status() {
            ExecStatus::Pending | ExecStatus::Cancelled => false,
            ExecStatus::Done
            | ExecStatus::HardError
            | ExecStatus::FatalError
            | ExecStatus::NotInstalled => self.rc.0 != self.key.target_rc,
            ExecStatus::TimedOut
            | ExecStatus::NotSupported
            | ExecStatus::Error
            | ExecStatus::NotConnected
            | ExecStatus::Invalid
            | ExecStatus::NoFenceDevice
            | ExecStatus::NoSecrets => true,
        }
    }

    /// Returns the operation key under which the execution is recorded.
    fn recorded_op(&self) -> OpKey {
        let task = match &self.op.task {
            Verb::Reload | Verb::ReloadAgent if self.recorded_status() == ExecStatus::Done => {
                Verb::Start
            }
            Verb::Reload | Verb::ReloadAgent => Verb::Monitor,
            task => task.clone(),
        };
        OpKey {
            task,
            ..self.op.clone()
        }
    }

    /// Returns the effect on the fail count: `None` if no failure is recorded, `Some(None)` if only
    /// the failure time is recorded. // rules/cluster §11
    fn fail_count_effect(&self, offsets: FailCountOffsets) -> Option<Option<FailCountIncrement>> {
        let incomplete = [ExecStatus::Pending, ExecStatus::Cancelled].contains(&self.status);
        if incomplete || self.rc.effective().0 == self.key.target_rc {
            return None;
        }
        if self.ignore_failure || self.recurrence == Recurrence::Premature {
            return Some(None);
        }
        let infinity = |fatal| {
            if fatal {
                FailCountIncrement::Infinity
            } else {
                FailCountIncrement::One
            }
        };
        let outside_transition = self.key.transition == -1;
        match self.recorded_op().task {
            _ if self.op.interval_ms > 0 => Some(Some(FailCountIncrement::One)),
            Verb::Promote | Verb::Demote => Some(Some(FailCountIncrement::One)),
            Verb::Start => Some(Some(infinity(offsets.start_is_fatal))),
            Verb::Stop => Some(Some(infinity(offsets.stop_is_fatal))),
            Verb::Monitor
            | Verb::Notify
            | Verb::MigrateTo
            | Verb::MigrateFrom
            | Verb::Reload
            | Verb::ReloadAgent
            | Verb::MetaData
            | Verb::Cancel
            | Verb::Delete
            | Verb::Other(_) => outside_transition.then_some(Some(FailCountIncrement::One)),
        }
    }
}

/// How failures affect the fail count: a graph's `failed-start-offset` and `failed-stop-offset`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FailCountOffsets {
    /// Whether a failed start sets the fail count to INFINITY.
    pub start_is_fatal: bool,
    /// Whether a failed stop sets the fail count to INFINITY.
    pub stop_is_fatal: bool,
}

impl Default for FailCountOffsets {
    fn default() -> Self {
        Self {
            start_is_fatal: true,
            stop_is_fatal: true,
        }
    }
}

impl FailCountOffsets {
    /// Reads the settings from the cluster options.
    pub fn from_cib(cib: &Cib) -> Self {
        use crate::cib::config::options;
        let start_is_fatal = options::boolean(cib, "start-failure-is-fatal");
        Self {
            start_is_fatal,
            stop_is_fatal: true,
        }
    }
}

/// Returns the write that records a completed execution.
pub fn result(node: &NodeIdentity, execution: &Execution, offsets: FailCountOffsets) -> Command {
    results(node, std::slice::from_ref(execution), offsets)
}

/// Returns a single write that records several completed executions.
pub fn results(
    node: &NodeIdentity,
    executions: &[Execution],
    offsets: FailCountOffsets,
) -> Command {
    let now_s = executions
        .iter()
        .filter_map(|e| e.last_rc_change_s)
        .max()
        .unwrap_or(0);
    let mut commands = Vec::new();
    for execution in executions {
        commands.push(entry_command(node, execution));
        if let Some(count) = execution.fail_count_effect(offsets) {
            let op = execution.recorded_op();
            let when_s = execution.last_rc_change_s.unwrap_or(now_s);
            commands.push(attribute::failed(node, &op, count, when_s));
        }
    }
    combine_commands(commands).at(now_s)
}

/// Returns the write that records an execution as pending.
pub fn pending(node: &NodeIdentity, execution: &Execution) -> Command {
    let pending = Execution {
        call_id: -1,
        status: ExecStatus::Pending,
        rc: OcfExit::PENDING,
        ..execution.clone()
    };
    entry_command(node, &pending).at(execution.last_rc_change_s.unwrap_or(0))
}

/// Returns the write that merges a node's local history into the CIB. Fail counts are unchanged,
/// because failures were counted when they occurred.
pub fn merge_history(node: &NodeIdentity, executions: &[Execution]) -> Command {
    let entries = executions.iter();
    Command::transaction(entries.map(|e| entry_command(node, e)).collect())
}

/// The `lrm_resource` attribute with the beginning of a stop whose entry a probe has replaced, as Unix time in
/// milliseconds.
#[doc(hidden)]
pub const STOP_TIME_ATTRIBUTE: &str = "stop-began-ms";

/// Returns the write that sets [`STOP_TIME_ATTRIBUTE`]. It must follow a result of the resource.
#[doc(hidden)]
pub fn stop_time(node: &NodeIdentity, rsc: &RscId, began_ms: i64) -> Command {
    let entry = Element::new("lrm_resource")
        .with("id", rsc.as_str())
        .with(STOP_TIME_ATTRIBUTE, began_ms.to_string());
    let state = node.element().with_child(lrm_element(node, vec![entry]));
    Command::modify("status", state).or_create()
}

/// Returns the write that removes the entry of a cancelled recurring operation.
pub fn cancelled(
    node: &NodeIdentity,
    op: &OpKey,
    call_id: Option<i64>,
    key: Option<&TransitionKey>,
) -> Command {
    let mut conditions = vec![format!("@id={}", literal(&op.to_string()))];
    conditions.extend(call_id.map(|id| format!("@call-id={}", literal(&id.to_string()))));
    conditions.extend(key.map(|key| format!("@transition-key={}", literal(&key.to_string()))));
    let below = format!(
        "{}/lrm_rsc_op[{}]",
        resource_path(&op.rsc),
        conditions.join(" and ")
    );
    Command::delete_xpath(&node.xpath(&below))
}

/// Returns a command for use as a transaction precondition. The command fails unless the
/// `<node_state>` has this incarnation number and that incarnation has not been fenced.
pub fn require_incarnation(node: &NodeIdentity, incarnation: u64) -> Command {
    let incarnation_literal = literal(&incarnation.to_string());
    let entry = Target::XPath(node.xpath(&format!(
        "[@incarnation={incarnation_literal} and not(@fenced-incarnation={incarnation_literal})]"
    )));
    Command::new(Op::Modify, entry, Some(node.element()))
}

/// Returns the write that withdraws a pending operation that will not run. If the operation's entry
/// is still pending, the write deletes the resource's whole history on the node, which forces a
/// probe. Otherwise the write has no effect.
///
/// Deleting only the pending entry is not enough. That entry overwrote the result of the last
/// operation, so the remaining entries (such as a monitor from before the last stop) would be
/// misleading.
pub fn withdrawn(node: &NodeIdentity, op: &OpKey, key: &TransitionKey) -> Command {
    let below = format!(
        "{}[lrm_rsc_op[@transition-key={} and @op-status='{}']]",
        resource_path(&op.rsc),
        literal(&key.to_string()),
        ExecStatus::Pending.code()
    );
    Command::delete_xpath(&node.xpath(&below))
}

/// Returns the write that deletes a resource's history and failures on a node.
pub fn cleaned(node: &NodeIdentity, rsc: &RscId) -> Command {
    Command::transaction(vec![
        delete_resource_history(node, rsc),
        attribute::clear_failures(node, rsc, None),
    ])
}

/// Returns the write that deletes a resource's history on a node.
pub fn delete_resource_history(node: &NodeIdentity, rsc: &RscId) -> Command {
    Command::delete_xpath(&node.xpath(&resource_path(rsc)))
}

/// Returns the write that clears fail counts and the last-failure entry, for one operation or for
/// all.
pub fn failures_cleared(node: &NodeIdentity, rsc: &RscId, op: Option<(&Verb, u64)>) -> Command {
    let id = literal(&format!("{rsc}_last_failure_0"));
    let mut condition = format!("@id={id}");
    if let Some((task, interval_ms)) = op {
        let interval = literal(&interval_ms.to_string());
        condition += &format!(
            " and @operation={} and @interval={interval}",
            literal(task.as_str())
        );
    }
    let entry = node.xpath(&format!("{}/lrm_rsc_op[{condition}]", resource_path(rsc)));
    Command::transaction(vec![
        attribute::clear_failures(node, rsc, op),
        Command::delete_xpath(&entry),
    ])
}

fn resource_path(rsc: &RscId) -> String {
    format!(
        "/lrm/lrm_resources/lrm_resource[@id={}]",
        literal(rsc.as_str())
    )
}

fn combine_commands(mut commands: Vec<Command>) -> Command {
    match commands.pop() {
        Some(command) if commands.is_empty() => command,
        last => {
            commands.extend(last);
            Command::transaction(commands)
        }
    }
}

fn entry_command(node: &NodeIdentity, execution: &Execution) -> Command {
    let mut rsc = Element::new("lrm_resource")
        .with("id", execution.op.rsc.as_str())
        .with("type", &execution.agent.kind)
        .with("class", &execution.agent.class)
        .with_some("provider", execution.agent.provider.as_deref())
        .with_some("container", execution.container.as_deref())
        .with_some(
            "shutdown-lock",
            execution.shutdown_lock.map(|s| s.to_string()),
        );
    for id in entry_ids(execution) {
        rsc.push(entry_element(execution, &id));
    }
    let state = node.element().with_child(lrm_element(node, vec![rsc]));
    Command::modify("status", state).or_create()
}

fn lrm_element(node: &NodeIdentity, resources: Vec<Element>) -> Element {
    let resources = Element::new("lrm_resources").with_children(resources);
    Element::new("lrm")
        .with("id", &node.id)
        .with_child(resources)
}

/// Returns the ids of the history entries that an execution is written to. // rules/cluster §13.1
fn entry_ids(execution: &Execution) -> Vec<String> {
    let op = execution.recorded_op();
    let rsc = &op.rsc;
    let last = format!("{rsc}_last_0");
    match (&execution.notify, &op.task) {
        (Some((kind, task)), Verb::Notify) => vec![format!("{rsc}_{kind}_notify_{task}_0")],
        (_, Verb::MigrateTo | Verb::MigrateFrom) => vec![op.to_string()],
        _ if execution.is_failed() => {
            let failure = format!("{rsc}_last_failure_0");
            if op.interval_ms == 0 {
                vec![failure, last]
            } else {
                vec![failure]
            }
        }
        _ if op.interval_ms > 0 => vec![op.to_string()],
        _ => vec![last],
    }
}

fn entry_element(execution: &Execution, id: &str) -> Element {
    let status = execution.recorded_status();
    let (code, rc) = (status.code(), execution.rc.0);
    let op = execution.recorded_op();
    let magic = TransitionMagic {
        status: code,
        rc,
        key: execution.key.clone(),
    };
    let reason = if execution.is_failed() {
        execution.exit_reason.as_str()
    } else {
        ""
    };
    let times = execution.last_rc_change_s;
    let (restart, secure) = (&execution.digests.restart, &execution.digests.secure);
    Element::new("lrm_rsc_op")
        .with("id", id)
        .with("operation_key", op.to_string())
        .with("operation", &op.task)
        .with("crm-debug-origin", DEBUG_ORIGIN)
        .with("crm_feature_set", &execution.feature_set)
        .with("transition-key", execution.key.to_string())
        .with("transition-magic", magic.to_string())
        .with("exit-reason", reason)
        .with("on_node", execution.node.as_str())
        .with("call-id", execution.call_id.to_string())
        .with("rc-code", rc.to_string())
        .with("op-status", code.to_string())
        .with("interval", op.interval_ms.to_string())
        .with_some("last-rc-change", times.map(|s| s.to_string()))
        .with_some(
            "exec-time",
            times.map(|_| execution.exec_ms.unwrap_or(0).to_string()),
        )
        .with_some(
            "queue-time",
            times.map(|_| execution.queue_ms.unwrap_or(0).to_string()),
        )
        .with_some(
            Recurrence::ATTRIBUTE,
            execution.recurrence.mark(execution.call_id),
        )
        .with("op-digest", &execution.digests.all)
        .with_some("op-force-restart", restart.as_ref().map(|(names, _)| names))
        .with_some(
            "op-restart-digest",
            restart.as_ref().map(|(_, digest)| digest),
        )
        .with_some("op-secure-params", secure.as_ref().map(|(names, _)| names))
        .with_some(
            "op-secure-digest",
            secure.as_ref().map(|(_, digest)| digest),
        )
        .with_some(
            "migrate_source",
            execution.migrate.as_ref().map(|(source, _)| source),
        )
        .with_some(
            "migrate_target",
            execution.migrate.as_ref().map(|(_, target)| target),
        )
}

#[cfg(test)]
mod tests;
