//! Tracks each service's current outage and total downtime. Pure: the caller supplies what is
//! running and when nodes were last heard.
//!
//! An outage on a lost node starts when that node was last heard from. This matches the outage that
//! the service's clients saw.

use std::collections::{BTreeMap, BTreeSet};

use crate::clock::Mono;
use crate::counts::{MetricFamily, MetricKind};
use systole_admin::analysis::service::ServiceState;

/// Outage state of every configured service.
#[derive(Debug, Default)]
pub(super) struct OutageTracker {
    services: BTreeMap<String, ServiceOutageState>,
    ended: Vec<Outage>,
}

/// An outage that has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Outage {
    /// The affected service.
    pub(super) service: String,
    /// Start of the outage.
    pub(super) from: Mono,
    /// End of the outage.
    pub(super) until: Mono,
}

#[derive(Debug, Default)]
struct ServiceOutageState {
    down_since: Option<Mono>,
    /// Total duration of the outages that have ended.
    sum_ms: u64,
    /// The nodes on which the service last ran.
    on: Vec<String>,
}

impl OutageTracker {
    /// Updates the state from a new observation. `last_heard` returns the time at which a node was
    /// last heard from, if known.
    pub(super) fn observe(
        &mut self,
        now: Mono,
        (services, lost_nodes): (BTreeMap<String, ServiceState>, BTreeSet<String>),
        last_heard: impl Fn(&str) -> Option<Mono>,
    ) {
        self.services.retain(|id, _| services.contains_key(id));
        for (id, service) in services {
            let state = self.services.entry(id.clone()).or_default();
            if service.wanted && !service.runs {
                let lost = state.on.iter().filter(|node| lost_nodes.contains(*node));
                let last = lost.filter_map(|node| last_heard(node)).max();
                let since = last.map_or(now, |at| at.min(now));
                state.down_since.get_or_insert(since);
                continue;
            }
            if let Some(since) = state.down_since.take() {
                state.sum_ms += now.since(since);
                // Record only recoveries: skip a service that was stopped on request or has never
                // run.
                if service.runs && !state.on.is_empty() {
                    self.ended.push(Outage {
                        service: id,
                        from: since,
                        until: now,
                    });
                }
            }
            state.on = service.on;
        }
    }

    /// Returns the outages that ended since the last call.
    pub(super) fn take_ended(&mut self) -> Vec<Outage> {
        std::mem::take(&mut self.ended)
    }

    /// Returns the current values as metric families.
    pub(super) fn families(&self, now: Mono) -> [MetricFamily; 2] {
        let mut current = MetricFamily::gauge(
            "systole_resource_down_seconds",
            "Duration of the current outage of a resource that should be running; 0 if it is \
             running or is meant to be stopped.",
        );
        let mut sum = MetricFamily::new(
            "systole_outage_seconds",
            "Total outage time of a resource since this process started.",
            MetricKind::Counter,
        );
        for (id, state) in &self.services {
            let ms = state.down_since.map_or(0, |since| now.since(since));
            let labels = [("resource", id.as_str())];
            current.add(&labels, ms as f64 / 1000.0);
            sum.add(&labels, (state.sum_ms + ms) as f64 / 1000.0);
        }
        [current, sum]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::counts::Value;

    fn observe(
        outages: &mut OutageTracker,
        at: u64,
        wanted: bool,
        on: &[&str],
        lost_nodes: &[&str],
    ) {
        let service = ServiceState {
            wanted,
            runs: !on.is_empty(),
            on: on.iter().map(ToString::to_string).collect(),
        };
        let lost_nodes = lost_nodes.iter().map(ToString::to_string).collect();
        let services = BTreeMap::from([("db".to_owned(), service)]);
        let last_heard = |node: &str| (node == "h1").then_some(Mono(9_400));
        outages.observe(Mono(at), (services, lost_nodes), last_heard);
    }

    fn seconds(outages: &OutageTracker, now: u64) -> [f64; 2] {
        outages.families(Mono(now)).map(|family| {
            let Value::Number(value) = family.samples[0].value else {
                panic!("the sample is not a number");
            };
            value
        })
    }

    #[test]
    fn outage_starts_when_the_node_was_last_heard() {
        let mut outages = OutageTracker::default();
        observe(&mut outages, 5_000, true, &["h1"], &[]);
        assert_eq!(seconds(&outages, 9_000), [0.0, 0.0]);
        observe(&mut outages, 10_000, true, &[], &["h1"]);
        assert_eq!(seconds(&outages, 10_400), [1.0, 1.0]);
        assert_eq!(outages.take_ended(), []);
        observe(&mut outages, 11_400, true, &["h2"], &["h1"]);
        assert_eq!(seconds(&outages, 20_000), [0.0, 2.0]);
        let [outage] = &outages.take_ended()[..] else {
            panic!("expected exactly one outage");
        };
        assert_eq!((outage.from, outage.until), (Mono(9_400), Mono(11_400)));
        // On a node that is still online, the outage starts now.
        observe(&mut outages, 20_000, true, &[], &["h1"]);
        assert_eq!(seconds(&outages, 20_500), [0.5, 2.5]);
    }

    #[test]
    fn requested_stop_is_not_an_outage() {
        let mut outages = OutageTracker::default();
        observe(&mut outages, 1_000, true, &[], &[]);
        observe(&mut outages, 2_000, false, &[], &[]);
        assert_eq!(seconds(&outages, 9_000), [0.0, 1.0]);
    }
}
