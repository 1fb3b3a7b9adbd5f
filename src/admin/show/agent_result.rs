//! Formats the result and output of a manually run agent.

use crate::{ops::run_agent::AgentRunResult, terms::ExecStatus};

/// Formats the agent's exit status, or the reason why the agent could not be run.
#[doc(hidden)]
pub fn format_agent_result(run: &AgentRunResult) -> String {
    let (agent, command) = (&run.subject.agent, run.task.option_name());
    let subject = match &run.subject.rsc {
        Some(id) => format!("for {id} ({agent})"),
        None => format!("({agent})"),
    };
    let reason = run.outcome.reason.as_deref();
    let reason_suffix = reason
        .map(|reason| format!(": {reason}"))
        .unwrap_or_default();
    let (status, rc) = (run.outcome.status, run.outcome.rc);
    let mut page = if status == ExecStatus::Done {
        format!(
            "Operation {command} {subject} returned {} ({}{reason_suffix})",
            rc.0,
            rc.text()
        )
    } else {
        format!("Operation {command} {subject} could not be executed ({status}{reason_suffix})")
    };
    for text in [run.heard.stdout(), run.heard.stderr()] {
        if !text.trim().is_empty() {
            page.push('\n');
            page.push_str(text.trim_end());
        }
    }
    page
}
