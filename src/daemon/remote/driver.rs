//! Async driver for a member's connections to remote nodes: one loop that steps their state
//! machines, and one task per connection.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};

use super::machine::Machine;
use super::types::{
    AttemptId, ConnectionTask, Effect, Event, ForwardedRequest, RemoteEndpoint, RemoteReports,
};
use super::write::{
    ConnectionWriter, WriterLock, delete_history_event, disconnect_command, recorded_stamp,
};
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
    pub(crate) notifier: CoordinatorNotifier,
    pub(crate) highest_term: Arc<AtomicU64>,
    pub(crate) executor: executor::driver::Handle,
    pub(crate) attributes: attributes::driver::Handle,
    /// Channel to the daemon's main loop.
    pub(crate) router_requests: mpsc::UnboundedSender<RouterRequest>,
    /// Channel to the handler of forwarded client requests.
    pub(crate) forwarded_requests: mpsc::UnboundedSender<ForwardedRequest>,
}

/// Handle to this member's remote connections.
#[derive(Clone, Debug)]
pub(crate) struct RemoteConnections {
    inputs: mpsc::UnboundedSender<Input>,
}

#[derive(Debug)]
enum Input {
    Task(RunId, Box<OperationCommand>),
    Connected(
        RscId,
        AttemptId,
        Result<RemoteChannel<FromRemote, ToRemote>, String>,
    ),
    Message(RscId, AttemptId, Result<FromRemote, String>),
    Recorded(RscId, AttemptId, Result<(), String>),
    Broken(RscId, AttemptId, String),
    Command(NodeName, Box<Command>, oneshot::Sender<bool>),
    Write(RemoteReports),
    TermSeen(Term),
    Isolated,
}

impl RemoteConnections {
    /// Starts the driver's event loop. The input channel has no size limit. In practice it stays
    /// small, because it holds only the messages that the connections and state machines have in
    /// flight.
    pub(crate) fn start(settings: Settings) -> Self {
        let (inputs, inbox) = mpsc::unbounded_channel();
        let driver = Driver {
            settings,
            inputs: inputs.clone(),
            connections: BTreeMap::new(),
            isolations: watch::Sender::new(0),
        };
        tokio::spawn(driver.run(inbox));
        Self { inputs }
    }

    fn send_input(&self, input: Input) {
        // A closed channel means that the daemon is shutting down.
        let _ = self.inputs.send(input);
    }

    /// Runs an operation on a connection resource. Its result goes to the executor.
    pub(crate) fn run_operation(&self, run: RunId, operation: Box<OperationCommand>) {
        self.send_input(Input::Task(run, operation));
    }

    /// Sends a command to a remote node. Returns false if this member has no connection to it.
    pub(crate) async fn send_command(&self, node: &NodeName, command: Command) -> bool {
        let (reply, result) = oneshot::channel();
        self.send_input(Input::Command(node.clone(), Box::new(command), reply));
        result.await.unwrap_or(false)
    }

    /// Writes a remote node's reports to the CIB on its behalf.
    pub(crate) fn write_reports(&self, batch: RemoteReports) {
        self.send_input(Input::Write(batch));
    }

    /// Forwards a newer Raft term to the remote nodes.
    pub(crate) fn forward_term(&self, term: Term) {
        self.send_input(Input::TermSeen(term));
    }

    /// Drops all connections because this member is isolated. Resources on remote nodes keep
    /// running: the majority reconnects from another node, and this member would only interfere.
    pub(crate) fn disconnect_all(&self) {
        self.send_input(Input::Isolated);
    }
}

/// The state of the connection to one remote node.
#[derive(Default)]
struct RemoteConnection {
    machine: Machine,
    connection: Option<OpenConnection>,
    writer_lock: WriterLock,
}

struct OpenConnection {
    attempt: AttemptId,
    out: mpsc::Sender<ToRemote>,
    /// Channel to the connection's writer, once the remote node has accepted the connection.
    reports: Option<mpsc::UnboundedSender<(u64, Vec<Report>)>>,
    /// Whether the remote node requested a graceful shutdown.
    is_leaving: bool,
    /// The trusted CAs last sent to the remote node.
    trusted: Vec<String>,
    /// The remote node's current certificate.
    certificate: Option<RemoteCertificateInfo>,
    /// When it was last asked to renew its certificate.
    renewal_requested_at: Option<Mono>,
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
    connections: BTreeMap<RscId, RemoteConnection>,
    isolations: watch::Sender<u64>,
}

