//! Reads user-supplied files up to a size limit, and decodes them as text.

use std::io::{self, Read};
use std::path::Path;

use crate::{
    failure::Failure,
    language,
    terms::{
        CrmExit,
        encoding::{self, DecodedFile, REPLACEMENT, UNDECODABLE},
    },
    xml,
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

fn rejection(message: String) -> Failure {
    Failure::new(CrmExit::DATA, message).with_hint("nothing was changed; save it as UTF-8")
}

fn reject_at(name: &str, text: &str, offset: Option<usize>, why: &str) -> Result<(), Failure> {
    offset.map_or(Ok(()), |at| {
        Err(rejection(format!(
            "{name}:{}: {why}",
            encoding::line_at(text, at)
        )))
    })
}

/// Decodes a file whose syntax is not known yet. The caller must check a lossy result.
pub fn decode_file<'a>(name: &str, bytes: &'a [u8]) -> Result<DecodedFile<'a>, Failure> {
    let file = encoding::read(bytes).map_err(|why| rejection(format!("{name}: {why}")))?;
    // UTF-16 without a byte order mark has a zero in its first character.
    let zero = file.text.find('\0').filter(|at| file.is_lossy || *at < 2);
    reject_at(name, &file.text, zero, "the file contains binary data")?;
    Ok(file)
}

/// Decodes text that has no comments.
pub fn decode_plain(name: &str, bytes: &[u8]) -> Result<String, Failure> {
    let DecodedFile { text, is_lossy } = decode_file(name, bytes)?;
    reject_at(
        name,
        &text,
        text.find(REPLACEMENT).filter(|_| is_lossy),
        UNDECODABLE,
    )?;
    Ok(text.into_owned())
}

/// Decodes crm syntax or XML. Only comments may have undecodable bytes.
pub fn decode_configuration(name: &str, bytes: &[u8]) -> Result<String, Failure> {
    let file = decode_file(name, bytes)?;
    let text = convert_cr_line_ends(&file.text);
    if file.is_lossy {
        reject_at(name, &text, find_undecodable(&text), UNDECODABLE)?;
    }
    Ok(text)
}

/// Returns the offset of the first replaced byte outside the comments of crm syntax or XML.
pub fn find_undecodable(text: &str) -> Option<usize> {
    if text.trim_start().starts_with('<') {
        return xml::read::find_undecodable(text);
    }
    // Text that cannot be split into statements is rejected when it is parsed.
    let statements = language::statements(text).ok()?;
    statements.iter().find_map(|it| {
        let at = text[it.span.clone()].find(REPLACEMENT)?;
        Some(it.span.start + at)
    })
}

/// Reads a file of other software for a few values, which must not depend on its comments.
pub fn read_lossy(path: impl AsRef<Path>) -> Option<String> {
    let bytes = std::fs::read(path).ok()?;
    Some(encoding::read(&bytes).ok()?.text.into_owned())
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
