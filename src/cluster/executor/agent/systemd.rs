//! systemd units, controlled over D-Bus. (rules/cluster §14.2)
//!
//! A start or stop request immediately returns a *job*, whose result arrives later in a signal.
//! While the cluster manages a unit, a drop-in disables automatic restarts, because the cluster
//! decides whether and where to recover it.

use std::future::Future;
use std::path::PathBuf;
use std::time::Duration;

use tokio_stream::StreamExt as _;
use zbus::zvariant::OwnedObjectPath;

use crate::clock::Mono;
use crate::executor::types::{Invocation, Outcome};
use crate::terms::{AgentName, ExecStatus, OcfExit, Standard, Verb, span};

use super::AgentEnvironment;

#[zbus::proxy(
    interface = "org.freedesktop.systemd1.Manager",
    default_service = "org.freedesktop.systemd1",
    default_path = "/org/freedesktop/systemd1"
)]
trait Manager {
    fn load_unit(&self, name: &str) -> zbus::Result<OwnedObjectPath>;
    fn start_unit(&self, name: &str, mode: &str) -> zbus::Result<OwnedObjectPath>;
    fn stop_unit(&self, name: &str, mode: &str) -> zbus::Result<OwnedObjectPath>;
    fn kill_unit(&self, name: &str, whom: &str, signal: i32) -> zbus::Result<()>;
    fn reload(&self) -> zbus::Result<()>;
    fn subscribe(&self) -> zbus::Result<()>;
    #[zbus(signal)]
    fn job_removed(
        &self,
        id: u32,
        job: OwnedObjectPath,
        unit: &str,
        result: &str,
    ) -> zbus::Result<()>;
}

#[zbus::proxy(
    interface = "org.freedesktop.systemd1.Unit",
    default_service = "org.freedesktop.systemd1"
)]
trait Unit {
    #[zbus(property(emits_changed_signal = "false"))]
    fn active_state(&self) -> zbus::Result<String>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn load_state(&self) -> zbus::Result<String>;
    #[zbus(property(emits_changed_signal = "false"))]
    fn condition_result(&self) -> zbus::Result<bool>;
}

/// Internal action that kills a unit if the unit has not stopped by the stop deadline. No agent
/// implements this action.
pub const KILL: &str = "kill";

const SIGKILL: i32 = 9;

/// Whether an agent is a systemd unit. An agent of class `service` is not a unit if an init script
/// with the same name exists.
pub fn is_unit(agent: &AgentName) -> bool {
    let script = || std::path::Path::new("/etc/init.d").join(&agent.kind);
    match agent.standard() {
        Standard::Systemd => true,
        Standard::Service => !script().exists(),
        Standard::Ocf | Standard::Lsb | Standard::Stonith | Standard::Unknown => false,
    }
}

/// Generates the metadata of a unit, which has no parameters.
pub fn metadata_text(agent: &AgentName) -> String {
    let text = format!("systemd unit {}", agent.kind);
    super::metadata::generate(&agent.kind, "systemd", (&text, &text), ("100s", "60s"))
}

/// Runs one action on a unit.
pub async fn run(
    agent_env: &AgentEnvironment,
    call: &Invocation,
    stop: impl Future<Output = ()>,
) -> Outcome {
    let started = Mono::now();
    let limit = Duration::from_millis(call.timeout_ms);
    let unit = unit_name(&call.agent.kind);
    let mut outcome = tokio::select! {
        outcome = run_action(agent_env, call, &unit) => outcome.unwrap_or_else(|error| {
            let reason = format!(
                "systemd request for {unit} failed: {error}; check that `systemctl status {unit}` \
                 works"
            );
            Outcome::failed(ExecStatus::Error, OcfExit::ERROR, reason)
        }),
        () = tokio::time::sleep(limit), if call.timeout_ms > 0 => {
            let within = span::readable(call.timeout_ms);
            let reason = format!("systemd {} job for {unit} timed out: it did not end within {within}", call.task);
            Outcome::failed(ExecStatus::TimedOut, OcfExit::ERROR, reason)
        }
        () = stop => Outcome {
            killed: true,
            ..Outcome::failed(ExecStatus::Cancelled, OcfExit::OK, String::new())
        },
    };
    outcome.run_ms = Mono::now().since(started);
    outcome
}

