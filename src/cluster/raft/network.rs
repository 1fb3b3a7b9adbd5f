//! Raft messages between nodes, and their framing: a length, that many bytes of JSON, then the
//! snapshot data, if any. From level 2 on the frame is a zero length, the real length and a
//! protobuf message. A node that does not support protobuf replies with an error. The serde names
//! of the message types are part of the JSON format.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Duration;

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
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::task::JoinHandle;

use super::codec::{self, Protobuf, RecordEncoding};
use super::log::Log;
use super::two_node::Hello;
use super::type_config::{LogId, SnapshotMeta, TypeConfig, Vote};
use super::types::{ClientWrite, Level, Transport, TransportError, WriteResponse};
use crate::clock::Mono;
use crate::seeded::{Bug, seeded};
use crate::terms::NodeId;

/// Backoff before retrying an unreachable node.
const UNREACHABLE_BACKOFF_MS: u64 = 100;

/// A message of at least this size is not cancelled when openraft's timeout (one lease period)
/// expires. Otherwise a slow transfer would never complete and would block all later entries.
const LARGE_MESSAGE_BYTES: usize = 128 << 10;

/// Delay before resending a rejected snapshot. For example, a node rejects a snapshot that it
/// cannot read until it is upgraded.
const REJECTED_SNAPSHOT_DELAY: Duration = Duration::from_secs(5);

/// Heartbeat interval while a large message is in flight.
const LARGE_APPEND_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(50);

/// A request from one Raft node to another.
#[derive(Serialize, Deserialize)]
pub(crate) enum Message {
    Append(AppendEntriesRequest<TypeConfig>),
    Vote(VoteRequest<NodeId>),
    /// Installs a snapshot. The snapshot data follows the message.
    Snapshot(Vote, SnapshotMeta),
    /// Pre-vote request. Changes no Raft state.
    #[serde(rename = "WouldVote")]
    PreVote(PreVoteRequest),
    /// A write forwarded to the leader.
    Write(ClientWrite),
    /// Requests the current read index from the leader.
    Barrier,
    /// Leadership transfer: the recipient should start an election, as the leader is stopping its
    /// heartbeats.
    #[serde(rename = "TakeOver")]
    TransferLeadership,
    /// State exchange between two nodes without a witness.
    Hello(Hello),
    /// Announces the sender's highest supported level and requests the recipient's. Releases that
    /// predate levels reply with an error.
    #[serde(rename = "Speaks")]
    SupportedLevel(Level),
}

/// Pre-vote request. Pre-voting prevents a node that was merely disconnected from deposing a
/// healthy leader.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct PreVoteRequest {
    pub(crate) term: u64,
    pub(crate) last: Option<LogId>,
}

/// A response from one Raft node to another.
#[derive(Serialize, Deserialize)]
pub(crate) enum Reply {
    Append(Result<AppendEntriesResponse<NodeId>, RaftError<NodeId>>),
    Vote(Result<VoteResponse<NodeId>, RaftError<NodeId>>),
    Snapshot(Result<SnapshotResponse<NodeId>, Fatal<NodeId>>),
    #[serde(rename = "WouldVote")]
    PreVote(bool),
    Written(WriteResponse),
    Barrier(u64),
    /// The request was not executed and never will be. Retry with the given leader, if any.
    NotLeader(Option<NodeId>),
    #[serde(rename = "TakingOver")]
    TransferAccepted,
    Hello(Hello),
    #[serde(rename = "Speaks")]
    SupportedLevel(Level),
    /// The message could not be decoded or was not allowed.
    Refused(String),
}

/// Encodes a message, followed by `raw`.
pub(crate) fn encode<T: Serialize + Protobuf>(
    encoding: RecordEncoding,
    message: &T,
    raw: &[u8],
) -> Vec<u8> {
    let content = encoding.encode_value(message);
    let mut bytes = Vec::with_capacity(8 + content.len() + raw.len());
    let length = u32::try_from(content.len()).expect("writes are bounded far below 4 GiB");
    if encoding == RecordEncoding::Protobuf {
        bytes.extend_from_slice(&0_u32.to_le_bytes());
    }
    bytes.extend_from_slice(&length.to_le_bytes());
    bytes.extend_from_slice(&content);
    bytes.extend_from_slice(raw);
    bytes
}

