//! The format of times in JSON output: RFC 3339, in UTC.

use serde::{Serialize, Serializer};

/// A timestamp, such as `2026-12-24T12:29:03Z`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(value_type = String, format = DateTime))]
pub struct Time(i64);

impl Time {
    /// Converts from Unix time in milliseconds.
    pub fn from_unix_ms(ms: i64) -> Self {
        Self(ms)
    }

    /// Converts from Unix time in seconds.
    pub fn from_seconds(seconds: i64) -> Self {
        Self(seconds.saturating_mul(1000))
    }

    /// Returns the Unix time in seconds.
    pub fn seconds(self) -> i64 {
        self.0.div_euclid(1000)
    }
}

impl Serialize for Time {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&jiff::Timestamp::from_millisecond(self.0).unwrap_or_default())
    }
}

impl std::str::FromStr for Time {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let time: jiff::Timestamp = text.parse().map_err(|_| {
            format!("{text:?} is not a valid time: use the format 2026-12-24T12:29:03Z")
        })?;
        Ok(Self(time.as_millisecond()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn times_are_written_and_read_as_rfc_3339() {
        assert_eq!(json!(Time::from_seconds(0)), "1970-01-01T00:00:00Z");
        assert_eq!(json!(Time::from_unix_ms(1500)), "1970-01-01T00:00:01.5Z");
        assert_eq!("1970-01-01T00:01:00Z".parse().map(Time::seconds), Ok(60));
    }
}
