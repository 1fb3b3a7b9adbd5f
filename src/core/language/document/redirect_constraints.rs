//! Redirects a resource's constraints to the new group or clone that contains it. A constraint left
//! on the member would not apply to the group or clone as a whole, which could then be placed where
//! the operator did not intend.

use std::collections::BTreeSet;

use crate::{
    cib::config::constraint::{self, RESOURCE_ATTRIBUTES},
    xml::Element,
};

/// A constraint that was redirected from a member to its new collective, or from a deleted
/// collective to its first member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RedirectedConstraint {
    /// The constraint id.
    pub constraint: String,
    /// The resource that it referenced.
    pub from: String,
    /// The resource that the constraint references now. `None` if the constraint was deleted
    /// because it only related two members to each other.
    pub to: Option<String>,
}

/// Returns the resources referenced by all constraints not listed in `except`.
pub(super) fn referenced_resources(
    constraints: &Element,
    except: &BTreeSet<String>,
) -> BTreeSet<String> {
    let others = constraints
        .children()
        .filter(|constraint| !constraint.id().is_some_and(|id| except.contains(id)));
    others
        .flat_map(constraint::referenced_resources)
        .map(str::to_owned)
        .collect()
}

/// Replaces references to `from` with `to` in all constraints not listed in `except`.
pub(super) fn redirect_references(
    constraints: &mut Element,
    from: &str,
    to: &str,
    except: &BTreeSet<String>,
) -> Vec<RedirectedConstraint> {
    let is_affected = |constraint: &Element| {
        !constraint.id().is_some_and(|id| except.contains(id))
            && constraint::referenced_resources(constraint).any(|id| id == from)
    };
    if !constraints.children().any(is_affected) {
        return Vec::new();
    }
    let mut redirected_constraints = Vec::new();
    let mut retained = Vec::new();
    for node in constraints.nodes() {
        let Some(constraint) = node
            .as_element()
            .filter(|constraint| is_affected(constraint))
        else {
            retained.push(node.clone());
            continue;
        };
        let renamed = with_reference_replaced(constraint, from, to);
        redirected_constraints.push(RedirectedConstraint {
            constraint: constraint.id().unwrap_or_default().to_owned(),
            from: from.to_owned(),
            to: renamed.is_some().then(|| to.to_owned()),
        });
        retained.extend(renamed.map(Into::into));
    }
    *constraints.nodes_mut() = retained;
    redirected_constraints
}

/// Returns the constraint with the reference replaced, or `None` if it would relate a resource to
/// itself.
fn with_reference_replaced(constraint: &Element, from: &str, to: &str) -> Option<Element> {
    let mut new = constraint.clone();
    for end in RESOURCE_ATTRIBUTES {
        if new.get(end) == Some(from) {
            new.set(end, to);
        }
    }
    let is_self_reference = |a: &str, b: &str| new.has(a) && new.get(a) == new.get(b);
    if is_self_reference("rsc", "with-rsc") || is_self_reference("first", "then") {
        return None;
    }
    let related = new.is("rsc_order") || new.is("rsc_colocation");
    let mut named = BTreeSet::new();
    for set in new.children_mut().filter(|part| part.is("resource_set")) {
        for one in set.children_mut().filter(|one| one.id() == Some(from)) {
            one.set("id", to);
        }
        set.retain_children(|one| named.insert(one.id().unwrap_or_default().to_owned()));
    }
    if named.is_empty() {
        return Some(new);
    }
    new.retain_children(|part| !part.is("resource_set") || part.has_children());
    if named.len() < 2 && related {
        return None;
    }
    Some(to_simple_ordering(&new).unwrap_or(new))
}

/// Converts an ordering with a single two-member set to a simple ordering.
fn to_simple_ordering(order: &Element) -> Option<Element> {
    let mut sets = order.children_named("resource_set");
    let (set, None) = (sets.next()?, sets.next()) else {
        return None;
    };
    let plain = order.is("rsc_order") && set.attr_count() == usize::from(set.has("id"));
    let mut ids = set.children().filter_map(Element::id);
    let (true, Some(first), Some(then), None) = (plain, ids.next(), ids.next(), ids.next()) else {
        return None;
    };
    let mut pair = order.clone();
    pair.retain_children(|part| !part.is("resource_set"));
    Some(pair.with("first", first).with("then", then))
}
