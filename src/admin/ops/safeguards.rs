//! Detects when a configuration change removes a safeguard: agent state, a hold or a ban.

use crate::{cib::config::moves::Move, terms::text, xml::Element};

use super::agent_state;

/// Describes each safeguard that the configuration `old` has and `new` lacks.
pub fn removed_safeguards(old: &Element, new: &Element, now_s: i64) -> Vec<String> {
    let state = agent_state::dropped_keys(old, new).into_iter();
    let mut removed: Vec<String> = state
        .map(|key| format!("removes {key}, which an agent or fence handler wrote"))
        .collect();

    let is_on = |configuration: &Element, option| {
        let properties = configuration.child("crm_config");
        properties.is_some_and(|it| has_flag(it, option, true))
    };
    for option in ["maintenance-mode", "stop-all-resources"] {
        if is_on(old, option) && !is_on(new, option) {
            removed.push(format!("turns {option} off"));
        }
    }
    if level_limit(new) > level_limit(old) {
        removed.push("lifts level-limit, which can make a downgrade impossible".to_owned());
    }
    for (flag, value) in [("maintenance", true), ("is-managed", false)] {
        for owner in nodes_and_resources(old).filter(|it| has_flag(it, flag, value)) {
            let same = nodes_and_resources(new)
                .find(|it| it.tag() == owner.tag() && name(it) == name(owner));
            if same.is_some_and(|it| !has_flag(it, flag, value)) {
                removed.push(match value {
                    true => format!("takes {} out of maintenance", name(owner)),
                    false => format!("makes {} managed again", name(owner)),
                });
            }
        }
    }

    let constraints = old.child("constraints").into_iter();
    let moves = constraints.flat_map(Element::children);
    let moves = moves.filter_map(|constraint| Move::from_constraint(constraint, now_s));
    for ban in moves.filter(|it| it.ban && !it.is_expired(now_s)) {
        if new.find_id(&ban.id).is_none() && nodes_and_resources(new).any(|it| name(it) == ban.rsc)
        {
            removed.push(format!("removes the ban {}", ban.id));
        }
    }
    removed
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

/// Returns the values of `name` in the owner's own attribute sets.
fn values<'a>(owner: &'a Element, name: &'a str) -> impl Iterator<Item = &'a str> {
    let pairs = owner.children().flat_map(Element::children);
    pairs
        .filter(move |it| it.get("name") == Some(name))
        .filter_map(|it| it.get("value"))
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
            removed_safeguards(&held, &parse("", ""), 0),
            [
                "turns stop-all-resources off",
                "lifts level-limit, which can make a downgrade impossible",
                "makes db managed again"
            ]
        );
        assert!(removed_safeguards(&parse("", ""), &held, 0).is_empty());
        assert!(removed_safeguards(&held, &held, 0).is_empty());
    }
}
