//! The configuration with which a cluster starts after a forced quorum.

use std::collections::BTreeMap;

use crate::cib::Cib;
use crate::policy::facts::{Facts, ResourceKind};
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
/// resource that is blocked or awaits fencing after a failure, and to one that was unmanaged until
/// an unconfirmed change was rolled back. A bundle is held as a whole, because its containers and IP
/// addresses have no elements of their own.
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
            let is_stuck = rsc.flags.blocked || (rsc.flags.failed && node.unclean);
            if node.maintenance || is_stuck || (!rsc.flags.managed && is_managed_now(id)) {
                candidates.insert(id.to_owned(), node.name.clone());
                let ancestors = std::iter::successors(Some(rsc), |it| {
                    it.parent.map(|at| &before_rollback.rscs[at])
                });
                for bundle in ancestors.filter(|it| matches!(it.kind, ResourceKind::Bundle(_))) {
                    let id = bundle.id.base().to_owned();
                    candidates.entry(id).or_insert_with(|| node.name.clone());
                }
            }
        }
    }
    let mut root = cib.root().clone();
    let configuration = root.child_or_new("configuration");
    let properties = configuration.child_or_new("crm_config");
    let set = ("cluster_property_set", "cib-bootstrap-options");
    set_value(properties, set, "stop-all-resources", "true", cib);
    let mut unmanaged = BTreeMap::new();
    for_each_primitive_or_bundle(configuration.child_or_new("resources"), &mut |rsc| {
        let found = rsc.id().and_then(|id| candidates.remove_entry(id));
        if let Some((id, node)) = found.filter(|_| rsc.get("class") != Some("stonith")) {
            let set_id = format!("{id}-meta_attributes");
            set_value(
                rsc,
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

fn for_each_primitive_or_bundle(parent: &mut Element, action: &mut dyn FnMut(&mut Element)) {
    for child in parent.children_mut() {
        if child.is("primitive") || child.is("bundle") {
            action(child);
        }
        for_each_primitive_or_bundle(child, action);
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::force_quorum::read_facts;
    use crate::xml::Limits;

    const AGENT: &str = r#"class="ocf" provider="heartbeat" type="Dummy""#;

    /// Returns a CIB in which the resource `active` runs on the node n2.
    fn cib_with(resources: &str, active: &str, maintenance: bool) -> Cib {
        let key = "1:1:0:00000000-0000-0000-0000-000000000000";
        let text = format!(
            r#"<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0" have-quorum="1">
              <configuration><crm_config/>
                <nodes><node id="1" uname="n1"/><node id="2" uname="n2">
                  <instance_attributes id="n2-attributes">
                    <nvpair id="n2-maintenance" name="maintenance" value="{maintenance}"/>
                  </instance_attributes>
                </node></nodes>
                <resources>{resources}</resources><constraints/>
              </configuration>
              <status><node_state id="2" uname="n2"><lrm id="2"><lrm_resources>
                <lrm_resource id="{active}" {AGENT}>
                  <lrm_rsc_op id="{active}_last_0" operation_key="{active}_start_0"
                    operation="start" call-id="1" rc-code="0" op-status="0" interval="0"
                    transition-key="{key}" transition-magic="0:0;{key}"/>
                </lrm_resource>
              </lrm_resources></lrm></node_state></status>
            </cib>"#
        );
        Cib::parse(text, &Limits::STORED).unwrap()
    }

    fn hold(cib: &Cib, before_rollback: &Cib, survivor: &str) -> HeldConfiguration {
        let (facts, before) = (read_facts(cib), read_facts(before_rollback));
        hold_resources(cib, &facts, &before, &NodeName::from(survivor))
    }

    fn assert_holds_only(held: &HeldConfiguration, id: &str) {
        assert_eq!(held.unmanaged.len(), 1);
        assert_eq!(held.unmanaged[id].as_str(), "n2");
        let pair = held
            .configuration
            .find_id(&format!("{id}-meta_attributes-is-managed"));
        assert_eq!(pair.unwrap().get("value"), Some("false"));
    }

    #[test]
    fn primitive_is_held_only_on_another_node_in_maintenance() {
        let db = format!(r#"<primitive id="db" {AGENT}/>"#);
        let (frozen, ready) = (cib_with(&db, "db", true), cib_with(&db, "db", false));
        assert_holds_only(&hold(&frozen, &frozen, "n1"), "db");
        assert!(hold(&frozen, &frozen, "n2").unmanaged.is_empty());
        assert!(hold(&ready, &ready, "n1").unmanaged.is_empty());
    }

    #[test]
    fn resource_whose_stop_failed_is_held_with_and_without_fencing() {
        let running = cib_with(&format!(r#"<primitive id="db" {AGENT}/>"#), "db", false);
        for fencing in [false, true] {
            let options = format!(
                r#"<crm_config><cluster_property_set id="options">
                  <nvpair id="fencing" name="stonith-enabled" value="{fencing}"/>
                </cluster_property_set></crm_config>"#
            );
            let text = crate::xml::write::compact(running.root())
                .replace("<crm_config/>", &options)
                .replace("db_start_0", "db_stop_0")
                .replace(r#"operation="start""#, r#"operation="stop""#)
                .replace(r#"rc-code="0""#, r#"rc-code="1""#)
                .replace("0:0;", "0:1;");
            assert!(text.contains("stonith-enabled"));
            let cib = Cib::parse(text, &Limits::STORED).unwrap();
            assert_holds_only(&hold(&cib, &cib, "n1"), "db");
        }
    }

    #[test]
    fn bundle_is_held_if_its_container_may_still_run() {
        let bundle = r#"<bundle id="web"><podman image="web"/></bundle>"#;
        let cib = cib_with(bundle, "web-podman-0", true);
        assert_holds_only(&hold(&cib, &cib, "n1"), "web");
    }

    #[test]
    fn resource_that_was_unmanaged_before_the_rollback_is_held() {
        let unmanaged = format!(
            r#"<primitive id="db" {AGENT}><meta_attributes id="meta">
              <nvpair id="managed" name="is-managed" value="false"/>
            </meta_attributes></primitive>"#
        );
        let before = cib_with(&unmanaged, "db", false);
        let after = cib_with(&format!(r#"<primitive id="db" {AGENT}/>"#), "db", false);
        assert_holds_only(&hold(&after, &before, "n1"), "db");
    }
}
