//! Runs one action of an agent of any class.

use std::path::PathBuf;
use std::time::Duration;

use super::agent::find::{self, AgentLookupError};
use super::agent::{AgentEnvironment, lsb, ocf, systemd};
use super::agent_metadata::read_metadata;
use super::agent_output::{self, RunOutput};
use super::dispatch::{self, AttributeReader};
use super::types::{Invocation, Metadata, Outcome};
use crate::language::secret::{SecretMasker, mask_values};
use crate::process::{self, ControlGroup, ProcessExit, ProcessSpec, secrets};
use crate::terms::{ExecStatus, OcfExit, Standard, Verb};

/// Number of attempts to load a secret. A node that has just rejoined may still be receiving the
/// secrets it missed from its peers.
const SECRET_LOAD_ATTEMPTS: u32 = 15;
const SECRET_RETRY_DELAY: Duration = Duration::from_millis(200);

/// Locates and runs an agent, and returns its outcome.
pub async fn run_agent(
    agent_env: &AgentEnvironment,
    call: Invocation,
    group: Option<ControlGroup>,
    registry_dir: Option<PathBuf>,
    stop: impl Future<Output = ()>,
) -> Outcome {
    run_agent_with_output(agent_env, call, group, registry_dir, stop)
        .await
        .0
}

/// Like `run_agent`, but also returns the agent's output.
pub async fn run_agent_with_output(
    agent_env: &AgentEnvironment,
    call: Invocation,
    group: Option<ControlGroup>,
    registry_dir: Option<PathBuf>,
    stop: impl Future<Output = ()>,
) -> (Outcome, RunOutput) {
    let masker = SecretMasker::default();
    run_masked(agent_env, call, &masker, None, group, registry_dir, stop).await
}

/// Runs an agent. Secrets are masked in its exit reason, which is stored in the CIB, and its output.
pub async fn run_masked(
    agent_env: &AgentEnvironment,
    mut call: Invocation,
    masker: &SecretMasker,
    attributes: Option<AttributeReader>,
    group: Option<ControlGroup>,
    registry_dir: Option<PathBuf>,
    stop: impl Future<Output = ()>,
) -> (Outcome, RunOutput) {
    let without_output = |outcome| (outcome, RunOutput::default());
    if call.task == Verb::Stop && call.param("CRM_meta_left_running").is_some() {
        systemd::leave_running(agent_env, &call.agent).await;
        return without_output(Outcome::done(0));
    }
    if systemd::is_unit(&call.agent) {
        return without_output(Box::pin(systemd::run(agent_env, &call, stop)).await);
    }
    if call.agent.is_connection() {
        return without_output(connection_outcome(&call.task));
    }
    let program = match find::find(agent_env, &call.agent) {
        Ok(program) => program,
        Err(error) => return without_output(agent_not_found_outcome(&call, &error)),
    };
    let configured = call.params.clone();
    let mut loaded = secrets::resolve(&agent_env.secrets, call.rsc.base(), &mut call.params);
    let mut attempts = 0;
    while loaded.is_err() && call.task != Verb::Stop && attempts < SECRET_LOAD_ATTEMPTS {
        tokio::time::sleep(SECRET_RETRY_DELAY).await;
        loaded = secrets::resolve(&agent_env.secrets, call.rsc.base(), &mut call.params);
        attempts += 1;
    }
    if let Err(error) = loaded {
        if call.task != Verb::Stop {
            let rc = OcfExit::NOT_CONFIGURED;
            return without_output(Outcome::failed(
                ExecStatus::NoSecrets,
                rc,
                error.to_string(),
            ));
        }
        secrets::remove_references(&mut call.params);
    }
    let ocf = call.agent.standard() == Standard::Ocf;
    if ocf && matches!(call.task, Verb::Reload | Verb::ReloadAgent) {
        let metadata = read_metadata(agent_env, &call.agent).await;
        call.task = reload_task(metadata.ok().as_ref());
    }
    let mut spec = if ocf {
        ocf::spec(agent_env, program.clone(), &call)
    } else {
        lsb::spec(agent_env, program.clone(), &call)
    };
    spec.group = group;
    spec.register = registry_dir;
    let unit = systemd::unit_of(agent_env, &call.agent);
    if let Some(unit) = &unit {
        Box::pin(systemd::script::begin(agent_env, unit, &call)).await;
    }
    let output = dispatch::run(attributes, spec, stop).await;
    let secrets = agent_output::secret_values(masker, &configured, &call.params);
    log_output(&call, &output, &secrets);
    let mut outcome = if ocf {
        ocf::outcome(&output, &program, call.timeout_ms)
    } else {
        lsb::outcome(
            &output,
            &program,
            call.timeout_ms,
            call.task == Verb::Monitor,
        )
    };
    if let Some(unit) = &unit {
        Box::pin(systemd::script::end(agent_env, unit, &call, &outcome)).await;
    }
    outcome.reason = outcome.reason.map(|text| mask_values(&text, &secrets));
    if matches!(outcome.rc, OcfExit::OK | OcfExit::PROMOTED) {
        for line in agent_output::log_lines(&output, &secrets, call.task == Verb::Monitor) {
            tracing::info!(resource = %call.rsc, operation = %call.task, "agent: {line}");
        }
    }
    (outcome, RunOutput::new(output, secrets))
}

