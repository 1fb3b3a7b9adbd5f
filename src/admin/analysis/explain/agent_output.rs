//! Output of a resource's failed agent runs, fetched from the nodes that ran them.

use super::{ExplainContext, types::AgentFailure};
use crate::{
    access::{Access, send_request},
    executor::FailureOutput,
    policy::RscIdx,
    show::time::Time,
    terms::DateTime,
};

/// Maximum number of lines shown per run; the node's log has more.
const MAX_LINES_PER_RUN: usize = 10;

/// Returns the agent output for the current failures of a resource and its members. The result is
/// empty if the user is not authorized or the command works on a CIB file.
pub fn fetch_failure_output(
    access: &mut dyn Access,
    context: &ExplainContext,
    top: RscIdx,
) -> Vec<FailureOutput> {
    let facts = &context.outcome.facts;
    let inside = facts.descend(top);
    let mut failed = Vec::new();
    for op in facts
        .failed_ops
        .iter()
        .filter(|op| inside.contains(&op.rsc))
    {
        let node = facts.nodes[op.node].name.to_string();
        failed.push((op.key.to_string(), node));
    }
    if failed.is_empty() || !access.live() {
        return Vec::new();
    }
    let mut names: Vec<String> = failed
        .iter()
        .filter_map(|(key, _)| key.parse::<crate::terms::OpKey>().ok())
        .map(|key| key.rsc.to_string())
        .collect();
    names.sort();
    names.dedup();
    let mut outputs = send_request(access, names).unwrap_or_default();
    outputs.retain(|it| {
        failed
            .iter()
            .any(|(key, node)| *key == it.op && *node == it.node)
    });
    outputs
}

/// Formats the output as text.
pub fn as_text(outputs: &[FailureOutput]) -> String {
    let mut out = String::new();
    for it in outputs {
        let at = DateTime::from_epoch(it.at_s);
        out.push_str(&format!(
            "\n{} failed on {} at {at}: {}. Its agent printed:\n",
            it.op, it.node, it.how
        ));
        let omitted = it.lines.len().saturating_sub(MAX_LINES_PER_RUN);
        if omitted > 0 {
            out.push_str(&format!(
                "  ({omitted} more lines are in the log of {})\n",
                it.node
            ));
        }
        for line in &it.lines[omitted..] {
            out.push_str(&format!("  | {line}\n"));
        }
    }
    out
}

/// Returns the output of one run in structured form.
pub(super) fn agent_failure(output: &FailureOutput) -> AgentFailure {
    AgentFailure {
        operation: output.op.clone(),
        node: output.node.clone(),
        time: Time::from_seconds(output.at_s),
        result: output.how.clone(),
        printed: output.lines.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shows_last_output_lines_with_node_and_time() {
        let output = FailureOutput {
            node: "h2".into(),
            rsc: "db".into(),
            op: "db_start_0".into(),
            how: "Error occurred".into(),
            at_s: 0,
            lines: (1..=12).map(|n| format!("line {n}")).collect(),
        };
        let text = as_text(std::slice::from_ref(&output));
        let prefix = "\ndb_start_0 failed on h2 at 1970-01-01 00:00:00Z: Error occurred. Its agent printed:\n  \
            (2 more lines are in the log of h2)\n  | line 3\n";
        assert!(text.starts_with(prefix), "{text}");
        assert!(text.ends_with("  | line 12\n"), "{text}");
        assert_eq!(agent_failure(&output).printed[11], "line 12");
    }
}
