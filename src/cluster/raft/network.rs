//! Raft messages between nodes, and their framing: four zero bytes, a length, a protobuf message of
//! that length, then the snapshot data, if any.

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use openraft::error::{
    Fatal, NetworkError, RPCError, RaftError, RemoteError, ReplicationClosed, StreamingError,
    Unreachable,
};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    SnapshotResponse, VoteRequest, VoteResponse,
};
use openraft::storage::Snapshot;
use openraft::{AnyError, EmptyNode, OptionalSend};
use tokio::time::{Instant, sleep_until, timeout};

use super::acks::{Acked, Acks};
use super::candidacy::{Candidacy, VoteStatus};
use super::codec::{self, Protobuf};
use super::learner_pacing::{IDLE_INTERVAL_MS, PacedLearners};
use super::log::Log;
use super::piggyback::Piggyback;
use super::two_node::Hello;
use super::type_config::{LogId, SnapshotMeta, TypeConfig, Vote};
use super::types::{ClientWrite, Level, Timing, Transport, TransportError, WriteResponse};
use crate::clock::Mono;
use crate::link::LATE_REPLY_TIMEOUT;
use crate::seeded::{Bug, seeded};
use crate::terms::{NodeId, Term};

/// Backoff before retrying an unreachable node.
const UNREACHABLE_BACKOFF_MS: u64 = 100;

/// A message of at least this size is not resent while it is in flight: the copy would only slow
/// it down.
const LARGE_MESSAGE_BYTES: usize = 128 << 10;

/// Delay before resending a rejected snapshot. For example, a node rejects a snapshot that it
/// cannot read until it is upgraded.
const REJECTED_SNAPSHOT_DELAY: Duration = Duration::from_secs(5);

/// A request from one Raft node to another.
pub(crate) enum Message {
    Append(AppendEntriesRequest<TypeConfig>),
    Vote(VoteRequest<NodeId>),
    /// Installs a snapshot. The snapshot data follows the message.
    Snapshot(Vote, SnapshotMeta),
    /// Pre-vote request. Changes no Raft state.
    PreVote(PreVoteRequest),
    /// A write forwarded to the leader.
    Write(ClientWrite),
    /// Requests the current read index from the leader.
    Barrier,
    /// Leadership transfer: the recipient should start an election, as the leader is stopping its
    /// heartbeats.
    TransferLeadership,
    /// State exchange between two nodes without a witness.
    Hello(Hello),
    /// Announces the sender's highest supported level and requests the recipient's.
    SupportedLevel(Level),
}

/// Pre-vote request. Pre-voting prevents a node that was merely disconnected from deposing a
/// healthy leader.
#[derive(Debug, Clone)]
pub(crate) struct PreVoteRequest {
    pub(crate) term: u64,
    pub(crate) last: Option<LogId>,
}

/// A response from one Raft node to another.
pub(crate) enum Reply {
    Append(Result<AppendEntriesResponse<NodeId>, RaftError<NodeId>>),
    Vote(Result<VoteResponse<NodeId>, RaftError<NodeId>>),
    Snapshot(Result<SnapshotResponse<NodeId>, Fatal<NodeId>>),
    PreVote(bool),
    Written(WriteResponse),
    Barrier(u64),
    /// The request was not executed and never will be. Retry with the given leader, if any.
    NotLeader(Option<NodeId>),
    TransferAccepted,
    Hello(Hello),
    SupportedLevel(Level),
    /// The message could not be decoded or was not allowed.
    Refused(String),
}

/// The start of a frame. In the first release's frames, it is the length of a JSON message.
const FRAME_MARKER: [u8; 4] = [0; 4];

/// Encodes a message, followed by `raw`.
pub(crate) fn encode<T: Protobuf>(message: &T, raw: &[u8]) -> Vec<u8> {
    let content = codec::encode(message);
    [&FRAME_MARKER, &length_prefix(&content), &content[..], raw].concat()
}

fn length_prefix(content: &[u8]) -> [u8; 4] {
    let length = u32::try_from(content.len()).expect("writes are bounded far below 4 GiB");
    length.to_le_bytes()
}

