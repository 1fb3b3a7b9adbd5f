//! Persistent Raft state: one redb file with the identity, vote, log and snapshot, and a small tail
//! file with the number of the last commit.
//!
//! After an unclean shutdown, redb rolls back the latest commit if it fails verification. That is
//! correct for a torn commit that was never acknowledged. For an acknowledged commit that was
//! corrupted later, it would silently lose a vote or an entry. The tail file distinguishes the two
//! cases: it is written, without a sync, after each commit is durable. If the tail file records a
//! later commit than the database contains, the database has lost data.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, mpsc};
use std::time::Duration;

use redb::backends::FileBackend;
use redb::{Database, ReadableDatabase, ReadableTable};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::records::{self, Commit, LoadedStore};
use super::store_health::{SpaceReserve, StoreHealth};
use super::two_node::TwoNodeRecord;
use super::type_config::{Entry, LogId, SnapshotMeta, Vote};
use super::types::Error;
use super::write_order::WriteSequencer;
use crate::clock;
use crate::counts;
use crate::files::{CHECKSUM_LEN, add_checksum, verify_checksum};
pub use systole_protocol::raft::Identity;

/// Names of the two files.
pub(super) const DATABASE_FILE: &str = "raft.redb";
pub(super) const TAIL_FILE: &str = "raft.tail";
/// Maximum number of queued writes per group commit.
const MAX_GROUP_COMMIT_WRITES: usize = 64;
/// The first and the longest delay before a failed commit is repeated.
const RETRY_DELAYS: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(5));

/// The open database. `None` once closed, and while it is being reopened after a disk error.
type DatabaseSlot = Arc<Mutex<Option<Arc<Database>>>>;

/// The contents of the store when it was opened.
#[derive(Debug, Default)]
pub(crate) struct Contents {
    pub(crate) vote: Option<Vote>,
    pub(crate) committed: Option<LogId>,
    pub(crate) purged: Option<LogId>,
    pub(crate) last: Option<LogId>,
    /// The size of each entry in bytes, by index.
    pub(crate) sizes: BTreeMap<u64, usize>,
    /// The latest membership entry in the log, as returned by `membership_needs_peers`.
    pub(crate) latest_membership: Option<(u64, bool)>,
    pub(crate) snapshot: Option<(SnapshotMeta, Vec<u8>)>,
    /// The latest stored proof that the peer was down. It is written before this node becomes the
    /// sole voter.
    pub(crate) peer_dead: Option<TwoNodeRecord>,
}

/// One write to the store. Queued writes share a commit.
pub(crate) enum Write {
    Vote(Vote),
    Append(Vec<(u64, Vec<u8>)>),
    /// Deletes the entries from this index on.
    Truncate(u64),
    /// Deletes the entries up to and including this one.
    Purge(LogId),
    Snapshot(SnapshotMeta, Arc<Vec<u8>>),
    /// Writes only what every database commit includes: the Raft commit index.
    Committed,
    /// Persists the proof of the peer's death before acting on it (`two_node`).
    Proof(TwoNodeRecord),
    /// Makes this node the sole voter, writing the vote, entry and proof atomically.
    SoleVoter {
        vote: Vote,
        index: u64,
        entry: Vec<u8>,
        proof: TwoNodeRecord,
    },
}

pub(super) type WriteCallback = Box<dyn FnOnce(Result<(), Error>) + Send>;

/// The open store. Clones share it.
#[derive(Clone)]
pub struct Store {
    inner: Arc<Inner>,
}

struct Inner {
    path: PathBuf,
    identity: Identity,
    db: DatabaseSlot,
    health: Arc<StoreHealth>,
    jobs: Mutex<Option<mpsc::Sender<(Write, WriteCallback)>>>,
    writer: Mutex<Option<std::thread::JoinHandle<()>>>,
    /// The Raft commit index, persisted with the next database commit. If a crash loses the latest
    /// value, the only effect is a slower startup.
    committed: Arc<Mutex<Option<LogId>>>,
    /// The reason why a snapshot was rejected. Deferred writes that wait for that snapshot fail
    /// with this error (`write_order.rs`).
    snapshot_rejection: Arc<Mutex<Option<Error>>>,
    #[cfg(test)]
    faults: Arc<tests::DiskFaults>,
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Store")
            .field("path", &self.inner.path)
            .finish_non_exhaustive()
    }
}

