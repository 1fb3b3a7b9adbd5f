//! Applies the changed fields of a form to the configuration.

use super::{
    field::{OperationPart, OperationRef, PairSet, Slot},
    pairs::{IdGenerator, store_value},
    target::{FormTarget, find_object},
};
use crate::{
    failure::Failure,
    language::{Document, Mode, Object, ObjectSection, RedirectedConstraint, SyntaxError},
    ops::object::is_resource,
    terms::CrmExit,
    xml::Element,
};

/// The checked input of a form.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectEdit {
    pub(super) target: FormTarget,
    /// The new values. An empty value removes the setting.
    pub(super) changes: Vec<(Slot, String)>,
}

impl ObjectEdit {
    /// Returns the id of the object. Returns `None` for the cluster properties, and for a new
    /// object whose id is generated.
    pub fn id(&self) -> Option<&str> {
        match &self.target {
            FormTarget::Existing(id) => Some(id),
            _ => self.value(&Slot::Id),
        }
    }

    fn value(&self, slot: &Slot) -> Option<&str> {
        let found = self.changes.iter().find(|(other, _)| other == slot);
        found.map(|(_, value)| value.as_str())
    }

    /// Applies the changes, and returns notes about their side effects.
    pub(in crate::change) fn apply(&self, document: &mut Document) -> Result<Vec<String>, Failure> {
        let configuration = &document.configuration().clone();
        let mut ids = IdGenerator::new(configuration);
        let mut element = self.target.element(configuration)?;
        if self.target.is_new() {
            let id = match self.id() {
                Some(id) => id.to_owned(),
                None => ids.generate(&self.suggested_id(&element)),
            };
            ids.reserve(&id);
            let mut named = Element::new(element.tag()).with("id", id);
            element.attrs().for_each(|(name, it)| named.set(name, it));
            element = named;
        }
        for (slot, value) in &self.changes {
            match slot {
                Slot::Attribute(name) => set_attribute(&mut element, name, value),
                Slot::Pair(set, name) => {
                    store_value(configuration, &mut element, (*set, name), value, &mut ids);
                }
                Slot::Members => set_members(configuration, &mut element, value)?,
                Slot::Operation(operation, part) if operation.id.is_some() => {
                    change_operation(&mut element, operation, *part, value);
                }
                Slot::Operation(operation, OperationPart::Used) => {
                    self.add_operation(&mut element, operation, &mut ids);
                }
                Slot::Operation(..) | Slot::Id | Slot::Group | Slot::Cloning => {}
            }
        }
        if let Some(group) = self.value(&Slot::Group) {
            let group = find_object(configuration, group)?.clone();
            replace_in_place(document, &group.with_child(element));
        } else if self.target.is_new() {
            let element = self.wrap_in_clone(configuration, element, &mut ids);
            let created = document.put_all(vec![to_object(element)], Mode::Create);
            created.map_err(to_failure)?;
        } else if self.value(&Slot::Members).is_some() {
            let replaced = document.put(to_object(element), Mode::Define);
            replaced.map_err(to_failure)?;
        } else {
            replace_in_place(document, &element);
        }
        let redirected = document.take_redirected_constraints();
        Ok(redirected.iter().map(describe_redirection).collect())
    }

    /// Returns an id for a clone or constraint, made from the names that it refers to.
    fn suggested_id(&self, element: &Element) -> String {
        let of = |name| self.value(&Slot::Attribute(name)).unwrap_or_default();
        match element.tag() {
            "rsc_location" => format!("{}-on-{}", of("rsc"), of("node")),
            "rsc_colocation" => format!("{}-with-{}", of("rsc"), of("with-rsc")),
            "rsc_order" => format!("{}-before-{}", of("first"), of("then")),
            tag => format!("{}-{tag}", self.value(&Slot::Members).unwrap_or_default()),
        }
    }

