//! Persists the guard's state in the runtime directory, so that the next guard meets the same
//! deadlines.
//!
//! The file `journal` holds the boot ID, then the daemon's messages as JSON lines. It is compacted
//! when it grows too long.
//!
//! The file `lease` holds one line, which is overwritten in place. The line starts with the expiry
//! time of the short lease, followed by the run lease. The short lease covers independent IP
//! addresses; its expiry time is 0 if there are none. The native address agent also reads this
//! expiry time.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use super::watch::GuardState;
use super::{GuardMessage, Lease};
use crate::clock::Mono;
use crate::runtime;
use crate::terms::RscId;

/// The journal is compacted when it has `2 * n + REWRITE_SLACK_LINES` lines, where `n` is its line
/// count after the last compaction.
const REWRITE_SLACK_LINES: usize = 256;
/// Length of the line in `lease`.
const LEASE_BYTES: usize = 160;

/// The open journal and lease files.
#[derive(Debug)]
pub(crate) struct Journal {
    dir: PathBuf,
    /// `None` after a write error, until the next rewrite.
    journal: Option<File>,
    lease: File,
    /// What `lease` holds. The daemon's main loop repeats most renewals.
    written_lease: Option<(u64, Lease)>,
    /// How many resources `journal` names as cut off.
    cut_off: usize,
    /// Number of appends until the next compaction.
    lines_left: usize,
}

fn create(path: &Path) -> io::Result<File> {
    // Restrict access to the file, because resource parameters may be passwords.
    let mut options = OpenOptions::new();
    options
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .open(path)
}

fn encode_line(message: &GuardMessage) -> Vec<u8> {
    let mut line = serde_json::to_vec(message).unwrap_or_default();
    line.push(b'\n');
    line
}

fn write_lease_line(file: &File, due: u64, lease: Lease) -> io::Result<()> {
    let line = format!("{due} {}", serde_json::to_string(&lease)?);
    file.write_all_at(format!("{line:<LEASE_BYTES$}\n").as_bytes(), 0)
}

impl Journal {
    /// Returns the path of the file that holds the expiry time of the short lease.
    pub(crate) fn lease_file(dir: &Path) -> PathBuf {
        dir.join("lease")
    }

    /// Whether a journal exists, which means that a guard is running or was killed. A guard that
    /// exits cleanly removes its journal.
    pub(crate) fn exists(dir: &Path) -> bool {
        Self::read(dir).is_some()
    }

    /// Returns the resources that may be running, or `None` if there is no journal.
    pub(crate) fn resources(dir: &Path) -> Option<BTreeSet<RscId>> {
        Some(Self::replay(dir)?.resources())
    }

    /// Like [`Self::resources`], but with their agents and parameters.
    pub(crate) fn stop_calls(dir: &Path) -> Option<Vec<super::StopCall>> {
        Some(Self::replay(dir)?.stop_calls())
    }

    fn replay(dir: &Path) -> Option<GuardState> {
        let mut state = GuardState::default();
        for message in Self::read(dir)?.lines().flat_map(serde_json::from_str) {
            state.handle_message(Mono(0), message);
        }
        Some(state)
    }

    /// Returns the lease that a guard last recorded in this boot.
    pub(crate) fn last_lease(dir: &Path) -> Option<Lease> {
        Self::read(dir)?;
        let text = fs::read_to_string(Self::lease_file(dir)).ok()?;
        serde_json::from_str(text.split_once(' ')?.1).ok()
    }

    /// Records a run lease that a hung guard has missed, so that its successor does not take it
    /// for expired. The short lease stays as it is, because the gate may have closed. `keep` would
    /// lift that gate, so only a running guard may turn it on. What the end of the recorded lease has
    /// cut off stays cut off.
    pub(super) fn extend_run_lease(dir: &Path, current: Lease) -> Option<()> {
        let path = Self::lease_file(dir);
        let text = fs::read_to_string(&path).ok()?;
        let (due, recorded) = text.split_once(' ')?;
        let recorded: Lease = serde_json::from_str(recorded).ok()?;
        let state = Self::replay(dir).filter(|_| !recorded.keep && recorded.until <= Mono::now().0);
        if let Some(state) = state {
            let lapse = GuardMessage::CutOff(recorded.heard, state.relying_on_gate());
            let journal = OpenOptions::new().append(true).open(dir.join("journal"));
            journal.ok()?.write_all(&encode_line(&lapse)).ok()?;
        }
        let lease = Lease {
            until: recorded.until.max(current.until),
            stop_by: recorded.stop_by.max(current.stop_by),
            keep: recorded.keep && current.keep,
            heard: recorded.heard,
        };
        write_lease_line(&create(&path).ok()?, due.parse().ok()?, lease).ok()
    }

