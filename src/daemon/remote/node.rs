//! `systole remote`: the executor on a machine that is not a cluster member. It waits for a member
//! to connect, executes the commands that member forwards, and proxies the requests of local
//! clients to it.
//!
//! Without a connection, resources and recurring operations keep running indefinitely. The cluster
//! decides what to recover elsewhere once it has fenced this machine. // rules/cluster §14.5

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, oneshot, watch};

use super::key_updates::{self, KeyUpdate};
use super::pid1;
use super::session::{ConnectionId, Effect, Event, RemoteSession};
use crate::cib::Cib;
use crate::executor;
use crate::executor::agent::systemd::unit_gate::ExclusiveUnits;
use crate::outcome::{rpc_failure, run_and_report};
use crate::policy::AUTHKEY;
use crate::rpc::{
    self, AccessGrant, AdminRequest, AdminResponse, AdminService, AuthorizationError, Caller,
    ChangeNotice, ClusterStatus, CommandStamp, FromRemote, ListenerHandle, Paths, RemoteChannel,
    RemoteConfig, RemoteKeys, SilenceLimit, ToRemote,
};
use crate::stop::ShutdownHandle;
use crate::terms::{CrmExit, NodeName};
use crate::{command, managed_units, reload, runtime, start, systemd_unit};

/// `systole remote`.
#[derive(Debug, Clone, Default, Args)]
pub struct RemoteArgs {
    /// Directory of the remote node. Default: /var/lib/systole and /run/systole
    #[arg(long, env = "SYSTOLE_DIR")]
    pub dir: Option<PathBuf>,
    /// Address to listen on. Default: all addresses
    #[arg(long, env = "PCMK_remote_address", value_name = "ADDRESS")]
    pub address: Option<IpAddr>,
    /// Port to listen on
    #[arg(long, env = "PCMK_remote_port", default_value_t = rpc::REMOTE_PORT)]
    pub port: u16,
    /// Whether the binary was invoked as `pacemaker-remoted`, as in a bundle container. The cluster
    /// then assigns the node an identity if it has none.
    #[arg(skip)]
    pub called_by_container: bool,
    /// Exit when the parent process exits (for test clusters)
    #[arg(long, hide = true)]
    pub die_with_parent: bool,
}

/// `systole remote join`.
#[derive(Debug, Args)]
pub struct RemoteJoinArgs {
    /// Directory of the remote node
    #[arg(long, env = "SYSTOLE_DIR")]
    dir: Option<PathBuf>,
    #[command(flatten)]
    token: command::TokenSource,
    /// Do not start the node. By default it is started now and enabled at boot, if its systemd unit
    /// is installed
    #[arg(long)]
    no_start: bool,
}

/// The systemd unit of a remote node.
const UNIT: &str = "systole-remote.service";

/// Enrolls this machine as a remote node.
pub fn join(join: &RemoteJoinArgs) -> ExitCode {
    run_and_report("remote join", || {
        let (token, _) = join.token.read()?;
        let paths = Paths::from_dir_or_env(join.dir.as_deref());
        let enrolled = command::build_runtime()?.block_on(rpc::enrol(&paths, &token));
        let config = enrolled.map_err(rpc_failure)?;
        let runs = !join.no_start && systemd_unit::can_start(UNIT, join.dir.as_deref());
        if runs {
            systemd_unit::start(UNIT)?;
        }
        let next = match runs {
            true => "it is running; now run on a cluster member",
            false => "start it with `systole remote`, then run on a cluster member",
        };
        Ok(format!(
            "this machine is remote node {name} of cluster {}; {next}: \
             crm configure primitive {name} ocf:pacemaker:remote params server=ADDRESS op monitor interval=30s",
            config.cluster_name,
            name = config.name
        ))
    })
}

/// Runs the remote node if the binary was invoked as `pacemaker-remoted`, which is how bundle
/// containers start it. That command takes no arguments.
pub fn called_as(args: &[String]) -> Option<u8> {
    let name = args.first()?.rsplit('/').next()?;
    if !matches!(name, "pacemaker-remoted" | "pacemaker_remoted") {
        return None;
    }
    let set = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let options = RemoteArgs {
        address: set("PCMK_remote_address").and_then(|text| text.parse().ok()),
        port: set("PCMK_remote_port")
            .and_then(|text| text.parse().ok())
            .unwrap_or(rpc::REMOTE_PORT),
        called_by_container: true,
        ..RemoteArgs::default()
    };
    Some(serve(&options))
}

