//! Per-line import notes and errors.

use std::fmt;

pub(crate) use crate::blocks::{BlockSyntaxError, SourceLocation};

/// Starts the note on the second of two commands for one event.
pub(super) const REPEATED_COMMAND_NOTE: &str = "as with keepalived, only the first one runs";

/// The conversion result of an item.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ConversionResult {
    /// The item was converted; the text describes the result.
    Became(String),
    /// The item is not needed; the text gives the reason.
    NotNeeded(String),
    /// The item has no equivalent; the text says what to do instead.
    NoEquivalent(String),
    /// The item was converted, but will not work as it did; the text says why.
    Warning(String),
    /// The item is a mistake that the other software skips too; the text says what is wrong.
    Mistake(String),
}

impl ConversionResult {
    /// Returns the short label of the verdict.
    pub(crate) fn label(&self) -> &'static str {
        match self {
            ConversionResult::Became(_) => "became",
            ConversionResult::NotNeeded(_) => "not needed",
            ConversionResult::NoEquivalent(_) | ConversionResult::Mistake(_) => "no equivalent",
            ConversionResult::Warning(_) => "warning",
        }
    }

    /// Whether the item will not work as it did.
    pub(crate) fn is_problem(&self) -> bool {
        matches!(
            self,
            Self::Warning(_) | Self::NoEquivalent(_) | Self::Mistake(_)
        )
    }

    /// Whether the item never worked.
    pub(crate) fn is_mistake(&self) -> bool {
        matches!(self, Self::Mistake(_))
    }

    /// Whether the item is probably a typo. Controllers repeat a command in each block they add.
    pub(crate) fn refuses_reload(&self) -> bool {
        self.is_mistake() && !self.text().starts_with(REPEATED_COMMAND_NOTE)
    }

    /// Returns the explanation.
    pub(crate) fn text(&self) -> &str {
        match self {
            ConversionResult::Became(text)
            | ConversionResult::NotNeeded(text)
            | ConversionResult::NoEquivalent(text)
            | ConversionResult::Mistake(text)
            | ConversionResult::Warning(text) => text,
        }
    }
}

/// A note on how one item was converted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Note {
    /// The source location.
    pub(crate) at: SourceLocation,
    /// The item as written in its file.
    pub(crate) what: String,
    /// The conversion result.
    pub(crate) verdict: ConversionResult,
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (word, text) = (self.verdict.label(), self.verdict.text());
        write!(f, "{}: {}: {word}: {text}", self.at, self.what)
    }
}