#[derive(Serialize, Deserialize)]
struct Tail {
    incarnation: Uuid,
    commit: u64,
}

impl Store {
    /// Creates the files of a node that has just bootstrapped or joined a cluster.
    ///
    /// # Errors
    /// Fails if the files already exist or cannot be written.
    pub fn create(dir: &Path, identity: Identity) -> Result<(), Error> {
        let path = dir.join(DATABASE_FILE);
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&path)
            .map_err(|e| disk_error("create", &path, &e))?;
        let db = Database::builder()
            .set_cache_size(records::CACHE_BYTES)
            .create_with_backend(FileBackend::new(file))
            .map_err(|e| disk_error("create", &path, &e))?;
        write_identity(&db, &identity).map_err(|e| disk_error("write to", &path, &e))?;
        drop(db);
        let tail = open_tail(dir)?;
        write_tail(&tail, identity.incarnation, 1)
            .and_then(|()| tail.sync_all())
            .and_then(|()| File::open(dir)?.sync_all())
            .map_err(|e| disk_error("write to", &dir.join(TAIL_FILE), &e))
    }

    /// Opens the files and verifies every record.
    ///
    /// # Errors
    /// Names the corrupt file and record, or the owner of the data if it is not `expected`.
    pub fn open(dir: &Path, expected: Option<&Identity>) -> Result<Self, Error> {
        Self::open_with_contents(dir, expected).map(|(store, _)| store)
    }

    pub(crate) fn open_with_contents(
        dir: &Path,
        expected: Option<&Identity>,
    ) -> Result<(Self, Contents), Error> {
        let path = dir.join(DATABASE_FILE);
        if !path.exists() {
            return Err(missing_store_error(&path, expected));
        }
        let loaded = load_database(&path)?;
        if let Some(expected) = expected
            && *expected != loaded.identity
        {
            return Err(identity_mismatch_error(&path, &loaded.identity, expected));
        }
        let tail = Box::new(open_tail(dir)?);
        let (store, contents, writer) = Self::assemble(path.clone(), loaded, tail)?;
        store.health().record_opened(&path);
        let thread = std::thread::Builder::new()
            .name("raft-store".into())
            .spawn(move || writer.run())
            .map_err(|e| disk_error("start the writer thread for", &path, &e))?;
        *store.inner.writer.lock().expect("no panic while held") = Some(thread);
        Ok((store, contents))
    }

    /// Checks a loaded database against its tail file. Returns the store, and the writer that the
    /// caller must run.
    pub(super) fn assemble(
        path: PathBuf,
        loaded: LoadedStore,
        tail: Box<dyn FileExt + Send>,
    ) -> Result<(Self, Contents, Writer), Error> {
        let LoadedStore {
            db,
            identity,
            commit_number,
            has_header,
            contents,
        } = loaded;
        if let Some(recorded) = read_tail(&*tail)
            && recorded.incarnation == identity.incarnation
            && recorded.commit > commit_number
        {
            let lost = format!(
                "{TAIL_FILE} shows that commit {} was written",
                recorded.commit
            );
            return Err(corruption_error(
                &path,
                &format!("the data after commit {commit_number}"),
                &lost,
            ));
        }

        let db = Arc::new(Mutex::new(Some(Arc::new(db))));
        let health = Arc::<StoreHealth>::default();
        let committed = Arc::new(Mutex::new(contents.committed));
        let snapshot_rejection = Arc::new(Mutex::new(None));
        let covered = contents.snapshot.as_ref();
        let covered = covered.and_then(|(meta, _)| meta.last_log_id);
        let (jobs, queue) = mpsc::channel();
        #[cfg(test)]
        let faults = Arc::<tests::DiskFaults>::default();
        let writer = Writer {
            queue,
            broken: None,
            db: Arc::clone(&db),
            health: Arc::clone(&health),
            reserve: None,
            path: path.clone(),
            incarnation: identity.incarnation,
            commit_number,
            tail,
            committed: Arc::clone(&committed),
            has_header,
            sequencer: WriteSequencer::new(covered, contents.last.map(|id| id.index)),
            snapshot_rejection: Arc::clone(&snapshot_rejection),
            #[cfg(test)]
            faults: Arc::clone(&faults),
        };
        let inner = Inner {
            path,
            identity,
            db,
            health,
            jobs: Mutex::new(Some(jobs)),
            writer: Mutex::new(None),
            committed,
            snapshot_rejection,
            #[cfg(test)]
            faults,
        };
        let inner = Arc::new(inner);
        Ok((Self { inner }, contents, writer))
    }

    /// Returns the identity of this store.
    pub fn identity(&self) -> Identity {
        self.inner.identity
    }

    /// Returns whether writes complete.
    pub(super) fn health(&self) -> &StoreHealth {
        &self.inner.health
    }

    /// Checks that the next process would find these files intact and could write to them. Writes prove
    /// neither: they still succeed after the files were damaged, deleted, replaced or hidden by a mount.
    pub(super) fn check_reopen(&self) -> Result<(), Error> {
        let path = &self.inner.path;
        let file = OpenOptions::new().read(true).write(true).open(path);
        let found = file.and_then(|it| it.metadata());
        let found = found.map_err(|e| disk_error("open", path, &e))?;
        if self.health().writes_to_another_file(&found) {
            let detail = "it was replaced, or hidden by a mount, after this daemon opened it";
            return Err(disk_error("reopen", path, &detail));
        }
        open_tail(path.parent().unwrap_or(path))?;
        let db = self.inner.db.lock().expect("no panic while held").clone();
        db.map_or(Ok(()), |db| super::store_check::verify(&db, path))
            .map_err(|why| corruption_error(path, "its structure", &why))
    }

    /// Queues a write. `done` is called once it is durable, in submission order.
    pub(crate) fn write(&self, write: Write, done: WriteCallback) {
        let jobs = self.inner.jobs.lock().expect("no panic while held");
        let Some(sender) = jobs.as_ref() else { return };
        let health = Arc::clone(&self.inner.health);
        health.record_queued();
        let done: WriteCallback = Box::new(move |result| {
            health.record_completed();
            done(result);
        });
        if let Err(mpsc::SendError((_, done))) = sender.send((write, done)) {
            done(Err(Error::Stopped("its store is closed".into())));
        }
    }

    /// Writes and waits until the write is durable.
    pub(crate) async fn write_wait(&self, write: Write) -> Result<(), Error> {
        let (tx, rx) = tokio::sync::oneshot::channel();
        self.write(
            write,
            Box::new(move |result| {
                // The caller may no longer be waiting.
                let _ = tx.send(result);
            }),
        );
        rx.await
            .unwrap_or_else(|_| Err(Error::Stopped("its store is closed".into())))
    }

    /// Reports that a snapshot was rejected after openraft purged the log for it. The writes that
    /// wait for that snapshot then fail.
    pub(crate) fn reject_snapshot(&self, why: &str) {
        let mut snapshot_rejection = self
            .inner
            .snapshot_rejection
            .lock()
            .expect("no panic while held");
        *snapshot_rejection = Some(Error::Stopped(why.to_owned()));
        drop(snapshot_rejection);
        self.write(Write::Committed, Box::new(|_| {}));
    }

    /// Records the Raft commit index, to be persisted with the next database commit.
    pub(crate) fn set_committed(&self, committed: Option<LogId>) {
        *self.inner.committed.lock().expect("no panic while held") = committed;
    }

    pub(crate) fn committed(&self) -> Option<LogId> {
        *self.inner.committed.lock().expect("no panic while held")
    }

    /// Reads log entries from the file and verifies them again.
    pub(crate) fn read_log(&self, from: u64, to: u64) -> Result<Vec<(Entry, usize)>, Error> {
        let path = &self.inner.path;
        let fail = |e: redb::Error| disk_error("read", path, &e);
        let db = self.inner.db.lock().expect("no panic while held").clone();
        let db = db.ok_or_else(|| Error::Stopped("its store is closed".into()))?;
        let txn = db.begin_read().map_err(|e| fail(e.into()))?;
        let table = txn
            .open_table(records::LOG_TABLE)
            .map_err(|e| fail(e.into()))?;
        let mut entries = Vec::new();
        for item in table.range(from..to).map_err(|e| fail(e.into()))? {
            let (key, value) = item.map_err(|e| fail(e.into()))?;
            let bytes = value.value();
            entries.push((
                records::decode_entry(path, key.value(), bytes)?,
                bytes.len(),
            ));
        }
        Ok(entries)
    }

    /// Waits for the writer thread and closes the file.
    pub fn close(&self) {
        self.inner.health.stop_retries();
        drop(self.inner.jobs.lock().expect("no panic while held").take());
        let thread = self
            .inner
            .writer
            .lock()
            .expect("no panic while held")
            .take();
        if let Some(thread) = thread
            && thread.join().is_err()
        {
            tracing::error!(
                path = %self.inner.path.display(),
                "the writer thread of {} panicked", self.inner.path.display()
            );
        }
        drop(self.inner.db.lock().expect("no panic while held").take());
    }
}

