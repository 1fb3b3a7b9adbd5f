//! Counters and histograms. Unlabelled metrics use atomics, for threads that must not block;
//! labelled ones take a lock only for the update.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::family::{Family, Kind, Sample, Spread, Value};

/// Maximum number of histogram bounds.
const MOST: usize = 16;

/// Sums are stored in millionths, since there are no atomic floats.
const PARTS: f64 = 1e6;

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
    pub fn read(&self) -> Family {
        let count = self.count.load(Ordering::Relaxed) as f64;
        Family::new(self.name, self.help, Kind::Counter).with(&[], count)
    }
}

/// A histogram of observed values.
#[derive(Debug)]
pub struct Histogram {
    name: &'static str,
    help: &'static str,
    bounds: &'static [f64],
    counts: [AtomicU64; MOST + 1],
    sum: AtomicU64,
}

impl Histogram {
    /// Creates an empty histogram with these ascending bounds.
    pub const fn new(name: &'static str, help: &'static str, bounds: &'static [f64]) -> Self {
        assert!(bounds.len() <= MOST, "too many histogram bounds");
        Self {
            name,
            help,
            bounds,
            counts: [const { AtomicU64::new(0) }; MOST + 1],
            sum: AtomicU64::new(0),
        }
    }

    /// Records a value.
    pub fn add(&self, value: f64) {
        let at = place(self.bounds, value);
        self.counts[at].fetch_add(1, Ordering::Relaxed);
        let parts = (value.max(0.0) * PARTS) as u64;
        self.sum.fetch_add(parts, Ordering::Relaxed);
    }

    /// Records a duration.
    pub fn took(&self, time: Duration) {
        self.add(time.as_secs_f64());
    }

    /// Returns a snapshot.
    pub fn read(&self) -> Family {
        let counts = self.counts[..=self.bounds.len()].iter();
        let spread = Spread {
            bounds: self.bounds.to_vec(),
            counts: counts.map(|it| it.load(Ordering::Relaxed)).collect(),
            sum: self.sum.load(Ordering::Relaxed) as f64 / PARTS,
        };
        let mut family = Family::new(self.name, self.help, Kind::Histogram);
        family.samples.push(Sample {
            labels: Vec::new(),
            value: Value::Spread(spread),
        });
        family
    }
}

/// Returns the bucket index. Upper bounds are inclusive.
fn place(bounds: &[f64], value: f64) -> usize {
    bounds.partition_point(|bound| *bound < value)
}

/// A metric with one series per label combination. Label values must be bounded by the
/// configuration: nodes, resources, agents or constants.
#[derive(Debug)]
pub struct By<const N: usize, T> {
    name: &'static str,
    help: &'static str,
    labels: [&'static str; N],
    bounds: &'static [f64],
    known: Mutex<BTreeMap<[String; N], T>>,
}

impl<const N: usize, T> By<N, T> {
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
            known: Mutex::new(BTreeMap::new()),
        }
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<[String; N], T>> {
        // The values stay consistent even after a panic.
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn family(&self, kind: Kind, value: impl Fn(&T) -> Value) -> Family {
        let mut family = Family::new(self.name, self.help, kind);
        for (values, one) in self.known().iter() {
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

impl<const N: usize> By<N, u64> {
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
        *self.known().entry(values.map(str::to_owned)).or_default() += 1;
    }

    /// Returns a snapshot.
    pub fn read(&self) -> Family {
        self.family(Kind::Counter, |count| Value::Number(*count as f64))
    }
}

impl<const N: usize> By<N, Spread> {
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
    pub fn took(&self, values: [&str; N], time: Duration) {
        let mut known = self.known();
        let spread = known
            .entry(values.map(str::to_owned))
            .or_insert_with(|| Spread {
                bounds: self.bounds.to_vec(),
                counts: vec![0; self.bounds.len() + 1],
                sum: 0.0,
            });
        let value = time.as_secs_f64();
        spread.counts[place(self.bounds, value)] += 1;
        spread.sum += value;
    }

    /// Returns a snapshot.
    pub fn read(&self) -> Family {
        self.family(Kind::Histogram, |spread| Value::Spread(spread.clone()))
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
        let Value::Spread(spread) = &times.read().samples[0].value else {
            panic!("it is a histogram");
        };
        assert_eq!(spread.counts, [2, 1, 1]);
        assert!((spread.sum - 3.65).abs() < 1e-5, "{}", spread.sum);
    }

    #[test]
    fn label_combinations_are_counted_separately() {
        let failures: By<2, u64> = By::counters("f", "F.", ["node", "why"]);
        failures.add(["n1", "late"]);
        failures.add(["n1", "late"]);
        failures.add(["n2", "late"]);
        let values = failures.read().samples.into_iter().map(|it| it.value);
        let values: Vec<Value> = values.collect();
        assert_eq!(values, [Value::Number(2.0), Value::Number(1.0)]);
        let times: By<1, Spread> = By::histograms("t", "T.", ["agent"], &[1.0]);
        times.took(["a"], Duration::from_millis(1500));
        let Value::Spread(spread) = &times.read().samples[0].value else {
            panic!("it is a histogram");
        };
        assert_eq!(spread.counts, [0, 1]);
    }
}
