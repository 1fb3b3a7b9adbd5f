//! Forecast of the effect of losing any single node. Simulating the loss of each node is expensive,
//! so only the leader's web process computes the forecast. It does so at a limited rate, and only
//! after the CIB or the number of reachable peers changes.

use std::collections::BTreeMap;

use crate::cib::Cib;
use crate::clock::Mono;
use crate::counts::MetricFamily;
use crate::rpc::ClusterStatus;
use systole_admin::analysis::forecast::WorstCase;

/// Minimum interval between forecasts.
const MIN_INTERVAL_MS: u64 = 60_000;
/// If a forecast takes longer than this, the next one is due only after `SLOW_INTERVAL_MS`.
const SLOW_THRESHOLD_MS: u64 = 5_000;
const SLOW_INTERVAL_MS: u64 = 3_600_000;

/// The latest forecast and its inputs.
#[derive(Debug, Default)]
pub(super) struct ForecastMetrics {
    /// Inputs of the latest forecast: the CIB version and the number of reachable peers.
    inputs: String,
    started: Option<Mono>,
    is_slow: bool,
    worst_cases: BTreeMap<String, WorstCase>,
}

impl ForecastMetrics {
    /// Returns whether a new forecast is due. If so, the caller must compute it.
    pub(super) fn start_if_due(&mut self, now: Mono, cib: &Cib, status: &ClusterStatus) -> bool {
        if status.leader != Some(status.me) {
            *self = Self::default();
            return false;
        }
        let reached = status.paths.iter().filter(|(_, path)| path.is_some());
        let inputs = format!("{} {}", cib.version(), reached.count());
        let pause_ms = if self.is_slow {
            SLOW_INTERVAL_MS
        } else {
            MIN_INTERVAL_MS
        };
        let is_too_soon = self.started.is_some_and(|at| now.since(at) < pause_ms);
        if is_too_soon || inputs == self.inputs {
            return false;
        }
        (self.inputs, self.started) = (inputs, Some(now));
        true
    }

    /// Stores the result of a forecast.
    pub(super) fn store_result(&mut self, worst_cases: BTreeMap<String, WorstCase>) {
        let took_ms = self.started.map_or(0, |at| Mono::now().since(at));
        (self.worst_cases, self.is_slow) = (worst_cases, took_ms > SLOW_THRESHOLD_MS);
    }

    /// Returns the latest forecast as metric families.
    pub(super) fn families(&self) -> [MetricFamily; 2] {
        let mut survives = MetricFamily::gauge(
            "systole_survives_one_loss",
            "Whether a resource keeps running or is recovered after the loss of any single node. \
             Leader only.",
        );
        let mut outage = MetricFamily::gauge(
            "systole_expected_outage_seconds",
            "Worst-case recovery time after a single node's loss is proven, from measured \
             timings and excluding detection and fencing; +Inf if the resource cannot be \
             recovered, -1 if an operation has no timing history.",
        );
        for (rsc, worst_case) in &self.worst_cases {
            let labels = [("resource", rsc.as_str())];
            survives.add(&labels, f64::from(u8::from(worst_case.survives)));
            let seconds = match worst_case.away_ms {
                _ if !worst_case.survives => f64::INFINITY,
                Some(ms) => ms as f64 / 1000.0,
                None => -1.0,
            };
            outage.add(&labels, seconds);
        }
        [survives, outage]
    }
}
