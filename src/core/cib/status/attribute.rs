//! Transient node attributes, including fail counts. Agents and daemons set them, and they last
//! until the node leaves. // rules/cluster §15.4

use super::node_state::NodeIdentity;
use crate::{
    cib::{Cib, Command, Flags, Op},
    terms::{OpKey, RscId, Score, Verb},
    xml::{Element, id_of, xpath::literal},
};

/// The attribute in which a node publishes its feature set. It affects scheduling only through
/// rules that reference it.
pub const FEATURE_SET: &str = "#feature-set";

/// Sets an attribute, or removes it if there is no value.
pub fn set(node: &NodeIdentity, set_id: Option<&str>, name: &str, value: Option<&str>) -> Command {
    let Some(value) = value else {
        let below = format!("/transient_attributes/*/nvpair[@name={}]", literal(name));
        let below = match set_id {
            Some(id) => below.replace("/*/", &format!("/*[@id={}]/", literal(id))),
            None => below,
        };
        return Command {
            op: Op::DeleteAll,
            ..Command::delete_xpath(&node.xpath(&below))
        };
    };
    Command::modify(
        "status",
        build_attributes_element(node, set_id, [(name, value)]),
    )
    .or_create()
}

/// Removes all attributes of a node that has left.
pub fn delete_all(node: &NodeIdentity) -> Command {
    let xpath = node.xpath("/transient_attributes");
    Command {
        op: Op::DeleteAll,
        ..Command::delete_xpath(&xpath)
    }
}

/// The value of an attribute in the CIB.
pub fn get<'a>(cib: &'a Cib, node_id: &str, name: &str) -> Option<&'a str> {
    let state = cib.status()?.child_by_id("node_state", node_id)?;
    let sets = state
        .children_named("transient_attributes")
        .flat_map(Element::children);
    sets.flat_map(Element::children)
        .find(|pair| pair.get("name") == Some(name))?
        .get("value")
}

fn build_attributes_element<'a>(
    node: &NodeIdentity,
    set_id: Option<&str>,
    pairs: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Element {
    let own_id = format!("status-{}", node.id);
    let set_id = set_id.unwrap_or(&own_id);
    let mut set = Element::new("instance_attributes").with("id", set_id);
    for (name, value) in pairs {
        let id = id_of(&format!("{set_id}-{name}"));
        set.push(
            Element::new("nvpair")
                .with("id", id)
                .with("name", name)
                .with("value", value),
        );
    }
    let attributes = Element::new("transient_attributes")
        .with("id", &node.id)
        .with_child(set);
    node.element().with_child(attributes)
}

/// The effect of a failure on the fail count. // rules/cluster §11
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailCountIncrement {
    /// Increment by one.
    One,
    /// Ban the resource from the node until it is cleaned up.
    Infinity,
}

/// Returns the name of an operation's fail count attribute: `fail-count-RSC#TASK_INTERVAL`.
pub fn fail_count_name(op: &OpKey) -> String {
    format!("fail-count-{}#{}_{}", op.rsc, op.task, op.interval_ms)
}

/// Returns the name of an operation's last-failure attribute: `last-failure-RSC#TASK_INTERVAL`.
pub fn last_failure_name(op: &OpKey) -> String {
    format!("last-failure-{}#{}_{}", op.rsc, op.task, op.interval_ms)
}

/// Records the failure time and, if `count` is set, updates the fail count in the same write. The
/// increment is evaluated when the write is applied, so concurrent failures are not lost.
pub fn failed(
    node: &NodeIdentity,
    op: &OpKey,
    count: Option<FailCountIncrement>,
    now_s: i64,
) -> Command {
    let (count_name, time_name) = (fail_count_name(op), last_failure_name(op));
    let infinity = Score::INFINITY.to_string();
    let value = count.map(|increment| match increment {
        FailCountIncrement::One => "value++",
        FailCountIncrement::Infinity => infinity.as_str(),
    });
    let now = now_s.to_string();
    let pairs = value.map(|value| (count_name.as_str(), value));
    let pairs = pairs
        .into_iter()
        .chain([(time_name.as_str(), now.as_str())]);
    let mut command = Command::modify("status", build_attributes_element(node, None, pairs))
        .or_create()
        .at(now_s);
    command.flags = Flags {
        score: true,
        from_zero: true,
        ..command.flags
    };
    command
}

