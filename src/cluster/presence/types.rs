//! Messages, events and effects of the lease protocol and failure detector.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
pub use systole_protocol::presence::PeerState;

use super::quorum_lease::{VoterConfigId, VoterRecord};
use crate::clock::Mono;
use crate::terms::{LeaseExpiryPolicy, NodeId, Term};

/// A heartbeat that requests a lease promise. It is sent to every voter.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QuorumHeartbeat {
    /// The sender.
    pub node: NodeId,
    /// The sender's incarnation. It is chosen at random when the daemon starts and changes when the
    /// node loses its lease. A change invalidates what was known about the node.
    pub life: u64,
    /// Sequence number of this heartbeat, the same for all voters.
    pub number: u64,
    /// The sequence number of the newest heartbeat for which the sender has received a response
    /// from this voter, or 0 if there is none. It proves to the voter that its responses arrive.
    pub heard: u64,
    /// The newest term that the sender has seen.
    pub term: Term,
    /// The voter configuration that the sender uses.
    pub roll: VoterConfigId,
    /// The requested promise length.
    pub wanted_ms: u64,
    /// The sender's lease-expiry policy and timing.
    pub word: AdvertisedPolicy,
    /// From the leader: unresponsive nodes that the voter must refuse.
    pub doubts: Vec<NodeId>,
    /// From the leader: incarnations that are proven dead.
    pub dead: Vec<(NodeId, u64)>,
    /// From the leader: nodes, each with a threshold in milliseconds. The voter must refuse a node
    /// if the voter has not heard from it for that long either.
    pub suspects: Vec<(NodeId, u64)>,
    /// The term of a piggybacked Raft heartbeat or acknowledgement. The driver sets and reads it.
    pub raft_term: Option<Term>,
}

/// How an incarnation of a node began.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Startup {
    /// Identifies the current boot of the machine; 0 if unknown.
    pub boot: u64,
    /// Whether this incarnation continues an earlier one, with no reboot or clean shutdown in
    /// between.
    pub resumed: bool,
}

/// The leader's proof that a node has gone without a lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseLapseProof {
    /// The node.
    pub node: NodeId,
    /// The time since which no majority has renewed the node's lease.
    pub unrenewed_since: Option<Mono>,
    /// The node's margin for clock drift and late wake-ups.
    pub drift_ms: u64,
    /// The time from which the node holds no run lease, including that margin.
    pub expires: Option<Mono>,
    /// The time until which a majority refuses the node. The proof holds at least that long.
    pub valid_until: Mono,
}

/// A node's self-reported lease-expiry policy and timing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AdvertisedPolicy {
    /// Whether the node stops its resources when its lease expires, and the node's watchdog
    /// timeout. `None` until the node has determined them.
    pub pledge: Option<LeaseExpiryPolicy>,
    /// Its margin for clock drift and late thread wake-ups.
    pub drift_ms: u64,
    /// Its stop deadline.
    pub stop_ms: u64,
    /// Its suspicion timeout, which depends on its heartbeat interval.
    pub suspect_ms: u64,
    /// Its loss timeout; 0 if it may be declared lost as soon as it is suspected.
    pub loss_ms: u64,
    /// How this incarnation began.
    pub startup: Startup,
}

/// A voter's response to a heartbeat.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct VoterResponse {
    /// Sequence number of the heartbeat.
    pub number: u64,
    /// The newest term that the voter has seen.
    pub term: Term,
    /// For this long after the heartbeat, the voter will not support a takeover of this
    /// incarnation's resources. 0 means no promise.
    pub promise_ms: u64,
    /// Whether this incarnation is proven dead and must stop all its resources.
    pub is_over: bool,
    /// The refusals that the leader requested and the voter made.
    pub refusals: Vec<LeaseRefusal>,
    /// The voter configuration that the voter uses.
    pub roll: VoterConfigId,
    /// The voter sets of the voter's configuration. Sent only if that configuration is newer than
    /// the one named in the heartbeat.
    pub voters: Vec<BTreeSet<NodeId>>,
    /// How long the voter has not refused the node; 0 if unknown.
    #[doc(hidden)]
    pub unrefused_ms: u64,
    /// The term of a piggybacked Raft heartbeat or acknowledgement. The driver sets and reads it.
    pub raft_term: Option<Term>,
}

