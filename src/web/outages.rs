//! Tracks each service's current outage and total downtime. Pure: the caller supplies what is
//! running and when nodes were last heard.
//!
//! An outage on a lost node starts when that node was last heard, which matches what its clients
//! saw.

use std::collections::{BTreeMap, BTreeSet};

use crate::clock::Mono;
use crate::counts::{MetricFamily, MetricKind};
use systole_admin::analysis::service::ServiceState;

/// Outage state of every configured service.
#[derive(Debug, Default)]
pub(super) struct OutageTracker {
    known: BTreeMap<String, ServiceOutageState>,
    over: Vec<Outage>,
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
    away_since: Option<Mono>,
    /// Total duration of the outages that have ended.
    sum_ms: u64,
    /// The nodes on which the service last ran.
    on: Vec<String>,
}

impl OutageTracker {
    /// Updates the state from a new observation. `heard` returns when a node was last heard, if
    /// known.
    pub(super) fn observe(
        &mut self,
        now: Mono,
        (services, gone): (BTreeMap<String, ServiceState>, BTreeSet<String>),
        heard: impl Fn(&str) -> Option<Mono>,
    ) {
        self.known.retain(|id, _| services.contains_key(id));
        for (id, service) in services {
            let known = self.known.entry(id.clone()).or_default();
            if service.wanted && !service.runs {
                let lost = known.on.iter().filter(|node| gone.contains(*node));
                let last = lost.filter_map(|node| heard(node)).max();
                let since = last.map_or(now, |at| at.min(now));
                known.away_since.get_or_insert(since);
                continue;
            }
            if let Some(since) = known.away_since.take() {
                known.sum_ms += now.since(since);
                // Record only recoveries: skip a service that was stopped on request or has never
                // run.
                if service.runs && !known.on.is_empty() {
                    self.over.push(Outage {
                        service: id,
                        from: since,
                        until: now,
                    });
                }
            }
            known.on = service.on;
        }
    }

    /// Returns the outages that ended since the last call.
    pub(super) fn take_ended(&mut self) -> Vec<Outage> {
        std::mem::take(&mut self.over)
    }

    /// Returns the current values as metric families.
    pub(super) fn families(&self, now: Mono) -> [MetricFamily; 2] {
        let mut away = MetricFamily::gauge(
            "systole_resource_down_seconds",
            "Duration of the current outage of a resource that should be running; 0 if it runs or \
             should not.",
        );
        let mut sum = MetricFamily::new(
            "systole_outage_seconds",
            "Total outage time of a resource since this process started.",
            MetricKind::Counter,
        );
        for (id, known) in &self.known {
            let ms = known.away_since.map_or(0, |since| now.since(since));
            let labels = [("resource", id.as_str())];
            away.add(&labels, ms as f64 / 1000.0);
            sum.add(&labels, (known.sum_ms + ms) as f64 / 1000.0);
        }
        [away, sum]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::counts::Value;

    fn look(outages: &mut OutageTracker, at: u64, wanted: bool, on: &[&str], gone: &[&str]) {
        let service = ServiceState {
            wanted,
            runs: !on.is_empty(),
            on: on.iter().map(ToString::to_string).collect(),
        };
        let gone = gone.iter().map(ToString::to_string).collect();
        let services = BTreeMap::from([("db".to_owned(), service)]);
        let heard = |node: &str| (node == "h1").then_some(Mono(9_400));
        outages.observe(Mono(at), (services, gone), heard);
    }

    fn seconds(outages: &OutageTracker, now: u64) -> [f64; 2] {
        outages.families(Mono(now)).map(|family| {
            let Value::Number(value) = family.samples[0].value else {
                panic!("it is a number");
            };
            value
        })
    }

    #[test]
    fn outage_starts_when_the_node_was_last_heard() {
        let mut outages = OutageTracker::default();
        look(&mut outages, 5_000, true, &["h1"], &[]);
        assert_eq!(seconds(&outages, 9_000), [0.0, 0.0]);
        look(&mut outages, 10_000, true, &[], &["h1"]);
        assert_eq!(seconds(&outages, 10_400), [1.0, 1.0]);
        assert_eq!(outages.take_ended(), []);
        look(&mut outages, 11_400, true, &["h2"], &["h1"]);
        assert_eq!(seconds(&outages, 20_000), [0.0, 2.0]);
        let [over] = &outages.take_ended()[..] else {
            panic!("it was away once");
        };
        assert_eq!((over.from, over.until), (Mono(9_400), Mono(11_400)));
        // On a node that is still online, the outage starts now.
        look(&mut outages, 20_000, true, &[], &["h1"]);
        assert_eq!(seconds(&outages, 20_500), [0.5, 2.5]);
    }

    #[test]
    fn requested_stop_is_not_an_outage() {
        let mut outages = OutageTracker::default();
        look(&mut outages, 1_000, true, &[], &[]);
        look(&mut outages, 2_000, false, &[], &[]);
        assert_eq!(seconds(&outages, 9_000), [0.0, 1.0]);
    }
}
