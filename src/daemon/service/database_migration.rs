//! Migrates the PostgreSQL services that 0.3.0 has written. Pure.
//!
//! Their demotion had 30 s, so a longer shutdown checkpoint was aborted, which empties unlogged
//! tables. Their address could not stop without a demotion. That order identifies them, so a
//! timeout that an administrator sets later stays.

use crate::cib::{Cib, Command};
use crate::xml::Element;

const OLD_ORDER: [(&str, &str); 4] = [
    ("kind", "Mandatory"),
    ("first-action", "demote"),
    ("then-action", "stop"),
    ("symmetrical", "false"),
];

fn has_all(element: &Element, attributes: &[(&str, &str)]) -> bool {
    (attributes.iter()).all(|(name, value)| element.get(name) == Some(value))
}

/// Returns the changes for this constraint and its database, if 0.3.0 has written them.
fn migrate(order: &Element, resources: &Element) -> Option<Vec<Command>> {
    let address = order.id()?.strip_suffix("-after-demote")?;
    let server = (resources.child_by_id("clone", order.get("first")?)?).child("primitive")?;
    let is_old = has_all(order, &OLD_ORDER)
        && order.get("then") == Some(address)
        && has_all(server, &[("provider", "systole"), ("type", "postgresql")]);
    let timeouts = (server.descendants())
        .filter(|it| it.is("op") && has_all(it, &[("name", "demote"), ("timeout", "30s")]))
        .map(|it| Command::modify("resources", it.clone().with("timeout", "600s")));
    is_old.then(|| {
        let order = Command::modify("constraints", order.clone().with("kind", "Optional"));
        timeouts.chain([order]).collect()
    })
}

/// Returns the write that migrates all such services, if there are any.
pub(super) fn command(cib: &Cib) -> Option<Command> {
    let resources = cib.section("resources")?;
    let orders = cib.section("constraints")?.children_named("rsc_order");
    let commands = Vec::from_iter(orders.filter_map(|it| migrate(it, resources)).flatten());
    (!commands.is_empty()).then(|| Command::transaction(commands))
}
