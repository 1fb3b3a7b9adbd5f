//! Protobuf encoding of log ids, votes, memberships, entries and the store's identity.

use std::collections::{BTreeMap, BTreeSet};

use openraft::{CommittedLeaderId, EmptyNode, EntryPayload, LeaderId};

use super::super::store::Identity;
use super::super::type_config::{
    Entry, LogId, Membership, Request, SnapshotMeta, StoredMembership, Vote, term_of,
};
use super::{
    Protobuf, decode_all, decode_optional, decode_required, decode_uuid, encode_all, require_field,
};
use crate::terms::NodeId;
use crate::wire::store;

impl Protobuf for LogId {
    type Message = store::LogId;

    fn to_message(&self) -> store::LogId {
        store::LogId {
            term: term_of(self),
            index: self.index,
        }
    }

    fn from_message(message: store::LogId) -> Result<Self, String> {
        // Only the term is stored, since each term has at most one leader.
        let leader = CommittedLeaderId::new(message.term, NodeId::default());
        Ok(Self::new(leader, message.index))
    }
}

impl Protobuf for Vote {
    type Message = store::Vote;

    fn to_message(&self) -> store::Vote {
        store::Vote {
            term: self.leader_id.term,
            candidate: self.leader_id.voted_for.map(|id| id.0),
            committed: self.committed,
        }
    }

    fn from_message(message: store::Vote) -> Result<Self, String> {
        Ok(Self {
            leader_id: LeaderId {
                term: message.term,
                voted_for: message.candidate.map(NodeId),
            },
            committed: message.committed,
        })
    }
}

impl Protobuf for Membership {
    type Message = store::Membership;

    fn to_message(&self) -> store::Membership {
        let ids = |voters: &BTreeSet<NodeId>| store::Voters {
            ids: voters.iter().map(|id| id.0).collect(),
        };
        store::Membership {
            voters: self.get_joint_config().iter().map(ids).collect(),
            nodes: self.nodes().map(|(id, _)| id.0).collect(),
        }
    }

    fn from_message(message: store::Membership) -> Result<Self, String> {
        let ids = |voters: store::Voters| voters.ids.into_iter().map(NodeId).collect();
        let voters: Vec<BTreeSet<NodeId>> = message.voters.into_iter().map(ids).collect();
        let nodes = message
            .nodes
            .into_iter()
            .map(|id| (NodeId(id), EmptyNode {}));
        Ok(Self::new(voters, nodes.collect::<BTreeMap<_, _>>()))
    }
}

impl Protobuf for StoredMembership {
    type Message = store::StoredMembership;

    fn to_message(&self) -> store::StoredMembership {
        store::StoredMembership {
            at: self.log_id().as_ref().map(Protobuf::to_message),
            membership: Some(self.membership().to_message()),
        }
    }

    fn from_message(message: store::StoredMembership) -> Result<Self, String> {
        let membership = decode_required(message.membership, "a membership")?;
        Ok(Self::new(decode_optional(message.at)?, membership))
    }
}

impl Protobuf for Entry {
    type Message = store::Entry;

    fn to_message(&self) -> store::Entry {
        use store::entry::Payload;
        let payload = match &self.payload {
            EntryPayload::Blank => Payload::Blank(store::Nothing {}),
            EntryPayload::Membership(membership) => Payload::Membership(membership.to_message()),
            EntryPayload::Normal(request) => Payload::Writes(store::Writes {
                writes: encode_all(&request.0),
            }),
        };
        store::Entry {
            id: Some(self.log_id.to_message()),
            payload: Some(payload),
        }
    }

    fn from_message(message: store::Entry) -> Result<Self, String> {
        use store::entry::Payload;
        let payload = match require_field(message.payload, "an entry type")? {
            Payload::Blank(store::Nothing {}) => EntryPayload::Blank,
            Payload::Membership(membership) => {
                EntryPayload::Membership(Protobuf::from_message(membership)?)
            }
            Payload::Writes(writes) => EntryPayload::Normal(Request(decode_all(writes.writes)?)),
        };
        Ok(Self {
            log_id: decode_required(message.id, "a log id")?,
            payload,
        })
    }
}

impl Protobuf for Identity {
    type Message = store::Identity;

    fn to_message(&self) -> store::Identity {
        store::Identity {
            cluster: self.cluster.as_bytes().to_vec(),
            node: self.node.0,
            incarnation: self.incarnation.as_bytes().to_vec(),
            founder: self.founder,
        }
    }

    fn from_message(message: store::Identity) -> Result<Self, String> {
        Ok(Self {
            cluster: decode_uuid(&message.cluster)?,
            node: NodeId(message.node),
            incarnation: decode_uuid(&message.incarnation)?,
            founder: message.founder,
        })
    }
}

/// A snapshot's metadata and its size in bytes.
impl Protobuf for (SnapshotMeta, usize) {
    type Message = store::SnapshotHead;

    fn to_message(&self) -> store::SnapshotHead {
        let (meta, bytes) = self;
        store::SnapshotHead {
            last: meta.last_log_id.as_ref().map(Protobuf::to_message),
            membership: Some(meta.last_membership.to_message()),
            name: meta.snapshot_id.clone(),
            bytes: *bytes as u64,
        }
    }

    fn from_message(message: store::SnapshotHead) -> Result<Self, String> {
        let meta = SnapshotMeta {
            last_log_id: decode_optional(message.last)?,
            last_membership: decode_required(message.membership, "a membership")?,
            snapshot_id: message.name,
        };
        let bytes = usize::try_from(message.bytes).map_err(|e| e.to_string())?;
        Ok((meta, bytes))
    }
}
