//! Preserves the original XML of objects that an edit does not change: spelling, order of children
//! and position. Showing a configuration and loading it back is therefore a no-op, however it was
//! first written.

use std::collections::{BTreeMap, BTreeSet};

use crate::xml::{Element, Node};

use super::is_resource;
use crate::language::equivalence;

/// Replaces each element of `new` with its counterpart in `old` if the two are semantically equal,
/// and returns whether any was replaced. The comparison includes the ids in `explicit_ids`.
pub(super) fn restore_unchanged(
    new: &mut Element,
    old: &Element,
    explicit_ids: &BTreeSet<String>,
) -> bool {
    if new == old {
        return false;
    }
    let mut significant_ids = equivalence::referenced_ids(old);
    significant_ids.extend(equivalence::referenced_ids(new));
    significant_ids.extend(explicit_ids.iter().cloned());
    let mut any = false;
    for section in new.children_mut() {
        let former = old.children().find(|former| former.is(section.tag()));
        let Some(former) = former.filter(|former| *former != section) else {
            continue;
        };
        any |= if section.is("fencing-topology") {
            let levels = |section: &Element| {
                let mut levels: Vec<String> = section
                    .children()
                    .map(|level| equivalence::canonical_child(level, &significant_ids))
                    .collect();
                levels.sort_unstable();
                levels
            };
            let is_same = levels(section) == levels(former);
            if is_same {
                *section = former.clone();
            }
            is_same
        } else {
            restore_unchanged_children(section, former, &significant_ids)
        };
    }
    any
}

fn restore_unchanged_children(
    parent: &mut Element,
    old: &Element,
    significant_ids: &BTreeSet<String>,
) -> bool {
    let previous_by_key: BTreeMap<(&str, &str), &Element> = old
        .children()
        .map(|former| (identity_key(former), former))
        .collect();
    let mut any = false;
    for child in parent.children_mut() {
        let former = previous_by_key.get(&identity_key(child)).copied();
        let Some(former) = former.filter(|former| *former != child) else {
            continue;
        };
        if child.children().any(|member| is_resource(member.tag())) {
            any |= restore_unchanged_children(child, former, significant_ids);
        }
        if equivalence::is_equivalent(child, former, significant_ids) && former != child {
            *child = with_members(former, child);
            any = true;
        }
    }
    any
}

/// Returns a copy of `former` whose members are replaced by the members of `now`. Members are
/// separate objects, so they may have changed even if their group or clone has not.
fn with_members(former: &Element, now: &Element) -> Element {
    let mut members = now.children().filter(|child| is_resource(child.tag()));
    let mut restored = former.clone();
    for child in restored
        .children_mut()
        .filter(|child| is_resource(child.tag()))
    {
        if let Some(member) = members.next() {
            *child = member.clone();
        }
    }
    restored
}

/// Restores the previous order of existing objects and appends the new ones. The order matters
/// because the scheduler uses it to break ties. Also keeps what the language cannot express:
/// comments between objects, and empty option sets.
pub(super) fn restore_order(new: &mut Element, old: &Element) {
    for section in new.children_mut() {
        let former = old.children().find(|former| former.is(section.tag()));
        let Some(former) = former.filter(|former| *former != section) else {
            continue;
        };
        let mut remaining: Vec<Option<Node>> = std::mem::take(section.nodes_mut())
            .into_iter()
            .map(Some)
            .collect();
        let positions: BTreeMap<(String, String), usize> = remaining
            .iter()
            .enumerate()
            .filter_map(|(at, node)| {
                let (tag, name) = identity_key(node.as_ref()?.as_element()?);
                Some(((tag.to_owned(), name.to_owned()), at))
            })
            .collect();
        let mut nodes = Vec::new();
        for node in former.nodes() {
            let Some(element) = node.as_element() else {
                nodes.push(node.clone());
                continue;
            };
            let (tag, name) = identity_key(element);
            match positions.get(&(tag.to_owned(), name.to_owned())) {
                Some(at) => nodes.extend(remaining[*at].take()),
                None if is_empty_list(element) => nodes.push(node.clone()),
                None => {}
            }
        }
        nodes.extend(remaining.into_iter().flatten());
        *section.nodes_mut() = nodes;
    }
}

fn is_empty_list(element: &Element) -> bool {
    matches!(element.tag(), "cluster_property_set" | "meta_attributes") && !element.has_children()
}

/// Returns the key that matches an object across versions.
fn identity_key(element: &Element) -> (&str, &str) {
    let name = match element.tag() {
        "node" => element.get("uname"),
        _ => element.id(),
    };
    (element.tag(), name.unwrap_or_default())
}
