//! Source locations and parse errors.

use std::fmt;

/// A line of a file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SourceLocation {
    /// File name.
    pub file: String,
    /// Line number, starting at 1.
    pub line: u32,
}

impl SourceLocation {
    /// Creates a location.
    pub fn new(file: &str, line: u32) -> Self {
        SourceLocation {
            file: file.to_owned(),
            line,
        }
    }
}

impl fmt::Display for SourceLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.line)
    }
}

/// A configuration parse error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{at}: {message}")]
pub struct BlockSyntaxError {
    /// Location of the error.
    pub at: SourceLocation,
    /// Description of the problem.
    pub message: String,
    /// Hint on how to fix it.
    pub cure: Option<String>,
}

impl BlockSyntaxError {
    /// Creates an error at a file and line.
    pub fn new(file: &str, line: u32, message: impl Into<String>) -> Self {
        BlockSyntaxError::at(&SourceLocation::new(file, line), message)
    }

    /// Creates an error at a location.
    pub fn at(at: &SourceLocation, message: impl Into<String>) -> Self {
        BlockSyntaxError {
            at: at.clone(),
            message: message.into(),
            cure: None,
        }
    }

    /// Adds a hint.
    #[must_use]
    pub fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.cure = Some(hint.into());
        self
    }
}
