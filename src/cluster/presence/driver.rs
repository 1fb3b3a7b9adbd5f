//! The lease thread, with its own connections (`links.rs`) and timers. It shares only channels with
//! the rest of the daemon, so that a busy daemon does not lose its lease.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use rustls::pki_types::ServerName;
use tokio::sync::{mpsc, watch};

use super::Timing;
use super::boots::{Admission, Boots, Heartbeat};
use super::codec::{LeaseRequest, LeaseResponse};
use super::lease_store::VoterRecordStore;
use super::links::{self, LeaseListeners};
use super::machine::Machine;
use super::paths::HeartbeatPaths;
use super::progress::ProgressBoard;
use super::quorum_lease::{VoterConfigId, VoterRecord};
use super::tcp_probe;
use super::types::{Effect, Event, LeaseSnapshot, QuorumHeartbeat};
use crate::clock::Mono;
use crate::counts;
use crate::process::describe_bind_error;
use crate::terms::{NodeId, Term};

/// How long connections made with the previous certificate are used alongside the new ones.
pub const OVERLAP_MS: u64 = 2_000;
/// Retry interval after a failed voter record write.
const PERSIST_RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Capacity of the event queue. The daemon waits when it is full.
const EVENT_QUEUE_CAPACITY: usize = 256;

/// TLS configuration and peer authentication.
#[derive(Clone)]
pub struct Tls {
    /// Returns the current configuration for incoming connections.
    pub server: Arc<dyn Fn() -> Arc<rustls::ServerConfig> + Send + Sync>,
    /// Returns the current configuration for outgoing connections.
    pub client: Arc<dyn Fn() -> Arc<rustls::ClientConfig> + Send + Sync>,
    /// The server name in peers' certificates.
    pub server_name: ServerName<'static>,
    /// Maps a verified certificate to its node. Returns `None` if the node has a newer certificate.
    pub peer_of: Arc<dyn Fn(&[u8]) -> Option<NodeId> + Send + Sync>,
    /// Returns a counter that changes whenever the result of `peer_of` may change.
    pub revision: Arc<dyn Fn() -> u64 + Send + Sync>,
    /// Returns a counter that changes when this node gets a new certificate and must reconnect.
    pub round: Arc<dyn Fn() -> u64 + Send + Sync>,
}

/// Sets and reads the field `raft_term` of the messages.
pub struct RaftTerms {
    /// Returns it for a message to this node.
    pub outgoing: Box<dyn Fn(NodeId, Mono) -> Option<Term> + Send>,
    /// Takes it from a message of this node.
    pub incoming: Box<dyn Fn(NodeId, Option<Term>, Mono) + Send>,
}

/// For how long queued events may postpone the next snapshot.
const MAX_SNAPSHOT_AGE_MS: u64 = 10;

/// Startup settings of the thread.
pub struct Settings {
    /// This node.
    pub node: NodeId,
    /// The incarnation, chosen at random by the daemon.
    pub incarnation: u64,
    /// The store for the voter's persistent state.
    pub notebook: VoterRecordStore,
    /// The timing profile.
    pub timing: Timing,
    /// The current listen addresses.
    pub listen: watch::Receiver<Vec<SocketAddr>>,
    /// The TLS configuration.
    pub tls: Tls,
    /// The newest term seen by the Raft log store. It is raised before this node sends a vote.
    pub highest_term: Arc<AtomicU64>,
    /// Term and index of the newest voter configuration in the Raft log. It is updated before the
    /// entry is acknowledged.
    pub newest_voters: Arc<Mutex<(u64, u64)>>,
    /// Raft's heartbeats, which the lease messages carry.
    pub raft_terms: RaftTerms,
}

/// The daemon's handle to the thread.
#[derive(Clone)]
pub struct Handle {
    events: mpsc::Sender<Event>,
    /// The lease protocol addresses of each node.
    addresses: Arc<Mutex<BTreeMap<NodeId, Vec<SocketAddr>>>>,
    view: watch::Receiver<LeaseSnapshot>,
    on_renewal: Arc<OnceLock<RenewalCallback>>,
    progress: ProgressBoard,
    adopted: mpsc::Sender<std::net::TcpStream>,
}