async fn run_action(
    agent_env: &AgentEnvironment,
    call: &Invocation,
    unit: &str,
) -> zbus::Result<Outcome> {
    let bus = match &agent_env.bus {
        None => zbus::Connection::system().await?,
        Some(address) => {
            zbus::connection::Builder::address(address.as_str())?
                .build()
                .await?
        }
    };
    let manager = ManagerProxy::new(&bus).await?;
    match &call.task {
        Verb::Start => {
            if let Some(error) =
                load_error(&self::unit_proxy(&bus, &manager, unit).await?, unit).await?
            {
                return Ok(error);
            }
            install_drop_in(agent_env, &manager, unit).await?;
            let outcome = tokio::select! {
                outcome = run_job(&manager, "start", unit) => outcome?,
                outcome = remove_drop_in_on_shutdown(agent_env, &bus, &manager, unit) => outcome?,
            };
            let unit_now = self::unit_proxy(&bus, &manager, unit).await?;
            let is_active = UnitActivity::from_active_state(&unit_now.active_state().await?)
                == UnitActivity::Active;
            if outcome.rc == OcfExit::OK && !is_active && !unit_now.condition_result().await? {
                return Ok(skipped_start_outcome(unit));
            }
            Ok(outcome)
        }
        Verb::Stop => {
            // The drop-in makes the unit stop after the cluster service. If the cluster service is
            // stopping too, the two stops would deadlock, so remove the drop-in first.
            remove_drop_in(agent_env, &manager, unit).await?;
            // An active unit stays active when its unit file is broken or removed. The unit can
            // still be stopped in that case.
            let proxy = self::unit_proxy(&bus, &manager, unit).await?;
            if load_error(&proxy, unit).await?.is_some()
                && UnitActivity::from_active_state(&proxy.active_state().await?)
                    == UnitActivity::Inactive
            {
                return Ok(Outcome::done(0));
            }
            run_job(&manager, "stop", unit).await
        }
        Verb::Other(action) if **action == *KILL => {
            let state = self::unit_proxy(&bus, &manager, unit)
                .await?
                .active_state()
                .await?;
            // systemd unloads inactive units and cannot kill a unit that is not loaded.
            if UnitActivity::from_active_state(&state) == UnitActivity::Inactive {
                return Ok(Outcome::done(0));
            }
            manager.kill_unit(unit, "all", SIGKILL).await?;
            run_job(&manager, "stop", unit).await
        }
        Verb::Monitor => monitor(&bus, &manager, unit, call.timeout_ms).await,
        Verb::Other(action) if **action == *"status" => {
            monitor(&bus, &manager, unit, call.timeout_ms).await
        }
        other => {
            let reason = format!("a systemd unit has no action `{other}`");
            Ok(Outcome::failed(
                ExecStatus::Error,
                OcfExit::UNIMPLEMENTED,
                reason,
            ))
        }
    }
}

/// Returns the full unit name. The default suffix is `.service`.
fn unit_name(kind: &str) -> String {
    const SUFFIXES: [&str; 11] = [
        ".service",
        ".socket",
        ".device",
        ".mount",
        ".automount",
        ".swap",
        ".target",
        ".path",
        ".timer",
        ".snapshot",
        ".scope",
    ];
    if SUFFIXES.iter().any(|suffix| kind.ends_with(suffix)) {
        kind.to_owned()
    } else {
        format!("{kind}.service")
    }
}

/// Returns the failure to report when systemd skips a start because a unit condition is not met.
/// systemd itself reports a skipped start as a success.
fn skipped_start_outcome(unit: &str) -> Outcome {
    let reason = format!(
        "systemd did not start {unit}: a condition in its unit file is not met; `systemctl status \
         {unit}` names it"
    );
    Outcome::failed(ExecStatus::Error, OcfExit::ERROR, reason)
}

/// Classification of a unit's `ActiveState`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum UnitActivity {
    Active,
    Transitioning,
    Inactive,
    /// A state added by a newer systemd.
    Unknown,
}

impl UnitActivity {
    fn from_active_state(state: &str) -> Self {
        match state {
            "active" | "reloading" | "refreshing" => Self::Active,
            "activating" | "deactivating" => Self::Transitioning,
            "inactive" | "failed" | "maintenance" => Self::Inactive,
            _ => Self::Unknown,
        }
    }
}

async fn unit_proxy<'a>(
    bus: &zbus::Connection,
    manager: &ManagerProxy<'_>,
    unit: &str,
) -> zbus::Result<UnitProxy<'a>> {
    let path = manager.load_unit(unit).await?;
    UnitProxy::builder(bus).path(path)?.build().await
}

/// Returns the failure to report if the unit's file is missing or invalid. The unit may be active
/// despite this failure.
async fn load_error(unit: &UnitProxy<'_>, name: &str) -> zbus::Result<Option<Outcome>> {
    let reason = match unit.load_state().await?.as_str() {
        "not-found" => format!("unit {name} does not exist: check with `systemctl cat {name}`"),
        state @ ("bad-setting" | "error") => {
            format!("failed to load unit {name} ({state}): see `systemctl status {name}`")
        }
        _ => return Ok(None),
    };
    let error = Outcome::failed(ExecStatus::NotInstalled, OcfExit::NOT_INSTALLED, reason);
    Ok(Some(error))
}

