//! The words of this room. openraft's own types stay behind `types.rs`; nothing here mentions them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::cib::{self, Cib, Command, Patch};
use crate::terms::{CrmExit, NodeId, NodeName, Term};
use crate::xml::Element;

/// What a writer sends. Sent again with the same `client` and `seq` it is answered again, not applied again.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ClientWrite {
    /// Who writes: drawn once per process of a client.
    pub client: Uuid,
    /// Counts the writes of this client, from 1.
    pub seq: u64,
    /// The term in which it is meant, if it is good for that one only: under another leader it is refused, however late it
    /// arrives there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<Term>,
    /// What is written.
    pub body: Body,
}

impl ClientWrite {
    /// A write to the CIB.
    pub fn cib(client: Uuid, seq: u64, command: Command) -> Self {
        Self::new(client, seq, Body::Cib(Box::new(command)))
    }

    /// A change of the cluster itself.
    pub fn cluster(client: Uuid, seq: u64, change: ClusterChange) -> Self {
        Self::new(client, seq, Body::Cluster(change))
    }

    fn new(client: Uuid, seq: u64, body: Body) -> Self {
        Self {
            client,
            seq,
            term: None,
            body,
        }
    }

    /// The same, good for one term only.
    pub fn in_term(self, term: Term) -> Self {
        Self {
            term: Some(term),
            ..self
        }
    }
}

/// What is written.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Body {
    /// A change of the CIB.
    Cib(Box<Command>),
    /// A change of the cluster itself.
    Cluster(ClusterChange),
}

/// A change of what stands beside the CIB. Raft's own membership follows `members`, not the other way round.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum ClusterChange {
    /// The first write of a new cluster.
    Found {
        /// The cluster's name, for people.
        name: String,
        /// The cluster's identity, for certificates and data directories.
        uuid: Uuid,
        /// The node that founds it.
        member: Member,
        /// Seconds since 1970 there.
        now_s: i64,
    },
    /// A join token was handed out.
    AddToken(TokenRecord),
    /// A token is withdrawn before its use.
    DropToken {
        /// As in its record.
        hash: String,
    },
    /// A node shows a token and becomes a member. The answer carries its node id.
    Join {
        /// Hash of the secret that it showed.
        hash: String,
        /// Wall-clock seconds at the node that serves it, compared with the token's expiry.
        now_s: i64,
        /// The node's name.
        name: NodeName,
        /// Where it listens.
        addresses: Vec<SocketAddr>,
        /// SHA-256 of its public key: a repeated request with the same key gets the same answer.
        key: String,
        /// What its program speaks. Written where all members know the word, and then it counts.
        #[serde(default, skip_serializing_if = "Level::is_first")]
        speaks: Level,
    },
    /// A machine shows a token that was made for a remote node. It becomes no member and gets no id.
    Enrol {
        /// Hash of the secret that it showed.
        hash: String,
        /// Wall-clock seconds at the node that serves it.
        now_s: i64,
        /// SHA-256 of its public key: a repeated request with the same key gets the same answer.
        key: String,
    },
    /// A member is taken out. Its id is never used again.
    Remove {
        /// Which one.
        id: NodeId,
        /// Seconds since 1970 at the node that asks.
        now_s: i64,
    },
    /// A member gets another role.
    SetRole {
        /// Which one.
        id: NodeId,
        /// Its new role.
        role: MemberRole,
    },
    /// Two voters without a witness: a node that has fenced its peer goes on alone, or no more.
    TwoNode {
        /// Whether it is on.
        on: bool,
    },
    /// A member listens elsewhere.
    SetAddresses {
        /// Which one.
        id: NodeId,
        /// Where it listens, the preferred one first.
        addresses: Vec<SocketAddr>,
    },
    /// Keys, certificates, authorities.
    Keys(KeyChange),
    /// A change of the CIB that is taken back unless it is confirmed in time.
    Try {
        /// The change.
        command: Box<Command>,
        /// Seconds from the time of the command.
        within_s: u64,
    },
    /// A trial ends.
    EndTrial {
        /// Which: the number of its change in the history.
        number: u64,
        /// The change stays, or is taken back.
        keep: bool,
        /// Who ends it, and why.
        origin: cib::Origin,
        /// Seconds since 1970 there.
        now_s: i64,
    },
    /// All members speak this level: from here on it is used. Nobody writes this while a member does not know the word.
    Raise {
        /// The new level.
        level: Level,
        /// What each member has said that it speaks.
        speaks: Vec<(NodeId, Level)>,
    },
}

/// What became of a write. The same on every node, because it is computed when the write is applied.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Answer {
    /// Place in the log.
    pub index: u64,
    /// Done or refused.
    pub outcome: Outcome,
}

