//! Health of a network path, that is, one address of a peer as seen from this node. Pure: the
//! driver in `path.rs` probes the path and reports the results.
//!
//! ```text
//!               a response                  a response is late
//!   unknown ---------------->  up  <------------------------->  suspect
//!      |                       ^ |                                  |
//!      | timeout               | | timeout or error                 |
//!      `-------------->  down -' <----------------------------------'
//!                        two responses in a row
//! ```
//!
//! A suspect path is still shown as up, but other paths are preferred. A path that was down must
//! respond twice, so that a flapping link does not keep attracting traffic.

use std::time::Duration;

use crate::clock::Mono;

/// Number of consecutive responses before a path that was down is used again.
const RESPONSES_TO_RECOVER: u32 = 2;

/// A single response that takes longer was held up by an interruption, and is no round-trip time.
const LATE: Duration = Duration::from_secs(1);

/// The state of a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PathCondition {
    /// The path responds.
    Up,
    /// The path has not been used yet.
    Unknown,
    /// The path was up, but a response is overdue.
    Suspect,
    /// The path does not respond.
    Down,
}

/// A state change that should be logged.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum PathTransition {
    /// The path came up. The value is the preceding downtime in milliseconds, or `None` if the path
    /// is up for the first time.
    Up(Option<u64>),
    /// The path went down.
    Down,
}

/// The health of one path.
#[derive(Debug)]
pub(super) struct PathHealth {
    condition: PathCondition,
    since: Mono,
    consecutive_responses: u32,
    round_trip: Option<Duration>,
    /// Whether the last measured response was late.
    was_late: bool,
    error: Option<String>,
}

impl PathHealth {
    /// Creates the state of an unused path.
    pub(super) fn new(now: Mono) -> Self {
        Self {
            condition: PathCondition::Unknown,
            since: now,
            consecutive_responses: 0,
            round_trip: None,
            was_late: false,
            error: None,
        }
    }

    /// Records a response. `after` is the round-trip time. It is given only for requests that
    /// needed no work from the peer.
    pub(super) fn record_response(
        &mut self,
        now: Mono,
        after: Option<Duration>,
    ) -> Option<PathTransition> {
        if let Some(after) = after
            && (std::mem::replace(&mut self.was_late, after > LATE) || after <= LATE)
        {
            let before = self.round_trip.unwrap_or(after);
            self.round_trip = Some((before * 7 + after) / 8);
        }
        self.consecutive_responses = self.consecutive_responses.saturating_add(1);
        match self.condition {
            PathCondition::Up => None,
            PathCondition::Suspect => {
                self.condition = PathCondition::Up;
                None
            }
            PathCondition::Unknown => {
                self.set_condition(PathCondition::Up, now);
                Some(PathTransition::Up(None))
            }
            PathCondition::Down if self.consecutive_responses >= RESPONSES_TO_RECOVER => {
                let was_down_ms = now.since(self.since);
                self.set_condition(PathCondition::Up, now);
                self.error = None;
                Some(PathTransition::Up(Some(was_down_ms)))
            }
            PathCondition::Down => None,
        }
    }

    /// Records that a response is overdue.
    pub(super) fn mark_suspect(&mut self) {
        if self.condition == PathCondition::Up {
            self.condition = PathCondition::Suspect;
        }
    }

    /// Records a timeout or an error.
    pub(super) fn record_failure(&mut self, now: Mono, why: &str) -> Option<PathTransition> {
        self.consecutive_responses = 0;
        self.error = Some(why.to_owned());
        if self.condition == PathCondition::Down {
            return None;
        }
        self.set_condition(PathCondition::Down, now);
        Some(PathTransition::Down)
    }

    fn set_condition(&mut self, condition: PathCondition, now: Mono) {
        self.condition = condition;
        self.since = now;
    }

    /// Returns the state. Better states compare as smaller.
    pub(super) fn condition(&self) -> PathCondition {
        self.condition
    }

    /// Returns how long the path has been up or down, in milliseconds.
    pub(super) fn time_in_state_ms(&self, now: Mono) -> u64 {
        now.since(self.since)
    }

    /// Returns the smoothed round-trip time.
    pub(super) fn round_trip(&self) -> Option<Duration> {
        self.round_trip
    }

    /// Returns the last error; `None` while the path is up.
    pub(super) fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    #[test]
    fn down_path_needs_two_responses_to_recover() {
        let mut health = PathHealth::new(Mono(0));
        assert_eq!(health.condition(), PathCondition::Unknown);
        assert_eq!(
            health.record_response(Mono(5), Some(MS)),
            Some(PathTransition::Up(None))
        );
        assert_eq!(
            health.record_response(Mono(6), None),
            None,
            "the transition is reported once"
        );
        assert_eq!(
            health.record_failure(Mono(100), "no answer"),
            Some(PathTransition::Down)
        );
        assert_eq!(
            health.record_failure(Mono(200), "no route"),
            None,
            "the transition is reported once"
        );
        assert_eq!(health.error(), Some("no route"), "the newest reason");
        assert_eq!(health.time_in_state_ms(Mono(300)), 200);
        assert_eq!(
            health.record_response(Mono(300), None),
            None,
            "one response is not enough"
        );
        assert_eq!(health.record_failure(Mono(310), "no answer"), None);
        assert_eq!(
            health.record_response(Mono(400), None),
            None,
            "a failure resets the count"
        );
        let up = health.record_response(Mono(500), None);
        assert_eq!(up, Some(PathTransition::Up(Some(400))));
        assert_eq!(health.error(), None);
    }

    #[test]
    fn late_response_lowers_preference_without_logging() {
        let mut health = PathHealth::new(Mono(0));
        health.mark_suspect();
        assert_eq!(
            health.condition(),
            PathCondition::Unknown,
            "an unused path cannot become suspect"
        );
        health.record_response(Mono(1), None);
        health.mark_suspect();
        assert!(PathCondition::Up < health.condition() && health.condition() < PathCondition::Down);
        assert_eq!(health.time_in_state_ms(Mono(11)), 10, "up all the time");
        assert_eq!(health.record_response(Mono(20), None), None);
        assert_eq!(health.condition(), PathCondition::Up);
        health.mark_suspect();
        assert_eq!(
            health.record_failure(Mono(30), "no answer"),
            Some(PathTransition::Down)
        );
        health.mark_suspect();
        assert_eq!(health.condition(), PathCondition::Down);
    }

    #[test]
    fn round_trip_time_is_smoothed() {
        let mut health = PathHealth::new(Mono(0));
        health.record_response(Mono(1), Some(MS * 8));
        health.record_response(Mono(2), Some(MS * 16));
        assert_eq!(health.round_trip(), Some(MS * 9));
        health.record_response(Mono(3), Some(MS * 2_009));
        assert_eq!(health.round_trip(), Some(MS * 9), "an interruption");
        health.record_response(Mono(4), Some(MS * 2_009));
        assert_eq!(health.round_trip(), Some(MS * 259), "a slow link");
    }
}
