//! The fencing history: a bounded record of the operations of all owners. // rules/cluster §16.11

use std::collections::{BTreeMap, BTreeSet};

use crate::terms::NodeName;

use super::types::{OpId, Record, State};

/// When the history exceeds this many entries, the older half of the completed entries is dropped.
const MAX_HISTORY_ENTRIES: usize = 500;

/// All known operations.
#[derive(Debug, Default)]
pub(super) struct History {
    records: BTreeMap<OpId, Record>,
    changes: u64,
}

impl History {
    /// Stores a record from its owner. Returns true if the operation is newly completed.
    pub(super) fn store(&mut self, record: Record) -> bool {
        let open = |state: State| matches!(state, State::Querying | State::Executing);
        let existing = self.records.get(&record.op);
        // A completed operation is final; late updates are ignored.
        if existing.is_some_and(|existing| !open(existing.state)) {
            return false;
        }
        let completed = !open(record.state);
        self.changes += 1;
        self.records.insert(record.op.clone(), record);
        self.trim();
        completed
    }

    /// Fails the open operations whose owning node has left the cluster, and returns them.
    pub(super) fn fail_orphaned(
        &mut self,
        present: &BTreeSet<NodeName>,
        now_ms: i64,
    ) -> Vec<Record> {
        let mut failed = Vec::new();
        for record in self.records.values_mut() {
            let open = matches!(record.state, State::Querying | State::Executing);
            if open && !present.contains(&record.origin) {
                record.state = State::Failed;
                record.reason =
                    Some(format!("{} left before the operation completed", record.origin).into());
                record.completed_ms.get_or_insert(now_ms);
                failed.push(record.clone());
                self.changes += 1;
            }
        }
        failed
    }

    /// All entries, oldest operation of each owner first.
    pub(super) fn all(&self) -> Vec<Record> {
        self.records.values().cloned().collect()
    }

    /// Returns the entries that tools show, which exclude withdrawn operations. A withdrawn
    /// operation stays in the history only so that a late update cannot reopen it.
    pub(super) fn visible(&self) -> Vec<Record> {
        let records = self.records.values();
        records.filter(|it| !it.is_withdrawn()).cloned().collect()
    }

    /// Returns a counter that increases with every change.
    pub(super) fn revision(&self) -> u64 {
        self.changes
    }

    /// Removes the completed operations against one node, or against all nodes.
    pub(super) fn cleanup(&mut self, target: Option<&NodeName>) {
        self.changes += 1;
        self.records.retain(|_, record| {
            let open = matches!(record.state, State::Querying | State::Executing);
            open || target.is_some_and(|target| record.target != *target)
        });
    }

    fn trim(&mut self) {
        if self.records.len() <= MAX_HISTORY_ENTRIES {
            return;
        }
        let mut completed: Vec<(Option<i64>, OpId)> = self
            .records
            .values()
            .filter(|record| matches!(record.state, State::Done | State::Failed))
            .map(|record| (record.completed_ms, record.op.clone()))
            .collect();
        completed.sort();
        for (_, op) in completed.iter().take(completed.len() / 2) {
            self.records.remove(op);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fencer::Action;

    fn record(owner: &str, number: u64, state: State) -> Record {
        Record {
            op: OpId {
                owner: owner.into(),
                incarnation: 1,
                number,
            },
            target: "h9".into(),
            action: Action::Off,
            origin: owner.into(),
            client: "t".into(),
            delegate: None,
            completed_ms: Some(number as i64),
            state,
            reason: None,
        }
    }

    // rules/cluster §16.11
    #[test]
    fn completion_is_final_and_history_is_bounded() {
        let mut history = History::default();
        assert!(!history.store(record("a", 1, State::Querying)));
        assert!(history.store(record("a", 1, State::Done)));
        assert!(!history.store(record("a", 1, State::Executing)));
        assert_eq!(history.all()[0].state, State::Done);
        for number in 2..=501 {
            history.store(record("a", number, State::Failed));
        }
        assert_eq!(history.all().len(), 251);
        assert_eq!(history.all()[0].op.number, 251);
    }

    #[test]
    fn open_operations_of_lost_owner_fail() {
        let mut history = History::default();
        history.store(record("a", 1, State::Executing));
        let failed = history.fail_orphaned(&BTreeSet::from(["b".into()]), 9);
        assert_eq!(failed.len(), 1);
        // The record already had completion time 1, which is kept.
        assert_eq!(failed[0].completed_ms, Some(1));
        assert_eq!(history.all()[0].state, State::Failed);
        history.cleanup(Some(&"other".into()));
        assert_eq!(history.all().len(), 1);
        history.cleanup(None);
        assert_eq!(history.all().len(), 0);
    }
}
