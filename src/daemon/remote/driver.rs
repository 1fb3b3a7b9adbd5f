//! Async driver for a member's connections to remote nodes: one loop that steps their state
//! machines, and one task per connection.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};

use super::machine::Machine;
use super::types::{
    AttemptId, ConnectionTask, Effect, Event, ForwardedRequest, RemoteEndpoint, RemoteReports,
};
use super::write::{ConnectionWriter, disconnect_command};
use crate::attributes;
use crate::certificates::CertificateManager;
use crate::cib;
use crate::clock::{Mono, wall_s};
use crate::containers::{ContainerEnrollment, mounts_authkey};
use crate::deliver::CoordinatorNotifier;
use crate::executor::{self, Command, OperationCommand, Report, RunId};
use crate::raft::Raft;
use crate::rpc::{
    self, CommandStamp, FromRemote, Keyring, RemoteCertificateInfo, RemoteChannel, ToRemote,
};
use crate::shared::RouterRequest;
use crate::terms::{NodeName, RscId, Term, Verb};

/// The handles that remote connections need from their member.
pub(crate) struct Settings {
    /// This member's name.
    pub(crate) name: NodeName,
    pub(crate) raft: Raft,
    pub(crate) keys: Keyring,
    pub(crate) certificates: Arc<CertificateManager>,
    pub(crate) containers: Arc<ContainerEnrollment>,
    pub(crate) teller: CoordinatorNotifier,
    pub(crate) newest: Arc<AtomicU64>,
    pub(crate) executor: executor::driver::Handle,
    pub(crate) attributes: attributes::driver::Handle,
    /// Channel to the daemon's main loop.
    pub(crate) asks: mpsc::UnboundedSender<RouterRequest>,
    /// Channel to the handler of forwarded client requests.
    pub(crate) asked: mpsc::UnboundedSender<ForwardedRequest>,
}

/// Handle to this member's remote connections.
#[derive(Clone, Debug)]
pub(crate) struct RemoteConnections {
    inputs: mpsc::UnboundedSender<Input>,
}

#[derive(Debug)]
enum Input {
    Task(RunId, Box<OperationCommand>),
    Called(
        RscId,
        AttemptId,
        Result<RemoteChannel<FromRemote, ToRemote>, String>,
    ),
    Said(RscId, AttemptId, Result<FromRemote, String>),
    Entered(RscId, AttemptId, Result<(), String>),
    Broken(RscId, AttemptId, String),
    Command(NodeName, Box<Command>, oneshot::Sender<bool>),
    Write(RemoteReports),
    TermSeen(Term),
    Alone,
}

impl RemoteConnections {
    /// Starts the loop. Its queue is limited in practice by what the connections and state machines
    /// have in flight.
    pub(crate) fn start(settings: Settings) -> Self {
        let (inputs, inbox) = mpsc::unbounded_channel();
        let shell = Driver {
            settings,
            inputs: inputs.clone(),
            links: BTreeMap::new(),
            alone: watch::Sender::new(0),
        };
        tokio::spawn(shell.run(inbox));
        Self { inputs }
    }

    fn send_input(&self, input: Input) {
        // A closed channel means that the daemon is shutting down.
        let _ = self.inputs.send(input);
    }

    /// Runs an operation on a connection resource. Its result goes to the executor.
    pub(crate) fn run_operation(&self, run: RunId, order: Box<OperationCommand>) {
        self.send_input(Input::Task(run, order));
    }

    /// Sends a command to a remote node. Returns false if this member has no connection to it.
    pub(crate) async fn send_command(&self, node: &NodeName, command: Command) -> bool {
        let (answer, answered) = oneshot::channel();
        self.send_input(Input::Command(node.clone(), Box::new(command), answer));
        answered.await.unwrap_or(false)
    }

    /// Writes a remote node's reports to the CIB on its behalf.
    pub(crate) fn write_reports(&self, told: RemoteReports) {
        self.send_input(Input::Write(told));
    }

    /// Forwards a newer Raft term to the remote nodes.
    pub(crate) fn forward_term(&self, term: Term) {
        self.send_input(Input::TermSeen(term));
    }

