//! Protobuf encoding of Raft messages and of the two-node protocol.

use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};

use super::super::network::{Message, PreVoteRequest, Reply};
use super::super::two_node::{Hello, LogPosition, PeerDownProof, ReportedState, TwoNodeRecord};
use super::super::type_config::SnapshotMeta;
use super::super::types::Level;
use super::{Numbered, decode_all, decode_optional, decode_required, encode_all, require_field};
use crate::terms::NodeId;
use crate::wire::store;

const VOTE_FIELD: &str = "a vote";

impl Numbered for Message {
    type Message = store::Message;

    fn to_message(&self) -> store::Message {
        use store::message::Message as Is;
        let message = match self {
            Self::Append(rpc) => Is::Append(store::Append {
                vote: Some(rpc.vote.to_message()),
                before: rpc.prev_log_id.as_ref().map(Numbered::to_message),
                entries: encode_all(&rpc.entries),
                committed: rpc.leader_commit.as_ref().map(Numbered::to_message),
            }),
            Self::Vote(rpc) => Is::Ballot(store::Ballot {
                vote: Some(rpc.vote.to_message()),
                last: rpc.last_log_id.as_ref().map(Numbered::to_message),
            }),
            // The size is left at 0; the recipient sees it from the data.
            Self::Snapshot(vote, meta) => Is::Snapshot(store::Snapshot {
                vote: Some(vote.to_message()),
                head: Some((meta.clone(), 0).to_message()),
            }),
            Self::WouldVote(question) => Is::WouldVote(store::WouldVote {
                term: question.term,
                last: question.last.as_ref().map(Numbered::to_message),
            }),
            Self::Write(write) => Is::Write(write.to_message()),
            Self::Barrier => Is::Barrier(store::Nothing {}),
            Self::TakeOver => Is::TakeOver(store::Nothing {}),
            Self::Hello(hello) => Is::Hello(hello.to_message()),
            Self::Speaks(level) => Is::Speaks(level.0),
        };
        store::Message {
            message: Some(message),
        }
    }

    fn of_message(message: store::Message) -> Result<Self, String> {
        use store::message::Message as Is;
        Ok(match require_field(message.message, "a request")? {
            Is::Append(it) => Self::Append(AppendEntriesRequest {
                vote: decode_required(it.vote, VOTE_FIELD)?,
                prev_log_id: decode_optional(it.before)?,
                entries: decode_all(it.entries)?,
                leader_commit: decode_optional(it.committed)?,
            }),
            Is::Ballot(it) => Self::Vote(VoteRequest {
                vote: decode_required(it.vote, VOTE_FIELD)?,
                last_log_id: decode_optional(it.last)?,
            }),
            Is::Snapshot(it) => {
                let (meta, _): (SnapshotMeta, usize) = decode_required(it.head, "a snapshot")?;
                Self::Snapshot(decode_required(it.vote, VOTE_FIELD)?, meta)
            }
            Is::WouldVote(it) => Self::WouldVote(PreVoteRequest {
                term: it.term,
                last: decode_optional(it.last)?,
            }),
            Is::Write(write) => Self::Write(Numbered::of_message(write)?),
            Is::Barrier(store::Nothing {}) => Self::Barrier,
            Is::TakeOver(store::Nothing {}) => Self::TakeOver,
            Is::Hello(hello) => Self::Hello(Numbered::of_message(hello)?),
            Is::Speaks(level) => Self::Speaks(Level(level)),
        })
    }
}

impl Numbered for Reply {
    type Message = store::Reply;

    fn to_message(&self) -> store::Reply {
        use store::reply::Reply as Is;
        // A remote error is only logged, so it is sent as text.
        let failed = |why: &dyn std::fmt::Display| Is::Refused(why.to_string());
        let reply = match self {
            Self::Append(Ok(response)) => Is::Appended(encode_append_response(response)),
            Self::Append(Err(e)) => failed(e),
            Self::Vote(Ok(response)) => Is::Voted(store::Voted {
                vote: Some(response.vote.to_message()),
                granted: response.vote_granted,
                last: response.last_log_id.as_ref().map(Numbered::to_message),
            }),
            Self::Vote(Err(e)) => failed(e),
            Self::Snapshot(Ok(response)) => Is::Installed(response.vote.to_message()),
            Self::Snapshot(Err(e)) => failed(e),
            Self::WouldVote(yes) => Is::WouldVote(*yes),
            Self::Written(answer) => Is::Written(answer.to_message()),
            Self::Barrier(index) => Is::Barrier(*index),
            Self::NotLeader(leader) => Is::NotLeader(store::NotLeader {
                leader: leader.map(|id| id.0),
            }),
            Self::TakingOver => Is::TakingOver(store::Nothing {}),
            Self::Hello(hello) => Is::Hello(hello.to_message()),
            Self::Speaks(level) => Is::Speaks(level.0),
            Self::Refused(why) => Is::Refused(why.clone()),
        };
        store::Reply { reply: Some(reply) }
    }

