//! The timeouts of systemd units, which each node records in its `node_state`. They apply to a start
//! or stop for which the configuration has none.

use crate::xml::Element;

/// The attribute with the record: `TYPE=START/STOP ...`, in seconds.
pub const ATTRIBUTE: &str = "unit-timeouts";

/// systemd's default, which applies until a node has read the unit.
const DEFAULT_S: u64 = 90;
/// Stands in for a unit that has no timeout.
const MAX_S: u64 = 3_600;
/// Lets systemd act on its own timeout first.
const MARGIN_S: u64 = 10;
/// The timeout of any other operation.
const MIN_S: u64 = 20;

/// Returns a unit's entry in the record. Its timeouts are in microseconds.
pub fn entry(kind: &str, start_us: u64, stop_us: u64) -> String {
    let seconds = |us: u64| us.div_ceil(1_000_000).min(MAX_S);
    format!("{kind}={}/{}", seconds(start_us), seconds(stop_us))
}

/// Returns the timeout of a unit's start or stop in seconds. It suffices on every node.
pub(super) fn timeout_s(status: &Element, kind: &str, is_stop: bool) -> u64 {
    let records = status.children().filter_map(|it| it.get(ATTRIBUTE));
    let own = records.flat_map(|it| it.split(' ')).filter_map(|entry| {
        let (start, stop) = entry
            .strip_prefix(kind)?
            .strip_prefix('=')?
            .split_once('/')?;
        if is_stop { stop } else { start }.parse::<u64>().ok()
    });
    (own.max().unwrap_or(DEFAULT_S).min(MAX_S) + MARGIN_S).max(MIN_S)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_timeout_of_any_node_applies() {
        let state = |record: String| Element::new("node_state").with(ATTRIBUTE, record);
        let status = Element::new("status")
            .with_child(state(entry("db", u64::MAX, 300_000_000)))
            .with_child(state(entry("db2", 1, 1) + " " + &entry("db", 1, 5_000_000)));
        assert_eq!(timeout_s(&status, "db", true), 310);
        assert_eq!(timeout_s(&status, "db", false), 3_610);
        assert_eq!(timeout_s(&status, "db2", true), 20);
        assert_eq!(timeout_s(&status, "unknown", true), 100);
    }
}
