//! The daemon's handle to Raft: writes, reads, subscriptions, membership changes and leadership
//! transfer.

use std::collections::BTreeMap;
use std::future::Future;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use openraft::raft::AppendEntriesResponse;
use openraft::{EmptyNode, SnapshotPolicy};
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tokio::time::{Instant, timeout_at};
use uuid::Uuid;

use super::acks::Acks;
use super::batcher::{self, QueuedWrite, SubmitResult};
use super::instance::InstanceSlot;
use super::level_upgrade;
use super::log::Log;
use super::machine::Machine;
use super::network::{
    ConnectionFactory, Message, Reply, check_contiguous, decode, encode, is_keepalive,
    repeat_until_answered, send_request,
};
use super::override_marker::Override;
use super::piggyback::Piggyback;
use super::state::State;
use super::store::{Contents, Identity, Store};
use super::two_node_driver::TwoNode;
use super::type_config::RaftInstance;
use super::types::{
    Change, ClientWrite, ClusterChange, Error, Leadership, Level, Timing, Transport,
    TransportError, WriteResponse,
};
use super::wake_order::spawn_in_order;
use crate::cib::Command;
use crate::clock::Mono;
use crate::terms::{NodeId, NodeName, Term};

/// Maximum size of a single write, in bytes of JSON with embedded XML.
const MAX_WRITE_BYTES: usize = 32 << 20;
/// Maximum overhead that another node adds when it forwards a write.
const FORWARD_OVERHEAD_BYTES: usize = 1 << 10;
/// Capacity of the queue of writes for the leader's next entry. Writers block when it is full.
const WRITE_QUEUE_CAPACITY: usize = 1024;
/// Time without a response after which a request to the leader is repeated.
const LEADER_RESEND_DELAY: Duration = Duration::from_secs(2);
/// Upper limit of that time on a slow cluster.
const MAX_RESEND_DELAY_MS: u64 = 10_000;
/// Lowest assumed network throughput; extends the timeout for large writes.
const MIN_BYTES_PER_MS: u64 = 1000;
/// How long a leader waits for another node to take over during a leadership transfer. If none
/// does, the leader resumes heartbeats.
pub(super) const TRANSFER_TIMEOUT_MS: u64 = 3000;
/// Timeout for sending and installing a snapshot.
const INSTALL_SNAPSHOT_TIMEOUT_MS: u64 = 60_000;
/// Number of entries that stay in the log although a snapshot covers them. They let a briefly
/// absent follower catch up from the log.
const RETAINED_LOG_ENTRIES: u64 = 500;

/// Startup configuration of Raft.
#[derive(Debug, Clone)]
pub struct Config {
    /// The node's data directory.
    pub dir: PathBuf,
    /// The identity that the data directory must have.
    pub identity: Identity,
    /// The cluster name, used at bootstrap.
    pub cluster_name: String,
    /// This node's name, used at bootstrap.
    pub name: NodeName,
    /// This node's listen addresses, used at bootstrap.
    pub addresses: Vec<std::net::SocketAddr>,
    /// SHA-256 of this node's public key, used at bootstrap.
    pub key: String,
    /// Timeouts and intervals.
    pub timing: Timing,
    /// Number of entries between snapshots.
    pub snapshot_every: u64,
}

/// Handle to the local Raft node. Clones share all state.
#[derive(Clone)]
pub struct Raft {
    pub(super) inner: Arc<Inner>,
}

