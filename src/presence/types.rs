//! The words of presence.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::quorum_lease::{Note, Roll};
use crate::clock::Mono;
use crate::terms::{NodeId, Pledge, Term};

/// What a node asks of the leader: let me run on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    /// The newest term this node has seen, a vote included.
    pub term: Term,
    /// Who asks.
    pub node: NodeId,
    /// Drawn at random when the daemon starts, and again after it acted alone: what was known of it
    /// before no longer holds.
    pub incarnation: u64,
    /// Number of this question.
    pub ask: u64,
    /// The newest grant this node holds of this term: proof to the leader that it was heard.
    pub echo: Option<u64>,
    /// What the node will do when the lease that it asks for runs out; unknown of older versions.
    #[serde(default)]
    pub pledge: Option<Pledge>,
}

/// What the leader answers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// Term of the leader.
    pub term: Term,
    /// The question that this answers.
    pub ask: u64,
    /// Number of this answer within the term.
    pub grant: u64,
    /// The lease, counted by the asker from the moment it asked; 0 when the leader has no majority, or does not know whether
    /// its answers arrive.
    pub valid_ms: u64,
}

/// What a node asks of every voter, where the voters promise by themselves: let me run on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Question {
    /// Who asks.
    pub node: NodeId,
    /// Its life, as in a [`Renewal`].
    pub life: u64,
    /// Number of this question. All voters are asked the same one.
    pub number: u64,
    /// The newest question to which this voter's answer has arrived: proof that it was heard. 0 before there is one.
    pub heard: u64,
    /// The newest term that it has seen.
    pub term: Term,
    /// By which list of voters it counts.
    pub roll: Roll,
    /// How long a promise it wants.
    pub wanted_ms: u64,
    /// What it does without a lease.
    pub word: Word,
    /// From who leads: whom it does not hear, and who is to be promised nothing.
    pub doubts: Vec<NodeId>,
    /// From who leads: lives that are proven to be dead.
    pub dead: Vec<(NodeId, u64)>,
    /// From the leader: nodes to refuse if the voter has not heard them for so many milliseconds either.
    pub suspects: Vec<(NodeId, u64)>,
}

/// How an incarnation of a node began.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Startup {
    /// Identifies the current boot of the machine; 0 if unknown.
    pub boot: u64,
    /// It continues an earlier incarnation: no reboot and no clean shutdown came between.
    pub resumed: bool,
}

/// The leader's proof that a node has gone without a lease. Both moments include clock drift.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lapse {
    /// The node.
    pub node: NodeId,
    /// No majority has renewed its lease since then.
    pub unrenewed_since: Option<Mono>,
    /// It holds no run lease from then on.
    pub expires: Option<Mono>,
    /// A majority refuses the node until then, so the proof holds at least that long.
    pub valid_until: Mono,
}

/// What becomes of a node without a lease, as it said itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Word {
    /// Whether it lets go, and its watchdog; none while it does not know yet.
    pub pledge: Option<Pledge>,
    /// By how much its clock may drift, and its threads wake late.
    pub drift_ms: u64,
    /// Within this time it has stopped what it ran.
    pub stop_ms: u64,
    /// Silence after which it is suspected, given its heartbeat interval.
    pub suspect_ms: u64,
    /// Silence after which it may be declared lost; 0 if suspicion is enough.
    pub loss_ms: u64,
    /// How this incarnation began.
    pub startup: Startup,
}

/// What a voter answers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Answer {
    /// The question.
    pub number: u64,
    /// The newest term that the voter has seen.
    pub term: Term,
    /// For so long, from the question on, it supports nobody who takes over from this life of the node; 0: it promises nothing.
    pub promise_ms: u64,
    /// This life is proven to be dead: whatever it still runs is to be stopped.
    pub is_over: bool,
    /// What became of those whom the asker doubts.
    pub refusals: Vec<Refusal>,
    /// The list of voters that the voter counts by.
    pub roll: Roll,
    /// That list, if it is newer than the one in the question.
    pub voters: Vec<BTreeSet<NodeId>>,
}

/// A voter promises a node nothing for a while.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// Which.
    pub node: NodeId,
    /// In how many milliseconds its last promise to the node ends; negative when it has ended.
    pub ends_in_ms: i64,
    /// What the node said to this voter last, and how many milliseconds ago.
    pub said: Option<(Word, u64)>,
    /// Milliseconds since the voter last promised the node anything; older releases do not say.
    pub renewed_ago_ms: Option<u64>,
}

