//! The transitions, their preconditions, and their form in the log.
//!
//! A transition is a CIB command for the section `lifecycle`, or the first part of a transaction.
//! The other parts then take effect only if its precondition holds.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::record::{FencingRequest, Proof, Record};
use super::{RECORD_TAG, is_in_service, joined_incarnation, node_state};
use crate::cib::{Cib, Command, Op, Target};
use crate::terms::NodeId;
use crate::xml::Element;

/// A change of a node's lifecycle. Its JSON form is stored in the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Transition {
    /// The same transaction records a node as online.
    Join {
        /// The node.
        node: NodeId,
        /// The incarnation that joins, or responds again.
        incarnation: u64,
        /// The incarnation that had joined before.
        previous: Option<u64>,
    },
    /// The same transaction records the shutdown request of this incarnation.
    Drain(NodeId, Option<u64>),
    /// The same transaction records that this incarnation may exit.
    Approve(NodeId, Option<u64>),
    /// The coordinator's fencing operation with this id begins. Its target is named if it is a member.
    Request(String, Option<NodeId>),
    /// A node is about to run an agent for that operation. [`Self::EndFencing`] ends the run.
    Arm(String, Option<(String, FencingRequest)>),
    /// The operation may start no further agent.
    Withdraw(String),
    /// A voter is about to exit.
    Leave {
        /// The voter.
        node: NodeId,
        /// Its incarnation.
        incarnation: u64,
        /// The voters that do not respond to it.
        unreachable: BTreeSet<NodeId>,
    },
    /// A voter that is recorded as absent holds a lease.
    Return {
        /// The voter.
        node: NodeId,
        /// The incarnation in the entry that it has seen.
        absence: Option<u64>,
    },
    /// This node gives each resource its stop timeout when quorum ends.
    Prepare(NodeId),
    /// An operator's fencing begins. The string is its id.
    BeginFencing(String, FencingRequest),
    /// It has ended, with a proof if it has succeeded.
    EndFencing(String, Option<Proof>),
    /// An operator confirms that a node is off.
    Confirm(Proof),
    /// The coordinator records the node as fenced, in the same transaction.
    Settle(Proof),
    /// The coordinator drops a proof that a join has overtaken.
    Discard(Proof),
    /// A member or the cluster gets a new name. The same transaction updates the references to it.
    Rename {
        /// The member; `None` for the cluster.
        node: Option<NodeId>,
        /// The new name.
        name: String,
        /// The number of the last configuration change that the requester has seen.
        change: u64,
    },
    /// A member loses its vote, or is removed.
    RemoveVote {
        /// The member.
        node: NodeId,
        /// What becomes of it.
        removal: VoteRemoval,
        /// The voters among which the requester has found a majority without it.
        voters: BTreeSet<NodeId>,
    },
}

/// What becomes of a member that loses its vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VoteRemoval {
    /// It becomes a learner.
    Demote,
    /// It is removed from the cluster.
    Remove,
}

/// A precondition that does not hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Rejection {
    /// The entry is not a transition of this level.
    #[error("the lifecycle transition is malformed")]
    Malformed,
    /// The record has changed since the proposer read it.
    #[error("the lifecycle record has changed meanwhile")]
    Outdated,
    /// The node has joined since the proposer found it down.
    #[error("the node has rejoined the cluster meanwhile; nothing was changed")]
    Rejoined,
    /// The incarnation has been fenced, or has left.
    #[error("the node's incarnation has ended")]
    Ended,
    /// The fencing operation is not open.
    #[error("the fencing request has been withdrawn")]
    Withdrawn,
    /// Another change of the voters came first.
    #[error("the voters have changed meanwhile; nothing was changed, so try again")]
    VotersChanged,
}

impl Transition {
    /// Returns the command that carries this transition through the log.
    pub fn command(&self) -> Command {
        let json = serde_json::to_string(self).expect("it has no map with other keys than strings");
        Command::modify(RECORD_TAG, Element::new("transition").with("json", json))
    }

    /// Returns a write of `commands` that takes effect only with this transition.
    pub fn with(&self, mut commands: Vec<Command>) -> Command {
        commands.insert(0, self.command());
        Command::transaction(commands)
    }
}

/// A log entry with a transition.
#[derive(Debug)]
pub(crate) struct Entry<'a> {
    /// The transition.
    pub(crate) transition: Transition,
    command: &'a Command,
    attached: &'a [Command],
}

