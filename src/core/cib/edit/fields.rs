//! Merges three versions of an element: its attributes one by one, and its children by what they configure. Generated
//! ids do not identify a child, because they depend on the tool and on values such as an operation's interval.

use std::collections::{BTreeMap, BTreeSet};

use indexmap::IndexMap;

use super::objects::{PARENT, Side};
use super::{Conflict, ConflictKind, Resolution};
use crate::xml::{Element, Node};

/// The base, the edit's result and the current version.
pub(super) type Versions<T> = [T; 3];

/// A child's tag, what identifies it, and its rank among siblings that have the same identity.
type Key = (String, String, usize);

/// Where an element is.
#[derive(Clone, Copy)]
enum Place<'a> {
    Section,
    Object,
    /// Within the object of this name.
    Within(&'a str),
}

/// One run of the merge.
pub(super) struct Merger<'a> {
    pub(super) resolution: Resolution,
    /// The objects that are taken whole from one side.
    pub(super) pinned: &'a BTreeMap<String, Side>,
    pub(super) conflicts: Vec<Conflict>,
}

/// Returns the name by which users know an object.
pub(super) fn name_of(element: &Element) -> &str {
    let name = element.get("uname").or(element.id());
    name.unwrap_or(element.tag())
}

impl Merger<'_> {
    pub(super) fn configuration(&mut self, versions: Versions<&Element>) -> Element {
        self.combine("configuration", Place::Section, versions)
    }

    fn element(
        &mut self,
        place: Place<'_>,
        versions: Versions<Option<&Element>>,
    ) -> Option<Element> {
        let [base, edit, current] = versions;
        let any = current.or(edit).or(base)?;
        let (object, inner) = match place {
            Place::Section => (any.tag(), Place::Object),
            Place::Object => (name_of(any), Place::Within(name_of(any))),
            Place::Within(object) => (object, place),
        };
        match (place, self.pinned.get(object)) {
            (Place::Object, Some(Side::Edit)) => return edit.cloned(),
            (Place::Object, Some(Side::Current)) => return current.cloned(),
            (Place::Section, _) if !self.pinned.is_empty() => {}
            _ if base == edit || edit == current => return current.cloned(),
            _ if base == current => return edit.cloned(),
            _ => {}
        }
        let is_list =
            matches!(place, Place::Section) || versions.into_iter().flatten().all(is_list);
        let wins = self.resolution == Resolution::Overwrite;
        let (kind, edit_wins) = match (versions, place) {
            ([Some(base), Some(edit), Some(current)], _) => {
                return Some(self.combine(object, inner, [base, edit, current]));
            }
            _ if is_list => {
                let empty = any.without_children();
                let merged = self.combine(object, inner, versions.map(|it| it.unwrap_or(&empty)));
                return Some(merged).filter(|it| it.has_children() || edit.and(current).is_some());
            }
            ([None, Some(edit), Some(current)], _) if any.is("nvpair") || any.is("op") => {
                return Some(self.combine(
                    object,
                    inner,
                    [&Element::new(any.tag()), edit, current],
                ));
            }
            (_, Place::Within(_)) => (ConflictKind::Field(label(any)), wins),
            ([_, None, _], _) => (ConflictKind::Changed, self.resolution != Resolution::Keep),
            ([_, _, None], _) => (ConflictKind::Deleted, wins),
            _ => (ConflictKind::Field("the definition".into()), wins),
        };
        self.report(object, kind, edit_wins);
        if edit_wins { edit } else { current }.cloned()
    }

    fn report(&mut self, object: &str, kind: ConflictKind, edit_wins: bool) {
        let conflict = Conflict {
            object: object.to_owned(),
            kind,
            edit_wins,
        };
        if !self.conflicts.contains(&conflict) {
            self.conflicts.push(conflict);
        }
    }

    /// Merges an element that exists in all versions. `inner` is the place of its children.
    fn combine(&mut self, object: &str, inner: Place<'_>, versions: Versions<&Element>) -> Element {
        let mut merged = self.attributes(object, versions);
        let children = keyed_children(versions);
        for key in self.order(object, &merged, &children) {
            let nodes = children.each_ref().map(|it| it.get(key).copied());
            let node = match nodes.map(|it| it.and_then(Node::as_element)) {
                [None, None, None] if nodes[0].is_some() => nodes[1].and(nodes[2]).cloned(),
                [None, None, None] => nodes[1].or(nodes[2]).cloned(),
                elements => self.element(inner, elements).map(Node::Element),
            };
            merged.nodes_mut().extend(node);
        }
        merged
    }

    fn attributes(&mut self, object: &str, versions: Versions<&Element>) -> Element {
        let mut merged = versions[2].without_children();
        for (name, _) in versions[0].attrs().chain(versions[1].attrs()) {
            let [base, edit, current] = versions.map(|it| it.get(name));
            if base == edit || edit == current {
                continue;
            }
            if base != current {
                if name == "id" {
                    continue;
                }
                let field = match (merged.tag(), name) {
                    (_, PARENT) => "the group or clone".to_owned(),
                    ("nvpair", _) => label(&merged),
                    _ if name_of(&merged) == object => name.to_owned(),
                    _ => format!("{name} in {}", label(&merged)),
                };
                let wins = self.resolution == Resolution::Overwrite;
                self.report(object, ConflictKind::Field(field), wins);
                if !wins {
                    continue;
                }
            }
            match edit {
                Some(value) => merged.set(name, value),
                None => drop(merged.unset(name)),
            }
        }
        merged
    }

    /// Returns the keys of both sides. The side that has changed their order gives it, and each key that only the other
    /// side has follows its predecessor there.
    fn order<'k>(
        &mut self,
        object: &str,
        parent: &Element,
        children: &'k Versions<IndexMap<Key, &Node>>,
    ) -> Vec<&'k Key> {
        let is_common = |key: &&Key| children.iter().all(|it| it.contains_key(*key));
        let [base, edit, current] = children
            .each_ref()
            .map(|it| Vec::from_iter(it.keys().filter(is_common)));
        let mut edit_leads = base != edit;
        if edit_leads && base != current && edit != current {
            edit_leads = self.resolution == Resolution::Overwrite;
            if parent.is("group") || parent.is("resource_set") {
                self.report(object, ConflictKind::Field("the order".into()), edit_leads);
            }
        }
        let [leader, other] = if edit_leads { [1, 2] } else { [2, 1] }.map(|it| &children[it]);
        let mut following: BTreeMap<Option<&Key>, Vec<&Key>> = BTreeMap::new();
        let mut predecessor = None;
        for key in other.keys() {
            match leader.contains_key(key) {
                true => predecessor = Some(key),
                false => following.entry(predecessor).or_default().push(key),
            }
        }
        // What was appended stays last.
        let appended = following.remove(&predecessor).unwrap_or_default();
        let mut order = following.remove(&None).unwrap_or_default();
        for key in leader.keys() {
            order.push(key);
            order.extend(following.remove(&Some(key)).into_iter().flatten());
        }
        order.extend(appended);
        order
    }
}

