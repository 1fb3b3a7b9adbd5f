//! Upgrade from 2.x to 3.0: renames options with underscores, moves defaults out of the cluster
//! options, and moves meta-attributes out of the parameters. // rules/input §3.3

use super::{
    add_nvpair, drop_empty_sets, find_nvpair, for_each_matching, is_named, remove_matching, section,
};
use crate::xml::{Element, Node};

pub(super) fn transform(root: &mut Element) {
    expand_references(root);
    upgrade_cluster_options(root);
    if let Some(nodes) = section(root, "nodes") {
        let normal = |e: &Element| e.is("node") && e.get("type") == Some("normal");
        for_each_matching(nodes, &normal, &mut |node| node.set("type", "member"));
    }
    if let Some(resources) = section(root, "resources") {
        let agents = |e: &Element| matches!(e.tag(), "primitive" | "template");
        for_each_matching(resources, &agents, &mut upgrade_parameters);
        let collectives = |e: &Element| {
            matches!(
                e.tag(),
                "primitive" | "template" | "group" | "clone" | "master"
            )
        };
        for_each_matching(resources, &collectives, &mut upgrade_meta_attributes);
        for_each_matching(resources, &agents, &mut upgrade_operations);
    }
    if let Some(constraints) = section(root, "constraints") {
        let scored = |e: &Element| {
            e.is("rsc_colocation") && (e.has("score-attribute") || e.has("score-attribute-mangle"))
        };
        for_each_matching(constraints, &scored, &mut |constraint| {
            constraint.unset("score-attribute");
            constraint.unset("score-attribute-mangle");
        });
    }
}

/// Replaces references to an operation's attribute set with copies of that set. The upgrade moves
/// some pairs out of operations' attribute sets. Without the copies, the elements that reference a
/// set would lose those pairs.
fn expand_references(root: &mut Element) {
    let shared: Vec<Element> = root
        .descendants()
        .filter(|op| op.is("op"))
        .flat_map(Element::children)
        .filter(|set| {
            set.id().is_some()
                && MOVED_OP_META_ATTRIBUTES
                    .iter()
                    .any(|name| find_nvpair(set, name).is_some())
        })
        .cloned()
        .collect();
    if shared.is_empty() {
        return;
    }
    let mut uses = 0;
    let refers = |e: &Element| {
        e.get("id-ref").is_some_and(|id| {
            shared
                .iter()
                .any(|set| set.is(e.tag()) && set.id() == Some(id))
        })
    };
    for_each_matching(root, &refers, &mut |reference| {
        let id = reference.get("id-ref").unwrap_or_default().to_string();
        let Some(set) = shared.iter().find(|set| set.id() == Some(id.as_str())) else {
            return;
        };
        uses += 1;
        let use_prefix = if uses > 1 {
            format!("{uses}_")
        } else {
            String::new()
        };
        let mut copy = set.clone();
        copy.set("id", &format!("_cibtr-2_{use_prefix}{id}"));
        for pair in copy.children_mut() {
            let own = pair.id().unwrap_or_default().to_string();
            pair.set("id", &format!("__cibtr-2_{use_prefix}{id}__{own}"));
        }
        *reference = copy;
    });
}

const UNDERSCORED_OPTIONS: [&str; 12] = [
    "cluster_recheck_interval",
    "dc_deadtime",
    "election_timeout",
    "no_quorum_policy",
    "remove_after_stop",
    "shutdown_escalation",
    "startup_fencing",
    "stonith_action",
    "stonith_enabled",
    "stop_orphan_actions",
    "stop_orphan_resources",
    "symmetric_cluster",
];

const DROPPED_OPTIONS: [&str; 4] = [
    "default-migration-threshold",
    "expected-quorum-votes",
    "notification-agent",
    "notification-recipient",
];

