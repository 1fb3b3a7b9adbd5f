//! `--force-*` and `--validate`: run a resource's agent locally, bypassing the cluster.

use crate::{
    failure::Failure,
    ops::run_agent::{self, AgentRunResult, AgentTarget, AgentTask},
    show::{self, xml::text_element},
    tools::tool::Tool,
    xml::Element,
};

use super::CrmResourceArgs;

/// Runs the agent action and prints the result.
pub(super) fn run(
    tool: &mut Tool,
    asked: &CrmResourceArgs,
    task: AgentTask,
) -> Result<(), Failure> {
    let mut subject = match &asked.rsc {
        Some(id) => AgentTarget::from_resource(&mut *tool.access, id, task, asked.force)?,
        None => target_from_options(asked)?,
    };
    for (name, value) in &asked.pairs {
        subject.set_parameter(name, value);
    }
    if let Some(level) = &asked.level {
        subject.set_check_level(level);
    }
    let ran = run_agent::run(subject, task, asked.timeout_ms)?;
    tool.line(&show::format_agent_result(&ran))?;
    tool.element(element(&ran, &asked.pairs));
    ran.result()
}

fn target_from_options(asked: &CrmResourceArgs) -> Result<AgentTarget, Failure> {
    let (Some(class), Some(kind)) = (&asked.class, &asked.agent) else {
        return Err(Failure::usage("Must supply a resource id with -r")
            .cure("or an agent, with --class, --provider and --agent"));
    };
    AgentTarget::from_agent(class, asked.provider.as_deref(), kind)
}

/// Builds the `command` element that clients read: the agent's output, or else why it was not run.
fn command_element(ran: &AgentRunResult) -> Option<Element> {
    let (out, mut errors) = (ran.heard.out(), ran.heard.errors());
    if out.is_empty() && errors.is_empty() {
        errors = ran.outcome.reason.clone()?;
    }
    let streams = [("stdout", out), ("stderr", errors)];
    let streams = streams.into_iter().filter(|(_, text)| !text.is_empty());
    let streams = streams.map(|(name, text)| text_element("output", &text).with("source", name));
    let command = Element::new("command").with("code", ran.outcome.rc.0.to_string());
    Some(command.with_children(streams))
}

fn element(ran: &AgentRunResult, pairs: &[(String, String)]) -> Element {
    let rsc = ran.subject.rsc.as_deref();
    let mut overrides = Element::new("overrides");
    for (name, value) in pairs {
        overrides.push(
            Element::new("override")
                .with_some("rsc", rsc)
                .with("name", name)
                .with("value", value),
        );
    }
    let agent = &ran.subject.agent;
    let (status, rc) = (ran.outcome.status, ran.outcome.rc);
    let reason = ran.outcome.reason.as_deref();
    let mut action = Element::new("resource-agent-action")
        .with("action", ran.task.option_name())
        .with("class", &agent.class)
        .with("type", &agent.kind)
        .with_some("rsc", rsc)
        .with_some("provider", agent.provider.as_deref())
        .with_child(overrides)
        .with_child(
            Element::new("agent-status")
                .with("code", rc.0.to_string())
                .with("message", rc.text())
                .with("execution_code", status.code().to_string())
                .with("execution_message", status.text())
                .with_some("reason", reason),
        );
    if let Some(said) = command_element(ran) {
        action.push(said);
    }
    action
}