    fn add_operation(&self, owner: &mut Element, operation: &OperationRef, ids: &mut IdGenerator) {
        let of = |name| {
            let part = OperationPart::Attribute(name);
            self.value(&Slot::Operation(operation.clone(), part))
        };
        let (name, interval) = (&operation.name, of("interval").unwrap_or("0s"));
        let wanted = format!("{}-{name}-{interval}", owner.id().unwrap_or_default());
        let op = Element::new("op")
            .with("id", ids.generate(&wanted))
            .with("name", name)
            .with("interval", interval)
            .with_some("timeout", of("timeout"))
            .with_some("role", operation.role.as_ref())
            .with_some("on-fail", of("on-fail"));
        owner.child_or_new("operations").push(op);
    }

    /// Puts a new primitive into a clone if the user asked for one.
    fn wrap_in_clone(
        &self,
        configuration: &Element,
        primitive: Element,
        ids: &mut IdGenerator,
    ) -> Element {
        let Some(cloning) = self.value(&Slot::Cloning) else {
            return primitive;
        };
        let id = ids.generate(&format!("{}-clone", primitive.id().unwrap_or_default()));
        let mut clone = Element::new("clone").with("id", id);
        let mut enable = |name| {
            store_value(
                configuration,
                &mut clone,
                (PairSet::Meta, name),
                "true",
                ids,
            )
        };
        if cloning == "promotable" {
            enable("promotable");
        }
        // Agents such as DRBD's do not work without notifications.
        let mut parts = primitive.descendants();
        if parts.any(|it| it.is("op") && it.get("name") == Some("notify")) {
            enable("notify");
        }
        clone.with_child(primitive)
    }
}

/// Describes a constraint that was changed or deleted because its resource changed.
pub(super) fn describe_redirection(it: &RedirectedConstraint) -> String {
    let (constraint, from) = (&it.constraint, &it.from);
    match &it.to {
        Some(to) => format!("the constraint {constraint} will refer to {to} instead of {from}"),
        None => format!("also deletes the constraint {constraint}, which refers to {from}"),
    }
}

fn set_attribute(element: &mut Element, name: &str, value: &str) {
    if value.is_empty() {
        element.unset(name);
    } else {
        element.set(name, value);
    }
}

fn set_members(configuration: &Element, owner: &mut Element, ids: &str) -> Result<(), Failure> {
    owner.retain_children(|child| !is_resource(child.tag()));
    for id in ids.split_whitespace() {
        owner.push(find_object(configuration, id)?.clone());
    }
    Ok(())
}

fn change_operation(owner: &mut Element, target: &OperationRef, part: OperationPart, value: &str) {
    let is_target = |op: &Element| op.id() == target.id.as_deref();
    for list in owner.children_mut().filter(|it| it.is("operations")) {
        match part {
            OperationPart::Used if value.is_empty() => list.retain_children(|op| !is_target(op)),
            OperationPart::Used => {}
            OperationPart::Attribute(name) => {
                let found = list.children_mut().filter(|op| is_target(op));
                found.for_each(|op| set_attribute(op, name, value));
            }
        }
    }
}

/// Replaces the element that has the same tag and id, and changes nothing else.
fn replace_in_place(document: &mut Document, new: &Element) {
    fn replace(parent: &mut Element, new: &Element) {
        let is_old = |it: &Element| it.is(new.tag()) && it.id() == new.id();
        let mut children = parent.children_mut();
        match children.find(|child| child.descendants().any(is_old)) {
            Some(child) if is_old(child) => *child = new.clone(),
            Some(child) => replace(child, new),
            None => {}
        }
    }
    let mut configuration = document.configuration().clone();
    replace(&mut configuration, new);
    *document = Document::new(configuration);
}

fn to_object(element: Element) -> Object {
    let section = match is_resource(element.tag()) {
        true => ObjectSection::Resource,
        false => ObjectSection::Constraint,
    };
    Object::from_element(section, element)
}

fn to_failure(error: SyntaxError) -> Failure {
    Failure {
        help: error.help,
        ..Failure::new(CrmExit::CONFIG, error.message)
    }
}
