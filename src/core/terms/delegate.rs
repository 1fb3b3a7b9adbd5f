//! The proof's author. It is stored and sent as text, because 0.3.0 decodes no other form.

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::NodeName;

/// Begins the name of a node that would read as something else. No name has a space.
const NODE_PREFIX: &str = "node ";

/// Who has fenced a node, or vouches that it is down.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum Delegate {
    /// This node has run a device.
    Node(NodeName),
    /// A device that an unknown node has run.
    Device,
    /// The node's own watchdog.
    Watchdog,
    /// An operator.
    Operator,
    /// The node has announced its shutdown.
    Shutdown,
}

impl Delegate {
    /// Returns the name that people see.
    pub fn name(&self) -> &str {
        match self {
            Self::Node(name) => name.as_str(),
            Self::Device => "a fence device",
            Self::Watchdog => "watchdog",
            Self::Operator => "a human",
            Self::Shutdown => "its own word",
        }
    }

    /// Returns the stored form. The same attribute may say `lease` instead.
    pub fn encode(&self) -> String {
        match self {
            Self::Node(name) if ["watchdog", "lease"].contains(&name.as_str()) => {
                format!("{NODE_PREFIX}{name}")
            }
            other => other.name().to_owned(),
        }
    }
}

impl From<&str> for Delegate {
    fn from(text: &str) -> Self {
        let mut fixed = [Self::Device, Self::Watchdog, Self::Operator, Self::Shutdown].into_iter();
        (fixed.find(|it| it.name() == text))
            .unwrap_or_else(|| Self::Node(text.strip_prefix(NODE_PREFIX).unwrap_or(text).into()))
    }
}

impl From<String> for Delegate {
    fn from(text: String) -> Self {
        text.as_str().into()
    }
}

impl From<Delegate> for String {
    fn from(delegate: Delegate) -> Self {
        delegate.encode()
    }
}

/// Replicated records are sorted by it, in the same way by every release.
impl Ord for Delegate {
    fn cmp(&self, other: &Self) -> Ordering {
        self.encode().cmp(&other.encode())
    }
}

impl PartialOrd for Delegate {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Delegate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_named_watchdog_is_not_a_watchdog() {
        for name in ["watchdog", "lease", "n1"] {
            let node = Delegate::Node(name.into());
            assert_eq!(Delegate::from(node.encode()), node);
        }
        assert_eq!(Delegate::from("watchdog"), Delegate::Watchdog);
        assert_eq!(Delegate::Operator.encode(), "a human");
    }
}
