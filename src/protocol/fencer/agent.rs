//! Fence agents: `NAME=VALUE` lines on standard input, success only by exit status 0, metadata on
//! standard output. // rules/cluster §16.3

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::language::secret::{SecretMasker, mask_values};
use crate::process::{self, ProcessExit, ProcessOutput, ProcessSpec};
use crate::terms::{span, text};
use crate::xml::{self, Element, Limits};

use super::sbd_check;
use super::types::{AgentRun, Device, Failure, FenceAgentFeatures};

/// Paths and environment for fence agents.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FenceAgentEnv {
    /// Agent directories, in search order.
    pub agents: Vec<PathBuf>,
    /// PATH for agents.
    pub path: String,
    /// Secrets: `DEVICE/PARAM` and `DEVICE/PARAM.sign`.
    pub secrets: PathBuf,
    /// Additional variables for every agent.
    pub extra_env: Vec<(String, String)>,
}

/// How long a node that cannot create a process holds up a fencing that others could carry out. It
/// applies to every action, because a fencing waits for the one that occupies its device.
const SPAWN_LIMIT: Duration = Duration::from_secs(2);

/// The result and output of an agent run.
pub type Result = (std::result::Result<i32, Failure>, String);

/// Runs an agent. A timeout is an unknown result, never a success.
pub async fn run(agent_env: &FenceAgentEnv, run: &AgentRun) -> Result {
    run_until(agent_env, run, std::future::pending()).await
}

/// A hypervisor's agent lists every machine, with about 50 bytes each.
const OUTPUT_LIMIT: usize = 16 << 20;

/// Runs an agent, and kills it when `stop` completes.
pub async fn run_until(
    agent_env: &FenceAgentEnv,
    run: &AgentRun,
    stop: impl Future<Output = ()>,
) -> Result {
    let program = match find_agent(agent_env, &run.agent) {
        Ok(program) => program,
        Err(failure) => return (Err(failure), String::new()),
    };
    if let Some(reason) = reason_not_to_run(run).await {
        return (Err(Failure::CannotRun(reason)), String::new());
    }
    let mut lines = String::new();
    let mut secrets = Vec::new();
    for (name, configured) in &run.input {
        let Some(value) = resolve_secret(agent_env, run, name, configured) else {
            return (Err(Failure::NoSecret(name.clone())), String::new());
        };
        if value != *configured || SecretMasker::default().hides(name, &value) {
            secrets.push(value.clone());
        }
        // A line break would inject another parameter.
        lines.push_str(&format!("{name}={}\n", value.replace(['\n', '\r'], " ")));
    }
    let spec = build_process_spec(agent_env, program.clone(), lines, run.timeout_ms);
    let process_output = process::run_with_spawn_limit(spec, SPAWN_LIMIT, stop).await;
    let combined_output = format!(
        "{}\n{}",
        process_output.stdout.text(),
        process_output.stderr.text()
    );
    tracing::debug!(
        device = %run.device,
        action = run.action,
        exit = ?process_output.how,
        ms = process_output.run_ms,
        "fence agent finished"
    );
    let result = match exit_result(&process_output, &program, run.timeout_ms) {
        Ok(0) if run.action == "list" && process_output.stdout.truncated() => {
            Err(Failure::CannotRun(format!(
                "its list of machines is longer than {OUTPUT_LIMIT} bytes"
            )))
        }
        result => result,
    };
    // A list is read from standard output only. Failures and parameter validation may report on
    // either stream.
    let output = if result == Ok(0) && run.action != VALIDATE_ACTION {
        process_output.stdout.text()
    } else {
        mask_values(&combined_output, &secrets)
    };
    (result, output)
}

/// Runs the `fence_sbd` safety check. If the agent must not run, returns the reason. The check may
/// read disks; a hung disk counts as unreadable.
async fn reason_not_to_run(run: &AgentRun) -> Option<String> {
    if run.agent != sbd_check::AGENT || run.target.is_none() {
        return None;
    }
    let (call, limit) = (run.clone(), Duration::from_millis(run.timeout_ms));
    let check = tokio::task::spawn_blocking(move || {
        sbd_check::rejection_reason(&call, sbd_check::read_disk_uuids)
    });
    match tokio::time::timeout(limit, check).await {
        Ok(Ok(rejection)) => rejection,
        _ => Some("the SBD disks are not responding on this node".to_owned()),
    }
}

