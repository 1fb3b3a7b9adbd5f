//! Wire encoding of lease messages: protobuf (`proto/lease.proto`) in frames with a length.

use std::collections::BTreeSet;
use std::io;

use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use uuid::Uuid;

use super::progress::{self, Progress};
use super::quorum_lease::VoterConfigId;
use super::types::{
    AdvertisedPolicy, Event, LeaseRefusal, QuorumHeartbeat, Startup, VoterResponse,
};
use crate::progress_wire;
use crate::terms::{Disks, LeaseExpiryPolicy, NodeId, Term};
use crate::wire::lease;

/// Flag in the length field of a protobuf frame.
const PROTOBUF_FLAG: u16 = 1 << 15;

/// A heartbeat with its sender's progress report.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct LeaseRequest(pub(super) QuorumHeartbeat, pub(super) Progress);

/// A response to a lease request.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum LeaseResponse {
    VoterResponse(VoterResponse),
    /// The machine with this boot id is a second one that runs as the recipient.
    Duplicate(u64),
}

impl LeaseRequest {
    /// Returns the sender named in the message.
    pub(super) fn sender(&self) -> NodeId {
        self.0.node
    }

    /// Returns the event for an authenticated request, and records its progress report.
    pub(super) fn event(self) -> Event {
        let Self(heartbeat, progress) = self;
        progress::record(heartbeat.node, heartbeat.life, progress);
        Event::Heartbeat(heartbeat)
    }
}

impl LeaseResponse {
    pub(super) fn event(self, from: NodeId) -> Event {
        match self {
            Self::VoterResponse(response) => Event::Response {
                from,
                answer: response,
            },
            Self::Duplicate(boot) => {
                progress::record_duplicate(boot);
                Event::Tick
            }
        }
    }
}

/// A message that can be encoded in a frame.
pub(super) trait LeaseFrame: Sized {
    fn encode(&self) -> Vec<u8>;
    fn decode(body: &[u8]) -> io::Result<Self>;
}

impl LeaseFrame for LeaseRequest {
    fn encode(&self) -> Vec<u8> {
        let progress = Some(self.1).filter(|it| *it != Progress::default());
        let mut body = encode_heartbeat(&self.0).encode_to_vec();
        body.extend(progress_wire::Heartbeat { progress }.encode_to_vec());
        body
    }

    fn decode(body: &[u8]) -> io::Result<Self> {
        let heartbeat = lease::Question::decode(body).map_err(io::Error::other)?;
        let appended = progress_wire::Heartbeat::decode(body).map_err(io::Error::other)?;
        let progress = appended.progress.unwrap_or_default();
        Ok(Self(decode_heartbeat(heartbeat), progress))
    }
}

impl LeaseFrame for LeaseResponse {
    fn encode(&self) -> Vec<u8> {
        match self {
            Self::VoterResponse(response) => encode_response(response).encode_to_vec(),
            Self::Duplicate(boot) => {
                let duplicate_boot = *boot;
                progress_wire::Response { duplicate_boot }.encode_to_vec()
            }
        }
    }

    fn decode(body: &[u8]) -> io::Result<Self> {
        let response = lease::Answer::decode(body).map_err(io::Error::other)?;
        let appended = progress_wire::Response::decode(body).map_err(io::Error::other)?;
        Ok(match appended.duplicate_boot {
            0 => Self::VoterResponse(decode_response(response)),
            boot => Self::Duplicate(boot),
        })
    }
}

/// Writes one frame.
pub(super) async fn write_frame<W: AsyncWriteExt + Unpin>(
    to: &mut W,
    message: &impl LeaseFrame,
) -> io::Result<()> {
    let body = message.encode();
    let length = u16::try_from(body.len())
        .ok()
        .filter(|n| n & PROTOBUF_FLAG == 0);
    let length = length.ok_or_else(|| frame_too_long_error(body.len()))?;
    let mut frame = Vec::with_capacity(body.len() + 2);
    frame.extend_from_slice(&(length | PROTOBUF_FLAG).to_be_bytes());
    frame.extend_from_slice(&body);
    to.write_all(&frame).await?;
    to.flush().await
}

/// Reads one frame.
pub(super) async fn read_frame<T: LeaseFrame>(
    from: &mut (impl AsyncReadExt + Unpin),
) -> io::Result<T> {
    let length = from.read_u16().await?.checked_sub(PROTOBUF_FLAG);
    let length = length.ok_or_else(|| io::Error::other("lease message is not protobuf"))?;
    let mut body = vec![0; usize::from(length)];
    from.read_exact(&mut body).await?;
    T::decode(&body)
}

