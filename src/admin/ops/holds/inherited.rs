//! The holds that apply to each primitive. A hold may move between a group and its members, and must
//! outlive the group's id.

use std::collections::BTreeMap;

use super::{Author, is_hold, name, pairs, values};
use crate::{ops::object::is_resource, terms::Role, xml::Element};

/// A hold, and the resource that sets it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Hold<'a> {
    owner: &'a str,
    value: &'a str,
}

/// The holds of a resource, by the name of their setting.
type Holds<'a> = BTreeMap<&'a str, Hold<'a>>;

fn is_leaf(resource: &Element) -> bool {
    resource.is("primitive") || resource.is("bundle")
}

/// Returns the holds of each primitive and bundle.
fn in_effect(configuration: &Element) -> BTreeMap<&str, Holds<'_>> {
    fn visit<'a>(
        parent: &'a Element,
        inherited: &Holds<'a>,
        found: &mut BTreeMap<&'a str, Holds<'a>>,
    ) {
        for resource in parent.children().filter(|it| is_resource(it.tag())) {
            let mut holds = inherited.clone();
            // A member's own value overrides that of its group.
            holds.retain(|name, hold| values(resource, name).all(|it| it == hold.value));
            for (setting, value) in pairs(resource).filter(|it| is_hold(it.0, it.1)) {
                let owner = name(resource);
                holds.entry(setting).or_insert(Hold { owner, value });
            }
            visit(resource, &holds, found);
            if is_leaf(resource) {
                found.insert(name(resource), holds);
            }
        }
    }
    let mut found = BTreeMap::new();
    if let Some(resources) = configuration.child("resources") {
        visit(resources, &Holds::new(), &mut found);
    }
    found
}

/// Returns the holds that the primitives and bundles of `old` no longer have in `new`.
fn lost<'a>(old: &'a Element, new: &Element) -> BTreeMap<&'a str, Holds<'a>> {
    let (mut before, after) = (in_effect(old), in_effect(new));
    before.retain(|id, holds| {
        let Some(now) = after.get(id) else {
            return false;
        };
        holds.retain(|name, hold| {
            now.get(name)
                .is_none_or(|it| is_stop(hold.value) && !is_stop(it.value))
        });
        !holds.is_empty()
    });
    before
}

fn is_stop(value: &str) -> bool {
    Role::parse(value) == Some(Role::Stopped)
}

/// Describes them.
pub(super) fn describe_lifted(old: &Element, new: &Element) -> Vec<String> {
    let all = lost(old, new).into_values().flatten();
    let mut texts = Vec::from_iter(all.map(|(name, Hold { owner, value })| match name {
        "target-role" if is_stop(value) => format!("starts {owner}, which was stopped on request"),
        "target-role" => format!("promotes {owner}, which was demoted on request"),
        "is-managed" => format!("makes {owner} managed again"),
        _ => format!("takes {owner} out of {name}"),
    }));
    texts.sort_unstable();
    texts.dedup();
    texts
}

/// Keeps the holds that members would lose because they have left their group or clone, or because
/// that has another id. Each goes to the outermost resource that has only such members.
pub(super) fn keep(new: &mut Element, old: &Element, author: Author, kept: &mut Vec<String>) {
    let mut lost = lost(old, new);
    for (id, holds) in &mut lost {
        holds.retain(|_, hold| {
            new.find_id(hold.owner)
                .and_then(|it| it.find_id(id))
                .is_none()
        });
    }
    if lost.values().any(|it| !it.is_empty()) {
        place(new.child_or_new("resources"), old, &mut lost, author, kept);
    }
}

fn place(
    parent: &mut Element,
    old: &Element,
    lost: &mut BTreeMap<&str, Holds<'_>>,
    author: Author,
    kept: &mut Vec<String>,
) {
    for resource in parent.children_mut().filter(|it| is_resource(it.tag())) {
        let leaves = resource.descendants().filter(|it| is_leaf(it));
        let leaves = Vec::from_iter(leaves.map(|it| name(it).to_owned()));
        let first = leaves.first().and_then(|it| lost.get(it.as_str()));
        for (setting, hold) in first.cloned().unwrap_or_default() {
            let has_lost =
                |id: &String| lost.get(id.as_str()).and_then(|it| it.get(setting)) == Some(&hold);
            if !leaves.iter().all(has_lost) {
                continue;
            }
            for id in &leaves {
                lost.get_mut(id.as_str()).map(|it| it.remove(setting));
            }
            if author == Author::History || values(resource, setting).next().is_none() {
                set(resource, setting, hold.value);
                super::drop_overrides(resource, old, &[setting.to_owned()]);
                kept.push(format!("{setting} of {}", name(resource)));
            }
        }
        place(resource, old, lost, author, kept);
    }
}

fn set(resource: &mut Element, setting: &str, value: &str) {
    const TAG: &str = "meta_attributes";
    for set in resource.children_mut().filter(|it| it.is(TAG)) {
        set.retain_children(|it| it.get("name") != Some(setting));
    }
    let id = format!("{}-{TAG}", name(resource));
    let pair = Element::new("nvpair").with("id", format!("{id}-{setting}"));
    let pair = pair.with("name", setting).with("value", value);
    let is_plain = |it: &Element| it.is(TAG) && it.child("rule").is_none() && !it.has("id-ref");
    if !resource.children().any(is_plain) {
        let is_taken = resource.find_id(&id).is_some();
        resource.push(Element::new(TAG).with("id", if is_taken { id + "-held" } else { id }));
    }
    let set = resource.children_mut().find(|it| is_plain(it));
    set.expect("it was added above").push(pair);
}