/// Decodes a message. Also returns the trailing bytes.
pub(crate) fn decode<T: Protobuf>(bytes: &[u8]) -> Result<(T, &[u8]), String> {
    let frame = (bytes.strip_prefix(&FRAME_MARKER)).ok_or("it is from an earlier release")?;
    let (length, rest) = frame.split_first_chunk().ok_or("message too short")?;
    let (content, raw) = split_payload(rest, u32::from_le_bytes(*length))?;
    Ok((codec::decode(content)?, raw))
}

fn split_payload(bytes: &[u8], length: u32) -> Result<(&[u8], &[u8]), String> {
    let parts = bytes.split_at_checked(length as usize);
    parts.ok_or_else(|| "message shorter than its length prefix".into())
}

/// Checks that a request's entries follow `prev_log_id` without a gap. openraft assumes so, but a
/// former leader may purge its log while its replication tasks still read it.
pub(super) fn check_contiguous(rpc: &AppendEntriesRequest<TypeConfig>) -> Result<(), String> {
    let first = rpc.prev_log_id.map_or(0, |prev| prev.index + 1);
    let mut entries = (first..).zip(&rpc.entries);
    match entries.find(|(index, entry)| entry.log_id.index != *index) {
        Some((index, _)) => Err(format!("the append request lacks log entry {index}")),
        None => Ok(()),
    }
}

/// Sends a request to one node and decodes the reply.
pub(crate) async fn send_request(
    transport: &dyn Transport,
    to: NodeId,
    message: &Message,
    raw: &[u8],
) -> Result<Reply, TransportError> {
    send_encoded(transport, to, encode(message, raw)).await
}

async fn send_encoded(
    transport: &dyn Transport,
    to: NodeId,
    message: Vec<u8>,
) -> Result<Reply, TransportError> {
    let response = transport.raft(to, message).await?;
    match decode(&response) {
        Ok((reply, _)) => Ok(reply),
        Err(why) => Err(TransportError::Lost { to, why }),
    }
}

/// Runs an idempotent request, and repeats it after `delay` and then at doubling intervals. The
/// earlier attempts stay in flight, and the first result is returned.
pub(super) async fn repeat_until_answered<F: Future>(
    mut delay: Duration,
    mut attempt: impl FnMut() -> F,
) -> F::Output {
    let mut attempts = FuturesUnordered::new();
    loop {
        attempts.push(attempt());
        if let Ok(Some(result)) = timeout(delay, attempts.next()).await {
            return result;
        }
        delay *= 2;
    }
}

/// Returns whether a request is a keepalive, which only shows that its sender still leads.
pub(super) fn is_keepalive(rpc: &AppendEntriesRequest<TypeConfig>) -> bool {
    rpc.prev_log_id.is_none() && rpc.entries.is_empty() && rpc.leader_commit.is_none()
}

/// Factory for the connection to each node.
#[derive(Clone)]
pub(crate) struct ConnectionFactory {
    transport: Arc<dyn Transport>,
    pub(super) acks: Acks,
    pub(super) candidacy: Candidacy,
    pub(super) paced: PacedLearners,
    pub(super) piggyback: Piggyback,
    log: Log,
    timing: Timing,
}

impl ConnectionFactory {
    pub(crate) fn new(transport: Arc<dyn Transport>, log: Log, timing: Timing) -> Self {
        let acks = Acks::default();
        Self {
            transport,
            piggyback: Piggyback::new(acks.clone(), log.highest_term(), timing.heartbeat_ms),
            acks,
            candidacy: Candidacy::default(),
            paced: PacedLearners::default(),
            log,
            timing,
        }
    }

    /// Returns for how long this node's disk has been stalled, if another node should lead instead.
    pub(super) fn disqualifying_stall_ms(&self) -> Option<u64> {
        let now = Mono::now();
        let stalled_ms = self.log.disk_progress().stalled_ms(now);
        let should_yield = (self.acks).should_yield(now, stalled_ms, self.timing.lease_ms);
        should_yield.then_some(stalled_ms)
    }

