//! One daemon's production Raft code, on a tokio runtime of its own whose clock is paused.
//!
//! The runtime runs only when the simulation calls [`Replica::run`], and only until it is idle. A
//! paused daemon is a runtime that is not run, and a killed daemon is one that is dropped.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::FutureExt as _;
use tokio::runtime::Runtime;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::AbortHandle;
use uuid::Uuid;

use super::world::DaemonEvent;
use crate::clock::{self, Mono};
use crate::raft::simulated::{self, Disk, StoreWriter};
use crate::raft::{
    ChangeStream, Config, Error, Member, Raft, Transport, TransportError, TwoNodeRequest,
};
use crate::terms::NodeId;

/// A node's monotonic time and Unix time in seconds.
pub(super) type Clock = (Mono, i64);

/// Identifies a Raft request: the sender's daemon, and a sequence number.
pub(super) type RequestId = (Uuid, u64);

/// A request without a response fails after this time, as when its connection times out.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Something that a task on the runtime passes to the simulation.
pub(super) enum Output {
    Request(NodeId, RequestId, Vec<u8>),
    Response(NodeId, RequestId, Vec<u8>),
    Event(Box<DaemonEvent>),
}

/// The connection between the tasks on the runtime and the simulation.
#[derive(Clone)]
pub(super) struct Mailbox(Arc<Mutex<MailboxState>>);

struct MailboxState {
    outputs: Vec<Output>,
    last_request: RequestId,
    waiting: BTreeMap<RequestId, (NodeId, oneshot::Sender<Result<Vec<u8>, TransportError>>)>,
}

impl Mailbox {
    fn state(&self) -> MutexGuard<'_, MailboxState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Delivers an event to the daemon.
    pub(super) fn post(&self, event: DaemonEvent) {
        self.state().outputs.push(Output::Event(Box::new(event)));
    }
}

#[async_trait::async_trait]
impl Transport for Mailbox {
    async fn raft(&self, to: NodeId, message: Vec<u8>) -> Result<Vec<u8>, TransportError> {
        let (sender, response) = oneshot::channel();
        {
            let state = &mut *self.state();
            state.last_request.1 += 1;
            let id = state.last_request;
            state.waiting.retain(|_, (_, it)| !it.is_closed());
            state.waiting.insert(id, (to, sender));
            state.outputs.push(Output::Request(to, id, message));
        }
        match tokio::time::timeout(REQUEST_TIMEOUT, response).await {
            Ok(Ok(result)) => result,
            _ => Err(TransportError::Lost {
                to,
                why: "no response".into(),
            }),
        }
    }

    fn members(&self, _: &BTreeMap<NodeId, Member>) {}
}

/// A paused single-threaded runtime.
struct PausedRuntime {
    runtime: Runtime,
    idle: Arc<Notify>,
    /// The time up to which the runtime's clock has been advanced.
    mono: Mono,
}

impl PausedRuntime {
    fn new(mono: Mono) -> Self {
        let idle = Arc::new(Notify::new());
        let on_idle = Arc::clone(&idle);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .on_thread_park(move || on_idle.notify_waiters())
            .build()
            .expect("a runtime without I/O needs no system resources");
        Self {
            runtime,
            idle,
            mono,
        }
    }

    /// Advances the clock to `mono`, and runs all tasks until none can continue.
    fn run_until_idle(&mut self, mono: Mono) {
        let passed = mono.wait_from(std::mem::replace(&mut self.mono, mono));
        self.runtime.block_on(async {
            if !passed.is_zero() {
                tokio::time::advance(passed).await;
            }
            // A deferred wake-up of a finished task schedules nothing, so the runtime must never be
            // left to park on one: it would hang, or advance its clock.
            self.idle.notified().await;
            while simulated::wake_deferred() {
                self.idle.notified().await;
            }
        });
    }
}

/// A running Raft node.
pub(super) struct Replica {
    pub(super) raft: Raft,
    pub(super) mailbox: Mailbox,
    changes: ChangeStream,
    two_node_requests: Option<mpsc::UnboundedReceiver<TwoNodeRequest>>,
    writer: StoreWriter,
    runtime: PausedRuntime,
}

