//! Configuration history: the user, time, tool and patch of each change. It is part of the
//! replicated state, so it survives log compaction, and its size is bounded.

use std::collections::VecDeque;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use systole_protocol::raft::HistoryEntry;

/// Maximum number of changes in the history.
const MAX_HISTORY_ENTRIES: usize = 500;
/// Limits on the number and total size of the entries that also keep the full configuration, which
/// `rollback` needs. Only the latest entries keep it.
const MAX_FULL_CONFIG_ENTRIES: usize = 50;
const MAX_FULL_CONFIG_BYTES: usize = 4 << 20;
/// Maximum size of one patch, and of all patches together. The oldest patches are dropped first.
const MAX_PATCH_BYTES: usize = 64 << 10;
const MAX_TOTAL_PATCH_BYTES: usize = 4 << 20;
/// Maximum length of a comment; longer ones are truncated.
const MAX_COMMENT_CHARS: usize = 500;

/// The retained configuration changes, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct History {
    next: u64,
    entries: VecDeque<Arc<HistoryEntry>>,
}

impl History {
    /// Restores the history from a snapshot.
    pub(super) fn from_snapshot(next: u64, entries: Vec<HistoryEntry>) -> Self {
        let entries = entries.into_iter().map(Arc::new).collect();
        Self { next, entries }
    }

    /// Returns the entries, oldest first.
    pub fn entries(&self) -> impl DoubleEndedIterator<Item = &Arc<HistoryEntry>> {
        self.entries.iter()
    }

    /// Returns the change with this number, if it is still retained.
    pub fn get(&self, number: u64) -> Option<&Arc<HistoryEntry>> {
        self.entries.iter().find(|entry| entry.number == number)
    }

    /// Returns the latest change that added or modified this object.
    pub fn latest_change_to(&self, id: &str) -> Option<&Arc<HistoryEntry>> {
        let affects = |entry: &&Arc<HistoryEntry>| entry.objects.iter().any(|it| it.id == id);
        self.entries.iter().rev().find(affects)
    }

    /// Returns the number of the latest change, or 0 if there is none.
    pub fn newest(&self) -> u64 {
        self.next
    }

    /// Adds and numbers a change, then drops whatever exceeds the limits.
    pub(crate) fn add(&mut self, mut entry: HistoryEntry) {
        self.next += 1;
        entry.number = self.next;
        entry.patch = entry.patch.filter(|patch| patch.len() <= MAX_PATCH_BYTES);
        if let Some((end, _)) = entry.comment.char_indices().nth(MAX_COMMENT_CHARS) {
            entry.comment.truncate(end);
        }
        self.entries.push_back(Arc::new(entry));
        while self.entries.len() > MAX_HISTORY_ENTRIES {
            self.entries.pop_front();
        }
        let (mut full, mut bytes) = (0, 0);
        for entry in self.entries.iter_mut().rev() {
            let Some(configuration) = &entry.configuration else {
                break;
            };
            full += 1;
            bytes += configuration.len();
            if full > MAX_FULL_CONFIG_ENTRIES || bytes > MAX_FULL_CONFIG_BYTES {
                Arc::make_mut(entry).configuration = None;
            }
        }
        let mut bytes = 0;
        for entry in self.entries.iter_mut().rev() {
            bytes += entry.patch.as_ref().map_or(0, |patch| patch.len());
            if bytes > MAX_TOTAL_PATCH_BYTES && entry.patch.is_some() {
                Arc::make_mut(entry).patch = None;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(bytes: usize) -> HistoryEntry {
        HistoryEntry {
            number: 0,
            index: 9,
            time_s: 1,
            node: "n1".into(),
            client: "crm".into(),
            user: "root".into(),
            uid: Some(0),
            objects: Vec::new(),
            comment: String::new(),
            version: "0.1.0".into(),
            patch: Some("<diff/>".into()),
            configuration: Some("x".repeat(bytes).into()),
        }
    }

    #[test]
    fn keeps_latest_entries_and_fewer_full_configurations() {
        let mut history = History::default();
        for _ in 0..MAX_HISTORY_ENTRIES + 7 {
            history.add(entry(10));
        }
        let numbers: Vec<u64> = history.entries().map(|entry| entry.number).collect();
        assert_eq!((numbers[0], numbers.len()), (8, MAX_HISTORY_ENTRIES));
        let full = history
            .entries()
            .filter(|entry| entry.configuration.is_some());
        assert_eq!(full.count(), MAX_FULL_CONFIG_ENTRIES);
        history.add(entry(MAX_FULL_CONFIG_BYTES));
        let full = history
            .entries()
            .filter(|entry| entry.configuration.is_some());
        assert_eq!(full.count(), 1);
    }
    #[test]
    fn patches_and_comments_are_bounded() {
        let mut history = History::default();
        for _ in 0..MAX_TOTAL_PATCH_BYTES / MAX_PATCH_BYTES + 9 {
            let mut long = entry(1);
            long.patch = Some("p".repeat(MAX_PATCH_BYTES).into());
            long.comment = "ä".repeat(MAX_COMMENT_CHARS + 1);
            history.add(long);
        }
        let with_patch = history.entries().filter(|entry| entry.patch.is_some());
        assert_eq!(with_patch.count(), MAX_TOTAL_PATCH_BYTES / MAX_PATCH_BYTES);
        let newest = history.get(history.newest()).expect("just added");
        assert_eq!(newest.comment.chars().count(), MAX_COMMENT_CHARS);
    }
}
