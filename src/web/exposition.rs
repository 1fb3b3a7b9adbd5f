//! Writes metric families in the two text formats that Prometheus reads.
//!
//! This is a custom writer because no library gives these three guarantees. A series never appears
//! twice, whatever the cluster's names and configuration. The order is stable. A name that contains
//! quotes or line breaks remains a single label value.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use crate::counts::{HistogramData, MetricFamily, MetricKind, Value};

/// A metrics exposition format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ExpositionFormat {
    /// The Prometheus text format, version 0.0.4; the default.
    Prometheus,
    /// OpenMetrics 1.0.
    OpenMetrics,
}

impl ExpositionFormat {
    /// Selects the format from an `Accept` header.
    pub(super) fn from_accept_header(accept: &str) -> Self {
        let is_wanted = |part: &str| {
            let mut params = part.split(';').map(str::trim);
            let name = params.next().unwrap_or_default();
            let refused = params.any(|param| {
                let number = param.strip_prefix("q=").and_then(|q| q.parse::<f64>().ok());
                number.is_some_and(|q| q <= 0.0)
            });
            name.eq_ignore_ascii_case("application/openmetrics-text") && !refused
        };
        match accept.split(',').any(is_wanted) {
            true => Self::OpenMetrics,
            false => Self::Prometheus,
        }
    }

    /// Returns the format's `Content-Type`.
    pub(super) fn content_type(self) -> &'static str {
        match self {
            Self::Prometheus => "text/plain; version=0.0.4; charset=utf-8",
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        }
    }

    /// Returns the trailer that follows all families.
    pub(super) fn trailer(self) -> &'static str {
        match self {
            Self::Prometheus => "",
            Self::OpenMetrics => "# EOF\n",
        }
    }
}

/// Writes the families in order, each with its series sorted. The caller appends
/// [`ExpositionFormat::trailer`] after the last one.
pub(super) fn render_families(families: &[MetricFamily], format: ExpositionFormat) -> String {
    let mut out = String::new();
    for family in families {
        write_family(&mut out, family, format);
    }
    out
}

fn write_family(out: &mut String, family: &MetricFamily, format: ExpositionFormat) {
    let kind = match family.kind {
        MetricKind::Gauge => "gauge",
        MetricKind::Counter => "counter",
        MetricKind::Histogram => "histogram",
    };
    let total = if family.kind == MetricKind::Counter {
        "_total"
    } else {
        ""
    };
    let name = &family.name;
    // A counter's family name ends in `_total` in the Prometheus format, but not in OpenMetrics.
    let family_name = match format {
        ExpositionFormat::Prometheus => format!("{name}{total}"),
        ExpositionFormat::OpenMetrics => name.clone(),
    };
    let help = escape_text(&family.help, format == ExpositionFormat::OpenMetrics);
    let _ = writeln!(
        out,
        "# HELP {family_name} {help}\n# TYPE {family_name} {kind}"
    );
    // If several samples have the same labels, keep only the one with the greatest value. A
    // duplicate series would make the scraper reject the whole response.
    let mut lines: BTreeMap<String, &Value> = BTreeMap::new();
    for sample in &family.samples {
        let labels = sample.labels.iter();
        let labels = labels.map(|(name, value)| format!("{name}=\"{}\"", escape_text(value, true)));
        let labels = labels.collect::<Vec<_>>().join(",");
        let merged = lines.entry(labels).or_insert(&sample.value);
        if is_greater(&sample.value, merged) {
            *merged = &sample.value;
        }
    }
    for (labels, value) in lines {
        match value {
            Value::Number(value) => {
                let value = format_number(*value);
                let _ = match labels.is_empty() {
                    true => writeln!(out, "{name}{total} {value}"),
                    false => writeln!(out, "{name}{total}{{{labels}}} {value}"),
                };
            }
            Value::Spread(histogram) => write_buckets(out, name, &labels, histogram),
        }
    }
}

fn is_greater(one: &Value, other: &Value) -> bool {
    matches!((one, other), (Value::Number(one), Value::Number(other)) if one > other)
}

