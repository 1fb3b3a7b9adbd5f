//! Passes the right to fence the peer on to the next daemon of the same boot, through a file in the
//! runtime directory. To the peer, a crash and a prompt restart are then no more than a pause.

use std::fs::{File, OpenOptions};
use std::io::{self, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::{Inner, Mono, PeerWatch, Raft, TwoNodeState, Write};
use crate::raft::two_node::FencingRight;

/// How long a record is valid. It outlasts a hung daemon's timeout. A daemon that stays down may be
/// confirmed as off, or cut off by a fabric device, and neither ends the boot.
const LIFETIME_MS: u64 = 60_000;
/// Length of the file, which is overwritten in place.
const RECORD_BYTES: usize = 320;

#[derive(Debug, Serialize, Deserialize)]
struct Record {
    boot: u64,
    written_at: Mono,
    right: FencingRight,
    /// This and the next field decide this node's turns in a fence race.
    heard_at: Mono,
    peer_was_leader: bool,
}

impl Record {
    fn parse(bytes: &[u8], boot: u64, now: Mono) -> Option<Self> {
        let record: Self = serde_json::from_slice(bytes).ok()?;
        let is_recent = (now.minus(LIFETIME_MS)..=now).contains(&record.written_at);
        (boot != 0 && record.boot == boot && is_recent).then_some(record)
    }
}

/// Stays open, so that the record can be withdrawn whatever happens to its directory.
pub(super) struct SuccessionFile {
    file: File,
    boot: u64,
    /// The `admin_epoch` and `epoch` of the CIB with which the next daemon would start.
    configuration: (i64, i64),
}

impl TwoNodeState {
    /// Records the right to fence, or withdraws the record if this node has none.
    pub(super) fn update_succession(&self) {
        let Some(SuccessionFile { file, boot, .. }) = &self.succession else {
            return;
        };
        let written = self.machine.fencing_right().and_then(|right| {
            let record = Record {
                boot: *boot,
                written_at: Mono::now(),
                right,
                heard_at: self.watch.heard_at(),
                peer_was_leader: self.peer_was_leader,
            };
            let line = format!("{:<RECORD_BYTES$}", serde_json::to_string(&record).ok()?);
            file.write_all_at(line.as_bytes(), 0).ok()
        });
        if written.is_none() {
            // This needs neither space nor a descriptor.
            let _ = file.set_len(0);
        }
    }
}

impl Inner {
    fn configuration_version(&self) -> (i64, i64) {
        let version = self.state.borrow().cib.version();
        (version.admin_epoch, version.epoch)
    }

    /// Renews the record. The next daemon must also know the last configuration change, which may
    /// forbid fencing, but the commit index is normally persisted only with the next write.
    pub(super) fn renew_succession(&self, protocol: &mut TwoNodeState) {
        let Some(succession) = &mut protocol.succession else {
            return;
        };
        let current = self.configuration_version();
        if std::mem::replace(&mut succession.configuration, current) != current {
            self.store.write(Write::Committed, Box::new(|_| {}));
        }
        protocol.update_succession();
    }
}

impl Raft {
    /// Two-node mode: inherits the previous daemon's right to fence the peer from this file on a
    /// tmpfs, and keeps the file current. `boot` identifies the machine's boot; 0 means unknown.
    ///
    /// # Errors
    /// If the file cannot be opened. This daemon and the next then wait for the peer.
    #[doc(hidden)]
    pub fn open_succession(&self, path: &Path, boot: u64) -> io::Result<()> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).create(true).truncate(false);
        let (mut file, mut bytes) = (options.open(path)?, Vec::new());
        file.read_to_end(&mut bytes)?;
        let mut protocol = self.inner.two_node.lock_state();
        if let Some(record) = Record::parse(&bytes, boot, Mono::now())
            && protocol.machine.inherit(record.right)
        {
            protocol.watch = PeerWatch::resumed(record.heard_at, Mono::now());
            protocol.peer_was_leader = record.peer_was_leader;
        }
        protocol.succession = Some(SuccessionFile {
            file,
            boot,
            configuration: self.inner.configuration_version(),
        });
        protocol.update_succession();
        Ok(())
    }

    /// After a shutdown, even a failed one, the next daemon waits for the peer.
    pub(in crate::raft) fn end_succession(&self) {
        if let Some(succession) = self.inner.two_node.lock_state().succession.take() {
            let _ = succession.file.set_len(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_is_valid_briefly_and_in_its_own_boot() {
        let text = br#"{"boot":7,"written_at":90000,"heard_at":1,"peer_was_leader":false,
            "right":{"membership_position":{"term":1,"index":2},"peer":3}}   "#;
        let is_valid = |boot, now| Record::parse(text, boot, Mono(now)).is_some();
        assert!(is_valid(7, 90_000) && is_valid(7, 150_000));
        assert!(!is_valid(8, 90_000) && !is_valid(7, 150_001) && !is_valid(7, 89_999));
    }
}