/// Done or refused.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Outcome {
    /// Applied, with the answer of a CIB command, where it has one.
    Done(Option<Element>),
    /// A member was added.
    Joined {
        /// Its id.
        id: NodeId,
    },
    /// The CIB refused it, nothing changed.
    Failed(cib::Error),
    /// The cluster refused it, nothing changed.
    Refused {
        /// What a tool ends with.
        exit: CrmExit,
        /// What was wrong with which object, and the cure.
        message: String,
    },
}

impl Outcome {
    /// What a tool ends with.
    pub fn exit(&self) -> CrmExit {
        match self {
            Self::Done(_) | Self::Joined { .. } => CrmExit::OK,
            Self::Failed(error) => error.exit(),
            Self::Refused { exit, .. } => *exit,
        }
    }

    /// The reason, if it was refused.
    pub fn message(&self) -> Option<String> {
        match self {
            Self::Done(_) | Self::Joined { .. } => None,
            Self::Failed(error) => Some(error.to_string()),
            Self::Refused { message, .. } => Some(message.clone()),
        }
    }
}

/// What a member does in the cluster.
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
    /// Does it count for the majority?
    pub fn votes(self) -> bool {
        self != Self::Learner
    }

    /// May resources run there?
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
                "`{text}` is not a role of a member: use voter, learner or witness"
            )),
        }
    }
}

/// A machine that belongs to the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// Its id: small, never used again.
    pub id: NodeId,
    /// Its name.
    pub name: NodeName,
    /// Where it listens for peers, the preferred one first.
    pub addresses: Vec<SocketAddr>,
    /// What it does.
    pub role: MemberRole,
    /// SHA-256 of the public key with which it joined.
    pub key: String,
}

/// What is known of a member's certificate.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Credential {
    /// Which of its certificates it is: all before it are refused.
    pub generation: u64,
    /// SHA-256 of its public key.
    pub key: String,
    /// SHA-256 of the certificate of who signed it.
    pub issuer: String,
    /// Until when it is good, in seconds since 1970.
    pub until_s: i64,
    /// Authorities that the member trusts, on its disk.
    #[serde(default)]
    pub trusts: BTreeSet<String>,
}

/// Somebody whose signature makes a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuthorityRecord {
    /// SHA-256 of its certificate.
    pub fingerprint: String,
    /// Its certificate.
    pub pem: String,
}

/// A change of keys.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyChange {
    /// A member uses this certificate, on all its connections.
    Uses {
        /// Which one.
        id: NodeId,
        /// Its certificate.
        generation: u64,
        /// SHA-256 of its public key.
        key: String,
        /// SHA-256 of the certificate of who signed it.
        issuer: String,
        /// Until when it is good.
        until_s: i64,
    },
    /// A member trusts these, and will after a restart.
    Trusts {
        /// Which one.
        id: NodeId,
        /// SHA-256 of their certificates.
        authorities: BTreeSet<String>,
    },
    /// There is a new authority beside the present one.
    AddAuthority {
        /// The present one, which the state does not know before the first change.
        present: AuthorityRecord,
        /// The new one.
        new: AuthorityRecord,
    },
    /// Nobody needs it any more.
    DropAuthority {
        /// SHA-256 of its certificate.
        fingerprint: String,
    },
}

/// A level, as a number that each release which changes a common rule raises by one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Level(pub u32);

impl Level {
    /// Of nodes that know of no level, and of a cluster in which there was one.
    pub const FIRST: Self = Self(1);
    /// Entries, votes and snapshots are messages with numbered fields, on disk and between nodes.
    pub const NUMBERED: Self = Self(2);
    /// The status section holds the ownership record, and leases carry what a node does when they
    /// end. The encoding on disk is that of [`Self::NUMBERED`].
    pub const OWNERSHIP: Self = Self(3);
    /// The greatest that this release speaks.
    pub const OURS: Self = Self::OWNERSHIP;

    /// Whether it need not be written; serde asks for a reference.
    pub(super) fn is_first(&self) -> bool {
        *self == Self::FIRST
    }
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

/// A token that was handed out and not yet used. The secret itself is known only to the one who carries it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenRecord {
    /// SHA-256 of the secret.
    pub hash: String,
    /// Seconds since 1970 after which it is worthless.
    pub expires_s: i64,
    /// What the node that uses it will do.
    pub role: MemberRole,
    /// Who used it, once it was used: its key, and the id it got.
    #[serde(default)]
    pub used: Option<(String, NodeId)>,
    /// It is for the remote node of this name, and makes no member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remote: Option<NodeName>,
}

