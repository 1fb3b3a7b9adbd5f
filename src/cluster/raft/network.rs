//! Raft messages between nodes, and their framing: a length, that many bytes of JSON, then the
//! snapshot data, if any. From level 2 on the frame is a zero length, the real length and a
//! protobuf message. A node that does not support protobuf replies with an error.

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

use super::codec::{self, Numbered, RecordEncoding};
use super::log::Log;
use super::two_node::Hello;
use super::type_config::{LogId, SnapshotMeta, TypeConfig, Vote};
use super::types::{ClientWrite, Level, Transport, TransportError, WriteResponse};
use crate::clock::Mono;
use crate::terms::NodeId;

/// Backoff before retrying an unreachable node.
const UNREACHABLE_BACKOFF_MS: u64 = 100;

/// Size from which a message keeps being sent after openraft's timeout of one lease period.
/// Otherwise it would never get through, and would block all later entries.
const LARGE_MESSAGE_BYTES: usize = 128 << 10;

/// Delay before resending a rejected snapshot, for example to a node that must be upgraded first.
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
    WouldVote(PreVoteRequest),
    /// A write forwarded to the leader.
    Write(ClientWrite),
    /// Requests the current read index from the leader.
    Barrier,
    /// Leadership transfer: the recipient should start an election, as the leader is stopping its
    /// heartbeats.
    TakeOver,
    /// State exchange between two nodes without a witness.
    Hello(Hello),
    /// Announces the sender's highest supported level and requests the recipient's. Releases that
    /// predate levels reply with an error.
    Speaks(Level),
}

/// Pre-vote request. It keeps a node that only lost its own connection from disrupting the cluster.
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
    WouldVote(bool),
    Written(WriteResponse),
    Barrier(u64),
    /// The request was not executed and never will be. Retry with the given leader, if any.
    NotLeader(Option<NodeId>),
    TakingOver,
    Hello(Hello),
    Speaks(Level),
    /// The message could not be decoded or was not allowed.
    Refused(String),
}

