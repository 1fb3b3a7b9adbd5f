//! Compares the metrics output of two exporters.

use std::collections::BTreeMap;

/// Parses samples into a map keyed by metric name and sorted labels.
fn values(text: &str) -> BTreeMap<String, f64> {
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let lines = lines.filter(|line| !line.is_empty());
    let parse = |line: &str| {
        let (name, value) = line.rsplit_once(' ').expect("a name and a value");
        let value = value.parse::<f64>().expect("a number");
        let Some((name, labels)) = name.split_once('{') else {
            return (name.to_owned(), value);
        };
        let labels = labels.strip_suffix('}').expect("labels end");
        let mut labels: Vec<&str> = labels.split("\",").collect();
        labels.sort_unstable();
        (
            format!("{name} {}", labels.join(" ").replace('"', "")),
            value,
        )
    };
    lines.map(parse).collect()
}

/// Whether a metric differs on purpose or describes the exporter itself.
fn is_own(name: &str) -> bool {
    let others = [
        "go_",
        "process_",
        "promhttp_",
        "ha_cluster_scrape_",
        "ha_cluster_sbd_",
        "ha_cluster_corosync_ring",
        "ha_cluster_pacemaker_config_last_change",
    ];
    others.iter().any(|other| name.starts_with(other))
}

/// Returns the number of ha_cluster_exporter samples compared, and those that are missing or
/// different in our output.
pub fn missing_in(ours: &str, theirs: &str) -> (usize, Vec<String>) {
    let (ours, theirs) = (values(ours), values(theirs));
    let theirs: Vec<_> = theirs.iter().filter(|(name, _)| !is_own(name)).collect();
    let other = theirs
        .iter()
        .filter(|(name, value)| ours.get(*name) != Some(value));
    let missing = other.map(|(name, value)| format!("{name}: {value}, here {:?}", ours.get(*name)));
    (theirs.len(), missing.collect())
}
