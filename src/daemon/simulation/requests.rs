//! The CIB writes of simulated clients: counter increments, standby and resource moves.

use crate::cib::{Cib, Command, Op, Target};
use crate::xml::Element;

/// IDs of the operator's constraint and attribute set.
const MOVE_CONSTRAINT_ID: &str = "operator-move";
const STANDBY_SET_ID: &str = "operator-standby";
/// Name and ID of the counter property.
pub(super) const COUNTER_PROPERTY: &str = "client-counter";

/// Sets or clears a node's temporary standby.
pub(super) fn set_standby(n: usize, value: &str) -> Command {
    standby_command(n, STANDBY_SET_ID, value)
}

/// Puts a node in standby permanently.
pub(super) fn set_permanent_standby(n: usize) -> Command {
    standby_command(n, "last-standby", "on")
}

fn standby_command(n: usize, id: &str, value: &str) -> Command {
    let m = n + 1;
    let pair = Element::new("nvpair")
        .with("id", format!("{id}-{m}-value"))
        .with("name", "standby")
        .with("value", value);
    let set = Element::new("instance_attributes")
        .with("id", format!("{id}-{m}"))
        .with_child(pair);
    let node = Element::new("node")
        .with("id", m.to_string())
        .with("uname", format!("h{m}"))
        .with_child(set);
    Command::modify("nodes", node)
}

/// Moves a resource to this node.
pub(super) fn move_resource(rsc: &str, n: usize) -> Command {
    let constraint = Element::new("rsc_location")
        .with("id", MOVE_CONSTRAINT_ID)
        .with("rsc", rsc)
        .with("node", format!("h{}", n + 1))
        .with("score", "INFINITY");
    Command::modify("constraints", constraint).or_create()
}

/// Reverts all operator changes except a permanent standby.
pub(super) fn revert_changes() -> Command {
    let every = format!(
        "//rsc_location[@id='{MOVE_CONSTRAINT_ID}']|//instance_attributes[starts-with(@id,'{STANDBY_SET_ID}')]"
    );
    let mut command = Command::new(Op::DeleteAll, Target::XPath(every), None);
    command.flags.multiple = true;
    command
}

/// Whether all operator changes have been reverted.
pub(super) fn are_changes_reverted(cib: &Cib) -> bool {
    let all = cib.root().descendants();
    all.filter_map(Element::id)
        .all(|id| id != MOVE_CONSTRAINT_ID && !id.starts_with(STANDBY_SET_ID))
}

/// Increments the counter, which exposes writes that are lost or applied twice.
pub(super) fn increment_counter() -> Command {
    let pair = Element::new("nvpair")
        .with("id", COUNTER_PROPERTY)
        .with("name", COUNTER_PROPERTY)
        .with("value", "value++");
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