/// Returns the section, name and value that replace an obsolete cluster option.
fn replacement_default(
    name: &str,
    value: &str,
) -> Option<Option<(&'static str, &'static str, String)>> {
    let threshold = || ("rsc_defaults", "migration-threshold", "1".to_string());
    Some(match name {
        "default-action-timeout" => Some(("op_defaults", "timeout", value.into())),
        "default-resource-stickiness" => {
            Some(("rsc_defaults", "resource-stickiness", value.into()))
        }
        "is-managed-default" => Some(("rsc_defaults", "is-managed", value.into())),
        "default-resource-failure-stickiness" => (value == "-INFINITY").then(threshold),
        _ => return None,
    })
}

/// Returns the replacement for an obsolete cluster option, in crm shell syntax.
pub fn option_replacement(name: &str, value: &str) -> Option<String> {
    let (section, name, value) = replacement_default(&name.replace('_', "-"), value)??;
    Some(format!("{section} {name}={value}"))
}

fn upgrade_cluster_options(root: &mut Element) {
    let mut moved: Vec<(&'static str, Element)> = Vec::new();
    let Some(crm_config) = section(root, "crm_config") else {
        return;
    };
    let is_set = |e: &Element| e.is("cluster_property_set");
    for_each_matching(crm_config, &is_set, &mut |set| {
        let rule = set.child("rule").cloned();
        let set_id = set.id().unwrap_or("cluster").to_string();
        let old = set.nodes().to_vec();
        let mut retained: Vec<Node> = Vec::new();
        for node in old {
            let Some(pair) = node
                .as_element()
                .filter(|e| e.is("nvpair") && e.has("name"))
            else {
                retained.push(node);
                continue;
            };
            let (name, value) = (pair.get("name").unwrap_or_default(), pair.get("value"));
            let value = value.unwrap_or_default();
            let dashed = name.replace('_', "-");
            if DROPPED_OPTIONS.contains(&dashed.as_str()) {
                continue;
            }
            let mut pair = pair.clone();
            match replacement_default(&dashed, value) {
                Some(Some((section, name, value))) => {
                    pair.set("name", name);
                    pair.set("value", &value);
                    moved.push((
                        section,
                        build_defaults_set(&set_id, section, rule.as_ref(), pair),
                    ));
                    continue;
                }
                Some(None) => continue,
                None => {}
            }
            if UNDERSCORED_OPTIONS.contains(&name) {
                pair.set("name", &dashed);
            } else if dashed == "transition-idle-timeout" {
                pair.set("name", "cluster-delay");
            }
            retained.push(Node::Element(pair));
        }
        if *set.nodes() != retained {
            *set.nodes_mut() = retained;
        }
    });
    let Some(configuration) = root
        .child_mut("configuration")
        .filter(|_| !moved.is_empty())
    else {
        return;
    };
    // Insert at the front. Among sets of equal precedence the last one wins, and the defaults that
    // were configured explicitly must override the moved ones.
    for (section, set) in moved.into_iter().rev() {
        configuration
            .child_or_new(section)
            .nodes_mut()
            .insert(0, Node::Element(set));
    }
}

fn build_defaults_set(
    set_id: &str,
    section: &str,
    rule: Option<&Element>,
    pair: Element,
) -> Element {
    let name = pair.get("name").unwrap_or_default();
    let id = format!("{set_id}-{section}-{name}");
    let mut set = Element::new("meta_attributes").with("id", &id);
    if let Some(rule) = rule {
        let mut rule = rule.clone();
        rename_ids(&mut rule, &id);
        set.push(rule);
    }
    set.with_child(pair)
}

/// Prefixes the ids in a copy to keep them unique.
fn rename_ids(element: &mut Element, prefix: &str) {
    if let Some(id) = element.id().map(|id| format!("{prefix}-{id}")) {
        element.set("id", &id);
    }
    element
        .children_mut()
        .for_each(|child| rename_ids(child, prefix));
}

fn upgrade_parameters(rsc: &mut Element) {
    const COMMANDS: [&str; 6] = [
        "pcmk_list_cmd",
        "pcmk_monitor_cmd",
        "pcmk_off_cmd",
        "pcmk_on_cmd",
        "pcmk_reboot_cmd",
        "pcmk_status_cmd",
    ];
    let is_command = |e: &Element| is_named(e, &COMMANDS);
    for set in rsc
        .children_mut()
        .filter(|set| set.is("instance_attributes"))
    {
        for_each_matching(set, &is_command, &mut |pair| {
            let name = pair
                .get("name")
                .unwrap_or_default()
                .replace("_cmd", "_action");
            pair.set("name", &name);
        });
        let is_map = |e: &Element| is_named(e, &["pcmk_arg_map"]);
        let is_port = |e: &Element| e.get("value").is_some_and(|v| v.starts_with("port:"));
        remove_matching(set, &|e| is_map(e) && !is_port(e));
        for_each_matching(set, &is_map, &mut |pair| {
            let value = pair
                .get("value")
                .unwrap_or_default()
                .replacen("port:", "", 1);
            pair.set("name", "pcmk_host_argument");
            pair.set("value", &value);
        });
    }
}

fn upgrade_meta_attributes(rsc: &mut Element) {
    const ISOLATION: [&str; 4] = [
        "isolation",
        "isolation-host",
        "isolation-instance",
        "isolation-wrapper",
    ];
    for set in rsc.children_mut().filter(|set| set.is("meta_attributes")) {
        if ISOLATION
            .iter()
            .any(|name| find_nvpair(set, name).is_some())
        {
            remove_matching(set, &|e| is_named(e, &["target-role"]));
            let first = set.children().find(|e| is_named(e, &ISOLATION)).cloned();
            remove_matching(set, &|e| is_named(e, &ISOLATION));
            if let Some(mut pair) = first {
                pair.set("name", "target-role");
                pair.set("value", "Stopped");
                set.push(pair);
            }
        }
        let stickiness = |e: &Element| is_named(e, &["resource-failure-stickiness"]);
        remove_matching(set, &|e| {
            stickiness(e) && e.get("value") != Some("-INFINITY")
        });
        for_each_matching(set, &stickiness, &mut |pair| {
            pair.set("name", "migration-threshold");
            pair.set("value", "1");
        });
    }
}

/// Operation meta-attributes that old configurations list among the agent parameters.
const MOVED_OP_META_ATTRIBUTES: [&str; 8] = [
    "requires",
    "interval-origin",
    "start-delay",
    "enabled",
    "on-fail",
    "record-pending",
    "role",
    "timeout",
];

fn upgrade_operations(rsc: &mut Element) {
    let mut requires = None;
    let needs_upgrade = |e: &Element| {
        e.is("op")
            && (e.has("requires")
                || e.descendants().any(|pair| is_named(pair, &["requires"]))
                || e.children_named("instance_attributes").any(|set| {
                    MOVED_OP_META_ATTRIBUTES
                        .iter()
                        .any(|n| find_nvpair(set, n).is_some())
                }))
    };
    for_each_matching(rsc, &needs_upgrade, &mut |op| {
        let is_start_or_promote = matches!(op.get("name"), Some("start" | "promote"));
        let requires_pair = op.descendants().find(|e| is_named(e, &["requires"]));
        let value = op
            .get("requires")
            .or(requires_pair.and_then(|e| e.get("value")));
        if is_start_or_promote && requires.is_none() {
            requires = value.map(str::to_string);
        }
        op.unset("requires");
        remove_matching(op, &|e| is_named(e, &["requires"]));
        let mut moved: Vec<(String, String)> = Vec::new();
        for set in op.children().filter(|set| set.is("instance_attributes")) {
            let names = set
                .children()
                .filter(|e| is_named(e, &MOVED_OP_META_ATTRIBUTES));
            moved.extend(
                names.filter_map(|e| Some((e.get("name")?.into(), e.get("value")?.into()))),
            );
        }
        for set in op
            .children_mut()
            .filter(|set| set.is("instance_attributes"))
        {
            remove_matching(set, &|e| is_named(e, &MOVED_OP_META_ATTRIBUTES));
        }
        moved
            .iter()
            .for_each(|(name, value)| add_nvpair(op, "meta_attributes", name, value));
        drop_empty_sets(op, &["instance_attributes", "meta_attributes"]);
    });
    if let Some(value) = requires {
        add_nvpair(rsc, "meta_attributes", "requires", &value);
    }
}