/// Runs the remote node until it is shut down.
pub fn run(options: &RemoteArgs) -> ExitCode {
    ExitCode::from(serve(options))
}

fn serve(options: &RemoteArgs) -> u8 {
    if let Some(code) = pid1::supervise_if_pid1() {
        return code;
    }
    start::serve(options.die_with_parent, run_node(options))
}

/// Loads this node's identity. A newly started container waits for the cluster to assign one.
async fn load_identity(options: &RemoteArgs, paths: &Paths) -> Result<RemoteConfig, rpc::Error> {
    let authkey = Path::new(AUTHKEY);
    // The key file alone does not prove that this is a container: container hosts and former
    // Pacemaker nodes have it too.
    let contained = options.called_by_container || pid1::is_contained();
    let has_identity = RemoteConfig::exists(paths) || paths.config().exists();
    if contained && !has_identity && authkey.exists() {
        return rpc::wait_for_enrollment(paths, authkey, &listen_addresses(options)).await;
    }
    RemoteConfig::load(paths)
}

/// Returns the configured address, or the wildcard addresses. The first one that binds is used,
/// since some machines have no IPv6.
fn listen_addresses(options: &RemoteArgs) -> Vec<SocketAddr> {
    let everywhere = [
        IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        IpAddr::V4(Ipv4Addr::UNSPECIFIED),
    ];
    let addresses = options.address.map_or(everywhere.to_vec(), |one| vec![one]);
    let addresses = addresses.into_iter();
    addresses
        .map(|ip| SocketAddr::new(ip, options.port))
        .collect()
}

async fn run_node(options: &RemoteArgs) -> anyhow::Result<()> {
    let paths = Paths::from_dir_or_env(options.dir.as_deref());
    let config = load_identity(options, &paths).await?;
    let name = config.name.clone();
    let program = std::env::current_exe().context("failed to find the path of this binary")?;
    start::prepare_directories(&paths, &program)?;
    let keys = RemoteKeys::load(&paths, &config)?;
    // Not on the disk, which may hang when the connection moves. `ea75f568` kept it there.
    let stamp_file = StampFile(paths.socket.with_file_name("connection"));
    let stored = StampFile(paths.data.join("connection"));
    let stamp = stamp_file.read().or_else(|| stored.read());
    let agent_env = start::agent_environment(&paths, &name);
    let exclusive_units = managed_units::spawn_gate(agent_env.clone(), paths.is_system());

    let settings = executor::driver::Config {
        place: agent_env,
        limit: executor::driver::Config::default_concurrency(),
        state_dir: paths.data.join("executor"),
        run_dir: paths.data.join("run"),
        last_call: 0,
        // The guard enforces leases. A remote node has no lease; it is fenced instead.
        guard: None,
        ready: None,
    };
    let registry = runtime::agent_registry_path(&paths);
    let (executor, reports) = executor::driver::start(settings, Arc::default(), registry);
    let (connections, incoming) = mpsc::channel(16);
    let (_listening, address) = listen(options, &keys, connections).await?;
    let shutdown_handle = ShutdownHandle::new();
    let proxy = Arc::new(Proxy {
        name: name.clone(),
        cluster_name: config.cluster_name.clone(),
        admin_group: config.admin_group.clone(),
        pending: Mutex::default(),
        shutdown_handle: shutdown_handle.clone(),
    });
    let service = Arc::clone(&proxy) as Arc<dyn AdminService>;
    let _tools = rpc::serve_tools(&paths.socket, &config.admin_group, service).await?;
    let reload = tokio::spawn(reload::exit_on_signal(executor.clone(), None));
    // Without systemd there is nothing to notify.
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
    tracing::info!(
        node = %name,
        "remote node {name} is up and waiting for the cluster on {address}"
    );

    let (events, inbox) = mpsc::unbounded_channel();
    let outbox = events.clone();
    let send = move |connection, message| drop(outbox.send(Input::Send(connection, message)));
    let driver = Driver {
        session: RemoteSession::new(rand::random::<u64>().max(1), stamp),
        stamp_file,
        exclusive_units,
        key_updates: key_updates::spawn(keys, send)?,
        executor,
        proxy,
        connections: BTreeMap::new(),
    };
    tokio::spawn(wait_for_shutdown(
        shutdown_handle,
        reload.abort_handle(),
        events.clone(),
    ));
    driver.run(inbox, events, incoming, reports).await
}

