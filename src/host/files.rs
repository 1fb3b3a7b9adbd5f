//! Shared file helpers: atomic replacement and checksummed records.

mod checksum;

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

pub use checksum::{CHECKSUM_LEN, add_checksum, verify_checksum};

/// Replaces a file atomically: readers see the old or the new content, even after a power failure.
/// The file is readable only by this user. Blocks on the disk, so it must not be called from an
/// event loop.
///
/// # Errors
/// Returns the I/O error; the old content may then still be in place.
pub fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let new = path.with_extension("new");
    match std::fs::remove_file(&new) {
        Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e),
        _ => {}
    }
    let mut file = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(&new)?;
    file.write_all(content)?;
    file.sync_all()?;
    std::fs::rename(&new, path)?;
    let dir = path.parent().unwrap_or(Path::new("/"));
    File::open(dir)?.sync_all()
}
