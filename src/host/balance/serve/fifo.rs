//! FIFOs that receive a line for each state change, like keepalived's `lvs_notify_fifo`.

use std::path::Path;

use nix::errno::Errno;

use crate::process::fifo::write_line;

/// Writes a line to each FIFO, creating missing ones.
pub(super) fn write(pipes: &[String], line: &str) {
    for pipe in pipes {
        match write_line(Path::new(pipe), line) {
            Ok(()) => {}
            Err(error) if error.raw_os_error() == Some(Errno::ENXIO as i32) => {
                tracing::debug!(
                    path = pipe,
                    "notify FIFO {pipe} has no reader; dropped: {line}"
                );
            }
            Err(error) => tracing::warn!(
                path = pipe,
                %error,
                "failed to write '{line}' to notify FIFO {pipe}: {error}"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs::OpenOptions;
    use std::io::Read as _;
    use std::os::unix::fs::OpenOptionsExt as _;

    use super::*;

    #[test]
    fn fifo_writes_reach_reader_and_never_block() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("told").to_string_lossy().into_owned();
        write(std::slice::from_ref(&path), "VS [192.0.2.100]:tcp:80 DOWN");
        let mut options = OpenOptions::new();
        options.read(true).custom_flags(nix::libc::O_NONBLOCK);
        let mut reader = options.open(&path).unwrap();
        write(&[path], "VS [192.0.2.100]:tcp:80 UP");
        // There may be no end of file yet, if another test's fork has inherited the writing end.
        let mut text = [0; 256];
        let length = reader.read(&mut text).unwrap();
        assert_eq!(&text[..length], b"VS [192.0.2.100]:tcp:80 UP\n");
        let plain = dir.path().join("plain");
        std::fs::write(&plain, "").unwrap();
        write(&[plain.to_string_lossy().into_owned()], "VS");
        assert_eq!(std::fs::read(plain).unwrap(), b"");
    }
}
