//! openraft's log storage. Appended entries are readable from memory immediately, and are reported
//! as flushed once the store's thread has written them to disk.
//!
//! A leader's own entries are reported as flushed immediately, so that its disk write runs in
//! parallel with replication; otherwise openraft would wait for the disk first. An entry still
//! cannot commit before it is on the leader's disk: a majority needs at least one follower's
//! acknowledgement, and `network.rs` holds those back until the leader's write is durable.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::{Bound, RangeBounds};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use super::codec;
use super::disk::DiskProgress;
use super::store::{Contents, Store, Write};
use super::two_node::{TwoNodeRecord, next_term};
use super::type_config::{Entry, LogId, StorageError, TypeConfig, Vote, membership_needs_peers};
use super::types::Error;
use crate::seeded::{Bug, seeded};
use crate::terms::NodeId;
use openraft::storage::{LogFlushed, RaftLogStorage};
use openraft::{
    AnyError, ErrorSubject, ErrorVerb, LogState, OptionalSend, RaftLogReader, StorageIOError,
};

/// Limits of the in-memory cache of recent entries; followers rarely need older ones.
const MAX_CACHE_ENTRIES: usize = 512;
const MAX_CACHE_BYTES: usize = 2 << 20;
/// Maximum size of the entries in one message to a follower. At least one entry is always sent.
const MAX_APPEND_BYTES: usize = 4 << 20;
/// Delay before a failed read is repeated.
const READ_RETRY_DELAY: std::time::Duration = std::time::Duration::from_millis(200);

/// This node's Raft log and vote.
#[derive(Clone)]
pub(crate) struct Log {
    store: Store,
    shared: Arc<Mutex<Shared>>,
    /// The highest term that this node knows or may be about to vote in.
    highest_term: Arc<AtomicU64>,
    /// Term and index of the latest membership entry in the log; zeros if unknown.
    membership_position: Arc<Mutex<(u64, u64)>>,
    disk: DiskProgress,
}

#[derive(Default)]
struct Shared {
    vote: Option<Vote>,
    purged: Option<LogId>,
    last: Option<LogId>,
    cache: BTreeMap<u64, (Entry, usize)>,
    cached_bytes: usize,
    /// The size of each entry in the log, cached or not.
    sizes: BTreeMap<u64, usize>,
    /// Index of the latest membership entry, and whether every quorum of that membership includes a
    /// follower. `None` if unknown. In that case the leader waits for its own disk before it
    /// replicates, which is slower but safe.
    latest_membership: Option<(u64, bool)>,
}

impl Log {
    pub(crate) fn new(store: Store, contents: &Contents) -> Self {
        let term = contents.vote.map_or(0, |vote| vote.leader_id.term);
        let shared = Shared {
            vote: contents.vote,
            purged: contents.purged,
            last: contents.last,
            latest_membership: contents.latest_membership,
            sizes: contents.sizes.clone(),
            ..Shared::default()
        };
        // The last entry may have been purged; the snapshot that covers it is on disk then.
        let disk = DiskProgress::new(contents.last.map(|last| last.index));
        Self {
            store,
            shared: Arc::new(Mutex::new(shared)),
            highest_term: Arc::new(AtomicU64::new(term)),
            membership_position: Arc::default(),
            disk,
        }
    }