    /// Drops all connections because this member is isolated. Resources on remote nodes keep
    /// running: the majority reconnects from another node, and this member would only interfere.
    pub(crate) fn disconnect_all(&self) {
        self.send_input(Input::Alone);
    }
}

/// One connection.
#[derive(Default)]
struct RemoteConnection {
    machine: Machine,
    line: Option<OpenConnection>,
}

struct OpenConnection {
    attempt: AttemptId,
    out: mpsc::Sender<ToRemote>,
    /// Channel to the connection's writer, once the remote node has accepted the connection.
    reports: Option<mpsc::UnboundedSender<(u64, Vec<Report>)>>,
    /// Whether the remote node requested a graceful shutdown.
    leaves: bool,
    /// The trusted CAs last sent to the remote node.
    trusted: Vec<String>,
    /// The remote node's current certificate.
    shown: Option<RemoteCertificateInfo>,
    /// When it was last asked to renew its certificate.
    told: Option<Mono>,
}

/// Interval between certificate checks.
const CERTIFICATE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Milliseconds after which an unfulfilled renewal request is repeated.
const RENEWAL_RETRY_MS: u64 = 60_000;
/// Approximate time until a container listens again after receiving its certificate.
const ENROLLMENT_DELAY: Duration = Duration::from_millis(100);

struct Driver {
    settings: Settings,
    inputs: mpsc::UnboundedSender<Input>,
    links: BTreeMap<RscId, RemoteConnection>,
    alone: watch::Sender<u64>,
}

