//! Merges whole configurations, and keeps the references between their objects intact. Members are taken out of their
//! groups and clones first, so that one side can change a resource while the other regroups it.

use std::collections::{BTreeMap, BTreeSet};

use super::fields::{Merger, Versions, name_of};
use super::{Conflict, ConflictKind, Merged, Resolution};
use crate::cib::config::constraint::RESOURCE_ATTRIBUTES;
use crate::xml::{Element, Node};

/// The attribute that names a member's group, clone or bundle during the merge.
pub(super) const PARENT: &str = "merge-parent";
/// The element that marks a member's position during the merge.
const MEMBER: &str = "merge-member";

/// One side of a merge.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Edit,
    Current,
}

/// Merges until no reference is broken. Each round takes further objects whole from one side, so the rounds end.
pub(super) fn merge(versions: Versions<&Element>, resolution: Resolution) -> Merged {
    let flat = versions.map(flatten);
    let mut repair = Repair {
        resolution,
        edit: Index::new(&flat[1]),
        current: Index::new(&flat[2]),
        pinned: BTreeMap::new(),
        conflicts: Vec::new(),
    };
    loop {
        let mut merger = Merger {
            resolution,
            pinned: &repair.pinned,
            conflicts: Vec::new(),
        };
        let merged = merger.configuration(flat.each_ref());
        let (conflicts, pinned) = (merger.conflicts, repair.pinned.len());
        let index = Index::new(&merged);
        repair.keep_referrers(&index);
        repair.resolve_references(&index);
        repair.fill_empty_parents(&index);
        if repair.pinned.len() == pinned {
            let later = conflicts
                .into_iter()
                .filter(|it| !repair.conflicts.contains(it));
            let conflicts = [Vec::from_iter(later), repair.conflicts].concat();
            return Merged {
                configuration: nest(merged),
                conflicts,
            };
        }
        // A pinned object is not merged again, so its conflicts are only found now.
        for conflict in conflicts {
            if repair.pinned.contains_key(&conflict.object) {
                repair.report(conflict);
            }
        }
    }
}

/// The objects of a flat configuration.
struct Index<'a> {
    objects: BTreeMap<&'a str, &'a Element>,
    /// The object that defines each id.
    owners: BTreeMap<&'a str, &'a str>,
    /// The members of each group and clone.
    members: BTreeMap<&'a str, Vec<&'a str>>,
}

impl<'a> Index<'a> {
    fn new(configuration: &'a Element) -> Self {
        let (mut objects, mut owners) = (BTreeMap::new(), BTreeMap::new());
        let mut members: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        // A remote node has the name of its resource, and nothing refers to a node by id.
        let sections = configuration.children().filter(|it| !it.is("nodes"));
        for object in sections.flat_map(Element::children) {
            let name = name_of(object);
            objects.insert(name, object);
            let definitions = object
                .descendants()
                .filter(|it| !is_reference(it) && !it.is(MEMBER));
            owners.extend(definitions.filter_map(Element::id).map(|id| (id, name)));
            if let Some(parent) = object.get(PARENT) {
                members.entry(parent).or_default().push(name);
            }
        }
        Self {
            objects,
            owners,
            members,
        }
    }
}

fn is_reference(element: &Element) -> bool {
    matches!(element.tag(), "resource_ref" | "obj_ref" | "role")
}

/// Returns the ids that an object needs.
fn references(object: &Element) -> impl Iterator<Item = &str> {
    object.descendants().flat_map(|it| {
        let names = RESOURCE_ATTRIBUTES
            .into_iter()
            .chain(["template", "id-ref", PARENT]);
        let devices = it.get("devices").into_iter().flat_map(|it| it.split(','));
        let named = names.filter_map(|name| it.get(name));
        named
            .chain(devices)
            .chain(it.id().filter(|_| is_reference(it)))
    })
}

/// Decides which objects to take whole from one side.
struct Repair<'a> {
    resolution: Resolution,
    edit: Index<'a>,
    current: Index<'a>,
    pinned: BTreeMap<String, Side>,
    conflicts: Vec<Conflict>,
}