fn load_database(path: &Path) -> Result<LoadedStore, Error> {
    // A corrupt file can trip redb's assertions, so a panic here means corruption.
    let opened = std::panic::catch_unwind(AssertUnwindSafe(|| records::load(path)));
    opened.map_err(|_| corruption_error(path, "its structure", "it cannot be read"))?
}

/// Makes the first commit to a new database.
pub(super) fn write_identity(db: &Database, identity: &Identity) -> Result<(), redb::Error> {
    let first = Commit {
        number: 1,
        writes: &[],
        committed: None,
        has_header: false,
    };
    first.write(db, Some(identity))
}

/// A commit whose writers have not been notified yet.
pub(super) struct FinishedCommit {
    waiting: Vec<WriteCallback>,
    result: Result<(), Error>,
}

impl FinishedCommit {
    pub(super) fn notify(self) {
        for done in self.waiting {
            done(self.result.clone());
        }
    }
}

/// Performs the blocking disk writes, on a thread of its own.
pub(super) struct Writer {
    pub(super) queue: mpsc::Receiver<(Write, WriteCallback)>,
    /// The error of the first commit that was given up.
    broken: Option<Error>,
    db: DatabaseSlot,
    health: Arc<StoreHealth>,
    reserve: Option<SpaceReserve>,
    path: PathBuf,
    incarnation: Uuid,
    commit_number: u64,
    tail: Box<dyn FileExt + Send>,
    committed: Arc<Mutex<Option<LogId>>>,
    /// False until the first commit has converted a store of an earlier release.
    has_header: bool,
    sequencer: WriteSequencer,
    snapshot_rejection: Arc<Mutex<Option<Error>>>,
    #[cfg(test)]
    faults: Arc<tests::DiskFaults>,
}

