//! Decodes user-supplied files as text.

use crate::{
    failure::Failure,
    terms::{
        CrmExit,
        encoding::{self, DecodeError, DecodedFile},
    },
};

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