/// What happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// Raft says who leads, and who votes.
    Leadership {
        /// Newest term known.
        term: Term,
        /// Its leader, when known.
        leader: Option<NodeId>,
        /// Whose majorities count: one set, or two while members change, and then both.
        voters: Vec<BTreeSet<NodeId>>,
        /// Every node of the cluster.
        members: BTreeSet<NodeId>,
    },
    /// The level of the cluster's language, when it is known and when it was raised: from 2 on the voters promise leases by
    /// themselves. Whoever leads is told before it writes anything under the new level.
    Level(u32),
    /// Which list of voters the last [`Event::Leadership`] brought. It is told after that, never before.
    Roll(Roll),
    /// The newest list of voters in this node's log, told before its entry is acknowledged to who leads, as with a new term:
    /// from now on this voter promises nothing to nodes that know only older ones.
    RollSeen(Roll),
    /// The last [`Effect::Note`] is on disk.
    Noted,
    /// Whether a fence device proves the loss of this node. Then its leases may be long, for nobody waits for their end.
    Fenced(bool),
    /// A node asked this voter.
    Question(Question),
    /// A voter answered us.
    Answer {
        /// Who answered.
        from: NodeId,
        /// The answer.
        answer: Answer,
    },
    /// This node saw a newer term (it voted, perhaps): the older leader gets no more renewals.
    TermSeen(Term),
    /// A node asked us.
    Renewal(Renewal),
    /// The leader answered us.
    Grant {
        /// Who answered.
        from: NodeId,
        /// The answer.
        grant: Grant,
    },
    /// A node's end of a connection was closed by its kernel: its daemon ended, but the machine is up.
    /// Its guard stops what it ran when its lease ends, unless a new daemon is there by then. Said of one connection while
    /// another one lives, it only makes us patient until the node speaks again.
    HungUp(NodeId),
    /// Nothing answers any more where a node hung up, not even its kernel: it is the machine that is gone.
    Gone(NodeId),
    /// On the leader: this life of a node was fenced. It gets no lease any more, whatever it says: should the fencing have
    /// lied, the node stops by itself and comes back as somebody new. So does the leader, if it is about its own life.
    Condemned(NodeId, u64),
    /// What this node will do when its lease runs out, from now on.
    Pledge(Pledge),
    /// How this daemon started. Sent before the first [`Event::Leadership`].
    Startup(Startup),
    /// Silence after which a suspected node is lost, in milliseconds. Without this event suspicion is enough.
    LossTimeout(u64),
    /// On the leader: nodes that hold addresses under the short lease.
    ShortLeases(BTreeSet<NodeId>),
    /// On the leader: a fence device reports this node as off, so the loss timeout need not pass.
    PoweredOff(NodeId),
    /// Nothing but time.
    Tick,
}

/// What the shell must do or pass on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Ask the leader.
    Ask(NodeId, Renewal),
    /// Answer a node.
    Answer(NodeId, Grant),
    /// Ask a voter.
    Question(NodeId, Question),
    /// Answer a node that asked this voter.
    Reply(NodeId, Answer),
    /// Have this on disk in place of the note before, and say so ([`Event::Noted`]); the next one comes after that. A daemon
    /// that starts begins with it.
    Note(Note),
    /// This node may run resources until then, and later if renewed; in this incarnation.
    LeaseHeld(Mono, u64),
    /// The lease ran out at this moment: act on `no-quorum-policy`. The node has a new incarnation.
    LeaseLost(Mono),
    /// On the leader: what is known of a node changed; itself included, which is always alive.
    Peer(NodeId, PeerState),
    /// On the leader: what a node, itself included, does when its lease runs out.
    Pledged(NodeId, Pledge),
    /// On the leader: a majority is heard, or no longer.
    Majority(bool),
    /// On the leader: how a node's incarnation began. Precedes the [`Effect::Peer`] that reports it alive.
    Startup(NodeId, Startup),
    /// This node's short lease has lapsed. The run lease may still be valid.
    ShortLeaseLapsed,
}

/// What the leader knows of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerState {
    /// It renews.
    Alive {
        /// Changes when the daemon there was started anew or acted alone.
        incarnation: u64,
    },
    /// It has missed a few heartbeats. Only reversible actions may follow.
    Suspect {
        /// False for a node that this daemon has never heard.
        heard: bool,
    },
    /// Silent for the loss timeout, and refused by a majority. It may be fenced, and may still run its resources.
    Lost {
        /// False for a node that this daemon has never heard: it is late rather than lost.
        heard: bool,
    },
    /// Its lease and its stop deadline have passed: it has stopped by itself.
    Expired,
}

/// A picture of presence for status and metrics.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct View {
    /// This node may run resources now.
    pub held: bool,
    /// The present life of this node: another one after a restart of its daemon, and after it acted alone.
    pub incarnation: u64,
    /// Until when, unless it is renewed.
    pub until: Mono,
    /// The last moment at which this node certainly spoke to a majority that went with it.
    #[serde(default)]
    pub heard: Mono,
    /// The lease was granted to a node that said it would not let go: only then may it go on without one.
    pub may_keep: bool,
    /// Milliseconds left of the lease when this picture was made.
    pub left_ms: u64,
    /// Times that less than a third of the lease was left when it was renewed.
    pub near_misses: u64,
    /// Longest pause of the presence thread, in milliseconds.
    pub longest_pause_ms: u64,
    /// On the leader: each peer, its state, and how long ago it was heard.
    pub peers: Vec<(NodeId, PeerState, u64)>,
    /// On the leader: what nodes do without a lease, this one included.
    pub pledges: Vec<(NodeId, Pledge)>,
    /// When the last lease of each other node ends, as far as this voter knows.
    pub lease_ends: Vec<(NodeId, Mono)>,
    /// No lease in the cluster lasts longer.
    pub longest_lease_ms: u64,
    /// On the leader: how the incarnations of all nodes began, this one included.
    #[serde(default)]
    pub startups: Vec<(NodeId, Startup)>,
    /// On the leader: nodes that a majority refuses.
    #[serde(default)]
    pub lapses: Vec<Lapse>,
    /// Nodes that this voter has heard before and suspects now.
    #[serde(default)]
    pub unheard: Vec<NodeId>,
}
