//! Dates and calendar arithmetic for rules, in the ISO 8601 forms that Pacemaker accepts. Each
//! value keeps its UTC offset. There is no clock or time zone data: callers pass in the current
//! time and the local offset.

use std::fmt;

use jiff::{SignedDuration, civil::Date};

use super::text;

/// An instant with one-second resolution and its UTC offset. Ordered by the instant only.
#[derive(Debug, Clone, Copy)]
pub struct DateTime {
    epoch_s: i64,
    offset_s: i32,
}

impl PartialEq for DateTime {
    fn eq(&self, other: &Self) -> bool {
        self.epoch_s == other.epoch_s
    }
}

impl Eq for DateTime {}

impl PartialOrd for DateTime {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for DateTime {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.epoch_s.cmp(&other.epoch_s)
    }
}

/// Error for an invalid date.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` is not an ISO 8601 date")]
pub struct InvalidDate {
    text: String,
}

/// Calendar fields of a point in time, in its own offset. Weekdays count from Monday = 1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are the documentation")]
pub struct Fields {
    pub year: i64,
    pub month: u32,
    pub day: u32,
    pub hour: u32,
    pub minute: u32,
    pub second: u32,
    pub yearday: u32,
    pub weekday: u32,
    pub weekyear: i64,
    pub week: u32,
}

impl DateTime {
    /// Creates a UTC date from Unix seconds.
    pub fn from_epoch(epoch_s: i64) -> Self {
        Self {
            epoch_s,
            offset_s: 0,
        }
    }

    /// The same instant seen at another offset from UTC.
    pub fn at_offset(self, offset_s: i32) -> Self {
        Self { offset_s, ..self }
    }

    /// Returns the Unix time in seconds.
    pub fn epoch_s(self) -> i64 {
        self.epoch_s
    }

    /// Returns the offset from UTC in seconds.
    pub fn offset_s(self) -> i32 {
        self.offset_s
    }

    /// Parses a date, a time or both. `now` supplies the date if only a time is given, and the
    /// offset if the time has none. // rules/input §6.1
    pub fn parse(text: &str, now: DateTime) -> Result<Self, InvalidDate> {
        parse_date_time(text.trim(), now).ok_or_else(|| InvalidDate { text: text.into() })
    }

    /// Calendar fields in its own offset.
    pub fn fields(self) -> Fields {
        let local = self.epoch_s.saturating_add(i64::from(self.offset_s));
        let days = local.div_euclid(86_400);
        let second_of_day = local.rem_euclid(86_400);
        let (date, years) = split_era(days);
        let week = date.iso_week_date();
        let to_u32 = |v: i64| u32::try_from(v).unwrap_or(0);
        Fields {
            year: years + i64::from(date.year()),
            month: to_u32(date.month().into()),
            day: to_u32(date.day().into()),
            hour: to_u32(second_of_day / 3600),
            minute: to_u32(second_of_day / 60 % 60),
            second: to_u32(second_of_day % 60),
            yearday: to_u32(date.day_of_year().into()),
            weekday: to_u32(date.weekday().to_monday_one_offset().into()),
            weekyear: years + i64::from(week.year()),
            week: to_u32(week.week().into()),
        }
    }

    /// Adds a duration. Adding years keeps the day of the year, and adding months keeps the day of
    /// the month. If that day does not exist, the last day of the year or month is used. //
    /// rules/input §6.2
    pub fn plus(self, duration: &Duration) -> Self {
        let local = self.epoch_s.saturating_add(i64::from(self.offset_s));
        let mut days = local.div_euclid(86_400);
        let second_of_day = local.rem_euclid(86_400);
        if duration.years != 0 {
            let year = self.fields().year;
            let yearday = days - days_from_civil(year, 1, 1);
            let year = clamp_year(year.saturating_add(duration.years));
            let first = days_from_civil(year, 1, 1);
            // Day 366 of a leap year maps to the last day of a common year.
            days = (first + yearday).min(days_from_civil(year + 1, 1, 1) - 1);
        }
        if duration.months != 0 {
            let Fields {
                year, month, day, ..
            } = Self::from_epoch(days.saturating_mul(86_400)).fields();
            let months = year
                .saturating_mul(12)
                .saturating_add(i64::from(month) - 1 + clamp(duration.months));
            let (year, month) = (clamp_year(months.div_euclid(12)), months.rem_euclid(12) + 1);
            let month = u32::try_from(month).unwrap_or(1);
            days = days_from_civil(year, month, day.min(days_in_month(year, month)));
        }
        let seconds = days
            .saturating_add(clamp(duration.weeks).saturating_mul(7))
            .saturating_add(clamp(duration.days))
            .saturating_mul(86_400)
            .saturating_add(second_of_day)
            .saturating_add(clamp(duration.hours).saturating_mul(3600))
            .saturating_add(clamp(duration.minutes).saturating_mul(60))
            .saturating_add(clamp(duration.seconds));
        Self {
            epoch_s: seconds.saturating_sub(i64::from(self.offset_s)),
            offset_s: self.offset_s,
        }
    }

