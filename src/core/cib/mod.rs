//! The cluster information base (CIB): configuration and status in one versioned document.
//!
//! Inputs: `Command`s, each with its origin and time.
//! Outputs: the next `Cib`, the response, and the `Patch` between the two versions; identical on
//! every node.
//! Side effects: none.

mod acl_responses;
mod apply;
mod command;
mod error;
mod excerpt;
mod ops;
mod sections;
mod version;

pub mod acl;
pub mod config;
pub mod edit;
pub mod patch;
pub mod schema;
pub mod status;
pub mod upgrade;

use serde::{Deserialize, Serialize};

pub use acl_responses::{is_change, preview};
pub use apply::{Applied, Preview, apply, apply_to_file, apply_with_strictness, query};
pub use command::{Command, Flags, Op, Origin, Target};
pub use error::{Error, Violation};
#[doc(hidden)]
pub use excerpt::{Excerpt, ExcerptCache};
pub use patch::{Change, Patch};
pub use version::Version;

use crate::{
    terms::FEATURE_SET,
    xml::{Element, Limits, ReadError, digest, read},
};

/// The latest supported schema, used for new configurations.
pub const SCHEMA: &str = "pacemaker-4.0";

/// An immutable CIB document. Clones are cheap and share their subtrees.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Cib {
    root: Element,
}

impl Cib {
    /// Wraps a `<cib>` element.
    pub fn new(root: Element) -> Self {
        Self { root }
    }

    /// Parses a CIB from XML text.
    pub fn parse(text: impl AsRef<[u8]>, limits: &Limits) -> Result<Self, ReadError> {
        read::parse(text, limits).map(Self::new)
    }

    /// Creates an empty CIB.
    pub fn empty() -> Self {
        let configuration = ["crm_config", "nodes", "resources", "constraints"]
            .into_iter()
            .fold(Element::new("configuration"), |e, tag| {
                e.with_child(Element::new(tag))
            });
        let root = Element::new("cib")
            .with("crm_feature_set", FEATURE_SET)
            .with("validate-with", SCHEMA)
            .with("admin_epoch", "0")
            .with("epoch", "0")
            .with("num_updates", "0")
            .with_child(configuration)
            .with_child(Element::new("status"));
        Self { root }
    }

    /// The `<cib>` element.
    pub fn root(&self) -> &Element {
        &self.root
    }

    /// Consumes the CIB and returns the `<cib>` element.
    pub fn into_root(self) -> Element {
        self.root
    }

    /// The configuration, if there is one.
    pub fn configuration(&self) -> Option<&Element> {
        self.root.child("configuration")
    }

    /// The status, if there is one.
    pub fn status(&self) -> Option<&Element> {
        self.root.child("status")
    }

    /// Returns a section by name (`status`, `resources`, `constraints`, ...), or the whole document
    /// for an unknown name.
    pub fn section(&self, name: &str) -> Option<&Element> {
        match sections::path(name) {
            Some(path) => self.root.descend(path),
            None => Some(&self.root),
        }
    }

    /// Returns the version. Missing or invalid counters are 0.
    pub fn version(&self) -> Version {
        Version::from_element(&self.root)
    }

    /// Computes the digest that nodes use to compare CIBs. Traverses the whole document.
    pub fn digest(&self) -> String {
        digest::v2(&self.root)
    }
}

impl Default for Cib {
    fn default() -> Self {
        Self::empty()
    }
}
