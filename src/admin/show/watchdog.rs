//! The watchdog of the node that answers a status request.

use systole_protocol::rpc::details::WatchdogStatus;

use crate::rpc::ClusterStatus;

/// The state of the local watchdog, as reported by the guard process.
#[derive(Debug)]
#[doc(hidden)]
pub struct LocalWatchdog {
    /// The node's name.
    pub(crate) node: String,
    status: WatchdogStatus,
}

impl LocalWatchdog {
    /// Reads the watchdog's state from the daemon's status; `None` if no watchdog is configured.
    pub fn from_status(status: &ClusterStatus) -> Option<Self> {
        let member = status.members.iter().find(|it| it.id == status.me)?;
        Some(Self {
            node: member.name.to_string(),
            status: status.more.watchdog.clone()?,
        })
    }

    /// If the watchdog would not reset the node, returns the reason.
    pub fn problem(&self) -> Option<String> {
        let (node, device) = (&self.node, &self.status.device);
        let why = match &self.status.why {
            Some(why) => why,
            None if self.status.is_test_file => "it is a test file, which resets nothing",
            None => return None,
        };
        Some(format!(
            "{node} is not protected by watchdog {device}: {why}"
        ))
    }

    /// The longest `msgwait` of the node's shared disks, or 0 if the node has no shared disks.
    pub(crate) fn msgwait_ms(&self) -> u64 {
        let all = self.status.disks.iter().map(|disk| disk.msgwait_ms);
        all.max().unwrap_or(0)
    }
}
