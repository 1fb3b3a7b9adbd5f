//! Parses durations given in command-line arguments and API requests.

use crate::terms::{Duration, span};

/// Parses a duration of at least one second, with a unit or in ISO 8601 format.
pub fn parse_seconds(text: &str) -> Result<u64, String> {
    let iso = Duration::parse(text).map(|it| it.approximate_seconds());
    let plain = || {
        let ms = span::parse_ms(text).ok()?;
        i64::try_from(ms / 1000).ok()
    };
    let seconds = iso.or_else(plain).filter(|seconds| *seconds > 0);
    seconds
        .and_then(|seconds| u64::try_from(seconds).ok())
        .ok_or_else(|| {
            format!("{text:?} is not a valid duration: use for example 90s, 5m, 2h or PT1H")
        })
}
