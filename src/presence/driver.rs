//! The thread of presence: its connections (`links.rs`), and a clock. It shares nothing with the rest of the daemon but
//! channels, so that a busy daemon does not lose its lease.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use rustls::pki_types::ServerName;
use tokio::sync::{mpsc, watch};

use super::codec::{Answered, Asked};
use super::lease_store::Notebook;
use super::links::{self, Entrances};
use super::machine::Machine;
use super::paths::Paths;
use super::quorum_lease::{Note, Roll};
use super::tcp_probe;
use super::timing::Timing;
use super::types::{Effect, Event, View};
use crate::clock::Mono;
use crate::counts;
use crate::process::cannot_listen;
use crate::terms::{NodeId, Term};

/// Connections made with a former certificate are used for so long beside the new ones.
pub const OVERLAP_MS: u64 = 2_000;
/// After a note that could not be written.
const NOTE_AGAIN: Duration = Duration::from_secs(1);
/// Events waiting for the thread; the daemon waits when it is full.
const QUEUE: usize = 256;

/// Who may speak with whom, and how.
#[derive(Clone)]
pub struct Tls {
    /// For connections that come in, as it is at the moment.
    pub server: Arc<dyn Fn() -> Arc<rustls::ServerConfig> + Send + Sync>,
    /// For connections to those that are asked, likewise.
    pub client: Arc<dyn Fn() -> Arc<rustls::ClientConfig> + Send + Sync>,
    /// The name which peers' certificates carry.
    pub server_name: ServerName<'static>,
    /// The node that a verified certificate belongs to; none when that has a newer one.
    pub peer_of: Arc<dyn Fn(&[u8]) -> Option<NodeId> + Send + Sync>,
    /// Changes when `peer_of` may say something else.
    pub revision: Arc<dyn Fn() -> u64 + Send + Sync>,
    /// Changes when this node has another certificate, and its connections are to be made anew.
    pub round: Arc<dyn Fn() -> u64 + Send + Sync>,
}

/// What the thread needs to know at start.
pub struct Settings {
    /// This node.
    pub node: NodeId,
    /// Drawn at random by the daemon.
    pub incarnation: u64,
    /// What this voter keeps on disk.
    pub notebook: Notebook,
    /// How long is long.
    pub timing: Timing,
    /// Where to listen at present.
    pub listen: watch::Receiver<Vec<SocketAddr>>,
    /// Encryption.
    pub tls: Tls,
    /// The newest term seen by raft's log store; raised before a vote leaves this node.
    pub highest_term: Arc<AtomicU64>,
    /// Where the newest list of voters stands in raft's log (term and index); changed before its entry is acknowledged.
    pub newest_voters: Arc<Mutex<(u64, u64)>>,
}

/// The daemon's end of the thread.
#[derive(Clone)]
pub struct Handle {
    events: mpsc::Sender<Event>,
    /// Where each node listens for presence.
    addresses: Arc<Mutex<BTreeMap<NodeId, Vec<SocketAddr>>>>,
    view: watch::Receiver<View>,
    on_renewal: Arc<OnceLock<OnRenewal>>,
}

/// Called on the presence thread with each view that extends the lease. It must not block.
type OnRenewal = Box<dyn Fn(&View) + Send + Sync>;

impl Handle {
    /// Tells the thread what happened. Waits while its queue is full.
    pub async fn tell(&self, event: Event) {
        // A thread that is gone means that the daemon is going, too.
        let _ = self.events.send(event).await;
    }

    /// Says where the nodes listen from now on.
    pub fn set_addresses(&self, addresses: BTreeMap<NodeId, Vec<SocketAddr>>) {
        *self.addresses.lock().expect("no panic while held") = addresses;
    }

    /// Has each renewal passed on from the presence thread itself, however busy the rest of the daemon is.
    pub(crate) fn on_renewal(&self, call: impl Fn(&View) + Send + Sync + 'static) {
        let _ = self.on_renewal.set(Box::new(call));
    }

    /// The newest picture.
    pub fn view(&self) -> View {
        self.view.borrow().clone()
    }
}

/// Starts the thread. Its judgements arrive on the returned channel.
///
/// # Errors
/// Fails when none of the addresses can be listened on, naming them.
pub fn spawn(settings: Settings) -> std::io::Result<(Handle, mpsc::UnboundedReceiver<Effect>)> {
    let mut opened = Vec::new();
    let mut failed = Vec::new();
    for address in settings.listen.borrow().iter() {
        match links::listen(*address) {
            Ok(listener) => opened.push((*address, listener)),
            Err(e) => failed.push(cannot_listen(*address, &e)),
        }
    }
    if opened.is_empty() {
        let why = format!("failed to listen for leases: {}", failed.join("; "));
        return Err(std::io::Error::other(why));
    }
    let (events, events_in) = mpsc::channel(QUEUE);
    let (effects, effects_out) = mpsc::unbounded_channel();
    let (view_in, view) = watch::channel(View::default());
    let handle = Handle {
        events: events.clone(),
        addresses: Arc::default(),
        view,
        on_renewal: Arc::default(),
    };
    let addresses = Arc::clone(&handle.addresses);
    let view_in = (view_in, Arc::clone(&handle.on_renewal));
    std::thread::Builder::new()
        .name("presence".into())
        .spawn(move || {
            // The lease must be renewed on a loaded machine, too.
            if let Err(e) = crate::process::favour_this_thread() {
                tracing::debug!("presence runs without realtime scheduling: {e}");
            }
            let runtime = match tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
            {
                Ok(runtime) => runtime,
                Err(e) => {
                    tracing::error!("presence has no runtime, so this node holds no lease: {e}");
                    return;
                }
            };
            let local = tokio::task::LocalSet::new();
            local.block_on(&runtime, async move {
                let entrances = Entrances::new(settings.tls.clone(), events.clone(), opened);
                tokio::task::spawn_local(entrances.keep(settings.listen.clone()));
                run(settings, events_in, events, effects, view_in, addresses).await;
            });
        })?;
    Ok((handle, effects_out))
}

