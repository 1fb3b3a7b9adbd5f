//! The recurring monitor of `ocf:systole:check`, with the user's command as its only process.
//!
//! The agent runs only if the result changes something, and is then given that result.

use std::time::Duration;

use crate::keepalived::check_agent::{self, Check, CommandResult};
use crate::ocf;
use crate::process::script::{self, GRACE, Output};
use crate::process::{self, CapturedOutput, ProcessExit, ProcessOutput, ProcessSpec, agent_script};

/// Whether [`run`] can stand in for this agent.
pub fn is_agent(program: &std::path::Path) -> bool {
    program.ends_with("check") && super::is_this_binary(program)
}

/// Runs an action of the agent like `process::run_action`. `read_attribute` returns a local node attribute.
pub async fn run<F: Future<Output = Option<String>>>(
    mut spec: ProcessSpec,
    read_attribute: impl FnOnce(String) -> F,
    stop: impl Future<Output = ()>,
) -> ProcessOutput {
    let (mut stop, env) = (std::pin::pin!(stop), super::env_of(&spec));
    let is_check_due =
        spec.args == ["monitor"] && ocf::is_recurring(&env) && check_agent::is_started(&env);
    let Some(check) = Check::parse(&env).ok().filter(|_| is_check_due) else {
        return process::run_action(spec, stop).await;
    };
    let Some(output) = run_command(&check, &spec, &mut stop).await else {
        return process::run_action(spec, stop).await;
    };
    let Some(result) = CommandResult::from_output(&output) else {
        return output;
    };
    if let Some(value) = check.settled_value(&result)
        && read_attribute(check_agent::attribute(&env)).await == Some(value)
    {
        return ProcessOutput {
            how: ProcessExit::Exited(0),
            stdout: CapturedOutput::new(spec.output_limit),
            stderr: CapturedOutput::new(spec.output_limit),
            run_ms: output.run_ms,
        };
    }
    let elapsed = Duration::from_millis(output.run_ms);
    // A stall of the daemon may have prolonged the command beyond the timeout.
    spec.timeout = (spec.timeout).map(|it| it.saturating_sub(elapsed).max(it / 10));
    for (name, value) in result.into_variables() {
        spec = spec.env(name, value);
    }
    let mut recorded = process::run_action(spec, stop).await;
    recorded.run_ms += output.run_ms;
    recorded
}

/// Runs the user's command. Returns `None` for the rare cases that are left to the agent.
async fn run_command(
    check: &Check<'_>,
    agent: &ProcessSpec,
    stop: impl Future<Output = ()>,
) -> Option<ProcessOutput> {
    let ends_in_time = !check.limit.is_zero() && check.limit < agent.timeout?.saturating_sub(GRACE);
    // The lookup of a user may block.
    let needs_lookup = check.user.is_some() && !rustix::process::geteuid().is_root();
    if !ends_in_time || needs_lookup {
        return None;
    }
    let words = agent_script::words(check.command, check.user)?;
    let mut spec = ProcessSpec::new("").timeout(check.limit);
    spec.env.clone_from(&agent.env);
    spec.register.clone_from(&agent.register);
    let file = check.prepare_output();
    let output = file.as_deref().map_or(Output::Captured, Output::File);
    Some(script::execute(&words, spec, output, stop).await)
}
