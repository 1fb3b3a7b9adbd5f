//! Node startup and shutdown: loads the data directory, starts all components, and stops them
//! again.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Context as _;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use super::addresses::ListenAddresses;
pub(super) use super::agent_env::agent_environment;
use super::agent_env::{alert_config, fencer_config};
use super::certificates::CertificateManager;
use super::containers::ContainerEnrollment;
use super::deliver::CoordinatorNotifier;
use super::event_metrics::EventCounter;
use super::guard::{self, CachedWatchdogStatus, GuardClient, Journal, RenewalSender};
use super::incidents::IncidentRecorder;
use super::remote::{self, RemoteConnections};
use super::result_writer;
use super::route::{GuardUpgrade, Inbox, Router};
use super::runtime;
use super::scheduler_inputs::{self, InputArchiver, SchedulerRun};
use super::service::Service;
use super::shared::{RouterRequest, SharedState};
use super::stop::{self, ShutdownHandle};
use super::supervisor::{Supervisor, WatchedTasks};
use crate::clock::{Mono, boot_us, wall_s};
use crate::coordinator;
use crate::counts;
use crate::executor;
use crate::graph::{self, Graph, Violation};
use crate::node;
use crate::policy::{self, SchedulerCache};
use crate::raft::{self, MemberRole, Raft};
use crate::rpc::{self, JoinHandler, NodeConfig, Paths, Peers, Profile};
use crate::terms::CrmExit;
use crate::{fencer, presence};
use systole_admin::scheduler_inputs::Series;

/// Daemon startup options.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Node directory; the default paths if `None`.
    pub dir: Option<PathBuf>,
    /// The timing profile. If `None`, the configured profile is used.
    pub profile: Option<String>,
    /// Exit when the parent process exits (for test clusters).
    pub die_with_parent: bool,
}

/// Runs one node until it is shut down.
pub fn run(options: &Options) -> ExitCode {
    ExitCode::from(serve(options.die_with_parent, run_node(options)))
}

/// An error within this time counts as a startup failure.
const STARTUP_WINDOW_MS: u64 = 3_000;

/// Runs a daemon to completion and returns its exit status.
pub(super) fn serve(with_parent: bool, node: impl Future<Output = anyhow::Result<()>>) -> u8 {
    super::log::init();
    let started_at = Mono::now();
    if with_parent {
        die_with_parent();
    }
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .max_blocking_threads(8)
        // The policy engine recurses along long colocation chains. A large stack is cheap, because
        // only the pages that are touched use memory.
        .thread_stack_size(16 << 20)
        .enable_all()
        .build();
    let result = match runtime {
        Ok(runtime) => {
            runtime.spawn(ignore_sighup());
            let result = runtime.block_on(node);
            runtime.shutdown_timeout(Duration::from_millis(200));
            result
        }
        Err(e) => Err(e.into()),
    };
    match result {
        Ok(()) => 0,
        Err(e) => {
            tracing::error!("{e:#}");
            // A crashed daemon should be restarted immediately, because its resources depend on it.
            // Delay the exit only after a startup failure, to throttle systemd's restarts.
            if Mono::now().since(started_at) < STARTUP_WINDOW_MS
                && std::env::var_os("INVOCATION_ID").is_some()
            {
                std::thread::sleep(Duration::from_secs(1));
            }
            u8::try_from(CrmExit::FATAL.0).unwrap_or(1)
        }
    }
}

/// Logs and ignores SIGHUP, which operators send to reload a configuration and terminals send when
/// they close.
async fn ignore_sighup() {
    // keepalived's request for a dump would end the daemon.
    let _ignored = signal(SignalKind::user_defined1());
    let Ok(mut hangups) = signal(SignalKind::hangup()) else {
        return;
    };
    while hangups.recv().await.is_some() {
        tracing::info!(
            "ignoring SIGHUP: the cluster configuration needs no reload; run `systemctl reload \
             systole` to reload this machine's settings"
        );
    }
}

