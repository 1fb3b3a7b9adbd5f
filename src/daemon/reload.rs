//! Restarts the daemon without stopping resources, to load a new binary or changed settings.
//! `systemctl reload systole` and package upgrades trigger the restart with SIGUSR2.
//!
//! The restart is refused unless the new binary accepts the settings and could rejoin the cluster.
//! The daemon announces the restart, waits for start and stop operations in progress and transfers
//! leadership. It then exits as if it had crashed; the next daemon is designed to recover from a
//! crash. A shutdown cancels it.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{mpsc, oneshot};

use crate::cib::Origin;
use crate::clock::{Mono, wall_s};
use crate::executor::driver::Handle;
use crate::lifecycle::{joined_incarnation, restart};
use crate::presence;
use crate::raft::Raft;
use crate::rpc::{self, Paths};
use crate::settings;
use crate::shared::RouterRequest;
use crate::terms::{CrmExit, Verb};

/// How long to wait for running operations. Slower ones are interrupted and run again.
const OPERATIONS_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for the leadership transfer. It completes much sooner if any node can take
/// over.
const LEADER_TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for the longer address lease to be recorded, which needs a majority.
const LEASE_CHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the other voters get to renew their own leases, which may depend on this node.
const PEER_RENEWAL_TIME: Duration = Duration::from_millis(250);
/// Interval between checks of the lease and of the running operations.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Interval between checks whether invalid settings have been corrected.
const REINSPECT_INTERVAL: Duration = Duration::from_secs(2);

/// The components of a cluster member, which a remote node lacks.
pub(super) struct Member {
    pub(super) raft: Raft,
    pub(super) socket: PathBuf,
    pub(super) presence: presence::Handle,
    pub(super) router: mpsc::UnboundedSender<RouterRequest>,
}

/// Returns the path from which the next daemon starts. An upgrade may redirect a symlink, and after
/// one the kernel no longer reports the path.
pub(super) fn next_binary() -> PathBuf {
    let invoked = PathBuf::from(std::env::args_os().next().unwrap_or_default());
    match invoked.is_absolute() && invoked.ends_with("systole") {
        true => invoked,
        false => std::env::current_exe().unwrap_or(invoked),
    }
}

/// Waits for a request that the next daemon's settings allow, and returns when it arrived.
/// Meanwhile, keeps the last good settings and the reported problem up to date.
async fn await_safe_request(requests: &mut Signal, program: &Path, paths: &Paths) -> Mono {
    let inspect = || {
        let paths = paths.clone();
        tokio::task::spawn_blocking(move || settings::inspect(&paths))
    };
    // Not awaited, because the disk may hang.
    let saved_paths = paths.clone();
    tokio::task::spawn_blocking(move || {
        settings::inspect(&saved_paths);
        if let Err(error) = rpc::save_good_settings(&saved_paths) {
            tracing::warn!(%error, "failed to save the last good settings: {error}");
        }
    });
    loop {
        if tokio::time::timeout(REINSPECT_INTERVAL, requests.recv())
            .await
            .is_err()
        {
            if settings::last_problem().is_some() {
                let _ = inspect().await;
            }
            continue;
        }
        let requested_at = Mono::now();
        let _ = inspect().await;
        match settings::check_with(program, paths).await {
            Ok(()) => return requested_at,
            Err(error) => tracing::error!(
                %error,
                "refusing to reload; the daemon keeps running with its current settings: {error}"
            ),
        }
    }
}

/// Raises the cluster's loss timeout until the next daemon has joined. Returns the new timeout, or
/// `None` on a witness.
pub(crate) async fn announce(raft: &Raft, checks_ms: u64) -> Result<Option<u64>, String> {
    let (state, me) = (raft.local(), raft.node());
    let timeout_ms = restart::timeout_after_checks_ms(checks_ms);
    let joined = (state.members.get(&me)).zip(joined_incarnation(&state.cib, me));
    let Some((member, incarnation)) = joined else {
        return Ok(None);
    };
    let origin = Origin {
        node: member.name.to_string(),
        client: "executor".into(),
        ..Origin::default()
    };
    let command = restart::announcement(me, incarnation, timeout_ms);
    let written = raft.propose(command.from(origin).at(wall_s())).await;
    match written.map_err(|e| e.to_string())?.outcome.message() {
        Some(rejection) => Err(rejection.to_string()),
        None => Ok(Some(timeout_ms)),
    }
}

