//! The balancer process, which serves all virtual servers of a node. It outlives the agents that
//! start it and survives daemon restarts. If it dies, tables and connections remain, and the next
//! process resumes from the saved state.
//!
//! Inputs: agent requests over a socket; check results; local addresses.
//!
//! Outputs: kernel tables, script invocations, node attributes.
//!
//! Side effects: writes its state directory; those of its background tasks.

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
use connection_sync::{Sharing, Wish};
use status::{Answer, News};
use worker::{Call, Hand};

use super::check;
use super::config::Probe;
use super::dataplane::{Plane, SyncDaemon, Wanted};
use super::machine::{CheckId, Effect, Event, Known, Machine};
use super::param::{self, Param};
use super::protocol::{Action, Reply, Request};
use super::state_dir::{Place, Record};
use super::status::Picture;
use crate::clock::Mono;
use crate::ocf::{Env, Refusal};
use crate::terms::OcfExit;

/// Maximum size of a request.
const LONGEST_REQUEST: u64 = 16 << 20;
/// Capacity of the queue of results and requests. Senders wait when it is full.
const INBOX: usize = 1024;
/// Delay before exiting after the last virtual server is removed.
const IDLE_MS: u64 = 200;
/// Delay before exiting if no virtual server was ever requested.
const LONELY_MS: u64 = 30_000;

/// Input to the main loop.
enum Happening {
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
    FoundOut(String, Answer),
}

/// Serves until no virtual server is left.
pub(super) fn main(env: &Env, namespace: &str) -> Result<(), String> {
    // Detach from the session of the agent that started this process.
    let _ = rustix::process::setsid();
    let place = Place::new(env, namespace).map_err(|refusal| refusal.reason)?;
    place.enter().map_err(|refusal| refusal.reason)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    let done = runtime.block_on(run(place));
    // Do not wait for reads blocked on a stalled disk.
    runtime.shutdown_background();
    done.map_err(|error| error.to_string())
}

