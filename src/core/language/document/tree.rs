//! Helpers for locating and replacing elements in the configuration tree.

use super::is_resource;
use crate::language::parse::ObjectSection;
use crate::xml::Element;

/// Collects all resources and templates below `parent`, including members of collectives.
pub(super) fn collect_resources<'a>(
    parent: &'a Element,
    found: &mut Vec<(ObjectSection, &'a Element)>,
) {
    for child in parent
        .children()
        .filter(|child| is_resource(child.tag()) || child.is("template"))
    {
        found.push((ObjectSection::Resource, child));
        collect_resources(child, found);
    }
}

/// Returns the path to the resource with this id.
pub(super) fn path_to(parent: &Element, id: &str) -> Option<Vec<usize>> {
    for (at, child) in parent.nodes().iter().enumerate() {
        let Some(child) = child
            .as_element()
            .filter(|child| is_resource(child.tag()) || child.is("template"))
        else {
            continue;
        };
        if child.id() == Some(id) {
            return Some(vec![at]);
        }
        if let Some(rest) = path_to(child, id) {
            return Some([vec![at], rest].concat());
        }
    }
    None
}

/// Removes the resources with these ids everywhere except in the object `keep`.
pub(super) fn remove_resources(parent: &mut Element, ids: &[String], keep: &str) {
    parent.retain_children(|child| {
        !is_resource(child.tag()) || !ids.iter().any(|id| child.id() == Some(id))
    });
    let inside = parent
        .children()
        .any(|child| child.children().any(|inner| is_resource(inner.tag())));
    if inside {
        for child in parent
            .children_mut()
            .filter(|child| child.id() != Some(keep))
        {
            let reaches =
                ids.iter().any(|id| path_to(child, id).is_some()) && path_to(child, keep).is_none();
            if reaches {
                remove_resources(child, ids, keep);
            }
        }
    }
}

/// Replaces the element with the same `key` attribute, or appends the element.
pub(super) fn upsert_element(section: &mut Element, element: Element, key: &str) {
    let at = section.nodes().iter().position(|node| {
        node.as_element()
            .is_some_and(|child| child.get(key) == element.get(key))
    });
    match at {
        Some(at) => section.nodes_mut()[at] = element.into(),
        None => section.push(element),
    }
}

/// Merges new values into existing attribute sets. Attributes and sets that are not mentioned are
/// kept. The sets of `new` stay apart, because each has its own score and rule.
pub(super) fn merge_attribute_sets(former: &Element, new: &Element) -> Element {
    let mut out = former.clone();
    for (name, value) in new.attrs().filter(|(name, _)| *name != "id") {
        out.set(name, value);
    }
    let mut taken = Vec::new();
    for child in new.children() {
        let position = if child.is("nvpair") {
            let is_same = |old: &Element| old.is("nvpair") && old.get("name") == child.get("name");
            out.children().position(is_same)
        } else {
            find_set_to_update(former, new, child, &taken)
        };
        let Some(position) = position else {
            out.push(child.clone());
            continue;
        };
        taken.push(position);
        let old = out.children_mut().nth(position).expect("it was found");
        if old.is("nvpair") {
            old.set("value", child.get("value").unwrap_or_default());
        } else if is_plain_set(old) && is_plain_set(child) {
            *old = merge_attribute_sets(old, child);
        } else {
            *old = child.clone();
        }
    }
    out
}

/// Whether a set has its own pairs, and always applies.
fn is_plain_set(set: &Element) -> bool {
    !set.has("id-ref") && set.child("rule").is_none()
}

/// Returns the position of the child of `former` that `set`, a child of `new`, updates: the one
/// with its id or reference, else a plain one with its score. A set without a score updates any
/// plain one. The positions in `taken` are updated by other sets.
fn find_set_to_update(
    former: &Element,
    new: &Element,
    set: &Element,
    taken: &[usize],
) -> Option<usize> {
    let find = |matches: &dyn Fn(&Element) -> bool| {
        let mut all = former.children().enumerate();
        all.position(|(at, old)| !taken.contains(&at) && old.is(set.tag()) && matches(old))
    };
    let is_named_by = |old: &Element, other: &Element| {
        let is_same = |name: &str| old.has(name) && old.get(name) == other.get(name);
        is_same("id") || is_same("id-ref")
    };
    let is_free = |old: &Element| {
        is_plain_set(old) && is_plain_set(set) && !new.children().any(|it| is_named_by(old, it))
    };
    find(&|old| is_named_by(old, set))
        .or_else(|| find(&|old| is_free(old) && old.get("score") == set.get("score")))
        .or_else(|| find(&|old| is_free(old) && !set.has("score")))
}
