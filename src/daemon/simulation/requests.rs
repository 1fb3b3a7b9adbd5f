//! The CIB writes of simulated clients.

use crate::cib::{Cib, Command, Op, Target};
use crate::xml::Element;

/// The IDs of the operator's temporary changes begin with this.
const TEMPORARY_ID: &str = "operator-";
/// Name and ID of the counter property.
const COUNTER_PROPERTY: &str = "client-counter";

fn pair(id: &str, name: &str, value: &str) -> Element {
    let pair = Element::new("nvpair").with("id", id).with("name", name);
    pair.with("value", value)
}

/// Returns a set of this kind with one pair.
fn set(kind: &str, id: &str, name: &str, value: &str) -> Element {
    let pair = pair(&format!("{id}-value"), name, value);
    Element::new(kind).with("id", id).with_child(pair)
}

/// Sets a node's `standby` or `maintenance` attribute temporarily.
pub(super) fn set_node_state(n: usize, name: &str, is_on: bool) -> Command {
    node_attribute(n, TEMPORARY_ID, name, is_on)
}

/// Puts a node in standby permanently.
pub(super) fn set_permanent_standby(n: usize) -> Command {
    node_attribute(n, "last-", "standby", true)
}

fn node_attribute(n: usize, prefix: &str, name: &str, is_on: bool) -> Command {
    let (id, value) = (format!("{prefix}{name}-{}", n + 1), is_on.to_string());
    let node = Element::new("node").with("id", (n + 1).to_string());
    let attributes = set("instance_attributes", &id, name, &value);
    Command::modify("nodes", node.with_child(attributes))
}

/// Sets the cluster's maintenance mode temporarily.
pub(super) fn set_maintenance_mode(is_on: bool) -> Command {
    let (id, value) = (format!("{TEMPORARY_ID}maintenance"), is_on.to_string());
    let options = set("cluster_property_set", &id, "maintenance-mode", &value);
    Command::modify("crm_config", options).or_create()
}

/// Replaces the whole CIB with a saved one, which has the current nodes and a newer version.
pub(super) fn push_saved(saved: &Cib, current: &Cib) -> Command {
    let mut root = saved.root().clone();
    root.set("epoch", &(current.version().epoch + 1).to_string());
    if let Some(nodes) = current.section("nodes") {
        *root.child_or_new("configuration").child_or_new("nodes") = nodes.clone();
    }
    Command::new(Op::Replace, Target::Whole, Some(root))
}

/// Deletes a node's operation history.
pub(super) fn delete_history(n: usize) -> Command {
    Command::delete(
        "status",
        Element::new("lrm").with("id", (n + 1).to_string()),
    )
}

/// Moves a resource to this node.
pub(super) fn move_resource(rsc: &str, n: usize) -> Command {
    let constraint = Element::new("rsc_location")
        .with("id", format!("{TEMPORARY_ID}move"))
        .with("rsc", rsc)
        .with("node", format!("h{}", n + 1))
        .with("score", "INFINITY");
    Command::modify("constraints", constraint).or_create()
}

/// Reverts all operator changes except a permanent standby.
pub(super) fn revert_changes() -> Command {
    let kinds = [
        "rsc_location",
        "instance_attributes",
        "cluster_property_set",
    ];
    let every = kinds.map(|kind| format!("//{kind}[starts-with(@id,'{TEMPORARY_ID}')]"));
    let every = every.join("|");
    let mut command = Command::new(Op::DeleteAll, Target::XPath(every), None);
    command.flags.multiple = true;
    command
}

/// Whether all operator changes have been reverted.
pub(super) fn are_changes_reverted(cib: &Cib) -> bool {
    let all = cib
        .configuration()
        .into_iter()
        .flat_map(Element::descendants);
    all.filter_map(Element::id)
        .all(|id| !id.starts_with(TEMPORARY_ID))
}

/// Increments the counter, which exposes writes that are lost or applied twice.
pub(super) fn increment_counter() -> Command {
    let pair = pair(COUNTER_PROPERTY, COUNTER_PROPERTY, "value++");
    let set = Element::new("cluster_property_set")
        .with("id", "client")
        .with_child(pair);
    let mut command = Command::modify("crm_config", set).or_create();
    command.flags.score = true;
    command.flags.from_zero = true;
    command
}

/// Whether a write increments the client's counter.
pub(super) fn is_counter_increment(command: &Command) -> bool {
    let named = |input: &Element| {
        input
            .descendants()
            .any(|e| e.id() == Some(COUNTER_PROPERTY))
    };
    command.flags.from_zero && command.input.as_ref().is_some_and(named)
}

pub(super) fn counter_value(cib: &Cib) -> u64 {
    let options = cib.section("crm_config");
    let pair = options.and_then(|it| it.find_id(COUNTER_PROPERTY));
    let value = pair.and_then(|pair| pair.get("value")?.parse().ok());
    value.unwrap_or(0)
}
