//! Normalizes typographic quotes introduced by word processors and web pages: `ip=“192.0.2.10”`.
//! Parsers treat them as ordinary characters, which makes the value invalid.

use super::Source;
use super::draft::ImportBuilder;
use super::note::SourceLocation;

const TYPOGRAPHIC_QUOTES: &[char] = &['“', '”', '„', '‟', '«', '»', '‘', '’', '‚'];

/// Replaces pairs of typographic quotes around words with plain quotes, adding a note for each.
pub(super) fn straighten_quotes(source: &mut Source, builder: &mut ImportBuilder) {
    if !source.text.contains(TYPOGRAPHIC_QUOTES) {
        return;
    }
    let mut text = String::with_capacity(source.text.len());
    for (number, line) in (1..).zip(source.text.split_inclusive('\n')) {
        let mut rest = line;
        while let Some((from, to)) = next_pair(rest) {
            let (open, close) = (char_len_at(rest, from), char_len_at(rest, to));
            let inner = &rest[from + open..to];
            let place = SourceLocation::new(&source.file, number);
            let quoted = &rest[from..to + close];
            builder.note_converted(&place, quoted, format!("\"{inner}\", with plain quotes"));
            text.push_str(&rest[..from]);
            text.push_str(&format!("\"{inner}\""));
            rest = &rest[to + close..];
        }
        text.push_str(rest);
    }
    source.text = text;
}

fn char_len_at(text: &str, at: usize) -> usize {
    text[at..].chars().next().map_or(0, char::len_utf8)
}

/// Returns the offsets of the next pair of typographic quotes that encloses a word or value.
/// Comments and text in plain quotes are skipped.
fn next_pair(line: &str) -> Option<(usize, usize)> {
    if line.trim_start().starts_with(['#', '!']) {
        return None;
    }
    let mut quote = None;
    let mut before = ' ';
    let mut open = None;
    for (at, c) in line.char_indices() {
        match (quote, open) {
            (Some(mark), _) if c == mark => quote = None,
            (Some(_), _) => {}
            // Text that already contains a plain quote cannot be enclosed in plain quotes.
            (None, Some(_)) if c == '"' => return None,
            (None, Some(from)) if TYPOGRAPHIC_QUOTES.contains(&c) => {
                let next = line[at + c.len_utf8()..].chars().next();
                if next.is_none_or(|next| next.is_whitespace() || ";\\{}#".contains(next)) {
                    return Some((from, at));
                }
            }
            (None, Some(_)) => {}
            (None, None) if "\"'".contains(c) => quote = Some(c),
            (None, None)
                if TYPOGRAPHIC_QUOTES.contains(&c) && (before.is_whitespace() || before == '=') =>
            {
                open = Some(at);
            }
            (None, None) => {}
        }
        before = c;
    }
    None
}