    /// Formats the date like `ctime` (`Sat Nov 21 00:03:17 2026`), in its own offset.
    /// // rules/simulation §17.4
    pub fn ctime(self) -> String {
        const DAYS: [&str; 7] = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];
        const MONTHS: [&str; 12] = [
            "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
        ];
        let f = self.fields();
        format!(
            "{} {} {:>2} {:02}:{:02}:{:02} {}",
            DAYS[f.weekday as usize - 1],
            MONTHS[f.month as usize - 1],
            f.day,
            f.hour,
            f.minute,
            f.second,
            f.year
        )
    }
}

impl DateTime {
    /// Formats the date as an ISO 8601 ordinal date, with year and day of the year:
    /// `2026-325 00:03:17Z`.
    pub fn ordinal(self) -> String {
        let t = self.fields();
        format!(
            "{:04}-{:03} {}",
            t.year,
            t.yearday,
            self.format_time_of_day()
        )
    }

    /// Formats the date as an ISO 8601 week date, with week-based year, week and weekday:
    /// `2026-W47-6 00:03:17Z`.
    pub fn week_date(self) -> String {
        let t = self.fields();
        let time_of_day = self.format_time_of_day();
        format!(
            "{:04}-W{:02}-{} {time_of_day}",
            t.weekyear, t.week, t.weekday
        )
    }

    /// The time of day with its offset.
    fn format_time_of_day(self) -> String {
        let t = self.fields();
        let time = format!("{:02}:{:02}:{:02}", t.hour, t.minute, t.second);
        match self.offset_s {
            0 => format!("{time}Z"),
            offset => {
                let minutes = offset.abs() / 60;
                let sign = if offset < 0 { '-' } else { '+' };
                format!("{time} {sign}{:02}:{:02}", minutes / 60, minutes % 60)
            }
        }
    }
}

impl fmt::Display for DateTime {
    /// `2026-11-21 00:03:17Z`, or with `+02:00` for another offset.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let t = self.fields();
        let time_of_day = self.format_time_of_day();
        write!(f, "{:04}-{:02}-{:02} {time_of_day}", t.year, t.month, t.day)
    }
}

/// A calendar duration: `P1Y2M3DT4H5M6S`, `P2W`, or the attributes of a `duration` element.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[expect(missing_docs, reason = "the names are the documentation")]
pub struct Duration {
    pub years: i64,
    pub months: i64,
    pub weeks: i64,
    pub days: i64,
    pub hours: i64,
    pub minutes: i64,
    pub seconds: i64,
}

impl Duration {
    /// Creates a duration from a number of seconds.
    pub fn from_seconds(seconds: i64) -> Self {
        Self {
            seconds,
            ..Self::default()
        }
    }

    /// Parses `P...`. At least one component is required. Components may be signed but not
    /// fractional. // rules/input §6.3
    pub fn parse(text: &str) -> Option<Self> {
        let mut rest = text.strip_prefix('P')?;
        let mut out = Self::default();
        let mut in_time = false;
        let mut parts = 0;
        while !rest.is_empty() {
            if let Some(after) = rest.strip_prefix('T') {
                in_time = true;
                rest = after;
                continue;
            }
            let sign = usize::from(rest.starts_with(['-', '+']));
            let digits = sign + rest[sign..].bytes().take_while(u8::is_ascii_digit).count();
            let number: i64 = rest.get(..digits)?.parse().ok()?;
            let unit = rest[digits..].chars().next()?;
            let field = match unit {
                'Y' => &mut out.years,
                'M' if in_time => &mut out.minutes,
                'M' => &mut out.months,
                'W' => &mut out.weeks,
                'D' => &mut out.days,
                'H' => &mut out.hours,
                'S' => &mut out.seconds,
                _ => return None,
            };
            *field = number;
            parts += 1;
            rest = &rest[digits + 1..];
        }
        (parts > 0).then_some(out)
    }

