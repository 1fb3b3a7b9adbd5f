//! The metrics of `ha_cluster_exporter`, with the same names and labels, so that existing
//! dashboards and rules keep working. That exporter parses the output of Pacemaker's and Corosync's
//! tools; this module reads the same reports before they are printed.
//!
//! Unlike that exporter, it also reports members of cloned groups, and resources in bundles.

use crate::cib::Cib;
use crate::counts::MetricFamily;
use crate::language::SecretMasker;
use crate::terms::{Score, text};
use crate::xml::Element;
use systole_admin::ops::membership::MembershipView;
use systole_admin::show::monitor::{HtmlHead, MonitorFormat, MonitorOptions, RenderedStatus};

/// Node states, and the XML attribute of each.
const NODE_STATES: [(&str, &str); 9] = [
    ("online", "online"),
    ("standby", "standby"),
    ("standby_onfail", "standby_onfail"),
    ("maintenance", "maintenance"),
    ("pending", "pending"),
    ("unclean", "unclean"),
    ("shutdown", "shutdown"),
    ("expected_up", "expected_up"),
    ("dc", "is_dc"),
];

/// Resource states, which are also their XML attribute names.
const RESOURCE_STATES: [&str; 5] = ["active", "orphaned", "blocked", "failed", "failure_ignored"];

/// Converts the `crm_mon` view of this CIB to metric families. `old_roles` selects the names
/// `master` and `slave`.
pub(super) fn pacemaker_metrics(cib: &Cib, old_roles: bool) -> Vec<MetricFamily> {
    let monitor = MonitorOptions {
        form: MonitorFormat::Xml,
        ..MonitorOptions::default()
    };
    let Ok(RenderedStatus::Elements(page)) = monitor.page(cib, None, &HtmlHead::default()) else {
        return Vec::new();
    };
    let part = |tag: &str| page.iter().find(|element| element.is(tag));
    let role = RoleFormatter { old_roles };
    let options = part("summary").and_then(|summary| summary.child("cluster_options"));
    let option = |name| bool_attribute(options, name);
    let (fail_count, threshold) = failure_metrics(part("node_history"));
    vec![
        node_metrics(part("nodes")),
        attribute_metrics(part("node_attributes")),
        resource_metrics(part("resources"), &role),
        MetricFamily::gauge(
            "ha_cluster_pacemaker_stonith_enabled",
            "Whether or not stonith is enabled.",
        )
        .with(&[], option("stonith-enabled")),
        MetricFamily::gauge(
            "ha_cluster_pacemaker_maintenance_mode_enabled",
            "Whether or not the whole cluster is in maintenance mode.",
        )
        .with(&[], option("maintenance-mode")),
        fail_count,
        threshold,
        location_metrics(cib.root(), &role),
    ]
}

/// Returns 1 if the attribute is true, and 0 if it is false or missing.
fn bool_attribute(element: Option<&Element>, name: &str) -> f64 {
    let value = element.and_then(|element| element.get(name));
    f64::from(u8::from(text::is_true(value)))
}

/// Formats roles in lower case, optionally with the names used before Pacemaker 2.1.
struct RoleFormatter {
    old_roles: bool,
}

impl RoleFormatter {
    fn format(&self, role: &str) -> String {
        let role_name = role.to_lowercase();
        match (self.old_roles, role_name.as_str()) {
            (true, "promoted") => "master".to_owned(),
            (true, "unpromoted") => "slave".to_owned(),
            _ => role_name,
        }
    }
}

fn node_metrics(list: Option<&Element>) -> MetricFamily {
    let mut family = MetricFamily::gauge(
        "ha_cluster_pacemaker_nodes",
        "Status of each node; one series per status, 1 if it applies.",
    );
    let nodes = list.into_iter().flat_map(|all| all.children_named("node"));
    for node in nodes {
        let of = |name: &str| node.get(name).unwrap_or_default();
        for (status, attribute) in NODE_STATES {
            let labels = [
                ("node", of("name")),
                ("status", status),
                ("type", of("type")),
            ];
            family.add(&labels, bool_attribute(Some(node), attribute));
        }
    }
    family
}