/// A voter's commitment not to renew a node's lease for a limited time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseRefusal {
    /// The refused node.
    pub node: NodeId,
    /// Milliseconds until the voter's last promise to the node ends; negative if it has ended.
    pub ends_in_ms: i64,
    /// The policy that the node last reported to this voter, and its age in milliseconds.
    pub said: Option<(AdvertisedPolicy, u64)>,
    /// Milliseconds since the voter's last promise to the node.
    pub renewed_ago_ms: Option<u64>,
}

/// An input to the lease state machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The Raft leader or membership changed.
    Leadership {
        /// The newest known term.
        term: Term,
        /// The leader of that term, if known.
        leader: Option<NodeId>,
        /// The voter sets. There is normally one. During joint consensus there are two, and a
        /// majority of each is required.
        voters: Vec<BTreeSet<NodeId>>,
        /// Every node of the cluster.
        members: BTreeSet<NodeId>,
    },
    /// Identifies the voter configuration of the last [`Event::Leadership`]. Always sent after that
    /// event.
    VoterConfig(VoterConfigId),
    /// The newest voter configuration in this node's log. Like a new term, it is reported before
    /// the entry is acknowledged to the leader. From now on this voter promises nothing to nodes
    /// that know only older configurations.
    VoterConfigLogged(VoterConfigId),
    /// This node has applied an entry of this term. Sent after the [`Event::VoterConfig`] of any voter
    /// configuration that precedes the entry.
    #[doc(hidden)]
    TermApplied(Term),
    /// The last [`Effect::PersistRecord`] is on disk.
    RecordPersisted,
    /// Whether a fence device can prove the loss of this node. If so, its leases may be long,
    /// because recovery does not wait for them to expire.
    Fenceable(bool),
    /// This voter received a heartbeat.
    Heartbeat(QuorumHeartbeat),
    /// A voter responded to this node's heartbeat.
    Response {
        /// The voter.
        from: NodeId,
        /// The response.
        answer: VoterResponse,
    },
    /// This node saw a newer term, for example in a vote request.
    TermSeen(Term),
    /// A peer's kernel closed a connection: the peer's daemon exited, but its machine is up. The
    /// peer's guard process stops the resources when the lease expires, unless a new daemon is
    /// running by then. If the old daemon is in fact still running, this event only extends the
    /// suspicion timeout. The extension ends when the next heartbeat arrives on another connection.
    ConnectionClosed(NodeId),
    /// After a closed connection, the peer's kernel no longer responds to TCP probes: the machine
    /// itself is down.
    HostDown(NodeId),
    /// On the leader: this incarnation of a node was fenced and gets no further lease, whatever it
    /// sends. If the node is in fact still running, it stops its resources and rejoins with a new
    /// incarnation. This also applies when the fenced node is the leader itself.
    IncarnationFenced(NodeId, u64),
    /// Sets this node's lease-expiry policy.
    ExpiryPolicy(LeaseExpiryPolicy),
    /// How this daemon started. Sent before the first [`Event::Leadership`].
    Startup(Startup),
    /// Sets the loss timeout, in milliseconds. Without this event, a suspected node counts as lost
    /// at once.
    LossTimeout(u64),
    /// The nodes that hold IP addresses under a short lease, this one included.
    ShortLeases(BTreeMap<NodeId, ShortLease>),
    /// On the leader: a fence device reports this node as off, so the leader need not wait for the
    /// loss timeout.
    PoweredOff(NodeId),
    /// A timer expired.
    Tick,
}

