//! Submitted form data, and the possible responses.

use std::collections::BTreeSet;

use axum::http::StatusCode;

use super::layout::PageContent;

/// The fields of a request.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct FormFields {
    fields: Vec<(String, String)>,
    /// Whether to execute the action rather than preview it.
    pub(super) is_submission: bool,
}

impl FormFields {
    /// Wraps form fields or query parameters.
    pub(super) fn new(fields: Vec<(String, String)>, is_submission: bool) -> Self {
        Self {
            fields,
            is_submission,
        }
    }

    /// Returns a field's trimmed value, or `None` if it is empty.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        let mut all = self.fields.iter().filter(|(key, _)| key == name);
        all.next_back()
            .map(|(_, value)| value.trim())
            .filter(|it| !it.is_empty())
    }

    /// Returns a field's untrimmed value, with the browser's CRLF line endings converted to LF.
    pub(super) fn raw_text(&self, name: &str) -> Option<String> {
        let mut all = self.fields.iter().filter(|(key, _)| key == name);
        all.next_back()
            .map(|(_, value)| value.replace("\r\n", "\n"))
    }

    /// Returns all fields in order, with values as [`Self::raw_text`] returns them.
    pub(super) fn pairs(&self) -> impl Iterator<Item = (&str, String)> {
        let all = self.fields.iter();
        all.map(|(name, value)| (name.as_str(), value.replace("\r\n", "\n")))
    }

    /// Returns a copy with one more field.
    pub(super) fn with_field(&self, name: &str, value: &str) -> Self {
        let mut form = self.clone();
        form.fields.push((name.to_owned(), value.to_owned()));
        form
    }

    /// Returns the values of the ticked checkboxes with this name.
    pub(super) fn checked_values(&self, name: &str) -> BTreeSet<&str> {
        let all = self.fields.iter().filter(|(key, _)| key == name);
        all.map(|(_, value)| value.as_str()).collect()
    }
}

/// A response to the browser.
pub(super) enum PageResponse {
    /// A page.
    Page(StatusCode, PageContent),
    /// A redirect to the page that shows the result of a completed action.
    Redirect(String),
    /// A file: its content type and content.
    File(&'static str, String),
}

impl From<PageContent> for PageResponse {
    fn from(content: PageContent) -> Self {
        Self::Page(StatusCode::OK, content)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_field_counts_as_absent() {
        let fields = [
            ("to", " host1 "),
            ("for", ""),
            ("rail", "a"),
            ("rail", "b"),
            ("text", "a\r\n  b\r\n"),
        ];
        let fields = fields.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let form = FormFields::new(fields.to_vec(), true);
        assert_eq!(form.get("to"), Some("host1"));
        assert_eq!((form.get("for"), form.get("by")), (None, None));
        assert_eq!(form.checked_values("rail"), BTreeSet::from(["a", "b"]));
        assert_eq!(form.raw_text("text").as_deref(), Some("a\n  b\n"));
    }
}
