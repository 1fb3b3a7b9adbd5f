//! Detects changes of agent files, which invalidate their cached metadata.

use std::os::unix::fs::MetadataExt;

use crate::executor::agent::{AgentEnvironment, find};
use crate::terms::AgentName;

/// Identifies a version of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FileVersion {
    inode: u64,
    size: u64,
    changed: (i64, i64),
}

impl FileVersion {
    pub(super) fn for_agent(agent_env: &AgentEnvironment, agent: &AgentName) -> Option<Self> {
        let file = if agent.is_fencing() {
            find::find_fence(agent_env, &agent.kind)
        } else {
            find::find(agent_env, agent)
        };
        let meta = std::fs::metadata(file.ok()?).ok()?;
        let changed = (meta.ctime(), meta.ctime_nsec());
        Some(Self {
            inode: meta.ino(),
            size: meta.len(),
            changed,
        })
    }
}
