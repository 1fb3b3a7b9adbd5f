//! A configuration viewed as crm shell objects. Groups reference their members, which are objects
//! too. All editing happens on the XML tree, so content that a statement does not mention is
//! preserved.

mod delete;
mod index;
mod preserve;
mod redirect_constraints;
mod rename;
mod tree;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use crate::xml::Element;

use super::{
    equivalence,
    error::SyntaxError,
    ids,
    parse::{MEMBER, Object, Place},
    print::print_object,
    secret,
};
use index::Places;
pub use redirect_constraints::Followed;
use tree::{merged, path_to, remove_resources, resources, store};

/// How a statement treats an existing object with the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The object must be new. Options and nodes are merged.
    Create,
    /// Replaces the existing object. Options and nodes are merged.
    Update,
    /// Replaces the existing object without merging.
    Define,
}

/// A configuration being shown or edited.
#[derive(Clone, Debug)]
pub struct Document {
    configuration: Element,
    used: BTreeSet<String>,
    places: Places,
    together: Together,
    followed: Vec<Followed>,
}

/// Context shared by the statements of one input, so that their order does not matter.
#[derive(Clone, Debug, Default)]
struct Together {
    /// Members of the groups and clones that the input defines.
    members: BTreeMap<String, Vec<String>>,
    /// Constraints that the input defines. These are never redirected to a new group or clone.
    constraints: BTreeSet<String>,
    /// Resources referenced by all other constraints. Scanning these for each group of a large
    /// input would take minutes.
    bound: BTreeSet<String>,
}

impl Together {
    fn of(objects: &[Object]) -> Self {
        let ids = |place| {
            let of = objects.iter().filter(move |object| object.place == place);
            of.map(|object| (object.id().to_owned(), &object.element))
        };
        let members = |element: &Element| {
            let members = element.children().filter(|child| child.is(MEMBER));
            members.filter_map(Element::id).map(str::to_owned).collect()
        };
        Together {
            members: ids(Place::Resource)
                .map(|(id, element)| (id, members(element)))
                .filter(|(_, members): &(_, Vec<_>)| !members.is_empty())
                .collect(),
            constraints: ids(Place::Constraint).map(|(id, _)| id).collect(),
            bound: BTreeSet::new(),
        }
    }

    /// Whether the same input removes this member from the collective.
    fn lets_go(&self, collective: &str, member: &str) -> bool {
        let members = self.members.get(collective);
        members.is_some_and(|members| !members.iter().any(|id| id == member))
    }
}

/// Whether elements with this tag are resources.
pub(crate) fn is_resource(tag: &str) -> bool {
    matches!(tag, "primitive" | "group" | "clone" | "master" | "bundle")
}

/// Expands fencing levels without a target to one level per node.
pub(crate) fn levels_for_all(topology: &Element, nodes: &[String]) -> Element {
    let mut out = Element::new("fencing-topology");
    let general = |level: &&Element| {
        !["target", "target-pattern", "target-attribute"]
            .iter()
            .any(|name| level.has(name))
    };
    for node in nodes {
        for level in topology.children().filter(general) {
            out.push(level.clone().with("target", node));
        }
    }
    out.with_children(topology.children().filter(|level| !general(level)).cloned())
}

impl Document {
    /// Creates a document from a CIB's `configuration` element.
    pub fn new(configuration: Element) -> Self {
        let used = ids::used(&configuration);
        let places = Places::of(&configuration);
        Document {
            configuration,
            used,
            places,
            together: Together::default(),
            followed: Vec::new(),
        }
    }

    /// Takes the constraints that were redirected to a new collective since the last call.
    pub fn followed(&mut self) -> Vec<Followed> {
        std::mem::take(&mut self.followed)
    }

    /// Returns the `configuration` element, including all edits.
    pub fn configuration(&self) -> &Element {
        &self.configuration
    }

    /// The names of all nodes, in document order.
    pub fn nodes(&self) -> Vec<String> {
        let nodes = self.configuration.child("nodes");
        let names = nodes
            .into_iter()
            .flat_map(|nodes| nodes.children().filter_map(|node| node.get("uname")));
        names.map(str::to_owned).collect()
    }

