//! Log lines and metrics for the results of agents.

use crate::counts;
use crate::executor::agent_output::FailureOutput;
use crate::executor::types::Execution;
use crate::terms::{ExecStatus, Verb};

/// Logs a successful operation that has changed the resource's state.
pub(super) fn log_success(result: &Execution) {
    let (op, node) = (&result.op, &result.node);
    if !result.failed() && !matches!(op.task, Verb::Monitor | Verb::Notify) {
        let ms = result.exec_ms.unwrap_or(0);
        tracing::info!(%node, resource = %op.rsc, operation = %op, "{op} on {node} succeeded in {ms} ms");
    }
}

/// Logs a failure with the agent's output at a level that is enabled by default.
pub(super) fn log_failure(failure: &FailureOutput) {
    let FailureOutput {
        op,
        rsc,
        node,
        how,
        lines,
        ..
    } = failure;
    if lines.is_empty() {
        tracing::warn!(%node, resource = %rsc, operation = %op, "{op} on {node} failed: {how}");
    } else {
        tracing::warn!(
            %node,
            resource = %rsc,
            operation = %op,
            "{op} on {node} failed: {how}; the agent printed:\n    {}",
            lines.join("\n    ")
        );
    }
}

/// Updates the metrics for a result.
pub(super) fn record_result_metrics(result: &Execution, failed: bool) {
    let (rsc, task) = (result.op.rsc.base(), result.op.task.as_str());
    if failed {
        let reason = match result.status {
            ExecStatus::TimedOut => "timeout",
            ExecStatus::NotInstalled => "missing",
            _ => "exit",
        };
        counts::ACTION_FAILURES.add([rsc, task, reason]);
    } else if result.op.task == Verb::Start && result.agent.kind.starts_with("IPaddr") {
        counts::ADDRESS_MOVES.add([rsc]);
    }
}