    /// Returns the highest known term. It is raised before a vote in that term is persisted or
    /// sent.
    pub(crate) fn highest_term(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.highest_term)
    }

    /// Returns the term and index of the latest membership entry, updated before the entry is
    /// durable or acknowledged.
    pub(crate) fn latest_membership_position(&self) -> Arc<Mutex<(u64, u64)>> {
        Arc::clone(&self.membership_position)
    }

    /// Returns the disk progress of the log.
    pub(crate) fn disk_progress(&self) -> &DiskProgress {
        &self.disk
    }

    pub(crate) fn last(&self) -> Option<LogId> {
        self.shared().last
    }

    /// Adds up entry sizes from `last` back to `first`. Returns the index at which the sum exceeds
    /// `limit`, or `None` if the sum stays within the limit.
    pub(crate) fn index_exceeding_size(&self, first: u64, last: u64, limit: usize) -> Option<u64> {
        let shared = self.shared();
        let sizes = shared.sizes.range(..=last).rev();
        let mut bytes = 0;
        sizes
            .take_while(|(index, _)| **index >= first)
            .find_map(|(index, size)| {
                bytes += size;
                (bytes > limit).then_some(*index)
            })
    }

    /// Downgrades a former leader's committed vote to a plain vote for itself in that term, so that
    /// it must win an election after a restart. Otherwise openraft would resume leadership
    /// immediately with stale state, although the node may have been fenced since.
    pub(crate) async fn downgrade_leader_vote(&mut self, me: NodeId) -> Result<(), Error> {
        let vote = self.shared().vote;
        if let Some(mut vote) = vote
            && vote.committed
            && vote.leader_id.voted_for == Some(me)
        {
            vote.committed = false;
            self.shared().vote = Some(vote);
            self.store.write_wait(Write::Vote(vote)).await?;
        }
        Ok(())
    }

    /// Appends an entry that makes this node the sole voter. The entry, a vote and the proof that
    /// the peer is down are written atomically. The caller must stop openraft first. Existing
    /// entries are kept, since they include every acknowledged write. Used only in two-node mode.
    pub(crate) async fn force_sole_voter(
        &self,
        membership: openraft::Membership<NodeId, openraft::EmptyNode>,
        me: NodeId,
        peers_term: u64,
        proof: TwoNodeRecord,
    ) -> Result<LogId, Error> {
        let (vote, last) = {
            let shared = self.shared();
            (shared.vote, shared.last)
        };
        let term = next_term(vote.map_or(0, |vote| vote.leader_id.term), peers_term);
        self.highest_term.fetch_max(term, Ordering::SeqCst);
        let log_id = LogId::new(
            openraft::CommittedLeaderId::new(term, me),
            last.map_or(0, |last| last.index + 1),
        );
        let entry = Entry {
            log_id,
            payload: openraft::EntryPayload::Membership(membership),
        };
        let vote = Vote::new(term, me);
        let content = codec::encode(&entry);
        let write = Write::SoleVoter {
            vote,
            index: log_id.index,
            entry: content.clone(),
            proof,
        };
        self.store.write_wait(write).await?;
        let mut shared = self.shared();
        shared.vote = Some(vote);
        shared.put(entry, content.len());
        drop(shared);
        self.disk.record_log_end(log_id.index);
        Ok(log_id)
    }

    fn shared(&self) -> std::sync::MutexGuard<'_, Shared> {
        self.shared.lock().expect("no panic while held")
    }
}

impl Shared {
    fn put(&mut self, entry: Entry, bytes: usize) {
        self.last = Some(entry.log_id);
        self.latest_membership = membership_needs_peers(&entry).or(self.latest_membership);
        self.cached_bytes += bytes;
        self.sizes.insert(entry.log_id.index, bytes);
        if let Some((_, old)) = self.cache.insert(entry.log_id.index, (entry, bytes)) {
            self.cached_bytes -= old;
        }
    }

    /// Returns whether the entries just added were written by this node as leader and cannot commit
    /// without another node.
    fn needs_peer_ack(&self, me: NodeId, from: u64) -> bool {
        let is_leader = |vote: &Vote| {
            let term = self.last.map(|last| last.leader_id.term);
            vote.committed
                && vote.leader_id.voted_for == Some(me)
                && term == Some(vote.leader_id.term)
        };
        // A batch that includes a membership entry changes the quorum, so it is reported as flushed
        // only once it is on disk.
        let needs_peers = |(at, others): (u64, bool)| others && at < from;
        self.vote.as_ref().is_some_and(is_leader) && self.latest_membership.is_some_and(needs_peers)
    }

    /// Evicts the oldest cached entries that are already on disk.
    fn evict_durable(&mut self, durable: Option<u64>) {
        while self.cache.len() > MAX_CACHE_ENTRIES || self.cached_bytes > MAX_CACHE_BYTES {
            let Some(first) = self.cache.first_entry() else {
                return;
            };
            if durable.is_none_or(|durable| *first.key() > durable) {
                return;
            }
            let (_, bytes) = first.remove();
            self.cached_bytes -= bytes;
        }
    }

    fn drop_from(&mut self, index: u64) {
        self.latest_membership = self.latest_membership.filter(|(at, _)| *at < index);
        self.sizes.retain(|at, _| *at < index);
        for (_, bytes) in self.cache.split_off(&index).into_values() {
            self.cached_bytes -= bytes;
        }
    }

    fn drop_upto(&mut self, index: u64) {
        self.sizes.retain(|at, _| *at > index);
        let rest = self.cache.split_off(&(index + 1));
        for (_, bytes) in std::mem::replace(&mut self.cache, rest).into_values() {
            self.cached_bytes -= bytes;
        }
    }
}

