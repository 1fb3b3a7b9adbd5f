//! Holds: a standby, a stop, a ban or maintenance. A file that is older than a hold does not know it,
//! so it ends one only by setting it.

mod inherited;

use std::collections::BTreeMap;

use crate::{
    cib::config::{automatic::keep_pairs, moves::Move},
    terms::{Role, text},
    xml::Element,
};

use super::{agent_state, object::is_resource};

/// The sections whose settings can be holds.
const SECTIONS: [&str; 2] = ["crm_config", "rsc_defaults"];

/// Whether this setting of a resource, a node or the cluster is a hold.
fn is_hold(name: &str, value: &str) -> bool {
    match name {
        "target-role" => matches!(Role::parse(value), Some(Role::Stopped | Role::Unpromoted)),
        "is-managed" | "auto-two-node" => text::boolean(value) == Some(false),
        "maintenance" | "standby" | "maintenance-mode" | "stop-all-resources" => {
            text::is_true(Some(value))
        }
        _ => name == "level-limit",
    }
}

/// Whether a configuration may end a hold by having another value for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Author {
    /// It may, because a user has written it.
    User,
    /// It may not, because it is only an earlier state.
    History,
}

/// Copies the holds of the configuration `old` into `new`. Returns a note that names them.
pub fn keep(new: &mut Element, old: &Element, author: Author, now_s: i64) -> Option<String> {
    let owners =
        nodes_and_resources(old).chain(old.children().filter(|it| SECTIONS.contains(&it.tag())));
    let has_hold = |it: &&Element| pairs(it).any(|(name, value)| is_hold(name, value));
    let held = BTreeMap::from_iter(owners.filter(has_hold).map(|it| ((it.tag(), name(it)), it)));
    let mut kept = Vec::new();
    if !held.is_empty() {
        for section in SECTIONS
            .into_iter()
            .filter(|it| held.contains_key(&(*it, "")))
        {
            new.child_or_new(section);
        }
        keep_settings(new, &held, author, &mut kept);
        inherited::keep(new, old, author, &mut kept);
    }
    for constraint in old
        .child("constraints")
        .into_iter()
        .flat_map(Element::children)
    {
        let is_kept = |it: &Move| {
            !it.is_expired(now_s) && nodes_and_resources(new).any(|owner| name(owner) == it.rsc)
        };
        let Some(held) = Move::from_constraint(constraint, now_s).filter(is_kept) else {
            continue;
        };
        let constraints = new.child_or_new("constraints");
        let same = (constraints.children_mut()).find(|it| it.id() == constraint.id());
        match same {
            Some(it) if author == Author::User || it == constraint => continue,
            Some(it) => *it = constraint.clone(),
            None => constraints.push(constraint.clone()),
        }
        kept.push(held.id);
    }
    (!kept.is_empty()).then(|| {
        format!(
            "kept these holds: {}. End one with its own command, such as crm resource start",
            kept.join(", ")
        )
    })
}

fn keep_settings(
    parent: &mut Element,
    held: &BTreeMap<(&str, &str), &Element>,
    author: Author,
    kept: &mut Vec<String>,
) {
    for owner in parent.children_mut() {
        let tag = match owner.tag() {
            "crm_config" => "cluster_property_set",
            "node" => "instance_attributes",
            "nodes" | "resources" => "",
            tag if is_resource(tag) || tag == "rsc_defaults" => "meta_attributes",
            _ => continue,
        };
        let id = name(owner).to_owned();
        if let Some(old) = held.get(&(owner.tag(), id.as_str())).copied() {
            let is_overruled = |pair: &Element| {
                pairs(old).any(|(name, value)| {
                    is_hold(name, value)
                        && pair.get("name") == Some(name)
                        && pair.get("value") != Some(value)
                })
            };
            for set in (owner.children_mut()).filter(|it| it.is(tag) && author == Author::History) {
                set.retain_children(|it| !is_overruled(it));
            }
            let names = keep_pairs(owner, old, tag, is_hold);
            drop_overrides(owner, old, &names);
            let names = names.into_iter();
            kept.extend(names.map(|it| match id.as_str() {
                "" => it,
                id => format!("{it} of {id}"),
            }));
        }
        keep_settings(owner, held, author, kept);
    }
}

