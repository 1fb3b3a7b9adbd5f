//! Detects and decodes the encoding of input files. Windows editors add a byte order mark,
//! PowerShell writes UTF-16, old CIBs declare Latin-1, and old comments may contain undeclared
//! Latin-1 characters. All of these are accepted.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

/// A decoded file. If its XML declaration named another encoding, it now names UTF-8.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DecodedFile<'a> {
    /// The text, without a byte order mark.
    pub text: Cow<'a, str>,
    /// The first line with invalid UTF-8, if the file declared no encoding and was read as Latin-1.
    pub guessed_from_line: Option<usize>,
}

/// Error for input that cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The input is binary.
    #[error("line {0}: the file contains binary data, not text")]
    Binary(usize),
    /// The content does not match its byte order mark or declaration.
    #[error("the file declares the encoding {0}, but its content is not valid in that encoding")]
    Wrong(&'static str),
    /// The XML declaration names an unsupported encoding.
    #[error("the encoding {0} is not known; convert the file to UTF-8")]
    Unknown(String),
}

/// Decodes a file's content.
pub fn read(bytes: &[u8]) -> Result<DecodedFile<'_>, DecodeError> {
    let without_guess = |text| DecodedFile {
        text,
        guessed_from_line: None,
    };
    if let Some((encoding, bom_length)) = Encoding::for_bom(bytes) {
        return decode_with(encoding, &bytes[bom_length..]).map(without_guess);
    }
    // Detect UTF-16 without a byte order mark: all supported files start with ASCII characters.
    match bytes {
        [0, a, 0, b, ..] if *a > 0 && *b > 0 => {
            return decode_with(UTF_16BE, bytes).map(without_guess);
        }
        [a, 0, b, 0, ..] if *a > 0 && *b > 0 => {
            return decode_with(UTF_16LE, bytes).map(without_guess);
        }
        _ => {}
    }
    if let Some(label) = declared_encoding(bytes) {
        let encoding = Encoding::for_label(label.as_bytes())
            .ok_or_else(|| DecodeError::Unknown(label.to_owned()))?;
        // If the declaration was readable byte by byte, the file is not UTF-16.
        if ![UTF_8, UTF_16LE, UTF_16BE].contains(&encoding) {
            return decode_with(encoding, bytes).map(without_guess);
        }
    }
    let Err(error) = std::str::from_utf8(bytes) else {
        return decode_with(UTF_8, bytes).map(without_guess);
    };
    let line = 1 + memchr::memchr_iter(b'\n', &bytes[..error.valid_up_to()]).count();
    if memchr::memchr(0, bytes).is_some() {
        return Err(DecodeError::Binary(line));
    }
    Ok(DecodedFile {
        text: decode_with(WINDOWS_1252, bytes)?,
        guessed_from_line: Some(line),
    })
}

fn decode_with<'a>(
    encoding: &'static Encoding,
    bytes: &'a [u8],
) -> Result<Cow<'a, str>, DecodeError> {
    let text = encoding
        .decode_without_bom_handling_and_without_replacement(bytes)
        .ok_or(DecodeError::Wrong(encoding.name()))?;
    // Rewrite the declaration so that a later reader does not convert the text again.
    let other = declared_encoding(text.as_bytes())
        .filter(|label| Encoding::for_label(label.as_bytes()) != Some(UTF_8));
    let Some(range) =
        other.and_then(|label| Some(text.find(label)?..text.find(label)? + label.len()))
    else {
        return Ok(text);
    };
    let mut text = text.into_owned();
    text.replace_range(range, "UTF-8");
    Ok(Cow::Owned(text))
}

/// The encoding that an XML declaration names.
fn declared_encoding(bytes: &[u8]) -> Option<&str> {
    let rest = bytes.strip_prefix(b"<?xml")?;
    let end = memchr::memmem::find(&rest[..rest.len().min(256)], b"?>")?;
    let declaration = std::str::from_utf8(&rest[..end]).ok()?;
    let (_, value) = declaration.split_once("encoding")?;
    let value = value.trim_start().strip_prefix('=')?.trim_start();
    let quote = value.chars().next().filter(|c| "\"'".contains(*c))?;
    value[1..].split(quote).next()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf_16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(bytes).collect()
    }

    #[test]
    fn all_encodings_decode_to_the_same_text() {
        let text = "# für lb1\nprimitive vip";
        let latin: Vec<u8> = text.chars().map(|c| c as u8).collect();
        let marked = format!("\u{feff}{text}");
        let encodings = [
            text.as_bytes().to_vec(),
            marked.clone().into_bytes(),
            utf_16(&marked, u16::to_le_bytes),
            utf_16(&marked, u16::to_be_bytes),
            utf_16(text, u16::to_le_bytes),
            utf_16(text, u16::to_be_bytes),
            latin,
        ];
        for (at, bytes) in encodings.iter().enumerate() {
            let read = read(bytes).expect("text");
            assert_eq!(read.text, text, "{at}");
            assert_eq!(read.guessed_from_line, (at == 6).then_some(1), "{at}");
        }
    }

    #[test]
    fn declared_encoding_is_applied_once() {
        let bytes = b"<?xml version='1.0' encoding='ISO-8859-1'?><a b='\xfc'/>";
        let first = read(bytes).expect("text").text.into_owned();
        assert_eq!(first, "<?xml version='1.0' encoding='UTF-8'?><a b='ü'/>");
        assert_eq!(read(first.as_bytes()).expect("text").text, first);
        let unknown = b"<?xml version='1.0' encoding='klingon'?><a/>";
        assert_eq!(
            read(unknown),
            Err(DecodeError::Unknown("klingon".to_owned()))
        );
    }

    #[test]
    fn binary_input_is_rejected() {
        assert_eq!(read(b"ab\n\xff\x00\x01cd"), Err(DecodeError::Binary(2)));
        assert_eq!(read(b"\xef\xbb\xbf\xff"), Err(DecodeError::Wrong("UTF-8")));
    }
}