impl Driver {
    async fn run(mut self, mut inbox: mpsc::UnboundedReceiver<Input>) {
        let mut look = tokio::time::interval(CERTIFICATE_CHECK_INTERVAL);
        look.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let wakes = self.links.values().filter_map(|it| it.machine.next_wake());
            let wake = wakes.min().map(|at| at.wait_from(Mono::now()));
            let input = tokio::select! {
                input = inbox.recv() => match input {
                    Some(input) => Some(input),
                    None => return,
                },
                () = sleep_or_pending(wake) => None,
                _ = look.tick() => {
                    self.renew_certificates();
                    continue;
                }
            };
            match input {
                Some(input) => self.handle_input(input).await,
                None => {
                    for rsc in self.links.keys().cloned().collect::<Vec<_>>() {
                        self.step(&rsc, Event::Tick).await;
                    }
                }
            }
        }
    }

    async fn handle_input(&mut self, input: Input) {
        match input {
            Input::Task(run, order) => {
                let task = ConnectionTask::from_command(run, &order);
                self.step(&order.op.rsc, Event::Task(task)).await;
            }
            Input::Called(rsc, attempt, Ok(line)) => self.on_connected(&rsc, attempt, line).await,
            Input::Called(rsc, attempt, Err(why)) => {
                self.step(&rsc, Event::Failed(attempt, why)).await;
            }
            Input::Said(rsc, attempt, Ok(word)) => self.on_message(&rsc, attempt, word).await,
            Input::Said(rsc, attempt, Err(why)) | Input::Broken(rsc, attempt, why) => {
                self.step(&rsc, Event::Lost(attempt, why)).await;
            }
            Input::Entered(rsc, attempt, result) => {
                self.step(&rsc, Event::Entered(attempt, result)).await;
            }
            Input::Command(node, command, answer) => {
                if let Command::Execute(order) = &*command
                    && order.op.task == Verb::Start
                    && mounts_authkey(&order.params)
                {
                    match self.settings.containers.authkey() {
                        Ok(text) => drop(self.send_message(&node, ToRemote::Authkey(text)).await),
                        Err(why) => tracing::warn!(
                            "failed to create the container authkey for {node}: {why}"
                        ),
                    }
                }
                let sent = self.send_message(&node, ToRemote::Execute(command)).await;
                // The caller is gone; retrying is its responsibility.
                let _ = answer.send(sent);
            }
            Input::Write(told) => {
                let line = self.open_connection_for(&told.node, told.attempt);
                if let Some(reports) = line.and_then(|line| line.reports.as_ref()) {
                    // A writer that has exited has already reported why.
                    let _ = reports.send((told.number, told.reports));
                }
            }
            Input::TermSeen(term) => {
                for node in self.connected_nodes() {
                    self.send_message(&node, ToRemote::TermSeen(term)).await;
                }
            }
            Input::Alone => {
                self.alone.send_modify(|times| *times += 1);
                for node in self.connected_nodes() {
                    let rsc = RscId::from(node.as_str());
                    let Some(attempt) =
                        self.links.get(&rsc).and_then(|it| it.machine.established())
                    else {
                        continue;
                    };
                    let why = "this node lost contact with the cluster";
                    self.step(&rsc, Event::Lost(attempt, why.into())).await;
                }
            }
        }
    }

    /// Sends CA updates and renewal requests to remote nodes when they are due.
    fn renew_certificates(&mut self) {
        let trusted: Vec<String> = self.settings.keys.trusted().into_values().collect();
        for link in self.links.values_mut() {
            let Some(line) = link.line.as_mut().filter(|line| line.reports.is_some()) else {
                continue;
            };
            // If the queue is full, the next check retries.
            if line.trusted != trusted
                && line.out.try_send(ToRemote::Trust(trusted.clone())).is_ok()
            {
                line.trusted.clone_from(&trusted);
            }
            let now = Mono::now();
            let waits = line.told.is_some_and(|at| now.since(at) < RENEWAL_RETRY_MS);
            let due =
                |shown: &RemoteCertificateInfo| self.settings.certificates.remote_is_due(shown);
            if !waits
                && line.shown.as_ref().is_some_and(due)
                && line.out.try_send(ToRemote::Renew).is_ok()
            {
                line.told = Some(now);
            }
        }
    }

    fn sign_certificate(&self, node: &NodeName, request: &[u8], line: &mpsc::Sender<ToRemote>) {
        match self.settings.certificates.sign_remote(request, node) {
            Ok(pem) => {
                // A connection with a full queue is about to be lost; the request is repeated on
                // the next one.
                let _ = line.try_send(ToRemote::Certificate(pem));
            }
            Err(why) => {
                tracing::warn!("failed to sign a new certificate for remote node {node}: {why}")
            }
        }
    }

    fn connected_nodes(&self) -> Vec<NodeName> {
        let up = self
            .links
            .iter()
            .filter(|(_, it)| it.machine.established().is_some());
        up.map(|(rsc, _)| NodeName::from(rsc.as_str())).collect()
    }

    /// Returns the connection of this attempt, if it is still open. A connection resource has the
    /// name of its remote node.
    fn open_connection_for(&self, node: &NodeName, attempt: AttemptId) -> Option<&OpenConnection> {
        let link = self.links.get(&RscId::from(node.as_str()))?;
        link.line.as_ref().filter(|line| line.attempt == attempt)
    }

    /// Sends a message to a connected remote node. If its queue is full, the connection counts as
    /// lost, so that later work does not block on it.
    async fn send_message(&mut self, node: &NodeName, word: ToRemote) -> bool {
        let rsc = RscId::from(node.as_str());
        let Some(attempt) = self.links.get(&rsc).and_then(|it| it.machine.established()) else {
            return false;
        };
        let Some(line) = self.open_connection_for(node, attempt) else {
            return false;
        };
        if line.out.try_send(word).is_ok() {
            return true;
        }
        // Queue the event: the state machine must not be stepped re-entrantly.
        let why = "the remote node is not reading messages".to_owned();
        let _ = self.inputs.send(Input::Broken(rsc, attempt, why));
        false
    }

    async fn on_connected(
        &mut self,
        rsc: &RscId,
        attempt: AttemptId,
        line: RemoteChannel<FromRemote, ToRemote>,
    ) {
        let Some(link) = self.links.get_mut(rsc) else {
            return;
        };
        let RemoteChannel { mut words, out } = line;
        link.line = Some(OpenConnection {
            attempt,
            out,
            reports: None,
            leaves: false,
            trusted: Vec::new(),
            shown: None,
            told: None,
        });
        let (inputs, name) = (self.inputs.clone(), rsc.clone());
        tokio::spawn(async move {
            while let Some(word) = words.recv().await {
                if inputs
                    .send(Input::Said(name.clone(), attempt, word))
                    .is_err()
                {
                    return;
                }
            }
        });
        self.step(rsc, Event::Connected(attempt)).await;
    }

    async fn on_message(&mut self, rsc: &RscId, attempt: AttemptId, word: FromRemote) {
        let node = NodeName::from(rsc.as_str());
        let line = self.links.get_mut(rsc).and_then(|it| it.line.as_mut());
        let Some(line) = line.filter(|line| line.attempt == attempt) else {
            return;
        };
        match word {
            FromRemote::Welcome { life } => self.step(rsc, Event::Welcomed(attempt, life)).await,
            FromRemote::Replaced { by } => self.step(rsc, Event::Replaced(attempt, by)).await,
            FromRemote::Poked(number) => self.step(rsc, Event::Poked(attempt, number)).await,
            FromRemote::Reports(number, reports) => {
                let told = RemoteReports {
                    node,
                    attempt,
                    number,
                    reports,
                };
                // A closed channel means that the daemon is shutting down.
                let _ = self.settings.asks.send(RouterRequest::Remote(told));
            }
            FromRemote::Ask(number, caller, request) => {
                let asked = ForwardedRequest {
                    node,
                    number,
                    caller,
                    request: *request,
                    line: line.out.clone(),
                };
                let _ = self.settings.asked.send(asked);
            }
            FromRemote::Shows(shown) => (line.shown, line.told) = (Some(shown), None),
            FromRemote::Sign(request) => {
                let out = line.out.clone();
                self.sign_certificate(&node, &request, &out);
            }
            FromRemote::Leaving => {
                line.leaves = true;
                tracing::info!("remote node {node} requested a graceful shutdown");
                self.request_shutdown(node);
            }
        }
    }

    /// Sets the `shutdown` attribute, so that the policy engine moves the node's resources away and
    /// stops the connection. // rules/input §18.6
    fn request_shutdown(&self, node: NodeName) {
        let attributes = self.settings.attributes.clone();
        tokio::spawn(async move {
            let request = attributes::Request::Update {
                which: attributes::AttributeSelector::Name("shutdown".into()),
                node: Some(node),
                value: Some(wall_s().to_string()),
                dampening_ms: None,
                both: false,
                set_id: None,
                private: false,
                wait: attributes::AckMode::Local,
            };
            attributes.ask(request).await;
        });
    }

    async fn step(&mut self, rsc: &RscId, event: Event) {
        let mut effects = Vec::new();
        let link = self.links.entry(rsc.clone()).or_default();
        link.machine.step(Mono::now(), event, &mut effects);
        for effect in effects {
            self.perform_effect(rsc, effect).await;
        }
    }

    async fn perform_effect(&mut self, rsc: &RscId, effect: Effect) {
        let node = NodeName::from(rsc.as_str());
        match effect {
            Effect::Call(attempt, target) => self.connect(rsc.clone(), attempt, target),
            Effect::Greet(attempt, stamp) => {
                let hello = ToRemote::Hello {
                    host: self.settings.name.clone(),
                    stamp,
                    term: Term(
                        self.settings
                            .newest
                            .load(std::sync::atomic::Ordering::Acquire),
                    ),
                    trusted: self.settings.keys.trusted().into_values().collect(),
                };
                if let Some(line) = self.open_connection_for(&node, attempt) {
                    // The queue always has room for the first message.
                    let _ = line.out.try_send(hello);
                }
            }
            Effect::Enter(attempt, stamp, life) => self.record_connect(rsc, attempt, stamp, life),
            Effect::HangUp(attempt) => self.disconnect(rsc, attempt),
            Effect::Leave(stamp) => self.record_disconnect(node, stamp),
            Effect::Poke(attempt, number) => {
                if let Some(line) = self.open_connection_for(&node, attempt) {
                    // If the ping cannot be sent, the monitor times out.
                    let _ = line.out.try_send(ToRemote::Poke(number));
                }
            }
            Effect::End(run, outcome) => {
                let ended = executor::Event::Ended(run, outcome);
                self.settings.executor.send(ended).await;
            }
            Effect::Look => {
                let look = executor::Event::Look(rsc.clone());
                self.settings.executor.send(look).await;
            }
        }
    }

    fn connect(&self, rsc: RscId, attempt: AttemptId, target: RemoteEndpoint) {
        let (keys, inputs) = (self.settings.keys.clone(), self.inputs.clone());
        let name = NodeName::from(rsc.as_str());
        let containers = target
            .launched
            .then(|| Arc::clone(&self.settings.containers));
        tokio::spawn(async move {
            let server = (target.server.as_str(), target.port);
            let call = async || {
                let line = rpc::call_remote(&keys, &name, server.0, server.1).await;
                line.map_err(|e| e.to_string())
            };
            let mut line = call().await;
            if let (Err(_), Some(containers)) = (&line, containers) {
                match containers.enroll(&name, server).await {
                    Ok(true) => {
                        // Give it time to start listening with its new identity.
                        tokio::time::sleep(ENROLLMENT_DELAY).await;
                        line = call().await;
                    }
                    Ok(false) => {}
                    Err(why) => line = Err(why),
                }
            }
            let _ = inputs.send(Input::Called(rsc, attempt, line));
        });
    }

    fn record_connect(&mut self, rsc: &RscId, attempt: AttemptId, stamp: CommandStamp, life: u64) {
        let Some(link) = self.links.get_mut(rsc) else {
            return;
        };
        let line = link.line.as_mut();
        let Some(line) = line.filter(|line| line.attempt == attempt) else {
            return;
        };
        let (reports, inbox) = mpsc::unbounded_channel();
        line.reports = Some(reports);
        let mut writer = ConnectionWriter {
            raft: self.settings.raft.clone(),
            teller: self.settings.teller.clone(),
            newest: Arc::clone(&self.settings.newest),
            host: self.settings.name.clone(),
            node: NodeName::from(rsc.as_str()),
            attempt,
            stamp,
            line: line.out.clone(),
            alone: self.alone.subscribe(),
        };
        let (inputs, rsc) = (self.inputs.clone(), rsc.clone());
        tokio::spawn(async move {
            let entered = writer.record_connect(life).await;
            let fine = entered.is_ok();
            let _ = inputs.send(Input::Entered(rsc.clone(), attempt, entered));
            if fine {
                let attempt = writer.attempt;
                let why = writer.serve(inbox).await;
                let _ = inputs.send(Input::Broken(rsc, attempt, why));
            }
        });
    }

    /// Sends the final message. The connection closes once the remote node has received it or is
    /// gone.
    fn disconnect(&mut self, rsc: &RscId, attempt: AttemptId) {
        let Some(link) = self.links.get_mut(rsc) else {
            return;
        };
        let Some(line) = link.line.take_if(|line| line.attempt == attempt) else {
            return;
        };
        let leave = line.leaves;
        // If sending fails, the connection is lost, which has the same effect.
        let _ = line.out.try_send(ToRemote::Bye { leave });
        if leave {
            let node = NodeName::from(rsc.as_str());
            let attributes = self.settings.attributes.clone();
            tokio::spawn(async move { attributes.ask(attributes::Request::Forget { node }).await });
        }
    }

    fn record_disconnect(&self, node: NodeName, stamp: CommandStamp) {
        let (raft, host) = (self.settings.raft.clone(), self.settings.name.to_string());
        tokio::spawn(async move {
            let origin = cib::Origin {
                node: host,
                client: "remote-executor".into(),
                ..cib::Origin::default()
            };
            let command = disconnect_command(&node, stamp).from(origin).at(wall_s());
            // Best effort, for status and alerts. A member that has taken over has already written
            // newer state.
            if let Err(e) = raft.propose(command).await {
                tracing::debug!("failed to record the end of the connection to {node}: {e}");
            }
        });
    }
}

async fn sleep_or_pending(wait: Option<std::time::Duration>) {
    match wait {
        Some(wait) => tokio::time::sleep(wait).await,
        None => std::future::pending().await,
    }
}
