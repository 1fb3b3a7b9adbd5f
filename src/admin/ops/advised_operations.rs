//! Completes a new primitive with a monitor and the timeouts that its agent advises. Without them, a
//! dead service stays unnoticed, and a slow stop gets its node fenced.

use std::collections::BTreeSet;

use super::agents::{AdvertisedAction, AgentDescription};
use crate::{
    terms::{AgentName, span},
    xml::Element,
};

/// The timeout of an operation for which none is configured, in milliseconds.
const DEFAULT_TIMEOUT_MS: u64 = 20_000;
/// The operations that get an entry if their advised timeout exceeds the default.
const TIMED_ACTIONS: [&str; 4] = ["start", "stop", "promote", "demote"];

/// Adds what the primitive `id` of the CIB `root` lacks. What the user has written stays.
pub fn add_advised_operations(root: &mut Element, id: &str) {
    let defaults = root.descend(&["configuration", "op_defaults"]).into_iter();
    let has_default_timeout = defaults
        .flat_map(Element::descendants)
        .any(|it| it.get("name") == Some("timeout"));
    let ids = root.descendants().filter_map(Element::id);
    let taken: BTreeSet<String> = ids
        .filter(|it| it.starts_with(id))
        .map(Into::into)
        .collect();
    super::object::with_resource(root, id, &mut |primitive| {
        // A template has the operations instead.
        let Some((class, kind)) = primitive.get("class").zip(primitive.get("type")) else {
            return;
        };
        let agent = AgentName::new(class, primitive.get("provider"), kind);
        let mut actions = match agent.class.as_str() {
            "ocf" => AgentDescription::query(&agent).unwrap_or_default().actions,
            // A unit has its own timeouts, and a fence device those of the fencer.
            _ => Vec::new(),
        };
        if has_default_timeout {
            actions.iter_mut().for_each(|it| it.timeout = None);
        }
        let interval = if agent.is_fencing() { "60s" } else { "10s" };
        complete(primitive, &actions, interval, &taken);
    });
}

fn complete(
    primitive: &mut Element,
    actions: &[AdvertisedAction],
    default_interval: &str,
    taken: &BTreeSet<String>,
) {
    let id = primitive.id().unwrap_or_default().to_owned();
    let operations = primitive.child_or_new("operations");
    if operations.has("id-ref") {
        return;
    }
    let advised_timeout = |name: &str| {
        let all = actions.iter().filter(|it| it.name == name);
        all.filter_map(|it| it.timeout.as_deref())
            .max_by_key(|it| span::ms_or_zero(Some(it)))
            .filter(|it| span::ms_or_zero(Some(it)) > DEFAULT_TIMEOUT_MS)
    };
    let mut wanted = monitors(actions, default_interval);
    let timed = TIMED_ACTIONS
        .iter()
        .filter(|it| advised_timeout(it).is_some());
    wanted.extend(timed.map(|it| Element::new("op").with("name", *it).with("interval", "0")));
    wanted.retain(|op| {
        operations
            .children()
            .all(|it| it.get("name") != op.get("name"))
    });
    for op in wanted {
        let part = |name| op.get(name).unwrap_or_default();
        let mut op_id = format!("{id}-{}-{}", part("name"), part("interval"));
        while taken.contains(&op_id) {
            op_id.push_str("-1");
        }
        let attributes = op.attrs();
        let with_id = Element::new("op").with("id", op_id);
        operations.push(attributes.fold(with_id, |op, (name, value)| op.with(name, value)));
    }
    for op in operations.children_mut().filter(|it| !it.has("timeout")) {
        if let Some(timeout) = advised_timeout(op.get("name").unwrap_or_default()) {
            op.set("timeout", timeout);
        }
    }
}

/// Returns a monitor, and a second one if the agent can be promoted.
fn monitors(actions: &[AdvertisedAction], default_interval: &str) -> Vec<Element> {
    let advised_ms = |for_promoted: bool| {
        let all = actions
            .iter()
            .filter(|it| it.name == "monitor" && !it.is_deep_check);
        all.filter(|it| matches!(it.role.as_deref(), Some("Promoted" | "Master")) == for_promoted)
            .map(|it| span::ms_or_zero(it.interval.as_deref()))
            .find(|ms| *ms >= 1_000)
    };
    let monitor = |ms: u64| {
        let op = Element::new("op").with("name", "monitor");
        op.with("interval", format!("{}s", ms / 1_000))
    };
    let interval_ms = advised_ms(false).unwrap_or(span::ms_or_zero(Some(default_interval)));
    // Monitors are told apart by their interval.
    let promoted = advised_ms(true).map(|ms| match ms / 1_000 == interval_ms / 1_000 {
        true => monitor(ms + 1_000),
        false => monitor(ms),
    });
    let promoted = promoted.map(|it| it.with("role", "Promoted"));
    [monitor(interval_ms)].into_iter().chain(promoted).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse};

    fn completed(operations: &str, actions: &str) -> Vec<String> {
        let xml = |text: String| parse(text.as_bytes(), &Limits::CIB).unwrap();
        let metadata = xml(format!("<agent><actions>{actions}</actions></agent>"));
        let mut primitive = xml(format!("<primitive id='db'>{operations}</primitive>"));
        let actions = AgentDescription::from_metadata(&metadata).actions;
        complete(&mut primitive, &actions, "10s", &BTreeSet::new());
        let describe = |op: &Element| {
            let parts = ["name", "interval", "role", "timeout"].map(|it| op.get(it));
            Vec::from_iter(parts.into_iter().flatten()).join(" ")
        };
        let ops = primitive.descendants().filter(|it| it.is("op"));
        ops.map(describe).collect()
    }

    #[test]
    fn a_bare_primitive_gets_monitors_and_long_timeouts() {
        assert_eq!(completed("", ""), ["monitor 10s"]);
        let actions = "<action name='start' timeout='20s'/><action name='stop' timeout='2min'/>\
            <action name='monitor' interval='30' timeout='30'/>\
            <action name='monitor' interval='30' role='Master'/>";
        assert_eq!(
            completed("", actions),
            ["monitor 30s 30", "monitor 31s Promoted 30", "stop 0 2min"]
        );
    }

    #[test]
    fn what_the_user_has_written_stays() {
        let own = "<operations><op name='monitor' interval='0'/>\
            <op name='stop' interval='0' timeout='5s'/></operations>";
        let actions = "<action name='stop' timeout='2min'/>";
        assert_eq!(completed(own, actions), ["monitor 0", "stop 0 5s"]);
    }
}
