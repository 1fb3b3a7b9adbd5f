//! Protobuf encoding of Raft messages and of the two-node protocol.

use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse,
};

use super::super::network::{Message, Reply, WouldVote};
use super::super::two_node::{Hello, Place, Proof, Record, Says};
use super::super::type_config::SnapshotMeta;
use super::super::types::Level;
use super::{Numbered, all, each, known, must, perhaps};
use crate::terms::NodeId;
use crate::wire::store;

const VOTE: &str = "a vote";

impl Numbered for Message {
    type Message = store::Message;

    fn to_message(&self) -> store::Message {
        use store::message::Message as Is;
        let message = match self {
            Self::Append(rpc) => Is::Append(store::Append {
                vote: Some(rpc.vote.to_message()),
                before: rpc.prev_log_id.as_ref().map(Numbered::to_message),
                entries: each(&rpc.entries),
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
        Ok(match known(message.message, "a request")? {
            Is::Append(it) => Self::Append(AppendEntriesRequest {
                vote: must(it.vote, VOTE)?,
                prev_log_id: perhaps(it.before)?,
                entries: all(it.entries)?,
                leader_commit: perhaps(it.committed)?,
            }),
            Is::Ballot(it) => Self::Vote(VoteRequest {
                vote: must(it.vote, VOTE)?,
                last_log_id: perhaps(it.last)?,
            }),
            Is::Snapshot(it) => {
                let (meta, _): (SnapshotMeta, usize) = must(it.head, "a snapshot")?;
                Self::Snapshot(must(it.vote, VOTE)?, meta)
            }
            Is::WouldVote(it) => Self::WouldVote(WouldVote {
                term: it.term,
                last: perhaps(it.last)?,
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
            Self::Append(Ok(response)) => Is::Appended(appended(response)),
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
        Ok(match known(message.reply, "a response")? {
            Is::Appended(it) => Self::Append(Ok(response(it)?)),
            Is::Voted(it) => Self::Vote(Ok(VoteResponse {
                vote: must(it.vote, VOTE)?,
                vote_granted: it.granted,
                last_log_id: perhaps(it.last)?,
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

fn appended(response: &AppendEntriesResponse<NodeId>) -> store::Appended {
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

fn response(message: store::Appended) -> Result<AppendEntriesResponse<NodeId>, String> {
    use store::appended::Result as Is;
    Ok(match known(message.result, "a response")? {
        Is::All(store::Nothing {}) => AppendEntriesResponse::Success,
        Is::Part(part) => AppendEntriesResponse::PartialSuccess(perhaps(part.upto)?),
        Is::Conflict(store::Nothing {}) => AppendEntriesResponse::Conflict,
        Is::HigherVote(vote) => AppendEntriesResponse::HigherVote(Numbered::of_message(vote)?),
    })
}

impl Numbered for Hello {
    type Message = store::Hello;

    fn to_message(&self) -> store::Hello {
        let says = match self.says {
            Says::Other => store::Says::Other,
            Says::Both => store::Says::Both,
            Says::Sole => store::Says::Sole,
            Says::Outside => store::Says::Outside,
            Says::Deciding => store::Says::Deciding,
            Says::Leaving => store::Says::Leaving,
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
            store::Says::Unknown => return known(None, "a two-node state"),
            store::Says::Other => Says::Other,
            store::Says::Both => Says::Both,
            store::Says::Sole => Says::Sole,
            store::Says::Outside => Says::Outside,
            store::Says::Deciding => Says::Deciding,
            store::Says::Leaving => Says::Leaving,
        };
        let place = known(message.place, "a log id")?;
        Ok(Self {
            life: message.life,
            says,
            place: Place {
                term: place.term,
                index: place.index,
            },
            term: message.term,
        })
    }
}

impl Numbered for Record {
    type Message = store::PeerDead;

    fn to_message(&self) -> store::PeerDead {
        use store::proof::By;
        let by = match &self.proof {
            Proof::Device(by) => By::Device(by.clone()),
            Proof::Human(who) => By::Human(who.clone()),
            Proof::Left => By::Left(store::Nothing {}),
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
            proof: match known(by, "a proof")? {
                By::Device(by) => Proof::Device(by),
                By::Human(who) => Proof::Human(who),
                By::Left(store::Nothing {}) => Proof::Left,
            },
            at_s: message.at_s,
            alone: message.alone,
        })
    }
}
