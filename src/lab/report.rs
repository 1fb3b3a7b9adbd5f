//! Demo measurements and their text and JSON output. Pure: no I/O.

use serde::Serialize;

/// One fault and its effect on the client.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Round {
    /// Host that held the address and received the fault.
    pub(super) active: String,
    /// Whether the host in `active` was also the leader; `None` if the status did not show a
    /// leader.
    pub(super) leader: Option<bool>,
    /// Host that replies after the fault.
    pub(super) after: Option<String>,
    /// Longest gap between replies.
    pub(super) outage_ms: f64,
    /// Time from the fault to the first reply from another host.
    pub(super) takeover_ms: Option<f64>,
    /// Time from the fault to the completion of fencing, as logged by the power switch.
    pub(super) fenced_ms: Option<f64>,
    /// Number of times that two hosts replied at once.
    pub(super) heard_twice: usize,
    /// Time for which two hosts held the address at once, according to their kernels.
    pub(super) held_twice_ms: f64,
}

/// All rounds of one fault.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct Summary {
    pub(super) example: String,
    pub(super) fault: String,
    pub(super) hosts: u8,
    pub(super) fencing: bool,
    pub(super) fence_delay_ms: u64,
    pub(super) rounds: Vec<Round>,
    pub(super) outage_ms: Option<MinMedianMax>,
    pub(super) takeover_ms: Option<MinMedianMax>,
    pub(super) cold_start_ms: Option<MinMedianMax>,
    pub(super) idle: Vec<IdleUsage>,
}

/// Resource usage of an idle daemon.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct IdleUsage {
    pub(super) host: String,
    pub(super) pss_kib: u64,
    pub(super) cpu_percent: f64,
}

/// Minimum, median and maximum.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub(super) struct MinMedianMax {
    pub(super) min: f64,
    pub(super) median: f64,
    pub(super) max: f64,
    pub(super) n: usize,
}

impl MinMedianMax {
    pub(super) fn from_values(values: impl IntoIterator<Item = f64>) -> Option<Self> {
        let mut values: Vec<f64> = values.into_iter().collect();
        values.sort_by(f64::total_cmp);
        let n = values.len();
        let (min, max) = (*values.first()?, *values.last()?);
        Some(Self {
            min,
            median: (values[(n - 1) / 2] + values[n / 2]) / 2.0,
            max,
            n,
        })
    }
}

impl std::fmt::Display for MinMedianMax {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "{:.0} / {:.0} / {:.0} ms (min / median / max of {})",
            self.min, self.median, self.max, self.n
        )
    }
}

/// One line of a timeline.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct TimelineEntry {
    pub(super) at_us: u64,
    pub(super) who: String,
    pub(super) what: String,
}

/// Formats events in order, with times in milliseconds relative to the fault.
pub(super) fn format_timeline(mut entries: Vec<TimelineEntry>, fault_us: u64) -> String {
    entries.sort_by_key(|m| m.at_us);
    let mut text = String::new();
    for entry in entries {
        let ms = (entry.at_us as f64 - fault_us as f64) / 1000.0;
        text += &format!("{ms:+9.1} ms  {:8} {}\n", entry.who, entry.what);
    }
    text
}

/// Parses a daemon log line into Unix time in microseconds and the remaining text without colour
/// codes.
pub(super) fn parse_log_line(line: &str) -> Option<(i64, String)> {
    let plain = strip_colours(line);
    let (stamp, rest) = plain.trim_start().split_once(char::is_whitespace)?;
    let at: jiff::Timestamp = stamp.parse().ok()?;
    Some((at.as_microsecond(), rest.trim().to_owned()))
}

fn strip_colours(line: &str) -> String {
    let mut plain = String::new();
    let mut characters = line.chars();
    while let Some(c) = characters.next() {
        if c == '\u{1b}' {
            characters.by_ref().find(char::is_ascii_alphabetic);
        } else {
            plain.push(c);
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn medians() {
        let spread = MinMedianMax::from_values([3.0, 1.0, 2.0, 10.0]).unwrap();
        assert_eq!(
            (spread.min, spread.median, spread.max, spread.n),
            (1.0, 2.5, 10.0, 4)
        );
        assert_eq!(MinMedianMax::from_values([]), None);
    }

    #[test]
    fn timeline_is_relative_to_the_fault() {
        let entry = |at_us, who: &str, what: &str| TimelineEntry {
            at_us,
            who: who.into(),
            what: what.into(),
        };
        let text = format_timeline(
            vec![entry(1500, "host2", "later"), entry(900, "host1", "fault")],
            900,
        );
        assert_eq!(
            text,
            "     +0.0 ms  host1    fault\n     +0.6 ms  host2    later\n"
        );
    }

    #[test]
    fn log_line_strips_colour_and_timestamp() {
        let line = "\u{1b}[2m2026-11-21T02:00:00.5Z\u{1b}[0m \u{1b}[32m INFO\u{1b}[0m fencer: host1 is gone";
        let (at_us, text) = parse_log_line(line).unwrap();
        assert_eq!(at_us % 1_000_000, 500_000);
        assert_eq!(text, "INFO fencer: host1 is gone");
        assert_eq!(parse_log_line("no time here"), None);
    }
}
