//! Configured nodes.

use crate::{cib::Cib, xml::Element};

/// The node type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Runs the cluster software.
    Member,
    /// Runs the remote executor only.
    Remote,
    /// An obsolete or unknown type.
    Other,
}

/// One `<node>`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Node<'a> {
    /// The Raft node id, or the name for a remote node.
    pub id: &'a str,
    /// The node name.
    pub name: &'a str,
    /// The node type.
    pub kind: Kind,
    /// The `<node>` element.
    pub element: &'a Element,
}

/// The configured nodes, in document order.
pub fn all(cib: &Cib) -> impl Iterator<Item = Node<'_>> {
    let nodes = cib.section("nodes").into_iter().flat_map(Element::children);
    nodes.filter(|node| node.is("node")).filter_map(|element| {
        let kind = match element.get("type") {
            None | Some("member" | "normal") => Kind::Member,
            Some("remote") => Kind::Remote,
            Some(_) => Kind::Other,
        };
        Some(Node {
            id: element.id()?,
            name: element.get("uname")?,
            kind,
            element,
        })
    })
}

/// Finds a node by name or id, ignoring case.
pub fn find<'a>(cib: &'a Cib, name: &str) -> Option<Node<'a>> {
    let by_name = all(cib).find(|node| node.name.eq_ignore_ascii_case(name));
    by_name.or_else(|| all(cib).find(|node| node.id.eq_ignore_ascii_case(name)))
}