/// Starts or stops a unit and waits for the job to finish.
async fn run_job(manager: &ManagerProxy<'_>, verb: &str, unit: &str) -> zbus::Result<Outcome> {
    // Subscribe first: the job may finish before its path is returned.
    manager
        .subscribe()
        .await
        .or_else(ignore_already_subscribed)?;
    let mut removed_jobs = manager.receive_job_removed().await?;
    let job = if verb == "start" {
        manager.start_unit(unit, "replace").await?
    } else {
        manager.stop_unit(unit, "replace").await?
    };
    while let Some(signal) = removed_jobs.next().await {
        let signal = signal.args()?;
        if signal.job != job {
            continue;
        }
        return Ok(match signal.result {
            "done" => Outcome::done(0),
            "timeout" => {
                let reason = format!("systemd {verb} job for {unit} timed out");
                Outcome::failed(ExecStatus::TimedOut, OcfExit::ERROR, reason)
            }
            result => {
                let reason = format!("systemd {verb} job for {unit} failed with result '{result}'");
                Outcome::failed(ExecStatus::Error, OcfExit::ERROR, reason)
            }
        });
    }
    let reason =
        format!("the D-Bus connection closed before the systemd {verb} job for {unit} ended");
    Ok(Outcome::failed(ExecStatus::Error, OcfExit::ERROR, reason))
}

/// Ignores the error for a repeated subscription.
fn ignore_already_subscribed(error: zbus::Error) -> zbus::Result<()> {
    match &error {
        zbus::Error::MethodError(name, _, _)
            if name.as_str() == "org.freedesktop.systemd1.AlreadySubscribed" =>
        {
            Ok(())
        }
        _ => Err(error),
    }
}

/// Reports whether the unit is active, polling while it is in a transitional state.
async fn monitor(
    bus: &zbus::Connection,
    manager: &ManagerProxy<'_>,
    name: &str,
    timeout_ms: u64,
) -> zbus::Result<Outcome> {
    // Limitation: a unit that stays in a transitional state is reported as timed out, never as
    // pending.
    let pause = Duration::from_millis(2_000.min(timeout_ms / 10).max(10));
    let unit = unit_proxy(bus, manager, name).await?;
    loop {
        let state = unit.active_state().await?;
        match UnitActivity::from_active_state(&state) {
            UnitActivity::Active => return Ok(Outcome::done(0)),
            UnitActivity::Transitioning => tokio::time::sleep(pause).await,
            UnitActivity::Inactive => {
                return Ok(load_error(&unit, name).await?.unwrap_or(Outcome {
                    reason: Some(state),
                    ..Outcome::done(OcfExit::NOT_RUNNING.0)
                }));
            }
            UnitActivity::Unknown => {
                let reason = format!("systemd reports the unknown state `{state}` for unit {name}");
                return Ok(Outcome::failed(ExecStatus::Error, OcfExit::ERROR, reason));
            }
        }
    }
}

fn drop_in_path(agent_env: &AgentEnvironment, unit: &str) -> PathBuf {
    agent_env
        .units
        .join(format!("{unit}.d"))
        .join("50-pacemaker.conf")
}

/// Installs the drop-in that marks the unit as cluster-controlled.
async fn install_drop_in(
    agent_env: &AgentEnvironment,
    manager: &ManagerProxy<'_>,
    unit: &str,
) -> zbus::Result<()> {
    let mut text = format!(
        "[Unit]\nDescription=Cluster Controlled {unit}\nBefore=pacemaker.service pacemaker_remote.service systole.service systole-remote.service\n"
    );
    if unit.ends_with(".service") {
        text.push_str("\n[Service]\nRestart=no\n");
    }
    let file = drop_in_path(agent_env, unit);
    let written = async {
        if let Some(directory) = file.parent() {
            tokio::fs::create_dir_all(directory).await?;
        }
        tokio::fs::write(&file, text).await
    };
    match written.await {
        Ok(()) => manager.reload().await,
        Err(error) => {
            tracing::error!(
                path = %file.display(),
                %error,
                "failed to write {}: {error}; systemd may restart {unit} by itself",
                file.display()
            );
            Ok(())
        }
    }
}

/// Removes the drop-in if the cluster service begins to stop during a start. Otherwise there is a
/// deadlock: the drop-in makes the unit's start wait until the cluster service has stopped, and the
/// cluster service waits for the unit's start. Removing the drop-in makes systemd re-evaluate the
/// ordering, which breaks the deadlock. Returns only on error.
async fn remove_drop_in_on_shutdown(
    agent_env: &AgentEnvironment,
    bus: &zbus::Connection,
    manager: &ManagerProxy<'_>,
    unit: &str,
) -> zbus::Result<Outcome> {
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        for cluster_unit in ["systole.service", "systole-remote.service"] {
            let state = self::unit_proxy(bus, manager, cluster_unit)
                .await?
                .active_state()
                .await?;
            if state == "deactivating" {
                remove_drop_in(agent_env, manager, unit).await?;
            }
        }
    }
}

/// Removes the drop-in, returning control of the unit to systemd.
async fn remove_drop_in(
    agent_env: &AgentEnvironment,
    manager: &ManagerProxy<'_>,
    unit: &str,
) -> zbus::Result<()> {
    let file = drop_in_path(agent_env, unit);
    if tokio::fs::remove_file(&file).await.is_err() {
        // The cluster did not start this unit.
        return Ok(());
    }
    if let Some(directory) = file.parent() {
        // The directory may contain other drop-ins.
        let _ = tokio::fs::remove_dir(directory).await;
    }
    manager.reload().await
}

#[cfg(test)]
mod tests;