pub(super) struct Inner {
    pub(super) me: NodeId,
    pub(super) config: Config,
    pub(super) instances: InstanceSlot,
    pub(super) two_node: TwoNode,
    pub(super) quorum_override: Mutex<Override>,
    /// The underlying transport. Unlike `transport`, it also works while two-node mode blocks Raft
    /// traffic.
    pub(super) ungated_transport: Arc<dyn Transport>,
    pub(super) connections: ConnectionFactory,
    pub(super) log: Log,
    pub(super) machine: Machine,
    pub(super) state: watch::Receiver<Arc<State>>,
    pub(super) store: Store,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) leadership: watch::Sender<Leadership>,
    pub(super) client: Uuid,
    pub(super) seq: AtomicU64,
    pub(super) batch: mpsc::Sender<QueuedWrite>,
    /// The node to which this node last granted a vote or pre-vote (possibly itself), and when.
    pub(super) last_vote_grant: Mutex<Option<(NodeId, Mono)>>,
    pub(super) acks: Acks,
    /// How long the last write that this node forwarded to the leader took.
    forward_ms: AtomicU64,
    /// During a leadership transfer, the [`Mono`] time until which this node neither leads nor
    /// campaigns.
    pub(super) resigned_until: AtomicU64,
    pub(super) lease_contact: super::learner_pacing::LeaseContact,
    pub(super) stop: watch::Sender<bool>,
    /// Why this node has stopped Raft: its log contradicts the leader's, or a peer is too old.
    pub(super) stop_reason: OnceLock<String>,
    /// The term and leader that a peer last reported while the store was stalled.
    pub(super) reported_leader: Mutex<Option<(Term, NodeId)>>,
    /// Whether a rejected snapshot has already been logged.
    snapshot_rejection_logged: AtomicBool,
}

impl Raft {
    /// Opens and verifies the data directory, then starts Raft.
    ///
    /// # Errors
    /// Names the file that is corrupt or belongs to another node.
    pub async fn start(config: Config, transport: Arc<dyn Transport>) -> Result<Self, Error> {
        let identity = config.identity;
        super::divergence::check_marker(&config)?;
        let dir = config.dir.clone();
        let opened =
            tokio::task::spawn_blocking(move || Store::open_with_contents(&dir, Some(&identity)));
        let opened = opened.await.map_err(|e| Error::Stopped(e.to_string()))??;
        Self::start_on(config, transport, opened, Uuid::new_v4()).await
    }

    /// Starts Raft on an open store. `client` is random; it identifies this daemon's writes.
    pub(super) async fn start_on(
        config: Config,
        transport: Arc<dyn Transport>,
        (store, mut contents): (Store, Contents),
        client: Uuid,
    ) -> Result<Self, Error> {
        let identity = config.identity;
        let me = identity.node;
        // A leader that does not know its voters waits for its disk before it replicates.
        if let Some((meta, _)) = &contents.snapshot {
            let index = meta.last_membership.log_id().map_or(0, |id| id.index);
            let groups = meta.last_membership.membership().get_joint_config();
            let needs_peers = groups.iter().any(|group| group.len() > 1);
            (contents.latest_membership).get_or_insert((index, needs_peers));
        }
        let mut log = Log::new(store.clone(), &contents);
        let stored_proof = contents.peer_dead.clone();
        let machine = Machine::new(store.clone(), contents)?;
        log.downgrade_leader_vote(me).await?;

        let (two_node, effect_queue) = TwoNode::new(stored_proof, client);
        let ungated_transport = transport;
        let transport: Arc<dyn Transport> = Arc::new(two_node.gated_transport(&ungated_transport));
        let connections =
            ConnectionFactory::new(Arc::clone(&transport), log.clone(), config.timing);
        let acks = connections.acks.clone();
        let core = RaftInstance::new(
            me,
            Arc::new(openraft_config(&config)?),
            connections.clone(),
            log.clone(),
            machine.clone(),
        )
        .await
        .map_err(|e| Error::Stopped(e.to_string()))?;
        if identity.founder && !check_initialized(&core).await? {
            let voters = BTreeMap::from([(me, EmptyNode {})]);
            core.initialize(voters)
                .await
                .map_err(|e| Error::Stopped(e.to_string()))?;
        }

        let (batch, queue) = mpsc::channel(WRITE_QUEUE_CAPACITY);
        let inner = Arc::new(Inner {
            me,
            quorum_override: Mutex::new(Override::load(&config.dir)),
            config,
            instances: InstanceSlot::new(core),
            two_node,
            ungated_transport,
            connections,
            log,
            state: machine.state(),
            machine,
            store,
            transport,
            leadership: watch::Sender::new(Leadership::default()),
            client,
            seq: AtomicU64::new(0),
            batch,
            last_vote_grant: Mutex::new(None),
            acks,
            forward_ms: AtomicU64::new(0),
            resigned_until: AtomicU64::new(0),
            lease_contact: Default::default(),
            stop: watch::Sender::new(false),
            stop_reason: OnceLock::new(),
            reported_leader: Mutex::default(),
            snapshot_rejection_logged: AtomicBool::new(false),
        });
        let raft = Self { inner };
        raft.inner.update_transport_members();
        if let Err(refusal) = raft.inner.refuse_earlier_releases().await {
            raft.shutdown().await;
            return Err(refusal);
        }
        raft.inner.update_voting_status();
        let inner = || Arc::clone(&raft.inner);
        spawn_in_order(super::two_node_driver::run(inner(), effect_queue));
        let node = inner();
        spawn_in_order(async move {
            let disk = node.log.disk_progress();
            batcher::run(node.me, &node.instances, disk, queue, node.stop.subscribe()).await;
        });
        spawn_in_order(super::tasks::run(inner()));
        spawn_in_order(super::tasks::stop_on_disk_failure(inner()));
        spawn_in_order(super::tasks::log_disk_stalls(inner()));
        spawn_in_order(super::tasks::reconcile_members(inner()));
        spawn_in_order(super::compaction::run(inner()));
        spawn_in_order(inner().run_replica());
        spawn_in_order(level_upgrade::run(inner()));
        Ok(raft)
    }

