//! Upgrade from 3.x to 4.0: removes long-deprecated syntax. // rules/input §3.4

use std::collections::BTreeSet;

use super::{drop_empty_sets, for_each_matching, is_named, remove_matching, section};
use crate::cib::config::constraint::RESOURCE_ATTRIBUTES;
use crate::xml::{Element, Node};

pub(super) fn transform(root: &mut Element) {
    inline_renaming_references(root);
    let Some(configuration) = root.child_mut("configuration") else {
        return;
    };
    upgrade_nvpairs(configuration);
    upgrade_cluster_options(root);
    upgrade_ping_nodes(root);
    upgrade_resources(root);
    if let Some(constraints) = section(root, "constraints") {
        split_multi_rule_locations(constraints);
        merge_lifetimes(constraints);
    }
    if let Some(topology) = section(root, "fencing-topology") {
        let index_too_high = |e: &Element| {
            e.is("fencing-level") && e.get("index").and_then(|i| i.parse::<u32>().ok()) > Some(9)
        };
        remove_matching(topology, &index_too_high);
    }
}

/// Replaces each `<nvpair>` that has both an `id-ref` and its own `name` with a standalone pair
/// that holds the referenced value.
fn inline_renaming_references(root: &mut Element) {
    let is_renaming_reference = |e: &Element| e.is("nvpair") && e.has("id-ref") && e.has("name");
    if !root.descendants().any(is_renaming_reference) {
        return;
    }
    let original = root.clone();
    let mut count = 0;
    for_each_matching(root, &is_renaming_reference, &mut |pair| {
        let reference = pair.get("id-ref").unwrap_or_default();
        let target = original
            .descendants()
            .find(|e| e.is("nvpair") && e.id() == Some(reference));
        let value = target.and_then(|e| e.get("value")).map(str::to_string);
        count += 1;
        let id = format!("pcmk__3_10_upgrade-{reference}-{count}");
        let name = pair.get("name").unwrap_or_default().to_string();
        *pair = Element::new("nvpair")
            .with("id", id)
            .with("name", name)
            .with_some("value", value);
    });
}

fn upgrade_nvpairs(configuration: &mut Element) {
    let no_value = |e: &Element| e.is("nvpair") && !e.has("value") && !e.has("id-ref");
    remove_matching(configuration, &no_value);
    for_each_matching(
        configuration,
        &|e| e.is("date_spec") && e.has("moon"),
        &mut |spec| {
            spec.unset("moon");
        },
    );
    let sets = [
        "meta_attributes",
        "instance_attributes",
        "utilization",
        "cluster_property_set",
    ];
    let has_duplicates = |set: &Element| {
        let names: Vec<_> = set.children().filter_map(|pair| pair.get("name")).collect();
        let default = set.children().any(|e| {
            e.get("value")
                .is_some_and(|v| v.eq_ignore_ascii_case("#default"))
        });
        sets.contains(&set.tag())
            && !default
            && names.iter().collect::<BTreeSet<_>>().len() < names.len()
    };
    for_each_matching(configuration, &has_duplicates, &mut |set| {
        let mut seen = BTreeSet::new();
        set.retain_children(|pair| match pair.get("name") {
            Some(name) if pair.is("nvpair") => seen.insert(name.to_string()),
            _ => true,
        });
    });
    let in_meta = |set: &Element, names: &[&str]| {
        set.is("meta_attributes") && set.children().any(|pair| is_named(pair, names))
    };
    const REMOVED_NAMES: [&str; 3] = ["restart-type", "can_fail", "role_after_failure"];
    for_each_matching(configuration, &|e| in_meta(e, &REMOVED_NAMES), &mut |set| {
        remove_matching(set, &|e| is_named(e, &REMOVED_NAMES))
    });
}

fn upgrade_cluster_options(root: &mut Element) {
    const RENAMED: [(&str, &str); 3] = [
        ("crmd-finalization-timeout", "join-finalization-timeout"),
        ("crmd-integration-timeout", "join-integration-timeout"),
        ("crmd-transition-delay", "transition-delay"),
    ];
    let Some(crm_config) = section(root, "crm_config") else {
        return;
    };
    remove_matching(crm_config, &|e| is_named(e, &["remove-after-stop"]));
    for (old, new) in RENAMED {
        for_each_matching(crm_config, &|e| is_named(e, &[old]), &mut |pair| {
            pair.set("name", new)
        });
    }
    let poweroff =
        |e: &Element| is_named(e, &["stonith-action"]) && e.get("value") == Some("poweroff");
    for_each_matching(crm_config, &poweroff, &mut |pair| pair.set("value", "off"));
}