impl Writer {
    fn run(mut self) {
        self.reserve = SpaceReserve::new(&self.path);
        while let Ok((first, done)) = self.queue.recv() {
            if let Some(commit) = self.commit_group(first, done) {
                commit.notify();
            }
            if let Some(reserve) = &mut self.reserve {
                reserve.renew();
            }
        }
        let closed = Error::Stopped("its store is closed".into());
        self.sequencer.fail_deferred(&closed);
    }

    /// Commits this write together with those queued behind it. Returns `None` if all of them must
    /// wait for a snapshot.
    pub(super) fn commit_group(
        &mut self,
        first: Write,
        done: WriteCallback,
    ) -> Option<FinishedCommit> {
        let mut ready = Vec::new();
        self.sequencer.submit(first, done, &mut ready);
        while ready.len() < MAX_GROUP_COMMIT_WRITES
            && let Ok((write, done)) = self.queue.try_recv()
        {
            self.sequencer.submit(write, done, &mut ready);
        }
        if let Some(error) = self
            .snapshot_rejection
            .lock()
            .expect("no panic while held")
            .take()
        {
            self.sequencer.fail_deferred(&error);
        }
        if ready.is_empty() {
            return None;
        }
        let (writes, waiting): (Vec<_>, Vec<_>) = ready.into_iter().unzip();
        let result = match &self.broken {
            Some(error) => Err(error.clone()),
            None => self.commit_with_retries(&writes),
        };
        if let Err(error) = &result
            && self.broken.is_none()
        {
            tracing::error!(
                path = %self.path.display(),
                %error,
                "{error}: this node can no longer participate in the cluster"
            );
            self.sequencer.fail_deferred(error);
            self.broken = Some(error.clone());
        }
        Some(FinishedCommit { waiting, result })
    }

