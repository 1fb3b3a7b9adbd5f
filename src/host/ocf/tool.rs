//! Calls the cluster's command-line tools from an agent.

use std::path::Path;
use std::time::Duration;

use super::Env;
use crate::process::{ProcessExit, ProcessOutput, ProcessSpec, run_action};

pub(crate) const TOOL_TIMEOUT: Duration = Duration::from_secs(5);

/// Runs a cluster tool. Returns `None` unless it succeeds.
pub(crate) async fn run_tool(env: &Env, name: &str, args: &[&str]) -> Option<ProcessOutput> {
    run_tool_within(env, name, args, TOOL_TIMEOUT).await
}

/// Like [`run_tool`], with a time limit of its own.
pub(crate) async fn run_tool_within(
    env: &Env,
    name: &str,
    args: &[&str],
    limit: Duration,
) -> Option<ProcessOutput> {
    let output = call_tool(env, name, args, limit).await?;
    (output.how == ProcessExit::Exited(0)).then_some(output)
}

/// Runs a tool, whatever comes of it. Returns `None` if it is not installed.
pub(crate) async fn call_tool(
    env: &Env,
    name: &str,
    args: &[&str],
    limit: Duration,
) -> Option<ProcessOutput> {
    let path = env
        .get("PATH")
        .map_or("/usr/sbin:/usr/bin:/sbin:/bin", |p| p);
    let tool = path
        .split(':')
        .map(|dir| Path::new(dir).join(name))
        .find(|tool| tool.is_file())?;
    let mut spec = ProcessSpec::new(tool).timeout(limit);
    for word in args {
        spec = spec.arg(word);
    }
    for (name, value) in env {
        spec = spec.env(name, value);
    }
    Some(run_action(spec, std::future::pending()).await)
}