    /// Returns all objects in display order: by kind, then by name.
    pub fn objects(&self) -> Vec<(Place, &Element)> {
        let mut found = self.unsorted();
        found.sort_by_key(|(place, element)| {
            (
                rank(*place, element.tag()),
                name(*place, element).to_owned(),
            )
        });
        found
    }

    fn unsorted(&self) -> Vec<(Place, &Element)> {
        let mut found = Vec::new();
        for section in self.configuration.children() {
            objects_in(section, &mut found);
        }
        found
    }

    /// Finds an object by name.
    pub fn find(&self, id: &str) -> Option<(Place, &Element)> {
        self.configuration.children().find_map(|section| {
            if section.is("resources") {
                let path = self.places.path_to(section, id)?;
                return Some((Place::Resource, section.at(&path)?));
            }
            if section.is("constraints") {
                let at = self
                    .places
                    .find(section, id, |child| child.id() == Some(id))?;
                let found = section.nodes()[at].as_element()?;
                return Some((Place::of_tag(found.tag())?, found));
            }
            let mut objects = Vec::new();
            objects_in(section, &mut objects);
            let mut objects = objects.into_iter();
            objects.find(|(place, element)| name(*place, element) == id)
        })
    }

    /// Prints the named object as a statement.
    pub fn text(&self, id: &str) -> Option<String> {
        let (place, element) = self.find(id)?;
        Some(print_object(
            place,
            element,
            &equivalence::referenced(&self.configuration),
            &self.nodes(),
        ))
    }

    /// Prints the objects that `wanted` accepts as statements.
    pub fn show(&self, wanted: impl Fn(Place, &Element) -> bool) -> String {
        let referenced = equivalence::referenced(&self.configuration);
        let nodes = self.nodes();
        let objects = self
            .objects()
            .into_iter()
            .filter(|(place, element)| wanted(*place, element));
        objects
            .map(|(place, element)| print_object(place, element, &referenced, &nodes) + "\n")
            .collect()
    }

    /// Adds or updates objects, then checks that all their references resolve.
    pub fn put_all(&mut self, objects: Vec<Object>, mode: Mode) -> Result<(), SyntaxError> {
        let old = self.configuration.clone();
        let written = ids_of(&objects);
        self.put_each(objects, mode)?;
        if preserve::keep(&mut self.configuration, &old, &written) {
            self.look_again();
        }
        Ok(())
    }

    /// Rebuilds the id set and the position index after a bulk change.
    fn look_again(&mut self) {
        self.used = ids::used(&self.configuration);
        self.places = Places::of(&self.configuration);
    }

    fn put_each(&mut self, mut objects: Vec<Object>, mode: Mode) -> Result<(), SyntaxError> {
        self.unmask(&mut objects)?;
        let references: Vec<(String, Place, Vec<(String, Range<usize>)>)> = objects
            .iter()
            .map(|object| {
                (
                    object.id().to_owned(),
                    object.place,
                    object.references.clone(),
                )
            })
            .collect();
        self.together = Together::of(&objects);
        if let Some(constraints) = self.configuration.child("constraints") {
            self.together.bound =
                redirect_constraints::named(constraints, &self.together.constraints);
        }
        // Add contained and referenced objects first, regardless of statement order.
        let (collective, plain): (Vec<_>, Vec<_>) = objects.into_iter().partition(|object| {
            object.place == Place::Resource
                && object.element.children().any(|child| child.is(MEMBER))
        });
        let (groups, clones): (Vec<_>, Vec<_>) = collective
            .into_iter()
            .partition(|object| object.element.is("group"));
        let (templates, plain): (Vec<_>, Vec<_>) = plain
            .into_iter()
            .partition(|object| object.element.is("template"));
        for object in templates
            .into_iter()
            .chain(plain)
            .chain(groups)
            .chain(clones)
        {
            self.put(object, mode)?;
        }
        self.together = Together::default();
        let known: BTreeSet<&str> = self
            .objects()
            .iter()
            .map(|(place, element)| name(*place, element))
            .collect();
        for (id, place, names) in &references {
            for (name, span) in names {
                if !known.contains(name.as_str()) {
                    let what = if *place == Place::Acl {
                        "role"
                    } else {
                        "resource"
                    };
                    return Err(dangling(
                        &format!("{id}: there is no {what} {name:?}"),
                        name,
                        span,
                        &known,
                    ));
                }
            }
        }
        Ok(())
    }