    /// Repeats a commit for as long as the disk rejects it. Writes are idempotent, so it does not
    /// matter whether a failed attempt has reached the disk.
    fn commit_with_retries(&mut self, writes: &[Write]) -> Result<(), Error> {
        let (mut result, mut delay) = (self.commit(writes), RETRY_DELAYS.0);
        while let Err(error @ Error::Disk { .. }) = &result {
            if self.health.set_failure(Some(error.to_string())).is_none() {
                tracing::error!(
                    path = %self.path.display(),
                    %error,
                    "{error}. This node's resources keep running, but it cannot vote or lead \
                     until the disk works again; retrying"
                );
            }
            if !self.health.pause(delay) {
                return result;
            }
            delay = RETRY_DELAYS.1.min(delay * 2);
            result = self.reopen().and_then(|()| self.commit(writes));
        }
        if self.health.set_failure(None).is_some() && result.is_ok() {
            let path = self.path.display();
            tracing::warn!(%path, "{path} can be written again");
        }
        result
    }

    /// Opens and verifies the files again. After a failed write their contents are unknown, and
    /// the file system may have been mounted again.
    fn reopen(&mut self) -> Result<(), Error> {
        let closed = self.db.lock().expect("no panic while held").take();
        drop((closed, self.reserve.take()));
        let loaded = load_database(&self.path)?;
        if loaded.identity.incarnation != self.incarnation
            || loaded.commit_number < self.commit_number
        {
            let record = format!("commit {}", self.commit_number);
            let detail = "it is missing after a disk error";
            return Err(corruption_error(&self.path, &record, detail));
        }
        self.tail = Box::new(open_tail(self.path.parent().unwrap_or(&self.path))?);
        (self.commit_number, self.has_header) = (loaded.commit_number, loaded.has_header);
        self.reserve = SpaceReserve::new(&self.path);
        self.health.record_opened(&self.path);
        *self.db.lock().expect("no panic while held") = Some(Arc::new(loaded.db));
        Ok(())
    }

    fn commit(&mut self, writes: &[Write]) -> Result<(), Error> {
        let db = self.db.lock().expect("no panic while held").clone();
        let db = db.ok_or_else(|| Error::Stopped("its store is closed".into()))?;
        #[cfg(test)]
        self.faults
            .wait_or_fail()
            .map_err(|e| disk_error("write to", &self.path, &e))?;
        let committed = *self.committed.lock().expect("no panic while held");
        let commit = Commit {
            number: self.commit_number + 1,
            writes,
            committed: committed.as_ref(),
            has_header: self.has_header,
        };
        let write = || commit.write(&db, None);
        let began_us = clock::boot_us();
        match std::panic::catch_unwind(AssertUnwindSafe(write)) {
            Ok(result) => result.map_err(|e| disk_error("write to", &self.path, &e))?,
            Err(_) => {
                return Err(corruption_error(
                    &self.path,
                    "its structure",
                    "it cannot be written",
                ));
            }
        }
        let took_us = clock::boot_us().saturating_sub(began_us);
        counts::DISK_SYNC.observe_duration(Duration::from_micros(took_us));
        (self.commit_number, self.has_header) = (self.commit_number + 1, true);
        // Only log a failure: the tail file is not needed until the next start, and a full disk
        // must not stop a node whose log write succeeded.
        if let Err(e) = write_tail(&*self.tail, self.incarnation, self.commit_number) {
            tracing::warn!(path = TAIL_FILE, error = %e, "failed to write {TAIL_FILE}: {e}");
        }
        Ok(())
    }
}