fn frame_too_long_error(length: usize) -> io::Error {
    io::Error::other(format!("lease message is too long ({length} bytes)"))
}

fn encode_heartbeat(heartbeat: &QuorumHeartbeat) -> lease::Question {
    let incarnation = |(node, incarnation): &(NodeId, u64)| lease::Life {
        node: node.0,
        life: *incarnation,
    };
    let suspicion = |(node, silent_ms): &(NodeId, u64)| lease::Suspicion {
        node: node.0,
        silent_ms: *silent_ms,
    };
    lease::Question {
        suspects: heartbeat.suspects.iter().map(suspicion).collect(),
        node: heartbeat.node.0,
        life: heartbeat.life,
        number: heartbeat.number,
        heard: heartbeat.heard,
        term: heartbeat.term.0,
        raft_term: heartbeat.raft_term.map(|it| it.0),
        roll: Some(encode_voter_config_id(heartbeat.roll)),
        wanted_ms: heartbeat.wanted_ms,
        word: Some(encode_advertised_policy(heartbeat.word)),
        doubts: heartbeat.doubts.iter().map(|node| node.0).collect(),
        dead: heartbeat.dead.iter().map(incarnation).collect(),
    }
}

fn decode_heartbeat(heartbeat: lease::Question) -> QuorumHeartbeat {
    let suspects = heartbeat.suspects.iter();
    QuorumHeartbeat {
        suspects: suspects.map(|it| (NodeId(it.node), it.silent_ms)).collect(),
        node: NodeId(heartbeat.node),
        life: heartbeat.life,
        number: heartbeat.number,
        heard: heartbeat.heard,
        term: Term(heartbeat.term),
        raft_term: heartbeat.raft_term.map(Term),
        roll: decode_voter_config_id(heartbeat.roll),
        wanted_ms: heartbeat.wanted_ms,
        word: heartbeat
            .word
            .map(decode_advertised_policy)
            .unwrap_or_default(),
        doubts: heartbeat.doubts.into_iter().map(NodeId).collect(),
        dead: heartbeat
            .dead
            .into_iter()
            .map(|dead| (NodeId(dead.node), dead.life))
            .collect(),
    }
}

fn encode_response(response: &VoterResponse) -> lease::Answer {
    let refusal = |refusal: &LeaseRefusal| lease::Refusal {
        node: refusal.node.0,
        ends_in_ms: refusal.ends_in_ms,
        said: refusal
            .said
            .map(|(policy, _)| encode_advertised_policy(policy)),
        said_ago_ms: refusal.said.map_or(0, |(_, ago_ms)| ago_ms),
        renewed_ago_ms: refusal.renewed_ago_ms,
    };
    let set = |set: &BTreeSet<NodeId>| lease::VoterSet {
        nodes: set.iter().map(|node| node.0).collect(),
    };
    lease::Answer {
        number: response.number,
        term: response.term.0,
        raft_term: response.raft_term.map(|it| it.0),
        promise_ms: response.promise_ms,
        is_over: response.is_over,
        refusals: response.refusals.iter().map(refusal).collect(),
        roll: Some(encode_voter_config_id(response.roll)),
        unrefused_ms: response.unrefused_ms,
        voters: response.voters.iter().map(set).collect(),
    }
}

fn decode_response(response: lease::Answer) -> VoterResponse {
    let refusal = |refusal: lease::Refusal| LeaseRefusal {
        node: NodeId(refusal.node),
        ends_in_ms: refusal.ends_in_ms,
        said: refusal
            .said
            .map(|policy| (decode_advertised_policy(policy), refusal.said_ago_ms)),
        renewed_ago_ms: refusal.renewed_ago_ms,
    };
    let set = |set: lease::VoterSet| set.nodes.into_iter().map(NodeId).collect();
    VoterResponse {
        number: response.number,
        term: Term(response.term),
        raft_term: response.raft_term.map(Term),
        promise_ms: response.promise_ms,
        is_over: response.is_over,
        refusals: response.refusals.into_iter().map(refusal).collect(),
        roll: decode_voter_config_id(response.roll),
        unrefused_ms: response.unrefused_ms,
        voters: response.voters.into_iter().map(set).collect(),
    }
}

pub(super) fn encode_voter_config_id(voter_config: VoterConfigId) -> lease::Roll {
    lease::Roll {
        term: voter_config.term,
        index: voter_config.index,
    }
}

pub(super) fn decode_voter_config_id(voter_config: Option<lease::Roll>) -> VoterConfigId {
    voter_config.map_or_else(VoterConfigId::default, |voter_config| VoterConfigId {
        term: voter_config.term,
        index: voter_config.index,
    })
}