    fn of_message(message: store::Reply) -> Result<Self, String> {
        use store::reply::Reply as Is;
        Ok(match require_field(message.reply, "a response")? {
            Is::Appended(it) => Self::Append(Ok(decode_append_response(it)?)),
            Is::Voted(it) => Self::Vote(Ok(VoteResponse {
                vote: decode_required(it.vote, VOTE_FIELD)?,
                vote_granted: it.granted,
                last_log_id: decode_optional(it.last)?,
            })),
            Is::Installed(vote) => {
                let vote = Numbered::of_message(vote)?;
                Self::Snapshot(Ok(SnapshotResponse { vote }))
            }
            Is::WouldVote(yes) => Self::WouldVote(yes),
            Is::Written(answer) => Self::Written(Numbered::of_message(answer)?),
            Is::Barrier(index) => Self::Barrier(index),
            Is::NotLeader(it) => Self::NotLeader(it.leader.map(NodeId)),
            Is::TakingOver(store::Nothing {}) => Self::TakingOver,
            Is::Hello(hello) => Self::Hello(Numbered::of_message(hello)?),
            Is::Speaks(level) => Self::Speaks(Level(level)),
            Is::Refused(why) => Self::Refused(why),
        })
    }
}

fn encode_append_response(response: &AppendEntriesResponse<NodeId>) -> store::Appended {
    use store::appended::Result as Is;
    let result = match response {
        AppendEntriesResponse::Success => Is::All(store::Nothing {}),
        AppendEntriesResponse::PartialSuccess(upto) => Is::Part(store::Part {
            upto: upto.as_ref().map(Numbered::to_message),
        }),
        AppendEntriesResponse::Conflict => Is::Conflict(store::Nothing {}),
        AppendEntriesResponse::HigherVote(vote) => Is::HigherVote(vote.to_message()),
    };
    store::Appended {
        result: Some(result),
    }
}

fn decode_append_response(
    message: store::Appended,
) -> Result<AppendEntriesResponse<NodeId>, String> {
    use store::appended::Result as Is;
    Ok(match require_field(message.result, "a response")? {
        Is::All(store::Nothing {}) => AppendEntriesResponse::Success,
        Is::Part(part) => AppendEntriesResponse::PartialSuccess(decode_optional(part.upto)?),
        Is::Conflict(store::Nothing {}) => AppendEntriesResponse::Conflict,
        Is::HigherVote(vote) => AppendEntriesResponse::HigherVote(Numbered::of_message(vote)?),
    })
}

impl Numbered for Hello {
    type Message = store::Hello;

    fn to_message(&self) -> store::Hello {
        let says = match self.says {
            ReportedState::Other => store::Says::Other,
            ReportedState::Both => store::Says::Both,
            ReportedState::Sole => store::Says::Sole,
            ReportedState::Outside => store::Says::Outside,
            ReportedState::Deciding => store::Says::Deciding,
            ReportedState::Leaving => store::Says::Leaving,
        };
        store::Hello {
            life: self.life,
            says: says.into(),
            place: Some(store::LogId {
                term: self.place.term,
                index: self.place.index,
            }),
            term: self.term,
        }
    }

    fn of_message(message: store::Hello) -> Result<Self, String> {
        let says = match store::Says::try_from(message.says).unwrap_or_default() {
            store::Says::Unknown => return require_field(None, "a two-node state"),
            store::Says::Other => ReportedState::Other,
            store::Says::Both => ReportedState::Both,
            store::Says::Sole => ReportedState::Sole,
            store::Says::Outside => ReportedState::Outside,
            store::Says::Deciding => ReportedState::Deciding,
            store::Says::Leaving => ReportedState::Leaving,
        };
        let place = require_field(message.place, "a log id")?;
        Ok(Self {
            life: message.life,
            says,
            place: LogPosition {
                term: place.term,
                index: place.index,
            },
            term: message.term,
        })
    }
}

impl Numbered for TwoNodeRecord {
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

    fn of_message(message: store::PeerDead) -> Result<Self, String> {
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
