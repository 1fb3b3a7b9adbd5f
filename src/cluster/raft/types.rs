//! Public types of the Raft module. openraft's own types stay in `type_config.rs` and do not appear
//! here.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::cib::{self, Cib, Command, Patch};
use crate::terms::{NodeId, NodeName, Term};
pub use systole_protocol::raft::{Error, Member, MemberRole, Outcome, WriteResponse};

/// A client's write. A retry with the same `client` and `seq` gets the same response and is not
/// applied again.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ClientWrite {
    /// Client id, chosen at random once per client process.
    pub client: Uuid,
    /// Sequence number of this client's writes, starting at 1.
    pub seq: u64,
    /// If set, the write is valid only in this term. In any other term it is rejected, however late
    /// it arrives.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<Term>,
    /// The content of the write.
    pub body: WriteBody,
}

impl ClientWrite {
    /// Creates a CIB write.
    pub fn cib(client: Uuid, seq: u64, command: Command) -> Self {
        Self::new(client, seq, WriteBody::Cib(Box::new(command)))
    }

    /// Creates a cluster change.
    pub fn cluster(client: Uuid, seq: u64, change: ClusterChange) -> Self {
        Self::new(client, seq, WriteBody::Cluster(change))
    }

    /// Creates a write of either kind.
    pub fn new(client: Uuid, seq: u64, body: WriteBody) -> Self {
        Self {
            client,
            seq,
            term: None,
            body,
        }
    }

    /// Restricts the write to one term.
    pub fn in_term(self, term: Term) -> Self {
        Self {
            term: Some(term),
            ..self
        }
    }
}

/// The content of a write.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum WriteBody {
    /// A CIB command.
    Cib(Box<Command>),
    /// A change to the cluster state outside the CIB.
    Cluster(ClusterChange),
}

/// A change to the replicated state outside the CIB. Raft's own membership follows `members`, not
/// the other way round.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum ClusterChange {
    /// Bootstraps a new cluster; always its first write.
    Found {
        /// The cluster's display name.
        name: String,
        /// The cluster's UUID, used in certificates and data directories.
        uuid: Uuid,
        /// The bootstrapping node.
        member: Member,
        /// Unix time on that node, in seconds.
        now_s: i64,
    },
    /// Records a newly issued join token.
    AddToken(TokenRecord),
    /// Revokes an unused token.
    DropToken {
        /// Hash of the token's secret.
        hash: String,
    },
    /// Adds a node that presented a join token. The response contains its node id.
    Join {
        /// Hash of the presented secret.
        hash: String,
        /// Unix time on the node handling the request, compared with the token's expiry.
        now_s: i64,
        /// The node's name.
        name: NodeName,
        /// The node's listen addresses.
        addresses: Vec<SocketAddr>,
        /// SHA-256 of the node's public key. A retry with the same key gets the same response.
        key: String,
        /// The highest level that the joining node supports.
        #[serde(default)]
        speaks: Level,
    },
    /// Enrols a remote node that presented a remote token. It does not become a member and gets no
    /// id.
    Enrol {
        /// Hash of the presented secret.
        hash: String,
        /// Unix time on the node handling the request, in seconds.
        now_s: i64,
        /// SHA-256 of the node's public key. A retry with the same key gets the same response.
        key: String,
    },
    /// Removes a member. Its id is never reused.
    Remove {
        /// The member's id.
        id: NodeId,
        /// Unix time on the requesting node, in seconds.
        now_s: i64,
    },
    /// Changes a member's role.
    SetRole {
        /// The member's id.
        id: NodeId,
        /// The new role.
        role: MemberRole,
    },
    /// Enables or disables two-node mode, in which one of two voters continues alone after fencing
    /// the other.
    TwoNode {
        /// Whether the mode is enabled.
        on: bool,
    },
    /// Changes a member's listen addresses.
    SetAddresses {
        /// The member's id.
        id: NodeId,
        /// The new addresses, preferred first.
        addresses: Vec<SocketAddr>,
    },
    /// Changes keys, certificates or CAs.
    Keys(KeyChange),
    /// Applies a CIB change that is rolled back unless it is confirmed in time.
    Try {
        /// The change.
        command: Box<Command>,
        /// Confirmation timeout, in seconds from the command's timestamp.
        within_s: u64,
    },
    /// Confirms or rolls back an unconfirmed change.
    EndTrial {
        /// The change's number in the history.
        number: u64,
        /// True to confirm the change, false to roll it back.
        keep: bool,
        /// The requester and their comment.
        origin: cib::Origin,
        /// Unix time on the requesting node, in seconds.
        now_s: i64,
    },
    /// Raises the cluster level from this entry on.
    Raise {
        /// The new level.
        level: Level,
        /// The level that each member supports.
        speaks: Vec<(NodeId, Level)>,
    },
}

/// Replicated information about a member's certificate.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    /// Generation of the certificate. All earlier generations are rejected.
    pub generation: u64,
    /// SHA-256 of the certificate's public key.
    pub key: String,
    /// SHA-256 of the issuer's certificate.
    pub issuer: String,
    /// Expiry as Unix time, in seconds.
    pub until_s: i64,
    /// The CAs in the member's on-disk trust store.
    #[serde(default)]
    pub trusts: BTreeSet<String>,
}

/// A CA that issues member certificates.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuthorityRecord {
    /// SHA-256 of the CA certificate.
    pub fingerprint: String,
    /// The CA certificate in PEM format.
    pub pem: String,
}