/// Makes the kernel kill this process when its parent exits.
pub(super) fn die_with_parent() {
    let kill = Some(rustix::process::Signal::KILL);
    if let Err(e) = rustix::process::set_parent_process_death_signal(kill) {
        tracing::warn!(error = %e, "failed to set the parent-death signal: {e}");
    }
}

async fn run_node(options: &Options) -> anyhow::Result<()> {
    let paths = Paths::from_dir_or_env(options.dir.as_deref());
    // First, because a pair must serve even if this daemon cannot start.
    if let Err(why) = systole_host::pair_control::start_once(&paths.data).await {
        tracing::error!("{why}");
    }
    let locked = super::identity_switch::lock_for_daemon(&paths);
    let _lock = locked.map_err(|(_, why)| anyhow::anyhow!(why))?;
    super::duplicate::check(&paths)?;
    let config = Arc::new(NodeConfig::load(&paths)?);
    let timing = resolve_timing(&config, options.profile.as_deref())?;
    let (me, name) = (config.node, config.name.clone());
    let program = std::env::current_exe().context("failed to find the path of this binary")?;
    prepare_directories(&paths, &program)?;

    let keys = load_keyring(&paths, &config)?;
    let lease_tls = lease_tls(&keys, config.cluster);
    let peers = Peers::new(keys.clone());
    let raft_config = raft::Config {
        timing: timing.raft,
        ..rpc::raft_config(&config, &paths)
    };
    let raft = Raft::start(raft_config, Arc::new(peers.clone())).await?;
    let guard_dir = runtime::guard_dir(&paths);
    let startup = presence::Startup {
        boot: runtime::boot_id(),
        resumed: guard::is_alive(&paths.data) || guard_dir.as_deref().is_some_and(Journal::exists),
    };
    raft::resume_quorum_override(&raft, startup.resumed).await?;
    let changes = raft.subscribe();
    let highest_term = raft.highest_term();

    let addresses = ListenAddresses::new(&config, paths.clone(), &raft);
    let (presence, presence_out) = presence::spawn(presence::Settings {
        node: me,
        incarnation: rand::random::<u64>().max(1),
        notebook: presence::VoterRecordStore::new(&paths.data, config.incarnation),
        timing: timing.presence,
        listen: addresses.subscribe_lease_addresses(),
        tls: lease_tls,
        highest_term: Arc::clone(&highest_term),
        newest_voters: raft.newest_voters(),
    })?;
    presence.send(presence::Event::Startup(startup)).await;
    let renewals = Mutex::new(RenewalSender::new(&paths.data));
    presence.on_renewal(move |view| renewals.lock().expect("lock is not poisoned").send(view));
    let (supervisor, mut failures) = Supervisor::new();
    let guard_client = Arc::new(Mutex::new(GuardClient::new(&paths.data)));
    let certificates =
        CertificateManager::start(raft.clone(), peers.clone(), keys.clone(), paths.clone())?;
    let containers =
        ContainerEnrollment::new(Arc::clone(&certificates), keys.clone(), raft.clone());
    let (executor, executor_out) = executor::driver::start_with_agent_registry(
        executor_config(&paths, &config, &raft, &guard_client, &containers),
        Arc::clone(&highest_term),
        runtime::agent_registry_path(&paths),
    );
    let (fencer, fencer_out) = fencer::driver::start(
        fencer_config(&paths, &config),
        Arc::clone(&highest_term),
        Arc::new(super::fencing_log::Writer(raft.clone(), presence.clone())),
    );
    let (attributes, attributes_out) = crate::attributes::driver::start(me, name.clone());
    let reader = attributes.clone();
    executor.set_attribute_reader(move |name| reader.clone().local_value(name));
    let alerts = crate::alerts::driver::start(alert_config(&paths, &config));
    let settings = coordinator::Settings {
        me,
        seed: rand::random(),
        actions_per_node: 2 * std::thread::available_parallelism().map_or(2, usize::from),
        startup_grace_ms: timing.startup_grace_ms,
    };
    let archiver = InputArchiver::start(&paths.data)
        .context("failed to start the thread that saves scheduler inputs")?;
    let cache = Mutex::new(SchedulerCache::default());
    let incidents = IncidentRecorder::start(raft.clone());
    let recorder = incidents.clone();
    let planner = move |cib: &crate::cib::Cib, before: i64| {
        let mut cache = cache.lock().unwrap_or_else(|poisoned| {
            // A run that panicked may have left the cache inconsistent.
            cache.clear_poison();
            let mut cache = poisoned.into_inner();
            *cache = SchedulerCache::default();
            cache
        });
        let planned = catch_unwind(AssertUnwindSafe(|| {
            run_policy_engine(cib, before, &mut cache, &archiver, &recorder)
        }));
        planned.unwrap_or_else(|panic| {
            archiver.enqueue(SchedulerRun {
                cib: cib.clone(),
                now_s: wall_s(),
                transition: before + 1,
                series: Series::Error,
                is_explained: false,
                keep: crate::clock::effective_options(cib).integer(Series::Error.option()),
                outcome: 0,
            });
            resume_unwind(panic)
        })
    };
    let (coordinator, coordinator_out) = coordinator::spawn(settings, Arc::new(planner));

    let shared = Arc::new(SharedState::default());
    let shutdown_handle = ShutdownHandle::new();
    let (router_requests, router_inbox) = mpsc::unbounded_channel();
    let notifier = CoordinatorNotifier::new(raft.clone(), peers.clone(), coordinator.clone());
    let (forwarded_requests, forwarded_inbox) = mpsc::unbounded_channel();
    let remote_connections = RemoteConnections::start(remote::Settings {
        name: name.clone(),
        raft: raft.clone(),
        keys: keys.clone(),
        certificates: Arc::clone(&certificates),
        containers,
        notifier: notifier.clone(),
        highest_term: Arc::clone(&highest_term),
        executor: executor.clone(),
        attributes: attributes.clone(),
        router_requests: router_requests.clone(),
        forwarded_requests,
    });
    let service = Arc::new(Service {
        remote_connections: remote_connections.clone(),
        me,
        name: name.clone(),
        raft: raft.clone(),
        peers: peers.clone(),
        common: rpc::CommonAdminHandler::new(
            raft.clone(),
            peers.clone(),
            Arc::clone(&config),
            keys.clone(),
        ),
        presence: presence.clone(),
        coordinator: coordinator.clone(),
        executor: executor.clone(),
        fencer: fencer.clone(),
        attributes: attributes.clone(),
        router_requests: router_requests.clone(),
        highest_term: Arc::clone(&highest_term),
        shared: Arc::clone(&shared),
        shutdown_handle: shutdown_handle.clone(),
        guard_client: Arc::clone(&guard_client),
        addresses: Arc::clone(&addresses),
        certificates,
        report_parts: super::report_part::ReportParts::new(paths.clone()),
        web_auth: super::service::web_auth::WebAuthState::new(
            paths.clone(),
            executor.agent_environment().secrets.clone(),
        ),
        disks: crate::sbd::Health::new(config.sbd.clone().unwrap_or_default().devices),
        timing: timing.presence,
    });
    let for_remotes = remote::serve_tools(
        Arc::clone(&service),
        config.admin_group.clone(),
        forwarded_inbox,
    );
    supervisor.spawn("the service for remote nodes", for_remotes);
    // Not supervised: a failed check must not end the daemon.
    tokio::spawn(super::readiness::run_loop(Arc::clone(&service)));
    let join_handler = Some(JoinHandler::new(&paths, config.cluster)?);
    let for_peers = Arc::clone(&service) as Arc<dyn rpc::PeerService>;
    let _peer_listener = rpc::serve_peers(
        addresses.subscribe_peer_addresses(),
        &keys,
        raft.clone(),
        join_handler,
        for_peers,
    )
    .await?;
    let _admin_listener = rpc::serve_tools(&paths.socket, &config.admin_group, service).await?;
    runtime::link_pacemaker_socket(&paths);
    let mut guard_probe = guard::GuardProbe::new(&paths, &config);
    guard::process::connect_or_spawn(&paths, &program, &guard_client, &mut guard_probe).await;
    let router_steps = Arc::default();
    WatchedTasks {
        router_steps: Arc::clone(&router_steps),
        coordinator: coordinator.clone(),
        executor: executor.clone(),
        fencer: fencer.clone(),
        raft: raft.clone(),
    }
    .start()
    .context("failed to start the supervisor's thread")?;

    let state = raft.local();
    let role = state.members.get(&me).map_or(config.role, |m| m.role);
    let node_settings = node::Settings {
        me,
        name: name.clone(),
        runs_resources: role.runs_resources(),
        timing: timing.presence,
    };
    let mut node = node::Machine::new(node_settings, Mono::now(), state.cib.clone(), state.index);
    resume_two_node_mode(&raft, &paths, &mut node).await;
    let transitions = coordinator.clone();
    let is_idle = move || !transitions.status().busy;
    supervisor.spawn(
        "the placement of the leader",
        (peers.clone()).place_leader(raft.clone(), presence.clone(), is_idle),
    );
    let secrets_from = peers.clone();
    let router = Router {
        me,
        name: name.clone(),
        runs_resources: role.runs_resources(),
        node,
        raft: raft.clone(),
        peers,
        presence: presence.clone(),
        suspect_ms: timing.presence.suspect_ms,
        announced_applied_term: crate::terms::Term::default(),
        announced_voters: presence::VoterConfigId::default(),
        coordinator,
        executor: executor.clone(),
        fencer,
        attributes: attributes.clone(),
        alerts: alerts.clone(),
        remote_connections,
        alerted_members: None,
        reports: result_writer::ResultWriter::start(
            raft.clone(),
            executor.clone(),
            (me, name.clone()),
            notifier.clone(),
            &supervisor,
        ),
        notifier,
        router_requests: router_requests.clone(),
        highest_term,
        shared: Arc::clone(&shared),
        guard_client: Arc::clone(&guard_client),
        write_member_list: super::notifications::corosync_conf_writer(&paths, &config)?,
        guard_upgrade: GuardUpgrade::new(program.clone()),
        new_guard: {
            let data = paths.data.clone();
            Box::new(move || guard::process::spawn(&data, &program))
        },
        new_guard_at: Mono::now(),
        guard_probe,
        lease_file: guard_dir.as_deref().map(Journal::lease_file),
        fencing_history: Arc::default(),
        steps: router_steps,
        voter_check_at: Mono::now(),
        watchdog: CachedWatchdogStatus::new(config.watchdog.is_some()),
        gate_check_at: None,
        reload: None,
        incidents,
        event_counter: EventCounter::default(),
    };
    // After a reload or a crash, standby would stop running resources.
    let executor_out = match startup.resumed || !role.runs_resources() {
        true => executor_out,
        false => {
            let output = super::cib_files::load_restored(&raft, &paths, executor_out);
            super::start_state::apply(paths.socket.clone(), name.to_string(), output)
        }
    };
    tokio::spawn(super::cib_files::run_loop(raft.clone(), paths.clone()));
    let inbox = Inbox {
        changes,
        presence: presence_out,
        coordinator: coordinator_out,
        executor: executor_out,
        fencer: fencer_out,
        attributes: attributes_out,
        router_requests: router_inbox,
        two_node_requests: raft
            .take_two_node_requests()
            .context("the Raft request channel is already in use")?,
    };
    let reload_requests = router.router_requests.clone();
    let routing = tokio::spawn(router.run(inbox));
    supervisor.spawn(
        "the address watcher",
        addresses.sync_listeners(raft.clone()),
    );
    let mut reload = tokio::spawn(super::reload::exit_on_signal(
        executor.clone(),
        Some(super::reload::Member {
            raft: raft.clone(),
            presence: presence.clone(),
            router: reload_requests,
            socket: paths.socket.clone(),
        }),
    ));
    let is_shutting_down = Arc::<AtomicBool>::default();
    supervisor.spawn(
        "the progress monitor",
        crate::progress::run(
            raft.clone(),
            presence.clone(),
            attributes.clone(),
            timing.presence,
            &super::deliver::BACKLOG,
            Arc::clone(&is_shutting_down),
        ),
    );
    supervisor.spawn(
        "housekeeping",
        super::housekeeping::run_loop(raft.clone(), name.clone()),
    );
    let secrets_dir = executor.agent_environment().secrets.clone();
    supervisor.spawn(
        "the replication of secrets",
        super::secrets::run_sync_loop(raft.clone(), secrets_from, me, secrets_dir),
    );
    tokio::spawn(super::pair::retire_when_replaced(
        raft.clone(),
        paths.data.clone(),
    ));
    if let Some(file) = std::env::var_os(crate::clock::LAB_CLOCK) {
        tokio::spawn(super::housekeeping::follow_clock_offset(file.into()));
    }
    // Without systemd there is nothing to notify.
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
    tracing::info!(node = %name, "{name} (node {me}) is up");

    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let duplicate = super::duplicate::await_report(paths.clone(), presence.clone(), startup.boot);
    let renamed = super::names::await_rename(
        raft.clone(),
        presence.clone(),
        paths.clone(),
        Arc::clone(&config),
    );
    let is_idle = || executor.status().active.is_empty() && !raft.local().owns_resources(me);
    let failure = tokio::select! {
        _ = terminate.recv() => None,
        _ = interrupt.recv() => None,
        () = shutdown_handle.requested() => None,
        () = stop::await_cluster_stop(&raft, me, &shared) => None,
        // In a task of its own, because each Raft message would wake this thread.
        Ok(why) = tokio::spawn(raft.stopped()) => Some(format!("raft has stopped: {why}")),
        ended = routing => Some(ended.unwrap_or_else(|e| format!("the daemon's main loop failed: {e}"))),
        Some(why) = failures.recv() => Some(why),
        _ = &mut reload => Some("the reload handler has ended".into()),
        Ok(why) = tokio::spawn(duplicate) => Some(why),
        Ok(Some(())) = tokio::spawn(super::process_alias::await_kill(paths.clone())) => Some("pacemakerd was killed".into()),
        Ok(()) = tokio::spawn(renamed) => Some(super::names::restart(&paths, &guard_client, is_idle).await),
    };
    if let Some(why) = failure {
        // Resources keep running until the next daemon takes over, or the guard stops them.
        anyhow::bail!("{why}");
    }
    // The next daemon would know nothing of the shutdown.
    reload.abort();
    is_shutting_down.store(true, Ordering::Relaxed);
    raft.begin_shutdown();
    let _ = router_requests.send(RouterRequest::ShuttingDown);
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Stopping]);
    let (mut outcome, stopping_since) = (stop::ShutdownOutcome::Clean, Mono::now());
    let role = raft.local().members.get(&me).map_or(role, |m| m.role);
    if role == MemberRole::Witness && executor.status().active.is_empty() {
        tracing::info!(node = %name, "{name} is shutting down");
    } else {
        let shutdown = stop::GracefulShutdown {
            raft: &raft,
            me,
            name: &name,
            router_requests: &router_requests,
            shared: &shared,
            executor: &executor,
            presence: &presence,
            shutdown_handle: &shutdown_handle,
            guard_client: &guard_client,
            journaled: guard_dir.as_deref().and_then(Journal::resources),
            timeout: timing.leave,
        };
        outcome = shutdown.run().await;
    }
    // In maintenance mode, the pair process stays like any resource.
    if executor.status().active.is_empty() {
        systole_host::pair_control::stop(&paths.data).await;
    }
    executor.send(executor::Event::Leaving).await;
    let used = Duration::from_millis(Mono::now().since(stopping_since));
    let (incarnation, limit) = (
        presence.snapshot().incarnation,
        timing.leave.saturating_sub(used),
    );
    let report = |reason: &str| {
        tracing::info!("{reason}");
        shutdown_handle.set_wait_reason(reason);
    };
    stop::depart(&raft, incarnation, limit, report).await;
    // Without the record, the peer would treat the exit like a fencing, and drop shutdown locks.
    let is_idle = executor.status().active.is_empty();
    let is_recorded = outcome == stop::ShutdownOutcome::Clean
        && (!is_idle || stop::has_shutdown_request(&raft.local().cib, me))
        && stop::await_recorded_exit(&raft, me).await;
    // Without the record, the peer would keep sending commands that this node rejects.
    let is_peer_stopping = is_recorded && stop::await_stopping_peer(&raft, limit, report).await;
    if raft.leadership().borrow().mine
        && !is_peer_stopping
        && raft.local().members.len() > 1
        && let Err(e) = raft.step_down(None).await
    {
        tracing::info!(error = %e, "no other node took over leadership: {e}");
    }
    if outcome == stop::ShutdownOutcome::Clean && (is_idle || is_recorded) {
        raft.leave().await;
    }
    raft.shutdown().await;
    if outcome == stop::ShutdownOutcome::Clean {
        guard_client.lock().expect("lock is not poisoned").release();
    }
    alerts.finish().await;
    tracing::info!(node = %name, "cluster services stopped on {name}");
    Ok(())
}

