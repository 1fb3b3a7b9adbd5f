//! Wire encoding of lease messages. Below cluster level 2 they are postcard frames, which older
//! releases understand. Quorum lease messages are protobuf (`proto/lease.proto`) in flagged frames.
//! Both may share one connection, because nodes learn of a new level at different times.

use std::collections::BTreeSet;
use std::io;

use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use uuid::Uuid;

use super::quorum_lease::VoterConfigId;
use super::types::{
    AdvertisedPolicy, Event, LeaderGrant, LeaseRefusal, QuorumHeartbeat, RenewalRequest, Startup,
    VoterResponse,
};
use crate::terms::{Disks, LeaseExpiryPolicy, NodeId, Term};
use crate::wire::lease;

/// Flag in the length field of a protobuf frame.
const PROTOBUF_FLAG: u16 = 1 << 15;
/// Size limit for postcard messages, which are a few dozen bytes in practice.
const MAX_POSTCARD_BYTES: usize = 512;

/// A lease request.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum LeaseRequest {
    Renewal(RenewalRequest),
    Question(QuorumHeartbeat),
}

/// A response to a lease request.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum LeaseResponse {
    Grant(LeaderGrant),
    Answer(VoterResponse),
}

impl LeaseRequest {
    /// Returns the sender named in the message.
    pub(super) fn sender(&self) -> NodeId {
        match self {
            Self::Renewal(renewal) => renewal.node,
            Self::Question(question) => question.node,
        }
    }

    pub(super) fn event(self) -> Event {
        match self {
            Self::Renewal(renewal) => Event::Renewal(renewal),
            Self::Question(question) => Event::Question(question),
        }
    }
}

impl LeaseResponse {
    pub(super) fn event(self, from: NodeId) -> Event {
        match self {
            Self::Grant(grant) => Event::Grant { from, grant },
            Self::Answer(answer) => Event::Answer { from, answer },
        }
    }
}

/// A message that can be encoded in a frame.
pub(super) trait Form: Sized {
    /// Returns the frame's flag and payload.
    fn write(&self) -> io::Result<(u16, Vec<u8>)>;
    fn read_old(body: &[u8]) -> io::Result<Self>;
    fn read_numbered(body: &[u8]) -> io::Result<Self>;
}

impl Form for LeaseRequest {
    fn write(&self) -> io::Result<(u16, Vec<u8>)> {
        match self {
            Self::Renewal(renewal) => {
                let body = postcard::to_stdvec(renewal).map_err(io::Error::other)?;
                Ok((0, body))
            }
            Self::Question(question) => {
                Ok((PROTOBUF_FLAG, encode_heartbeat(question).encode_to_vec()))
            }
        }
    }

    fn read_old(body: &[u8]) -> io::Result<Self> {
        let renewal = postcard::from_bytes(body).map_err(io::Error::other)?;
        Ok(Self::Renewal(renewal))
    }

    fn read_numbered(body: &[u8]) -> io::Result<Self> {
        let question = lease::Question::decode(body).map_err(io::Error::other)?;
        Ok(Self::Question(decode_heartbeat(question)))
    }
}

impl Form for LeaseResponse {
    fn write(&self) -> io::Result<(u16, Vec<u8>)> {
        match self {
            Self::Grant(grant) => {
                let body = postcard::to_stdvec(grant).map_err(io::Error::other)?;
                Ok((0, body))
            }
            Self::Answer(answer) => Ok((PROTOBUF_FLAG, encode_response(answer).encode_to_vec())),
        }
    }

    fn read_old(body: &[u8]) -> io::Result<Self> {
        let grant = postcard::from_bytes(body).map_err(io::Error::other)?;
        Ok(Self::Grant(grant))
    }

    fn read_numbered(body: &[u8]) -> io::Result<Self> {
        let answer = lease::Answer::decode(body).map_err(io::Error::other)?;
        Ok(Self::Answer(decode_response(answer)))
    }
}

/// Writes one frame.
pub(super) async fn write_frame<W: AsyncWriteExt + Unpin>(
    to: &mut W,
    word: &impl Form,
) -> io::Result<()> {
    let (mark, body) = word.write()?;
    let length = u16::try_from(body.len())
        .ok()
        .filter(|n| n & PROTOBUF_FLAG == 0);
    let length = length.ok_or_else(|| frame_too_long_error(body.len()))?;
    let mut frame = Vec::with_capacity(body.len() + 2);
    frame.extend_from_slice(&(length | mark).to_be_bytes());
    frame.extend_from_slice(&body);
    to.write_all(&frame).await?;
    to.flush().await
}