async fn listen(
    options: &RemoteArgs,
    keys: &RemoteKeys,
    connections: mpsc::Sender<rpc::Incoming>,
) -> anyhow::Result<(ListenerHandle, SocketAddr)> {
    let mut last = None;
    for address in listen_addresses(options) {
        match rpc::serve_remote(&[address], keys.clone(), connections.clone()).await {
            Ok(listening) => {
                let bound = listening.addresses.first().copied().unwrap_or(address);
                return Ok((listening, bound));
            }
            Err(e) => last = Some(e),
        }
    }
    Err(last.context("no address to listen on")?.into())
}

async fn wait_for_shutdown(
    shutdown_handle: ShutdownHandle,
    reload: tokio::task::AbortHandle,
    events: mpsc::UnboundedSender<Input>,
) {
    let (Ok(mut terminate), Ok(mut interrupt)) = (
        signal(SignalKind::terminate()),
        signal(SignalKind::interrupt()),
    ) else {
        return tracing::error!(
            "failed to install signal handlers: stop this node with `systole stop`"
        );
    };
    tokio::select! {
        _ = terminate.recv() => {}
        _ = interrupt.recv() => {}
        () = shutdown_handle.requested() => {}
    }
    reload.abort();
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Stopping]);
    // If the loop is gone, the process is already exiting.
    let _ = events.send(match pid1::is_contained() {
        true => Input::Exit,
        false => Input::Session(Event::Stop),
    });
}

/// The file that stores the highest connection stamp (`CommandStamp`) that this node has accepted.
struct StampFile(PathBuf);

impl StampFile {
    fn read(&self) -> Option<CommandStamp> {
        let text = std::fs::read_to_string(&self.0).ok()?;
        serde_json::from_str(&text).ok()
    }

    fn write(&self, stamp: CommandStamp) -> Result<(), String> {
        let text = serde_json::to_string(&stamp).map_err(|e| e.to_string())?;
        systole_admin::access::store_atomically(Path::new(&self.0), &text)
            .map_err(|e| e.to_string())
    }
}

enum Input {
    Session(Event),
    /// Exit without requesting a graceful shutdown.
    Exit,
    /// A client request. The number matches the response to the waiting client.
    Request(u64, Caller, Box<AdminRequest>),
    /// A message that results from a key update.
    Send(ConnectionId, FromRemote),
}

struct Driver {
    session: RemoteSession,
    stamp_file: StampFile,
    exclusive_units: watch::Sender<ExclusiveUnits>,
    key_updates: std::sync::mpsc::Sender<KeyUpdate>,
    executor: executor::driver::Handle,
    proxy: Arc<Proxy>,
    connections: BTreeMap<ConnectionId, (mpsc::Sender<FromRemote>, SilenceLimit)>,
}

impl Driver {
    async fn run(
        mut self,
        mut inbox: mpsc::UnboundedReceiver<Input>,
        events: mpsc::UnboundedSender<Input>,
        mut incoming: mpsc::Receiver<rpc::Incoming>,
        mut reports: mpsc::UnboundedReceiver<executor::driver::ExecutorOutput>,
    ) -> anyhow::Result<()> {
        let mut last = 0;
        let mut current = None;
        loop {
            let event = tokio::select! {
                Some(out) = reports.recv() => match out {
                    executor::driver::ExecutorOutput::Reports(reports) => Event::Reported(reports),
                    // Fence devices and connection resources run only on members.
                    executor::driver::ExecutorOutput::Device(run, _) | executor::driver::ExecutorOutput::Link(run, _) => {
                        self.reject_unsupported(run).await;
                        continue;
                    }
                },
                Some((host, connection)) = incoming.recv() => {
                    last += 1;
                    tracing::info!(peer = %host, "cluster node {host} connected");
                    self.on_opened(ConnectionId(last), connection, events.clone());
                    continue;
                }
                Some(input) = inbox.recv() => match input {
                    Input::Session(event) => event,
                    Input::Exit => return Ok(()),
                    Input::Send(connection, message) => {
                        self.send(connection, message);
                        continue;
                    }
                    Input::Request(number, caller, request) => {
                        self.forward_request(current, number, caller, request);
                        continue;
                    }
                },
            };
            let mut effects = Vec::new();
            self.session.step(event, &mut effects);
            for effect in effects {
                match effect {
                    Effect::Exit => return Ok(()),
                    Effect::SetConnection(connection) => {
                        current = connection;
                        if let Some(connection) = connection {
                            self.update_keys(KeyUpdate::Report(connection));
                        }
                        self.proxy
                            .set_connection(connection.is_some().then(|| events.clone()));
                    }
                    effect => self.perform_effect(effect).await?,
                }
            }
        }
    }

