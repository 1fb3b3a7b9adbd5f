//! Adapts a backup's configuration to the node names and ids of the cluster that it is restored to.

use std::collections::{BTreeMap, BTreeSet};

use crate::cib::config::members;
use crate::outcome::Failure;
use crate::terms::CrmExit;
use crate::xml::Element;

/// A node's name and id.
#[derive(Clone, Copy, PartialEq, Eq)]
struct NodeKey<'a> {
    name: &'a str,
    id: &'a str,
}

/// Returns the members in a configuration. Remote nodes are not members and are restored unchanged.
fn members_of(configuration: &Element) -> Vec<NodeKey<'_>> {
    let nodes = configuration.child("nodes").into_iter();
    let nodes = nodes.flat_map(Element::children);
    nodes
        .filter(|node| node.get("type") != Some("remote"))
        .filter_map(|node| {
            let id = node.id()?;
            let name = node.get("uname").unwrap_or(id);
            Some(NodeKey { name, id })
        })
        .collect()
}

/// Each member in the backup, and the current member that takes its place, if any.
pub(super) struct NodeMap<'a> {
    saved: &'a Element,
    current: &'a Element,
    pairs: Vec<(NodeKey<'a>, Option<NodeKey<'a>>)>,
}

impl<'a> NodeMap<'a> {
    /// Matches the nodes of two configurations by name. Every node in `saved` must be a current
    /// member, be renamed to a current member, or be listed in `without`. Otherwise the node's bans
    /// and attributes would silently stop applying.
    pub(super) fn new(
        saved: &'a Element,
        current: &'a Element,
        renames: &[(String, String)],
        without: &[String],
    ) -> Result<Self, Failure> {
        let (old_nodes, new_nodes) = (members_of(saved), members_of(current));
        let mut named = BTreeSet::new();
        for name in renames.iter().map(|(old, _)| old).chain(without) {
            if !old_nodes.iter().any(|node| node.name == name) {
                return Err((CrmExit::NO_SUCH, format!("the backup has no node {name}")));
            }
            if !named.insert(name) {
                return Err((CrmExit::USAGE, format!("node {name} is given twice")));
            }
        }
        let (mut pairs, mut unmatched) = (Vec::new(), Vec::new());
        for old in old_nodes {
            if without.iter().any(|name| name == old.name) {
                pairs.push((old, None));
                continue;
            }
            let renamed = renames.iter().find(|(name, _)| name == old.name);
            let name = renamed.map_or(old.name, |(_, new)| new.as_str());
            let mut candidates = new_nodes.iter().copied();
            match candidates.find(|new| new.name.eq_ignore_ascii_case(name)) {
                None => unmatched.push(name),
                Some(new) if pairs.iter().any(|(_, taken)| *taken == Some(new)) => {
                    let text = format!("two nodes of the backup would both become {name}");
                    return Err((CrmExit::USAGE, text));
                }
                new => pairs.push((old, new)),
            }
        }
        if !unmatched.is_empty() {
            let text = format!(
                "these nodes are not members of this cluster: {}; join them first, map each node \
                 of the backup with --node OLD=NEW, or leave it out with --without OLD",
                unmatched.join(", ")
            );
            return Err((CrmExit::NO_SUCH, text));
        }
        Ok(Self {
            saved,
            current,
            pairs,
        })
    }

    /// Returns the backup's configuration with the current members.
    pub(super) fn adapted(&self) -> Element {
        let mut configuration = self.saved.clone();
        let mut new_ids = BTreeMap::new();
        let nodes = configuration.child_or_new("nodes");
        nodes.retain_children(|node| !matches!(self.by_id(node.id()), Some((_, None))));
        for node in nodes.children_mut() {
            let Some((old, Some(new))) = self.by_id(node.id()) else {
                continue;
            };
            node.set("uname", new.name);
            for set in node.children_mut() {
                visit(set, &mut |part| renumber(part, old, new, &mut new_ids));
            }
        }
        if let Some(current) = self.current.child("nodes") {
            *nodes = members::merge_imported_nodes(current, Some(&*nodes));
        }
        visit(&mut configuration, &mut |element| {
            if let Some(id) = element.get("id-ref").and_then(|id| new_ids.get(id)) {
                element.set("id-ref", id);
            }
            self.rename_reference(element);
        });
        configuration
    }

    fn by_id(&self, id: Option<&str>) -> Option<(NodeKey<'a>, Option<NodeKey<'a>>)> {
        let mut pairs = self.pairs.iter().copied();
        pairs.find(|(old, _)| Some(old.id) == id)
    }

    /// Updates a location constraint, rule expression or fencing level that refers to a node.
    fn rename_reference(&self, element: &mut Element) {
        let attribute = match (element.tag(), element.get("attribute")) {
            ("rsc_location", _) => "node",
            ("fencing-level", _) => "target",
            ("expression", Some("#uname")) => "value",
            ("expression", Some("#id")) => {
                match self.by_id(element.get("value")) {
                    Some((_, Some(new))) => element.set("value", new.id),
                    // The node is left out of the restore. Invalidate the reference, because its id
                    // may now belong to another node.
                    Some((old, None)) => element.set("value", &format!("former-{}", old.id)),
                    None => {}
                }
                return;
            }
            _ => return,
        };
        let name = element.get(attribute).unwrap_or_default();
        let mut pairs = self.pairs.iter();
        if let Some((_, Some(new))) = pairs.find(|(old, _)| old.name.eq_ignore_ascii_case(name)) {
            element.set(attribute, new.name);
        }
    }