/// Decodes a message. Also returns the trailing bytes and the sender's encoding.
pub(crate) fn decode<T>(bytes: &[u8]) -> Result<(T, &[u8], RecordEncoding), String>
where
    T: DeserializeOwned + Protobuf,
{
    let (length, rest) = read_length_prefix(bytes)?;
    if length > 0 {
        let (json, raw) = split_payload(rest, length)?;
        let message = serde_json::from_slice(json).map_err(|e| e.to_string())?;
        return Ok((message, raw, RecordEncoding::Json));
    }
    let (length, rest) = self::read_length_prefix(rest)?;
    let (content, raw) = split_payload(rest, length)?;
    Ok((codec::decode(content)?, raw, RecordEncoding::Protobuf))
}

fn read_length_prefix(bytes: &[u8]) -> Result<(u32, &[u8]), String> {
    let (length, rest) = bytes.split_first_chunk().ok_or("message too short")?;
    Ok((u32::from_le_bytes(*length), rest))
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
    encoding: RecordEncoding,
    to: NodeId,
    message: &Message,
    raw: &[u8],
) -> Result<Reply, TransportError> {
    send_encoded(transport, to, encode(encoding, message, raw)).await
}

async fn send_encoded(
    transport: &dyn Transport,
    to: NodeId,
    message: Vec<u8>,
) -> Result<Reply, TransportError> {
    let response = transport.raft(to, message).await?;
    match decode(&response) {
        Ok((reply, ..)) => Ok(reply),
        Err(why) => Err(TransportError::Lost { to, why }),
    }
}

/// The last acknowledgement from each node to this leader: its term and the time the request was
/// sent.
#[derive(Clone, Default)]
pub(crate) struct Acks {
    nodes: Arc<Mutex<BTreeMap<NodeId, (u64, Mono)>>>,
}

impl Acks {
    fn record(&self, node: NodeId, term: u64, sent_at: Mono) {
        let mut nodes = self.nodes.lock().expect("no panic while held");
        nodes.insert(node, (term, sent_at));
    }

    /// Returns the send time of the last request that this node acknowledged.
    pub(crate) fn last_ack(&self, node: NodeId) -> Option<Mono> {
        let nodes = self.nodes.lock().expect("no panic while held");
        nodes.get(&node).map(|(_, sent_at)| *sent_at)
    }

    /// Returns the latest time at which a majority of these voters acknowledged `me` in this term.
    pub(crate) fn majority_ack_time(
        &self,
        me: NodeId,
        term: u64,
        joint: &[BTreeSet<NodeId>],
        now: Mono,
    ) -> Option<Mono> {
        let nodes = self.nodes.lock().expect("no panic while held");
        let sent_at = |id: &NodeId| match nodes.get(id) {
            _ if *id == me => Some(now),
            Some((ack_term, sent_at)) if *ack_term == term => Some(*sent_at),
            _ => None,
        };
        let ack_time = joint.iter().map(|voters| {
            let mut times: Vec<Option<Mono>> = voters.iter().map(sent_at).collect();
            times.sort_unstable_by(|a, b| b.cmp(a));
            times.get(voters.len() / 2).copied().flatten()
        });
        ack_time.min().flatten()
    }
}

/// A large append request in flight.
struct LargeAppend {
    vote: Vote,
    prev_log_id: Option<LogId>,
    last: Option<LogId>,
    sent_at: Mono,
    task: JoinHandle<Result<Reply, TransportError>>,
}

