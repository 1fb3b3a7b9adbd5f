//! The file that stores a voter's [`VoterRecord`] across restarts.

use std::io;
use std::path::{Path, PathBuf};

use prost::Message as _;
use uuid::Uuid;

use super::codec::{decode_voter_config_id, encode_voter_config_id};
use super::quorum_lease::{LONGEST_LEASE_MS, LeaseDurations, VoterRecord};
use crate::files::{self, add_checksum, verify_checksum};
use crate::wire::lease;

/// The file that holds a voter's persistent state.
#[derive(Debug, Clone)]
pub struct VoterRecordStore {
    path: PathBuf,
    /// Included in the checksum, so that a voter record left in the same directory by an earlier
    /// member is rejected.
    owner: String,
}

impl VoterRecordStore {
    /// Returns the store in a node's data directory. `incarnation` is the UUID that was generated
    /// when the node joined the cluster.
    pub fn new(data: &Path, incarnation: Uuid) -> Self {
        Self {
            path: data.join("promises"),
            owner: format!("promises of {incarnation}"),
        }
    }

    /// Reads the previous daemon's voter record. If the record is missing or unreadable, the voter
    /// assumes the worst case.
    pub(super) fn read(&self) -> Option<VoterRecord> {
        let worst = VoterRecord {
            longest_ms: LeaseDurations::STANDARD.longest_recorded_ms,
            settled: None,
        };
        let may_be_long = || self.long_marker().try_exists().unwrap_or(true);
        self.read_record()
            .or_else(|| may_be_long().then_some(worst))
    }

    /// The file that exists while the record exceeds the standard maximum, in case that is lost.
    fn long_marker(&self) -> PathBuf {
        self.path.with_extension("long")
    }

    fn read_record(&self) -> Option<VoterRecord> {
        let sealed = match std::fs::read(&self.path) {
            Ok(sealed) => sealed,
            Err(e) if e.kind() == io::ErrorKind::NotFound => return None,
            Err(e) => return self.handle_unreadable(&e.to_string()),
        };
        let content = match verify_checksum(&self.owner, &sealed) {
            Ok(content) => content,
            Err(why) => return self.handle_unreadable(&why),
        };
        match lease::Note::decode(content) {
            Ok(record) => Some(VoterRecord {
                longest_ms: record.longest_ms,
                settled: record
                    .settled
                    .map(|voter_config| decode_voter_config_id(Some(voter_config))),
            }),
            Err(e) => self.handle_unreadable(&e.to_string()),
        }
    }

    fn handle_unreadable(&self, why: &str) -> Option<VoterRecord> {
        let file = self.path.display();
        tracing::warn!(
            path = %file,
            error = %why,
            "failed to read {file} ({why}); the file will be recreated"
        );
        None
    }

    pub(super) fn write(&self, record: VoterRecord) -> io::Result<()> {
        let content = lease::Note {
            longest_ms: record.longest_ms,
            settled: record.settled.map(encode_voter_config_id),
        };
        let sealed = add_checksum(&self.owner, &content.encode_to_vec());
        if record.longest_ms > LONGEST_LEASE_MS {
            files::replace(&self.long_marker(), &[])?;
        }
        files::replace(&self.path, &sealed)?;
        if record.longest_ms <= LONGEST_LEASE_MS {
            // A marker that stays only makes the worst case worse.
            let _ = std::fs::remove_file(self.long_marker());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::presence::VoterConfigId;

    #[test]
    fn lost_record_of_long_promises_is_replaced_by_the_longest() {
        let dir = tempfile::tempdir().unwrap();
        let store = VoterRecordStore::new(dir.path(), Uuid::from_u128(1));
        for (longest_ms, assumed_ms) in [(30_200, Some(601_000)), (5_200, None)] {
            let settled = None;
            store
                .write(VoterRecord {
                    longest_ms,
                    settled,
                })
                .unwrap();
            std::fs::write(&store.path, "torn").unwrap();
            assert_eq!(store.read().map(|it| it.longest_ms), assumed_ms);
        }
    }

    #[test]
    fn note_is_read_only_if_intact_and_owned() {
        let dir = tempfile::tempdir().unwrap();
        let store = VoterRecordStore::new(dir.path(), Uuid::from_u128(1));
        assert_eq!(store.read(), None);
        for settled in [None, Some(VoterConfigId { term: 2, index: 9 })] {
            let record = VoterRecord {
                longest_ms: 1_100,
                settled,
            };
            store.write(record).unwrap();
            assert_eq!(store.read(), Some(record));
        }
        assert_eq!(
            VoterRecordStore::new(dir.path(), Uuid::from_u128(2)).read(),
            None
        );
        let mut torn = std::fs::read(&store.path).unwrap();
        torn.pop();
        std::fs::write(&store.path, torn).unwrap();
        assert_eq!(store.read(), None);
    }
}
