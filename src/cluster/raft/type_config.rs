//! Type configuration for openraft. These types are private to this module.

use std::io::Cursor;

use openraft::EmptyNode;
use serde::{Deserialize, Serialize};

use super::types::{ClientWrite, ClusterChange, Level, WriteBody, WriteResponse};
use crate::terms::NodeId;

/// Payload of one log entry: the writes that were queued when the leader proposed it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Request(pub(crate) Vec<ClientWrite>);

impl Request {
    /// Returns the cluster level that this entry sets, if that level is higher than this release
    /// supports.
    pub(crate) fn unsupported_level(&self) -> Option<Level> {
        self.0.iter().find_map(|write| match &write.body {
            WriteBody::Cluster(ClusterChange::Raise { level, .. }) => {
                Some(*level).filter(|level| level.is_too_new())
            }
            _ => None,
        })
    }
}

/// The responses to an entry's writes, in the same order.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Response(pub(crate) Vec<WriteResponse>);

openraft::declare_raft_types!(
    pub(crate) TypeConfig:
        D = Request,
        R = Response,
        NodeId = NodeId,
        Node = EmptyNode,
        Entry = openraft::Entry<TypeConfig>,
        SnapshotData = Cursor<Vec<u8>>,
        AsyncRuntime = super::runtime::Runtime,
);

pub(crate) type Entry = openraft::Entry<TypeConfig>;
pub(crate) type LogId = openraft::LogId<NodeId>;
pub(crate) type Vote = openraft::Vote<NodeId>;
pub(crate) type StorageError = openraft::StorageError<NodeId>;
pub(crate) type Membership = openraft::Membership<NodeId, EmptyNode>;
pub(crate) type StoredMembership = openraft::StoredMembership<NodeId, EmptyNode>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<NodeId, EmptyNode>;
pub(crate) type Metrics = openraft::RaftMetrics<NodeId, EmptyNode>;
pub(crate) type RaftInstance = openraft::Raft<TypeConfig>;

/// Returns the term in which an entry was proposed.
pub(crate) fn term_of(id: &LogId) -> u64 {
    id.leader_id.term
}

/// For a membership entry, returns its index and whether every quorum of that membership includes a
/// node other than the leader.
pub(crate) fn membership_needs_peers(entry: &Entry) -> Option<(u64, bool)> {
    let openraft::EntryPayload::Membership(membership) = &entry.payload else {
        return None;
    };
    let groups = membership.get_joint_config();
    Some((
        entry.log_id.index,
        groups.iter().any(|group| group.len() > 1),
    ))
}