/// Whether an element only holds others, so that a missing one is the same as an empty one.
fn is_list(element: &Element) -> bool {
    let is_set = matches!(
        element.tag(),
        "instance_attributes"
            | "meta_attributes"
            | "utilization"
            | "operations"
            | "cluster_property_set"
    );
    is_set && element.child("rule").is_none() && !element.has("id-ref")
}

fn label(element: &Element) -> String {
    match (element.tag(), element.get("name")) {
        ("op", Some(name)) => format!("the {name} operation"),
        (_, Some(name)) => name.to_owned(),
        (tag, None) => format!("the {tag}"),
    }
}

/// Returns the attributes that identify an element: first by what it configures, then exactly.
fn identities(element: &Element) -> [&'static [&'static str]; 2] {
    const ID: &[&str] = &["id", "id-ref"];
    match element.tag() {
        "nvpair" => [&["name", "id-ref"], ID],
        "op" => [&["name", "role"], &["name", "role", "interval"]],
        "node" => [&["uname"], ID],
        "fencing-level" => [
            &[
                "target",
                "target-pattern",
                "target-attribute",
                "target-value",
                "index",
            ],
            ID,
        ],
        tag if is_list(element) && tag != "cluster_property_set" => [&[], ID],
        _ => [ID, ID],
    }
}

fn identity(node: &Node, is_exact: bool) -> (String, String) {
    match node {
        Node::Element(element) => {
            let names = identities(element)[usize::from(is_exact)].iter();
            let values: Vec<&str> = names
                .map(|it| element.get(it).unwrap_or_default())
                .collect();
            (element.tag().to_owned(), values.join("\n"))
        }
        Node::Comment(text) | Node::Text(text) => (String::new(), text.to_string()),
    }
}

/// Keys each version's children. Those that no version can tell apart by what they configure get exact keys.
fn keyed_children(versions: Versions<&Element>) -> Versions<IndexMap<Key, &Node>> {
    let mut ambiguous = BTreeSet::new();
    for parent in versions {
        let mut seen = BTreeSet::new();
        let all = parent.nodes().iter().map(|it| identity(it, false));
        ambiguous.extend(all.filter(|it| !seen.insert(it.clone())));
    }
    versions.map(|parent| {
        let mut children = IndexMap::new();
        for node in parent.nodes() {
            let (tag, name) = identity(node, ambiguous.contains(&identity(node, false)));
            let mut key = (tag, name, 0);
            while children.contains_key(&key) {
                key.2 += 1;
            }
            children.insert(key, node);
        }
        children
    })
}