/// Continues what the previous daemon of this boot was doing about its peer.
async fn resume_two_node_mode(raft: &Raft, paths: &Paths, node: &mut node::Machine) {
    if raft.local().two_node {
        await_two_node_phase(raft).await;
        let last_lease = runtime::guard_dir(paths).and_then(|it| Journal::last_lease(&it));
        if last_lease.is_some_and(|it| it.keep) {
            node.keep_running_while_waiting();
        }
    }
    if let Some(path) = runtime::succession_file(paths)
        && let Err(e) = raft.open_succession(&path, runtime::boot_id())
    {
        tracing::warn!(error = %e, "failed to open {}: {e}", path.display());
    }
}

/// Waits briefly until Raft has read its voters. Before that, the node would act as outside
/// two-node mode, and tell its guard to stop the resources.
async fn await_two_node_phase(raft: &Raft) {
    let voters = raft
        .local()
        .members
        .values()
        .filter(|it| it.role.votes())
        .count();
    let known = async {
        while voters == 2 && raft.two_node().is_none() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    let _ = tokio::time::timeout(Duration::from_secs(1), known).await;
}

/// Loads the keyring. An expired certificate is renewed first, if this node can sign it itself.
fn load_keyring(paths: &Paths, config: &NodeConfig) -> anyhow::Result<rpc::Keyring> {
    let until_s = rpc::certificate_expiry(&crate::cib::Cib::default(), wall_s());
    if let Err(e) = rpc::renew_if_expired(paths, config, wall_s(), until_s) {
        tracing::error!("{e}");
    }
    Ok(rpc::Keyring::load(paths, config.cluster, config.node)?)
}

/// Wraps the keyring in a `presence::Tls`, so that the lease module need not depend on the keyring
/// type.
fn lease_tls(keys: &rpc::Keyring, cluster: uuid::Uuid) -> presence::Tls {
    let (server, client, peer_of) = (keys.clone(), keys.clone(), keys.clone());
    let (revision, round) = (keys.clone(), keys.clone());
    presence::Tls {
        server: Arc::new(move || server.server(true)),
        client: Arc::new(move || client.client()),
        server_name: rpc::any_node(cluster),
        peer_of: Arc::new(move |der| peer_of.member_of(der)),
        revision: Arc::new(move || revision.revision()),
        round: Arc::new(move || round.rotation_count()),
    }
}

/// All timing parameters of a node.
struct Timing {
    presence: presence::Timing,
    raft: raft::Timing,
    startup_grace_ms: u64,
    leave: Duration,
}

fn resolve_timing(config: &NodeConfig, profile: Option<&str>) -> anyhow::Result<Timing> {
    let profile = match profile {
        None => config.profile,
        Some("fast") => Profile::Fast,
        Some("normal") => Profile::Normal,
        Some("wan") => Profile::Wan,
        Some(other) => {
            anyhow::bail!("`{other}` is not a timing profile: use fast, normal or wan")
        }
    };
    let (presence, raft) = match profile {
        Profile::Fast => (presence::Timing::FAST, raft::Timing::default()),
        Profile::Normal => (presence::Timing::NORMAL, raft::Timing::default()),
        Profile::Wan => (presence::Timing::WAN, raft::Timing::scaled(5)),
    };
    // rules/cluster §12.2: dc-deadtime, shutdown-escalation.
    Ok(Timing {
        presence,
        raft,
        startup_grace_ms: 20_000,
        leave: Duration::from_secs(20 * 60),
    })
}

/// Entries of the data directory that stay accessible to other users. They are needed by pcs and by
/// agents that switch to another user.
const PUBLIC_ENTRIES: &[&str] = &["agents", "tools", "run", "corosync.conf"];

/// Sets permissions so that other users can traverse the data directory and reach the entries that
/// agents need. They can read nothing else.
fn restrict_permissions(data: &Path) -> std::io::Result<()> {
    // Avoid needless writes: the disk may hang, and running resources are waiting for this daemon.
    let set = |path: &Path, mode| {
        let done = std::fs::metadata(path).and_then(|metadata| {
            match metadata.permissions().mode() & 0o777 {
                current if current == mode => Ok(()),
                _ => std::fs::set_permissions(path, Permissions::from_mode(mode)),
            }
        });
        match done {
            // The running guard process has replaced this file in the meantime.
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(()),
            done => done,
        }
    };
    for entry in std::fs::read_dir(data)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if PUBLIC_ENTRIES.iter().any(|name| entry.file_name() == *name) {
            continue;
        }
        if kind.is_dir() {
            set(&entry.path(), 0o700)?;
        } else if kind.is_file() {
            set(&entry.path(), 0o600)?;
        }
    }
    set(data, 0o711)
}

