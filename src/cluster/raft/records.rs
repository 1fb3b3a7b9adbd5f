//! On-disk records of the store, in protobuf. `stored/json.rs` reads those of earlier releases.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition};
use rustix::fs::{Advice, fadvise};
use rustix::io::Errno;
use serde::de::DeserializeOwned;

use super::codec::{self, Protobuf};
use super::store::{Contents, Identity, Write, corruption_error, disk_error};
use super::stored::json::{decode_any, reencode_as_protobuf};
use super::type_config::{Entry, LogId, SnapshotMeta, membership_needs_peers};
use super::types::Error;
use crate::files::{add_checksum, verify_checksum};

const META_TABLE: TableDefinition<&str, &[u8]> = TableDefinition::new("meta");
pub(super) const LOG_TABLE: TableDefinition<u64, &[u8]> = TableDefinition::new("log");
const SNAPSHOT_TABLE: TableDefinition<u64, &[u8]> = TableDefinition::new("snapshot");

/// Key of an empty record that is added to every store. The key's text is a warning for an
/// operator who has downgraded to the first release, which cannot read the store. That
/// release reports the key of the first unreadable record and wrongly advises deleting the data.
/// This key sorts first, so the error message also shows the correct advice.
const DOWNGRADE_NOTICE_KEY: &str = "UPGRADE THIS PROGRAM: these data are sound, and newer than it. Keep them, whatever follows here";

/// Size of redb's page cache. `log.rs` caches recent log entries separately.
pub(super) const CACHE_BYTES: usize = 2 << 20;
/// Size of the chunks in which a snapshot is stored.
const SNAPSHOT_CHUNK_BYTES: usize = 1 << 20;

/// One durable commit.
pub(super) struct Commit<'a> {
    pub(super) number: u64,
    pub(super) writes: &'a [Write],
    pub(super) committed: Option<&'a LogId>,
    /// Whether the store declares its format. If not, it is new or in JSON, and this commit converts
    /// it.
    pub(super) has_header: bool,
}

impl Commit<'_> {
    /// Writes the commit. For a new store, also writes its identity.
    pub(super) fn write(
        &self,
        db: &Database,
        identity: Option<&Identity>,
    ) -> Result<(), redb::Error> {
        let txn = db.begin_write()?;
        {
            let mut meta = txn.open_table(META_TABLE)?;
            let mut log = txn.open_table(LOG_TABLE)?;
            if !self.has_header {
                meta.insert(DOWNGRADE_NOTICE_KEY, [].as_slice())?;
                let header = ("head", codec::encode_format_header(codec::FORMAT));
                for (name, content) in reencode_as_protobuf(&meta)?.into_iter().chain([header]) {
                    meta.insert(name, add_checksum(name, &content).as_slice())?;
                }
            }
            let mut put = |name: &'static str, content: Vec<u8>| -> Result<(), redb::Error> {
                meta.insert(name, add_checksum(name, &content).as_slice())?;
                Ok(())
            };
            if let Some(identity) = identity {
                put("identity", codec::encode(identity))?;
                txn.open_table(SNAPSHOT_TABLE)?;
            }
            put("commit", self.number.to_string().into_bytes())?;
            if let Some(committed) = self.committed {
                put("committed", codec::encode(committed))?;
            }
            for write in self.writes {
                match write {
                    Write::Vote(vote) => put("vote", codec::encode(vote))?,
                    Write::Append(entries) => {
                        for (index, content) in entries {
                            log.insert(
                                *index,
                                add_checksum(&entry_label(*index), content).as_slice(),
                            )?;
                        }
                    }
                    Write::Truncate(from) => log.retain_in(*from.., |_, _| false)?,
                    Write::Purge(upto) => {
                        log.retain_in(..=upto.index, |_, _| false)?;
                        put("purged", codec::encode(upto))?;
                    }
                    Write::Snapshot(snapshot_meta, data) => {
                        let mut table = txn.open_table(SNAPSHOT_TABLE)?;
                        table.retain(|_, _| false)?;
                        for (number, chunk) in data.chunks(SNAPSHOT_CHUNK_BYTES).enumerate() {
                            let number = number as u64;
                            table.insert(
                                number,
                                add_checksum(&chunk_label(number), chunk).as_slice(),
                            )?;
                        }
                        put(
                            "snapshot",
                            codec::encode(&(snapshot_meta.clone(), data.len())),
                        )?;
                    }
                    Write::Committed => {}
                    Write::Proof(proof) => put("peer-dead", codec::encode(proof))?,
                    Write::SoleVoter {
                        vote,
                        index,
                        entry,
                        proof,
                    } => {
                        put("vote", codec::encode(vote))?;
                        log.insert(*index, add_checksum(&entry_label(*index), entry).as_slice())?;
                        put("peer-dead", codec::encode(proof))?;
                    }
                }
            }
        }
        txn.commit()?;
        Ok(())
    }
}

