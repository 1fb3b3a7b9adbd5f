//! Lexer that splits text into statements and tokens. A statement is a logical line: a trailing
//! backslash joins it with the next. Tokens are separated by whitespace, and quotes may appear
//! anywhere in a token (`a="b c"`). Inside double quotes a backslash escapes a quote or a backslash
//! and is literal otherwise. `#` starts a comment only at the start of a line, because `#uname` is
//! a valid token.

use std::ops::Range;

use super::error::SyntaxError;
use crate::xml::forbidden;

/// One token of a statement.
#[derive(Clone, Debug, PartialEq)]
pub struct StatementToken {
    /// The text, without quotes.
    pub text: String,
    /// Byte range in the source.
    pub span: Range<usize>,
    /// Whether any part was quoted.
    pub quoted: bool,
    /// Offset of the first unquoted `=` in `text`.
    equals: Option<usize>,
}

impl StatementToken {
    /// Creates a token without a source location.
    pub fn bare(text: &str) -> Self {
        StatementToken {
            text: text.to_owned(),
            span: 0..0,
            quoted: false,
            equals: text.find('='),
        }
    }

    /// Splits `name=value`.
    pub fn pair(&self) -> Option<(&str, &str)> {
        let at = self.equals.filter(|at| *at > 0)?;
        Some((&self.text[..at], &self.text[at + 1..]))
    }

    /// Whether the token is unquoted and equals `text`.
    pub fn is(&self, text: &str) -> bool {
        !self.quoted && self.text == text
    }

    /// Returns a substring of an unquoted token as a new token.
    pub(crate) fn substring(&self, from: usize, to: usize) -> StatementToken {
        let text = self.text[from..to].to_owned();
        let equals = text.find('=');
        let span = if self.quoted {
            self.span.clone()
        } else {
            self.span.start + from..self.span.start + to
        };
        StatementToken {
            text,
            span,
            quoted: self.quoted,
            equals,
        }
    }
}

/// A logical line.
#[derive(Clone, Debug, PartialEq)]
pub struct Statement {
    /// The tokens.
    pub words: Vec<StatementToken>,
    /// Comment lines directly above it, without the `#`.
    pub comments: Vec<String>,
    /// The statement's raw text after its first token, with continuation lines joined and quotes
    /// intact. Used by `xml` statements.
    pub rest: String,
    /// Byte range in the source.
    pub span: Range<usize>,
}

/// Splits text into statements. Drops blank lines, and drops any comment that is not followed by a
/// statement.
pub fn statements(source: &str) -> Result<Vec<Statement>, SyntaxError> {
    if let Some((at, c)) = forbidden(source) {
        let message = format!(
            "the character U+{:04X} is not allowed in a CIB",
            u32::from(c)
        );
        return Err(SyntaxError::at(at..at + c.len_utf8(), message).with_hint("remove it"));
    }
    if let Some((at, c)) = source.char_indices().find(|(_, c)| !is_xml_char(*c)) {
        let text = format!(
            "the character {} is not allowed in a CIB",
            c.escape_unicode()
        );
        return Err(SyntaxError::at(at..at + c.len_utf8(), text).with_hint("remove it"));
    }
    let mut found = Vec::new();
    let mut comments = Vec::new();
    let mut at = 0;
    while at < source.len() {
        let end = logical_line_end(source, at);
        let line = &source[at..end];
        let trimmed = line.trim();
        if trimmed.is_empty() {
            comments.clear();
        } else if trimmed.starts_with("##") {
            // A heading, written with several `#` characters.
            comments.push(trimmed.to_owned());
        } else if let Some(comment) = trimmed.strip_prefix('#') {
            comments.push(comment.trim().to_owned());
        } else {
            let words = tokenize(source, at..end)?;
            if let Some(first) = words.first() {
                let rest = join_continuation_lines(&source[first.span.end..end]);
                let last = words.last().map_or(end, |token| token.span.end);
                found.push(Statement {
                    rest,
                    span: first.span.start..last,
                    comments: std::mem::take(&mut comments),
                    words,
                });
            }
        }
        at = end + 1;
    }
    Ok(found)
}

