//! What a daemon knows of a quorum override (`quorum_override.rs`), and how the next one learns of it.

use std::path::Path;

use crate::terms::NodeId;

/// The leader of the term that an override begins with. A member would take a vote in its name for
/// its own election, and lead with its old log.
pub(super) const NO_MEMBER: NodeId = NodeId(0);

/// Exists in the data directory from the confirmation until all voters vote again.
pub(super) const MARKER_FILE: &str = "raft.override";

/// Whether this node is the sole voter by an operator's decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Override {
    Off,
    /// An earlier daemon was, and this one has not decided yet.
    Inherited,
    Active,
}

impl Override {
    pub(super) fn load(dir: &Path) -> Self {
        match dir.join(MARKER_FILE).exists() {
            true => Self::Inherited,
            false => Self::Off,
        }
    }
}