fn upgrade_ping_nodes(root: &mut Element) {
    let mut ping_nodes = Vec::new();
    let Some(nodes) = section(root, "nodes") else {
        return;
    };
    let is_ping = |e: &Element| e.is("node") && e.get("type") == Some("ping");
    for_each_matching(nodes, &is_ping, &mut |node| {
        node.set("type", "member");
        ping_nodes.extend(node.get("uname").map(str::to_string));
    });
    let Some(configuration) = root
        .child_mut("configuration")
        .filter(|_| !ping_nodes.is_empty())
    else {
        return;
    };
    let constraints = configuration.child_or_new("constraints");
    for name in ping_nodes {
        constraints.push(
            Element::new("rsc_location")
                .with("id", format!("pcmk__3_10_upgrade-ping-{name}"))
                .with("rsc-pattern", ".*")
                .with("node", name)
                .with("score", "-INFINITY")
                .with("resource-discovery", "never"),
        );
    }
}

fn upgrade_resources(root: &mut Element) {
    let Some(resources) = section(root, "resources") else {
        return;
    };
    for_each_matching(resources, &|e| e.is("master"), &mut |master| {
        let id = format!(
            "{}-pcmk__3_10_upgrade-meta",
            master.id().unwrap_or_default()
        );
        let promotable = Element::new("nvpair")
            .with("id", format!("{id}-promotable"))
            .with("name", "promotable")
            .with("value", "true");
        let meta = Element::new("meta_attributes")
            .with("id", id)
            .with("score", "INFINITY")
            .with_child(promotable);
        master.set_tag("clone");
        master.nodes_mut().insert(0, Node::Element(meta));
    });
    let has_masters =
        |e: &Element| matches!(e.tag(), "docker" | "podman" | "rkt") && e.has("masters");
    for_each_matching(resources, &has_masters, &mut |container| {
        let masters = container.get("masters").unwrap_or_default().to_string();
        container.unset("masters");
        if !container.has("promoted-max") {
            container.set("promoted-max", &masters);
        }
    });
    drop_unsupported_resources(root);
}

/// Removes resources of unsupported classes, and rkt bundles.
fn drop_unsupported_resources(root: &mut Element) {
    let Some(resources) = section(root, "resources") else {
        return;
    };
    let obsolete = |e: &Element| {
        let class = e.get("class").unwrap_or_default();
        class.eq_ignore_ascii_case("nagios") || class.eq_ignore_ascii_case("upstart")
    };
    let templates: BTreeSet<String> = resources
        .children_named("template")
        .filter(|e| obsolete(e))
        .filter_map(|e| e.id().map(str::to_string))
        .collect();
    let is_unsupported = |e: &Element| match e.tag() {
        "primitive" => obsolete(e) || e.get("template").is_some_and(|id| templates.contains(id)),
        "template" => obsolete(e),
        "bundle" => e.child("rkt").is_some(),
        _ => false,
    };
    let before = resources.clone();
    remove_matching(resources, &is_unsupported);
    let is_empty_collective = |e: &Element| match e.tag() {
        "group" => e.child("primitive").is_none(),
        "clone" => e.child("primitive").is_none() && e.child("group").is_none(),
        _ => false,
    };
    remove_matching(resources, &is_empty_collective);
    remove_matching(resources, &is_empty_collective);
    if before.ptr_eq(resources) || before == *resources {
        return;
    }
    let ids = |top: &Element| -> BTreeSet<String> {
        let tags = ["primitive", "group", "clone", "bundle", "template"];
        let found = top.descendants().filter(|e| tags.contains(&e.tag()));
        found.filter_map(|e| e.id().map(str::to_string)).collect()
    };
    let removed_ids: BTreeSet<String> = &ids(&before) - &ids(resources);
    let is_removed = |id: Option<&str>| id.is_some_and(|id| removed_ids.contains(id));
    let Some(configuration) = root.child_mut("configuration") else {
        return;
    };
    remove_matching(configuration, &|e| {
        matches!(e.tag(), "resource_ref" | "obj_ref") && is_removed(e.id())
    });
    let is_emptied_set =
        |e: &Element| e.is("resource_set") && !e.has_children() && !e.has("id-ref");
    let Some(constraints) = configuration.child_mut("constraints") else {
        return;
    };
    remove_matching(constraints, &|e| {
        RESOURCE_ATTRIBUTES
            .iter()
            .any(|name| is_removed(e.get(name)))
            || (e.children().any(is_emptied_set)
                && e.children_named("resource_set").all(is_emptied_set))
    });
    for_each_matching(
        constraints,
        &|e| e.children().any(is_emptied_set),
        &mut |constraint| {
            drop_empty_sets(constraint, &["resource_set"]);
        },
    );
}