    /// Lists the parameters that contain the old name of a renamed node. These parameters are not
    /// rewritten, because a new name alone is not enough: a fence device would still power off the
    /// old machine.
    pub(super) fn stale_parameters(&self) -> Vec<String> {
        let renamed = self.pairs.iter();
        let renamed = renamed.filter(|(old, new)| new.is_some_and(|new| new.name != old.name));
        let names: Vec<&str> = renamed.map(|(old, _)| old.name).collect();
        parameters_naming(self.saved, &names)
    }
}

/// Lists the parameters that contain one of these names.
pub(crate) fn parameters_naming(configuration: &Element, names: &[&str]) -> Vec<String> {
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c);
    let mut found = Vec::new();
    for owner in configuration.descendants() {
        let sets = owner.children_named("instance_attributes");
        for pair in sets.flat_map(Element::children) {
            let mut words = pair.get("value").unwrap_or_default().split(is_separator);
            if words.any(|word| names.contains(&word)) {
                let name = pair.get("name").unwrap_or_default();
                found.push(format!("{name} of {}", owner.id().unwrap_or_default()));
            }
        }
    }
    found
}

/// Updates an element id that tools derived from the old node's id or name. The old element id
/// could collide with one that tools derive later for another node.
fn renumber(
    element: &mut Element,
    old: NodeKey<'_>,
    new: NodeKey<'_>,
    new_ids: &mut BTreeMap<String, String>,
) {
    let Some(id) = element.id().map(str::to_owned) else {
        return;
    };
    let prefixes = |node: NodeKey<'_>| [format!("nodes-{}", node.id), node.name.to_owned()];
    for (from, to) in prefixes(old).into_iter().zip(prefixes(new)) {
        let rest = id.strip_prefix(&from);
        if let Some(rest) = rest.filter(|rest| rest.is_empty() || rest.starts_with('-')) {
            // An XML id cannot start with a digit.
            let lead = match to.starts_with(|c: char| c.is_ascii_digit()) {
                true => "node-",
                false => "",
            };
            let new_id = format!("{lead}{to}{rest}");
            element.set("id", &new_id);
            new_ids.insert(id, new_id);
            return;
        }
    }
}

/// Calls `action` on an element and all its descendants.
pub(crate) fn visit(element: &mut Element, action: &mut dyn FnMut(&mut Element)) {
    action(element);
    for child in element.children_mut() {
        visit(child, action);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::xml::{Limits, parse, write::compact};

    fn configuration(inner: &str) -> Element {
        let text = format!("<configuration>{inner}</configuration>");
        parse(text, &Limits::CIB).expect("well-formed")
    }

    #[test]
    fn references_follow_a_node_to_its_new_name_and_id() {
        let saved = configuration(
            "<nodes><node id='1' uname='a'/><node id='2' uname='b'>\
             <instance_attributes id='nodes-2'/></node></nodes>\
             <primitive id='ipmi'><instance_attributes>\
             <nvpair name='pcmk_host_list' value='a,b'/></instance_attributes></primitive>\
             <rsc_location node='B'/><fencing-level target='b'/><x id-ref='nodes-2'/>\
             <expression attribute='#uname' value='b'/><expression attribute='#id' value='2'/>\
             <expression attribute='#id' value='1'/>",
        );
        let current = configuration("<nodes><node id='1' uname='x'/></nodes>");
        let rename = |old: &str| (old.to_owned(), "x".to_owned());
        let refusal = |renames: &[(String, String)]| {
            let map = NodeMap::new(&saved, &current, renames, &[]);
            map.err().map(|(exit, _)| exit)
        };
        assert_eq!(refusal(&[rename("b")]), Some(CrmExit::NO_SUCH));
        assert_eq!(refusal(&[rename("c")]), Some(CrmExit::NO_SUCH));
        assert_eq!(refusal(&[rename("a"), rename("b")]), Some(CrmExit::USAGE));

        let map = NodeMap::new(&saved, &current, &[rename("b")], &["a".into()]).expect("complete");
        let expected = configuration(
            "<nodes><node id='1' uname='x'><instance_attributes id='nodes-1'/></node></nodes>\
             <primitive id='ipmi'><instance_attributes>\
             <nvpair name='pcmk_host_list' value='a,b'/></instance_attributes></primitive>\
             <rsc_location node='x'/><fencing-level target='x'/><x id-ref='nodes-1'/>\
             <expression attribute='#uname' value='x'/><expression attribute='#id' value='1'/>\
             <expression attribute='#id' value='former-1'/>",
        );
        assert_eq!(compact(&map.adapted()), compact(&expected));
        assert_eq!(map.stale_parameters(), ["pcmk_host_list of ipmi"]);
    }
}
