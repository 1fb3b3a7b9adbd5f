//! systemd units, controlled over D-Bus. (rules/cluster §14.2)
//!
//! A start or stop request immediately returns a *job*, whose result arrives later in a signal.
//! While the cluster manages a unit, a drop-in disables automatic restarts, because the cluster
//! decides whether and where to recover it. A restart of systemd or of the bus is not a failure of
//! the unit: every action reconnects and continues until its timeout.

mod adoption;
mod bus;
mod drop_in;
pub mod inspection;
mod parts;
mod permit;
mod scopes;
pub mod script;
mod site;
mod state_changes;
mod stop;
pub mod unit_gate;
mod upgrade;

use std::future::Future;
use std::time::Duration;

use tokio_stream::StreamExt as _;
use zbus::OwnedObjectPath;

use crate::clock::{Mono, timeout_excluding_stalls};
use crate::executor::types::{Invocation, Outcome};
use crate::terms::{AgentName, ExecStatus, OcfExit, Standard, Verb, span};

use super::AgentEnvironment;

pub use adoption::UnitAdopter;
use bus::{ManagerProxy, UnitProxy, optional};
use parts::{Part, Parts};
use permit::UnitFiles;
#[doc(hidden)]
pub use permit::was_permitted;
#[doc(hidden)]
pub use scopes::user_change_sessions;
#[doc(hidden)]
pub use site::{UnitSite, is_idle_program, kill_cgroup, runs_by_itself, unit_site};
pub use state_changes::UnitChanges;
#[doc(hidden)]
pub use upgrade::await_upgrade;

/// Internal action that kills a unit if the unit has not stopped by the stop deadline. No agent
/// implements this action.
pub const KILL: &str = "kill";

const SIGKILL: i32 = 9;

/// The parameter that [`mark_urgent`] adds.
const URGENT_PARAMETER: &str = "CRM_meta_lease_expired";

/// Interval at which a job is polled, because its signal is lost if systemd or the bus restarts.
const JOB_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// How long the result of a stop waits for the reload that follows it, in milliseconds.
const RELOAD_WAIT_MS: u64 = 5_000;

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

/// Returns the unit that an agent starts. On a host with systemd, an init script has one too.
#[doc(hidden)]
pub fn unit_of(agent_env: &AgentEnvironment, agent: &AgentName) -> Option<String> {
    let has_unit = matches!(
        agent.standard(),
        Standard::Systemd | Standard::Service | Standard::Lsb
    );
    (has_unit && is_valid_name(&agent.kind) && agent_env.units.is_dir())
        .then(|| unit_name(&agent.kind))
}

/// Generates the metadata of a unit, which has no parameters.
pub fn metadata_text(agent: &AgentName) -> String {
    let text = format!("systemd unit {}", agent.kind);
    super::metadata::generate(&agent.kind, "systemd", (&text, &text), ("100s", "60s"))
}

/// Marks an action on a unit as part of the stop plan. It then does not reload systemd, which would
/// serve no other stop meanwhile. The removal of the drop-in takes effect with the next reload.
#[doc(hidden)]
pub fn mark_urgent(call: &mut Invocation) {
    if is_unit(&call.agent) {
        call.params.push((URGENT_PARAMETER.into(), "true".into()));
    }
}