fn encode_advertised_policy(policy: AdvertisedPolicy) -> lease::Word {
    lease::Word {
        pledge: policy.pledge.map(|expiry_policy| lease::Pledge {
            lets_go: expiry_policy.lets_go,
            watchdog_ms: expiry_policy.watchdog_ms,
            disks: encode_disks(expiry_policy.disks),
        }),
        drift_ms: policy.drift_ms,
        stop_ms: policy.stop_ms,
        suspect_ms: policy.suspect_ms,
        loss_ms: policy.loss_ms,
        boot: policy.startup.boot,
        resumed: policy.startup.resumed,
    }
}

fn encode_disks(disks: Disks) -> Vec<Vec<u8>> {
    let ids = disks.all().map(|id| id.unwrap_or(Uuid::max()));
    ids.map(|id| id.as_bytes().to_vec()).collect()
}

/// Decodes the UUIDs of SBD disks. An invalid UUID counts as an unreadable disk.
fn decode_disks(disks: &[Vec<u8>]) -> Disks {
    let id = |bytes: &Vec<u8>| Uuid::from_slice(bytes).ok().filter(|id| !id.is_max());
    Disks::new(disks.iter().map(id))
}

fn decode_advertised_policy(policy: lease::Word) -> AdvertisedPolicy {
    AdvertisedPolicy {
        pledge: policy.pledge.map(|expiry_policy| LeaseExpiryPolicy {
            lets_go: expiry_policy.lets_go,
            watchdog_ms: expiry_policy.watchdog_ms,
            disks: decode_disks(&expiry_policy.disks),
        }),
        drift_ms: policy.drift_ms,
        stop_ms: policy.stop_ms,
        suspect_ms: policy.suspect_ms,
        loss_ms: policy.loss_ms,
        startup: Startup {
            boot: policy.boot,
            resumed: policy.resumed,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const POLICY: AdvertisedPolicy = AdvertisedPolicy {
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

    async fn round_trip<T: LeaseFrame>(message: &T) -> (Vec<u8>, T) {
        let mut frame = Vec::new();
        write_frame(&mut frame, message)
            .await
            .expect("fits into a frame");
        let read = read_frame(&mut frame.as_slice())
            .await
            .expect("is understood");
        (frame, read)
    }

    #[tokio::test]
    async fn quorum_lease_messages_round_trip() {
        let voter_config = VoterConfigId { term: 3, index: 77 };
        let heartbeat = LeaseRequest(
            QuorumHeartbeat {
                node: NodeId(2),
                life: u64::MAX,
                number: 9_000,
                heard: 8_900,
                term: Term(4),
                roll: voter_config,
                raft_term: Some(Term(4)),
                wanted_ms: 10_000,
                word: POLICY,
                doubts: vec![NodeId(1), NodeId(3)],
                dead: vec![(NodeId(3), 17)],
                suspects: vec![(NodeId(4), 4_800)],
            },
            Progress {
                unwritten_ms: 12_000,
                unreached_ms: Some(0),
                ..Progress::default()
            },
        );
        assert_eq!(round_trip(&heartbeat).await.1, heartbeat);
        let refusal = |node, ends_in_ms, advertised| LeaseRefusal {
            node: NodeId(node),
            ends_in_ms,
            said: advertised,
            renewed_ago_ms: advertised.map(|_| 0),
        };
        let disks = Disks::new([Some(Uuid::from_u128(7)), None]);
        let with_disks = AdvertisedPolicy {
            pledge: POLICY.pledge.map(|expiry_policy| LeaseExpiryPolicy {
                disks,
                ..expiry_policy
            }),
            ..POLICY
        };
        let response = LeaseResponse::VoterResponse(VoterResponse {
            number: 9_000,
            term: Term(4),
            raft_term: Some(Term(4)),
            promise_ms: 10_000,
            is_over: true,
            unrefused_ms: 70,
            roll: voter_config,
            voters: vec![[1, 2].map(NodeId).into(), [2, 3].map(NodeId).into()],
            refusals: vec![
                refusal(1, -700, Some((with_disks, 40))),
                refusal(3, 9_999, None),
            ],
        });
        assert_eq!(round_trip(&response).await.1, response);
    }

    #[tokio::test]
    async fn frame_without_the_flag_is_an_error() {
        let (mut frame, _) = round_trip(&LeaseResponse::Duplicate(7)).await;
        frame[0] = 0;
        let read = read_frame::<LeaseResponse>(&mut frame.as_slice()).await;
        assert!(read.is_err());
    }
}
