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
mod attributes;
mod connection_sync;
mod fifo;
mod status;
mod worker;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::AbortHandle;

use attributes::Attributes;
use connection_sync::{ConnectionSync, SyncRequest};
use status::{StatusQueryResult, StatusTracker};
use worker::{StateNotification, WorkerHandle};

use super::check;
use super::config::CheckKind;
use super::dataplane::{DataPlane, DataPlaneChoice, SyncDaemon};
use super::machine::{CheckId, Effect, Event, Machine, PersistedState};
use super::param::{self, BalancerParams};
use super::protocol::{Action, Reply, Request};
use super::state_dir::{StateDir, StateRecord};
use super::status::Picture;
use crate::clock::Mono;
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

/// Input to the main loop.
enum LoopEvent {
    Machine(Event),
    Request(Request, oneshot::Sender<Reply>),
    /// The table removal with this sequence number has completed.
    Gone {
        name: String,
        number: u64,
        exit: OcfExit,
        reply: oneshot::Sender<Reply>,
    },
    /// Result of a status query for a virtual server.
    FoundOut(String, StatusQueryResult),
}

/// Serves until no virtual server is left.
pub(super) fn main(env: &Env, namespace: &str) -> Result<(), String> {
    // Detach from the session of the agent that started this process.
    let _ = rustix::process::setsid();
    let place = StateDir::new(env, namespace).map_err(|refusal| refusal.reason)?;
    place.enter_namespace().map_err(|refusal| refusal.reason)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    let done = runtime.block_on(run(place));
    // Do not wait for reads blocked on a stalled disk.
    runtime.shutdown_background();
    done.map_err(|error| error.to_string())
}

async fn run(place: StateDir) -> io::Result<()> {
    let Some(_taken) = place.try_lock()? else {
        return Ok(());
    };
    let (sender, mut inbox) = mpsc::channel(INBOX_CAPACITY);
    let (attributes, wants) = watch::channel(Attributes::new());
    let busy = Arc::new(());
    tokio::spawn(attributes::run(wants, Arc::clone(&busy)));
    let mut server = BalancerProcess {
        machine: Machine::default(),
        planes: BTreeMap::new(),
        services: BTreeMap::new(),
        asked: BTreeMap::new(),
        eyes: None,
        sharing: ConnectionSync::default(),
        attributes: Some(attributes),
        sender: sender.clone(),
        busy,
        place,
    };
    server.adopt().await;
    // Listen only after adoption, or a monitor could report a virtual server as not running.
    let listener = UnixListener::bind(server.place.socket_path())?;
    tokio::spawn(listen(listener, sender));
    let (mut was_needed, mut idle_since) = (false, None);
    loop {
        let now = Mono::now();
        if server.services.is_empty() {
            let patience_ms = if was_needed {
                IDLE_EXIT_MS
            } else {
                UNUSED_EXIT_MS
            };
            // Each task holds a reference to `busy`, as do this process and the attribute task.
            // While scripts still run, keep the lock and continue to serve requests.
            let is_done = Arc::strong_count(&server.busy) <= 2 + server.sharing.idle_task_count();
            if now.since(*idle_since.get_or_insert(now)) > patience_ms && is_done {
                break;
            }
        } else {
            (was_needed, idle_since) = (true, None);
        }
        let until = server.machine.wake().unwrap_or(now.plus(IDLE_EXIT_MS));
        let happening = tokio::select! {
            Some(happening) = inbox.recv() => happening,
            () = tokio::time::sleep(until.wait_from(now)) => LoopEvent::Machine(Event::Woke),
        };
        match happening {
            LoopEvent::Machine(event) => server.step(event),
            LoopEvent::Request(request, reply) => server.handle_request(request, reply).await,
            LoopEvent::Gone {
                name,
                number,
                exit,
                reply,
            } => {
                server.on_removed(&name, number);
                send_reply(reply, Ok((exit, None)));
            }
            LoopEvent::FoundOut(name, answer) => server.on_status_result(&name, answer),
        }
    }
    // From now on, agents start a new process, which takes over once the lock is free.
    let _ = std::fs::remove_file(server.place.socket_path());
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
    asked: BTreeMap<CheckId, AbortHandle>,
    eyes: Option<AbortHandle>,
    sharing: ConnectionSync,
    attributes: Option<watch::Sender<Attributes>>,
    sender: mpsc::Sender<LoopEvent>,
    /// Shared with background tasks; the process exits only after they have dropped it.
    busy: Arc<()>,
    place: StateDir,
}

