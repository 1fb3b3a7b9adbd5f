//! Checks that a resource starts on a new node only after it was stopped on its previous node or
//! that node was fenced. This is the cluster's central guarantee, so the check reads the status
//! section itself instead of relying on the policy engine's interpretation.
//!
//! Only definite states are checked. Ambiguous histories (migrations, failed starts, duplicate
//! entries for a resource) are left to the policy engine and ignored here.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    ActionIndex, RequiredOrdering, Rule, Violation, action_node, action_resource_id,
    describe_action, is_real,
};
use crate::graph::{Action, Task};
use crate::terms::Verb;
use crate::xml::Element;

/// Single-instance resources that are definitely active, keyed by id.
pub(super) type ActiveResources<'c> = BTreeMap<&'c str, ActiveNodes<'c>>;

/// The nodes on which a resource is active.
pub(super) struct ActiveNodes<'c> {
    kind: FencingRequirement,
    nodes: BTreeSet<&'c str>,
}

/// Returns the nodes on which each resource that the graph starts is currently active, according to
/// the configuration and status sections.
/// // rules/input §18, §21, §22
pub(super) fn find_active_resources<'c>(
    cib: &'c Element,
    index: &ActionIndex<'_>,
) -> ActiveResources<'c> {
    let mut active = ActiveResources::new();
    let starting: BTreeSet<&str> = index
        .actions
        .iter()
        .filter(|action| is_activation(action))
        .filter_map(|action| action_resource_id(action))
        .collect();
    if starting.is_empty() {
        return active;
    }
    let (Some(configuration), Some(status)) = (cib.child("configuration"), cib.child("status"))
    else {
        return active;
    };
    let fencing = fencing_enabled(configuration);
    let failed_stop_counts = !may_ignore_failures(configuration);
    let single_instance = single_instance_primitives(configuration);
    let states: Vec<&Element> = status.children_named("node_state").collect();
    for state in &states {
        let Some(name) = cluster_node(configuration, &states, state) else {
            continue;
        };
        let presence = node_presence(state);
        let entry_counts = std::cell::LazyCell::new(|| count_history_entries(state));
        for entry in state
            .descend(&["lrm", "lrm_resources"])
            .into_iter()
            .flat_map(|entries| entries.children_named("lrm_resource"))
        {
            let id = entry.id().filter(|id| starting.contains(id));
            let Some((&id, &kind)) = id.and_then(|id| single_instance.get_key_value(id)) else {
                continue;
            };
            let applies = match presence {
                NodePresence::Member => true,
                NodePresence::Lost => fencing && kind == FencingRequirement::NeedsFencing,
                NodePresence::Unclear => false,
            };
            if applies
                && is_certainly_active(entry, failed_stop_counts)
                && entry_counts.get(strip_instance_number(id)) == Some(&1)
            {
                let nodes = BTreeSet::new();
                let active_nodes = active.entry(id).or_insert(ActiveNodes { kind, nodes });
                active_nodes.nodes.insert(name);
            }
        }
    }
    active
}