fn attribute_metrics(list: Option<&Element>) -> MetricFamily {
    let mut family = MetricFamily::gauge(
        "ha_cluster_pacemaker_node_attributes",
        "Node attributes, with their values as labels; always 1.",
    );
    let secrets = SecretMasker::default();
    let nodes = list.into_iter().flat_map(|all| all.children_named("node"));
    for node in nodes {
        for attribute in node.children_named("attribute") {
            let name = attribute.get("name").unwrap_or_default();
            let value = secrets.shown(name, attribute.get("value").unwrap_or_default());
            let node = node.get("name").unwrap_or_default();
            family.add(&[("name", name), ("node", node), ("value", value)], 1.0);
        }
    }
    family
}

/// The group and clone that contain a resource.
#[derive(Clone, Copy, Default)]
struct ResourceParents<'e> {
    group: &'e str,
    clone: &'e str,
}

fn resource_metrics(list: Option<&Element>, role: &RoleFormatter) -> MetricFamily {
    let mut family = MetricFamily::gauge(
        "ha_cluster_pacemaker_resources",
        "Status of each resource on each node; one series per status, 1 if it applies.",
    );
    for element in list.into_iter().flat_map(Element::children) {
        add_resource_samples(&mut family, element, ResourceParents::default(), role);
    }
    family
}

fn add_resource_samples<'e>(
    family: &mut MetricFamily,
    element: &'e Element,
    within: ResourceParents<'e>,
    role: &RoleFormatter,
) {
    let of = |name: &str| element.get(name).unwrap_or_default();
    let id = element.id().unwrap_or_default();
    let inner = match element.tag() {
        "group" => ResourceParents {
            // Strip the instance number of a cloned group, which varies between nodes.
            group: id.split_once(':').map_or(id, |(base, _)| base),
            ..within
        },
        "clone" | "bundle" => ResourceParents {
            clone: id,
            ..within
        },
        "replica" => within,
        "resource" => {
            let on = element.children_named("node");
            let on: Vec<&str> = on.filter_map(|node| node.get("name")).collect();
            // A stopped resource has series too.
            let on = if on.is_empty() { vec![""] } else { on };
            let role_name = role.format(of("role"));
            for node in on {
                for status in RESOURCE_STATES {
                    let labels = [
                        ("agent", of("resource_agent")),
                        ("clone", within.clone),
                        ("group", within.group),
                        ("managed", of("managed")),
                        ("node", node),
                        ("resource", id),
                        ("role", &role_name),
                        ("status", status),
                    ];
                    family.add(&labels, bool_attribute(Some(element), status));
                }
            }
            return;
        }
        _ => return,
    };
    for child in element.children() {
        add_resource_samples(family, child, inner, role);
    }
}

/// Returns the fail counts and migration thresholds of every resource that has a history on a node.
fn failure_metrics(list: Option<&Element>) -> (MetricFamily, MetricFamily) {
    let mut counts = MetricFamily::gauge(
        "ha_cluster_pacemaker_fail_count",
        "Fail count of each resource on each node; +Inf bans it from the node.",
    );
    let mut thresholds = MetricFamily::gauge(
        "ha_cluster_pacemaker_migration_threshold",
        "Number of failures after which a resource is moved off a node.",
    );
    let nodes = list.into_iter().flat_map(|all| all.children_named("node"));
    for node in nodes {
        for rsc in node.children_named("resource_history") {
            let name = node.get("name").unwrap_or_default();
            let labels = [("node", name), ("resource", rsc.id().unwrap_or_default())];
            let number = |name: &str| rsc.get(name).and_then(|text| text.parse::<f64>().ok());
            let count = number("fail-count").unwrap_or(0.0);
            let is_infinite = count >= f64::from(Score::INFINITY.value());
            counts.add(&labels, if is_infinite { f64::INFINITY } else { count });
            thresholds.add(&labels, number("migration-threshold").unwrap_or(0.0));
        }
    }
    (counts, thresholds)
}

