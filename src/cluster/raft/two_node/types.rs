//! Types of the two-node state machine.

use serde::{Deserialize, Serialize};

use crate::seeded::{Bug, seeded};
use crate::terms::Delegate;
use crate::terms::NodeId;
pub use systole_protocol::two_node::{Phase, TwoNodeStatus};

/// Term and index of a log entry. When two membership entries are compared, the one with the
/// greater position is newer.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct LogPosition {
    pub term: u64,
    pub index: u64,
}

/// The voters according to the latest membership entry in this node's log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum VotingStatus {
    /// Any other set of voters; plain Raft rules apply.
    Other,
    /// This node and its peer.
    Both,
    /// Only this node.
    Sole,
    /// Only the peer.
    Outside,
}

/// The state that a node reports to its peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ReportedState {
    /// The sender is in none of the states below.
    Other,
    /// Both nodes vote.
    Both,
    /// The sender is the sole voter.
    Sole,
    /// The recipient is the sole voter.
    Outside,
    /// The sender has proof of the recipient's death and is about to continue alone.
    Deciding,
    /// The sender is shutting down, runs no managed resources, and will do nothing until it contacts the
    /// recipient again.
    Leaving,
}

/// The message that the two nodes exchange, as both request and response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Hello {
    /// The sender's incarnation, chosen at random when its daemon started.
    pub life: u64,
    /// The sender's state.
    #[serde(rename = "says")]
    pub(crate) state: ReportedState,
    /// Position of the sender's latest membership entry.
    #[serde(rename = "place")]
    pub(crate) membership_position: LogPosition,
    /// The highest term that the sender knows.
    pub term: u64,
}

impl Hello {
    /// Returns the message to send while the latest membership entry is not yet on disk. The
    /// message reports `Other` instead of `Both`, because a crash could still lose that entry. If
    /// it reported `Both`, the peer could fence this node and become the sole voter. This node
    /// would then restart without the entry, as a second sole voter.
    pub fn before_durable(self) -> Self {
        match self.state {
            ReportedState::Both if !seeded(Bug::TwoNodeWordBeforeDisk) => Self {
                state: ReportedState::Other,
                ..self
            },
            _ => self,
        }
    }
}

/// What a daemon that may fence its peer leaves to the next daemon of the same boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct FencingRight {
    pub(super) membership_position: LogPosition,
    /// The peer's incarnation.
    pub(super) peer: Option<u64>,
}

/// Proof that the peer is dead or has shut down.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PeerDownProof {
    /// A fence device fenced it.
    Device(String),
    /// An operator confirmed it.
    Human(String),
    /// The peer announced its own shutdown.
    Left,
}

impl PeerDownProof {
    /// Returns the source of the proof, as recorded in the CIB: the fence device, or a fixed text
    /// for a manual confirmation or a clean shutdown.
    pub fn actor(&self) -> &str {
        match self {
            Self::Device(by) => by,
            Self::Human(_) => Delegate::Operator.name(),
            Self::Left => Delegate::Shutdown.name(),
        }
    }
}

impl std::fmt::Display for PeerDownProof {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Device(by) => write!(f, "fenced by {by}"),
            Self::Human(user) => write!(f, "confirmed by {user}"),
            Self::Left => f.write_str("it left"),
        }
    }
}

/// An input to the state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The voters according to the log; sent at startup and after each change.
    VotersChanged(VotingStatus, LogPosition),
    /// The peer responded to a request that this node sent since its daemon started.
    PeerResponse(Hello),
    /// The peer sent a request.
    PeerRequest(Hello),
    /// The peer has been unresponsive for too long.
    PeerUnresponsive,
    /// A fencing attempt requested by this node has finished.
    Fenced {
        /// Number of the attempt.
        number: u64,
        /// The proof that the peer is down, or the reason why fencing may have failed.
        result: Result<PeerDownProof, String>,
    },
    /// An operator confirmed that the peer is off and has not run as the sole voter since the last
    /// contact.
    Confirmed(String),
    /// The proof is on disk.
    ProofWritten,
    /// This node is shutting down and runs no more managed resources.
    Leave,
}

/// An action for the driver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Fence the peer; the result comes back as [`Event::Fenced`] with this number.
    Fence(u64),
    /// Write the proof to disk; [`Event::ProofWritten`] follows.
    WriteProof(PeerDownProof),
    /// Make this node the sole voter in a new term with one atomic disk write, then restart Raft.
    /// [`Event::VotersChanged`] follows.
    ContinueAlone,
    /// Log this message.
    Log(String),
}

/// The record of the proof that the peer is down. It is persisted twice: before a node becomes the
/// sole voter, and again with the membership entry that makes the node the sole voter.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TwoNodeRecord {
    pub(crate) peer: NodeId,
    pub(crate) proof: PeerDownProof,
    /// Unix time in seconds.
    pub(crate) at_s: i64,
    /// Whether the decision to continue alone was persisted too.
    pub(crate) alone: bool,
}
