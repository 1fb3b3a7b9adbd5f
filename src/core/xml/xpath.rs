//! The subset of XPath 1.0 that cluster tools and ACLs use: location paths with all axes but the
//! namespace ones, predicates, unions, comparisons, `+` and `-`, and the core string, count and
//! name functions.
//!
//! Evaluation numbers the elements in document order once. A node set is then a sorted list of
//! numbers, and a subtree is a range. Evaluation cost is bounded, because any user who may query
//! can submit an expression.

mod eval;
mod fast_path;
mod parse;

use super::Element;

/// A parsed XPath expression.
#[derive(Debug, Clone)]
pub struct XPath {
    text: String,
    expr: parse::Expr,
}

/// An XPath match: an element and, if selected, one of its attributes.
#[derive(Debug, Clone)]
pub struct Match<'a> {
    /// The element. A match of the document node yields the root element.
    pub element: &'a Element,
    /// Child indexes from the root to the element, as [`Element::at`] takes them.
    pub path: Vec<usize>,
    /// Name and value, if the match is an attribute.
    pub attribute: Option<(&'a str, &'a str)>,
}

/// An XPath parse or evaluation error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages are the documentation")]
pub enum XPathError {
    #[error("XPath `{text}`: {problem} at character {column}")]
    Syntax {
        text: String,
        column: usize,
        problem: String,
    },
    #[error("XPath `{text}`: it evaluates to a value, not elements")]
    NotElements { text: String },
    #[error("XPath `{text}` takes too long; use a more specific path")]
    TooExpensive { text: String },
}

impl XPath {
    /// Parses an expression.
    pub fn parse(text: &str) -> Result<Self, XPathError> {
        let expr = parse::parse(text).map_err(|(column, problem)| XPathError::Syntax {
            text: text.into(),
            column: column + 1,
            problem,
        })?;
        Ok(Self {
            text: text.into(),
            expr,
        })
    }

    /// The expression as it was written.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// All matches in the document of this root, in document order.
    pub fn select<'a>(&self, root: &'a Element) -> Result<Vec<Match<'a>>, XPathError> {
        if let Some(found) = fast_path::select(&self.expr, root) {
            return Ok(found);
        }
        let document = eval::Document::new(root);
        let failed = |failure| match failure {
            eval::EvalError::OutOfFuel => XPathError::TooExpensive {
                text: self.text.clone(),
            },
            eval::EvalError::NotNodes => XPathError::NotElements {
                text: self.text.clone(),
            },
        };
        let nodes = document.evaluate(&self.expr).map_err(failed)?;
        Ok(nodes
            .into_iter()
            .map(|node| document.build_match(node))
            .collect())
    }

    /// The first match in document order.
    pub fn first<'a>(&self, root: &'a Element) -> Result<Option<Match<'a>>, XPathError> {
        Ok(self.select(root)?.into_iter().next())
    }
}

/// Quotes text as an XPath string literal.
pub fn literal(text: &str) -> String {
    if !text.contains('\'') {
        return format!("'{text}'");
    }
    if !text.contains('"') {
        return format!("\"{text}\"");
    }
    let parts: Vec<String> = text.split('\'').map(|part| format!("'{part}'")).collect();
    format!("concat({})", parts.join(", \"'\", "))
}

#[cfg(test)]
mod tests;
