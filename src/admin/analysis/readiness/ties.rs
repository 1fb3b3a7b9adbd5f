//! Finds the resources whose faults a change makes matter to others.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    cib::{Cib, config::constraint::referenced_resources},
    ops::facts::{facts_of, running_on},
    xml::Element,
};

/// Returns the primitives that run nowhere, and that the new `configuration` moves into a group or
/// names in a new colocation or ordering. They are checked again although they have not changed.
pub fn newly_tied(old: &Element, configuration: &Element) -> BTreeSet<String> {
    let Some(before) = old.child("configuration") else {
        return BTreeSet::new();
    };
    let known: BTreeSet<&str> = ties(before).filter_map(Element::id).collect();
    let added = ties(configuration).filter(|it| it.id().is_none_or(|id| !known.contains(id)));
    let named: BTreeSet<&str> = added.flat_map(referenced_resources).collect();
    let former = parents(before);
    let is_tied = |(id, parent): &(&str, Option<&str>)| {
        let is_named = named.contains(id) || parent.is_some_and(|it| named.contains(it));
        (former.get(id)).is_some_and(|old| is_named || parent.is_some() && old != parent)
    };
    let tied = parents(configuration).into_iter().filter(is_tied);
    let mut tied: BTreeSet<String> = tied.map(|it| it.0.to_owned()).collect();
    if !tied.is_empty() {
        let facts = facts_of(&Cib::new(old.clone()));
        tied.retain(|id| running_on(&facts, id).is_none());
    }
    tied
}

fn ties(configuration: &Element) -> impl Iterator<Item = &Element> {
    let all = configuration.child("constraints").into_iter();
    (all.flat_map(Element::children)).filter(|it| it.is("rsc_colocation") || it.is("rsc_order"))
}

/// Returns the ID of each primitive's top-level group or clone.
fn parents(configuration: &Element) -> BTreeMap<&str, Option<&str>> {
    let all = configuration.child("resources").into_iter();
    let members = all.flat_map(Element::children).flat_map(|top| {
        let parent = top.id().filter(|_| !top.is("primitive"));
        let primitives = top.descendants().filter(|it| it.is("primitive"));
        primitives.filter_map(move |it| Some((it.id()?, parent)))
    });
    members.collect()
}
