//! Resources referenced by a constraint.

use crate::xml::Element;

/// Constraint attributes that reference a resource. Resource sets can reference more.
pub const ENDS: [&str; 4] = ["rsc", "with-rsc", "first", "then"];

/// Returns the resources that a constraint references in its attributes and sets.
pub fn named(constraint: &Element) -> impl Iterator<Item = &str> {
    let ends = ENDS.iter().filter_map(|end| constraint.get(end));
    let in_sets = constraint
        .descendants()
        .filter(|part| part.is("resource_ref"));
    ends.chain(in_sets.filter_map(Element::id))
}
