//! Disk space, and the discarded data that is kept as long as there is enough of it.

use std::fs;
use std::path::{Path, PathBuf};

use crate::params::Paths;
use crate::state::remove_dir;
use crate::{Context, Result};

/// Three WAL segments.
const MIN_FREE_BYTES: u64 = 48 << 20;
const MAX_DISCARDS: usize = 5;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Space {
    pub(crate) total: u64,
    pub(crate) free: u64,
}

impl Space {
    pub(crate) fn measure(paths: &Paths) -> Result<Self> {
        let it = rustix::fs::statvfs(&paths.home)
            .context(format_args!("measure {}", paths.home.display()))?;
        Ok(Self {
            total: it.f_blocks * it.f_frsize,
            free: it.f_bavail * it.f_frsize,
        })
    }

    pub(crate) fn is_full(self) -> bool {
        self.free < MIN_FREE_BYTES
    }

    /// Whether that much can be written without using the last tenth of the disk, or its last 2 GiB.
    pub(crate) fn can_spare(self, bytes: u64) -> bool {
        self.free >= bytes + (self.total / 10).clamp(MIN_FREE_BYTES, 2 << 30)
    }
}

pub(crate) fn size_of_dir(path: &Path) -> u64 {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(it) if it.is_dir() => size_of_dir(&entry.path()),
        metadata => metadata.map_or(0, |it| it.len()),
    };
    entries.map(size).sum()
}

/// Deletes the oldest discarded data until the disk can spare `bytes`. Returns whether it can.
pub(crate) fn make_room(paths: &Paths, bytes: u64) -> Result<bool> {
    let entries = fs::read_dir(paths.discarded())
        .into_iter()
        .flatten()
        .flatten();
    let mut kept = Vec::from_iter(entries.map(|it| it.path()));
    kept.sort_by(|a, b| b.cmp(a));
    loop {
        let has_room = Space::measure(paths)?.can_spare(bytes);
        let is_excess = !has_room || kept.len() > MAX_DISCARDS;
        match kept.pop().filter(|_| is_excess) {
            Some(oldest) => remove_dir(&oldest)?,
            None => return Ok(has_room),
        }
    }
}

/// Creates a directory for discarded data. The names sort by age.
pub(crate) fn new_discard(paths: &Paths) -> Result<PathBuf> {
    let now = jiff::Timestamp::from_second(systole_host::clock::wall_s()).unwrap_or_default();
    let path = paths
        .discarded()
        .join(now.strftime("%Y%m%dT%H%M%SZ").to_string());
    fs::create_dir_all(&path).context(format_args!("create {}", path.display()))?;
    Ok(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_discards_go_first_and_the_data_never() {
        let home = tempfile::tempdir().unwrap();
        let paths = Paths {
            home: home.path().into(),
            run: PathBuf::new(),
            log: PathBuf::new(),
        };
        fs::create_dir(paths.data()).unwrap();
        (1..=7).for_each(|it| fs::create_dir_all(paths.discarded().join(it.to_string())).unwrap());
        make_room(&paths, 0).unwrap();
        assert!(!paths.discarded().join("2").exists());
        assert_eq!(
            paths.discarded().join("3").exists(),
            Space::measure(&paths).unwrap().can_spare(0)
        );
        assert_eq!(make_room(&paths, u64::MAX / 2), Ok(false));
        assert!(!paths.discarded().join("7").exists() && paths.data().exists());
    }
}
