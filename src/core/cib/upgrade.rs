//! Upgrades configurations from older schemas to the latest. Each step changes only obsolete
//! syntax, so a document with no obsolete syntax only gets a new `validate-with`. // rules/input §3

mod to_four;
mod to_three;
mod to_two;

pub use to_three::option_replacement;

use super::{Cib, SCHEMA, Violation, schema};
use crate::xml::{Element, Node};

/// Upgrades a document to the latest schema. Returns it unchanged if it is current or has
/// validation disabled.
pub fn latest(root: &Element) -> Result<Element, Violation> {
    let name = schema_of(root);
    let version = match name {
        Some("none" | "pacemaker-next") => return Ok(root.clone()),
        Some(name) => schema::version(name).ok_or_else(|| {
            let problem = format!("the schema {name} is not known; the newest one is {SCHEMA}");
            Violation::at(root, problem)
        })?,
        None => {
            let problem = format!("it has no validate-with; write validate-with=\"{SCHEMA}\"");
            return Err(Violation::at(root, problem));
        }
    };
    let mut new = root.clone();
    if version.0 < 2 {
        to_two::transform(&mut new);
    }
    if version.0 < 3 {
        to_three::transform(&mut new);
    }
    if version.0 < 4 {
        to_four::transform(&mut new);
        if new == *root {
            new = root.clone();
        }
        new.set("validate-with", SCHEMA);
    }
    Ok(new)
}

/// Returns the schema that a document declares. `pacemaker-1.1` is treated as `pacemaker-1.2`:
/// version 1.1 was never released, but configuration generators from 2011 to 2015 write it.
pub fn schema_of(root: &Element) -> Option<&str> {
    match root.get("validate-with") {
        Some("pacemaker-1.1") => Some("pacemaker-1.2"),
        name => name,
    }
}

/// Prepares a document for checking. Missing sections are added, and a document that is valid under
/// an older schema is upgraded. An invalid document is not upgraded, so that errors point to its
/// original lines.
pub fn prepare_for_validation(root: &Element) -> Element {
    let mut complete = root.clone();
    for section in ["configuration", "status"] {
        complete.child_or_new(section);
    }
    if let Some(name) = schema_of(root).filter(|name| root.get("validate-with") != Some(name)) {
        complete.set("validate-with", name);
    }
    match schema::check(&Cib::new(complete.clone())).is_empty() {
        true => to_current_syntax(&complete),
        false => convert_obsolete_syntax(&complete).unwrap_or(complete),
    }
}

/// Upgrades a document whose configuration uses older syntax than its declared schema. This happens
/// when the original schema was not recorded. The upgrade starts from the newest schema under which
/// the document is valid.
pub fn upgrade_from_inferred_schema(root: &Element) -> Element {
    let is_valid = |root: &Element| schema::check(&Cib::new(root.clone())).is_empty();
    if is_valid(root) {
        return root.clone();
    }
    let names: Vec<String> = schema::names().collect();
    let older = names.iter().rev().map(|name| {
        let mut older = root.clone();
        older.set("validate-with", name);
        older
    });
    let found = older.into_iter().find(is_valid);
    let new = found.and_then(|older| latest(&older).ok());
    new.unwrap_or_else(|| root.clone())
}

/// Returns the document in current syntax, for scheduling and explanations. The stored document
/// keeps its declared schema.
pub fn to_current_syntax(root: &Element) -> Element {
    let new = latest(root).unwrap_or_else(|_| root.clone());
    match new.get("validate-with") {
        // Disabling validation is an old workaround for schema problems, so the content may use
        // obsolete syntax.
        Some("none") => convert_master_resources(&new).unwrap_or(new),
        _ => new,
    }
}

/// Converts obsolete syntax in a document that declares the latest schema: older shells write
/// `<master>` for a promotable `<clone>`. Returns `None` if there is nothing to convert.
pub fn convert_obsolete_syntax(root: &Element) -> Option<Element> {
    if root.get("validate-with") != Some(SCHEMA) {
        return None;
    }
    convert_master_resources(root)
}

