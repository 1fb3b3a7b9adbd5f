//! The words of a node's brain.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::stop_plan::StopPlan;
use super::stop_rules::{LocalResources, StopRules};
use crate::attributes;
use crate::cib::{Cib, Command};
use crate::clock::Mono;
use crate::coordinator::{self, WriteId};
use crate::executor;
use crate::fencer;
use crate::policy;
use crate::presence;
use crate::raft::{Leadership, Loss, TwoNodePhase, Want};
use crate::terms::{Disks, NodeId, NodeName, Term, TransitionKey};

/// What does not change while a daemon runs.
#[derive(Debug, Clone)]
pub struct Settings {
    /// This node.
    pub me: NodeId,
    /// Its name.
    pub name: NodeName,
    /// It is more than a witness.
    pub runs_resources: bool,
    /// How long leases last, and everything that hangs on them.
    pub timing: presence::Timing,
}

/// The others as they are when a step begins. Their effects may be older: each comes through a queue of its own.
#[derive(Debug, Clone)]
pub struct Now {
    /// The time.
    pub mono: Mono,
    /// Seconds since 1970.
    pub wall_s: i64,
    /// Seconds that local time is ahead of UTC.
    pub utc_offset_s: i32,
    /// The replicated CIB as far as it is applied here.
    pub cib: Cib,
    /// The place of its newest change in the log.
    pub index: u64,
    /// What presence knows.
    pub presence: presence::View,
    /// Where a node of two without a witness stands; none in other clusters.
    pub two_node: Option<TwoNodePhase>,
    /// The peer without which a node of two went on.
    pub lost_peer: Option<Loss>,
}

/// A node of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Its id.
    pub id: NodeId,
    /// Its name.
    pub name: NodeName,
    /// It is more than a witness.
    pub runs_resources: bool,
}

impl Now {
    /// What the policy is asked with.
    pub(super) fn input(&self) -> policy::Input {
        policy::Input {
            causes: false,
            utc_offset_s: self.utc_offset_s,
            ..policy::Input::at(self.wall_s)
        }
    }
}

/// What happened.
#[derive(Debug, Clone)]
pub enum Event {
    /// The daemon has started, and knows who belongs to the cluster and who leads.
    Began,
    /// Who belongs to the cluster, from now on.
    Members(Vec<Member>),
    /// Who leads, and whose majorities count: one set, or two while voters change, and then both.
    Leadership(Leadership, Vec<BTreeSet<NodeId>>),
    /// This node leads in this term, and everything that was written before is applied here.
    CaughtUp(Term),
    /// The newest term that is known here.
    TermSeen(Term),
    /// The replicated CIB changed: the place of the change, and what came of it.
    Changed(u64, Cib),
    /// Changes of the replicated CIB went by unseen.
    Missed,
    /// Presence judges.
    Presence(presence::Effect),
    /// The coordinator wants something.
    Coordinator(coordinator::Effect),
    /// A write of the coordinator ended.
    Written(WriteId, Result<(), String>),
    /// The executor reports what belongs together.
    Reports(Vec<executor::Report>),
    /// A fencing that was asked for here has ended.
    Fenced(fencer::Request, fencer::Outcome),
    /// Any fencing has ended, anywhere.
    FencingEnded(fencer::Record),
    /// The fencing history has changed.
    FencingHistory(Arc<Vec<fencer::Record>>),
    /// A power device reports a suspected node as off.
    PoweredOff(NodeName),
    /// The cluster level is such that all members keep the ownership record.
    OwnershipKept,
    /// The resources that may run on this node have changed.
    LocalResources(LocalResources),
    /// Raft wants something.
    Want(Want),
    /// Two-node mode: the peer whose fencing is pending answers again.
    PeerReturned,
    /// The attribute manager wants to write.
    Attributes(attributes::WriteId, Command),
    /// Within which time this node's watchdog resets it, 0 when nothing would; and the shared disks on which it obeys its slot.
    Watchdog(u64, Disks),
    /// This node leaves although the cluster does not answer: it stops what it runs by itself.
    LeaveAlone,
    /// A little time has passed.
    Tick {
        /// Something runs here, or may run.
        active: bool,
        /// Executor or coordinator are at something.
        busy: bool,
    },
}

/// What is to be done, in this order.
#[derive(Debug, Clone)]
pub enum Effect {
    /// For the coordinator of this node.
    Coordinator(coordinator::Event),
    /// For its executor.
    Executor(executor::Event),
    /// For its fencer.
    Fencer(fencer::Event),
    /// For presence.
    Presence(presence::Event),
    /// For the attribute manager.
    Attributes(attributes::Event),
    /// For the guard.
    Guard(Lease),
    /// The plan for the guard, and the rules for the claims of resources that start from now on.
    StopPlan(Arc<StopPlan>, Arc<StopRules>),
    /// Two-node mode: how long the peer may be silent before it is fenced, in milliseconds.
    LossTimeout(u64),
    /// Let another node lead, if one can.
    HandOver,
    /// For what keeps the connections to remote nodes: a newer term was seen.
    TermForRemotes(Term),
    /// Whether orders of other nodes are taken from now on.
    TakeOrders(bool),
    /// From here on an order to that node is for this life of it; for none, when it is not there.
    Life(NodeId, Option<u64>),
    /// An order for another member, or for a remote node to which that one has the connection. Said again until it is taken.
    Order {
        /// The member.
        to: NodeId,
        /// The remote node, if it is for one.
        remote: Option<NodeName>,
        /// By whose right.
        term: Term,
        /// The order.
        command: executor::Command,
    },
    /// An order for a remote node to which this node has the connection.
    OrderRemote(NodeName, executor::Command),
    /// Let another member leave: nothing runs there any more.
    Dismiss(NodeId, Term),
    /// This node may leave.
    MayLeave,
    /// Tell whoever coordinates that an action will not be carried out: this node's coordinator if it is alone. Not at once,
    /// for it will perhaps give the same order again, and must not do that in a flash.
    NotDone {
        /// The action.
        key: TransitionKey,
        /// Why not.
        why: String,
        /// This node is alone.
        alone: bool,
    },
    /// Write through raft, in this term only if there is one; ends as [`Event::Written`].
    Write(WriteId, Option<Term>, Command),
    /// Write through raft for the attribute manager.
    WriteAttributes(attributes::WriteId, Command),
    /// Write these reports through raft, as those of this life of the node, until they are written.
    Record(Option<u64>, Vec<executor::Report>),
    /// This node is alone: reports that wait for raft are of no use any more, and others connect to its remote nodes.
    Abandon,
    /// Find out when everything that was written before this term is applied here; ends as [`Event::CaughtUp`].
    CatchUp(Term),
    /// A fencing that raft wanted has ended: which, how, and whether that is a person's word.
    PeerFenced(u64, Result<String, String>, bool),
    /// The document of a node that is alone, for whoever asks this node; none when it has the replicated one.
    Overlay(Option<Cib>),
    /// The configuration changed.
    Configured(Cib),
    /// The CIB as this node sees it changed.
    Shown(Cib),
    /// For the log.
    Say(tracing::Level, String),
}

/// How long the node may go on, and what happens then.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    /// End of the run lease, in milliseconds since boot; 0 while this life of the daemon has held none.
    pub until: u64,
    /// When everything must be stopped.
    pub stop_by: u64,
    /// What runs here goes on without quorum (`ignore`, `freeze`, maintenance): nothing is stopped.
    pub keep: bool,
    /// When a majority certainly heard this node last.
    #[serde(default)]
    pub heard: u64,
}