/// Requires each starting resource to be stopped first on every other node where it is active.
pub(super) fn require_stop_before_start(
    index: &ActionIndex<'_>,
    active: &ActiveResources<'_>,
    required: &mut Vec<RequiredOrdering>,
    violations: &mut Vec<Violation>,
) {
    for (then, start) in index.actions.iter().enumerate() {
        let active_nodes = action_resource_id(start).and_then(|rsc| active.get(rsc));
        let (Some(active_nodes), Some(target)) = (active_nodes, action_node(start)) else {
            continue;
        };
        if !is_real(start) || !is_activation(start) || index.unreachable[then] {
            continue;
        }
        let rsc = action_resource_id(start).unwrap_or_default();
        let source = start
            .meta("migrate_source")
            .filter(|_| start.task == Verb::MigrateFrom);
        for node in active_nodes
            .nodes
            .iter()
            .filter(|node| **node != target && Some(**node) != source)
        {
            // Other rules check two things: that the stop precedes the start, and that an implied
            // stop follows fencing.
            let stops = index.find(rsc, Verb::Stop);
            if stops
                .iter()
                .any(|stop| action_node(index.actions[*stop]) == Some(node))
            {
                continue;
            }
            let fencing = index
                .actions
                .iter()
                .position(|action| action.kills_node() && action_node(action) == Some(node));
            let rule = Rule::StartedElsewhere;
            match fencing {
                Some(_) if active_nodes.kind == FencingRequirement::Other => {}
                Some(first) => required.push(RequiredOrdering { first, then, rule }),
                None => violations.push(Violation {
                    rule,
                    first: format!("{rsc} on {node}"),
                    then: describe_action(start),
                }),
            }
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NodePresence {
    /// The node is a cluster member, so only a stop deactivates its resources.
    Member,
    /// The node is expected to be a member but is not, so only fencing deactivates its resources.
    Lost,
    /// The node shut down cleanly, is joining or leaving, or its state is unknown.
    Unclear,
}

fn node_presence(state: &Element) -> NodePresence {
    let (Some(in_ccm), Some(crmd), Some(join), Some(expected)) = (
        state.get("in_ccm"),
        state.get("crmd"),
        state.get("join"),
        state.get("expected"),
    ) else {
        return NodePresence::Unclear;
    };
    match (in_ccm, crmd, join, expected) {
        ("true", "online", "member", "member") => NodePresence::Member,
        ("false", _, _, "member") => NodePresence::Lost,
        _ => NodePresence::Unclear,
    }
}

/// Returns the node's name. Returns `None` for a remote or guest node, and for a node that has more
/// than one `node_state`.
fn cluster_node<'c>(
    configuration: &'c Element,
    states: &[&'c Element],
    state: &'c Element,
) -> Option<&'c str> {
    let name = state.get("uname")?;
    let nodes = || {
        configuration
            .child("nodes")
            .into_iter()
            .flat_map(Element::children)
    };
    let configured = nodes().find(|node| node.get("uname") == Some(name))?;
    let is_duplicate =
        |node: &&Element| node.id() == configured.id() || node.get("uname") == Some(name);
    if nodes().filter(is_duplicate).count() > 1 {
        return None;
    }
    let is_cluster_node = matches!(configured.get("type"), None | Some("member" | "normal"));
    let same = |other: &&&Element| other.get("uname") == Some(name) || other.id() == state.id();
    let only = states.iter().filter(same).count() == 1;
    (is_cluster_node && only && configured.id() == state.id() && !state.has("remote_node"))
        .then_some(name)
}

/// Whether a lost node must be fenced before the resource starts elsewhere.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FencingRequirement {
    NeedsFencing,
    /// The resource is a fence device or sets `requires`, so the checker does not require fencing.
    Other,
}

/// Returns the primitives outside clones and bundles.
fn single_instance_primitives(configuration: &Element) -> BTreeMap<&str, FencingRequirement> {
    let may_set_requires = |element: &Element| {
        element
            .descendants()
            .any(|e| e.has("requires") || e.get("name") == Some("requires") || e.has("id-ref"))
    };
    let required_by_defaults = configuration
        .children()
        .filter(|section| matches!(section.tag(), "rsc_defaults" | "op_defaults" | "tags"))
        .any(may_set_requires);
    let mut single_instance = BTreeMap::new();
    let Some(resources) = configuration.child("resources") else {
        return single_instance;
    };
    let templates = resources.children_named("template").any(may_set_requires);
    // Skip connection resources and resources inside a container, whose recovery depends on that of
    // their host.
    let hosted = |element: &Element| {
        element.descendants().any(|e| {
            e.get("type") == Some("remote")
                || matches!(e.get("name"), Some("container" | "remote-node"))
        })
    };
    if resources.children_named("template").any(hosted) {
        return single_instance;
    }
    for top in resources.children() {
        let members: Vec<&Element> = match top.tag() {
            "primitive" => vec![top],
            "group" => top.children_named("primitive").collect(),
            _ => continue,
        };
        let (sets_requires, is_hosted) = (may_set_requires(top), hosted(top));
        for member in members {
            let device = member.get("class") == Some("stonith");
            let is_uncertain = required_by_defaults || templates || sets_requires || device;
            let kind = if is_uncertain {
                FencingRequirement::Other
            } else {
                FencingRequirement::NeedsFencing
            };
            if let Some(id) = member.id().filter(|_| !is_hosted) {
                single_instance.insert(id, kind);
            }
        }
    }
    single_instance
}

fn fencing_enabled(configuration: &Element) -> bool {
    let options = configuration.child("crm_config");
    let off = |pair: &Element| {
        matches!(
            pair.get("name"),
            Some("stonith-enabled" | "fencing-enabled")
        ) && pair.get("value") != Some("true")
    };
    !options.is_some_and(|options| {
        options
            .descendants()
            .any(|e| off(e) || e.has("id-ref") || e.get("name") == Some("startup-fencing"))
    })
}

/// Whether failures of any operation may be treated as successes: `on-fail` is `ignore` or
/// `restart-container`.
fn may_ignore_failures(configuration: &Element) -> bool {
    let lenient = |text: Option<&str>| matches!(text, Some("ignore" | "restart-container"));
    configuration.descendants().any(|e| {
        lenient(e.get("on-fail"))
            || (e.get("name") == Some("on-fail") && lenient(e.get("value")))
            || e.has("id-ref")
    })
}

/// Returns the id without its instance number.
fn strip_instance_number(id: &str) -> &str {
    id.split(':').next().unwrap_or_default()
}

/// Whether the action activates a resource on a node (`start` or `migrate_from`).
fn is_activation(action: &Action) -> bool {
    matches!(action.task, Task::Resource(Verb::Start | Verb::MigrateFrom))
}

/// Counts the node's history entries for each resource.
fn count_history_entries(state: &Element) -> BTreeMap<&str, usize> {
    let (entries, mut counts) = (state.descend(&["lrm", "lrm_resources"]), BTreeMap::new());
    for id in entries
        .into_iter()
        .flat_map(Element::children)
        .filter_map(Element::id)
    {
        *counts.entry(strip_instance_number(id)).or_default() += 1;
    }
    counts
}

/// Whether the latest conclusive operation shows that the resource is active.
fn is_certainly_active(entry: &Element, failed_stop_counts: bool) -> bool {
    let mut operations: Vec<(i64, &Element)> = Vec::new();
    let on_node = |operation: &Element| operation.get("on_node").map(str::to_owned);
    let first = entry.children_named("lrm_rsc_op").next().map(on_node);
    if entry
        .children_named("lrm_rsc_op")
        .map(on_node)
        .any(|node| Some(node) != first)
    {
        // Entries that differ in `on_node` cannot be ordered reliably. // rules/input §21
        return false;
    }
    for operation in entry.children_named("lrm_rsc_op") {
        let call = operation.get("call-id").and_then(|text| text.parse().ok());
        match (operation.get("operation"), call) {
            (Some("migrate_to" | "migrate_from"), _) | (_, None) => return false,
            // A pending operation is inconclusive.
            (_, Some(call)) if call >= 0 => operations.push((call, operation)),
            _ => {}
        }
    }
    // Duplicate ids make the history ambiguous, and the policy engine ignores an entry without an
    // id. In both cases the state is not certain. // rules/input §21, §22.1
    let ids: BTreeSet<&str> = operations
        .iter()
        .filter_map(|(_, operation)| operation.id())
        .collect();
    if ids.len() < operations.len() {
        return false;
    }
    operations.sort_by_key(|(call, _)| *call);
    if operations.windows(2).any(|pair| pair[0].0 == pair[1].0) {
        return false;
    }
    let mut is_active = false;
    for (_, operation) in operations {
        let done = operation.get("op-status") == Some("0");
        match (operation.get("operation"), operation.get("rc-code")) {
            (Some("start"), Some("0")) if done => is_active = true,
            (Some("start"), _) => is_active = false,
            (Some("stop"), Some("0" | "7")) if done => is_active = false,
            (Some("stop"), _) => is_active &= failed_stop_counts,
            // A successful probe shows that the resource is active; a monitor with a non-zero exit
            // status overrides earlier results.
            (Some("monitor"), Some("0")) if done && operation.get("interval") == Some("0") => {
                is_active = true;
            }
            (Some("monitor"), Some("0")) => {}
            (Some("monitor"), _) => is_active = false,
            _ => {}
        }
    }
    is_active
}

#[cfg(test)]
mod tests {
    use super::super::tests::graph;
    use super::super::{Rule, check_against};
    use crate::xml::{Element, Limits, read::parse};

    /// Builds a CIB with the given membership state of h1 and history of `db` on h1.
    fn cib(presence: &str, operations: &str) -> Element {
        let text = format!(
            r#"<cib><configuration><crm_config/><nodes><node id="1" uname="h1"/><node id="2" uname="h2"/></nodes>
            <resources><primitive id="db" class="ocf" provider="x" type="D"/></resources></configuration>
            <status><node_state id="1" uname="h1" {presence}><lrm id="1"><lrm_resources>
            <lrm_resource id="db">{operations}</lrm_resource></lrm_resources></lrm></node_state></status></cib>"#
        );
        parse(&text, &Limits::default()).expect("well-formed")
    }

    const MEMBER: &str = r#"in_ccm="true" crmd="online" join="member" expected="member""#;
    const LOST: &str = r#"in_ccm="false" crmd="offline" join="down" expected="member""#;
    const GONE: &str = r#"in_ccm="false" crmd="offline" join="down" expected="down""#;
    const START: &str = r#"<lrm_rsc_op id="a" operation="start" call-id="3" rc-code="0" op-status="0" interval="0"/>"#;
    const STOP: &str = r#"<lrm_rsc_op id="b" operation="stop" call-id="5" rc-code="0" op-status="0" interval="0"/>"#;

    fn rules(cib: &Element, lines: &str) -> Vec<Rule> {
        let found = check_against(&graph(lines), cib);
        found.iter().map(|violation| violation.rule).collect()
    }

    #[test]
    fn active_resource_stops_before_starting_elsewhere() {
        let active_nodes = cib(MEMBER, START);
        assert_eq!(
            rules(&active_nodes, "1 real start db h2"),
            [Rule::StartedElsewhere]
        );
        assert_eq!(rules(&active_nodes, "1 real start db h1"), []);
        let stopped_elsewhere = "1 real stop db h2 \n 2 real start db h2 <- 1";
        assert_eq!(
            rules(&active_nodes, stopped_elsewhere),
            [Rule::StartedElsewhere]
        );
        assert_eq!(
            rules(
                &active_nodes,
                "1 real stop db h1 \n 2 real start db h2 <- 1"
            ),
            []
        );
        let stopped = cib(MEMBER, &[START, STOP].concat());
        assert_eq!(rules(&stopped, "1 real start db h2"), []);
        let failed = STOP.replace("rc-code=\"0\"", "rc-code=\"1\"");
        let still_active = cib(MEMBER, &[START, &failed].concat());
        assert_eq!(
            rules(&still_active, "1 real start db h2"),
            [Rule::StartedElsewhere]
        );
    }

    #[test]
    fn lost_node_is_fenced_before_its_resources_start_elsewhere() {
        let lost = cib(LOST, START);
        assert_eq!(rules(&lost, "1 real start db h2"), [Rule::StartedElsewhere]);
        let fenced = "1 cluster stonith h1 h1 \n 2 real start db h2";
        assert_eq!(rules(&lost, fenced), [Rule::StartedElsewhere]);
        assert_eq!(rules(&lost, &format!("{fenced} <- 1")), []);
        let other = "1 cluster stonith h2 h2 \n 2 real start db h2 <- 1";
        assert_eq!(rules(&lost, other), [Rule::StartedElsewhere]);
        assert_eq!(rules(&cib(GONE, START), "1 real start db h2"), []);
    }

    #[test]
    fn ambiguous_history_is_ignored() {
        let failed = STOP.replace("rc-code=\"0\"", "rc-code=\"1\"");
        let operations = [START, &failed].concat();
        let start = "1 real start db h2";
        assert_eq!(
            rules(&cib(MEMBER, &operations), start),
            [Rule::StartedElsewhere]
        );
        let cib_with = |old: &str, new: &str| {
            let text = crate::xml::write::pretty(&cib(MEMBER, &operations));
            assert!(text.contains(old), "{old} is replaced");
            parse(text.replace(old, new), &Limits::default()).expect("well-formed")
        };
        let ignore_failures = r#"<crm_config/><op_defaults><meta_attributes id="m"><nvpair id="n" name="on-fail" value="ignore"/></meta_attributes></op_defaults>"#;
        assert_eq!(
            rules(&cib_with("<crm_config/>", ignore_failures), start),
            []
        );
        let same_id = r#"<node id="1" uname="h2"/>"#;
        assert_eq!(
            rules(&cib_with(r#"<node id="2" uname="h2"/>"#, same_id), start),
            []
        );
        assert_eq!(
            rules(
                &cib_with(r#"call-id="3""#, r#"call-id="3" on_node="h1""#),
                start
            ),
            []
        );
        assert_eq!(
            rules(&cib_with(r#"type="D""#, r#"type="remote""#), start),
            []
        );
        assert_eq!(rules(&cib_with(r#" id="b" o"#, r#" id="a" o"#), start), []);
        assert_eq!(rules(&cib_with(r#" id="b" o"#, " o"), start), []);
    }
}
