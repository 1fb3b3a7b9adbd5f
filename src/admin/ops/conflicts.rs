//! Conflicting attributes: `is-managed`, `maintenance` at resource, node and cluster level, and a
//! member's values versus its group's. An operator who sets one often overlooks the others, which
//! stay in effect.

use std::fmt;

use crate::{
    access::{Access, edit},
    cib::Cib,
    failure::Failure,
    terms::Role,
    xml::Element,
};

use super::{
    facts::{facts_of, places},
    node::put_attribute,
    object::{self, Set},
    resource::{holds_back, may_act, put_meta, ruling},
};

/// The attributes that determine whether the cluster manages a resource.
const NAMES: [&str; 2] = ["maintenance", "is-managed"];

/// The attribute that the operator is setting.
#[derive(Debug, Clone, Copy)]
pub enum Asked<'a> {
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
pub struct Rival {
    /// The resource or node that has it.
    pub(crate) whose: String,
    /// The attribute name.
    pub(crate) name: String,
    /// The attribute value.
    pub(crate) value: String,
    of_node: bool,
}

impl Rival {
    /// Describes the attribute's effect and the command that clears it.
    fn line(&self) -> String {
        let Rival {
            whose, name, value, ..
        } = self;
        let alone = || "unmanaged".to_owned();
        let (state, end) = match name.as_str() {
            "target-role" => (value.to_lowercase(), format!("start {whose}")),
            "maintenance" => (alone(), format!("maintenance {whose} off")),
            _ => (alone(), format!("manage {whose}")),
        };
        format!(
            "{whose} stays {state} because of its own {name}={value}; to change that, run: crm \
             resource {end}"
        )
    }
}

impl fmt::Display for Rival {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={} of {}", self.name, self.value, self.whose)
    }
}

/// Returns the attributes that conflict with the requested one.
pub fn of(root: &Element, asked: Asked<'_>) -> Vec<Rival> {
    let mut found = Vec::new();
    match asked {
        Asked::Resource { id, name, value } => {
            let ruling = ruling(root, id).ok();
            let element = ruling.and_then(|id| object::resource(root, &id));
            if let Some((element, _)) = element {
                beside(element, name, value, &mut found);
            }
        }
        Asked::Node(node) => {
            // Resources running on other nodes are unmanaged for unrelated reasons.
            let facts = facts_of(&Cib::new(root.clone()));
            resources(root, &mut found);
            found.retain(|rival| {
                let places = places(&facts, &rival.whose);
                let mut names = places.iter().map(|(at, _)| facts.nodes[*at].name.as_str());
                places.is_empty() || names.any(|name| name.eq_ignore_ascii_case(node))
            });
        }
        Asked::Cluster => {
            resources(root, &mut found);
            let nodes = root.descend(&["configuration", "nodes"]).into_iter();
            for node in nodes.flat_map(Element::children) {
                let own = object::get(node, Set::Params, "maintenance");
                found.extend(own.map(|value| Rival {
                    whose: node.get("uname").unwrap_or_default().to_owned(),
                    name: "maintenance".to_owned(),
                    value: value.to_owned(),
                    of_node: true,
                }));
            }
        }
    }
    found
}

/// Describes other attributes that keep the requested change from taking effect.
fn holding(cib: &Cib, asked: Asked<'_>) -> Vec<String> {
    let Asked::Resource { id, name, value } = asked else {
        return Vec::new();
    };
    let root = cib.root();
    let mut found = of(root, asked);
    // Only a permissive change can be blocked.
    let wanted = match name {
        "target-role" => Role::parse(value) != Some(Role::Stopped),
        _ => may_act(name, value),
    };
    found.retain(|it| wanted && (it.name == name || !may_act(&it.name, &it.value)));
    let mut lines: Vec<String> = found.iter().map(Rival::line).collect();
    if name == "target-role" || !wanted {
        return lines;
    }
    // An ancestor may be unmanaged as a whole; for each attribute, the nearest value applies.
    let family = family(root, id);
    for name in NAMES {
        let mut said = family.iter().enumerate();
        let nearest = said.find_map(|(at, element)| Some((at, own(element, name)?)));
        let held = nearest.filter(|(at, it)| *at > 0 && !may_act(&it.name, &it.value));
        lines.extend(held.map(|(_, it)| it.line()));
    }
    if facts_of(cib).options.maintenance_mode {
        let line = "the cluster is in maintenance mode and manages no resources; to change that, run: \
             crm maintenance off";
        lines.push(line.to_owned());
    }
    lines
}

