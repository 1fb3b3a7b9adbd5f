//! What a problem is about. It is stored as its text, because 0.3.0 decodes no other form.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The same for all occurrences of a problem.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum Subject {
    /// The node with this name.
    Node(String),
    /// The quorum, as the node with this name sees it.
    Quorum(String),
    /// The resource with this id.
    Resource(String),
    /// The cluster, or a topic of it such as `maintenance`.
    Other(String),
}

impl Subject {
    /// Returns the id of its resource.
    pub fn resource(&self) -> Option<&str> {
        match self {
            Self::Resource(id) => Some(id),
            _ => None,
        }
    }

    /// Returns the name of its node.
    pub fn node(&self) -> Option<&str> {
        match self {
            Self::Node(name) => Some(name),
            _ => None,
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(name) => write!(f, "node {name}"),
            Self::Quorum(name) => write!(f, "quorum {name}"),
            Self::Resource(id) => write!(f, "resource {id}"),
            Self::Other(topic) => f.write_str(topic),
        }
    }
}

impl From<&str> for Subject {
    fn from(text: &str) -> Self {
        match text.split_once(' ') {
            Some(("node", name)) => Self::Node(name.into()),
            Some(("quorum", name)) => Self::Quorum(name.into()),
            Some(("resource", id)) => Self::Resource(id.into()),
            _ => Self::Other(text.into()),
        }
    }
}

impl From<String> for Subject {
    fn from(text: String) -> Self {
        text.as_str().into()
    }
}

impl From<Subject> for String {
    fn from(subject: Subject) -> Self {
        subject.to_string()
    }
}