    /// Sends a keepalive in the background, so that several can be in flight on a slow link.
    pub(super) fn send_keepalive(&self, to: NodeId, vote: Vote) {
        let (shared, sent_at) = (self.clone(), Mono::now());
        let keepalive = Message::Append(AppendEntriesRequest {
            vote,
            prev_log_id: None,
            entries: Vec::new(),
            leader_commit: None,
        });
        tokio::spawn(async move {
            let reply = send_request(shared.transport.as_ref(), to, &keepalive, &[]);
            if let Ok(Ok(Reply::Append(Ok(AppendEntriesResponse::Success)))) =
                timeout(LATE_REPLY_TIMEOUT, reply).await
            {
                let term = vote.leader_id.term;
                (shared.acks).record(to, term, Acked::Keepalive, sent_at, Mono::now());
            }
        });
    }
}

/// The connection to one node.
pub(crate) struct PeerConnection {
    to: NodeId,
    shared: ConnectionFactory,
    /// The latest entry that the follower has acknowledged.
    matched: Option<LogId>,
    /// When its last successful request was sent, and the commit index in it.
    informed: Option<(Mono, Option<LogId>)>,
}

impl RaftNetworkFactory<TypeConfig> for ConnectionFactory {
    type Network = PeerConnection;

    async fn new_client(&mut self, to: NodeId, _: &EmptyNode) -> PeerConnection {
        PeerConnection {
            to,
            shared: self.clone(),
            matched: None,
            informed: None,
        }
    }
}

type RpcError<E = openraft::error::Infallible> = RPCError<NodeId, EmptyNode, RaftError<NodeId, E>>;

impl PeerConnection {
    /// Sends an append or vote request. Both are idempotent, so one that may be lost is resent.
    async fn request(&self, message: &Message) -> Result<Reply, TransportError> {
        let bytes = encode(message, &[]);
        let transport = self.shared.transport.as_ref();
        if bytes.len() >= LARGE_MESSAGE_BYTES {
            return send_encoded(transport, self.to, bytes).await;
        }
        let delay = self.paced_interval(self.shared.timing.lease_ms);
        repeat_until_answered(delay, || send_encoded(transport, self.to, bytes.clone())).await
    }

    /// Awaits `work`, and sends a keepalive at each heartbeat interval for which `is_due` holds:
    /// openraft sends a follower nothing while a request to it is in flight. Gives up once a later
    /// term has begun.
    async fn with_keepalives<T>(
        &self,
        (vote, next_at): (Vote, &mut Instant),
        is_due: impl Fn() -> bool,
        work: impl Future<Output = T>,
    ) -> Result<T, NetworkError> {
        let mut work = std::pin::pin!(work);
        loop {
            tokio::select! {
                biased;
                result = &mut work => return Ok(result),
                () = sleep_until(*next_at) => *next_at = self.next_keepalive_at(),
            }
            if self.shared.log.highest_term().load(Ordering::SeqCst) > vote.leader_id.term {
                return Err(NetworkError::new(&AnyError::error(
                    "a later term has begun",
                )));
            }
            if self.shared.acks.is_leading() && is_due() {
                self.shared.send_keepalive(self.to, vote);
            }
        }
    }

    fn next_keepalive_at(&self) -> Instant {
        Instant::now() + self.paced_interval(self.shared.timing.heartbeat_ms)
    }

    /// Lengthens the interval of repeats for a paced learner, because they add to the load that has
    /// delayed its reply.
    fn paced_interval(&self, ms: u64) -> Duration {
        let is_paced = self.shared.paced.pause(self.to).is_some();
        Duration::from_millis(if is_paced { ms + IDLE_INTERVAL_MS } else { ms })
    }

    /// Tracks the follower's progress. If the follower lacks an entry that it has acknowledged, its
    /// disk must have been restored to an older state.
    fn track_follower_progress(
        &mut self,
        response: &AppendEntriesResponse<NodeId>,
        sent: Option<LogId>,
        prev_log_id: Option<LogId>,
    ) {
        match response {
            AppendEntriesResponse::Success => self.matched = self.matched.max(sent),
            AppendEntriesResponse::PartialSuccess(upto) => self.matched = self.matched.max(*upto),
            AppendEntriesResponse::Conflict if prev_log_id <= self.matched => {
                tracing::error!(
                    peer = %self.to,
                    "node {} is missing log entries that it had acknowledged: its disk was rolled \
                     back, for example by restoring a VM snapshot. The entries are being resent, \
                     but an entry is lost if its only other copy was on a node that has since \
                     failed: check `crm cib log` on another node. Never restore a member's disk; \
                     join the node again instead",
                    self.to
                );
                self.matched = None;
            }
            AppendEntriesResponse::Conflict | AppendEntriesResponse::HigherVote(_) => {}
        }
    }

