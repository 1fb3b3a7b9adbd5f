//! The open transitions, as stored in the status section. The element exists only while there are
//! any.
//!
//! ```xml
//! <lifecycle ends-quorum="true">
//!   <absent node-id="3" incarnation="71"/>
//!   <prepared node-id="1"/>
//!   <operation request="h1.9c.1" node-id="2"/>
//!   <fencing request="admin-5f" node-id="2" requester="1" incarnation="12" timeout-ms="240000"/>
//!   <proof node-id="2" incarnation="40" delegate="h1"/>
//! </lifecycle>
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::{RECORD_TAG, has_requested_shutdown, is_in_service, joined_incarnation};
use crate::cib::{Cib, Command};
use crate::terms::Delegate;
use crate::terms::NodeId;
use crate::xml::Element;

/// A daemon counts its incarnations up from a random number, and never gets this far.
const INCARNATIONS_PER_DAEMON: u64 = 1 << 16;

/// The open transitions of all nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Record {
    /// The voters that have left, each with its incarnation, or with `None` if a departing voter
    /// could not reach it.
    pub absent: BTreeMap<NodeId, Option<u64>>,
    /// Whether the other voters are no majority.
    pub ends_quorum: bool,
    /// The nodes that have extended their stop budgets for the end of quorum.
    pub prepared: BTreeSet<NodeId>,
    /// The coordinator's fencing operations that may start an agent, by their ids. Until one has,
    /// each names the member whose join withdraws it.
    pub operations: BTreeMap<String, Option<NodeId>>,
    /// Operators' requests and the coordinator's fence agents in progress, by their ids.
    pub fencing: BTreeMap<String, FencingRequest>,
    /// The results that the coordinator has yet to enter in a `node_state`.
    pub proofs: BTreeSet<Proof>,
}

/// An operator's request to fence a member, or one run of an agent for the coordinator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FencingRequest {
    /// The node to fence.
    pub target: NodeId,
    /// The node that runs the operation.
    pub requester: NodeId,
    /// That node's incarnation.
    pub incarnation: u64,
    /// How long the coordinator waits for the result.
    pub timeout_ms: u64,
    /// Which of the coordinator's actions on the target wait.
    #[serde(default)]
    pub holds: Hold,
}

/// The actions on a node that wait for a [`FencingRequest`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Hold {
    /// Its fencing, which would reboot the node again, or which an unfencing could undo.
    #[default]
    Fencing,
    /// All others, because the device may still act.
    Use,
}

/// The statement of a device or an operator that a node is down.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Proof {
    /// The node.
    pub node: NodeId,
    /// The incarnation that had joined before the fencing began.
    pub incarnation: Option<u64>,
    /// Who has fenced the node or confirmed its loss.
    pub delegate: Delegate,
}

impl Proof {
    /// Whether no other incarnation has joined since.
    pub(crate) fn is_current(&self, cib: &Cib) -> bool {
        joined_incarnation(cib, self.node) == self.incarnation
    }
}

fn number<T: FromStr>(element: &Element, name: &str) -> Option<T> {
    element.get(name)?.parse().ok()
}

impl Record {
    /// Reads the record from the status section.
    pub fn read(cib: &Cib) -> Self {
        let mut record = Self::default();
        if let Some(element) = cib.status().and_then(|it| it.child(RECORD_TAG)) {
            record.ends_quorum = element.has("ends-quorum");
            for entry in element.children() {
                record.read_entry(entry);
            }
        }
        record
    }

    /// Whether an incarnation belongs to a daemon that has recorded its departure. That daemon
    /// exits, even if it has lost its lease and got another one since.
    pub(crate) fn has_left(&self, node: NodeId, incarnation: u64) -> bool {
        let left = self.absent.get(&node).copied().flatten();
        left.is_some_and(|left| incarnation.wrapping_sub(left) < INCARNATIONS_PER_DAEMON)
    }

