//! Deletes a resource or constraint, and reports what else that changes.

use super::{apply::describe_redirection, target::find_object};
use crate::{
    failure::Failure, language::Document, ops::object::is_resource, show::changes::mentions,
    terms::CrmExit, xml::Element,
};

/// Deletes an object, and returns a note for each other object that is deleted or changed with it.
pub(in crate::change) fn delete_object(
    document: &mut Document,
    id: &str,
) -> Result<Vec<String>, Failure> {
    let old = document.configuration().clone();
    let object = find_object(&old, id)?;
    // A remote node has the same name as its resource. Hide the nodes, so that the name refers to
    // the resource.
    let mut without_nodes = old.clone();
    let nodes = without_nodes.child_or_new("nodes");
    let hidden = std::mem::replace(nodes, Element::new("nodes"));
    let mut changed = Document::new(without_nodes);
    let deleted = changed.delete(id);
    let deleted = deleted.map_err(|why| Failure::new(CrmExit::CONFIG, why))?;
    let redirected = changed.take_redirected_constraints();
    let mut new = changed.configuration().clone();
    *new.child_or_new("nodes") = hidden;

    let mut notes: Vec<String> = redirected.iter().map(describe_redirection).collect();
    notes.extend(deleted.iter().map(|other| {
        match find_object(&old, other).is_ok_and(|it| is_resource(it.tag())) {
            true => format!("also deletes {other}, which has no other member"),
            false => format!("also deletes the constraint {other}, which depends on {id}"),
        }
    }));
    for (section, what) in [("constraints", "constraint"), ("tags", "tag")] {
        let all = old.child(section).into_iter().flat_map(Element::children);
        let referring = all.filter(|it| mentions(it, id)).filter_map(Element::id);
        let unreported = referring.filter(|other| {
            *other != id
                && !deleted.iter().any(|it| it == other)
                && !redirected.iter().any(|it| it.constraint == *other)
        });
        notes.extend(unreported.map(|other| format!("removes {id} from the {what} {other}")));
    }
    let members = object.children().filter(|it| is_resource(it.tag()));
    let members = members.filter_map(Element::id);
    notes.extend(members.map(|it| format!("keeps {it} as an independent resource")));
    *document = Document::new(new);
    Ok(notes)
}