struct ActiveService {
    given: Env,
    plane: Arc<DataPlane>,
    hand: WorkerHandle,
    known: PersistedState,
    news: StatusTracker,
    /// Requested connection synchronization.
    sync: Option<SyncDaemon>,
    /// Whether it has been stopped and awaits removal of its table.
    is_ending: bool,
}

impl ActiveService {
    fn new(plane: Arc<DataPlane>, busy: &Arc<()>) -> Self {
        Self {
            given: Env::new(),
            hand: WorkerHandle::new(Arc::clone(&plane), Arc::clone(busy)),
            news: StatusTracker::new(Arc::clone(&plane), Picture::default()),
            plane,
            known: PersistedState::default(),
            sync: None,
            is_ending: false,
        }
    }
}

impl BalancerProcess {
    /// Adopts the virtual servers of the previous process.
    async fn adopt(&mut self) {
        for (name, record) in self.place.load_records() {
            let taken = match param::parse_params(&record.given) {
                Ok(mut param) => {
                    // Keep the data plane that holds the table, whatever `auto` would pick now.
                    match record.picture.plane.as_str() {
                        "ipvs" => param.plane = DataPlaneChoice::Ipvs,
                        "nftables" => param.plane = DataPlaneChoice::Nftables,
                        _ => {}
                    }
                    let last = Some((record.known, record.picture));
                    self.configure(&name, &param, record.given, last).await
                }
                Err(refusal) => Err(refusal),
            };
            match taken {
                Ok(()) => tracing::info!(
                    resource = name,
                    "adopted virtual server {name} from the previous balancer process"
                ),
                Err(refusal) => tracing::error!(
                    resource = name,
                    error = refusal.reason,
                    "failed to adopt virtual server {name} from the previous balancer process: {}",
                    refusal.reason
                ),
            }
        }
    }

    async fn handle_request(&mut self, request: Request, reply: oneshot::Sender<Reply>) {
        let name = request.name;
        match request.action {
            Action::Start | Action::Reload => {
                let done = match param::parse_params(&request.given) {
                    Ok(param) => self.configure(&name, &param, request.given, None).await,
                    Err(refusal) => Err(refusal),
                };
                match (done, self.services.get(&name)) {
                    (Ok(()), Some(service)) => {
                        let stands = service.hand.wait_applied();
                        tokio::spawn(async move {
                            send_reply(reply, stands.await.map(|()| (OcfExit::OK, None)));
                        });
                    }
                    (done, _) => send_reply(reply, done.map(|()| (OcfExit::NOT_RUNNING, None))),
                }
            }
            Action::Monitor => self.monitor(name, reply),
            Action::Stop => match self.begin_removal(&name, &request.given).await {
                Ok(()) => self.reply_after_removal(name, OcfExit::OK, reply),
                Err(refusal) => send_reply(reply, Err(refusal)),
            },
        }
    }

    fn monitor(&mut self, name: String, reply: oneshot::Sender<Reply>) {
        let Some(service) = self.services.get(&name) else {
            return match self.place.record_path(&name).exists() {
                // The state file could not be adopted, and the table may still be in the kernel.
                true => send_reply(reply, Err(state_lost_error(&name))),
                false => send_reply(reply, Ok((OcfExit::NOT_RUNNING, None))),
            };
        };
        if service.is_ending {
            return self.reply_after_removal(name, OcfExit::NOT_RUNNING, reply);
        }
        let look = service.hand.verify();
        let unshared = self.sharing.problem(&name);
        self.refresh_status(&name);
        tokio::spawn(async move {
            let looked = look.await.map(|held| match (held, &unshared) {
                (false, _) => (
                    OcfExit::DEGRADED,
                    Some("the kernel table was modified externally and has been restored"),
                ),
                (true, Some(trouble)) => (OcfExit::DEGRADED, Some(trouble.as_str())),
                (true, None) => (OcfExit::OK, None),
            });
            send_reply(reply, looked);
        });
    }

