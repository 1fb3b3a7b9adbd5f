//! Decodes input files. A byte order mark or an XML declaration names the encoding; otherwise it
//! is UTF-8. Nothing is guessed.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8};

/// The character that replaces undecodable bytes.
pub const REPLACEMENT: char = char::REPLACEMENT_CHARACTER;

/// The message for undecodable bytes outside comments.
pub const UNDECODABLE: &str =
    "this line is not valid UTF-8, or not in the file's declared encoding";

/// A decoded file. If its XML declaration named another encoding, it now names UTF-8.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DecodedFile<'a> {
    /// The text, without a byte order mark.
    pub text: Cow<'a, str>,
    /// Whether bytes were replaced by [`REPLACEMENT`]. The caller knows the syntax, and must then
    /// reject that character outside comments.
    pub is_lossy: bool,
}

/// An XML declaration names an unsupported encoding.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the encoding {0} is not known; convert the file to UTF-8")]
pub struct UnknownEncoding(pub String);

/// Decodes a file's content.
pub fn read(bytes: &[u8]) -> Result<DecodedFile<'_>, UnknownEncoding> {
    let label = declared_encoding(bytes).unwrap_or(UTF_8.name());
    let declared = Encoding::for_label(label.as_bytes());
    let declared = declared.ok_or_else(|| UnknownEncoding(label.to_owned()))?;
    // A declaration that is readable byte by byte is not in UTF-16, whatever it says.
    let (mut text, _, is_lossy) = declared.output_encoding().decode(bytes);
    // Rewrite the declaration so that a later reader does not convert the text again.
    if let Some(label) = declared_encoding(text.as_bytes())
        && Encoding::for_label(label.as_bytes()) != Some(UTF_8)
    {
        text = text.replacen(label, UTF_8.name(), 1).into();
    }
    Ok(DecodedFile { text, is_lossy })
}

/// Returns the number of the line, counted from 1, that contains a byte offset.
pub fn line_at(text: &str, offset: usize) -> usize {
    1 + memchr::memchr_iter(b'\n', &text.as_bytes()[..offset]).count()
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
    fn a_byte_order_mark_names_the_encoding() {
        let text = "# für lb1\nprimitive vip";
        let marked = format!("\u{feff}{text}");
        for bytes in [
            text.as_bytes().to_vec(),
            marked.clone().into_bytes(),
            utf_16(&marked, u16::to_le_bytes),
            utf_16(&marked, u16::to_be_bytes),
        ] {
            let read = read(&bytes).expect("text");
            assert_eq!((&*read.text, read.is_lossy), (text, false));
        }
    }

    #[test]
    fn an_undeclared_encoding_is_not_guessed() {
        let latin = read(b"f\xfcr").expect("text");
        assert_eq!((&*latin.text, latin.is_lossy), ("f\u{fffd}r", true));
        assert_eq!(read(b"a\0b\0").expect("text").text, "a\0b\0");
    }

    #[test]
    fn declared_encoding_is_applied_once() {
        let bytes = b"<?xml version='1.0' encoding='ISO-8859-1'?><a b='\xfc'/>";
        let first = read(bytes).expect("text").text.into_owned();
        assert_eq!(first, "<?xml version='1.0' encoding='UTF-8'?><a b='ü'/>");
        assert_eq!(read(first.as_bytes()).expect("text").text, first);
        let unknown = b"<?xml version='1.0' encoding='klingon'?><a/>";
        assert_eq!(read(unknown), Err(UnknownEncoding("klingon".to_owned())));
    }
}
