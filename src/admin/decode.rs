//! Reads user-supplied files up to a size limit, and decodes them as text.

use std::io::{self, Read};
use std::path::Path;

use crate::{
    failure::Failure,
    terms::{
        CrmExit,
        encoding::{self, DecodeError, DecodedFile},
    },
};

/// Limit for pipes and devices, whatever the caller allows: endless input must not use up the
/// memory of a cluster node. It is twice the size of the largest CIB that a cluster accepts.
const MAX_STREAM_BYTES: usize = 128 << 20;

/// Reads a file of at most `limit` bytes. The file may be a device or a pipe that never ends.
#[doc(hidden)]
pub fn read_file(path: impl AsRef<Path>, limit: usize) -> io::Result<Vec<u8>> {
    let file = std::fs::File::open(path)?;
    match file.metadata()?.is_file() {
        true => read_limited(file, limit),
        false => read_stream(file, limit),
    }
}

/// Reads standard input, which must end after at most `limit` bytes.
#[doc(hidden)]
pub fn read_stdin(limit: usize) -> io::Result<Vec<u8>> {
    read_stream(io::stdin().lock(), limit)
}

fn read_stream(input: impl Read, limit: usize) -> io::Result<Vec<u8>> {
    let bytes = read_limited(input, limit.min(MAX_STREAM_BYTES))?;
    if bytes.len() > MAX_STREAM_BYTES {
        let mib = MAX_STREAM_BYTES >> 20;
        let message = format!("more than {mib} MiB from a pipe or device; use a regular file");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, message));
    }
    Ok(bytes)
}

/// Stops one byte after the limit, so that a parser with the same limit reports the excess as
/// invalid data. Callers without such a parser use [`check_size`].
fn read_limited(input: impl Read, limit: usize) -> io::Result<Vec<u8>> {
    let mut input = input.take(limit as u64);
    let mut bytes = Vec::new();
    input.read_to_end(&mut bytes)?;
    if bytes.len() == limit {
        // Without this, the extra byte could double the buffer.
        bytes.reserve_exact(1);
        input.set_limit(1);
        input.read_to_end(&mut bytes)?;
    }
    Ok(bytes)
}

/// Rejects input that [`read_file`] or [`read_stdin`] has truncated.
#[doc(hidden)]
pub fn check_size(name: &str, bytes: &[u8], limit: usize) -> Result<(), Failure> {
    if bytes.len() <= limit {
        return Ok(());
    }
    let message = format!("{name} is larger than {} MiB", limit >> 20);
    Err(Failure::new(CrmExit::DATA, message).with_hint("nothing was changed; check the input"))
}

/// Decodes a file, detecting its encoding.
pub fn decode_file<'a>(name: &str, bytes: &'a [u8]) -> Result<DecodedFile<'a>, Failure> {
    encoding::read(bytes).map_err(|why| {
        let message = match &why {
            DecodeError::Binary(line) => format!("{name}:{line}: the file contains binary data"),
            why => format!("{name}: {why}"),
        };
        Failure::new(CrmExit::DATA, message).with_hint("nothing was changed; save it as UTF-8")
    })
}

/// Like `decode_file`, and also returns a warning if the encoding was guessed.
pub fn decode_with_warning(name: &str, bytes: &[u8]) -> Result<(String, Option<String>), Failure> {
    let decoded = decode_file(name, bytes)?;
    let guessed = decoded.guessed_from_line.map(|line| {
        format!("{name}: line {line} is not UTF-8, and was read as Latin-1; save the file as UTF-8 to avoid misread characters")
    });
    Ok((convert_cr_line_ends(&decoded.text), guessed))
}

/// Converts CR-only line endings to LF. Otherwise the whole file would parse as one line, and a
/// file that starts with a comment would be ignored entirely.
#[doc(hidden)]
pub fn convert_cr_line_ends(text: &str) -> String {
    let body = text.trim_end();
    match body.contains('\r') && !body.contains('\n') {
        true => text.replace('\r', "\n"),
        false => text.to_owned(),
    }
}
