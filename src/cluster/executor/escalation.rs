//! Decides when restarts on this node have stopped helping. The first restart is immediate, the
//! second waits until a brief fault would be over, and then the failure is persistent.
//! // rules/cluster §11.1

use crate::cib::status::record::Recurrence;
use crate::clock::Mono;

/// Restarts in place outlast a fault of this length.
const BRIEF_FAULT_MS: u64 = 4_000;
/// After this time, one restart that does not hold is enough.
const PATIENCE_MS: u64 = 5_000;
/// A service that ends sooner has failed to start.
const SHORT_RUN_MS: u64 = 10_000;
/// A service that runs this long has recovered.
const RECOVERED_MS: u64 = 60_000;
const MAX_FAILURES: u32 = 3;

/// How a failure was found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Detection {
    /// By a regular run of the monitor with this interval.
    Poll(u64),
    /// By a run of that monitor which an event has brought forward.
    Event(u64),
    /// The start has failed.
    Start,
    /// The promotion has failed.
    Promotion,
}

/// The recent failures of one resource.
#[derive(Debug, Default)]
pub(super) struct Escalation(Option<Episode>);

#[derive(Debug)]
struct Episode {
    began: Mono,
    failures: u32,
    last_failure: Mono,
    last_counted: Mono,
    /// The end of the latest failure, or of an action that has followed it.
    last_action: Mono,
    /// When it was last started since its latest failure.
    started: Option<Mono>,
    /// Whether an event has revealed one of the failures.
    is_rapid: bool,
    next_start: Option<Mono>,
}

impl Escalation {
    /// Notes a successful action other than a monitor, which ran from `began` until `now`.
    pub(super) fn on_action(&mut self, began: Mono, now: Mono, is_start: bool) {
        self.0
            .take_if(|it| began.since(it.last_action) > RECOVERED_MS && is_start);
        if let Some(episode) = &mut self.0 {
            // The stop of a service that has recovered must not revive the episode.
            if began.since(episode.last_action) <= RECOVERED_MS {
                episode.last_action = now;
            }
            episode.started = episode.started.max(is_start.then_some(now));
        }
    }

    /// Assesses the failure of an operation that ran from `began` until `now`.
    pub(super) fn on_failure(&mut self, began: Mono, now: Mono, found: Detection) -> Recurrence {
        let unobserved_ms = match found {
            Detection::Poll(interval_ms) => interval_ms,
            Detection::Event(_) | Detection::Start | Detection::Promotion => 0,
        };
        let is_event = matches!(found, Detection::Event(_));
        self.0
            .take_if(|it| began.since(it.last_action) > RECOVERED_MS + unobserved_ms);
        let Some(episode) = &mut self.0 else {
            self.0 = Some(Episode {
                began: now,
                failures: 1,
                last_failure: now,
                last_counted: now,
                last_action: now,
                started: None,
                is_rapid: is_event,
                next_start: None,
            });
            return Recurrence::Ordinary;
        };
        let is_short = match (found, episode.started.take()) {
            (Detection::Start | Detection::Promotion, _) => true,
            (_, Some(started)) => began.since(started) < SHORT_RUN_MS + unobserved_ms,
            // Nothing has been tried since the last failure.
            (_, None) => return Recurrence::Ordinary,
        };
        episode.failures += 1;
        episode.is_rapid |= is_event;
        episode.next_start = Some(episode.last_failure.plus(BRIEF_FAULT_MS));
        (episode.last_failure, episode.last_action) = (now, now);
        let age_ms = now.since(episode.began);
        let recurrence = match found {
            _ if episode.failures >= MAX_FAILURES || is_short && age_ms >= PATIENCE_MS => {
                match episode.is_rapid {
                    true => Recurrence::Rapid,
                    false => Recurrence::Persistent,
                }
            }
            Detection::Event(interval_ms) if now.since(episode.last_counted) < interval_ms => {
                Recurrence::Premature
            }
            Detection::Start if episode.is_rapid && age_ms < BRIEF_FAULT_MS => {
                Recurrence::Premature
            }
            _ => Recurrence::Ordinary,
        };
        if recurrence != Recurrence::Premature {
            episode.last_counted = now;
        }
        recurrence
    }

    /// Returns the earliest time of the next start.
    pub(super) fn next_start(&self) -> Option<Mono> {
        self.0.as_ref()?.next_start
    }
}

#[cfg(test)]
mod tests {
    // rules/cluster §11.1
    use super::Detection::{Event, Poll, Promotion, Start};
    use super::Recurrence::{Ordinary, Persistent, Premature, Rapid};
    use super::*;

    /// Restarts a service as early as allowed after each failure, and lets it fail after the given
    /// time. Returns the assessments and the time of the last failure.
    fn run(failures: &[(u64, Detection)]) -> (Vec<Recurrence>, u64) {
        let (mut escalation, mut now) = (Escalation::default(), Mono(0));
        let mut assess = |(lifetime_ms, found): &(u64, Detection)| {
            now = now.max(escalation.next_start().unwrap_or(now));
            if *found != Start {
                escalation.on_action(now, now, true);
            }
            let began = now;
            now = now.plus(*lifetime_ms);
            escalation.on_failure(if *found == Start { began } else { now }, now, *found)
        };
        (failures.iter().map(&mut assess).collect(), now.0)
    }

    #[test]
    fn a_crash_loop_of_any_period_leaves_the_node() {
        for (period_ms, expected, within_ms) in [
            (10, &[Ordinary, Premature, Rapid][..], 4_100),
            (1_000, &[Ordinary, Premature, Rapid], 6_000),
            (7_000, &[Ordinary, Rapid], 14_000),
            (40_000, &[Ordinary, Ordinary, Rapid], 120_000),
        ] {
            let (found, at_ms) = run(&vec![(period_ms, Event(10_000)); expected.len()]);
            assert_eq!(found, expected, "{period_ms}");
            assert!(at_ms <= within_ms, "{period_ms}: {at_ms}");
        }
    }

    #[test]
    fn failures_that_are_minutes_apart_are_restarted_in_place() {
        assert_eq!(run(&[(61_000, Event(10_000)); 9]).0, [Ordinary; 9]);
        assert_eq!(run(&[(121_000, Poll(60_000)); 9]).0, [Ordinary; 9]);
    }

    #[test]
    fn a_start_that_meets_a_brief_fault_is_repeated_after_it() {
        let event = (0, Event(60_000));
        assert_eq!(run(&[event, (50, Start)]).0, [Ordinary, Premature]);
        assert_eq!(
            run(&[event, (50, Start), (50, Start)]),
            (vec![Ordinary, Premature, Rapid], 4_050)
        );
        // A start that has used up its timeout has had its chance.
        assert_eq!(run(&[event, (90_000, Start)]).0, [Ordinary, Rapid]);
    }

    #[test]
    fn failures_that_polling_finds_always_count() {
        assert_eq!(run(&[(0, Poll(10_000)), (50, Start)]).0, [Ordinary; 2]);
        assert_eq!(run(&[(60_000, Poll(60_000)); 2]).0, [Ordinary, Persistent]);
        assert_eq!(
            run(&[(10, Promotion); 3]),
            (vec![Ordinary, Ordinary, Persistent], 4_020)
        );
    }
}