/// Called on the lease thread with each snapshot that extends the lease. It must not block.
type RenewalCallback = Box<dyn Fn(&LeaseSnapshot) + Send + Sync>;

impl Handle {
    /// Sends an event to the thread, waiting while its queue is full.
    pub async fn send(&self, event: Event) {
        // If the thread has exited, the daemon is shutting down too.
        let _ = self.events.send(event).await;
    }

    /// Updates the addresses of the nodes.
    pub fn set_addresses(&self, addresses: BTreeMap<NodeId, Vec<SocketAddr>>) {
        *self.addresses.lock().expect("no panic while held") = addresses;
    }

    /// Registers a callback for each renewal. It runs on the lease thread, however busy the rest of
    /// the daemon is.
    #[doc(hidden)]
    pub fn on_renewal(&self, call: impl Fn(&LeaseSnapshot) + Send + Sync + 'static) {
        let _ = self.on_renewal.set(Box::new(call));
    }

    /// Serves a heartbeat connection that has arrived on the RPC port.
    #[doc(hidden)]
    pub fn adopt(&self, stream: std::net::TcpStream) {
        // If the queue is full, the peer connects again.
        let _ = self.adopted.try_send(stream);
    }

    /// Returns the progress reports that heartbeats carry.
    pub(crate) fn progress(&self) -> &ProgressBoard {
        &self.progress
    }

    /// Returns the latest snapshot of the lease and peer state.
    pub fn snapshot(&self) -> LeaseSnapshot {
        self.view.borrow().clone()
    }
}

/// Whether a voter has found that another machine ran as this node before this boot of it did.
pub fn is_duplicate(presence: &Handle, boot: u64) -> bool {
    presence.progress.is_duplicate(boot)
}

/// Starts the thread. Its effects arrive on the returned channel.
///
/// # Errors
/// Fails if it cannot listen on any of the addresses. The error lists them.
pub fn spawn(settings: Settings) -> std::io::Result<(Handle, mpsc::UnboundedReceiver<Effect>)> {
    let mut opened = Vec::new();
    let mut failed = Vec::new();
    for address in settings.listen.borrow().iter() {
        match links::listen(*address) {
            Ok(listener) => opened.push((*address, listener)),
            Err(e) => failed.push(describe_bind_error(*address, &e)),
        }
    }
    if opened.is_empty() {
        let why = format!(
            "failed to listen for lease connections: {}; if the address has changed, run \
             `systole set-address`",
            failed.join("; ")
        );
        return Err(std::io::Error::other(why));
    }
    let (events, events_in) = mpsc::channel(EVENT_QUEUE_CAPACITY);
    let (effects, effects_out) = mpsc::unbounded_channel();
    let (snapshot_out, view) = watch::channel(LeaseSnapshot::default());
    let (adopted, adopted_in) = mpsc::channel(EVENT_QUEUE_CAPACITY);
    let handle = Handle {
        adopted,
        events: events.clone(),
        addresses: Arc::default(),
        view,
        on_renewal: Arc::default(),
        progress: ProgressBoard::default(),
    };
    let progress = handle.progress.clone();
    let addresses = Arc::clone(&handle.addresses);
    let snapshot_out = (snapshot_out, Arc::clone(&handle.on_renewal));
    std::thread::Builder::new()
        .name("presence".into())
        .spawn(move || {
            // The lease must be renewed even under high load.
            if let Err(e) = crate::process::set_realtime_priority() {
                tracing::warn!(
                    error = %e,
                    "failed to enable real-time scheduling for the lease thread, so high load can \
                     delay heartbeats: {e}; run `crm doctor`"
                );
            }
            let runtime = match tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build_local(tokio::runtime::LocalOptions::default())
            {
                Ok(runtime) => runtime,
                Err(e) => {
                    tracing::error!(
                        error = %e,
                        "failed to start the lease thread's runtime, so this node cannot hold a \
                         lease: {e}"
                    );
                    return;
                }
            };
            // Waking the future of `block_on` costs two system calls, and waking a task none.
            let task = runtime.spawn_local(async move {
                let listeners = LeaseListeners::new(settings.tls.clone(), events.clone(), opened);
                tokio::task::spawn_local(listeners.maintain(settings.listen.clone()));
                let adopting = links::adopt(adopted_in, settings.tls.clone(), events.clone());
                tokio::task::spawn_local(adopting);
                run(
                    settings,
                    events_in,
                    events,
                    effects,
                    snapshot_out,
                    addresses,
                    progress,
                )
                .await;
            });
            drop(runtime.block_on(task));
        })?;
    Ok((handle, effects_out))
}

