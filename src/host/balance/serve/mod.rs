//! The balancer process, which serves all virtual servers of a node. It outlives the agents that
//! start it and survives daemon restarts. If it dies, tables and connections remain, and the next
//! process resumes from the saved state.
//!
//! Inputs: agent requests over a socket; check results; local addresses.
//!
//! Outputs: kernel tables, script invocations, node attributes.
//!
//! Side effects: writes its state directory. Its background tasks change kernel tables, run checks
//! and scripts, and call `attrd_updater`.

mod address_monitor;

mod connection_sync;
mod fifo;
mod status;
mod worker;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncWriteExt;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::AbortHandle;

use connection_sync::{ConnectionSync, SyncRequest};
use status::{StatusQueryResult, StatusTracker};
use worker::WorkerHandle;

use super::check;
use super::config::CheckKind;
use super::dataplane::{DataPlane, DataPlaneChoice, SyncDaemon};
use super::machine::{CheckId, Effect, Event, Machine, PersistedState};
use super::param::{self, BalancerParams};
use super::protocol::{Action, HEARTBEAT, Reply, Request};
use super::state_dir::{StateDir, StateRecord};
use super::status::VirtualServerState;
use crate::clock::Mono;
use crate::control_socket;
use crate::ocf::attributes::{self, Attributes};
use crate::ocf::{Env, OcfError};
use crate::terms::OcfExit;

/// Maximum size of a request.
const MAX_REQUEST_BYTES: u64 = 16 << 20;
/// Capacity of the queue of results and requests. Senders wait when it is full.
const INBOX_CAPACITY: usize = 1024;
/// Delay before exiting after the last virtual server is removed.
const IDLE_EXIT_MS: u64 = 200;
/// Delay before exiting if no virtual server was ever requested.
const UNUSED_EXIT_MS: u64 = 30_000;
/// Interval at which the balancer process sends heartbeats to an agent while it handles that
/// agent's request.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

/// Input to the main loop.
enum LoopEvent {
    Machine(Event),
    Request(Request, oneshot::Sender<Reply>),
    /// The table removal with this sequence number has completed.
    Removed {
        name: String,
        number: u64,
        exit: OcfExit,
        reply: oneshot::Sender<Reply>,
    },
    /// Result of a status query for a virtual server.
    StatusResult(String, StatusQueryResult),
}

/// Serves until no virtual server is left.
pub(super) fn main(env: &Env, namespace: &str) -> Result<(), String> {
    // Detach from the session of the agent that started this process.
    let _ = rustix::process::setsid();
    let state_dir = StateDir::new(env, namespace).map_err(|error| error.reason)?;
    state_dir.enter_namespace().map_err(|error| error.reason)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    let result = runtime.block_on(run(state_dir));
    // Do not wait for reads blocked on a stalled disk.
    runtime.shutdown_background();
    result.map_err(|error| error.to_string())
}