impl RaftLogReader<TypeConfig> for Log {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, StorageError> {
        let start = match range.start_bound() {
            Bound::Included(at) => *at,
            Bound::Excluded(at) => at + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(at) => at.saturating_add(1),
            Bound::Excluded(at) => *at,
            Bound::Unbounded => u64::MAX,
        };
        self.entries_once_readable(start, end, usize::MAX).await
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, StorageError> {
        self.entries_once_readable(start, end, MAX_APPEND_BYTES)
            .await
    }
}

impl Log {
    /// Returns as many of these entries as fit in one message, or none if they cannot be read.
    pub(super) fn limited_entries(&self, start: u64, end: u64) -> Vec<Entry> {
        (self.entries(start, end, MAX_APPEND_BYTES)).unwrap_or_default()
    }

    /// Reads entries. The database is unreadable from a failed write until its retry has succeeded.
    #[expect(clippy::result_large_err, reason = "openraft's own error type")]
    async fn entries_once_readable(
        &self,
        start: u64,
        end: u64,
        max_bytes: usize,
    ) -> Result<Vec<Entry>, StorageError> {
        loop {
            if let Ok(entries) = self.entries(start, end, max_bytes) {
                return Ok(entries);
            }
            tokio::time::sleep(READ_RETRY_DELAY).await;
            if !self.store.health().is_retrying() {
                return self.entries(start, end, max_bytes);
            }
        }
    }

