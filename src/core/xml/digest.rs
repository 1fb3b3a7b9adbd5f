//! Digests for comparing CIBs, files and operations: MD5 of the canonical form, in lower-case hex.
//! They detect corruption, not tampering. // rules/cluster §4

use std::fmt::{self, Write};

use md5::{Digest, Md5};

use super::{Element, write};

/// Update metadata, which the content digest excludes.
const UPDATE_METADATA: [&str; 5] = [
    "crm-debug-origin",
    "cib-last-written",
    "update-origin",
    "update-client",
    "update-user",
];

/// Returns the digest of a CIB's content, as used in patches and replace requests.
pub fn v2(element: &Element) -> String {
    let mut sink = Md5Writer(Md5::new());
    write::write_compact(element, &mut sink, &|name| !UPDATE_METADATA.contains(&name))
        .expect("hashing cannot fail");
    sink.hex()
}

/// The digest of a CIB file (`cib.xml.sig`).
pub fn on_disk(element: &Element) -> String {
    legacy_digest(element)
}

/// Returns the digest of an operation's parameters. The caller selects them; their order does not
/// matter.
pub fn operation<'a>(parameters: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let mut sorted: Vec<_> = parameters.into_iter().collect();
    sorted.sort_by_key(|(name, _)| *name);
    let mut element = Element::new("parameters");
    for (name, value) in sorted {
        element.set(name, value);
    }
    legacy_digest(&element)
}

/// The digest of any bytes.
pub fn bytes(bytes: &[u8]) -> String {
    let mut sink = Md5Writer(Md5::new());
    sink.0.update(bytes);
    sink.hex()
}

/// Hashes the legacy form: a space, the element and a newline.
fn legacy_digest(element: &Element) -> String {
    let mut sink = Md5Writer(Md5::new());
    sink.0.update(b" ");
    write::write_compact(element, &mut sink, &|_| true).expect("hashing cannot fail");
    sink.0.update(b"\n");
    sink.hex()
}

struct Md5Writer(Md5);

impl Md5Writer {
    fn hex(self) -> String {
        hex::encode(self.0.finalize())
    }
}

impl Write for Md5Writer {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.0.update(text.as_bytes());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_digests() {
        // The digest of an empty parameter list, as found in every recorded history.
        assert_eq!(operation([]), "f2317cad3d54cec5d7d7aa7d0bf35cf8");
        assert_eq!(bytes(b""), "d41d8cd98f00b204e9800998ecf8427e");
    }

    #[test]
    fn content_digest_ignores_update_metadata() {
        let a = Element::new("cib").with("epoch", "1");
        let b = a.clone().with("cib-last-written", "today");
        assert_eq!(v2(&a), v2(&b));
        assert_ne!(on_disk(&a), on_disk(&b));
        assert_eq!(
            operation([("b", "2"), ("a", "1")]),
            operation([("a", "1"), ("b", "2")])
        );
    }
}
