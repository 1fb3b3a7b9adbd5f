//! Finds attributes that conflict with the attribute being set. `is-managed` and `maintenance`
//! interact across the resource, node and cluster levels. A group member's value can also
//! contradict the group's value. An operator who sets one attribute often overlooks the others,
//! which stay in effect.

use std::fmt;

use crate::{
    access::{Access, edit},
    cib::Cib,
    failure::Failure,
    terms::Role,
    xml::Element,
};

use super::{
    facts::{active_locations, facts_of},
    node::put_attribute,
    object::{self, AttributeSetKind},
    resource::{allows_management, is_more_restrictive, meta_attribute_owner, put_meta},
};

/// The attributes that determine whether the cluster manages a resource.
const MANAGEMENT_ATTRIBUTES: [&str; 2] = ["maintenance", "is-managed"];

/// The attribute that the operator is setting.
#[derive(Debug, Clone, Copy)]
pub enum RequestedAttribute<'a> {
    /// A meta attribute of a resource.
    Resource {
        /// The resource id.
        id: &'a str,
        /// The attribute name.
        name: &'a str,
        /// The new value.
        value: &'a str,
    },
    /// Maintenance of a node.
    Node(&'a str),
    /// Cluster-wide maintenance.
    Cluster,
}

/// A conflicting attribute that stays in effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConflictingAttribute {
    /// The resource or node that has it.
    pub(crate) owner: String,
    /// The attribute name.
    pub(crate) name: String,
    /// The attribute value.
    pub(crate) value: String,
    is_node_attribute: bool,
}

impl ConflictingAttribute {
    /// Describes the attribute's effect and the command that clears it.
    fn describe(&self) -> String {
        let ConflictingAttribute {
            owner, name, value, ..
        } = self;
        let unmanaged = || "unmanaged".to_owned();
        let (state, command) = match name.as_str() {
            "target-role" => (value.to_lowercase(), format!("start {owner}")),
            "maintenance" => (unmanaged(), format!("maintenance {owner} off")),
            _ => (unmanaged(), format!("manage {owner}")),
        };
        format!(
            "{owner} stays {state} because of its own {name}={value}; to change that, run: crm \
             resource {command}"
        )
    }
}

impl fmt::Display for ConflictingAttribute {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={} of {}", self.name, self.value, self.owner)
    }
}

/// Returns the attributes that conflict with the requested one.
pub fn find_conflicts(
    root: &Element,
    requested: RequestedAttribute<'_>,
) -> Vec<ConflictingAttribute> {
    let mut found = Vec::new();
    match requested {
        RequestedAttribute::Resource { id, name, value } => {
            let owner_id = meta_attribute_owner(root, id).ok();
            let element = owner_id.and_then(|id| object::find_resource_element(root, &id));
            if let Some((element, _)) = element {
                collect_resource_conflicts(element, name, value, &mut found);
            }
        }
        RequestedAttribute::Node(node) => {
            // Ignore resources that run only on other nodes: their attributes are unrelated to this
            // node's maintenance.
            let facts = facts_of(&Cib::new(root.clone()));
            collect_all_conflicts(root, &mut found);
            found.retain(|conflict| {
                let locations = active_locations(&facts, &conflict.owner);
                let mut names = locations
                    .iter()
                    .map(|(at, _)| facts.nodes[*at].name.as_str());
                locations.is_empty() || names.any(|name| name.eq_ignore_ascii_case(node))
            });
        }
        RequestedAttribute::Cluster => {
            collect_all_conflicts(root, &mut found);
            let nodes = root.descend(&["configuration", "nodes"]).into_iter();
            for node in nodes.flat_map(Element::children) {
                let own = object::get_nvpair(node, AttributeSetKind::Params, "maintenance");
                found.extend(own.map(|value| ConflictingAttribute {
                    owner: node.get("uname").unwrap_or_default().to_owned(),
                    name: "maintenance".to_owned(),
                    value: value.to_owned(),
                    is_node_attribute: true,
                }));
            }
        }
    }
    found
}

/// Describes other attributes that keep the requested change from taking effect.
fn describe_blockers(cib: &Cib, requested: RequestedAttribute<'_>) -> Vec<String> {
    let RequestedAttribute::Resource { id, name, value } = requested else {
        return Vec::new();
    };
    let root = cib.root();
    let mut found = find_conflicts(root, requested);
    // Other attributes can block a change only if the change allows the resource to run or to be
    // managed.
    let is_permissive = match name {
        "target-role" => Role::parse(value) != Some(Role::Stopped),
        _ => allows_management(name, value),
    };
    found
        .retain(|it| is_permissive && (it.name == name || !allows_management(&it.name, &it.value)));
    let mut lines: Vec<String> = found.iter().map(ConflictingAttribute::describe).collect();
    if name == "target-role" || !is_permissive {
        return lines;
    }
    // The resource may inherit an unmanaged state from an ancestor. For each attribute, the value
    // closest to the resource applies.
    let lineage = self_and_ancestors(root, id);
    for name in MANAGEMENT_ATTRIBUTES {
        let mut ancestors = lineage.iter().enumerate();
        let nearest = ancestors.find_map(|(at, element)| Some((at, own_conflict(element, name)?)));
        let blockers =
            nearest.filter(|(at, it)| *at > 0 && !allows_management(&it.name, &it.value));
        lines.extend(blockers.map(|(_, it)| it.describe()));
    }
    if facts_of(cib).options.maintenance_mode {
        let line = "the cluster is in maintenance mode and manages no resources; to change that, run: \
             crm maintenance off";
        lines.push(line.to_owned());
    }
    lines
}

