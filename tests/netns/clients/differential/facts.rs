//! What is compared after each step, as a map from keys to values.
//!
//! Facts leave out what depends on timing: the DC, the order of unrelated actions and of monitors,
//! the node that executes a fencing action, the number of runs of a fast monitor, a successful
//! monitor that is cancelled in the same step, timestamps, and the numbers of anonymous clone
//! instances. Calls of `meta-data` are not recorded, because both stacks cache it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use systole::xml::Element;

use super::journal::Call;

/// The kind of a fact.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Kind {
    /// The exit code of the step's command, or how a shutdown ended.
    Exit,
    /// Whether the cluster came to rest.
    Rest,
    /// Whether a host has power and runs the cluster software.
    Node,
    /// The agent's own record of a service on a host: its role and parameters.
    Service,
    /// A lost node that awaits fencing, which does not happen in maintenance mode.
    Unclean,
    /// An element of the resources or constraints, or a cluster property.
    Configuration,
    /// A node attribute, such as a fail count or promotion score.
    Attribute,
    /// The calls of one resource's agent on one host, in order, with their exit codes.
    Calls,
    /// The order of two kinds of calls that the configuration orders.
    Order,
    /// The fast monitors that run at rest, with their exit codes.
    Monitors,
    /// A variable in the environment of one call.
    Environment,
}

impl Kind {
    /// Whether a difference in this kind of fact makes later steps incomparable.
    pub(super) fn is_state(self) -> bool {
        (Self::Rest..=Self::Attribute).contains(&self)
    }
}

/// Identifies a fact.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Key {
    pub(super) kind: Kind,
    /// The object, such as `r1 on host2`.
    pub(super) subject: String,
    /// For an environment variable, the call, such as `2:start`.
    pub(super) call: String,
    /// The name of the variable or attribute.
    pub(super) name: String,
}

impl Key {
    /// Returns the key of the only fact of this kind about a subject.
    pub(super) fn new(kind: Kind, subject: &str) -> Self {
        Self::named(kind, subject, "")
    }

    fn named(kind: Kind, subject: &str, name: &str) -> Self {
        Self {
            kind,
            subject: subject.to_owned(),
            call: String::new(),
            name: name.to_owned(),
        }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.kind)?;
        let parts = [&self.subject, &self.call, &self.name];
        let mut parts = parts.into_iter().filter(|part| !part.is_empty());
        parts.try_for_each(|part| write!(f, " {part}"))
    }
}

/// Everything that was observed in one step.
pub(super) type Facts = BTreeMap<Key, String>;

fn append(facts: &mut Facts, key: Key, word: &str) {
    let value = facts.entry(key).or_default();
    if !value.is_empty() {
        value.push(' ');
    }
    value.push_str(word);
}

/// Adds the calls of a step. The cluster was at rest from the call with the index `at_rest` on.
pub(super) fn add_calls(facts: &mut Facts, calls: &[Call], at_rest: usize) {
    let subject = |call: &Call| format!("{} on {}", call.resource, call.host);
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for (index, call) in with_sorted_monitors(calls) {
        let ends_monitor = |later: &Call| {
            ["stop", "promote", "demote", "migrate_to"].contains(&later.action.as_str())
                && subject(later) == subject(call)
        };
        let is_superseded = call.operation().starts_with("monitor")
            && matches!(call.code, Some(0 | 8))
            && calls[index..].iter().any(ends_monitor);
        if call.is_fast_monitor() || is_superseded {
            continue;
        }
        let subject = subject(call);
        append(facts, Key::new(Kind::Calls, &subject), &call.summary());
        let count = counts.entry(subject.clone()).or_default();
        *count += 1;
        add_environment(
            facts,
            &subject,
            &format!("{count}:{}", call.operation()),
            call,
        );
    }
    let monitors: BTreeMap<(String, String), &Call> = (calls[at_rest..].iter())
        .filter(|call| call.is_fast_monitor() && call.code.is_some())
        .map(|call| ((subject(call), call.summary()), call))
        .collect();
    for ((subject, summary), call) in monitors {
        append(facts, Key::new(Kind::Monitors, &subject), &summary);
        add_environment(facts, &subject, &call.operation(), call);
    }
}