async fn run(
    settings: Settings,
    mut events_in: mpsc::Receiver<Event>,
    events: mpsc::Sender<Event>,
    effects_out: mpsc::UnboundedSender<Effect>,
    (view, on_renewal): (watch::Sender<View>, Arc<OnceLock<OnRenewal>>),
    addresses: Arc<Mutex<BTreeMap<NodeId, Vec<SocketAddr>>>>,
) {
    let machine = Machine::new(settings.node, settings.incarnation, settings.timing);
    let mut machine = machine.with_note(settings.notebook.read());
    let mut paths = Paths::new(settings.tls.clone(), settings.timing, events.clone());
    let mut effects = Vec::new();
    let mut seen_term = 0;
    let mut seen_roll = Roll::default();
    let known = |node: NodeId| {
        let addresses = addresses.lock().expect("no panic while held");
        addresses.get(&node).cloned().unwrap_or_default()
    };
    let mut knocking: BTreeMap<NodeId, tokio::task::JoinHandle<()>> = BTreeMap::new();
    loop {
        let now = Mono::now();
        let event = tokio::select! {
            biased;
            event = events_in.recv() => match event {
                Some(event) => event,
                None => return,
            },
            () = tokio::time::sleep(machine.wake_at(now).wait_from(now)) => Event::Tick,
        };
        let now = Mono::now();
        let term = settings.highest_term.load(Ordering::Acquire);
        if term > seen_term {
            seen_term = term;
            machine.step(now, Event::TermSeen(Term(term)), &mut effects);
        }
        let (term, index) = *settings.newest_voters.lock().expect("no panic while held");
        let roll = Roll { term, index };
        if roll != seen_roll {
            seen_roll = roll;
            machine.step(now, Event::RollSeen(roll), &mut effects);
        }
        if let Event::Grant { from, .. } | Event::Answer { from, .. } = event {
            paths.answered(from);
        }
        if let Event::HungUp(node) = event
            && knocking.get(&node).is_none_or(|task| task.is_finished())
        {
            let asking = tcp_probe::watch(node, known(node), settings.timing, events.clone());
            knocking.insert(node, tokio::task::spawn_local(asking));
        }
        machine.step(now, event, &mut effects);
        for effect in effects.drain(..) {
            match effect {
                Effect::Ask(to, renewal) => {
                    paths.ask(now, to, known(to), &Asked::Renewal(renewal));
                }
                Effect::Question(to, question) => {
                    paths.ask(now, to, known(to), &Asked::Question(question));
                }
                Effect::Answer(to, grant) => links::answer(to, &Answered::Grant(grant)),
                Effect::Reply(to, answer) => links::answer(to, &Answered::Answer(answer)),
                Effect::Note(note) => {
                    let writing = note_down(settings.notebook.clone(), note, events.clone());
                    tokio::task::spawn_local(writing);
                }
                other => {
                    let _ = effects_out.send(other);
                }
            }
        }
        let seen = machine.view(now);
        count(&view.borrow(), &seen, now);
        let is_renewed = seen.held && seen.heard > view.borrow().heard;
        if let Some(call) = on_renewal.get().filter(|_| is_renewed) {
            call(&seen);
        }
        view.send_replace(seen);
    }
}

/// How close it was, whenever the lease was renewed, and whether it ran out.
fn count(before: &View, after: &View, now: Mono) {
    if before.held && !after.held {
        counts::LEASE_LOSSES.add();
    } else if before.held && after.until > before.until {
        let lease_ms = after.until.since(after.heard).max(1);
        let left = before.until.since(now) as f64 / lease_ms as f64;
        counts::LEASE_MARGIN.add(left.min(1.0));
    }
}

/// Writes until it is written: a disk may be full, or stand still. Leases go on meanwhile.
async fn note_down(notebook: Notebook, note: Note, events: mpsc::Sender<Event>) {
    let mut told = false;
    loop {
        let notebook = notebook.clone();
        match tokio::task::spawn_blocking(move || notebook.write(note)).await {
            Ok(Ok(())) => break,
            Ok(Err(e)) if !told => {
                tracing::warn!(
                    "failed to note for how long this node promises leases: {e}; it tries again"
                );
                told = true;
            }
            _ => {}
        }
        tokio::time::sleep(NOTE_AGAIN).await;
    }
    let _ = events.send(Event::Noted).await;
}
