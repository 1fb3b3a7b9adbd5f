//! Log lines and metrics for the results of agents.

use crate::counts;
use crate::executor::agent_output::FailureOutput;
use crate::executor::types::{Execution, Invocation};
use crate::language::secret::mask_values;
use crate::process::{self, ProcessExit};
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

pub(super) fn log_output(call: &Invocation, output: &process::ProcessOutput, secrets: &[String]) {
    let (resource, operation, ms) = (&call.rsc, &call.task, output.run_ms);
    match &output.how {
        ProcessExit::Exited(0) => tracing::debug!(%resource, %operation, ms, "agent succeeded"),
        how => tracing::debug!(%resource, %operation, ms, ?how, "agent finished"),
    }
    for (stream, captured) in [("stdout", &output.stdout), ("stderr", &output.stderr)] {
        if !captured.is_empty() {
            let text = mask_values(&captured.text(), secrets);
            tracing::debug!(%resource, %operation, stream, text = text.trim_end(), "agent output");
        }
        if captured.truncated() {
            tracing::warn!(
                %resource,
                %operation,
                stream,
                "the {stream} of {operation} of {resource} exceeded the size limit and was truncated"
            );
        }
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
