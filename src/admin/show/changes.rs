//! Formats configuration history entries and configuration diffs.

use similar::TextDiff;

use crate::{
    cib::config::constraint::RESOURCE_ATTRIBUTES,
    language::{Document, SecretMasker},
    ops::config_history::format_author,
    raft::HistoryEntry,
    terms::DateTime,
    xml::Element,
};

/// Maximum number of objects listed per change.
const MAX_LISTED_OBJECTS: usize = 6;

/// Formats a change on one line: number, time, version, client, author, node, objects and comment.
pub fn line(entry: &HistoryEntry) -> String {
    format!(
        "{:>5}  {}  {:<9}  {}",
        entry.number,
        DateTime::from_epoch(entry.time_s),
        entry.version,
        format_author_and_objects(entry)
    )
}

/// Formats a change without its time and version.
pub fn format_summary(entry: &HistoryEntry) -> String {
    format!("{}: {}", entry.number, format_author_and_objects(entry))
}

fn format_author_and_objects(entry: &HistoryEntry) -> String {
    let client = match entry.client.as_str() {
        "" => "?",
        client => client,
    };
    let mut out = format!("{client} by {}", format_author(entry));
    if !entry.node.is_empty() {
        out.push_str(&format!(" on {}", entry.node));
    }
    let names: Vec<String> = entry.objects.iter().map(ToString::to_string).collect();
    if !names.is_empty() {
        out.push_str(&format!(
            "  {}",
            names[..names.len().min(MAX_LISTED_OBJECTS)].join(" ")
        ));
    }
    if names.len() > MAX_LISTED_OBJECTS {
        out.push_str(&format!(" and {} more", names.len() - MAX_LISTED_OBJECTS));
    }
    if !entry.comment.is_empty() {
        out.push_str(&format!("  # {}", entry.comment));
    }
    out
}

/// Renders a configuration for display. Values with secret names are masked.
pub fn text_of(configuration: &Element) -> String {
    masked_text(&SecretMasker::default(), configuration)
}

/// Like `text_of`, limited to these objects and the objects that refer to them.
pub fn text_about(configuration: &Element, ids: &[&str]) -> String {
    masked_text_about(&SecretMasker::default(), configuration, ids)
}

/// Like `text_of`, with this masker.
#[doc(hidden)]
pub fn masked_text(secrets: &SecretMasker, configuration: &Element) -> String {
    Document::new(secrets.masked(configuration)).show(|_, _| true)
}

/// Like `text_about`, with this masker.
#[doc(hidden)]
pub fn masked_text_about(secrets: &SecretMasker, configuration: &Element, ids: &[&str]) -> String {
    Document::new(secrets.masked(configuration))
        .show(|_, element| ids.iter().any(|id| mentions(element, id)))
}

/// Whether an element has, contains or references this id.
pub fn mentions(element: &Element, id: &str) -> bool {
    let mut names = RESOURCE_ATTRIBUTES.into_iter().chain(["id", "template"]);
    names.any(|name| element.get(name) == Some(id))
        || element.children().any(|child| mentions(child, id))
}

/// The output for identical configurations.
pub const NO_DIFFERENCE: &str = "no difference";

/// Returns a unified diff of two configurations in crm shell syntax.
pub fn unified_diff(old: &Element, new: &Element) -> String {
    masked_diff(&SecretMasker::default(), old, new)
}

/// Like `unified_diff`, with this masker.
#[doc(hidden)]
pub fn masked_diff(secrets: &SecretMasker, old: &Element, new: &Element) -> String {
    if old == new {
        return NO_DIFFERENCE.to_owned();
    }
    let new = Document::new(secrets.masked_after(old, new)).show(|_, _| true);
    let old = masked_text(secrets, old);
    let diff = TextDiff::from_lines(&old, &new);
    let text = diff.unified_diff().context_radius(1).to_string();
    if text.is_empty() {
        "the difference is only in ids or in the order of objects, which --xml shows".to_owned()
    } else {
        text
    }
}
