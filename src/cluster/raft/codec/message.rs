//! Protobuf encoding of Raft messages and of the two-node protocol.

use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};

use super::super::network::{Message, PreVoteRequest, Reply};
use super::super::two_node::{Hello, LogPosition, PeerDownProof, ReportedState, TwoNodeRecord};
use super::super::type_config::SnapshotMeta;
use super::super::types::Level;
use super::{Protobuf, decode_all, decode_optional, decode_required, encode_all, require_field};
use crate::terms::NodeId;
use crate::wire::store;

const VOTE_FIELD: &str = "a vote";

impl Protobuf for Message {
    type Message = store::Message;

    fn to_message(&self) -> store::Message {
        use store::message::Message as Proto;
        let message = match self {
            Self::Append(rpc) => Proto::Append(store::Append {
                vote: Some(rpc.vote.to_message()),
                before: rpc.prev_log_id.as_ref().map(Protobuf::to_message),
                entries: encode_all(&rpc.entries),
                committed: rpc.leader_commit.as_ref().map(Protobuf::to_message),
            }),
            Self::Vote(rpc) => Proto::Ballot(store::Ballot {
                vote: Some(rpc.vote.to_message()),
                last: rpc.last_log_id.as_ref().map(Protobuf::to_message),
            }),
            // The size is left at 0; the recipient takes it from the length of the snapshot data.
            Self::Snapshot(vote, meta) => Proto::Snapshot(store::Snapshot {
                vote: Some(vote.to_message()),
                head: Some((meta.clone(), 0).to_message()),
            }),
            Self::PreVote(request) => Proto::WouldVote(store::WouldVote {
                term: request.term,
                last: request.last.as_ref().map(Protobuf::to_message),
            }),
            Self::Write(write) => Proto::Write(write.to_message()),
            Self::Barrier => Proto::Barrier(store::Nothing {}),
            Self::TransferLeadership => Proto::TakeOver(store::Nothing {}),
            Self::Hello(hello) => Proto::Hello(hello.to_message()),
            Self::SupportedLevel(level) => Proto::Speaks(level.0),
        };
        store::Message {
            message: Some(message),
        }
    }

    fn from_message(message: store::Message) -> Result<Self, String> {
        use store::message::Message as Proto;
        Ok(match require_field(message.message, "a request")? {
            Proto::Append(it) => Self::Append(AppendEntriesRequest {
                vote: decode_required(it.vote, VOTE_FIELD)?,
                prev_log_id: decode_optional(it.before)?,
                entries: decode_all(it.entries)?,
                leader_commit: decode_optional(it.committed)?,
            }),
            Proto::Ballot(it) => Self::Vote(VoteRequest {
                vote: decode_required(it.vote, VOTE_FIELD)?,
                last_log_id: decode_optional(it.last)?,
            }),
            Proto::Snapshot(it) => {
                let (meta, _): (SnapshotMeta, usize) = decode_required(it.head, "a snapshot")?;
                Self::Snapshot(decode_required(it.vote, VOTE_FIELD)?, meta)
            }
            Proto::WouldVote(it) => Self::PreVote(PreVoteRequest {
                term: it.term,
                last: decode_optional(it.last)?,
            }),
            Proto::Write(write) => Self::Write(Protobuf::from_message(write)?),
            Proto::Barrier(store::Nothing {}) => Self::Barrier,
            Proto::TakeOver(store::Nothing {}) => Self::TransferLeadership,
            Proto::Hello(hello) => Self::Hello(Protobuf::from_message(hello)?),
            Proto::Speaks(level) => Self::SupportedLevel(Level(level)),
        })
    }
}

impl Protobuf for Reply {
    type Message = store::Reply;

    fn to_message(&self) -> store::Reply {
        use store::reply::Reply as Proto;
        // A remote error is only logged, so it is sent as text.
        let failed = |why: &dyn std::fmt::Display| Proto::Refused(why.to_string());
        let reply = match self {
            Self::Append(Ok(response)) => Proto::Appended(encode_append_response(response)),
            Self::Append(Err(e)) => failed(e),
            Self::Vote(Ok(response)) => Proto::Voted(store::Voted {
                vote: Some(response.vote.to_message()),
                granted: response.vote_granted,
                last: response.last_log_id.as_ref().map(Protobuf::to_message),
            }),
            Self::Vote(Err(e)) => failed(e),
            Self::Snapshot(Ok(response)) => Proto::Installed(response.vote.to_message()),
            Self::Snapshot(Err(e)) => failed(e),
            Self::PreVote(granted) => Proto::WouldVote(*granted),
            Self::Written(written) => Proto::Written(written.to_message()),
            Self::Barrier(index) => Proto::Barrier(*index),
            Self::NotLeader(leader) => Proto::NotLeader(store::NotLeader {
                leader: leader.map(|id| id.0),
            }),
            Self::TransferAccepted => Proto::TakingOver(store::Nothing {}),
            Self::Hello(hello) => Proto::Hello(hello.to_message()),
            Self::SupportedLevel(level) => Proto::Speaks(level.0),
            Self::Refused(why) => Proto::Refused(why.clone()),
        };
        store::Reply { reply: Some(reply) }
    }

