//! Write ordering: which writes may go to disk now, and which must wait for a snapshot.
//!
//! openraft purges the log as soon as it has passed the leader's snapshot to the state machine, and
//! then appends the entries that follow the snapshot. The disk must always hold a snapshot and the
//! log after it without a gap.
//!
//! ```text
//!   on disk        snapshot 40   log 41 .. 60
//!   requested      purge up to 100, append 101   both wait: a crash now would leave a gap
//!   snapshot 100   is written with both, in one commit
//! ```

use super::store::{Write, WriteCallback};
use super::type_config::LogId;
use super::types::Error;

/// Defers writes that would leave a gap on disk. To detect a gap, it tracks where the snapshot and
/// the log will end once all the writes that it has released are complete.
#[derive(Default)]
pub(super) struct WriteSequencer {
    /// The last entry that the stored snapshot covers.
    snapshot: Option<LogId>,
    /// The last entry of the log.
    last: Option<u64>,
    /// Pending purge: the log is purged up to this entry once a snapshot covers it.
    pending_purge: Option<LogId>,
    /// Writes that must wait for the pending purge.
    waiting: Vec<(Write, WriteCallback)>,
    /// Set if the expected snapshot will not arrive.
    rejection: Option<Error>,
}

impl WriteSequencer {
    pub(super) fn new(snapshot: Option<LogId>, last: Option<u64>) -> Self {
        Self {
            snapshot,
            last,
            ..Self::default()
        }
    }

    /// Appends the writes that may proceed to `ready`, in order. A deferred write's `done` is
    /// called once it has been written.
    pub(super) fn submit(
        &mut self,
        write: Write,
        done: WriteCallback,
        ready: &mut Vec<(Write, WriteCallback)>,
    ) {
        match &write {
            Write::Snapshot(meta, _) => {
                // A locally built snapshot must not replace a newer one that arrived while it was
                // being built.
                if meta.last_log_id < self.snapshot {
                    ready.push((Write::Committed, done));
                    return;
                }
                self.snapshot = meta.last_log_id;
                self.rejection = None;
                ready.push((write, done));
                self.purge_if_covered(ready);
            }
            Write::Purge(upto) => {
                // Acknowledge the purge now, so that openraft continues. The purge is written to
                // disk later, once a snapshot covers the purged entries.
                self.pending_purge = self.pending_purge.max(Some(*upto));
                ready.push((Write::Committed, done));
                self.purge_if_covered(ready);
            }
            Write::Append(_) | Write::Truncate(_) | Write::SoleVoter { .. } => {
                self.submit_log_write(write, done, ready)
            }
            Write::Vote(_) | Write::Committed | Write::Proof(_) => {
                ready.push((write, done));
            }
        }
    }

    fn purge_if_covered(&mut self, ready: &mut Vec<(Write, WriteCallback)>) {
        let Some(upto) = self
            .pending_purge
            .filter(|upto| Some(*upto) <= self.snapshot)
        else {
            return;
        };
        self.pending_purge = None;
        self.last = self.last.max(Some(upto.index));
        ready.push((Write::Purge(upto), Box::new(|_| {})));
        for (write, done) in std::mem::take(&mut self.waiting) {
            self.submit_log_write(write, done, ready);
        }
    }

    fn submit_log_write(
        &mut self,
        write: Write,
        done: WriteCallback,
        ready: &mut Vec<(Write, WriteCallback)>,
    ) {
        let (first, last) = match &write {
            Write::Append(entries) => {
                let index = |entry: Option<&(u64, Vec<u8>)>| entry.map(|(index, _)| *index);
                (index(entries.first()), index(entries.last()))
            }
            Write::SoleVoter { index, .. } => (Some(*index), Some(*index)),
            Write::Truncate(from) => (None, from.checked_sub(1)),
            _ => (None, self.last),
        };
        let next = self.last.map_or(0, |last| last + 1);
        let gap = self.pending_purge.is_some() && first.is_some_and(|first| first > next);
        if !gap && self.waiting.is_empty() {
            self.last = last;
            ready.push((write, done));
        } else if let Some(error) = &self.rejection {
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
        self.rejection = Some(error.clone());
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
        let meta = SnapshotMeta {
            last_log_id: Some(id(index)),
            ..SnapshotMeta::default()
        };
        Write::Snapshot(meta, Arc::default())
    }

    fn append(index: u64) -> Write {
        Write::Append(vec![(index, Vec::new())])
    }

    /// Submits a write and describes the writes that may now go to disk.
    fn released_writes(sequencer: &mut WriteSequencer, write: Write) -> String {
        let mut ready = Vec::new();
        sequencer.submit(write, Box::new(|_| {}), &mut ready);
        let name = |(write, _): &(Write, WriteCallback)| match write {
            Write::Append(entries) => format!("add {}", entries[0].0),
            Write::Truncate(from) => format!("drop {from}"),
            Write::Purge(upto) => format!("cut {}", upto.index),
            Write::Snapshot(meta, _) => {
                format!("snapshot {}", meta.last_log_id.map_or(0, |id| id.index))
            }
            _ => "-".into(),
        };
        ready.iter().map(name).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn log_is_purged_only_together_with_the_snapshot() {
        let mut sequencer = WriteSequencer::new(Some(id(40)), Some(60));
        assert_eq!(released_writes(&mut sequencer, Write::Purge(id(100))), "-");
        assert_eq!(
            released_writes(&mut sequencer, append(101)),
            "",
            "it would leave a gap"
        );
        assert_eq!(
            released_writes(&mut sequencer, Write::Truncate(101)),
            "",
            "in order"
        );
        assert_eq!(
            released_writes(&mut sequencer, snapshot(100)),
            "snapshot 100, cut 100, add 101, drop 101"
        );
        assert_eq!(released_writes(&mut sequencer, append(101)), "add 101");
        assert_eq!(
            released_writes(&mut sequencer, Write::Purge(id(90))),
            "-, cut 90"
        );
    }

    #[test]
    fn older_snapshot_is_ignored() {
        let mut sequencer = WriteSequencer::new(Some(id(40)), Some(60));
        assert_eq!(released_writes(&mut sequencer, snapshot(30)), "-");
        assert_eq!(released_writes(&mut sequencer, snapshot(50)), "snapshot 50");
    }

    #[test]
    fn deferred_writes_fail_when_the_snapshot_is_rejected() {
        let mut sequencer = WriteSequencer::new(None, Some(5));
        released_writes(&mut sequencer, Write::Purge(id(100)));
        let failures = Arc::new(Mutex::new(Vec::new()));
        let callback = || -> WriteCallback {
            let failures = Arc::clone(&failures);
            Box::new(move |result| {
                failures
                    .lock()
                    .expect("lock not poisoned")
                    .push(result.is_err())
            })
        };
        sequencer.submit(append(101), callback(), &mut Vec::new());
        sequencer.fail_deferred(&Error::Stopped("refused".into()));
        sequencer.submit(append(102), callback(), &mut Vec::new());
        assert_eq!(*failures.lock().expect("lock not poisoned"), [true, true]);
        assert_eq!(
            released_writes(&mut sequencer, append(6)),
            "add 6",
            "a contiguous append is still written"
        );
    }
}
