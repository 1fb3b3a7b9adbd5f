//! Formats the node list: notable nodes on their own lines, the others grouped by state.
//! (rules/simulation §4)

use super::options::DisplayOptions;
use super::page::PageEntry;
use super::resources::primitive_entry;
use crate::policy::facts::{Facts, NodeKind, options::HealthStrategy};
use crate::policy::{NodeIdx, RscIdx};
use crate::terms::Score;

/// Builds the `Node List` section; `None` if no node is shown.
pub fn node_list(facts: &Facts, options: &DisplayOptions) -> Option<PageEntry> {
    let mut single = Vec::new();
    let mut collapsed: [(&str, Vec<&str>); 5] = [
        "Online",
        "OFFLINE",
        "RemoteOnline",
        "RemoteOFFLINE",
        "GuestOnline",
    ]
    .map(|title| (title, Vec::new()));
    let shown: Vec<NodeIdx> = facts
        .node_order
        .iter()
        .copied()
        .filter(|node| options.shows_node(facts, *node))
        .collect();
    let keep_heading = options.by_node && !shown.is_empty();
    for node in shown {
        let it = &facts.nodes[node];
        if options.by_node {
            let line = node_line(facts, node, options);
            let below = resources_under_node(facts, node, options);
            single.extend(below.map(|below| PageEntry::List(line, vec![below])));
            continue;
        }
        if options.detail || has_notable_state(facts, node) {
            single.push(PageEntry::Item(node_line(facts, node, options)));
            continue;
        }
        let list = match (facts.node_kind(node), it.online) {
            (NodeKind::Cluster, true) => 0,
            (NodeKind::Cluster, false) => 1,
            (NodeKind::Remote, true) => 2,
            (NodeKind::Remote, false) => 3,
            (NodeKind::Guest | NodeKind::Bundle, true) => 4,
            (NodeKind::Guest | NodeKind::Bundle, false) => continue,
        };
        collapsed[list].1.push(it.name.as_str());
    }
    let lists = collapsed
        .into_iter()
        .filter(|(_, names)| !names.is_empty())
        .map(|(title, names)| PageEntry::Item(format!("{title}: {}", bracketed(&names))));
    let entries: Vec<PageEntry> = single.into_iter().chain(lists).collect();
    // As in Pacemaker's output, print the heading even if all nodes were omitted for having no
    // resources.
    (keep_heading || !entries.is_empty()).then(|| PageEntry::List("Node List".into(), entries))
}

