//! The output of the latest failed agent actions on this node.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;

use super::agent_output::{FailureOutput, sanitize_line};
use super::types::Execution;
use crate::terms::{ExecStatus, OcfExit, RscId};

/// Maximum number of failures kept across all resources.
const MAX_FAILURES: usize = 64;

/// Stores the output of recent failures.
#[derive(Debug, Default)]
pub struct AgentOutputStore(Mutex<Inner>);

impl AgentOutputStore {
    /// Stores the output of an agent that has exited.
    pub(super) fn record_output(&self, rsc: RscId, lines: Vec<String>) {
        let mut inner = self
            .0
            .lock()
            .expect("the output store lock is not poisoned");
        inner.unevaluated.insert(rsc, lines);
    }

    /// Evaluates a run's result and returns a failure report if it failed.
    pub(super) fn record_result(&self, result: &Execution, now_s: i64) -> Option<FailureOutput> {
        let mut inner = self
            .0
            .lock()
            .expect("the output store lock is not poisoned");
        let lines = inner.unevaluated.remove(&result.op.rsc).unwrap_or_default();
        // A probe does not count as failed if it reports "running" or "not installed".
        let is_probe_finding = matches!(
            result.rc,
            OcfExit::OK | OcfExit::PROMOTED | OcfExit::NOT_INSTALLED
        );
        if !result.failed() || result.op.is_probe() && is_probe_finding {
            return None;
        }
        let description = match result.status {
            ExecStatus::Done => result.rc.text(),
            status => status.text(),
        };
        let description = match result.exit_reason.as_str() {
            "" => description.to_owned(),
            reason => format!("{description} ({})", sanitize_line(reason)),
        };
        let failure = FailureOutput {
            node: result.node.to_string(),
            rsc: result.op.rsc.to_string(),
            op: result.op.to_string(),
            how: description,
            at_s: now_s,
            lines,
        };
        if !failure.lines.is_empty() {
            // Keep only the latest failure of each operation, because a monitor that keeps failing
            // repeats the same output.
            inner.failures.retain(|older| older.op != failure.op);
            inner.failures.push_back(failure.clone());
            if inner.failures.len() > MAX_FAILURES {
                inner.failures.pop_front();
            }
        }
        Some(failure)
    }

    /// Returns the failures of these resources, oldest first.
    pub fn failures_for(&self, rscs: &[String]) -> Vec<FailureOutput> {
        let inner = self
            .0
            .lock()
            .expect("the output store lock is not poisoned");
        let matching = inner
            .failures
            .iter()
            .filter(|failure| rscs.contains(&failure.rsc));
        matching.cloned().collect()
    }
}

#[derive(Debug, Default)]
struct Inner {
    /// Output of runs whose result has not been evaluated yet, at most one per resource.
    unevaluated: BTreeMap<RscId, Vec<String>>,
    failures: VecDeque<FailureOutput>,
}
