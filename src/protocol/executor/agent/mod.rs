//! Agent calling conventions: maps a resource action to a process, and maps the process's
//! termination to an outcome.
//!
//! Inputs: `Invocation`s, and an `AgentEnvironment` with this node's paths of agents, tools and
//! secrets.
//!
//! Outputs: a `ProcessSpec` before the run; an `Outcome` or `Metadata` after it.
//!
//! Side effects: looks up agent and secret files; calls systemd over D-Bus.

pub mod find;
#[doc(hidden)]
pub mod inherited;
pub mod lsb;
pub mod metadata;
pub mod ocf;
pub mod systemd;

use std::path::PathBuf;

use crate::process::{ProcessExit, ProcessOutput, signal_text};
use crate::terms::{ExecStatus, NodeName, OcfExit, span};

use super::types::Outcome;

/// Paths and environment for the agents on this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgentEnvironment {
    /// This node.
    pub node: NodeName,
    /// `OCF_ROOT`, usually `/usr/lib/ocf`.
    pub ocf_root: PathBuf,
    /// The built-in agents, as laid out by `agents::install`.
    pub own_agents: PathBuf,
    /// Directory of tool links (`crm_attribute`, ...). It is first in PATH and is `HA_SBIN_DIR`.
    pub tools: PathBuf,
    /// State files of agents (`HA_RSCTMP`), emptied at boot.
    pub rsctmp: PathBuf,
    /// Secrets: `RSC/PARAM` and `RSC/PARAM.sign`.
    pub secrets: PathBuf,
    /// Fence agent directories, in search order.
    pub fence_agents: Vec<PathBuf>,
    /// D-Bus address of systemd; the system bus if unset.
    pub bus: Option<String>,
    /// Directory for unit drop-ins: `/run/systemd/system`.
    pub units: PathBuf,
    /// Additional variables for every agent, such as the path of the daemon's socket. They override
    /// the defaults of `HOME` and `PATH`.
    pub extra_env: Vec<(String, String)>,
}

impl AgentEnvironment {
    /// PATH of every agent.
    pub fn path(&self) -> String {
        let tools = self.tools.display();
        format!("{tools}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin")
    }

    /// Returns a copy with a different node name, for the emergency stop of an IP address. During
    /// an emergency stop, the executor kills all processes that are marked with the real node name.
    /// The different name protects the process that stops the address.
    pub fn for_emergency_stop(&self) -> Self {
        Self {
            node: NodeName::from(format!("{} lets go", self.node)),
            ..self.clone()
        }
    }
}

/// Converts a process termination to an outcome; `exited` maps the exit code.
/// // rules/cluster §14.4
pub fn outcome(
    output: &ProcessOutput,
    program: &std::path::Path,
    timeout_ms: u64,
    exited: impl FnOnce(i32) -> (i32, Option<String>),
) -> Outcome {
    let failed = |status, rc, reason| Outcome::failed(status, rc, reason);
    let mut outcome = match &output.how {
        ProcessExit::Exited(code) => {
            let (rc, reason) = exited(*code);
            Outcome {
                reason,
                ..Outcome::done(rc)
            }
        }
        ProcessExit::TimedOut => {
            let limit = span::readable(timeout_ms);
            let reason = format!("Resource agent did not complete within {limit}");
            failed(ExecStatus::TimedOut, OcfExit::ERROR, reason)
        }
        ProcessExit::Signaled(signal) => {
            let name = signal_text(*signal);
            let reason = format!("Resource agent interrupted by {name} signal");
            failed(ExecStatus::Error, OcfExit::ERROR, reason)
        }
        ProcessExit::Stopped => {
            let outcome = failed(ExecStatus::Cancelled, OcfExit::OK, String::new());
            Outcome {
                killed: true,
                ..outcome
            }
        }
        ProcessExit::CannotExec(number, text) => {
            let (status, rc) = map_exec_error(*number);
            let mut reason = format!("{}: {text}", program.display());
            // The kernel also returns ENOENT for a script whose interpreter is missing.
            if *number == ENOENT && program.exists() {
                reason.push_str(" (the interpreter in its first line is missing)");
            }
            match status {
                ExecStatus::Error => Outcome::not_run(rc, reason),
                _ => failed(status, rc, reason),
            }
        }
    };
    outcome.run_ms = output.run_ms;
    outcome
}

const ENOENT: i32 = rustix::io::Errno::NOENT.raw_os_error();

/// Maps an exec error to an execution status and exit code.
pub(super) fn map_exec_error(number: i32) -> (ExecStatus, OcfExit) {
    use rustix::io::Errno;
    match Errno::from_raw_os_error(number) {
        Errno::NOENT | Errno::ISDIR | Errno::NOTDIR | Errno::INVAL | Errno::NOEXEC => {
            (ExecStatus::NotInstalled, OcfExit::NOT_INSTALLED)
        }
        Errno::ACCESS | Errno::PERM => (ExecStatus::Error, OcfExit::INSUFFICIENT_PRIV),
        _ => (ExecStatus::Error, OcfExit::ERROR),
    }
}
