//! Computes the difference between two documents. Shared subtrees are skipped by pointer
//! comparison, so diffing a CIB against its successor costs time proportional to the change.
//!
//! Elements are matched by tag and id (by order if they have no id), comments by text and position.
//! An element has moved if its rank among the retained siblings changed. If a change's path would
//! match several siblings, all of those siblings are deleted and recreated, so that the patch
//! reproduces the target exactly.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{
    super::{Version, version::COUNTER_ATTRIBUTES},
    Change, Patch, path_below,
};
use crate::{
    terms::text,
    xml::{Element, KeyHash, Node},
};

/// Returns the changes, ignoring attribute order.
pub fn diff(old: &Element, new: &Element) -> Patch {
    compute_patch(old, new, false)
}

/// Returns the changes, including changes of attribute order.
pub fn diff_in_order(old: &Element, new: &Element) -> Patch {
    compute_patch(old, new, true)
}

impl Patch {
    /// Recomputes the change to the root's attributes, and the patch's source and target versions.
    /// The root's attributes get their final values only after the diff has been computed.
    pub(in super::super) fn set_root_change(&mut self, old: &Element, new: &Element) {
        let path = path_below("", new);
        self.changes
            .retain(|c| !matches!(c, Change::Modify { path: p, .. } if *p == path));
        let deletions = self
            .changes
            .iter()
            .take_while(|c| matches!(c, Change::Delete { .. }));
        let at = deletions.count();
        if let Some(change) = attribute_change(old, new, &path, false) {
            self.changes.insert(at, change);
        }
        self.source = Some(version_of(old));
        self.target = Some(version_of(new));
    }
}

fn compute_patch(old: &Element, new: &Element, in_order: bool) -> Patch {
    let mut differ = Differ {
        in_order,
        deletions: Vec::new(),
        others: Vec::new(),
    };
    differ.diff_element(old, new, &path_below("", new));
    let mut changes = differ.deletions;
    changes.append(&mut differ.others);
    Patch {
        source: Some(version_of(old)),
        target: Some(version_of(new)),
        changes,
        digest: None,
    }
}

/// Reads the version, treating a missing counter as 1.
fn version_of(root: &Element) -> Version {
    let read = |name| {
        root.get(name)
            .map_or(1, |value| text::integer(value).unwrap_or(0))
    };
    let [admin_epoch, epoch, num_updates] = COUNTER_ATTRIBUTES.map(read);
    Version {
        admin_epoch,
        epoch,
        num_updates,
    }
}

struct Differ {
    in_order: bool,
    deletions: Vec<Change>,
    others: Vec<Change>,
}

type ElementKey<'a> = (&'a str, Option<&'a str>);

fn element_key(element: &Element) -> ElementKey<'_> {
    (element.tag(), element.id())
}

/// Old and new positions of matching nodes.
type MatchedPositions = Vec<(usize, usize)>;

impl Differ {
    fn diff_element(&mut self, old: &Element, new: &Element, path: &str) {
        if old.ptr_eq(new) {
            return;
        }
        self.others
            .extend(attribute_change(old, new, path, self.in_order));
        let (old, new) = (old.nodes(), new.nodes());
        let pairs = self.match_retained(old, new);
        // Deletions at all depths are reported in the order of the old document. `self.deletions`
        // is empty here, because it is drained after each recursive call below.
        let mut deleted: Vec<(usize, Vec<Change>)> = collect_deletions(old, &pairs, path);
        let moved = moved_positions(&pairs);
        let mut pairs = pairs.iter().peekable();
        for (position, node) in new.iter().enumerate() {
            let counterpart = pairs.next_if(|(_, at)| *at == position);
            match (node, counterpart) {
                (Node::Text(_), _) => {}
                (node, None) => {
                    let (path, node) = (path.to_string(), node.clone());
                    self.others.push(Change::Create {
                        path,
                        position: Some(position),
                        node,
                    });
                }
                (Node::Comment(_), Some(_)) => {}
                (Node::Element(element), Some((from, _))) => {
                    let Node::Element(before) = &old[*from] else {
                        continue;
                    };
                    let is_moved = moved.contains(&position);
                    if is_moved || !before.ptr_eq(element) {
                        let path = path_below(path, element);
                        self.diff_element(before, element, &path);
                        deleted.push((*from, std::mem::take(&mut self.deletions)));
                        if is_moved {
                            self.others.push(Change::Move { path, position });
                        }
                    }
                }
            }
        }
        deleted.sort_by_key(|(old_position, _)| *old_position);
        self.deletions = deleted
            .into_iter()
            .flat_map(|(_, changes)| changes)
            .collect();
    }