    /// Replaces all objects with these. Parts that the language cannot express are preserved.
    pub fn replace_all(&mut self, mut objects: Vec<Object>) -> Result<(), SyntaxError> {
        self.unmask(&mut objects)?;
        let old = self.clone();
        let written = ids_of(&objects);
        for section in self.configuration.children_mut() {
            section.clear();
        }
        // Reuse ids from the previous versions. Members come from the new objects only.
        let lent = objects.into_iter().map(|mut object| {
            if let Some((place, former)) = old.find(object.id())
                && place == object.place
                && former.is(object.element.tag())
            {
                ids::adopt(&mut object.element, former);
                // A node keeps the id assigned by this cluster, even if the input comes from
                // another.
                if place == Place::Node {
                    object.element.set("id", former.id().unwrap_or_default());
                }
            }
            object
        });
        let lent: Vec<Object> = lent.collect();
        self.look_again();
        self.put_each(lent, Mode::Define)?;
        preserve::keep(&mut self.configuration, &old.configuration, &written);
        preserve::keep_order(&mut self.configuration, &old.configuration);
        self.look_again();
        Ok(())
    }

    /// Restores the secrets that `show` printed as masks.
    fn unmask(&self, objects: &mut [Object]) -> Result<(), SyntaxError> {
        for object in objects
            .iter_mut()
            .filter(|object| secret::has_mask(&object.element))
        {
            let former = self.find(object.id()).map(|(_, element)| element.clone());
            secret::unmask(&mut object.element, former.as_ref()).map_err(|name| {
                let what = format!("{}: {}", object.id(), secret::unknown(&name));
                SyntaxError::at(object.name_span.clone(), what).cure(secret::CURE)
            })?;
        }
        Ok(())
    }

    /// Adds or updates one object.
    pub fn put(&mut self, object: Object, mode: Mode) -> Result<(), SyntaxError> {
        if let Some(id) = ids::twice(&object.element) {
            let what = format!("{}: the id {id:?} is used twice", object.id());
            let mut named = object.references.iter().filter(|(name, _)| name == id);
            let again = named.nth(1).map_or(&object.name_span, |(_, span)| span);
            return Err(SyntaxError::at(again.clone(), what)
                .cure("list each member once, and give each element a unique id"));
        }
        match object.place {
            Place::Resource => self.put_resource(object, mode),
            Place::Topology => {
                let mut element = levels_for_all(&object.element, &self.nodes());
                if !element.has_children() {
                    self.configuration
                        .retain_children(|section| !section.is("fencing-topology"));
                    return Ok(());
                }
                let section = self.configuration.child_or_new("fencing-topology");
                ids::adopt(&mut element, section);
                self.named(element, |configuration, _, element| {
                    *configuration.child_or_new("fencing-topology") = element;
                });
                Ok(())
            }
            Place::Property | Place::RscDefaults | Place::OpDefaults => {
                self.put_options(object, mode);
                Ok(())
            }
            Place::Node => {
                self.put_node(object, mode);
                Ok(())
            }
            Place::Tag | Place::Constraint | Place::Acl | Place::Alert => {
                self.put_plain(object, mode)
            }
        }
    }

    /// Generates missing ids in an element and passes it to `store`.
    fn named(
        &mut self,
        mut element: Element,
        store: impl FnOnce(&mut Element, &mut Places, Element),
    ) {
        // Reserve the explicit ids first, so that generated ids do not collide with them.
        self.used.extend(ids::used(&element));
        ids::fill(&mut element, &mut self.used);
        store(&mut self.configuration, &mut self.places, element);
    }

