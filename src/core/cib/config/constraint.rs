//! Resources referenced by a constraint.

use crate::xml::Element;

/// Constraint attributes that reference a resource. Resource sets can reference more.
pub const RESOURCE_ATTRIBUTES: [&str; 4] = ["rsc", "with-rsc", "first", "then"];

/// Returns the resources that a constraint references in its attributes and sets.
pub fn referenced_resources(constraint: &Element) -> impl Iterator<Item = &str> {
    let ends = RESOURCE_ATTRIBUTES
        .iter()
        .filter_map(|end| constraint.get(end));
    let in_sets = constraint
        .descendants()
        .filter(|part| part.is("resource_ref"));
    ends.chain(in_sets.filter_map(Element::id))
}