/// Removes the new settings of members that would override the kept holds of their group or clone.
fn drop_overrides(parent: &mut Element, old: &Element, kept: &[String]) {
    for member in parent.children_mut().filter(|it| is_resource(it.tag())) {
        let before = member.id().and_then(|id| old.find_id(id));
        let is_override = |pair: &Element| {
            let (name, value) = (
                pair.get("name").unwrap_or_default(),
                pair.get("value").unwrap_or_default(),
            );
            kept.iter().any(|it| it == name)
                && !is_hold(name, value)
                && before.is_none_or(|it| values(it, name).all(|it| it != value))
        };
        member.retain_children(|set| {
            !(set.is("meta_attributes") && set.has_children() && set.children().all(is_override))
        });
        for set in member.children_mut().filter(|it| it.is("meta_attributes")) {
            set.retain_children(|it| !is_override(it));
        }
        drop_overrides(member, old, kept);
    }
}

/// Describes each hold, and each piece of agent state, that the configuration `old` has and `new` lacks.
pub fn describe_lifted(old: &Element, new: &Element, now_s: i64) -> Vec<String> {
    let state = agent_state::dropped_keys(old, new).into_iter();
    let mut removed: Vec<String> = state
        .map(|key| format!("removes {key}, which an agent or fence handler wrote"))
        .collect();

    let is_set = |configuration: &Element, option, value| {
        let properties = configuration.child("crm_config");
        properties.is_some_and(|it| has_flag(it, option, value))
    };
    for (option, value, lifted) in [
        ("maintenance-mode", true, "off"),
        ("stop-all-resources", true, "off"),
        ("auto-two-node", false, "on"),
    ] {
        if is_set(old, option, value) && !is_set(new, option, value) {
            removed.push(format!("turns {option} {lifted}"));
        }
    }
    if level_limit(new) > level_limit(old) {
        removed.push("lifts level-limit, which can make a downgrade impossible".to_owned());
    }
    let defaults = |it| {
        Element::child(it, "rsc_defaults")
            .into_iter()
            .flat_map(pairs)
    };
    let stays = |name| defaults(new).any(|it| it.0 == name && is_hold(it.0, it.1));
    let lifted = defaults(old).filter(|it| is_hold(it.0, it.1) && !stays(it.0));
    removed
        .extend(lifted.map(|(name, value)| format!("lifts the resource default {name}={value}")));
    removed.extend(lifted_node_flags(old, new));
    removed.extend(inherited::describe_lifted(old, new));
    removed.extend(lifted_moves(old, new, now_s));
    removed
}

fn lifted_node_flags(old: &Element, new: &Element) -> Vec<String> {
    let nodes = |it| nodes_and_resources(it).filter(|it| it.is("node"));
    let mut lifted = Vec::new();
    for flag in ["maintenance", "standby"] {
        for node in nodes(old).filter(|it| has_flag(it, flag, true)) {
            let same = nodes(new).find(|it| name(it) == name(node));
            if same.is_some_and(|it| !has_flag(it, flag, true)) {
                lifted.push(format!("takes {} out of {flag}", name(node)));
            }
        }
    }
    lifted
}

fn lifted_moves(old: &Element, new: &Element, now_s: i64) -> Vec<String> {
    let in_effect = |configuration: &Element| {
        let constraints = configuration.child("constraints").into_iter();
        let all = constraints.flat_map(Element::children);
        let moves = all.filter_map(|it| Move::from_constraint(it, now_s));
        Vec::from_iter(moves.filter(|it| !it.is_expired(now_s)))
    };
    let kept = in_effect(new);
    let lifted = in_effect(old).into_iter().filter(|held| {
        !kept
            .iter()
            .any(|it| it.id == held.id && it.node == held.node)
            && (old
                .find_id(&held.rsc)
                .into_iter()
                .flat_map(Element::descendants))
            .any(|it| is_resource(it.tag()) && new.find_id(name(it)).is_some())
    });
    lifted
        .map(|it| {
            format!(
                "removes the {} {}",
                if it.ban { "ban" } else { "move" },
                it.id
            )
        })
        .collect()
}

/// Returns the node and resource elements of a configuration.
fn nodes_and_resources(configuration: &Element) -> impl Iterator<Item = &Element> {
    let tags = ["node", "primitive", "group", "clone", "master", "bundle"];
    let all = configuration.descendants();
    all.filter(move |it| tags.contains(&it.tag()))
}

