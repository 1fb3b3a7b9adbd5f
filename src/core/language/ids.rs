//! Generated ids, such as `p-instance_attributes`, `p-instance_attributes-ip` and `p-monitor-10s`.
//! Existing elements keep their ids. Collisions get the suffix `-0`, `-1`, ...

use std::collections::{BTreeMap, BTreeSet};

use crate::xml::{Element, id_of};

use super::parse::MEMBER_REF_TAG;

/// Whether the `id` attribute of an element with this tag is a reference or a node id, rather than
/// the definition of an XML id. Node ids have their own namespace.
fn id_is_reference(tag: &str) -> bool {
    matches!(
        tag,
        MEMBER_REF_TAG | "resource_ref" | "obj_ref" | "role" | "node"
    )
}

/// Returns all ids defined in an element's subtree.
pub(crate) fn defined_ids(element: &Element) -> BTreeSet<String> {
    let own = element
        .descendants()
        .filter(|part| !id_is_reference(part.tag()));
    own.filter_map(Element::id).map(str::to_owned).collect()
}

/// Returns an id that occurs twice among an object's elements and member references.
pub(crate) fn find_duplicate_id(object: &Element) -> Option<&str> {
    let mut found = BTreeSet::new();
    object
        .descendants()
        .filter(|part| part.is(MEMBER_REF_TAG) || !id_is_reference(part.tag()))
        .filter_map(Element::id)
        .find(|id| !found.insert(*id))
}

/// Generates ids for the object's elements that have none.
pub(crate) fn generate_ids(object: &mut Element, used: &mut BTreeSet<String>) {
    if object.is("fencing-topology") {
        let mut next_suffix = 0;
        for level in object.children_mut().filter(|level| !level.has("id")) {
            let id = reserve_id("fencing", &mut next_suffix, used);
            level.set("id", &id);
        }
        return;
    }
    let id = match object.tag() {
        "node" => object.get("uname"),
        _ => object.id(),
    };
    let id = id.unwrap_or_default().to_owned();
    generate_child_ids(object, &id, &id, used);
}

/// Generates ids for the children of `parent`. `id` is the id of `parent`, and `object_id` is the
/// id of the object that `parent` belongs to.
fn generate_child_ids(
    parent: &mut Element,
    id: &str,
    object_id: &str,
    used: &mut BTreeSet<String>,
) {
    let mut recipients = 0;
    let mut next_suffixes = BTreeMap::new();
    for (index, child) in parent.children_mut().enumerate() {
        let tag = child.tag().to_owned();
        if tag == "recipient" {
            recipients += 1;
        }
        if matches!(
            tag.as_str(),
            MEMBER_REF_TAG | "resource_ref" | "obj_ref" | "role"
        ) || is_resource_tag(&tag)
        {
            continue;
        }
        if child.has("id-ref") {
            continue;
        }
        if tag == "operations"
            || tag.starts_with("select")
            || matches!(tag.as_str(), "network" | "storage")
        {
            let inner = child.id().map_or_else(|| id.to_owned(), str::to_owned);
            generate_child_ids(child, &inner, object_id, used);
            continue;
        }
        if let Some(own) = child.id().map(str::to_owned) {
            generate_child_ids(child, &own, object_id, used);
            continue;
        }
        let wanted = match tag.as_str() {
            "nvpair" => format!("{id}-{}", child.get("name").unwrap_or("nvpair")),
            "op" => format!(
                "{id}-{}-{}",
                child.get("name").unwrap_or("op"),
                child.get("interval").unwrap_or("0")
            ),
            "expression" | "date_expression" | "rsc_expression" | "op_expression" => {
                format!("{id}-expression")
            }
            "resource_set" | "acl_permission" => format!("{id}-{index}"),
            "attribute" => format!("{object_id}-{index}"),
            "recipient" => format!("{id}-recipient-{recipients}"),
            "instance_attributes"
            | "meta_attributes"
            | "utilization"
            | "rule"
            | "date_spec"
            | "duration"
            | "port-mapping"
            | "storage-mapping" => format!("{id}-{tag}"),
            _ => {
                generate_child_ids(child, id, object_id, used);
                continue;
            }
        };
        let own = reserve_id(
            &wanted,
            next_suffixes.entry(wanted.clone()).or_default(),
            used,
        );
        child.set("id", &own);
        generate_child_ids(child, &own, object_id, used);
    }
}

fn is_resource_tag(tag: &str) -> bool {
    matches!(tag, "primitive" | "group" | "clone" | "master" | "template")
}

/// Reserves the wanted id, adding a numeric suffix if it is taken. The search starts at
/// `next_suffix`, so that many siblings that want the same id do not take quadratic time.
fn reserve_id(wanted: &str, next_suffix: &mut usize, used: &mut BTreeSet<String>) -> String {
    let wanted = id_of(wanted);
    let mut id = wanted.clone();
    while !used.insert(id.clone()) {
        id = format!("{wanted}-{next_suffix}");
        *next_suffix += 1;
    }
    id
}

/// Copies ids from the previous version of an object to the corresponding new elements.
pub(crate) fn inherit_ids(new: &mut Element, old: &Element) {
    let mut taken = BTreeSet::new();
    for child in new.children_mut() {
        let counterpart = old
            .children()
            .enumerate()
            .find(|(at, former)| !taken.contains(at) && corresponds_to(child, former))
            .or_else(|| {
                let mut same = old.children().enumerate();
                same.find(|(at, former)| {
                    !taken.contains(at)
                        && former.is(child.tag())
                        && is_matched_by_position(child.tag())
                })
            });
        let Some((at, former)) = counterpart else {
            continue;
        };
        taken.insert(at);
        if let Some(id) = former.id()
            && !child.has("id")
            && !child.has("id-ref")
        {
            child.set("id", id);
        }
        inherit_ids(child, former);
    }
}

/// Whether elements with this tag have no name and are matched by position.
fn is_matched_by_position(tag: &str) -> bool {
    !matches!(tag, "nvpair" | "op" | "fencing-level")
        && !is_resource_tag(tag)
        && tag != MEMBER_REF_TAG
}

fn corresponds_to(new: &Element, old: &Element) -> bool {
    let same = |name: &str| new.get(name) == old.get(name);
    if !new.is(old.tag()) {
        return false;
    }
    if let Some(id) = new.id() {
        return old.id() == Some(id);
    }
    match new.tag() {
        "nvpair" => same("name") && same("id-ref"),
        "op" => same("name") && same("interval") && same("role"),
        "fencing-level" => {
            same("target") && same("target-pattern") && same("target-attribute") && same("index")
        }
        "expression" => same("attribute") && same("operation") && same("value"),
        "operations" => true,
        _ => false,
    }
}