/// Returns the calls with their indexes, by resource and host. Monitors that follow each other are
/// sorted, because they start in any order.
fn with_sorted_monitors(calls: &[Call]) -> Vec<(usize, &Call)> {
    let mut all: Vec<(usize, &Call)> = calls.iter().enumerate().collect();
    all.sort_by_key(|(_, call)| (&call.resource, &call.host));
    let is_monitor = |call: &Call| call.operation().starts_with("monitor");
    let are_unordered = |(_, a): &(usize, &Call), (_, b): &(usize, &Call)| {
        is_monitor(a) && is_monitor(b) && (&a.resource, &a.host) == (&b.resource, &b.host)
    };
    for monitors in all.chunk_by_mut(are_unordered) {
        monitors.sort_by_key(|(_, call)| call.operation());
    }
    all
}

fn add_environment(facts: &mut Facts, subject: &str, label: &str, call: &Call) {
    for (name, value) in without_instance_numbers(&call.environment) {
        let key = Key {
            call: label.to_owned(),
            ..Key::named(Kind::Environment, subject, &name)
        };
        facts.insert(key, value);
    }
}

/// Replaces the numbers of anonymous clone instances, which follow the order in which the nodes
/// joined, by `N`. Notifications list resources and nodes in the order of these numbers, so the
/// lists are sorted, keeping each resource in the position of its node.
fn without_instance_numbers(environment: &BTreeMap<String, String>) -> BTreeMap<String, String> {
    let anonymous = |id: &str| match id.split_once(':') {
        Some((name, _)) => format!("{name}:N"),
        None => id.to_owned(),
    };
    let mut environment = environment.clone();
    // The history of a node without an instance may add an inactive one beyond `clone-max`.
    let limit = environment.get("OCF_RESKEY_CRM_meta_clone_max").cloned();
    if let Some(list) = environment.get_mut("OCF_RESKEY_CRM_meta_notify_inactive_resource") {
        let exists = |id: &&str| id.split_once(':').map(|(_, number)| number) < limit.as_deref();
        let ids: Vec<&str> = list.split_whitespace().filter(exists).collect();
        *list = if ids.is_empty() {
            " ".to_owned()
        } else {
            ids.join(" ")
        };
    }
    let environment = &environment;
    let mut result = environment.clone();
    for (name, value) in environment {
        let notification = name.starts_with("OCF_RESKEY_CRM_meta_notify_");
        if name == "OCF_RESKEY_CRM_meta_clone" && value.parse::<u8>().is_ok() {
            result.insert(name.clone(), "N".to_owned());
        } else if let Some(list) = name.strip_suffix("_resource").filter(|_| notification) {
            let nodes_name = format!("{list}_uname");
            let nodes = environment.get(&nodes_name);
            let mut node_words = nodes.map_or("", String::as_str).split(' ');
            let mut pairs: Vec<(Option<&str>, String)> = (value.split(' '))
                .map(|id| (node_words.next(), anonymous(id)))
                .collect();
            pairs.sort();
            let (sorted_nodes, ids): (Vec<_>, Vec<_>) = pairs.into_iter().unzip();
            result.insert(name.clone(), ids.join(" "));
            if nodes.is_some() {
                let all: Vec<&str> = sorted_nodes
                    .into_iter()
                    .flatten()
                    .chain(node_words)
                    .collect();
                result.insert(nodes_name, all.join(" "));
            }
        }
    }
    result
}