/// A loaded store: its identity, latest commit number and contents.
pub(super) struct LoadedStore {
    pub(super) db: Database,
    pub(super) identity: Identity,
    pub(super) commit_number: u64,
    pub(super) has_header: bool,
    pub(super) contents: Contents,
}

/// Drops a file from the page cache. After a failed write the cache holds data that is not on disk,
/// and reads would keep returning it.
pub(super) fn drop_page_cache(path: &Path) -> std::io::Result<()> {
    let file = File::open(path)?;
    // Dirty pages would stay in the cache, so flush any first.
    file.sync_all()?;
    fadvise(&file, 0, None, Advice::DontNeed)?;
    Ok(())
}

/// Reads and verifies the whole file.
pub(super) fn load(path: &Path) -> Result<LoadedStore, Error> {
    drop_page_cache(path).map_err(|e| disk_error("read", path, &e))?;
    let db = Database::builder()
        .set_cache_size(CACHE_BYTES)
        .open(path)
        .map_err(|e| classify_read_error(path, &e.into()))?;
    read_database(path, db)
}

/// Reads and verifies an open database. `path` names it in errors.
pub(super) fn read_database(path: &Path, mut db: Database) -> Result<LoadedStore, Error> {
    let has_header = check_header(path, &db)?;
    match db.check_integrity() {
        Ok(true) => {}
        Ok(false) => {
            return Err(corruption_error(
                path,
                "its structure",
                "digests do not match",
            ));
        }
        Err(e) => return Err(classify_read_error(path, &e.into())),
    }
    let fail = |e: redb::Error| classify_read_error(path, &e);
    let txn = db.begin_read().map_err(|e| fail(e.into()))?;
    let table = txn.open_table(META_TABLE).map_err(|e| fail(e.into()))?;
    let mut meta: BTreeMap<String, Vec<u8>> = BTreeMap::new();
    for item in table.iter().map_err(|e| fail(e.into()))? {
        let (name, value) = item.map_err(|e| fail(e.into()))?;
        if name.value() == DOWNGRADE_NOTICE_KEY {
            continue;
        }
        let content = verify_checksum(name.value(), value.value()).map_err(|detail| {
            corruption_error(path, &format!("record `{}`", name.value()), &detail)
        })?;
        meta.insert(name.value().to_owned(), content.to_owned());
    }
    let identity = decode_meta_field(path, &meta, "identity")?
        .ok_or_else(|| corruption_error(path, "record `identity`", "it is missing"))?;
    let commit_number = meta
        .get("commit")
        .and_then(|number| std::str::from_utf8(number).ok()?.parse().ok())
        .ok_or_else(|| corruption_error(path, "record `commit`", "it is missing"))?;
    let mut contents = Contents {
        vote: decode_meta_field(path, &meta, "vote")?,
        committed: decode_meta_field(path, &meta, "committed")?,
        purged: decode_meta_field(path, &meta, "purged")?,
        peer_dead: decode_meta_field(path, &meta, "peer-dead")?,
        ..Contents::default()
    };

    let table = txn.open_table(LOG_TABLE).map_err(|e| fail(e.into()))?;
    contents.last = contents.purged;
    let mut next = contents.purged.map(|id| id.index + 1);
    for item in table.iter().map_err(|e| fail(e.into()))? {
        let (key, value) = item.map_err(|e| fail(e.into()))?;
        let index = key.value();
        if next.is_some_and(|next| next != index) || next.is_none() && index != 0 {
            let expected = next.unwrap_or(0);
            let detail = format!("entry {index} follows instead");
            return Err(corruption_error(
                path,
                &format!("log entry {expected}"),
                &detail,
            ));
        }
        let entry = decode_entry(path, index, value.value())?;
        contents.last = Some(entry.log_id);
        contents.sizes.insert(index, value.value().len());
        contents.latest_membership = membership_needs_peers(&entry).or(contents.latest_membership);
        next = Some(index + 1);
    }

    let table = txn.open_table(SNAPSHOT_TABLE).map_err(|e| fail(e.into()))?;
    let snapshot_meta: Option<(SnapshotMeta, usize)> = decode_meta_field(path, &meta, "snapshot")?;
    if let Some((snapshot_meta, bytes)) = snapshot_meta {
        let mut data = Vec::with_capacity(bytes);
        for item in table.iter().map_err(|e| fail(e.into()))? {
            let (key, value) = item.map_err(|e| fail(e.into()))?;
            let name = chunk_label(key.value());
            let chunk = verify_checksum(&name, value.value())
                .map_err(|detail| corruption_error(path, &name, &detail))?;
            data.extend_from_slice(chunk);
        }
        if data.len() != bytes {
            let detail = format!("only {} of {bytes} bytes are present", data.len());
            return Err(corruption_error(path, "the snapshot", &detail));
        }
        contents.snapshot = Some((snapshot_meta, data));
    }
    let covered = contents.snapshot.as_ref();
    if contents.purged > covered.and_then(|(snapshot_meta, _)| snapshot_meta.last_log_id) {
        // Earlier releases purged the log before storing the snapshot that replaced it.
        let detail =
            "the log was purged up to that entry, but the snapshot replacing it was never written";
        let upto = contents.purged.map_or(0, |id| id.index);
        return Err(corruption_error(
            path,
            &format!("the state at entry {upto}"),
            detail,
        ));
    }
    drop((table, txn));
    Ok(LoadedStore {
        db,
        identity,
        commit_number,
        has_header,
        contents,
    })
}