    /// Returns the negated duration.
    #[must_use]
    pub fn negated(self) -> Self {
        Self {
            years: self.years.saturating_neg(),
            months: self.months.saturating_neg(),
            weeks: self.weeks.saturating_neg(),
            days: self.days.saturating_neg(),
            hours: self.hours.saturating_neg(),
            minutes: self.minutes.saturating_neg(),
            seconds: self.seconds.saturating_neg(),
        }
    }

    /// Returns the approximate length in seconds, assuming 365 days per year and 30 per month.
    pub fn approximate_seconds(&self) -> i64 {
        let days = clamp(self.years)
            .saturating_mul(365)
            .saturating_add(clamp(self.months).saturating_mul(30))
            .saturating_add(clamp(self.weeks).saturating_mul(7))
            .saturating_add(clamp(self.days));
        days.saturating_mul(86_400)
            .saturating_add(clamp(self.hours).saturating_mul(3600))
            .saturating_add(clamp(self.minutes).saturating_mul(60))
            .saturating_add(clamp(self.seconds))
    }
}

/// Clamps a value far beyond any realistic schedule, to avoid 64-bit overflow.
fn clamp(value: i64) -> i64 {
    const BOUND: i64 = 1_000_000_000_000;
    value.clamp(-BOUND, BOUND)
}

fn clamp_year(year: i64) -> i64 {
    year.clamp(-1_000_000, 1_000_000)
}

fn parse_date_time(text: &str, now: DateTime) -> Option<DateTime> {
    let starts_epoch = text
        .get(..5)
        .is_some_and(|head| head.eq_ignore_ascii_case("epoch"));
    if starts_epoch && matches!(text.as_bytes().get(5), None | Some(b'/' | b' ')) {
        return Some(DateTime::from_epoch(0));
    }
    if text.starts_with('T') || text.as_bytes().get(2) == Some(&b':') {
        let local = now.epoch_s.checked_add(i64::from(now.offset_s))?;
        let today = local.div_euclid(86_400);
        return parse_time_on_day(today, text.strip_prefix('T').unwrap_or(text), now.offset_s);
    }
    let end = text
        .bytes()
        .take_while(|b| b.is_ascii_digit() || *b == b'-' || *b == b'W')
        .count();
    let days = parse_date(&text[..end])?;
    match text[end..].chars().next() {
        Some('T' | ' ') => parse_time_on_day(days, text[end + 1..].trim_start(), now.offset_s),
        _ => Some(DateTime {
            epoch_s: days.checked_mul(86_400)?,
            offset_s: 0,
        }),
    }
}

/// Parses a calendar, ordinal or week date into days since 1970-01-01.
fn parse_date(text: &str) -> Option<i64> {
    let number = |part: &str| -> Option<i64> {
        let is_valid = (1..=6).contains(&part.len()) && part.bytes().all(|b| b.is_ascii_digit());
        is_valid.then(|| part.parse().ok()).flatten()
    };
    let valid = |year: i64, month: i64, day: i64| -> Option<i64> {
        let month = u32::try_from(month).ok().filter(|m| (1..=12).contains(m))?;
        let day = u32::try_from(day)
            .ok()
            .filter(|d| (1..=days_in_month(year, month)).contains(d))?;
        Some(days_from_civil(year, month, day))
    };
    // Valid years are 1 to 9999.
    let number_of_year = |part: &str| number(part).filter(|year| (1..=9999).contains(year));
    let parts: Vec<&str> = text.split('-').collect();
    match parts[..] {
        [year, week, day] if week.starts_with('W') => {
            let (year, week, day) = (number_of_year(year)?, number(&week[1..])?, number(day)?);
            let first = monday_of_week_one(year);
            let weeks = (monday_of_week_one(year + 1) - first) / 7;
            let is_valid = (1..=weeks).contains(&week) && (1..=7).contains(&day);
            is_valid.then_some(first + (week - 1) * 7 + day - 1)
        }
        [year, month, day] => valid(number_of_year(year)?, number(month)?, number(day)?),
        [year, yearday] if yearday.len() == 3 => {
            let (year, yearday) = (number_of_year(year)?, number(yearday)?);
            let length = days_from_civil(year + 1, 1, 1) - days_from_civil(year, 1, 1);
            (1..=length)
                .contains(&yearday)
                .then(|| days_from_civil(year, 1, 1) + yearday - 1)
        }
        [plain] if plain.len() == 8 && plain.bytes().all(|b| b.is_ascii_digit()) => valid(
            number_of_year(&plain[..4])?,
            number(&plain[4..6])?,
            number(&plain[6..])?,
        ),
        _ => None,
    }
}