fn build_process_spec(
    agent_env: &FenceAgentEnv,
    program: PathBuf,
    lines: String,
    timeout_ms: u64,
) -> ProcessSpec {
    let mut spec = ProcessSpec::new(program)
        .env("PATH", &agent_env.path)
        .env("LANG", "C")
        .env("HOME", "/")
        // They would come before the cause in every error message.
        .env("PYTHONWARNINGS", "ignore::DeprecationWarning")
        // Makes fence-agents lift their internal timeouts, so that `pcmk_*_timeout` is the only
        // limit.
        .env("PCMK_service", "pacemaker-fenced");
    for (name, value) in &agent_env.extra_env {
        spec = spec.env(name, value);
    }
    spec.output_limit = OUTPUT_LIMIT;
    spec.stdin = Some(lines.into_bytes());
    spec.timeout(Duration::from_millis(timeout_ms))
}

fn exit_result(
    process_output: &ProcessOutput,
    program: &Path,
    timeout_ms: u64,
) -> std::result::Result<i32, Failure> {
    match &process_output.how {
        ProcessExit::Exited(code) => Ok(*code),
        ProcessExit::TimedOut => {
            let limit = span::readable(timeout_ms);
            Err(Failure::TimedOut(format!(
                "Fence agent did not complete within {limit}"
            )))
        }
        ProcessExit::Signaled(signal) => {
            let name = process::signal_text(*signal);
            Err(Failure::Failed(format!(
                "Fence agent interrupted by {name} signal"
            )))
        }
        ProcessExit::Stopped => Err(Failure::Failed("Fence agent was stopped".to_owned())),
        ProcessExit::CannotExec(_, text) => {
            Err(Failure::CannotRun(format!("{}: {text}", program.display())))
        }
    }
}

fn find_agent(agent_env: &FenceAgentEnv, agent: &str) -> std::result::Result<PathBuf, Failure> {
    let safe = |c: char| c.is_ascii_alphanumeric() || "_-.".contains(c);
    if !agent.chars().all(safe) || agent.starts_with('.') || agent.is_empty() {
        return Err(Failure::CannotRun(format!(
            "'{agent}' is not a valid fence agent name"
        )));
    }
    let all = agent_env.agents.iter().map(|dir| dir.join(agent));
    let installed: Vec<PathBuf> = all.filter(|path| path.exists()).collect();
    // The distribution's fence_sbd needs the `sbd` binary, which is in another package. If that
    // binary is missing, fall back to the built-in agent, which is last in the search order.
    let is_usable =
        |path: &&PathBuf| agent != sbd_check::AGENT || path.with_file_name("sbd").exists();
    let found = installed
        .iter()
        .find(is_usable)
        .or(installed.last())
        .cloned();
    found.ok_or_else(|| {
        let first = agent_env
            .agents
            .first()
            .map(|dir| dir.join(agent))
            .unwrap_or_default();
        Failure::CannotRun(format!("{}: No such file or directory", first.display()))
    })
}

/// Returns a parameter's value. If the value refers to a secret, returns the secret.
/// // rules/cluster §16.13
fn resolve_secret(
    agent_env: &FenceAgentEnv,
    run: &AgentRun,
    name: &str,
    value: &str,
) -> Option<String> {
    if value != "lrm://" {
        return Some(value.to_owned());
    }
    let mut params = [(name.to_owned(), value.to_owned())];
    process::secrets::resolve(&agent_env.secrets, run.device.as_str(), &mut params).ok()?;
    let [(_, value)] = params;
    Some(value)
}

/// The action that only validates parameters.
const VALIDATE_ACTION: &str = "validate-all";

/// Placeholder target for parameter validation. Agents require a target even when they only
/// validate parameters.
const PLACEHOLDER_TARGET: &str = "node1";