fn name(owner: &Element) -> &str {
    owner.get("uname").or(owner.id()).unwrap_or_default()
}

/// Returns the names and values in the owner's own attribute sets.
fn pairs(owner: &Element) -> impl Iterator<Item = (&str, &str)> {
    let pairs = owner.children().flat_map(|it| it.children_named("nvpair"));
    pairs.filter_map(|it| it.get("name").zip(it.get("value")))
}

/// Returns the values of `name` in the owner's own attribute sets.
fn values<'a>(owner: &'a Element, name: &'a str) -> impl Iterator<Item = &'a str> {
    pairs(owner).filter(move |it| it.0 == name).map(|it| it.1)
}

fn has_flag(owner: &Element, flag: &str, value: bool) -> bool {
    values(owner, flag).any(|it| text::boolean(it) == Some(value))
}

fn level_limit(configuration: &Element) -> i64 {
    let limit = configuration
        .child("crm_config")
        .and_then(|it| values(it, "level-limit").find_map(text::integer));
    limit.unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configuration(text: &str) -> Element {
        let mut document = crate::language::Document::new(crate::cib::edit::configuration_of(
            crate::cib::Cib::empty().root(),
        ));
        document
            .replace_all(crate::ops::configuration::parse_statements(text).unwrap())
            .unwrap();
        document.configuration().clone()
    }

    #[test]
    fn what_is_kept_stays_in_effect() {
        let app = "primitive a ocf:x:y\ngroup g a";
        let started = "primitive a ocf:x:y meta target-role=Started\ngroup g a";
        let moved = |node| format!("{app}\nlocation cli-prefer-g g role=Started inf: {node}");
        for (current, other, author) in [
            (
                format!("{app}\nrsc_defaults is-managed=false"),
                app.to_owned(),
                Author::User,
            ),
            (
                format!("{app} meta target-role=Stopped"),
                started.to_owned(),
                Author::User,
            ),
            (moved("n1"), moved("n2"), Author::History),
        ] {
            let (old, mut new) = (configuration(&current), configuration(&other));
            assert_eq!(describe_lifted(&old, &new, 0).len(), 1, "{current}");
            assert!(keep(&mut new, &old, author, 0).is_some(), "{current}");
            assert_eq!(new, old, "{current}");
        }
    }

    #[test]
    fn a_hold_outlives_the_id_of_its_group() {
        let members = "primitive a ocf:x:y\nprimitive b ocf:x:y\nprimitive c ocf:x:y\n";
        for hold in [
            "target-role=Stopped",
            "target-role=Unpromoted",
            "maintenance=true",
        ] {
            let old = configuration(&format!("{members}group g a b meta {hold}"));
            for (groups, owners) in [("group h a b", "h"), ("", "ab"), ("group h a b c", "ab")] {
                let mut new = configuration(&format!("{members}{groups}"));
                assert_eq!(describe_lifted(&old, &new, 0).len(), 1, "{hold} {groups}");
                keep(&mut new, &old, Author::User, 0);
                assert!(describe_lifted(&old, &new, 0).is_empty(), "{new}");
                let held = nodes_and_resources(&new).filter(|it| pairs(it).next().is_some());
                assert_eq!(String::from_iter(held.map(name)), owners, "{new}");
            }
        }
    }

    #[test]
    fn lifted_holds_are_named() {
        let parse = |options: &str, meta: &str| {
            let text = format!(
                "<configuration><crm_config><cluster_property_set>{options}</cluster_property_set></crm_config>\
                 <resources><primitive id='db'><meta_attributes>{meta}</meta_attributes></primitive></resources></configuration>"
            );
            crate::xml::parse(&text, &crate::xml::Limits::CIB).unwrap()
        };
        let held = parse(
            "<nvpair name='stop-all-resources' value='true'/><nvpair name='level-limit' value='2'/>",
            "<nvpair name='is-managed' value='false'/>",
        );
        assert_eq!(
            describe_lifted(&held, &parse("", ""), 0),
            [
                "turns stop-all-resources off",
                "lifts level-limit, which can make a downgrade impossible",
                "makes db managed again"
            ]
        );
        assert!(describe_lifted(&parse("", ""), &held, 0).is_empty());
        assert!(describe_lifted(&held, &held, 0).is_empty());
    }
}