async fn run(place: Place) -> io::Result<()> {
    let Some(_taken) = place.take()? else {
        return Ok(());
    };
    let (sender, mut inbox) = mpsc::channel(INBOX);
    let (attributes, wants) = watch::channel(Attributes::new());
    let busy = Arc::new(());
    tokio::spawn(attributes::run(wants, Arc::clone(&busy)));
    let mut server = Server {
        machine: Machine::default(),
        planes: BTreeMap::new(),
        services: BTreeMap::new(),
        asked: BTreeMap::new(),
        eyes: None,
        sharing: Sharing::default(),
        attributes: Some(attributes),
        sender: sender.clone(),
        busy,
        place,
    };
    server.adopt().await;
    // Listen only after adoption, or a monitor could report a virtual server as not running.
    let listener = UnixListener::bind(server.place.socket())?;
    tokio::spawn(listen(listener, sender));
    let (mut was_needed, mut idle_since) = (false, None);
    loop {
        let now = Mono::now();
        if server.services.is_empty() {
            let patience_ms = if was_needed { IDLE_MS } else { LONELY_MS };
            // While scripts run, keep the lock and continue to serve requests.
            let is_done = Arc::strong_count(&server.busy) <= 2 + server.sharing.hands();
            if now.since(*idle_since.get_or_insert(now)) > patience_ms && is_done {
                break;
            }
        } else {
            (was_needed, idle_since) = (true, None);
        }
        let until = server.machine.wake().unwrap_or(now.plus(IDLE_MS));
        let happening = tokio::select! {
            Some(happening) = inbox.recv() => happening,
            () = tokio::time::sleep(until.wait_from(now)) => Happening::Machine(Event::Woke),
        };
        match happening {
            Happening::Machine(event) => server.step(event),
            Happening::Request(request, reply) => server.request(request, reply).await,
            Happening::Gone {
                name,
                number,
                exit,
                reply,
            } => {
                server.gone(&name, number);
                answer(reply, Ok((exit, None)));
            }
            Happening::FoundOut(name, answer) => server.found_out(&name, answer),
        }
    }
    // From now on, agents start a new process, which takes over once the lock is free.
    let _ = std::fs::remove_file(server.place.socket());
    server.attributes = None;
    let busy = Arc::clone(&server.busy);
    drop(server);
    while Arc::strong_count(&busy) > 1 {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}

struct Server {
    machine: Machine,
    planes: BTreeMap<&'static str, Arc<Plane>>,
    services: BTreeMap<String, Service>,
    asked: BTreeMap<CheckId, AbortHandle>,
    eyes: Option<AbortHandle>,
    sharing: Sharing,
    attributes: Option<watch::Sender<Attributes>>,
    sender: mpsc::Sender<Happening>,
    busy: Arc<()>,
    place: Place,
}

struct Service {
    given: Env,
    plane: Arc<Plane>,
    hand: Hand,
    known: Known,
    news: News,
    /// Requested connection synchronization.
    sync: Option<SyncDaemon>,
    /// Whether it has been stopped and awaits removal of its table.
    is_ending: bool,
}

impl Service {
    fn new(plane: Arc<Plane>, busy: &Arc<()>) -> Self {
        Self {
            given: Env::new(),
            hand: Hand::new(Arc::clone(&plane), Arc::clone(busy)),
            news: News::new(Arc::clone(&plane), Picture::default()),
            plane,
            known: Known::default(),
            sync: None,
            is_ending: false,
        }
    }
}

impl Server {
    /// Adopts the virtual servers of the previous process.
    async fn adopt(&mut self) {
        for (name, record) in self.place.records() {
            let taken = match param::read(&record.given) {
                Ok(mut param) => {
                    // Keep the data plane that holds the table, whatever `auto` would pick now.
                    match record.picture.plane.as_str() {
                        "ipvs" => param.plane = Wanted::Ipvs,
                        "nftables" => param.plane = Wanted::Nftables,
                        _ => {}
                    }
                    let last = Some((record.known, record.picture));
                    self.want(&name, &param, record.given, last).await
                }
                Err(refusal) => Err(refusal),
            };
            match taken {
                Ok(()) => tracing::info!(name, "adopted virtual server from the previous process"),
                Err(refusal) => tracing::error!(
                    name,
                    error = refusal.reason,
                    "failed to adopt virtual server from the previous process"
                ),
            }
        }
    }

    async fn request(&mut self, request: Request, reply: oneshot::Sender<Reply>) {
        let name = request.name;
        match request.action {
            Action::Start | Action::Reload => {
                let done = match param::read(&request.given) {
                    Ok(param) => self.want(&name, &param, request.given, None).await,
                    Err(refusal) => Err(refusal),
                };
                match (done, self.services.get(&name)) {
                    (Ok(()), Some(service)) => {
                        let stands = service.hand.stands();
                        tokio::spawn(async move {
                            answer(reply, stands.await.map(|()| (OcfExit::OK, None)));
                        });
                    }
                    (done, _) => answer(reply, done.map(|()| (OcfExit::NOT_RUNNING, None))),
                }
            }
            Action::Monitor => self.monitor(name, reply),
            Action::Stop => match self.end(&name, &request.given).await {
                Ok(()) => self.leave(name, OcfExit::OK, reply),
                Err(refusal) => answer(reply, Err(refusal)),
            },
        }
    }

    fn monitor(&mut self, name: String, reply: oneshot::Sender<Reply>) {
        let Some(service) = self.services.get(&name) else {
            return match self.place.record(&name).exists() {
                // Its table may still be in the kernel.
                true => answer(reply, Err(lost(&name))),
                false => answer(reply, Ok((OcfExit::NOT_RUNNING, None))),
            };
        };
        if service.is_ending {
            return self.leave(name, OcfExit::NOT_RUNNING, reply);
        }
        let look = service.hand.look();
        let unshared = self.sharing.trouble(&name);
        self.look(&name);
        tokio::spawn(async move {
            let looked = look.await.map(|held| match (held, &unshared) {
                (false, _) => (
                    OcfExit::DEGRADED,
                    Some("the kernel table was modified externally and has been restored"),
                ),
                (true, Some(trouble)) => (OcfExit::DEGRADED, Some(trouble.as_str())),
                (true, None) => (OcfExit::OK, None),
            });
            answer(reply, looked);
        });
    }

    /// Starts removing a virtual server's table. One left by an earlier process is found through
    /// its state file or the current parameters.
    async fn end(&mut self, name: &str, given: &Env) -> Result<(), Refusal> {
        if !self.services.contains_key(name) {
            if !self.place.record(name).exists() {
                return Ok(());
            }
            let records = self.place.records();
            let record = records.into_iter().find(|(known, _)| known == name);
            let kept = record.and_then(|(_, record)| param::read(&record.given).ok());
            let param = kept.map_or_else(|| param::read(given), Ok);
            let param = param.map_err(|_| lost(name))?;
            let table = param.table(name).ok_or_else(|| lost(name))?;
            let service = Service::new(self.plane(param.plane).await?, &self.busy);
            service.hand.put(table, false);
            self.services.insert(name.to_owned(), service);
        }
        if let Some(service) = self.services.get_mut(name) {
            service.is_ending = true;
        }
        // A repeated stop is a no-op here; the background task retries the removal.
        self.step(Event::Unwanted {
            name: name.to_owned(),
        });
        self.tell(name, None);
        self.share();
        Ok(())
    }

    /// Responds once the table is removed. Until then the virtual server still exists, so the stop
    /// can be retried.
    fn leave(&self, name: String, exit: OcfExit, reply: oneshot::Sender<Reply>) {
        let Some(service) = self.services.get(&name) else {
            return answer(reply, Ok((exit, None)));
        };
        service.hand.again();
        let (number, stands) = (service.hand.number(), service.hand.stands());
        let sender = self.sender.clone();
        tokio::spawn(async move {
            if let Err(refusal) = stands.await {
                return answer(reply, Err(refusal));
            }
            let gone = Happening::Gone {
                name,
                number,
                exit,
                reply,
            };
            let _ = sender.send(gone).await;
        });
    }

    fn gone(&mut self, name: &str, number: u64) {
        let is_over = |service: &Service| service.is_ending && service.hand.number() == number;
        if self.services.get(name).is_some_and(is_over) {
            self.services.remove(name);
            self.place.forget(name);
        }
    }

    /// Creates or reconfigures a virtual server.
    async fn want(
        &mut self,
        name: &str,
        param: &Param,
        given: Env,
        last: Option<(Known, Picture)>,
    ) -> Result<(), Refusal> {
        let (known, picture) = last.unzip();
        let plane = match self.services.get(name) {
            Some(service) => Arc::clone(&service.plane),
            None => self.plane(param.plane).await?,
        };
        // Agents find it by its state file; without one it could not be stopped.
        if !self.place.record(name).exists() {
            let record = Record {
                given: given.clone(),
                known: Known::default(),
                picture: Picture::default(),
            };
            self.place.keep(name, &record).map_err(|error| {
                let file = self.place.record(name);
                Refusal::error(format!(
                    "failed to write {}: {error}; free up space on that file system",
                    file.display()
                ))
            })?;
        }
        // nftables cannot synchronize connections; validation has already warned about this.
        let sync = param.sync.clone().filter(|_| plane.shares());
        if (param.service.needs_addresses() || sync.is_some()) && self.eyes.is_none() {
            // Read the addresses first: the table may have to wait for the virtual address.
            if let Some(addresses) = address_monitor::look().await {
                self.step(Event::Addresses(addresses));
            }
            self.eyes =
                Some(tokio::spawn(address_monitor::watch(self.sender.clone())).abort_handle());
        }
        let service = self
            .services
            .entry(name.to_owned())
            .or_insert_with(|| Service::new(Arc::clone(&plane), &self.busy));
        if let Some(known) = &known {
            service.known = known.clone();
        }
        if let Some(picture) = picture {
            service.news = News::new(plane, picture);
        }
        service.given = given;
        service.news.configured(param.table(name).as_ref());
        service.sync = sync;
        service.is_ending = false;
        self.step(Event::Wanted {
            name: name.to_owned(),
            service: Arc::clone(&param.service),
            drained: param.drained.clone(),
            known,
        });
        // Always save, so that the next process has the new parameters.
        self.keep(name);
        self.share();
        Ok(())
    }

    /// Updates this node's connection synchronization roles.
    fn share(&mut self) {
        let stays = self.services.iter().filter(|(_, it)| !it.is_ending);
        let wishes = stays.filter_map(|(name, service)| {
            Some(Wish {
                name,
                sync: service.sync.as_ref()?,
                is_here: self.machine.has_address(name),
            })
        });
        let plane = self.planes.values().find(|plane| plane.shares());
        self.sharing.want(wishes, plane, &self.busy);
    }

    async fn plane(&mut self, wanted: Wanted) -> Result<Arc<Plane>, Refusal> {
        let found = Plane::find(wanted).await?;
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
            self.share();
        }
    }

    fn perform(&mut self, effect: Effect) {
        match effect {
            Effect::Ask { check, what, part } => {
                let sender = self.sender.clone();
                // Never abort a script check, since that would cancel its timeout; the process
                // waits for it.
                let busy = matches!(what.probe, Probe::Program(_)).then(|| Arc::clone(&self.busy));
                let is_program = busy.is_some();
                let task = tokio::spawn(async move {
                    let answer = check::ask(&what.probe, part).await;
                    drop(busy);
                    let _ = sender
                        .send(Happening::Machine(Event::Answered { check, answer }))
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
                    service.news.tabled(&table, is_wanted);
                    service.hand.put(table, is_wanted);
                }
            }
            Effect::Call { name, program } => {
                if let Some(service) = self.services.get(&name) {
                    service.hand.call(Call::Program(program));
                }
            }
            Effect::Write { name, pipes, line } => {
                if let Some(service) = self.services.get(&name) {
                    service.hand.call(Call::Line(pipes, line));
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
                    service.news.paint(picture);
                }
                self.tell(&name, Some((quorum, servers)));
                self.picture(&name);
                self.keep(&name);
            }
            Effect::Note(text) => tracing::info!("{text}"),
        }
    }

    fn tell(&self, name: &str, state: Option<(bool, String)>) {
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
    fn picture(&self, name: &str) {
        let service = self.services.get(name).filter(|it| !it.is_ending);
        if let (Some(attributes), Some(service)) = (&self.attributes, service) {
            let value = service.news.picture().value();
            attributes.send_modify(|all| {
                all.insert(Picture::attribute(name), Some(value));
            });
        }
    }

    /// Refreshes the status that health checks do not cover. Runs on each monitor.
    fn look(&mut self, name: &str) {
        let Some(service) = self.services.get_mut(name).filter(|it| !it.is_ending) else {
            return;
        };
        if let Some(asked) = service.news.ask() {
            let (sender, name) = (self.sender.clone(), name.to_owned());
            tokio::spawn(async move {
                let found = Happening::FoundOut(name, asked.await);
                let _ = sender.send(found).await;
            });
        }
        if service.news.look() {
            self.picture(name);
        }
    }

    fn found_out(&mut self, name: &str, answer: Answer) {
        let service = self.services.get_mut(name);
        if service.is_some_and(|service| service.news.answered(answer)) {
            self.picture(name);
        }
    }

    fn keep(&self, name: &str) {
        let Some(service) = self.services.get(name) else {
            return;
        };
        let record = Record {
            given: service.given.clone(),
            known: service.known.clone(),
            picture: service.news.picture().clone(),
        };
        if let Err(error) = self.place.keep(name, &record) {
            tracing::error!(name, %error, "failed to save the state of a virtual server");
        }
    }
}

/// Returns the error for a started virtual server whose state file is unreadable.
fn lost(name: &str) -> Refusal {
    Refusal::error(format!(
        "its state file is unreadable, so its table may still be in the kernel; restore the \
         parameters that it was started with and stop it, or remove the table (nft delete table \
         ip systole_lb_{name}, or ipvsadm -D) and then the state file {name}.json"
    ))
}

fn answer(reply: oneshot::Sender<Reply>, done: Result<(OcfExit, Option<&str>), Refusal>) {
    let (exit, reason) = match done {
        Ok((exit, reason)) => (exit, reason.map(str::to_owned)),
        Err(refusal) => (refusal.exit, Some(refusal.reason)),
    };
    // The agent may have been killed in the meantime.
    let _ = reply.send(Reply { exit, reason });
}

async fn listen(listener: UnixListener, sender: mpsc::Sender<Happening>) {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => drop(tokio::spawn(serve(stream, sender.clone()))),
            // Out of file descriptors; retry shortly.
            Err(_) => tokio::time::sleep(Duration::from_millis(IDLE_MS)).await,
        }
    }
}

/// Handles one agent request.
async fn serve(stream: UnixStream, sender: mpsc::Sender<Happening>) {
    let mut stream = BufReader::new(stream);
    let mut line = String::new();
    if (&mut stream)
        .take(LONGEST_REQUEST)
        .read_line(&mut line)
        .await
        .is_err()
    {
        return;
    }
    let reply = match serde_json::from_str(&line) {
        Ok(request) => {
            let (reply, replied) = oneshot::channel();
            let _ = sender.send(Happening::Request(request, reply)).await;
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
