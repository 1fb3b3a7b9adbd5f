//! Makes a repeated import of keepalived files work like a reload: an address keeps its resource,
//! and objects that the files no longer define are removed.
//!
//! Generated primitives carry the meta attribute [`MARK`]. Groups, clones, constraints and alerts
//! are recognized by their ids and by the primitives that they refer to.

use std::collections::BTreeSet;

use systole_host::balance::director;

use crate::language::{Document, Object, ObjectSection};
use crate::xml::Element;

use super::handover::{self, HeldAddress};

/// Name and value of the meta attribute on generated primitives.
pub(super) const MARK: (&str, &str) = ("imported-from", "keepalived");

/// The meta attribute that lists the files from which a primitive was imported, separated by `/`.
/// It is set only if the import is applied.
pub(super) const FILES_ATTRIBUTE: &str = "imported-files";

/// What is known about the source of an imported primitive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// It came from a file with the same name as one that is being imported now.
    SameFile,
    /// It came from an import that did not record its file names.
    UnknownFile,
    /// It came from another file.
    Elsewhere,
}

/// A primitive that an earlier import generated.
#[derive(Debug)]
pub(super) struct ImportedPrimitive {
    pub(super) id: String,
    /// The group or clone that contains it, or else its own id.
    pub(super) top: String,
    /// The agent's type.
    kind: String,
    /// The virtual servers, if it is a director.
    servers: Vec<String>,
    /// The addresses, if it is an `IPaddr2` or `Addresses` resource.
    pub(super) addresses: Vec<HeldAddress>,
    /// Whether it is a check, virtual server, notifier or FIFO reader, and so not part of a
    /// failover unit.
    is_shared: bool,
    origin: Origin,
}

/// The objects that earlier imports for the same hosts left in a configuration.
#[derive(Debug, Default)]
pub(super) struct PreviousImport {
    /// The imported primitives; group members are in group order.
    pub(super) primitives: Vec<ImportedPrimitive>,
    /// The members that were added to imported groups by hand, each with its group.
    pub(super) added_members: Vec<(String, String)>,
    /// The ids of all resources in the configuration.
    pub(super) resource_ids: BTreeSet<String>,
    hosts: Vec<String>,
}

/// Returns the value of a parameter or meta attribute of the element itself.
fn attribute<'e>(element: &'e Element, set: &'e str, name: &str) -> Option<&'e str> {
    let mut pairs = element.children_named(set).flat_map(Element::children);
    pairs.find(|it| it.get("name") == Some(name))?.get("value")
}

fn director_members(primitive: &Element) -> Vec<String> {
    let lists = primitive.descendants().filter(|it| {
        it.get("name")
            .is_some_and(|it| director::LISTS.contains(&it))
    });
    lists
        .filter_map(|it| director::members(it.get("value")?).ok())
        .flatten()
        .map(|it| it.name.to_owned())
        .collect()
}

fn is_marked(primitive: &Element) -> bool {
    attribute(primitive, "meta_attributes", MARK.0) == Some(MARK.1)
}

fn id_of(element: &Element) -> &str {
    element.id().unwrap_or_default()
}

fn section<'d>(document: &'d Document, tag: &str) -> Vec<&'d Element> {
    let section = document.configuration().child(tag);
    section.into_iter().flat_map(Element::children).collect()
}

/// Whether `id` is `base`, or `base` with a suffix.
fn extends(id: &str, base: &str) -> bool {
    let rest = id.strip_prefix(base);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
}

impl PreviousImport {
    /// Finds the earlier import for `hosts`. Failover units of other hosts are not part of it.
    /// `files` are the names of the files being imported.
    pub(super) fn find(document: &Document, hosts: Vec<String>, files: &[&str]) -> Self {
        let resources = section(document, "resources");
        let constraints = section(document, "constraints");
        let priorities = constraints.iter().filter_map(|location| {
            let resource = location.get("rsc")?;
            Some((resource, id_of(location).rsplit_once("-on-")?.1))
        });
        let (mut here, mut anywhere) = (BTreeSet::new(), BTreeSet::new());
        for (resource, host) in priorities {
            anywhere.insert(resource);
            if hosts.iter().any(|known| known == host) {
                here.insert(resource);
            }
        }
        let mut previous = PreviousImport {
            hosts,
            ..PreviousImport::default()
        };
        for element in resources {
            let top = id_of(element);
            let is_foreign = anywhere.contains(top) && !here.contains(top);
            previous.resource_ids.insert(top.to_owned());
            let members = element.children_named("primitive");
            for primitive in members.chain(element.is("primitive").then_some(element)) {
                let id = id_of(primitive).to_owned();
                previous.resource_ids.insert(id.clone());
                if is_foreign || !is_marked(primitive) {
                    if element.is("group") {
                        previous.added_members.push((top.to_owned(), id));
                    }
                    continue;
                }
                let kind = primitive.get("type").unwrap_or_default();
                let origin = match attribute(primitive, "meta_attributes", FILES_ATTRIBUTE) {
                    Some(names) if names.split('/').any(|it| files.contains(&it)) => {
                        Origin::SameFile
                    }
                    None => Origin::UnknownFile,
                    Some(_) => Origin::Elsewhere,
                };
                previous.primitives.push(ImportedPrimitive {
                    id,
                    top: top.to_owned(),
                    kind: kind.to_owned(),
                    servers: director_members(primitive),
                    addresses: match kind {
                        "IPaddr2" | "Addresses" => handover::held_addresses(primitive),
                        _ => Vec::new(),
                    },
                    is_shared: !matches!(
                        kind,
                        "IPaddr2" | "Addresses" | "Routes" | "vrrp" | "Dummy"
                    ),
                    origin,
                });
            }
        }
        // If an address has two resources, the one in a group comes first and is kept.
        previous.primitives.sort_by_key(|it| it.top == it.id);
        previous
    }

