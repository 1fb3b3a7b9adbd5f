//! The guard's process, and how a daemon starts it.
//!
//! A real-time thread watches the lease and kills cgroups at their deadlines. The main thread does
//! all the logging. It also runs the agents, so that they do not inherit the real-time priority.

use std::path::Path;
use std::process::ExitCode;
use std::sync::{Mutex, mpsc};
use std::time::Duration;

use super::event_loop::{self, GuardJob};
use super::gate::Gates;
use super::stopping::{self, Progress};
use super::{
    GuardClient, GuardProbe, SbdSlots, SettingsDigest, WatchdogSettings, is_alive, socket_path,
};
use crate::clock::Mono;
use crate::process::{self, ControlGroup};
use crate::rpc::{NodeConfig, Paths};
use crate::terms::CrmExit;
use crate::{agent_env, log, runtime};

/// How long a daemon waits for a guard to start. Also the interval between log messages while the
/// daemon waits for a guard to finish stopping resources.
const STARTUP_TIMEOUT_MS: u32 = 30_000;
/// Interval between checks that the awaited guard is still alive.
const RESPAWN_CHECK_INTERVAL_MS: u64 = 500;

/// Connects to this node's guard, and starts one if there is none. If a guard is stopping
/// resources, waits until it has finished, so that the cluster sees the resulting state.
pub(crate) async fn connect_or_spawn(
    paths: &Paths,
    program: &Path,
    guard_client: &Mutex<GuardClient>,
    probe: &mut GuardProbe,
) {
    // The file is read as a new guard reads it, or each one could be rejected in turn.
    let is_current = |settings| {
        let paths = Paths::from_dir_or_env(Some(&paths.data));
        NodeConfig::load(&paths).ok().is_none_or(|config| {
            SettingsDigest::of(watchdog_settings(&paths, &config).as_ref()) == settings
        })
    };
    let connected = || (guard_client.lock().expect("lock is not poisoned")).connect_if(is_current);
    if connected() {
        return;
    }
    spawn(&paths.data, program);
    let (mut logged_at, mut checked_at) = (Mono::now(), Mono::now());
    let mut was_alive = false;
    while !connected() {
        tokio::time::sleep(Duration::from_millis(5)).await;
        // An attempt to connect to a hung guard takes a whole tick.
        probe.tick(1, None);
        if Mono::now().since(checked_at) >= RESPAWN_CHECK_INTERVAL_MS {
            checked_at = Mono::now();
            // The new guard may have found an expired lease in the journal, acted, and exited.
            let is_running = is_alive(&paths.data);
            was_alive |= is_running;
            if !is_running {
                spawn(&paths.data, program);
            }
        }
        if Mono::now().since(logged_at) < u64::from(STARTUP_TIMEOUT_MS) {
            continue;
        }
        logged_at = Mono::now();
        if !std::mem::take(&mut was_alive) {
            tracing::error!(
                "the guard is not responding, so no resources will be started on this node"
            );
            return;
        }
        tracing::warn!(
            "the guard is still stopping resources of the previous daemon; this node joins the \
             cluster when that has finished"
        );
        let extension = sd_notify::NotifyState::ExtendTimeoutUsec(2_000 * STARTUP_TIMEOUT_MS);
        let _ = sd_notify::notify(&[extension]);
    }
}

/// Starts a guard. If another guard is still running, the new guard waits until that one exits or
/// responds.
pub(crate) fn spawn(data: &Path, program: &Path) {
    let args = ["guard".as_ref(), "--dir".as_ref(), data.as_os_str()];
    if let Err(e) = process::detach(program, &args) {
        tracing::error!(
            error = %e,
            "failed to start the guard, so no resources can be started on this node: {e}"
        );
    }
}

/// Entry point of `systole guard`.
pub fn guard_process(dir: Option<&Path>) -> ExitCode {
    log::init();
    systole_host::in_process::enable();
    let paths = Paths::from_dir_or_env(dir);
    let config = match NodeConfig::load(&paths) {
        Ok(config) => config,
        Err(e) => {
            tracing::error!(error = %e, "the guard failed to load the node configuration: {e}");
            return ExitCode::from(CrmExit::CONFIG.0.try_into().unwrap_or(1));
        }
    };
    let watchdog = watchdog_settings(&paths, &config);
    let agent_env = agent_env::agent_environment(&paths, &config.name);
    let (registry, journal) = (
        runtime::agent_registry_path(&paths),
        runtime::guard_dir(&paths),
    );
    let socket = socket_path(&paths.data);
    let (jobs, inbox) = mpsc::channel::<(GuardJob, mpsc::Sender<Progress>)>();
    let watcher_env = agent_env.clone();
    let gates = Gates::start(&paths.data);
    let sysrq = super::open_sysrq(&paths);
    let watcher = std::thread::spawn(move || {
        if let Err(e) = process::set_realtime_priority() {
            tracing::warn!(
                error = %e,
                "failed to enable real-time scheduling for the guard, so high load can delay it: \
                 {e}; run `crm doctor`"
            );
        }
        let Some(lock) = super::lock::acquire_if_needed(&socket)? else {
            return Ok(());
        };
        event_loop::serve(
            lock,
            &socket,
            watchdog.as_ref(),
            journal.as_deref(),
            gates,
            |job| {
                // The guard is in the daemon's cgroup, so it finds the resources' cgroups relative to
                // its own.
                let groups = ControlGroup::base(watcher_env.node.as_str());
                let deadlines = stopping::deadlines(&job.tasks, Mono::now());
                let (progress, reports) = mpsc::channel();
                jobs.send((job, progress)).is_ok()
                    && stopping::enforce_deadlines(
                        &watcher_env,
                        groups.as_ref(),
                        deadlines,
                        &reports,
                        || sysrq.iter().for_each(super::sysrq::Sysrq::reset),
                    )
            },
        )
    });
    for (job, progress) in inbox {
        stopping::run_job(&agent_env, &registry, &job, &progress);
    }
    match watcher.join() {
        Ok(Ok(())) => ExitCode::SUCCESS,
        Ok(Err(e)) => {
            tracing::error!(error = %e, "the guard failed to listen on its socket: {e}");
            ExitCode::FAILURE
        }
        Err(_) => ExitCode::FAILURE,
    }
}

fn watchdog_settings(paths: &Paths, config: &NodeConfig) -> Option<WatchdogSettings> {
    let watchdog = config.watchdog.as_ref()?;
    let timeout_ms = watchdog.timeout_ms().unwrap_or_else(|e| {
        tracing::error!(error = %e, "invalid watchdog timeout; using 5s: {e}");
        5_000
    });
    Some(WatchdogSettings {
        device: watchdog.device.clone(),
        timeout_ms,
        slots: SbdSlots {
            devices: config.sbd.clone().unwrap_or_default().devices,
            node: config.name.to_string(),
            marks: paths.data.clone(),
        },
    })
}
