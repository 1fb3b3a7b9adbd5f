//! Checks for slow disks and slow links, which the cluster tolerates but which delay every failover.

use super::{Finding, Severity};
use crate::{rpc::NodeHealthReport, terms::span};

/// From this duration of a write or round trip on, a failover takes seconds longer.
const SLOW_MS: u64 = 300;

/// Returns the findings for one node.
pub(super) fn findings(node: &NodeHealthReport) -> impl Iterator<Item = Finding> {
    check_disk(node).into_iter().chain(check_links(node))
}

fn check_disk(node: &NodeHealthReport) -> Option<Finding> {
    let ms = node.disk_sync_ms;
    (ms >= SLOW_MS).then(|| Finding {
        severity: Severity::Warning,
        kind: "slow-disk",
        object: node.name.clone(),
        what: format!(
            "the disk of {} is slow: recent writes took {}",
            node.name,
            span::readable(ms)
        ),
        why: "A failover waits for about ten writes in sequence.",
        command: "iostat -x 1      (on that node)".into(),
    })
}

fn check_links(node: &NodeHealthReport) -> Option<Finding> {
    let used = node.paths.iter().filter(|path| path.used);
    let slowest = used.max_by_key(|path| path.round_trip_us)?;
    let ms = slowest.round_trip_us? / 1000;
    (ms >= SLOW_MS).then(|| Finding {
        severity: Severity::Warning,
        kind: "slow-link",
        object: node.name.clone(),
        what: format!(
            "a round trip from {} to {} takes {}",
            node.name,
            slowest.remote,
            span::readable(ms)
        ),
        why: "A failover waits for about ten round trips in sequence. A node whose round trips \
              exceed half of node-loss-timeout may be considered lost.",
        command: "check the network between them; `crm cluster status` shows all paths".into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::{PathState, PathStatus};
    use crate::terms::NodeId;

    #[test]
    fn only_slow_disks_and_slow_paths_in_use_are_reported() {
        let report = |ms: u64, used| NodeHealthReport {
            disk_sync_ms: ms,
            paths: vec![PathStatus {
                node: NodeId(2),
                local: None,
                remote: ([192, 0, 2, 2], 5405).into(),
                state: PathState::Up,
                used,
                for_ms: 0,
                round_trip_us: Some(ms * 1000),
                error: None,
            }],
            ..NodeHealthReport::default()
        };
        let is_slow = |node| (check_disk(&node).is_some(), check_links(&node).is_some());
        assert_eq!(is_slow(report(500, true)), (true, true));
        assert_eq!(is_slow(report(500, false)), (true, false));
        assert_eq!(is_slow(report(20, true)), (false, false));
        assert_eq!(is_slow(NodeHealthReport::default()), (false, false));
    }
}
