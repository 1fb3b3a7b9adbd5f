//! Operations in progress, their remaining time, and the resources that wait for them.

use std::{collections::BTreeMap, fmt};

use systole_protocol::coordinator::{conflicts, restart_backoff};

use crate::{
    cib::Cib,
    graph::NodeRef,
    policy::{NodeIdx, Outcome, RscIdx, facts::Facts},
    terms::{OpKey, Verb, span},
};

/// An operation recorded as pending.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PendingOperation {
    /// Id of the resource.
    pub(crate) rsc: String,
    /// The operation.
    pub(crate) task: Verb,
    /// Name of the node.
    pub(crate) node: String,
    /// Elapsed seconds, if known.
    pub(crate) elapsed_s: Option<i64>,
    /// Timeout in milliseconds.
    pub(crate) timeout_ms: u64,
}

impl fmt::Display for PendingOperation {
    /// Formats as `the start of db on n3 (in progress for 41s of at most 60s)`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (rsc, task, node) = (&self.rsc, &self.task, &self.node);
        write!(f, "the {task} of {rsc} on {node} (in progress")?;
        let timeout = span::readable(self.timeout_ms);
        match self
            .elapsed_s
            .and_then(|seconds| u64::try_from(seconds).ok())
        {
            Some(seconds) => write!(f, " for {} of at most {timeout})", format_seconds(seconds)),
            None => write!(f, " for at most {timeout})"),
        }
    }
}

/// Formats a duration in whole seconds.
fn format_seconds(seconds: u64) -> String {
    match seconds {
        0 => "less than 1s".to_owned(),
        seconds => span::readable(seconds * 1000),
    }
}

impl PendingOperation {
    /// Formats the progress as `for 20s (timeout 1m)`.
    pub(crate) fn progress(&self) -> String {
        let timeout = span::readable(self.timeout_ms);
        match self
            .elapsed_s
            .and_then(|seconds| u64::try_from(seconds).ok())
        {
            Some(seconds) => format!("for {} (timeout {timeout})", format_seconds(seconds)),
            None => format!("(timeout {timeout})"),
        }
    }
}

/// Returns the resource's pending operation, unless it is a monitor.
pub(crate) fn pending_of(facts: &Facts, rsc: RscIdx) -> Option<PendingOperation> {
    let pending = facts.rscs[rsc].pending.as_ref()?;
    (pending.task != Verb::Monitor)
        .then(|| pending_operation(facts, rsc, &pending.task, pending.node, facts.now_s))
}

/// Returns, by configured id, what the planned actions of each resource wait for: a pending
/// operation or a restart backoff. The coordinator decides by the same rules.
pub(crate) fn awaited_operations(cib: &Cib, outcome: &Outcome) -> BTreeMap<String, String> {
    let facts = &outcome.facts;
    let pending = facts.rscs.indexes().filter_map(|rsc| {
        let node = &facts.nodes[facts.rscs[rsc].pending.as_ref()?.node];
        let operation = pending_of(facts, rsc).filter(|_| node.online)?;
        let key = OpKey::new(operation.rsc.as_str(), operation.task.clone(), 0);
        let node = NodeRef {
            name: node.name.clone(),
            uuid: (*node.id).into(),
        };
        Some((conflicts::pending_action(&key, node), operation.to_string()))
    });
    let delayed = outcome.graph.actions().filter_map(|start| {
        let left = span::readable(restart_backoff::remaining_ms(facts, start)?);
        let rsc = &start.rsc.as_ref()?.id;
        Some((
            start.clone(),
            format!("the restart backoff of {rsc} ({left} left)"),
        ))
    });
    let (actions, operations): (Vec<_>, Vec<_>) = pending.chain(delayed).unzip();
    let deferred = conflicts::deferred_actions(cib, &outcome.graph, &actions);
    let waits = outcome.graph.actions().filter_map(|action| {
        let operation = &operations[*deferred.get(&action.id)?];
        Some((action.rsc.as_ref()?.id.base().to_owned(), operation.clone()))
    });
    waits.collect()
}

fn pending_operation(
    facts: &Facts,
    rsc: RscIdx,
    task: &Verb,
    node: NodeIdx,
    now_s: i64,
) -> PendingOperation {
    let entries = facts.history.iter();
    let mut ops = entries
        .filter(|entry| entry.rsc == Some(rsc) && entry.node == node)
        .flat_map(|entry| &entry.recorded.ops)
        .filter(|op| op.task == *task && op.element.get("op-status") == Some("-1"));
    let since_s = ops.find_map(|op| op.last_rc_change);
    PendingOperation {
        rsc: facts.rscs[rsc].id.to_string(),
        task: task.clone(),
        node: facts.nodes[node].name.to_string(),
        elapsed_s: since_s.map(|since_s| (now_s - since_s).max(0)),
        timeout_ms: facts
            .op_meta(rsc, Some(node), &task.clone().into(), 0)
            .timeout_ms,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::policy::{Input, schedule};
    use crate::xml::Limits;

    #[test]
    fn reports_hung_start_with_elapsed_time_and_timeout() {
        let text = "<cib validate-with='pacemaker-4.0' have-quorum='1' dc-uuid='1'><configuration><crm_config/>\
            <nodes><node id='1' uname='n1'/></nodes><resources>\
            <primitive id='db' class='ocf' provider='systole' type='Dummy'><operations>\
            <op id='s' name='start' interval='0' timeout='60s'/></operations></primitive>\
            <primitive id='app' class='systemd' type='app'/><primitive id='mail' class='systemd' type='mail'/></resources>\
            <constraints><rsc_order id='o' first='db' then='app'/></constraints></configuration>\
            <status><node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member' expected='member'>\
            <lrm id='1'><lrm_resources><lrm_resource id='db' class='ocf' provider='systole' type='Dummy'>\
            <lrm_rsc_op id='db_last_0' operation_key='db_start_0' operation='start' call-id='-1' rc-code='193' op-status='-1' \
            interval='0' transition-key='1:1:0:x' transition-magic='-1:193;1:1:0:x' last-rc-change='1000'/>\
            </lrm_resource></lrm_resources></lrm></node_state></status></cib>";
        let cib = Cib::parse(text, &Limits::CIB).expect("well-formed");
        let outcome = schedule(cib.root(), &Input::at(1041));
        let waits = awaited_operations(&cib, &outcome);
        assert!(!waits.contains_key("mail"));
        let operation = pending_of(&outcome.facts, outcome.facts.rsc_by_id("db").unwrap()).unwrap();
        assert_eq!(
            waits["app"],
            "the start of db on n1 (in progress for 41s of at most 1m)"
        );
        let unknown = PendingOperation {
            elapsed_s: None,
            ..operation
        };
        assert_eq!(
            unknown.to_string(),
            "the start of db on n1 (in progress for at most 1m)"
        );
    }
}
