//! Shared support for the built-in resource agents: invocation, errors, metadata, and helper
//! processes that outlive an action.
//!
//! Inputs: the command line and environment of an action.
//!
//! Outputs: an exit status, the exit reason on standard error, meta-data on standard output.
//!
//! Side effects: enters network namespaces on request; spawns this binary and cluster tools.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use nix::sched::CloneFlags;
use serde::{Deserialize, Serialize};

use crate::terms::OcfExit;

pub(crate) mod attributes;
mod metadata;
mod resource;
mod tool;

pub use metadata::{OcfMetadata, Parameter, parameter};
pub use resource::{action_timeout, param, resource};
pub(crate) use resource::{
    check_attribute_name, instance, is_enabled, is_recurring, remove_state, state_dir, write_state,
};
pub(crate) use tool::{TOOL_TIMEOUT, call_tool, run_tool, run_tool_within};

/// The environment of an action.
pub type Env = BTreeMap<String, String>;

/// A failed action: OCF exit status and a human-readable reason.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OcfError {
    /// OCF exit status.
    pub exit: OcfExit,
    /// Exit reason; empty if there is nothing to report.
    pub reason: String,
}

impl OcfError {
    /// Creates an error with the given status.
    pub fn new(exit: OcfExit, reason: impl Into<String>) -> Self {
        Self {
            exit,
            reason: reason.into(),
        }
    }

    /// Creates a generic error (`OCF_ERR_GENERIC`).
    pub fn error(reason: impl Into<String>) -> Self {
        Self::new(OcfExit::ERROR, reason)
    }

    /// Creates the result of a monitor that finds the resource stopped.
    pub(crate) fn not_running() -> Self {
        Self::new(OcfExit::NOT_RUNNING, "")
    }

    /// Creates an error for parameters that are invalid on every node (`OCF_ERR_CONFIGURED`).
    pub fn config(reason: impl Into<String>) -> Self {
        Self::new(OcfExit::NOT_CONFIGURED, reason)
    }
}

/// Returns the agent's arguments if the binary was invoked as `agent`, either through a symlink of
/// that name or as `systole agent NAME ACTION`.
pub fn called_as<'a>(agent: &str, args: &'a [String]) -> Option<&'a [String]> {
    match args {
        [_, command, name, rest @ ..] if command == "agent" && name == agent => Some(rest),
        [name, rest @ ..] if name.rsplit('/').next() == Some(agent) => Some(rest),
        _ => None,
    }
}

/// Runs the requested action and returns the exit status. Exit reasons go to standard error and
/// metadata to standard output. The `run` callback handles all actions that depend on the
/// environment.
pub fn main(
    agent: &OcfMetadata,
    rest: &[String],
    run: impl FnOnce(&str, &Env) -> Result<OcfExit, OcfError>,
) -> u8 {
    let action = rest.first().map_or("usage", String::as_str);
    run_action(agent, action, &env(), run)
}

/// Like [`main`], for asynchronous actions.
pub(crate) fn main_async(
    agent: &OcfMetadata,
    rest: &[String],
    run: impl AsyncFnOnce(&str, &Env) -> Result<(), OcfError>,
) -> u8 {
    main(agent, rest, |action, env| {
        block_on(run(action, env))?.map(|()| OcfExit::OK)
    })
}

/// Runs a future on this thread.
pub fn block_on<T>(future: impl Future<Output = T>) -> Result<T, OcfError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime =
        runtime.map_err(|e| OcfError::error(format!("failed to start a runtime: {e}")))?;
    let output = runtime.block_on(future);
    // A name lookup that has timed out must not delay the exit.
    runtime.shutdown_background();
    Ok(output)
}

/// Like [`main`], but the caller passes in the action and the environment.
pub(crate) fn run_action(
    agent: &OcfMetadata,
    action: &str,
    env: &Env,
    run: impl FnOnce(&str, &Env) -> Result<OcfExit, OcfError>,
) -> u8 {
    let outcome = match action {
        "meta-data" | "metadata" => print_output(&agent.metadata()),
        "usage" | "help" => print_output(&agent.usage()),
        _ if agent.supports(action) => run(action, env),
        other => Err(OcfError::new(
            OcfExit::UNIMPLEMENTED,
            format!("action '{other}' is not implemented; {}", agent.usage()),
        )),
    };
    report_outcome(env, outcome)
}

/// Writes an action's exit reason, and returns its exit status.
pub(crate) fn report_outcome(env: &Env, outcome: Result<OcfExit, OcfError>) -> u8 {
    let exit = outcome.unwrap_or_else(|error| {
        if !error.reason.is_empty() {
            let prefix = env.get("OCF_EXIT_REASON_PREFIX");
            let prefix = prefix.map_or("ocf-exit-reason:", String::as_str);
            warn(&format!("{prefix}{}", error.reason));
        }
        error.exit
    });
    u8::try_from(exit.0).unwrap_or(1)
}

tokio::task_local! {
    /// Stands in for standard error while an action runs inside the daemon.
    pub(crate) static MESSAGES: std::cell::RefCell<String>;
}

/// Writes a line to the action's standard error.
pub(crate) fn warn(line: &str) {
    let captured = MESSAGES.try_with(|all| all.borrow_mut().extend([line, "\n"]));
    if captured.is_err() {
        drop(writeln!(io::stderr(), "{line}"));
    }
}

/// Returns the environment of this process.
pub fn env() -> Env {
    let text = |text: &OsStr| text.to_string_lossy().into_owned();
    std::env::vars_os()
        .map(|(name, value)| (text(&name), text(&value)))
        .collect()
}