/// An output for the driver to perform or forward.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Send a heartbeat to a voter.
    SendHeartbeat(NodeId, QuorumHeartbeat),
    /// Respond to a heartbeat.
    SendResponse(NodeId, VoterResponse),
    /// Replace the voter record on disk and confirm with [`Event::RecordPersisted`]. No other record is
    /// emitted before the confirmation. The next daemon reads the record at startup.
    PersistRecord(VoterRecord),
    /// This node may run resources in this incarnation until the given time, or longer if the lease
    /// is renewed.
    LeaseHeld(Mono, u64),
    /// The lease expired at this time: apply `no-quorum-policy`. The node has a new incarnation.
    LeaseLost(Mono),
    /// On the leader: a node's state changed. The leader also reports itself, always as alive.
    Peer(NodeId, PeerState),
    /// On the leader: the lease-expiry policy of a node, which may be the leader itself.
    PeerExpiryPolicy(NodeId, LeaseExpiryPolicy),
    /// On the leader: contact with a majority was gained or lost.
    Majority(bool),
    /// On the leader: how a node's incarnation began. Precedes the [`Effect::Peer`] that reports it
    /// alive.
    Startup(NodeId, Startup),
    /// This node's short lease has lapsed after the renewal at this time. The run lease may still
    /// be valid.
    ShortLeaseLapsed(Mono),
    /// On the leader: the snapshot now proves that a node's addresses under its short lease have
    /// ended.
    AddressesEnded,
}

/// The shortest lease of a node's independent IP addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
pub struct ShortLease {
    /// Its length. Heartbeats and suspicion speed up for one that is shorter than the profile's.
    pub ms: u64,
    /// How long after the last renewal all of these addresses have ended.
    pub ended_after_ms: u64,
}

/// A snapshot of lease and peer state, for status and metrics.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseSnapshot {
    /// Whether this node may run resources now.
    pub held: bool,
    /// This node's incarnation, which changes when its daemon restarts or loses its lease.
    pub incarnation: u64,
    /// When the lease expires unless renewed.
    pub until: Mono,
    /// The last time at which a majority is known to have heard and supported this node.
    #[serde(default)]
    pub heard: Mono,
    /// Between this time and `heard`, no majority has refused this node, so no leader can have
    /// released its addresses.
    #[doc(hidden)]
    #[serde(skip)]
    pub unrefused_since: Option<Mono>,
    /// Whether this node may keep its resources running after the lease expires. True only if the
    /// grantor of the lease knew that the node would keep them running.
    pub may_keep: bool,
    /// Milliseconds left of the lease at the time of the snapshot.
    pub left_ms: u64,
    /// Number of renewals at which less than a third of the lease was left.
    pub near_misses: u64,
    /// Longest pause of the lease thread, in milliseconds.
    pub longest_pause_ms: u64,
    /// On the leader: each peer, its state, and the time since its last heartbeat.
    pub peers: Vec<(NodeId, PeerState, u64)>,
    /// On the leader: the lease-expiry policies of all nodes, including this one.
    pub pledges: Vec<(NodeId, LeaseExpiryPolicy)>,
    /// For each other node, the time at which its last lease ends, as far as this voter knows.
    pub lease_ends: Vec<(NodeId, Mono)>,
    /// Maximum lease length in the cluster.
    pub longest_lease_ms: u64,
    /// How this node's incarnation began and, on the leader, those of all other nodes.
    #[serde(default)]
    pub startups: Vec<(NodeId, Startup)>,
    /// On the leader: nodes whose leases a majority refuses to renew.
    #[serde(default)]
    pub lapses: Vec<LeaseLapseProof>,
    /// Nodes that this voter has seen before and now suspects.
    #[serde(default)]
    pub unheard: Vec<NodeId>,
}

impl LeaseSnapshot {
    /// Whether there is a newer renewal, or a further response has proven more about the same one.
    pub(super) fn improves_on(&self, earlier: &Self) -> bool {
        /// `unrefused_since` varies with the network's latency.
        const JITTER_MS: u64 = 100;
        let since = |it: &Self| it.unrefused_since.unwrap_or(it.heard);
        self.heard > earlier.heard || since(earlier).since(since(self)) > JITTER_MS
    }
}
