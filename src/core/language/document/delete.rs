//! Deletes objects, along with references to them and parents that become empty.

use std::collections::BTreeSet;

use super::{
    Document, ids, index::PositionIndex, is_resource, object_name,
    redirect_constraints::redirect_references, tree::path_to,
};
use crate::cib::config::constraint::RESOURCE_ATTRIBUTES;
use crate::language::parse::ObjectSection;
use crate::terms::text;
use crate::xml::Element;

impl Document {
    /// Deletes an object. Deleting a group or clone keeps its members, and the first member
    /// inherits its constraints. Deleting any other resource also deletes its constraints. Returns
    /// the ids of the objects that were deleted as a consequence.
    pub fn delete(&mut self, id: &str) -> Result<Vec<String>, String> {
        let Some((section_kind, element)) = self.find(id) else {
            return Err(format!(
                "there is no object {id:?}; crm configure show lists them"
            ));
        };
        let element = element.clone();
        let mut deleted = Vec::new();
        if section_kind == ObjectSection::Topology {
            self.configuration
                .retain_children(|section| !section.is("fencing-topology"));
        } else if section_kind == ObjectSection::Resource {
            let first = element.children().find(|child| is_resource(child.tag()));
            let successor = first
                .and_then(Element::id)
                .filter(|_| !element.is("bundle"));
            self.delete_resource(&element, successor, &mut deleted)?;
        } else {
            if element.is("acl_role") {
                let users = self
                    .configuration
                    .child("acls")
                    .into_iter()
                    .flat_map(Element::children);
                let holder = users
                    .filter(|user| {
                        user.children()
                            .any(|role| role.is("role") && role.id() == Some(id))
                    })
                    .find_map(Element::id);
                if let Some(holder) = holder {
                    return Err(format!(
                        "the role {id:?} is assigned to {holder:?}; delete or edit that first"
                    ));
                }
            }
            let section = self.configuration.child_or_new(section_kind.section());
            section.retain_children(|child| {
                child.tag() != element.tag() || object_name(section_kind, child) != id
            });
        }
        // Rebuild from scratch, so that the ids of all deleted objects can be reused.
        self.used_ids = ids::defined_ids(&self.configuration);
        self.positions = PositionIndex::build(&self.configuration);
        Ok(deleted)
    }

    fn delete_resource(
        &mut self,
        element: &Element,
        successor: Option<&str>,
        deleted: &mut Vec<String>,
    ) -> Result<(), String> {
        let id = element.id().unwrap_or_default().to_owned();
        let objects = self.objects();
        if element.is("template")
            && let Some((_, user)) = objects
                .iter()
                .find(|(_, other)| other.get("template") == Some(&id))
        {
            return Err(format!(
                "the template {id:?} is used by {:?}; delete that resource first",
                user.id().unwrap_or_default()
            ));
        }
        let levels = self.configuration.child("fencing-topology");
        let level = levels
            .into_iter()
            .flat_map(Element::children)
            .find(|level| {
                level
                    .get("devices")
                    .is_some_and(|devices| devices.split(',').any(|device| device == id))
            });
        if level.is_some() {
            return Err(format!(
                "{id:?} is in the fencing topology; edit the topology first: crm configure edit \
                 fencing_topology"
            ));
        }
        if let Some(section) = self.configuration.child_mut("constraints") {
            if let Some(successor) = successor {
                // A resource that is no longer in a promotable clone is never promoted. Constraints
                // that depend on promotion could then not be satisfied, so they are not redirected
                // to the member.
                let promotable = is_promotable(element);
                let except: BTreeSet<String> = section
                    .children()
                    .filter(|constraint| promotable && depends_on_promotion(constraint))
                    .filter_map(|constraint| constraint.id().map(str::to_owned))
                    .collect();
                for redirected in redirect_references(section, &id, successor, &except) {
                    match redirected.to {
                        Some(_) => self.redirected_constraints.push(redirected),
                        None => deleted.push(redirected.constraint),
                    }
                }
            }
            let mut retained = Vec::new();
            for constraint in section.children() {
                match without_reference(constraint, &id) {
                    Some(rest) => retained.push(rest),
                    None => deleted.push(constraint.id().unwrap_or_default().to_owned()),
                }
            }
            section.clear();
            retained
                .into_iter()
                .for_each(|constraint| section.push(constraint));
        }
        if let Some(tags) = self.configuration.child_mut("tags") {
            for tag in tags.children_mut() {
                tag.retain_children(|member| member.id() != Some(&id));
            }
            tags.retain_children(Element::has_children);
        }
        let resources = self.configuration.child_or_new("resources");
        let members: Vec<Element> = element
            .children()
            .filter(|child| is_resource(child.tag()))
            .cloned()
            .collect();
        let path = path_to(resources, &id).expect("the object was found");
        let (last, parent) = path.split_last().expect("a resource's path is not empty");
        let parent = resources
            .at_mut(parent)
            .expect("a prefix of a valid path is valid");
        parent.nodes_mut().remove(*last);
        let empty =
            !parent.is("resources") && !parent.children().any(|child| is_resource(child.tag()));
        let parent = parent.clone();
        members
            .into_iter()
            .for_each(|member| resources.push(member));
        if empty {
            deleted.push(parent.id().unwrap_or_default().to_owned());
            self.delete_resource(&parent, successor, deleted)?;
        }
        Ok(())
    }
}

fn is_promotable(collective: &Element) -> bool {
    let mut meta = collective
        .children_named("meta_attributes")
        .flat_map(Element::children);
    collective.is("master")
        || meta.any(|pair| {
            pair.get("name") == Some("promotable")
                && pair.get("value").and_then(text::boolean) == Some(true)
        })
}

/// Whether a constraint names a role or an action that only promotable clones have.
fn depends_on_promotion(constraint: &Element) -> bool {
    let mut attributes = constraint.descendants().flat_map(Element::attrs);
    attributes.any(|(name, value)| {
        (name.ends_with("role") && !matches!(value, "Started" | "Stopped"))
            || (name.ends_with("action") && matches!(value, "promote" | "demote"))
    })
}

/// Removes a resource from a constraint. Returns `None` if too few resources remain.
fn without_reference(constraint: &Element, id: &str) -> Option<Element> {
    if RESOURCE_ATTRIBUTES
        .iter()
        .any(|name| constraint.get(name) == Some(id))
    {
        return None;
    }
    if constraint.child("resource_set").is_none() {
        return Some(constraint.clone());
    }
    let mut rest = constraint.clone();
    for set in rest.children_mut().filter(|child| child.is("resource_set")) {
        set.retain_children(|member| member.id() != Some(id));
    }
    rest.retain_children(|child| {
        !child.is("resource_set") || child.has_children() || child.has("id-ref")
    });
    let named: usize = rest
        .children_named("resource_set")
        .map(|set| set.children().count())
        .sum();
    let minimum = if rest.is("rsc_location") || rest.is("rsc_ticket") {
        1
    } else {
        2
    };
    (named >= minimum
        || rest
            .children_named("resource_set")
            .any(|set| set.has("id-ref")))
    .then_some(rest)
}
