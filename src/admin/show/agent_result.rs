//! Formats the result and output of a manually run agent.

use crate::{ops::run_agent::AgentRunResult, terms::ExecStatus};

/// Formats the agent's exit status, or why it could not be run.
#[doc(hidden)]
pub fn format_agent_result(ran: &AgentRunResult) -> String {
    let (agent, command) = (&ran.subject.agent, ran.task.option_name());
    let who = match &ran.subject.rsc {
        Some(id) => format!("for {id} ({agent})"),
        None => format!("({agent})"),
    };
    let reason = ran.outcome.reason.as_deref();
    let also = reason
        .map(|reason| format!(": {reason}"))
        .unwrap_or_default();
    let (status, rc) = (ran.outcome.status, ran.outcome.rc);
    let mut page = if status == ExecStatus::Done {
        format!(
            "Operation {command} {who} returned {} ({}{also})",
            rc.0,
            rc.text()
        )
    } else {
        format!("Operation {command} {who} could not be executed ({status}{also})")
    };
    for text in [ran.heard.out(), ran.heard.errors()] {
        if !text.trim().is_empty() {
            page.push('\n');
            page.push_str(text.trim_end());
        }
    }
    page
}
