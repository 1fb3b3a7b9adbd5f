//! The difference between two CIBs, as a value and as the XML that clients exchange (patch format
//! 2). // rules/cluster §3

mod application;
mod diff;
mod xml;

use std::fmt::Write;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

use super::Version;
use crate::xml::{Element, Node, digest};

pub use diff::{diff, diff_in_order};

/// The changes from one CIB to the next.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Patch {
    /// The version that the patch applies to; `None` for any version.
    pub source: Option<Version>,
    /// The resulting version.
    pub target: Option<Version>,
    /// The changes: deletions first, then the others in document order.
    pub changes: Vec<Change>,
    /// The v2 digest of the result, if computed.
    pub digest: Option<String>,
}

/// One change. Paths are absolute, with `[@id='...']` after elements that have an id.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// An element or comment was created.
    Create {
        /// The parent's path.
        path: String,
        /// The position among the parent's nodes.
        position: Option<usize>,
        /// The new node.
        node: Node,
    },
    /// Attributes changed.
    Modify {
        /// The element's path.
        path: String,
        /// Attribute names and new values; `None` for removed attributes.
        attrs: Vec<(String, Option<String>)>,
        /// The resulting element, without children.
        result: Element,
    },
    /// An element or comment was deleted.
    Delete {
        /// The node's path. A comment's path ends in `comment`.
        path: String,
        /// A comment's position among its siblings.
        position: Option<usize>,
    },
    /// An element was moved among its siblings.
    Move {
        /// The element's path.
        path: String,
        /// The new position.
        position: usize,
    },
}

impl Change {
    /// Returns the parent's path for a creation, otherwise the element's path.
    pub fn path(&self) -> &str {
        match self {
            Change::Create { path, .. }
            | Change::Modify { path, .. }
            | Change::Delete { path, .. }
            | Change::Move { path, .. } => path,
        }
    }
}

impl Patch {
    /// Adds the digest of the result, for receivers that verify it. Traverses the whole document.
    #[must_use]
    pub fn with_digest(mut self, result: &Element) -> Self {
        self.digest = Some(digest::v2(result));
        self
    }

    /// Removes the versions, so that the patch applies to any CIB that contains the changed
    /// elements.
    #[must_use]
    pub fn without_versions(mut self) -> Self {
        self.source = None;
        self.target = None;
        self
    }
}

impl Serialize for Patch {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.to_element().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Patch {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let element = Element::deserialize(deserializer)?;
        Self::from_element(&element).map_err(D::Error::custom)
    }
}

/// Resolves a path to child indexes, if the element exists.
pub(super) fn locate(root: &Element, path: &str) -> Option<Vec<usize>> {
    application::locate(root, path).ok().flatten()
}

/// Returns an element's path, given its parent's path.
pub fn path_below(parent: &str, element: &Element) -> String {
    let mut path = String::with_capacity(parent.len() + element.tag().len() + 16);
    path.push_str(parent);
    path.push('/');
    path.push_str(element.tag());
    if let Some(id) = element.id() {
        write!(path, "[@id='{id}']").expect("writing to a string cannot fail");
    }
    path
}

#[cfg(test)]
mod tests;