    fn forget(&mut self, element: &Element) {
        for id in ids::used(element) {
            self.used.remove(&id);
        }
    }

    /// Rejects an id that is already in use.
    fn may_be_new(
        &self,
        object: &Object,
        former: Option<&Element>,
        mode: Mode,
    ) -> Result<(), SyntaxError> {
        let id = object.id();
        match former {
            Some(_) if mode == Mode::Create => {
                Err(SyntaxError::at(object.name_span.clone(), format!("there is already an object {id:?}"))
                    .cure(format!("choose another id, change it with: crm configure edit {id}, or replace it with: crm configure load update FILE")))
            }
            Some(former) if !former.is(object.element.tag()) => Err(SyntaxError::at(
                object.name_span.clone(),
                format!("{id:?} is a {}, not a {}", former.tag(), object.element.tag()),
            )
            .cure(format!("delete it first: crm configure delete {id}"))),
            None if self.used.contains(id) => {
                let holder = self.configuration.find_id(id).map_or("element", Element::tag);
                Err(SyntaxError::at(object.name_span.clone(), format!("the id {id:?} is taken by a <{holder}>"))
                    .cure("choose another id"))
            }
            _ => Ok(()),
        }
    }

    fn put_plain(&mut self, object: Object, mode: Mode) -> Result<(), SyntaxError> {
        let tag = object.place.section();
        let id = object.id().to_owned();
        let section = self.configuration.child(tag);
        // An ACL user and an ACL group may have the same name.
        let same_kind = |child: &Element| {
            child.id() == Some(&id)
                && (object.place != Place::Acl || child.is(object.element.tag()))
        };
        let at = section.and_then(|section| self.places.find(section, &id, same_kind));
        let former = at.and_then(|at| section?.nodes()[at].as_element().cloned());
        if object.place != Place::Acl || former.is_some() {
            self.may_be_new(&object, former.as_ref(), mode)?;
        }
        let mut element = object.element;
        if let Some(former) = &former {
            self.forget(former);
            ids::adopt(&mut element, former);
        }
        self.named(element, |configuration, places, element| {
            let section = configuration.child_or_new(tag);
            let at = at.unwrap_or(section.nodes().len());
            places.stands(tag, &element, at);
            put_at(section, at, element);
        });
        Ok(())
    }

    fn put_options(&mut self, object: Object, mode: Mode) {
        let tag = object.place.section();
        let id = object.id().to_owned();
        let former = self.configuration.child(tag).and_then(|section| {
            section
                .children()
                .find(|set| set.id() == Some(&id))
                .cloned()
        });
        let mut element = object.element;
        if let Some(former) = former {
            if mode != Mode::Define && !element.children().any(|child| child.is("rule")) {
                element = merged(&former, &element);
            }
            self.forget(&former);
            ids::adopt(&mut element, &former);
        }
        self.named(element, |configuration, _, element| {
            let section = configuration.child_or_new(tag);
            store(section, element, "id");
        });
    }

    fn put_node(&mut self, object: Object, mode: Mode) {
        let name = object.id().to_owned();
        let former = self.configuration.child("nodes").and_then(|nodes| {
            nodes
                .children()
                .find(|node| node.get("uname") == Some(&name))
                .cloned()
        });
        let mut element = object.element;
        if !element.has("id") {
            element.set("id", former.as_ref().and_then(Element::id).unwrap_or(&name));
        }
        if let Some(former) = former {
            if mode != Mode::Define {
                element = merged(&former, &element);
            }
            self.forget(&former);
            ids::adopt(&mut element, &former);
        }
        self.named(element, |configuration, _, element| {
            let nodes = configuration.child_or_new("nodes");
            store(nodes, element, "uname");
        });
    }