    async fn reject_unsupported(&self, run: executor::RunId) {
        let why = "a remote node cannot run fence devices or remote connections";
        let (status, rc) = (
            crate::terms::ExecStatus::NotSupported,
            crate::terms::OcfExit::UNIMPLEMENTED,
        );
        let outcome = executor::Outcome::failed(status, rc, why);
        self.executor
            .send(executor::Event::Ended(run, outcome))
            .await;
    }

    fn on_opened(
        &mut self,
        id: ConnectionId,
        connection: RemoteChannel<ToRemote, FromRemote>,
        events: mpsc::UnboundedSender<Input>,
    ) {
        let RemoteChannel {
            words: mut messages,
            out,
            silence_limit,
        } = connection;
        self.connections.insert(id, (out, silence_limit));
        tokio::spawn(async move {
            while let Some(Ok(message)) = messages.recv().await {
                if events
                    .send(Input::Session(Event::Message(id, message)))
                    .is_err()
                {
                    return;
                }
            }
            let _ = events.send(Input::Session(Event::Closed(id)));
        });
    }

    async fn perform_effect(&mut self, effect: Effect) -> anyhow::Result<()> {
        match effect {
            // An error is fatal: without the saved stamp, this node could accept a deposed member
            // again after a restart.
            Effect::PersistStamp(stamp) => {
                self.stamp_file.write(stamp).map_err(anyhow::Error::msg)?
            }
            Effect::Send(connection, message) => self.send(connection, message),
            Effect::Close(connection) => drop(self.connections.remove(&connection)),
            Effect::Executor(event) => self.executor.send(event).await,
            Effect::Authkey(text) => {
                // Only log the error: without the file, the container's start fails with an error
                // that names the file.
                if let Err(e) = rpc::ensure_authkey(Path::new(AUTHKEY), &text) {
                    tracing::error!(
                        error = %e,
                        "failed to update the authkey for containers: {e}"
                    );
                }
            }
            Effect::Configure(connection, settings) => {
                if let Some((_, limit)) = self.connections.get(&connection) {
                    limit.set_ms(settings.silence_limit_ms);
                }
                self.exclusive_units.send_replace(settings.exclusive_units);
            }
            Effect::Trust(pems) => self.update_keys(KeyUpdate::Trust(pems)),
            Effect::Renew(connection) => self.update_keys(KeyUpdate::Renew(connection)),
            Effect::Certificate(connection, pem) => {
                self.update_keys(KeyUpdate::Install(connection, pem));
            }
            Effect::Response(number, response) => self.proxy.on_response(number, *response),
            Effect::SetConnection(_) | Effect::Exit => {}
        }
        Ok(())
    }

    fn update_keys(&self, update: KeyUpdate) {
        // The thread runs for as long as this sender exists.
        let _ = self.key_updates.send(update);
    }

    /// Sends a message. If the queue is full, disconnects; the member reconnects and everything is
    /// resent.
    fn send(&mut self, connection: ConnectionId, message: FromRemote) {
        let Some((out, _)) = self.connections.get(&connection) else {
            return;
        };
        if out.try_send(message).is_err() {
            tracing::warn!("the cluster node is not reading messages: closing the connection");
            self.connections.remove(&connection);
        }
    }

    fn forward_request(
        &mut self,
        connection: Option<ConnectionId>,
        number: u64,
        caller: Caller,
        request: Box<AdminRequest>,
    ) {
        match connection {
            Some(connection) => self.send(connection, FromRemote::Ask(number, caller, request)),
            None => self.proxy.on_response(number, not_connected_error()),
        }
    }
}

fn not_connected_error() -> AdminResponse {
    AdminResponse::failed(
        CrmExit::DISCONNECTED,
        "no cluster node is connected to this remote node, so the request cannot be served; see \
         `crm status` on a member of the cluster",
    )
}

/// Forwards the requests of local clients to the connected member.
struct Proxy {
    name: NodeName,
    cluster_name: String,
    admin_group: String,
    pending: Mutex<PendingRequests>,
    shutdown_handle: ShutdownHandle,
}

#[derive(Default)]
struct PendingRequests {
    /// Channel to the connection; `None` while disconnected.
    connection: Option<mpsc::UnboundedSender<Input>>,
    last: u64,
    waiting: BTreeMap<u64, oneshot::Sender<AdminResponse>>,
}

/// Timeout for a forwarded request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
/// Interval at which subscribers are told to reread the CIB.
const CIB_REFRESH_INTERVAL: Duration = Duration::from_secs(2);

