//! The commands and results that this daemon is trying to deliver.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::clock::Mono;
use crate::terms::{AgentName, NodeId, OpKey, Verb};

/// Whether a service waits for a delivery, from the least to the most urgent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// Every node can use a fence device, wherever it is started.
    Never,
    /// A notification is as urgent as the action that it announces.
    DuringRecovery,
    /// Any other command or result.
    Always,
}

impl Urgency {
    /// Returns the urgency of an operation's command and result.
    pub fn of(op: &OpKey, agent: &AgentName) -> Self {
        if agent.class == "stonith" {
            Self::Never
        } else if op.task == Verb::Notify {
            Self::DuringRecovery
        } else {
            Self::Always
        }
    }
}

/// A command's recipient or `None` for results, the urgency, and the time of the first attempt.
type Key = (Option<NodeId>, Urgency, Mono);

/// Counts the deliveries in progress.
#[derive(Debug, Default)]
pub struct Backlog(Mutex<Deliveries>);

#[derive(Debug, Default)]
struct Deliveries {
    counts: BTreeMap<Key, usize>,
    /// When the cluster was last found to need no recovery.
    no_recovery_at: Mono,
}

/// A delivery, which is in progress until this value is dropped.
#[derive(Debug)]
#[must_use]
pub struct BacklogEntry<'a>(&'a Backlog, Key);

impl Backlog {
    /// Creates an empty backlog.
    pub const fn new() -> Self {
        Self(Mutex::new(Deliveries {
            counts: BTreeMap::new(),
            no_recovery_at: Mono(0),
        }))
    }

    /// Begins the delivery of a command to a node.
    pub fn command(&self, to: NodeId, urgency: Urgency) -> BacklogEntry<'_> {
        self.begin((Some(to), urgency, Mono::now()))
    }

    /// Begins a write of operation results.
    pub fn results(&self, urgency: Urgency) -> BacklogEntry<'_> {
        self.begin((None, urgency, Mono::now()))
    }

    /// Returns for how long a service has waited for a command to a node or, for `None`, for results.
    pub(super) fn oldest_ms(&self, to: Option<NodeId>, now: Mono) -> u64 {
        let deliveries = self.deliveries();
        let age_ms = |urgency| {
            let keys = (to, urgency, Mono(0))..=(to, urgency, Mono(u64::MAX));
            let oldest = deliveries.counts.range(keys).next();
            oldest.map_or(0, |((.., since), _)| now.since(*since))
        };
        let recovery_ms = now.since(deliveries.no_recovery_at);
        age_ms(Urgency::Always).max(age_ms(Urgency::DuringRecovery).min(recovery_ms))
    }

    /// Whether a notification that began before this time is still being delivered.
    pub(super) fn has_notification_before(&self, time: Mono) -> bool {
        (self.deliveries().counts.keys())
            .any(|&(_, urgency, since)| urgency == Urgency::DuringRecovery && since < time)
    }

    /// Records that no recovery waited for a notification at this time.
    pub(super) fn record_no_recovery(&self, at: Mono) {
        self.deliveries().no_recovery_at = at;
    }

    fn begin(&self, key: Key) -> BacklogEntry<'_> {
        *self.deliveries().counts.entry(key).or_default() += 1;
        BacklogEntry(self, key)
    }

    fn deliveries(&self) -> MutexGuard<'_, Deliveries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl BacklogEntry<'_> {
    /// Returns the urgency with which the delivery began.
    pub fn urgency(&self) -> Urgency {
        self.1.1
    }
}

impl Drop for BacklogEntry<'_> {
    fn drop(&mut self) {
        let counts = &mut self.0.deliveries().counts;
        if let Some(count) = counts.remove(&self.1).filter(|count| *count > 1) {
            counts.insert(self.1, count - 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn notification_waits_only_since_a_recovery_is_needed() {
        let backlog = Backlog::new();
        let _device = backlog.begin((None, Urgency::Never, Mono(1_000)));
        assert_eq!(backlog.oldest_ms(None, Mono(30_000)), 0);
        let _notification = backlog.begin((None, Urgency::DuringRecovery, Mono(2_000)));
        assert!(backlog.has_notification_before(Mono(3_000)));
        assert!(!backlog.has_notification_before(Mono(2_000)));
        assert_eq!(backlog.oldest_ms(None, Mono(30_000)), 28_000);
        backlog.record_no_recovery(Mono(29_000));
        assert_eq!(backlog.oldest_ms(None, Mono(30_000)), 1_000);
        let failure = backlog.begin((None, Urgency::Always, Mono(20_000)));
        assert_eq!(backlog.oldest_ms(None, Mono(30_000)), 10_000);
        assert_eq!(backlog.oldest_ms(Some(NodeId(1)), Mono(30_000)), 0);
        drop(failure);
        assert_eq!(backlog.oldest_ms(None, Mono(30_000)), 1_000);
    }
}
