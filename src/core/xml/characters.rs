//! The characters that XML allows. XML forbids U+FFFE, U+FFFF and all control characters except
//! tab, LF and CR. Agents do print forbidden characters, mostly in colour codes. A tree that
//! contained them could be serialized, but peers, tools and log replay could not parse the result.
//! Forbidden characters are therefore replaced when text enters a tree.

use std::borrow::Cow;

/// The character that replaces a forbidden one.
const REPLACEMENT: char = char::REPLACEMENT_CHARACTER;

/// Whether XML 1.0 allows this character.
pub(super) fn is_allowed(c: char) -> bool {
    matches!(c, '\t' | '\n' | '\r') || (c >= ' ' && c != '\u{fffe}' && c != '\u{ffff}')
}

/// Returns the first forbidden character and its offset.
pub fn forbidden(text: &str) -> Option<(usize, char)> {
    if is_surely_allowed(text) {
        return None;
    }
    text.char_indices().find(|(_, c)| !is_allowed(*c))
}

/// Replaces each forbidden character with U+FFFD.
pub(super) fn replace_forbidden(text: &str) -> Cow<'_, str> {
    if forbidden(text).is_none() {
        return Cow::Borrowed(text);
    }
    let allowed = |c: char| if is_allowed(c) { c } else { REPLACEMENT };
    Cow::Owned(text.chars().map(allowed).collect())
}

/// Fast byte-level check: `true` means that the text has no forbidden character, and `false` that
/// it may have one. The byte 0xEF is tested because U+FFFE and U+FFFF start with it. The loop has
/// no early exit, so that it can be vectorized.
fn is_surely_allowed(text: &str) -> bool {
    text.bytes()
        .fold(true, |plain, b| plain & (b >= 0x20) & (b != 0xEF))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Element, Limits, Node, parse, write::compact};

    /// Round-trips each relevant character in an attribute, a text node and a comment.
    #[test]
    fn any_text_in_a_tree_round_trips() {
        let others = [
            '\u{7f}',
            '\u{85}',
            '\u{9b}',
            '\u{fffd}',
            '\u{fffe}',
            '\u{ffff}',
            '\u{10ffff}',
        ];
        for c in ('\0'..' ').chain(others) {
            let text = format!("a{c}[31mb");
            let mut element = Element::new("e").with("v", &text);
            element.nodes_mut().push(Node::text(&text));
            element.nodes_mut().push(Node::comment(&text));
            let read = parse(
                compact(&element),
                &Limits {
                    keep_text: true,
                    ..Limits::CIB
                },
            );
            assert_eq!(read.as_ref(), Ok(&element), "U+{:04X}", u32::from(c));
            let expected = if is_allowed(c) { c } else { '\u{fffd}' };
            let value = format!("a{expected}[31mb");
            assert_eq!(element.get("v"), Some(value.as_str()));
            // Serialization, as used for the log, messages and snapshots.
            let json = serde_json::to_string(&element).expect("a string");
            assert!(serde_json::from_str::<Element>(&json).is_ok(), "{json}");
        }
    }

    /// Existing logs contain forbidden characters. They must load, and always with the same result.
    #[test]
    fn stored_forbidden_characters_are_replaced_on_load() {
        let stored =
            "\"<a why=\\\"\\u001b[31mno\\\"><!--\\u0007--><b x=\\\"&amp;\\u0000\\\"/></a>\"";
        let element: Element = serde_json::from_str(stored).expect("stored data loads");
        let expected = "<a why=\"\u{fffd}[31mno\"><!--\u{fffd}--><b x=\"&amp;\u{fffd}\"/></a>";
        assert_eq!(compact(&element), expected);
        // External input is rejected, with its position.
        let outside =
            parse("<a why=\"\u{1b}\"/>", &Limits::CIB).expect_err("invalid XML is rejected");
        assert_eq!(
            outside.to_string(),
            "line 1, column 9: character U+001B is not allowed in XML"
        );
    }
}
