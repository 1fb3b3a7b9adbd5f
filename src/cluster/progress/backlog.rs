//! The commands and results that this daemon is trying to deliver.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::clock::Mono;
use crate::terms::NodeId;

/// A command's recipient, or `None` for results, and the time of the first attempt.
type Key = (Option<NodeId>, Mono);

/// Counts the deliveries in progress.
#[derive(Debug, Default)]
pub struct Backlog(Mutex<BTreeMap<Key, usize>>);

/// A delivery, which is in progress until this value is dropped.
#[derive(Debug)]
#[must_use]
pub struct BacklogEntry<'a>(&'a Backlog, Key);

impl Backlog {
    /// Creates an empty backlog.
    pub const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    /// Begins the delivery of a command to a node.
    pub fn command(&self, to: NodeId) -> BacklogEntry<'_> {
        self.begin((Some(to), Mono::now()))
    }

    /// Begins a write of operation results.
    pub fn results(&self) -> BacklogEntry<'_> {
        self.begin((None, Mono::now()))
    }

    /// Returns the age of the oldest command for a node or, for `None`, of the oldest results.
    pub(super) fn oldest_ms(&self, to: Option<NodeId>, now: Mono) -> u64 {
        let entries = self.entries();
        let oldest = entries.range((to, Mono(0))..=(to, Mono(u64::MAX))).next();
        oldest.map_or(0, |((_, since), _)| now.since(*since))
    }

    fn begin(&self, key: Key) -> BacklogEntry<'_> {
        *self.entries().entry(key).or_default() += 1;
        BacklogEntry(self, key)
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<Key, usize>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for BacklogEntry<'_> {
    fn drop(&mut self) {
        let mut entries = self.0.entries();
        if let Some(count) = entries.remove(&self.1).filter(|count| *count > 1) {
            entries.insert(self.1, count - 1);
        }
    }
}