    /// Returns the retained nodes, ordered by new position. All others were deleted or created.
    fn match_retained(&self, old: &[Node], new: &[Node]) -> MatchedPositions {
        let mut pairs = match_nodes(old, new, &BTreeSet::new());
        // A change must not use a path that matches several siblings.
        let mut ambiguous: BTreeSet<ElementKey<'_>> = BTreeSet::new();
        loop {
            let mut touched = changed_keys(old, new, &pairs, self.in_order);
            touched.retain(|key| !ambiguous.contains(key));
            if touched.is_empty() {
                return pairs;
            }
            let names = [old, new].map(|nodes| SiblingCounts::for_keys(nodes, &touched));
            let many = |key: &ElementKey<'_>| names.iter().any(|names| names.is_ambiguous(*key));
            let newly_ambiguous: BTreeSet<ElementKey<'_>> =
                touched.into_iter().filter(many).collect();
            if newly_ambiguous.is_empty() {
                return pairs;
            }
            let tags: BTreeSet<&str> = newly_ambiguous
                .iter()
                .filter(|(_, id)| id.is_none())
                .map(|(tag, _)| *tag)
                .collect();
            let all = old.iter().chain(new).filter_map(Node::as_element);
            ambiguous.extend(all.filter(|e| tags.contains(e.tag())).map(element_key));
            ambiguous.extend(newly_ambiguous);
            pairs = match_nodes(old, new, &ambiguous);
        }
    }
}

/// Returns deletions for unmatched nodes, each with its position among the old siblings.
fn collect_deletions(
    old: &[Node],
    pairs: &MatchedPositions,
    path: &str,
) -> Vec<(usize, Vec<Change>)> {
    let mut out = Vec::new();
    if pairs.len() == old.len() {
        return out;
    }
    let retained: BTreeSet<usize> = pairs.iter().map(|(from, _)| *from).collect();
    let old_nodes = old.iter().enumerate();
    for (index, node) in old_nodes.filter(|(index, _)| !retained.contains(index)) {
        let change = match node {
            Node::Text(_) => continue,
            // A comment is identified by its position after the preceding deletions have been
            // applied.
            Node::Comment(_) => Change::Delete {
                path: format!("{path}/comment"),
                position: Some(index - out.len()),
            },
            Node::Element(element) => Change::Delete {
                path: path_below(path, element),
                position: None,
            },
        };
        out.push((index, vec![change]));
    }
    out
}

/// Pairs matching nodes, ordered by new position. Elements with a key in `without` stay unmatched.
fn match_nodes(old: &[Node], new: &[Node], without: &BTreeSet<ElementKey<'_>>) -> MatchedPositions {
    let same = |a: &Node, b: &Node| match (a, b) {
        (Node::Element(a), Node::Element(b)) => {
            (a.ptr_eq(b) || element_key(a) == element_key(b))
                && (without.is_empty() || !without.contains(&element_key(a)))
        }
        (Node::Comment(a), Node::Comment(b)) => a == b,
        _ => false,
    };
    let prefix = old.iter().zip(new).take_while(|(a, b)| same(a, b)).count();
    let mut pairs: MatchedPositions = (0..prefix).map(|at| (at, at)).collect();
    if prefix == old.len() && prefix == new.len() {
        return pairs;
    }
    let mut unmatched: BTreeMap<ElementKey<'_>, VecDeque<usize>> = BTreeMap::new();
    for (index, node) in old.iter().enumerate().skip(prefix) {
        if let Node::Element(element) = node {
            unmatched
                .entry(element_key(element))
                .or_default()
                .push_back(index);
        }
    }
    for (index, node) in new.iter().enumerate().skip(prefix) {
        let from = match node {
            Node::Element(e) if without.contains(&element_key(e)) => None,
            Node::Element(e) => unmatched
                .get_mut(&element_key(e))
                .and_then(VecDeque::pop_front),
            Node::Comment(text) => {
                let retained =
                    matches!(old.get(index), Some(Node::Comment(before)) if before == text);
                retained.then_some(index)
            }
            Node::Text(_) => None,
        };
        pairs.extend(from.map(|from| (from, index)));
    }
    pairs
}

