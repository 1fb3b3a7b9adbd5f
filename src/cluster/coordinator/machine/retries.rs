//! Tries a service again when failures have excluded every node. The times are this coordinator's
//! own, so a new leader begins with the shortest delay. // rules/cluster §11.2

use std::collections::BTreeMap;

use super::writes::WritePurpose;
use super::{CoordinatorMachine, failure};
use crate::cib::status::{node_state::NodeIdentity, record};
use crate::clock::Mono;
use crate::coordinator::cib_diff::OpHistoryEntry;
use crate::coordinator::types::Effect;
use crate::graph::{Excluded, ExclusionKind};
use crate::terms::Verb;

/// The shortest and the longest delay.
const DELAY_RANGE_MS: (u64, u64) = (10_000, 300_000);
/// The delay is this fraction of the time for which the service has been failing.
const DELAY_DIVISOR: u64 = 4;
/// A service that has run this long was of use.
const SERVED_MS: u64 = 10_000;

#[derive(Debug)]
struct Attempts {
    failing_since: Mono,
    last_failure: Mono,
    started: Option<Mono>,
    /// Whether it had served before its last failure.
    has_served: bool,
}

/// The services that wait for another attempt.
#[derive(Debug, Default)]
pub(super) struct Retries {
    /// By primitive.
    attempts: BTreeMap<String, Attempts>,
    excluded: Vec<(Mono, Excluded)>,
}

impl Retries {
    pub(super) fn on_result(&mut self, now: Mono, entry: &OpHistoryEntry) {
        let id = entry.op.rsc.base();
        if entry.failed() && !entry.is_probe_of_active_resource() {
            self.on_failure(now, id);
        } else if entry.op.task == Verb::Start
            && let Some(attempts) = self.attempts.get_mut(id)
        {
            attempts.started = Some(now);
        }
    }

    fn on_failure(&mut self, now: Mono, id: &str) {
        let earlier = self.attempts.remove(id);
        let started = earlier.as_ref().and_then(|it| it.started);
        let has_served = started.is_some_and(|at| now.since(at) >= SERVED_MS);
        let attempts = Attempts {
            failing_since: (earlier.filter(|_| !has_served)).map_or(now, |it| it.failing_since),
            last_failure: now,
            started: None,
            has_served,
        };
        self.attempts.insert(id.to_owned(), attempts);
    }

    /// Takes the exclusions of a new plan.
    pub(super) fn on_plan(&mut self, now: Mono, excluded: Vec<Excluded>) {
        let (shortest, longest) = DELAY_RANGE_MS;
        (self.attempts).retain(|_, it| now.since(it.last_failure) < 2 * longest);
        let due = |service: &Excluded| {
            let times = service.failures.iter().filter_map(|failure| {
                let it = self.attempts.get(failure.rsc.base())?;
                let failing_ms = it.last_failure.since(it.failing_since);
                // A service that crashes now and then on every node is better than none.
                let delay_ms = match it.has_served && failure.kind == ExclusionKind::Relapse {
                    true => 0,
                    false => (failing_ms / DELAY_DIVISOR).clamp(shortest, longest),
                };
                Some(it.last_failure.plus(delay_ms))
            });
            times.min().unwrap_or(now)
        };
        self.excluded = excluded.into_iter().map(|it| (due(&it), it)).collect();
    }

    /// Returns each waiting service with the time of its next attempt.
    pub(super) fn pending(&self) -> impl Iterator<Item = (&str, Mono)> {
        self.excluded.iter().map(|(at, it)| (it.id.as_str(), *at))
    }
}

impl CoordinatorMachine {
    /// Clears the failures of the services whose delay has passed.
    pub(super) fn retry_excluded(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        // The next plan may find another node, or the service disabled.
        if self.schedule.is_running() || self.schedule.requested().is_some() {
            return;
        }
        let due = self.retries.excluded.extract_if(.., |(at, _)| *at <= now);
        for (_, service) in due.collect::<Vec<_>>() {
            for it in &service.failures {
                // If this write has no effect, it must not be repeated at once.
                self.retries.on_failure(now, it.rsc.base());
                let node = NodeIdentity::new(&it.node.uuid, it.node.name.clone());
                let command = match it.kind {
                    ExclusionKind::Probe => record::cleaned(&node, &it.rsc),
                    _ => failure::clear_failures(&self.cib, &node, &it.rsc, None),
                };
                self.write(WritePurpose::Other, command, effects);
            }
            let id = service.id;
            effects.push(Effect::Log(format!(
                "trying {id} again, because failures have left it no node"
            )));
        }
    }
}

#[cfg(test)]
mod tests {
    // rules/cluster §11.2
    use super::*;
    use crate::graph::{ExcludingFailure, NodeRef};

    fn due(retries: &mut Retries, now: u64, kind: ExclusionKind) -> u64 {
        let node = NodeRef {
            name: "n1".into(),
            uuid: "1".into(),
        };
        let (id, rsc) = ("web".into(), "app".into());
        let failures = vec![ExcludingFailure { node, rsc, kind }];
        retries.on_plan(Mono(now), vec![Excluded { id, failures }]);
        retries.pending().next().unwrap().1.0
    }

    #[test]
    fn the_delay_grows_with_the_outage_up_to_five_minutes() {
        let (mut retries, mut now) = (Retries::default(), 0);
        while now < 3_600_000 {
            retries.on_failure(Mono(now), "app");
            let delay = due(&mut retries, now, ExclusionKind::Other) - now;
            match now {
                ..=40_000 => assert_eq!(delay, 10_000),
                40_001..=180_000 => assert!(delay <= 45_000),
                1_200_000.. => assert_eq!(delay, 300_000),
                _ => {}
            }
            now += delay;
        }
    }

    #[test]
    fn a_service_that_was_of_use_is_tried_again_at_once() {
        let mut retries = Retries::default();
        retries.on_failure(Mono(0), "app");
        retries.attempts.get_mut("app").unwrap().started = Some(Mono(1_000));
        retries.on_failure(Mono(31_000), "app");
        assert_eq!(due(&mut retries, 31_000, ExclusionKind::Relapse), 31_000);
        assert_eq!(due(&mut retries, 31_000, ExclusionKind::Other), 41_000);
    }

    #[test]
    fn old_failures_do_not_delay_a_failover() {
        assert_eq!(due(&mut Retries::default(), 7, ExclusionKind::Other), 7);
    }
}