impl Drop for LargeAppend {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl LargeAppend {
    /// Returns whether `rpc` contains all the entries in flight, and possibly more.
    fn is_part_of(&self, rpc: &AppendEntriesRequest<TypeConfig>) -> bool {
        self.vote == rpc.vote
            && self.prev_log_id == rpc.prev_log_id
            && rpc
                .entries
                .iter()
                .any(|entry| Some(entry.log_id) == self.last)
    }
}

/// Factory for the connection to each node.
#[derive(Clone)]
pub(crate) struct ConnectionFactory {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) acks: Acks,
    pub(crate) log: Log,
    /// Duration of a disk stall after which a leader stops sending, in milliseconds.
    pub(crate) max_disk_stall_ms: u64,
}

/// The connection to one node.
pub(crate) struct PeerConnection {
    to: NodeId,
    transport: Arc<dyn Transport>,
    acks: Acks,
    log: Log,
    max_disk_stall_ms: u64,
    /// The large request in flight. It stays in flight when openraft times out and retries.
    large: Option<LargeAppend>,
    /// The latest entry that the follower has acknowledged.
    matched: Option<LogId>,
}

impl RaftNetworkFactory<TypeConfig> for ConnectionFactory {
    type Network = PeerConnection;

    async fn new_client(&mut self, to: NodeId, _: &EmptyNode) -> PeerConnection {
        let transport = Arc::clone(&self.transport);
        PeerConnection {
            to,
            transport,
            acks: self.acks.clone(),
            log: self.log.clone(),
            max_disk_stall_ms: self.max_disk_stall_ms,
            large: None,
            matched: None,
        }
    }
}

type RpcError<E = openraft::error::Infallible> = RPCError<NodeId, EmptyNode, RaftError<NodeId, E>>;

impl PeerConnection {
    async fn request(&self, message: &Message, raw: &[u8]) -> Result<Reply, TransportError> {
        let encoding = self.log.encoding();
        send_request(self.transport.as_ref(), encoding, self.to, message, raw).await
    }