impl Replica {
    /// Starts Raft on this disk. The disk writes of the startup take no time.
    pub(super) fn start(
        config: Config,
        disk: &Disk,
        client: Uuid,
        (mono, wall_s): Clock,
    ) -> Result<Self, Error> {
        let (store, mut writer) = disk.open()?;
        let mailbox = Mailbox(Arc::new(Mutex::new(MailboxState {
            outputs: Vec::new(),
            last_request: (client, 0),
            waiting: BTreeMap::new(),
        })));
        let mut runtime = PausedRuntime::new(mono);
        let start = simulated::start(config, Arc::new(mailbox.clone()), store, client);
        let mut started = runtime.runtime.spawn(simulated::in_order(async {
            let raft = start.await?;
            let changes = raft.subscribe();
            Ok::<_, Error>((raft, changes))
        }));
        clock::simulated(mono, wall_s, || {
            runtime.run_until_idle(mono);
            while writer.begin_commit() {
                writer.finish_commit();
                runtime.run_until_idle(mono);
            }
        });
        let Some(Ok(started)) = (&mut started).now_or_never() else {
            return Err(Error::Stopped("its startup hangs or has panicked".into()));
        };
        let (raft, changes) = started?;
        let replica = Self {
            two_node_requests: raft.take_two_node_requests(),
            raft,
            mailbox,
            changes,
            writer,
            runtime,
        };
        replica.spawn(|raft| async move { Some(DaemonEvent::RaftStopped(raft.stopped().await)) });
        Ok(replica)
    }

    /// Runs Raft until it is idle. Returns its outputs, and whether it began a disk commit.
    pub(super) fn run(&mut self, (mono, wall_s): Clock) -> (Vec<Output>, bool) {
        let is_committing = clock::simulated(mono, wall_s, || {
            self.runtime.run_until_idle(mono);
            self.writer.begin_commit()
        });
        let outputs = std::mem::take(&mut self.mailbox.state().outputs);
        (outputs, is_committing)
    }

    /// Completes the disk commit in flight.
    pub(super) fn finish_commit(&mut self, (mono, wall_s): Clock) {
        clock::simulated(mono, wall_s, || self.writer.finish_commit());
    }

    /// Starts a task. The event that it returns is delivered to the daemon.
    pub(super) fn spawn<F>(&self, task: impl FnOnce(Raft) -> F) -> AbortHandle
    where
        F: Future<Output = Option<DaemonEvent>> + Send + 'static,
    {
        let (task, mailbox) = (task(self.raft.clone()), self.mailbox.clone());
        let task = simulated::in_order(async move {
            if let Some(event) = task.await {
                mailbox.post(event);
            }
        });
        self.runtime.runtime.spawn(task).abort_handle()
    }

    /// Handles a peer's request.
    pub(super) fn on_request(&self, from: NodeId, id: RequestId, request: Vec<u8>) {
        let mailbox = self.mailbox.clone();
        self.spawn(|raft| async move {
            let response = simulated::receive(&raft, from, &request).await;
            let response = Output::Response(from, id, response);
            mailbox.state().outputs.push(response);
            None
        });
    }

    /// Completes a request. `None` means that the peer refused the connection.
    pub(super) fn on_response(&self, id: RequestId, response: Option<Vec<u8>>) {
        let Some((to, sender)) = self.mailbox.state().waiting.remove(&id) else {
            return;
        };
        // Another copy of the request may have been delivered, but no caller in the daemon relies
        // on the difference between the two transport errors for safety.
        let refused = || TransportError::Unreachable {
            to,
            why: "connection refused".into(),
        };
        let _ = sender.send(response.ok_or_else(refused));
    }

    /// Fails the requests to a peer whose daemon has exited.
    pub(super) fn on_disconnected(&self, peer: NodeId) {
        self.mailbox.state().waiting.retain(|_, it| it.0 != peer);
    }

    /// Returns the next applied change, or the number of missed changes.
    pub(super) fn next_change(&mut self) -> Option<Result<Arc<crate::raft::Change>, u64>> {
        self.changes.next().now_or_never()?.transpose()
    }

    pub(super) fn next_two_node_request(&mut self) -> Option<TwoNodeRequest> {
        self.two_node_requests.as_mut()?.try_recv().ok()
    }

    pub(super) fn highest_term(&self) -> u64 {
        self.raft.highest_term().load(Ordering::SeqCst)
    }

    /// Returns the term and index of the newest membership entry in the log.
    pub(super) fn newest_voters(&self) -> (u64, u64) {
        let position = self.raft.newest_voters();
        *position.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
