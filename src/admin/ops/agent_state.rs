//! State that resource agents and fence handlers keep in the configuration section.
//!
//! This state records which replica has current data. If the state is dropped or an older version
//! is restored, a replica with stale data can be promoted. Commands that replace the whole
//! configuration therefore carry the state over.

use std::collections::BTreeSet;

use crate::xml::{Element, Node};

/// Name patterns of the cluster properties and node attributes that agents write. Each pattern has
/// a `*` at one end.
const AGENT_ATTRIBUTE_PATTERNS: [&str; 7] = [
    "*_REPL_INFO",     // mysql, mariadb, redis
    "*-data-status",   // pgsql
    "rmq-node-attr-*", // rabbitmq-cluster
    "db2hadr_*",       // db2
    "hana_*",          // SAPHana
    "lpa_*",           // SAPHana
    "master-*",        // permanent promotion scores
];

/// The id prefix of the constraints of DRBD's `crm-fence-peer.sh`.
const DRBD_FENCE_PREFIX: &str = "drbd-fence-";

/// Returns the key that identifies an element as agent state: the id of a fence handler's
/// constraint, or the name of an agent's attribute. `None` for other elements.
fn state_key(element: &Element) -> Option<&str> {
    if element.is("rsc_location") {
        return element.id().filter(|id| id.starts_with(DRBD_FENCE_PREFIX));
    }
    let name = element.get("name").filter(|_| element.is("nvpair"))?;
    let matches = |pattern: &&str| match pattern.strip_prefix('*') {
        Some(suffix) => name.ends_with(suffix),
        None => name.starts_with(pattern.trim_end_matches('*')),
    };
    AGENT_ATTRIBUTE_PATTERNS.iter().any(matches).then_some(name)
}

fn is_attribute_set(element: &Element) -> bool {
    element.is("cluster_property_set") || element.is("instance_attributes")
}

/// Returns all elements of a configuration that hold agent state.
fn state_elements(configuration: &Element) -> impl Iterator<Item = &Element> {
    let sections = ["crm_config", "nodes", "constraints"].into_iter();
    let sections = sections.filter_map(|name| configuration.child(name));
    let all = sections.flat_map(Element::descendants);
    all.filter(|element| state_key(element).is_some())
}

/// The keys of the agent state that differs between two configurations.
pub fn changed_keys(before: &Element, after: &Element) -> BTreeSet<String> {
    let only_in = |one, other| {
        state_elements(one).filter(move |it| !state_elements(other).any(|same| same == *it))
    };
    let all = only_in(before, after).chain(only_in(after, before));
    all.filter_map(state_key).map(str::to_owned).collect()
}

/// Whether two configurations differ in agent state and in nothing else.
pub fn is_only_difference(before: &Element, after: &Element) -> bool {
    let rest = |configuration: &Element| {
        let mut rest = configuration.clone();
        remove(&mut rest, &|it| state_key(it).is_some());
        rest
    };
    before != after && rest(before) == rest(after)
}

/// Removes matching agent state from a configuration. Also removes any set that becomes empty as a
/// result.
fn remove(parent: &mut Element, should_remove: &dyn Fn(&Element) -> bool) {
    let is_emptied = |it: &Element| {
        is_attribute_set(it) && it.has_children() && it.children().all(should_remove)
    };
    parent.retain_children(|child| !should_remove(child) && !is_emptied(child));
    for child in parent.children_mut() {
        if is_attribute_set(child)
            || matches!(child.tag(), "crm_config" | "nodes" | "node" | "constraints")
        {
            remove(child, should_remove);
        }
    }
}

/// Replaces the agent state in the configuration `earlier` with the agent state in `live`. Does not
/// touch the keys listed in `except`. Keeps the fence handler constraints of resources that exist
/// only in `earlier`.
pub fn synchronize(earlier: &mut Element, live: &Element, except: &BTreeSet<String>) {
    remove(earlier, &|it| {
        let is_current = it.get("rsc").is_none_or(|rsc| has_resource(live, rsc));
        is_current && state_key(it).is_some_and(|key| !except.contains(key))
    });
    carry_over(earlier, live, except);
}

/// Copies agent state from the configuration `live` into the configuration `new`. Skips the keys
/// listed in `except`. Also skips state whose resource or node does not exist in `new`. Elements
/// keep their positions, so that a diff shows no change.
pub(crate) fn carry_over(new: &mut Element, live: &Element, except: &BTreeSet<String>) {
    let is_kept = |it: &Element| state_key(it).is_some_and(|key| !except.contains(key));
    let constraints = live.child("constraints").into_iter();
    for (index, constraint) in constraints.flat_map(positions) {
        let rsc = constraint.get("rsc");
        if is_kept(constraint) && rsc.is_none_or(|rsc| has_resource(new, rsc)) {
            upsert_child(new.child_or_new("constraints"), index, constraint);
        }
    }
    if let Some(properties) = live.child("crm_config") {
        carry_attributes(new.child_or_new("crm_config"), properties, &is_kept);
    }
    let nodes = new.child_mut("nodes").into_iter();
    for node in nodes.flat_map(Element::children_mut) {
        let mut live_node = live.child("nodes").into_iter().flat_map(Element::children);
        if let Some(live_node) = live_node.find(|it| it.get("uname") == node.get("uname")) {
            carry_attributes(node, live_node, &is_kept);
        }
    }
}

fn carry_attributes(new: &mut Element, live: &Element, is_kept: &dyn Fn(&Element) -> bool) {
    for (set_index, set) in positions(live).filter(|(_, it)| is_attribute_set(it)) {
        for (index, pair) in positions(set).filter(|(_, it)| is_kept(it)) {
            let sets = new.children_mut().filter(|it| is_attribute_set(it));
            let mut pairs = sets.flat_map(Element::children_mut);
            if let Some(named) = pairs.find(|it| state_key(it) == state_key(pair)) {
                named.set("value", pair.get("value").unwrap_or_default());
                continue;
            }
            drop(pairs);
            let is_target_set = |it: &Element| is_attribute_set(it) && it.id() == set.id();
            if !new.children().any(is_target_set) {
                upsert_child(new, set_index, &set.without_children());
            }
            let target_set = new.children_mut().find(|it| is_target_set(it));
            upsert_child(target_set.expect("inserted above"), index, pair);
        }
    }
}

fn positions(parent: &Element) -> impl Iterator<Item = (usize, &Element)> {
    let nodes = parent.nodes().iter().enumerate();
    nodes.filter_map(|(index, node)| Some((index, node.as_element()?)))
}

/// Inserts `child` at `index`, or replaces the child that has its id.
fn upsert_child(parent: &mut Element, index: usize, child: &Element) {
    if let Some(same) = parent.children_mut().find(|it| it.id() == child.id()) {
        *same = child.clone();
        return;
    }
    let nodes = parent.nodes_mut();
    nodes.insert(index.min(nodes.len()), Node::Element(child.clone()));
}

fn has_resource(configuration: &Element, id: &str) -> bool {
    let resources = configuration.child("resources");
    resources.is_some_and(|resources| resources.find_id(id).is_some())
}

/// The keys of the agent state in `old` that `new` lacks.
pub(crate) fn dropped_keys<'a>(old: &'a Element, new: &Element) -> BTreeSet<&'a str> {
    let new_keys: BTreeSet<&str> = state_elements(new).filter_map(state_key).collect();
    let all = state_elements(old).filter_map(state_key);
    all.filter(|key| !new_keys.contains(key)).collect()
}