async fn run(
    settings: Settings,
    mut events_in: mpsc::Receiver<Event>,
    events: mpsc::Sender<Event>,
    effects_out: mpsc::UnboundedSender<Effect>,
    (view, on_renewal): (watch::Sender<LeaseSnapshot>, Arc<OnceLock<RenewalCallback>>),
    addresses: Arc<Mutex<BTreeMap<NodeId, Vec<SocketAddr>>>>,
    progress: ProgressBoard,
) {
    progress.attach_to_thread();
    let machine = Machine::new(settings.node, settings.incarnation, settings.timing);
    let mut machine = machine.with_voter_record(settings.notebook.read());
    let mut paths = HeartbeatPaths::new(settings.tls.clone(), settings.timing, events.clone());
    let mut effects = Vec::new();
    let (mut seen_term, mut published_at) = (0, Mono(0));
    let mut seen_voter_config = VoterConfigId::default();
    let addresses_of = |node: NodeId| {
        let addresses = addresses.lock().expect("no panic while held");
        addresses.get(&node).cloned().unwrap_or_default()
    };
    let mut probes: BTreeMap<NodeId, tokio::task::JoinHandle<()>> = BTreeMap::new();
    let mut boots: BTreeMap<NodeId, Boots> = BTreeMap::new();
    loop {
        let now = Mono::now();
        let mut event = tokio::select! {
            biased;
            event = events_in.recv() => match event {
                Some(event) => event,
                None => return,
            },
            () = tokio::time::sleep(machine.wake_at(now).wait_from(now)) => Event::Tick,
        };
        let now = Mono::now();
        if let Event::Heartbeat(heartbeat) = &event
            && !admit_boot(
                boots.entry(heartbeat.node).or_default(),
                heartbeat,
                now,
                &settings.timing,
            )
        {
            event = Event::Tick;
        }
        let term = settings.highest_term.load(Ordering::Acquire);
        if term > seen_term {
            seen_term = term;
            machine.step(now, Event::TermSeen(Term(term)), &mut effects);
        }
        let (term, index) = *settings.newest_voters.lock().expect("no panic while held");
        let voter_config = VoterConfigId { term, index };
        if voter_config != seen_voter_config {
            seen_voter_config = voter_config;
            machine.step(now, Event::VoterConfigLogged(voter_config), &mut effects);
        }
        match &event {
            Event::Heartbeat(it) => (settings.raft_terms.incoming)(it.node, it.raft_term, now),
            Event::Response { from, answer } => {
                (settings.raft_terms.incoming)(*from, answer.raft_term, now);
                paths.record_response(*from, answer.number);
            }
            _ => {}
        }
        if let Event::ConnectionClosed(node) = event
            && probes.get(&node).is_none_or(|task| task.is_finished())
        {
            let probe =
                tcp_probe::probe_node(node, addresses_of(node), settings.timing, events.clone());
            probes.insert(node, tokio::task::spawn_local(probe));
        }
        machine.set_excluded(progress.excluded());
        machine.set_address_lease(progress.has_address_lease());
        machine.step(now, event, &mut effects);
        let mut for_daemon = Vec::new();
        for effect in effects.drain(..) {
            match effect {
                Effect::SendHeartbeat(to, mut heartbeat) => {
                    heartbeat.raft_term = (settings.raft_terms.outgoing)(to, now);
                    paths.send_heartbeat(
                        now,
                        to,
                        addresses_of(to),
                        &LeaseRequest(heartbeat, progress.own()),
                    );
                }
                Effect::SendResponse(to, mut response) => {
                    response.raft_term = (settings.raft_terms.outgoing)(to, now);
                    links::send_response(to, &LeaseResponse::VoterResponse(response))
                }
                Effect::PersistRecord(record) => {
                    let writing =
                        persist_voter_record(settings.notebook.clone(), record, events.clone());
                    tokio::task::spawn_local(writing);
                }
                other => for_daemon.push(other),
            }
        }
        // A snapshot covers all members, so queued heartbeats share one.
        if for_daemon.is_empty()
            && !events_in.is_empty()
            && now.since(published_at) < MAX_SNAPSHOT_AGE_MS
        {
            continue;
        }
        published_at = now;
        let snapshot = machine.snapshot(now);
        record_lease_metrics(&view.borrow(), &snapshot, now);
        let is_renewed = snapshot.held && snapshot.improves_on(&view.borrow());
        if let Some(call) = on_renewal.get().filter(|_| is_renewed) {
            call(&snapshot);
        }
        // The daemon reads the snapshot when it handles an effect.
        view.send_replace(snapshot);
        for effect in for_daemon {
            let _ = effects_out.send(effect);
        }
    }
}