/// Runs one action on a unit.
pub async fn run(
    agent_env: &AgentEnvironment,
    call: &Invocation,
    stop: impl Future<Output = ()>,
) -> Outcome {
    let started = Mono::now();
    let limit = match call.timeout_ms {
        0 => Duration::MAX,
        ms => Duration::from_millis(ms),
    };
    let unit = unit_name(&call.agent.kind);
    if !is_valid_name(&call.agent.kind) {
        return invalid_name_outcome(call.task.as_str(), &unit);
    }
    let mut action = UnitAction {
        agent_env,
        call,
        unit: &unit,
        deadline: started.plus(call.timeout_ms),
        job: None,
        stopping: None,
        bus_error: None,
    };
    let mut stop = std::pin::pin!(stop);
    let mut outcome = tokio::select! {
        outcome = timeout_excluding_stalls(limit, action.run()) => outcome.unwrap_or_else(|| {
            let within = span::readable(call.timeout_ms);
            let mut reason = format!("systemd {} job for {unit} timed out: it did not end within {within}", call.task);
            reason.extend(action.bus_error.map(|error| format!("; last D-Bus error: {error}")));
            Outcome::failed(ExecStatus::TimedOut, OcfExit::ERROR, reason)
        }),
        () = &mut stop => Outcome {
            killed: true,
            ..Outcome::failed(ExecStatus::Cancelled, OcfExit::OK, String::new())
        },
    };
    let is_probe = call.task == Verb::Monitor && !call.is_recurring();
    if call.task == Verb::Stop && outcome.status == ExecStatus::Done
        || is_probe && outcome.rc == OcfExit::NOT_RUNNING
    {
        let left_ms = started.plus(call.timeout_ms).since(Mono::now());
        let wait = Duration::from_millis(left_ms.min(RELOAD_WAIT_MS));
        tokio::select! {
            biased;
            _ = tokio::time::timeout(wait, release(agent_env, call, &unit)) => {}
            () = stop => {}
        }
    }
    outcome.run_ms = Mono::now().since(started);
    outcome
}

/// Returns control of a stopped unit to systemd. Until then, a killed unit must not be restarted.
async fn release(agent_env: &AgentEnvironment, call: &Invocation, unit: &str) {
    let is_urgent = call.param(URGENT_PARAMETER).is_some();
    if let Some(parts) = UnitFiles::new(agent_env, unit).release()
        && let Ok(manager) = ManagerProxy::connect(agent_env).await
    {
        for slice in parts.all.iter().filter_map(|it| it.slice.as_deref()) {
            let _ = manager.stop_unit(slice, "replace").await;
        }
        if !is_urgent {
            // A restarting systemd reloads anyway.
            let _ = manager.reload().await;
        }
    }
}

/// Returns the names of a unit and of the parts that it had when it last ran.
pub(crate) fn recorded_parts(agent_env: &AgentEnvironment, unit: &str) -> Vec<String> {
    let parts = UnitFiles::new(agent_env, unit)
        .parts()
        .unwrap_or_else(|| Parts::only(unit));
    let parts = parts.all.into_iter().filter(|it| !it.is_template());
    parts.map(|it| it.name).collect()
}

/// Returns control of an agent's unit to systemd, without stopping it.
pub(crate) async fn leave_running(agent_env: &AgentEnvironment, agent: &AgentName) {
    if let Some(unit) = unit_of(agent_env, agent)
        && UnitFiles::new(agent_env, &unit).release().is_some()
    {
        let reload = async { ManagerProxy::connect(agent_env).await?.reload().await };
        let _ = tokio::time::timeout(Duration::from_millis(RELOAD_WAIT_MS), reload).await;
    }
}

/// Starts what the drop-ins of these parts refer to. Call this after the reload.
async fn load(manager: &ManagerProxy<'static>, parts: &Parts) -> zbus::Result<()> {
    for slice in parts.all.iter().filter_map(|it| it.slice.as_deref()) {
        optional(manager.start_unit(slice, "replace").await.map(drop))?;
    }
    drop_in::start_target(manager).await
}

/// Starts those of the parts that a boot would have started, without waiting for them.
async fn start_enabled(
    manager: &ManagerProxy<'static>,
    parts: impl Iterator<Item = &Part>,
) -> zbus::Result<()> {
    for Part { name, .. } in parts.filter(|it| !it.is_template()).collect::<Vec<_>>() {
        if manager.unit(name).await?.is_enabled().await? {
            optional(manager.start_unit(name, "replace").await.map(drop))?;
        }
    }
    Ok(())
}

