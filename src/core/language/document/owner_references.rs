//! Resolves an `id-ref` that names an object rather than one of its parts. As in crmsh, the
//! reference is changed to the id of that object's operations, rule or attribute set.

use std::collections::BTreeSet;

use super::Document;
use crate::{language::parse::Object, xml::Element};

/// Returns the tag and target of every `id-ref` in the objects.
pub(super) fn id_references(objects: &[Object]) -> BTreeSet<(String, String)> {
    let parts = objects.iter().flat_map(|it| it.element.descendants());
    parts
        .filter_map(|part| Some((part.tag().to_owned(), part.get("id-ref")?.to_owned())))
        .collect()
}

impl Document {
    /// Rewrites each reference that names an object so that it points to a child of that object.
    /// The object must have exactly one child with the same tag as the reference.
    pub(super) fn resolve_owner_references(&mut self, references: &BTreeSet<(String, String)>) {
        for (tag, name) in references {
            if let Some(id) = self.sole_child_id(name, tag) {
                replace_reference(&mut self.configuration, tag, name, &id);
            }
        }
    }

    fn sole_child_id(&self, owner: &str, tag: &str) -> Option<String> {
        let (_, element) = self.find(owner)?;
        let mut children = element.children_named(tag);
        let (child, None) = (children.next()?, children.next()) else {
            return None;
        };
        // A node's name may also be the id of an element. The reference then means that element and
        // is left unchanged.
        let mut all = self.configuration.descendants();
        if all.any(|part| part.is(tag) && part.id() == Some(owner)) {
            return None;
        }
        child.id().or(child.get("id-ref")).map(str::to_owned)
    }
}

fn replace_reference(element: &mut Element, tag: &str, from: &str, to: &str) {
    let refers = |part: &Element| part.is(tag) && part.get("id-ref") == Some(from);
    if refers(element) {
        element.set("id-ref", to);
    }
    for child in element.children_mut() {
        if child.descendants().any(refers) {
            replace_reference(child, tag, from, to);
        }
    }
}
