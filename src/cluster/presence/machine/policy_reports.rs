//! Combines the reports of a peer's lease-expiry policy. A report that a voter relays may have been
//! delayed, so its time is known only as an interval.

use std::collections::BTreeMap;

use super::{LeaseExpiryPolicy, Mono, NodeId};
use crate::presence::types::AdvertisedPolicy;
use crate::terms::Disks;

/// A policy that a voter received from the peer at some time from `earliest` to `latest`.
#[derive(Debug, Clone, Copy)]
pub(super) struct PolicyReport {
    pub(super) policy: AdvertisedPolicy,
    pub(super) earliest: Mono,
    pub(super) latest: Mono,
    /// When this node asked for the report, or received it from the peer. Orders a voter's reports.
    pub(super) requested: Mono,
}

/// Each voter's last report about one peer.
#[derive(Debug, Default)]
pub(super) struct PolicyReports(BTreeMap<NodeId, PolicyReport>);

impl PolicyReports {
    pub(super) fn record(&mut self, voter: NodeId, report: PolicyReport) {
        let last = self.0.entry(voter).or_insert(report);
        if report.requested >= last.requested {
            *last = report;
        }
    }

    /// Returns the earliest time at which the newest report may have come from the peer.
    pub(super) fn current_since(&self) -> Option<Mono> {
        self.0.values().map(|report| report.earliest).max()
    }

    /// Returns a policy that is safe to assume under each report that may be the newest.
    pub(super) fn current(&self) -> Option<AdvertisedPolicy> {
        let newest = self.0.values().max_by_key(|report| report.earliest)?;
        let candidates = self.0.values().filter(|it| it.latest >= newest.earliest);
        Some(candidates.map(|it| it.policy).fold(newest.policy, weakest))
    }
}

/// Returns what both policies guarantee.
fn weakest(a: AdvertisedPolicy, b: AdvertisedPolicy) -> AdvertisedPolicy {
    let pledge = a.pledge.zip(b.pledge).map(|(a, b)| LeaseExpiryPolicy {
        lets_go: a.lets_go && b.lets_go,
        watchdog_ms: match (a.watchdog_ms, b.watchdog_ms) {
            (0, _) | (_, 0) => 0,
            (a, b) => a.max(b),
        },
        disks: if a.disks == b.disks {
            a.disks
        } else {
            Disks::NONE
        },
    });
    AdvertisedPolicy {
        // A daemon that has not determined its policy has not changed it either.
        pledge: pledge.or(a.pledge).or(b.pledge),
        drift_ms: a.drift_ms.max(b.drift_ms),
        stop_ms: a.stop_ms.max(b.stop_ms),
        suspect_ms: a.suspect_ms.max(b.suspect_ms),
        loss_ms: a.loss_ms.max(b.loss_ms),
        startup: a.startup,
    }
}