/// Sets up the directories, the built-in agents, and the tool symlinks for agents.
pub(super) fn prepare_directories(paths: &Paths, program: &Path) -> anyhow::Result<()> {
    let restricted = restrict_permissions(&paths.data);
    restricted.with_context(|| format!("failed to set permissions on {}", paths.data.display()))?;
    crate::agents::install(&paths.data.join("agents"), program)?;
    let report = systole_admin::links::create(&paths.data.join("tools"), program, true)?;
    for (path, description) in &report.left {
        tracing::warn!(
            path = %path.display(),
            "failed to create the tool link {} for agents: the existing entry is {description}",
            path.display()
        );
    }
    Ok(())
}

fn executor_config(
    paths: &Paths,
    config: &NodeConfig,
    raft: &Raft,
    guard_client: &Arc<Mutex<GuardClient>>,
    containers: &Arc<ContainerEnrollment>,
) -> executor::driver::Config {
    let containers = Arc::clone(containers);
    let guard_client = Arc::clone(guard_client);
    let gate = crate::guard::GateBarrier::new(&paths.data);
    let notify_guard = move |rsc: &_, stop: Option<&_>| {
        let mut guard_client = guard_client.lock().expect("lock is not poisoned");
        guard_client.resource(rsc, stop)
    };
    executor::driver::Config {
        place: agent_environment(paths, &config.name),
        limit: executor::driver::Config::default_concurrency(),
        state_dir: paths.data.join("executor"),
        run_dir: paths.data.join("run"),
        last_call: last_call_id(raft, config),
        guard: Some(executor::driver::GuardNotifier(Arc::new(notify_guard))),
        ready: Some(executor::driver::PreStartHook(Arc::new(move |call| {
            gate.wait(call)?;
            containers.write_authkey(call)
        }))),
    }
}