/// Reads one frame.
pub(super) async fn read_frame<T: Form>(from: &mut (impl AsyncReadExt + Unpin)) -> io::Result<T> {
    let head = from.read_u16().await?;
    let length = usize::from(head & !PROTOBUF_FLAG);
    let is_numbered = head & PROTOBUF_FLAG != 0;
    if !is_numbered && length > MAX_POSTCARD_BYTES {
        return Err(frame_too_long_error(length));
    }
    let mut body = vec![0; length];
    from.read_exact(&mut body).await?;
    match is_numbered {
        true => T::read_numbered(&body),
        false => T::read_old(&body),
    }
}

fn frame_too_long_error(length: usize) -> io::Error {
    io::Error::other(format!("lease message is too long ({length} bytes)"))
}

fn encode_heartbeat(question: &QuorumHeartbeat) -> lease::Question {
    let life = |(node, life): &(NodeId, u64)| lease::Life {
        node: node.0,
        life: *life,
    };
    let suspicion = |(node, silent_ms): &(NodeId, u64)| lease::Suspicion {
        node: node.0,
        silent_ms: *silent_ms,
    };
    lease::Question {
        suspects: question.suspects.iter().map(suspicion).collect(),
        node: question.node.0,
        life: question.life,
        number: question.number,
        heard: question.heard,
        term: question.term.0,
        roll: Some(encode_voter_config_id(question.roll)),
        wanted_ms: question.wanted_ms,
        word: Some(encode_advertised_policy(question.word)),
        doubts: question.doubts.iter().map(|node| node.0).collect(),
        dead: question.dead.iter().map(life).collect(),
    }
}

fn decode_heartbeat(question: lease::Question) -> QuorumHeartbeat {
    let suspects = question.suspects.iter();
    QuorumHeartbeat {
        suspects: suspects.map(|it| (NodeId(it.node), it.silent_ms)).collect(),
        node: NodeId(question.node),
        life: question.life,
        number: question.number,
        heard: question.heard,
        term: Term(question.term),
        roll: decode_voter_config_id(question.roll),
        wanted_ms: question.wanted_ms,
        word: question
            .word
            .map(decode_advertised_policy)
            .unwrap_or_default(),
        doubts: question.doubts.into_iter().map(NodeId).collect(),
        dead: question
            .dead
            .into_iter()
            .map(|dead| (NodeId(dead.node), dead.life))
            .collect(),
    }
}

fn encode_response(answer: &VoterResponse) -> lease::Answer {
    let refusal = |refusal: &LeaseRefusal| lease::Refusal {
        node: refusal.node.0,
        ends_in_ms: refusal.ends_in_ms,
        said: refusal.said.map(|(word, _)| encode_advertised_policy(word)),
        said_ago_ms: refusal.said.map_or(0, |(_, ago_ms)| ago_ms),
        renewed_ago_ms: refusal.renewed_ago_ms,
    };
    let set = |set: &BTreeSet<NodeId>| lease::VoterSet {
        nodes: set.iter().map(|node| node.0).collect(),
    };
    lease::Answer {
        number: answer.number,
        term: answer.term.0,
        promise_ms: answer.promise_ms,
        is_over: answer.is_over,
        refusals: answer.refusals.iter().map(refusal).collect(),
        roll: Some(encode_voter_config_id(answer.roll)),
        voters: answer.voters.iter().map(set).collect(),
    }
}

fn decode_response(answer: lease::Answer) -> VoterResponse {
    let refusal = |refusal: lease::Refusal| LeaseRefusal {
        node: NodeId(refusal.node),
        ends_in_ms: refusal.ends_in_ms,
        said: refusal
            .said
            .map(|word| (decode_advertised_policy(word), refusal.said_ago_ms)),
        renewed_ago_ms: refusal.renewed_ago_ms,
    };
    let set = |set: lease::VoterSet| set.nodes.into_iter().map(NodeId).collect();
    VoterResponse {
        number: answer.number,
        term: Term(answer.term),
        promise_ms: answer.promise_ms,
        is_over: answer.is_over,
        refusals: answer.refusals.into_iter().map(refusal).collect(),
        roll: decode_voter_config_id(answer.roll),
        voters: answer.voters.into_iter().map(set).collect(),
    }
}

pub(super) fn encode_voter_config_id(roll: VoterConfigId) -> lease::Roll {
    lease::Roll {
        term: roll.term,
        index: roll.index,
    }
}

pub(super) fn decode_voter_config_id(roll: Option<lease::Roll>) -> VoterConfigId {
    roll.map_or_else(VoterConfigId::default, |roll| VoterConfigId {
        term: roll.term,
        index: roll.index,
    })
}