/// An action in progress. It outlives connections to the bus.
struct UnitAction<'a> {
    agent_env: &'a AgentEnvironment,
    call: &'a Invocation,
    unit: &'a str,
    /// When its timeout ends, unless the daemon stalls.
    deadline: Mono,
    /// The job, once systemd has accepted it. It is not requested again.
    job: Option<OwnedObjectPath>,
    stopping: Option<stop::Stopping>,
    bus_error: Option<zbus::Error>,
}

impl UnitAction<'_> {
    fn files(&self) -> UnitFiles<'_> {
        UnitFiles::new(self.agent_env, self.unit)
    }

    fn is_clone(&self) -> bool {
        self.call.param("CRM_meta_clone").is_some()
    }

    /// The parts of a clone need no owner, and stay under systemd's control.
    async fn find_parts(&self, manager: &ManagerProxy<'static>) -> zbus::Result<Parts> {
        let configured = permit::configured_units(self.agent_env);
        Parts::find(manager, self.unit, |it| {
            self.is_clone() || configured.contains(it)
        })
        .await
    }

    async fn run(&mut self) -> Outcome {
        loop {
            let error = match self.attempt().await {
                Ok(outcome) => return outcome,
                Err(error) => error,
            };
            let unit = self.unit;
            // The unit directory exists if systemd manages this machine.
            if !bus::is_transient(&error) || !self.agent_env.units.is_dir() {
                let reason = format!(
                    "systemd request for {unit} failed: {error}; check that `systemctl status \
                     {unit}` works"
                );
                return Outcome::failed(ExecStatus::Error, OcfExit::ERROR, reason);
            }
            if self.bus_error.is_none() {
                tracing::info!(
                    resource = %self.call.rsc,
                    %error,
                    "systemd request for {unit} failed; retrying: {error}"
                );
            }
            self.bus_error = Some(error);
            tokio::time::sleep(bus::RETRY_DELAY).await;
        }
    }

    /// Continues the action on a new connection.
    async fn attempt(&mut self) -> zbus::Result<Outcome> {
        let task = self.call.task.as_str();
        if task == KILL {
            kill_cgroup(self.agent_env, &self.call.agent);
        }
        let manager = ManagerProxy::connect(self.agent_env).await?;
        let unit = match manager.unit(self.unit).await {
            Err(zbus::Error::MethodError(name, ..)) if name.ends_with(".InvalidArgs") => {
                return Ok(invalid_name_outcome(task, self.unit));
            }
            unit => unit?,
        };
        match task {
            "start" => self.start(&manager, &unit).await,
            "stop" => self.stop(&manager, &unit).await,
            KILL => {
                // systemd unloads inactive units and cannot kill a unit that is not loaded.
                if is_inactive(&unit).await? {
                    return Ok(Outcome::done(0));
                }
                // The processes may be gone already. The stop job decides the result.
                let _ = manager.kill_unit(self.unit, "all", SIGKILL).await;
                self.run_job(&manager, &unit, "stop").await
            }
            "monitor" | "status" => self.monitor(&manager, &unit).await,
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

    async fn start(
        &mut self,
        manager: &ManagerProxy<'static>,
        unit: &UnitProxy<'_>,
    ) -> zbus::Result<Outcome> {
        if self.job.is_none() {
            if let Some(error) = load_error(unit, self.unit).await? {
                return Ok(error);
            }
            let parts = self.find_parts(manager).await?;
            self.files().record(&parts);
            self.files().grant(&parts);
            // systemd refuses to reload while `/run` is full, but still starts units.
            match manager.reload().await {
                Err(error) if !bus::is_transient(&error) => tracing::warn!(
                    %error,
                    "failed to reload systemd: {error}; it may restart or stop {} by itself",
                    self.unit
                ),
                result => result?,
            }
            load(manager, &parts).await?;
            // The cluster limits the restarts, so systemd's own limit must not refuse this one.
            for part in parts.all.iter().filter(|it| !it.is_template()) {
                let _ = manager.reset_failed_unit(&part.name).await;
            }
            // A socket cannot start after its service.
            start_enabled(
                manager,
                parts.others().filter(|it| it.name.ends_with(".socket")),
            )
            .await?;
        }
        let mut outcome = self.run_job(manager, unit, "start").await?;
        if outcome.rc != OcfExit::OK {
            if let (Some(reason), Some(ending)) = (&mut outcome.reason, unit.ending().await) {
                *reason += &format!(": it {ending}");
            }
        } else if read_state(unit).await?.0 == UnitActivity::Active {
            let parts = self.find_parts(manager).await?;
            self.files().record(&parts);
            start_enabled(
                manager,
                parts.others().filter(|it| !it.name.ends_with(".socket")),
            )
            .await?;
            outcome = self.check_group(manager, &parts).await?;
        } else if !unit.condition_result().await? {
            return Ok(skipped_start_outcome(self.unit));
        }
        Ok(outcome)
    }

    /// Judges an active unit that has no daemon of its own by those of its parts.
    async fn check_group(
        &self,
        manager: &ManagerProxy<'static>,
        parts: &Parts,
    ) -> zbus::Result<Outcome> {
        let is_group = parts
            .all
            .first()
            .is_some_and(|it| !it.is_daemon && !it.is_trigger());
        let template = is_group
            .then(|| parts::instance_template(self.unit))
            .flatten();
        let mut ended = template.map(|it| format!("no instance of {it} runs"));
        let mut has_active = false;
        for Part { name, .. } in parts
            .others()
            .filter(|it| is_group && it.is_daemon && !it.is_triggered)
        {
            let part = manager.unit(name).await?;
            // A monitor must not time out for a part that a package restarts.
            while self.call.task == Verb::Start && part.has_job().await? {
                tokio::time::sleep(bus::RETRY_DELAY).await;
            }
            let (has_job, (activity, state)) = (part.has_job().await?, read_state(&part).await?);
            if has_job || activity != UnitActivity::Inactive {
                has_active = true;
                continue;
            }
            let reason = format!(
                "{name} {}",
                part.ending().await.unwrap_or(format!("is {state}"))
            );
            if state == "failed" {
                return Ok(Outcome::failed(ExecStatus::Done, OcfExit::ERROR, reason));
            }
            ended = Some(reason);
        }
        let failure = ended.filter(|_| !has_active);
        Ok(failure.map_or(Outcome::done(0), |it| {
            Outcome::failed(ExecStatus::Done, OcfExit::ERROR, it)
        }))
    }

    /// Starts or stops the unit and waits for the job to finish.
    async fn run_job(
        &mut self,
        manager: &ManagerProxy<'static>,
        unit: &UnitProxy<'_>,
        verb: &str,
    ) -> zbus::Result<Outcome> {
        // Subscribe first: the job may finish before its path is returned.
        manager
            .subscribe()
            .await
            .or_else(ignore_already_subscribed)?;
        let mut removed_jobs = manager.receive_job_removed().await?;
        if self.job.is_none() {
            self.job = Some(match verb {
                "start" => manager.start_unit(self.unit, "replace").await?,
                _ => manager.stop_unit(self.unit, "replace").await?,
            });
        }
        let signalled = async {
            while let Some(signal) = removed_jobs.next().await {
                let signal = signal.args()?;
                if self.job.as_ref() == Some(&signal.job) {
                    return Ok(job_outcome(verb, self.unit, signal.result));
                }
            }
            Err(zbus::Error::Failure("the connection was closed".into()))
        };
        tokio::select! {
            biased;
            outcome = signalled => outcome,
            outcome = self.poll_job(manager, unit, verb) => outcome,
        }
    }

    /// Waits until the unit has no job, and derives the result from its state. At shutdown, also
    /// removes the drop-in, so that the job and the daemon do not wait for each other.
    async fn poll_job(
        &self,
        manager: &ManagerProxy<'static>,
        unit: &UnitProxy<'_>,
        verb: &str,
    ) -> zbus::Result<Outcome> {
        let (name, mut is_unblocked) = (self.unit, false);
        loop {
            tokio::time::sleep(JOB_POLL_INTERVAL).await;
            if unit.has_job().await? {
                if !is_unblocked && drop_in::blocks_job(manager).await? {
                    let parts = self.files().parts().unwrap_or_else(|| Parts::only(name));
                    drop_in::remove(self.agent_env, &parts);
                    manager.reload().await?;
                    is_unblocked = true;
                }
                continue;
            }
            return Ok(match (verb, read_state(unit).await?) {
                (_, (UnitActivity::Transitioning, _)) => continue,
                ("start", (UnitActivity::Active, _)) | ("stop", (UnitActivity::Inactive, _)) => {
                    Outcome::done(0)
                }
                (_, (_, state)) => {
                    let reason = format!(
                        "{name} is {state} after its systemd {verb} job: see `systemctl status \
                         {name}`"
                    );
                    Outcome::failed(ExecStatus::Error, OcfExit::ERROR, reason)
                }
            });
        }
    }

    /// Reports whether the unit is active, polling while it is in a transitional state.
    async fn monitor(
        &self,
        manager: &ManagerProxy<'static>,
        unit: &UnitProxy<'_>,
    ) -> zbus::Result<Outcome> {
        // Limitation: a unit that stays in a transitional state is reported as timed out, never as
        // pending.
        let pause = Duration::from_millis(2_000.min(self.call.timeout_ms / 10).max(10));
        let name = self.unit;
        loop {
            // A queued start, which an earlier daemon may have left, does not change the state.
            let has_job = unit.has_job().await?;
            let (activity, state) = read_state(unit).await?;
            match activity {
                UnitActivity::Active => {
                    let is_simple = |it: &Parts| {
                        matches!(&it.all[..], [only] if only.is_daemon) && !it.has_outside_user
                    };
                    if self.call.is_recurring()
                        && self.files().parts().is_some_and(|it| is_simple(&it))
                        && !unit
                            .dependents()
                            .await
                            .iter()
                            .any(|it| it.ends_with(".service"))
                    {
                        return Ok(Outcome::done(0));
                    }
                    let parts = self.find_parts(manager).await?;
                    self.files().record(&parts);
                    return match self.call.is_recurring() {
                        true => self.check_group(manager, &parts).await,
                        false => Ok(Outcome::done(0)),
                    };
                }
                UnitActivity::Inactive if !has_job => {
                    if let Some(outcome) = self.check_remains(manager, &state).await? {
                        return Ok(outcome);
                    }
                    let ending = match self.call.is_recurring() || state == "failed" {
                        true => unit.ending().await,
                        false => None,
                    };
                    return Ok(load_error(unit, name).await?.unwrap_or(Outcome {
                        reason: Some(ending.map_or(state, |it| format!("{name} {it}"))),
                        ..Outcome::done(OcfExit::NOT_RUNNING.0)
                    }));
                }
                UnitActivity::Inactive | UnitActivity::Transitioning => {
                    tokio::time::sleep(pause).await;
                }
                UnitActivity::Unknown => {
                    let reason =
                        format!("systemd reports the unknown state `{state}` for unit {name}");
                    return Ok(Outcome::failed(ExecStatus::Error, OcfExit::ERROR, reason));
                }
            }
        }
    }

    /// Returns the result of a monitor if something is left of a unit that is in this inactive state.
    async fn check_remains(
        &self,
        manager: &ManagerProxy<'static>,
        state: &str,
    ) -> zbus::Result<Option<Outcome>> {
        let parts = self.find_parts(manager).await?;
        if let Some(failure) = self.failed_stop(manager, &parts).await? {
            return Ok(Some(failure));
        }
        // Without its daemon, the parts are no copy of a service. The unit gate stops them.
        if parts.all[0].is_daemon && !drop_in::exists(self.agent_env, self.unit) {
            return Ok(None);
        }
        // A timer or a path serves nobody.
        for part in parts
            .others()
            .filter(|it| it.is_daemon || it.name.ends_with(".socket"))
        {
            if read_state(&manager.unit(&part.name).await?).await?.0 == UnitActivity::Inactive {
                continue;
            }
            self.files().record(&parts);
            // A service may exit while it is idle, if its socket listens.
            if !self.call.monitors_running_service() || part.is_trigger() && state == "inactive" {
                return Ok(Some(Outcome::done(0)));
            }
            let reason = format!("{} is {state}, and {} is left", self.unit, part.name);
            return Ok(Some(Outcome::failed(
                ExecStatus::Done,
                OcfExit::ERROR,
                reason,
            )));
        }
        Ok(None)
    }
}

/// Returns the full unit name. The default suffix is `.service`.
pub fn unit_name(kind: &str) -> String {
    const SUFFIXES: [&str; 10] = [
        ".service",
        ".socket",
        ".device",
        ".mount",
        ".automount",
        ".swap",
        ".target",
        ".path",
        ".timer",
        ".scope",
    ];
    if SUFFIXES.iter().any(|suffix| kind.ends_with(suffix)) {
        kind.to_owned()
    } else {
        format!("{kind}.service")
    }
}

/// Whether systemd could run a unit of this agent type, by the syntax in systemd.unit(5). A template
/// without an instance cannot run.
pub fn is_valid_name(kind: &str) -> bool {
    const MAX_BYTES: usize = 255;
    const TEMPLATE_TYPES: [&str; 5] = ["service", "socket", "target", "timer", "path"];
    let name = unit_name(kind);
    let (prefix, suffix) = name.rsplit_once('.').unwrap_or_default();
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || ":-_.\\@".contains(c);
    let has_parts = match prefix.split_once('@') {
        Some((template, instance)) => {
            !template.is_empty() && !instance.is_empty() && TEMPLATE_TYPES.contains(&suffix)
        }
        None => !prefix.is_empty(),
    };
    has_parts && prefix.chars().all(is_allowed) && name.len() <= MAX_BYTES
}

/// Returns the result of an action on a unit that cannot exist. Nothing of it can be running, so its
/// stop succeeds.
fn invalid_name_outcome(task: &str, unit: &str) -> Outcome {
    let reason = format!("{unit:?} is not the name of a unit: correct the resource's agent");
    match task {
        "stop" | KILL => Outcome::done(0),
        _ => Outcome::failed(ExecStatus::NotInstalled, OcfExit::NOT_INSTALLED, reason),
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

async fn read_state(unit: &UnitProxy<'_>) -> zbus::Result<(UnitActivity, String)> {
    let state = unit.active_state().await?;
    Ok((UnitActivity::from_active_state(&state), state))
}

/// Whether the unit is inactive and not about to start.
async fn is_inactive(unit: &UnitProxy<'_>) -> zbus::Result<bool> {
    Ok(!unit.has_job().await? && read_state(unit).await?.0 == UnitActivity::Inactive)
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

/// Converts the result in a `JobRemoved` signal.
fn job_outcome(verb: &str, unit: &str, result: &str) -> Outcome {
    match result {
        "done" => Outcome::done(0),
        // Another job has replaced it. The stop goes on until the unit has ended.
        "canceled" if verb == "stop" => Outcome::done(0),
        "timeout" => {
            let reason = format!("systemd {verb} job for {unit} timed out");
            Outcome::failed(ExecStatus::TimedOut, OcfExit::ERROR, reason)
        }
        result => {
            let reason = match result {
                "dependency" => {
                    format!("a unit that {unit} requires has failed: `systemctl --failed` names it")
                }
                _ => format!("systemd {verb} job for {unit} failed with result '{result}'"),
            };
            Outcome::failed(ExecStatus::Error, OcfExit::ERROR, reason)
        }
    }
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

#[cfg(test)]
mod tests;