    fn read(dir: &Path) -> Option<String> {
        let text = fs::read_to_string(dir.join("journal")).ok()?;
        let (boot, messages) = text.split_once('\n')?;
        (boot == runtime::boot_id().to_string()).then(|| messages.to_owned())
    }

    /// Restores into `state` what the previous guard left. Only the holder of the guard's lock may
    /// call this.
    pub(super) fn open(dir: &Path, state: &mut GuardState, now: Mono) -> io::Result<Self> {
        if let Some(messages) = Self::read(dir) {
            let lease = Self::last_lease(dir);
            // The last line may be incomplete.
            let messages = messages
                .lines()
                .filter_map(|line| serde_json::from_str(line).ok());
            for message in messages.chain(lease.map(GuardMessage::Lease)) {
                // Replay with timestamp 0, so that old messages do not suggest that a daemon is
                // alive.
                state.handle_message(Mono(0), message);
            }
            if state.stop_calls().is_empty() {
                state.handle_message(now, GuardMessage::Health);
            }
        }
        let mut journal = Self {
            dir: dir.to_owned(),
            journal: None,
            lease: create(&Self::lease_file(dir))?,
            written_lease: None,
            cut_off: 0,
            lines_left: 0,
        };
        journal.write_lease(state)?;
        journal.rewrite(state)?;
        Ok(journal)
    }

    /// Records a message that `state` has just processed.
    pub(super) fn record(&mut self, message: &GuardMessage, state: &GuardState) {
        let written = match message {
            // The next guard must not find a later lease without them.
            _ if self.cut_off != state.cut_off_count() => {
                (self.rewrite(state)).and_then(|()| self.write_lease(state))
            }
            GuardMessage::Lease(_) | GuardMessage::Renewed(..) => self.write_lease(state),
            GuardMessage::MayRun(_)
            | GuardMessage::Gone(_)
            | GuardMessage::Promoted(..)
            | GuardMessage::Footprint(..)
            | GuardMessage::CutOff(..)
            | GuardMessage::Step(..) => self.append(message, state),
            GuardMessage::Hello(_)
            | GuardMessage::Unrefused(..)
            | GuardMessage::Health
            | GuardMessage::Gate
            | GuardMessage::GateChanging
            | GuardMessage::Successor
            | GuardMessage::Reset
            | GuardMessage::Bye => Ok(()),
        };
        if let Err(e) = written
            && self.journal.take().is_some()
        {
            tracing::warn!(
                path = %self.dir.display(),
                error = %e,
                "failed to write the guard's journal in {}: {e}",
                self.dir.display()
            );
        }
    }

    /// Deletes the journal, once nothing is left for a successor to do.
    pub(super) fn remove(&mut self) {
        self.journal = None;
        let _ = fs::remove_file(self.dir.join("journal"));
    }

    fn append(&mut self, message: &GuardMessage, state: &GuardState) -> io::Result<()> {
        match &mut self.journal {
            Some(journal) if self.lines_left > 0 => {
                self.lines_left -= 1;
                journal.write_all(&encode_line(message))
            }
            _ => self.rewrite(state),
        }
    }

    fn rewrite(&mut self, state: &GuardState) -> io::Result<()> {
        let messages = state.to_messages();
        let mut text = format!("{}\n", runtime::boot_id()).into_bytes();
        text.extend(messages.iter().flat_map(encode_line));
        let new = self.dir.join("journal.new");
        let mut file = create(&new)?;
        file.set_len(0)?;
        file.write_all(&text)?;
        fs::rename(new, self.dir.join("journal"))?;
        self.journal = Some(file);
        self.cut_off = state.cut_off_count();
        self.lines_left = messages.len() + REWRITE_SLACK_LINES;
        Ok(())
    }

    fn write_lease(&mut self, state: &GuardState) -> io::Result<()> {
        let due = state.next_removal_deadline().unwrap_or_default().0;
        let lease = state.current_lease();
        if self.written_lease.take() != Some((due, lease)) {
            write_lease_line(&self.lease, due, lease)?;
        }
        self.written_lease = Some((due, lease));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missed_lease_does_not_lift_the_gate() {
        let dir = tempfile::tempdir().unwrap();
        let lease = |until, keep| Lease {
            until,
            stop_by: until,
            keep,
            heard: until,
        };
        let path = Journal::lease_file(dir.path());
        write_lease_line(&create(&path).unwrap(), 0, lease(1_000, false)).unwrap();
        Journal::extend_run_lease(dir.path(), lease(4_000, true)).unwrap();
        let text = fs::read_to_string(&path).unwrap();
        let extended: Lease = serde_json::from_str(text.split_once(' ').unwrap().1).unwrap();
        assert_eq!(
            (extended.until, extended.heard, extended.keep),
            (4_000, 1_000, false)
        );
    }
}
