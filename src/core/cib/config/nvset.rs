//! Name-value sets (`meta_attributes`, `instance_attributes`, `cluster_property_set`, ...) for
//! callers that cannot evaluate rules. Sets with a rule are skipped. // rules/input §4

use std::collections::BTreeMap;

use crate::{cib::Cib, terms::Score, xml::Element};

/// The set that tools write cluster options to. It takes precedence over all others.
pub const BOOTSTRAP: &str = "cib-bootstrap-options";

/// Returns the parent's sets with this tag, highest precedence first. References are resolved
/// within `top`.
pub fn sets<'a>(top: &'a Element, parent: &'a Element, tag: &str) -> Vec<&'a Element> {
    let mut sets: Vec<&Element> = parent
        .children()
        .filter(|set| set.is(tag))
        .filter_map(|set| resolve(top, set))
        .filter(|set| set.child("rule").is_none())
        .collect();
    // With equal scores, the later set takes precedence.
    sets.reverse();
    sets.sort_by_key(|set| {
        let score = set.get("score").and_then(Score::parse).unwrap_or_default();
        (set.id() != Some(BOOTSTRAP), std::cmp::Reverse(score))
    });
    sets
}

/// Returns the effective name-value pairs of a parent.
pub fn values<'a>(top: &'a Element, parent: &'a Element, tag: &str) -> BTreeMap<&'a str, &'a str> {
    let mut out = BTreeMap::new();
    for (name, value) in sets(top, parent, tag)
        .into_iter()
        .flat_map(|set| pairs(top, set))
    {
        if value.eq_ignore_ascii_case("#default") {
            out.remove(name);
        } else {
            out.entry(name).or_insert(value);
        }
    }
    out
}

/// Returns the effective value of one name in a parent.
pub fn value<'a>(top: &'a Element, parent: &'a Element, tag: &str, name: &str) -> Option<&'a str> {
    values(top, parent, tag).get(name).copied()
}

pub(super) fn cluster_option<'a>(cib: &'a Cib, name: &str) -> Option<&'a str> {
    let crm_config = cib.section("crm_config")?;
    value(cib.root(), crm_config, "cluster_property_set", name)
}

/// Names and values of one set, in document order.
pub fn pairs<'a>(top: &'a Element, set: &'a Element) -> impl Iterator<Item = (&'a str, &'a str)> {
    let pairs = set.children().filter(|pair| pair.is("nvpair"));
    pairs.filter_map(move |pair| {
        let pair = resolve(top, pair)?;
        Some((pair.get("name")?, pair.get("value")?))
    })
}

/// Returns the element itself if it has no `id-ref`. Otherwise returns the referenced element, or
/// `None` unless exactly one element matches.
pub fn resolve<'a>(top: &'a Element, element: &'a Element) -> Option<&'a Element> {
    let Some(reference) = element.get("id-ref") else {
        return Some(element);
    };
    let is_match = |e: &&Element| e.is(element.tag()) && e.id() == Some(reference);
    let mut found = top.descendants().filter(is_match);
    match (found.next(), found.next()) {
        (Some(only), None) => Some(only),
        _ => None,
    }
}