    /// Returns the imported primitive with this id.
    pub(super) fn primitive(&self, id: &str) -> Option<&ImportedPrimitive> {
        self.primitives.iter().find(|it| it.id == id)
    }

    /// Whether this is an imported list of addresses.
    pub(super) fn is_list(&self, id: &str) -> bool {
        self.primitive(id).is_some_and(|it| it.kind == "Addresses")
    }

    /// Returns the director that runs this virtual server.
    pub(super) fn director_of(&self, server: &str) -> Option<&str> {
        self.primitives
            .iter()
            .find(|it| it.servers.iter().any(|it| it == server))
            .map(|it| &*it.id)
    }

    /// Whether this is a group or clone of imported primitives.
    pub(super) fn is_collective(&self, id: &str) -> bool {
        let mut all = self.primitives.iter();
        all.any(|it| it.top == id && it.id != id)
    }

    /// Whether the import generated this constraint between the `imported` resources.
    fn is_generated(&self, constraint: &Element, imported: &BTreeSet<&str>) -> bool {
        let id = id_of(constraint);
        if let Some(group) = id.strip_suffix("-addresses-first") {
            return constraint.is("rsc_order") && imported.contains(group);
        }
        let ends = ["rsc", "with-rsc", "first", "then"].map(|name| constraint.get(name));
        let ends: Vec<&str> = ends.into_iter().flatten().collect();
        let has_infix = |all: &[&str]| all.iter().any(|infix| id.contains(infix));
        let is_priority = |host: &String| id.ends_with(&format!("-on-{host}"));
        let mut prefixes = id.match_indices('-').map(|(at, _)| &id[..at]);
        // An operator may have chosen a similar id, so check the constraint's content too.
        let mut attributes = constraint
            .descendants()
            .filter_map(|it| it.get("attribute"));
        let is_check_rule = has_infix(&["-if-master-", "-if-no-fault-"])
            || attributes.any(|name| id.contains(&format!("-if-{name}")));
        let mut shared = self.primitives.iter().filter(|it| it.is_shared);
        let has_shared_end = shared.any(|it| ends.contains(&it.top.as_str()));
        !ends.is_empty()
            && ends.iter().all(|end| imported.contains(end))
            && prefixes.any(|prefix| imported.contains(prefix))
            && (is_check_rule
                || has_infix(&["-sees-", "-with-master"])
                || has_shared_end && has_infix(&["-beside-", "-before-"])
                || self.hosts.iter().any(is_priority))
    }