fn location_metrics(cib: &Element, role: &RoleFormatter) -> MetricFamily {
    let mut family = MetricFamily::gauge(
        "ha_cluster_pacemaker_location_constraints",
        "Scores of location constraints; a rule-based constraint has no node and the value 0.",
    );
    let all = cib.descend(&["configuration", "constraints"]);
    let all = all.into_iter();
    for it in all.flat_map(|all| all.children_named("rsc_location")) {
        let of = |name: &str| it.get(name).unwrap_or_default();
        let score = it.get("score").and_then(Score::parse);
        let score = match score {
            Some(Score::INFINITY) => f64::INFINITY,
            Some(Score::MINUS_INFINITY) => f64::NEG_INFINITY,
            Some(score) => f64::from(score.value()),
            None => 0.0,
        };
        let role_name = role.format(of("role"));
        let labels = [
            ("constraint", of("id")),
            ("node", of("node")),
            ("resource", of("rsc")),
            ("role", &role_name),
        ];
        family.add(&labels, score);
    }
    family
}

/// Returns the membership metrics that Corosync's tools would report.
pub(super) fn corosync_metrics(ring: &MembershipView) -> Vec<MetricFamily> {
    let (expected, total) = ring.votes();
    let mut votes = MetricFamily::gauge(
        "ha_cluster_corosync_quorum_votes",
        "Number of expected votes, reachable votes, and votes required for quorum.",
    );
    for (kind, count) in [
        ("expected_votes", expected),
        ("highest_expected", expected),
        ("quorum", expected / 2 + 1),
        ("total_votes", total),
    ] {
        votes.add(&[("type", kind)], count as f64);
    }
    let mut members = MetricFamily::gauge(
        "ha_cluster_corosync_member_votes",
        "Votes of each reachable member.",
    );
    let reachable = ring
        .members()
        .iter()
        .filter(|member| ring.is_in_partition(member));
    for member in reachable {
        let labels = [
            ("local", &*ring.is_local(member).to_string()),
            ("node", member.name.as_str()),
            ("node_id", &member.id.to_string()),
        ];
        members.add(&labels, f64::from(u8::from(member.role.votes())));
    }
    let (rings, errors) = ring_metrics(ring);
    vec![
        MetricFamily::gauge(
            "ha_cluster_corosync_quorate",
            "Whether this node has quorum.",
        )
        .with(&[], f64::from(u8::from(ring.status.quorate))),
        votes,
        members,
        rings,
        errors,
    ]
}

/// Returns the ring metrics, treating each address of this node as a ring.
fn ring_metrics(ring: &MembershipView) -> (MetricFamily, MetricFamily) {
    let mut rings = MetricFamily::gauge(
        "ha_cluster_corosync_rings",
        "Status of each ring (address) of this node; 1 if all reachable nodes respond over that \
         ring.",
    );
    let own = ring
        .local_member()
        .map(|me| me.addresses.clone())
        .unwrap_or_default();
    let mut faulty = 0;
    for (number, address) in own.iter().enumerate() {
        let is_healthy = ring.is_link_healthy(number);
        faulty += usize::from(!is_healthy);
        let labels = [
            ("address", &*address.ip().to_string()),
            ("node_id", &ring.status.me.to_string()),
            ("number", &number.to_string()),
            // Use the cluster name. A Corosync-style ring id would change with every election, and
            // create a new series each time.
            ("ring_id", &ring.status.name),
        ];
        rings.add(&labels, f64::from(u8::from(is_healthy)));
    }
    let errors = MetricFamily::gauge(
        "ha_cluster_corosync_ring_errors",
        "Number of faulty addresses of this node.",
    );
    (rings, errors.with(&[], faulty as f64))
}
