//! The reason of a failed fencing. It is stored and sent as text, because 0.3.0 decodes no other form.

use std::fmt;

use serde::{Deserialize, Serialize};

const WITHDRAWN_REASON: &str = "the fencing request was withdrawn before a device ran";

/// Why an operation in the history has failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum Reason {
    /// It was withdrawn before a device ran.
    Withdrawn,
    /// Any other failure.
    Other(String),
}

impl Reason {
    /// Returns it as a sentence.
    pub fn text(&self) -> &str {
        match self {
            Self::Withdrawn => WITHDRAWN_REASON,
            Self::Other(text) => text,
        }
    }
}

impl From<String> for Reason {
    fn from(text: String) -> Self {
        match text == WITHDRAWN_REASON {
            true => Self::Withdrawn,
            false => Self::Other(text),
        }
    }
}

impl From<&str> for Reason {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<Reason> for String {
    fn from(reason: Reason) -> Self {
        reason.text().to_owned()
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.text())
    }
}