impl Proxy {
    fn pending_requests(&self) -> std::sync::MutexGuard<'_, PendingRequests> {
        self.pending.lock().expect("lock is not poisoned")
    }

    fn set_connection(&self, connection: Option<mpsc::UnboundedSender<Input>>) {
        let mut pending = self.pending_requests();
        let is_closed = connection.is_none();
        pending.connection = connection;
        if is_closed {
            // Fail the pending requests, which can no longer get a response.
            pending.waiting.clear();
        }
    }

    fn on_response(&self, number: u64, response: AdminResponse) {
        if let Some(client) = self.pending_requests().waiting.remove(&number) {
            // The client may have disconnected.
            let _ = client.send(response);
        }
    }

    /// Whether the caller is an administrator. If ACLs are enabled, group membership is not enough,
    /// but only the cluster knows whether they are enabled. This function therefore sends the
    /// cluster a nonexistent call. An administrator gets an unknown-call error, and any other
    /// caller gets a permission error.
    async fn is_administrator(&self, caller: &Caller) -> bool {
        if !caller.admin || caller.is_trusted() {
            return caller.admin;
        }
        let request = AdminRequest::Call("administrator".into(), serde_json::Value::Null);
        let response = self.forward_request(caller.clone(), request).await;
        !matches!(response, AdminResponse::Failed { exit, .. } if exit == CrmExit::INSUFFICIENT_PRIV)
    }

    async fn forward_request(&self, caller: Caller, request: AdminRequest) -> AdminResponse {
        let (reply, receiver) = oneshot::channel();
        {
            let mut pending = self.pending_requests();
            let Some(connection) = pending.connection.clone() else {
                return not_connected_error();
            };
            pending.last += 1;
            let number = pending.last;
            pending.waiting.insert(number, reply);
            let _ = connection.send(Input::Request(number, caller, Box::new(request)));
        }
        match tokio::time::timeout(REQUEST_TIMEOUT, receiver).await {
            Ok(Ok(response)) => response,
            Ok(Err(_)) => AdminResponse::failed(
                CrmExit::INDETERMINATE,
                "the connection to the cluster was lost before a response arrived",
            ),
            Err(_) => {
                AdminResponse::failed(CrmExit::TIMEOUT, "the cluster did not respond in time")
            }
        }
    }
}

#[async_trait::async_trait]
impl AdminService for Proxy {
    fn cib(&self) -> Cib {
        Cib::empty()
    }

    /// Authorization is left to the member, which has the ACLs.
    fn grant(
        &self,
        _: &Caller,
        _: &str,
        _: &AdminRequest,
    ) -> Result<AccessGrant, AuthorizationError> {
        Ok(AccessGrant::Acl)
    }

    async fn admin(&self, caller: Caller, _: AccessGrant, request: AdminRequest) -> AdminResponse {
        let stops = request == AdminRequest::Shutdown && self.is_administrator(&caller).await;
        match request {
            AdminRequest::Shutdown if stops => {
                self.shutdown_handle.stop();
                AdminResponse::Done
            }
            AdminRequest::Shutdown if caller.admin => AdminResponse::failed(
                CrmExit::INSUFFICIENT_PRIV,
                format!(
                    "permission denied for user `{}`: with `enable-acl`, membership in the group \
                     `{}` is not sufficient; run it as root",
                    caller.user, self.admin_group
                ),
            ),
            AdminRequest::Shutdown => AdminResponse::failed(
                CrmExit::INSUFFICIENT_PRIV,
                format!(
                    "permission denied for user `{}`: run it as root, or add the user to the group `{}`",
                    caller.user, self.admin_group
                ),
            ),
            AdminRequest::Status => {
                match self.forward_request(caller, AdminRequest::Status).await {
                    // The node can report its own identity without the cluster.
                    AdminResponse::Failed { .. } => {
                        AdminResponse::Status(Box::new(ClusterStatus {
                            name: self.cluster_name.clone(),
                            remote: Some(self.name.clone()),
                            ..ClusterStatus::default()
                        }))
                    }
                    response => response,
                }
            }
            request => self.forward_request(caller, request).await,
        }
    }

    /// Changes are not forwarded over the connection; subscribers are periodically told to reread
    /// the CIB.
    async fn subscribe(&self, _: Caller, _: AccessGrant) -> mpsc::Receiver<ChangeNotice> {
        let (sender, receiver) = mpsc::channel(1);
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(CIB_REFRESH_INTERVAL).await;
                let notice = ChangeNotice {
                    index: 0,
                    version: String::new(),
                    patch: None,
                };
                if sender.send(notice).await.is_err() {
                    return;
                }
            }
        });
        receiver
    }
}
