//! The settings that Systole writes unasked. A change that does not set them keeps them.

use super::nvset;
use crate::terms::text;
use crate::xml::{Element, Node};

/// The option that says that fencing is off only until every node has a device.
pub const AUTO_FENCING: &str = "auto-fencing";
/// The names of the option that turns fencing off.
pub const FENCING_ENABLED: [&str; 2] = ["stonith-enabled", "fencing-enabled"];
/// Those of a new cluster. A running service stays where it is unless a preference says otherwise, and
/// a node gets another chance after a failure.
pub const RESOURCE_DEFAULTS: [(&str, &str); 2] =
    [("resource-stickiness", "1"), ("failure-timeout", "15min")];

const PROPERTY_SET: &str = "cluster_property_set";

/// Copies the selected pairs of an object's sets with this tag into its new version, unless that has
/// a pair of the same name. They keep their places, so that a diff shows no change. Returns their names.
pub fn keep_pairs(
    new: &mut Element,
    old: &Element,
    tag: &str,
    is_kept: impl Fn(&str, &str) -> bool,
) -> Vec<String> {
    fn places(parent: &Element) -> impl Iterator<Item = (usize, &Element)> {
        let nodes = parent.nodes().iter().enumerate();
        nodes.filter_map(|(at, it)| Some((at, it.as_element()?)))
    }
    let insert = |parent: &mut Element, at: usize, child: Element| {
        let nodes = parent.nodes_mut();
        nodes.insert(at.min(nodes.len()), Node::Element(child));
    };
    let mut kept = Vec::new();
    for (set_at, set) in places(old).filter(|it| it.1.is(tag) && it.1.child("rule").is_none()) {
        for (at, pair) in places(set) {
            let Some((name, value)) = pair.get("name").zip(pair.get("value")) else {
                continue;
            };
            let is_set = |it: &Element| it.children_with("name", name).next().is_some();
            if !is_kept(name, value) || new.children_named(tag).any(is_set) {
                continue;
            }
            let is_same = |it: &Element| it.is(tag) && it.id() == set.id();
            if !new.children().any(is_same) {
                insert(new, set_at, set.without_children());
            }
            let same = new.children_mut().find(|it| is_same(it));
            insert(same.expect("it was inserted above"), at, pair.clone());
            kept.push(name.to_owned());
        }
    }
    kept
}

fn option<'a>(configuration: &'a Element, name: &str) -> Option<&'a str> {
    let options = configuration.child("crm_config")?;
    nvset::value(configuration, options, PROPERTY_SET, name)
}

fn has_primitive(configuration: &Element, is_device: bool) -> bool {
    let resources = configuration.child("resources").into_iter();
    (resources.flat_map(Element::descendants))
        .any(|it| it.is("primitive") && (it.get("class") == Some("stonith")) == is_device)
}

/// Removes these cluster options from a configuration.
pub fn remove_options(configuration: &mut Element, names: &[&str]) {
    for set in configuration.child_or_new("crm_config").children_mut() {
        set.retain_children(|it| !it.get("name").is_some_and(|it| names.contains(&it)));
    }
}

/// Keeps fencing on if `new` has a device, and was exported before fencing came back on.
pub fn keep_fencing_on(new: &mut Element, current: &Element) {
    let is_off = |name: &&str| option(current, name).is_some_and(|it| !text::is_true(Some(it)));
    if text::is_true(option(new, AUTO_FENCING))
        && !FENCING_ENABLED.iter().any(is_off)
        && has_primitive(current, true)
        && has_primitive(new, true)
    {
        let mut names = Vec::from_iter(FENCING_ENABLED);
        names.push(AUTO_FENCING);
        remove_options(new, &names);
    }
}

/// Keeps fencing off if the configuration `new` would turn it on only by omission, and Systole has
/// turned it off or the services of `current` would be left without a device. Returns whether it did.
pub fn keep_fencing_off(new: &mut Element, current: &Element) -> bool {
    let has_watchdog = ["stonith-watchdog-timeout", "fencing-watchdog-timeout"]
        .iter()
        .any(|it| option(new, it).is_some());
    let is_needed = text::is_true(option(current, AUTO_FENCING))
        || has_primitive(current, false) && !has_primitive(new, true) && !has_watchdog;
    let is_set = FENCING_ENABLED.iter().any(|it| option(new, it).is_some());
    let Some(old) = current.child("crm_config").filter(|_| is_needed && !is_set) else {
        return false;
    };
    let is_kept = |name: &str, value: &str| {
        name == AUTO_FENCING || FENCING_ENABLED.contains(&name) && !text::is_true(Some(value))
    };
    !keep_pairs(new.child_or_new("crm_config"), old, PROPERTY_SET, is_kept).is_empty()
}

/// Keeps the resource defaults of a new cluster that the configuration `new` does not set.
pub fn keep_resource_defaults(new: &mut Element, current: &Element) {
    let Some(old) = current.child("rsc_defaults") else {
        return;
    };
    let mut defaults =
        (new.child("rsc_defaults").cloned()).unwrap_or_else(|| old.without_children());
    let is_kept = |name: &str, value: &str| RESOURCE_DEFAULTS.contains(&(name, value));
    if !keep_pairs(&mut defaults, old, "meta_attributes", is_kept).is_empty() {
        *new.child_or_new("rsc_defaults") = defaults;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse};

    #[test]
    fn an_earlier_export_does_not_turn_fencing_off_again() {
        let configuration = |options: &str| {
            let text = format!(
                "<configuration><crm_config><cluster_property_set id='o'>{options}</cluster_property_set></crm_config>\
                 <resources><primitive id='power' class='stonith'/></resources></configuration>"
            );
            parse(&text, &Limits::CIB).unwrap()
        };
        let off = "<nvpair name='stonith-enabled' value='false'/>";
        let waiting = format!("{off}<nvpair name='auto-fencing' value='true'/>");
        for (file, current, result) in [
            (&*waiting, "", ""),
            (&waiting, &waiting, &waiting),
            (off, "", off),
        ] {
            let mut new = configuration(file);
            keep_fencing_on(&mut new, &configuration(current));
            assert_eq!(new, configuration(result));
        }
    }
}
