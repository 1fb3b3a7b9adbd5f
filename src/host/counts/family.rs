//! Metric samples as sent from the daemon to the exporter. They include names and help texts, so a
//! daemon can report metrics that an older exporter does not know.

use serde::{Deserialize, Serialize};

/// A metric family: samples with the same name.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct MetricFamily {
    /// Metric name; for a counter, without `_total`.
    pub name: String,
    /// Help text.
    pub help: String,
    /// Metric type.
    pub kind: MetricKind,
    /// One sample per label combination.
    pub samples: Vec<Sample>,
}

/// Type of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MetricKind {
    /// A value that goes up and down.
    Gauge,
    /// A value that only increases.
    Counter,
    /// A distribution of observed values.
    Histogram,
}

/// One sample of a metric.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Sample {
    /// Label names and values, in the same order for all samples of a family.
    pub labels: Vec<(String, String)>,
    /// The value.
    pub value: Value,
}

/// Value of a sample.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Value {
    /// Value of a gauge or counter.
    Number(f64),
    /// Value of a histogram.
    Spread(HistogramData),
}

/// Buckets and sum of a histogram.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HistogramData {
    /// Upper bounds, ascending.
    pub bounds: Vec<f64>,
    /// Non-cumulative count of each bucket. The last bucket is above all bounds.
    pub counts: Vec<u64>,
    /// Sum of all observed values.
    pub sum: f64,
}

impl MetricFamily {
    /// Creates an empty family.
    pub fn new(name: &str, help: &str, kind: MetricKind) -> Self {
        Self {
            name: name.to_owned(),
            help: help.to_owned(),
            kind,
            samples: Vec::new(),
        }
    }

    /// Creates an empty gauge family.
    pub fn gauge(name: &str, help: &str) -> Self {
        Self::new(name, help, MetricKind::Gauge)
    }

    /// Adds a sample.
    pub fn add(&mut self, labels: &[(&str, &str)], value: f64) {
        let labels = labels.iter();
        self.samples.push(Sample {
            labels: labels
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect(),
            value: Value::Number(value),
        });
    }

    /// Adds a sample, in builder style.
    #[must_use]
    pub fn with(mut self, labels: &[(&str, &str)], value: f64) -> Self {
        self.add(labels, value);
        self
    }
}