/// Checks the store's format, and returns whether it has a header. This comes first, since a newer
/// store may contain anything.
fn check_header(path: &Path, db: &Database) -> Result<bool, Error> {
    let fail = |e: redb::Error| classify_read_error(path, &e);
    let txn = db.begin_read().map_err(|e| fail(e.into()))?;
    let table = txn.open_table(META_TABLE).map_err(|e| fail(e.into()))?;
    let Some(head) = table.get("head").map_err(|e| fail(e.into()))? else {
        return Ok(false);
    };
    let content = verify_checksum("head", head.value()).and_then(codec::peek_format_number);
    let format = content.map_err(|detail| corruption_error(path, "record `head`", &detail))?;
    if format > codec::FORMAT {
        let detail = format!("format {format}, this release supports {}", codec::FORMAT);
        return Err(newer_format_error(path, "it", &detail));
    }
    Ok(true)
}

fn decode_meta_field<T: DeserializeOwned + Protobuf>(
    path: &Path,
    meta: &BTreeMap<String, Vec<u8>>,
    name: &str,
) -> Result<Option<T>, Error> {
    meta.get(name)
        .map(|content| decode_any(content))
        .transpose()
        .map_err(|why| newer_format_error(path, &format!("record `{name}`"), &why))
}

/// Decodes a log entry from its record.
pub(super) fn decode_entry(path: &Path, index: u64, sealed: &[u8]) -> Result<Entry, Error> {
    let name = entry_label(index);
    let content =
        verify_checksum(&name, sealed).map_err(|detail| corruption_error(path, &name, &detail))?;
    let entry: Entry = decode_any(content).map_err(|why| newer_format_error(path, &name, &why))?;
    if entry.log_id.index != index {
        let detail = format!("it contains entry {} instead", entry.log_id.index);
        return Err(corruption_error(path, &name, &detail));
    }
    Ok(entry)
}