/// Returns the end of a unit's journal if the action has failed, because the service says why there.
pub async fn read_journal(
    agent_env: &AgentEnvironment,
    call: &Invocation,
    outcome: &Outcome,
) -> RunOutput {
    let is_probe = call.task == Verb::Monitor && !call.monitors_running_service();
    if outcome.rc == OcfExit::OK || is_probe || agent_env.bus.is_some() {
        return RunOutput::default();
    }
    let units = systemd::recorded_parts(agent_env, &systemd::unit_name(&call.agent.kind));
    let spec = ProcessSpec::new("/bin/journalctl").env("PATH", agent_env.path());
    let spec = units
        .iter()
        .fold(spec, |spec, it| spec.arg(format!("--unit={it}")));
    let mut spec = spec.arg("-qn10").arg("--output=cat");
    // The recovery waits for this.
    spec.timeout = Some(Duration::from_millis(500));
    let mut output = process::run(spec, std::future::pending()).await;
    output.how = ProcessExit::Exited(1);
    RunOutput::new(output, Vec::new())
}

/// Returns the outcome of an operation on a remote node connection when the caller is the guard
/// process or a tool. Connections exist only inside the daemon, so these callers always see the
/// connection as stopped.
fn connection_outcome(task: &Verb) -> Outcome {
    match task {
        Verb::Monitor => Outcome::done(OcfExit::NOT_RUNNING.0),
        Verb::Stop => Outcome::done(OcfExit::OK.0),
        _ => {
            let reason = "a connection to a remote node can only be made by the cluster";
            Outcome::failed(
                ExecStatus::NotSupported,
                OcfExit::UNIMPLEMENTED,
                reason.to_owned(),
            )
        }
    }
}

/// Returns the reload action to use. Agents older than OCF 1.1 call it `reload`.
/// // rules/cluster §13.3
fn reload_task(metadata: Option<&Metadata>) -> Verb {
    let has = |it: &Metadata, verb: &Verb| it.actions.iter().any(|name| name == verb.as_str());
    let supports = |verb: &Verb| metadata.is_some_and(|it| has(it, verb));
    if supports(&Verb::Reload) && !supports(&Verb::ReloadAgent) {
        Verb::Reload
    } else {
        Verb::ReloadAgent
    }
}

fn agent_not_found_outcome(call: &Invocation, error: &AgentLookupError) -> Outcome {
    // Report a missing agent as "not installed". For a probe or stop, that result means that the
    // resource is not running.
    let (status, rc) = match error {
        AgentLookupError::Missing(_) | AgentLookupError::BadName(_) => {
            (ExecStatus::NotInstalled, OcfExit::NOT_INSTALLED)
        }
        AgentLookupError::Unsafe(_) => (ExecStatus::Error, OcfExit::INSUFFICIENT_PRIV),
        AgentLookupError::Class(_) => (ExecStatus::NotSupported, OcfExit::UNIMPLEMENTED),
    };
    let (resource, operation) = (&call.rsc, &call.task);
    tracing::warn!(
        %resource,
        %operation,
        %error,
        "failed to run agent for {operation} of {resource}: {error}"
    );
    match status {
        ExecStatus::Error => Outcome::not_run(rc, error),
        _ => Outcome::failed(status, rc, error.to_string()),
    }
}

fn log_output(call: &Invocation, output: &process::ProcessOutput, secrets: &[String]) {
    let (resource, operation, ms) = (&call.rsc, &call.task, output.run_ms);
    match &output.how {
        ProcessExit::Exited(0) => tracing::debug!(%resource, %operation, ms, "agent succeeded"),
        how => tracing::debug!(%resource, %operation, ms, ?how, "agent finished"),
    }
    for (stream, captured) in [("stdout", &output.stdout), ("stderr", &output.stderr)] {
        if !captured.is_empty() {
            let text = mask_values(&captured.text(), secrets);
            tracing::debug!(%resource, %operation, stream, text = text.trim_end(), "agent output");
        }
        if captured.truncated() {
            tracing::warn!(
                %resource,
                %operation,
                stream,
                "the {stream} of {operation} of {resource} exceeded the size limit and was truncated"
            );
        }
    }
}