/// Returns the new positions of nodes whose rank among the retained nodes changed.
fn moved_positions(pairs: &MatchedPositions) -> BTreeSet<usize> {
    if pairs.windows(2).all(|two| two[0].0 < two[1].0) {
        return BTreeSet::new();
    }
    let mut by_old: Vec<usize> = (0..pairs.len()).collect();
    by_old.sort_by_key(|at| pairs[*at].0);
    let changed = by_old.iter().enumerate().filter(|(rank, at)| rank != *at);
    changed.map(|(_, at)| pairs[*at].1).collect()
}

/// Returns the keys of deleted, moved or modified elements.
fn changed_keys<'a>(
    old: &'a [Node],
    new: &'a [Node],
    pairs: &MatchedPositions,
    in_order: bool,
) -> BTreeSet<ElementKey<'a>> {
    let mut out = BTreeSet::new();
    let moved = moved_positions(pairs);
    for (from, to) in pairs {
        if let (Node::Element(a), Node::Element(b)) = (&old[*from], &new[*to])
            && !a.ptr_eq(b)
            && (moved.contains(to) || a != b || (in_order && !a.attrs().eq(b.attrs())))
        {
            out.insert(element_key(b));
        } else if moved.contains(to)
            && let Node::Element(b) = &new[*to]
        {
            out.insert(element_key(b));
        }
    }
    if pairs.len() < old.len() {
        let retained: BTreeSet<usize> = pairs.iter().map(|(from, _)| *from).collect();
        let deleted = old
            .iter()
            .enumerate()
            .filter(|(index, _)| !retained.contains(index));
        out.extend(deleted.filter_map(|(_, node)| node.as_element().map(element_key)));
    }
    out
}

/// Sibling counts by tag and by key.
struct SiblingCounts<'a> {
    tags: BTreeMap<&'a str, usize>,
    keys: BTreeMap<ElementKey<'a>, usize>,
}

impl<'a> SiblingCounts<'a> {
    /// Counts at least the siblings that matter for `wanted`.
    fn for_keys(nodes: &'a [Node], wanted: &BTreeSet<ElementKey<'_>>) -> Self {
        let hashes: Option<BTreeSet<KeyHash>> = wanted
            .iter()
            .map(|(_, id)| id.map(|_| KeyHash::new(*id)))
            .collect();
        let matters = |it: &&Element| {
            hashes
                .as_ref()
                .is_none_or(|all| all.contains(&it.id_hash()))
        };
        let (mut tags, mut keys) = (BTreeMap::new(), BTreeMap::new());
        for element in nodes.iter().filter_map(Node::as_element).filter(matters) {
            *tags.entry(element.tag()).or_default() += 1;
            *keys.entry(element_key(element)).or_default() += 1;
        }
        Self { tags, keys }
    }

    /// Whether the key's path matches several siblings. A path without an id also matches elements
    /// that have one.
    fn is_ambiguous(&self, key: ElementKey<'_>) -> bool {
        let (tag, id) = key;
        let matching = match id {
            Some(_) => self.keys.get(&key),
            None => self.tags.get(tag),
        };
        matching.is_some_and(|n| *n > 1)
    }
}

fn attribute_change(old: &Element, new: &Element, path: &str, in_order: bool) -> Option<Change> {
    let mut attrs = Vec::new();
    for (index, (name, value)) in new.attrs().enumerate() {
        let before = old.get(name);
        let displaced = || in_order && old.attrs().nth(index).is_none_or(|(n, _)| n != name);
        if before != Some(value) || displaced() {
            attrs.push((name.to_string(), Some(value.to_string())));
        }
    }
    let deleted = old.attrs().filter(|(name, _)| !new.has(name));
    attrs.extend(deleted.map(|(name, _)| (name.to_string(), None)));
    let result = || new.without_children();
    (!attrs.is_empty()).then(|| Change::Modify {
        path: path.into(),
        attrs,
        result: result(),
    })
}