    fn put_resource(&mut self, object: Object, mode: Mode) -> Result<(), SyntaxError> {
        let id = object.id().to_owned();
        self.configuration.child_or_new("resources");
        let resources = self.resources();
        let path = self.places.path_to(resources, &id);
        let former = path.and_then(|path| resources.at(&path)).cloned();
        self.may_be_new(&object, former.as_ref(), mode)?;
        let is_template =
            |child: &Element, id: &str| child.is("template") && child.id() == Some(id);
        if let Some(template) = object.element.get("template")
            && (self.places)
                .find(resources, template, |child| is_template(child, template))
                .is_none()
        {
            let known: BTreeSet<&str> = resources
                .children()
                .filter(|child| child.is("template"))
                .filter_map(Element::id)
                .collect();
            return Err(dangling(
                &format!("{id}: there is no template {template:?}"),
                template,
                &object.name_span,
                &known,
            ));
        }
        let mut element = object.element.clone();
        let mut taken = Vec::new();
        for child in element.children_mut() {
            let inner = child.id().unwrap_or_default().to_owned();
            if child.is(MEMBER) {
                let span = object
                    .references
                    .iter()
                    .find(|(name, _)| *name == inner)
                    .map_or(object.name_span.clone(), |(_, span)| span.clone());
                *child = self.member(resources, &id, &inner, span)?;
                taken.push(inner);
            } else if is_resource(child.tag()) {
                taken.push(inner);
            }
        }
        if let Some(former) = &former {
            self.forget(former);
            ids::adopt(&mut element, former);
        }
        let left: Vec<Element> = former
            .iter()
            .flat_map(Element::children)
            .filter(|child| {
                is_resource(child.tag()) && !taken.iter().any(|id| child.id() == Some(id))
            })
            .cloned()
            .collect();
        self.used.extend(left.iter().flat_map(ids::used));
        if former.is_none() {
            self.take_constraints(&taken, &id);
        }
        // Move the members into the object. Removed members become top-level resources.
        self.take_out(&taken, &id);
        let path = self.places.path_to(self.resources(), &id);
        self.named(element, |configuration, places, element| {
            let resources = configuration.child_or_new("resources");
            let path = path.unwrap_or_else(|| vec![resources.nodes().len()]);
            places.stands("resources", &element, path[0]);
            match path[..] {
                [at] => put_at(resources, at, element),
                _ => *resources.at_mut(&path).expect("the path was just found") = element,
            }
            for child in left {
                places.stands("resources", &child, resources.nodes().len());
                resources.push(child);
            }
        });
        Ok(())
    }

    fn resources(&self) -> &Element {
        let resources = self.configuration.child("resources");
        resources.expect("it was made when it was not there")
    }

    /// Redirects the constraints on a new collective's members to the collective.
    fn take_constraints(&mut self, taken: &[String], collective: &str) {
        let Some(constraints) = self.configuration.child_mut("constraints") else {
            return;
        };
        let before = constraints.nodes().len();
        for member in taken {
            if !self.together.bound.contains(member) {
                continue;
            }
            self.together.bound.insert(collective.to_owned());
            let except = &self.together.constraints;
            let followed = redirect_constraints::follow(constraints, member, collective, except);
            self.followed.extend(followed);
        }
        if constraints.nodes().len() != before {
            self.places = Places::of(&self.configuration);
        }
    }

    /// Removes the resources with these ids everywhere except in the object `keep`.
    fn take_out(&mut self, ids: &[String], keep: &str) {
        for id in ids {
            let path = self.places.path_to(self.resources(), id);
            let resources = self.configuration.child_or_new("resources");
            match path.as_deref() {
                Some([at]) => {
                    resources.nodes_mut().remove(*at);
                    self.places.took_out(*at);
                }
                Some([at, ..]) => {
                    let top = resources.nodes_mut()[*at].as_element_mut();
                    let top = top.filter(|top| top.id() != Some(keep));
                    if let Some(top) = top.filter(|top| path_to(top, keep).is_none()) {
                        remove_resources(top, std::slice::from_ref(id), keep);
                    }
                }
                _ => {}
            }
        }
    }

