//! The configuration that a round owns: one node's standby, and the bans that direct what leaves
//! that node. It follows from the record alone, so a rollback or a restored backup is corrected.

use super::{Ban, Phase, Round};
use crate::cib::{Cib, Command};
use crate::ops::object::{find_node_element, find_resource_element};
use crate::xml::Element;

const ID_PREFIX: &str = "systole-maintain-";
/// A node attribute that identifies the set. The crm syntax does not keep the set's id.
const MARKER: &str = "systole-maintain";

/// Whether a round owns this attribute set or constraint.
pub(crate) fn is_owned(element: &Element) -> bool {
    element.id().is_some_and(|id| id.starts_with(ID_PREFIX))
        || (element.children_named("nvpair")).any(|it| it.get("name") == Some(MARKER))
}

/// Gives the configuration `new` the drain that `live` has, and no other. A file neither ends a turn
/// nor brings an earlier one back.
pub(crate) fn carry_over(new: &mut Element, live: &Element) {
    let copy = |to: &mut Element, from: Option<&Element>| {
        let owned = from.into_iter().flat_map(Element::children);
        let owned = Vec::from_iter(owned.filter(|it| is_owned(it)));
        if !to.children().filter(|it| is_owned(it)).eq(owned.clone()) {
            to.retain_children(|it| !is_owned(it));
            owned.into_iter().for_each(|it| to.push(it.clone()));
        }
    };
    for node in new
        .child_mut("nodes")
        .into_iter()
        .flat_map(Element::children_mut)
    {
        let mut live = live.child("nodes").into_iter().flat_map(Element::children);
        let live = live.find(|it| it.get("uname") == node.get("uname"));
        copy(node, live);
    }
    let resources = new.child("resources").cloned();
    let has_resource = |id: &str| {
        resources
            .as_ref()
            .is_some_and(|it| it.find_id(id).is_some())
    };
    if let Some(constraints) = new.child_mut("constraints") {
        copy(constraints, live.child("constraints"));
        constraints.retain_children(|it| !is_owned(it) || it.get("rsc").is_some_and(has_resource));
    }
}

/// The standby has a set of its own, so that the operator's is never read or written. The score
/// overrides their `standby=off`, and the rule, which always holds, keeps editors out of the set.
fn standby_set(node_id: &str) -> Element {
    let id = format!("{ID_PREFIX}standby-{node_id}");
    let always = Element::new("date_expression")
        .with("id", format!("{id}-always"))
        .with("operation", "gt")
        .with("start", "1970-01-01 00:00:00Z");
    let rule = Element::new("rule")
        .with("id", format!("{id}-rule"))
        .with("score", "INFINITY");
    let [standby, marker] = ["standby", MARKER].map(|name| {
        Element::new("nvpair")
            .with("id", format!("{id}-{name}"))
            .with("name", name)
            .with("value", "on")
    });
    Element::new("instance_attributes")
        .with("id", id)
        .with("score", "INFINITY")
        .with_children([rule.with_child(always), standby, marker])
}

fn ban_constraints(root: &Element, ban: &Ban) -> Vec<Element> {
    let Some((resource, _)) = find_resource_element(root, &ban.resource) else {
        return Vec::new();
    };
    let role = matches!(resource.tag(), "clone" | "master").then_some("Promoted");
    let constraint = |node: &String| {
        let node_id = find_node_element(root, node)?.id()?;
        let constraint = Element::new("rsc_location")
            .with("id", format!("{ID_PREFIX}ban-{node_id}-{}", ban.resource))
            .with("rsc", &ban.resource)
            .with_some("role", role)
            .with("node", node)
            .with("score", "-INFINITY");
        Some(constraint)
    };
    ban.nodes.iter().filter_map(constraint).collect()
}

/// Returns the commands that make the configuration agree with the round.
pub(super) fn commands(cib: &Cib, round: &Round) -> Vec<Command> {
    let bans = match round.turn.as_ref().map(|it| &it.phase) {
        Some(Phase::Draining(bans)) => bans.as_slice(),
        _ => &[],
    };
    commands_for(cib, round.drained_node(), bans)
}

/// Returns the commands after which exactly this node is drained, with exactly these bans.
pub(crate) fn commands_for(cib: &Cib, node: Option<&str>, bans: &[Ban]) -> Vec<Command> {
    let children = |section| cib.section(section).into_iter().flat_map(Element::children);
    // A witness has no entry.
    let node_id = node.and_then(|it| find_node_element(cib.root(), it)?.id());
    let standby = Vec::from_iter(node_id.map(standby_set));
    let bans = Vec::from_iter(bans.iter().flat_map(|it| ban_constraints(cib.root(), it)));
    let sets = children("nodes").flat_map(Element::children);
    let mut commands = reconcile("nodes", sets, &standby, |set| {
        let entry = Element::new("node").with_some("id", node_id);
        Command::modify("nodes", entry.with_child(set))
    });
    commands.extend(reconcile(
        "constraints",
        children("constraints"),
        &bans,
        |it| Command::create("constraints", it),
    ));
    commands
}

/// Deletes the owned elements that are not wanted, and adds those that are missing.
fn reconcile<'a>(
    section: &str,
    present: impl Iterator<Item = &'a Element>,
    wanted: &[Element],
    add: impl Fn(Element) -> Command,
) -> Vec<Command> {
    let present = Vec::from_iter(present.filter(|it| is_owned(it)));
    let stale = (present.iter()).filter(|it| wanted.iter().all(|new| new.id() != it.id()));
    let missing = (wanted.iter()).filter(|it| present.iter().all(|old| old.id() != it.id()));
    let delete =
        |it: &&Element| Command::delete(section, Element::new(it.tag()).with_some("id", it.id()));
    stale.map(delete).chain(missing.cloned().map(add)).collect()
}
