//! A configuration viewed as crm shell objects. Groups reference their members, which are objects
//! too. All editing happens on the XML tree, so content that a statement does not mention is
//! preserved.

mod delete;
mod index;
mod owner_references;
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
    parse::{MEMBER_REF_TAG, Object, ObjectSection},
    print::print_object,
    secret,
};
use index::PositionIndex;
pub use redirect_constraints::RedirectedConstraint;
use tree::{collect_resources, merge_attribute_sets, path_to, remove_resources, upsert_element};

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
    used_ids: BTreeSet<String>,
    positions: PositionIndex,
    batch: BatchContext,
    redirected_constraints: Vec<RedirectedConstraint>,
}

/// Context shared by the statements of one input, so that their order does not matter.
#[derive(Clone, Debug, Default)]
struct BatchContext {
    /// The members of each group and clone that the input defines.
    members: BTreeMap<String, Vec<String>>,
    /// Constraints that the input defines. These are never redirected to a new group or clone.
    constraints: BTreeSet<String>,
    /// Resources referenced by existing constraints. Constraints that the input redefines do not
    /// count. The set is precomputed, because scanning the constraints for each group of a large
    /// input would take minutes.
    constrained: BTreeSet<String>,
}

impl BatchContext {
    fn from_objects(objects: &[Object]) -> Self {
        let ids = |section_kind| {
            let of = objects
                .iter()
                .filter(move |object| object.place == section_kind);
            of.map(|object| (object.id().to_owned(), &object.element))
        };
        let members = |element: &Element| {
            let members = element.children().filter(|child| child.is(MEMBER_REF_TAG));
            members.filter_map(Element::id).map(str::to_owned).collect()
        };
        BatchContext {
            members: ids(ObjectSection::Resource)
                .map(|(id, element)| (id, members(element)))
                .filter(|(_, members): &(_, Vec<_>)| !members.is_empty())
                .collect(),
            constraints: ids(ObjectSection::Constraint).map(|(id, _)| id).collect(),
            constrained: BTreeSet::new(),
        }
    }

    /// Whether the input removes this member from the group or clone.
    fn removes_member(&self, collective: &str, member: &str) -> bool {
        let members = self.members.get(collective);
        members.is_some_and(|members| !members.iter().any(|id| id == member))
    }
}

fn is_additive(place: ObjectSection) -> bool {
    use ObjectSection::{Node, OpDefaults, Property, RscDefaults};
    matches!(place, Node | OpDefaults | Property | RscDefaults)
}

/// Rejects a second, different definition of an object, which would silently replace the first.
fn reject_redefinitions(objects: &[Object]) -> Result<(), SyntaxError> {
    let mut first = BTreeMap::new();
    for object in objects.iter().filter(|it| !is_additive(it.place)) {
        let earlier = first.insert((object.element.tag(), object.id()), &object.element);
        if earlier.is_some_and(|it| *it != object.element) {
            let what = format!(
                "there is already a definition of {:?} in this text",
                object.id()
            );
            return Err(SyntaxError::at(object.name_span.clone(), what)
                .with_hint("combine the two statements, or rename one"));
        }
    }
    Ok(())
}

/// Whether elements with this tag are resources.
pub(crate) fn is_resource(tag: &str) -> bool {
    matches!(tag, "primitive" | "group" | "clone" | "master" | "bundle")
}

/// Expands fencing levels without a target to one level per node.
pub(crate) fn expand_untargeted_levels(topology: &Element, nodes: &[String]) -> Element {
    let mut out = Element::new("fencing-topology");
    let is_untargeted = |level: &&Element| {
        !["target", "target-pattern", "target-attribute"]
            .iter()
            .any(|name| level.has(name))
    };
    for node in nodes {
        for level in topology.children().filter(is_untargeted) {
            out.push(level.clone().with("target", node));
        }
    }
    out.with_children(
        topology
            .children()
            .filter(|level| !is_untargeted(level))
            .cloned(),
    )
}

impl Document {
    /// Creates a document from a CIB's `configuration` element.
    pub fn new(configuration: Element) -> Self {
        let used = ids::defined_ids(&configuration);
        let positions = PositionIndex::build(&configuration);
        Document {
            configuration,
            used_ids: used,
            positions,
            batch: BatchContext::default(),
            redirected_constraints: Vec::new(),
        }
    }

