//! Non-blocking writes to a FIFO. A line is lost if there is no reader or the FIFO is full.

use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt};
use std::path::Path;

use nix::errno::Errno;
use nix::sys::stat::Mode;

/// Creates a FIFO that only its owner can use, unless the file exists.
pub(crate) fn create(pipe: &Path, owner: Option<(u32, u32)>) -> io::Result<()> {
    match (
        nix::unistd::mkfifo(pipe, Mode::S_IRUSR | Mode::S_IWUSR),
        owner,
    ) {
        (Ok(()), Some((user, group))) => std::os::unix::fs::lchown(pipe, Some(user), Some(group)),
        (Ok(()) | Err(Errno::EEXIST), _) => Ok(()),
        (Err(error), _) => Err(error.into()),
    }
}

/// Writes a line to a FIFO, creating it if missing.
///
/// # Errors
/// Fails if the line was not written.
pub fn write_line(pipe: &Path, line: &str) -> io::Result<()> {
    create(pipe, None)?;
    let mut file = OpenOptions::new()
        .write(true)
        .custom_flags(nix::libc::O_NONBLOCK)
        .open(pipe)?;
    if !file.metadata()?.file_type().is_fifo() {
        return Err(io::Error::other("not a named pipe"));
    }
    // The line is shorter than `PIPE_BUF`, so concurrent writes do not interleave.
    file.write_all(format!("{line}\n").as_bytes())
}