/// Returns a resource (or its clone) and its ancestors, nearest first.
fn family<'a>(root: &'a Element, id: &str) -> Vec<&'a Element> {
    let mut found = Vec::new();
    let ruling = ruling(root, id).unwrap_or_default();
    let mut next = object::resource(root, &ruling);
    while let Some((element, parent)) = next {
        found.push(element);
        next = parent.and_then(|parent| object::resource(root, parent.id()?));
    }
    found
}

/// The result of setting a meta attribute.
#[derive(Debug)]
pub struct Put {
    /// Whether the CIB changed.
    pub changed: bool,
    /// Notes on the attributes that still block the resources.
    pub held: Vec<String>,
}

/// Sets a meta attribute on resources and removes the conflicting attributes in `gone`.
pub fn set_meta(
    access: &mut dyn Access,
    ids: &[String],
    name: &str,
    value: &str,
    gone: &[Rival],
) -> Result<Put, Failure> {
    let mut after = None;
    let changed = edit(access, |root| {
        let mut each = ids.iter();
        each.try_for_each(|id| put_meta(root, id, name, Some(value)))?;
        remove(root, gone);
        after = Some(Cib::new(root.clone()));
        Ok(())
    })?;
    let all = ids.iter().zip(after.iter().cycle());
    let held = all.flat_map(|(id, cib)| holding(cib, Asked::Resource { id, name, value }));
    Ok(Put {
        changed,
        held: held.collect(),
    })
}

/// Turns node maintenance on or off. Returns whether anything changed.
pub fn set_maintenance(
    access: &mut dyn Access,
    node: &str,
    on: bool,
    gone: &[Rival],
) -> Result<bool, Failure> {
    let value = if on { "on" } else { "off" };
    edit(access, |root| {
        put_attribute(root, Set::Params, node, "maintenance", Some(value));
        remove(root, gone);
        Ok(())
    })
}

/// Removes conflicting attributes.
pub fn remove(root: &mut Element, rivals: &[Rival]) {
    let none = Default::default();
    for Rival { whose, name, .. } in rivals.iter().filter(|rival| !rival.of_node) {
        object::with_resource(root, whose, &mut |element| {
            object::put(element, Set::Meta, name, None, "", &none);
        });
    }
    for Rival { whose, name, .. } in rivals.iter().filter(|rival| rival.of_node) {
        put_attribute(root, Set::Params, whose, name, None);
    }
}

/// Collects the conflicting attributes of a resource and its members.
fn beside(element: &Element, name: &str, value: &str, found: &mut Vec<Rival>) {
    let other = match name {
        "maintenance" => Some("is-managed"),
        "is-managed" => Some("maintenance"),
        _ => None,
    };
    found.extend(other.and_then(|other| own(element, other)));
    for member in members(element) {
        let same = own(member, name).filter(|own| holds_back(name, &own.value, value));
        found.extend(same.filter(|_| element.is("group")));
        beside(member, name, value, found);
    }
}

/// Collects the conflicting attributes of all resources.
fn resources(root: &Element, found: &mut Vec<Rival>) {
    fn below(parent: &Element, found: &mut Vec<Rival>) {
        for element in members(parent).filter(|element| !element.is("template")) {
            found.extend(NAMES.into_iter().filter_map(|name| own(element, name)));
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

fn own(element: &Element, name: &str) -> Option<Rival> {
    let value = object::get(element, Set::Meta, name)?;
    Some(Rival {
        whose: element.id().unwrap_or_default().to_owned(),
        name: name.to_owned(),
        value: value.to_owned(),
        of_node: false,
    })
}
