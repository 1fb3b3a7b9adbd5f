//! The time range of a report.

use jiff::{Timestamp, civil, tz::TimeZone};

use crate::{clock, failure::Failure, terms::DateTime};

/// Start and end, in seconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Period {
    pub(super) from_s: i64,
    pub(super) to_s: i64,
}

impl Period {
    /// Formats the start and end on separate lines.
    pub(super) fn text(&self) -> String {
        let of = DateTime::from_epoch;
        format!("From {}\nTo   {}\n", of(self.from_s), of(self.to_s))
    }

    /// Returns the log lines in the range. A line without a timestamp is treated as part of the
    /// previous line. A log without any timestamps is kept whole.
    pub(super) fn filter_log(&self, log: &str) -> String {
        let mut inside = true;
        let mut filtered = String::new();
        for line in log.lines() {
            if let Some(at) = parse_log_timestamp(line) {
                inside = (self.from_s..=self.to_s).contains(&at);
            }
            if inside {
                filtered.push_str(line);
                filtered.push('\n');
            }
        }
        filtered
    }
}

/// Parses the timestamp that starts Systole's log lines, such as `2026-11-27T03:44:02.123Z`.
fn parse_log_timestamp(line: &str) -> Option<i64> {
    let word = line.split_whitespace().next()?;
    let at: Timestamp = word.parse().ok()?;
    Some(at.as_second())
}

/// Parses a local time as `YYYY-M-D H:M:S`. The seconds may be omitted, as may the time (default:
/// midnight) or the date (default: today).
pub(super) fn parse_local_time(text: &str, now_s: i64) -> Result<i64, Failure> {
    if text == "now" {
        return Ok(now_s);
    }
    // Nodes exchange epoch times, since they may be in different time zones.
    let exact = text.strip_prefix('@').and_then(|text| text.parse().ok());
    exact
        .or_else(|| try_parse_local_time(text, now_s))
        .ok_or_else(|| {
            Failure::usage(format!("`{text}` is not a valid time")).with_hint(
                "use \"YYYY-M-D H:M:S\"; the seconds, the time or the date may be omitted",
            )
        })
}

fn try_parse_local_time(text: &str, now_s: i64) -> Option<i64> {
    let (mut date, mut time) = (None, None);
    for word in text.split_whitespace() {
        if word.contains(':') {
            let parts: Vec<i8> = split_numbers(word, ':')?;
            let (hour, minute) = (*parts.first()?, *parts.get(1)?);
            let second = parts.get(2).copied().unwrap_or(0);
            time = Some(civil::Time::new(hour, minute, second, 0).ok()?);
        } else {
            let parts: Vec<i16> = split_numbers(word, '-')?;
            let [year, month, day] = parts.as_slice() else {
                return None;
            };
            let (month, day) = (i8::try_from(*month).ok()?, i8::try_from(*day).ok()?);
            date = Some(civil::Date::new(*year, month, day).ok()?);
        }
    }
    if date.is_none() && time.is_none() {
        return None;
    }
    let today_s = now_s + i64::from(clock::utc_offset_s(now_s));
    let today = Timestamp::from_second(today_s)
        .ok()?
        .to_zoned_datetime(TimeZone::UTC);
    let at = date
        .unwrap_or_else(|| today.date())
        .to_datetime(time.unwrap_or(civil::Time::MIN));
    // Use the UTC offset at that time, which may differ from today's.
    let utc_s = at
        .to_zoned_datetime(TimeZone::UTC)
        .ok()?
        .timestamp()
        .as_second();
    Some(utc_s - i64::from(clock::utc_offset_s(utc_s)))
}

fn split_numbers<T: std::str::FromStr>(text: &str, by: char) -> Option<Vec<T>> {
    text.split(by).map(|word| word.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_all_time_formats() {
        // Noon of 2026-11-27, UTC.
        let now_s = 1_795_780_800;
        let day_s = now_s / 86_400 * 86_400;
        let offset = i64::from(clock::utc_offset_s(now_s));
        let of = |text| parse_local_time(text, now_s).expect("a time") + offset;
        assert_eq!(of("2026-11-27 3:4:5"), day_s + 3 * 3600 + 4 * 60 + 5);
        assert_eq!(of("2026-11-27"), day_s);
        assert_eq!(parse_local_time("now", now_s), Ok(now_s));
        assert_eq!(parse_local_time("@1795780800", 0), Ok(now_s));
        for invalid in ["", "yesterday", "2026-13-01", "2026-11", "25:00"] {
            assert!(parse_local_time(invalid, now_s).is_err(), "{invalid}");
        }
    }

    #[test]
    fn filters_log_lines_by_period() {
        let period = Period {
            from_s: 1_795_780_800,
            to_s: 1_795_780_860,
        };
        let log = "2026-11-27T11:59:59Z a\n2026-11-27T12:00:00.5Z b\n  more of b\n2026-11-27T12:05:00Z c\nmore of c\n";
        assert_eq!(
            period.filter_log(log),
            "2026-11-27T12:00:00.5Z b\n  more of b\n"
        );
        assert_eq!(period.filter_log("no times\nat all"), "no times\nat all\n");
    }
}