/// Returns this node's highest call ID in the CIB.
fn last_call_id(raft: &Raft, config: &NodeConfig) -> i64 {
    let state = raft.local();
    let entries = crate::cib::status::history::of_node(&state.cib, &config.node.to_string());
    entries.iter().map(|entry| entry.call_id).max().unwrap_or(0)
}

/// Explanations are logged only up to this cluster size (resources times nodes). In larger
/// clusters, computing them would slow down failover.
const MAX_EXPLAINED_SIZE: usize = 100_000;

/// Returns the violations that block only some actions, and those that make the whole graph unsafe.
/// Actions that a cycle blocks are removed, so that one contradictory ordering does not prevent
/// fencing and the recovery of other resources.
fn check_graph(graph: &mut Graph, cib: &crate::cib::Cib) -> (Vec<Violation>, Vec<Violation>) {
    let mut violations = graph::check_against(graph, cib.root());
    let is_cycle = |it: &mut Violation| it.rule == graph::Rule::Cycle;
    let mut blocked: Vec<Violation> = violations.extract_if(.., is_cycle).collect();
    if !blocked.is_empty() {
        graph.remove_cycles();
        violations = graph::check_against(graph, cib.root());
    }
    blocked.extend(violations.extract_if(.., |it| it.rule.only_blocks()));
    (blocked, violations)
}

