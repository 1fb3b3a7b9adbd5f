//! Members, and the results of writes.

use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::AffectedObject;
use crate::cib;
use crate::terms::{CrmExit, NodeId, NodeName};
use crate::xml::Element;

/// The response to a write. It is computed when the write is applied, so it is the same on every
/// node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct WriteResponse {
    /// Log index of the write.
    pub index: u64,
    /// Whether the write was applied or rejected.
    pub outcome: Outcome,
}

/// Whether a write was applied or rejected.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Outcome {
    /// Applied, with the CIB command's output, if any.
    Done(Option<Element>),
    /// A member was added.
    Joined {
        /// The new member's id.
        id: NodeId,
    },
    /// Rejected by the CIB; nothing changed.
    Failed(cib::Error),
    /// Rejected by the cluster; nothing changed.
    Refused {
        /// Exit status for command-line tools.
        exit: CrmExit,
        /// The object, the cause and the remedy.
        message: String,
    },
}

impl Outcome {
    /// Returns the exit status for command-line tools.
    pub fn exit(&self) -> CrmExit {
        match self {
            Self::Done(_) | Self::Joined { .. } => CrmExit::OK,
            Self::Failed(error) => error.exit(),
            Self::Refused { exit, .. } => *exit,
        }
    }

    /// Returns the error message, if the write was rejected.
    pub fn message(&self) -> Option<String> {
        match self {
            Self::Done(_) | Self::Joined { .. } => None,
            Self::Failed(error) => Some(error.to_string()),
            Self::Refused { message, .. } => Some(message.clone()),
        }
    }
}

/// A member's role in the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberRole {
    /// Votes, keeps the log, runs resources.
    Voter,
    /// Keeps the log and runs resources, but does not vote.
    Learner,
    /// Votes and keeps the log, never runs resources.
    Witness,
}

impl MemberRole {
    /// Returns whether this role counts toward quorum.
    pub fn votes(self) -> bool {
        self != Self::Learner
    }

    /// Returns whether this role may run resources.
    pub fn runs_resources(self) -> bool {
        self != Self::Witness
    }
}

impl std::fmt::Display for MemberRole {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            Self::Voter => "voter",
            Self::Learner => "learner",
            Self::Witness => "witness",
        })
    }
}

impl std::str::FromStr for MemberRole {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "voter" => Ok(Self::Voter),
            "learner" => Ok(Self::Learner),
            "witness" => Ok(Self::Witness),
            _ => Err(format!(
                "`{text}` is not a member role: use voter, learner or witness"
            )),
        }
    }
}

/// A member of the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The node id: a small number that is never reused.
    pub id: NodeId,
    /// The node name.
    pub name: NodeName,
    /// Listen addresses for peers, preferred first.
    pub addresses: Vec<SocketAddr>,
    /// The member's role.
    pub role: MemberRole,
    /// SHA-256 of the public key with which the member joined.
    pub key: String,
}

/// Identity of a data directory. It is used to reject a directory that was copied from another node
/// or assembled from the files of two directories.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The cluster's UUID.
    pub cluster: Uuid,
    /// The node's id.
    pub node: NodeId,
    /// Random id chosen when the directory was created, so that a node that lost its data cannot
    /// return with the same identity.
    pub incarnation: Uuid,
    /// Whether this node bootstraps the cluster, and so may start as the only voter.
    pub founder: bool,
}

impl std::fmt::Display for Identity {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "node {} of cluster {}", self.node, self.cluster)
    }
}

/// One configuration change.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HistoryEntry {
    /// Sequence number of the change in this cluster, starting at 1.
    pub number: u64,
    /// Log index.
    pub index: u64,
    /// Unix time on the requesting node, in seconds.
    pub time_s: i64,
    /// The requesting node.
    pub node: String,
    /// The client tool.
    pub client: String,
    /// The user name.
    pub user: String,
    /// The user id reported by that node's kernel; `None` for changes made by the cluster itself.
    #[serde(default)]
    pub uid: Option<u32>,
    /// The user's comment.
    pub comment: String,
    /// CIB version after the change, as `ADMIN_EPOCH.EPOCH.NUM_UPDATES`.
    pub version: String,
    /// The affected objects.
    #[serde(default)]
    pub objects: Vec<AffectedObject>,
    /// The patch (`<diff>`); `None` if it is too large.
    pub patch: Option<Arc<str>>,
    /// `<configuration>` after the change; `None` for older entries.
    pub configuration: Option<Arc<str>>,
}

/// Errors of the Raft module.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// There is no leader; nothing was written.
    #[error("no leader within {0} ms: a majority of the voters must be up and connected")]
    NoLeader(u64),
    /// The write timed out. It may have been applied, or may still be.
    #[error(
        "no answer within {0} ms: the write may or may not take effect; check the CIB before \
         retrying"
    )]
    Unknown(u64),
    /// The write is too large; nothing was written.
    #[error("the write is too large: {0} bytes, the limit is {1}")]
    TooLarge(usize, usize),
    /// This node has no Raft data on disk.
    #[error("this node has not joined a cluster: run `systole init` or `systole join TOKEN`")]
    NotJoined,
    /// The data directory belongs to another node or cluster.
    #[error("{path} belongs to {found}, but this node is {wanted}; {cure}")]
    Foreign {
        /// The file.
        path: String,
        /// The identity in the file.
        found: String,
        /// The expected identity.
        wanted: String,
        /// The remedy.
        cure: String,
    },
    /// Data on disk is corrupt.
    #[error(
        "{path}: {record} is damaged ({detail}); it is repaired once the other nodes have quorum \
         without this one. Otherwise remove this node from the cluster, move its data directory \
         aside and join again"
    )]
    Damaged {
        /// The file.
        path: String,
        /// The corrupt record.
        record: String,
        /// How the corruption was detected.
        detail: String,
    },
    /// Data on disk is intact, but was written by a newer release.
    #[error(
        "{path}: {record} was written by a newer release ({detail}): upgrade this node and keep \
         its data, which is intact"
    )]
    Newer {
        /// The file.
        path: String,
        /// The unreadable record.
        record: String,
        /// How that was detected.
        detail: String,
    },
    /// A disk operation failed.
    #[error("failed to {action} {path}: {detail}")]
    Disk {
        /// The operation.
        action: &'static str,
        /// The file.
        path: String,
        /// The system's error message.
        detail: String,
    },
    /// Raft stopped on a fatal error.
    #[error("raft has stopped on this node: {0}")]
    Stopped(String),
    /// A membership change was rejected.
    #[error("{0}")]
    Refused(String),
}