/// Returns the resources that have a fail count or last-failure attribute in a node's state.
pub fn resources_with_failures(state: &Element) -> Vec<String> {
    let sets = state.child("transient_attributes").into_iter();
    let pairs = sets.flat_map(Element::children).flat_map(Element::children);
    let mut found: Vec<String> = Vec::new();
    for name in pairs.filter_map(|pair| pair.get("name")) {
        let kinds = ["fail-count-", "last-failure-"];
        let Some(rest) = kinds.iter().find_map(|kind| name.strip_prefix(kind)) else {
            continue;
        };
        let rsc = rest.split('#').next().unwrap_or(rest);
        if !found.iter().any(|known| known == rsc) {
            found.push(rsc.to_owned());
        }
    }
    found
}

/// Clears a resource's failures on a node, for all operations or for one.
pub fn clear_failures(node: &NodeIdentity, rsc: &RscId, op: Option<(&Verb, u64)>) -> Command {
    let condition = match op {
        Some((task, interval_ms)) => {
            let op = OpKey::new(rsc.clone(), task.clone(), interval_ms);
            let names = [fail_count_name(&op), last_failure_name(&op)];
            names
                .map(|name| format!("@name={}", literal(&name)))
                .join(" or ")
        }
        // Legacy attributes count failures per resource rather than per operation.
        None => ["fail-count", "last-failure"]
            .map(|kind| {
                let whole = literal(&format!("{kind}-{rsc}"));
                let of_an_operation = literal(&format!("{kind}-{rsc}#"));
                format!("@name={whole} or starts-with(@name, {of_an_operation})")
            })
            .join(" or "),
    };
    let xpath = node.xpath(&format!("/transient_attributes/*/nvpair[{condition}]"));
    Command {
        op: Op::DeleteAll,
        ..Command::delete_xpath(&xpath)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cib::apply;

    #[test]
    fn attributes_are_set_and_removed() {
        let node = NodeIdentity::new(1, "n1");
        let cib = apply(&Cib::empty(), &set(&node, None, "pingd", Some("100"))).cib;
        let cib = apply(&cib, &set(&node, Some("x"), "other", Some("y"))).cib;
        assert_eq!(
            (get(&cib, "1", "pingd"), get(&cib, "1", "other")),
            (Some("100"), Some("y"))
        );
        let cib = apply(&cib, &set(&node, None, "pingd", None)).cib;
        assert_eq!(
            (get(&cib, "1", "pingd"), get(&cib, "1", "other")),
            (None, Some("y"))
        );
        let cib = apply(&cib, &set(&node, Some("x"), "other", None)).cib;
        assert_eq!(get(&cib, "1", "other"), None);
    }

    #[test]
    fn failures_are_counted_and_cleared() {
        let node = NodeIdentity::new(1, "n1");
        let op: OpKey = "a:1_monitor_10000".parse().unwrap();
        let mut cib = Cib::empty();
        for expected in ["1", "2"] {
            cib = apply(&cib, &failed(&node, &op, Some(FailCountIncrement::One), 77)).cib;
            assert_eq!(
                get(&cib, "1", "fail-count-a:1#monitor_10000"),
                Some(expected)
            );
        }
        cib = apply(
            &cib,
            &failed(&node, &op, Some(FailCountIncrement::Infinity), 78),
        )
        .cib;
        assert_eq!(
            get(&cib, "1", "fail-count-a:1#monitor_10000"),
            Some("INFINITY")
        );
        assert_eq!(get(&cib, "1", "last-failure-a:1#monitor_10000"), Some("78"));
        assert!(
            cib.root()
                .find_id("status-1-fail-count-a.1.monitor_10000")
                .is_some()
        );
        let other = apply(
            &cib,
            &clear_failures(&node, &"a:1".into(), Some((&Verb::Start, 0))),
        )
        .cib;
        assert_eq!(other, cib);
        for op in [Some((&Verb::Monitor, 10_000)), None] {
            let cleared = apply(&cib, &clear_failures(&node, &"a:1".into(), op)).cib;
            assert_eq!(get(&cleared, "1", "fail-count-a:1#monitor_10000"), None);
            assert_eq!(get(&cleared, "1", "last-failure-a:1#monitor_10000"), None);
        }
    }
}
