//! The record of degraded nodes: members that send heartbeats but make no progress.
//!
//! Inputs: the CIB.
//! Outputs: each node's degradation, and the write that changes it.
//! Side effects: none.
//!
//! The leader (`progress`) keeps the record in each `node_state`, where the coordinator, the next
//! leader and the tools of every node read it. Earlier releases ignore it.

use crate::cib::{Cib, Command};
use crate::terms::NodeId;
use crate::xml::Element;

const CAUSE_ATTRIBUTE: &str = "degraded";
const LEADER_ATTRIBUTE: &str = "degraded-by";

/// Why a node is degraded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Degradation {
    /// Its disk is stalled or rejects writes. The node manages resources, but cannot vote or lead.
    Disk,
    /// Commands or results do not get through between the node and the leader.
    Unreachable,
}

impl Degradation {
    /// Returns the name under which the cause is recorded and reported.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Disk => "disk",
            Self::Unreachable => "unreachable",
        }
    }

    /// Reads the cause from a `node_state`.
    pub fn read(state: &Element) -> Option<Self> {
        let recorded = state.get(CAUSE_ATTRIBUTE)?;
        [Self::Disk, Self::Unreachable]
            .into_iter()
            .find(|it| it.as_str() == recorded)
    }

    /// Returns the cause for the node with this id.
    pub fn of_node(cib: &Cib, id: &str) -> Option<Self> {
        Self::read(cib.status()?.child_by_id("node_state", id)?)
    }
}

/// Returns the `node_state` id and the cause of each degraded node.
pub fn all(cib: &Cib) -> impl Iterator<Item = (&str, Degradation)> {
    let states = cib.status().into_iter().flat_map(Element::children);
    states.filter_map(|state| Degradation::read(state).and_then(|it| Some((state.id()?, it))))
}

/// Returns the leader that found the node degraded.
pub fn recorded_by(state: &Element) -> Option<NodeId> {
    state.get(LEADER_ATTRIBUTE)?.parse().ok().map(NodeId)
}

/// Returns the write by which `leader` records or clears a node's degradation.
pub fn record_command(node: NodeId, cause: Option<Degradation>, leader: NodeId) -> Command {
    let state = Element::new("node_state")
        .with("id", node.to_string())
        .with(CAUSE_ATTRIBUTE, cause.map_or("", Degradation::as_str))
        .with(
            LEADER_ATTRIBUTE,
            cause.map_or(String::new(), |_| leader.to_string()),
        );
    Command::modify("status", state)
}
