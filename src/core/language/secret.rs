//! Masks secret values, which are recognized by their attribute name. `show` prints a mask in place
//! of the value, as crmsh does with its `obscure` patterns. In input, a mask stands for the
//! existing value.

use std::sync::LazyLock;

use glob::{MatchOptions, Pattern};
use regex::Regex;

use crate::xml::Element;

/// The text printed instead of a secret.
pub const MASK: &str = "******";

/// Name fragments whose values are always secret.
pub const SECRET_NAME_PATTERN: &str = "passw|secret|token|community|auth_pass";

static SECRET_NAME_REGEX: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(&format!("(?i){SECRET_NAME_PATTERN}")).ok());

/// Selects the values to mask: those with a secret name, and those matching additional patterns.
#[derive(Debug, Default)]
pub struct SecretMasker {
    patterns: Vec<Pattern>,
}

impl SecretMasker {
    /// Also masks names that match this glob pattern.
    pub fn add_pattern(&mut self, glob: &str) -> Result<(), String> {
        let pattern = Pattern::new(glob).map_err(|error| format!("{glob:?}: {error}"))?;
        self.patterns.push(pattern);
        Ok(())
    }

    /// Whether the value with this name is secret.
    pub fn is_secret(&self, name: &str) -> bool {
        let case = MatchOptions {
            case_sensitive: false,
            ..MatchOptions::default()
        };
        SECRET_NAME_REGEX
            .as_ref()
            .is_none_or(|secret| secret.is_match(name))
            || self
                .patterns
                .iter()
                .any(|pattern| pattern.matches_with(name, case))
    }

    /// Returns a configuration or patch with secrets masked. References to secrets (`lrm://`) are
    /// not masked.
    pub fn masked(&self, element: &Element) -> Element {
        let mut masked = element.clone();
        self.mask(&mut masked);
        masked
    }

    fn mask(&self, element: &mut Element) {
        let is_secret = |pair: &Element| match (pair.get("name"), pair.get("value")) {
            (Some(name), Some(value)) => {
                self.is_secret(name) && !value.is_empty() && !value.starts_with("lrm://")
            }
            _ => false,
        };
        if is_secret(element) {
            element.set("value", MASK);
        }
        // A patch contains the new value twice: in the change list and in the result.
        let result = element.child("change-result");
        if element.is("change") && result.is_some_and(|result| result.children().any(is_secret)) {
            let list = element.child_mut("change-list");
            for attr in list.into_iter().flat_map(Element::children_mut) {
                if attr.get("name") == Some("value") {
                    attr.set("value", MASK);
                }
            }
        }
        for child in element.children_mut() {
            self.mask(child);
        }
    }
}

/// Returns the error for a masked value whose original is unknown.
pub fn unknown(name: &str) -> String {
    format!("the value of {name} is masked, and the original value is unknown")
}

/// The hint for the error that [`unknown`] returns.
pub const UNKNOWN_VALUE_HINT: &str =
    "specify the real value: `crm configure show` masks it, but `crm configure save FILE` does not";

/// Whether any value in the element is masked.
pub fn has_mask(element: &Element) -> bool {
    element.get("value") == Some(MASK) || element.children().any(has_mask)
}

/// Replaces each mask with the value from the previous version. Pairs are matched by id. Pairs
/// without an id, such as those parsed from statements, are matched by name. If the previous value
/// of a pair is unknown or ambiguous, returns the pair's name as the error.
pub fn unmask(element: &mut Element, former: Option<&Element>) -> Result<(), String> {
    if element.get("value") == Some(MASK)
        && let Some(name) = element.get("name").map(str::to_owned)
    {
        let value = match (former, element.id()) {
            (None, _) => None,
            (Some(former), Some(id)) => former
                .find_id(id)
                .filter(|pair| pair.get("name") == Some(&name))
                .and_then(|pair| pair.get("value")),
            (Some(former), None) => unique_value(former, &name),
        };
        let Some(value) = value else {
            return Err(name);
        };
        element.set("value", value);
    }
    let mut children = element.children_mut();
    children.try_for_each(|child| unmask(child, former))
}

/// Returns the value with this name, if it is unambiguous.
fn unique_value<'e>(element: &'e Element, name: &str) -> Option<&'e str> {
    let mut found = Vec::new();
    collect_values(element, name, &mut found);
    found.dedup();
    match found.as_slice() {
        [value] => Some(value),
        _ => None,
    }
}

fn collect_values<'e>(element: &'e Element, name: &str, found: &mut Vec<&'e str>) {
    if element.get("name") == Some(name) {
        found.extend(element.get("value"));
    }
    for child in element.children() {
        collect_values(child, name, found);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse, write};

    fn read(text: &str) -> Element {
        parse(text, &Limits::CIB).expect("XML")
    }

    const FENCE: &str = "<primitive id=\"f\"><instance_attributes id=\"f-i\">\
        <nvpair id=\"f-1\" name=\"ip\" value=\"192.0.2.1\"/><nvpair id=\"f-2\" name=\"passwd\" value=\"hunter2\"/>\
        <nvpair id=\"f-3\" name=\"snmp_priv_password\" value=\"lrm://\"/></instance_attributes></primitive>";

    #[test]
    fn mask_and_unmask_round_trip() {
        let fence = read(FENCE);
        let mut secrets = SecretMasker::default();
        assert!(secrets.is_secret("auth_pass") && !secrets.is_secret("passive"));
        let masked = secrets.masked(&fence);
        let text = write::compact(&masked);
        assert!(
            !text.contains("hunter2") && text.contains("192.0.2.1"),
            "{text}"
        );
        assert!(text.contains("lrm://"), "{text}");
        secrets.add_pattern("i*").expect("a pattern");
        let text = write::compact(&secrets.masked(&fence));
        assert!(!text.contains("192.0.2.1"), "{text}");
        assert!(secrets.add_pattern("[").is_err());
        let mut restored = masked;
        unmask(&mut restored, Some(&fence)).expect("the original values are known");
        assert_eq!(restored, fence);
    }

    #[test]
    fn secrets_in_patches_are_masked() {
        let old = read(FENCE);
        let mut new = old.clone();
        let set = new
            .child_mut("instance_attributes")
            .expect("the set exists");
        set.nodes_mut().remove(1);
        set.push(read(
            "<nvpair id=\"f-2\" name=\"passwd\" value=\"correct-horse\"/>",
        ));
        set.push(read(
            "<nvpair id=\"f-4\" name=\"auth_token\" value=\"battery\"/>",
        ));
        let whole = |primitive: Element| Element::new("cib").with_child(primitive);
        let patch = crate::cib::patch::diff(&whole(old), &whole(new)).to_element();
        let (unmasked, masked) = (
            write::compact(&patch),
            write::compact(&SecretMasker::default().masked(&patch)),
        );
        for secret in ["correct-horse", "battery"] {
            assert!(unmasked.contains(secret), "{unmasked}");
            assert!(!masked.contains(secret), "{masked}");
        }
    }

    #[test]
    fn mask_without_previous_value_is_rejected_by_name() {
        let mut new = SecretMasker::default().masked(&read(FENCE));
        assert_eq!(unmask(&mut new, None), Err("passwd".to_owned()));
        let other = read("<primitive id=\"f\"/>");
        assert_eq!(unmask(&mut new, Some(&other)), Err("passwd".to_owned()));
    }
}