fn entry_label(index: u64) -> String {
    format!("log entry {index}")
}

fn chunk_label(number: u64) -> String {
    format!("piece {number} of the snapshot")
}

/// Returns the error for a record that has a valid digest but cannot be decoded. The valid digest
/// rules out corruption, so a newer release must have written the record.
fn newer_format_error(path: &Path, record: &str, detail: &str) -> Error {
    Error::Newer {
        path: path.display().to_string(),
        record: record.into(),
        detail: detail.into(),
    }
}

/// Classifies a redb error as corruption or another failure.
fn classify_read_error(path: &Path, e: &redb::Error) -> Error {
    match e {
        redb::Error::DatabaseAlreadyOpen => disk_error("open", path, &"another daemon is using it"),
        redb::Error::Io(io) if is_system_error(io) => disk_error("open", path, io),
        other => match unsupported_redb_version(path) {
            Some(version) if version > REDB_FORMAT_VERSION => newer_format_error(
                path,
                "it",
                &format!("file format {version}, this release supports {REDB_FORMAT_VERSION}"),
            ),
            Some(version) => {
                let why = format!(
                    "it has file format {version}, which this release no longer reads; the data \
                     is intact: start the previous release once to convert it"
                );
                disk_error("open", path, &why)
            }
            None => corruption_error(path, "its structure", &other.to_string()),
        },
    }
}

/// Returns whether an error was caused by the operating system rather than by the file's content.
/// Bad content shows up in two ways: redb reports an I/O error without an errno, or a corrupt
/// offset or length causes `EINVAL`, `EFBIG` or `EOVERFLOW`.
fn is_system_error(error: &std::io::Error) -> bool {
    let errno = Errno::from_io_error(error);
    errno.is_some_and(|errno| ![Errno::INVAL, Errno::FBIG, Errno::OVERFLOW].contains(&errno))
}

/// redb's file format version.
const REDB_FORMAT_VERSION: u8 = 3;

/// Returns the file's redb format version if it is not the supported one. redb checks the version
/// before any digest, so a single flipped bit would make the file look newer. The version is
/// therefore reported only if both copies in the file header agree.
fn unsupported_redb_version(path: &Path) -> Option<u8> {
    const OFFSETS: [u64; 2] = [64, 192];
    let (file, mut magic) = (File::open(path).ok()?, [0; 4]);
    file.read_exact_at(&mut magic, 0)
        .ok()
        .filter(|()| magic == *b"redb")?;
    let [first, second] = OFFSETS.map(|offset| {
        let mut byte = [0];
        file.read_exact_at(&mut byte, offset).ok().map(|()| byte[0])
    });
    first.filter(|version| first == second && *version != REDB_FORMAT_VERSION && *version != 0)
}

/// Writes one raw record, to simulate another release.
#[cfg(test)]
fn put_for_tests(dir: &Path, name: &'static str, content: &[u8]) {
    let db = Database::open(dir.join("raft.redb")).expect("opened");
    let txn = db.begin_write().expect("transaction started");
    let mut meta = txn.open_table(META_TABLE).expect("present");
    let sealed = add_checksum(name, content);
    meta.insert(name, sealed.as_slice()).expect("written");
    drop(meta);
    txn.commit().expect("written");
}

