//! Obtains an agent's metadata, by running its `meta-data` action or by generating it.

use std::path::Path;
use std::time::Duration;

use crate::executor::agent::{AgentEnvironment, find, lsb, metadata, ocf, systemd};
use crate::executor::types::{Invocation, Metadata};
use crate::process::{self, ProcessExit};
use crate::terms::{AgentName, RscId, Standard, Verb};

/// Reads and parses an agent's metadata.
pub async fn read_metadata(
    agent_env: &AgentEnvironment,
    agent: &AgentName,
) -> Result<Metadata, String> {
    let text = metadata_text(agent_env, agent).await?;
    metadata::parse(&text)
        .map_err(|error| format!("failed to parse the agent's meta-data: {error}"))
}

/// Built-in metadata for remote node connections, which have no agent.
const CONNECTION_METADATA: &str = include_str!("agent/remote.xml");

/// Timeout of the `meta-data` action.
const METADATA_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns an agent's raw metadata.
pub async fn metadata_text(
    agent_env: &AgentEnvironment,
    agent: &AgentName,
) -> Result<String, String> {
    if systemd::is_unit(agent) {
        return Ok(systemd::metadata_text(agent));
    }
    if agent.is_connection() {
        return Ok(CONNECTION_METADATA.to_owned());
    }
    if matches!(agent.standard(), Standard::Lsb | Standard::Service) {
        let program = find::find(agent_env, agent).map_err(|error| error.to_string())?;
        let script = tokio::fs::read(&program).await;
        let script = script.map_err(|error| format!("{}: {error}", program.display()))?;
        return Ok(lsb::metadata_text(
            &agent.kind,
            &String::from_utf8_lossy(&script),
        ));
    }
    let spec = if agent.is_fencing() {
        let program =
            find::find_fence(agent_env, &agent.kind).map_err(|error| error.to_string())?;
        let mut spec = process::ProcessSpec::new(program)
            .env("PATH", agent_env.path())
            .env("LANG", "C");
        spec.stdin = Some(b"action=metadata\n".to_vec());
        spec
    } else {
        let program = find::find(agent_env, agent).map_err(|error| error.to_string())?;
        let call = Invocation {
            agent: agent.clone(),
            rsc: RscId::from(agent.kind.as_str()),
            task: Verb::MetaData,
            params: Vec::new(),
            timeout_ms: 0,
            kill_process_only: false,
        };
        ocf::spec(agent_env, program, &call)
    };
    let mut spec = spec.timeout(METADATA_TIMEOUT);
    spec.output_limit = 4 << 20;
    let program = spec.program.clone();
    let output = process::run(spec, std::future::pending()).await;
    match output.how {
        ProcessExit::Exited(0) => Ok(output.stdout.text()),
        how => Err(describe_metadata_failure(&program, &how)),
    }
}

fn describe_metadata_failure(program: &Path, how: &ProcessExit) -> String {
    let program = program.display();
    match how {
        ProcessExit::Exited(code) => format!("{program}: meta-data exited with status {code}"),
        ProcessExit::Signaled(signal) => format!("{program}: {}", process::signal_text(*signal)),
        ProcessExit::TimedOut | ProcessExit::Stopped => format!("{program}: meta-data timed out"),
        ProcessExit::CannotExec(_, text) => format!("{program}: {text}"),
    }
}