impl Driver {
    async fn run(mut self, mut inbox: mpsc::UnboundedReceiver<Input>) {
        let mut interval = tokio::time::interval(CERTIFICATE_CHECK_INTERVAL);
        interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let wakes = self
                .connections
                .values()
                .filter_map(|it| it.machine.next_wake());
            let wake = wakes.min().map(|at| at.wait_from(Mono::now()));
            let input = tokio::select! {
                input = inbox.recv() => match input {
                    Some(input) => Some(input),
                    None => return,
                },
                () = sleep_or_pending(wake) => None,
                _ = interval.tick() => {
                    self.renew_certificates();
                    continue;
                }
            };
            match input {
                Some(input) => self.handle_input(input).await,
                None => {
                    for rsc in self.connections.keys().cloned().collect::<Vec<_>>() {
                        self.step(&rsc, Event::Tick).await;
                    }
                }
            }
        }
    }

    async fn handle_input(&mut self, input: Input) {
        match input {
            Input::Task(run, operation) => {
                let task = ConnectionTask::from_command(run, &operation);
                self.step(&operation.op.rsc, Event::Task(task)).await;
            }
            Input::Connected(rsc, attempt, Ok(channel)) => {
                self.on_connected(&rsc, attempt, channel).await
            }
            Input::Connected(rsc, attempt, Err(why)) => {
                self.step(&rsc, Event::Failed(attempt, why)).await;
            }
            Input::Message(rsc, attempt, Ok(message)) => {
                self.on_message(&rsc, attempt, message).await
            }
            Input::Message(rsc, attempt, Err(why)) | Input::Broken(rsc, attempt, why) => {
                self.step(&rsc, Event::Lost(attempt, why)).await;
            }
            Input::Recorded(rsc, attempt, result) => {
                self.step(&rsc, Event::Recorded(attempt, result)).await;
            }
            Input::Command(node, command, reply) => {
                if let Command::Execute(operation) = &*command
                    && operation.op.task == Verb::Start
                    && mounts_authkey(&operation.params)
                {
                    match self.settings.containers.authkey() {
                        Ok(text) => drop(self.send_message(&node, ToRemote::Authkey(text)).await),
                        Err(why) => tracing::warn!(
                            %node,
                            error = %why,
                            "failed to create the container authkey for {node}: {why}"
                        ),
                    }
                }
                let sent = self.send_message(&node, ToRemote::Execute(command)).await;
                // Sending fails only if the caller is gone. Retrying a command is the caller's job.
                let _ = reply.send(sent);
            }
            Input::Write(batch) => {
                let channel = self.open_connection_for(&batch.node, batch.attempt);
                if let Some(reports) = channel.and_then(|channel| channel.reports.as_ref()) {
                    // A writer that has exited has already reported why.
                    let _ = reports.send((batch.number, batch.reports));
                }
            }
            Input::TermSeen(term) => {
                for node in self.connected_nodes() {
                    self.send_message(&node, ToRemote::TermSeen(term)).await;
                }
            }
            Input::Isolated => {
                self.isolations.send_modify(|times| *times += 1);
                for node in self.connected_nodes() {
                    let rsc = RscId::from(node.as_str());
                    let Some(attempt) = self
                        .connections
                        .get(&rsc)
                        .and_then(|it| it.machine.established())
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
        for remote in self.connections.values_mut() {
            let Some(connection) = remote
                .connection
                .as_mut()
                .filter(|connection| connection.reports.is_some())
            else {
                continue;
            };
            // If the queue is full, the next check retries.
            if connection.trusted != trusted
                && connection
                    .out
                    .try_send(ToRemote::Trust(trusted.clone()))
                    .is_ok()
            {
                connection.trusted.clone_from(&trusted);
            }
            let now = Mono::now();
            let is_pending = connection
                .renewal_requested_at
                .is_some_and(|at| now.since(at) < RENEWAL_RETRY_MS);
            let due = |certificate: &RemoteCertificateInfo| {
                self.settings.certificates.remote_is_due(certificate)
            };
            if !is_pending
                && connection.certificate.as_ref().is_some_and(due)
                && connection.out.try_send(ToRemote::Renew).is_ok()
            {
                connection.renewal_requested_at = Some(now);
            }
        }
    }

    fn sign_certificate(&self, node: &NodeName, request: &[u8], sender: &mpsc::Sender<ToRemote>) {
        match self.settings.certificates.sign_remote(request, node) {
            Ok(pem) => {
                // If the queue is full, the connection is about to be lost. The request is then
                // repeated on the next connection.
                let _ = sender.try_send(ToRemote::Certificate(pem));
            }
            Err(why) => {
                tracing::warn!(
                    %node,
                    error = %why,
                    "failed to sign a new certificate for remote node {node}: {why}"
                )
            }
        }
    }

    fn connected_nodes(&self) -> Vec<NodeName> {
        let up = self
            .connections
            .iter()
            .filter(|(_, it)| it.machine.established().is_some());
        up.map(|(rsc, _)| NodeName::from(rsc.as_str())).collect()
    }

    /// Returns the connection of this attempt, if it is still open. A connection resource has the
    /// name of its remote node.
    fn open_connection_for(&self, node: &NodeName, attempt: AttemptId) -> Option<&OpenConnection> {
        let remote = self.connections.get(&RscId::from(node.as_str()))?;
        remote
            .connection
            .as_ref()
            .filter(|connection| connection.attempt == attempt)
    }

    /// Sends a message to a connected remote node. If the send queue is full, the connection is
    /// treated as lost, so that it does not block later work.
    async fn send_message(&mut self, node: &NodeName, message: ToRemote) -> bool {
        let rsc = RscId::from(node.as_str());
        let Some(attempt) = self
            .connections
            .get(&rsc)
            .and_then(|it| it.machine.established())
        else {
            return false;
        };
        let Some(connection) = self.open_connection_for(node, attempt) else {
            return false;
        };
        if connection.out.try_send(message).is_ok() {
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
        channel: RemoteChannel<FromRemote, ToRemote>,
    ) {
        let Some(remote) = self.connections.get_mut(rsc) else {
            return;
        };
        let RemoteChannel {
            words: mut messages,
            out,
            silence_limit,
        } = channel;
        let (raft, weak) = (self.settings.raft.clone(), out.downgrade());
        let follow = super::settings::follow(raft, rsc.as_str().into(), weak, silence_limit);
        remote.connection = Some(OpenConnection {
            attempt,
            out,
            reports: None,
            is_leaving: false,
            trusted: Vec::new(),
            certificate: None,
            renewal_requested_at: None,
        });
        let (inputs, name) = (self.inputs.clone(), rsc.clone());
        tokio::spawn(async move {
            while let Some(message) = messages.recv().await {
                if inputs
                    .send(Input::Message(name.clone(), attempt, message))
                    .is_err()
                {
                    return;
                }
            }
        });
        self.step(rsc, Event::Connected(attempt)).await;
        // The remote node ignores whatever precedes the greeting.
        tokio::spawn(follow);
    }

    async fn on_message(&mut self, rsc: &RscId, attempt: AttemptId, message: FromRemote) {
        let node = NodeName::from(rsc.as_str());
        let connection = self
            .connections
            .get_mut(rsc)
            .and_then(|it| it.connection.as_mut());
        let Some(connection) = connection.filter(|connection| connection.attempt == attempt) else {
            return;
        };
        match message {
            FromRemote::Welcome { life: incarnation } => {
                self.step(rsc, Event::Accepted(attempt, incarnation)).await
            }
            FromRemote::Replaced { by } => self.step(rsc, Event::Replaced(attempt, by)).await,
            FromRemote::Poked(number) => self.step(rsc, Event::Pong(attempt, number)).await,
            FromRemote::Reports(number, reports) => {
                let batch = RemoteReports {
                    node,
                    attempt,
                    number,
                    reports,
                };
                // A closed channel means that the daemon is shutting down.
                let _ = self
                    .settings
                    .router_requests
                    .send(RouterRequest::Remote(batch));
            }
            FromRemote::Ask(number, caller, request) => {
                let forwarded = ForwardedRequest {
                    node,
                    number,
                    caller,
                    request: *request,
                    sender: connection.out.clone(),
                };
                let _ = self.settings.forwarded_requests.send(forwarded);
            }
            FromRemote::Shows(certificate) => {
                (connection.certificate, connection.renewal_requested_at) =
                    (Some(certificate), None)
            }
            FromRemote::Sign(request) => {
                let out = connection.out.clone();
                self.sign_certificate(&node, &request, &out);
            }
            FromRemote::Leaving => {
                connection.is_leaving = true;
                tracing::info!(%node, "remote node {node} requested a graceful shutdown");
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
            attributes.request(request).await;
        });
    }

    async fn step(&mut self, rsc: &RscId, event: Event) {
        let mut effects = Vec::new();
        let remote = self.connections.entry(rsc.clone()).or_default();
        let recorded = recorded_stamp(&self.settings.raft.local().cib, &rsc.as_str().into());
        remote
            .machine
            .step(Mono::now(), recorded, event, &mut effects);
        for effect in effects {
            self.perform_effect(rsc, effect).await;
        }
    }

    async fn perform_effect(&mut self, rsc: &RscId, effect: Effect) {
        let node = NodeName::from(rsc.as_str());
        match effect {
            Effect::Connect(attempt, target) => self.connect(rsc.clone(), attempt, target),
            Effect::SendHello(attempt, stamp) => {
                let hello = ToRemote::Hello {
                    host: self.settings.name.clone(),
                    stamp,
                    term: self.highest_term(),
                    trusted: self.settings.keys.trusted().into_values().collect(),
                };
                if let Some(connection) = self.open_connection_for(&node, attempt) {
                    // The queue always has room for the first message.
                    let _ = connection.out.try_send(hello);
                }
            }
            Effect::RecordConnect(attempt, stamp, incarnation) => {
                self.record_connect(rsc, attempt, stamp, incarnation)
            }
            Effect::Disconnect(attempt) => self.disconnect(rsc, attempt),
            Effect::RecordDisconnect(stamp) => self.record_disconnect(node, stamp),
            Effect::Ping(attempt, number) => {
                if let Some(connection) = self.open_connection_for(&node, attempt) {
                    // If the ping cannot be sent, the monitor times out.
                    let _ = connection.out.try_send(ToRemote::Poke(number));
                }
            }
            Effect::Complete(run, outcome) => {
                let ended = executor::Event::Ended(run, outcome);
                self.settings.executor.send(ended).await;
            }
            Effect::MonitorNow => {
                let monitor = executor::Event::MonitorNow(rsc.clone());
                self.settings.executor.send(monitor).await;
            }
            Effect::DeleteHistory => {
                tracing::info!(%node, "another member has taken over the connection to {node}");
                let delete = delete_history_event(rsc.clone(), self.highest_term());
                self.settings.executor.send(delete).await;
            }
        }
    }

    fn highest_term(&self) -> Term {
        Term(self.settings.highest_term.load(Ordering::Acquire))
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
                let channel = rpc::call_remote(&keys, &name, server.0, server.1).await;
                channel.map_err(|e| e.to_string())
            };
            let mut channel = call().await;
            if let (Err(_), Some(containers)) = (&channel, containers) {
                match containers.enroll(&name, server).await {
                    Ok(true) => {
                        // Give the container time to start listening with its new identity.
                        tokio::time::sleep(ENROLLMENT_DELAY).await;
                        channel = call().await;
                    }
                    Ok(false) => {}
                    Err(why) => channel = Err(why),
                }
            }
            let _ = inputs.send(Input::Connected(rsc, attempt, channel));
        });
    }

    fn record_connect(
        &mut self,
        rsc: &RscId,
        attempt: AttemptId,
        stamp: CommandStamp,
        incarnation: u64,
    ) {
        let Some(remote) = self.connections.get_mut(rsc) else {
            return;
        };
        let connection = remote.connection.as_mut();
        let Some(connection) = connection.filter(|connection| connection.attempt == attempt) else {
            return;
        };
        let (reports, inbox) = mpsc::unbounded_channel();
        connection.reports = Some(reports);
        let notifier = self.settings.notifier.clone();
        let lock = Arc::clone(&remote.writer_lock);
        let writer = ConnectionWriter {
            raft: self.settings.raft.clone(),
            notify_not_executed: Box::new(move |key, why| notifier.notify_not_executed(key, why)),
            highest_term: Arc::clone(&self.settings.highest_term),
            host: self.settings.name.clone(),
            node: NodeName::from(rsc.as_str()),
            stamp,
            sender: connection.out.clone(),
            isolations: self.isolations.subscribe(),
        };
        let (inputs, rsc) = (self.inputs.clone(), rsc.clone());
        tokio::spawn(async move {
            let on_recorded = |it| drop(inputs.send(Input::Recorded(rsc.clone(), attempt, it)));
            if let Some(why) = writer.run(lock, incarnation, inbox, on_recorded).await {
                let _ = inputs.send(Input::Broken(rsc, attempt, why));
            }
        });
    }

    /// Sends `Bye` and drops the connection's sender. The connection closes once the remote node
    /// has received `Bye` or is gone.
    fn disconnect(&mut self, rsc: &RscId, attempt: AttemptId) {
        let Some(remote) = self.connections.get_mut(rsc) else {
            return;
        };
        let Some(connection) = remote
            .connection
            .take_if(|connection| connection.attempt == attempt)
        else {
            return;
        };
        let leave = connection.is_leaving;
        // If sending fails, the connection is lost, which has the same effect.
        let _ = connection.out.try_send(ToRemote::Bye { leave });
        if leave {
            let node = NodeName::from(rsc.as_str());
            let attributes = self.settings.attributes.clone();
            tokio::spawn(async move {
                attributes
                    .request(attributes::Request::Forget { node })
                    .await
            });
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
            // This write is best effort and serves only status and alerts. If another member has
            // taken over, that member has already written newer state.
            if let Err(e) = raft.propose(command).await {
                tracing::debug!(
                    %node,
                    error = %e,
                    "failed to record the end of the connection to {node}: {e}"
                );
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
