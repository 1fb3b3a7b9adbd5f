//! The names, types and label names of metrics, and the names of alerts.
//!
//! A line of `metrics.txt` is `ORIGIN NAME TYPE LABEL...`. The origin says where in ea75f568 the
//! metric was recorded, and it is looked up in the same place now:
//!
//! - `scrape`: `/metrics` of a single-node cluster that runs `inputs/cluster.crm`;
//! - `source`: the source code, for metrics whose samples need peers, devices or a long uptime;
//! - `drbd`: `src/web/drbd/exporter.txt`, which a unit test compares with the exported samples.
//!
//! `alerts.txt` has the names that `systole web rules` printed in that release.

#![expect(
    clippy::disallowed_methods,
    reason = "the tests start the binary and poll with a deadline"
)]

use std::process::Command;
use std::time::{Duration, Instant};

use super::{assert_none_missing, read_sources, repository, start_recorded_cluster};
use crate::SYSTOLE;
use crate::metrics::{Web, get};

struct Metric<'a> {
    name: &'a str,
    kind: &'a str,
    labels: &'a [&'a str],
}

impl Metric<'_> {
    /// Whether a text in the Prometheus format has a sample of this metric with all its labels.
    fn has_sample_in(&self, text: &str) -> bool {
        let suffix = if self.kind == "histogram" {
            "_count"
        } else {
            ""
        };
        let series = format!("{}{suffix}", self.name);
        let samples = text.lines().filter_map(|line| line.strip_prefix(&series));
        samples
            .filter(|rest| rest.starts_with(['{', ' ']))
            .any(|rest| {
                self.labels.iter().all(|label| {
                    rest.contains(&format!("{{{label}=\""))
                        || rest.contains(&format!(",{label}=\""))
                })
            })
    }

    /// Whether a source file passes the name to a constructor of this type, and names the labels.
    fn is_defined_in(&self, source: &str) -> bool {
        let literal = format!("\"{}\"", self.name.trim_end_matches("_total"));
        let has_type = source.match_indices(&literal).any(|(at, _)| {
            let (before, after) = source.split_at(at);
            let call = before.rsplit_once('(').map_or("", |(call, _)| call);
            let constructor = call.rsplit('\n').next().unwrap_or_default();
            // `Family::new` takes the type as an argument; the other constructors are named for it.
            let kind = match after.split_once("Kind::") {
                Some((_, kind)) if constructor.ends_with("Family::new") => {
                    kind.split([',', ')']).next().unwrap_or_default()
                }
                _ => constructor,
            };
            kind.to_lowercase().contains(self.kind)
        });
        let mut labels = self.labels.iter();
        has_type && labels.all(|label| source.contains(&format!("\"{label}\"")))
    }
}

/// Returns the fixture lines of this origin for which `exists` is false.
fn find_missing(origin: &str, exists: impl Fn(&Metric<'_>) -> bool) -> Vec<String> {
    let lines = include_str!("metrics.txt").lines();
    let missing = lines.filter(|line| {
        let words: Vec<&str> = line.split(' ').collect();
        let metric = Metric {
            name: words[1],
            kind: words[2],
            labels: &words[3..],
        };
        words[0] == origin && !exists(&metric)
    });
    missing.map(str::to_owned).collect()
}

#[test]
fn released_metrics_are_exported() {
    let node = start_recorded_cluster();
    let web = Web::start(&node);
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let (_, text) = get(web.at, "/metrics", "*/*").unwrap_or_default();
        let missing = find_missing("scrape", |metric| {
            text.contains(&format!("# TYPE {} {}\n", metric.name, metric.kind))
                && metric.has_sample_in(&text)
        });
        if missing.is_empty() || Instant::now() >= deadline {
            return assert_none_missing(&missing);
        }
        std::thread::sleep(Duration::from_millis(500));
    }
}

#[test]
fn released_metrics_without_samples_on_one_node_are_defined() {
    let sources = read_sources(&repository().join("src"));
    let mut missing = find_missing("source", |metric| {
        sources.iter().any(|source| metric.is_defined_in(source))
    });
    let drbd = include_str!("../../../src/web/drbd/exporter.txt");
    missing.extend(find_missing("drbd", |metric| metric.has_sample_in(drbd)));
    assert_none_missing(&missing);
}

#[test]
fn released_alerts_are_in_the_rules() {
    let output = Command::new(SYSTOLE).args(["web", "rules"]).output();
    let rules = String::from_utf8(output.expect("the binary starts").stdout).expect("UTF-8");
    let names = include_str!("alerts.txt").lines();
    let missing = names.filter(|name| !rules.contains(&format!("alert: {name}\n")));
    assert_none_missing(&missing.map(str::to_owned).collect::<Vec<_>>());
}
