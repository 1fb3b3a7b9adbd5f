//! Index of object positions by name. A linear search for each of 20,000 objects takes minutes.

use std::collections::BTreeMap;

use super::{is_resource, tree::path_to};
use crate::xml::{Element, Node};

/// Sections that may hold thousands of objects.
const INDEXED_SECTIONS: [&str; 5] = ["resources", "constraints", "tags", "acls", "alerts"];

/// Maps each id in the indexed sections to the position of a top-level element: the element with
/// that id, or its top-level ancestor.
///
/// Stored positions ignore removals since the index was built, so a removal does not renumber the
/// later elements.
#[derive(Clone, Debug, Default)]
pub(super) struct PositionIndex {
    by_name: BTreeMap<(&'static str, String), usize>,
    /// Sorted positions of the elements removed from the resources section.
    removed: Vec<usize>,
}

/// The only section from which elements are removed during a load. A resource is removed from the
/// top level when it moves into its group.
const RESOURCES_SECTION: &str = "resources";

fn indexed_section(tag: &str) -> Option<&'static str> {
    INDEXED_SECTIONS.into_iter().find(|large| *large == tag)
}

impl PositionIndex {
    pub(super) fn build(configuration: &Element) -> Self {
        let mut positions = Self::default();
        for section in configuration.children() {
            let Some(tag) = indexed_section(section.tag()) else {
                continue;
            };
            for (at, node) in section.nodes().iter().enumerate() {
                if let Some(element) = node.as_element() {
                    positions.record_position(tag, element, at);
                }
            }
        }
        positions
    }

    /// Records the position of an element and of all resources in it.
    pub(super) fn record_position(&mut self, section: &str, element: &Element, at: usize) {
        let Some(section) = indexed_section(section) else {
            return;
        };
        let position = self.index_position(section, at);
        self.index_element(section, element, position);
    }

    fn index_element(&mut self, section: &'static str, element: &Element, position: usize) {
        if let Some(id) = element.id() {
            self.by_name.insert((section, id.to_owned()), position);
        }
        for inner in element.children().filter(|inner| is_resource(inner.tag())) {
            self.index_element(section, inner, position);
        }
    }

    /// Converts an element's current position to its stored position, which ignores removals.
    fn index_position(&self, section: &str, at: usize) -> usize {
        if section != RESOURCES_SECTION {
            return at;
        }
        let (mut low, mut high) = (0, self.removed.len());
        while low < high {
            let middle = usize::midpoint(low, high);
            match self.removed[middle] - middle <= at {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        at + low
    }

    /// Returns the position of the section's child that matches the predicate. The position that
    /// the index records for `id` is tried first.
    pub(super) fn find(
        &self,
        section: &Element,
        id: &str,
        predicate: impl Fn(&Element) -> bool,
    ) -> Option<usize> {
        let nodes = section.nodes();
        let is_match = |at: &usize| {
            nodes
                .get(*at)
                .and_then(Node::as_element)
                .is_some_and(&predicate)
        };
        let Some(tag) = indexed_section(section.tag()) else {
            return (0..nodes.len()).find(is_match);
        };
        let position = *self.by_name.get(&(tag, id.to_owned()))?;
        let at = match tag {
            RESOURCES_SECTION => {
                position - self.removed.partition_point(|removed| *removed < position)
            }
            _ => position,
        };
        // Objects of different kinds may share a name, so fall back to a linear search if the
        // indexed element does not match.
        Some(at)
            .filter(is_match)
            .or_else(|| (0..nodes.len()).find(is_match))
    }

    /// Returns the path to a resource, whether top-level or inside a collective.
    pub(super) fn path_to(&self, resources: &Element, id: &str) -> Option<Vec<usize>> {
        let contains_id = |element: &Element| {
            let is_candidate = is_resource(element.tag()) || element.is("template");
            is_candidate && (element.id() == Some(id) || path_to(element, id).is_some())
        };
        let at = self.find(resources, id, contains_id)?;
        let top = resources.nodes()[at].as_element()?;
        let rest = match top.id() == Some(id) {
            true => Vec::new(),
            false => path_to(top, id)?,
        };
        Some([vec![at], rest].concat())
    }

    /// Records the removal of the resource at this position.
    pub(super) fn record_removal(&mut self, at: usize) {
        let position = self.index_position(RESOURCES_SECTION, at);
        let before = self.removed.partition_point(|removed| *removed < position);
        self.removed.insert(before, position);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// The index stays correct after any sequence of removals, additions and replacements.
        #[test]
        fn index_tracks_positions_across_edits(steps in prop::collection::vec((0..3u8, any::<prop::sample::Index>()), 0..60)) {
            let named = |at: usize| Element::new("primitive").with("id", format!("r{at}"));
            let resources = Element::new(RESOURCES_SECTION).with_children((0..8).map(named));
            let mut configuration = Element::new("configuration").with_child(resources);
            let mut positions = PositionIndex::build(&configuration);
            let mut next_number = 8;
            for (what, which) in steps {
                let resources = configuration.child_or_new(RESOURCES_SECTION);
                let count = resources.nodes().len();
                let at = if what == 2 || count == 0 { count } else { which.index(count) };
                if what == 0 && at < count {
                    resources.nodes_mut().remove(at);
                    positions.record_removal(at);
                } else {
                    let element = named(next_number);
                    next_number += 1;
                    positions.record_position(RESOURCES_SECTION, &element, at);
                    super::super::put_at(resources, at, element);
                }
                let resources = configuration.child_or_new(RESOURCES_SECTION);
                for (at, element) in resources.children().enumerate() {
                    let id = element.id().unwrap_or_default();
                    // Require a hit on the first probe, because the linear fallback would hide a
                    // wrong index.
                    let looked_at = std::cell::Cell::new(0);
                    let found = positions.find(resources, id, |one| {
                        looked_at.set(looked_at.get() + 1);
                        one.id() == Some(id)
                    });
                    prop_assert_eq!((found, looked_at.get()), (Some(at), 1));
                }
            }
        }
    }
}