impl<'a> Entry<'a> {
    /// Returns `None` for an ordinary CIB command.
    pub(crate) fn read(command: &'a Command) -> Option<Result<Self, Rejection>> {
        let (first, attached) = match &command.op {
            Op::CommitTransaction(parts) => parts.split_first()?,
            _ => (command, &[][..]),
        };
        if !matches!(&first.target, Target::Section(name) if name == RECORD_TAG) {
            return None;
        }
        let json = first.input.as_ref().and_then(|it| it.get("json"));
        let transition = json.and_then(|json| serde_json::from_str(json).ok());
        let entry = |transition| Self {
            transition,
            command,
            attached,
        };
        Some(transition.map(entry).ok_or(Rejection::Malformed))
    }

    /// Checks the precondition, and returns the CIB command that has the entry's effect.
    ///
    /// # Errors
    /// The precondition that does not hold.
    pub(crate) fn resolve(
        &self,
        cib: &Cib,
        voters: &BTreeSet<NodeId>,
    ) -> Result<Command, Rejection> {
        let mut record = Record::read(cib);
        record.apply(self.transition.clone(), cib, voters)?;
        let mut commands = record.write_commands();
        commands.extend_from_slice(self.attached);
        let origin = self.command.origin.clone();
        Ok(Command::transaction(commands)
            .from(origin)
            .at(self.command.time_s))
    }
}

fn require(holds: bool, otherwise: Rejection) -> Result<(), Rejection> {
    holds.then_some(()).ok_or(otherwise)
}

impl Record {
    fn apply(
        &mut self,
        transition: Transition,
        cib: &Cib,
        voters: &BTreeSet<NodeId>,
    ) -> Result<(), Rejection> {
        match transition {
            Transition::Join {
                node,
                incarnation,
                previous,
            } => {
                require(
                    joined_incarnation(cib, node) == previous,
                    Rejection::Rejoined,
                )?;
                let fenced =
                    node_state(cib, node).and_then(|it| it.get("fenced-incarnation")?.parse().ok());
                require(
                    fenced != Some(incarnation) && !self.has_left(node, incarnation),
                    Rejection::Ended,
                )?;
                self.operations.retain(|_, target| *target != Some(node));
            }
            Transition::Drain(node, incarnation) | Transition::Approve(node, incarnation) => {
                require(
                    joined_incarnation(cib, node) == incarnation,
                    Rejection::Rejoined,
                )?;
            }
            Transition::Request(id, target) => self.operations.extend([(id, target)]),
            Transition::Arm(id, run) => {
                // From now on only its owner withdraws it, so that no topology level ends halfway.
                *self.operations.get_mut(&id).ok_or(Rejection::Withdrawn)? = None;
                self.fencing.extend(run);
            }
            Transition::Withdraw(id) => drop(self.operations.remove(&id)),
            Transition::Leave {
                node,
                incarnation,
                unreachable,
            } => {
                self.absent.insert(node, Some(incarnation));
                for other in unreachable {
                    self.absent.entry(other).or_default();
                }
            }
            Transition::Return { node, absence } => {
                require(
                    self.absent.remove(&node) == Some(absence),
                    Rejection::Outdated,
                )?;
            }
            Transition::Prepare(node) => {
                require(self.ends_quorum, Rejection::Outdated)?;
                self.prepared.insert(node);
            }
            Transition::Rename { .. } => {}
            Transition::BeginFencing(id, request) => self.fencing.extend([(id, request)]),
            Transition::EndFencing(id, proof) => {
                self.fencing.remove(&id);
                self.proofs.extend(proof);
            }
            Transition::Confirm(proof) => {
                require(proof.is_current(cib), Rejection::Rejoined)?;
                self.proofs.insert(proof);
            }
            Transition::Settle(proof) => {
                require(proof.is_current(cib), Rejection::Rejoined)?;
                require(self.proofs.remove(&proof), Rejection::Outdated)?;
            }
            Transition::Discard(proof) => {
                require(self.proofs.remove(&proof), Rejection::Outdated)?;
            }
            Transition::RemoveVote {
                node,
                removal,
                voters: checked,
            } => {
                require(checked == *voters, Rejection::VotersChanged)?;
                let is_up = node_state(cib, node).is_some_and(is_in_service);
                require(
                    removal == VoteRemoval::Demote || !is_up,
                    Rejection::Rejoined,
                )?;
                self.update_quorum(&(voters - &BTreeSet::from([node])));
                return Ok(());
            }
        }
        self.update_quorum(voters);
        Ok(())
    }

    fn update_quorum(&mut self, voters: &BTreeSet<NodeId>) {
        self.absent.retain(|node, _| voters.contains(node));
        self.ends_quorum = !self.absent.is_empty() && 2 * self.absent.len() >= voters.len();
        if !self.ends_quorum {
            self.prepared.clear();
        }
    }
}