impl Repair<'_> {
    fn pin(&mut self, object: &str, side: Side) {
        self.pinned.entry(object.to_owned()).or_insert(side);
    }

    fn report(&mut self, conflict: Conflict) {
        if !self.conflicts.contains(&conflict) {
            self.conflicts.push(conflict);
        }
    }

    /// An object that stays against the edit keeps its constraints and members. It could be unsafe without them.
    fn keep_referrers(&mut self, merged: &Index<'_>) {
        if self.resolution != Resolution::Keep {
            return;
        }
        let referrers = self.current.objects.iter().filter(|(name, object)| {
            let kept = merged
                .objects
                .get(**name)
                .into_iter()
                .flat_map(|it| references(it));
            let kept: BTreeSet<&str> = kept.collect();
            references(object).any(|id| {
                merged.owners.contains_key(id)
                    && !self.edit.owners.contains_key(id)
                    && !kept.contains(id)
            })
        });
        for name in Vec::from_iter(referrers.map(|it| *it.0)) {
            self.pin(name, Side::Current);
        }
    }

    fn resolve_references(&mut self, merged: &Index<'_>) {
        for (name, object) in &merged.objects {
            for id in references(object).filter(|id| !merged.owners.contains_key(id)) {
                let owners = [&self.edit, &self.current].map(|it| it.owners.get(id).copied());
                let (owner, kind, edit_wins) = match owners {
                    [None, Some(owner)] => {
                        let edit_wins = self.resolution != Resolution::Keep;
                        match edit_wins {
                            // A member outlives its group.
                            true if object.get(PARENT) == Some(id) => {}
                            true => self.pin(name, Side::Edit),
                            false => self.pin(owner, Side::Current),
                        }
                        (owner, ConflictKind::NeededBy((*name).to_owned()), edit_wins)
                    }
                    [Some(owner), None] => {
                        let edit_wins = self.resolution == Resolution::Overwrite;
                        match edit_wins {
                            true => self.pin(owner, Side::Edit),
                            false => self.pin(name, Side::Current),
                        }
                        (owner, ConflictKind::Deleted, edit_wins)
                    }
                    _ => continue,
                };
                self.report(Conflict {
                    object: owner.to_owned(),
                    kind,
                    edit_wins,
                });
            }
        }
    }

    /// Each side may have removed the member that the other left.
    fn fill_empty_parents(&mut self, merged: &Index<'_>) {
        let parents = merged
            .objects
            .iter()
            .filter(|it| matches!(it.1.tag(), "group" | "clone" | "master"));
        for (parent, _) in parents.filter(|it| !merged.members.contains_key(it.0)) {
            let (side, index) = match self.current.members.contains_key(parent) {
                true => (Side::Current, &self.current),
                false => (Side::Edit, &self.edit),
            };
            for member in index.members.get(parent).cloned().unwrap_or_default() {
                self.pin(member, side);
                self.report(Conflict {
                    object: member.to_owned(),
                    kind: match side {
                        Side::Current => ConflictKind::NeededBy((*parent).to_owned()),
                        Side::Edit => ConflictKind::Deleted,
                    },
                    edit_wins: side == Side::Edit,
                });
            }
        }
    }
}

/// Makes each member a child of `<resources>`.
fn flatten(configuration: &Element) -> Element {
    fn add(mut resource: Element, all: &mut Vec<Node>) {
        let is_member = |it: &Element| matches!(it.tag(), "primitive" | "group");
        let (at, id) = (all.len(), resource.id().unwrap_or_default().to_owned());
        if resource.children().any(is_member) {
            for child in resource.children_mut().filter(|it| is_member(it)) {
                let marker = Element::new(MEMBER).with_some("id", child.id());
                add(std::mem::replace(child, marker).with(PARENT, &id), all);
            }
        }
        all.insert(at, resource.into());
    }
    let mut flat = configuration.clone();
    if let Some(resources) = flat.child_mut("resources") {
        for node in std::mem::take(resources.nodes_mut()) {
            match node {
                Node::Element(resource) => add(resource, resources.nodes_mut()),
                other => resources.nodes_mut().push(other),
            }
        }
    }
    flat
}

/// Puts the members back into their groups and clones.
fn nest(mut flat: Element) -> Element {
    type Members = BTreeMap<String, Vec<Element>>;
    fn fill(mut resource: Element, all: &mut Members) -> Element {
        resource.unset(PARENT);
        let mut members = resource
            .id()
            .and_then(|id| all.remove(id))
            .unwrap_or_default();
        for node in std::mem::take(resource.nodes_mut()) {
            let Some(marker) = node.as_element().filter(|it| it.is(MEMBER)) else {
                resource.nodes_mut().push(node);
                continue;
            };
            if let Some(at) = members.iter().position(|it| it.id() == marker.id()) {
                resource.push(fill(members.remove(at), all));
            }
        }
        resource.with_children(members.into_iter().map(|it| fill(it, all)))
    }
    if let Some(resources) = flat.child_mut("resources") {
        let ids: BTreeSet<String> = resources
            .children()
            .filter_map(Element::id)
            .map(str::to_owned)
            .collect();
        let mut members = Members::new();
        resources.retain_children(|it| {
            let parent = it.get(PARENT).filter(|id| ids.contains(*id));
            parent
                .inspect(|id| {
                    members
                        .entry((*id).to_owned())
                        .or_default()
                        .push(it.clone())
                })
                .is_none()
        });
        for resource in resources.children_mut() {
            *resource = fill(resource.clone(), &mut members);
        }
    }
    flat
}