    /// Waits for the reply to the large request, and sends heartbeats in parallel so that the
    /// leader does not appear unresponsive. openraft may cancel this future at any time; the
    /// request stays in flight.
    async fn await_large_append(&mut self) -> (Mono, Option<LogId>, Result<Reply, TransportError>) {
        let (to, lost) = (self.to, |why: &str| TransportError::Lost {
            to: self.to,
            why: why.to_owned(),
        });
        let Some(large) = &mut self.large else {
            return (Mono::now(), None, Err(lost("no request is in flight")));
        };
        let heartbeats = async {
            loop {
                tokio::time::sleep(LARGE_APPEND_HEARTBEAT_INTERVAL).await;
                let heartbeat = Message::Append(AppendEntriesRequest {
                    vote: large.vote,
                    prev_log_id: None,
                    entries: Vec::new(),
                    leader_commit: None,
                });
                let sent_at = Mono::now();
                let reply = send_request(
                    self.transport.as_ref(),
                    self.log.encoding(),
                    to,
                    &heartbeat,
                    &[],
                )
                .await;
                if let Ok(Reply::Append(Ok(AppendEntriesResponse::Success))) = reply {
                    self.acks.record(to, large.vote.leader_id.term, sent_at);
                }
            }
        };
        let reply = tokio::select! {
            biased;
            ended = &mut large.task => ended,
            () = heartbeats => return (large.sent_at, None, Err(lost("heartbeats ended"))),
        };
        let (sent_at, last) = (large.sent_at, large.last);
        self.large = None;
        let reply = reply.unwrap_or_else(|e| Err(lost(&e.to_string())));
        (sent_at, last, reply)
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
        let busy_ms = self.log.disk_progress().stalled_ms(Mono::now());
        if busy_ms > self.max_disk_stall_ms {
            let why = format!(
                "replication is suspended: this node's disk has been stalled for {busy_ms} ms"
            );
            return Err(Unreachable::new(&AnyError::error(why)).into());
        }
        // A follower of an earlier release does not check this.
        check_contiguous(&rpc).map_err(|why| Unreachable::new(&AnyError::error(why)))?;
        let (vote, prev_log_id) = (rpc.vote, rpc.prev_log_id);
        let wanted = rpc.entries.last().map(|entry| entry.log_id);
        // Heartbeats bypass the request in flight.
        let is_heartbeat = rpc.entries.is_empty();
        if !is_heartbeat {
            self.large = self.large.take().filter(|large| large.is_part_of(&rpc));
        }
        let (sent_at, last, reply) = if !is_heartbeat && self.large.is_some() {
            self.await_large_append().await
        } else {
            let sent_at = Mono::now();
            let bytes = encode(self.log.encoding(), &Message::Append(rpc), &[]);
            if bytes.len() < LARGE_MESSAGE_BYTES {
                let reply = send_encoded(self.transport.as_ref(), self.to, bytes).await;
                (sent_at, wanted, reply)
            } else {
                let (transport, to) = (Arc::clone(&self.transport), self.to);
                self.large = Some(LargeAppend {
                    vote,
                    prev_log_id,
                    last: wanted,
                    sent_at,
                    task: tokio::spawn(
                        async move { send_encoded(transport.as_ref(), to, bytes).await },
                    ),
                });
                self.await_large_append().await
            }
        };
        match reply {
            // A higher vote ends openraft's replication task, and Raft stops with a fatal error if
            // it then hands that task a snapshot. It can do so only while no entries are in flight,
            // so a lagging follower's vote is reported with the next entries or snapshot instead.
            Ok(Reply::Append(Ok(AppendEntriesResponse::HigherVote(_))))
                if is_heartbeat && prev_log_id < self.log.last() =>
            {
                let why = format!("node {} has a higher vote", self.to);
                Err(NetworkError::new(&AnyError::error(why)).into())
            }
            Ok(Reply::Append(Ok(response))) => {
                if !matches!(response, AppendEntriesResponse::HigherVote(_)) {
                    self.acks.record(self.to, vote.leader_id.term, sent_at);
                }
                self.track_follower_progress(&response, last.or(prev_log_id), prev_log_id);
                // A follower's acknowledgement counts only once the entry is on the leader's disk
                // too (`log.rs`).
                if let AppendEntriesResponse::Success | AppendEntriesResponse::PartialSuccess(_) =
                    response
                    && let Some(last) = last.or(prev_log_id)
                    && !seeded(Bug::LeaderDiskIgnored)
                {
                    self.log
                        .disk_progress()
                        .wait_until_durable(last.index)
                        .await;
                }
                Ok(match response {
                    // openraft has added entries to the request since the large message was sent,
                    // so acknowledge only the entries that were sent.
                    AppendEntriesResponse::Success if last != wanted => {
                        AppendEntriesResponse::PartialSuccess(last)
                    }
                    response => response,
                })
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
        let sent = tokio::time::timeout(option.hard_ttl(), self.request(&message, &bytes));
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
        match self.request(&Message::Vote(rpc), &[]).await {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn majority_ack_time_is_that_of_its_slowest_member() {
        let acks = Acks::default();
        let ids = |ids: &[u32]| ids.iter().map(|id| NodeId(*id)).collect::<BTreeSet<_>>();
        let ack_time =
            |joint: &[BTreeSet<NodeId>]| acks.majority_ack_time(NodeId(1), 4, joint, Mono(100));
        assert_eq!(ack_time(&[ids(&[1])]), Some(Mono(100)), "alone");
        assert_eq!(ack_time(&[ids(&[1, 2, 3])]), None);
        acks.record(NodeId(2), 4, Mono(60));
        acks.record(NodeId(3), 3, Mono(90));
        assert_eq!(
            ack_time(&[ids(&[1, 2, 3])]),
            Some(Mono(60)),
            "node 3 acknowledged an older term"
        );
        acks.record(NodeId(3), 4, Mono(80));
        assert_eq!(ack_time(&[ids(&[1, 2, 3])]), Some(Mono(80)));
        assert_eq!(
            ack_time(&[ids(&[1, 2, 3]), ids(&[1, 2])]),
            Some(Mono(60)),
            "a joint configuration needs both majorities"
        );
        assert_eq!(ack_time(&[ids(&[1, 2, 3, 4, 5])]), Some(Mono(60)));
    }
}
