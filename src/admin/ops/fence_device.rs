//! Implements `--force-*` for a fence device by calling its agent directly. A device has no real
//! start or stop. It counts as working if its agent's `monitor` action succeeds.

use crate::{
    executor::{Invocation, Outcome, agent::AgentEnvironment},
    fencer::{self, Device},
    terms::{ExecStatus, OcfExit},
};

/// Runs the fence agent for a resource action.
pub(super) async fn run(environment: &AgentEnvironment, call: &Invocation) -> Outcome {
    let action = match call.task.as_str() {
        "start" | "monitor" => "monitor",
        "validate-all" => "validate-all",
        // Stopping does nothing: a device stays registered as long as it is configured.
        "stop" => return Outcome::done(OcfExit::OK.0),
        task => {
            let why = format!("fence devices do not support the action {task}");
            return Outcome::failed(ExecStatus::NotSupported, OcfExit::UNIMPLEMENTED, why);
        }
    };
    let device = Device {
        id: call.rsc.clone(),
        agent: call.agent.kind.to_string(),
        params: call.params.iter().cloned().collect(),
        provides_unfencing: false,
    };
    let fence_env = fencer::agent::FenceAgentEnv {
        agents: environment.fence_agents.clone(),
        path: environment.path(),
        secrets: environment.secrets.clone(),
        extra_env: Vec::new(),
    };
    let (result, text) =
        fencer::agent::run_device_action(&fence_env, &device, action, call.timeout_ms).await;
    let failed = |status, reason| Outcome::failed(status, OcfExit::ERROR, reason);
    match result {
        Ok(0) => Outcome::done(OcfExit::OK.0),
        Ok(code) => {
            let text = text.trim();
            let why = if text.is_empty() {
                format!("{} exited with status {code}", device.agent)
            } else {
                text.to_owned()
            };
            failed(ExecStatus::Error, why)
        }
        Err(fencer::Failure::TimedOut(why)) => failed(ExecStatus::TimedOut, why),
        Err(why) => failed(ExecStatus::Error, why.to_string()),
    }
}
