//! The coordinator's CIB writes that have not finished, and what each is for.

use std::collections::BTreeMap;

use crate::cib::Command;
use crate::coordinator::types::WriteId;
use crate::graph::ActionId;
use crate::terms::{NodeId, NodeName, TransitionKey};

/// An action of a running transition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ActionRef {
    pub(super) transition: i64,
    pub(super) id: ActionId,
}

/// The purpose of a CIB write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum WritePurpose {
    /// Updates a member's `node_state`, or its entries in the lifecycle record.
    Membership(NodeId),
    /// Removes a node's expired ownership entries.
    Release(NodeId),
    /// Completes an action of the graph once committed.
    Confirms(ActionRef),
    /// Outdates a node's unfencing. Its fencing is requested once that is committed.
    BeforeFencing(TransitionKey, NodeName),
    /// Records a member's fencing, and completes the action that requested it.
    Fenced(NodeId, ActionRef),
    /// Updates the `have-watchdog` option.
    Watchdog,
    /// Records the DC and that the cluster has quorum.
    Quorum,
    /// Any other write. It only delays the next plan until it is committed.
    Other,
}

#[derive(Debug, Default)]
pub(super) struct PendingWrites {
    /// The latest id. It outlives the authority, so that a late result is ignored.
    last_id: u64,
    purposes: BTreeMap<WriteId, WritePurpose>,
}

impl PendingWrites {
    pub(super) fn reset(&mut self) {
        self.purposes.clear();
    }

    pub(super) fn start(&mut self, purpose: WritePurpose) -> WriteId {
        self.last_id += 1;
        self.purposes.insert(WriteId(self.last_id), purpose);
        WriteId(self.last_id)
    }

    pub(super) fn finish(&mut self, id: WriteId) -> Option<WritePurpose> {
        self.purposes.remove(&id)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.purposes.is_empty()
    }

    pub(super) fn purposes(&self) -> impl Iterator<Item = &WritePurpose> {
        self.purposes.values()
    }

    pub(super) fn contains(&self, purpose: &WritePurpose) -> bool {
        self.purposes().any(|it| it == purpose)
    }

    /// Whether the CIB may not show a node's latest membership yet.
    pub(super) fn changes_membership(&self, id: NodeId) -> bool {
        self.purposes().any(|purpose| {
            matches!(purpose, WritePurpose::Membership(it) | WritePurpose::Fenced(it, _) if *it == id)
        })
    }
}

/// Wraps commands in a transaction. A single command is returned as is, because transactions cannot
/// be nested.
pub(super) fn transaction(mut commands: Vec<Command>) -> Command {
    match commands.pop() {
        Some(only) if commands.is_empty() => only,
        last => {
            commands.extend(last);
            Command::transaction(commands)
        }
    }
}
