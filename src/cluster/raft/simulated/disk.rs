//! A disk in memory that loses or tears unsynced writes when its power fails.

use std::io;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use redb::BackendError;

/// The files of a store, as indexes into [`Files`].
const DATABASE: usize = 0;
const TAIL: usize = 1;

type Files = [Vec<u8>; 2];

/// A simulated disk. Clones share it.
///
/// A sync returns at once, but takes effect only at `Disk::flush`. Until then, the simulator
/// treats the writing thread as blocked, so the power can fail anywhere in a commit.
#[derive(Debug, Clone, Default)]
pub struct Disk(Arc<Mutex<DiskState>>);

#[derive(Debug, Default)]
struct DiskState {
    /// What survives a power failure.
    durable: Files,
    /// What a process reads.
    cached: Files,
    /// The changes since the last flush, in order.
    pending: Vec<(usize, Change)>,
    /// The process that may use the disk. The files of earlier processes are closed.
    process: u64,
}

#[derive(Debug)]
enum Change {
    Write(usize, Vec<u8>),
    Resize(usize),
    Sync,
}

impl Change {
    fn apply(&self, file: &mut Vec<u8>) {
        match self {
            Self::Write(offset, data) => {
                let end = offset + data.len();
                file.resize(file.len().max(end), 0);
                file[*offset..end].copy_from_slice(data);
            }
            Self::Resize(len) => file.resize(*len, 0),
            Self::Sync => {}
        }
    }
}

impl Disk {
    fn state(&self) -> MutexGuard<'_, DiskState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes all writes durable.
    pub(super) fn flush(&self) {
        let state = &mut *self.state();
        for (file, change) in state.pending.drain(..) {
            change.apply(&mut state.durable[file]);
        }
    }

    /// Ends the process that uses the disk. Its writes stay in the page cache.
    pub fn close_files(&self) {
        self.state().process += 1;
    }

    /// Cuts the power. `random` selects how many of the pending syncs had completed, and which of
    /// the writes before the next sync had reached the disk.
    pub fn cut_power(&self, random: u64) {
        let state = &mut *self.state();
        state.process += 1;
        let pending = std::mem::take(&mut state.pending);
        let stages: Vec<_> = pending
            .split(|(_, change)| matches!(change, Change::Sync))
            .collect();
        let synced = (random >> 32) as usize % stages.len();
        for (file, change) in stages[..synced].iter().copied().flatten() {
            change.apply(&mut state.durable[*file]);
        }
        for (file, change) in stages[synced] {
            let survives = match change {
                Change::Write(offset, _) => random >> (offset / 4096 % 32) & 1 == 1,
                Change::Resize(_) | Change::Sync => true,
            };
            if survives {
                change.apply(&mut state.durable[*file]);
            }
        }
        state.cached.clone_from(&state.durable);
    }

    pub(super) fn database_file(&self) -> File {
        self.file(DATABASE)
    }

    pub(super) fn tail_file(&self) -> File {
        self.file(TAIL)
    }

    fn file(&self, index: usize) -> File {
        File {
            process: self.state().process,
            disk: self.clone(),
            index,
        }
    }
}

/// An open file on a simulated disk.
#[derive(Debug)]
pub(super) struct File {
    disk: Disk,
    index: usize,
    process: u64,
}

impl File {
    /// Fails once the process has ended, so that no destructor closes the database cleanly.
    fn state(&self) -> io::Result<MutexGuard<'_, DiskState>> {
        let state = self.disk.state();
        match state.process == self.process {
            true => Ok(state),
            false => Err(io::Error::other("the process has ended")),
        }
    }

    fn change(&self, change: Change) -> io::Result<()> {
        let mut state = self.state()?;
        change.apply(&mut state.cached[self.index]);
        state.pending.push((self.index, change));
        Ok(())
    }
}

impl FileExt for File {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let state = self.state()?;
        let rest = state.cached[self.index].get(offset as usize..);
        io::Read::read(&mut rest.unwrap_or_default(), buffer)
    }

    fn write_at(&self, data: &[u8], offset: u64) -> io::Result<usize> {
        self.change(Change::Write(offset as usize, data.to_vec()))?;
        Ok(data.len())
    }
}

impl redb::StorageBackend for File {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.state()?.cached[self.index].len() as u64)
    }

    fn read(&self, offset: u64, buffer: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.read_exact_at(buffer, offset)?)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        Ok(self.change(Change::Resize(len as usize))?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.change(Change::Sync)?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.write_all_at(data, offset)?)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use redb::StorageBackend as _;

    use super::*;

    /// Writes 1 and flushes, then 2 and 3 with a sync between them, and cuts the power.
    fn pages_after_power_cut(random: u64) -> [u8; 3] {
        let disk = Disk::default();
        let file = disk.database_file();
        file.set_len(3 * 4096).unwrap();
        file.write(0, &[1]).unwrap();
        disk.flush();
        file.write(4096, &[2]).unwrap();
        file.sync_data().unwrap();
        file.write(2 * 4096, &[3]).unwrap();
        disk.cut_power(random);
        assert!(file.write(0, &[9]).is_err(), "the process has ended");
        let state = disk.state();
        [0, 1, 2].map(|page| state.cached[DATABASE][page * 4096])
    }

    #[test]
    fn power_cut_keeps_flushed_writes_and_the_order_of_syncs() {
        let randoms = (0..16).map(|bits| (bits >> 3 << 32) | (bits & 7));
        let outcomes: BTreeSet<_> = randoms.map(pages_after_power_cut).collect();
        assert_eq!(outcomes, [[1, 0, 0], [1, 2, 0], [1, 2, 3]].into());
    }
}