    /// Returns the node on which an operator's fencing of this member is in progress.
    #[doc(hidden)]
    pub fn operator_fencing_node(&self, target: NodeId) -> Option<NodeId> {
        let mut open = self.fencing.values();
        open.find(|it| it.target == target && it.holds == Hold::Fencing && it.requester != target)
            .map(|it| it.requester)
    }

    fn read_entry(&mut self, entry: &Element) -> Option<()> {
        if entry.is("operation") {
            self.operations.insert(
                entry.get("request")?.into(),
                number(entry, "node-id").map(NodeId),
            );
            return Some(());
        }
        let (node, incarnation) = (
            NodeId(number(entry, "node-id")?),
            number(entry, "incarnation"),
        );
        match entry.tag() {
            "absent" => self.absent.extend([(node, incarnation)]),
            "prepared" => self.prepared.extend([node]),
            "fencing" => {
                let request = FencingRequest {
                    target: node,
                    requester: NodeId(number(entry, "requester")?),
                    incarnation: incarnation?,
                    timeout_ms: number(entry, "timeout-ms")?,
                    holds: if entry.has("holds-use") {
                        Hold::Use
                    } else {
                        Hold::Fencing
                    },
                };
                self.fencing.insert(entry.get("request")?.into(), request);
            }
            "proof" => self.proofs.extend([Proof {
                node,
                incarnation,
                delegate: entry.get("delegate")?.into(),
            }]),
            _ => {}
        }
        Some(())
    }

    /// Returns the commands that replace the stored record with this one.
    pub(super) fn write_commands(&self) -> Vec<Command> {
        let entry = |tag, node: NodeId, incarnation: Option<u64>| {
            let entry = Element::new(tag).with("node-id", node.to_string());
            entry.with_some("incarnation", incarnation.map(|it| it.to_string()))
        };
        let absent = (self.absent.iter()).map(|(node, it)| entry("absent", *node, *it));
        let prepared = (self.prepared.iter()).map(|node| entry("prepared", *node, None));
        let fencing = self.fencing.iter().map(|(id, it)| {
            entry("fencing", it.target, Some(it.incarnation))
                .with("request", id)
                .with("requester", it.requester.to_string())
                .with("timeout-ms", it.timeout_ms.to_string())
                .with_some("holds-use", (it.holds == Hold::Use).then_some("true"))
        });
        let operations = self.operations.iter().map(|(id, node)| {
            Element::new("operation")
                .with("request", id)
                .with_some("node-id", node.map(|it| it.to_string()))
        });
        let proofs = (self.proofs.iter()).map(|it| {
            entry("proof", it.node, it.incarnation).with("delegate", it.delegate.encode())
        });
        let element = Element::new(RECORD_TAG)
            .with_some("ends-quorum", self.ends_quorum.then_some("true"))
            .with_children(
                absent
                    .chain(prepared)
                    .chain(operations)
                    .chain(fencing)
                    .chain(proofs),
            );
        let mut commands = vec![Command::delete_xpath(&format!("/cib/status/{RECORD_TAG}"))];
        if element.has_children() {
            commands.push(Command::create("status", element));
        }
        commands
    }

    /// Returns the nodes for which a departing voter must stay, each with whether it is shutting
    /// down. Such a node needs quorum until its shutdown is approved, and any other one until it is
    /// prepared.
    #[doc(hidden)]
    pub fn awaited_nodes<'a>(&self, cib: &'a Cib) -> Vec<(&'a str, bool)> {
        let awaited = |state: &'a Element| {
            let (node, is_stopping) = (NodeId(number(state, "id")?), has_requested_shutdown(state));
            let needs_quorum = is_in_service(state)
                && !self.absent.contains_key(&node)
                && (is_stopping || !self.prepared.contains(&node));
            needs_quorum.then_some((state.get("uname")?, is_stopping))
        };
        let status = cib.status().filter(|_| self.ends_quorum).into_iter();
        let states = status.flat_map(|it| it.children_named("node_state"));
        states.filter_map(awaited).collect()
    }
}