    /// Starts removing a virtual server's table. One left by an earlier process is found through
    /// its state file or the current parameters.
    async fn begin_removal(&mut self, name: &str, given: &Env) -> Result<(), OcfError> {
        if !self.services.contains_key(name) {
            if !self.place.record_path(name).exists() {
                return Ok(());
            }
            let records = self.place.load_records();
            let record = records.into_iter().find(|(known, _)| known == name);
            let kept = record.and_then(|(_, record)| param::parse_params(&record.given).ok());
            let param = kept.map_or_else(|| param::parse_params(given), Ok);
            let param = param.map_err(|_| state_lost_error(name))?;
            let table = param.table(name).ok_or_else(|| state_lost_error(name))?;
            let service = ActiveService::new(self.plane(param.plane).await?, &self.busy);
            service.hand.update_table(table, false);
            self.services.insert(name.to_owned(), service);
        }
        if let Some(service) = self.services.get_mut(name) {
            service.is_ending = true;
        }
        // A repeated stop is a no-op here; the background task retries the removal.
        self.step(Event::Unwanted {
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
        service.hand.retry();
        let (number, stands) = (service.hand.last_sequence(), service.hand.wait_applied());
        let sender = self.sender.clone();
        tokio::spawn(async move {
            if let Err(refusal) = stands.await {
                return send_reply(reply, Err(refusal));
            }
            let gone = LoopEvent::Gone {
                name,
                number,
                exit,
                reply,
            };
            let _ = sender.send(gone).await;
        });
    }

    fn on_removed(&mut self, name: &str, number: u64) {
        let is_over =
            |service: &ActiveService| service.is_ending && service.hand.last_sequence() == number;
        if self.services.get(name).is_some_and(is_over) {
            self.services.remove(name);
            self.place.remove_record(name);
        }
    }

    /// Creates or reconfigures a virtual server.
    async fn configure(
        &mut self,
        name: &str,
        param: &BalancerParams,
        given: Env,
        last: Option<(PersistedState, Picture)>,
    ) -> Result<(), OcfError> {
        let (known, picture) = last.unzip();
        let plane = match self.services.get(name) {
            Some(service) => Arc::clone(&service.plane),
            None => self.plane(param.plane).await?,
        };
        // Agents detect a started virtual server by its state file, so it could not be stopped
        // without one.
        if !self.place.record_path(name).exists() {
            let record = StateRecord {
                given: given.clone(),
                known: PersistedState::default(),
                picture: Picture::default(),
            };
            self.place.save_record(name, &record).map_err(|error| {
                let file = self.place.record_path(name);
                OcfError::error(format!(
                    "failed to write {}: {error}; free up space on that file system",
                    file.display()
                ))
            })?;
        }
        // nftables cannot synchronize connections; validation has already warned about this.
        let sync = param.sync.clone().filter(|_| plane.shares());
        if (param.service.needs_addresses() || sync.is_some()) && self.eyes.is_none() {
            // Read the local addresses first, since the table may be withheld until this node has
            // the virtual address.
            if let Some(addresses) = address_monitor::query_addresses().await {
                self.step(Event::Addresses(addresses));
            }
            self.eyes =
                Some(tokio::spawn(address_monitor::watch(self.sender.clone())).abort_handle());
        }
        let service = self
            .services
            .entry(name.to_owned())
            .or_insert_with(|| ActiveService::new(Arc::clone(&plane), &self.busy));
        if let Some(known) = &known {
            service.known = known.clone();
        }
        if let Some(picture) = picture {
            service.news = StatusTracker::new(plane, picture);
        }
        service.given = given;
        service.news.on_configured(param.table(name).as_ref());
        service.sync = sync;
        service.is_ending = false;
        self.step(Event::Wanted {
            name: name.to_owned(),
            service: Arc::clone(&param.service),
            drained: param.drained.clone(),
            known,
        });
        // Always save, so that the next process has the new parameters.
        self.save_state(name);
        self.update_sync_roles();
        Ok(())
    }

    /// Updates this node's connection synchronization roles.
    fn update_sync_roles(&mut self) {
        let stays = self.services.iter().filter(|(_, it)| !it.is_ending);
        let wishes = stays.filter_map(|(name, service)| {
            Some(SyncRequest {
                name,
                sync: service.sync.as_ref()?,
                is_here: self.machine.has_address(name),
            })
        });
        let plane = self.planes.values().find(|plane| plane.shares());
        self.sharing.apply_requests(wishes, plane, &self.busy);
    }

    async fn plane(&mut self, wanted: DataPlaneChoice) -> Result<Arc<DataPlane>, OcfError> {
        let found = DataPlane::find(wanted).await?;
        Ok(Arc::clone(
            self.planes
                .entry(found.name())
                .or_insert_with(|| Arc::new(found)),
        ))
    }

    fn step(&mut self, event: Event) {
        if let Event::Answered { check, .. } = &event {
            self.asked.remove(check);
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
            Effect::Ask { check, what, part } => {
                let sender = self.sender.clone();
                // Never abort a script check, since that would cancel its timeout; the process
                // waits for it.
                let busy =
                    matches!(what.probe, CheckKind::Program(_)).then(|| Arc::clone(&self.busy));
                let is_program = busy.is_some();
                let task = tokio::spawn(async move {
                    let answer = check::ask(&what.probe, part).await;
                    drop(busy);
                    let _ = sender
                        .send(LoopEvent::Machine(Event::Answered { check, answer }))
                        .await;
                });
                if !is_program {
                    self.asked.insert(check, task.abort_handle());
                }
            }
            Effect::Forget(check) => {
                if let Some(task) = self.asked.remove(&check) {
                    task.abort();
                }
            }
            Effect::Table { table, is_wanted } => {
                if let Some(service) = self.services.get_mut(&table.name) {
                    service.news.set_table(&table, is_wanted);
                    service.hand.update_table(table, is_wanted);
                }
            }
            Effect::Call { name, program } => {
                if let Some(service) = self.services.get(&name) {
                    service.hand.notify(StateNotification::Program(program));
                }
            }
            Effect::Write { name, pipes, line } => {
                if let Some(service) = self.services.get(&name) {
                    service.hand.notify(StateNotification::Line(pipes, line));
                }
            }
            Effect::Tell {
                name,
                quorum,
                servers,
                known,
                picture,
            } => {
                if let Some(service) = self.services.get_mut(&name) {
                    service.known = known;
                    service.news.update_health(picture);
                }
                self.publish_attributes(&name, Some((quorum, servers)));
                self.publish_status(&name);
                self.save_state(&name);
            }
            Effect::Note(text) => tracing::info!("{text}"),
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
                all.insert(Picture::attribute(name), None);
            });
        }
    }

