//! LSB init scripts: three actions, no parameters, and their own exit codes. // rules/cluster §14.2

use std::path::PathBuf;
use std::time::Duration;

use crate::executor::types::{Invocation, Outcome};
use crate::process::{KillScope, ProcessOutput, ProcessSpec};
use crate::terms::Verb;

use super::AgentEnvironment;

/// Builds the process specification for an invocation.
pub fn spec(agent_env: &AgentEnvironment, program: PathBuf, call: &Invocation) -> ProcessSpec {
    let verb = match &call.task {
        Verb::Monitor => "status",
        other => other.as_str(),
    };
    let mut spec = ProcessSpec::new(program)
        .arg(verb)
        .env("PATH", agent_env.path())
        .env("LANG", "C");
    for (name, value) in &agent_env.extra_env {
        spec = spec.env(name, value);
    }
    spec = spec.env("OCF_RESOURCE_INSTANCE", call.rsc.as_str());
    spec = spec.env(super::ocf::NODE_MARKER_VARIABLE, agent_env.node.as_str());
    spec.timeout = Some(Duration::from_millis(call.timeout_ms));
    spec.kill = if call.kill_process_only {
        KillScope::Process
    } else {
        KillScope::Group
    };
    spec
}

/// Generates metadata from a script's LSB header. Init scripts have no `meta-data` action.
pub fn metadata_text(name: &str, script: &str) -> String {
    let short = header_field(script, "Short-Description");
    let short = short.unwrap_or_else(|| format!("init script {name}"));
    let long = header_field(script, "Description").unwrap_or_else(|| short.clone());
    super::metadata::generate(name, "LSB", (&short, &long), ("15s", "15s"))
}

/// Returns a field of the LSB header. Continuation lines start with `#` and a tab or two spaces.
fn header_field(script: &str, name: &str) -> Option<String> {
    let (_, header) = script.split_once("### BEGIN INIT INFO")?;
    let mut lines = header.lines().take_while(|line| !line.starts_with("###"));
    let key = format!("# {name}:");
    let first = lines.find_map(|line| line.strip_prefix(&key))?;
    let rest = lines.map_while(|line| line.strip_prefix("#\t").or(line.strip_prefix("#  ")));
    let failure = std::iter::once(first)
        .chain(rest)
        .flat_map(str::split_whitespace);
    let text = failure
        .collect::<Vec<_>>()
        .join(" ")
        .replace(char::is_control, "");
    (!text.is_empty()).then_some(text)
}

/// Converts an init script's termination to an outcome.
pub fn outcome(
    output: &ProcessOutput,
    program: &std::path::Path,
    timeout_ms: u64,
    status: bool,
) -> Outcome {
    super::outcome(output, program, timeout_ms, |code| {
        (to_ocf_exit(code, status), None)
    })
}

/// Maps an LSB exit code to an OCF exit code.
fn to_ocf_exit(code: i32, status: bool) -> i32 {
    match (status, code) {
        (true, 0) => 0,
        (true, 1..=3) => 7,
        (true, 150) => 5,
        (true, 151) => 4,
        (true, _) => 1,
        (false, 0..=7) => code,
        (false, _) => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_comes_from_the_header() {
        let script = "#!/bin/sh\n### BEGIN INIT INFO\n# Description: a < b,\n#   continued\n\
                      # Short-Description: A sample\n### END INIT INFO\n#   a comment\n";
        let text = metadata_text("sample", script);
        assert!(
            text.contains(">a &lt; b, continued<") && text.contains(">A sample<"),
            "{text}"
        );
        let bare = crate::executor::agent::metadata::parse(&metadata_text("sample", ""));
        assert_eq!(bare.expect("well-formed").actions.len(), 5);
    }

    #[test]
    fn exit_statuses() {
        let status: Vec<i32> = [0, 1, 2, 3, 4, 150, 151, 9]
            .map(|code| to_ocf_exit(code, true))
            .into();
        assert_eq!(status, [0, 7, 7, 7, 1, 5, 4, 1]);
        assert_eq!(
            [0, 5, 7, 8].map(|code| to_ocf_exit(code, false)),
            [0, 5, 7, 1]
        );
    }
}