    /// Removes the objects of the earlier import that are not in `objects`, but keeps the resources
    /// in `spared`. Returns the ids of the removed resources and alerts. The result also includes
    /// hand-written constraints that were removed along with those resources.
    pub(super) fn remove_obsolete(
        &self,
        document: &mut Document,
        objects: &[Object],
        spared: &[String],
    ) -> Result<Vec<String>, String> {
        if self.primitives.is_empty() {
            return Ok(Vec::new());
        }
        let wanted: BTreeSet<&str> = objects.iter().map(Object::id).collect();
        let is_wanted =
            |top: &str| wanted.contains(top) || wanted.contains(format!("{top}-group").as_str());
        // If the earlier import recorded no file names, it is assumed to have read the same file as
        // this import only if the two have a failover unit in common.
        let mut all = self.primitives.iter();
        let has_common_unit = all.any(|it| !it.is_shared && is_wanted(&it.top));
        let is_replaced = |it: &ImportedPrimitive| match it.origin {
            Origin::SameFile => true,
            Origin::UnknownFile => has_common_unit,
            Origin::Elsewhere => is_wanted(&it.top),
        };
        let primitives: Vec<&ImportedPrimitive> = self
            .primitives
            .iter()
            .filter(|it| is_replaced(it))
            .filter(|it| !spared.contains(&it.top))
            .collect();
        let imported: BTreeSet<&str> = primitives
            .iter()
            .flat_map(|it| [it.id.as_str(), it.top.as_str()])
            .chain(
                primitives
                    .iter()
                    .flat_map(|it| &it.servers)
                    .map(String::as_str),
            )
            .chain(wanted.iter().copied())
            .collect();
        let mut configuration = document.configuration().clone();
        let mut removed = Vec::new();
        if let Some(constraints) = configuration.child_mut("constraints") {
            constraints.retain_children(|it| {
                wanted.contains(id_of(it)) || !self.is_generated(it, &imported)
            });
        }
        if let Some(alerts) = configuration.child_mut("alerts") {
            alerts.retain_children(|alert| {
                let stays = wanted.contains(id_of(alert)) || !is_generated_alert(alert, &imported);
                removed.extend((!stays).then(|| id_of(alert).to_owned()));
                stays
            });
        }
        *document = Document::new(configuration);
        // Remove failover units first: while their constraints exist, shared resources count as in
        // use.
        for is_shared in [false, true] {
            for it in primitives.iter().filter(|it| it.is_shared == is_shared) {
                if wanted.contains(it.id.as_str()) || is_shared && is_in_use(document, it) {
                    continue;
                }
                removed.push(it.id.clone());
                removed.extend(document.delete(&it.id)?);
            }
        }
        Ok(removed)
    }

    /// Deletes a group and its generated constraints, but keeps its members. The group's other
    /// constraints are transferred to its first member.
    pub(super) fn dissolve(&self, document: &mut Document, group: &str) -> Result<(), String> {
        let all = self.primitives.iter();
        let imported = all.flat_map(|it| [&*it.id, &*it.top]).collect();
        let obsolete: Vec<String> = section(document, "constraints")
            .into_iter()
            .filter(|it| it.attrs().any(|(_, value)| value == group))
            .filter(|it| self.is_generated(it, &imported))
            .map(|it| id_of(it).to_owned())
            .collect();
        for id in obsolete.iter().map(String::as_str).chain([group]) {
            document.delete(id)?;
        }
        Ok(())
    }

    /// Returns the previously imported groups that are no longer in `objects`, although at least
    /// one of their members still is.
    pub(super) fn dissolved_groups(&self, objects: &[Object]) -> BTreeSet<&str> {
        let resources = objects
            .iter()
            .filter(|it| it.place == ObjectSection::Resource);
        let wanted: BTreeSet<&str> = resources.map(Object::id).collect();
        self.primitives
            .iter()
            .filter(|it| wanted.contains(it.id.as_str()) && !wanted.contains(it.top.as_str()))
            .map(|it| it.top.as_str())
            .collect()
    }
}

fn is_generated_alert(alert: &Element, imported: &BTreeSet<&str>) -> bool {
    let param = |name| attribute(alert, "instance_attributes", name);
    let path = alert.get("path").unwrap_or_default();
    if path.ends_with("/alert_notify") && param("instance").is_some() && param("kind").is_some() {
        let mut resources = param("resources").unwrap_or_default().split(' ');
        return id_of(alert).contains("-notify") && resources.all(|id| imported.contains(id));
    }
    // Each subject is `NAME=TEXT`. The name is a resource id, or an attribute named after a
    // resource (`vrrp-ID` or `lb-ID`).
    let is_imported = |subject: &str| {
        let name = subject.split('=').next().unwrap_or_default();
        let resource = name.strip_prefix("vrrp-").or(name.strip_prefix("lb-"));
        imported.contains(name) || resource.is_some_and(|id| imported.contains(id))
    };
    extends(id_of(alert), "mail")
        && param("email_style") == Some("keepalived")
        && param("email_about").is_some_and(|about| about.split(", ").all(is_imported))
}

/// Whether a remaining constraint needs a shared resource or the attribute that it maintains.
fn is_in_use(document: &Document, primitive: &ImportedPrimitive) -> bool {
    let element = document.find(&primitive.id).map(|(_, element)| element);
    let param = |name| attribute(element?, "instance_attributes", name);
    let published = param("attribute").or(param("name"));
    // If a check was renamed or split by host, another resource now maintains its attribute.
    let has_successor = section(document, "resources").into_iter().any(|top| {
        let mut all = top.children().chain([top]);
        all.any(|other| {
            is_marked(other)
                && id_of(other) != primitive.id
                && attribute(other, "instance_attributes", "attribute") == published
        })
    });
    section(document, "constraints").into_iter().any(|it| {
        let mut read = it.descendants().filter_map(|rule| rule.get("attribute"));
        it.get("with-rsc") == Some(primitive.top.as_str())
            || !has_successor && read.any(|name| Some(name) == published)
    })
}
