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
    options: &CrmResourceArgs,
    task: AgentTask,
) -> Result<(), Failure> {
    let mut target = match &options.rsc {
        Some(id) => AgentTarget::from_resource(&mut *tool.access, id, task, options.force)?,
        None => target_from_options(options)?,
    };
    for (name, value) in &options.pairs {
        target.set_parameter(name, value);
    }
    if let Some(level) = &options.level {
        target.set_check_level(level);
    }
    let result = run_agent::run(target, task, options.timeout_ms)?;
    tool.line(&show::format_agent_result(&result))?;
    tool.element(element(&result, &options.pairs));
    result.result()
}

fn target_from_options(options: &CrmResourceArgs) -> Result<AgentTarget, Failure> {
    let (Some(class), Some(kind)) = (&options.class, &options.agent) else {
        return Err(Failure::usage("Must supply a resource id with -r")
            .with_hint("or specify an agent with --class, --provider and --agent"));
    };
    AgentTarget::from_agent(class, options.provider.as_deref(), kind)
}

/// Builds the `command` element that clients read. It holds the agent's output or, if there is no
/// output, the reason why the agent was not run.
fn command_element(result: &AgentRunResult) -> Option<Element> {
    let (out, mut errors) = (result.heard.stdout(), result.heard.stderr());
    if out.is_empty() && errors.is_empty() {
        errors = result.outcome.reason.clone()?;
    }
    let streams = [("stdout", out), ("stderr", errors)];
    let streams = streams.into_iter().filter(|(_, text)| !text.is_empty());
    let streams = streams.map(|(name, text)| text_element("output", &text).with("source", name));
    let command = Element::new("command").with("code", result.outcome.rc.0.to_string());
    Some(command.with_children(streams))
}

fn element(result: &AgentRunResult, pairs: &[(String, String)]) -> Element {
    let rsc = result.subject.rsc.as_deref();
    let mut overrides = Element::new("overrides");
    for (name, value) in pairs {
        overrides.push(
            Element::new("override")
                .with_some("rsc", rsc)
                .with("name", name)
                .with("value", value),
        );
    }
    let agent = &result.subject.agent;
    let (status, rc) = (result.outcome.status, result.outcome.rc);
    let reason = result.outcome.reason.as_deref();
    let mut action = Element::new("resource-agent-action")
        .with("action", result.task.option_name())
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
    if let Some(command) = command_element(result) {
        action.push(command);
    }
    action
}