/// Obtains a run lease that outlasts the restart, also on a slow host.
async fn extend_run_lease(member: &Member, checks_ms: u64) {
    let lease_ms = || {
        let lease = member.presence.snapshot();
        lease.held.then(|| lease.until.since(lease.heard))
    };
    if lease_ms().is_none() {
        return;
    }
    let extension = async {
        let Some(timeout_ms) = announce(&member.raft, checks_ms).await? else {
            return Ok(());
        };
        while lease_ms().ok_or("it has expired")? < timeout_ms {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        tokio::time::sleep(PEER_RENEWAL_TIME).await;
        let seconds = timeout_ms / 1_000;
        tracing::info!("the next daemon has at least {seconds} s to start");
        Ok::<(), String>(())
    };
    let limit = Duration::from_millis(restart::timeout_after_checks_ms(checks_ms));
    let extended = tokio::time::timeout(limit, extension).await;
    if let Err(error) = extended.unwrap_or_else(|_| Err("the voters have not granted it".into())) {
        tracing::warn!(
            %error,
            "failed to extend the run lease, so a slow restart may stop resources: {error}; run \
             `crm doctor` before the next reload"
        );
    }
}

/// Waits for the signal, then exits. The service manager immediately starts a new daemon.
pub(super) async fn exit_on_signal(executor: Handle, member: Option<Member>) {
    let Ok(mut requests) = signal(SignalKind::user_defined2()) else {
        return;
    };
    let paths = settings::node_paths(&executor.agent_environment().own_agents);
    let program = next_binary();
    let checks_ms = loop {
        let requested_at = await_safe_request(&mut requests, &program, &paths).await;
        let files = settings::node_files_check(paths.clone());
        let checked = match &member {
            Some(it) => crate::progress::check_restart(&it.raft, &it.presence, files).await,
            None => {
                (tokio::task::spawn_blocking(files).await).unwrap_or_else(|e| Err(e.to_string()))
            }
        };
        match checked {
            Ok(()) => break Mono::now().since(requested_at),
            Err(error) => tracing::error!(
                %error,
                "refusing to reload, because the next daemon could not rejoin: {error}; repair \
                 that and reload again"
            ),
        }
    };
    tracing::info!("restarting the daemon; resources keep running");
    if let Some(member) = &member {
        extend_run_lease(member, checks_ms).await;
    }
    let marker = member.as_ref().map(|it| rpc::reload_marker(&it.socket));
    let (raft, router) = member.map(|it| (it.raft, it.router)).unzip();
    if let Some(router) = router {
        let (allow, allowed) = oneshot::channel();
        let _ = router.send(RouterRequest::Reload(allow));
        if tokio::time::timeout(LEASE_CHANGE_TIMEOUT, allowed)
            .await
            .is_err()
        {
            tracing::warn!("failed to extend the address lease; the restart may move addresses");
        }
    }
    let idle = async {
        while executor
            .status()
            .running
            .iter()
            .any(|op| op.task != Verb::Monitor)
        {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    if tokio::time::timeout(OPERATIONS_TIMEOUT, idle)
        .await
        .is_err()
    {
        tracing::warn!("timed out waiting for running operations; the restart interrupts them");
    }
    // Take a snapshot to shorten the next daemon's log replay: that daemon must be up before the
    // lease ends.
    if let Some(raft) = &raft
        && let Err(error) = raft.snapshot_now().await
    {
        tracing::warn!(%error, "failed to write a snapshot before the restart: {error}");
    }
    if let Some(raft) = raft
        && raft.leadership().borrow().mine
        && raft.local().members.len() > 1
    {
        let handed_over = tokio::time::timeout(LEADER_TRANSFER_TIMEOUT, raft.step_down(None)).await;
        if !matches!(handed_over, Ok(Ok(_))) {
            tracing::info!("no other node took over leadership before the restart");
        }
    }
    // Without the marker, tools only fail sooner.
    let _ = marker.map(std::fs::File::create);
    crate::log::exit(CrmExit::TEMPORARY.0);
}