/// Returns the environment of an agent's action.
pub(crate) fn action_env(base: &Env, id: &str, params: &Env) -> Env {
    let mut env = base.clone();
    env.insert("OCF_RESOURCE_INSTANCE".into(), id.into());
    env.extend(
        params
            .iter()
            .map(|(name, value)| (format!("OCF_RESKEY_{name}"), value.clone())),
    );
    env
}

fn print_output(text: &str) -> Result<OcfExit, OcfError> {
    match writeln!(io::stdout(), "{text}") {
        Ok(()) => Ok(OcfExit::OK),
        Err(_) => Err(OcfError::error("")),
    }
}

/// Whether the monitor action is a probe.
pub fn is_probe(env: &Env) -> bool {
    // The cluster omits an interval of 0.
    env.get("OCF_RESKEY_CRM_meta_interval").map_or_else(
        || env.contains_key("OCF_RESKEY_CRM_meta_on_node"),
        |interval| interval == "0",
    )
}

/// Parses a boolean parameter. Returns `None` if it is unset.
///
/// # Errors
/// Fails if the value is not a boolean.
pub fn parse_bool(name: &str, text: Option<&str>) -> Result<Option<bool>, OcfError> {
    let text = text.unwrap_or_default().trim();
    match text.to_ascii_lowercase().as_str() {
        "" => Ok(None),
        "yes" | "true" | "1" | "on" | "y" | "t" => Ok(Some(true)),
        "no" | "false" | "0" | "off" | "n" | "f" => Ok(Some(false)),
        _ => Err(OcfError::config(format!(
            "parameter {name}: '{text}' is neither true nor false"
        ))),
    }
}

/// Returns the path of a named network namespace.
///
/// # Errors
/// Fails if the name is invalid.
pub fn namespace(name: &str) -> Result<PathBuf, OcfError> {
    match name.contains('/') || name.starts_with('.') {
        false => Ok(Path::new("/run/netns").join(name)),
        true => Err(OcfError::config(format!(
            "parameter network_namespace: '{name}' is not a valid name; see `ip netns list`"
        ))),
    }
}

/// Moves this process into a network namespace. Call before opening any socket.
///
/// # Errors
/// Fails if the namespace does not exist (so nothing runs there) or cannot be entered.
pub fn enter_namespace(name: &str) -> Result<(), OcfError> {
    let path = namespace(name)?;
    let file = File::open(&path).map_err(|e| {
        OcfError::new(
            OcfExit::NOT_INSTALLED,
            format!(
                "parameter network_namespace: {}: {e}; create it with `ip netns add {name}`",
                path.display()
            ),
        )
    })?;
    nix::sched::setns(file, CloneFlags::CLONE_NEWNET).map_err(|e| {
        let exit = match e {
            nix::errno::Errno::EPERM => OcfExit::INSUFFICIENT_PRIV,
            _ => OcfExit::ERROR,
        };
        OcfError::new(
            exit,
            format!("failed to enter network namespace {name}: {e}"),
        )
    })
}

/// Builds a command that runs this binary as `agent` in the background, with all standard streams
/// on `/dev/null`. The child should call [`detach_session`] immediately so that it keeps running
/// after the action ends.
pub fn background_command(agent: &str, args: &[&str]) -> Command {
    #[expect(
        clippy::disallowed_methods,
        reason = "process::run waits; this child must outlive us"
    )]
    let mut command = Command::new("/proc/self/exe");
    command
        .arg0("systole")
        .args(["agent", agent])
        .args(args)
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    command
}

/// Detaches from the session and process group of the action that started this process.
pub fn detach_session() {
    // Fails only if this process is already a group leader.
    let _ = rustix::process::setsid();
}

/// Whether this node is leaving the cluster, according to its `shutdown` attribute.
pub(crate) async fn is_node_shutting_down(env: &Env) -> bool {
    is_node_shutting_down_within(env, Duration::from_secs(2)).await
}

/// Like [`is_node_shutting_down`]; false if the daemon does not respond within `limit`.
pub(crate) async fn is_node_shutting_down_within(env: &Env, limit: Duration) -> bool {
    let mut words = vec![
        "--name",
        "shutdown",
        "--lifetime",
        "reboot",
        "--query",
        "--quiet",
    ];
    words.extend(
        param(env, "CRM_meta_on_node")
            .into_iter()
            .flat_map(|it| ["--node", it]),
    );
    let output = run_tool_within(env, "crm_attribute", &words, limit).await;
    output.is_some_and(|it| !["", "0"].contains(&it.stdout.text().trim()))
}

/// Sends a notice to syslog. Without a syslog socket, or if it is full, the message is discarded.
pub(crate) fn syslog(facility: u8, tag: &str, text: &str) {
    const NOTICE: u8 = 5;
    send_to_syslog(facility << 3 | NOTICE, tag, text);
}

/// Sends a warning to syslog, for a failure that does not fail an agent's action.
pub fn syslog_warning(text: &str) {
    const DAEMON_WARNING: u8 = 3 << 3 | 4;
    send_to_syslog(DAEMON_WARNING, "systole", text);
}

fn send_to_syslog(priority: u8, tag: &str, text: &str) {
    let line = format!("<{priority}>{tag}[{}]: {text}", std::process::id());
    if let Ok(socket) = std::os::unix::net::UnixDatagram::unbound()
        && socket.set_nonblocking(true).is_ok()
    {
        let _ = socket.send_to(line.as_bytes(), "/dev/log");
    }
}