fn convert_master_resources(root: &Element) -> Option<Element> {
    let old = |element: &Element| element.is("master");
    let resources = root.descend(&["configuration", "resources"])?;
    if !resources.descendants().any(old) {
        return None;
    }
    let mut new = root.clone();
    for_each_matching(section(&mut new, "resources")?, &old, &mut |master| {
        master.set_tag("clone");
        add_nvpair(master, "meta_attributes", "promotable", "true");
    });
    Some(new)
}

/// Whether the document has no newer schema to upgrade to.
pub fn is_latest(root: &Element) -> bool {
    matches!(
        root.get("validate-with"),
        Some("none" | "pacemaker-next" | SCHEMA)
    )
}

/// Calls `change` on every descendant for which `wanted` is true, innermost first. Subtrees without
/// a match are not copied.
fn for_each_matching(
    top: &mut Element,
    wanted: &dyn Fn(&Element) -> bool,
    change: &mut dyn FnMut(&mut Element),
) {
    for node in 0..top.nodes().len() {
        let Some(child) = top.nodes()[node].as_element() else {
            continue;
        };
        if child.descendants().any(wanted) {
            let child = top.at_mut(&[node]).expect("the node is an element");
            for_each_matching(child, wanted, change);
            if wanted(child) {
                change(child);
            }
        }
    }
}

/// Removes every descendant that matches the predicate.
fn remove_matching(top: &mut Element, unwanted: &dyn Fn(&Element) -> bool) {
    if !top.descendants().skip(1).any(unwanted) {
        return;
    }
    top.retain_children(|child| !unwanted(child));
    for index in 0..top.nodes().len() {
        if let Some(child) = top.at_mut(&[index]) {
            remove_matching(child, unwanted);
        }
    }
}

/// Returns the named configuration section.
fn section<'a>(root: &'a mut Element, name: &str) -> Option<&'a mut Element> {
    root.child_mut("configuration")?.child_mut(name)
}

fn is_named(element: &Element, names: &[&str]) -> bool {
    element.is("nvpair")
        && element
            .get("name")
            .is_some_and(|name| names.contains(&name))
}

/// Returns the set's own `<nvpair>` with this name.
fn find_nvpair<'a>(set: &'a Element, name: &str) -> Option<&'a Element> {
    set.children().find(|pair| is_named(pair, &[name]))
}

/// Adds a pair to the first set that has this tag and no rule, creating the set if needed. If the
/// set already has a pair with this name, that pair keeps its value.
fn add_nvpair(parent: &mut Element, set_tag: &str, name: &str, value: &str) {
    let owner = parent.id().unwrap_or(parent.tag()).to_string();
    let plain = |e: &Element| e.is(set_tag) && e.child("rule").is_none() && !e.has("id-ref");
    let existing = parent
        .nodes()
        .iter()
        .position(|n| n.as_element().is_some_and(plain));
    let set_id = format!("{owner}-{set_tag}");
    let index = existing.unwrap_or_else(|| {
        parent.push(Element::new(set_tag).with("id", &set_id));
        parent.nodes().len() - 1
    });
    let set = parent.at_mut(&[index]).expect("the node is a set");
    if find_nvpair(set, name).is_none() {
        let id = format!("{}-{name}", set.id().unwrap_or(&set_id));
        set.push(
            Element::new("nvpair")
                .with("id", id)
                .with("name", name)
                .with("value", value),
        );
    }
}

/// Removes empty name-value sets.
fn drop_empty_sets(parent: &mut Element, tags: &[&str]) {
    parent.retain_children(|set| {
        !tags.contains(&set.tag()) || set.has_children() || set.has("id-ref")
    });
}

fn comments_of(element: &Element) -> impl Iterator<Item = Node> {
    element
        .nodes()
        .iter()
        .filter(|node| node.as_comment().is_some())
        .cloned()
}

#[cfg(test)]
mod tests;
