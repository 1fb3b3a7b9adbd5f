//! Counters and histograms. Unlabelled metrics use atomics, so threads that must not block can
//! update them. Labelled metrics hold a lock, but only during the update.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::family::{HistogramData, MetricFamily, MetricKind, Sample, Value};

/// Maximum number of histogram bounds.
const MAX_BOUNDS: usize = 16;

/// Sums are stored in millionths, since there are no atomic floats.
const SUM_SCALE: f64 = 1e6;

/// A monotonic counter.
#[derive(Debug)]
pub struct Counter {
    name: &'static str,
    help: &'static str,
    count: AtomicU64,
}

impl Counter {
    /// Creates a counter at 0. The exporter appends `_total` to the name.
    pub const fn new(name: &'static str, help: &'static str) -> Self {
        Self {
            name,
            help,
            count: AtomicU64::new(0),
        }
    }

    /// Increments the counter.
    pub fn add(&self) {
        self.count.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns a snapshot.
    pub fn read(&self) -> MetricFamily {
        let count = self.count.load(Ordering::Relaxed) as f64;
        MetricFamily::new(self.name, self.help, MetricKind::Counter).with(&[], count)
    }
}

/// A histogram of observed values.
#[derive(Debug)]
pub struct Histogram {
    name: &'static str,
    help: &'static str,
    bounds: &'static [f64],
    counts: [AtomicU64; MAX_BOUNDS + 1],
    sum: AtomicU64,
}

impl Histogram {
    /// Creates an empty histogram with these ascending bounds.
    pub const fn new(name: &'static str, help: &'static str, bounds: &'static [f64]) -> Self {
        assert!(bounds.len() <= MAX_BOUNDS, "too many histogram bounds");
        Self {
            name,
            help,
            bounds,
            counts: [const { AtomicU64::new(0) }; MAX_BOUNDS + 1],
            sum: AtomicU64::new(0),
        }
    }

    /// Records a value.
    pub fn add(&self, value: f64) {
        let at = bucket_index(self.bounds, value);
        self.counts[at].fetch_add(1, Ordering::Relaxed);
        let scaled = (value.max(0.0) * SUM_SCALE) as u64;
        self.sum.fetch_add(scaled, Ordering::Relaxed);
    }

    /// Records a duration.
    pub fn observe_duration(&self, time: Duration) {
        self.add(time.as_secs_f64());
    }

    /// Returns a snapshot.
    pub fn read(&self) -> MetricFamily {
        let counts = self.counts[..=self.bounds.len()].iter();
        let histogram = HistogramData {
            bounds: self.bounds.to_vec(),
            counts: counts.map(|it| it.load(Ordering::Relaxed)).collect(),
            sum: self.sum.load(Ordering::Relaxed) as f64 / SUM_SCALE,
        };
        let mut family = MetricFamily::new(self.name, self.help, MetricKind::Histogram);
        family.samples.push(Sample {
            labels: Vec::new(),
            value: Value::Spread(histogram),
        });
        family
    }
}

/// Returns the bucket index. Upper bounds are inclusive.
fn bucket_index(bounds: &[f64], value: f64) -> usize {
    bounds.partition_point(|bound| *bound < value)
}

/// A metric with one series per label combination. Label values must be bounded by the
/// configuration: nodes, resources, agents or constants.
#[derive(Debug)]
pub struct LabeledMetric<const N: usize, T> {
    name: &'static str,
    help: &'static str,
    labels: [&'static str; N],
    bounds: &'static [f64],
    series: Mutex<BTreeMap<[String; N], T>>,
}

impl<const N: usize, T> LabeledMetric<N, T> {
    const fn empty(
        name: &'static str,
        help: &'static str,
        labels: [&'static str; N],
        bounds: &'static [f64],
    ) -> Self {
        Self {
            name,
            help,
            labels,
            bounds,
            series: Mutex::new(BTreeMap::new()),
        }
    }

    fn lock_series(&self) -> MutexGuard<'_, BTreeMap<[String; N], T>> {
        // The values stay consistent even after a panic.
        self.series.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn family(&self, kind: MetricKind, value: impl Fn(&T) -> Value) -> MetricFamily {
        let mut family = MetricFamily::new(self.name, self.help, kind);
        for (values, one) in self.lock_series().iter() {
            let labels = self.labels.iter().zip(values);
            family.samples.push(Sample {
                labels: labels
                    .map(|(name, value)| ((*name).to_owned(), value.clone()))
                    .collect(),
                value: value(one),
            });
        }
        family
    }
}

impl<const N: usize> LabeledMetric<N, u64> {
    /// Creates a labelled counter.
    pub const fn counters(
        name: &'static str,
        help: &'static str,
        labels: [&'static str; N],
    ) -> Self {
        Self::empty(name, help, labels, &[])
    }

    /// Increments the series with these label values.
    pub fn add(&self, values: [&str; N]) {
        *self
            .lock_series()
            .entry(values.map(str::to_owned))
            .or_default() += 1;
    }

    /// Returns a snapshot.
    pub fn read(&self) -> MetricFamily {
        self.family(MetricKind::Counter, |count| Value::Number(*count as f64))
    }
}

impl<const N: usize> LabeledMetric<N, HistogramData> {
    /// Creates a labelled histogram.
    pub const fn histograms(
        name: &'static str,
        help: &'static str,
        labels: [&'static str; N],
        bounds: &'static [f64],
    ) -> Self {
        Self::empty(name, help, labels, bounds)
    }

    /// Records a duration.
    pub fn observe_duration(&self, values: [&str; N], time: Duration) {
        let mut series = self.lock_series();
        let histogram = series
            .entry(values.map(str::to_owned))
            .or_insert_with(|| HistogramData {
                bounds: self.bounds.to_vec(),
                counts: vec![0; self.bounds.len() + 1],
                sum: 0.0,
            });
        let value = time.as_secs_f64();
        histogram.counts[bucket_index(self.bounds, value)] += 1;
        histogram.sum += value;
    }

    /// Returns a snapshot.
    pub fn read(&self) -> MetricFamily {
        self.family(MetricKind::Histogram, |histogram| {
            Value::Spread(histogram.clone())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_upper_bounds_are_inclusive() {
        let times = Histogram::new("t", "T.", &[0.1, 1.0]);
        for value in [0.05, 0.1, 0.5, 3.0] {
            times.add(value);
        }
        let Value::Spread(histogram) = &times.read().samples[0].value else {
            panic!("expected a histogram");
        };
        assert_eq!(histogram.counts, [2, 1, 1]);
        assert!((histogram.sum - 3.65).abs() < 1e-5, "{}", histogram.sum);
    }

    #[test]
    fn label_combinations_are_counted_separately() {
        let failures: LabeledMetric<2, u64> = LabeledMetric::counters("f", "F.", ["node", "why"]);
        failures.add(["n1", "late"]);
        failures.add(["n1", "late"]);
        failures.add(["n2", "late"]);
        let values = failures.read().samples.into_iter().map(|it| it.value);
        let values: Vec<Value> = values.collect();
        assert_eq!(values, [Value::Number(2.0), Value::Number(1.0)]);
        let times: LabeledMetric<1, HistogramData> =
            LabeledMetric::histograms("t", "T.", ["agent"], &[1.0]);
        times.observe_duration(["a"], Duration::from_millis(1500));
        let Value::Spread(histogram) = &times.read().samples[0].value else {
            panic!("expected a histogram");
        };
        assert_eq!(histogram.counts, [0, 1]);
    }
}
