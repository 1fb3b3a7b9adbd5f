//! Output of a resource's failed agent runs, fetched from the nodes that ran them.

use super::{ExplainContext, types::AgentFailure};
use crate::{
    access::{Access, send_request},
    analysis::problem_record::{RecordedProblem, Subject, recorded_problems},
    analysis::problems::{describe_failure, failure_time_s},
    executor::FailureOutput,
    policy::RscIdx,
    show::time::Time,
    terms::DateTime,
};

/// Maximum number of lines shown per run; the node's log has more.
const MAX_LINES_PER_RUN: usize = 10;

/// Maximum number of runs shown.
const MAX_RUNS: usize = 3;

/// Returns the open problem of a resource's service.
fn open_problem(context: &ExplainContext, rsc: RscIdx) -> Option<RecordedProblem> {
    let facts = &context.outcome.facts;
    let subject = Subject::Resource(facts.rscs[facts.root_of(rsc)].xml_id.to_string());
    let mut record = recorded_problems(&context.cib).into_iter();
    record.find(|it| it.is_open() && it.subject == subject)
}

/// Describes the last failure of a resource unless `said` has its reason, and its open problem.
pub(super) fn describe_recent_failures(
    context: &ExplainContext,
    rsc: RscIdx,
    said: &str,
) -> Vec<String> {
    let facts = &context.outcome.facts;
    let inside = facts.descend(rsc);
    let failed = facts
        .failed_ops
        .iter()
        .filter(|it| inside.contains(&it.rsc));
    let last = failed
        .max_by_key(|it| failure_time_s(facts, it))
        .filter(|it| {
            let op = &facts.history.at(it.entry.0).recorded.ops[it.entry.1];
            op.element
                .get("exit-reason")
                .is_none_or(|reason| reason.is_empty() || !said.contains(reason))
        });
    let last = last.filter(|_| !said.contains(" failed")).map(|it| {
        let at = failure_time_s(facts, it).map(|it| format!(" at {}", DateTime::from_epoch(it)));
        let id = &facts.rscs[it.rsc].xml_id;
        format!(
            "{id} last failed{}: {}.",
            at.unwrap_or_default(),
            describe_failure(facts, it)
        )
    });
    let problem = open_problem(context, rsc)
        .map(|it| format!("Its problem is open ({}).", it.describe_course()));
    last.into_iter().chain(problem).collect()
}

/// Returns the agent output for the current failures of a resource and its members, and for those
/// of its open problem. The result is empty if the user is not authorized or the command works on a
/// CIB file.
pub fn fetch_failure_output(
    access: &mut dyn Access,
    context: &ExplainContext,
    top: RscIdx,
) -> Vec<FailureOutput> {
    let facts = &context.outcome.facts;
    let inside = facts.descend(top);
    let failed = facts
        .failed_ops
        .iter()
        .filter(|op| inside.contains(&op.rsc));
    let failed = Vec::from_iter(failed.map(|op| (&*op.key, facts.nodes[op.node].name.as_str())));
    // Another attempt clears the failures.
    let is_open = open_problem(context, top).is_some_and(|it| it.failures > 0);
    if failed.is_empty() && !is_open || !access.live() || access.is_read_only() {
        return Vec::new();
    }
    let ids = inside
        .iter()
        .map(|it| &facts.rscs[*it])
        .flat_map(|it| [&it.id, &it.xml_id]);
    let names = std::collections::BTreeSet::from_iter(ids.map(ToString::to_string));
    let mut outputs = send_request(access, Vec::from_iter(names)).unwrap_or_default();
    outputs.retain(|it| is_open || failed.contains(&(&it.op, &it.node)));
    outputs.sort_by_key(|it| it.at_s);
    outputs.split_off(outputs.len().saturating_sub(MAX_RUNS))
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
    let is_from_systemd = |line: &String| line.contains(".service");
    if outputs.iter().any(|it| !it.lines.is_empty())
        && outputs.iter().flat_map(|it| &it.lines).all(is_from_systemd)
    {
        out.push_str("The program wrote nothing to the journal. If it has a log file of its own, read that.\n");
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