fn encode_advertised_policy(word: AdvertisedPolicy) -> lease::Word {
    lease::Word {
        pledge: word.pledge.map(|pledge| lease::Pledge {
            lets_go: pledge.lets_go,
            watchdog_ms: pledge.watchdog_ms,
            disks: encode_disks(pledge.disks),
        }),
        drift_ms: word.drift_ms,
        stop_ms: word.stop_ms,
        suspect_ms: word.suspect_ms,
        loss_ms: word.loss_ms,
        boot: word.startup.boot,
        resumed: word.startup.resumed,
    }
}

fn encode_disks(disks: Disks) -> Vec<Vec<u8>> {
    let ids = disks.all().map(|id| id.unwrap_or(Uuid::max()));
    ids.map(|id| id.as_bytes().to_vec()).collect()
}

/// An invalid UUID counts as an unreadable disk.
fn decode_disks(disks: &[Vec<u8>]) -> Disks {
    let id = |bytes: &Vec<u8>| Uuid::from_slice(bytes).ok().filter(|id| !id.is_max());
    Disks::new(disks.iter().map(id))
}

fn decode_advertised_policy(word: lease::Word) -> AdvertisedPolicy {
    AdvertisedPolicy {
        pledge: word.pledge.map(|pledge| LeaseExpiryPolicy {
            lets_go: pledge.lets_go,
            watchdog_ms: pledge.watchdog_ms,
            disks: decode_disks(&pledge.disks),
        }),
        drift_ms: word.drift_ms,
        stop_ms: word.stop_ms,
        suspect_ms: word.suspect_ms,
        loss_ms: word.loss_ms,
        startup: Startup {
            boot: word.boot,
            resumed: word.resumed,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WORD: AdvertisedPolicy = AdvertisedPolicy {
        pledge: Some(LeaseExpiryPolicy {
            lets_go: true,
            watchdog_ms: 5_000,
            disks: Disks::NONE,
        }),
        drift_ms: 100,
        stop_ms: 500,
        suspect_ms: 950,
        loss_ms: 5_000,
        startup: Startup {
            boot: 99,
            resumed: true,
        },
    };

    async fn travelled<T: Form>(word: &T) -> (Vec<u8>, T) {
        let mut frame = Vec::new();
        write_frame(&mut frame, word)
            .await
            .expect("fits into a frame");
        let read = read_frame(&mut frame.as_slice())
            .await
            .expect("is understood");
        (frame, read)
    }

    #[tokio::test]
    async fn quorum_lease_messages_round_trip() {
        let roll = VoterConfigId { term: 3, index: 77 };
        let question = LeaseRequest::Question(QuorumHeartbeat {
            node: NodeId(2),
            life: u64::MAX,
            number: 9_000,
            heard: 8_900,
            term: Term(4),
            roll,
            wanted_ms: 10_000,
            word: WORD,
            doubts: vec![NodeId(1), NodeId(3)],
            dead: vec![(NodeId(3), 17)],
            suspects: vec![(NodeId(4), 4_800)],
        });
        assert_eq!(travelled(&question).await.1, question);
        let refusal = |node, ends_in_ms, said| LeaseRefusal {
            node: NodeId(node),
            ends_in_ms,
            said,
            renewed_ago_ms: said.map(|_| 0),
        };
        let disks = Disks::new([Some(Uuid::from_u128(7)), None]);
        let obeys = AdvertisedPolicy {
            pledge: WORD
                .pledge
                .map(|pledge| LeaseExpiryPolicy { disks, ..pledge }),
            ..WORD
        };
        let answer = LeaseResponse::Answer(VoterResponse {
            number: 9_000,
            term: Term(4),
            promise_ms: 10_000,
            is_over: true,
            roll,
            voters: vec![[1, 2].map(NodeId).into(), [2, 3].map(NodeId).into()],
            refusals: vec![refusal(1, -700, Some((obeys, 40))), refusal(3, 9_999, None)],
        });
        assert_eq!(travelled(&answer).await.1, answer);
    }

    #[tokio::test]
    async fn legacy_encoding_is_unchanged() {
        let renewal = LeaseRequest::Renewal(RenewalRequest {
            term: Term(2),
            node: NodeId(3),
            incarnation: 300,
            ask: 5,
            echo: Some(4),
            pledge: WORD.pledge,
        });
        let (frame, read) = travelled(&renewal).await;
        assert_eq!(read, renewal);
        assert_eq!(frame, [0, 11, 2, 3, 172, 2, 5, 1, 4, 1, 1, 136, 39]);
        let grant = LeaseResponse::Grant(LeaderGrant {
            term: Term(2),
            ask: 5,
            grant: 6,
            valid_ms: 1_100,
        });
        let (frame, read) = travelled(&grant).await;
        assert_eq!(read, grant);
        assert_eq!(frame, [0, 5, 2, 5, 6, 204, 8]);
    }
}