fn write_buckets(out: &mut String, name: &str, labels: &str, histogram: &HistogramData) {
    let comma = if labels.is_empty() { "" } else { "," };
    let bounds = histogram.bounds.iter().copied();
    let mut sum = 0;
    for (bound, count) in bounds.chain([f64::INFINITY]).zip(&histogram.counts) {
        sum += count;
        let bound = match format_number(bound) {
            // Write integer bucket bounds as OpenMetrics does (`1.0`) in both formats, so that the
            // `le` label does not depend on the format.
            whole if !whole.contains(['.', 'I']) => format!("{whole}.0"),
            text => text,
        };
        let _ = writeln!(out, "{name}_bucket{{{labels}{comma}le=\"{bound}\"}} {sum}");
    }
    let labels = match labels {
        "" => String::new(),
        labels => format!("{{{labels}}}"),
    };
    let total = format_number(histogram.sum);
    let _ = writeln!(
        out,
        "{name}_sum{labels} {total}\n{name}_count{labels} {sum}"
    );
}

fn format_number(value: f64) -> String {
    if value.is_infinite() {
        return if value > 0.0 { "+Inf" } else { "-Inf" }.to_owned();
    }
    value.to_string()
}

/// Escapes text to a single line. Other control characters are replaced, since they are useless in
/// a label and stop some parsers.
fn escape_text(text: &str, quotes: bool) -> String {
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '"' if quotes => out.push_str("\\\""),
            character if character.is_control() && character != '\t' => out.push('\u{fffd}'),
            character => out.push(character),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::counts::Sample;

    #[test]
    fn openmetrics_is_used_only_on_request() {
        for (accept, format) in [
            ("", ExpositionFormat::Prometheus),
            ("*/*", ExpositionFormat::Prometheus),
            ("text/plain;version=0.0.4", ExpositionFormat::Prometheus),
            (
                "application/openmetrics-text;version=1.0.0,text/plain;q=0.2",
                ExpositionFormat::OpenMetrics,
            ),
            (
                "text/plain, Application/OpenMetrics-Text; version=1.0.0; q=0.5",
                ExpositionFormat::OpenMetrics,
            ),
            (
                "application/openmetrics-text;q=0",
                ExpositionFormat::Prometheus,
            ),
        ] {
            assert_eq!(
                ExpositionFormat::from_accept_header(accept),
                format,
                "{accept}"
            );
        }
    }

    #[test]
    fn merges_duplicate_series_and_escapes_labels() {
        let mut family = MetricFamily::gauge("g", "With a \\ and\na line.");
        let odd = "a\"b\\c\nd\re<f>{}";
        family.add(&[("rsc", odd)], 0.0);
        family.add(&[("rsc", "b")], f64::NEG_INFINITY);
        family.add(&[("rsc", odd)], 1.0);
        family.add(&[("rsc", odd)], 0.0);
        assert_eq!(
            render_families(&[family], ExpositionFormat::Prometheus),
            "# HELP g With a \\\\ and\\na line.\n# TYPE g gauge\n\
             g{rsc=\"a\\\"b\\\\c\\nd\u{fffd}e<f>{}\"} 1\ng{rsc=\"b\"} -Inf\n"
        );
    }

    #[test]
    fn counters_and_histograms_have_their_suffixes() {
        let count = MetricFamily::new("c", "C.", MetricKind::Counter).with(&[], 3.0);
        let histogram = HistogramData {
            bounds: vec![0.25, 1.0],
            counts: vec![2, 0, 1],
            sum: 4.5,
        };
        let mut times = MetricFamily::new("t", "T.", MetricKind::Histogram);
        times.samples.push(Sample {
            labels: vec![("a".into(), "x".into())],
            value: Value::Spread(histogram),
        });
        let both = [count, times];
        let lines = "t_bucket{a=\"x\",le=\"0.25\"} 2\nt_bucket{a=\"x\",le=\"1.0\"} 2\n\
                     t_bucket{a=\"x\",le=\"+Inf\"} 3\nt_sum{a=\"x\"} 4.5\nt_count{a=\"x\"} 3\n";
        let times = format!("# HELP t T.\n# TYPE t histogram\n{lines}");
        assert_eq!(
            render_families(&both, ExpositionFormat::OpenMetrics),
            format!("# HELP c C.\n# TYPE c counter\nc_total 3\n{times}")
        );
        assert_eq!(
            render_families(&both, ExpositionFormat::Prometheus),
            format!("# HELP c_total C.\n# TYPE c_total counter\nc_total 3\n{times}")
        );
    }
}
