//! Reports services whose failover is delayed by a long stop budget. The stop budget is the time
//! that a lost node is given to stop a resource.

use super::{DoctorInput, Finding, Severity};
use crate::analysis::takeover::{self, TakeoverDelay};
use crate::terms::span::readable;

/// Approximate failover delay with a watchdog that has a typical timeout.
const WATCHDOG_FAILOVER_MS: u64 = 15_000;

pub(super) fn findings(input: &DoctorInput<'_>) -> Vec<Finding> {
    let nodes = super::config::cluster_node_names(input);
    if nodes.len() < 2 {
        return Vec::new();
    }
    let delays = takeover::takeover_delays(input.cib, input.facts, input.cluster, &nodes);
    let slow = |(resource, delay): (String, TakeoverDelay)| match delay {
        TakeoverDelay::Budget(ms) if ms > WATCHDOG_FAILOVER_MS => Some(Finding {
            severity: Severity::Note,
            kind: "slow-failover",
            what: format!("failover of {resource} is delayed by {}", readable(ms)),
            object: resource,
            why: "The resource cannot be stopped by killing its processes, so recovery waits for \
             the stop timeouts of the resource and its dependents. A watchdog or a fence device \
             would shorten the wait.",
            command: "crm drill --all-single-failures      (shows each service's failover time)"
                .into(),
        }),
        _ => None,
    };
    delays.into_iter().filter_map(slow).collect()
}