/// A change to certificates or CAs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyChange {
    /// A member now uses this certificate on all its connections.
    Uses {
        /// The member's id.
        id: NodeId,
        /// Generation of the certificate.
        generation: u64,
        /// SHA-256 of the certificate's public key.
        key: String,
        /// SHA-256 of the issuer's certificate.
        issuer: String,
        /// Expiry as Unix time, in seconds.
        until_s: i64,
    },
    /// A member has persisted these CAs as trusted.
    Trusts {
        /// The member's id.
        id: NodeId,
        /// SHA-256 of each CA certificate.
        authorities: BTreeSet<String>,
    },
    /// Adds a new CA alongside the current one.
    AddAuthority {
        /// The current CA. It is included because the replicated state lists no CA before the first
        /// rotation.
        present: AuthorityRecord,
        /// The new CA.
        new: AuthorityRecord,
    },
    /// Removes a CA that is no longer used.
    DropAuthority {
        /// SHA-256 of the CA certificate.
        fingerprint: String,
    },
}

/// A cluster level. Each release that changes replicated behaviour increments it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Level(pub u32);

impl Level {
    /// The level at the beginning of every log.
    pub const FIRST: Self = Self(1);
    /// Entries, votes and snapshots are protobuf, and validation is lenient.
    pub const PROTOBUF: Self = Self(2);
    /// The status section holds the ownership record.
    pub const OWNERSHIP: Self = Self(3);
    /// The log orders lifecycle transitions.
    pub const LIFECYCLE: Self = Self(4);
    /// The level at which this release runs.
    pub const MAX_SUPPORTED: Self = Self::LIFECYCLE;
}

impl Default for Level {
    fn default() -> Self {
        Self::FIRST
    }
}

impl std::fmt::Display for Level {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

/// An issued join token. Only its holder knows the secret itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenRecord {
    /// SHA-256 of the secret.
    pub hash: String,
    /// Expiry as Unix time, in seconds.
    pub expires_s: i64,
    /// The role of the node that joins with this token.
    pub role: MemberRole,
    /// The joining node's key and the id that the node was assigned. `None` until the token is
    /// used.
    #[serde(default)]
    pub used: Option<(String, NodeId)>,
    /// If set, the token is for the remote node of this name and does not add a member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remote: Option<NodeName>,
}

/// One applied write, as delivered to subscribers.
#[derive(Debug, Clone)]
pub struct Change {
    /// Log index.
    pub index: u64,
    /// The CIB before the write.
    pub before: Cib,
    /// The CIB after the write.
    pub after: Cib,
    /// The resulting patch; `None` if nothing changed, the write was rejected, or a snapshot
    /// replaced the state.
    pub patch: Option<Arc<Patch>>,
    /// The write; `None` if a snapshot replaced the state.
    pub write: Option<Arc<ClientWrite>>,
    /// The write's outcome.
    pub outcome: Option<Outcome>,
    /// Whether members were added, removed or changed.
    pub members_changed: bool,
}

impl Change {
    /// Returns whether the whole state was replaced, so that anything derived from earlier changes
    /// must be recomputed.
    pub fn is_reset(&self) -> bool {
        self.write.is_none()
    }
}

/// The current leader, as known to this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Leadership {
    /// The highest term known to this node.
    pub term: Term,
    /// The leader of that term, once known.
    pub leader: Option<NodeId>,
    /// Whether this node is the leader. True only if a majority has confirmed its leadership in
    /// this term, after the daemon started.
    pub mine: bool,
}

/// Raft timeouts and intervals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timing {
    /// Interval between the leader's heartbeats.
    pub heartbeat_ms: u64,
    /// Leader lease: a voter that heard a leader within this time votes for no other node.
    pub lease_ms: u64,
    /// Election timeout: a voter that hears no leader for this long starts a pre-vote.
    pub election_ms: u64,
    /// Delay added to a voter's election timeout for each voter with a lower id, not counting the
    /// leader, so that the voters do not all campaign at once.
    pub stagger_ms: u64,
    /// Time after which a write without a response is reported as having an unknown outcome.
    pub write_deadline_ms: u64,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            heartbeat_ms: 150,
            lease_ms: 300,
            election_ms: 360,
            stagger_ms: 50,
            write_deadline_ms: 20_000,
        }
    }
}

impl Timing {
    /// Returns the default timing multiplied by `factor`, for slow networks.
    pub fn scaled(factor: u64) -> Self {
        let normal = Self::default();
        Self {
            heartbeat_ms: normal.heartbeat_ms * factor,
            lease_ms: normal.lease_ms * factor,
            election_ms: normal.election_ms * factor,
            stagger_ms: normal.stagger_ms * factor,
            write_deadline_ms: normal.write_deadline_ms,
        }
    }
}

/// Delivers Raft messages to other nodes. Implemented by `rpc` and by tests.
#[async_trait::async_trait]
pub trait Transport: Send + Sync + 'static {
    /// Delivers a Raft message and returns the reply from the recipient's [`super::Raft::receive`].
    async fn raft(&self, to: NodeId, message: Vec<u8>) -> Result<Vec<u8>, TransportError>;

    /// Passes the members' addresses to the transport; called after each change.
    fn members(&self, members: &BTreeMap<NodeId, Member>);
}

/// Why a message could not be delivered.
#[derive(Debug, Clone, thiserror::Error)]
pub enum TransportError {
    /// The message was definitely not delivered.
    #[error("node {to} cannot be reached: {why}")]
    Unreachable {
        /// The recipient.
        to: NodeId,
        /// The cause.
        why: String,
    },
    /// The message may have been delivered.
    #[error("connection to node {to} was lost: {why}")]
    Lost {
        /// The recipient.
        to: NodeId,
        /// The cause.
        why: String,
    },
}
