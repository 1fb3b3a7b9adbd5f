//! Degraded nodes, as status, `crm doctor` and the metrics report them.

use systole_protocol::degradation::{self, Degradation};

use crate::{cib::Cib, policy::facts::Facts};

/// A node that sends heartbeats but makes no progress.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DegradedNode {
    /// The node's name.
    pub name: String,
    cause: Degradation,
    is_online: bool,
}

/// Returns the degraded nodes. A node that was lost while it was unreachable is included, because it
/// cannot rejoin until that is repaired.
pub fn degraded_nodes(cib: &Cib, facts: &Facts) -> Vec<DegradedNode> {
    let describe = |(id, cause): (&str, Degradation)| {
        let node = facts.nodes.iter().find(|it| &*it.id == id)?;
        (node.online || cause == Degradation::Unreachable).then(|| DegradedNode {
            name: node.name.to_string(),
            cause,
            is_online: node.online,
        })
    };
    degradation::all(cib).filter_map(describe).collect()
}

impl DegradedNode {
    /// Returns the cause as one word.
    pub fn cause(&self) -> &'static str {
        self.cause.as_str()
    }

    pub(crate) fn symptom(&self) -> &'static str {
        match (self.cause, self.is_online) {
            (Degradation::Disk, _) => "degraded: it cannot write to the disk of its data directory",
            (Degradation::Unreachable, true) => {
                "degraded: it sends heartbeats, but commands or results do not get through, so \
                 the state of its resources may be outdated"
            }
            (Degradation::Unreachable, false) => {
                "lost while commands or results did not get through; it rejoins when they do"
            }
        }
    }

    pub(crate) fn consequence(&self) -> &'static str {
        match self.cause {
            Degradation::Disk => {
                "Its resources keep running, but it neither votes nor leads, so the cluster \
                 tolerates one failure fewer."
            }
            Degradation::Unreachable => {
                "No resource fails over to it. It counts as lost as soon as a recovery has to \
                 wait for it."
            }
        }
    }

    pub(crate) fn remedy(&self) -> &'static str {
        match self.cause {
            Degradation::Disk => "df -h /var/lib/systole; dmesg | tail -50      (on that node)",
            Degradation::Unreachable => {
                "check the MTU (ping -M do -s 1472 PEER) and the firewall (TCP 5405) between \
                 that node and the others"
            }
        }
    }
}