    /// Returns and clears the list of constraints that were redirected to another resource since
    /// the last call.
    pub fn take_redirected_constraints(&mut self) -> Vec<RedirectedConstraint> {
        std::mem::take(&mut self.redirected_constraints)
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
    pub fn objects(&self) -> Vec<(ObjectSection, &Element)> {
        let mut found = self.unsorted_objects();
        found.sort_by_key(|(section_kind, element)| {
            (
                sort_rank(*section_kind, element.tag()),
                object_name(*section_kind, element).to_owned(),
            )
        });
        found
    }

    fn unsorted_objects(&self) -> Vec<(ObjectSection, &Element)> {
        let mut found = Vec::new();
        for section in self.configuration.children() {
            collect_objects(section, &mut found);
        }
        found
    }

    /// Finds an object by name.
    pub fn find(&self, id: &str) -> Option<(ObjectSection, &Element)> {
        self.configuration.children().find_map(|section| {
            if section.is("resources") {
                let path = self.positions.path_to(section, id)?;
                return Some((ObjectSection::Resource, section.at(&path)?));
            }
            if section.is("constraints") {
                let at = self
                    .positions
                    .find(section, id, |child| child.id() == Some(id))?;
                let found = section.nodes()[at].as_element()?;
                return Some((ObjectSection::from_tag(found.tag())?, found));
            }
            let mut objects = Vec::new();
            collect_objects(section, &mut objects);
            let mut objects = objects.into_iter();
            objects.find(|(section_kind, element)| object_name(*section_kind, element) == id)
        })
    }

    /// Prints the named object as a statement.
    pub fn text(&self, id: &str) -> Option<String> {
        let (section_kind, element) = self.find(id)?;
        Some(print_object(
            section_kind,
            element,
            &equivalence::referenced_ids(&self.configuration),
            &self.nodes(),
        ))
    }

    /// Prints the objects that `wanted` accepts as statements.
    pub fn show(&self, wanted: impl Fn(ObjectSection, &Element) -> bool) -> String {
        let referenced = equivalence::referenced_ids(&self.configuration);
        let nodes = self.nodes();
        let objects = self
            .objects()
            .into_iter()
            .filter(|(section_kind, element)| wanted(*section_kind, element));
        objects
            .map(|(section_kind, element)| {
                print_object(section_kind, element, &referenced, &nodes) + "\n"
            })
            .collect()
    }

    /// Adds or updates objects, then checks that all their references resolve.
    pub fn put_all(&mut self, mut objects: Vec<Object>, mode: Mode) -> Result<(), SyntaxError> {
        let old = self.configuration.clone();
        let explicit = explicit_ids(&objects);
        self.unmask(&mut objects)?;
        self.put_each(objects, mode)?;
        if preserve::restore_unchanged(&mut self.configuration, &old, &explicit) {
            self.rebuild_index();
        }
        Ok(())
    }

    /// Rebuilds the id set and the position index after a bulk change.
    fn rebuild_index(&mut self) {
        self.used_ids = ids::defined_ids(&self.configuration);
        self.positions = PositionIndex::build(&self.configuration);
    }

    fn put_each(&mut self, objects: Vec<Object>, mode: Mode) -> Result<(), SyntaxError> {
        reject_redefinitions(&objects)?;
        let references: Vec<(String, ObjectSection, Vec<(String, Range<usize>)>)> = objects
            .iter()
            .map(|object| {
                (
                    object.id().to_owned(),
                    object.place,
                    object.references.clone(),
                )
            })
            .collect();
        let id_references = owner_references::id_references(&objects);
        self.batch = BatchContext::from_objects(&objects);
        let mut option_sets = BTreeSet::new();
        if let Some(constraints) = self.configuration.child("constraints") {
            self.batch.constrained =
                redirect_constraints::referenced_resources(constraints, &self.batch.constraints);
        }
        // Add contained and referenced objects first, regardless of statement order.
        let (collective, plain): (Vec<_>, Vec<_>) = objects.into_iter().partition(|object| {
            object.place == ObjectSection::Resource
                && object
                    .element
                    .children()
                    .any(|child| child.is(MEMBER_REF_TAG))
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
            // Further statements for a set of options or a node add to the first.
            let is_further = is_additive(object.place)
                && !option_sets.insert((object.place, object.id().to_owned()));
            self.put(object, if is_further { Mode::Update } else { mode })?;
        }
        self.batch = BatchContext::default();
        self.resolve_owner_references(&id_references);
        let known: BTreeSet<&str> = self
            .objects()
            .iter()
            .map(|(section_kind, element)| object_name(*section_kind, element))
            .collect();
        for (id, section_kind, names) in &references {
            for (name, span) in names {
                if !known.contains(name.as_str()) {
                    let what = if *section_kind == ObjectSection::Acl {
                        "role"
                    } else {
                        "resource"
                    };
                    return Err(dangling_reference_error(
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
        let explicit = explicit_ids(&objects);
        for section in self.configuration.children_mut() {
            section.clear();
        }
        // Reuse the ids of each object's old definition. Group and clone members are taken only
        // from the new definitions.
        let with_inherited_ids = objects.into_iter().map(|mut object| {
            if let Some((section_kind, former)) = old.find(object.id())
                && section_kind == object.place
                && former.is(object.element.tag())
            {
                ids::inherit_ids(&mut object.element, former);
                // A node keeps the id assigned by this cluster, even if the input comes from
                // another cluster.
                if section_kind == ObjectSection::Node {
                    object.element.set("id", former.id().unwrap_or_default());
                }
            } else if object.place == ObjectSection::Node {
                // The new node's id may already belong to an existing node, which may stay
                // configured even if the input omits it. Choose an id that is unused in the old
                // document.
                old.assign_node_id(&mut object.element, None);
            }
            object
        });
        let with_inherited_ids: Vec<Object> = with_inherited_ids.collect();
        self.rebuild_index();
        self.put_each(with_inherited_ids, Mode::Define)?;
        preserve::restore_unchanged(&mut self.configuration, &old.configuration, &explicit);
        preserve::restore_order(&mut self.configuration, &old.configuration);
        self.rebuild_index();
        Ok(())
    }

    /// Restores the secrets that `show` printed as masks.
    fn unmask(&self, objects: &mut [Object]) -> Result<(), SyntaxError> {
        for object in objects.iter() {
            let former = || self.find(object.id()).map(|it| it.1);
            if let Some(name) = secret::find_damaged_mask(&object.element, former) {
                let what = format!(
                    "{}: the value of {name} looks like a damaged mask",
                    object.id()
                );
                return Err(
                    SyntaxError::at(object.name_span.clone(), what).with_hint(format!(
                        "write {} to keep the value, or the whole new value",
                        secret::MASK
                    )),
                );
            }
        }
        for object in objects
            .iter_mut()
            .filter(|object| secret::has_mask(&object.element))
        {
            let former = self.find(object.id()).map(|(_, element)| element.clone());
            secret::unmask(&mut object.element, former.as_ref()).map_err(|name| {
                let what = format!("{}: {}", object.id(), secret::unknown(&name));
                SyntaxError::at(object.name_span.clone(), what)
                    .with_hint(secret::UNKNOWN_VALUE_HINT)
            })?;
        }
        Ok(())
    }

    /// Adds or updates one object.
    pub fn put(&mut self, object: Object, mode: Mode) -> Result<(), SyntaxError> {
        if let Some(id) = ids::find_duplicate_id(&object.element) {
            let what = format!("{}: the id {id:?} is used twice", object.id());
            let mut named = object.references.iter().filter(|(name, _)| name == id);
            let duplicate_span = named.nth(1).map_or(&object.name_span, |(_, span)| span);
            return Err(SyntaxError::at(duplicate_span.clone(), what)
                .with_hint("list each member once, and give each element a unique id"));
        }
        match object.place {
            ObjectSection::Resource => self.put_resource(object, mode),
            ObjectSection::Topology => {
                let mut element = expand_untargeted_levels(&object.element, &self.nodes());
                if !element.has_children() {
                    self.configuration
                        .retain_children(|section| !section.is("fencing-topology"));
                    return Ok(());
                }
                let section = self.configuration.child_or_new("fencing-topology");
                ids::inherit_ids(&mut element, section);
                self.with_generated_ids(element, |configuration, _, element| {
                    *configuration.child_or_new("fencing-topology") = element;
                });
                Ok(())
            }
            ObjectSection::Property | ObjectSection::RscDefaults | ObjectSection::OpDefaults => {
                self.put_options(object, mode);
                Ok(())
            }
            ObjectSection::Node => {
                self.put_node(object, mode);
                Ok(())
            }
            ObjectSection::Tag
            | ObjectSection::Constraint
            | ObjectSection::Acl
            | ObjectSection::Alert => self.put_plain(object, mode),
        }
    }

    /// Generates missing ids in an element and passes it to `store`.
    fn with_generated_ids(
        &mut self,
        mut element: Element,
        store: impl FnOnce(&mut Element, &mut PositionIndex, Element),
    ) {
        // Reserve the explicit ids first, so that generated ids do not collide with them.
        self.used_ids.extend(ids::defined_ids(&element));
        ids::generate_ids(&mut element, &mut self.used_ids);
        store(&mut self.configuration, &mut self.positions, element);
    }

    fn release_ids(&mut self, element: &Element) {
        for id in ids::defined_ids(element) {
            self.used_ids.remove(&id);
        }
    }

    /// Rejects an id that is already in use.
    fn check_id_unused(
        &self,
        object: &Object,
        former: Option<&Element>,
        mode: Mode,
    ) -> Result<(), SyntaxError> {
        let id = object.id();
        match former {
            Some(_) if mode == Mode::Create => {
                Err(SyntaxError::at(object.name_span.clone(), format!("there is already an object {id:?}"))
                    .with_hint(format!("choose another id, change it with: crm configure edit {id}, or replace it with: crm configure load update FILE")))
            }
            Some(former) if !former.is(object.element.tag()) => Err(SyntaxError::at(
                object.name_span.clone(),
                format!("{id:?} is a {}, not a {}", former.tag(), object.element.tag()),
            )
            .with_hint(format!("delete it first: crm configure delete {id}"))),
            None if self.used_ids.contains(id) => {
                let holder = self.configuration.find_id(id).map_or("element", Element::tag);
                Err(SyntaxError::at(object.name_span.clone(), format!("the id {id:?} is taken by a <{holder}>"))
                    .with_hint("choose another id"))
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
                && (object.place != ObjectSection::Acl || child.is(object.element.tag()))
        };
        let at = section.and_then(|section| self.positions.find(section, &id, same_kind));
        let former = at.and_then(|at| section?.nodes()[at].as_element().cloned());
        if object.place != ObjectSection::Acl || former.is_some() {
            self.check_id_unused(&object, former.as_ref(), mode)?;
        }
        let mut element = object.element;
        if let Some(former) = &former {
            self.release_ids(former);
            ids::inherit_ids(&mut element, former);
        }
        self.with_generated_ids(element, |configuration, positions, element| {
            let section = configuration.child_or_new(tag);
            let at = at.unwrap_or(section.nodes().len());
            positions.record_position(tag, &element, at);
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
                element = merge_attribute_sets(&former, &element);
            }
            self.release_ids(&former);
            ids::inherit_ids(&mut element, &former);
        }
        self.with_generated_ids(element, |configuration, _, element| {
            let section = configuration.child_or_new(tag);
            upsert_element(section, element, "id");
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
        self.assign_node_id(&mut element, former.as_ref());
        if let Some(former) = former {
            if mode != Mode::Define {
                element = merge_attribute_sets(&former, &element);
            }
            self.release_ids(&former);
            ids::inherit_ids(&mut element, &former);
        }
        self.with_generated_ids(element, |configuration, _, element| {
            let nodes = configuration.child_or_new("nodes");
            upsert_element(nodes, element, "uname");
        });
    }

    /// Gives a node an id that no other node has. The node's id in the input may come from another
    /// cluster and equal the id of a member of this cluster. The scheduler would then mistake the
    /// node for that member.
    fn assign_node_id(&self, node: &mut Element, former: Option<&Element>) {
        let name = node.get("uname").unwrap_or_default().to_owned();
        let is_free = |id: &&str| {
            let nodes = self.configuration.child("nodes").into_iter();
            let mut nodes = nodes.flat_map(Element::children);
            !nodes.any(|other| other.id() == Some(*id) && other.get("uname") != Some(&name))
        };
        let wanted = node.id().filter(is_free).or(former.and_then(Element::id));
        let mut id = wanted.unwrap_or(&name).to_owned();
        while former.is_none() && !is_free(&id.as_str()) {
            id.push('_');
        }
        node.set("id", &id);
    }

    fn put_resource(&mut self, object: Object, mode: Mode) -> Result<(), SyntaxError> {
        let id = object.id().to_owned();
        self.configuration.child_or_new("resources");
        let resources = self.resources();
        let path = self.positions.path_to(resources, &id);
        let former = path.and_then(|path| resources.at(&path)).cloned();
        self.check_id_unused(&object, former.as_ref(), mode)?;
        let is_template =
            |child: &Element, id: &str| child.is("template") && child.id() == Some(id);
        if let Some(template) = object.element.get("template")
            && (self.positions)
                .find(resources, template, |child| is_template(child, template))
                .is_none()
        {
            let known: BTreeSet<&str> = resources
                .children()
                .filter(|child| child.is("template"))
                .filter_map(Element::id)
                .collect();
            return Err(dangling_reference_error(
                &format!("{id}: there is no template {template:?}"),
                template,
                &object.name_span,
                &known,
            ));
        }
        let mut element = object.element.clone();
        let mut member_ids = Vec::new();
        for child in element.children_mut() {
            let inner = child.id().unwrap_or_default().to_owned();
            if child.is(MEMBER_REF_TAG) {
                let span = object
                    .references
                    .iter()
                    .find(|(name, _)| *name == inner)
                    .map_or(object.name_span.clone(), |(_, span)| span.clone());
                *child = self.resolve_member(resources, &id, &inner, span)?;
                member_ids.push(inner);
            } else if is_resource(child.tag()) {
                member_ids.push(inner);
            }
        }
        if let Some(former) = &former {
            self.release_ids(former);
            ids::inherit_ids(&mut element, former);
        }
        let removed_members: Vec<Element> = former
            .iter()
            .flat_map(Element::children)
            .filter(|child| {
                is_resource(child.tag()) && !member_ids.iter().any(|id| child.id() == Some(id))
            })
            .cloned()
            .collect();
        self.used_ids
            .extend(removed_members.iter().flat_map(ids::defined_ids));
        if former.is_none() {
            self.redirect_member_constraints(&member_ids, &id);
        }
        // Move the members into the object. Removed members become top-level resources.
        self.remove_resources(&member_ids, &id);
        let path = self.positions.path_to(self.resources(), &id);
        self.with_generated_ids(element, |configuration, positions, element| {
            let resources = configuration.child_or_new("resources");
            let path = path.unwrap_or_else(|| vec![resources.nodes().len()]);
            positions.record_position("resources", &element, path[0]);
            match path[..] {
                [at] => put_at(resources, at, element),
                _ => *resources.at_mut(&path).expect("the path was just found") = element,
            }
            for child in removed_members {
                positions.record_position("resources", &child, resources.nodes().len());
                resources.push(child);
            }
        });
        Ok(())
    }

    fn resources(&self) -> &Element {
        let resources = self.configuration.child("resources");
        resources.expect("put_resource creates the resources section")
    }

    /// Redirects constraints that reference the members of a new group or clone, so that they
    /// reference the group or clone itself.
    fn redirect_member_constraints(&mut self, member_ids: &[String], collective: &str) {
        let Some(constraints) = self.configuration.child_mut("constraints") else {
            return;
        };
        let before = constraints.nodes().len();
        for member in member_ids {
            if !self.batch.constrained.contains(member) {
                continue;
            }
            self.batch.constrained.insert(collective.to_owned());
            let except = &self.batch.constraints;
            let redirected_constraints =
                redirect_constraints::redirect_references(constraints, member, collective, except);
            self.redirected_constraints.extend(redirected_constraints);
        }
        if constraints.nodes().len() != before {
            self.positions = PositionIndex::build(&self.configuration);
        }
    }

    /// Removes the resources with these ids everywhere except in the object `keep`.
    fn remove_resources(&mut self, ids: &[String], keep: &str) {
        for id in ids {
            let path = self.positions.path_to(self.resources(), id);
            let resources = self.configuration.child_or_new("resources");
            match path.as_deref() {
                Some([at]) => {
                    resources.nodes_mut().remove(*at);
                    self.positions.record_removal(*at);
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
    fn resolve_member(
        &self,
        resources: &Element,
        collective: &str,
        id: &str,
        span: Range<usize>,
    ) -> Result<Element, SyntaxError> {
        let Some(path) = self.positions.path_to(resources, id) else {
            let objects = self.objects();
            let known: BTreeSet<&str> = objects
                .iter()
                .filter(|(section_kind, _)| *section_kind == ObjectSection::Resource)
                .filter_map(|(_, element)| element.id())
                .collect();
            return Err(dangling_reference_error(
                &format!("{collective}: there is no resource {id:?}"),
                id,
                &span,
                &known,
            ));
        };
        let parent = resources
            .at(&path[..path.len() - 1])
            .expect("a prefix of a valid path is valid");
        let holder = parent.id().unwrap_or_default();
        if path.len() > 1 && holder != collective && !self.batch.removes_member(holder, id) {
            let parent = holder;
            return Err(
                SyntaxError::at(span, format!("{id:?} is already a member of {parent:?}"))
                    .with_hint(format!(
                        "remove it from there first: crm configure edit {parent}"
                    )),
            );
        }
        let element = resources.at(&path).expect("the path was just found");
        if element.is("template") {
            return Err(
                SyntaxError::at(span, format!("{id:?} is a template, not a resource"))
                    .with_hint(format!("create a primitive from it: primitive ID @{id}")),
            );
        }
        Ok(element.clone())
    }
}

/// Returns the explicit ids in the input, before any are generated.
fn explicit_ids(objects: &[Object]) -> BTreeSet<String> {
    let used = objects
        .iter()
        .map(|object| ids::defined_ids(&object.element));
    used.flatten().collect()
}

/// The objects of one section of a configuration.
fn collect_objects<'a>(section: &'a Element, found: &mut Vec<(ObjectSection, &'a Element)>) {
    match section.tag() {
        "resources" => collect_resources(section, found),
        "fencing-topology" => {
            if section.has_children() {
                found.push((ObjectSection::Topology, section));
            }
        }
        "rsc_defaults" | "op_defaults" => {
            let section_kind = if section.is("op_defaults") {
                ObjectSection::OpDefaults
            } else {
                ObjectSection::RscDefaults
            };
            found.extend(section.children().map(|set| (section_kind, set)));
        }
        _ => found.extend(
            section
                .children()
                .filter_map(|child| Some((ObjectSection::from_tag(child.tag())?, child))),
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
fn dangling_reference_error(
    message: &str,
    name: &str,
    span: &Range<usize>,
    known: &BTreeSet<&str>,
) -> SyntaxError {
    let error = SyntaxError::at(span.clone(), message);
    match super::error::closest_match(name, known.iter().copied()) {
        Some(suggestion) => error.with_hint(format!("did you mean {suggestion:?}?")),
        None => error.with_hint(format!("create {name:?} first, or in the same file")),
    }
}

pub(super) fn object_name(section_kind: ObjectSection, element: &Element) -> &str {
    match section_kind {
        ObjectSection::Node => element.get("uname").unwrap_or_default(),
        ObjectSection::Topology => "fencing_topology",
        _ => element.id().unwrap_or_default(),
    }
}

fn sort_rank(section_kind: ObjectSection, tag: &str) -> usize {
    match (section_kind, tag) {
        (ObjectSection::Node, _) => 0,
        (_, "template") => 1,
        (_, "primitive") => 2,
        (_, "bundle") => 3,
        (_, "group") => 4,
        (_, "master") => 5,
        (_, "clone") => 6,
        (ObjectSection::Resource | ObjectSection::Tag, _) => 7,
        (_, "rsc_colocation") => 8,
        (_, "rsc_location") => 9,
        (_, "rsc_order") => 10,
        (ObjectSection::Topology, _) => 11,
        (ObjectSection::Constraint, _) => 12,
        (ObjectSection::Property, _) => 13,
        (ObjectSection::RscDefaults, _) => 14,
        (ObjectSection::OpDefaults, _) => 15,
        (_, "acl_role") => 16,
        (_, "acl_group") => 17,
        (ObjectSection::Acl, _) => 18,
        (ObjectSection::Alert, _) => 19,
    }
}