/// Merges a constraint's lifetime into its only rule.
fn merge_lifetimes(constraints: &mut Element) {
    let original = constraints.clone();
    for_each_matching(
        constraints,
        &|e| e.child("lifetime").is_some(),
        &mut |constraint| {
            let lifetimes: Vec<Element> = constraint
                .children_named("lifetime")
                .flat_map(Element::children)
                .filter(|e| e.is("rule"))
                .cloned()
                .collect();
            constraint.retain_children(|e| !e.is("lifetime"));
            if !constraint.is("rsc_location") || lifetimes.is_empty() {
                return;
            }
            let id = format!(
                "pcmk__3_10_upgrade-{}-lifetime",
                constraint.id().unwrap_or_default()
            );
            let mut time = match <[Element; 1]>::try_from(lifetimes) {
                Ok([only]) => only,
                Err(several) => Element::new("rule")
                    .with("id", format!("{id}-any"))
                    .with("boolean-op", "or")
                    .with_children(several),
            };
            time.unset("score");
            let old = constraint.child("rule").cloned();
            constraint.retain_children(|e| !e.is("rule"));
            let mut both = Element::new("rule")
                .with("id", &id)
                .with("boolean-op", "and");
            match old {
                Some(mut rule) => {
                    let target = rule.get("id-ref").and_then(|id| original.find_id(id));
                    let source = target.unwrap_or(&rule).clone();
                    // Constraints that refer to the rule still need its score.
                    let mut references = original.descendants().filter_map(|e| e.get("id-ref"));
                    let is_shared = references.any(|id| source.id() == Some(id));
                    for name in ["score", "score-attribute", "role"] {
                        if let Some(value) = source.get(name) {
                            both.set(name, value);
                        }
                        if !is_shared {
                            rule.unset(name);
                        }
                    }
                    both.push(rule);
                }
                None => {
                    both.set("score", constraint.get("score").unwrap_or("0"));
                    let expression = Element::new("expression")
                        .with("id", format!("{id}-node"))
                        .with("attribute", "#uname")
                        .with("operation", "eq")
                        .with("value", constraint.get("node").unwrap_or_default());
                    let rule = Element::new("rule").with("id", format!("{id}-rule"));
                    both.push(rule.with_child(expression));
                    constraint.unset("score");
                    constraint.unset("node");
                }
            }
            both.push(time);
            constraint.push(both);
        },
    );
}

/// Splits a location constraint with several rules into one constraint per rule.
fn split_multi_rule_locations(constraints: &mut Element) {
    let several = |e: &Element| e.is("rsc_location") && e.children_named("rule").count() > 1;
    if !constraints.children().any(several) {
        return;
    }
    let old = constraints.nodes().to_vec();
    let new = constraints.nodes_mut();
    new.clear();
    for node in old {
        let Some(constraint) = node.as_element().filter(|e| several(e)) else {
            new.push(node);
            continue;
        };
        let id = constraint.id().unwrap_or_default();
        for (number, rule) in (1..).zip(constraint.children_named("rule")) {
            let mut copy = constraint.clone();
            copy.set("id", &format!("pcmk__3_10_upgrade-{id}-{number}"));
            copy.retain_children(|e| !e.is("rule") && (number == 1 || !e.is("resource_set")));
            if number > 1 {
                for set in constraint.children_named("resource_set") {
                    let mut set = set.clone();
                    let set_id = set
                        .id()
                        .map(|id| format!("pcmk__3_10_upgrade-{id}-{number}"));
                    set_id.iter().for_each(|id| set.set("id", id));
                    copy.push(set);
                }
                // The first copy defines the rules of the lifetime.
                let lifetimes = copy.children_mut().filter(|e| e.is("lifetime"));
                for time in lifetimes.flat_map(|lifetime| lifetime.children_mut()) {
                    if let Some(target) = time.id().map(str::to_string) {
                        *time = Element::new("rule").with("id-ref", target);
                    }
                }
            }
            copy.push(rule.clone());
            new.push(Node::Element(copy));
        }
    }
}