fn open_tail(dir: &Path) -> Result<File, Error> {
    let path = dir.join(TAIL_FILE);
    OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .open(&path)
        .map_err(|e| disk_error("open", &path, &e))
}

/// Size of the tail file: one sector, padded with spaces, so that it is written atomically.
const TAIL_BYTES: usize = 512;

fn write_tail(file: &dyn FileExt, incarnation: Uuid, commit: u64) -> std::io::Result<()> {
    let tail = Tail {
        incarnation,
        commit,
    };
    let mut content = serde_json::to_vec(&tail).expect("our types have only string map keys");
    content.resize(TAIL_BYTES - CHECKSUM_LEN, b' ');
    file.write_all_at(&add_checksum("tail", &content), 0)
}

/// Reads the tail file. Returns `None` if the file is corrupt. That is not an error, since the file
/// serves only as an extra check on the database.
fn read_tail(file: &dyn FileExt) -> Option<Tail> {
    let mut bytes = [0; TAIL_BYTES];
    file.read_exact_at(&mut bytes, 0).ok()?;
    serde_json::from_slice(verify_checksum("tail", &bytes).ok()?).ok()
}

fn missing_store_error(path: &Path, expected: Option<&Identity>) -> Error {
    match expected {
        None => Error::NotJoined,
        Some(expected) => Error::Foreign {
            path: path.display().to_string(),
            found: "no node (the file is missing)".into(),
            wanted: expected.to_string(),
            cure: RECOVERY_HINT.into(),
        },
    }
}

const RECOVERY_HINT: &str =
    "remove this node from the cluster, move its data directory aside and join again";

fn identity_mismatch_error(path: &Path, found: &Identity, expected: &Identity) -> Error {
    let incarnation = |identity: &Identity| {
        if found.cluster == expected.cluster && found.node == expected.node {
            format!("{identity}, incarnation {}", identity.incarnation)
        } else {
            identity.to_string()
        }
    };
    Error::Foreign {
        path: path.display().to_string(),
        found: incarnation(found),
        wanted: incarnation(expected),
        cure: format!("give this node its own directory, or {RECOVERY_HINT}"),
    }
}

pub(super) fn corruption_error(path: &Path, record: &str, detail: &str) -> Error {
    Error::Damaged {
        path: path.display().to_string(),
        record: record.into(),
        detail: detail.into(),
    }
}

pub(super) fn disk_error(action: &'static str, path: &Path, e: &dyn std::fmt::Display) -> Error {
    Error::Disk {
        action,
        path: path.display().to_string(),
        detail: e.to_string(),
    }
}

#[cfg(test)]
pub(super) mod tests {
    //! Fault injection: a disk that stalls or fails.

    use std::io;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::time::Duration;

    use super::Store;

    #[derive(Default)]
    pub(in super::super) struct DiskFaults {
        pub(in super::super) hangs: AtomicBool,
        pub(in super::super) fails: AtomicBool,
    }

    impl DiskFaults {
        pub(super) fn wait_or_fail(&self) -> io::Result<()> {
            while self.hangs.load(Ordering::SeqCst) {
                std::thread::sleep(Duration::from_millis(1));
            }
            match self.fails.load(Ordering::SeqCst) {
                true => Err(io::Error::other("injected failure")),
                false => Ok(()),
            }
        }
    }

    impl Store {
        pub(in super::super) fn faults(&self) -> &DiskFaults {
            &self.inner.faults
        }
    }
}
