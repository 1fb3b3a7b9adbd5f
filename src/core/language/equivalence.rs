//! Semantic comparison of configuration objects. It ignores attribute order, unreferenced ids,
//! default values, empty sets, and the relative order of children with different tags. The order of
//! children with the same tag, and of members, is significant.

use std::collections::{BTreeMap, BTreeSet};

use crate::xml::Element;

use super::{
    document::Document,
    parse::{MEMBER_REF_TAG, ObjectSection},
};

/// Whether two elements are semantically equal.
pub(crate) fn is_equivalent(a: &Element, b: &Element, referenced: &BTreeSet<String>) -> bool {
    canonical_form(a, referenced, true) == canonical_form(b, referenced, true)
}

/// Returns the canonical form of a child element.
pub(super) fn canonical_child(element: &Element, referenced: &BTreeSet<String>) -> String {
    canonical_form(element, referenced, false)
}

/// Lists the objects that differ between two configurations, one entry each. Object order is
/// ignored.
pub fn differences(old: &Element, new: &Element) -> Vec<String> {
    let mut referenced = referenced_ids(old);
    referenced.extend(referenced_ids(new));
    let (old, new) = (
        canonical_objects(old, &referenced),
        canonical_objects(new, &referenced),
    );
    let names: BTreeSet<&(ObjectSection, String)> = old.keys().chain(new.keys()).collect();
    let mut found = Vec::new();
    for name in names {
        match (old.get(name), new.get(name)) {
            (Some(old), Some(new)) if old == new => {}
            (old, new) => {
                let text =
                    |side: Option<&String>| side.map_or("nothing", String::as_str).to_owned();
                found.push(format!("{}:\n  - {}\n  + {}", name.1, text(old), text(new)));
            }
        }
    }
    found
}

/// Returns the canonical form of every object. Empty option sets are omitted.
fn canonical_objects(
    configuration: &Element,
    referenced: &BTreeSet<String>,
) -> BTreeMap<(ObjectSection, String), String> {
    let document = Document::new(configuration.clone());
    let mut found = BTreeMap::new();
    for (section, element) in document.objects() {
        let options = matches!(
            section,
            ObjectSection::Property | ObjectSection::RscDefaults | ObjectSection::OpDefaults
        );
        if options && !element.has_children() {
            continue;
        }
        let mut element = element.clone();
        if section == ObjectSection::Node
            && element
                .get("type")
                .is_some_and(|kind| matches!(kind, "normal" | "member"))
        {
            element.unset("type");
        }
        let name = super::document::object_name(section, &element).to_owned();
        found.insert(
            (section, format!("{} {name}", element.tag())),
            canonical_form(&element, referenced, true),
        );
    }
    found
}

/// Returns an element's canonical form, which is equal for semantically equal elements.
fn canonical_form(element: &Element, referenced: &BTreeSet<String>, top: bool) -> String {
    let tag = element.tag();
    let mut attributes: Vec<(&str, &str)> = element
        .attrs()
        .filter(|(name, value)| match *name {
            "id" => top || is_id_significant(tag) || referenced.contains(*value),
            "boolean-op" => *value != "and",
            // `type="string"` is the default for `eq` and `ne`, so it is ignored there.
            "type" if tag == "expression" => {
                *value != "string" || !matches!(element.get("operation"), Some("eq" | "ne"))
            }
            "sequential" | "require-all" if tag == "resource_set" => *value != "true",
            _ => true,
        })
        .collect();
    attributes.sort_unstable();
    let mut out = format!("<{tag} {attributes:?}>");
    let mut parts: BTreeMap<&str, String> = BTreeMap::new();
    for node in element.nodes() {
        if let Some(comment) = node.as_comment() {
            // crmsh stores the leading `#` in the comment.
            let text = comment.trim_start_matches(|c: char| c == '#' || c.is_whitespace());
            let text = text.trim_end();
            out.push_str(&format!("<!--{text}-->"));
        }
        let Some(child) = node.as_element() else {
            continue;
        };
        if child.is(MEMBER_REF_TAG) || super::document::is_resource(child.tag()) {
            // Members are separate objects.
            let member = format!("<{MEMBER_REF_TAG} {:?}>", child.id());
            parts.entry(MEMBER_REF_TAG).or_default().push_str(&member);
        } else if is_significant(child, referenced) {
            let text = canonical_form(child, referenced, false);
            parts.entry(child.tag()).or_default().push_str(&text);
        }
    }
    parts.values().for_each(|text| out.push_str(text));
    out.push_str(&format!("</{tag}>"));
    out
}

/// Whether an element is significant. An empty, unreferenced set is not.
fn is_significant(element: &Element, referenced: &BTreeSet<String>) -> bool {
    let list = matches!(
        element.tag(),
        "instance_attributes" | "meta_attributes" | "utilization" | "operations"
    );
    !list
        || element.has_children()
        || element.has("id-ref")
        || element.id().is_some_and(|id| referenced.contains(id))
}

fn is_id_significant(tag: &str) -> bool {
    matches!(
        tag,
        MEMBER_REF_TAG | "resource_ref" | "obj_ref" | "role" | "port-mapping" | "storage-mapping"
    )
}

/// Returns the ids referenced by an `id-ref`.
pub(crate) fn referenced_ids(root: &Element) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut stack = vec![root];
    while let Some(element) = stack.pop() {
        found.extend(element.get("id-ref").map(str::to_owned));
        stack.extend(element.children());
    }
    found
}
