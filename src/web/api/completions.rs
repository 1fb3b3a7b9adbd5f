//! The crm shell's tab completion, for external configuration editors.

use serde::{Deserialize, Serialize};

use super::problem::Problem;
use super::request::{ApiRequest, ApiResponse};
use systole_admin::access::Access as _;
use systole_admin::completion::{Candidate, Offer, complete_in_text};

/// A configuration text and a cursor position in it.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(super) struct CompletionRequest {
    /// Statements in crm shell syntax.
    text: String,
    /// Cursor position in UTF-16 code units, as in browsers and editors. Defaults to the end.
    at: Option<usize>,
}

/// Completions at the cursor.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Completions {
    /// Start of the text that a completion replaces, up to the cursor.
    from: usize,
    /// The candidates that match the text typed so far.
    words: Vec<Candidate>,
}

pub(super) fn list_completions(request: &mut ApiRequest) -> Result<ApiResponse, Problem> {
    let CompletionRequest { text, at } = request.json_body()?;
    let at = at.map_or(text.len(), |at| utf16_to_byte_offset(&text, at));
    let Offer { from, words } = complete_in_text(&request.access.cib()?, &text, at);
    let from = text[..from].encode_utf16().count();
    ApiResponse::json(Completions { from, words })
}

/// Converts a UTF-16 offset to a byte offset, clamped to the end of the text.
fn utf16_to_byte_offset(text: &str, at: usize) -> usize {
    let mut units = 0;
    let mut characters = text.char_indices();
    let found = characters.find(|(_, character)| {
        let here = units;
        units += character.len_utf16();
        here >= at
    });
    found.map_or(text.len(), |(at, _)| at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_are_utf16_code_units() {
        let text = "a😀ü b";
        let found: Vec<usize> = (0..=8).map(|at| utf16_to_byte_offset(text, at)).collect();
        // An offset inside a character rounds up to its end.
        assert_eq!(found, [0, 1, 5, 5, 7, 8, 9, 9, 9]);
    }
}
