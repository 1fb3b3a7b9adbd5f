//! Invariants of the replicated log: all nodes apply the same writes in the same order, once, and
//! every acknowledged write is among them.

mod state;

use self::state::AppliedWrite;
pub(super) use self::state::LogHistory;
use super::requests::{counter_value, is_counter_increment};
use super::world::World;
use super::writes::WriteKey;
use crate::raft::{Change, Outcome, WriteBody};

/// The CIBs of different nodes are compared in full at one in this many log indexes. At the others,
/// only their versions are.
const FULL_COMPARISON_INTERVAL: u64 = 16;
/// Maximum log growth in ten seconds.
const MAX_LOG_GROWTH: u64 = 4_000;

impl World {
    /// S5 and S6: checks a write that a node has applied.
    pub(super) fn check_change(&mut self, n: usize, change: &Change) {
        let Some(write) = &change.write else {
            self.counters.snapshots += 1;
            return self.trace(format_args!("{} installs snapshot {}", n + 1, change.index));
        };
        let (key, name, index) = ((write.client, write.seq), &self.nodes[n].name, change.index);
        let (log, version) = (&mut self.checks.log, change.after.version());
        if let Some(first) = log.writes.get(&key) {
            let violation = if first.index != index {
                let first = first.index;
                format!("S5: a write was applied at index {first}, and again on {name} at {index}")
            } else if first.version != version
                || first.cib.as_ref().is_some_and(|cib| *cib != change.after)
            {
                format!("S6: {name} has a different CIB than other nodes at index {index}")
            } else {
                return;
            };
            return self.checks.record_violation(violation);
        }
        // A node that starts applies committed entries unobserved, so the history may have gaps.
        // A write that is new here must still not replace one at its index.
        let last = log.last.as_ref();
        if last.is_some_and(|(at, cib)| (index, version) < (*at, cib.version()))
            && log.writes.values().any(|it| it.index == index)
            || last
                .is_some_and(|(at, cib)| *at == index && cib.version() != change.before.version())
        {
            let violation = format!("S6: {name} applies another write than other nodes at {index}");
            return self.checks.record_violation(violation);
        }
        let is_compared = index.is_multiple_of(FULL_COMPARISON_INTERVAL);
        let applied = AppliedWrite {
            index,
            version,
            cib: is_compared.then(|| change.after.clone()),
        };
        log.writes.insert(key, applied);
        if log.last.as_ref().is_none_or(|(at, _)| *at <= index) {
            log.last = Some((index, change.after.clone()));
        }
        if let (WriteBody::Cib(command), Some(Outcome::Done(_))) = (&write.body, &change.outcome)
            && is_counter_increment(command)
            && counter_value(&change.after) != counter_value(&change.before) + 1
        {
            let violation = format!("S5: the increment at index {index} had no effect");
            self.checks.record_violation(violation);
        }
        self.check_attributes(&change.before, &change.after);
    }

    /// S5: an acknowledged write has been applied.
    pub(super) fn check_acknowledgement(&mut self, n: usize, key: WriteKey) {
        self.counters.writes += 1;
        if !self.checks.log.writes.contains_key(&key) {
            self.checks.record_violation(format!(
                "S5: a write of {} is acknowledged at {}, but no node has applied it",
                self.nodes[n].name, self.now
            ));
        }
    }

    /// S5 and S6: every member has the result of all writes that were ever applied.
    pub(super) fn lost_write(&self) -> Option<String> {
        let (index, cib) = self.checks.log.last.as_ref()?;
        let newest = self.checks.log.newest.index;
        self.surviving_members().find_map(|node| {
            let name = &node.name;
            if node.view.state.index != newest {
                return Some(format!(
                    "L2: {name} has applied fewer log entries than other nodes"
                ));
            }
            (node.cib() != cib)
                .then(|| format!("S5: the CIB of {name} is not the result of entry {index}"))
        })
    }

    /// L5: the log does not grow without bound.
    pub(super) fn check_growth(&mut self) {
        let log = &mut self.checks.log;
        let (newest, (index, at)) = (log.newest.index, log.sample);
        if self.now >= at + 10_000 {
            log.sample = (newest, self.now);
        }
        if newest > index + MAX_LOG_GROWTH {
            self.checks.record_violation(format!(
                "L5: the log has grown by {} entries since {at}",
                newest - index
            ));
        }
    }
}
