//! Waiting for conditions.

use std::time::{Duration, Instant};

/// The usual timeout. It is meant to catch hangs, not slow machines.
pub const TIMEOUT: Duration = Duration::from_secs(120);

/// The result of a check: `true` or `Some` ends the wait.
pub trait Check {
    type Value;

    fn value(self) -> Option<Self::Value>;
}

impl Check for bool {
    type Value = ();

    fn value(self) -> Option<()> {
        self.then_some(())
    }
}

impl<T> Check for Option<T> {
    type Value = T;

    fn value(self) -> Option<T> {
        self
    }
}

/// Repeats a check until it succeeds. Returns `None` if one fails that began after the limit.
pub fn within<C: Check>(limit: Duration, mut check: impl FnMut() -> C) -> Option<C::Value> {
    let began = Instant::now();
    loop {
        let waited = began.elapsed();
        let value = check().value();
        if value.is_some() || waited > limit {
            return value;
        }
        // A short wait stays precise, and a long one leaves the processors to the daemons.
        let (shortest, longest) = (Duration::from_millis(10), Duration::from_millis(200));
        std::thread::sleep((waited / 20).clamp(shortest, longest));
    }
}

/// Repeats a check until it succeeds, and panics after the limit.
#[track_caller]
pub fn until_within<C: Check>(what: &str, limit: Duration, check: impl FnMut() -> C) -> C::Value {
    match within(limit, check) {
        Some(value) => value,
        None => panic!("timed out after {limit:?} waiting for: {what}"),
    }
}

/// Repeats a check until it succeeds, and panics after [`TIMEOUT`].
#[track_caller]
pub fn until<C: Check>(what: &str, check: impl FnMut() -> C) -> C::Value {
    until_within(what, TIMEOUT, check)
}
