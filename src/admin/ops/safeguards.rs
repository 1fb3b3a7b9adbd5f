//! Detects when a configuration change removes a safeguard: agent state, maintenance or a ban.

use crate::{cib::config::moves::Move, terms::text, xml::Element};

use super::agent_state;

/// Describes each safeguard that the configuration `old` has and `new` lacks.
pub fn removed_safeguards(old: &Element, new: &Element, now_s: i64) -> Vec<String> {
    let state = agent_state::dropped_keys(old, new).into_iter();
    let mut removed: Vec<String> = state
        .map(|key| format!("removes {key}, which an agent or fence handler wrote"))
        .collect();

    let is_on = |configuration: &Element| {
        let properties = configuration.child("crm_config");
        properties.is_some_and(|it| has_flag(it, "maintenance-mode"))
    };
    if is_on(old) && !is_on(new) {
        removed.push("turns maintenance-mode off".to_owned());
    }
    for owner in nodes_and_resources(old).filter(|it| has_flag(it, "maintenance")) {
        let same =
            nodes_and_resources(new).find(|it| it.tag() == owner.tag() && name(it) == name(owner));
        if same.is_some_and(|it| !has_flag(it, "maintenance")) {
            removed.push(format!("takes {} out of maintenance", name(owner)));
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

/// Whether one of the owner's own attribute sets has `flag` set to true.
fn has_flag(owner: &Element, flag: &str) -> bool {
    let mut pairs = owner.children().flat_map(Element::children);
    pairs.any(|pair| pair.get("name") == Some(flag) && text::is_true(pair.get("value")))
}