/// Runs the policy engine for the coordinator on this CIB, at the current time, with the previous
/// run's cache. Inputs that lead to a transition are saved for later explanation.
fn run_policy_engine(
    cib: &crate::cib::Cib,
    before: i64,
    cache: &mut SchedulerCache,
    archiver: &InputArchiver,
    incidents: &IncidentRecorder,
) -> Graph {
    let now_s = wall_s();
    let input = policy::Input {
        causes: false,
        scores: false,
        ..crate::clock::input_at(now_s)
    };
    let started_at = boot_us();
    let mut outcome = policy::schedule_cached(cib.root(), &input, cache);
    counts::DECISION.observe_duration(Duration::from_micros(boot_us() - started_at));
    incidents.check_multiple_active(&outcome.facts);
    let fingerprint =
        (!outcome.graph.is_empty()).then(|| scheduler_inputs::fingerprint(&outcome.graph));
    let (blocked, invalid) = check_graph(&mut outcome.graph, cib);
    let series = if !invalid.is_empty() {
        Series::Error
    } else if !blocked.is_empty() || !outcome.warnings.is_empty() {
        Series::Warn
    } else {
        Series::Input
    };
    if let Some(fingerprint) = fingerprint {
        archiver.enqueue(SchedulerRun {
            cib: cib.clone(),
            now_s,
            transition: before + 1,
            series,
            is_explained: outcome.facts.rscs.len() * outcome.facts.nodes.len() < MAX_EXPLAINED_SIZE,
            keep: crate::clock::effective_options(cib).integer(series.option()),
            outcome: fingerprint,
        });
    }
    for violation in &blocked {
        tracing::warn!(
            "part of the transition is blocked: {violation}; see `crm explain --transition`"
        );
    }
    if invalid.is_empty() {
        return outcome.graph;
    }
    // The graph violates an invariant, so none of it is executed.
    for violation in invalid {
        tracing::error!(
            "the policy engine produced an invalid graph, so no actions are executed: \
             {violation}; its input was saved, see `crm history`"
        );
    }
    Graph::default()
}
