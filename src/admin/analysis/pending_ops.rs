//! Operations in progress and their remaining time. A new transition starts only after the previous
//! one has finished, so a hung start delays other resources.

use std::fmt;

use crate::{
    policy::{NodeIdx, RscIdx, facts::Facts},
    terms::{Verb, span},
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

/// Returns the pending resource operation with the most time left until its timeout.
pub(crate) fn longest_pending(facts: &Facts, now_s: i64) -> Option<PendingOperation> {
    let of = |rsc: RscIdx| {
        let pending = facts.rscs[rsc].pending.as_ref()?;
        let recurring = pending.task == Verb::Monitor;
        (!recurring).then(|| pending_operation(facts, rsc, &pending.task, pending.node, now_s))
    };
    let left_ms = |it: &PendingOperation| {
        let elapsed_ms = it.elapsed_s.unwrap_or(0).saturating_mul(1000);
        i64::try_from(it.timeout_ms)
            .unwrap_or(i64::MAX)
            .saturating_sub(elapsed_ms)
    };
    facts.rscs.indexes().filter_map(of).max_by_key(left_ms)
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
    use crate::cib::Cib;
    use crate::ops::facts::facts_of;
    use crate::xml::Limits;

    #[test]
    fn reports_hung_start_with_elapsed_time_and_timeout() {
        let text = "<cib validate-with='pacemaker-4.0' have-quorum='1' dc-uuid='1'><configuration><crm_config/>\
            <nodes><node id='1' uname='n1'/></nodes><resources>\
            <primitive id='db' class='ocf' provider='systole' type='Dummy'><operations>\
            <op id='s' name='start' interval='0' timeout='60s'/></operations></primitive></resources><constraints/></configuration>\
            <status><node_state id='1' uname='n1' in_ccm='true' crmd='online' join='member' expected='member'>\
            <lrm id='1'><lrm_resources><lrm_resource id='db' class='ocf' provider='systole' type='Dummy'>\
            <lrm_rsc_op id='db_last_0' operation_key='db_start_0' operation='start' call-id='-1' rc-code='193' op-status='-1' \
            interval='0' transition-key='1:1:0:x' transition-magic='-1:193;1:1:0:x' last-rc-change='1000'/>\
            </lrm_resource></lrm_resources></lrm></node_state></status></cib>";
        let cib = Cib::parse(text, &Limits::CIB).expect("well-formed");
        let operation = longest_pending(&facts_of(&cib), 1041).expect("an operation is pending");
        assert_eq!(
            operation.to_string(),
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
        assert_eq!(longest_pending(&facts_of(&Cib::empty()), 0), None);
    }
}
