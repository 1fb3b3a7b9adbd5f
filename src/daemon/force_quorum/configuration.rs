//! The configuration with which a cluster starts after a forced quorum.

use std::collections::BTreeMap;

use crate::cib::Cib;
use crate::policy::facts::Facts;
use crate::terms::NodeName;
use crate::xml::Element;

/// A configuration under which no resource starts.
pub(super) struct HeldConfiguration {
    pub(super) configuration: Element,
    /// The resources that were made unmanaged, each with a node on which it may still run.
    pub(super) unmanaged: BTreeMap<String, NodeName>,
}

/// Sets `stop-all-resources`, and makes the resources of other nodes in maintenance unmanaged.
///
/// Such a resource keeps running when its node's daemon stops. Only the status section says that it
/// is there, so the new cluster would otherwise start it a second time. The same applies to a
/// resource that was unmanaged until an unconfirmed change was rolled back.
pub(super) fn hold_resources(
    cib: &Cib,
    facts: &Facts,
    before_rollback: &Facts,
    survivor: &NodeName,
) -> HeldConfiguration {
    let is_managed_now = |id: &str| {
        let mut rscs = facts.rscs.iter();
        rscs.any(|rsc| rsc.id.base() == id && rsc.flags.managed)
    };
    let mut candidates = BTreeMap::new();
    let nodes = before_rollback.nodes.iter();
    for node in nodes.filter(|node| node.name != *survivor) {
        for rsc in node.running.iter().map(|at| &before_rollback.rscs[*at]) {
            let id = rsc.id.base();
            if node.maintenance || (!rsc.flags.managed && is_managed_now(id)) {
                candidates.insert(id.to_owned(), node.name.clone());
            }
        }
    }
    let mut root = cib.root().clone();
    let configuration = root.child_or_new("configuration");
    let properties = configuration.child_or_new("crm_config");
    let set = ("cluster_property_set", "cib-bootstrap-options");
    set_value(properties, set, "stop-all-resources", "true", cib);
    let mut unmanaged = BTreeMap::new();
    for_each_primitive(configuration.child_or_new("resources"), &mut |primitive| {
        let found = primitive.id().and_then(|id| candidates.remove_entry(id));
        if let Some((id, node)) = found.filter(|_| primitive.get("class") != Some("stonith")) {
            let set_id = format!("{id}-meta_attributes");
            set_value(
                primitive,
                ("meta_attributes", &set_id),
                "is-managed",
                "false",
                cib,
            );
            unmanaged.insert(id, node);
        }
    });
    HeldConfiguration {
        configuration: configuration.clone(),
        unmanaged,
    }
}

fn for_each_primitive(parent: &mut Element, action: &mut dyn FnMut(&mut Element)) {
    for child in parent.children_mut() {
        match child.is("primitive") {
            true => action(child),
            false => for_each_primitive(child, action),
        }
    }
}

/// Sets a value in every set of `parent` that has it, and in the first set without a rule. If there
/// is no such set, one is created with the given tag and id. New ids are made unique in `cib`.
fn set_value(parent: &mut Element, (tag, id): (&str, &str), name: &str, value: &str, cib: &Cib) {
    let unique = |mut id: String| {
        while cib.root().find_id(&id).is_some() {
            id.push_str("-0");
        }
        id
    };
    let is_plain = |set: &Element| set.is(tag) && !set.has("id-ref") && set.child("rule").is_none();
    let is_named = |pair: &Element| pair.get("name") == Some(name);
    if !parent.children().any(is_plain) {
        parent.push(Element::new(tag).with("id", unique(id.to_owned())));
    }
    if let Some(set) = parent.children_mut().find(|set| is_plain(set))
        && !set.children().any(is_named)
    {
        let id = unique(format!("{}-{name}", set.id().unwrap_or(id)));
        set.push(Element::new("nvpair").with("id", id).with("name", name));
    }
    let sets = parent.children_mut().filter(|set| set.is(tag));
    for pair in sets.flat_map(Element::children_mut) {
        if is_named(pair) {
            pair.set("value", value);
        }
    }
}