    /// Looks up the resource that is to become a member of a collective.
    fn member(
        &self,
        resources: &Element,
        of: &str,
        id: &str,
        span: Range<usize>,
    ) -> Result<Element, SyntaxError> {
        let Some(path) = self.places.path_to(resources, id) else {
            let objects = self.objects();
            let known: BTreeSet<&str> = objects
                .iter()
                .filter(|(place, _)| *place == Place::Resource)
                .filter_map(|(_, element)| element.id())
                .collect();
            return Err(dangling(
                &format!("{of}: there is no resource {id:?}"),
                id,
                &span,
                &known,
            ));
        };
        let parent = resources
            .at(&path[..path.len() - 1])
            .expect("a prefix of a path");
        let holder = parent.id().unwrap_or_default();
        if path.len() > 1 && holder != of && !self.together.lets_go(holder, id) {
            let parent = holder;
            return Err(
                SyntaxError::at(span, format!("{id:?} is already a member of {parent:?}")).cure(
                    format!("remove it from there first: crm configure edit {parent}"),
                ),
            );
        }
        let element = resources.at(&path).expect("the path was just found");
        if element.is("template") {
            return Err(
                SyntaxError::at(span, format!("{id:?} is a template, not a resource"))
                    .cure(format!("create a primitive from it: primitive ID @{id}")),
            );
        }
        Ok(element.clone())
    }
}

/// Returns the explicit ids in the input, before any are generated.
fn ids_of(objects: &[Object]) -> BTreeSet<String> {
    let used = objects.iter().map(|object| ids::used(&object.element));
    used.flatten().collect()
}

/// The objects of one section of a configuration.
fn objects_in<'a>(section: &'a Element, found: &mut Vec<(Place, &'a Element)>) {
    match section.tag() {
        "resources" => resources(section, found),
        "fencing-topology" => {
            if section.has_children() {
                found.push((Place::Topology, section));
            }
        }
        "rsc_defaults" | "op_defaults" => {
            let place = if section.is("op_defaults") {
                Place::OpDefaults
            } else {
                Place::RscDefaults
            };
            found.extend(section.children().map(|set| (place, set)));
        }
        _ => found.extend(
            section
                .children()
                .filter_map(|child| Some((Place::of_tag(child.tag())?, child))),
        ),
    }
}

/// Replaces the node at this position, or appends the element.
fn put_at(section: &mut Element, at: usize, element: Element) {
    match section.nodes_mut().get_mut(at) {
        Some(node) => *node = element.into(),
        None => section.push(element),
    }
}

/// Builds the error for a dangling reference, suggesting a similar name if there is one.
fn dangling(message: &str, name: &str, span: &Range<usize>, known: &BTreeSet<&str>) -> SyntaxError {
    let error = SyntaxError::at(span.clone(), message);
    match super::error::meant(name, known.iter().copied()) {
        Some(meant) => error.cure(format!("did you mean {meant:?}?")),
        None => error.cure(format!("create {name:?} first, or in the same file")),
    }
}

pub(super) fn name(place: Place, element: &Element) -> &str {
    match place {
        Place::Node => element.get("uname").unwrap_or_default(),
        Place::Topology => "fencing_topology",
        _ => element.id().unwrap_or_default(),
    }
}

fn rank(place: Place, tag: &str) -> usize {
    match (place, tag) {
        (Place::Node, _) => 0,
        (_, "template") => 1,
        (_, "primitive") => 2,
        (_, "bundle") => 3,
        (_, "group") => 4,
        (_, "master") => 5,
        (_, "clone") => 6,
        (Place::Resource | Place::Tag, _) => 7,
        (_, "rsc_colocation") => 8,
        (_, "rsc_location") => 9,
        (_, "rsc_order") => 10,
        (Place::Topology, _) => 11,
        (Place::Constraint, _) => 12,
        (Place::Property, _) => 13,
        (Place::RscDefaults, _) => 14,
        (Place::OpDefaults, _) => 15,
        (_, "acl_role") => 16,
        (_, "acl_group") => 17,
        (Place::Acl, _) => 18,
        (Place::Alert, _) => 19,
    }
}