/// One applied write, as subscribers see it.
#[derive(Debug, Clone)]
pub struct Change {
    /// Place in the log.
    pub index: u64,
    /// The CIB before.
    pub before: Cib,
    /// The CIB after.
    pub after: Cib,
    /// What the command changed; none when it changed nothing, was refused, or the whole state was replaced by a snapshot.
    pub patch: Option<Arc<Patch>>,
    /// The write; none when the whole state was replaced by a snapshot.
    pub write: Option<Arc<ClientWrite>>,
    /// Its outcome.
    pub outcome: Option<Outcome>,
    /// Members were added, removed or changed.
    pub members_changed: bool,
}

impl Change {
    /// The whole state was replaced: whatever was derived from earlier changes must be derived again.
    pub fn is_reset(&self) -> bool {
        self.write.is_none()
    }
}

/// Who leads, as far as this node knows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Leadership {
    /// The newest term known here.
    pub term: Term,
    /// The leader of that term, once known.
    pub leader: Option<NodeId>,
    /// This node leads, and a majority has confirmed it in this term since the daemon started.
    pub mine: bool,
}

/// How long is long.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timing {
    /// The leader lets itself be heard this often.
    pub heartbeat_ms: u64,
    /// Voters that heard a leader within this time elect no other one.
    pub lease_ms: u64,
    /// A voter that heard nothing for so long asks the others whether they agree to an election.
    pub election_ms: u64,
    /// Each further voter (by id) waits this much longer, so that they do not all ask at once.
    pub stagger_ms: u64,
    /// A write without an answer after this time is answered with "unknown".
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
    /// All times multiplied, for slow networks.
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

/// Why this room could not do what it was asked.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// Nothing was written.
    #[error("no leader within {0} ms: a majority of the voters must be up and connected")]
    NoLeader(u64),
    /// It may have been written, or may still be.
    #[error("no answer within {0} ms: whether the write takes effect is unknown")]
    Unknown(u64),
    /// Nothing was written.
    #[error("the write has {0} bytes, more than the {1} that are accepted")]
    TooLarge(usize, usize),
    /// Not on this node's disk.
    #[error("this node has not joined a cluster: run `systole init` or `systole join TOKEN`")]
    NotJoined,
    /// The data directory belongs to somebody else.
    #[error("{path} belongs to {found}, but this node is {wanted}; {cure}")]
    Foreign {
        /// Which file.
        path: String,
        /// Whose it is.
        found: String,
        /// Whose it should be.
        wanted: String,
        /// What to do.
        cure: String,
    },
    /// Bytes on disk are not those that were written.
    #[error(
        "{path}: {record} is damaged ({detail}); remove this node from the cluster, \
         move its data directory aside and join again"
    )]
    Damaged {
        /// Which file.
        path: String,
        /// Which record in it.
        record: String,
        /// How it was noticed.
        detail: String,
    },
    /// What is on disk is sound, and newer than this program.
    #[error(
        "{path}: {record} was written by a newer release ({detail}): upgrade this node; its data are sound, keep them"
    )]
    Newer {
        /// Which file.
        path: String,
        /// Which record in it.
        record: String,
        /// How that is known.
        detail: String,
    },
    /// The disk does not do what it should.
    #[error("failed to {action} {path}: {detail}")]
    Disk {
        /// What was tried.
        action: &'static str,
        /// On which file.
        path: String,
        /// What the system said.
        detail: String,
    },
    /// Raft stopped after an error that it cannot survive.
    #[error("raft has stopped on this node: {0}")]
    Stopped(String),
    /// A change of members that cannot be done.
    #[error("{0}")]
    Refused(String),
}

/// How bytes get to the raft room of another node. Made by `rpc`, or by a test.
#[async_trait::async_trait]
pub trait Transport: Send + Sync + 'static {
    /// Delivers a message of raft itself and returns the answer of [`super::Raft::receive`] over there.
    async fn raft(&self, to: NodeId, message: Vec<u8>) -> Result<Vec<u8>, TransportError>;

    /// Tells the transport where members can be found; called after each change.
    fn members(&self, members: &BTreeMap<NodeId, Member>);
}

/// Why a message did not get through.
#[derive(Debug, Clone, thiserror::Error)]
pub enum TransportError {
    /// Certainly not delivered.
    #[error("node {to} cannot be reached: {why}")]
    Unreachable {
        /// Whom.
        to: NodeId,
        /// Why.
        why: String,
    },
    /// Perhaps delivered.
    #[error("connection to node {to} was lost: {why}")]
    Lost {
        /// Whom.
        to: NodeId,
        /// Why.
        why: String,
    },
}