/// Runs a device action that does not fence a node.
pub async fn run_device_action(
    agent_env: &FenceAgentEnv,
    device: &Device,
    action: &str,
    timeout_ms: u64,
) -> Result {
    let features = features(agent_env, &device.agent).await.ok();
    let target = (action == VALIDATE_ACTION).then_some(PLACEHOLDER_TARGET);
    let (action, input) = device.agent_input(action, target, features.as_ref());
    let call = AgentRun {
        agent: device.agent.clone(),
        device: device.id.clone(),
        action,
        input,
        timeout_ms,
        target: None,
    };
    run(agent_env, &call).await
}

/// Timeout of the `metadata` action.
const METADATA_TIMEOUT_MS: u64 = 30_000;

/// Reads an agent's capabilities from its metadata.
pub async fn features(
    agent_env: &FenceAgentEnv,
    agent: &str,
) -> std::result::Result<FenceAgentFeatures, String> {
    let program = find_agent(agent_env, agent).map_err(|failure| failure.to_string())?;
    let lines = "action=metadata\n".to_owned();
    let mut spec = build_process_spec(agent_env, program.clone(), lines, METADATA_TIMEOUT_MS);
    spec.output_limit = 4 << 20;
    let process_output =
        process::run_with_spawn_limit(spec, SPAWN_LIMIT, std::future::pending()).await;
    match exit_result(&process_output, &program, METADATA_TIMEOUT_MS) {
        Ok(0) => parse_features(&process_output.stdout.text()),
        Ok(code) => Err(format!(
            "{}: metadata exited with status {code}",
            program.display()
        )),
        Err(failure) => Err(failure.to_string()),
    }
}

fn parse_features(output: &str) -> std::result::Result<FenceAgentFeatures, String> {
    let start = output
        .find("<?xml")
        .or_else(|| output.find("<resource-agent"))
        .unwrap_or(0);
    let root =
        xml::parse(&output[start..], &Limits::METADATA).map_err(|error| error.to_string())?;
    let flag = |element: &Element, name: &str| text::is_true(element.get(name).map(str::trim));
    let actions = || {
        root.child("actions")
            .into_iter()
            .flat_map(|all| all.children_named("action"))
    };
    let name = |element: &Element| element.get("name").unwrap_or_default().trim().to_owned();
    let parameters = root.child("parameters").into_iter();
    let parameters: Vec<String> = parameters
        .flat_map(|all| all.children_named("parameter"))
        .map(name)
        .collect();
    let unfences = |action: &Element| {
        name(action) == "on" && (flag(action, "automatic") || flag(action, "required"))
    };
    Ok(FenceAgentFeatures {
        actions: actions().map(name).collect(),
        plug: parameters.iter().any(|name| name == "plug"),
        port: parameters.iter().any(|name| name == "port"),
        unfences: actions().any(unfences),
        on_target: actions()
            .filter(|a| flag(a, "on_target"))
            .map(name)
            .collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_built_in_fence_sbd_is_used_unless_sbd_is_installed() {
        let dirs = [(); 2].map(|()| tempfile::tempdir().expect("temporary directory"));
        let [system, builtin] = dirs.each_ref().map(|dir| dir.path().join(sbd_check::AGENT));
        let agent_env = FenceAgentEnv {
            agents: dirs.iter().map(|dir| dir.path().to_owned()).collect(),
            path: String::new(),
            secrets: PathBuf::new(),
            extra_env: Vec::new(),
        };
        std::fs::write(&system, "").expect("writable");
        std::fs::write(&builtin, "").expect("writable");
        assert_eq!(find_agent(&agent_env, sbd_check::AGENT), Ok(builtin));
        std::fs::write(system.with_file_name("sbd"), "").expect("writable");
        assert_eq!(find_agent(&agent_env, sbd_check::AGENT), Ok(system));
    }

    #[test]
    fn parses_agent_capabilities() {
        let text = r#"<?xml version="1.0" ?>
<resource-agent name="fence_scsi" shortdesc="x"><parameters>
<parameter name="action"/><parameter name="plug"/><parameter name="port"/></parameters>
<actions><action name="on" on_target="1" automatic="1"/><action name="off"/></actions></resource-agent>"#;
        let features = parse_features(text).expect("the metadata parses");
        assert!(features.plug && features.port && features.unfences);
        assert!(features.on_target.contains("on") && !features.on_target.contains("off"));
        assert_eq!(features.actions.len(), 2);
    }
}
