//! Helpers shared by several commands for reading and changing one attribute of one CIB object.

use std::collections::BTreeSet;

use crate::xml::{Element, id_of};

/// The kind of attribute set that holds an nvpair.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AttributeSetKind {
    /// Resource parameters or node attributes.
    Params,
    /// Meta attributes.
    Meta,
    /// Utilization.
    Utilization,
}

impl AttributeSetKind {
    /// Returns the XML element name.
    pub fn tag(self) -> &'static str {
        match self {
            AttributeSetKind::Params => "instance_attributes",
            AttributeSetKind::Meta => "meta_attributes",
            AttributeSetKind::Utilization => "utilization",
        }
    }
}

/// Finds a resource by id, together with its parent resource, if any.
pub fn find_resource_element<'a>(
    root: &'a Element,
    id: &str,
) -> Option<(&'a Element, Option<&'a Element>)> {
    fn below<'a>(parent: &'a Element, id: &str) -> Option<(&'a Element, Option<&'a Element>)> {
        for child in parent.children() {
            if child.id() == Some(id) && is_resource(child.tag()) {
                return Some((child, is_resource(parent.tag()).then_some(parent)));
            }
            if is_resource(child.tag())
                && let Some(found) = below(child, id)
            {
                return Some(found);
            }
        }
        None
    }
    below(root.descend(&["configuration", "resources"])?, id)
}

/// Whether an element with this tag is a resource.
pub fn is_resource(tag: &str) -> bool {
    matches!(
        tag,
        "primitive" | "group" | "clone" | "master" | "bundle" | "template"
    )
}

/// Returns the value of an nvpair, ignoring sets with rules.
pub fn get_nvpair<'a>(owner: &'a Element, set: AttributeSetKind, name: &str) -> Option<&'a str> {
    owner
        .children_named(set.tag())
        .filter(|set| set.child("rule").is_none())
        .flat_map(|set| set.children_named("nvpair"))
        .find(|pair| pair.get("name") == Some(name))?
        .get("value")
}

/// Modifies the resource with this id in place.
pub fn with_resource(root: &mut Element, id: &str, modify: &mut dyn FnMut(&mut Element)) -> bool {
    fn below(parent: &mut Element, id: &str, modify: &mut dyn FnMut(&mut Element)) -> bool {
        for child in parent
            .children_mut()
            .filter(|child| is_resource(child.tag()))
        {
            if child.id() == Some(id) {
                modify(child);
                return true;
            }
            if child.children().any(|inner| is_resource(inner.tag())) && below(child, id, modify) {
                return true;
            }
        }
        false
    }
    let Some(resources) = root
        .child_mut("configuration")
        .and_then(|found| found.child_mut("resources"))
    else {
        return false;
    };
    below(resources, id, modify)
}

/// Sets or removes an nvpair.
pub(crate) fn put_nvpair(
    owner: &mut Element,
    set: AttributeSetKind,
    name: &str,
    value: Option<&str>,
    prefix: &str,
    used: &BTreeSet<String>,
) {
    let is_plain_set = |child: &Element| {
        child.is(set.tag()) && child.child("rule").is_none() && !child.has("id-ref")
    };
    let Some(value) = value else {
        for found in owner.children_mut().filter(|child| is_plain_set(child)) {
            found.retain_children(|pair| pair.get("name") != Some(name));
        }
        owner.retain_children(|child| !is_plain_set(child) || child.has_children());
        return;
    };
    let pairs = owner
        .children_mut()
        .filter(|child| is_plain_set(child))
        .flat_map(Element::children_mut);
    if let Some(pair) = pairs
        .into_iter()
        .find(|pair| pair.get("name") == Some(name))
    {
        pair.set("value", value);
        return;
    }
    if !owner.children().any(is_plain_set) {
        let id = unused_id(format!("{prefix}-{}", set.tag()), used);
        owner.push(Element::new(set.tag()).with("id", id));
    }
    if let Some(found) = owner.children_mut().find(|child| is_plain_set(child)) {
        let id = unused_id(format!("{}-{name}", found.id().unwrap_or(prefix)), used);
        found.push(
            Element::new("nvpair")
                .with("id", id)
                .with("name", name)
                .with("value", value),
        );
    }
}

fn unused_id(preferred: String, used: &BTreeSet<String>) -> String {
    let preferred = id_of(&preferred);
    let mut id = preferred.clone();
    let mut number = 0;
    while used.contains(&id) {
        id = format!("{preferred}-{number}");
        number += 1;
    }
    id
}

/// Returns all ids in use.
pub(crate) fn used_ids(root: &Element) -> BTreeSet<String> {
    root.child("configuration")
        .into_iter()
        .flat_map(Element::descendants)
        .filter_map(Element::id)
        .map(str::to_owned)
        .collect()
}

/// Finds a node entry by name.
pub fn find_node_element<'a>(root: &'a Element, name: &str) -> Option<&'a Element> {
    let nodes = root.descend(&["configuration", "nodes"])?;
    nodes.children().find(|node| {
        node.get("uname")
            .is_some_and(|known| known.eq_ignore_ascii_case(name))
    })
}

/// Modifies a node entry in place.
pub(crate) fn with_node(root: &mut Element, name: &str, modify: impl FnOnce(&mut Element)) {
    let nodes = root.child_or_new("configuration").child_or_new("nodes");
    let found = nodes.children_mut().find(|node| {
        node.get("uname")
            .is_some_and(|known| known.eq_ignore_ascii_case(name))
    });
    if let Some(node) = found {
        modify(node);
    }
}

/// Sets or removes a transient attribute, which is stored in the node's status and cleared when the
/// node leaves.
pub fn put_transient(
    root: &mut Element,
    node_id: &str,
    node_name: &str,
    name: &str,
    value: Option<&str>,
) {
    let status = root.child_or_new("status");
    if !status.children().any(|state| state.id() == Some(node_id)) {
        if value.is_none() {
            return;
        }
        status.push(
            Element::new("node_state")
                .with("id", node_id)
                .with("uname", node_name),
        );
    }
    let Some(state) = status
        .children_mut()
        .find(|state| state.id() == Some(node_id))
    else {
        return;
    };
    let owner = state.child_or_new("transient_attributes");
    if !owner.has("id") {
        owner.set("id", node_id);
    }
    let Some(value) = value else {
        for set in owner.children_mut() {
            set.retain_children(|pair| pair.get("name") != Some(name));
        }
        return;
    };
    let set = owner.child_or_new("instance_attributes");
    if !set.has("id") {
        set.set("id", &format!("status-{node_id}"));
    }
    let at = set
        .children_mut()
        .find(|pair| pair.get("name") == Some(name));
    match at {
        Some(pair) => pair.set("value", value),
        None => {
            let id = unused_id(format!("status-{node_id}-{name}"), &BTreeSet::new());
            set.push(
                Element::new("nvpair")
                    .with("id", id)
                    .with("name", name)
                    .with("value", value),
            );
        }
    }
}

/// The value of a transient attribute.
pub fn get_transient<'a>(root: &'a Element, node_id: &str, name: &str) -> Option<&'a str> {
    let state = root
        .child("status")?
        .children()
        .find(|state| state.id() == Some(node_id))?;
    let sets = state
        .child("transient_attributes")?
        .children_named("instance_attributes");
    sets.flat_map(Element::children)
        .find(|pair| pair.get("name") == Some(name))?
        .get("value")
}
