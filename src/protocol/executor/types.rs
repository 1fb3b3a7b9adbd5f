//! One run of an agent, its outcome, and the agent's metadata.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::terms::{AgentName, ExecStatus, OcfExit, RscId, Verb};

/// The monitor parameter that sets how many failures in a row are not reported.
pub const TOLERATED_FAILURES_PARAMETER: &str = "tolerated-failures";

/// One call of an agent.
#[derive(Clone, PartialEq, Eq)]
pub struct Invocation {
    /// The agent.
    pub agent: AgentName,
    /// The resource id passed to the agent.
    pub rsc: RscId,
    /// The action to run.
    pub task: Verb,
    /// The agent's parameters.
    pub params: Vec<(String, String)>,
    /// The timeout, in milliseconds.
    pub timeout_ms: u64,
    /// On timeout, kill only the agent process, not its group (`on-fail=block`).
    pub kill_process_only: bool,
}

impl Invocation {
    /// Returns a parameter's value.
    pub fn param(&self, name: &str) -> Option<&str> {
        let found = self.params.iter().find(|(key, _)| key == name);
        found.map(|(_, value)| value.as_str())
    }

    /// Whether the operation has an interval.
    pub fn is_recurring(&self) -> bool {
        self.param("CRM_meta_interval").is_some_and(|ms| ms != "0")
    }

    /// Whether this is a recurring monitor for a role other than Stopped.
    pub fn monitors_running_service(&self) -> bool {
        self.task == Verb::Monitor
            && self.is_recurring()
            && self.param("CRM_meta_op_target_rc") != Some("7")
    }
}

/// Omits parameter values, which may be passwords.
impl fmt::Debug for Invocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Invocation")
            .field("agent", &self.agent)
            .field("rsc", &self.rsc)
            .field("task", &self.task)
            .field("timeout_ms", &self.timeout_ms)
            .field("params", &parameter_names(&self.params))
            .finish()
    }
}

/// The result of an agent run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Outcome {
    /// The execution status.
    pub status: ExecStatus,
    /// Exit status.
    pub rc: OcfExit,
    /// Reason, if one was given.
    pub reason: Option<String>,
    /// The duration, in milliseconds.
    pub run_ms: u64,
    /// Whether the run was killed at the executor's request.
    pub killed: bool,
    /// Whether the agent could not be run, which says nothing about the resource.
    #[serde(skip)]
    pub is_not_run: bool,
}

/// Begins the reason if the agent could not be run. 0.3.0 knows no other encoding.
const NOT_RUN_PREFIX: &str = "could not run the agent: ";

impl Serialize for Outcome {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for Outcome {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut outcome = Self::deserialize(deserializer)?;
        outcome.is_not_run = outcome.status == ExecStatus::Error
            && (outcome.reason.as_ref()).is_some_and(|it| it.starts_with(NOT_RUN_PREFIX));
        Ok(outcome)
    }
}

impl Outcome {
    /// Returns the outcome of an agent that is installed, but could not be run.
    pub fn not_run(rc: OcfExit, cause: impl fmt::Display) -> Self {
        Self {
            is_not_run: true,
            ..Self::failed(ExecStatus::Error, rc, format!("{NOT_RUN_PREFIX}{cause}"))
        }
    }

    /// Returns the outcome of an agent that exited normally.
    pub fn done(rc: i32) -> Self {
        Self {
            status: ExecStatus::Done,
            rc: OcfExit(rc),
            reason: None,
            run_ms: 0,
            killed: false,
            is_not_run: false,
        }
    }

    /// Returns the outcome of a run that produced no exit code of its own.
    pub fn failed(status: ExecStatus, rc: OcfExit, reason: impl Into<String>) -> Self {
        Self {
            status,
            rc,
            reason: Some(reason.into()),
            run_ms: 0,
            killed: false,
            is_not_run: false,
        }
    }
}

/// Agent metadata.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Metadata {
    /// The agent's parameters, in declaration order.
    pub parameters: Vec<Parameter>,
    /// Names of the supported actions.
    pub actions: Vec<String>,
}

/// A parameter of an agent.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Parameter {
    /// The parameter name.
    pub name: String,
    /// The `unique` flag. By definition it means that the value must differ between resources, but
    /// older agents use it to mean that a change requires a restart.
    pub unique: bool,
    /// Whether a change can be applied without a restart.
    pub reloadable: bool,
    /// Whether the value must be hidden.
    pub private: bool,
    /// Whether the parameter must be set.
    pub required: bool,
    /// The deprecated name of this parameter. The metadata also lists the deprecated name as a
    /// separate parameter.
    pub obsoletes: Option<String>,
}

impl Parameter {
    /// Returns a parameter with no flags set.
    pub fn named(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            ..Self::default()
        }
    }
}

/// Returns only the names, because the values may be secrets.
pub fn parameter_names(params: &[(String, String)]) -> Vec<&str> {
    params.iter().map(|(name, _)| name.as_str()).collect()
}
