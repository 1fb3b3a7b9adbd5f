//! Write ordering: which writes may go to disk now, and which must wait for a snapshot.
//!
//! openraft purges the log as soon as it has handed over a snapshot from the leader, and continues
//! with the entries after it. The disk must always hold a snapshot and the log after it without a
//! gap.
//!
//! ```text
//!   on disk        snapshot 40   log 41 .. 60
//!   requested      purge up to 100, append 101   both wait: a crash now would leave a gap
//!   snapshot 100   is written with both, in one commit
//! ```

use super::store::{Write, WriteCallback};
use super::type_config::LogId;
use super::types::Error;

/// Extent of the snapshot and log on disk, including all writes released so far.
#[derive(Default)]
pub(super) struct WriteSequencer {
    /// The last entry that the stored snapshot covers.
    snapshot: Option<LogId>,
    /// The last entry of the log.
    last: Option<u64>,
    /// Pending purge: the log is purged up to this entry once a snapshot covers it.
    cut: Option<LogId>,
    /// Writes that must wait for the pending purge.
    waiting: Vec<(Write, WriteCallback)>,
    /// Set if the expected snapshot will not arrive.
    refused: Option<Error>,
}

impl WriteSequencer {
    pub(super) fn new(snapshot: Option<LogId>, last: Option<u64>) -> Self {
        Self {
            snapshot,
            last,
            ..Self::default()
        }
    }

    /// Appends the writes that may proceed to `now`, in order. A deferred write's `done` is called
    /// once it has been written.
    pub(super) fn submit(
        &mut self,
        write: Write,
        done: WriteCallback,
        now: &mut Vec<(Write, WriteCallback)>,
    ) {
        match &write {
            Write::Snapshot(about, _) => {
                // A snapshot that was being built must not replace a newer one received meanwhile.
                if about.last_log_id < self.snapshot {
                    now.push((Write::Committed, done));
                    return;
                }
                self.snapshot = about.last_log_id;
                self.refused = None;
                now.push((write, done));
                self.purge_if_covered(now);
            }
            Write::Purge(upto) => {
                // Recording the purge is all that openraft needs.
                self.cut = self.cut.max(Some(*upto));
                now.push((Write::Committed, done));
                self.purge_if_covered(now);
            }
            Write::Append(_) | Write::Truncate(_) | Write::Alone { .. } => {
                self.submit_log_write(write, done, now)
            }
            Write::Vote(_) | Write::Committed | Write::Proof(_) => {
                now.push((write, done));
            }
        }
    }

    fn purge_if_covered(&mut self, now: &mut Vec<(Write, WriteCallback)>) {
        let Some(upto) = self.cut.filter(|upto| Some(*upto) <= self.snapshot) else {
            return;
        };
        self.cut = None;
        self.last = self.last.max(Some(upto.index));
        now.push((Write::Purge(upto), Box::new(|_| {})));
        for (write, done) in std::mem::take(&mut self.waiting) {
            self.submit_log_write(write, done, now);
        }
    }

    fn submit_log_write(
        &mut self,
        write: Write,
        done: WriteCallback,
        now: &mut Vec<(Write, WriteCallback)>,
    ) {
        let (first, last) = match &write {
            Write::Append(entries) => {
                let index = |entry: Option<&(u64, Vec<u8>)>| entry.map(|(index, _)| *index);
                (index(entries.first()), index(entries.last()))
            }
            Write::Alone { index, .. } => (Some(*index), Some(*index)),
            Write::Truncate(from) => (None, from.checked_sub(1)),
            _ => (None, self.last),
        };
        let next = self.last.map_or(0, |last| last + 1);
        let gap = self.cut.is_some() && first.is_some_and(|first| first > next);
        if !gap && self.waiting.is_empty() {
            self.last = last;
            now.push((write, done));
        } else if let Some(error) = &self.refused {
            done(Err(error.clone()));
        } else {
            self.waiting.push((write, done));
        }
    }

    /// Fails all deferred writes, because the snapshot will not arrive or the store is no longer
    /// writable.
    pub(super) fn fail_deferred(&mut self, error: &Error) {
        for (_, done) in std::mem::take(&mut self.waiting) {
            done(Err(error.clone()));
        }
        self.refused = Some(error.clone());
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use openraft::testing::log_id;

    use super::super::type_config::SnapshotMeta;
    use super::*;
    use crate::terms::NodeId;

    fn id(index: u64) -> LogId {
        log_id::<NodeId>(1, NodeId(0), index)
    }

    fn snapshot(index: u64) -> Write {
        let about = SnapshotMeta {
            last_log_id: Some(id(index)),
            ..SnapshotMeta::default()
        };
        Write::Snapshot(about, Arc::default())
    }

    fn append(index: u64) -> Write {
        Write::Append(vec![(index, Vec::new())])
    }

    /// Describes the disk writes that this write releases.
    fn sorted(order: &mut WriteSequencer, write: Write) -> String {
        let mut now = Vec::new();
        order.submit(write, Box::new(|_| {}), &mut now);
        let name = |(write, _): &(Write, WriteCallback)| match write {
            Write::Append(entries) => format!("add {}", entries[0].0),
            Write::Truncate(from) => format!("drop {from}"),
            Write::Purge(upto) => format!("cut {}", upto.index),
            Write::Snapshot(about, _) => {
                format!("snapshot {}", about.last_log_id.map_or(0, |id| id.index))
            }
            _ => "-".into(),
        };
        now.iter().map(name).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn log_is_purged_only_together_with_the_snapshot() {
        let mut order = WriteSequencer::new(Some(id(40)), Some(60));
        assert_eq!(sorted(&mut order, Write::Purge(id(100))), "-");
        assert_eq!(sorted(&mut order, append(101)), "", "it would leave a gap");
        assert_eq!(sorted(&mut order, Write::Truncate(101)), "", "in order");
        assert_eq!(
            sorted(&mut order, snapshot(100)),
            "snapshot 100, cut 100, add 101, drop 101"
        );
        assert_eq!(sorted(&mut order, append(101)), "add 101");
        assert_eq!(sorted(&mut order, Write::Purge(id(90))), "-, cut 90");
    }

    #[test]
    fn older_snapshot_is_ignored() {
        let mut order = WriteSequencer::new(Some(id(40)), Some(60));
        assert_eq!(sorted(&mut order, snapshot(30)), "-");
        assert_eq!(sorted(&mut order, snapshot(50)), "snapshot 50");
    }

    #[test]
    fn deferred_writes_fail_when_the_snapshot_is_rejected() {
        let mut order = WriteSequencer::new(None, Some(5));
        sorted(&mut order, Write::Purge(id(100)));
        let heard = Arc::new(Mutex::new(Vec::new()));
        let listen = || -> WriteCallback {
            let heard = Arc::clone(&heard);
            Box::new(move |result| heard.lock().expect("ok").push(result.is_err()))
        };
        order.submit(append(101), listen(), &mut Vec::new());
        order.fail_deferred(&Error::Stopped("refused".into()));
        order.submit(append(102), listen(), &mut Vec::new());
        assert_eq!(*heard.lock().expect("ok"), [true, true]);
        assert_eq!(
            sorted(&mut order, append(6)),
            "add 6",
            "what fits is written"
        );
    }
}