/// Returns a resource (or its clone) and its ancestors, nearest first.
fn self_and_ancestors<'a>(root: &'a Element, id: &str) -> Vec<&'a Element> {
    let mut found = Vec::new();
    let owner_id = meta_attribute_owner(root, id).unwrap_or_default();
    let mut next = object::find_resource_element(root, &owner_id);
    while let Some((element, parent)) = next {
        found.push(element);
        next = parent.and_then(|parent| object::find_resource_element(root, parent.id()?));
    }
    found
}

/// The result of setting a meta attribute.
#[derive(Debug)]
pub struct SetMetaOutcome {
    /// Whether the CIB changed.
    pub changed: bool,
    /// Notes on the attributes that still block the resources.
    pub held: Vec<String>,
}

/// Sets a meta attribute on resources and removes the conflicting attributes in `to_remove`.
pub fn set_meta(
    access: &mut dyn Access,
    ids: &[String],
    name: &str,
    value: &str,
    to_remove: &[ConflictingAttribute],
) -> Result<SetMetaOutcome, Failure> {
    let mut after = None;
    let changed = edit(access, |root| {
        let mut each = ids.iter();
        each.try_for_each(|id| put_meta(root, id, name, Some(value)))?;
        remove_conflicts(root, to_remove);
        after = Some(Cib::new(root.clone()));
        Ok(())
    })?;
    let all = ids.iter().zip(after.iter().cycle());
    let blockers = all.flat_map(|(id, cib)| {
        describe_blockers(cib, RequestedAttribute::Resource { id, name, value })
    });
    Ok(SetMetaOutcome {
        changed,
        held: blockers.collect(),
    })
}

/// Turns node maintenance on or off. Returns whether anything changed.
pub fn set_maintenance(
    access: &mut dyn Access,
    node: &str,
    on: bool,
    to_remove: &[ConflictingAttribute],
) -> Result<bool, Failure> {
    let value = if on { "on" } else { "off" };
    edit(access, |root| {
        put_attribute(
            root,
            AttributeSetKind::Params,
            node,
            "maintenance",
            Some(value),
        );
        remove_conflicts(root, to_remove);
        Ok(())
    })
}

/// Removes conflicting attributes.
pub fn remove_conflicts(root: &mut Element, conflicts: &[ConflictingAttribute]) {
    let none = Default::default();
    for ConflictingAttribute { owner, name, .. } in conflicts
        .iter()
        .filter(|conflict| !conflict.is_node_attribute)
    {
        object::with_resource(root, owner, &mut |element| {
            object::put_nvpair(element, AttributeSetKind::Meta, name, None, "", &none);
        });
    }
    for ConflictingAttribute { owner, name, .. } in conflicts
        .iter()
        .filter(|conflict| conflict.is_node_attribute)
    {
        put_attribute(root, AttributeSetKind::Params, owner, name, None);
    }
}

/// Collects the conflicting attributes of a resource and its members.
fn collect_resource_conflicts(
    element: &Element,
    name: &str,
    value: &str,
    found: &mut Vec<ConflictingAttribute>,
) {
    let other = match name {
        "maintenance" => Some("is-managed"),
        "is-managed" => Some("maintenance"),
        _ => None,
    };
    found.extend(other.and_then(|other| own_conflict(element, other)));
    for member in members(element) {
        let same =
            own_conflict(member, name).filter(|own| is_more_restrictive(name, &own.value, value));
        found.extend(same.filter(|_| element.is("group")));
        collect_resource_conflicts(member, name, value, found);
    }
}

/// Collects the conflicting attributes of all resources.
fn collect_all_conflicts(root: &Element, found: &mut Vec<ConflictingAttribute>) {
    fn below(parent: &Element, found: &mut Vec<ConflictingAttribute>) {
        for element in members(parent).filter(|element| !element.is("template")) {
            found.extend(
                MANAGEMENT_ATTRIBUTES
                    .into_iter()
                    .filter_map(|name| own_conflict(element, name)),
            );
            below(element, found);
        }
    }
    if let Some(resources) = root.descend(&["configuration", "resources"]) {
        below(resources, found);
    }
}

fn members(element: &Element) -> impl Iterator<Item = &Element> {
    let all = element.children();
    all.filter(|child| object::is_resource(child.tag()))
}

fn own_conflict(element: &Element, name: &str) -> Option<ConflictingAttribute> {
    let value = object::get_nvpair(element, AttributeSetKind::Meta, name)?;
    Some(ConflictingAttribute {
        owner: element.id().unwrap_or_default().to_owned(),
        name: name.to_owned(),
        value: value.to_owned(),
        is_node_attribute: false,
    })
}
