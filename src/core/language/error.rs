//! Syntax errors with source spans and hints.

use std::ops::Range;

use thiserror::Error;

/// An invalid statement: the message, the byte range of the offending token, and a hint.
#[derive(Clone, Debug, PartialEq, Error)]
#[error("{message}")]
pub struct SyntaxError {
    /// The problem, naming the token.
    pub message: String,
    /// Byte range in the source text.
    pub span: Range<usize>,
    /// A hint on how to fix the error.
    pub help: Option<String>,
}

impl SyntaxError {
    /// Creates an error at a span.
    pub fn at(span: Range<usize>, message: impl Into<String>) -> Self {
        SyntaxError {
            message: message.into(),
            span,
            help: None,
        }
    }

    /// Adds a hint.
    pub fn with_hint(mut self, help: impl Into<String>) -> Self {
        self.help = Some(help.into());
        self
    }
}

/// Returns the entry of `known` that `word` is probably a typo of. The edit distance must be at
/// most 1, or at most 2 for long words.
pub fn closest_match<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let limit = match word.len() {
        0..=2 => 0,
        3..=5 => 1,
        _ => 2,
    };
    known
        .into_iter()
        .map(|candidate| (strsim::osa_distance(word, candidate), candidate))
        .filter(|(distance, candidate)| {
            *distance <= limit || (word.len() > 2 && candidate.starts_with(word))
        })
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, candidate)| candidate)
}