/// Marks the log as purged up to this index, without a snapshot.
#[cfg(test)]
pub(super) fn purge_without_snapshot(dir: &Path, index: u64) {
    let upto = openraft::testing::log_id::<crate::terms::NodeId>(1, crate::terms::NodeId(0), index);
    put_for_tests(dir, "purged", &codec::encode::<LogId>(&upto));
}

/// Rewrites the store's identity as the releases up to `ea75f568` created it.
#[cfg(test)]
pub(super) fn set_json_format(dir: &Path, identity: &Identity) {
    put_for_tests(
        dir,
        "identity",
        &serde_json::to_vec(identity).expect("JSON"),
    );
    let db = Database::open(dir.join("raft.redb")).expect("opened");
    let txn = db.begin_write().expect("transaction started");
    let mut meta = txn.open_table(META_TABLE).expect("present");
    meta.remove("head").expect("written");
    drop(meta);
    txn.commit().expect("written");
}

/// Gives the store an unknown future format.
#[cfg(test)]
pub(super) fn set_future_format(dir: &Path) {
    put_for_tests(dir, "identity", b"something else");
    put_for_tests(dir, "head", &codec::encode_format_header(9));
}

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;

    use rustix::fs::{Mode, OFlags};

    use super::*;
    use crate::fixtures::skip;

    /// A page, aligned as direct I/O requires.
    #[repr(align(4096))]
    struct Page([u8; 4096]);

    /// Returns the number of bytes that this thread has fetched from storage.
    fn storage_bytes_read() -> Option<u64> {
        let counters = std::fs::read_to_string("/proc/thread-self/io").ok()?;
        let mut lines = counters.lines();
        let value = lines.find_map(|line| line.strip_prefix("read_bytes:"))?;
        value.trim().parse().ok()
    }

    /// Reads the first page of a file and returns whether that reached storage. Returns `None` if
    /// the flags or I/O accounting are not supported.
    fn read_reaches_storage(path: &Path, flags: OFlags) -> Option<bool> {
        let file = rustix::fs::open(path, flags | OFlags::CLOEXEC, Mode::empty());
        let file = File::from(file.ok()?);
        let mut page = Page([0; 4096]);
        let before = storage_bytes_read()?;
        file.read_exact_at(&mut page.0, 0).ok()?;
        Some(storage_bytes_read()? > before)
    }

    #[test]
    fn an_operating_system_error_is_not_reported_as_damage() {
        let path = Path::new("/nonexistent/raft.redb");
        for errno in [
            Errno::ROFS,
            Errno::NOSPC,
            Errno::IO,
            Errno::MFILE,
            Errno::ACCESS,
        ] {
            let error = classify_read_error(path, &redb::Error::Io(errno.into()));
            assert!(matches!(error, Error::Disk { .. }), "{error}");
        }
        let error = classify_read_error(path, &redb::Error::Io(ErrorKind::InvalidData.into()));
        assert!(matches!(error, Error::Damaged { .. }), "{error}");
    }

    #[test]
    fn forget_cached_evicts_the_file_from_the_page_cache() {
        // Avoid a memory-backed file system, which has no disk.
        let dir = tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).expect("a temporary directory");
        let path = dir.path().join("file");
        std::fs::write(&path, vec![7; 1 << 16]).expect("written");
        // A direct read always reaches storage, so it shows whether reads are accounted at all.
        if read_reaches_storage(&path, OFlags::RDONLY | OFlags::DIRECT) != Some(true) {
            return skip("this file system does not account reads in /proc/thread-self/io");
        }
        let reaches_storage = || read_reaches_storage(&path, OFlags::RDONLY).expect("readable");
        // The first read may have to fill the cache, and memory pressure may empty it again.
        assert!(
            (0..50).any(|_| !reaches_storage()),
            "the file is never cached"
        );
        // Eviction is best effort: the kernel skips pages that are in use.
        let is_evicted = |_| {
            drop_page_cache(&path).expect("the file can be synced");
            reaches_storage()
        };
        assert!((0..50).any(is_evicted), "the file stays in the page cache");
    }
}