    /// Returns how long disk writes have been pending without progress, in milliseconds; 0 when
    /// idle.
    pub fn disk_busy_ms(&self) -> u64 {
        // An idle node appends nothing to its log: only the store sees its test writes.
        let log_ms = self.inner.log.disk_progress().stalled_ms(Mono::now());
        log_ms.max(self.store_stalled_ms())
    }

    /// Returns how long the recent writes to the log took, in milliseconds.
    #[doc(hidden)]
    pub fn disk_sync_ms(&self) -> u64 {
        self.inner.log.disk_progress().sync_ms()
    }

    /// Returns this node's id.
    pub fn node(&self) -> NodeId {
        self.inner.me
    }

    /// Submits a write and waits until it is applied. Retries across leader changes until the
    /// deadline; the write is applied at most once.
    ///
    /// # Errors
    /// `NoLeader`: the write was definitely not applied. `Unknown`: it may have been applied.
    pub async fn write(&self, write: ClientWrite) -> Result<WriteResponse, Error> {
        let deadline = self.inner.deadline();
        self.write_until(write, deadline).await
    }

    /// Writes a CIB command with this daemon as the client.
    ///
    /// # Errors
    /// As for [`Self::write`].
    pub async fn propose(&self, command: Command) -> Result<WriteResponse, Error> {
        let (client, seq) = self.next_write();
        self.write(ClientWrite::cib(client, seq, command)).await
    }

    /// Writes a CIB command for the coordinator of `term`. The write is rejected if it arrives in a
    /// later term.
    ///
    /// # Errors
    /// As for [`Self::write`].
    pub async fn propose_in(&self, term: Term, command: Command) -> Result<WriteResponse, Error> {
        let (client, seq) = self.next_write();
        self.write(ClientWrite::cib(client, seq, command).in_term(term))
            .await
    }

    /// Writes a cluster change with this daemon as the client.
    ///
    /// # Errors
    /// As for [`Self::write`].
    pub async fn change(&self, change: ClusterChange) -> Result<WriteResponse, Error> {
        let (client, seq) = self.next_write();
        self.write(ClientWrite::cluster(client, seq, change)).await
    }

    /// Returns the client id and a new sequence number for a write by this daemon.
    pub fn next_write(&self) -> (Uuid, u64) {
        self.inner.next_write_id()
    }

