//! Validates and generates XML ids. Tools embed user-chosen names in ids. All names are sanitized
//! here, so that every tool derives the same id from a name, and that id matches Pacemaker's.

/// Whether the text is a valid XML id.
#[must_use]
pub fn is_id(text: &str) -> bool {
    text.chars().enumerate().all(|(at, c)| is_id_char(at, c)) && !text.is_empty()
}

/// Converts text to an id. An invalid first character becomes `_`, and any other invalid character
/// a dot. (rules/simulation §11)
#[must_use]
pub fn id_of(text: &str) -> String {
    let replace = |(at, c): (usize, char)| match at {
        _ if is_id_char(at, c) => c,
        0 => '_',
        _ => '.',
    };
    text.chars().enumerate().map(replace).collect()
}

fn is_id_char(at: usize, c: char) -> bool {
    match at {
        0 => c.is_alphabetic() || c == '_',
        _ => c.is_alphanumeric() || matches!(c, '_' | '-' | '.' | '\u{b7}'),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_name_converts_to_a_valid_id() {
        for (name, id) in [
            ("db-instance_attributes-port", "db-instance_attributes-port"),
            ("nodes-1-#health-disk", "nodes-1-.health-disk"),
            ("1-fail-count-web:0#start_0", "_-fail-count-web.0.start_0"),
            ("a b/c@\u{e4}[1]", "a.b.c.\u{e4}.1."),
            ("#x", "_x"),
        ] {
            assert_eq!(id_of(name), id);
            assert!(is_id(id), "{id}");
            assert_eq!(is_id(name), name == id);
        }
        assert!(!is_id(""));
    }
}