/// Adds the resources, constraints and node attributes of a CIB.
pub(super) fn add_cib(facts: &mut Facts, cib: &Element) {
    for name in ["maintenance-mode", "stonith-enabled"] {
        let pair = cib.find_id(&format!("cib-bootstrap-options-{name}"));
        let value = pair.and_then(|pair| pair.get("value"));
        facts.extend(value.map(|it| (Key::new(Kind::Configuration, name), it.to_owned())));
    }
    for section in ["resources", "constraints"] {
        let section = cib.descend(&["configuration", section]).unwrap();
        for parent in section.descendants() {
            for element in parent.children().filter(|element| element.has("id")) {
                let attributes: BTreeMap<&str, &str> = element.attrs().collect();
                let place = parent.id().unwrap_or(parent.tag());
                let value = format!("{} in {place} {attributes:?}", element.tag());
                facts.insert(Key::new(Kind::Configuration, attributes["id"]), value);
            }
        }
    }
    for node in cib
        .descendants()
        .filter(|it| it.is("node") || it.is("node_state"))
    {
        let lifetime = if node.is("node") { "forever" } else { "reboot" };
        let subject = format!("{} ({lifetime})", node.get("uname").unwrap_or_default());
        let has_fencing = (cib.find_id("cib-bootstrap-options-stonith-enabled"))
            .is_some_and(|pair| pair.get("value") == Some("true"));
        let is_offline = matches!(node.get("crmd"), Some("offline" | "0"));
        if has_fencing && is_offline && node.get("expected") == Some("member") {
            let key = Key::new(Kind::Unclean, node.get("uname").unwrap_or_default());
            facts.insert(key, "true".to_owned());
        }
        for pair in node.descendants().filter(|it| it.is("nvpair")) {
            let name = pair.get("name").unwrap_or_default();
            let value = match name.starts_with("last-failure-") || name == "shutdown" {
                true => "TIME",
                false => pair.get("value").unwrap_or_default(),
            };
            let key = Key::named(Kind::Attribute, &subject, name);
            facts.insert(key, value.to_owned());
        }
    }
}

/// A resource and one of its actions.
type Action<'a> = (&'a str, &'a str);

/// Adds the observed order of each pair of actions that must not run concurrently.
pub(super) fn add_order(facts: &mut Facts, calls: &[Call], cib: &Element) {
    for (first, then) in ordered_pairs(cib) {
        let mut seen: Vec<Action<'_>> = (calls.iter())
            .map(|call| (call.resource.as_str(), call.action.as_str()))
            .filter(|action| *action == first || *action == then)
            .collect();
        seen.dedup();
        if seen.len() > 1 {
            let subject = format!("{} {} before {} {}", first.1, first.0, then.1, then.0);
            for (resource, action) in seen {
                let key = Key::new(Kind::Order, &subject);
                append(facts, key, &format!("{action}-{resource}"));
            }
        }
    }
}

/// Returns the pairs of actions that are ordered by recovery, groups and mandatory constraints.
/// Instances on different nodes may overtake each other, so two cloned resources form no pair.
fn ordered_pairs(cib: &Element) -> BTreeSet<(Action<'_>, Action<'_>)> {
    fn primitives(parent: &Element) -> Vec<&str> {
        let all = parent.descendants().filter(|it| it.is("primitive"));
        all.filter_map(Element::id).collect()
    }
    let configuration = cib.child("configuration").unwrap();
    let tagged = |tag: &'static str| configuration.descendants().filter(move |it| it.is(tag));
    let cloned: Vec<&str> = tagged("clone").flat_map(primitives).collect();
    let mut dependencies = Vec::new();
    for members in tagged("group").map(primitives) {
        dependencies.extend(members.windows(2).map(|pair| (pair[0], "start", pair[1])));
    }
    for order in tagged("rsc_order").filter(|it| it.get("kind") == Some("Mandatory")) {
        let members = |side| primitives(configuration.find_id(order.get(side).unwrap()).unwrap());
        let action = order.get("first-action").unwrap_or("start");
        dependencies.push((members("first").pop().unwrap(), action, members("then")[0]));
    }
    let mut pairs = BTreeSet::new();
    for (first, action, then) in dependencies {
        if !(cloned.contains(&first) && cloned.contains(&then)) {
            let inverse = if action == "promote" {
                "demote"
            } else {
                "stop"
            };
            pairs.insert(((first, action), (then, "start")));
            pairs.insert(((then, "stop"), (first, inverse)));
        }
    }
    for id in primitives(configuration) {
        pairs.insert(((id, "demote"), (id, "promote")));
        if !cloned.contains(&id) {
            pairs.insert(((id, "stop"), (id, "start")));
            pairs.insert(((id, "migrate_to"), (id, "migrate_from")));
        }
    }
    pairs
}
