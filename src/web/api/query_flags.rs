//! The query string of a request that changes the cluster. A parameter that is meant to limit the
//! change is honoured or rejected, because ignoring it would change more than the client intended.

use super::problem::Problem;
use systole_admin::failure::Failure;

/// Fields that limit a change and are accepted only in the body, but see [`take_node`].
const BODY_ONLY_FIELDS: [&str; 9] = [
    "how",
    "force",
    "shown",
    "confirm_within_s",
    "node",
    "on",
    "until_reboot",
    "ban",
    "for",
];

/// The commit options that may be given in the query string.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct QueryFlags {
    /// Return the plan without applying the change.
    pub(super) dry_run: bool,
    /// Refuse a change that deletes an object.
    pub(super) safe: bool,
}

impl QueryFlags {
    /// Parses the query parameters. Unrelated ones, such as a tracing id, are ignored.
    ///
    /// # Errors
    /// Names a flag with an invalid value, or a field that belongs in the body.
    pub(super) fn parse(query: &[(String, String)]) -> Result<Self, Problem> {
        let mut flags = Self::default();
        for (name, value) in query {
            let is = |field: &str| names_field(name, field);
            if is("dry_run") {
                flags.dry_run |= parse_flag(name, value)?;
            } else if is("safe") {
                flags.safe |= parse_flag(name, value)?;
            } else if let Some(field) = BODY_ONLY_FIELDS.into_iter().find(|field| is(field)) {
                let text = format!("nothing was done: {name:?} is not accepted in the query");
                let hint = format!("send {field:?} in the JSON body");
                return Err(Failure::usage(text).with_hint(hint).into());
            }
        }
        Ok(flags)
    }
}

/// Whether a parameter names the field, also in spellings such as `dryRun` and `dry-run`.
fn names_field(name: &str, field: &str) -> bool {
    let given = name.replace(['_', '-'], "");
    given.eq_ignore_ascii_case(&field.replace('_', ""))
}

/// Removes `node` from the query of an action that can be limited to one node, and returns the node
/// that the query or the body names.
///
/// # Errors
/// Rejects an empty name and different names.
pub(super) fn take_node(
    query: &mut Vec<(String, String)>,
    mut node: Option<String>,
) -> Result<Option<String>, Failure> {
    for (_, given) in query.extract_if(.., |(name, _)| names_field(name, "node")) {
        if given.is_empty() || node.as_ref().is_some_and(|it| *it != given) {
            let text = "nothing was done: \"node\" is empty or has different values";
            return Err(Failure::usage(text).with_hint("name one node, or omit it for all nodes"));
        }
        node = Some(given);
    }
    Ok(node)
}

/// Parses a boolean. A flag without a value is set.
fn parse_flag(name: &str, value: &str) -> Result<bool, Failure> {
    match value.to_ascii_lowercase().as_str() {
        "" | "true" | "1" => Ok(true),
        "false" | "0" => Ok(false),
        _ => {
            let text = format!("nothing was done: {name}={value:?} is not a boolean");
            Err(Failure::usage(text).with_hint("use true or false"))
        }
    }
}