/// Combines a day with a time given as `H:M:S` or `HHMMSS`, optionally followed by an offset.
fn parse_time_on_day(days: i64, text: &str, local_offset_s: i32) -> Option<DateTime> {
    let end = text
        .bytes()
        .take_while(|b| b.is_ascii_digit() || *b == b':')
        .count();
    let seconds = parse_time_of_day(&text[..end])?;
    let offset_s = match text[end..].trim_start() {
        "" => local_offset_s,
        "Z" | "z" => 0,
        zone => parse_offset(zone)?,
    };
    let local = days.checked_mul(86_400)?.checked_add(seconds)?;
    Some(DateTime {
        epoch_s: local.checked_sub(i64::from(offset_s))?,
        offset_s,
    })
}

fn parse_time_of_day(text: &str) -> Option<i64> {
    let parts: Vec<&str> = if text.contains(':') {
        text.split(':').collect()
    } else {
        (0..text.len())
            .step_by(2)
            .map(|at| text.get(at..at + 2))
            .collect::<Option<_>>()?
    };
    if parts.is_empty() || parts.len() > 3 {
        return None;
    }
    let mut fields = [0i64; 3];
    for (field, part) in fields.iter_mut().zip(&parts) {
        if part.len() > 2 {
            return None;
        }
        *field = part.parse().ok()?;
    }
    let [hour, minute, second] = fields;
    let ordinary = hour < 24 && minute < 60 && second < 60;
    (ordinary || fields == [24, 0, 0]).then_some(hour * 3600 + minute * 60 + second)
}

fn parse_offset(zone: &str) -> Option<i32> {
    let (sign, rest) = match zone.as_bytes().first()? {
        b'-' => (-1, &zone[1..]),
        b'+' => (1, &zone[1..]),
        _ => (1, zone),
    };
    let (hours, minutes) = match rest.split_once(':') {
        Some((hours, minutes)) => (hours, minutes),
        None if rest.len() == 4 => (rest.get(..2)?, rest.get(2..)?),
        None => (rest, "0"),
    };
    let hours = text::integer(hours).filter(|_| hours.len() <= 2 && !hours.is_empty())?;
    let minutes = text::integer(minutes).filter(|m| (0..60).contains(m))?;
    if !(0..=24).contains(&hours) {
        return None;
    }
    i32::try_from(sign * (hours * 3600 + minutes * 60)).ok()
}

// `jiff` supports four-digit years, but adding a duration may give any year. The calendar repeats
// exactly in each era of 400 years, weekdays included, so dates are reduced to the era from 1970.
const ERA_YEARS: i64 = 400;
const ERA_DAYS: i64 = 146_097;
const EPOCH: Date = jiff::civil::date(1970, 1, 1);

/// Converts days since 1970-01-01 to a date, and the years that must be added to it.
fn split_era(days: i64) -> (Date, i64) {
    let date = EPOCH + SignedDuration::from_hours(24 * days.rem_euclid(ERA_DAYS));
    (date, days.div_euclid(ERA_DAYS) * ERA_YEARS)
}

fn days_from_civil(year: i64, month: u32, day: u32) -> i64 {
    let (era, year) = (
        (year - 1970).div_euclid(ERA_YEARS),
        (year - 1970).rem_euclid(ERA_YEARS),
    );
    let first = Date::new(1970 + year as i16, month as i8, 1).expect("a month from 1 to 12");
    era * ERA_DAYS + first.duration_since(EPOCH).as_hours() / 24 + i64::from(day) - 1
}

fn days_in_month(year: i64, month: u32) -> u32 {
    let (first, _) = split_era(days_from_civil(year, month, 1));
    first.days_in_month().unsigned_abs().into()
}

