//! The allowed-node table of one resource, called A(r) in rules/placement §2.3. It maps each node
//! to a score, a probe mode and an instance count.
//!
//! The table is dense, with one slot per cluster node. A slot is empty if the node was never added
//! for this resource; such a node cannot be chosen and is not printed.

use super::index::{Idx, NodeIdx};
use crate::terms::Score;

/// Where a resource may be probed (rules/placement §2.1). If two modes apply to the same node, the
/// variant declared later wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Discovery {
    /// Probed everywhere.
    #[default]
    Always,
    /// Never probed on this node.
    Never,
    /// Probed only where this mode is set.
    Exclusive,
}

/// A node's entry in a resource's allowed-node table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AllowedNode {
    /// The resource's score on this node.
    pub score: Score,
    /// Whether the resource is probed on this node.
    pub discovery: Discovery,
    /// Number of instances assigned to this node, for clones and bundles (rules/placement §13.4).
    pub count: u32,
}

/// An allowed-node table, iterated in node index order. Sort by `Facts::node_order` where the order
/// is observable.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeTable {
    slots: Vec<Option<AllowedNode>>,
}

impl NodeTable {
    /// Creates an empty table.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the node's entry, if it has one.
    #[must_use]
    pub fn get(&self, node: NodeIdx) -> Option<&AllowedNode> {
        self.slots.get(node.to_usize()).and_then(Option::as_ref)
    }

    /// Returns the node's entry mutably.
    pub fn get_mut(&mut self, node: NodeIdx) -> Option<&mut AllowedNode> {
        self.slots.get_mut(node.to_usize()).and_then(Option::as_mut)
    }

    /// Returns the node's score, if it has an entry.
    #[must_use]
    pub fn score(&self, node: NodeIdx) -> Option<Score> {
        self.get(node).map(|entry| entry.score)
    }

    /// Whether the node has an entry.
    #[must_use]
    pub fn contains(&self, node: NodeIdx) -> bool {
        self.get(node).is_some()
    }

    /// Sets the whole entry.
    pub fn insert(&mut self, node: NodeIdx, entry: AllowedNode) {
        *self.slot(node) = Some(entry);
    }

    /// Removes the node's entry.
    pub fn remove(&mut self, node: NodeIdx) -> Option<AllowedNode> {
        self.slots.get_mut(node.to_usize()).and_then(Option::take)
    }

    /// Returns the node's entry, creating it with `score` and `discovery` if missing
    /// (rules/placement §2.3 "copy of the node").
    pub fn or_insert(
        &mut self,
        node: NodeIdx,
        score: Score,
        discovery: Discovery,
    ) -> &mut AllowedNode {
        self.slot(node).get_or_insert(AllowedNode {
            score,
            discovery,
            count: 0,
        })
    }

    /// Iterates over the entries in node index order.
    pub fn iter(&self) -> impl Iterator<Item = (NodeIdx, &AllowedNode)> {
        self.slots
            .iter()
            .enumerate()
            .filter_map(|(at, slot)| slot.as_ref().map(|entry| (NodeIdx::from_usize(at), entry)))
    }

    /// Iterates mutably over the entries in node index order.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (NodeIdx, &mut AllowedNode)> {
        self.slots
            .iter_mut()
            .enumerate()
            .filter_map(|(at, slot)| slot.as_mut().map(|entry| (NodeIdx::from_usize(at), entry)))
    }

    /// Returns the number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.slots.iter().flatten().count()
    }

    /// Whether the table has no entries.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.slots.iter().all(Option::is_none)
    }

    /// Removes all entries.
    pub fn clear(&mut self) {
        self.slots.clear();
    }

    fn slot(&mut self, node: NodeIdx) -> &mut Option<AllowedNode> {
        let at = node.to_usize();
        if self.slots.len() <= at {
            self.slots.resize(at + 1, None);
        }
        &mut self.slots[at]
    }
}
