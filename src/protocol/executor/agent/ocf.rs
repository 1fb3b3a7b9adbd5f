//! OCF agents: the action is the only argument, parameters are environment variables, the exit code
//! is the result, and a prefixed line on standard error gives the exit reason.
//! // rules/cluster §14.2, §14.3

use std::path::PathBuf;
use std::time::Duration;

use crate::executor::types::{Invocation, Outcome};
use crate::process::{KillScope, ProcessOutput, ProcessSpec};

use super::AgentEnvironment;

/// Prefix of an agent's exit reason.
pub const REASON_PREFIX: &str = "ocf-exit-reason:";

/// Builds the process specification for an invocation whose secrets are already resolved.
pub fn spec(agent_env: &AgentEnvironment, program: PathBuf, call: &Invocation) -> ProcessSpec {
    let mut spec = ProcessSpec::new(program).arg(call.task.as_str());
    for (name, value) in environment(agent_env, call) {
        spec = spec.env(name, value);
    }
    spec.timeout = Some(Duration::from_millis(call.timeout_ms));
    spec.kill = if call.kill_process_only {
        KillScope::Process
    } else {
        KillScope::Group
    };
    spec
}

/// Returns the OCF environment of an agent.
pub fn environment(agent_env: &AgentEnvironment, call: &Invocation) -> Vec<(String, String)> {
    let provider = call.agent.provider.as_deref().unwrap_or_default();
    let fixed = [
        ("PATH", agent_env.path()),
        ("LANG", "C".into()),
        ("HOME", "/".into()),
        ("HA_SBIN_DIR", agent_env.tools.display().to_string()),
        ("HA_RSCTMP", agent_env.rsctmp.display().to_string()),
        // PAF logs debug messages unless this is 0.
        (
            "HA_debug",
            std::env::var("HA_debug").unwrap_or_else(|_| "0".into()),
        ),
        ("OCF_ROOT", agent_env.ocf_root.display().to_string()),
        ("OCF_RA_VERSION_MAJOR", "1".into()),
        ("OCF_RA_VERSION_MINOR", "1".into()),
        ("OCF_EXIT_REASON_PREFIX", REASON_PREFIX.into()),
        ("OCF_RESOURCE_INSTANCE", call.rsc.to_string()),
        ("OCF_RESOURCE_TYPE", call.agent.kind.clone()),
        ("OCF_RESOURCE_PROVIDER", provider.into()),
        // Marks this node's agents so that their leftover processes can be found and killed.
        (NODE_MARKER_VARIABLE, agent_env.node.to_string()),
    ];
    let fixed = fixed
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value));
    let params = call
        .params
        .iter()
        .map(|(name, value)| (env_var_name(name), value.clone()));
    fixed
        .chain(agent_env.extra_env.iter().cloned())
        .chain(params)
        .collect()
}

/// Environment variable that marks the processes of a node.
pub const NODE_MARKER_VARIABLE: &str = "SYSTOLE_NODE";

fn env_var_name(name: &str) -> String {
    match name {
        "OCF_CHECK_LEVEL" => name.to_owned(),
        // Shell variable names cannot contain hyphens.
        meta if meta.starts_with("CRM_meta_") => format!("OCF_RESKEY_{}", meta.replace('-', "_")),
        plain => format!("OCF_RESKEY_{plain}"),
    }
}

/// Converts an OCF agent's termination to an outcome.
pub fn outcome(output: &ProcessOutput, program: &std::path::Path, timeout_ms: u64) -> Outcome {
    super::outcome(output, program, timeout_ms, |code| {
        (code, exit_reason(&output.stderr.text()))
    })
}

/// Returns the rest of the line after the last exit reason prefix.
pub fn exit_reason(stderr: &str) -> Option<String> {
    let (_, after) = stderr.rsplit_once(REASON_PREFIX)?;
    let line = after.lines().next().unwrap_or_default().trim();
    (!line.is_empty()).then(|| line.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_exit_reason_wins() {
        let text = "x\nocf-exit-reason:first\nINFO: y\nocf-exit-reason:the last one\nmore\n";
        assert_eq!(exit_reason(text).as_deref(), Some("the last one"));
        assert_eq!(exit_reason("nothing"), None);
    }

    #[test]
    fn maps_parameters_to_variable_names() {
        assert_eq!(env_var_name("ip"), "OCF_RESKEY_ip");
        assert_eq!(env_var_name("OCF_CHECK_LEVEL"), "OCF_CHECK_LEVEL");
        assert_eq!(
            env_var_name("CRM_meta_on-fail"),
            "OCF_RESKEY_CRM_meta_on_fail"
        );
        assert_eq!(
            env_var_name("crm_feature_set"),
            "OCF_RESKEY_crm_feature_set"
        );
    }
}