/// Week 1 is the week that contains January 4.
fn monday_of_week_one(year: i64) -> i64 {
    let fourth = days_from_civil(year, 1, 4);
    fourth - i64::from(split_era(fourth).0.weekday().to_monday_zero_offset())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Option<i64> {
        DateTime::parse(text, DateTime::from_epoch(1_700_000_000))
            .ok()
            .map(DateTime::epoch_s)
    }

    #[test]
    fn parses_all_date_formats() {
        for (text, epoch_s) in [
            ("2026-11-21", 1_795_219_200),
            ("20261121", 1_795_219_200),
            ("2026-325", 1_795_219_200),
            ("2026-W47-6", 1_795_219_200),
            ("2026-11-21 00:03:17Z", 1_795_219_397),
            ("2026-11-21T02:03:17+02:00", 1_795_219_397),
            ("2026-11-21T02:03:17 +0200", 1_795_219_397),
            ("20261121T000317", 1_795_219_397),
            ("2026-11-20 24:00:00", 1_795_219_200),
            ("epoch", 0),
            ("T00:00:01Z", 1_699_920_001),
            ("00:00:01", 1_699_920_001),
            ("2038-01-19 03:14:08Z", 2_147_483_648),
        ] {
            assert_eq!(parse(text), Some(epoch_s), "{text}");
        }
        for text in [
            "",
            "x",
            "2026-13-01",
            "2026-02-30",
            "2026-11-21 25:00",
            "2026-W54-1",
            "9-",
            "0000-10-01",
            "-0001-10-01",
            "10000-10-01",
            "2026-10-01 00:00:00 +25:00",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn fields_follow_the_offset() {
        let late = DateTime::from_epoch(1_795_219_397).at_offset(-3600);
        let fields = late.fields();
        assert_eq!(
            (fields.year, fields.month, fields.day, fields.hour),
            (2026, 11, 20, 23)
        );
        assert_eq!(
            (fields.weekday, fields.week, fields.weekyear, fields.yearday),
            (5, 47, 2026, 324)
        );
        assert_eq!(
            DateTime::from_epoch(1_795_219_397).ctime(),
            "Sat Nov 21 00:03:17 2026"
        );
        assert_eq!(DateTime::from_epoch(1_609_459_200).fields().weekyear, 2020);
    }

    #[test]
    fn ordinal_and_week_dates_have_their_own_year() {
        let new_year = DateTime::from_epoch(parse("2012-12-31 10:11:12 +02:00").unwrap());
        assert_eq!(new_year.ordinal(), "2012-366 08:11:12Z");
        assert_eq!(new_year.week_date(), "2013-W01-1 08:11:12Z");
        let west = new_year.at_offset(-41_400);
        assert_eq!(west.ordinal(), "2012-365 20:41:12 -11:30");
    }

    #[test]
    fn adding_months_clamps_the_day() {
        let january = DateTime::from_epoch(parse("2026-01-31").unwrap());
        let month = Duration {
            months: 1,
            ..Duration::default()
        };
        assert_eq!(january.plus(&month).to_string(), "2026-02-28 00:00:00Z");
        let year = Duration {
            years: -1,
            ..Duration::default()
        };
        assert_eq!(january.plus(&year).to_string(), "2025-01-31 00:00:00Z");
        let leap = DateTime::from_epoch(parse("2024-366").unwrap());
        assert_eq!(leap.plus(&year).to_string(), "2023-12-31 00:00:00Z");
        assert_eq!(Duration::parse("P1Y2M3DT4H5M6S").unwrap().minutes, 5);
        assert_eq!(Duration::parse("P").map(|d| d.days), None);
        assert_eq!(Duration::parse("P1.5D"), None);
        assert_eq!(Duration::parse("P-1H").unwrap().hours, -1);
        assert_eq!(Duration::parse("P+1M").unwrap().months, 1);
        assert_eq!(Duration::parse("P-"), None);
        assert_eq!(Duration::parse("P--1D"), None);
    }

    #[test]
    fn malformed_input_does_not_panic() {
        for text in [
            "é",
            "ééééé",
            "12:é",
            "2026-11-21T",
            "T",
            "99999999999999-1-1",
            "epoché",
        ] {
            let _ = parse(text);
            let _ = Duration::parse(text);
        }
    }
}
