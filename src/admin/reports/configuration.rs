//! The objects of the configuration, as shown by `crm configure show --json`.

use std::{cmp::Reverse, collections::BTreeMap};

use serde::Serialize;

use crate::{
    language::{Document, ObjectSection, SecretMasker},
    ops::object::is_resource,
    terms::Score,
    xml::{Element, write},
};

/// Names with their values.
type Values = BTreeMap<String, String>;

/// A configuration object, with secrets masked. The maps omit values that depend on a rule or come
/// from a reference to another object; `xml` is complete.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ObjectReport {
    /// The object's id, or a node's name.
    pub id: String,
    /// The keyword of its statement, such as `primitive` or `location`.
    pub kind: String,
    /// The attributes of its XML element, such as `class` or `score`.
    pub attributes: Values,
    /// Resource parameters, node attributes, or the values in a set of options or defaults.
    pub parameters: Values,
    /// Meta attributes.
    pub meta: Values,
    /// Utilization attributes.
    pub utilization: Values,
    /// The XML attributes of each operation.
    pub operations: Vec<Values>,
    /// The ids of the members of a group, clone, bundle or tag.
    pub members: Vec<String>,
    /// The object as XML.
    pub xml: String,
}

/// Reports the objects whose ids `is_selected` accepts, in the order of `crm configure show`.
pub fn build(
    configuration: &Element,
    secrets: &SecretMasker,
    is_selected: impl Fn(&str) -> bool,
) -> Vec<ObjectReport> {
    let document = Document::new(secrets.masked(configuration));
    let objects = document.objects().into_iter();
    objects
        .filter(|(section, element)| is_selected(object_name(*section, element)))
        .map(|(section, element)| object_report(section, element))
        .collect()
}

/// Returns the name by which commands refer to an object.
pub fn object_name(section: ObjectSection, element: &Element) -> &str {
    match section {
        ObjectSection::Node => element.get("uname"),
        ObjectSection::Topology => Some("fencing_topology"),
        _ => element.id(),
    }
    .unwrap_or_default()
}

/// Returns the keyword of an object's statement.
pub fn object_kind(section: ObjectSection, element: &Element) -> &str {
    match (section, element.tag()) {
        (ObjectSection::Property, _) => "property",
        (ObjectSection::RscDefaults, _) => "rsc_defaults",
        (ObjectSection::OpDefaults, _) => "op_defaults",
        (ObjectSection::Topology, _) => "fencing_topology",
        (_, "master") => "ms",
        (_, "template") => "rsc_template",
        (_, "rsc_location") => "location",
        (_, "rsc_colocation") => "colocation",
        (_, "rsc_order") => "order",
        (_, "acl_role") => "role",
        (_, tag) => tag,
    }
}

fn object_report(section: ObjectSection, element: &Element) -> ObjectReport {
    let operations = element.children_named("operations");
    let operations = operations.flat_map(|all| all.children_named("op"));
    let members = element
        .children()
        .filter(|child| is_resource(child.tag()) || child.is("obj_ref"));
    // A set of options or defaults holds its values directly.
    let parameter_sets =
        std::iter::once(element).chain(element.children_named("instance_attributes"));
    ObjectReport {
        id: object_name(section, element).to_owned(),
        kind: object_kind(section, element).to_owned(),
        attributes: xml_attributes(element),
        parameters: unconditional_values(parameter_sets),
        meta: unconditional_values(element.children_named("meta_attributes")),
        utilization: unconditional_values(element.children_named("utilization")),
        operations: operations.map(xml_attributes).collect(),
        members: members.filter_map(Element::id).map(str::to_owned).collect(),
        xml: write::pretty(element),
    }
}

fn xml_attributes(element: &Element) -> Values {
    let attributes = element.attrs();
    attributes
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

/// Merges the sets that have no rule. The set with the highest score wins, and then the first.
fn unconditional_values<'a>(sets: impl Iterator<Item = &'a Element>) -> Values {
    let mut sets: Vec<&Element> = sets.filter(|set| set.child("rule").is_none()).collect();
    sets.sort_by_key(|set| Reverse(set.get("score").and_then(Score::parse).unwrap_or_default()));
    let mut values = Values::new();
    for pair in sets
        .into_iter()
        .flat_map(|set| set.children_named("nvpair"))
    {
        if let (Some(name), Some(value)) = (pair.get("name"), pair.get("value")) {
            values
                .entry(name.to_owned())
                .or_insert_with(|| value.to_owned());
        }
    }
    values
}