async fn run(state_dir: StateDir) -> io::Result<()> {
    let Some(_lock) = state_dir.try_lock()? else {
        return Ok(());
    };
    let (sender, mut inbox) = mpsc::channel(INBOX_CAPACITY);
    let (attributes, attributes_rx) = watch::channel(Attributes::new());
    let busy = Arc::new(());
    tokio::spawn(attributes::run(
        crate::ocf::env(),
        attributes_rx,
        Arc::clone(&busy),
    ));
    let mut server = BalancerProcess {
        machine: Machine::default(),
        planes: BTreeMap::new(),
        services: BTreeMap::new(),
        running_checks: BTreeMap::new(),
        address_task: None,
        connection_sync: ConnectionSync::default(),
        attributes: Some(attributes),
        sender: sender.clone(),
        busy,
        state_dir,
    };
    server.adopt().await;
    // Listen only after adopting the previous process's virtual servers. Otherwise, a monitor could
    // report a running virtual server as not running.
    let listener = UnixListener::bind(server.state_dir.socket_path())?;
    tokio::spawn(listen(listener, sender));
    let (mut was_needed, mut idle_since) = (false, None);
    loop {
        let now = Mono::now();
        if server.services.is_empty() {
            let timeout_ms = if was_needed {
                IDLE_EXIT_MS
            } else {
                UNUSED_EXIT_MS
            };
            // Each background task holds a reference to `busy`. The main loop and the attribute
            // task always hold one each, so two references remain when no other task is running.
            // While scripts still run, keep the state directory locked and continue to serve
            // requests.
            let is_done =
                Arc::strong_count(&server.busy) <= 2 + server.connection_sync.idle_task_count();
            if now.since(*idle_since.get_or_insert(now)) > timeout_ms && is_done {
                break;
            }
        } else {
            (was_needed, idle_since) = (true, None);
        }
        let until = server.machine.next_wake().unwrap_or(now.plus(IDLE_EXIT_MS));
        let loop_event = tokio::select! {
            Some(loop_event) = inbox.recv() => loop_event,
            () = tokio::time::sleep(until.wait_from(now)) => LoopEvent::Machine(Event::Tick),
        };
        match loop_event {
            LoopEvent::Machine(event) => server.step(event),
            LoopEvent::Request(request, reply) => server.handle_request(request, reply).await,
            LoopEvent::Removed {
                name,
                number: sequence,
                exit,
                reply,
            } => {
                server.on_removed(&name, sequence);
                send_reply(reply, Ok((exit, None)));
            }
            LoopEvent::StatusResult(name, result) => server.on_status_result(&name, result),
        }
    }
    // From now on, an agent finds no socket and starts a new process, which takes over once the
    // lock is free.
    let _ = std::fs::remove_file(server.state_dir.socket_path());
    server.attributes = None;
    let busy = Arc::clone(&server.busy);
    drop(server);
    while Arc::strong_count(&busy) > 1 {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

struct BalancerProcess {
    machine: Machine,
    planes: BTreeMap<&'static str, Arc<DataPlane>>,
    services: BTreeMap<String, ActiveService>,
    running_checks: BTreeMap<CheckId, AbortHandle>,
    address_task: Option<AbortHandle>,
    connection_sync: ConnectionSync,
    attributes: Option<watch::Sender<Attributes>>,
    sender: mpsc::Sender<LoopEvent>,
    /// Shared with background tasks; the process exits only after they have dropped it.
    busy: Arc<()>,
    state_dir: StateDir,
}

struct ActiveService {
    params: Env,
    plane: Arc<DataPlane>,
    worker: WorkerHandle,
    saved: PersistedState,
    tracker: StatusTracker,
    /// Requested connection synchronization.
    sync: Option<SyncDaemon>,
    /// Whether the virtual server has been stopped and its table is waiting to be removed.
    is_stopping: bool,
}

impl ActiveService {
    fn new(plane: Arc<DataPlane>, busy: &Arc<()>) -> Self {
        Self {
            params: Env::new(),
            worker: WorkerHandle::new(Arc::clone(&plane), Arc::clone(busy)),
            tracker: StatusTracker::new(Arc::clone(&plane), VirtualServerState::default()),
            plane,
            saved: PersistedState::default(),
            sync: None,
            is_stopping: false,
        }
    }
}

impl BalancerProcess {
    /// Adopts the virtual servers of the previous process.
    async fn adopt(&mut self) {
        for (name, record) in self.state_dir.load_records() {
            let adopted = match param::parse_params(&record.params) {
                Ok(mut config) => {
                    // Keep the data plane that holds the table, whatever `auto` would pick now.
                    match record.status.plane.as_str() {
                        "ipvs" => config.plane = DataPlaneChoice::Ipvs,
                        "nftables" => config.plane = DataPlaneChoice::Nftables,
                        _ => {}
                    }
                    let last = Some((record.saved, record.status));
                    self.configure(&name, &config, record.params, last).await
                }
                Err(error) => Err(error),
            };
            match adopted {
                Ok(()) => tracing::info!(
                    resource = name,
                    "adopted virtual server {name} from the previous balancer process"
                ),
                Err(error) => tracing::error!(
                    resource = name,
                    error = error.reason,
                    "failed to adopt virtual server {name} from the previous balancer process: {}",
                    error.reason
                ),
            }
        }
    }

    async fn handle_request(&mut self, request: Request, reply: oneshot::Sender<Reply>) {
        let name = request.name;
        match request.action {
            Action::Start | Action::Reload => {
                let result = match param::parse_params(&request.params) {
                    Ok(config) => self.configure(&name, &config, request.params, None).await,
                    Err(error) => Err(error),
                };
                match (result, self.services.get(&name)) {
                    (Ok(()), Some(service)) => {
                        let applied = service.worker.wait_applied();
                        tokio::spawn(async move {
                            send_reply(reply, applied.await.map(|()| (OcfExit::OK, None)));
                        });
                    }
                    (result, _) => send_reply(reply, result.map(|()| (OcfExit::NOT_RUNNING, None))),
                }
            }
            Action::Monitor => self.monitor(name, reply),
            Action::Stop => match self.begin_removal(&name, &request.params).await {
                Ok(()) => self.reply_after_removal(name, OcfExit::OK, reply),
                Err(error) => send_reply(reply, Err(error)),
            },
        }
    }

    fn monitor(&mut self, name: String, reply: oneshot::Sender<Reply>) {
        let Some(service) = self.services.get(&name) else {
            return match self.state_dir.record_path(&name).exists() {
                // The state file could not be adopted, and the table may still be in the kernel.
                true => send_reply(reply, Err(state_lost_error(&name))),
                false => send_reply(reply, Ok((OcfExit::NOT_RUNNING, None))),
            };
        };
        if service.is_stopping {
            return self.reply_after_removal(name, OcfExit::NOT_RUNNING, reply);
        }
        let verification = service.worker.verify();
        let sync_problem = self.connection_sync.problem(&name);
        self.refresh_status(&name);
        tokio::spawn(async move {
            let outcome = verification
                .await
                .map(|is_intact| match (is_intact, &sync_problem) {
                    (false, _) => (
                        OcfExit::DEGRADED,
                        Some("the kernel table was modified externally and has been restored"),
                    ),
                    (true, Some(problem)) => (OcfExit::DEGRADED, Some(problem.as_str())),
                    (true, None) => (OcfExit::OK, None),
                });
            send_reply(reply, outcome);
        });
    }

    /// Starts removing a virtual server's table. If an earlier process left the table behind, it is
    /// identified from the parameters in the state file. If those are unusable, the current
    /// parameters are used.
    async fn begin_removal(&mut self, name: &str, params: &Env) -> Result<(), OcfError> {
        if !self.services.contains_key(name) {
            if !self.state_dir.record_path(name).exists() {
                return Ok(());
            }
            let records = self.state_dir.load_records();
            let record = records
                .into_iter()
                .find(|(record_name, _)| record_name == name);
            let saved_config =
                record.and_then(|(_, record)| param::parse_params(&record.params).ok());
            let config = saved_config.map_or_else(|| param::parse_params(params), Ok);
            let config = config.map_err(|_| state_lost_error(name))?;
            let table = config.table(name).ok_or_else(|| state_lost_error(name))?;
            let service = ActiveService::new(self.plane(config.plane).await?, &self.busy);
            service.worker.update_table(table, false);
            self.services.insert(name.to_owned(), service);
        }
        if let Some(service) = self.services.get_mut(name) {
            service.is_stopping = true;
        }
        // On a repeated stop, the state machine ignores this event; the background task retries the
        // removal by itself.
        self.step(Event::Removed {
            name: name.to_owned(),
        });
        self.publish_attributes(name, None);
        self.update_sync_roles();
        Ok(())
    }

    /// Responds once the table is removed. Until then the virtual server still exists, so the stop
    /// can be retried.
    fn reply_after_removal(&self, name: String, exit: OcfExit, reply: oneshot::Sender<Reply>) {
        let Some(service) = self.services.get(&name) else {
            return send_reply(reply, Ok((exit, None)));
        };
        service.worker.retry();
        let (sequence, applied) = (
            service.worker.last_sequence(),
            service.worker.wait_applied(),
        );
        let sender = self.sender.clone();
        tokio::spawn(async move {
            if let Err(error) = applied.await {
                return send_reply(reply, Err(error));
            }
            let removed = LoopEvent::Removed {
                name,
                number: sequence,
                exit,
                reply,
            };
            let _ = sender.send(removed).await;
        });
    }

    fn on_removed(&mut self, name: &str, sequence: u64) {
        let is_finished = |service: &ActiveService| {
            service.is_stopping && service.worker.last_sequence() == sequence
        };
        if self.services.get(name).is_some_and(is_finished) {
            self.services.remove(name);
            self.state_dir.remove_record(name);
        }
    }

    /// Creates or reconfigures a virtual server.
    async fn configure(
        &mut self,
        name: &str,
        config: &BalancerParams,
        params: Env,
        last: Option<(PersistedState, VirtualServerState)>,
    ) -> Result<(), OcfError> {
        let (saved, status) = last.unzip();
        let plane = match self.services.get(name) {
            Some(service) => Arc::clone(&service.plane),
            None => self.plane(config.plane).await?,
        };
        // Agents recognize a started virtual server by its state file, so write the file first.
        // Without it, the virtual server could not be stopped.
        if !self.state_dir.record_path(name).exists() {
            let record = StateRecord {
                params: params.clone(),
                saved: PersistedState::default(),
                status: VirtualServerState::default(),
            };
            self.state_dir.save_record(name, &record).map_err(|error| {
                let file = self.state_dir.record_path(name);
                OcfError::error(format!(
                    "failed to write {}: {error}; free up space on that file system",
                    file.display()
                ))
            })?;
        }
        // nftables cannot synchronize connections; validation has already warned about this.
        let sync = config.sync.clone().filter(|_| plane.supports_sync());
        if (config.service.needs_addresses() || sync.is_some()) && self.address_task.is_none() {
            // Read the local addresses first, since the table may be withheld until this node has
            // the virtual address.
            if let Some(addresses) = address_monitor::query_addresses().await {
                self.step(Event::Addresses(addresses));
            }
            self.address_task =
                Some(tokio::spawn(address_monitor::watch(self.sender.clone())).abort_handle());
        }
        let service = self
            .services
            .entry(name.to_owned())
            .or_insert_with(|| ActiveService::new(Arc::clone(&plane), &self.busy));
        if let Some(saved) = &saved {
            service.saved = saved.clone();
        }
        if let Some(status) = status {
            service.tracker = StatusTracker::new(plane, status);
        }
        service.params = params;
        service.tracker.on_configured(config.table(name).as_ref());
        service.sync = sync;
        service.is_stopping = false;
        self.step(Event::Configured {
            name: name.to_owned(),
            service: Arc::clone(&config.service),
            drained: config.drained.clone(),
            known: saved,
        });
        // Always save, so that the next process has the new parameters.
        self.save_state(name);
        self.update_sync_roles();
        Ok(())
    }

    /// Updates this node's connection synchronization roles.
    fn update_sync_roles(&mut self) {
        let active = self.services.iter().filter(|(_, it)| !it.is_stopping);
        let requests = active.filter_map(|(name, service)| {
            Some(SyncRequest {
                name,
                sync: service.sync.as_ref()?,
                has_address: self.machine.has_address(name),
            })
        });
        let plane = self.planes.values().find(|plane| plane.supports_sync());
        self.connection_sync
            .apply_requests(requests, plane, &self.busy);
    }

    async fn plane(&mut self, choice: DataPlaneChoice) -> Result<Arc<DataPlane>, OcfError> {
        // Detect each data plane only once: waiting for the kernel stalls the main loop, which all
        // virtual servers share.
        let key = match choice {
            DataPlaneChoice::Nftables => "nftables",
            DataPlaneChoice::Ipvs => "ipvs",
            DataPlaneChoice::Auto if self.planes.contains_key("ipvs") => "ipvs",
            DataPlaneChoice::Auto => "auto",
        };
        if let Some(plane) = self.planes.get(key) {
            return Ok(Arc::clone(plane));
        }
        let found = DataPlane::find(choice).await?;
        let plane = Arc::clone(
            self.planes
                .entry(found.name())
                .or_insert_with(|| Arc::new(found)),
        );
        self.planes.insert(key, Arc::clone(&plane));
        Ok(plane)
    }

    fn step(&mut self, event: Event) {
        if let Event::CheckCompleted { check, .. } = &event {
            self.running_checks.remove(check);
        }
        let has_moved = matches!(event, Event::Addresses(_));
        let mut effects = Vec::new();
        self.machine.step(Mono::now(), event, &mut effects);
        for effect in effects {
            self.perform(effect);
        }
        if has_moved {
            self.update_sync_roles();
        }
    }

    fn perform(&mut self, effect: Effect) {
        match effect {
            Effect::RunCheck {
                check,
                what: definition,
                part: scope,
            } => {
                let sender = self.sender.clone();
                // Never abort a script check, because the script would then keep running without a
                // timeout. Holding `busy` makes the balancer process wait for the script before
                // exiting.
                let busy = matches!(definition.probe, CheckKind::Program(_))
                    .then(|| Arc::clone(&self.busy));
                let is_program = busy.is_some();
                let task = tokio::spawn(async move {
                    let result = check::ask(&definition.probe, scope).await;
                    drop(busy);
                    let _ = sender
                        .send(LoopEvent::Machine(Event::CheckCompleted {
                            check,
                            answer: result,
                        }))
                        .await;
                });
                if !is_program {
                    self.running_checks.insert(check, task.abort_handle());
                }
            }
            Effect::CancelCheck(check) => {
                if let Some(task) = self.running_checks.remove(&check) {
                    task.abort();
                }
            }
            Effect::Table { table, is_wanted } => {
                if let Some(service) = self.services.get_mut(&table.name) {
                    service.tracker.set_table(&table, is_wanted);
                    service.worker.update_table(table, is_wanted);
                }
            }
            Effect::Call { name, program } => {
                if let Some(service) = self.services.get(&name) {
                    service.worker.notify(&program);
                }
            }
            Effect::Write { pipes, line, .. } => fifo::write(&pipes, &line),
            Effect::PublishStatus {
                name,
                quorum,
                servers,
                known: saved,
                picture: status,
            } => {
                if let Some(service) = self.services.get_mut(&name) {
                    service.saved = saved;
                    service.tracker.update_health(status);
                }
                self.publish_attributes(&name, Some((quorum, servers)));
                self.publish_status(&name);
                self.save_state(&name);
            }
            Effect::Log(text) => tracing::info!("{text}"),
        }
    }

    fn publish_attributes(&self, name: &str, state: Option<(bool, String)>) {
        let (quorum, servers) = state.unzip();
        if let Some(attributes) = &self.attributes {
            attributes.send_modify(|all| {
                all.insert(
                    format!("lb-{name}"),
                    quorum.map(|quorum| u8::from(quorum).to_string()),
                );
                all.insert(format!("lb-{name}-servers"), servers);
                all.insert(VirtualServerState::attribute(name), None);
            });
        }
    }

    /// Publishes the detailed status. The next balancer process also uses this status as its
    /// initial state.
    fn publish_status(&self, name: &str) {
        let service = self.services.get(name).filter(|it| !it.is_stopping);
        if let (Some(attributes), Some(service)) = (&self.attributes, service) {
            let value = service.tracker.status().value();
            attributes.send_modify(|all| {
                all.insert(VirtualServerState::attribute(name), Some(value));
            });
        }
    }

    /// Refreshes the status that health checks do not cover. Runs on each monitor.
    fn refresh_status(&mut self, name: &str) {
        let Some(service) = self.services.get_mut(name).filter(|it| !it.is_stopping) else {
            return;
        };
        if let Some(query) = service.tracker.start_query() {
            let (sender, name) = (self.sender.clone(), name.to_owned());
            tokio::spawn(async move {
                let found = LoopEvent::StatusResult(name, query.await);
                let _ = sender.send(found).await;
            });
        }
        if service.tracker.recheck_host() {
            self.publish_status(name);
        }
    }

    fn on_status_result(&mut self, name: &str, result: StatusQueryResult) {
        let service = self.services.get_mut(name);
        if service.is_some_and(|service| service.tracker.apply_query_result(result)) {
            self.publish_status(name);
        }
    }

    fn save_state(&self, name: &str) {
        let Some(service) = self.services.get(name) else {
            return;
        };
        let record = StateRecord {
            params: service.params.clone(),
            saved: service.saved.clone(),
            status: service.tracker.status().clone(),
        };
        if let Err(error) = self.state_dir.save_record(name, &record) {
            tracing::error!(
                resource = name,
                %error,
                "failed to save the state of virtual server {name}: {error}"
            );
        }
    }
}

/// Returns the error for a started virtual server whose state file is unreadable.
fn state_lost_error(name: &str) -> OcfError {
    OcfError::error(format!(
        "the state file of {name} is unreadable, so its table may still be in the kernel. \
         Restore the parameters that the resource was started with, then stop the resource. \
         Alternatively, remove the table (`nft delete table ip systole_lb_{name}` or \
         `ipvsadm -D`), then delete the state file {name}.json"
    ))
}

fn send_reply(reply: oneshot::Sender<Reply>, result: Result<(OcfExit, Option<&str>), OcfError>) {
    let (exit, reason) = match result {
        Ok((exit, reason)) => (exit, reason.map(str::to_owned)),
        Err(error) => (error.exit, Some(error.reason)),
    };
    // The agent may have been killed in the meantime.
    let _ = reply.send(Reply { exit, reason });
}

async fn listen(listener: UnixListener, sender: mpsc::Sender<LoopEvent>) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => drop(tokio::spawn(serve(stream, sender.clone()))),
            // Out of file descriptors; retry shortly.
            Err(_) => tokio::time::sleep(Duration::from_millis(IDLE_EXIT_MS)).await,
        }
    }
}

/// Handles one agent request.
async fn serve(mut stream: UnixStream, sender: mpsc::Sender<LoopEvent>) {
    let reply = match control_socket::receive(&mut stream, MAX_REQUEST_BYTES).await {
        Ok(request) => {
            let (reply, replied) = oneshot::channel();
            let mut response = std::pin::pin!(async {
                let _ = sender.send(LoopEvent::Request(request, reply)).await;
                replied.await
            });
            loop {
                match tokio::time::timeout(HEARTBEAT_INTERVAL, &mut response).await {
                    Ok(Ok(reply)) => break reply,
                    Ok(Err(_)) => return,
                    // The request is carried out even if the agent is gone.
                    Err(_) => drop(stream.write_all(HEARTBEAT).await),
                }
            }
        }
        Err(error) => Reply {
            exit: OcfExit::ERROR,
            reason: Some(format!("failed to parse request: {error}")),
        },
    };
    let _ = control_socket::send(&mut stream, &reply).await;
}
