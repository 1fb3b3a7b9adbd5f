//! Errors for rejected CIB requests. Each error names the object and, if possible, a remedy.
//! `Error::exit` returns the exit status for tools, and `Error::text` returns the message that
//! Pacemaker's tools print.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Version;
use crate::{terms::CrmExit, xml::Element};

/// A rejected request. The CIB is unchanged.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, thiserror::Error)]
#[expect(missing_docs, reason = "the messages are the documentation")]
pub enum Error {
    #[error("there is no {0}")]
    NoSuch(String),
    #[error("{what} exists already; modify or replace it, or choose another id")]
    Exists {
        what: String,
        /// The response that tools print, with a copy of the element that failed.
        failed: Element,
    },
    #[error(
        "version {found} is older than {current}; fetch the newest CIB and make the change again"
    )]
    OldData { found: Version, current: Version },
    #[error("{user} may not {what}; an ACL must grant it")]
    Denied { user: String, what: String },
    #[error("{0}")]
    Invalid(String),
    #[error("the result would not be valid: {}", format_violations(.0))]
    Schema(Vec<Violation>),
    #[error("cannot apply the patch: {0}")]
    DiffFailed(String),
    #[error("feature set {0} is newer than this node supports; upgrade this node first")]
    FeatureSet(String),
    #[error("the schema is already the latest available")]
    AlreadyLatest,
}

impl Error {
    /// Returns the exit status that tools use for this error. // rules/cluster §7
    pub fn exit(&self) -> CrmExit {
        match self {
            Error::NoSuch(_) => CrmExit::NO_SUCH,
            Error::Exists { .. } => CrmExit::EXISTS,
            Error::OldData { .. } => CrmExit::OLD,
            Error::Denied { .. } => CrmExit::INSUFFICIENT_PRIV,
            Error::Invalid(_) => CrmExit::SOFTWARE,
            Error::Schema(_) => CrmExit::CONFIG,
            Error::DiffFailed(_) => CrmExit::ERROR,
            Error::FeatureSet(_) => CrmExit::PROTOCOL,
            Error::AlreadyLatest => CrmExit::OK,
        }
    }

    /// Returns the short message that Pacemaker's tools print.
    pub fn text(&self) -> &'static str {
        match self {
            Error::NoSuch(_) => "No such device or address",
            Error::Exists { .. } => "File exists",
            Error::OldData { .. } => "Update was older than existing configuration",
            Error::Denied { .. } => "Permission denied",
            Error::Invalid(_) => "Invalid argument",
            Error::Schema(_) => "Update does not conform to the configured schema",
            Error::DiffFailed(_) => "Application of update diff failed",
            Error::FeatureSet(_) => "Protocol not supported",
            Error::AlreadyLatest => "Schema is already the latest available",
        }
    }

    /// Returns the XML that tools print along with the message.
    pub fn details_xml(&self) -> Option<&Element> {
        match self {
            Error::Exists { failed, .. } => Some(failed),
            _ => None,
        }
    }
}

/// A schema violation in a document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// The element's name.
    pub element: String,
    /// The element's id, if it has one.
    pub id: Option<String>,
    /// The element's first line in the source; 0 if it was not parsed from text.
    pub line: u32,
    /// The problem and how to fix it.
    pub problem: String,
}

impl Violation {
    /// Creates a violation at this element.
    pub fn at(element: &Element, problem: impl Into<String>) -> Self {
        Self {
            element: element.tag().into(),
            id: element.id().map(Into::into),
            line: element.line(),
            problem: problem.into(),
        }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "<{}", self.element)?;
        if let Some(id) = &self.id {
            write!(f, " id=\"{id}\"")?;
        }
        f.write_str(">")?;
        if self.line > 0 {
            write!(f, " (line {})", self.line)?;
        }
        write!(f, ": {}", self.problem)
    }
}

/// Lists the first few violations and the number of remaining ones.
fn format_violations(violations: &[Violation]) -> String {
    const SHOWN: usize = 5;
    let mut out: Vec<String> = violations
        .iter()
        .take(SHOWN)
        .map(ToString::to_string)
        .collect();
    if violations.len() > SHOWN {
        out.push(format!("and {} more", violations.len() - SHOWN));
    }
    out.join("; ")
}