/// Encodes a message, followed by `raw`.
pub(crate) fn encode<T: Serialize + Numbered>(
    form: RecordEncoding,
    message: &T,
    raw: &[u8],
) -> Vec<u8> {
    let content = form.encode_value(message);
    let mut bytes = Vec::with_capacity(8 + content.len() + raw.len());
    let length = u32::try_from(content.len()).expect("writes are bounded far below 4 GiB");
    if form == RecordEncoding::Numbered {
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
    T: DeserializeOwned + Numbered,
{
    let (length, rest) = read_length_prefix(bytes)?;
    if length > 0 {
        let (json, raw) = split_payload(rest, length)?;
        let message = serde_json::from_slice(json).map_err(|e| e.to_string())?;
        return Ok((message, raw, RecordEncoding::Json));
    }
    let (length, rest) = self::read_length_prefix(rest)?;
    let (content, raw) = split_payload(rest, length)?;
    Ok((codec::decode(content)?, raw, RecordEncoding::Numbered))
}

fn read_length_prefix(bytes: &[u8]) -> Result<(u32, &[u8]), String> {
    let (length, rest) = bytes.split_first_chunk().ok_or("message too short")?;
    Ok((u32::from_le_bytes(*length), rest))
}

fn split_payload(bytes: &[u8], length: u32) -> Result<(&[u8], &[u8]), String> {
    let parts = bytes.split_at_checked(length as usize);
    parts.ok_or_else(|| "message shorter than its length prefix".into())
}

/// Sends a request to one node and decodes the reply.
pub(crate) async fn send_request(
    transport: &dyn Transport,
    form: RecordEncoding,
    to: NodeId,
    message: &Message,
    raw: &[u8],
) -> Result<Reply, TransportError> {
    send_encoded(transport, to, encode(form, message, raw)).await
}

async fn send_encoded(
    transport: &dyn Transport,
    to: NodeId,
    message: Vec<u8>,
) -> Result<Reply, TransportError> {
    let answer = transport.raft(to, message).await?;
    match decode(&answer) {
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
    fn record(&self, node: NodeId, term: u64, asked: Mono) {
        let mut nodes = self.nodes.lock().expect("no panic while held");
        nodes.insert(node, (term, asked));
    }

    /// Returns the send time of the last request that this node acknowledged.
    pub(crate) fn last_ack(&self, node: NodeId) -> Option<Mono> {
        let nodes = self.nodes.lock().expect("no panic while held");
        nodes.get(&node).map(|(_, asked)| *asked)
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
        let asked = |id: &NodeId| match nodes.get(id) {
            _ if *id == me => Some(now),
            Some((seen, asked)) if *seen == term => Some(*asked),
            _ => None,
        };
        let heard = joint.iter().map(|voters| {
            let mut times: Vec<Option<Mono>> = voters.iter().map(asked).collect();
            times.sort_unstable_by(|a, b| b.cmp(a));
            times.get(voters.len() / 2).copied().flatten()
        });
        heard.min().flatten()
    }
}

/// A large append request in flight.
struct LargeAppend {
    vote: Vote,
    before: Option<LogId>,
    last: Option<LogId>,
    asked: Mono,
    answer: JoinHandle<Result<Reply, TransportError>>,
}

impl Drop for LargeAppend {
    fn drop(&mut self) {
        self.answer.abort();
    }
}

impl LargeAppend {
    /// Returns whether `rpc` contains all the entries in flight, and possibly more.
    fn is_part_of(&self, rpc: &AppendEntriesRequest<TypeConfig>) -> bool {
        self.vote == rpc.vote
            && self.before == rpc.prev_log_id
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
    pub(crate) patience_ms: u64,
}

/// The connection to one node.
pub(crate) struct PeerConnection {
    to: NodeId,
    transport: Arc<dyn Transport>,
    acks: Acks,
    log: Log,
    patience_ms: u64,
    /// The large request in flight, kept when openraft times out and retries.
    long: Option<LargeAppend>,
    /// The latest entry that the follower has acknowledged.
    has: Option<LogId>,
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
            patience_ms: self.patience_ms,
            long: None,
            has: None,
        }
    }
}

type RpcError<E = openraft::error::Infallible> = RPCError<NodeId, EmptyNode, RaftError<NodeId, E>>;

impl PeerConnection {
    async fn request(&self, message: &Message, raw: &[u8]) -> Result<Reply, TransportError> {
        let form = self.log.encoding();
        send_request(self.transport.as_ref(), form, self.to, message, raw).await
    }

    /// Waits for the reply to the large request, and sends heartbeats in parallel so that the
    /// leader does not appear unresponsive. openraft may cancel this future at any time; the
    /// request stays in flight.
    async fn await_large_append(&mut self) -> (Mono, Option<LogId>, Result<Reply, TransportError>) {
        let (to, lost) = (self.to, |why: &str| TransportError::Lost {
            to: self.to,
            why: why.to_owned(),
        });
        let Some(long) = &mut self.long else {
            return (Mono::now(), None, Err(lost("no request is in flight")));
        };
        let beats = async {
            loop {
                tokio::time::sleep(LARGE_APPEND_HEARTBEAT_INTERVAL).await;
                let beat = Message::Append(AppendEntriesRequest {
                    vote: long.vote,
                    prev_log_id: None,
                    entries: Vec::new(),
                    leader_commit: None,
                });
                let asked = Mono::now();
                let reply =
                    send_request(self.transport.as_ref(), self.log.encoding(), to, &beat, &[])
                        .await;
                if let Ok(Reply::Append(Ok(AppendEntriesResponse::Success))) = reply {
                    self.acks.record(to, long.vote.leader_id.term, asked);
                }
            }
        };
        let reply = tokio::select! {
            ended = &mut long.answer => ended,
            () = beats => return (long.asked, None, Err(lost("heartbeats ended"))),
        };
        let (asked, last) = (long.asked, long.last);
        self.long = None;
        let reply = reply.unwrap_or_else(|e| Err(lost(&e.to_string())));
        (asked, last, reply)
    }

    /// Tracks the follower's progress. A follower that lacks an entry it acknowledged was restored
    /// to an older state.
    fn track_follower_progress(
        &mut self,
        response: &AppendEntriesResponse<NodeId>,
        sent: Option<LogId>,
        asked: Option<LogId>,
    ) {
        match response {
            AppendEntriesResponse::Success => self.has = self.has.max(sent),
            AppendEntriesResponse::PartialSuccess(upto) => self.has = self.has.max(*upto),
            AppendEntriesResponse::Conflict if asked <= self.has => {
                tracing::error!(
                    "node {} is missing log entries that it had acknowledged: its disk was rolled \
                     back, for example by restoring a VM snapshot. The entries are being resent, \
                     but any that were stored only there and on a node that has since failed are \
                     lost: check `crm cib log` on another node. Never restore a member's disk; \
                     join the node again instead",
                    self.to
                );
                self.has = None;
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
        if busy_ms > self.patience_ms {
            let why = format!(
                "replication is suspended: this node's disk has been stalled for {busy_ms} ms"
            );
            return Err(Unreachable::new(&AnyError::error(why)).into());
        }
        let (vote, before) = (rpc.vote, rpc.prev_log_id);
        let wanted = rpc.entries.last().map(|entry| entry.log_id);
        // Heartbeats bypass the request in flight.
        let beat = rpc.entries.is_empty();
        if !beat {
            self.long = self.long.take().filter(|long| long.is_part_of(&rpc));
        }
        let (asked, last, reply) = if !beat && self.long.is_some() {
            self.await_large_append().await
        } else {
            let asked = Mono::now();
            let bytes = encode(self.log.encoding(), &Message::Append(rpc), &[]);
            if bytes.len() < LARGE_MESSAGE_BYTES {
                let reply = send_encoded(self.transport.as_ref(), self.to, bytes).await;
                (asked, wanted, reply)
            } else {
                let (transport, to) = (Arc::clone(&self.transport), self.to);
                self.long = Some(LargeAppend {
                    vote,
                    before,
                    last: wanted,
                    asked,
                    answer: tokio::spawn(async move {
                        send_encoded(transport.as_ref(), to, bytes).await
                    }),
                });
                self.await_large_append().await
            }
        };
        match reply {
            Ok(Reply::Append(Ok(response))) => {
                if !matches!(response, AppendEntriesResponse::HigherVote(_)) {
                    self.acks.record(self.to, vote.leader_id.term, asked);
                }
                self.track_follower_progress(&response, last.or(before), before);
                // A follower's acknowledgement counts only once the entry is on the leader's disk
                // too (`log.rs`).
                if let AppendEntriesResponse::Success | AppendEntriesResponse::PartialSuccess(_) =
                    response
                    && let Some(last) = last.or(before)
                {
                    self.log
                        .disk_progress()
                        .wait_until_durable(last.index)
                        .await;
                }
                Ok(match response {
                    // The request has grown since the message in flight was sent.
                    AppendEntriesResponse::Success if last != wanted => {
                        AppendEntriesResponse::PartialSuccess(last)
                    }
                    response => response,
                })
            }
            Ok(Reply::Append(Err(e))) => Err(RemoteError::new(self.to, e).into()),
            Ok(other) => Err(self.unexpected_reply(&other).into()),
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
            closed = &mut cancel => return Err(closed.into()),
            reply = sent => reply,
        };
        match reply {
            // Wait first: openraft would resend it immediately, and it would be rejected again.
            Ok(Ok(refused @ Reply::Refused(_))) => tokio::select! {
                closed = cancel => Err(closed.into()),
                () = tokio::time::sleep(REJECTED_SNAPSHOT_DELAY) => Err(self.unexpected_reply(&refused).into()),
            },
            Ok(Ok(Reply::Snapshot(Ok(response)))) => Ok(response),
            Ok(Ok(Reply::Snapshot(Err(e)))) => Err(RemoteError::new(self.to, e).into()),
            Ok(Ok(other)) => Err(self.unexpected_reply(&other).into()),
            Ok(Err(e @ TransportError::Unreachable { .. })) => Err(Unreachable::new(&e).into()),
            Ok(Err(e)) => Err(NetworkError::new(&e).into()),
            Err(late) => Err(NetworkError::new(&late).into()),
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
        let heard =
            |joint: &[BTreeSet<NodeId>]| acks.majority_ack_time(NodeId(1), 4, joint, Mono(100));
        assert_eq!(heard(&[ids(&[1])]), Some(Mono(100)), "alone");
        assert_eq!(heard(&[ids(&[1, 2, 3])]), None);
        acks.record(NodeId(2), 4, Mono(60));
        acks.record(NodeId(3), 3, Mono(90));
        assert_eq!(
            heard(&[ids(&[1, 2, 3])]),
            Some(Mono(60)),
            "3 is of an older term"
        );
        acks.record(NodeId(3), 4, Mono(80));
        assert_eq!(heard(&[ids(&[1, 2, 3])]), Some(Mono(80)));
        assert_eq!(
            heard(&[ids(&[1, 2, 3]), ids(&[1, 2])]),
            Some(Mono(60)),
            "both of a change"
        );
        assert_eq!(heard(&[ids(&[1, 2, 3, 4, 5])]), Some(Mono(60)));
    }
}