/// Returns whether the state machine may see a heartbeat, and tells a duplicate that it is one.
fn admit_boot(boots: &mut Boots, heartbeat: &QuorumHeartbeat, at: Mono, timing: &Timing) -> bool {
    let (node, boot, number) = (
        heartbeat.node,
        heartbeat.word.startup.boot,
        heartbeat.number,
    );
    // Releases below cluster level 3 send no boot id. They would run resources without recording
    // that, until their log reaches the entry that stops them.
    if boot == 0 && heartbeat.word.loss_ms == 0 {
        return false;
    }
    let was_known = boots.is_duplicate(boot);
    let admission = boots.admit(Heartbeat { boot, number, at }, timing);
    if admission == Admission::Duplicate {
        if !was_known {
            tracing::error!(
                peer = %node,
                "two machines run as node {node}; the one that started later is refused: shut it down"
            );
        }
        links::send_response(node, &LeaseResponse::Duplicate(boot));
    }
    admission == Admission::Accept
}

/// Updates the metrics for lease losses and for the margin left at each renewal.
fn record_lease_metrics(before: &LeaseSnapshot, after: &LeaseSnapshot, now: Mono) {
    if before.held && !after.held {
        counts::LEASE_LOSSES.add();
    } else if before.held && after.until > before.until {
        let lease_ms = after.until.since(after.heard).max(1);
        let left = before.until.since(now) as f64 / lease_ms as f64;
        counts::LEASE_MARGIN.add(left.min(1.0));
    }
}

/// Writes a voter record and retries until the write succeeds, because the disk may be full or
/// stalled. Leases continue to be renewed in the meantime.
async fn persist_voter_record(
    store: VoterRecordStore,
    record: VoterRecord,
    events: mpsc::Sender<Event>,
) {
    let mut has_logged = false;
    loop {
        let store = store.clone();
        match tokio::task::spawn_blocking(move || store.write(record)).await {
            Ok(Ok(())) => break,
            Ok(Err(e)) if !has_logged => {
                tracing::warn!(
                    error = %e,
                    "failed to save this voter's maximum lease length: {e}; retrying"
                );
                has_logged = true;
            }
            _ => {}
        }
        tokio::time::sleep(PERSIST_RETRY_INTERVAL).await;
    }
    let _ = events.send(Event::RecordPersisted).await;
}