/// Returns the end of the logical line that starts at `from`. A comment line is never continued.
fn logical_line_end(source: &str, from: usize) -> usize {
    let mut at = from;
    let comment = source[from..]
        .trim_start_matches([' ', '\t'])
        .starts_with('#');
    loop {
        let end = source[at..].find('\n').map_or(source.len(), |n| at + n);
        let line = source[at..end].trim_end();
        if comment || !line.ends_with('\\') || end == source.len() {
            return end;
        }
        at = end + 1;
    }
}

/// Joins continuation lines, removing the trailing backslashes.
fn join_continuation_lines(text: &str) -> String {
    let lines: Vec<&str> = text
        .lines()
        .map(|line| match line.trim_end().strip_suffix('\\') {
            Some(line) => line.strip_suffix(' ').unwrap_or(line),
            None => line,
        })
        .collect();
    lines.join("\n").trim().to_owned()
}

fn tokenize(source: &str, range: Range<usize>) -> Result<Vec<StatementToken>, SyntaxError> {
    let raw = source[range.clone()].trim_start().starts_with("xml");
    let mut found: Vec<StatementToken> = Vec::new();
    let mut current: Option<StatementToken> = None;
    let mut quote: Option<(char, usize)> = None;
    let mut chars = source[range.clone()]
        .char_indices()
        .map(|(i, c)| (range.start + i, c))
        .peekable();
    while let Some((at, c)) = chars.next() {
        if c == '\\' && is_line_continuation(source, at + 1, range.end) {
            while chars.next_if(|(_, c)| *c != '\n').is_some() {}
            chars.next();
            if quote.is_none() {
                found.extend(current.take());
            }
            continue;
        }
        if let Some((quote_char, _)) = quote {
            let token = current.as_mut().expect("an opening quote starts a token");
            token.span.end = at + c.len_utf8();
            if c == quote_char {
                quote = None;
            } else if c == '\\' && quote_char == '"' {
                let escaped = chars.next_if(|(_, next)| matches!(next, '"' | '\\'));
                token.text.push(escaped.map_or('\\', |(_, next)| next));
            } else {
                token.text.push(c);
            }
            continue;
        }
        if c.is_whitespace() {
            if let Some(token) = current.take() {
                let first_of_xml = raw && found.is_empty() && token.text == "xml";
                found.push(token);
                if first_of_xml {
                    break;
                }
            }
            continue;
        }
        let token = current.get_or_insert_with(|| StatementToken {
            text: String::new(),
            span: at..at,
            quoted: false,
            equals: None,
        });
        token.span.end = at + c.len_utf8();
        match c {
            '"' | '\'' => {
                quote = Some((c, at));
                token.quoted = true;
            }
            '=' if token.equals.is_none() => {
                token.equals = Some(token.text.len());
                token.text.push(c);
            }
            _ => token.text.push(c),
        }
    }
    if let Some((quote_char, at)) = quote {
        return Err(SyntaxError::at(
            at..at + 1,
            format!("the quote {quote_char} is never closed"),
        )
        .with_hint(format!(
            "close it with {quote_char}, or escape a literal quote with a backslash"
        )));
    }
    found.extend(current);
    Ok(found)
}

/// Whether the character matches the XML 1.0 `Char` production.
fn is_xml_char(c: char) -> bool {
    matches!(c, '\t' | '\n' | '\r' | ' '..='\u{FFFD}' | '\u{10000}'..)
}

/// Whether the backslash just before offset `at` continues the line, that is, only whitespace
/// follows it on its line.
fn is_line_continuation(source: &str, at: usize, end: usize) -> bool {
    let rest = &source[at..end.max(at)];
    let blank = rest.len() - rest.trim_start_matches([' ', '\t', '\r']).len();
    at + blank >= end || source.as_bytes()[at + blank] == b'\n'
}