    /// Returns the error for an unexpected reply.
    fn unexpected_reply(&self, reply: &Reply) -> NetworkError {
        let why = match reply {
            Reply::Refused(why) => format!("node {} refused: {why}", self.to),
            _ => format!("node {} sent an unexpected reply", self.to),
        };
        NetworkError::new(&AnyError::error(why))
    }

    fn rpc_error<E: std::error::Error>(e: &TransportError) -> RPCError<NodeId, EmptyNode, E> {
        match e {
            TransportError::Unreachable { .. } => RPCError::Unreachable(Unreachable::new(e)),
            TransportError::Lost { .. } => RPCError::Network(NetworkError::new(e)),
        }
    }
}

impl RaftNetwork<TypeConfig> for PeerConnection {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<AppendEntriesResponse<NodeId>, RpcError> {
        // Stop sending while the disk is stalled, so that another node can lead.
        if let Some(busy_ms) = self.shared.disqualifying_stall_ms() {
            let why = format!(
                "replication is suspended: this node's disk has been stalled for {busy_ms} ms"
            );
            return Err(Unreachable::new(&AnyError::error(why)).into());
        }
        check_contiguous(&rpc).map_err(|why| Unreachable::new(&AnyError::error(why)))?;
        let (vote, prev_log_id) = (rpc.vote, rpc.prev_log_id);
        let last = rpc.entries.last().map(|entry| entry.log_id);
        let is_heartbeat = rpc.entries.is_empty();
        let (sent_at, mut keepalive_at) = (Mono::now(), self.next_keepalive_at());
        let (pause, commit) = (self.shared.paced.pause(self.to), rpc.leader_commit);
        let is_repeat = |(at, known)| known == commit && sent_at.since(at) < IDLE_INTERVAL_MS;
        let piggyback = self.shared.piggyback.clone();
        if (pause.is_some() || piggyback.covers(self.to, sent_at))
            && is_heartbeat
            && prev_log_id == self.matched
            && self.informed.is_some_and(is_repeat)
        {
            return Ok(AppendEntriesResponse::Success);
        }
        self.informed = None;
        piggyback.record_request(self.to);
        let message = Message::Append(rpc);
        let reply = async {
            match pause.is_some() && !is_heartbeat {
                true => self.shared.paced.in_turn(self.request(&message)).await,
                false => self.request(&message).await,
            }
        };
        let reply = self.with_keepalives((vote, &mut keepalive_at), || true, reply);
        let reply = reply.await?;
        match reply {
            // A higher vote ends openraft's replication task, and Raft stops with a fatal error if
            // it then hands that task a snapshot. It can do so only while no entries are in flight,
            // so a lagging follower's vote is reported with the next entries or snapshot instead.
            Ok(Reply::Append(Ok(AppendEntriesResponse::HigherVote(_))))
                if is_heartbeat && prev_log_id < self.shared.log.last() =>
            {
                let why = format!("node {} has a higher vote", self.to);
                Err(NetworkError::new(&AnyError::error(why)).into())
            }
            Ok(Reply::Append(Ok(response))) => {
                if !matches!(response, AppendEntriesResponse::HigherVote(_)) {
                    let acked = if is_heartbeat {
                        Acked::Heartbeat
                    } else {
                        Acked::Entries
                    };
                    let term = vote.leader_id.term;
                    (self.shared.acks).record(self.to, term, acked, sent_at, Mono::now());
                }
                self.track_follower_progress(&response, last.or(prev_log_id), prev_log_id);
                // A follower's acknowledgement counts only once the entry is on the leader's disk
                // too (`log.rs`).
                if let AppendEntriesResponse::Success | AppendEntriesResponse::PartialSuccess(_) =
                    response
                    && let Some(last) = last.or(prev_log_id)
                    && !seeded(Bug::LeaderDiskIgnored)
                {
                    let durable = self
                        .shared
                        .log
                        .disk_progress()
                        .wait_until_durable(last.index);
                    let may_lead = || self.shared.disqualifying_stall_ms().is_none();
                    self.with_keepalives((vote, &mut keepalive_at), may_lead, durable)
                        .await?;
                }
                if response.is_success() {
                    self.informed = Some((sent_at, commit));
                    piggyback.record_success(self.to, Term(vote.leader_id.term), sent_at);
                }
                if let Some(pause) = pause.filter(|_| !is_heartbeat) {
                    tokio::time::sleep(pause).await;
                }
                Ok(response)
            }
            Ok(Reply::Append(Err(e))) => Err(RemoteError::new(self.to, e).into()),
            Ok(other) => Err(self.unexpected_reply(&other).into()),
            Err(_) if seeded(Bug::CommitAlone) => Ok(AppendEntriesResponse::Success),
            Err(e) => Err(Self::rpc_error(&e)),
        }
    }

