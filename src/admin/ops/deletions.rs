//! Protects running resources from a text that omits them. A generator that fails halfway leaves a
//! file that is valid, and would delete everything that was to follow.

use std::collections::BTreeSet;

use super::facts::{facts_of, running_on};
use crate::{cib::Cib, failure::Failure, terms::CrmExit, xml::Element};

/// Maximum number of resources named in a refusal.
const MAX_NAMED: usize = 20;

/// Returns the primitives and bundles that are in the configuration `old`, but not in `new`.
/// Removing a group or a clone around them deletes no service.
pub fn deleted_resources(old: &Element, new: &Element) -> BTreeSet<String> {
    fn ids(configuration: &Element) -> BTreeSet<&str> {
        let all = configuration.child("resources").into_iter();
        let all = all.flat_map(Element::descendants);
        let services = all.filter(|it| it.is("primitive") || it.is("bundle"));
        services.filter_map(Element::id).collect()
    }
    let (old, new) = (ids(old), ids(new));
    old.difference(&new).map(|id| (*id).to_owned()).collect()
}

/// Fails if the CIB `new` lacks a resource that runs according to `old`, and `is_omitted` says that
/// nobody asked for its deletion. The caller adds the hint.
pub fn refuse_omitted(
    old: &Element,
    new: &Element,
    is_omitted: impl Fn(&str) -> bool,
) -> Result<(), Failure> {
    let configurations = old.child("configuration").zip(new.child("configuration"));
    let mut deleted = configurations.map_or_else(BTreeSet::new, |it| deleted_resources(it.0, it.1));
    deleted.retain(|id| is_omitted(id));
    if deleted.is_empty() {
        return Ok(());
    }
    let facts = facts_of(&Cib::new(old.clone()));
    let describe = |id: &String| Some(format!("{id} (on {})", running_on(&facts, id)?));
    let mut running = deleted.iter().filter_map(describe);
    let mut named: Vec<String> = running.by_ref().take(MAX_NAMED).collect();
    named.extend(running.next().map(|_| "more".to_owned()));
    if named.is_empty() {
        return Ok(());
    }
    let text = format!(
        "the new configuration would stop and delete running resources: {}",
        named.join(", ")
    );
    Err(Failure::new(CrmExit::UNSAFE, text))
}