    fn from_message(message: store::Reply) -> Result<Self, String> {
        use store::reply::Reply as Proto;
        Ok(match require_field(message.reply, "a response")? {
            Proto::Appended(it) => Self::Append(Ok(decode_append_response(it)?)),
            Proto::Voted(it) => Self::Vote(Ok(VoteResponse {
                vote: decode_required(it.vote, VOTE_FIELD)?,
                vote_granted: it.granted,
                last_log_id: decode_optional(it.last)?,
            })),
            Proto::Installed(vote) => {
                let vote = Protobuf::from_message(vote)?;
                Self::Snapshot(Ok(SnapshotResponse { vote }))
            }
            Proto::WouldVote(granted) => Self::PreVote(granted),
            Proto::Written(response) => Self::Written(Protobuf::from_message(response)?),
            Proto::Barrier(index) => Self::Barrier(index),
            Proto::NotLeader(it) => Self::NotLeader(it.leader.map(NodeId)),
            Proto::TakingOver(store::Nothing {}) => Self::TransferAccepted,
            Proto::Hello(hello) => Self::Hello(Protobuf::from_message(hello)?),
            Proto::Speaks(level) => Self::SupportedLevel(Level(level)),
            Proto::Refused(why) => Self::Refused(why),
        })
    }
}

fn encode_append_response(response: &AppendEntriesResponse<NodeId>) -> store::Appended {
    use store::appended::Result as Proto;
    let result = match response {
        AppendEntriesResponse::Success => Proto::All(store::Nothing {}),
        AppendEntriesResponse::PartialSuccess(upto) => Proto::Part(store::Part {
            upto: upto.as_ref().map(Protobuf::to_message),
        }),
        AppendEntriesResponse::Conflict => Proto::Conflict(store::Nothing {}),
        AppendEntriesResponse::HigherVote(vote) => Proto::HigherVote(vote.to_message()),
    };
    store::Appended {
        result: Some(result),
    }
}

fn decode_append_response(
    message: store::Appended,
) -> Result<AppendEntriesResponse<NodeId>, String> {
    use store::appended::Result as Proto;
    Ok(match require_field(message.result, "a response")? {
        Proto::All(store::Nothing {}) => AppendEntriesResponse::Success,
        Proto::Part(part) => AppendEntriesResponse::PartialSuccess(decode_optional(part.upto)?),
        Proto::Conflict(store::Nothing {}) => AppendEntriesResponse::Conflict,
        Proto::HigherVote(vote) => AppendEntriesResponse::HigherVote(Protobuf::from_message(vote)?),
    })
}

impl Protobuf for Hello {
    type Message = store::Hello;

    fn to_message(&self) -> store::Hello {
        let state = match self.state {
            ReportedState::Other => store::Says::Other,
            ReportedState::Both => store::Says::Both,
            ReportedState::Sole => store::Says::Sole,
            ReportedState::Outside => store::Says::Outside,
            ReportedState::Deciding => store::Says::Deciding,
            ReportedState::Leaving => store::Says::Leaving,
        };
        store::Hello {
            life: self.life,
            says: state.into(),
            place: Some(store::LogId {
                term: self.membership_position.term,
                index: self.membership_position.index,
            }),
            term: self.term,
        }
    }

    fn from_message(message: store::Hello) -> Result<Self, String> {
        let state = match store::Says::try_from(message.says).unwrap_or_default() {
            store::Says::Unknown => return require_field(None, "a two-node state"),
            store::Says::Other => ReportedState::Other,
            store::Says::Both => ReportedState::Both,
            store::Says::Sole => ReportedState::Sole,
            store::Says::Outside => ReportedState::Outside,
            store::Says::Deciding => ReportedState::Deciding,
            store::Says::Leaving => ReportedState::Leaving,
        };
        let position = require_field(message.place, "a log id")?;
        Ok(Self {
            life: message.life,
            state,
            membership_position: LogPosition {
                term: position.term,
                index: position.index,
            },
            term: message.term,
        })
    }
}

impl Protobuf for TwoNodeRecord {
    type Message = store::PeerDead;

    fn to_message(&self) -> store::PeerDead {
        use store::proof::By;
        let by = match &self.proof {
            PeerDownProof::Device(by) => By::Device(by.clone()),
            PeerDownProof::Human(who) => By::Human(who.clone()),
            PeerDownProof::Left => By::Left(store::Nothing {}),
        };
        store::PeerDead {
            peer: self.peer.0,
            proof: Some(store::Proof { by: Some(by) }),
            at_s: self.at_s,
            alone: self.alone,
        }
    }

    fn from_message(message: store::PeerDead) -> Result<Self, String> {
        use store::proof::By;
        let by = message.proof.and_then(|proof| proof.by);
        Ok(Self {
            peer: NodeId(message.peer),
            proof: match require_field(by, "a proof")? {
                By::Device(by) => PeerDownProof::Device(by),
                By::Human(who) => PeerDownProof::Human(who),
                By::Left(store::Nothing {}) => PeerDownProof::Left,
            },
            at_s: message.at_s,
            alone: message.alone,
        })
    }
}