    async fn install_snapshot(
        &mut self,
        _: InstallSnapshotRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<InstallSnapshotResponse<NodeId>, RpcError<openraft::error::InstallSnapshotError>>
    {
        let why = "snapshots are sent in one piece by `full_snapshot`";
        Err(NetworkError::new(&AnyError::error(why)).into())
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot<TypeConfig>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<NodeId>, StreamingError<TypeConfig, Fatal<NodeId>>> {
        let message = Message::Snapshot(vote, snapshot.meta);
        let bytes = snapshot.snapshot.into_inner();
        let sent = send_request(self.shared.transport.as_ref(), self.to, &message, &bytes);
        let sent = timeout(option.hard_ttl(), sent);
        let mut cancel = std::pin::pin!(cancel);
        let reply = tokio::select! {
            biased;
            closed = &mut cancel => return Err(closed.into()),
            reply = sent => reply,
        };
        match reply {
            // Wait before returning the error: openraft would resend the snapshot immediately, and
            // the follower would reject it again.
            Ok(Ok(refused @ Reply::Refused(_))) => tokio::select! {
                biased;
                closed = cancel => Err(closed.into()),
                () = tokio::time::sleep(REJECTED_SNAPSHOT_DELAY) => Err(self.unexpected_reply(&refused).into()),
            },
            Ok(Ok(Reply::Snapshot(Ok(response)))) => Ok(response),
            Ok(Ok(Reply::Snapshot(Err(e)))) => Err(RemoteError::new(self.to, e).into()),
            Ok(Ok(other)) => Err(self.unexpected_reply(&other).into()),
            Ok(Err(e @ TransportError::Unreachable { .. })) => Err(Unreachable::new(&e).into()),
            Ok(Err(e)) => Err(NetworkError::new(&e).into()),
            Err(elapsed) => Err(NetworkError::new(&elapsed).into()),
        }
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<NodeId>,
        _: RPCOption,
    ) -> Result<VoteResponse<NodeId>, RpcError> {
        let (candidacy, term) = (&self.shared.candidacy, rpc.vote.leader_id.term);
        candidacy.record_vote(term, self.to, VoteStatus::Pending);
        let reply = self.request(&Message::Vote(rpc)).await;
        let status = match &reply {
            Ok(Reply::Vote(Ok(response))) if response.vote_granted => VoteStatus::Granted,
            _ => VoteStatus::Failed,
        };
        candidacy.record_vote(term, self.to, status);
        match reply {
            Ok(Reply::Vote(Ok(response))) => Ok(response),
            Ok(Reply::Vote(Err(e))) => Err(RemoteError::new(self.to, e).into()),
            Ok(other) => Err(self.unexpected_reply(&other).into()),
            Err(e) => Err(Self::rpc_error(&e)),
        }
    }

    fn backoff(&self) -> Backoff {
        Backoff::new(std::iter::repeat(Duration::from_millis(
            UNREACHABLE_BACKOFF_MS,
        )))
    }
}