    /// Publishes the detailed status, which the next process also resumes from.
    fn publish_status(&self, name: &str) {
        let service = self.services.get(name).filter(|it| !it.is_ending);
        if let (Some(attributes), Some(service)) = (&self.attributes, service) {
            let value = service.news.status().value();
            attributes.send_modify(|all| {
                all.insert(Picture::attribute(name), Some(value));
            });
        }
    }

    /// Refreshes the status that health checks do not cover. Runs on each monitor.
    fn refresh_status(&mut self, name: &str) {
        let Some(service) = self.services.get_mut(name).filter(|it| !it.is_ending) else {
            return;
        };
        if let Some(asked) = service.news.start_query() {
            let (sender, name) = (self.sender.clone(), name.to_owned());
            tokio::spawn(async move {
                let found = LoopEvent::FoundOut(name, asked.await);
                let _ = sender.send(found).await;
            });
        }
        if service.news.recheck_host() {
            self.publish_status(name);
        }
    }

    fn on_status_result(&mut self, name: &str, answer: StatusQueryResult) {
        let service = self.services.get_mut(name);
        if service.is_some_and(|service| service.news.apply_query_result(answer)) {
            self.publish_status(name);
        }
    }

    fn save_state(&self, name: &str) {
        let Some(service) = self.services.get(name) else {
            return;
        };
        let record = StateRecord {
            given: service.given.clone(),
            known: service.known.clone(),
            picture: service.news.status().clone(),
        };
        if let Err(error) = self.place.save_record(name, &record) {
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
        "the state file of {name} is unreadable, so its table may still be in the kernel; \
         restore the parameters that it was started with and stop it, or remove the table (nft \
         delete table ip systole_lb_{name}, or ipvsadm -D) and then the state file {name}.json"
    ))
}

fn send_reply(reply: oneshot::Sender<Reply>, done: Result<(OcfExit, Option<&str>), OcfError>) {
    let (exit, reason) = match done {
        Ok((exit, reason)) => (exit, reason.map(str::to_owned)),
        Err(refusal) => (refusal.exit, Some(refusal.reason)),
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
async fn serve(stream: UnixStream, sender: mpsc::Sender<LoopEvent>) {
    let mut stream = BufReader::new(stream);
    let mut line = String::new();
    if (&mut stream)
        .take(MAX_REQUEST_BYTES)
        .read_line(&mut line)
        .await
        .is_err()
    {
        return;
    }
    let reply = match serde_json::from_str(&line) {
        Ok(request) => {
            let (reply, replied) = oneshot::channel();
            let _ = sender.send(LoopEvent::Request(request, reply)).await;
            let Ok(reply) = replied.await else { return };
            reply
        }
        Err(error) => Reply {
            exit: OcfExit::ERROR,
            reason: Some(format!("failed to parse request: {error}")),
        },
    };
    if let Ok(mut line) = serde_json::to_vec(&reply) {
        line.push(b'\n');
        let _ = stream.write_all(&line).await;
    }
}