    async fn write_until(
        &self,
        write: ClientWrite,
        deadline: Instant,
    ) -> Result<WriteResponse, Error> {
        let inner = &self.inner;
        let bytes = serde_json::to_vec(&write.body).map_or(usize::MAX, |json| json.len());
        if bytes > MAX_WRITE_BYTES {
            return Err(Error::TooLarge(bytes, MAX_WRITE_BYTES));
        }
        let mut leadership = inner.leadership.subscribe();
        let mut maybe_applied = false;
        let mut hint = None;
        loop {
            let leader = hint.take().or_else(|| inner.leader());
            let attempt = async {
                match leader {
                    Some(leader) if leader == inner.me => inner.submit(write.clone(), bytes).await,
                    Some(leader) => {
                        inner
                            .forward(leader, (&write, bytes), &mut maybe_applied)
                            .await
                    }
                    None => std::future::pending().await,
                }
            };
            // A leader change ends the attempt, since the old leader may never respond. A write in
            // this node's own log is not resubmitted while this node is the leader.
            leadership.borrow_and_update();
            let result = tokio::select! {
                biased;
                result = timeout_at(deadline, attempt) => result.ok(),
                () = wait_for_new_leader(&mut leadership, leader) => None,
            };
            match result {
                Some(SubmitResult::Applied(response)) => return Ok(response),
                Some(SubmitResult::NotLeader(other)) => {
                    hint = other.filter(|id| Some(*id) != leader)
                }
                Some(SubmitResult::Lost) => maybe_applied = true,
                Some(SubmitResult::Stopped(why)) if leader == Some(inner.me) => {
                    return Err(Error::Stopped(why));
                }
                Some(SubmitResult::Stopped(_)) => {}
                None => maybe_applied |= leader.is_some(),
            }
            if Instant::now() >= deadline {
                let waited = inner.config.timing.write_deadline_ms;
                return Err(if maybe_applied {
                    Error::Unknown(waited)
                } else {
                    Error::NoLeader(waited)
                });
            }
            if *inner.stop.borrow() {
                return Err(Error::Stopped("the daemon is stopping".into()));
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Linearizable read on any node: returns a state that is at least as recent as the call.
    ///
    /// # Errors
    /// `NoLeader` if no majority confirmed the read in time.
    pub async fn barrier(&self) -> Result<Arc<State>, Error> {
        let inner = &self.inner;
        let deadline = inner.deadline();
        let mut leadership = inner.leadership.subscribe();
        loop {
            let leader = inner.leader();
            let attempt = async {
                match leader {
                    Some(leader) if leader == inner.me => inner.read_index().await,
                    Some(leader) => {
                        let transport = inner.transport.as_ref();
                        let send = || send_request(transport, leader, &Message::Barrier, &[]);
                        match repeat_until_answered(LEADER_RESEND_DELAY, send).await {
                            Ok(Reply::Barrier(index)) => Some(index),
                            _ => None,
                        }
                    }
                    None => std::future::pending().await,
                }
            };
            leadership.borrow_and_update();
            let index = tokio::select! {
                biased;
                result = timeout_at(deadline, attempt) => result.ok().flatten(),
                () = wait_for_new_leader(&mut leadership, leader) => None,
            };
            if let Some(index) = index {
                let mut state = inner.state.clone();
                let applied = state.wait_for(|state| state.index >= index);
                if let Ok(Ok(state)) = timeout_at(deadline, applied).await {
                    return Ok(Arc::clone(&state));
                }
            }
            if Instant::now() >= deadline || *inner.stop.borrow() {
                return Err(Error::NoLeader(inner.config.timing.write_deadline_ms));
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Returns the latest state applied on this node, which may be stale.
    pub fn local(&self) -> Arc<State> {
        Arc::clone(&self.inner.state.borrow())
    }

    /// Returns a receiver that is notified whenever [`Self::local`] changes.
    pub fn watch(&self) -> watch::Receiver<Arc<State>> {
        self.inner.machine.state()
    }

    /// Subscribes to all future changes, in order.
    pub fn subscribe(&self) -> ChangeStream {
        ChangeStream {
            changes: self.inner.machine.changes(),
        }
    }

    /// Returns a receiver for the current leadership.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.leadership.subscribe()
    }

    /// Returns the highest known term. The value is raised before a vote in that term is persisted
    /// or sent; commands from older terms are rejected from then on.
    pub fn highest_term(&self) -> Arc<AtomicU64> {
        self.inner.log.highest_term()
    }

    /// Returns the term and index of the latest membership entry in this node's log. The value is
    /// updated before the entry is acknowledged. Both numbers are zero if the membership came from
    /// a snapshot or was present at startup.
    pub fn newest_voters(&self) -> Arc<std::sync::Mutex<(u64, u64)>> {
        self.inner.log.latest_membership_position()
    }

    /// Returns the voter sets: one, or two during a joint configuration.
    pub fn voters(&self) -> Vec<std::collections::BTreeSet<NodeId>> {
        self.voters_with_log_id().0
    }

    /// Returns the voter sets with the term and index of their log entry. Every membership change
    /// is a new entry, even if the voters stay the same. There are none until the cluster has this
    /// release's level.
    pub fn voters_with_log_id(&self) -> (Vec<std::collections::BTreeSet<NodeId>>, (u64, u64)) {
        if !self.inner.has_current_level() {
            return Default::default();
        }
        let metrics = self.inner.core().metrics().borrow().clone();
        let stored = &metrics.membership_config;
        let position = stored.log_id().as_ref();
        let position = position.map_or((0, 0), |id| (super::type_config::term_of(id), id.index));
        (stored.membership().get_joint_config().clone(), position)
    }

    /// Returns the term of the last applied entry. A later call of [`Self::voters_with_log_id`]
    /// reflects all entries up to that one, because both read openraft's metrics.
    #[doc(hidden)]
    pub fn applied_term(&self) -> Term {
        let applied = self.inner.core().metrics().borrow().last_applied;
        Term(applied.as_ref().map_or(0, super::type_config::term_of))
    }

    /// Returns the time since a majority last acknowledged this leader, or `None` if this node is
    /// not the leader.
    pub fn quorum_age_ms(&self) -> Option<u64> {
        self.inner
            .majority_ack_time()
            .map(|at| Mono::now().since(at))
    }

    /// Returns when this node last heard from the leader.
    pub fn last_leader_contact(&self) -> Mono {
        self.inner.leader_contact()
    }

    /// Returns the heartbeats that the lease messages carry.
    pub fn piggyback(&self) -> Piggyback {
        self.inner.connections.piggyback.clone()
    }

    /// Returns whether this node has been removed from the cluster, according to its local state.
    pub fn removed(&self) -> bool {
        self.local().was_removed(self.inner.me)
    }

    /// Transfers leadership to `to`, or to the most up-to-date voter. Returns once another node
    /// leads. If no node takes over in time, the call fails and this node remains the leader.
    ///
    /// # Errors
    /// `Refused` with the reason.
    pub async fn step_down(&self, to: Option<NodeId>) -> Result<(), Error> {
        Arc::clone(&self.inner).step_down(to).await
    }

    /// Handles a message sent by a peer's [`Transport::raft`] and returns the reply. `from` is the
    /// node that the peer's certificate identifies.
    pub async fn receive(&self, from: NodeId, bytes: &[u8]) -> Vec<u8> {
        let reply = match decode::<Message>(bytes) {
            Ok((Message::Barrier, request @ [_, ..])) => {
                return self.inner.serve_fetch(from, request).await;
            }
            Ok((message, raw)) => {
                (self.inner.handle_message(from, message, raw, bytes.len())).await
            }
            Err(why) => Reply::Refused(format!(
                "failed to decode a Raft message from node {from}: {why}"
            )),
        };
        encode(&reply, &[])
    }

    /// Waits until Raft stops on a fatal error, and returns the reason.
    pub fn stopped(&self) -> impl Future<Output = String> + Send + use<> {
        let inner = Arc::clone(&self.inner);
        async move {
            let (mut core, mut generation) = (inner.core(), inner.instances.generation());
            loop {
                let why = wait_until_stopped(&core).await;
                match inner.instances.wait_for_successor(generation).await {
                    Some((next, at)) => (core, generation) = (next, at),
                    None => return inner.stop_reason.get().cloned().unwrap_or(why),
                }
            }
        }
    }

    /// Stops Raft and closes its files. Does not transfer leadership; see [`Self::step_down`].
    pub async fn shutdown(&self) {
        self.end_succession();
        self.inner.stop.send_replace(true);
        self.inner.store.health().stop_retries();
        if let Err(e) = self.inner.core().shutdown().await {
            tracing::warn!(error = %e, "failed to stop Raft cleanly: {e}");
        }
        let store = self.inner.store.clone();
        // Joining the writer thread blocks.
        if tokio::task::spawn_blocking(move || store.close())
            .await
            .is_err()
        {
            tracing::warn!("failed to close the Raft store cleanly");
        }
    }
}

/// Stream of the changes applied on this node.
pub struct ChangeStream {
    changes: broadcast::Receiver<Arc<Change>>,
}

impl ChangeStream {
    /// Returns the next change, or `Ok(None)` once Raft has stopped. `Err(n)` means that this
    /// subscriber lagged and missed `n` changes; it must reread the whole state.
    ///
    /// # Errors
    /// The number of missed changes.
    pub async fn next(&mut self) -> Result<Option<Arc<Change>>, u64> {
        match self.changes.recv().await {
            Ok(change) => Ok(Some(change)),
            Err(broadcast::error::RecvError::Closed) => Ok(None),
            Err(broadcast::error::RecvError::Lagged(missed)) => Err(missed),
        }
    }
}

pub(super) fn openraft_config(config: &Config) -> Result<openraft::Config, Error> {
    let timing = config.timing;
    let core = openraft::Config {
        cluster_name: config.cluster_name.clone(),
        // Heartbeats and elections are driven by `election.rs`, and `runtime.rs` ignores the
        // timeouts that openraft derives from these settings. `election_timeout_max` is the leader
        // lease, during which a voter rejects other candidates.
        heartbeat_interval: timing.lease_ms.saturating_sub(50).max(50),
        election_timeout_min: timing.lease_ms.saturating_sub(1),
        election_timeout_max: timing.lease_ms,
        enable_heartbeat: false,
        enable_elect: false,
        install_snapshot_timeout: INSTALL_SNAPSHOT_TIMEOUT_MS,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(config.snapshot_every),
        max_in_snapshot_log_to_keep: RETAINED_LOG_ENTRIES,
        replication_lag_threshold: config.snapshot_every.max(RETAINED_LOG_ENTRIES) * 2,
        purge_batch_size: 64,
        ..openraft::Config::default()
    };
    core.validate()
        .map_err(|e| Error::Refused(format!("invalid Raft timing: {e}")))
}

async fn check_initialized(core: &RaftInstance) -> Result<bool, Error> {
    core.is_initialized()
        .await
        .map_err(|e| Error::Stopped(e.to_string()))
}

/// Waits until a node other than `leader` is the leader.
async fn wait_for_new_leader(leadership: &mut watch::Receiver<Leadership>, leader: Option<NodeId>) {
    let is_new_leader = |now: &Leadership| now.leader.is_some() && now.leader != leader;
    // The result holds the channel's read lock, so drop it immediately.
    let gone = leadership.wait_for(is_new_leader).await.is_err();
    if gone {
        std::future::pending::<()>().await;
    }
}

/// Waits until this openraft instance stops, and returns the reason.
async fn wait_until_stopped(core: &RaftInstance) -> String {
    let mut metrics = core.metrics();
    loop {
        if let Err(fatal) = &metrics.borrow_and_update().running_state {
            return fatal.to_string();
        }
        if metrics.changed().await.is_err() {
            return "shut down".into();
        }
    }
}

impl Inner {
    pub(super) fn next_write_id(&self) -> (Uuid, u64) {
        let seq = self.seq.fetch_add(1, Ordering::Relaxed) + 1;
        (self.client, seq)
    }

    pub(super) fn core(&self) -> RaftInstance {
        self.instances.get()
    }

    fn deadline(&self) -> Instant {
        Instant::now() + Duration::from_millis(self.config.timing.write_deadline_ms)
    }

    fn leader(&self) -> Option<NodeId> {
        let metrics = self.core().metrics();
        let metrics = metrics.borrow();
        let reported = self.reported_leader(metrics.current_term);
        reported
            .map(|(_, leader)| leader)
            .or(metrics.current_leader)
            .filter(|id| *id != super::override_marker::NO_MEMBER && self.has_current_level())
    }

    /// Submits a write to the local openraft instance.
    pub(super) async fn submit(&self, write: ClientWrite, bytes: usize) -> SubmitResult {
        if self.has_resigned() || !self.has_current_level() {
            return SubmitResult::NotLeader(None);
        }
        let (done, response) = oneshot::channel();
        if self
            .batch
            .send(QueuedWrite { write, bytes, done })
            .await
            .is_err()
        {
            return SubmitResult::Stopped("the daemon is stopping".into());
        }
        response.await.unwrap_or(SubmitResult::Lost)
    }

    async fn forward(
        &self,
        to: NodeId,
        (write, bytes): (&ClientWrite, usize),
        maybe_applied: &mut bool,
    ) -> SubmitResult {
        let message = Message::Write(write.clone());
        // Each copy costs a log entry, so none is sent while a slow cluster is probably at work.
        let usual_ms = 2 * self.forward_ms.load(Ordering::Relaxed);
        let delay = LEADER_RESEND_DELAY
            .max(Duration::from_millis(usual_ms.min(MAX_RESEND_DELAY_MS)))
            + Duration::from_millis(bytes as u64 / MIN_BYTES_PER_MS);
        let (began, mut is_copy) = (Mono::now(), false);
        let send = || {
            *maybe_applied |= std::mem::replace(&mut is_copy, true);
            send_request(self.transport.as_ref(), to, &message, &[])
        };
        let reply = repeat_until_answered(delay, send).await;
        match reply {
            Ok(Reply::Written(response)) => {
                self.forward_ms
                    .store(Mono::now().since(began), Ordering::Relaxed);
                SubmitResult::Applied(response)
            }
            Ok(Reply::NotLeader(hint)) => SubmitResult::NotLeader(hint),
            Ok(_) => SubmitResult::Lost,
            Err(TransportError::Unreachable { .. }) => SubmitResult::NotLeader(None),
            Err(TransportError::Lost { .. }) => {
                *maybe_applied = true;
                SubmitResult::Lost
            }
        }
    }

    /// Handles a decoded peer message. `size` is the size of the whole message in bytes.
    async fn handle_message(
        self: &Arc<Self>,
        from: NodeId,
        message: Message,
        raw: &[u8],
        size: usize,
    ) -> Reply {
        let is_from_sender =
            |vote: &super::type_config::Vote| vote.leader_id.voted_for == Some(from);
        if !self.two_node.admits(from)
            && !matches!(message, Message::Hello(_) | Message::SupportedLevel(_))
        {
            return Reply::Refused(format!(
                "node {} rejects Raft messages while it is waiting for its peer",
                self.me
            ));
        }
        if let Some(reason) = self.stop_reason.get() {
            return Reply::Refused(format!("node {} has stopped: {reason}", self.me));
        }
        if let Some(rejection) = self.reject_while_stalled(&message).await {
            return rejection;
        }
        match message {
            Message::Hello(hello) => self.handle_hello(from, hello),
            Message::SupportedLevel(_) => Reply::SupportedLevel(Level::MAX_SUPPORTED),
            Message::Append(rpc) if is_from_sender(&rpc.vote) => {
                if let Err(why) = check_contiguous(&rpc) {
                    return Reply::Refused(why);
                }
                let ids = rpc.entries.iter().map(|entry| entry.log_id);
                if let Err(why) = self.check_divergence(&rpc.vote, ids.chain(rpc.prev_log_id)) {
                    return Reply::Refused(why);
                }
                let current = rpc.vote.leader_id.term;
                // openraft handles nothing while it waits for the disk, so the contact counts from
                // the arrival, and keepalives bypass it.
                let highest = || self.log.highest_term().load(Ordering::SeqCst);
                if current >= highest() {
                    self.record_leader_contact();
                }
                let is_running = || self.core().metrics().borrow().running_state.is_ok();
                if current == highest() && is_keepalive(&rpc) && is_running() {
                    return Reply::Append(Ok(AppendEntriesResponse::Success));
                }
                let reply = self.core().append_entries(rpc).await;
                if reply.is_ok() && current >= highest() {
                    self.record_leader_contact();
                    (self.connections.piggyback).set_following(Some((from, Term(current))));
                }
                Reply::Append(reply)
            }
            Message::Vote(mut rpc) if is_from_sender(&rpc.vote) => {
                rpc.last_log_id = self.credited_log(rpc.last_log_id).await;
                let reply = self.core().vote(rpc).await;
                if matches!(&reply, Ok(response) if response.vote_granted) {
                    self.record_pre_vote_grant(from);
                    self.connections.candidacy.supersede();
                }
                Reply::Vote(reply)
            }
            Message::Snapshot(vote, meta) if is_from_sender(&vote) => {
                if let Err(why) = self.check_divergence(&vote, meta.last_log_id) {
                    return Reply::Refused(why);
                }
                self.record_leader_contact();
                // Check the format here, because openraft purges the log before the state machine
                // validates the snapshot.
                if let Err(why) = super::snapshot::check_format(raw) {
                    if !self.snapshot_rejection_logged.swap(true, Ordering::Relaxed) {
                        tracing::error!(
                            peer = %from,
                            error = %why,
                            "rejected the snapshot from node {from}: {why}"
                        );
                    }
                    return Reply::Refused(format!(
                        "node {} cannot install the snapshot: {why}",
                        self.me
                    ));
                }
                if let Err(why) = self.save_superseded(&meta, raw) {
                    return Reply::Refused(why);
                }
                let snapshot = openraft::storage::Snapshot {
                    meta,
                    snapshot: Box::new(std::io::Cursor::new(raw.to_vec())),
                };
                // Spawned so that the installation completes even if the sender times out.
                let core = self.core();
                let installed =
                    tokio::spawn(async move { core.install_full_snapshot(vote, snapshot).await });
                match installed.await {
                    Ok(reply) => Reply::Snapshot(reply),
                    Err(e) => Reply::Refused(e.to_string()),
                }
            }
            Message::Append(_) | Message::Vote(_) | Message::Snapshot(..) => {
                Reply::Refused(format!("node {from} sent a message with another node's id"))
            }
            Message::PreVote(mut request) => {
                request.last = self.credited_log(request.last).await;
                Reply::PreVote(self.handle_pre_vote(from, &request))
            }
            Message::Write(write) => {
                if size > MAX_WRITE_BYTES + FORWARD_OVERHEAD_BYTES {
                    return Reply::Refused(Error::TooLarge(size, MAX_WRITE_BYTES).to_string());
                }
                match self.submit(write, size).await {
                    SubmitResult::Applied(write_response) => Reply::Written(write_response),
                    SubmitResult::NotLeader(hint) => Reply::NotLeader(hint),
                    SubmitResult::Lost => Reply::Refused("leadership was lost".into()),
                    SubmitResult::Stopped(why) => Reply::Refused(why),
                }
            }
            Message::Barrier => match self.read_index().await {
                Some(index) => Reply::Barrier(index),
                None => Reply::NotLeader(self.leader().filter(|id| *id != self.me)),
            },
            Message::TransferLeadership => {
                tokio::spawn(Arc::clone(self).accept_leadership_transfer());
                Reply::TransferAccepted
            }
        }
    }

    pub(super) fn record_leader_contact(&self) {
        self.connections
            .piggyback
            .record_leader_contact(Mono::now());
    }

    /// Returns when a message from a leader last arrived.
    pub(super) fn leader_contact(&self) -> Mono {
        self.connections.piggyback.leader_contact()
    }
}
