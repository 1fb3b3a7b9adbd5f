//! Stores the operation journal: one symbolic link for each resource, with the target
//! `TASK:DEADLINE`. Unlike a file, a link is created with its content in one system call. Nothing
//! is synced, because the journal is valid for one boot only.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{fs, io};

use crate::clock::Mono;
use crate::executor::journal::{JournalEntry, OperationJournal};
use crate::terms::RscId;

/// Not a valid resource id.
const TEMPORARY_NAME: &str = ".new";

/// The journal's directory and a copy of its contents.
pub(super) struct JournalStore {
    dir: PathBuf,
    stored: BTreeMap<RscId, JournalEntry>,
}

impl JournalStore {
    /// Reads the journal that the previous daemon left in `dir`.
    pub(super) fn open(dir: PathBuf) -> (Self, OperationJournal) {
        let _ = fs::remove_file(dir.join(TEMPORARY_NAME));
        let read = |link: fs::DirEntry| {
            let target = fs::read_link(link.path()).ok()?;
            let (task, deadline) = target.to_str()?.split_once(':')?;
            let entry = (task.into(), Mono(deadline.parse().ok()?));
            Some((RscId::from(link.file_name().to_str()?), entry))
        };
        let links = fs::read_dir(&dir).into_iter().flatten().flatten();
        let stored: BTreeMap<_, _> = links.filter_map(read).collect();
        let journal = OperationJournal::recover(stored.clone());
        (Self { dir, stored }, journal)
    }

    /// Writes the entries that have changed. A failure is only logged: it must not prevent a stop.
    pub(super) fn save(&mut self, journal: &OperationJournal) {
        let entries = journal.entries();
        let removed = self.stored.keys().filter(|it| !entries.contains_key(*it));
        for rsc in entries.keys().chain(removed) {
            if entries.get(rsc) != self.stored.get(rsc)
                && let Err(error) = self.write(rsc, entries.get(rsc))
            {
                let path = self.dir.display();
                tracing::warn!(
                    resource = %rsc,
                    %path,
                    %error,
                    "failed to update the operation journal of {rsc} in {path}: {error}"
                );
            }
        }
        self.stored = entries;
    }

    fn write(&self, rsc: &RscId, entry: Option<&JournalEntry>) -> io::Result<()> {
        if rsc.as_str().contains('/') {
            return Err(io::ErrorKind::InvalidFilename.into());
        }
        let link = self.dir.join(rsc.as_str());
        let Some((task, deadline)) = entry else {
            return fs::remove_file(link);
        };
        fs::create_dir_all(&self.dir)?;
        let temporary = self.dir.join(TEMPORARY_NAME);
        std::os::unix::fs::symlink(format!("{task}:{}", deadline.0), &temporary)?;
        fs::rename(&temporary, link).inspect_err(|_| drop(fs::remove_file(&temporary)))
    }
}
