//! A completion candidate, described with the same fields as an agent parameter.

use serde::Serialize;

use crate::xml::Element;

/// A completion candidate.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema), schema(as = CompletionCandidate))]
pub struct Candidate {
    /// The text to insert. If it ends in `=` or `:`, the word continues.
    pub text: String,
    /// A description; empty if there is none.
    pub help: String,
    /// The default value.
    pub default: Option<String>,
    /// The unit of a plain number: `s` or `%`.
    pub unit: Option<&'static str>,
    /// The allowed values; empty if the value is not an enumeration.
    pub values: Vec<String>,
    /// Whether the parameter is required.
    pub required: bool,
}

impl Candidate {
    /// Creates a candidate without a description.
    pub fn bare(text: impl Into<String>) -> Self {
        Self::with(text, "")
    }

    /// Creates a candidate with a description.
    pub fn with(text: impl Into<String>, help: &str) -> Self {
        Self {
            text: text.into(),
            help: help.to_owned(),
            ..Self::default()
        }
    }

    /// Creates a `name=` candidate from parameter metadata.
    pub(super) fn of_parameter(parameter: &Element) -> Option<Self> {
        let content = parameter.child("content");
        let kind = content.and_then(|it| it.get("type")).unwrap_or_default();
        let options = content.into_iter().flat_map(Element::children);
        let options = options.filter_map(|option| option.get("value"));
        let mut values: Vec<String> = options.map(str::to_owned).collect();
        if kind == "boolean" && values.is_empty() {
            values = ["true", "false"].map(str::to_owned).into();
        }
        let help = ["shortdesc", "longdesc"].iter().find_map(|name| {
            let text = parameter.child(name)?.text();
            let words: Vec<&str> = text.split_whitespace().collect();
            (!words.is_empty()).then(|| words.join(" "))
        });
        Some(Self {
            text: format!("{}=", parameter.get("name")?),
            help: help.unwrap_or_default(),
            default: content
                .and_then(|it| it.get("default"))
                .filter(|it| !it.is_empty())
                .map(str::to_owned),
            unit: match kind {
                "time" | "duration" | "timeout" => Some("s"),
                "percentage" => Some("%"),
                _ => None,
            },
            values,
            required: parameter.get("required") == Some("1"),
        })
    }

    /// Returns a `name=value` candidate for each allowed value.
    pub(super) fn chosen(&self) -> impl Iterator<Item = Self> + '_ {
        self.values.iter().map(|value| Self {
            text: format!("{}{value}", self.text),
            help: self.help.clone(),
            default: self.default.clone(),
            ..Self::default()
        })
    }
}