    #[expect(clippy::result_large_err, reason = "openraft's own error type")]
    fn entries(&self, start: u64, end: u64, max_bytes: usize) -> Result<Vec<Entry>, StorageError> {
        let (start, cached, first_cached) = {
            let shared = self.shared();
            let end = end.min(shared.last.map_or(0, |last| last.index + 1));
            let start = start.max(shared.purged.map_or(0, |purged| purged.index + 1));
            if start >= end {
                return Ok(Vec::new());
            }
            // The cache is contiguous: any missing entries precede it.
            let cached: Vec<(Entry, usize)> = shared
                .cache
                .range(start..end)
                .map(|(_, e)| e.clone())
                .collect();
            let first = cached.first().map_or(end, |(entry, _)| entry.log_id.index);
            // The disk may hold purged entries until a snapshot covers them.
            (start, cached, first)
        };
        let mut entries = Vec::new();
        let mut bytes = 0;
        let (older, cached) = if start < first_cached {
            let to = if max_bytes == usize::MAX {
                first_cached
            } else {
                first_cached.min(start + MAX_CACHE_ENTRIES as u64)
            };
            let older = self.store.read_log(start, to);
            let older =
                older.map_err(|e| storage_error(ErrorSubject::Logs, ErrorVerb::Read, &e))?;
            (
                older,
                if to < first_cached {
                    Vec::new()
                } else {
                    cached
                },
            )
        } else {
            (Vec::new(), cached)
        };
        for (entry, size) in older.into_iter().chain(cached) {
            bytes += size;
            if bytes > max_bytes && !entries.is_empty() {
                break;
            }
            entries.push(entry);
        }
        Ok(entries)
    }
}

impl RaftLogStorage<TypeConfig> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, StorageError> {
        let shared = self.shared();
        Ok(LogState {
            last_purged_log_id: shared.purged,
            last_log_id: shared.last,
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        let saved = self.shared().vote.map_or(0, |saved| saved.leader_id.term);
        if vote.leader_id.term < saved {
            let why = format!(
                "invariant violated: vote {vote} is older than the saved vote of term {saved}"
            );
            return Err(storage_error(ErrorSubject::Vote, ErrorVerb::Write, &why));
        }
        // Reject commands from older terms before any other node can learn of the new term.
        self.highest_term
            .fetch_max(vote.leader_id.term, Ordering::SeqCst);
        // That a majority has granted a vote need not survive a restart: its leader says so again.
        let earlier = self.shared().vote.replace(*vote);
        if earlier.is_none_or(|it| it.leader_id != vote.leader_id) {
            let write = match seeded(Bug::ForgetVote) {
                true => Write::Committed,
                false => Write::Vote(*vote),
            };
            self.store.write(write, self.disk.begin_vote());
        }
        // A candidate asks for votes while it saves its own. It must wait here before it leads.
        if vote.committed || vote.leader_id.voted_for != Some(self.store.identity().node) {
            self.disk.wait_for_votes().await;
        }
        match self.disk.failure() {
            Some(why) => Err(storage_error(ErrorSubject::Vote, ErrorVerb::Write, &why)),
            None => Ok(()),
        }
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        Ok(self.shared().vote)
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        self.store.set_committed(committed);
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, StorageError> {
        Ok(self.store.committed())
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: LogFlushed<TypeConfig>,
    ) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        if let Some(why) = self.disk.failure() {
            let why = format!("an earlier write has failed: {why}");
            return Err(storage_error(ErrorSubject::Logs, ErrorVerb::Write, &why));
        }
        let mut records = Vec::new();
        {
            let mut shared = self.shared();
            for entry in entries {
                if let openraft::EntryPayload::Membership(_) = entry.payload {
                    let position = (entry.log_id.leader_id.term, entry.log_id.index);
                    *self
                        .membership_position
                        .lock()
                        .expect("no panic while held") = position;
                }
                let content = codec::encode(&entry);
                let index = entry.log_id.index;
                shared.put(entry, content.len());
                records.push((index, content));
            }
        }
        let (Some(first), Some(last)) = (records.first(), records.last()) else {
            callback.log_io_completed(Ok(()));
            return Ok(());
        };
        let (first, last) = (first.0, last.0);
        let immediate = self
            .shared()
            .needs_peer_ack(self.store.identity().node, first);
        let (immediate, deferred) = match immediate || seeded(Bug::AckBeforeFsync) {
            true => (Some(callback), None),
            false => (None, Some(callback)),
        };
        self.disk.record_write_start();
        let (shared, disk) = (Arc::clone(&self.shared), self.disk.clone());
        self.store.write(
            Write::Append(records),
            Box::new(move |result| {
                {
                    let mut shared = shared.lock().expect("no panic while held");
                    let newest = shared.last.map(|last| last.index);
                    match &result {
                        Ok(()) => disk.record_durable(last, newest),
                        Err(e) if deferred.is_none() => {
                            disk.record_unreported_failure(e.to_string())
                        }
                        Err(_) => {}
                    }
                    shared.evict_durable(disk.durable_index());
                }
                if let Some(callback) = deferred {
                    let result = result.map_err(|e| std::io::Error::other(e.to_string()));
                    callback.log_io_completed(result);
                }
            }),
        );
        if let Some(callback) = immediate {
            callback.log_io_completed(Ok(()));
        }
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), StorageError> {
        if let Some(committed) = self.store.committed().filter(|id| id.index >= log_id.index) {
            let why = format!(
                "invariant violated: truncation at {log_id} drops committed entry {committed}"
            );
            return Err(storage_error(ErrorSubject::Logs, ErrorVerb::Delete, &why));
        }
        let before = if log_id.index == 0 {
            None
        } else {
            self.entries_once_readable(log_id.index - 1, log_id.index, usize::MAX)
                .await?
                .first()
                .map(|entry| entry.log_id)
        };
        {
            let mut shared = self.shared();
            shared.drop_from(log_id.index);
            let mut newest = self
                .membership_position
                .lock()
                .expect("no panic while held");
            if newest.1 >= log_id.index {
                *newest = (0, 0);
            }
            shared.last = before.or(shared.purged);
        }
        let result = self.store.write_wait(Write::Truncate(log_id.index)).await;
        // All writes queued before the truncation have reported their result by now.
        self.disk.record_truncation(log_id.index);
        result.map_err(|e| storage_error(ErrorSubject::Logs, ErrorVerb::Delete, &e))
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        {
            let mut shared = self.shared();
            shared.drop_upto(log_id.index);
            // A snapshot replaced the whole log. The latest membership is now in the snapshot, so
            // treat it as unknown.
            if Some(log_id.index) > shared.last.map(|last| last.index) {
                shared.latest_membership = None;
            }
            shared.purged = shared.purged.max(Some(log_id));
            shared.last = shared.last.max(Some(log_id));
        }
        let result = self.store.write_wait(Write::Purge(log_id)).await;
        result.map_err(|e| storage_error(ErrorSubject::Logs, ErrorVerb::Delete, &e))
    }
}

/// Returns a storage error, which stops Raft on this node.
pub(crate) fn storage_error(
    subject: ErrorSubject<NodeId>,
    verb: ErrorVerb,
    e: &dyn std::fmt::Display,
) -> StorageError {
    StorageIOError::new(subject, verb, AnyError::error(e)).into()
}