/// A node for coloured output: its name and its state phrases with their CSS classes.
pub struct StyledNode {
    /// The name, as shown in the other lists.
    pub name: String,
    /// CSS class and text of each part of the node's state; an empty class means plain text.
    pub words: Vec<(&'static str, String)>,
    /// Its resources, if resources are grouped by node.
    pub below: Option<PageEntry>,
}

/// Returns the name and styled state of each selected node, for HTML output. (rules/simulation §16)
pub fn styled_nodes(facts: &Facts, options: &DisplayOptions) -> Vec<StyledNode> {
    let shown = facts.node_order.iter().copied();
    let shown = shown.filter(|node| options.shows_node(facts, *node));
    shown
        .filter_map(|node| {
            let below = if options.by_node {
                Some(resources_under_node(facts, node, options)?)
            } else {
                None
            };
            Some(StyledNode {
                name: node_name(facts, node, options),
                words: state_phrases(facts, node, options),
                below,
            })
        })
        .collect()
}

fn state_phrases(
    facts: &Facts,
    node: NodeIdx,
    options: &DisplayOptions,
) -> Vec<(&'static str, String)> {
    let it = &facts.nodes[node];
    let mut words = vec![if it.online {
        ("online", " online".to_owned())
    } else {
        ("offline", " OFFLINE".to_owned())
    }];
    if it.unclean {
        words.push(("warning", " (UNCLEAN)".into()));
    } else if it.pending {
        words.push(("warning", " (pending)".into()));
    }
    if it.standby_on_fail && it.online {
        words.push(("standby", " (in standby due to on-fail)".into()));
    } else if it.standby {
        let with = if it.online && !it.running.is_empty() {
            ", with active resources"
        } else {
            ""
        };
        words.push(("standby", format!(" (in standby{with})")));
    }
    if it.maintenance {
        words.push(("maint", " (in maintenance mode)".into()));
    }
    match health(facts, node) {
        Health::Green => {}
        Health::Yellow => words.push(("health_yellow", " (health is YELLOW)".into())),
        Health::Red => words.push(("health_red", " (health is RED)".into())),
    }
    if let Some(version) = feature_set(facts, node).filter(|_| options.detail) {
        words.push(("", format!(", feature set {version}")));
    }
    words
}

/// Formats names as `[ a b ]`.
pub(super) fn bracketed(names: &[&str]) -> String {
    format!("[ {} ]", names.join(" "))
}

/// Lists the resources under a node. In brief mode, a node without resources is omitted.
/// (rules/simulation §14.3)
fn resources_under_node(
    facts: &Facts,
    node: NodeIdx,
    options: &DisplayOptions,
) -> Option<PageEntry> {
    let running = facts.nodes[node].running.iter().copied();
    let running: Vec<RscIdx> = running
        .filter(|rsc| options.shows_rsc(facts, *rsc))
        .collect();
    let entries: Vec<PageEntry> = if options.brief {
        super::brief::lines_under_node(facts, &running)
    } else {
        let options = DisplayOptions {
            below_node: true,
            ..options.clone()
        };
        let entries = running.into_iter();
        entries
            .filter_map(|rsc| primitive_entry(facts, rsc, &options))
            .collect()
    };
    let is_omitted = options.brief && entries.is_empty();
    (!is_omitted).then(|| PageEntry::List("Resources".into(), entries))
}

fn has_notable_state(facts: &Facts, node: NodeIdx) -> bool {
    let it = &facts.nodes[node];
    it.unclean
        || it.pending
        || (it.standby_on_fail && it.online)
        || it.standby
        || it.maintenance
        || health(facts, node) != Health::Green
}

/// Formats a line such as `Node a: standby (with active resources)`. Only detail mode adds a
/// guest's host and the node id.
pub(super) fn node_line(facts: &Facts, node: NodeIdx, options: &DisplayOptions) -> String {
    let kind = match facts.node_kind(node) {
        NodeKind::Cluster => "Node",
        NodeKind::Remote => "RemoteNode",
        NodeKind::Guest | NodeKind::Bundle => "GuestNode",
    };
    let mut text = format!("{kind} {}: ", node_name(facts, node, options));
    text.push_str(state(facts, node));
    match health(facts, node) {
        Health::Green => {}
        Health::Yellow => text.push_str(" (health is YELLOW)"),
        Health::Red => text.push_str(" (health is RED)"),
    }
    if let Some(version) = feature_set(facts, node).filter(|_| options.detail) {
        text.push_str(&format!(", feature set {version}"));
    }
    text
}

/// Formats a node name; detail mode adds a guest's host and the node id.
pub fn node_name(facts: &Facts, node: NodeIdx, options: &DisplayOptions) -> String {
    let it = &facts.nodes[node];
    let mut text = it.name.to_string();
    if options.detail {
        if facts.is_guest(node) {
            let host = facts
                .host_container(node)
                .and_then(|rsc| facts.current_node(rsc));
            text.push('@');
            text.push_str(host.map_or("", |host| facts.nodes[host].name.as_str()));
        }
        if !it.id.eq_ignore_ascii_case(it.name.as_str()) {
            text.push_str(&format!(" ({})", it.id));
        }
    }
    text
}

/// The feature set of a cluster node that is fully up. (rules/simulation §15.3)
pub(super) fn feature_set(facts: &Facts, node: NodeIdx) -> Option<&str> {
    let it = &facts.nodes[node];
    let up = it.online && it.expected_up && facts.node_kind(node) == NodeKind::Cluster;
    up.then(|| it.attributes.get("#feature-set").unwrap_or("<3.15.1"))
}

/// Whether nodes that are fully up have different feature sets.
pub fn mixed_version(facts: &Facts) -> bool {
    let mut found = facts
        .node_order
        .iter()
        .filter_map(|node| feature_set(facts, *node));
    let first = found.next();
    found.any(|other| Some(other) != first)
}

/// Returns the state of a node in `crm_mon`'s wording.
pub(super) fn state(facts: &Facts, node: NodeIdx) -> &'static str {
    let it = &facts.nodes[node];
    if it.unclean {
        return match (it.online, it.pending) {
            (true, _) => "UNCLEAN (online)",
            (false, true) => "UNCLEAN (pending)",
            (false, false) => "UNCLEAN (offline)",
        };
    }
    if it.pending {
        "pending"
    } else if it.standby_on_fail && it.online {
        "standby (on-fail)"
    } else if it.standby {
        match (it.online, it.running.is_empty()) {
            (false, _) => "OFFLINE (standby)",
            (true, true) => "standby",
            (true, false) => "standby (with active resources)",
        }
    } else if it.maintenance {
        if it.online {
            "maintenance"
        } else {
            "OFFLINE (maintenance)"
        }
    } else if it.online {
        "online"
    } else {
        "OFFLINE"
    }
}

/// A node's health according to its health attributes. (rules/simulation §4.3)
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Health {
    Green,
    Yellow,
    Red,
}

pub(super) fn health(facts: &Facts, node: NodeIdx) -> Health {
    let options = &facts.options;
    if options.health_strategy == HealthStrategy::None {
        return Health::Green;
    }
    let mut found = Health::Green;
    for (_, value) in facts.nodes[node].attributes.with_prefix("#health") {
        let score = match value {
            red if red.eq_ignore_ascii_case("red") => return Health::Red,
            yellow if yellow.eq_ignore_ascii_case("yellow") => {
                found = Health::Yellow;
                continue;
            }
            green if green.eq_ignore_ascii_case("green") => options.health.green,
            number => match Score::parse(number) {
                Some(score) => score,
                None => continue,
            },
        };
        if score <= options.health.red {
            return Health::Red;
        }
        if score <= options.health.yellow && options.health.yellow != options.health.green {
            found = Health::Yellow;
        }
    }
    found
}
