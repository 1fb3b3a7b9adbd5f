//! Per-line import notes and errors.

use std::fmt;

pub(crate) use crate::blocks::{Broken, Place};

/// The conversion result of an item.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Verdict {
    /// It was converted to this.
    Became(String),
    /// It is not needed, for this reason.
    NotNeeded(String),
    /// It has no equivalent; the text says what to do instead.
    NoEquivalent(String),
}

impl Verdict {
    /// Returns the short label of the verdict.
    pub(crate) fn word(&self) -> &'static str {
        match self {
            Verdict::Became(_) => "became",
            Verdict::NotNeeded(_) => "not needed",
            Verdict::NoEquivalent(_) => "no equivalent",
        }
    }

    /// Returns the explanation.
    pub(crate) fn text(&self) -> &str {
        match self {
            Verdict::Became(text) | Verdict::NotNeeded(text) | Verdict::NoEquivalent(text) => text,
        }
    }
}

/// A note on how one item was converted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Note {
    /// The source location.
    pub(crate) at: Place,
    /// The item as written in its file.
    pub(crate) what: String,
    /// The conversion result.
    pub(crate) verdict: Verdict,
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (word, text) = (self.verdict.word(), self.verdict.text());
        write!(f, "{}: {}: {word}: {text}", self.at, self.what)
    }
}
