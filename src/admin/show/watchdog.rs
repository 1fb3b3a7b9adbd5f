//! The watchdog of the node that answers a status request.

use serde::Deserialize;

use crate::rpc::ClusterStatus;

/// The state of the local watchdog, as reported by the guard process.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
#[doc(hidden)]
pub struct LocalWatchdog {
    /// The node's name.
    #[serde(skip)]
    pub(crate) node: String,
    device: String,
    /// Why it is not armed.
    why: Option<String>,
    is_test_file: bool,
    disks: Vec<SharedDisk>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct SharedDisk {
    msgwait_ms: u64,
}

impl LocalWatchdog {
    /// Reads the watchdog's state from the daemon's status; `None` if no watchdog is configured.
    pub fn from_status(status: &ClusterStatus) -> Option<Self> {
        let report = Self::deserialize(status.more.get("watchdog")?).ok()?;
        let member = status.members.iter().find(|it| it.id == status.me)?;
        Some(Self {
            node: member.name.to_string(),
            ..report
        })
    }

    /// If the watchdog would not reset the node, returns the reason.
    pub fn problem(&self) -> Option<String> {
        let Self { node, device, .. } = self;
        let why = match &self.why {
            Some(why) => why,
            None if self.is_test_file => "it is a test file, which resets nothing",
            None => return None,
        };
        Some(format!(
            "{node} is not protected by watchdog {device}: {why}"
        ))
    }

    /// The longest `msgwait` of the node's shared disks, or 0 if the node has no shared disks.
    pub(crate) fn msgwait_ms(&self) -> u64 {
        let all = self.disks.iter().map(|disk| disk.msgwait_ms);
        all.max().unwrap_or(0)
    }
}
